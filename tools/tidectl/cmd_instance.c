/* tidectl instance: create, update, list, show. */
#include <inttypes.h>
#include <stdio.h>

#include "base/config.h"
#include "base/text.h"
#include "net/json.h"
#include "net/proto/space.h"
#include "tools/tidectl/capacity_text.h"
#include "tools/tidectl/cmd_instance.h"
#include "tools/tidectl/tool_meta.h"

#define INSTANCE_SHARDS       4
#define STORED_NS             1500000000u /* storage nodes report each second */
#define INSTANCE_RETENTION_MS (72ull * 3600 * 1000)

static const char *state_name(const struct meta_row *row)
{
    return row->instance.is_asleep ? "asleep" : "awake";
}

static struct json_value *instance_json(const struct meta_row *row)
{
    struct json_value *object = json_make_object();
    char created[TEXT_TIME_BYTES], id[24];

    text_time(row->instance.created_ms, created);
    (void)text_format(id, sizeof(id), "%" PRIu64, row->instance.id.value);
    json_put_bytes(object, "instance", row->instance.name);
    json_put_text(object, "id", id);
    json_put_u64(object, "shards", row->instance.shard_count);
    json_put_u64(object, "replicas", row->instance.replicas);
    json_put_u64(object, "ackQuorum", row->instance.ack_quorum);
    json_put_text(
        object, "route", row->instance.route == META_ROUTE_DIRECT ? "direct" : "access-point");
    json_put_u64(object, "retentionMs", row->instance.retention_ms);
    json_put_text(object, "created", created);
    json_put_text(object, "state", state_name(row));
    capacity_text_put(object, &row->instance.capacity);
    if (row->instance.max_storage_bytes != 0)
        json_put_u64(object, "maxStorageBytes", row->instance.max_storage_bytes);
    else
        json_put_text(object, "maxStorageBytes", NULL);
    json_put_bool(object, "storageFull", row->instance.is_full);
    return object;
}

static int begin(struct tool *tool, struct tool_meta *meta)
{
    int code = tool_meta_open(tool, meta);

    if (code != TOOL_DONE)
        return code;
    return tool_meta_look(meta, "instance");
}

static int create(struct tool *tool, const struct tool_args *args)
{
    struct meta_command command = { .type = META_INSTANCE_CREATE };
    struct meta_instance *instance = &command.row.instance;
    const char *route = tool_args_text(args, "route", "direct");
    struct tool_meta meta;
    char what[NAME_BYTES_MAX + 16];

    if (strcmp(route, "direct") != 0 && strcmp(route, "access-point") != 0)
        return tool_fail(TOOL_USAGE, "--route", "direct or access-point", "%s is none", route);
    uint64_t replicas = tool_args_number(args, "replicas", 3);
    if (replicas < 1 || replicas > REPLICAS_MAX)
        return tool_fail(TOOL_USAGE, "--replicas", "1 to 3", "%" PRIu64 " is none", replicas);
    int code = capacity_text_wanted(args, 0, &instance->capacity);
    if (code != TOOL_DONE)
        return code;
    /* 0: the leader chooses as many as the quota's maximum needs. */
    uint64_t shards =
        capacity_mode(&instance->capacity) == CAPACITY_UNLIMITED ? INSTANCE_SHARDS : 0;
    command.row.table = META_TABLE_INSTANCE;
    instance->name = bytes_from_text(args->words[0]);
    instance->shard_count = (uint32_t)u64_min(tool_args_number(args, "shards", shards), UINT32_MAX);
    instance->replicas = (uint8_t)replicas;
    instance->ack_quorum = (uint8_t)(replicas / 2 + 1);
    instance->route = strcmp(route, "direct") == 0 ? META_ROUTE_DIRECT : META_ROUTE_ACCESS_POINT;
    instance->retention_ms = tool_args_number(args, "retention", INSTANCE_RETENTION_MS);
    instance->max_storage_bytes = tool_args_number(args, "max-storage", 0);
    code = tool_meta_open(tool, &meta);
    if (code != TOOL_DONE)
        return code;
    (void)text_format(what, sizeof(what), "instance %s", args->words[0]);
    return tool_meta_change(&meta, &command, what, "created", instance_json);
}

