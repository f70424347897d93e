/* Topics. A topic's queues go round the shards (net/proto/layout.h). Its base goes on where
 * the last topic of the instance ended, so that queues spread evenly. Queues may be added, never
 * taken away: they hold messages. The message groups of an ordered topic stay in the queues that it
 * had before it first grew: in another queue a later message could overtake an earlier one. */
#include "meta/state/fsm_call.h"
#include "meta/state/rules/name_rule.h"
#include "net/proto/layout.h"

/* A topic that offers all its queues stores 0, so that it also offers the queues that it gets. */
static void settle_write_queues(struct meta_topic *topic)
{
    if (topic->write_queue_count == topic->queue_count)
        topic->write_queue_count = 0;
}

enum status fsm_topic_create(struct fsm_call *call)
{
    struct meta_row row = call->command->row;

    if (row.table != META_TABLE_TOPIC)
        return fsm_call_refuse(call, STATUS_INVALID, "a topic's settings are missing");
    row.topic.mirror = META_MIRROR_NONE; /* only TOPIC_MIRROR sets these */
    row.topic.mirror_source = row.topic.mirror_queues = BYTES_NONE;
    return fsm_topic_new(call, &row);
}

enum status fsm_topic_new(struct fsm_call *call, const struct meta_row *wanted)
{
    struct meta_row row = *wanted;
    struct meta_row before, instance;
    uint64_t queues; /* of all topics that the instance ever had */
    const char *why = name_rule_topic(row.topic.name, call->format);

    if (why == NULL)
        why = row_rule_topic(&row.topic);
    if (why != NULL)
        return fsm_call_refuse(call, STATUS_INVALID, "%s", why);
    settle_write_queues(&row.topic);
    TRY(fsm_call_get(call, META_TABLE_INSTANCE, row.topic.instance.value, &instance));
    enum status status = store_find(call->store, call->arena, META_TABLE_TOPIC,
        row.topic.instance.value, row.topic.name, &before);
    if (status == STATUS_OK) {
        fsm_call_add(call, &before);
        if (before.topic.type != row.topic.type ||
            before.topic.permission != row.topic.permission ||
            before.topic.queue_count != row.topic.queue_count ||
            before.topic.max_send_tps != row.topic.max_send_tps)
            return fsm_call_refuse(call, STATUS_CONFLICT,
                "topic %.*s is there with other settings (type %u, permission %u, %u queues%s)",
                FSM_NAME(row.topic.name), before.topic.type, before.topic.permission,
                before.topic.queue_count,
                before.topic.max_send_tps != row.topic.max_send_tps ? ", another cap" : "");
        if (before.topic.lite_ttl_ms != row.topic.lite_ttl_ms)
            return fsm_call_refuse(call, STATUS_CONFLICT,
                "topic %.*s is there with another TTL for lite topics", FSM_NAME(row.topic.name));
        /* A script that repeats its create must not fail because an operator drains the topic. */
        if (wanted->topic.write_queue_count != 0 &&
            before.topic.write_queue_count != row.topic.write_queue_count)
            return fsm_call_refuse(call, STATUS_CONFLICT, "topic %.*s exists with %u write queues",
                FSM_NAME(row.topic.name), meta_topic_write_queues(&before.topic));
        return fsm_call_unchanged(call, NULL);
    }
    if (status != STATUS_NOT_FOUND)
        return status;
    TRY(fsm_call_one_more(call, "topics", row.topic.instance, FSM_TOPICS_MAX));
    TRY(store_count(call->store, BYTES_LITERAL("topic"), 1, &row.topic.id.value));
    TRY(fsm_call_count(call, "queues", row.topic.instance.value, row.topic.queue_count, &queues));
    row.topic.shard_base =
        layout_spread(queues - row.topic.queue_count, instance.instance.shard_count);
    row.topic.created_ms = call->command->time_ms;
    TRY(fsm_reuse_detect(call, &instance.instance, &row));
    TRY(fsm_number_give(call, &row));
    return fsm_call_put(call, &row);
}

/* Zero in the command means: as it is. */
enum status fsm_topic_update(struct fsm_call *call)
{
    struct meta_topic asked = call->command->row.topic;
    struct meta_row row;

