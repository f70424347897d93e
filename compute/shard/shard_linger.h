/* Keeps a block open while it holds only the offsets that pulls have committed.
 *
 * A push consumer answers each message with a new pull, which commits an offset and then waits. No
 * response depends on that record, but writing it at once would cost as much as the message did. So
 * the record travels with the shard's next other record, or alone after SHARD_LINGER_MS. If the
 * owner crashes first, the consumer's next pull commits the offset again. */
#pragma once

#include "base/env.h"
#include "compute/shard/core/ops/shard_core.h"

#define SHARD_LINGER_MS 50u

/* Zeroed. */
struct shard_linger {
    uint64_t awaited_end; /* 1 + the position of the last block that an operation has waited for */
    struct env_timer timer;

    /* private */
    uint64_t end; /* 1 + the position of the last block that has lingered */
    uint64_t until_ns;
};

/* Returns true if the open block should stay open for now. `on_timer` runs when that time ends. */
bool shard_linger_holds(struct shard_linger *linger, const struct shard_core *core, struct env *env,
    void (*on_timer)(struct env_timer *timer));
