/* CA and certificates; see dev_certificate.h. */
#include "tools/tidectl/dev/dev_certificate.h"

#include <arpa/inet.h>
#include <errno.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/text.h"
#include "net/tls_certificate.h"
#include "net/tls_context.h"

#define CERTIFICATE_DAYS 30

struct making {
    struct tool *tool;
    const struct dev_cluster *cluster;
    struct tls_ca *ca;
    char *ca_pem;
    bool anew;
    unsigned issued_count;
};

static int make_folder(const char *path)
{
    if (mkdir(path, 0700) == 0 || errno == EEXIST)
        return TOOL_DONE;
    return tool_fail(errno == EACCES || errno == EROFS ? TOOL_DENIED : TOOL_FAILED, path,
        "--dir names another place", "it cannot be made: %s", strerror(errno));
}

static int put(
    struct making *making, const char *folder, const char *name, const char *text, unsigned mode)
{
    char path[DEV_PATH_BYTES + 32];

    (void)text_format(path, sizeof(path), "%s/%s", folder, name);
    enum status status = tool_file_replace(making->tool, path, bytes_from_text(text), mode);
    if (status != STATUS_OK)
        return tool_fail(
            tool_exit_of(status), path, "--dir names another place", "%s", status_text(status));
    return TOOL_DONE;
}

static char *load(struct tool *tool, const char *folder, const char *name, const char *end)
{
    char path[DEV_PATH_BYTES + 32];
    char *text = NULL;
    size_t text_bytes;

    (void)text_format(path, sizeof(path), "%s/%s%s", folder, name, end);
    return tool_file_load(tool, path, &text, &text_bytes) == STATUS_OK ? text : NULL;
}

/* There, a pair of this CA, and in the first two thirds of its life by its own dates. Files carry
 * no truth about that: they are copied and restored. */
static bool is_fresh(struct making *making, const char *folder, const char *name)
{
    struct tool *tool = making->tool;
    char *pem = load(tool, folder, name, ".pem"), *key = load(tool, folder, name, ".key");
    struct tls_certificate certificate;
    bool is_good = pem != NULL && key != NULL &&
                   tls_certificate_read(bytes_from_text(pem), &certificate) == STATUS_OK &&
                   tls_certificate_is_fresh(&certificate, env_wall_ms(tool->env)) &&
                   tls_certificate_fits(
                       bytes_from_text(pem), bytes_from_text(key), bytes_from_text(making->ca_pem));

    mem_free(tool->mem, pem);
    mem_free(tool->mem, key);
    return is_good;
}

/* The advertised name stands in DIR/NODE/tls/names beside the certificate that carries it. */
static bool text_is(struct tool *tool, const char *folder, const char *name, const char *wanted)
{
    char *text = load(tool, folder, name, "");
    bool is_same = text != NULL && strcmp(text, wanted) == 0;

    mem_free(tool->mem, text);
    return is_same;
}

static int issue(
    struct making *making, const char *folder, const char *name, const struct tls_issue *issue)
{
    struct mem *mem = making->tool->mem;
    char file[32];
    char *certificate = NULL, *key = NULL;
    enum status status = tls_ca_issue(making->ca, issue, &certificate, &key);

    if (status != STATUS_OK)
        return tool_fail(
            TOOL_FAILED, folder, NULL, "no certificate could be made: %s", status_text(status));
    (void)text_format(file, sizeof(file), "%s.key", name);
    int code = put(making, folder, file, key, 0600);
    (void)text_format(file, sizeof(file), "%s.pem", name);
    if (code == TOOL_DONE)
        code = put(making, folder, file, certificate, 0644);
    mem_free(mem, certificate);
    mem_free(mem, key);
    making->issued_count++;
    return code;
}

static int make_internal(struct making *making, const char *folder, enum tls_role role,
    struct uuid uuid, const char *name)
{
    struct tls_issue wanted = { .role = role, .common_name = name, .days = CERTIFICATE_DAYS };
    int code = make_folder(folder);

    if (code == TOOL_DONE && !text_is(making->tool, folder, "ca.pem", making->ca_pem))
        code = put(making, folder, "ca.pem", making->ca_pem, 0644);
    if (code != TOOL_DONE || (!making->anew && is_fresh(making, folder, "node")))
        return code;
    memcpy(wanted.cluster_uuid, making->cluster->uuid.bytes, sizeof(wanted.cluster_uuid));
    memcpy(wanted.node_uuid, uuid.bytes, sizeof(wanted.node_uuid));
    return issue(making, folder, "node", &wanted);
}

static int make_public(struct making *making, const char *folder)
{
    const char *advertise = making->cluster->advertise;
    char host[ENV_HOST_BYTES_MAX] = "";
    uint16_t port;
    struct in6_addr address;
    const char *name = host;
    struct tls_issue wanted = {
        .role = TLS_ROLE_CLIENT_PORT, .common_name = "TideMQ", .days = CERTIFICATE_DAYS
    };

    if (!making->anew && text_is(making->tool, folder, "names", advertise) &&
        is_fresh(making, folder, "public"))
        return TOOL_DONE;
    if (advertise[0] != 0 &&
        text_parse_address(bytes_from_text(advertise), host, sizeof(host), &port) != STATUS_OK)
        return tool_fail(TOOL_USAGE, "--advertise", "HOST:PORT", "%s is no address", advertise);
    if (host[0] != 0 &&
        (inet_pton(AF_INET, host, &address) == 1 || inet_pton(AF_INET6, host, &address) == 1)) {
        wanted.ip_addresses = &name;
        wanted.ip_address_count = 1;
    } else if (host[0] != 0) {
        wanted.dns_names = &name;
        wanted.dns_name_count = 1;
    }
    int code = issue(making, folder, "public", &wanted);
    return code != TOOL_DONE ? code : put(making, folder, "names", advertise, 0644);
}

