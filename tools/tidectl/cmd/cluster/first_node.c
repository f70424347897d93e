/* See first_node.h. */
#include "tools/tidectl/cmd/cluster/first_node.h"

#include <dirent.h>
#include <errno.h>

#include "base/text.h"
#include "net/address.h"
#include "net/tls_certificate.h"
#include "net/tls_context.h"
#include "tools/tidectl/tool.h"

#define LIFE_MS_MIN 3000u
#define LIFE_MS_MAX (366 * 86400000ull)

struct making {
    struct admin *admin;
    struct first_node *first;
    struct env_address address;
    struct tls_ca *ca;
    char *ca_pem, *ca_key;
    struct node_files files;
    char conf[NODE_FILES_CONF_BYTES];
};

/* ---- checks ---------------------------------------------------------------------------------- */

static int check_addresses(struct making *making)
{
    const struct first_node *first = making->first;
    const char *const others[][2] = { { "--raft", first->raft }, { "--http", first->http },
        { "--listen", first->listen } };
    struct env_address other = { .port = ADMIN_META_PORT };

    for (size_t i = 0; i < ARRAY_COUNT(others); i++) {
        other.port = ADMIN_META_PORT;
        if (others[i][1] != NULL && text_parse_address(bytes_from_text(others[i][1]), other.host,
                                        sizeof(other.host), &other.port) != STATUS_OK)
            return tool_fail(ADMIN_USAGE, others[i][0], "use IP:PORT",
                "\"%s\" is not a valid address", others[i][1]);
    }
    if (first->advertise == NULL ||
        address_parse(bytes_from_text(first->advertise), other.port, &making->address) !=
            STATUS_OK ||
        address_is_wildcard(making->address.host) || making->address.port < 2)
        return tool_fail(ADMIN_USAGE, "--advertise", "use a name or an address of this host",
            "this flag must be the address at which other nodes reach this node");
    if (first->listen != NULL && other.port != making->address.port)
        return tool_fail(
            ADMIN_USAGE, "--advertise", NULL, "the port differs from the port of --listen");
    return ADMIN_DONE;
}

static int check_settings(struct making *making)
{
    const struct first_node *first = making->first;

    if (first->data == NULL || first->data[0] == 0 ||
        !text_format(
            making->files.directory, sizeof(making->files.directory) - 32, "%s/tls", first->data))
        return tool_fail(ADMIN_USAGE, "--data", making->admin->command->example,
            "this flag must name the data directory of the first metadata node");
    if (first->zone != NULL && !enrol_name_is_good(bytes_from_text(first->zone)))
        return tool_fail(ADMIN_USAGE, "--zone", NULL,
            "the name must have at most %d letters, digits, '.', '-' and '_'",
            ENROL_NAME_BYTES_MAX);
    if (first->life_ms != 0 && (first->life_ms < LIFE_MS_MIN || first->life_ms > LIFE_MS_MAX))
        return tool_fail(
            ADMIN_USAGE, "--certificate-life", NULL, "the value must be from 3s to 366d");
    ADMIN_TRY(admin_operator_check_name(making->admin, first->context));
    return check_addresses(making);
}

static bool is_harmless(const char *name)
{
    static const char *const names[] = { ".", "..", "lost+found", "tls", "node.conf.new" };

    for (size_t i = 0; i < ARRAY_COUNT(names); i++) {
        if (strcmp(names[i], name) == 0)
            return true;
    }
    return false;
}

bool first_node_has_file(const char *directory, const char *name)
{
    char path[2 * ADMIN_PATH_BYTES];

    (void)text_format(path, sizeof(path), "%s/%s", directory, name);
    return env_uv_store_exists(path);
}

/* Empty, or with what a run has left that was cut off. */
static int check_directory(const struct making *making)
{
    const char *data = making->first->data;
    char found[256] = "";
    const struct dirent *entry;
    DIR *folder = opendir(data);

    if (folder == NULL && errno != ENOENT)
        return tool_fail(
            errno == EACCES ? ADMIN_DENIED : ADMIN_FAILED, data, NULL, "%s", strerror(errno));
    while (folder != NULL && found[0] == 0 && (entry = readdir(folder)) != NULL) {
        if (!is_harmless(entry->d_name))
            (void)text_format(found, sizeof(found), "%s", entry->d_name);
    }
    if (folder != NULL)
        (void)closedir(folder);
    if (found[0] == 0 && first_node_has_file(making->files.directory, "node.pem") &&
        !first_node_has_file(making->files.directory, "ca.key"))
        (void)text_format(found, sizeof(found), "tls/node.pem");
    if (found[0] == 0)
        return ADMIN_DONE;
    return tool_fail(ADMIN_CONFLICT, data,
        "a new cluster needs an empty directory; `tidemq-meta --data DIR` starts an existing node",
        "the directory is in use: it contains %s", found);
}

/* ---- making ---------------------------------------------------------------------------------- */

static MUST_USE enum status certify(
    struct making *making, struct tls_issue issue, const char *key_pem, char **out)
{
    uint8_t bytes[TLS_PUBLIC_KEY_BYTES_MAX];
    struct writer key = writer_make(bytes, sizeof(bytes));

    issue.life_ms = making->first->life_ms != 0 ? making->first->life_ms : ENROL_LIFE_MS_DEFAULT;
    memcpy(issue.cluster_uuid, making->first->cluster.bytes, sizeof(issue.cluster_uuid));
    TRY(tls_key_public(bytes_from_text(key_pem), &key));
    return tls_ca_certify(making->ca, &issue, writer_slice(&key), out);
}

