/* See admin_user.h. */
#include "tools/admin/tenants/admin_user.h"

#include "base/assert.h"
#include "base/text.h"
#include "tools/admin/cluster/cluster_json.h"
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
    json_put_text(object, "role", access_role_name((enum access_role)row->user.role));
    json_put(object, "from", admin_acl_networks_json(row->user.networks));
    api_json_put_time(object, "created", row->user.created_ms);
    cluster_json_time(object, "rotated", row->user.rotated_ms);
    cluster_json_time(object, "oldSecretUntil", row->user.old_until_ms);
    cluster_json_time(object, "oldSecretLastUsed", row->user.old_used_ms);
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

static int read_role(
    struct admin *admin, const struct admin_args *args, struct meta_command *command)
{
    const char *role = admin_args_text(args, "role", "none");

    command->row.user.role = (uint8_t)access_role_of(bytes_from_text(role));
    if (command->row.user.role == ACCESS_ROLE_NONE && strcmp(role, "none") != 0)
        return admin_fail(admin, ADMIN_USAGE, "--role", "use owner, viewer or none",
            "invalid value \"%s\"", role);
    if (command->type == META_USER_UPDATE)
        command->position = (admin_args_has(args, "role") ? META_USER_SETS_ROLE : 0) |
                            (admin_args_has(args, "drop-old") ? META_USER_DROPS_OLD : 0);
    return ADMIN_DONE;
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
    if (type == META_USER_CREATE || type == META_USER_UPDATE)
        ADMIN_TRY(read_role(admin, args, &out->command));
    if (type == META_USER_ROTATE)
        out->command.position = admin_args_number(args, "keep-old", 0);
    out->ends_old_secret =
        type == META_USER_ROTATE && row->user.old_until_ms > env_wall_ms(admin->env);
    user->instance = instance->id;
    user->access_key = bytes_from_text(key);
    user->is_admin =
        (type == META_USER_CREATE || type == META_USER_UPDATE) && admin_args_has(args, "admin");
    return ADMIN_DONE;
}

bool admin_user_is_secret(struct bytes text)
{
    return text.size_bytes >= ADMIN_USER_SECRET_BYTES_MIN && text.size_bytes <= NAME_BYTES_MAX &&
           text_is_printable_ascii(text);
}

static void put_old_secret(const struct admin_user_change *change,
    const struct admin_answer *answer, struct json_value *result)
{
    if (change->command.position != 0 && answer->row.table == META_TABLE_USER)
        cluster_json_time(result, "oldSecretUntil", answer->row.user.old_until_ms);
    if (change->command.position != 0 && change->ends_old_secret)
        json_put_text(result, "warning",
            "a user has at most two secrets, so a new one ends the one that the previous rotation "
            "has kept");
}

int admin_user_set_secret(struct admin *admin, const struct admin_user_change *change,
    const char *secret, struct json_value **out)
{
    const char *done = change->command.type == META_USER_CREATE ? "created" : "has a new secret";
    struct meta_command command = change->command;
    char drawn[ADMIN_SECRET_BYTES];
    struct admin_answer answer;

    ASSERT(command.type == META_USER_CREATE || command.type == META_USER_ROTATE);
    if (secret == NULL)
        admin_secret_draw(admin, drawn);
    command.row.user.secret_key = bytes_from_text(secret == NULL ? drawn : secret);
    admin_meta_change(admin->service, &command, admin_deadline_ns(admin), &answer);
    ADMIN_TRY(admin_meta_report(admin, answer.status, change->what, answer.text));
    if (admin->is_dry_run) {
        ADMIN_TRY(admin_kind_dry_run(change->what, done, out));
    } else {
        *out = json_make_object();
        json_put_bytes(*out, "accessKey", command.row.user.access_key);
        json_put_text(*out, "secretKey", secret == NULL ? drawn : NULL);
        json_put_text(*out, "outcome", done);
    }
    put_old_secret(change, &answer, *out);
    return ADMIN_DONE;
}

static int show(struct admin *admin, const struct admin_args *args, struct json_value **out)
{
    struct meta_row row;

    ADMIN_TRY(admin_kind_find(admin, args, &row));
    *out = user_json(&admin->service->view, &row);
    return ADMIN_DONE;
}

