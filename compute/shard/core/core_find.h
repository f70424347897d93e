/* Core. Finds messages of a queue by offset, walking from where its index says. */
#pragma once

#include "compute/shard/core/shard_core.h"

struct message_cursor {
    struct raw_block *block; /* borrowed */
    uint32_t message;        /* index in it */
    uint64_t position;       /* walk on from here */
};

/* At the block from which the queue's index says to walk. */
struct message_cursor core_find_from(const struct shard_queue *queue, uint64_t offset);
/* The first message of the queue whose offset is >= `offset`, from cursor->position on. NOT_FOUND:
 * no such message is left; AGAIN: the block at cursor->position is not in memory. */
MUST_USE enum status core_find(struct shard_core *core, const struct shard_queue *queue,
    uint64_t offset, struct message_cursor *cursor);
uint64_t core_find_offset(const struct message_cursor *cursor);
struct bytes core_find_body(const struct message_cursor *cursor);
