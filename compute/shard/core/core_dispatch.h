/* Core. The top of a shard's core, and the only file that knows all of its features. It hands each
 * operation to the feature that decides it, and tells all features what concerns the whole shard.
 * docs/internals/architecture.md describes the layers below it. */
#pragma once

#include "compute/shard/core/ops/core_ask.h"
#include "compute/shard/core/ops/receive_work.h"

/* Decides any operation except a pull or a receive. Their loads need the caller's help. */
MUST_USE enum status core_dispatch_op(struct shard_core *core, struct shard_op *op);
MUST_USE enum status core_dispatch_send(struct shard_core *core, struct shard_send *op);
MUST_USE enum status core_dispatch_ask(struct shard_core *core, struct ask_work *work);
/* OK: taken, op->wait.position is set; answer when it is durable. NOT_FOUND, OVERLOAD, THROTTLED:
 * the answer, as are CONFLICT and IN_USE (core_trial.h). AGAIN: nothing taken yet; load
 * wait.load_position, if there is one, and call again, with wait.is_resting in a later turn.
 * With OK that is what was passed over, worth loading for the next receive. CORRUPT, UNAVAILABLE:
 * what is there cannot be read, and nothing else is there. */
MUST_USE enum status core_dispatch_receive(struct shard_core *core, struct receive_work *work);

/* These four add the features' parts to the functions of shard_core.h with the same names. */
void core_dispatch_start(struct shard_core *core, uint64_t next_position);
bool core_dispatch_set_back(struct shard_core *core);
bool core_dispatch_checkpoint_step(struct shard_core *core);
void core_dispatch_deinit(struct shard_core *core);

/* In a block of `raw_bytes` everything is durable now. */
void core_dispatch_durable(struct shard_core *core, uint64_t raw_bytes);
/* Earliest time at which an expiry may wake an interest or end a use; UINT64_MAX: none. */
uint64_t core_dispatch_wake_at_ms(const struct shard_core *core);
