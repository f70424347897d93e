/* tidectl group: create, list, show, update, pause, resume, reset, delete. */
#include <stdio.h>

#include "net/proto/group_defaults.h"
#include "tools/admin/admin_kind.h"
#include "tools/admin/tenants/list_figures.h"
#include "tools/admin/tenants/row_settings.h"
#include "tools/tidectl/cmd/tenants/cmd_group.h"

static struct json_value *group_json(const struct admin_view *view, const struct meta_row *row)
{
    struct json_value *object = json_make_object();
    char fixed[ROW_SETTINGS_TEXT_BYTES];

    (void)view;
    json_put_bytes(object, "group", row->group.name);
    api_json_put_id(object, "id", row->group.id.value);
    json_put_text(object, "order", row->group.fifo ? "fifo" : "concurrent");
    json_put_u64(object, "maxAttempts", row->group.max_attempts);
    json_put_text(object, "retry", row_settings_retry_text(&row->group, fixed));
    if (row->group.fifo)
        json_put_u64(object, "orderedRetryMs", group_retry_fixed_ms(&row->group));
    json_put_u64(object, "maxRenewMs", row_settings_renew_ms(&row->group));
    api_json_put_time(object, "created", row->group.created_ms);
    json_put_u64(object, "maxReceiveTps", row->group.max_receive_tps);
    json_put_text(object, "lite", row->group.is_lite_exclusive ? "exclusive" : "shared");
    json_put_bool(object, "paused", row->group.is_paused);
    return object;
}

static void retry_cell(struct tool_table *table, const struct json_value *row, const char *key)
{
    uint64_t ordered_ms = json_get_u64(row, "orderedRetryMs", 0);
    const struct meta_group ordered = { .retry = META_RETRY_FIXED, .retry_fixed_ms = ordered_ms };
    char fixed[ROW_SETTINGS_TEXT_BYTES];

    tool_table_cell(table, "%s",
        ordered_ms == 0 ? json_get_text(row, key, "") : row_settings_retry_text(&ordered, fixed));
}

#define SETTINGS_COLUMNS                                                                           \
    { "GROUP", "group", NULL }, { "ORDER", "order", NULL }, { "ATTEMPTS", "maxAttempts", NULL },   \
    {                                                                                              \
        "RETRY", "retry", retry_cell                                                               \
    }

static const struct tool_column columns[] = { SETTINGS_COLUMNS, { 0 } };
static const struct tool_column list_columns[] = {
    SETTINGS_COLUMNS,
    { "LAG", "lag", NULL },
    { "LAG AGE", "lagMs", cmd_group_cell_age },
    { 0 },
};

static const struct admin_kind groups = { "group", META_TABLE_GROUP, true, group_json };

/* This is not an error, because earlier versions accepted any policy for an ordered group. */
static void say_if_retry_differs(const struct meta_group *group)
{
    const struct meta_group used = { .retry = group_retry(group),
        .retry_fixed_ms = group_retry_fixed_ms(group) };
    char used_text[ROW_SETTINGS_TEXT_BYTES], stored_text[ROW_SETTINGS_TEXT_BYTES];

    if (used.retry != group->retry || used.retry_fixed_ms != group->retry_fixed_ms)
        tool_say("note: an ordered group retries at a fixed interval of 1 to 600 s, so this group "
                 "uses %s instead of %s while it is ordered",
            row_settings_retry_text(&used, used_text), row_settings_retry_text(group, stored_text));
}

/* Earlier versions read `--max-renew 15m` as three hours. Repeating the command that created such a
 * group has to stay a success, not become a conflict. */
static void keep_former_renewal(
    const struct admin_meta *meta, const char *name, struct meta_group *wanted)
{
    const struct meta_row *found =
        admin_view_find(&meta->view, META_TABLE_GROUP, meta->instance.id, name);

    if (wanted->max_renew_ms != ROW_SETTINGS_RENEW_MS_15_MINUTES || found == NULL ||
        group_renew_ms(found->group.max_renew_ms) != GROUP_RENEW_MS_DEFAULT)
        return;
    wanted->max_renew_ms = GROUP_RENEW_MS_DEFAULT;
    tool_say("note: group %s exists and keeps its renewal of 3h; `tidectl group update %s "
             "--max-renew 15m` changes it",
        name, name);
}