/* Keys and certificates of one holder. Certificates of an attempt before are of another CA. */
static MUST_USE enum status equip(struct making *making, struct node_files *files, uint8_t role)
{
    struct tls_issue own = { .role = (enum tls_role)role, .common_name = enrol_role_name(role) };
    const struct tls_issue of_port = { .role = TLS_ROLE_CLIENT_PORT,
        .common_name = "TideMQ",
        .hosts = bytes_from_text(making->address.host) };
    char path[2 * ENV_PATH_BYTES_MAX], *pem = NULL, *public_pem = NULL;

    (void)text_format(path, sizeof(path), "%s/public.pem", files->directory);
    if (files->has_public)
        TRY(env_uv_store_remove(path));
    TRY(node_files_prepare(files, making->admin->mem));
    env_secret(making->admin->env, own.node_uuid, sizeof(own.node_uuid));
    enum status status = certify(making, own, files->key, &pem);
    if (status == STATUS_OK && files->has_public)
        status = certify(making, of_port, files->public_key, &public_pem);
    if (status == STATUS_OK)
        status = node_files_store(files,
            &(struct enrol_grant){ .ca = bytes_from_text(making->ca_pem),
                .certificate = bytes_from_text(pem),
                .public_certificate = bytes_from_text(public_pem == NULL ? "" : public_pem) });
    mem_free(making->admin->mem, pem);
    mem_free(making->admin->mem, public_pem);
    return status;
}

static MUST_USE enum status make_certificates(struct making *making)
{
    struct node_files *files = &making->files;
    char id[TEXT_UUID_BYTES], name[64];

    text_hex(making->first->cluster.bytes, sizeof(struct uuid), false, id);
    (void)text_format(name, sizeof(name), "TideMQ CA %s", id);
    (void)text_format(files->failed, sizeof(files->failed), "%s/ca.key", files->directory);
    TRY(tls_ca_create(making->admin->env, name, &making->ca));
    TRY(tls_ca_export(making->ca, &making->ca_pem, &making->ca_key));
    TRY(env_uv_store_replace(files->failed, bytes_from_text(making->ca_key)));
    files->has_public = true;
    return equip(making, files, ENROL_META);
}

static int make_context(struct making *making)
{
    struct first_node *first = making->first;
    struct node_files *files = &making->files;

    address_format(&making->address, first->made.meta, sizeof(first->made.meta));
    if (!admin_operator_place(first->context, first->cluster, &first->made)) {
        tool_say("note: there is no home directory in which to save a context. While the node "
                 "runs, use: tidectl --meta %s --tls %s/operator",
            first->made.meta, first->data);
        return ADMIN_DONE;
    }
    *files = (struct node_files){ .has_public = false };
    (void)text_format(files->directory, sizeof(files->directory), "%s", first->made.tls);
    enum status status = equip(making, files, ENROL_OPERATOR);
    if (status != STATUS_OK)
        return admin_operator_fail(making->admin, files->failed, status);
    return admin_operator_select(making->admin, &first->made);
}

static int conf_make(struct making *making)
{
    const struct first_node *first = making->first;
    char life[CONFIG_NUMBER_BYTES] = "";
    char host[ENV_HOST_BYTES_MAX];

    env_uv_process_host(host, sizeof(host)); /* remembered: a host's name may change */
    const char *zone =
        first->zone == NULL && enrol_name_is_good(bytes_from_text(host)) ? host : first->zone;
    if (first->life_ms != 0)
        config_format_duration_ms(first->life_ms, life);
    const char *const lines[][2] = { { "name",
                                         first->node_name != NULL ? first->node_name : "meta-1" },
        { "advertise", first->advertise }, { "listen", first->listen }, { "raft", first->raft },
        { "http", first->http }, { "zone", zone }, { "certificate-renewal", "true" },
        { "certificate-life", life }, { "first-instance", "default" },
        { "first-region", first->region } };
    (void)text_format(making->conf, sizeof(making->conf), NODE_FILES_CONF_HEAD);
    for (size_t i = 0; i < ARRAY_COUNT(lines); i++) {
        if (lines[i][1] != NULL &&
            !node_files_set(making->conf, lines[i][0], bytes_from_text(lines[i][1])))
            return tool_fail(ADMIN_USAGE, lines[i][0], NULL, "node.conf cannot hold this value");
    }
    return ADMIN_DONE;
}

static int make(struct making *making)
{
    struct first_node *first = making->first;
    char path[2 * ENV_PATH_BYTES_MAX];

    first->cluster = admin_secret_uuid(making->admin);
    enum status status = make_certificates(making);
    if (status != STATUS_OK)
        return admin_operator_fail(making->admin, making->files.failed, status);
    ADMIN_TRY(make_context(making));
    (void)text_format(path, sizeof(path), "%s/node.conf", first->data);
    status = env_uv_store_replace(path, bytes_from_text(making->conf));
    return status == STATUS_OK ? ADMIN_DONE : admin_operator_fail(making->admin, path, status);
}

int first_node_make(struct admin *admin, struct first_node *first)
{
    struct making making = { .admin = admin, .first = first };
    int lock = -1;

    ADMIN_TRY(check_settings(&making));
    ADMIN_TRY(conf_make(&making));
    ADMIN_TRY(check_directory(&making));
    if (admin->is_dry_run)
        return ADMIN_DONE;
    enum status status = env_uv_store_directory(making.files.directory);
    if (status == STATUS_OK)
        status = env_uv_store_lock(making.files.directory, &lock);
    if (status != STATUS_OK)
        return admin_operator_fail(admin, first->data, status);
    int code = check_directory(&making); /* another run may have ended before we had the lock */
    if (code == ADMIN_DONE)
        code = make(&making);
    env_uv_store_unlock(lock);
    node_files_wipe(&making.files);
    tls_ca_destroy(making.ca);
    tls_key_free(admin->mem, making.ca_key);
    mem_free(admin->mem, making.ca_pem);
    return code;
}
