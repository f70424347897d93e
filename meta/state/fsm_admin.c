/* What users ask for through a compute node: they create, change and delete topics and groups.
 * Whether the user exists and is an admin is decided here, in the order of the log, because a
 * compute node's view may be stale. The compute node checks the access rules, and fsm_tenant.h
 * the changes that need more. The classic protocol has no caps and no renewal, so those stay. */
#include "meta/state/fsm_call.h"
#include "net/proto/access_rule.h"
#include "net/proto/group_defaults.h"

/* Reads the user that the command names. Refuses unless it is enabled and of the row's instance. */
static MUST_USE enum status find_user(
    struct fsm_call *call, enum meta_table table, struct meta_row *out)
{
    const struct meta_command *command = call->command;
    struct meta_row user;
    enum status status =
        store_find(call->store, call->arena, META_TABLE_USER, 0, command->payload, &user);

    if (status != STATUS_OK && status != STATUS_NOT_FOUND)
        return status;
    uint64_t instance = table == META_TABLE_INSTANCE ? command->row.instance.id.value
                                                     : meta_row_instance(&command->row).value;
    if (command->row.table != table)
        return fsm_call_refuse(call, STATUS_INVALID, "the settings are missing");
    if (status == STATUS_NOT_FOUND || user.user.id.value != command->position ||
        !user.user.enabled || user.user.instance.value != instance)
        return fsm_call_refuse(
            call, STATUS_UNAUTHENTICATED, "no user of this instance has this access key");
    *out = user;
    return STATUS_OK;
}

static MUST_USE enum status check_user(struct fsm_call *call, enum meta_table table)
{
    struct meta_row user = { .table = META_TABLE_USER };

    TRY(find_user(call, table, &user));
    if (user.user.role != ACCESS_ROLE_NONE ? user.user.role != ACCESS_ROLE_OWNER
                                           : !user.user.is_admin && !user.user.is_restricted)
        return fsm_call_refuse(
            call, STATUS_UNAUTHENTICATED, "user %.*s is no admin", FSM_NAME(user.user.access_key));
    return STATUS_OK;
}

/* Runs another command's handler on this row. */
static MUST_USE enum status run_with(
    struct fsm_call *call, enum status (*run)(struct fsm_call *call), const struct meta_row *row)
{
    const struct meta_command *asked = call->command;
    struct meta_command command = *asked;

    command.row = *row;
    call->command = &command;
    enum status status = run(call);
    call->command = asked;
    return status;
}

/* Admin tools repeat the counts of the creation, or write back those that they have read. Neither
 * is a wish to drain the queues that a growth has added. */
static bool keeps_write_queues(const struct meta_topic *asked, const struct meta_topic *found)
{
    if (found->write_queue_count != 0 || asked->queue_count > found->queue_count)
        return false;
    return asked->write_queue_count == meta_topic_classic_queues(found) ||
           (asked->write_queue_count == asked->queue_count &&
               asked->queue_count >= meta_topic_asked_queues(found));
}

/* Type 0: as it is, or NORMAL. TTL 0: as it is. Queues that it has beyond the wish stay: they hold
 * messages. */
enum status fsm_topic_ensure(struct fsm_call *call)
{
    const struct meta_topic *asked = &call->command->row.topic;
    struct meta_row wanted = { .table = META_TABLE_TOPIC }, before;
    uint64_t ttl_ms = asked->lite_ttl_ms == META_LITE_TTL_NONE ? 0 : asked->lite_ttl_ms;
    uint64_t retention_ms = asked->retention_ms == META_RETENTION_NONE ? 0 : asked->retention_ms;

    TRY(check_user(call, META_TABLE_TOPIC));
    wanted.topic = (struct meta_topic){ .instance = asked->instance,
        .name = asked->name,
        .type = asked->type,
        .permission = asked->permission,
        .queue_count = asked->queue_count,
        .write_queue_count = asked->write_queue_count,
        .retention_ms = asked->retention_ms,
        .lite_ttl_ms = asked->lite_ttl_ms };
    enum status status = store_find(
        call->store, call->arena, META_TABLE_TOPIC, asked->instance.value, asked->name, &before);
    if (status == STATUS_NOT_FOUND) {
        wanted.topic.type = asked->type == 0 ? META_TOPIC_NORMAL : asked->type;
        wanted.topic.lite_ttl_ms = ttl_ms;
        wanted.topic.retention_ms = retention_ms;
        return run_with(call, fsm_topic_create, &wanted);
    }
    TRY(status);
    if (asked->queue_count <= before.topic.queue_count) /* The write count is the user's wish. */
        wanted.topic.queue_count = (uint32_t)u64_min(before.topic.queue_count,
            u32_max(asked->write_queue_count, meta_topic_asked_queues(&before.topic)));
    if (keeps_write_queues(asked, &before.topic))
        wanted.topic.write_queue_count = 0;
    if ((asked->type == 0 || asked->type == before.topic.type) &&
        (asked->retention_ms == 0 || retention_ms == before.topic.retention_ms) &&
        (asked->lite_ttl_ms == 0 || ttl_ms == before.topic.lite_ttl_ms) &&
        asked->permission == before.topic.permission &&
        (wanted.topic.write_queue_count == 0 ||
            asked->write_queue_count == meta_topic_write_queues(&before.topic)) &&
        wanted.topic.queue_count == meta_topic_asked_queues(&before.topic))
        return fsm_call_unchanged(call, &before);
    return run_with(call, fsm_topic_update, &wanted);
}

