/* CA and certificates; see dev_certificate.h. */
#include "tools/dev/dev_certificate.h"

#include <string.h>

#include "base/text.h"
#include "net/tls_certificate.h"
#include "net/tls_context.h"
#include "tools/admin/admin_file.h"

#define CERTIFICATE_DAYS 30

static_assert(
    (int)TLS_ROLE_COMPUTE == (int)META_ROLE_COMPUTE, "nodes have the same numbers in both");

struct making {
    struct admin *admin;
    const struct dev_cluster *cluster;
    struct tls_ca *ca;
    char *ca_pem;
    bool anew;
    unsigned issued_count;
};

static int put(
    struct admin *admin, const char *folder, const char *name, const char *text, unsigned mode)
{
    char path[DEV_PATH_BYTES + 32];

    (void)text_format(path, sizeof(path), "%s/%s", folder, name);
    enum status status = admin_file_replace(path, bytes_from_text(text), mode);
    if (status != STATUS_OK)
        return admin_fail(admin, admin_code_of(status), path, "choose another directory with --dir",
            "%s", status_text(status));
    return ADMIN_DONE;
}

static char *load(struct admin *admin, const char *folder, const char *name, const char *end)
{
    char path[DEV_PATH_BYTES + 32];
    char *text = NULL;
    size_t text_bytes;

    (void)text_format(path, sizeof(path), "%s/%s%s", folder, name, end);
    return admin_file_load(admin, path, &text, &text_bytes) == STATUS_OK ? text : NULL;
}

/* There, a pair of this CA, and in the first two thirds of its life by its own dates. Files carry
 * no truth about that: they are copied and restored. */
static bool is_fresh(struct making *making, const char *folder, const char *name)
{
    struct admin *admin = making->admin;
    char *pem = load(admin, folder, name, ".pem"), *key = load(admin, folder, name, ".key");
    struct tls_certificate certificate;
    bool is_good = pem != NULL && key != NULL &&
                   tls_certificate_read(bytes_from_text(pem), &certificate) == STATUS_OK &&
                   tls_certificate_is_fresh(&certificate, env_wall_ms(admin->env)) &&
                   tls_certificate_fits(
                       bytes_from_text(pem), bytes_from_text(key), bytes_from_text(making->ca_pem));

    mem_free(admin->mem, pem);
    mem_free(admin->mem, key);
    return is_good;
}

/* The advertised name stands in DIR/NODE/tls/names beside the certificate that carries it. */
static bool text_is(struct admin *admin, const char *folder, const char *name, const char *wanted)
{
    char *text = load(admin, folder, name, "");
    bool is_same = text != NULL && strcmp(text, wanted) == 0;

    mem_free(admin->mem, text);
    return is_same;
}

static int issue(
    struct making *making, const char *folder, const char *name, const struct tls_issue *issue)
{
    struct mem *mem = making->admin->mem;
    char file[32];
    char *certificate = NULL, *key = NULL;
    enum status status = tls_ca_issue(making->ca, issue, &certificate, &key);

    if (status != STATUS_OK)
        return admin_fail(making->admin, ADMIN_FAILED, folder, NULL,
            "cannot create a certificate: %s", status_text(status));
    (void)text_format(file, sizeof(file), "%s.key", name);
    int code = put(making->admin, folder, file, key, 0600);
    (void)text_format(file, sizeof(file), "%s.pem", name);
    if (code == ADMIN_DONE)
        code = put(making->admin, folder, file, certificate, 0644);
    mem_free(mem, certificate);
    mem_free(mem, key);
    making->issued_count++;
    return code;
}

static int make_internal(struct making *making, const char *folder, enum tls_role role,
    struct uuid uuid, const char *name)
{
    struct tls_issue wanted = { .role = role, .common_name = name, .days = CERTIFICATE_DAYS };

    ADMIN_TRY(dev_folder_make(making->admin, folder));
    if (!text_is(making->admin, folder, "ca.pem", making->ca_pem))
        ADMIN_TRY(put(making->admin, folder, "ca.pem", making->ca_pem, 0644));
    if (!making->anew && is_fresh(making, folder, "node"))
        return ADMIN_DONE;
    memcpy(wanted.cluster_uuid, making->cluster->uuid.bytes, sizeof(wanted.cluster_uuid));
    memcpy(wanted.node_uuid, uuid.bytes, sizeof(wanted.node_uuid));
    return issue(making, folder, "node", &wanted);
}

static int make_public(struct making *making, const char *folder)
{
    const char *advertise = making->cluster->advertise;
    const struct dev_host host = dev_host_of(advertise);
    const char *name = host.name;
    struct tls_issue wanted = {
        .role = TLS_ROLE_CLIENT_PORT, .common_name = "TideMQ", .days = CERTIFICATE_DAYS
    };

    if (!making->anew && text_is(making->admin, folder, "names", advertise) &&
        is_fresh(making, folder, "public"))
        return ADMIN_DONE;
    if (advertise[0] != 0 && !host.is_valid)
        return admin_fail(making->admin, ADMIN_USAGE, "--advertise", "use HOST:PORT",
            "\"%s\" is not a valid address", advertise);
    if (host.is_v4 || host.is_v6) {
        wanted.ip_addresses = &name;
        wanted.ip_address_count = 1;
    } else if (name[0] != 0) {
        wanted.dns_names = &name;
        wanted.dns_name_count = 1;
    }
    ADMIN_TRY(issue(making, folder, "public", &wanted));
    return put(making->admin, folder, "names", advertise, 0644);
}