static bool has_setting(const struct admin_args *args)
{
    return admin_args_has(args, "order") || admin_args_has(args, "max-attempts") ||
           admin_args_has(args, "retry") || admin_args_has(args, "max-renew") ||
           admin_args_has(args, "lite") || admin_args_has(args, "max-receive-tps");
}

static int create(struct admin *admin, const struct admin_args *args)
{
    struct meta_command command = { .type = META_GROUP_CREATE,
        .row = row_settings_defaults(META_TABLE_GROUP) };

    command.row.group.name = bytes_from_text(args->words[0]);
    ADMIN_TRY(row_settings_read_flags(admin, row_settings_group, args, &command.row));
    ADMIN_TRY(admin_kind_begin(admin, args, &groups));
    command.row.group.instance = admin->service->instance.id;
    keep_former_renewal(admin->service, args->words[0], &command.row.group);
    int code = tool_print_change(admin->service, &groups, &command, args->words[0], "created");
    if (code == ADMIN_DONE && admin_args_has(args, "retry"))
        say_if_retry_differs(&command.row.group);
    return code;
}

/* update and delete: both send the row that is there. */
static int change(struct admin *admin, const struct admin_args *args)
{
    bool is_update = strcmp(admin->command->verb, "update") == 0;
    struct meta_command command = { .type = is_update ? META_GROUP_UPDATE : META_GROUP_DELETE };
    bool was_ordered = command.row.group.fifo;

    ADMIN_TRY(admin_kind_find(admin, args, &command.row));
    if (is_update)
        ADMIN_TRY(row_settings_read_flags(admin, row_settings_group, args, &command.row));
    const struct meta_row *cluster =
        admin_view_next(&admin->service->view, META_TABLE_CLUSTER, NULL);
    bool is_reordered = command.row.group.fifo != was_ordered;
    if (is_reordered && cluster != NULL && cluster->cluster.format < FORMAT_MESSAGING)
        tool_say(
            "note: a group's order can be changed only after `tidectl cluster upgrade finalize`");
    const char *done = is_update ? "updated" : "deleted";
    if (is_update && !has_setting(args)) { /* no error: earlier versions accepted it */
        tool_say("note: no setting was given; `tidectl group update -h` lists them");
        done = "unchanged";
    }
    int code = tool_print_change(admin->service, &groups, &command, args->words[0], done);
    if (code == ADMIN_DONE && is_update && (is_reordered || admin_args_has(args, "retry")))
        say_if_retry_differs(&command.row.group);
    if (code == ADMIN_DONE && is_reordered)
        tool_say("note: restart the group's push consumers; they choose between ordered and "
                 "concurrent work when they start");
    return code;
}

static int pause_or_resume(struct admin *admin, const struct admin_args *args)
{
    bool is_pause = strcmp(admin->command->verb, "pause") == 0;
    struct meta_command command = { .type = META_GROUP_UPDATE };

    ADMIN_TRY(admin_kind_find(admin, args, &command.row));
    const char *done = command.row.group.is_paused == is_pause ? "unchanged"
                       : is_pause                              ? "paused"
                                                               : "resumed";
    command.row.group.is_paused = is_pause;
    int code = tool_print_change(admin->service, &groups, &command, args->words[0], done);
    if (code == ADMIN_DONE && is_pause && !admin->is_dry_run)
        tool_say("note: its consumers finish the messages that they already have. Retention "
                 "continues to delete old messages, also unread ones");
    return code;
}

/* Scripts read the table's columns, so a pause is told beside it. */
static void say_if_paused(const struct meta_group *group)
{
    if (!group->is_paused || tool_is_json())
        return;
    (void)fflush(stdout);
    tool_say("note: group %.*s is paused, so its consumers get no messages until `tidectl group "
             "resume`",
        (int)group->name.size_bytes, (const char *)group->name.base);
}

static int list(struct admin *admin, const struct admin_args *args)
{
    struct json_value *rows_json;

    ADMIN_TRY(list_figures_list(admin, args, &rows_json));
    (void)tool_print(
        admin, admin_args_has(args, "settings") ? columns : list_columns, rows_json, NULL);
    const struct meta_row **rows = admin_kind_sorted(
        admin->service, META_TABLE_GROUP, args->word_count > 0 ? args->words[0] : NULL);
    for (size_t i = 0; rows[i] != NULL; i++)
        say_if_paused(&rows[i]->group);
    mem_free(admin->mem, (void *)rows);
    return ADMIN_DONE;
}