    if (call->command->row.table != META_TABLE_TOPIC)
        return fsm_call_refuse(call, STATUS_INVALID, "a topic's settings are missing");
    TRY(fsm_call_find(call, META_TABLE_TOPIC, &row));
    if (asked.type != 0 && asked.type != row.topic.type)
        return fsm_call_refuse(call, STATUS_CONFLICT, "a topic's type cannot be changed");
    if (asked.queue_count != 0 && asked.queue_count < row.topic.queue_count)
        return fsm_call_refuse(call, STATUS_CONFLICT,
            "queues can be added, not taken away: the topic has %u", row.topic.queue_count);
    if (asked.queue_count > row.topic.queue_count && row.topic.mirror == META_MIRROR_FOLLOWING)
        return fsm_call_refuse(call, STATUS_CONFLICT,
            "topic %.*s is a mirror and has the queues of its source: add queues after `tidectl "
            "mirror switch`",
            FSM_NAME(row.topic.name));
    if (asked.queue_count > QUEUES_MAX)
        return fsm_call_refuse(call, STATUS_INVALID, "a topic has 1 to %d queues", QUEUES_MAX);
    if (asked.max_send_tps > CAPACITY_TPS_MAX && asked.max_send_tps != CAPACITY_TPS_NONE)
        return fsm_call_refuse(call, STATUS_INVALID, ROW_RULE_TOPIC_CAP);
    if (asked.max_send_tps != 0)
        row.topic.max_send_tps = asked.max_send_tps == CAPACITY_TPS_NONE ? 0 : asked.max_send_tps;
    if (asked.lite_ttl_ms != 0)
        row.topic.lite_ttl_ms = asked.lite_ttl_ms == META_LITE_TTL_NONE ? 0 : asked.lite_ttl_ms;
    if (row_rule_lite_ttl(&row.topic) != NULL)
        return fsm_call_refuse(call, STATUS_INVALID, "%s", row_rule_lite_ttl(&row.topic));
    if (asked.permission != 0)
        row.topic.permission = asked.permission;
    if (asked.queue_count > row.topic.queue_count && row.topic.ordered_queue_count == 0 &&
        call->format >= FORMAT_TYPES &&
        (row.topic.type == META_TOPIC_FIFO || row.topic.type == META_TOPIC_LITE ||
            row.topic.type == META_TOPIC_MIXED))
        row.topic.ordered_queue_count = row.topic.queue_count;
    if (asked.queue_count != 0)
        row.topic.queue_count = asked.queue_count;
    if (asked.write_queue_count != 0)
        row.topic.write_queue_count = asked.write_queue_count;
    if (row_rule_write_queues(&row.topic) != NULL)
        return fsm_call_refuse(call, STATUS_INVALID, "%s", row_rule_write_queues(&row.topic));
    settle_write_queues(&row.topic);
    return fsm_call_put(call, &row);
}

enum status fsm_topic_delete(struct fsm_call *call)
{
    struct meta_row row;

    TRY(fsm_call_find(call, META_TABLE_TOPIC, &row));
    /* A command with an id is not meant for a later topic of the same name. */
    uint64_t id = call->format >= FORMAT_SETTINGS ? call->command->row.topic.id.value : 0;
    if (id != 0 && id != row.topic.id.value)
        return fsm_call_refuse(call, STATUS_CONFLICT,
            "topic %.*s has been created again, so it was not deleted", FSM_NAME(row.topic.name));
    row.deleted = true;
    TRY(fsm_call_one_less(call, "topics", row.topic.instance));
    TRY(fsm_reuse_remember(call, &row));
    TRY(fsm_number_release(call, &row));
    return fsm_call_put(call, &row);
}

#ifdef TIDE_NEXT_FORMAT
/* Of the made-up next version (net/proto/format.h). */
enum status fsm_topic_mark(struct fsm_call *call)
{
    struct meta_row row;

    TRY(fsm_call_find(call, META_TABLE_TOPIC, &row));
    row.topic.mark = call->command->row.topic.mark;
    return fsm_call_put(call, &row);
}
#endif
