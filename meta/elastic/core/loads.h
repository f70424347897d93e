/* Core: what each shard carries, as its owners report it; in the leader's memory. A load is the
 * mean of the last ten seconds or so, so that bursts and pauses move no shard. When the traffic as
 * a whole leaps, its last second counts at once: the nodes that come for it need the figures. */
#pragma once

#include "base/mem.h"
#include "net/proto/quota.h"

#define LOADS_MAX (1u << 18) /* shards with traffic; further ones count as quiet */

struct loads {
    uint32_t hot_tps; /* in: what one node carries; 0: no shard counts as hot */

    /* private */
    struct mem *mem;
    struct loads_entry *entries;
};

void loads_init(struct loads *loads, struct mem *mem);
void loads_clear(struct loads *loads); /* also its end */
void loads_add(struct loads *loads, const struct quota_load *load);
/* The reports of a second are here. Returns the sum of all loads. */
uint64_t loads_second(struct loads *loads);
uint32_t loads_of(const struct loads *loads, struct shard_id shard);
/* Returns true if the shard's load has been above `hot_tps` for longer than a burst. The mean
 * cannot tell that, because it stays high for long after a large burst. */
bool loads_is_hot(const struct loads *loads, struct shard_id shard);
void loads_each_above(const struct loads *loads, uint64_t tps,
    void (*visit)(struct shard_id shard, void *context), void *context);
