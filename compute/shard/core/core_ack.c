/* A receipt is live, done, expired or unknown; what follows is in core_ack.h. */
#include "compute/shard/core/core_ack.h"

#include "base/assert.h"
#include "compute/shard/core/core_interest.h"

enum receipt { RECEIPT_LIVE, RECEIPT_DONE, RECEIPT_EXPIRED, RECEIPT_UNKNOWN };

static enum receipt check(const struct shard_core *core, struct group_id group,
    struct topic_id topic, uint32_t queue, struct record_entry entry)
{
    const struct consumption *consumption =
        shard_state_consumption(&core->state, group, topic, queue);

    if (consumption == NULL || entry.offset >= consumption->next || entry.attempt == 0)
        return RECEIPT_UNKNOWN;
    const struct unacked *unacked = consumption_find(consumption, entry.offset);
    if (unacked == NULL)
        return RECEIPT_DONE;
    if (entry.attempt > unacked->attempt)
        return RECEIPT_UNKNOWN;
    if (entry.attempt < unacked->attempt || unacked->by_time.key <= core->now_ms)
        return RECEIPT_EXPIRED;
    return RECEIPT_LIVE;
}

enum status core_ack_check(const struct shard_core *core, struct group_id group,
    struct topic_id topic, uint32_t queue, struct record_entry entry)
{
    switch (check(core, group, topic, queue, entry)) {
    case RECEIPT_UNKNOWN:
        return STATUS_NOT_FOUND;
    case RECEIPT_EXPIRED:
    case RECEIPT_DONE:
        return STATUS_EXPIRED;
    case RECEIPT_LIVE:
        break;
    }
    return STATUS_OK;
}

enum status core_ack(struct shard_core *core, struct shard_ack *op)
{
    struct record_entry entry = { op->offset, op->attempt };

    if (shard_core_is_overloaded(core, RECORD_SMALL_BYTES_MAX, false))
        return STATUS_OVERLOAD;
    switch (check(core, op->group, op->topic, op->queue, entry)) {
    case RECEIPT_UNKNOWN:
        return STATUS_NOT_FOUND;
    case RECEIPT_EXPIRED:
        return STATUS_EXPIRED;
    case RECEIPT_LIVE:
    case RECEIPT_DONE:
        break;
    }
    struct record_consume ack = {
        .group = op->group, .topic = op->topic, .queue = op->queue, .count = 1, .entries = { entry }
    };
    shard_core_consume_record(core, RECORD_ACK, &ack);
    op->head.wait.position = shard_core_position(core);
    core->ack_count++;
    core_interest_on_ack(core, op->topic, op->group, op->queue);
    return STATUS_OK;
}

enum status core_ack_invisible(struct shard_core *core, struct shard_invisible *op)
{
    struct record_entry entry = { op->offset, op->attempt };

    if (shard_core_is_overloaded(core, RECORD_SMALL_BYTES_MAX, false))
        return STATUS_OVERLOAD;
    TRY(core_ack_check(core, op->group, op->topic, op->queue, entry));
    op->invisible_until_ms = core->now_ms + op->invisible_ms;
    struct record_consume change = { .group = op->group,
        .topic = op->topic,
        .queue = op->queue,
        .visible_at_ms = op->invisible_until_ms,
        .count = 1,
        .entries = { entry } };
    shard_core_consume_record(core, RECORD_INVISIBLE, &change);
    op->head.wait.position = shard_core_position(core);
    return STATUS_OK;
}
