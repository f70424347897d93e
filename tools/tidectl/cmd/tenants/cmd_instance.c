/* tidectl instance: a tenant's life, its capacity and usage, and where its clients reach it. */
#include <inttypes.h>
#include <stdio.h>

#include "base/config/config.h"
#include "base/text.h"
#include "tools/admin/admin_kind.h"
#include "tools/admin/admin_usable.h"
#include "tools/admin/cluster/admin_cluster.h"
#include "tools/admin/messages/message_from.h"
#include "tools/admin/tenants/admin_instance.h"
#include "tools/admin/tenants/admin_instance_commands.h"
#include "tools/dev/dev_first.h"
#include "tools/tidectl/cmd/cmd.h"
#include "tools/tidectl/cmd/tenants/removal.h"
#include "tools/tidectl/tool_print.h"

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

/* ---- create, update, list, show -------------------------------------------------------------- */

static int create(struct admin *admin, const struct admin_args *args)
{
    struct admin_args completed = *args;
    struct json_value *result;

    ADMIN_TRY(admin_kind_begin(admin, args, &admin_instance_any));
    if (!admin_args_has(args, "spare-broker") &&
        dev_first_spare_broker(admin->service) == META_SPARE_OFF &&
        admin_view_find(&admin->service->view, META_TABLE_INSTANCE, (struct instance_id){ 0 },
            args->words[0]) == NULL)
        completed.values[admin_args_index(args, "spare-broker")] =
            (struct admin_flag_value){ .is_set = true, .text = "false" };
    int code = admin_command_run(admin, admin->command, &completed, &result);
    return tool_print_result(admin, args, code, result, tool_print_outcome);
}

int cmd_instance_confirm_growth(
    struct admin *admin, const struct admin_args *args, const char *instance)
{
    struct json_value *names = admin_instance_unknown_topics(&admin->service->view, instance);
    size_t count = json_count(names);

    if (count > 0)
        tool_say("The earlier use of these topics is unknown, because they predate the upgrade or "
                 "come from another cluster:");
    for (size_t i = 0; i < count; i++)
        tool_say("  %s", json_at_text(names, i, ""));
    json_release(names);
    if (count == 0 || admin->is_dry_run)
        return ADMIN_DONE;
    return tool_confirm(args, "--auto-queues",
        "`tidectl topic update NAME --growth never` leaves a topic out", ADMIN_INSTANCE_GROWTH_RISK,
        ADMIN_INSTANCE_GROWTH_RISK ". Let these topics grow");
}

static int update(struct admin *admin, const struct admin_args *args)
{
    if (strcmp(admin_args_text(args, "auto-queues", ""), "true") == 0) {
        ADMIN_TRY(admin_kind_begin(admin, args, &admin_instance_any));
        ADMIN_TRY(cmd_instance_confirm_growth(admin, args, args->words[0]));
    }
    return removal_run(admin, args, tool_print_outcome);
}

