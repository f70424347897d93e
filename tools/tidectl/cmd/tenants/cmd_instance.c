/* tidectl instance: a tenant's life, its capacity and usage, and where its clients reach it. */
#include <inttypes.h>
#include <stdio.h>

#include "base/config/config.h"
#include "base/text.h"
#include "net/proto/space.h"
#include "tools/admin/admin_kind.h"
#include "tools/admin/admin_usable.h"
#include "tools/admin/cluster/admin_cluster.h"
#include "tools/admin/messages/message_from.h"
#include "tools/admin/tenants/admin_instance.h"
#include "tools/admin/tenants/capacity_text.h"
#include "tools/admin/tenants/list_figures.h"
#include "tools/admin/tenants/row_settings.h"
#include "tools/dev/dev_first.h"
#include "tools/tidectl/cmd/cmd.h"
#include "tools/tidectl/cmd/tenants/cmd_purge.h"
#include "tools/tidectl/cmd/tenants/instance_growth.h"
#include "tools/tidectl/tool_print.h"

#define STORED_NS           1500000000u /* storage nodes report each second */
#define FORMER_SHARDS       4u
#define FORMER_REPLICAS     3u
#define FORMER_RETENTION_MS (72ull * 3600 * 1000)

static struct json_value *instance_json(const struct admin_view *view, const struct meta_row *row)
{
    struct json_value *object = json_make_object();
    const struct meta_instance *instance = &row->instance;

    (void)view;
    json_put_bytes(object, "instance", instance->name);
    api_json_put_id(object, "id", instance->id.value);
    json_put_u64(object, "shards", instance->shard_count);
    json_put_u64(object, "initialShards", meta_instance_initial_shards(instance));
    json_put_u64(object, "replicas", instance->replicas);
    json_put_u64(object, "ackQuorum", instance->ack_quorum);
    json_put_text(
        object, "route", instance->route == META_ROUTE_DIRECT ? "direct" : "access-point");
    json_put_u64(object, "retentionMs", instance->retention_ms);
    json_put_u64(object, "maxDelayMs",
        instance->max_delay_ms != 0 ? instance->max_delay_ms : INSTANCE_DELAY_MS_DEFAULT);
    api_json_put_time(object, "created", instance->created_ms);
    json_put_text(object, "state", instance->is_asleep ? "asleep" : "awake");
    api_json_put_wanted(object, &instance->capacity);
    list_figures_put_count(
        object, "maxStorageBytes", instance->max_storage_bytes != 0, instance->max_storage_bytes);
    json_put_bool(object, "storageFull", instance->is_full);
    json_put_bool(object, "storageReserveUsed", instance->is_reserve_used);
    api_json_put_classic(object, instance);
    return object;
}

static void replicas_cell(struct tool_table *table, const struct json_value *row, const char *key)
{
    tool_table_cell(table, "%" PRIu64 " (quorum %" PRIu64 ")", json_get_u64(row, key, 0),
        json_get_u64(row, "ackQuorum", 0));
}

static void duration_cell(struct tool_table *table, const struct json_value *row, const char *key)
{
    char text[CONFIG_NUMBER_BYTES];

    config_format_duration_ms(json_get_u64(row, key, 0), text);
    tool_table_cell(table, "%s", text);
}

static const struct tool_column columns[] = {
    { "INSTANCE", "instance", NULL },
    { "SHARDS", "shards", NULL },
    { "REPLICAS", "replicas", replicas_cell },
    { "ROUTE", "route", NULL },
    { "RETENTION", "retentionMs", duration_cell },
    { "MODE", "mode", NULL },
    { "POLICY", "policy", NULL },
    { "RESERVED", "reserved", tool_cell_limit },
    { "RATIO", "ratio", NULL },
    { "MAX-TPS", "maxTps", tool_cell_limit },
    { "STATE", "state", NULL },
    { 0 },
};

static const struct admin_kind instances = { "instance", META_TABLE_INSTANCE, false,
    instance_json };

/* ---- create, update, list, show -------------------------------------------------------------- */

/* 0 would be read as "as it is": it becomes a time that is refused. */
static uint64_t max_delay_ms(const struct admin_args *args)
{
    return admin_args_number(args, "max-delay", 1) == 0 ? 1
                                                        : admin_args_number(args, "max-delay", 0);
}

