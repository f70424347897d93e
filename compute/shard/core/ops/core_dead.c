/* See core_dead.h. */
#include "compute/shard/core/ops/core_dead.h"

#include "compute/shard/core/ops/core_custody.h"
#include "compute/shard/core/ops/core_interest.h"

#define DEAD_ARENA_BYTES_MAX (1u << 20) /* keys' and properties' slices */

/* `record` has the message as it was sent. */
static enum status dead_write(struct shard_core *core, const struct record_receipt *delivery,
    const struct shard_retry *retry, struct record *record)
{
    struct record_message *message = &record->message;
    size_t size_bytes = record_bytes(record);

    if (size_bytes > BLOCK_RAW_BYTES_MAX)
        return STATUS_CORRUPT; /* no send takes such a message */
    if (shard_core_is_overloaded(core, size_bytes, false))
        return STATUS_OVERLOAD;
    if (!message->has_origin_topic)
        message->origin_topic = retry->topic_name;
    message->has_origin_topic = true;
    message->topic = topic_dead(delivery->group);
    message->queue = retry->dead_queue;
    const struct shard_queue *dead =
        shard_state_queue(&core->state, message->topic, message->queue);
    message->offset = dead == NULL ? 0 : dead->next_offset;
    message->store_time_ms = u64_max(core->now_ms, core->state.time_ms);
    if (BUG(core, dead_in_two_records))
        record->type = RECORD_MESSAGE;
    (void)shard_core_write(core, record);
    if (BUG(core, dead_in_two_records)) {
        shard_core_close(core);
        (void)shard_core_write_ack(core, delivery);
    }
    core->dead_count++;
    struct consumption *group =
        shard_state_consumption(&core->state, delivery->group, delivery->topic, delivery->queue);
    if (group != NULL)
        group->buried_count++;
    core_interest_on_message(core, message);
    return STATUS_OK;
}

enum status core_dead_move(struct shard_core *core, const struct record_receipt *delivery,
    const struct shard_retry *retry, const struct message_cursor *cursor)
{
    struct record record = { .type = RECORD_MOVE, .move = *delivery };
    struct arena arena;

    if (!core_dead_has_space(core)) {
        core_custody_hide(core, delivery, core->now_ms + CORE_DEAD_LATER_MS);
        return STATUS_FULL;
    }
    struct raw_block *block = raw_block_ref(cursor->block); /* its bytes stay where they are */
    if (block == core->open)
        shard_core_close(core); /* what is written below moves an open block's bytes */
    arena_init(&arena, core->mem, DEAD_ARENA_BYTES_MAX);
    enum status status = record_message_decode(core_find_body(cursor), &arena, &record.message);
    if (status == STATUS_OK)
        status = dead_write(core, delivery, retry, &record);
    arena_deinit(&arena);
    raw_block_unref(block);
    return status == STATUS_INVALID ? STATUS_CORRUPT : status;
}
