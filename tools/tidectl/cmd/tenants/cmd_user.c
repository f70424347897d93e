/* tidectl user: create, list, update, rotate, delete. A secret is shown once, when it is drawn. */
#include <stdio.h>

#include "base/text.h"
#include "tools/admin/admin_usable.h"
#include "tools/tidectl/cmd/tenants/cmd_acl.h"

#define SECRET_BYTES_MIN 8u

static struct json_value *user_json(const struct admin_view *view, const struct meta_row *row)
{
    struct json_value *object = json_make_object();

    (void)view;
    json_put_bytes(object, "accessKey", row->user.access_key);
    if (row->user.secret_key.size_bytes > 0)
        json_put_bytes(object, "secretKey", row->user.secret_key);
    json_put_bool(object, "enabled", row->user.enabled);
    json_put_bool(object, "admin", row->user.is_admin);
    json_put_bool(object, "restricted", row->user.is_restricted);
    json_put(object, "from", cmd_acl_networks_json(row->user.networks));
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
    { "ADMIN", "admin", yes_cell },
    { "RESTRICTED", "restricted", yes_cell },
    { "FROM", "from", cmd_acl_list_cell },
    { 0 },
};

static const struct admin_kind users = { "user", META_TABLE_USER, true, user_json };

/* An access key names one user of the whole cluster, so a command about a user of this instance
 * must not reach one of another. An enum admin_code. */
static int check_owner(const struct admin_meta *meta, const char *what, const char *access_key,
    enum meta_command_type type)
{
    const struct meta_row *row =
        admin_view_find(&meta->view, META_TABLE_USER, (struct instance_id){ 0 }, access_key);
    bool is_here = row != NULL && row->user.instance.value == meta->instance.id.value;

    if (type == META_USER_CREATE && row != NULL)
        return tool_fail(ADMIN_CONFLICT, what,
            is_here ? "`tidectl user rotate` gives the user a new secret key"
                    : "choose another access key",
            is_here ? "the user already exists" : "the access key is in use in another instance");
    if (type != META_USER_CREATE && !is_here)
        return tool_fail(ADMIN_NOT_FOUND, what, "tidectl user list --instance NAME",
            "instance %.*s has no such user", (int)meta->instance.name.size_bytes,
            (const char *)meta->instance.name.base);
    return ADMIN_DONE;
}

/* For --save, before there is a secret that could be lost. An enum admin_code. */
static int save_check(const struct admin_meta *meta, struct bytes *endpoint)
{
    const struct admin_context *context = &meta->context;
    const struct meta_row *row = NULL;

    if (strncmp(context->client, context->tls, strlen(context->tls)) != 0)
        return tool_fail(ADMIN_USAGE, "--save", NULL,
            "this flag needs a context that was created by `cluster init`, `cluster prepare` or "
            "`login`");
    while ((row = admin_view_next(&meta->view, META_TABLE_NODE, row)) != NULL) {
        if (row->node.role == META_ROLE_COMPUTE && row->node.state == META_NODE_ACTIVE) {
            *endpoint = row->node.advertise;
            return ADMIN_DONE;
        }
    }
    return tool_fail(ADMIN_UNREACHABLE, "--save", NULL,
        "there is no endpoint to save, because no compute node is serving");
}

static int save(
    const struct admin_meta *meta, struct bytes endpoint, const char *key, const char *secret)
{
    struct json_value *object = json_make_object();
    const char *path = meta->context.client;

    json_put_bytes(object, "endpoint", endpoint);
    json_put_text(object, "accessKey", key);
    json_put_text(object, "secretKey", secret);
    json_put_text(object, "ca", "ca.pem");
    char *text = json_print(meta->admin->mem, object, JSON_STYLE_PAGE);
    enum status status = admin_file_replace(path, bytes_from_text(text), 0600);
    mem_free(meta->admin->mem, text);
    json_release(object);
    if (status == STATUS_OK)
        return ADMIN_DONE;
    return tool_fail(ADMIN_FAILED, path,
        "the user exists, but its secret key was not saved; fix the problem, then run `tidectl "
        "user rotate ACCESS_KEY --save`",
        "%s", status_text(status));
}

/* A secret that clients have already: the one line of a file. `out` has NAME_BYTES_MAX + 1. An enum
 * admin_code. */