enum status fsm_group_ensure(struct fsm_call *call)
{
    struct meta_row wanted = call->command->row, before;

    TRY(check_user(call, META_TABLE_GROUP));
    enum status status = store_find(call->store, call->arena, META_TABLE_GROUP,
        wanted.group.instance.value, wanted.group.name, &before);
    if (status == STATUS_NOT_FOUND) {
        wanted.group.max_receive_tps = 0;
        return run_with(call, fsm_group_create, &wanted);
    }
    TRY(status);
    wanted.group.max_receive_tps = before.group.max_receive_tps;
    wanted.group.max_renew_ms = before.group.max_renew_ms;
    if ((call->command->epoch & GROUP_NAMES_LITE_MODEL) == 0)
        wanted.group.is_lite_exclusive = before.group.is_lite_exclusive;
    if (wanted.group.fifo == before.group.fifo &&
        wanted.group.is_paused == before.group.is_paused &&
        wanted.group.is_lite_exclusive == before.group.is_lite_exclusive &&
        wanted.group.max_attempts == before.group.max_attempts &&
        wanted.group.retry == before.group.retry &&
        wanted.group.retry_fixed_ms == before.group.retry_fixed_ms)
        return fsm_call_unchanged(call, &before);
    return run_with(call, fsm_group_update, &wanted);
}

/* Only these two settings are a tenant's to change. The others are limits that an operator sets. */
enum status fsm_instance_tune(struct fsm_call *call)
{
    const struct meta_instance *asked = &call->command->row.instance;
    struct meta_row row;

    TRY(check_user(call, META_TABLE_INSTANCE));
    TRY(fsm_call_get(call, META_TABLE_INSTANCE, asked->id.value, &row));
    const struct meta_instance before = row.instance;
    TRY(fsm_instance_set_classic(call, &row.instance));
    if (!bytes_equal(row.instance.delay_levels, before.delay_levels) ||
        row.instance.max_pull_messages != before.max_pull_messages)
        return fsm_call_put(call, &row);
    meta_row_hide_secrets(&row);
    return fsm_call_unchanged(call, &row);
}

/* Many clients may ask for the same topic at once, so one that exists is accepted as it is. */
enum status fsm_topic_auto_create(struct fsm_call *call)
{
    const struct meta_command *command = call->command;
    const struct meta_topic *asked = &command->row.topic;
    struct meta_row wanted = { .table = META_TABLE_TOPIC }, row;
    char flag[FSM_FLAG_BYTES];

    if (command->row.table != META_TABLE_TOPIC)
        return fsm_call_refuse(call, STATUS_INVALID, "the settings are missing");
    if (command->position != 0)
        TRY(find_user(call, META_TABLE_TOPIC, &row));
    enum status status = store_find(
        call->store, call->arena, META_TABLE_TOPIC, asked->instance.value, asked->name, &row);
    if (status != STATUS_NOT_FOUND)
        return status == STATUS_OK ? fsm_call_unchanged(call, &row) : status;
    TRY(fsm_call_get(call, META_TABLE_INSTANCE, asked->instance.value, &row));
    if (!row.instance.auto_create_topics) {
        TRY(fsm_call_flag(call, asked->instance, flag));
        return fsm_call_refuse(call, STATUS_CONFLICT,
            "this instance does not create topics automatically; run: tidectl topic create %.*s%s",
            FSM_NAME(asked->name), flag);
    }
    /* Classic clients ask for the cluster's name as if it were a topic. */
    if (bytes_equal_text(asked->name, "DefaultCluster"))
        return fsm_call_refuse(call, STATUS_INVALID, "this topic name is reserved for the system");
    wanted.topic = (struct meta_topic){ .instance = asked->instance,
        .name = asked->name,
        .type = META_TOPIC_MIXED,
        .permission = META_PERM_READ_WRITE,
        .growth = call->format >= FORMAT_GROWTH ? META_GROWTH_DEFAULT : META_GROWTH_UNSET,
        .queue_count = asked->queue_count };
    return run_with(call, fsm_topic_create, &wanted);
}

enum status fsm_topic_drop(struct fsm_call *call)
{
    struct meta_row user;

    TRY(find_user(call, META_TABLE_TOPIC, &user));
    return fsm_topic_delete(call);
}

enum status fsm_group_drop(struct fsm_call *call)
{
    struct meta_row user;

    TRY(find_user(call, META_TABLE_GROUP, &user));
    return fsm_group_delete(call);
}