/* Fields that are 0 get the leader's settings. But tidectl 0.12 ignored those settings, so the
 * command that made an instance with its built-in values has to stay a repeat, not a conflict. */
static void keep_former_defaults(const struct meta_instance *found, struct meta_instance *wanted)
{
    if (wanted->shard_count == 0 && meta_instance_initial_shards(found) == FORMER_SHARDS &&
        capacity_mode(&wanted->capacity) == CAPACITY_UNLIMITED)
        wanted->shard_count = FORMER_SHARDS;
    if (wanted->replicas == 0 && found->replicas == FORMER_REPLICAS) {
        wanted->replicas = FORMER_REPLICAS;
        wanted->ack_quorum = found->ack_quorum;
    }
    if (wanted->retention_ms == 0 && found->retention_ms == FORMER_RETENTION_MS)
        wanted->retention_ms = FORMER_RETENTION_MS;
}

static int wanted_classic(
    struct admin *admin, const struct admin_args *args, struct meta_command *command)
{
    struct meta_instance *instance = &command->row.instance;
    const char *name = admin_args_text(args, "broker-name", NULL);
    const char *creates = admin_args_text(args, "auto-create-topics", "false");

    if (name != NULL && (name[0] == 0 || strlen(name) > NAME_BYTES_MAX))
        return tool_fail(ADMIN_USAGE, "--broker-name",
            "to return to the default, give the instance's name",
            "a broker name has 1 to 64 characters");
    if (strcmp(creates, "true") != 0 && strcmp(creates, "false") != 0)
        return tool_fail(ADMIN_USAGE, "--auto-create-topics", "use true or false",
            "invalid value \"%s\"", creates);
    instance->broker_name = name == NULL ? BYTES_NONE : bytes_from_text(name);
    instance->auto_create_topics = strcmp(creates, "true") == 0;
    return row_settings_read_flags(admin, row_settings_instance, args, command);
}

/* A script that predates these flags repeats its create without them, which is no conflict. */
static void keep_classic(
    const struct admin_args *args, const struct meta_instance *found, struct meta_instance *wanted)
{
    if (!admin_args_has(args, "broker-name"))
        wanted->broker_name = found->broker_name;
    if (!admin_args_has(args, "auto-create-topics"))
        wanted->auto_create_topics = found->auto_create_topics;
    if (!admin_args_has(args, "delay-levels"))
        wanted->delay_levels = found->delay_levels;
    if (!admin_args_has(args, "max-pull-messages"))
        wanted->max_pull_messages = found->max_pull_messages;
    if (!admin_args_has(args, "open-routes"))
        wanted->open_routes = found->open_routes;
    if (!admin_args_has(args, "auto-queues"))
        wanted->auto_queues = found->auto_queues;
}

/* This is not an error, because the values are stored for a later change of the mode. */
static void say_if_unused(const struct admin_args *args, const struct meta_instance *instance)
{
    bool has_policy = admin_args_has(args, "policy"), has_ratio = admin_args_has(args, "ratio");

    if ((has_policy || has_ratio) && capacity_mode(&instance->capacity) == CAPACITY_UNLIMITED)
        tool_say("note: mode unlimited is never throttled, so %s no effect until the instance "
                 "gets another --mode",
            !has_ratio   ? "--policy has"
            : has_policy ? "--policy and --ratio have"
                         : "--ratio has");
}

static int create(struct admin *admin, const struct admin_args *args)
{
    struct meta_command command = { .type = META_INSTANCE_CREATE };
    struct meta_instance *instance = &command.row.instance;
    uint64_t replicas = admin_args_number(args, "replicas", 0);
    struct admin_meta meta;

    ADMIN_TRY(instance_growth_read(args, &command));
    if (admin_args_has(args, "replicas") && (replicas < 1 || replicas > REPLICAS_MAX))
        return tool_fail(
            ADMIN_USAGE, "--replicas", "use 1, 2 or 3", "invalid value %" PRIu64, replicas);
    ADMIN_TRY(capacity_text_wanted(admin, args, 0, &instance->capacity));
    ADMIN_TRY(wanted_classic(admin, args, &command));
    ADMIN_TRY(admin_meta_begin(admin, &meta));
    instance->name = bytes_from_text(args->words[0]);
    instance->replicas = (uint8_t)replicas;
    instance->ack_quorum = replicas == 0 ? 0 : (uint8_t)(replicas / 2 + 1);
    instance->retention_ms = admin_args_number(args, "retention", 0);
    instance->max_storage_bytes = admin_args_number(args, "max-storage", 0);
    instance->max_delay_ms = max_delay_ms(args);
    const struct meta_row *found =
        admin_view_find(&meta.view, META_TABLE_INSTANCE, (struct instance_id){ 0 }, args->words[0]);
    if (found != NULL) {
        keep_former_defaults(&found->instance, instance);
        keep_classic(args, &found->instance, instance);
    } else if (instance->spare_broker == META_SPARE_UNSET) {
        instance->spare_broker = dev_first_spare_broker(&meta);
    }
    ADMIN_TRY(tool_print_change(&meta, &instances, &command, args->words[0], "created"));
    admin_usable_instance(&meta, instance);
    say_if_unused(args, instance);
    return ADMIN_DONE;
}