static int run(struct admin *admin, const struct admin_args *args, struct json_value **out)
{
    bool is_update = admin->command == &admin_user_update;
    bool has_from = is_update && admin_args_has(args, "from");
    struct admin_user_change change;

    if (is_update && admin_args_has(args, "admin") + admin_args_has(args, "no-admin") + has_from +
                             admin_args_has(args, "role") + admin_args_has(args, "drop-old") !=
                         1)
        return admin_fail(admin, ADMIN_USAGE, "user update", "make one change with each command",
            "give either --admin or --no-admin, or --from, --role or --drop-old");
    ADMIN_TRY(admin_user_prepare(admin, args, &change));
    if (args->secret != NULL && !admin_user_is_secret(bytes_from_text(args->secret)))
        return admin_fail(admin, ADMIN_USAGE, change.what, NULL,
            "a secret key has %u to %u printable ASCII characters", ADMIN_USER_SECRET_BYTES_MIN,
            NAME_BYTES_MAX);
    if (!is_update && admin->command != &admin_user_delete)
        return admin_user_set_secret(admin, &change, args->secret, out);
    ADMIN_TRY(admin_kind_change(admin->service, &admin_user_kind, &change.command, args->words[0],
        is_update ? "updated" : "deleted", out));
    if (is_update && admin_args_has(args, "role") &&
        change.command.row.user.role == ACCESS_ROLE_NONE && !admin->is_dry_run &&
        !change.command.row.user.is_restricted)
        admin_advise(admin,
            "note: without a role or an allow rule, user %s may send and receive in the whole "
            "instance. "
            "To take all its rights, delete it",
            args->words[0]);
    return ADMIN_DONE;
}

#define FLAG_SAVE                                                                                  \
    ADMIN_FLAG(                                                                                    \
        BOOL, "save", "", "save the credentials, so that `tidectl message` acts as this user")
#define FLAG_SECRET_FILE                                                                           \
    ADMIN_FLAG(TEXT, "secret-file", "FILE",                                                        \
        "read the secret key from this file instead of generating one")
#define ADMIN_HELP "allow the user's clients to create and change topics and groups"
#define FLAG_ROLE                                                                                  \
    ADMIN_FLAG(TEXT, "role", "ROLE",                                                               \
        "owner: may do everything in the instance; viewer: may only look; none: has the rights "   \
        "of --admin and the rules",                                                                \
        .choices = "owner|viewer|none", .is_http = true)
#define FLAG_FROM                                                                                  \
    ADMIN_FLAG(TEXT, "from", "CIDR,...",                                                           \
        "let clients without credentials in these networks act as this user, or none",             \
        .is_http = true)

static const struct admin_flag create_flags[] = {
    ADMIN_FLAG_INSTANCE,
    ADMIN_FLAG(BOOL, "admin", "", ADMIN_HELP, .is_http = true),
    FLAG_ROLE,
    FLAG_FROM,
    FLAG_SECRET_FILE,
    FLAG_SAVE,
    { 0 },
};

static const struct admin_flag update_flags[] = {
    ADMIN_FLAG_INSTANCE,
    ADMIN_FLAG(BOOL, "admin", "", ADMIN_HELP),
    ADMIN_FLAG(BOOL, "no-admin", "", "remove the user's admin rights"),
    FLAG_ROLE,
    FLAG_FROM,
    ADMIN_FLAG(BOOL, "drop-old", "",
        "stop accepting the secret key that `user rotate --keep-old` has kept", .is_http = true),
    { 0 },
};

static const struct admin_flag rotate_flags[] = {
    ADMIN_FLAG_INSTANCE,
    ADMIN_FLAG(DURATION, "keep-old", "TIME",
        "also accept the previous secret key for this time, at most 90d", .is_http = true),
    FLAG_SECRET_FILE,
    FLAG_SAVE,
    { 0 },
};

const struct admin_command admin_user_create =
    ADMIN_COMMAND("user", "create", "ACCESS_KEY", "Create a user and print its secret key",
        "tidectl user create shop", create_flags, 1, 1, .kind = &admin_user_kind, .run = run);
const struct admin_command admin_user_update = ADMIN_COMMAND("user", "update",
    "ACCESS_KEY --role ROLE|--admin|--no-admin|--from CIDR,...|--drop-old",
    "Change a user's role, its admin rights or its networks", "tidectl user update shop --admin",
    update_flags, 1, 1, .kind = &admin_user_kind, .run = run);
const struct admin_command admin_user_rotate = ADMIN_COMMAND("user", "rotate",
    "ACCESS_KEY [--keep-old TIME]", "Replace a user's secret key and print the new one",
    "tidectl user rotate shop", rotate_flags, 1, 1, .kind = &admin_user_kind, .run = run);
const struct admin_command admin_user_delete =
    ADMIN_COMMAND("user", "delete", "ACCESS_KEY", "Delete a user", "tidectl user delete shop",
        admin_kind_flags, 1, 1, .kind = &admin_user_kind, .run = run);
const struct admin_command admin_user_list =
    ADMIN_COMMAND("user", "list", "[PATTERN]", "List the users of an instance", "tidectl user list",
        admin_kind_flags, 0, 1, .kind = &admin_user_kind, .is_view = true, .run = admin_kind_list);
const struct admin_command admin_user_show = ADMIN_COMMAND("user", "show", "ACCESS_KEY",
    "Show a user, and when its old secret key was last used", "tidectl user show shop",
    admin_kind_flags, 1, 1, .kind = &admin_user_kind, .is_view = true, .run = show);