static int update(struct tool *tool, const struct tool_args *args)
{
    struct meta_command command = { .type = META_INSTANCE_UPDATE };
    struct tool_meta meta;
    char what[NAME_BYTES_MAX + 16];

    command.row.table = META_TABLE_INSTANCE;
    command.row.instance.name = bytes_from_text(args->words[0]);
    command.row.instance.retention_ms = tool_args_number(args, "retention", 0);
    command.row.instance.max_storage_bytes = tool_args_number(args, "max-storage", 0);
    if (tool_args_number(args, "max-storage", 1) == 0)
        command.row.instance.max_storage_bytes = SPACE_LIMIT_DEFAULT;
    if (command.row.instance.retention_ms == 0 && command.row.instance.max_storage_bytes == 0 &&
        !capacity_text_is_asked(args))
        return tool_fail(TOOL_USAGE, "instance", "tidectl instance update NAME --retention 24h",
            "there is nothing to change");
    if (tool_args_number(args, "retention", 1) == 0) /* it would be read as "as it is" */
        return tool_fail(TOOL_USAGE, "--retention", NULL, "a retention is one minute or more");
    int code = capacity_text_wanted(args, CAPACITY_TPS_NONE, &command.row.instance.capacity);
    if (code == TOOL_DONE)
        code = tool_meta_open(tool, &meta);
    if (code != TOOL_DONE)
        return code;
    (void)text_format(what, sizeof(what), "instance %s", args->words[0]);
    return tool_meta_change(&meta, &command, what, "updated", instance_json);
}

static void heads(struct tool_table *table, struct tool *tool)
{
    tool_table_init(table, tool, 11, "INSTANCE", "SHARDS", "REPLICAS", "ROUTE", "RETENTION", "MODE",
        "POLICY", "RESERVED", "RATIO", "MAX-TPS", "STATE");
}

static void cells(struct tool_table *table, const struct meta_row *row)
{
    const struct capacity *capacity = &row->instance.capacity;
    char retention[CONFIG_NUMBER_BYTES], ratio[CAPACITY_TEXT_RATIO_BYTES];

    capacity_text_ratio(capacity_ratio(capacity), ratio);
    config_format_duration_ms(row->instance.retention_ms, retention);
    tool_table_cell(
        table, "%.*s", (int)row->instance.name.size_bytes, (const char *)row->instance.name.base);
    tool_table_cell(table, "%u", row->instance.shard_count);
    tool_table_cell(table, "%u (quorum %u)", row->instance.replicas, row->instance.ack_quorum);
    tool_table_cell(
        table, "%s", row->instance.route == META_ROUTE_DIRECT ? "direct" : "access-point");
    tool_table_cell(table, "%s", retention);
    tool_table_cell(table, "%s", capacity_mode_name(capacity_mode(capacity)));
    tool_table_cell(table, "%s", capacity_policy_name(capacity_policy(capacity)));
    tool_table_cell(table, "%.0u", capacity->reserved); /* 0 is none, and an empty cell a dash */
    tool_table_cell(table, "%s", ratio);
    tool_table_cell(table, "%.0u", capacity->max_tps);
    tool_table_cell(table, "%s", state_name(row));
}

static int list(struct tool *tool, const struct tool_args *args)
{
    struct tool_meta meta;
    struct tool_table table;
    struct json_value *array = json_make_array();
    const struct meta_row *row = NULL;
    int code = begin(tool, &meta);

    (void)args;
    if (code != TOOL_DONE)
        return code;
    heads(&table, tool);
    while ((row = tool_view_next(&meta.view, META_TABLE_INSTANCE, row)) != NULL) {
        cells(&table, row);
        json_append(array, instance_json(row));
    }
    if (tool->output == TOOL_JSON)
        tool_print_json(tool, array);
    else
        tool_table_print(&table);
    return TOOL_DONE;
}

/* False: not known, as just after a change of the leader. The rest is worth showing without it. */
static bool stored_ask(
    struct tool_meta *meta, struct instance_id instance, struct tool_answer *answer)
{
    const struct meta_row *cluster = tool_view_next(&meta->view, META_TABLE_CLUSTER, NULL);
    uint64_t until_ns =
        u64_min(tool_deadline_ns(meta->tool), env_now_ns(meta->tool->env) + STORED_NS);

    if (cluster == NULL || cluster->cluster.format < SPACE_FORMAT)
        return false;
    tool_meta_stored(meta, instance, until_ns, answer);
    return answer->status == STATUS_OK;
}

static void stored_put(struct json_value *object, const char *name, uint64_t value, bool is_known)
{
    if (is_known)
        json_put_u64(object, name, value);
    else
        json_put_text(object, name, NULL);
}

static void stored_print(const struct meta_instance *instance, const struct tool_answer *answer)
{
    char limit[CONFIG_NUMBER_BYTES];

    config_format_size(instance->max_storage_bytes, limit);
    if (answer != NULL)
        printf("storage: %.1f MiB", (double)answer->stored_bytes / (double)MIB(1));
    else
        printf("storage: an unknown amount");
    if (instance->max_storage_bytes != 0)
        printf(" of %s", limit);
    else if (answer != NULL && answer->limit_bytes != 0)
        printf(" of %.1f MiB, half of the space", (double)answer->limit_bytes / (double)MIB(1));
    else if (!instance->has_default_limit)
        printf(", without a limit");
    else if (answer != NULL)
        printf(", without a limit while no other instance stores anything");
    printf("%s\n", instance->is_full ? "; full: sends are refused until there is space" : "");
}