struct stored {
    bool is_known; /* not just after a change of the leader; the rest is worth showing without it */
    uint64_t bytes, limit_bytes; /* limit 0: none */
    uint64_t deleted_bytes;      /* of deleted topics, and still on disk */
};

static struct stored stored_ask(struct admin_meta *meta, struct instance_id instance)
{
    uint64_t until_ns =
        u64_min(admin_deadline_ns(meta->admin), env_now_ns(meta->admin->env) + STORED_NS);
    struct stored stored = { 0 };
    struct admin_answer answer;

    if (admin_view_format(&meta->view) < SPACE_FORMAT)
        return stored;
    admin_meta_call_id(meta, META_STORED, instance.value, until_ns, &answer);
    struct reader in = { answer.result };
    stored.is_known = reader_u64_le(&in, &stored.bytes) == STATUS_OK &&
                      reader_u64_le(&in, &stored.limit_bytes) == STATUS_OK;
    if (reader_u64_le(&in, &stored.deleted_bytes) != STATUS_OK)
        stored.deleted_bytes = 0; /* a leader of an earlier version */
    return stored;
}

/* A limit below what is stored closes the instance for sends within seconds. */
static void say_if_full(struct admin_meta *meta, const struct meta_instance *instance)
{
    if (admin_meta_view(meta, admin_deadline_ns(meta->admin)) != STATUS_OK)
        return;
    struct stored stored = stored_ask(meta, instance->id);
    if (stored.is_known && stored.bytes > instance->max_storage_bytes)
        tool_say("note: the instance stores %.1f MiB, which is above this limit, so its sends are "
                 "refused. Raise --max-storage, shorten --retention, or delete topics",
            (double)stored.bytes / (double)MIB(1));
}

/* The topic's share is known only seconds later, so the note cannot say whether it suffices. */
void cmd_instance_say_after_deletion(struct admin_meta *meta)
{
    const struct bytes name = meta->instance.name;

    if (!meta->instance.is_full)
        return;
    struct stored stored = stored_ask(meta, meta->instance.id);
    (void)fflush(stdout);
    tool_say("note: the instance is full, so its sends are refused. A deleted topic stops counting "
             "after about ten seconds. If `tidectl instance show %.*s` still says full then, raise "
             "--max-storage or shorten --retention",
        ADMIN_TEXT(name));
    if (stored.deleted_bytes > 0)
        tool_say("note: %.1f MiB of topics that were deleted earlier are still on disk. Deleted "
                 "data beyond %s counts towards the limit until retention removes it",
            (double)stored.deleted_bytes / (double)MIB(1),
            meta->instance.max_storage_bytes != 0 ? "one storage limit" : "half a storage limit");
}

