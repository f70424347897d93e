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

/* For --save, before there is a secret that could be lost. An enum tool_exit. */
static int save_check(const struct tool_meta *meta, struct bytes *endpoint)
{
    const struct tool_context *context = &meta->context;
    const struct meta_row *row = NULL;

    if (strncmp(context->client, context->tls, strlen(context->tls)) != 0)
        return tool_fail(TOOL_USAGE, "--save", NULL,
            "it is for a context of `cluster init`, `cluster prepare` or `login`");
    while ((row = tool_view_next(&meta->view, META_TABLE_NODE, row)) != NULL) {
        if (row->node.role == META_ROLE_COMPUTE && row->node.state == META_NODE_ACTIVE) {
            *endpoint = row->node.advertise;
            return TOOL_DONE;
        }
    }
    return tool_fail(
        TOOL_UNREACHABLE, "--save", NULL, "no compute node serves: there is no endpoint");
}

static int save(
    const struct tool_meta *meta, struct bytes endpoint, const char *key, const char *secret)
{
    struct json_value *object = json_make_object();
    const char *path = meta->context.client;

    json_put_bytes(object, "endpoint", endpoint);
    json_put_text(object, "accessKey", key);
    json_put_text(object, "secretKey", secret);
    json_put_text(object, "ca", "ca.pem");
    char *text = json_print(meta->tool->mem, object, JSON_STYLE_PAGE);
    enum status status = tool_file_replace(path, bytes_from_text(text), 0600);
    mem_free(meta->tool->mem, text);
    json_release(object);
    if (status == STATUS_OK)
        return TOOL_DONE;
    return tool_fail(TOOL_FAILED, path, "the user is there: `tidectl user rotate --save`", "%s",
        status_text(status));
}

static int change(
    struct tool *tool, const struct tool_args *args, enum meta_command_type type, const char *done)
{
    struct meta_command command = { .type = type, .row = { .table = META_TABLE_USER } };
    const char *key = args->words[0];
    struct tool_meta *meta = tool->service;
    char what[NAME_BYTES_MAX + 16], secret[TOOL_SECRET_BYTES];
    const bool is_saved = type != META_USER_DELETE && tool_args_has(args, "save");
    struct bytes endpoint = BYTES_NONE;

    (void)text_format(what, sizeof(what), "user %s", key);
    int code = check_owner(meta, what, key, type);
    if (code == TOOL_DONE && is_saved)
        code = save_check(meta, &endpoint);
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
    if (code == TOOL_DONE && is_saved)
        code = save(meta, endpoint, key, secret);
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

static const struct tool_flag secret_flags[] = {
    TOOL_FLAG_INSTANCE,
    { "save", 0, TOOL_FLAG_BOOL, "",
        "`tidectl message` is this user from now on, in this context" },
    { NULL, 0, TOOL_FLAG_END, NULL, NULL },
};

const struct tool_command tool_cmd_user[] = {
    { "user", "create", "ACCESS_KEY", "Makes a user and prints the secret",
        "tidectl user create shop", secret_flags, 1, 1, &users, create },
    { "user", "list", "", "Lists the users of an instance", "tidectl user list", tool_kind_flags, 0,
        0, &users, tool_kind_list },
    { "user", "rotate", "ACCESS_KEY", "Gives a user a new secret and prints it",
        "tidectl user rotate shop", secret_flags, 1, 1, &users, rotate },
    { "user", "delete", "ACCESS_KEY", "Deletes a user", "tidectl user delete shop", tool_kind_flags,
        1, 1, &users, remove_one },
    { 0 },
};
