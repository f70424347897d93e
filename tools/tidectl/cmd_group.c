/* tidectl group: create, list, show, update, delete. */
#include <inttypes.h>
#include <stdio.h>

#include "base/config.h"
#include "base/text.h"
#include "net/json.h"
#include "net/proto/group_defaults.h"
#include "tools/tidectl/capacity_text.h"
#include "tools/tidectl/tool_meta.h"

static void retry_text(const struct meta_group *group, char *out, size_t out_bytes)
{
    switch ((enum meta_retry)group->retry) {
    case META_RETRY_LADDER:
        (void)text_format(out, out_bytes, "ladder");
        return;
    case META_RETRY_EXPONENTIAL:
        (void)text_format(out, out_bytes, "exponential");
        return;
    case META_RETRY_FIXED:
        if (group->retry_fixed_ms % 1000 == 0)
            (void)text_format(out, out_bytes, "fixed:%" PRIu64 "s", group->retry_fixed_ms / 1000);
        else
            (void)text_format(out, out_bytes, "fixed:%" PRIu64 "ms", group->retry_fixed_ms);
        return;
    }
    (void)text_format(out, out_bytes, "unknown");
}

static struct json_value *group_json(const struct meta_row *row)
{
    struct json_value *object = json_make_object();
    char created[TEXT_TIME_BYTES], retry[48], id[24];

    text_time(row->group.created_ms, created);
    retry_text(&row->group, retry, sizeof(retry));
    (void)text_format(id, sizeof(id), "%" PRIu64, row->group.id.value);
    json_put_bytes(object, "group", row->group.name);
    json_put_text(object, "id", id);
    json_put_text(object, "order", row->group.fifo ? "fifo" : "concurrent");
    json_put_u64(object, "maxAttempts", row->group.max_attempts);
    json_put_text(object, "retry", retry);
    json_put_u64(object, "maxRenewMs", group_renew_ms(row->group.max_renew_ms));
    json_put_text(object, "created", created);
    json_put_u64(object, "maxReceiveTps", row->group.max_receive_tps);
    return object;
}

static int wanted_settings(const struct tool_args *args, struct meta_group *group)
{
    const char *order = tool_args_text(args, "order", NULL);
    const char *retry = tool_args_text(args, "retry", NULL);
    int code = capacity_text_cap(args, "max-receive-tps", 0, &group->max_receive_tps);

    if (code != TOOL_DONE)
        return code;
    if (order != NULL && strcmp(order, "fifo") != 0 && strcmp(order, "concurrent") != 0)
        return tool_fail(TOOL_USAGE, "--order", "concurrent or fifo", "%s is none", order);
    if (order != NULL)
        group->fifo = strcmp(order, "fifo") == 0;
    group->max_attempts =
        (uint32_t)u64_min(tool_args_number(args, "max-attempts", group->max_attempts), UINT32_MAX);
    group->max_renew_ms = tool_args_number(args, "max-renew", group->max_renew_ms);
    if (tool_args_has(args, "max-renew") && group->max_renew_ms == GROUP_RENEW_MS_BEFORE)
        tool_say("note: 15m, the default before, is read as 3h; 14m or 16m stays what it is");
    if (retry == NULL)
        return TOOL_DONE;
    group->retry_fixed_ms = 0;
    if (strcmp(retry, "ladder") == 0)
        group->retry = META_RETRY_LADDER;
    else if (strcmp(retry, "exponential") == 0)
        group->retry = META_RETRY_EXPONENTIAL;
    else if (strncmp(retry, "fixed:", 6) == 0 &&
             config_parse_duration_ms(retry + 6, &group->retry_fixed_ms) == STATUS_OK)
        group->retry = META_RETRY_FIXED;
    else
        return tool_fail(
            TOOL_USAGE, "--retry", "ladder, exponential or fixed:10s", "%s is none", retry);
    return TOOL_DONE;
}

static int create(struct tool *tool, const struct tool_args *args)
{
    struct meta_command command = { .type = META_GROUP_CREATE,
        .row = { .table = META_TABLE_GROUP } };
    struct tool_meta meta;
    const struct meta_row *instance;
    char what[NAME_BYTES_MAX + 16];

    command.row.group.name = bytes_from_text(args->words[0]);
    command.row.group.max_attempts = GROUP_ATTEMPTS_DEFAULT;
    command.row.group.max_renew_ms = GROUP_RENEW_MS_DEFAULT;
    int code = wanted_settings(args, &command.row.group);
    if (code == TOOL_DONE)
        code = tool_meta_begin(tool, args, &meta, &instance);
    if (code != TOOL_DONE)
        return code;
    command.row.group.instance = instance->instance.id;
    (void)text_format(what, sizeof(what), "group %s", args->words[0]);
    return tool_meta_change(&meta, &command, what, "created", group_json);
}

static int begin(struct tool *tool, const struct tool_args *args, struct tool_meta *meta,
    const struct meta_row **row)
{
    const struct meta_row *instance;
    int code = tool_meta_begin(tool, args, meta, &instance);

    if (code != TOOL_DONE)
        return code;
    *row = tool_view_find(&meta->view, META_TABLE_GROUP, instance->instance.id, args->words[0]);
    if (*row == NULL)
        return tool_fail(TOOL_NOT_FOUND, "group", "tidectl group list shows all",
            "there is no group %s", args->words[0]);
    return TOOL_DONE;
}

