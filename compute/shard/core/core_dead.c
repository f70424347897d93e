/* See core_dead.h. */
#include "compute/shard/core/core_dead.h"

#include "base/assert.h"
#include "compute/shard/core/core_ack.h"
#include "compute/shard/core/core_interest.h"

#define ARENA_BYTES_MAX (1u << 20) /* keys' and properties' slices */

static void stay(
    struct shard_core *core, const struct consumption *group, uint64_t offset, uint32_t attempt)
{
    struct record_consume change = { .group = group->group,
        .topic = group->queue->topic,
        .queue = group->queue->queue,
        .visible_at_ms = core->now_ms + CORE_DEAD_LATER_MS,
        .count = 1,
        .entries = { { offset, attempt } } };

    shard_core_consume_record(core, RECORD_INVISIBLE, &change);
}

static void write_move(struct shard_core *core, const struct consumption *group, uint32_t attempt,
    uint32_t dead_queue, uint64_t offset, struct record_message *message)
{
    const struct shard_queue *dead;
    struct record_move move = { .group = group->group,
        .topic = group->queue->topic,
        .queue = group->queue->queue,
        .offset = offset,
        .attempt = attempt };

    message->topic = topic_dead(group->group);
    message->queue = dead_queue;
    dead = shard_state_queue(&core->state, message->topic, dead_queue);
    message->offset = dead == NULL ? 0 : dead->next_offset;
    message->store_time_ms = u64_max(core->now_ms, core->state.time_ms);
    struct writer out =
        shard_core_record_begin(core, record_message_bytes(message) + RECORD_MOVE_BYTES_MAX);
    if (BUG(core, dead_in_two_records))
        record_message_encode(&out, message);
    else
        record_move_encode(&out, &move, message);
    shard_core_record_end(core, &out, message->store_time_ms);
    if (BUG(core, dead_in_two_records)) {
        struct record_consume ack = { .group = move.group,
            .topic = move.topic,
            .queue = move.queue,
            .count = 1,
            .entries = { { offset, attempt } } };
        shard_core_close(core);
        shard_core_consume_record(core, RECORD_ACK, &ack);
    }
    core->dead_count++;
    core_interest_on_message(core, message->topic, message->has_tag, message->tag);
}

enum status core_dead_move(struct shard_core *core, struct consumption *group,
    const struct shard_retry *retry, const struct message_cursor *cursor, uint32_t attempt)
{
    struct raw_block *block = raw_block_ref(cursor->block); /* its bytes stay where they are */
    uint64_t offset = core_find_offset(cursor);
    struct record_message message;
    struct arena arena;

    if (core->is_full) {
        raw_block_unref(block);
        stay(core, group, offset, attempt);
        return STATUS_FULL;
    }
    if (block == core->open)
        shard_core_close(core); /* what is written below moves an open block's bytes */
    arena_init(&arena, core->mem, ARENA_BYTES_MAX);
    enum status status = record_message_decode(core_find_body(cursor), &arena, &message);
    if (status == STATUS_OK) {
        size_t size_bytes = record_message_bytes(&message) + RECORD_MOVE_BYTES_MAX;

        if (size_bytes > BLOCK_RAW_BYTES_MAX)
            status = STATUS_CORRUPT; /* no send takes such a message */
        else if (shard_core_is_overloaded(core, size_bytes, false))
            status = STATUS_OVERLOAD;
    }
    if (status == STATUS_OK) {
        if (!message.has_origin_topic)
            message.origin_topic = retry->topic_name;
        message.has_origin_topic = true;
        write_move(core, group, attempt, retry->dead_queue, offset, &message);
    }
    arena_deinit(&arena);
    raw_block_unref(block);
    return status == STATUS_INVALID ? STATUS_CORRUPT : status;
}

enum status core_dead(struct shard_core *core, struct shard_dead *op)
{
    if (shard_core_is_overloaded(core, RECORD_SMALL_BYTES_MAX, false))
        return STATUS_OVERLOAD;
    TRY(core_ack_check(
        core, op->group, op->topic, op->queue, (struct record_entry){ op->offset, op->attempt }));
    const struct shard_queue *queue = shard_state_queue(&core->state, op->topic, op->queue);
    struct consumption *group =
        shard_state_consumption(&core->state, op->group, op->topic, op->queue);
    struct message_cursor cursor = core_find_from(queue, op->offset);
    enum status status = core_find(core, queue, op->offset, &cursor);

    op->position = cursor.position;
    if (status == STATUS_AGAIN)
        return shard_core_unreadable(core, cursor.position);
    if (status != STATUS_OK || core_find_offset(&cursor) != op->offset)
        return STATUS_EXPIRED; /* retention took it */
    TRY(core_dead_move(core, group, &op->retry, &cursor, op->attempt));
    op->head.wait.position = shard_core_position(core);
    core_interest_on_ack(core, op->topic, op->group, op->queue);
    return STATUS_OK;
}