static int secret_load(struct admin *admin, const char *path, char *out)
{
    char *text;
    size_t text_bytes;
    enum status status = admin_file_load(admin, path, &text, &text_bytes);

    if (status != STATUS_OK)
        return tool_fail(ADMIN_USAGE, "--secret-file", NULL, "%s: %s", path, status_text(status));
    char *decoded = (char *)mem_alloc(admin->mem, TEXT_DECODED_BYTES(text_bytes));
    size_t decoded_bytes = 0;
    bool is_good = text_decode(bytes_make(text, text_bytes), decoded, &decoded_bytes) == STATUS_OK;
    struct bytes secret = is_good ? text_trim(bytes_make(decoded, decoded_bytes)) : BYTES_NONE;

    while (secret.size_bytes > 0 && secret.base[secret.size_bytes - 1] == '\n')
        secret = text_trim(bytes_make(secret.base, secret.size_bytes - 1));
    for (size_t i = 0; i < secret.size_bytes; i++)
        is_good = is_good && secret.base[i] >= ' ' && secret.base[i] <= '~';
    is_good = is_good && secret.size_bytes >= SECRET_BYTES_MIN &&
              text_copy(out, NAME_BYTES_MAX + 1, secret);
    mem_free(admin->mem, decoded);
    mem_free(admin->mem, text);
    if (is_good)
        return ADMIN_DONE;
    return tool_fail(ADMIN_USAGE, "--secret-file", "the file must contain only the secret key",
        "%s is not one line of %u to %d printable ASCII characters", path, SECRET_BYTES_MIN,
        NAME_BYTES_MAX);
}

/* `secret` is NULL where the operator has given it. */
static int print_secret(struct admin *admin, const char *key, const char *secret, const char *done)
{
    if (!tool_is_json()) {
        printf("user %s %s\naccess key  %s\n", key, done, key);
        if (secret != NULL)
            printf("secret key  %s   (shown only now)\n", secret);
        return ADMIN_DONE;
    }
    struct json_value *object = json_make_object();
    json_put_text(object, "accessKey", key);
    json_put_text(object, "secretKey", secret);
    json_put_text(object, "outcome", done);
    return tool_print_json(admin, object);
}

static int change(struct admin *admin, const struct admin_args *args, enum meta_command_type type,
    const char *done)
{
    struct meta_command command = { .type = type, .row = { .table = META_TABLE_USER } };
    const char *key = args->words[0];
    struct admin_meta *meta = admin->service;
    char what[NAME_BYTES_MAX + 16], secret[NAME_BYTES_MAX + 1];
    const bool has_secret = type == META_USER_CREATE || type == META_USER_ROTATE;
    const bool is_saved = has_secret && admin_args_has(args, "save");
    const char *file = has_secret ? admin_args_text(args, "secret-file", NULL) : NULL;
    struct bytes endpoint = BYTES_NONE;
    struct networks networks;

    (void)text_format(what, sizeof(what), "user %s", key);
    ADMIN_TRY(check_owner(meta, what, key, type));
    if ((type == META_USER_CREATE || type == META_USER_ACCESS))
        ADMIN_TRY(cmd_acl_read_networks(args, &networks, &command.row.user.networks));
    if (is_saved)
        ADMIN_TRY(save_check(meta, &endpoint));
    if (file != NULL)
        ADMIN_TRY(secret_load(admin, file, secret));
    if (type == META_USER_ACCESS)
        command.position = ACCESS_CHANGE_NETWORKS;
    command.row.user.instance = meta->instance.id;
    command.row.user.access_key = bytes_from_text(key);
    command.row.user.is_admin =
        (type == META_USER_CREATE || type == META_USER_UPDATE) && admin_args_has(args, "admin");
    if (!has_secret || admin->is_dry_run)
        return tool_print_change(meta, &users, &command, key, done);
    if (file == NULL)
        admin_secret_draw(admin, secret);
    command.row.user.secret_key = bytes_from_text(secret);
    ADMIN_TRY(admin_meta_submit(meta, &command, admin_deadline_ns(admin), what));
    if (is_saved)
        ADMIN_TRY(save(meta, endpoint, key, secret));
    return print_secret(admin, key, file == NULL ? secret : NULL, done);
}

