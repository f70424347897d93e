/* tidectl token keep: sees to it that a directory has a good token for each role of node, so that a
 * container that is made at any time can join. It writes the files, or the Secret of Kubernetes
 * that is mounted there. It remembers nothing, so several may run, and any may be restarted. */
#include <stdio.h>
#include <stdlib.h>

#include "base/text.h"
#include "net/program/node_files.h"
#include "net/tls_certificate.h"
#include "net/tls_context.h"
#include "tools/admin/admin_token.h"
#include "tools/tidectl/cmd/cluster/cmd_cluster.h"
#include "tools/tidectl/cmd/cluster/kubernetes.h"
#include "tools/tidectl/cmd/cluster/kubernetes_secrets.h"

#define TTL_MS_DEFAULT   (6 * 3600000u)
#define TTL_MS_MIN       60000u
#define USES             1000u
#define LOOK_MS          10000u
#define AGAIN_MS         1000u   /* after a failure; it doubles up to LOOK_MS */
#define MOUNT_MS         120000u /* until a changed Secret shows in its mounts */
#define SHARE_MS         600000u /* until a lost voter's certificate is replaced by another's */
#define TOKEN_FILE_BYTES 1024

/* That of metadata nodes comes last: `cluster prepare` takes it for a sign that all are there. */
static const uint8_t roles[] = { ENROL_STORAGE, ENROL_COMPUTE, ENROL_META };

struct keeper {
    struct admin *admin;
    struct admin_meta meta;
    const char *directory, *secret;
    const char *password_secret, *operator_secret; /* NULL: there is none to keep */
    uint64_t share_ns;                             /* when operator_secret is written next */
    struct kubernetes_server server;
    uint64_t ttl_ms;
    char certificate[ENROL_PEM_BYTES_MAX]; /* the operator's that is in use */
    /* The last that were made: one that did not reach its place is offered again. */
    char made[ARRAY_COUNT(roles)][ENROL_TOKEN_TEXT_BYTES];
    uint64_t shows_ns[ARRAY_COUNT(roles)]; /* until then the mount may still have the one before */
};

const struct admin_flag cmd_container_keep_flags[] = {
    ADMIN_FLAG(TEXT, "tokens", "DIR", "directory for the token files meta, storage and compute"),
    ADMIN_FLAG(DURATION, "ttl", "TIME",
        "lifetime of a token (default 6h); it is replaced after half of this time"),
    ADMIN_FLAG(TEXT, "secret", "NAME",
        "write the tokens to this Kubernetes Secret, which is mounted at --tokens"),
    ADMIN_FLAG(TEXT, "kubernetes", "HOST:PORT", "Kubernetes API server, for --secret"),
    ADMIN_FLAG(
        TEXT, "account", "DIR", "directory with a service account's token, ca.crt and namespace"),
    ADMIN_FLAG(TEXT, "password-secret", "NAME",
        "put a random password for the console into this Kubernetes Secret, if it has none"),
    ADMIN_FLAG(TEXT, "operator-secret", "NAME",
        "keep a copy of the operator's certificate and key in this Kubernetes Secret"),
    { 0 },
};

static void on_signal(void *context, int signal)
{
    if (signal != SIGHUP)
        exit(*(const int *)context);
}

void cmd_container_end_on_signal(struct admin *admin, enum admin_code code)
{
    int *kept = (int *)mem_alloc(admin->mem, sizeof(*kept)); /* until the run ends */

    *kept = (int)code;
    env_uv_on_signal(admin->env, on_signal, kept);
}

/* ---- one round ------------------------------------------------------------------------------- */

/* `cluster prepare` may still be at work. */
static int context_find(struct keeper *keeper)
{
    int code = admin_context_find(keeper->admin, &keeper->meta.context);

    if (code == ADMIN_DONE && keeper->meta.context.tls[0] == 0)
        return tool_fail(ADMIN_USAGE, "token keep", "`tidectl cluster prepare` selects a context",
            "no cluster is selected");
    return code;
}

