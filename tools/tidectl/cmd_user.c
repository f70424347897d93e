/* tidectl user: create, list, rotate, delete. A secret is shown once, when it is made. */
#include <stdio.h>

#include "base/text.h"
#include "tools/tidectl/tool_kind.h"

static struct json_value *user_json(const struct tool_view *view, const struct meta_row *row)
{
    struct json_value *object = json_make_object();

    (void)view;
    json_put_bytes(object, "accessKey", row->user.access_key);
    if (row->user.secret_key.size_bytes > 0)
        json_put_bytes(object, "secretKey", row->user.secret_key);
    json_put_bool(object, "enabled", row->user.enabled);
    api_json_put_time(object, "created", row->user.created_ms);
    return object;
}

static void yes_cell(struct tool_table *table, const struct json_value *row, const char *key)
{
    tool_table_cell(table, "%s", json_get_bool(row, key, false) ? "yes" : "no");
}

static const struct tool_column columns[] = {
    { "ACCESS KEY", "accessKey", NULL },
    { "ENABLED", "enabled", yes_cell },
    { "CREATED", "created", NULL },
    { 0 },
};

static const struct tool_kind users = { "user", META_TABLE_USER, true, user_json, columns };

/* An access key names one user of the whole cluster, so a command about a user of this instance
 * must not reach one of another. An enum tool_exit. */
static int check_owner(const struct tool_meta *meta, const char *what, const char *access_key,
    enum meta_command_type type)
{
    const struct meta_row *row =
        tool_view_find(&meta->view, META_TABLE_USER, (struct instance_id){ 0 }, access_key);
    bool is_here = row != NULL && row->user.instance.value == meta->instance.id.value;

    if (type == META_USER_CREATE && row != NULL)
        return tool_fail(TOOL_CONFLICT, what,
            is_here ? "`tidectl user rotate` gives it a new secret" : "choose another access key",
            is_here ? "it is there" : "the access key is in use in another instance");
    if (type != META_USER_CREATE && !is_here)
        return tool_fail(TOOL_NOT_FOUND, what, "tidectl user list --instance NAME",
            "instance %.*s has no such user", (int)meta->instance.name.size_bytes,
            (const char *)meta->instance.name.base);
    return TOOL_DONE;
}

static int change(
    struct tool *tool, const struct tool_args *args, enum meta_command_type type, const char *done)
{
    struct meta_command command = { .type = type, .row = { .table = META_TABLE_USER } };
    const char *key = args->words[0];
    struct tool_meta *meta = tool->service;
    char what[NAME_BYTES_MAX + 16], secret[TOOL_SECRET_BYTES];

    (void)text_format(what, sizeof(what), "user %s", key);
    int code = check_owner(meta, what, key, type);
    if (code != TOOL_DONE)
        return code;
    command.row.user.instance = meta->instance.id;
    command.row.user.access_key = bytes_from_text(key);
    if (type == META_USER_DELETE || tool->is_dry_run)
        return tool_kind_change(meta, &users, &command, key, done);
    /* Create and rotate end alike: with a new secret. */
    tool_secret_draw(tool, secret);
    command.row.user.secret_key = bytes_from_text(secret);
    code = tool_meta_submit(meta, &command, tool_deadline_ns(tool), what);
    if (code != TOOL_DONE)
        return code;
    if (tool->output != TOOL_JSON) {
        printf(
            "%s %s\naccess key  %s\nsecret key  %s   (shown only now)\n", what, done, key, secret);
        return TOOL_DONE;
    }
    struct json_value *object = json_make_object();
    json_put_text(object, "accessKey", key);
    json_put_text(object, "secretKey", secret);
    json_put_text(object, "outcome", done);
    return tool_print_json(tool, object);
}

static int create(struct tool *tool, const struct tool_args *args)
{
    return change(tool, args, META_USER_CREATE, "created");
}

static int rotate(struct tool *tool, const struct tool_args *args)
{
    return change(tool, args, META_USER_ROTATE, "has a new secret");
}

static int remove_one(struct tool *tool, const struct tool_args *args)
{
    return change(tool, args, META_USER_DELETE, "deleted");
}

const struct tool_command tool_cmd_user[] = {
    { "user", "create", "ACCESS_KEY", "Makes a user and prints the secret",
        "tidectl user create shop", tool_kind_flags, 1, 1, &users, create },
    { "user", "list", "", "Lists the users of an instance", "tidectl user list", tool_kind_flags, 0,
        0, &users, tool_kind_list },
    { "user", "rotate", "ACCESS_KEY", "Gives a user a new secret and prints it",
        "tidectl user rotate shop", tool_kind_flags, 1, 1, &users, rotate },
    { "user", "delete", "ACCESS_KEY", "Deletes a user", "tidectl user delete shop", tool_kind_flags,
        1, 1, &users, remove_one },
    { 0 },
};
