/* See admin_group.h. */
#include "tools/admin/tenants/admin_group.h"

#include "base/text.h"
#include "tools/admin/tenants/admin_group_query.h"
#include "tools/admin/tenants/admin_removal.h"
#include "tools/admin/tenants/list_figures.h"
#include "tools/admin/tenants/row_settings.h"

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
    row_settings_put_cap_owner(row, object);
    json_put_text(object, "lite", row->group.is_lite_exclusive ? "exclusive" : "shared");
    json_put_bool(object, "paused", row->group.is_paused);
    return object;
}

static const struct admin_kind groups = { "group", META_TABLE_GROUP, true, group_json };

/* This is not an error, because earlier versions accepted any policy for an ordered group. */
static void advise_on_retry(struct admin *admin, const struct meta_group *group)
{
    const struct meta_group used = { .retry = group_retry(group),
        .retry_fixed_ms = group_retry_fixed_ms(group) };
    char used_text[ROW_SETTINGS_TEXT_BYTES], stored_text[ROW_SETTINGS_TEXT_BYTES];

    if (used.retry != group->retry || used.retry_fixed_ms != group->retry_fixed_ms)
        admin_advise(admin,
            "note: an ordered group retries at a fixed interval of 1 to 600 s, so this group "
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
    admin_note(meta->admin,
        "note: group %s exists and keeps its renewal of 3h; `tidectl group update %s "
        "--max-renew 15m` changes it",
        name, name);
}

static int create(struct admin *admin, const struct admin_args *args, struct json_value **out)
{
    struct meta_command command = { .type = META_GROUP_CREATE,
        .row = row_settings_defaults(META_TABLE_GROUP) };

    command.row.group.name = bytes_from_text(args->words[0]);
    ADMIN_TRY(row_settings_read_flags(admin, row_settings_group, args, &command));
    ADMIN_TRY(admin_kind_begin(admin, args, &groups));
    command.row.group.instance = admin->service->instance.id;
    keep_former_renewal(admin->service, args->words[0], &command.row.group);
    ADMIN_TRY(admin_kind_change(admin->service, &groups, &command, args->words[0], "created", out));
    if (admin_args_has(args, "retry"))
        advise_on_retry(admin, &command.row.group);
    return ADMIN_DONE;
}

static bool is_push(const struct json_value *member)
{
    return strcmp(json_get_text(member, "type", ""), "push") == 0;
}

/* Rust copies the limit of attempts when it starts, and applies it to ordered messages itself. */
static bool is_rust_push(const struct json_value *member)
{
    return is_push(member) && strcmp(json_get_text(member, "language", ""), "RUST") == 0;
}

static void advise_restart(struct admin *admin, const struct meta_group *group, bool is_reordered)
{
    struct json_value *object = json_make_object();
    char names[ADMIN_GROUP_NAMES_BYTES];
    struct admin_group_query query;

    if (is_reordered)
        admin_advise(admin, "note: restart the group's push consumers; they choose between ordered "
                            "and concurrent work when they start");
    admin_group_query_init(&query, admin->service, group);
    if (admin_group_members_grpc(&query, object) != ADMIN_DONE)
        admin_warn(admin);
    if (admin_group_members_name(object, is_reordered ? is_push : is_rust_push, names))
        admin_advise(admin, "note: these consumers need %s: %s",
            is_reordered ? "that restart" : "a restart to follow the new limit of attempts", names);
    arena_deinit(&query.arena);
    json_release(object);
}

static int update(struct admin *admin, const struct admin_args *args, struct json_value **out)
{
    const struct meta_row *cluster =
        admin_view_next(&admin->service->view, META_TABLE_CLUSTER, NULL);
    struct meta_command command = { .type = META_GROUP_UPDATE };
    const char *done = "updated";

    ADMIN_TRY(admin_kind_find(admin, args, &command.row));
    bool was_ordered = command.row.group.fifo;
    uint32_t attempts_before = command.row.group.max_attempts;
    ADMIN_TRY(row_settings_read_flags(admin, row_settings_group, args, &command));
    bool is_reordered = command.row.group.fifo != was_ordered;
    if (is_reordered && cluster != NULL && cluster->cluster.format < FORMAT_MESSAGING)
        admin_note(admin,
            "note: a group's order can be changed only after `tidectl cluster upgrade finalize`");
    if (!row_settings_has_any(admin, args)) { /* no error: earlier versions accepted it */
        admin_note(admin, "note: no setting was given; `tidectl group update -h` lists them");
        done = "unchanged";
    }
    ADMIN_TRY(admin_kind_change(admin->service, &groups, &command, args->words[0], done, out));
    if (is_reordered || admin_args_has(args, "retry"))
        advise_on_retry(admin, &command.row.group);
    if (is_reordered || (was_ordered && command.row.group.max_attempts != attempts_before))
        advise_restart(admin, &command.row.group, is_reordered);
    return ADMIN_DONE;
}

static const struct admin_flag delete_flags[] = {
    ADMIN_FLAG(TEXT, "topic", "NAME",
        "keep the group, and delete only its offsets in this topic, which it no longer reads",
        .is_http = true),
    ADMIN_FLAG_IF_STANDBY,
    ADMIN_FLAG_INSTANCE,
    { 0 },
};

static int unsubscribe(struct admin *admin, const struct admin_args *args,
    const struct meta_row *row, struct json_value **out)
{
    struct json_value *object = group_json(&admin->service->view, row);
    struct admin_group_query query;

    admin_group_query_init(&query, admin->service, &row->group);
    int code = admin_group_query_narrow(&query, args);
    if (code == ADMIN_DONE)
        code = admin_group_unsubscribe(&query, object);
    arena_deinit(&query.arena);
    if (code == ADMIN_DONE)
        *out = object;
    else
        json_release(object);
    return code;
}

static int remove_one(struct admin *admin, const struct admin_args *args, struct json_value **out)
{
    struct meta_command command = { .type = META_GROUP_DELETE };
    struct admin_removal sum = { 0 };
    char things[NAME_BYTES_MAX + 32];

    ADMIN_TRY(admin_kind_check_standby(admin, args, &groups));
    ADMIN_TRY(admin_kind_find(admin, args, &command.row));
    if (admin_args_has(args, "topic"))
        return unsubscribe(admin, args, &command.row, out);
    if (admin->is_dry_run)
        admin_removal_add_group(admin, command.row.group.id, &sum);
    ADMIN_TRY(admin_kind_change(admin->service, &groups, &command, args->words[0], "deleted", out));
    (void)text_format(things, sizeof(things), "dead letters of group %s", args->words[0]);
    admin_removal_put_deletion(admin, &sum, things, *out);
    return ADMIN_DONE;
}

static int pause_or_resume(
    struct admin *admin, const struct admin_args *args, struct json_value **out)
{
    bool is_pause = admin->command == &admin_group_pause;
    struct meta_command command = { .type = META_GROUP_UPDATE };

    ADMIN_TRY(admin_kind_find(admin, args, &command.row));
    const char *done = command.row.group.is_paused == is_pause ? "unchanged"
                       : is_pause                              ? "paused"
                                                               : "resumed";
    command.row.group.is_paused = is_pause;
    ADMIN_TRY(admin_kind_change(admin->service, &groups, &command, args->words[0], done, out));
    if (is_pause && !admin->is_dry_run)
        admin_advise(admin,
            "note: its consumers finish the messages that they already have. Retention "
            "continues to delete old messages, also unread ones");
    return ADMIN_DONE;
}

static int show(struct admin *admin, const struct admin_args *args, struct json_value **out)
{
    struct admin_group_query query;
    struct meta_row row;

    ADMIN_TRY(admin_kind_find(admin, args, &row));
    admin_group_query_init(&query, admin->service, &row.group);
    int code = admin_group_query_narrow(&query, args);
    if (code == ADMIN_DONE)
        *out = group_json(&admin->service->view, &row);
    if (code == ADMIN_DONE && !admin_args_has(args, "settings"))
        code = admin_group_show_state(&query, args, *out);
    arena_deinit(&query.arena);
    return code;
}

static const struct admin_flag show_flags[] = {
    ADMIN_FLAG(TEXT, "topic", "NAME", "show only this topic, with one line for each queue",
        .not_with = "settings", .is_http = true),
    ADMIN_FLAG(BOOL, "settings", "", "show only the settings, without contacting the shards",
        .is_http = true),
    ADMIN_FLAG(BOOL, "lag", "",
        "wake the instance if it is asleep, and fail if a shard or node does not respond",
        .not_with = "settings", .is_http = true),
    ADMIN_FLAG_INSTANCE,
    { 0 },
};

static const struct admin_flag reset_flags[] = {
    ADMIN_FLAG(TEXT, "to", "WHERE",
        "new position: earliest, latest, or a time such as 2026-12-18T12:00:00Z or -15m",
        .choices = "earliest|latest", .has_others = true, .is_http = true),
    ADMIN_FLAG(TEXT, "topic", "NAME",
        "reset only this topic (default: all topics that the group has read)", .is_http = true),
    ADMIN_FLAG_INSTANCE,
    { 0 },
};

const struct admin_command admin_group_create =
    ADMIN_COMMAND("group", "create", "NAME [--order O] [--max-attempts N] [--retry HOW]",
        "Create a consumer group, unless an identical one exists",
        "tidectl group create billing --retry fixed:10s", row_settings_group_flags, 1, 1,
        .run = create);
const struct admin_command admin_group_list = ADMIN_COMMAND("group", "list", "[PATTERN]",
    "List the consumer groups of an instance, with their lag", "tidectl group list 'billing*'",
    admin_kind_figures_flags, 0, 1, .kind = &groups, .is_view = true, .run = list_figures_list);
const struct admin_command admin_group_show = ADMIN_COMMAND("group", "show", "NAME [--topic T]",
    "Show a group's settings, lag and members", "tidectl group show billing --topic orders",
    show_flags, 1, 1, .kind = &groups, .is_view = true, .run = show);
const struct admin_command admin_group_reset =
    ADMIN_COMMAND("group", "reset", "NAME --to earliest|latest|TIME [--topic T]",
        "Reset a group's offsets; its consumers can keep running",
        "tidectl group reset billing --to -2h --dry-run", reset_flags, 1, 1, .kind = &groups,
        .run = admin_group_reset_run);
const struct admin_command admin_group_update =
    ADMIN_COMMAND("group", "update", "NAME [--order O] [--max-attempts N] [--retry HOW]",
        "Change a group's settings", "tidectl group update billing --max-attempts 5",
        row_settings_group_flags, 1, 1, .kind = &groups, .run = update);
const struct admin_command admin_group_pause = ADMIN_COMMAND("group", "pause", "NAME",
    "Stop delivering messages to a group; its consumers keep running",
    "tidectl group pause billing", admin_kind_flags, 1, 1, .kind = &groups, .run = pause_or_resume);
const struct admin_command admin_group_resume = ADMIN_COMMAND("group", "resume", "NAME",
    "Deliver messages to a paused group again", "tidectl group resume billing", admin_kind_flags, 1,
    1, .kind = &groups, .run = pause_or_resume);
const struct admin_command admin_group_delete = ADMIN_COMMAND("group", "delete", "NAME [--topic T]",
    "Delete a group and its offsets, or only its offsets in one topic",
    "tidectl group delete billing", delete_flags, 1, 1, .kind = &groups, .run = remove_one);