/* The topic's share is known only seconds later, so the note cannot say whether it suffices. */
void cmd_instance_say_after_deletion(struct admin_meta *meta)
{
    const struct bytes name = meta->instance.name;

    if (!meta->instance.is_full)
        return;
    struct admin_instance_stored stored = admin_instance_ask_stored(meta, meta->instance.id);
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

static void stored_print(const struct meta_instance *instance, struct admin_instance_stored stored)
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

static void print_instance(
    struct admin *admin, UNUSED const struct admin_args *args, const struct json_value *object)
{
    const struct meta_row row = { .instance = admin->service->instance };
    const struct admin_instance_stored stored = { .is_known = !json_is_nothing(
                                                      json_get(object, "storedBytes")),
        .bytes = json_get_u64(object, "storedBytes", 0),
        .limit_bytes = json_get_u64(object, "storageLimitBytes", 0),
        .deleted_bytes = json_get_u64(object, "deletedBytes", 0) };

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
    stored_print(&row.instance, stored);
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
    ADMIN_TRY(admin_kind_begin(admin, args, &admin_instance_kind));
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

static void contents_text(const struct json_value *result, char *out, size_t out_bytes)
{
    (void)text_format(out, out_bytes,
        "users: %" PRIu64 ", topics: %" PRIu64 ", groups: %" PRIu64 ", shards: %" PRIu64,
        json_get_u64(result, "users", 0), json_get_u64(result, "topics", 0),
        json_get_u64(result, "groups", 0), json_get_u64(result, "shards", 0));
}

static void print_deleted(
    struct admin *admin, const struct admin_args *args, const struct json_value *result)
{
    char contents[128];

    contents_text(result, contents, sizeof(contents));
    printf("%sinstance %s deleted (%s)\n", admin->is_dry_run ? "would be: " : "", args->words[0],
        contents);
}

static int confirm_deletion(struct admin *admin, const struct admin_args *args)
{
    char what[NAME_BYTES_MAX + 16], contents[128], question[ADMIN_HINT_BYTES] = "";
    struct json_value *plan;

    (void)text_format(what, sizeof(what), "instance %s", args->words[0]);
    if (removal_can_ask(admin, args)) {
        ADMIN_TRY(removal_plan(admin, args, &plan));
        contents_text(plan, contents, sizeof(contents));
        (void)text_format(question, sizeof(question), "Warning: %s. Delete %s (%s)",
            json_get_text(plan, "warning", ""), what, contents);
        json_release(plan);
    }
    return tool_confirm(
        args, what, "--dry-run shows what would be deleted", "its messages are deleted", question);
}

static int remove_one(struct admin *admin, const struct admin_args *args)
{
    const struct meta_row *user = admin_usable_client_user(admin->service);
    bool has_client =
        user != NULL && user->user.instance.value == admin->service->instance.id.value;
    struct json_value *result;

    if (admin->is_dry_run)
        return removal_run(admin, args, print_deleted);
    ADMIN_TRY(confirm_deletion(admin, args));
    ADMIN_TRY(admin_command_run(admin, admin->command, args, &result));
    if (has_client)
        admin_usable_say_client(admin->service, true);
    return tool_print_result(admin, args, ADMIN_DONE, result, print_deleted);
}

/* ---- endpoints ------------------------------------------------------------------------------- */

/* The path is of use only on this machine, so the certificate follows. */
static void print_endpoints(
    struct admin *admin, const struct admin_args *args, const struct json_value *object)
{
    const struct json_value *array = json_get(object, "endpoints");

    printf("instance  %s\nregion    %s\n", args->words[0], json_get_text(object, "region", ""));
    for (size_t i = 0; i < json_count(array); i++)
        printf("endpoint  %s\n", json_at_text(array, i, ""));
    printf(
        "ca        %s/ca.pem\n\n%s", admin->service->context.tls, json_get_text(object, "ca", ""));
    cmd_cluster_say_lacks(admin->service);
}

/* ---- commands -------------------------------------------------------------------------------- */

static const struct admin_flag usage_flags[] = {
    ADMIN_FLAG(TEXT, "since", "TIME",
        "start at this time, or this long ago (default: 1h, which is all that is kept)"),
    { 0 },
};

const struct tool_command tool_cmd_instance[] = {
    { &admin_instance_create, .run = create },
    { &admin_instance_update, .run = update },
    TOOL_COMMAND(capacity, "instance", "capacity", "NAME",
        "Show an instance's traffic thresholds and why they changed",
        "tidectl instance capacity shop", NULL, 1, 1, .kind = &admin_instance_kind,
        .is_view = true),
    TOOL_COMMAND(usage, "instance", "usage", "NAME [--since TIME]",
        "Show an instance's traffic for each second, in units",
        "tidectl instance usage shop --since 5m", usage_flags, 1, 1, .is_view = true),
    { &admin_instance_list, .columns = columns },
    { &admin_instance_show, .print = print_instance },
    TOOL_COMMAND(wake, "instance", "wake", "NAME", "Wake an instance that is asleep",
        "tidectl instance wake shop", NULL, 1, 1, .kind = &admin_instance_kind),
    { &admin_instance_delete, .run = remove_one },
    { &admin_instance_endpoints, .print = print_endpoints },
    { 0 },
};