static int update(struct admin *admin, const struct admin_args *args)
{
    struct meta_command command = { .type = META_INSTANCE_UPDATE };
    struct admin_meta meta;

    command.row.instance.retention_ms = admin_args_number(args, "retention", 0);
    command.row.instance.max_storage_bytes = admin_args_number(args, "max-storage", 0);
    command.row.instance.max_delay_ms = max_delay_ms(args);
    if (admin_args_number(args, "max-storage", 1) == 0)
        command.row.instance.max_storage_bytes = SPACE_LIMIT_DEFAULT;
    if (admin_args_number(args, "retention", 1) == 0) /* it would be read as "as it is" */
        return tool_fail(
            ADMIN_USAGE, "--retention", NULL, "the retention must be at least one minute");
    if (!row_settings_has_any(admin, args))
        return tool_fail(ADMIN_USAGE, "instance", "tidectl instance update NAME --retention 24h",
            "give at least one setting to change");
    ADMIN_TRY(capacity_text_wanted(admin, args, CAPACITY_TPS_NONE, &command.row.instance.capacity));
    command.row.instance.name = bytes_from_text(args->words[0]);
    command.position = admin_args_has(args, "auto-create-topics") ? META_SETS_AUTO_CREATE : 0;
    ADMIN_TRY(wanted_classic(admin, args, &command));
    ADMIN_TRY(instance_growth_read(args, &command));
    ADMIN_TRY(admin_meta_open(admin, &meta));
    ADMIN_TRY(instance_growth_prepare(&meta, args, &command));
    uint64_t wanted_ms = command.row.instance.retention_ms, before_ms = 0;
    if (wanted_ms != 0) {
        ADMIN_TRY(admin_meta_look(&meta, "instance"));
        const struct meta_row *row = admin_view_find(
            &meta.view, META_TABLE_INSTANCE, (struct instance_id){ 0 }, args->words[0]);

        before_ms = row != NULL ? row->instance.retention_ms : 0;
    }
    ADMIN_TRY(tool_print_change(&meta, &instances, &command, args->words[0], "updated"));
    cmd_purge_say_retention(admin, before_ms, wanted_ms);
    if (admin->is_dry_run)
        return ADMIN_DONE;
    say_if_unused(args, &command.row.instance);
    instance_growth_advise(args);
    if (admin_args_number(args, "max-storage", 0) != 0)
        say_if_full(&meta, &command.row.instance);
    return ADMIN_DONE;
}

static void stored_print(const struct meta_instance *instance, struct stored stored)
{
    char limit[CONFIG_NUMBER_BYTES];

    config_format_size(instance->max_storage_bytes, limit);
    if (stored.is_known)
        printf("storage: %.1f MiB", (double)stored.bytes / (double)MIB(1));
    else
        printf("storage: an unknown amount");
    if (instance->max_storage_bytes != 0)
        printf(" of %s", limit);
    else if (stored.is_known && stored.limit_bytes != 0)
        printf(" of %.1f MiB, half of the cluster's space",
            (double)stored.limit_bytes / (double)MIB(1));
    else if (!instance->has_default_limit)
        printf(", without a limit");
    else if (stored.is_known)
        printf(", without a limit while no other instance stores anything");
    if (stored.deleted_bytes > 0)
        printf("; %.1f MiB of deleted topics or removed messages are still on disk",
            (double)stored.deleted_bytes / (double)MIB(1));
    printf("%s\n", instance->is_full ? "; full: sends are refused until there is space" : "");
}

static const char *const spare_texts[] = {
    [META_SPARE_UNSET] = "only with two compute nodes, until the upgrade is finalized",
    [META_SPARE_ON] = "on, unless the compute nodes have --remoting-advertise",
    [META_SPARE_OFF] = "off",
};

static int show(struct admin *admin, const struct admin_args *args)
{
    const struct meta_row row = { .instance = admin->service->instance };
    struct stored stored = stored_ask(admin->service, row.instance.id);
    struct json_value *object = instance_json(&admin->service->view, &row);

    (void)args;
    list_figures_put_count(object, "storedBytes", stored.is_known, stored.bytes);
    list_figures_put_count(
        object, "storageLimitBytes", stored.limit_bytes != 0, stored.limit_bytes);
    list_figures_put_count(object, "deletedBytes", stored.is_known, stored.deleted_bytes);
    if (tool_is_json())
        return tool_print_json(admin, object);
    tool_print_table(admin, columns, object);
    printf("classic clients: broker name %s; a send %s\n", json_get_text(object, "brokerName", ""),
        row.instance.auto_create_topics ? "creates a missing topic" : "does not create topics");
    if (row.instance.auto_queues == META_SWITCH_ON)
        printf("auto queues: topics get more queues under load, also for classic producers\n");
    printf("spare broker: %s\n", spare_texts[row.instance.spare_broker]);
    printf("delay levels: %s\n", json_get_text(object, "delayLevels", ""));
    printf("a pull returns at most %u messages; route queries %s credentials\n",
        meta_instance_pull_messages(&row.instance),
        row.instance.open_routes == META_SWITCH_ON ? "need no" : "need");
    json_release(object);
    stored_print(&row.instance, stored);
    return ADMIN_DONE;
}