static int change(
    struct tool *tool, const struct tool_args *args, enum meta_command_type type, const char *done)
{
    struct meta_command command = { .type = type };
    struct tool_meta meta;
    const struct meta_row *row;
    char what[NAME_BYTES_MAX + 16];
    int code = begin(tool, args, &meta, &row);

    if (code != TOOL_DONE)
        return code;
    command.row = *row;
    if (type == META_GROUP_UPDATE)
        code = wanted_settings(args, &command.row.group);
    if (code != TOOL_DONE)
        return code;
    (void)text_format(what, sizeof(what), "group %s", args->words[0]);
    return tool_meta_change(&meta, &command, what, done, group_json);
}

static int update(struct tool *tool, const struct tool_args *args)
{
    return change(tool, args, META_GROUP_UPDATE, "updated");
}

static int remove_one(struct tool *tool, const struct tool_args *args)
{
    return change(tool, args, META_GROUP_DELETE, "deleted");
}

static void cells(struct tool_table *table, const struct meta_row *row)
{
    char retry[48];

    retry_text(&row->group, retry, sizeof(retry));
    tool_table_cell(
        table, "%.*s", (int)row->group.name.size_bytes, (const char *)row->group.name.base);
    tool_table_cell(table, "%s", row->group.fifo ? "fifo" : "concurrent");
    tool_table_cell(table, "%u", row->group.max_attempts);
    tool_table_cell(table, "%s", retry);
}

static int list(struct tool *tool, const struct tool_args *args)
{
    struct tool_meta meta;
    struct tool_table table;
    const struct meta_row *instance, *row = NULL;
    struct json_value *array = json_make_array();
    int code = tool_meta_begin(tool, args, &meta, &instance);

    if (code != TOOL_DONE)
        return code;
    tool_table_init(&table, tool, 4, "GROUP", "ORDER", "ATTEMPTS", "RETRY");
    while ((row = tool_view_next(&meta.view, META_TABLE_GROUP, row)) != NULL) {
        if (row->group.instance.value != instance->instance.id.value)
            continue;
        cells(&table, row);
        json_append(array, group_json(row));
    }
    if (tool->output == TOOL_JSON)
        tool_print_json(tool, array);
    else
        tool_table_print(&table);
    return TOOL_DONE;
}

static int show(struct tool *tool, const struct tool_args *args)
{
    struct tool_meta meta;
    struct tool_table table;
    const struct meta_row *row;
    int code = begin(tool, args, &meta, &row);

    if (code != TOOL_DONE)
        return code;
    if (tool->output == TOOL_JSON) {
        tool_print_json(tool, group_json(row));
        return TOOL_DONE;
    }
    tool_table_init(&table, tool, 4, "GROUP", "ORDER", "ATTEMPTS", "RETRY");
    cells(&table, row);
    tool_table_print(&table);
    return TOOL_DONE;
}

#define SETTINGS                                                                                   \
    { "max-attempts", 0, TOOL_FLAG_NUMBER, "N", "deliveries before the dead letter queue (17)" },  \
        { "retry", 0, TOOL_FLAG_TEXT, "HOW", "ladder (default), exponential, fixed:10s" },         \
        { "max-renew", 0, TOOL_FLAG_DURATION, "TIME", "longest a push delivery is renewed (3h)" }, \
        { "max-receive-tps", 0, TOOL_FLAG_NUMBER, "N", "cap in units a second; 0: none" },         \
        TOOL_FLAG_INSTANCE,                                                                        \
    {                                                                                              \
        NULL, 0, TOOL_FLAG_END, NULL, NULL                                                         \
    }

static const struct tool_flag create_flags[] = {
    { "order", 0, TOOL_FLAG_TEXT, "ORDER", "concurrent (default) or fifo" },
    SETTINGS,
};
static const struct tool_flag only_instance[] = {
    TOOL_FLAG_INSTANCE,
    { NULL, 0, TOOL_FLAG_END, NULL, NULL },
};

const struct tool_command tool_cmd_group[] = {
    { "group", "create", "NAME [--order O] [--max-attempts N] [--retry HOW]",
        "Makes a consumer group; an equal one is left alone",
        "tidectl group create billing --retry fixed:10s", create_flags, 1, 1, false, create },
    { "group", "list", "", "Lists the consumer groups of an instance", "tidectl group list",
        only_instance, 0, 0, false, list },
    { "group", "show", "NAME", "Shows a group's settings", "tidectl group show billing -o json",
        only_instance, 1, 1, false, show },
    { "group", "update", "NAME [--max-attempts N] [--retry HOW]", "Changes a group's settings",
        "tidectl group update billing --max-attempts 5", create_flags, 1, 1, false, update },
    { "group", "delete", "NAME", "Deletes a group and where it stands",
        "tidectl group delete billing", only_instance, 1, 1, false, remove_one },
    { 0 },
};
