/* tidectl cluster prepare: runs before each start of a metadata node in a container, where all
 * nodes have the same command and there is no shell to choose between making a cluster and joining
 * one.
 *
 *   the directory has a node                  nothing
 *   there is a token for metadata nodes       a cluster exists: the node will join it
 *   this is the first host of --join          `cluster init`
 *   else                                      wait for the token
 *
 * So a first node that has lost its disk makes no second cluster. On Kubernetes, the tokens end
 * with the release, but its claims stay. So a used claim also shows that a cluster exists. */
#include "base/text.h"
#include "net/address.h"
#include "tools/admin/cluster/claim_use.h"
#include "tools/admin/messages/message_from.h"
#include "tools/tidectl/cmd/cluster/cmd_cluster.h"
#include "tools/tidectl/cmd/cluster/first_node.h"
#include "tools/tidectl/cmd/cluster/kubernetes.h"

#define LOOK_MS    200u
#define INSTALL_MS 600000u /* one installation creates all of its claims within this time */

const struct admin_flag cmd_container_prepare_flags[] = {
    ADMIN_FLAG(TEXT, "data", "DIR", "data directory of this metadata node"),
    ADMIN_FLAG(TEXT, "advertise", "HOST[:PORT]", "address at which other nodes reach this node"),
    ADMIN_FLAG(TEXT, "join", "HOST,HOST", "all metadata nodes; the first one creates the cluster"),
    ADMIN_FLAG(TEXT, "tokens", "DIR", "directory that `tidectl token keep` fills with tokens"),
    ADMIN_FLAG(
        TEXT, "node", "NAME", "name of this node, if it creates the cluster (default meta-1)"),
    ADMIN_FLAG(TEXT, "zone", "ZONE", "zone of this node, if it creates the cluster"),
    ADMIN_FLAG(
        TEXT, "release", "NAME", "create no cluster if a claim of this Helm release is used"),
    ADMIN_FLAG(TEXT, "kubernetes", "HOST:PORT", "Kubernetes API server"),
    ADMIN_FLAG(
        TEXT, "account", "DIR", "directory with a service account's token, ca.crt and namespace"),
    { 0 },
};

/* Returns 0 if the time is unknown. */
static uint64_t created_ms(const struct json_value *claim)
{
    const char *text = json_get_text(json_get(claim, "metadata"), "creationTimestamp", "");
    struct message_from time;

    return message_from_parse(text, 0, &time) == STATUS_OK && time.kind == MESSAGE_FROM_TIME
               ? time.value
               : 0;
}

/* Version 0.20 set no marks. Its claims are older than the one that has replaced a lost claim. */
static bool has_used_claim(const struct json_value *claims, const char *node)
{
    uint64_t own_ms = 0, oldest_ms = UINT64_MAX;

    for (size_t i = 0; i < json_count(claims); i++) {
        const struct json_value *claim = json_at(claims, i);
        const char *name = json_get_text(json_get(claim, "metadata"), "name", "");
        uint64_t at_ms = created_ms(claim);

        if (claim_use_mark(claim) != NULL)
            return true;
        if (strncmp(name, CLAIM_USE_PREFIX, strlen(CLAIM_USE_PREFIX)) != 0 || at_ms == 0)
            continue;
        if (strcmp(name + strlen(CLAIM_USE_PREFIX), node) == 0)
            own_ms = at_ms;
        oldest_ms = u64_min(oldest_ms, at_ms);
    }
    return own_ms != 0 && own_ms > oldest_ms + INSTALL_MS;
}

static int claims_check(struct admin *admin, const struct admin_args *args, bool *is_used)
{
    const struct kubernetes_server server = { admin_args_text(args, "kubernetes", NULL),
        admin_args_text(args, "account", NULL) };
    const char *release = admin_args_text(args, "release", NULL);
    struct json_value *list = NULL;
    uint64_t http_status = 0;
    char path[512];

    if (release == NULL)
        return ADMIN_DONE;
    if (server.address == NULL || server.account == NULL ||
        !kubernetes_name_is_good(bytes_from_text(release)) ||
        !text_format(path, sizeof(path),
            "persistentvolumeclaims?labelSelector=app.kubernetes.io/name%%3Dtidemq,"
            "app.kubernetes.io/instance%%3D%s",
            release))
        return tool_fail(ADMIN_USAGE, "--release", NULL,
            "this flag must be a release's name, and needs --kubernetes and --account");
    int code = kubernetes_call(admin, &server,
        &(struct kubernetes_request){ "GET", "api/v1", path, NULL }, &http_status, &list);
    *is_used = has_used_claim(json_get(list, "items"), admin_args_text(args, "node", ""));
    json_release(list);
    if (code == ADMIN_DONE && http_status != 200)
        return tool_fail(
            ADMIN_FAILED, "claims", NULL, "Kubernetes returned status %u", (unsigned)http_status);
    if (*is_used)
        tool_say("other claims of this release have the data of a cluster, so this node creates "
                 "none. To start an empty cluster, delete all claims of the release");
    return code;
}