/* ---- capacity and usage ---------------------------------------------------------------------- */

static bool owns_a_shard(const struct admin_meta *meta, struct uuid node)
{
    const struct meta_row *row = NULL;

    do
        row = admin_view_next_of(&meta->view, META_TABLE_SHARD, meta->instance.id, row);
    while (row != NULL && !uuid_equal(row->shard.owner.node, node));
    return row != NULL;
}

static void nodes_cell(struct tool_table *table, const struct json_value *row, const char *key)
{
    tool_table_cell(table, "%" PRIu64 " of %" PRIu64, json_get_u64(row, key, 0),
        json_get_u64(row, "maxNodes", 0));
}

static void scaling_cell(struct tool_table *table, const struct json_value *row, const char *key)
{
    const char *state = json_get_text(row, key, ""), *ready = json_get_text(row, "readyAt", NULL);
    const char *stopped_by = json_get_text(row, "stoppedBy", NULL);
    uint64_t target = json_get_u64(row, "target", 0);

    if (ready == NULL)
        tool_table_cell(table, "%s", state);
    else if (stopped_by != NULL)
        tool_table_cell(table, "%s to %" PRIu64 ", stopped by %s", state, target, stopped_by);
    else
        tool_table_cell(table, "%s to %" PRIu64 " at %s", state, target, ready);
}

static const struct tool_column capacity_columns[] = {
    { "MODE", "mode", NULL },
    { "POLICY", "policy", NULL },
    { "RESERVED", "reserved", tool_cell_limit },
    { "LOSSLESS", "lossless", tool_cell_limit },
    { "MAXIMUM", "maximum", tool_cell_limit },
    { "CURRENT", "current", tool_cell_limit },
    { "SEND", "sendTps", tool_cell_limit },
    { "RECEIVE", "receiveTps", tool_cell_limit },
    { "NODES", "nodes", nodes_cell },
    { "STATE", "state", scaling_cell },
    { 0 },
};

static int capacity(struct admin *admin, const struct admin_args *args)
{
    struct admin_meta *meta = admin->service;
    uint32_t node_count = 0;

    (void)args;
    ADMIN_VIEW_EACH (row, &meta->view, META_TABLE_NODE)
        node_count += api_json_is_running(&row->node) && owns_a_shard(meta, row->node.uuid);
    return tool_print_with_history(
        admin, capacity_columns, api_json_capacity(&meta->instance, node_count));
}

static const struct tool_column usage_columns[] = {
    { "AT", "at", NULL },
    { "SENT", "sent", NULL },
    { "RECEIVED", "received", NULL },
    { "THROTTLED-SENT", "throttledSent", NULL },
    { "THROTTLED-RECEIVED", "throttledReceived", NULL },
    { 0 },
};

/* --since is either a number of seconds, or a time. The one that it is not is 0. */
static int since_parse(const char *text, uint64_t *out_seconds, uint64_t *out_time_ms)
{
    struct message_from from;
    uint64_t duration_ms;

    if (config_parse_duration_ms(text + (text[0] == '-'), &duration_ms) == STATUS_OK) {
        *out_seconds = duration_ms / 1000;
        return *out_seconds > 0 ? ADMIN_DONE
                                : tool_fail(ADMIN_USAGE, "--since", "for example, --since 5m",
                                      "the duration must be at least 1s, because usage is counted "
                                      "in whole seconds");
    }
    if (message_from_parse(text, 0, &from) != STATUS_OK || from.kind != MESSAGE_FROM_TIME)
        return tool_fail(ADMIN_USAGE, "--since",
            "use a duration such as 5m, or a time such as 2026-12-18T04:42:00Z",
            "\"%s\" is not a duration or a time", text);
    *out_time_ms = from.value;
    return ADMIN_DONE;
}

