/* tidectl login: an operator enrols as a node does, and gets a context on this host. */
#include "base/text.h"
#include "net/address.h"
#include "net/tls_certificate.h"
#include "tools/admin/admin_operator.h"
#include "tools/tidectl/cmd/cluster/cmd_cluster.h"

#define TOKEN_FILE_BYTES 1024

struct login {
    struct admin *admin;
    struct enrol_client client;
    struct node_files files;
    struct admin_context context;
    bool is_over;
    bool is_kept; /* --if-needed has found a certificate */
};

static int token_read(struct admin *admin, const struct admin_args *args, struct enrol_token *out)
{
    const char *token = admin_args_text(args, "token", NULL);
    const char *path = admin_args_text(args, "token-file", NULL);
    const char *hint = "`tidectl token create --role operator` creates a token";
    char text[TOKEN_FILE_BYTES] = "";

    if (token == NULL && path != NULL) {
        enum status status = env_uv_store_read(path, text, sizeof(text));

        if (status != STATUS_OK)
            return admin_operator_fail(admin, path, status);
    }
    enum status status = enrol_token_parse(bytes_from_text(token != NULL ? token : text), out);
    if (status != STATUS_OK)
        return tool_fail(ADMIN_USAGE, "--token", hint,
            status == STATUS_CORRUPT ? "the token is truncated or mistyped" : "a token is needed");
    if (out->role != ENROL_OPERATOR)
        return tool_fail(ADMIN_DENIED, "--token", hint,
            "the token is for the role %s, not for an operator", enrol_role_name(out->role));
    return ADMIN_DONE;
}

static void on_enrolled(struct enrol_client *client)
{
    struct login *login = CONTAINER_OF(client, struct login, client);

    login->is_over = true;
    admin_wake(login->admin);
}

/* A key that is there from before is used again: so is the token, if the last run was cut off. */
static int enrol(struct login *login)
{
    struct enrol_client *client = &login->client;
    struct node_files *files = &login->files;
    int lock = -1;

    (void)text_format(files->directory, sizeof(files->directory), "%s", login->context.tls);
    enum status status = env_uv_store_directory(files->directory);
    if (status == STATUS_OK)
        status = env_uv_store_lock(files->directory, &lock); /* until the run ends */
    if (status != STATUS_OK)
        return admin_operator_fail(login->admin, files->directory, status);
    status = node_files_prepare(files, login->admin->mem);
    if (status != STATUS_OK)
        return admin_operator_fail(login->admin, files->failed, status);
    client->env = login->admin->env;
    client->holding = node_files_holding(files, "");
    client->deadline_ns = admin_deadline_ns(login->admin);
    client->done = on_enrolled;
    enrol_client_start(client);
    while (!login->is_over)
        (void)admin_wait(login->admin, 0); /* it has a deadline of its own */
    if (client->status != STATUS_OK)
        return tool_fail(admin_code_of(client->status), "login", NULL, "%s", client->why);
    status = node_files_store(files, &client->grant);
    return status == STATUS_OK ? ADMIN_DONE
                               : admin_operator_fail(login->admin, files->failed, status);
}

/* Returns true if the context's directory has a certificate that has not expired. The directory is
 * named after the token's cluster, so a token of another cluster always leads to a new login. */
static bool has_certificate(struct login *login)
{
    struct node_files *files = &login->files;
    struct tls_certificate own;

    (void)text_format(files->directory, sizeof(files->directory), "%s", login->context.tls);
    return node_files_load(files) == STATUS_OK &&
           tls_certificate_read(bytes_from_text(files->certificate), &own) == STATUS_OK &&
           env_wall_ms(login->admin->env) < own.ends_ms;
}

/* Returns true if config.toml has the context already. That one stays as it is, because it may have
 * learned newer addresses than those of the command line. */
