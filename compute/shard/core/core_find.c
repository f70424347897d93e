/* See core_find.h. */
#include "compute/shard/core/core_find.h"

enum status core_find(struct shard_core *core, const struct shard_queue *queue, uint64_t offset,
    struct message_cursor *cursor)
{
    uint32_t from = 0;

    if (cursor->block != NULL)
        from = cursor->message + 1;
    cursor->position = u64_max(cursor->position, core->state.trim);
    while (cursor->position <= queue->last_position) {
        cursor->block = shard_core_block(core, cursor->position);
        if (cursor->block == NULL)
            return STATUS_AGAIN;
        int64_t found = raw_block_find(cursor->block, from, queue->topic, queue->queue, offset);
        if (found >= 0) {
            cursor->message = (uint32_t)found;
            return STATUS_OK;
        }
        from = 0;
        cursor->position++;
    }
    return STATUS_NOT_FOUND;
}

struct message_cursor core_find_from(const struct shard_queue *queue, uint64_t offset)
{
    const struct queue_index_entry *entry = queue_index_find(&queue->index, offset);

    if (entry == NULL)
        entry = queue_index_first(&queue->index);
    return (struct message_cursor){ .position = entry == NULL ? 0 : entry->position };
}

uint64_t core_find_offset(const struct message_cursor *cursor)
{
    return cursor->block->messages[cursor->message].offset;
}

struct bytes core_find_body(const struct message_cursor *cursor)
{
    return raw_block_body(cursor->block, cursor->message);
}