static int usage(struct admin *admin, const struct admin_args *args)
{
    uint64_t wanted = 0, since_ms = 0;
    struct admin_answer answer;
    struct quota_usage usage = { 0 };

    ADMIN_TRY(since_parse(admin_args_text(args, "since", "1h"), &wanted, &since_ms));
    ADMIN_TRY(admin_kind_begin(admin, args, &instances));
    struct admin_meta *meta = admin->service;
    /* The request begins at second 0, because our clock is not the cluster's. */
    const uint64_t request[] = { meta->instance.id.value, 0 };
    admin_meta_call(
        meta, META_USAGE, bytes_make(request, sizeof(request)), admin_deadline_ns(admin), &answer);
    if (answer.status == STATUS_OK &&
        quota_usage_decode(answer.result, &meta->arena, &usage) != STATUS_OK)
        answer.status = STATUS_VERSION;
    ADMIN_TRY(admin_meta_report(admin, answer.status, "instance usage", answer.text));
    if (wanted == 0)
        wanted = usage.end_second - u64_min(since_ms / 1000, usage.end_second);
    struct json_value *object = api_json_usage(&meta->instance);
    struct json_value *seconds = api_json_seconds(&usage, u64_min(wanted, QUOTA_SECONDS_MAX));
    if (json_count(seconds) < wanted)
        tool_say("note: only the last %zu s are known: the metadata leader keeps at most one hour "
                 "of usage, and a new leader starts with no history",
            json_count(seconds));
    json_put(object, "seconds", seconds);
    return tool_print(admin, usage_columns, object, "seconds");
}

/* ---- wake ------------------------------------------------------------------------------------ */

static int wake(struct admin *admin, const struct admin_args *args)
{
    struct admin_meta *meta = admin->service;

    const char *outcome = !meta->instance.is_asleep ? "unchanged"
                          : admin->is_dry_run       ? "would be woken"
                                                    : "woken";
    enum status status =
        meta->instance.is_asleep && !admin->is_dry_run
            ? admin_instance_wake(meta, meta->instance.id, admin_deadline_ns(admin))
            : STATUS_OK;
    if (status == STATUS_UNAVAILABLE)
        return tool_fail(ADMIN_UNREACHABLE, "instance",
            "`tidectl shard list` shows the state of each shard",
            "not all shards of %s are served yet", args->words[0]);
    ADMIN_TRY(admin_meta_report(admin, status, "instance", ""));
    struct json_value *object = json_make_object();
    json_put_text(object, "instance", args->words[0]);
    json_put_text(object, "outcome", outcome);
    return tool_print_result(admin, args, ADMIN_DONE, object, tool_print_outcome);
}

/* ---- delete ---------------------------------------------------------------------------------- */

/* Puts the number of the instance's rows of a table into `object`, and gives it. */
static unsigned count_put(const struct admin_meta *meta, enum meta_table table,
    struct json_value *object, const char *key)
{
    unsigned count = 0;

    ADMIN_VIEW_EACH_OF (row, &meta->view, table, meta->instance.id)
        count++;
    json_put_u64(object, key, count);
    return count;
}

/* Says what would go, asks, and deletes the instance that it has shown: the command has its id. */
static int remove_one(struct admin *admin, const struct admin_args *args)
{
    struct meta_command command = { .type = META_INSTANCE_DELETE,
        .row = { .table = META_TABLE_INSTANCE } };
    struct admin_meta *meta = admin->service;
    char what[NAME_BYTES_MAX + 16], contents[128], question[sizeof(what) + sizeof(contents) + 48];

    struct json_value *object = json_make_object();
    json_put_bytes(object, "instance", meta->instance.name);
    api_json_put_id(object, "id", meta->instance.id.value);
    unsigned users = count_put(meta, META_TABLE_USER, object, "users");
    unsigned topics = count_put(meta, META_TABLE_TOPIC, object, "topics");
    unsigned groups = count_put(meta, META_TABLE_GROUP, object, "groups");
    unsigned shards = count_put(meta, META_TABLE_SHARD, object, "shards");
    json_put_text(object, "outcome", admin->is_dry_run ? "would be deleted" : "deleted");
    (void)text_format(what, sizeof(what), "instance %s", args->words[0]);
    (void)text_format(contents, sizeof(contents), "users: %u, topics: %u, groups: %u, shards: %u",
        users, topics, groups, shards);
    (void)text_format(
        question, sizeof(question), "delete %s with all its messages (%s)", what, contents);
    command.row.instance =
        (struct meta_instance){ .id = meta->instance.id, .name = meta->instance.name };
    int code = admin->is_dry_run ? ADMIN_DONE
                                 : tool_confirm(args, what, "--dry-run shows what would be deleted",
                                       "its messages are deleted", question);
    if (!admin->is_dry_run && code == ADMIN_DONE) {
        const struct meta_row *user = admin_usable_client_user(meta);
        bool has_client = user != NULL && user->user.instance.value == meta->instance.id.value;

        code = admin_meta_submit(meta, &command, admin_deadline_ns(admin), what);
        if (code == ADMIN_DONE && has_client)
            admin_usable_say_client(meta, true);
    }
    if (code == ADMIN_DONE && tool_is_json())
        return tool_print_json(admin, object);
    if (code == ADMIN_DONE)
        printf("%s%s deleted (%s)\n", admin->is_dry_run ? "would be: " : "", what, contents);
    json_release(object);
    return code;
}