/* The context of this container: every voter keeps an operator's certificate in its directory. */
static int context_make(const struct admin_args *args, struct admin_context *out, bool *is_first)
{
    struct env_address own, all[META_CLIENT_ADDRESSES_MAX];
    const char *data = admin_args_text(args, "data", "");
    uint32_t count = 0;

    if (data[0] != '/' || !text_format(out->tls, sizeof(out->tls) - 32, "%s/operator", data))
        return tool_fail(
            ADMIN_USAGE, "--data", NULL, "this flag must be the absolute path of a directory");
    if (address_parse(bytes_from_text(admin_args_text(args, "advertise", "")), ADMIN_META_PORT,
            &own) != STATUS_OK)
        return tool_fail(
            ADMIN_USAGE, "--advertise", NULL, "this flag must be the name or address of this host");
    if (address_parse_list(bytes_from_text(admin_args_text(args, "join", "")), ADMIN_META_PORT, all,
            ARRAY_COUNT(all), &count) != STATUS_OK)
        return tool_fail(
            ADMIN_USAGE, "--join", "HOST[:PORT],...", "this flag must list the metadata nodes");
    cmd_login_set_addresses(out, all, count);
    (void)text_format(out->name, sizeof(out->name), "container");
    (void)text_format(out->client, sizeof(out->client), "%s/client.json", out->tls);
    *is_first = strcmp(own.host, all[0].host) == 0 && own.port == all[0].port;
    return ADMIN_DONE;
}

static int token_wait(struct admin *admin, const struct admin_args *args, const char *tokens)
{
    uint64_t deadline_ns = admin_args_has(args, "timeout") ? admin_deadline_ns(admin) : UINT64_MAX;

    cmd_container_end_on_signal(admin, ADMIN_FAILED);
    tool_say(
        "waiting for %s/meta, which `tidectl token keep` writes when the first node is running",
        tokens);
    while (!first_node_has_file(tokens, "meta")) {
        if (!admin_pause(admin, LOOK_MS, deadline_ns))
            return tool_fail(ADMIN_UNREACHABLE, tokens,
                "check that the first metadata node is running",
                "no token arrived before the timeout");
    }
    return ADMIN_DONE;
}

int cmd_container_prepare(struct admin *admin, const struct admin_args *args)
{
    struct first_node first = { .data = admin_args_text(args, "data", NULL),
        .advertise = admin_args_text(args, "advertise", NULL),
        .node_name = admin_args_text(args, "node", NULL),
        .zone = admin_args_text(args, "zone", NULL) };
    const char *tokens = admin_args_text(args, "tokens", "");
    const char *step = "join", *sentence = "the node joins the existing cluster";
    struct admin_context context = { 0 };
    bool is_first = false, is_used = false;

    ADMIN_TRY(context_make(args, &context, &is_first));
    /* A slip here would make a second cluster. */
    if (!first_node_has_file(tokens, ".") || tokens[0] == 0)
        return tool_fail(
            ADMIN_USAGE, "--tokens", NULL, "this flag must name an existing directory");
    bool is_node = first_node_has_file(first.data, "node.conf");
    if (!is_node && is_first && !first_node_has_file(tokens, "meta"))
        ADMIN_TRY(claims_check(admin, args, &is_used));
    if (is_node) {
        step = "none", sentence = "the node already exists";
    } else if (is_first && !is_used && !first_node_has_file(tokens, "meta")) {
        step = "init", sentence = "the node creates a new cluster";
        ADMIN_TRY(first_node_make(admin, &first));
    } else if (!first_node_has_file(tokens, "meta") && !admin->is_dry_run) {
        ADMIN_TRY(token_wait(admin, args, tokens));
    }
    if (!admin->is_dry_run)
        ADMIN_TRY(admin_operator_select(admin, &context));
    struct json_value *object = json_make_object();
    json_put_text(object, "data", first.data);
    json_put_text(object, "step", step);
    return cmd_cluster_print(
        admin, object, "%s: %s%s\n", first.data, sentence, admin->is_dry_run ? " (dry run)" : "");
}