static int show(struct admin *admin, const struct admin_args *args)
{
    struct meta_row row;

    ADMIN_TRY(admin_kind_find(admin, args, &row));
    say_if_paused(&row.group);
    return cmd_group_show(
        admin, args, &row.group, columns, group_json(&admin->service->view, &row));
}

static const struct admin_flag create_flags[] = {
    ADMIN_FLAG(TEXT, "order", "ORDER", "delivery order: concurrent (default) or fifo", .choices = "concurrent|fifo"),
    ADMIN_FLAG(NUMBER, "max-attempts", "N",
        "deliveries before a message becomes a dead letter (default: 17)", .is_positive = true),
    ADMIN_FLAG(TEXT, "retry", "HOW",
        "retry schedule: ladder, exponential, or a delay such as fixed:10s (default: ladder; "
        "fixed:3s for fifo)", .choices = "ladder|exponential|fixed:10s"),
    ADMIN_FLAG(DURATION, "max-renew", "TIME",
        "how long the server extends the invisible time of a push delivery (default: 3h)",
        .is_positive = true),
    ADMIN_FLAG(TEXT, "lite", "HOW",
        "shared (default), or exclusive to allow only one subscriber per lite topic", .choices = "shared|exclusive"),
    ADMIN_FLAG(
        NUMBER, "max-receive-tps", "N", "limit on receives, in units per second; 0 means no limit"),
    ADMIN_FLAG_INSTANCE,
    { 0 },
};

static const struct admin_flag show_flags[] = {
    ADMIN_FLAG(TEXT, "topic", "NAME", "show only this topic, with one line for each queue",
        .not_with = "settings"),
    ADMIN_FLAG(BOOL, "settings", "", "show only the settings, without contacting the shards"),
    ADMIN_FLAG(BOOL, "lag", "",
        "wake the instance if it is asleep, and fail if a shard or node does not respond",
        .not_with = "settings"),
    ADMIN_FLAG_INSTANCE,
    { 0 },
};

static const struct admin_flag reset_flags[] = {
    ADMIN_FLAG(TEXT, "to", "WHERE",
        "new position: earliest, latest, or a time such as 2026-12-18T12:00:00Z or -15m", .choices = "earliest|latest"),
    ADMIN_FLAG(TEXT, "topic", "NAME",
        "reset only this topic (default: all topics that the group has read)"),
    ADMIN_FLAG_INSTANCE,
    { 0 },
};

const struct tool_command tool_cmd_group[] = {
    TOOL_COMMAND(create, "group", "create", "NAME [--order O] [--max-attempts N] [--retry HOW]",
        "Create a consumer group, unless an identical one exists",
        "tidectl group create billing --retry fixed:10s", create_flags, 1, 1),
    TOOL_COMMAND(list, "group", "list", "[PATTERN]",
        "List the consumer groups of an instance, with their lag", "tidectl group list 'billing*'",
        admin_kind_figures_flags, 0, 1, .kind = &groups, .is_view = true),
    TOOL_COMMAND(show, "group", "show", "NAME [--topic T]",
        "Show a group's settings, lag and members", "tidectl group show billing --topic orders",
        show_flags, 1, 1, .kind = &groups, .is_view = true),
    TOOL_COMMAND(cmd_group_reset, "group", "reset", "NAME --to earliest|latest|TIME [--topic T]",
        "Reset a group's offsets; its consumers can keep running",
        "tidectl group reset billing --to -2h --dry-run", reset_flags, 1, 1, .kind = &groups),
    TOOL_COMMAND(change, "group", "update", "NAME [--order O] [--max-attempts N] [--retry HOW]",
        "Change a group's settings", "tidectl group update billing --max-attempts 5", create_flags,
        1, 1, .kind = &groups),
    TOOL_COMMAND(pause_or_resume, "group", "pause", "NAME",
        "Stop delivering messages to a group; its consumers keep running",
        "tidectl group pause billing", admin_kind_flags, 1, 1, .kind = &groups),
    TOOL_COMMAND(pause_or_resume, "group", "resume", "NAME",
        "Deliver messages to a paused group again", "tidectl group resume billing",
        admin_kind_flags, 1, 1, .kind = &groups),
    TOOL_COMMAND(change, "group", "delete", "NAME", "Delete a group and its offsets",
        "tidectl group delete billing", admin_kind_flags, 1, 1, .kind = &groups),
    { 0 },
};
