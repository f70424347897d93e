/* See admin_user.h. */
#include "tools/admin/tenants/admin_user.h"

#include "base/assert.h"
#include "base/text.h"
#include "tools/admin/tenants/admin_acl.h"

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
    json_put(object, "from", admin_acl_networks_json(row->user.networks));
    api_json_put_time(object, "created", row->user.created_ms);
    return object;
}

const struct admin_kind admin_user_kind = { "user", META_TABLE_USER, true, user_json };

static enum meta_command_type type_of(const struct admin *admin, const struct admin_args *args)
{
    if (admin->command == &admin_user_update)
        return admin_args_has(args, "from") ? META_USER_ACCESS : META_USER_UPDATE;
    return admin->command == &admin_user_create   ? META_USER_CREATE
           : admin->command == &admin_user_rotate ? META_USER_ROTATE
                                                  : META_USER_DELETE;
}

/* An access key names one user of the whole cluster, so a command about a user of this instance
 * must not reach one of another. */
int admin_user_prepare(
    struct admin *admin, const struct admin_args *args, struct admin_user_change *out)
{
    enum meta_command_type type = type_of(admin, args);
    const struct meta_instance *instance = &admin->service->instance;
    const char *key = args->words[0];
    const struct meta_row *row =
        admin_view_find(&admin->service->view, META_TABLE_USER, (struct instance_id){ 0 }, key);
    bool is_here = row != NULL && row->user.instance.value == instance->id.value;
    struct meta_user *user = &out->command.row.user;

    (void)text_format(out->what, sizeof(out->what), "user %s", key);
    out->command = (struct meta_command){ .type = type, .row = { .table = META_TABLE_USER } };
    if (type == META_USER_CREATE && row != NULL)
        return admin_fail(admin, ADMIN_CONFLICT, out->what,
            is_here ? "`tidectl user rotate` gives the user a new secret key"
                    : "choose another access key",
            is_here ? "the user already exists" : "the access key is in use in another instance");
    if (type != META_USER_CREATE && !is_here)
        return admin_fail(admin, ADMIN_NOT_FOUND, out->what, "tidectl user list --instance NAME",
            "instance %.*s has no such user", ADMIN_TEXT(instance->name));
    if (type == META_USER_CREATE || type == META_USER_ACCESS)
        ADMIN_TRY(admin_acl_read_networks(admin, args, &out->networks, &user->networks));
    if (type == META_USER_ACCESS)
        out->command.position = ACCESS_CHANGE_NETWORKS;
    user->instance = instance->id;
    user->access_key = bytes_from_text(key);
    user->is_admin =
        (type == META_USER_CREATE || type == META_USER_UPDATE) && admin_args_has(args, "admin");
    return ADMIN_DONE;
}

int admin_user_set_secret(struct admin *admin, const struct admin_user_change *change,
    const char *secret, struct json_value **out)
{
    const char *done = change->command.type == META_USER_CREATE ? "created" : "has a new secret";
    struct meta_command command = change->command;
    char drawn[ADMIN_SECRET_BYTES];

    ASSERT(command.type == META_USER_CREATE || command.type == META_USER_ROTATE);
    if (admin->is_dry_run)
        return admin_kind_dry_run(change->what, done, out);
    if (secret == NULL)
        admin_secret_draw(admin, drawn);
    command.row.user.secret_key = bytes_from_text(secret == NULL ? drawn : secret);
    ADMIN_TRY(admin_meta_submit(admin->service, &command, admin_deadline_ns(admin), change->what));
    *out = json_make_object();
    json_put_bytes(*out, "accessKey", command.row.user.access_key);
    json_put_text(*out, "secretKey", secret == NULL ? drawn : NULL);
    json_put_text(*out, "outcome", done);
    return ADMIN_DONE;
}

static int run(struct admin *admin, const struct admin_args *args, struct json_value **out)
{
    bool is_update = admin->command == &admin_user_update;
    bool has_from = is_update && admin_args_has(args, "from");
    struct admin_user_change change;

    if (is_update &&
        admin_args_has(args, "admin") + admin_args_has(args, "no-admin") + has_from != 1)
        return admin_fail(admin, ADMIN_USAGE, "user update", "make one change with each command",
            "give either --admin or --no-admin, or --from");
    ADMIN_TRY(admin_user_prepare(admin, args, &change));
    if (!is_update && admin->command != &admin_user_delete)
        return admin_user_set_secret(admin, &change, NULL, out);
    return admin_kind_change(admin->service, &admin_user_kind, &change.command, args->words[0],
        is_update ? "updated" : "deleted", out);
}

#define FLAG_SAVE                                                                                  \
    ADMIN_FLAG(                                                                                    \
        BOOL, "save", "", "save the credentials, so that `tidectl message` acts as this user")
#define FLAG_SECRET_FILE                                                                           \
    ADMIN_FLAG(TEXT, "secret-file", "FILE",                                                        \
        "read the secret key from this file instead of generating one")
#define ADMIN_HELP "allow the user's clients to create and change topics and groups"
#define FLAG_FROM                                                                                  \
    ADMIN_FLAG(TEXT, "from", "CIDR,...",                                                           \
        "let clients without credentials in these networks act as this user, or none",             \
        .is_http = true)

static const struct admin_flag create_flags[] = {
    ADMIN_FLAG_INSTANCE,
    ADMIN_FLAG(BOOL, "admin", "", ADMIN_HELP, .is_http = true),
    FLAG_FROM,
    FLAG_SECRET_FILE,
    FLAG_SAVE,
    { 0 },
};

static const struct admin_flag update_flags[] = {
    ADMIN_FLAG_INSTANCE,
    ADMIN_FLAG(BOOL, "admin", "", ADMIN_HELP),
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

const struct admin_command admin_user_create =
    ADMIN_COMMAND("user", "create", "ACCESS_KEY", "Create a user and print its secret key",
        "tidectl user create shop", create_flags, 1, 1, .kind = &admin_user_kind, .run = run);
const struct admin_command admin_user_update = ADMIN_COMMAND("user", "update",
    "ACCESS_KEY --admin|--no-admin|--from CIDR,...", "Change a user's admin rights or its networks",
    "tidectl user update shop --admin", update_flags, 1, 1, .kind = &admin_user_kind, .run = run);
const struct admin_command admin_user_rotate = ADMIN_COMMAND("user", "rotate", "ACCESS_KEY",
    "Replace a user's secret key and print the new one", "tidectl user rotate shop", rotate_flags,
    1, 1, .kind = &admin_user_kind, .run = run);
const struct admin_command admin_user_delete =
    ADMIN_COMMAND("user", "delete", "ACCESS_KEY", "Delete a user", "tidectl user delete shop",
        admin_kind_flags, 1, 1, .kind = &admin_user_kind, .run = run);
const struct admin_command admin_user_list =
    ADMIN_COMMAND("user", "list", "[PATTERN]", "List the users of an instance", "tidectl user list",
        admin_kind_flags, 0, 1, .kind = &admin_user_kind, .is_view = true, .run = admin_kind_list);