/* ---- endpoints ------------------------------------------------------------------------------- */

/* Any compute node takes any instance's requests, so these are the addresses of all that serve.
 * Nodes behind one access point advertise the same one. */
static struct json_value *endpoints_json(const struct admin_view *view)
{
    struct json_value *array = json_make_array();

    ADMIN_VIEW_EACH (row, view, META_TABLE_NODE) {
        bool is_new = row->node.role == META_ROLE_COMPUTE && row->node.state == META_NODE_ACTIVE;

        for (size_t i = 0; i < json_count(array) && is_new; i++)
            is_new = !bytes_equal_text(row->node.advertise, json_at_text(array, i, ""));
        if (is_new)
            json_append_bytes(array, row->node.advertise);
    }
    return array;
}

/* What a client needs beside its credential. */
static int endpoints(struct admin *admin, const struct admin_args *args)
{
    struct admin_meta *meta = admin->service;
    char ca_path[ADMIN_PATH_BYTES + 16], *ca;
    size_t ca_bytes;

    struct json_value *object = json_make_object(), *array = endpoints_json(&meta->view);
    json_put_text(object, "instance", args->words[0]);
    json_put_bytes(object, "region", admin_view_region(&meta->view));
    json_put(object, "endpoints", array);
    if (json_count(array) == 0)
        tool_say("note: there are no endpoints, because no compute node is serving");
    (void)text_format(ca_path, sizeof(ca_path), "%s/ca.pem", meta->context.tls);
    if (!tool_is_json()) {
        printf("instance  %s\nregion    %s\n", args->words[0], json_get_text(object, "region", ""));
        for (size_t i = 0; i < json_count(array); i++)
            printf("endpoint  %s\n", json_at_text(array, i, ""));
        printf("ca        %s\n", ca_path);
        cmd_cluster_say_lacks(&meta->view);
        return ADMIN_DONE;
    }
    enum status status = admin_file_load(admin, ca_path, &ca, &ca_bytes);
    if (status != STATUS_OK)
        return tool_fail(ADMIN_FAILED, ca_path, NULL, "%s", status_text(status));
    json_put_bytes(object, "ca", bytes_make(ca, ca_bytes));
    mem_free(admin->mem, ca);
    return tool_print_json(admin, object);
}

/* ---- commands -------------------------------------------------------------------------------- */

static const struct admin_flag usage_flags[] = {
    ADMIN_FLAG(TEXT, "since", "TIME",
        "start at this time, or this long ago (default: 1h, which is all that is kept)"),
    { 0 },
};

/* The flags that `create` and `update` share. Only the help of --spare-broker differs. */
/* clang-format off */
#define SETTING_FLAGS(spare_help) \
    ADMIN_FLAG(SIZE, "max-storage", "SIZE", "storage limit, above which sends are refused; 0 " \
        "means the default: half of the cluster's space if other instances store data"), \
    ADMIN_FLAG(DURATION, "max-delay", "TIME", "longest delay of a DELAY message (default: 40d)"), \
    ADMIN_FLAG(TEXT, "broker-name", "NAME", \
        "broker name that classic clients see (default: the instance's name)"), \
    ADMIN_FLAG(TEXT, "auto-create-topics", "BOOL", \
        "true: a classic client's send creates a missing topic (default: false)", \
        .choices = "true|false"), \
    ADMIN_FLAG(TEXT, "spare-broker", "BOOL", spare_help, .choices = "true|false"), \
    ADMIN_FLAG(TEXT, "delay-levels", "LIST", "delays of the levels that classic messages and " \
        "retries use, such as 1s,30s,5m,1d; default means Apache's 18 levels"), \
    ADMIN_FLAG(TEXT, "max-pull-messages", "N", \
        "most messages that a classic pull returns, 1 to 1024 (default: 32)"), \
    ADMIN_FLAG(TEXT, "open-routes", "BOOL", "true: classic route queries need no credentials, " \
        "as Go's pull consumer requires (default: false)", .choices = "true|false"), \
    ADMIN_FLAG(TEXT, "auto-queues", "BOOL", "true: topics get more queues under load, also for " \
        "classic producers, unless a consumer depends on their number (default: false)", \
        .choices = "true|false"), \
    CAPACITY_TEXT_FLAGS