/* The voter beside us makes the operator's certificate when it has joined, and renews it. */
static int operator_load(struct keeper *keeper, const struct admin_context *context)
{
    struct node_files files = { .has_public = false };
    char error[256];
    int code = ADMIN_DONE;

    (void)text_format(files.directory, sizeof(files.directory), "%s", context->tls);
    const bool is_there = node_files_load(&files) == STATUS_OK && files.certificate[0] != 0;
    const struct tls_context_options options = { .key_pem = bytes_from_text(files.key),
        .certificate_pem = bytes_from_text(files.certificate),
        .ca_pem = bytes_from_text(files.ca) };
    if (!is_there)
        code = tool_fail(
            ADMIN_FAILED, context->tls, NULL, "the directory has no operator certificate yet");
    else if (keeper->meta.client == NULL)
        code = admin_meta_open(keeper->admin, &keeper->meta);
    else if (strcmp(files.certificate, keeper->certificate) != 0 &&
             tls_context_reload(keeper->meta.tls, &options, error) != STATUS_OK)
        code = tool_fail(ADMIN_FAILED, context->tls, NULL, "%s", error);
    if (code == ADMIN_DONE)
        memcpy(keeper->certificate, files.certificate, sizeof(keeper->certificate));
    node_files_wipe(&files);
    return code;
}

static bool is_good(const struct keeper *keeper, const char *text, uint8_t role,
    struct reader tickets, uint64_t now_ms)
{
    uint8_t hash[ENROL_DIGEST_BYTES];
    struct enrol_ticket ticket;
    struct enrol_token token;

    if (enrol_token_parse(bytes_from_text(text), &token) != STATUS_OK || token.role != role)
        return false;
    tls_digest(bytes_make(token.secret, sizeof(token.secret)), hash);
    while (enrol_ticket_decode(&tickets, &ticket) == STATUS_OK) {
        if (memcmp(ticket.hash, hash, sizeof(hash)) == 0)
            return !ticket.is_revoked && ticket.used_count < ticket.uses &&
                   ticket.expires_ms > now_ms + keeper->ttl_ms / 2;
    }
    return false;
}

/* Two clusters that took turns in one directory would each get some of the nodes. */
static bool is_foreign(const struct keeper *keeper, const char *text)
{
    struct enrol_token token;
    struct tls_peer self;

    return enrol_token_parse(bytes_from_text(text), &token) == STATUS_OK &&
           tls_context_self(keeper->meta.tls, &self) &&
           memcmp(token.cluster.bytes, self.cluster_uuid, sizeof(self.cluster_uuid)) != 0;
}

static int publish(struct keeper *keeper, const char *role, const char *path, const char *token)
{
    if (keeper->secret != NULL) {
        struct json_value *texts = json_make_object();

        json_put_text(texts, role, token);
        return kubernetes_secret_patch(keeper->admin, &keeper->server, keeper->secret, texts);
    }
    enum status status = env_uv_store_replace(path, bytes_from_text(token));
    return status == STATUS_OK
               ? ADMIN_DONE
               : tool_fail(admin_code_of(status), path, NULL, "%s", status_text(status));
}

static void outcome_print(const char *role, const char *state)
{
    if (tool_is_json())
        printf("{\"role\": \"%s\", \"state\": \"%s\"}\n", role, state);
    else
        printf("token for %s %s\n", role, state);
    (void)fflush(stdout);
}

static int role_keep(struct keeper *keeper, size_t index, struct reader tickets, uint64_t now_ms)
{
    struct enrol_ticket wish = { .role = roles[index], .uses = USES, .expires_ms = keeper->ttl_ms };
    const char *role = enrol_role_name(wish.role);
    char path[2 * ADMIN_PATH_BYTES], text[TOKEN_FILE_BYTES];
    struct env *env = keeper->admin->env;
    struct enrol_token token;

    (void)text_format(path, sizeof(path), "%s/%s", keeper->directory, role);
    if (env_uv_store_read(path, text, sizeof(text)) != STATUS_OK)
        text[0] = 0;
    if (is_good(keeper, text, wish.role, tickets, now_ms))
        return ADMIN_DONE;
    if (is_foreign(keeper, text))
        return tool_fail(ADMIN_CONFLICT, path, "delete the file if that cluster no longer exists",
            "the file holds a token of another cluster");
    if (keeper->admin->is_dry_run) {
        outcome_print(role, "would be renewed");
        return ADMIN_DONE;
    }
    if (!is_good(keeper, keeper->made[index], wish.role, tickets, now_ms)) {
        ADMIN_TRY(admin_token_create(&keeper->meta, &wish, &token));
        enrol_token_format(&token, keeper->made[index]);
    } else if (env_now_ns(env) < keeper->shows_ns[index]) {
        return ADMIN_DONE;
    }
    keeper->shows_ns[index] = 0;
    ADMIN_TRY(publish(keeper, role, path, keeper->made[index]));
    if (keeper->secret != NULL)
        keeper->shows_ns[index] = env_now_ns(env) + MOUNT_MS * UINT64_C(1000000);
    outcome_print(role, "renewed");
    return ADMIN_DONE;
}