static enum tls_role tls_role_of(enum meta_role role)
{
    switch (role) {
    case META_ROLE_META:
        return TLS_ROLE_META;
    case META_ROLE_STORAGE:
        return TLS_ROLE_STORAGE;
    case META_ROLE_COMPUTE:
        return TLS_ROLE_COMPUTE;
    }
    return TLS_ROLE_NONE;
}

static int make_node(struct making *making, const struct dev_node *node)
{
    static const char *const folders[] = { "", "/data", "/run", "/tls" };
    char path[DEV_PATH_BYTES];

    for (unsigned i = 0; i < ARRAY_COUNT(folders); i++) {
        dev_path(making->cluster, path, sizeof(path), "%s%s", node->name, folders[i]);
        int code = make_folder(path);

        if (code != TOOL_DONE)
            return code;
    }
    int code = make_internal(making, path, tls_role_of(node->role), node->uuid, node->name);
    if (code == TOOL_DONE && node->role != META_ROLE_STORAGE) /* clients, and the console */
        code = make_public(making, path);
    return code;
}

/* The CA that is there. Its certificate may be old, or made while a clock was wrong. */
static int keep_ca(struct making *making)
{
    struct tool *tool = making->tool;
    const char *dir = making->cluster->dir;
    char *key = load(tool, dir, "ca", ".key");
    struct tls_certificate certificate;

    making->ca_pem = load(tool, dir, "ca", ".pem");
    bool is_good =
        key != NULL && making->ca_pem != NULL &&
        tls_certificate_read(bytes_from_text(making->ca_pem), &certificate) == STATUS_OK &&
        tls_ca_load(tool->env, bytes_from_text(making->ca_pem), bytes_from_text(key),
            &making->ca) == STATUS_OK;
    mem_free(tool->mem, key);
    if (!is_good)
        return tool_fail(TOOL_FAILED, dir, "`tidectl dev up --reset` begins anew",
            "the cluster's CA cannot be used: ca.pem and ca.key are not there or do not fit");
    if (tls_certificate_is_fresh(&certificate, env_wall_ms(tool->env)))
        return TOOL_DONE;
    mem_free(tool->mem, making->ca_pem);
    making->ca_pem = NULL;
    if (tls_ca_renew(making->ca) != STATUS_OK ||
        tls_ca_export(making->ca, &making->ca_pem, NULL) != STATUS_OK)
        return tool_fail(TOOL_FAILED, dir, NULL, "the CA's certificate cannot be renewed");
    return put(making, dir, "ca.pem", making->ca_pem, 0644);
}

static int make_ca(struct making *making)
{
    struct tool *tool = making->tool;
    char *key = NULL;

    if (tls_ca_create(tool->env, "TideMQ dev CA", &making->ca) != STATUS_OK ||
        tls_ca_export(making->ca, &making->ca_pem, &key) != STATUS_OK)
        return tool_fail(TOOL_FAILED, "ca.pem", NULL, "no CA could be made");
    int code = put(making, making->cluster->dir, "ca.key", key, 0600);
    if (code == TOOL_DONE)
        code = put(making, making->cluster->dir, "ca.pem", making->ca_pem, 0644);
    mem_free(tool->mem, key);
    return code;
}

static int make_all(struct making *making)
{
    static const struct uuid operator_uuid = { { 0x0F } };
    const struct dev_cluster *cluster = making->cluster;
    char path[DEV_PATH_BYTES];
    int code = making->anew ? make_ca(making) : keep_ca(making);

    if (code == TOOL_DONE) {
        dev_path(cluster, path, sizeof(path), "operator");
        code = make_internal(making, path, TLS_ROLE_OPERATOR, operator_uuid, "operator");
    }
    for (unsigned i = 0; code == TOOL_DONE && i < cluster->node_count; i++)
        code = make_node(making, &cluster->nodes[i]);
    if (making->ca != NULL)
        tls_ca_destroy(making->ca);
    mem_free(making->tool->mem, making->ca_pem);
    return code;
}

int dev_certificate_make(struct tool *tool, const struct dev_cluster *cluster, bool anew)
{
    struct making making = { .tool = tool, .cluster = cluster, .anew = anew };

    return make_all(&making);
}

void dev_certificate_adopt(
    struct tool *tool, const struct dev_cluster *cluster, struct dev_node *node)
{
    struct tls_certificate certificate;
    char folder[DEV_PATH_BYTES];

    dev_path(cluster, folder, sizeof(folder), "%s/tls", node->name);
    char *pem = load(tool, folder, "node", ".pem");
    if (pem != NULL && tls_certificate_read(bytes_from_text(pem), &certificate) == STATUS_OK)
        memcpy(node->uuid.bytes, certificate.peer.node_uuid, sizeof(node->uuid.bytes));
    mem_free(tool->mem, pem);
}

unsigned dev_certificate_renew(struct tool *tool, const struct dev_cluster *cluster)
{
    struct making making = { .tool = tool, .cluster = cluster };

    (void)make_all(&making); /* what is wrong was said; the next look tries again */
    return making.issued_count;
}