/* clang-format on */

static const struct admin_flag flags[] = {
    ADMIN_FLAG(NUMBER, "shards", "N",
        "initial number of shards (default: 4, from the setting default-shards; "
        "with a quota, 4 to 16)",
        .is_positive = true),
    ADMIN_FLAG(NUMBER, "replicas", "N",
        "number of copies of the data, 1 to 3 (default: 3, from the setting default-replicas)"),
    ADMIN_FLAG(TEXT, "route", "KIND",
        "direct (default): clients connect to each compute node; access-point: only to their "
        "endpoint, such as a load balancer",
        .choices = "direct|access-point"),
    ADMIN_FLAG(DURATION, "retention", "TIME",
        "how long messages are kept (default: 72h, from the setting default-retention)",
        .is_positive = true),
    SETTING_FLAGS(
        "true: classic producers can retry at a second broker (default: true; false in a local "
        "cluster that was started with one compute node and without --elastic)"),
    { 0 },
};

static const struct admin_flag update_flags[] = {
    ADMIN_FLAG(NUMBER, "shards", "N",
        "new number of shards, which can only grow, up to the setting max-shards",
        .is_positive = true),
    ADMIN_FLAG(TEXT, "route", "KIND",
        "direct: clients connect to each compute node; access-point: only to their "
        "endpoint, such as a load balancer",
        .choices = "direct|access-point"),
    ADMIN_FLAG(DURATION, "retention", "TIME", "how long messages are kept"),
    SETTING_FLAGS(
        "true: classic producers can retry at a second broker; false: they have only one; a change "
        "doubles or halves their list of queues"),
    { 0 },
};

const struct tool_command tool_cmd_instance[] = {
    TOOL_COMMAND(create, "instance", "create", "NAME [--mode M] [--shards N] [--replicas N]",
        "Create an instance (a tenant)", "tidectl instance create shop --replicas 1", flags, 1, 1),
    TOOL_COMMAND(update, "instance", "update",
        "NAME [--retention TIME] [--mode M] [--reserved TPS]",
        "Change an instance's quota, retention, shards or limits",
        "tidectl instance update shop --retention 24h", update_flags, 1, 1),
    TOOL_COMMAND(capacity, "instance", "capacity", "NAME",
        "Show an instance's traffic thresholds and why they changed",
        "tidectl instance capacity shop", NULL, 1, 1, .kind = &instances, .is_view = true),
    TOOL_COMMAND(usage, "instance", "usage", "NAME [--since TIME]",
        "Show an instance's traffic for each second, in units",
        "tidectl instance usage shop --since 5m", usage_flags, 1, 1, .is_view = true),
    { &(const struct admin_command)ADMIN_COMMAND("instance", "list", "[PATTERN]",
          "List the instances", "tidectl instance list", NULL, 0, 1, .kind = &instances,
          .is_view = true, .run = admin_kind_list),
        .columns = columns },
    TOOL_COMMAND(show, "instance", "show", "NAME",
        "Show an instance's settings, state and storage use",
        "tidectl instance show default -o json", NULL, 1, 1, .kind = &instances, .is_view = true),
    TOOL_COMMAND(wake, "instance", "wake", "NAME", "Wake an instance that is asleep",
        "tidectl instance wake shop", NULL, 1, 1, .kind = &instances),
    TOOL_COMMAND(remove_one, "instance", "delete", "NAME [--dry-run] [--yes]",
        "Delete an instance with its users, topics, groups and messages",
        "tidectl instance delete shop --dry-run", NULL, 1, 1, .kind = &instances),
    TOOL_COMMAND(endpoints, "instance", "endpoints", "NAME",
        "Show the endpoints and the CA certificate that clients need",
        "tidectl instance endpoints default -o json", NULL, 1, 1, .kind = &instances,
        .is_view = true),
    { 0 },
};
