/* Core: what each shard carries, as its owners report it; in the leader's memory. A load rises at
 * once and fades over some tens of seconds, so that a pause in the traffic moves no shard. */
#pragma once

#include "base/mem.h"
#include "net/proto/quota.h"

#define LOADS_MAX (1u << 18) /* shards with traffic; further ones count as quiet */

struct loads {
    /* private */
    struct mem *mem;
    struct loads_entry *entries;
};

void loads_init(struct loads *loads, struct mem *mem);
void loads_clear(struct loads *loads); /* also its end */
void loads_add(struct loads *loads, const struct quota_load *load);
/* Once a second. Returns the sum of all loads before it. */
uint64_t loads_fade(struct loads *loads);
uint32_t loads_of(const struct loads *loads, struct shard_id shard);
