/* Core. Shows a queue's index to the planner of loads. The walks are declared in shard_core.h. */
#pragma once

#include "compute/shard/core/ops/shard_core.h"
#include "compute/shard/core/state/index_page.h"

/* An operation loads at most so many hints in a row, because a small cache may keep none. */
#define CORE_FIND_HINT_LOADS_MAX 8u
/* A walk looks so many blocks past one that cannot be read. */
#define CORE_FIND_BEYOND_BLOCKS 512u

struct message_mark {
    uint64_t offset, position;
};

/* Consecutive index entries. The messages of marks[i] end at marks[i + 1]. */
struct message_run {
    uint32_t count; /* 0: the queue has no entry */
    uint64_t page;  /* a block that is not in memory and divides marks[0]; or SHARD_NO_POSITION */
    struct message_mark marks[INDEX_PAGE_ENTRIES_MAX + 1];
};

/* Lists the finest entries that are in memory, beginning with the one that covers `offset`. */
void core_find_run(struct shard_core *core, const struct shard_queue *queue, uint64_t offset,
    struct message_run *out);