static int create(struct admin *admin, const struct admin_args *args)
{
    return change(admin, args, META_USER_CREATE, "created");
}

static bool is_in_client_file(const struct admin *admin, const struct admin_args *args)
{
    const struct meta_row *user = admin_usable_client_user(admin->service);

    return !admin->is_dry_run && user != NULL &&
           bytes_equal_text(user->user.access_key, args->words[0]);
}

static int rotate(struct admin *admin, const struct admin_args *args)
{
    bool is_left_stale = is_in_client_file(admin, args) && !admin_args_has(args, "save");
    int code = change(admin, args, META_USER_ROTATE, "has a new secret");

    if (code == ADMIN_DONE && is_left_stale)
        admin_usable_say_client(admin->service, false);
    return code;
}

static int remove_one(struct admin *admin, const struct admin_args *args)
{
    bool is_left_stale = is_in_client_file(admin, args);
    int code = change(admin, args, META_USER_DELETE, "deleted");

    if (code == ADMIN_DONE && is_left_stale)
        admin_usable_say_client(admin->service, true);
    return code;
}

static int update(struct admin *admin, const struct admin_args *args)
{
    bool has_from = admin_args_has(args, "from");

    if (admin_args_has(args, "admin") + admin_args_has(args, "no-admin") + has_from != 1)
        return tool_fail(ADMIN_USAGE, "user update", "make one change with each command",
            "give either --admin or --no-admin, or --from");
    return change(admin, args, has_from ? META_USER_ACCESS : META_USER_UPDATE, "updated");
}

#define FLAG_SAVE                                                                                  \
    ADMIN_FLAG(                                                                                    \
        BOOL, "save", "", "save the credentials, so that `tidectl message` acts as this user")
#define FLAG_SECRET_FILE                                                                           \
    ADMIN_FLAG(TEXT, "secret-file", "FILE",                                                        \
        "read the secret key from this file instead of generating one")
#define FLAG_ADMIN                                                                                 \
    ADMIN_FLAG(BOOL, "admin", "", "allow the user's clients to create and change topics and groups")
#define FLAG_FROM                                                                                  \
    ADMIN_FLAG(TEXT, "from", "CIDR,...",                                                           \
        "let clients without credentials in these networks act as this user, or none")

static const struct admin_flag create_flags[] = {
    ADMIN_FLAG_INSTANCE,
    FLAG_ADMIN,
    FLAG_FROM,
    FLAG_SECRET_FILE,
    FLAG_SAVE,
    { 0 },
};

static const struct admin_flag update_flags[] = {
    ADMIN_FLAG_INSTANCE,
    FLAG_ADMIN,
    ADMIN_FLAG(BOOL, "no-admin", "", "remove the user's admin rights"),
    FLAG_FROM,
    { 0 },
};

static const struct admin_flag rotate_flags[] = {
    ADMIN_FLAG_INSTANCE,
    FLAG_SECRET_FILE,
    FLAG_SAVE,
    { 0 },
};

const struct tool_command tool_cmd_user[] = {
    TOOL_COMMAND(create, "user", "create", "ACCESS_KEY", "Create a user and print its secret key",
        "tidectl user create shop", create_flags, 1, 1, .kind = &users),
    { &(const struct admin_command)ADMIN_COMMAND("user", "list", "[PATTERN]",
          "List the users of an instance", "tidectl user list", admin_kind_flags, 0, 1,
          .kind = &users, .is_view = true, .run = admin_kind_list),
        .columns = columns },
    TOOL_COMMAND(update, "user", "update", "ACCESS_KEY --admin|--no-admin|--from CIDR,...",
        "Change a user's admin rights or its networks", "tidectl user update shop --admin",
        update_flags, 1, 1, .kind = &users),
    TOOL_COMMAND(rotate, "user", "rotate", "ACCESS_KEY",
        "Replace a user's secret key and print the new one", "tidectl user rotate shop",
        rotate_flags, 1, 1, .kind = &users),
    TOOL_COMMAND(remove_one, "user", "delete", "ACCESS_KEY", "Delete a user",
        "tidectl user delete shop", admin_kind_flags, 1, 1, .kind = &users),
    { 0 },
};
