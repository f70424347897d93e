/* Saves append rounds by delaying the records that are not urgent (ADR 0012).
 *
 * A pull writes its offset and its usage. No response depends on the offset: after a crash the
 * consumer's next pull commits it again. A block with only such records *lingers*. It travels with
 * the shard's next other record, later with any shard's round, or alone after SHARD_LINGER_MS.
 *
 * A pull is answered *early*, before those records are durable, if everything else in the log is
 * durable. The owner must also have a *proof* that it still was the owner within the last
 * SHARD_PROOF_MS: a block of that time has become durable. So a deposed or stalled owner soon falls
 * silent, and a crash leaves at most that much time unbilled.
 *
 * A *patient* acknowledgement (core_ack.c) is confirmed only when it is durable, but it waits up to
 * SHARD_ACK_PATIENCE_MS for a round that something else begins. Only one block waits after each
 * delivery, because a consumer may acknowledge its messages from many queues one by one. */
#pragma once

#include "base/env.h"
#include "compute/shard/core/ops/shard_core.h"

#define SHARD_LINGER_MS       50u
#define SHARD_PROOF_MS        150u /* longer than two blocks linger, so that proofs overlap */
#define SHARD_ACK_PATIENCE_MS 20u

/* Zeroed. Each end is 1 + the position of a block. */
struct shard_linger {
    struct env_timer timer;

    /* private */
    uint64_t awaited_end;  /* the last block that an operation has waited for */
    uint64_t patient_end;  /* the same for patient operations, which do not count there */
    uint64_t received_end; /* the last block that a receive has waited for */
    uint64_t end;          /* the last block that has lingered */
    uint64_t until_ns;
    uint64_t proof_end; /* the block that gives the next proof; it was open at proof_ns */
    uint64_t proof_ns;
    uint64_t proven_until_ns;
};

/* The operation begins to wait for its block. */
void shard_linger_awaited(struct shard_linger *linger, const struct shard_waiter *waiter);
/* Returns true if the open block should stay open for now. `on_timer` runs when that time ends. */
bool shard_linger_holds(struct shard_linger *linger, const struct shard_core *core, struct env *env,
    void (*on_timer)(struct env_timer *timer));
/* Returns how long the open block may then wait for another shard's round. */
uint64_t shard_linger_patience_ns(const struct shard_linger *linger, const struct shard_core *core);
/* Returns true if the pull that has just taken messages may be answered early. */
bool shard_linger_answers_early(
    struct shard_linger *linger, const struct shard_core *core, uint64_t durable, uint64_t now_ns);