static int make_node(struct making *making, const struct dev_node *node)
{
    static const char *const folders[] = { "", "/data", "/run", "/tls" };
    char path[DEV_PATH_BYTES];

    for (unsigned i = 0; i < ARRAY_COUNT(folders); i++) {
        dev_path(making->cluster, path, sizeof(path), "%s%s", node->name, folders[i]);
        ADMIN_TRY(dev_folder_make(making->admin, path));
    }
    ADMIN_TRY(make_internal(making, path, (enum tls_role)node->role, node->uuid, node->name));
    /* Compute nodes serve clients, and metadata nodes the console. */
    return node->role != META_ROLE_STORAGE ? make_public(making, path) : ADMIN_DONE;
}

/* The CA that is there. Its certificate may be old, or made while a clock was wrong. */
static int keep_ca(struct making *making)
{
    struct admin *admin = making->admin;
    const char *dir = making->cluster->dir;
    char *key = load(admin, dir, "ca", ".key");
    struct tls_certificate certificate;

    making->ca_pem = load(admin, dir, "ca", ".pem");
    bool is_good =
        key != NULL && making->ca_pem != NULL &&
        tls_certificate_read(bytes_from_text(making->ca_pem), &certificate) == STATUS_OK &&
        tls_ca_load(admin->env, bytes_from_text(making->ca_pem), bytes_from_text(key),
            &making->ca) == STATUS_OK;
    mem_free(admin->mem, key);
    if (!is_good)
        return admin_fail(making->admin, ADMIN_FAILED, dir, DEV_HINT_RESET,
            "the cluster's CA cannot be used: ca.pem or ca.key is missing, or they do not match");
    if (tls_certificate_is_fresh(&certificate, env_wall_ms(admin->env)))
        return ADMIN_DONE;
    mem_free(admin->mem, making->ca_pem);
    making->ca_pem = NULL;
    if (tls_ca_renew(making->ca) != STATUS_OK ||
        tls_ca_export(making->ca, &making->ca_pem, NULL) != STATUS_OK)
        return admin_fail(
            making->admin, ADMIN_FAILED, dir, NULL, "the CA's certificate cannot be renewed");
    return put(making->admin, dir, "ca.pem", making->ca_pem, 0644);
}

static int make_ca(struct making *making)
{
    struct admin *admin = making->admin;
    char *key = NULL;

    if (tls_ca_create(admin->env, "TideMQ dev CA", &making->ca) != STATUS_OK ||
        tls_ca_export(making->ca, &making->ca_pem, &key) != STATUS_OK)
        return admin_fail(making->admin, ADMIN_FAILED, "ca.pem", NULL, "cannot create the CA");
    int code = put(making->admin, making->cluster->dir, "ca.key", key, 0600);
    if (code == ADMIN_DONE)
        code = put(making->admin, making->cluster->dir, "ca.pem", making->ca_pem, 0644);
    mem_free(admin->mem, key);
    return code;
}

static int make_all(struct making *making)
{
    static const struct uuid operator_uuid = { { 0x0F } };
    const struct dev_cluster *cluster = making->cluster;
    char path[DEV_PATH_BYTES];
    int code = making->anew ? make_ca(making) : keep_ca(making);

    if (code == ADMIN_DONE) {
        dev_path(cluster, path, sizeof(path), "operator");
        code = make_internal(making, path, TLS_ROLE_OPERATOR, operator_uuid, "operator");
    }
    for (unsigned i = 0; code == ADMIN_DONE && i < cluster->node_count; i++)
        code = make_node(making, &cluster->nodes[i]);
    if (making->ca != NULL)
        tls_ca_destroy(making->ca);
    mem_free(making->admin->mem, making->ca_pem);
    return code;
}

int dev_certificate_make(struct admin *admin, const struct dev_cluster *cluster, bool anew)
{
    struct making making = { .admin = admin, .cluster = cluster, .anew = anew };

    return make_all(&making);
}

int dev_certificate_join(struct admin *admin, struct dev_cluster *cluster, struct dev_node *node,
    char order[DEV_ORDER_BYTES])
{
    struct tls_certificate certificate;
    char folder[DEV_PATH_BYTES], uuid[TEXT_UUID_BYTES];

    dev_cluster_place(cluster);
    ADMIN_TRY(dev_certificate_make(admin, cluster, false));
    dev_path(cluster, folder, sizeof(folder), "%s/tls", node->name);
    char *pem = load(admin, folder, "node", ".pem");
    if (pem != NULL && tls_certificate_read(bytes_from_text(pem), &certificate) == STATUS_OK)
        memcpy(node->uuid.bytes, certificate.peer.node_uuid, sizeof(node->uuid.bytes));
    mem_free(admin->mem, pem);
    text_hex(node->uuid.bytes, sizeof(node->uuid.bytes), false, uuid);
    (void)text_format(order, DEV_ORDER_BYTES, "add %s %s", dev_role_name(node->role), uuid);
    return ADMIN_DONE;
}

unsigned dev_certificate_renew(struct admin *admin, const struct dev_cluster *cluster)
{
    struct making making = { .admin = admin, .cluster = cluster };

    if (make_all(&making) != ADMIN_DONE)
        admin_warn(admin); /* the next look tries again */
    return making.issued_count;
}
