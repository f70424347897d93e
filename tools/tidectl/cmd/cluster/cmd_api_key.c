/* tidectl api-key: keys with which programs use the HTTP API in a role of the cluster. */
#include "base/text.h"
#include "net/proto/api_key.h"
#include "net/tls_key.h"
#include "tools/admin/cluster/admin_cluster.h"
#include "tools/admin/cluster/cluster_json.h"
#include "tools/tidectl/cmd/cluster/cmd_cluster.h"

#define WHAT_BYTES (API_KEY_NAME_BYTES_MAX + 16)

static const struct tool_column columns[] = {
    { "NAME", "name", NULL },
    { "ROLE", "role", NULL },
    { "CREATED", "created", NULL },
    { "EXPIRES", "expires", NULL },
    { 0 },
};

static int list(struct admin *admin, UNUSED const struct admin_args *args)
{
    struct admin_answer answer = { .status = STATUS_OK };
    struct json_value *array = json_make_array();
    struct api_key key;

    if (admin_view_format(&admin->service->view) >= FORMAT_ROLES)
        admin_meta_call(
            admin->service, META_API_KEYS, BYTES_NONE, admin_deadline_ns(admin), &answer);
    for (struct reader in = { answer.result };
        answer.status == STATUS_OK && reader_left(&in) > 0;) {
        if ((answer.status = api_key_decode(&in, &key)) != STATUS_OK)
            break;
        struct json_value *object = json_make_object();
        json_put_bytes(object, "name", key.name);
        json_put_text(object, "role", api_key_role_name((enum cluster_role)key.role));
        api_json_put_time(object, "created", key.created_ms);
        cluster_json_time(object, "expires", key.expires_ms);
        json_append(array, object);
    }
    if (answer.status == STATUS_OK)
        return tool_print(admin, columns, array, NULL);
    json_release(array);
    return admin_meta_report(admin, answer.status, "api-key", answer.text);
}

static int create(struct admin *admin, const struct admin_args *args)
{
    const char *role = admin_args_text(args, "role", "");
    struct api_key key = { .name = bytes_from_text(args->words[0]),
        .role = (uint8_t)api_key_role_of(
            bytes_from_text(strcmp(role, "admin") == 0 ? "administrator" : role)),
        .expires_ms = admin_args_number(args, "expires", 0) };
    char secret[ADMIN_SECRET_BYTES], text[WHAT_BYTES + ADMIN_SECRET_BYTES], what[WHAT_BYTES];
    uint8_t bytes[API_KEY_ENTRY_BYTES];
    struct writer payload = writer_make(bytes, sizeof(bytes));

    if (key.role != CLUSTER_ROLE_VIEWER && key.role != CLUSTER_ROLE_ADMINISTRATOR)
        return tool_fail(ADMIN_USAGE, "--role", NULL, "give the role viewer or administrator");
    if (!api_key_is_name(key.name))
        return tool_fail(ADMIN_USAGE, "api-key create", NULL,
            "a name has 1 to %u letters, digits, '-', '.' and '_'", API_KEY_NAME_BYTES_MAX);
    admin_secret_draw(admin, secret);
    (void)text_format(text, sizeof(text), API_KEY_PREFIX "%s_%s", args->words[0], secret);
    (void)text_format(what, sizeof(what), "API key %s", args->words[0]);
    tls_digest(bytes_from_text(text), key.digest);
    api_key_encode(&payload, &key);
    ADMIN_TRY(admin_meta_submit(admin->service,
        &(struct meta_command){ .type = META_API_KEY_CREATE, .payload = writer_slice(&payload) },
        admin_deadline_ns(admin), what));
    if (admin->is_dry_run)
        return tool_print_dry_run(admin, what, "created");
    struct json_value *object = json_make_object();
    json_put_text(object, "name", args->words[0]);
    json_put_text(object, "role", api_key_role_name((enum cluster_role)key.role));
    json_put_text(object, "key", text);
    json_put_text(object, "outcome", "created");
    if (!tool_is_json())
        tool_say("%s created. The key is shown only now:", what);
    return cmd_cluster_print(admin, object, "%s\n", text);
}

static int revoke_one(struct admin *admin, const struct admin_args *args)
{
    struct bytes name = bytes_from_text(args->words[0]);
    char what[WHAT_BYTES];

    /* A key that was given in place of its name must not reach the audit log. */
    if (api_key_name_of(args->words[0]).size_bytes > 0 && name.size_bytes > ADMIN_SECRET_BYTES)
        name = api_key_name_of(args->words[0]);
    if (!api_key_is_name(name))
        return tool_fail(ADMIN_USAGE, "api-key revoke", "`tidectl api-key list` shows the names",
            "the argument is neither an API key nor the name of one");
    (void)text_format(what, sizeof(what), "API key %.*s", ADMIN_TEXT(name));
    ADMIN_TRY(admin_meta_submit(admin->service,
        &(struct meta_command){ .type = META_API_KEY_REVOKE, .payload = name },
        admin_deadline_ns(admin), what));
    if (admin->is_dry_run)
        return tool_print_dry_run(admin, what, "revoked");
    struct json_value *object = json_make_object();
    json_put_bytes(object, "name", name);
    json_put_text(object, "outcome", "revoked");
    return cmd_cluster_print(admin, object, "%s revoked\n", what);
}

static const struct admin_flag create_flags[] = {
    ADMIN_FLAG(TEXT, "role", "ROLE",
        "viewer: may read everything; administrator: may also change everything, including "
        "instances",
        .choices = "viewer|administrator"),
    ADMIN_FLAG(DURATION, "expires", "TIME",
        "how long the key is valid (default: until it is revoked)", .is_positive = true),
    { 0 },
};

const struct tool_command tool_cmd_api_key[] = {
    TOOL_COMMAND(create, "api-key", "create", "NAME --role ROLE [--expires TIME]",
        "Create a key for the HTTP API, and print it",
        "tidectl api-key create terraform --role administrator", create_flags, 1, 1,
        .kind = &admin_cluster_nodes),
    TOOL_COMMAND(list, "api-key", "list", "", "List the keys of the HTTP API",
        "tidectl api-key list", NULL, 0, 0, .kind = &admin_cluster_nodes, .is_view = true),
    TOOL_COMMAND(revoke_one, "api-key", "revoke", "NAME", "Revoke a key of the HTTP API",
        "tidectl api-key revoke terraform", NULL, 1, 1, .kind = &admin_cluster_nodes),
    { 0 },
};