static bool has_context(struct login *login)
{
    char path[ADMIN_PATH_BYTES], tls[ADMIN_PATH_BYTES], meta[ADMIN_PATH_BYTES], *text;
    struct admin_context *context = &login->context;

    if (admin_context_load(login->admin, path, &text) != ADMIN_DONE)
        return false;
    bool is_there = admin_context_read(text, context->name, "tls", tls, sizeof(tls)) &&
                    strcmp(tls, context->tls) == 0 &&
                    admin_context_read(text, context->name, "meta", meta, sizeof(meta));
    if (is_there)
        memcpy(context->meta, meta, sizeof(meta));
    mem_free(login->admin->mem, text);
    return is_there;
}

static int login_print(const struct login *login)
{
    const struct enrol_client *client = &login->client;
    struct json_value *object = json_make_object();
    char id[TEXT_UUID_BYTES];

    text_hex(client->token.cluster.bytes, sizeof(struct uuid), false, id);
    json_put_text(object, "clusterId", id);
    json_put_text(object, "context", login->context.name);
    json_put_text(object, "meta", login->context.meta);
    if (login->is_kept)
        json_put_text(object, "name", NULL);
    else
        json_put_bytes(object, "name", client->grant.name);
    if (login->is_kept)
        return cmd_cluster_print(login->admin, object,
            "already logged in to cluster %s, with context %s\n", id, login->context.name);
    if (login->admin->is_dry_run)
        return cmd_cluster_print(login->admin, object, "would log in to cluster %s\n", id);
    return cmd_cluster_print(login->admin, object,
        "logged in to cluster %s as %.*s\ncontext %s selected\n", id,
        ADMIN_TEXT(client->grant.name), login->context.name);
}

void cmd_login_set_addresses(
    struct admin_context *context, const struct env_address *addresses, uint32_t count)
{
    for (size_t i = 0, used = 0; i < count && used + 2 < sizeof(context->meta); i++) {
        if (i > 0)
            context->meta[used++] = ',';
        address_format(&addresses[i], context->meta + used, sizeof(context->meta) - used);
        used = strlen(context->meta);
    }
}

static int login_run(struct admin *admin, const struct admin_args *args)
{
    struct login login = { .admin = admin };
    struct enrol_client *client = &login.client;
    const char *name = admin_args_text(args, "name", NULL);

    if (address_parse_list(bytes_from_text(args->words[0]), ADMIN_META_PORT, client->addresses,
            META_CLIENT_ADDRESSES_MAX, &client->address_count) != STATUS_OK)
        return tool_fail(ADMIN_USAGE, "login", "use HOST[:PORT]", "\"%s\" is not a valid address",
            args->words[0]);
    ADMIN_TRY(admin_operator_check_name(admin, name));
    ADMIN_TRY(token_read(admin, args, &client->token));
    if (!admin_operator_place(name, client->token.cluster, &login.context))
        return tool_fail(ADMIN_FAILED, "login", "set HOME, XDG_CONFIG_HOME or TIDEMQ_CONFIG",
            "there is no directory in which to save the context");
    cmd_login_set_addresses(&login.context, client->addresses, client->address_count);
    login.is_kept = admin_args_has(args, "if-needed") && has_certificate(&login);
    if (admin->is_dry_run || (login.is_kept && has_context(&login)))
        return login_print(&login);
    ADMIN_TRY(login.is_kept ? ADMIN_DONE : enrol(&login));
    ADMIN_TRY(admin_operator_select(admin, &login.context));
    return login_print(&login);
}

static const struct admin_flag flags[] = {
    ADMIN_FLAG(TEXT, "token", "TOKEN", "token from `tidectl token create --role operator`"),
    ADMIN_FLAG(TEXT, "token-file", "FILE", "read the token from this file", .not_with = "token"),
    ADMIN_FLAG(TEXT, "name", "NAME", "name of the context on this host (default: default)"),
    ADMIN_FLAG(
        BOOL, "if-needed", "", "keep a certificate for the token's cluster if it has not expired"),
    { 0 },
};

const struct tool_command tool_cmd_login[] = {
    TOOL_COMMAND(login_run, "login", "", "HOST[:PORT] --token TOKEN",
        "Get an operator certificate from a metadata node, and select a context for the cluster",
        "tidectl login a:9701 --token TOKEN", flags, 1, 1),
    { 0 },
};