static int show(struct tool *tool, const struct tool_args *args)
{
    struct tool_meta meta;
    struct tool_table table;
    int code = begin(tool, &meta);

    if (code != TOOL_DONE)
        return code;
    const struct meta_row *row =
        tool_view_find(&meta.view, META_TABLE_INSTANCE, (struct instance_id){ 0 }, args->words[0]);
    if (row == NULL)
        return tool_fail(TOOL_NOT_FOUND, "instance", "tidectl instance list shows all",
            "there is no instance %s", args->words[0]);
    const struct meta_row shown = *row; /* the view may change in the next call */
    struct tool_answer answer = { .status = STATUS_OK };
    bool is_known = stored_ask(&meta, shown.instance.id, &answer);
    if (tool->output == TOOL_JSON) {
        struct json_value *object = instance_json(&shown);

        stored_put(object, "storedBytes", answer.stored_bytes, is_known);
        stored_put(object, "storageLimitBytes", answer.limit_bytes, answer.limit_bytes != 0);
        tool_print_json(tool, object);
        return TOOL_DONE;
    }
    heads(&table, tool);
    cells(&table, &shown);
    tool_table_print(&table);
    stored_print(&shown.instance, is_known ? &answer : NULL);
    return TOOL_DONE;
}

static const struct tool_flag flags[] = {
    { "shards", 0, TOOL_FLAG_NUMBER, "N",
        "logs that the queues are spread over (4; with a quota 4 to 16)" },
    { "replicas", 0, TOOL_FLAG_NUMBER, "N", "copies of each log, 1 to 3 (3)" },
    { "route", 0, TOOL_FLAG_TEXT, "KIND", "direct (default) or access-point" },
    { "retention", 0, TOOL_FLAG_DURATION, "TIME", "how long messages are kept (72h)" },
    { "max-storage", 0, TOOL_FLAG_SIZE, "SIZE",
        "above it sends are refused (0: half of the space beside other instances)" },
    CAPACITY_TEXT_FLAGS,
    { NULL, 0, TOOL_FLAG_END, NULL, NULL },
};

static const struct tool_flag update_flags[] = {
    { "retention", 0, TOOL_FLAG_DURATION, "TIME", "how long messages are kept, from now on" },
    { "max-storage", 0, TOOL_FLAG_SIZE, "SIZE",
        "above it sends are refused (0: half of the space beside other instances)" },
    CAPACITY_TEXT_FLAGS,
    { NULL, 0, TOOL_FLAG_END, NULL, NULL },
};

const struct tool_command tool_cmd_instance[] = {
    { "instance", "create", "NAME [--mode M] [--shards N] [--replicas N]",
        "Makes a tenant with its logs", "tidectl instance create shop --replicas 1", flags, 1, 1,
        false, create },
    { "instance", "update", "NAME [--retention TIME] [--mode M] [--reserved TPS]",
        "Changes its capacity, its storage, or how long messages are kept",
        "tidectl instance update shop --retention 24h", update_flags, 1, 1, false, update },
    { "instance", "capacity", "NAME", "Shows its thresholds, and why they changed",
        "tidectl instance capacity shop", NULL, 1, 1, false, cmd_instance_capacity },
    { "instance", "usage", "NAME [--since TIME]", "Shows its traffic in units, second by second",
        "tidectl instance usage shop --since 5m", cmd_instance_usage_flags, 1, 1, false,
        cmd_instance_usage },
    { "instance", "list", "", "Lists the instances", "tidectl instance list", NULL, 0, 0, false,
        list },
    { "instance", "show", "NAME", "Shows one instance", "tidectl instance show default -o json",
        NULL, 1, 1, false, show },
    { "instance", "wake", "NAME", "Wakes one that sleeps, as its first request would",
        "tidectl instance wake shop", NULL, 1, 1, false, cmd_instance_wake },
    { "instance", "delete", "NAME [--dry-run] [--yes]",
        "Deletes a tenant with its users, topics, groups and messages",
        "tidectl instance delete shop --dry-run", NULL, 1, 1, false, cmd_instance_delete },
    { "instance", "endpoints", "NAME", "Shows where clients reach an instance, and the CA to trust",
        "tidectl instance endpoints default -o json", NULL, 1, 1, false, cmd_instance_endpoints },
    { 0 },
};
