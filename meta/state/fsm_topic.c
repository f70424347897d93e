/* Creates, changes and deletes topics. A new topic's queues go on where the last topic of the
 * instance ended, unless other shards are less loaded. Queues are never removed, because they hold
 * messages. */
#include "meta/state/fsm_tenant.h"
#include "meta/state/growth/fsm_growth.h"
#include "meta/state/rules/name_rule.h"
#include "net/proto/layout.h"
#include "net/proto/growth.h"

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
    row.topic.initial_queue_count = row.topic.asked_queue_count = 0;
    row.topic.open_queue_count = row.topic.classic_queue_count = 0;
    row.topic.grown_ms = row.topic.uses = 0;
    if (row.topic.growth == META_GROWTH_UNSET && call->format >= FORMAT_GROWTH)
        row.topic.growth = META_GROWTH_FIXED;
    return fsm_topic_new(call, &row);
}

/* A script that repeats its create must not fail because the topic has grown by itself, or because
 * an operator has changed a setting that the script does not name. */
static enum status repeat(struct fsm_call *call, const struct meta_topic *wanted,
    bool names_write_queues, const struct meta_row *row)
{
    const struct meta_topic *found = &row->topic;
    bool has_same_cap = fsm_tenant_repeats_cap(call, row, wanted->max_send_tps);

    fsm_call_add(call, row);
    if (found->type != wanted->type || found->permission != wanted->permission ||
        (found->queue_count != wanted->queue_count &&
            found->asked_queue_count != wanted->queue_count) ||
        !has_same_cap)
        return fsm_call_refuse(call, STATUS_CONFLICT,
            "topic %.*s is there with other settings (type %u, permission %u, %u queues%s)",
            FSM_NAME(wanted->name), found->type, found->permission, found->queue_count,
            has_same_cap ? "" : ", another cap");
    if (found->lite_ttl_ms != wanted->lite_ttl_ms)
        return fsm_call_refuse(call, STATUS_CONFLICT,
            "topic %.*s is there with another TTL for lite topics", FSM_NAME(wanted->name));
    if (names_write_queues && found->write_queue_count != wanted->write_queue_count)
        return fsm_call_refuse(call, STATUS_CONFLICT, "topic %.*s exists with %u write queues",
            FSM_NAME(wanted->name), meta_topic_write_queues(found));
    if (wanted->growth >= META_GROWTH_AUTO && found->growth != wanted->growth)
        return fsm_call_refuse(call, STATUS_CONFLICT,
            "topic %.*s exists with another kind of growth: use `tidectl topic update`",
            FSM_NAME(wanted->name));
    if (wanted->retention_ms != 0 && found->retention_ms != wanted->retention_ms)
        return fsm_call_refuse(call, STATUS_CONFLICT,
            "topic %.*s exists with another retention: use `tidectl topic update`",
            FSM_NAME(wanted->name));
    return fsm_call_unchanged(call, NULL);
}

static MUST_USE enum status check_retention(struct fsm_call *call, const struct meta_topic *topic)
{
    struct meta_row row;

    /* A mirror keeps its source's setting, and the shorter of the two retentions applies. */
    if (topic->retention_ms == 0 || call->command->type == META_TOPIC_MIRROR)
        return STATUS_OK;
    TRY(fsm_call_get(call, META_TABLE_INSTANCE, topic->instance.value, &row));
    if (topic->retention_ms <= row.instance.retention_ms)
        return STATUS_OK;
    return fsm_call_refuse(call, STATUS_INVALID,
        "a topic cannot keep messages longer than its instance, which keeps them for %llu "
        "minutes: raise that first, with `tidectl instance update %.*s --retention TIME`",
        (unsigned long long)(row.instance.retention_ms / 60000), FSM_NAME(row.instance.name));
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
    if (status == STATUS_OK)
        return repeat(call, &row.topic, wanted->topic.write_queue_count != 0, &before);
    if (status != STATUS_NOT_FOUND)
        return status;
    TRY(check_retention(call, &row.topic));
    TRY(fsm_tenant_create_cap(call, &row));
    TRY(fsm_call_one_more(call, "topics", row.topic.instance, FSM_TOPICS_MAX));
    TRY(fsm_tenant_forget_cap(call, &row));
    TRY(store_count(call->store, BYTES_LITERAL("topic"), 1, &row.topic.id.value));
    TRY(fsm_call_count(call, "queues", row.topic.instance.value, row.topic.queue_count, &queues));
    row.topic.shard_base =
        layout_spread(queues - row.topic.queue_count, instance.instance.shard_count);
    fsm_growth_place_topic(call, &instance.instance, &row.topic);
    row.topic.created_ms = call->command->time_ms;
    TRY(fsm_reuse_detect(call, &instance.instance, &row));
    TRY(fsm_number_give(call, &row));
    return fsm_call_put(call, &row);
}