/* A failure has been reported, and must not keep nodes from joining. The next round tries again. */
static void secrets_keep(struct keeper *keeper)
{
    struct admin *admin = keeper->admin;

    if (keeper->password_secret != NULL)
        (void)kubernetes_secrets_keep_password(admin, &keeper->server, keeper->password_secret);
    if (keeper->operator_secret != NULL && env_now_ns(admin->env) >= keeper->share_ns &&
        kubernetes_secrets_share_operator(admin, &keeper->server, keeper->operator_secret,
            keeper->meta.context.tls) == ADMIN_DONE)
        keeper->share_ns = env_now_ns(admin->env) + SHARE_MS * UINT64_C(1000000);
}

static int round_run(struct keeper *keeper)
{
    struct reader tickets;
    uint64_t now_ms = 0;

    ADMIN_TRY(keeper->meta.client != NULL ? ADMIN_DONE : context_find(keeper));
    ADMIN_TRY(operator_load(keeper, &keeper->meta.context));
    arena_reset(&keeper->meta.arena);
    int code = admin_token_list(&keeper->meta, &now_ms, &tickets);
    /* The cluster has just accepted the certificate. The other pods wait for the tokens, so they
     * start with the password. */
    if (code == ADMIN_DONE && !keeper->admin->is_dry_run)
        secrets_keep(keeper);
    for (size_t i = 0; code == ADMIN_DONE && i < ARRAY_COUNT(roles); i++)
        code = role_keep(keeper, i, tickets, now_ms);
    return code;
}

/* ---- the command ----------------------------------------------------------------------------- */

static int keeper_check(const struct keeper *keeper)
{
    const bool has_secret = keeper->secret != NULL;
    const struct {
        const char *flag, *name;
    } secrets[] = { { "--secret", keeper->secret },
        { "--password-secret", keeper->password_secret },
        { "--operator-secret", keeper->operator_secret } };

    if (keeper->directory == NULL || !env_uv_store_exists(keeper->directory))
        return tool_fail(
            ADMIN_USAGE, "--tokens", NULL, "this flag must name an existing directory");
    if (keeper->ttl_ms < TTL_MS_MIN || keeper->ttl_ms > ENROL_TTL_MS_MAX)
        return tool_fail(ADMIN_USAGE, "--ttl", NULL, "the value must be from 1m to 366d");
    if (has_secret != (keeper->server.address != NULL) ||
        has_secret != (keeper->server.account != NULL))
        return tool_fail(ADMIN_USAGE, "--secret", NULL,
            "--secret, --kubernetes and --account must be used together");
    for (size_t i = 0; i < ARRAY_COUNT(secrets); i++) {
        if (secrets[i].name == NULL)
            continue;
        if (!has_secret)
            return tool_fail(ADMIN_USAGE, secrets[i].flag, NULL, "this flag needs --secret");
        if (!kubernetes_name_is_good(bytes_from_text(secrets[i].name)))
            return tool_fail(
                ADMIN_USAGE, secrets[i].flag, NULL, "the value is not a valid Secret name");
    }
    return ADMIN_DONE;
}

int cmd_container_keep(struct admin *admin, const struct admin_args *args)
{
    struct keeper keeper = { .admin = admin,
        .directory = admin_args_text(args, "tokens", NULL),
        .secret = admin_args_text(args, "secret", NULL),
        .password_secret = admin_args_text(args, "password-secret", NULL),
        .operator_secret = admin_args_text(args, "operator-secret", NULL),
        .server = { admin_args_text(args, "kubernetes", NULL),
            admin_args_text(args, "account", NULL) },
        .ttl_ms = admin_args_number(args, "ttl", TTL_MS_DEFAULT) };
    uint64_t pause_ms = AGAIN_MS;

    ADMIN_TRY(keeper_check(&keeper));
    if (admin->is_dry_run)
        return round_run(&keeper);
    cmd_container_end_on_signal(admin, ADMIN_DONE);
    /* It outlasts every failure: in a pod its end would take the voter out of service. */
    for (;;) {
        int code = round_run(&keeper);

        pause_ms = code == ADMIN_DONE ? LOOK_MS : pause_ms;
        if (!admin_pause(admin, pause_ms, UINT64_MAX))
            return code; /* --timeout leaves no time for another round */
        pause_ms = u64_min(2 * pause_ms, LOOK_MS);
    }
}
