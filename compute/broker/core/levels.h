/* Core: the order in which a receive of a PRIORITY topic asks the shards. Each level is a queue, so
 * it lives in one shard. The receive asks the shard that may have the highest waiting level, and
 * only for levels above all that other shards may have. A shard that has none of those names its
 * highest waiting level. So a round asks each shard once and one of them again, however many levels
 * the topic has. */
#pragma once

#include "base/mem.h"
#include "net/proto/layout.h"

/* Beyond two requests for each shard. After so many, the remaining shards are asked for any level.
 * Only owners that do not name their level, or messages that nothing can take, need more. */
#define LEVELS_EXTRA_ASKS 32u

/* A receive takes no lower level while a shard has been away for less than this. A failover takes
 * less. After it, a shard that stays away must not stop the levels of the others. */
#define LEVELS_WAIT_MS 5000u

struct levels;

struct levels_absence {
    uint64_t shard, since_ms, missed_ms;
};

/* The shards that a node's receives have missed lately. Zeroed, it is empty. */
struct levels_absent {
    struct levels_absence list[64];
};

struct levels *levels_create(struct mem *mem, uint32_t shard_count);
void levels_destroy(struct mem *mem, struct levels *levels);
/* Begins a round. Level i is queue i of the topic. With `asks_all`, the shards without a queue
 * are asked too. */
void levels_begin(struct levels *levels, struct layout layout, bool asks_all);
/* The next shard to ask, and the lowest level to ask it for. False: the round is over. That shard
 * is not named again in this round unless levels_missed() follows. */
bool levels_next(struct levels *levels, uint32_t *shard_number, uint16_t *level_min);
/* The shard that was named last had nothing that high. If `is_told`, it said that nothing waits at
 * `level_end` or above. */
void levels_missed(struct levels *levels, bool is_told, uint32_t level_end);

/* Notes that a shard did not answer. True: receives should still wait for it. */
bool levels_wait_for(struct levels_absent *absent, uint64_t shard, uint64_t now_ms);