static MUST_USE enum status update_cap(
    struct fsm_call *call, const struct meta_topic *asked, struct meta_row *row)
{
    const struct access_tenant_cap before = access_tenant_cap_of(row);

    if (asked->max_send_tps == 0)
        return STATUS_OK;
    if (asked->max_send_tps > CAPACITY_TPS_MAX && asked->max_send_tps != CAPACITY_TPS_NONE)
        return fsm_call_refuse(call, STATUS_INVALID, ROW_RULE_TOPIC_CAP);
    row->topic.max_send_tps = asked->max_send_tps == CAPACITY_TPS_NONE ? 0 : asked->max_send_tps;
    row->topic.cap_ceiling = asked->cap_ceiling;
    fsm_tenant_update_cap(call, before, row);
    return access_tenant_cap_is_valid(access_tenant_cap_of(row))
               ? STATUS_OK
               : fsm_call_refuse(call, STATUS_INVALID, ROW_RULE_CEILING);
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
    if (asked.queue_count != 0 && asked.queue_count < meta_topic_asked_queues(&row.topic))
        return fsm_call_refuse(call, STATUS_CONFLICT,
            "queues can be added, not taken away: the topic has %u", row.topic.queue_count);
    if (asked.queue_count > row.topic.queue_count && row.topic.mirror == META_MIRROR_FOLLOWING)
        return fsm_call_refuse(call, STATUS_CONFLICT,
            "topic %.*s is a mirror and has the queues of its source: add queues after `tidectl "
            "mirror switch`",
            FSM_NAME(row.topic.name));
    if (asked.queue_count > QUEUES_MAX)
        return fsm_call_refuse(call, STATUS_INVALID, "a topic has 1 to %d queues", QUEUES_MAX);
    TRY(update_cap(call, &asked, &row));
    if (asked.lite_ttl_ms != 0)
        row.topic.lite_ttl_ms = asked.lite_ttl_ms == META_LITE_TTL_NONE ? 0 : asked.lite_ttl_ms;
    if (row_rule_lite_ttl(&row.topic) != NULL)
        return fsm_call_refuse(call, STATUS_INVALID, "%s", row_rule_lite_ttl(&row.topic));
    if (asked.permission != 0)
        row.topic.permission = asked.permission;
    if (asked.retention_ms != 0 && asked.retention_ms != row.topic.retention_ms) {
        row.topic.retention_ms = asked.retention_ms == META_RETENTION_NONE ? 0 : asked.retention_ms;
        TRY(check_retention(call, &row.topic));
    }
    if (asked.growth != META_GROWTH_UNSET)
        row.topic.growth = asked.growth;
    else if (asked.queue_count > row.topic.queue_count && row.topic.growth == META_GROWTH_DEFAULT)
        row.topic.growth = META_GROWTH_FIXED;
    TRY(fsm_growth_ask_for_queues(call, &row.topic, asked.queue_count));
    if (growth_check_topic(&row.topic) != NULL)
        return fsm_call_refuse(call, STATUS_INVALID, "%s", growth_check_topic(&row.topic));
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
    TRY(fsm_tenant_remember_cap(call, &row));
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
