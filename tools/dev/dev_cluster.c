/* The directory of a cluster on one machine; see dev_cluster.h. */
#include "tools/dev/dev_cluster.h"

#include <arpa/inet.h>
#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>
#include <sys/stat.h>

#include "base/assert.h"
#include "base/text.h"
#include "net/json.h"
#include "net/proto/enrol.h"
#include "tools/admin/admin_file.h"

#define NODE_STRIDE 100 /* ports between node k and node k + 1 of a role */

const char *dev_role_name(enum meta_role role)
{
    ASSERT(role >= META_ROLE_META);
    ASSERT(role <= META_ROLE_COMPUTE);
    return enrol_role_name((uint8_t)role);
}

bool dev_role_parse(const char *name, enum meta_role *out)
{
    uint8_t role = enrol_role_parse(bytes_from_text(name));

    if (role == 0 || role == ENROL_OPERATOR)
        return false;
    *out = (enum meta_role)role;
    return true;
}

void dev_path(
    const struct dev_cluster *cluster, char *out, size_t out_bytes, const char *format, ...)
{
    char rest[256];
    va_list values;

    va_start(values, format);
    (void)vsnprintf(rest, sizeof(rest), format, values);
    va_end(values);
    bool fits = text_format(out, out_bytes, "%s/%s", cluster->dir, rest);
    ASSERT(fits); /* dir was checked when it was made or loaded */
}

int dev_folder_make(struct admin *admin, const char *path)
{
    if (mkdir(path, 0700) == 0 || errno == EEXIST)
        return ADMIN_DONE;
    return admin_fail(admin, errno == EACCES || errno == EROFS ? ADMIN_DENIED : ADMIN_FAILED, path,
        "choose another directory with --dir", "cannot create the directory: %s", strerror(errno));
}

struct dev_node *dev_node_find(struct dev_cluster *cluster, const char *name)
{
    for (unsigned i = 0; i < cluster->node_count; i++) {
        if (strcmp(cluster->nodes[i].name, name) == 0)
            return &cluster->nodes[i];
    }
    return NULL;
}

const struct dev_node *dev_node_endpoint(const struct dev_cluster *cluster)
{
    static const struct dev_node none = { .listen = ":0" };

    for (unsigned i = 0; i < cluster->node_count; i++) {
        if (cluster->nodes[i].role == META_ROLE_COMPUTE)
            return &cluster->nodes[i];
    }
    return &none;
}

unsigned dev_role_count(const struct dev_cluster *cluster, enum meta_role role)
{
    unsigned count = 0;

    for (unsigned i = 0; i < cluster->node_count; i++)
        count += cluster->nodes[i].role == role;
    return count;
}

struct dev_node *dev_node_add(struct admin *admin, struct dev_cluster *cluster, enum meta_role role)
{
    struct dev_node *node = &cluster->nodes[cluster->node_count];
    unsigned number = dev_role_count(cluster, role) + 1;

    ASSERT(cluster->node_count < DEV_NODES_MAX);
    memset(node, 0, sizeof(*node));
    node->role = role;
    node->uuid = admin_secret_uuid(admin);
    (void)text_format(node->name, sizeof(node->name), "%s-%u", dev_role_name(role), number);
    cluster->node_count++;
    return node;
}

bool dev_node_is_elastic(const struct dev_cluster *cluster, const struct dev_node *node)
{
    return cluster->elastic.max_compute != 0 &&
           pool_ordinal(bytes_from_text(node->name)) > cluster->elastic.min_compute;
}

/* ---- ports ----------------------------------------------------------------------------------- */

static void place(char *out, uint64_t port)
{
    (void)text_format(out, DEV_ADDRESS_BYTES, "127.0.0.1:%" PRIu64, port);
}

struct dev_host dev_host_of(const char *address)
{
    struct dev_host out = { .name = "" };
    struct in_addr v4;
    struct in6_addr v6;
    uint16_t port;

    out.is_valid = text_parse_address(
                       bytes_from_text(address), out.name, sizeof(out.name), &port) == STATUS_OK;
    if (!out.is_valid)
        return out;
    out.is_v4 = inet_pton(AF_INET, out.name, &v4) == 1;
    out.is_v6 = inet_pton(AF_INET6, out.name, &v6) == 1;
    if (out.is_v6)
        out.is_loopback = IN6_IS_ADDR_LOOPBACK(&v6);
    else if (out.is_v4)
        out.is_loopback = ntohl(v4.s_addr) >> 24 == 127;
    else
        out.is_loopback = strcasecmp(out.name, "localhost") == 0;
    return out;
}

bool dev_cluster_is_local(const struct dev_cluster *cluster)
{
    return cluster->advertise[0] == 0 || dev_host_of(cluster->advertise).is_loopback;
}

/* Clients are told what is advertised, so the node listens for that family: on loopback, or on all
 * addresses, because the one that is advertised may be a router's. Nodes that come by themselves
 * are in routes unasked: each is advertised, so many ports above the first as it listens. */
static void place_compute(
    const struct dev_cluster *cluster, struct dev_node *node, uint64_t grpc, unsigned number)
{
    place(node->listen, grpc);
    const char *colon = strrchr(cluster->advertise, ':');
    if (colon == NULL || (number > 0 && cluster->elastic.max_compute == 0)) {
        place(node->grpc, grpc);
        return;
    }
    struct dev_host found = dev_host_of(cluster->advertise);
    const char *host = found.is_v6 ? "[::]" : "0.0.0.0";
    if (found.is_loopback && !cluster->is_container)
        host = found.is_v6 ? "[::1]" : "127.0.0.1";
    (void)text_format(node->grpc, sizeof(node->grpc), "%.*s:%lu", (int)(colon - cluster->advertise),
        cluster->advertise, strtoul(colon + 1, NULL, 10) + number * NODE_STRIDE);
    (void)text_format(node->listen, sizeof(node->listen), "%s:%" PRIu64, host, grpc);
}

void dev_node_local(const struct dev_node *node, char *out, size_t out_bytes)
{
    (void)text_format(out, out_bytes, "%s%s", node->listen[0] == '[' ? "[::1]" : "127.0.0.1",
        strrchr(node->listen, ':'));
}

void dev_cluster_place(struct dev_cluster *cluster)
{
    unsigned counts[META_ROLE_COMPUTE + 1] = { 0 };
    uint64_t base = cluster->port_base;

    for (unsigned i = 0; i < cluster->node_count; i++) {
        struct dev_node *node = &cluster->nodes[i];
        unsigned number = counts[node->role]++;
        uint64_t shift = number * NODE_STRIDE;

        node->number = number + 1;
        switch (node->role) {
        case META_ROLE_COMPUTE:
            place_compute(cluster, node, (base == 0 ? 8081 : base) + shift, number);
            place(node->rpc, (base == 0 ? 9721 : base + 1) + shift);
            place(node->http, (base == 0 ? 5557 : base + 2) + shift);
            break;
        case META_ROLE_STORAGE:
            place(node->rpc, (base == 0 ? 9711 : base + 3) + shift);
            place(node->http, (base == 0 ? 9712 : base + 4) + shift);
            break;
        case META_ROLE_META:
            place(node->raft, (base == 0 ? 9700 : base + 5) + shift);
            place(node->rpc, (base == 0 ? 9701 : base + 6) + shift);
            place(node->http, (base == 0 ? 9702 : base + 7) + shift);
            break;
        }
    }
}

/* ---- cluster.json ---------------------------------------------------------------------------- */

/* Releases `object`. */
static MUST_USE enum status save(struct admin *admin, const struct dev_cluster *cluster,
    const char *name, struct json_value *object, enum json_style style, unsigned mode)
{
    char path[DEV_PATH_BYTES], *text = json_print(admin->mem, object, style);

    dev_path(cluster, path, sizeof(path), "%s", name);
    enum status status = admin_file_replace(path, bytes_from_text(text), mode);
    mem_free(admin->mem, text);
    json_release(object);
    return status;
}

static struct json_value *node_json(const struct dev_node *node)
{
    struct json_value *object = json_make_object();
    char uuid[TEXT_UUID_BYTES];

    text_hex(node->uuid.bytes, sizeof(node->uuid.bytes), false, uuid);
    json_put_text(object, "name", node->name);
    json_put_text(object, "role", dev_role_name(node->role));
    json_put_u64(object, "id", node->id);
    json_put_u64(object, "pid", (uint64_t)node->pid);
    json_put_text(object, "dir", node->name);
    if (node->role == META_ROLE_COMPUTE)
        json_put_text(object, "grpc", node->grpc);
    if (node->role == META_ROLE_META)
        json_put_text(object, "raft", node->raft);
    json_put_text(object, "rpc", node->rpc);
    json_put_text(object, "http", node->http);
    json_put_bool(object, "held", node->is_held);
    json_put_text(object, "uuid", uuid);
    if (node->is_added)
        json_put_bool(object, "added", true);
    return object;
}

bool dev_cluster_has_one_compute(const struct dev_cluster *cluster)
{
    return cluster->elastic.max_compute == 0 && dev_role_count(cluster, META_ROLE_COMPUTE) == 1;
}

enum status dev_cluster_save(struct admin *admin, const struct dev_cluster *cluster)
{
    struct json_value *object = json_make_object();
    struct json_value *meta = json_make_array();
    struct json_value *nodes = json_make_array();
    char uuid[TEXT_UUID_BYTES];

    text_hex(cluster->uuid.bytes, sizeof(cluster->uuid.bytes), false, uuid);
    json_put_text(object, "clusterId", uuid);
    for (unsigned i = 0; i < cluster->node_count; i++) {
        if (cluster->nodes[i].role == META_ROLE_META)
            json_append_bytes(meta, bytes_from_text(cluster->nodes[i].rpc));
        json_append(nodes, node_json(&cluster->nodes[i]));
    }
    json_put(object, "meta", meta);
    json_put(object, "nodes", nodes);
    json_put_u64(object, "supervisor", (uint64_t)cluster->supervisor_pid);
    json_put_u64(object, "portBase", cluster->port_base);
    json_put_text(object, "advertise", cluster->advertise);
    json_put_bool(object, "allowClear", cluster->allow_clear);
    json_put_bool(object, "insecure", cluster->is_insecure);
    if (cluster->is_container)
        json_put_bool(object, "container", true);
    json_put_bool(object, "single", cluster->is_single);
    json_put_u64(object, "minCompute", cluster->elastic.min_compute);
    json_put_u64(object, "maxCompute", cluster->elastic.max_compute);
    json_put_u64(object, "nodeTps", cluster->elastic.node_tps);
    if (cluster->elastic.max_storage != 0)
        json_put_u64(object, "maxStorage", cluster->elastic.max_storage);
    return save(
        admin, cluster, "cluster.json", object, JSON_STYLE_LINE, 0644); /* for sed and grep */
}

static MUST_USE enum status node_read(const struct json_value *object, struct dev_node *out)
{
    const char *role = json_get_text(object, "role", "");
    const char *name = json_get_text(object, "name", "");

    memset(out, 0, sizeof(*out));
    if (!dev_role_parse(role, &out->role) || name[0] == 0 || strchr(name, '/') != NULL ||
        !text_copy(out->name, sizeof(out->name), bytes_from_text(name)) ||
        text_parse_hex(bytes_from_text(json_get_text(object, "uuid", "")), out->uuid.bytes,
            sizeof(out->uuid.bytes)) != STATUS_OK)
        return STATUS_CORRUPT;
    out->id = (uint32_t)json_get_u64(object, "id", 0);
    out->pid = (int)u64_min(json_get_u64(object, "pid", 0), INT_MAX);
    out->is_added = json_get_bool(object, "added", false);
    out->is_held = json_get_bool(object, "held", false);
    return STATUS_OK;
}

static MUST_USE enum status cluster_read(
    const struct json_value *object, struct dev_cluster *out, char *error)
{
    const struct json_value *nodes = json_get(object, "nodes");

    (void)text_format(
        error, DEV_ERROR_BYTES, "clusterId or the list of nodes is missing or invalid");
    if (text_parse_hex(bytes_from_text(json_get_text(object, "clusterId", "")), out->uuid.bytes,
            sizeof(out->uuid.bytes)) != STATUS_OK ||
        json_count(nodes) == 0 || json_count(nodes) > DEV_NODES_MAX)
        return STATUS_CORRUPT;
    for (size_t i = 0; i < json_count(nodes); i++) {
        (void)text_format(error, DEV_ERROR_BYTES, "node %zu has no valid name, role or uuid", i);
        TRY(node_read(json_at(nodes, i), &out->nodes[out->node_count]));
        out->node_count++;
    }
    out->supervisor_pid = (int)u64_min(json_get_u64(object, "supervisor", 0), INT_MAX);
    out->port_base = json_get_u64(object, "portBase", 0);
    out->allow_clear = json_get_bool(object, "allowClear", false);
    out->is_insecure = json_get_bool(object, "insecure", false);
    out->is_container = json_get_bool(object, "container", false);
    out->elastic = (struct dev_elastic){ json_get_u64(object, "minCompute", 0),
        json_get_u64(object, "maxCompute", 0), json_get_u64(object, "nodeTps", 0),
        json_get_u64(object, "maxStorage", 0) };
    out->is_single = json_get_bool(object, "single", dev_cluster_has_one_compute(out));
    (void)text_copy(out->advertise, sizeof(out->advertise),
        bytes_from_text(json_get_text(object, "advertise", "")));
    dev_cluster_place(out);
    return STATUS_OK;
}

enum status dev_cluster_load(
    struct admin *admin, const char *dir, struct dev_cluster *out, char *error)
{
    struct json_value *object = NULL;
    char path[DEV_PATH_BYTES], absolute[PATH_MAX];

    memset(out, 0, sizeof(*out));
    if (realpath(dir, absolute) == NULL)
        return STATUS_NOT_FOUND;
    if (!text_copy(out->dir, sizeof(out->dir) - 64, bytes_from_text(absolute))) {
        (void)text_format(error, DEV_ERROR_BYTES, "the path is too long");
        return STATUS_CORRUPT;
    }
    dev_path(out, path, sizeof(path), "cluster.json");
    enum status status = admin_file_json(admin, path, &object, error);
    if (status != STATUS_OK)
        return status == STATUS_INVALID ? STATUS_CORRUPT : status;
    status = cluster_read(object, out, error);
    json_release(object);
    return status;
}

int dev_cluster_open(struct admin *admin, struct dev_cluster *out)
{
    char error[DEV_ERROR_BYTES] = "";
    const char *dir = admin_dir(admin);

    ADMIN_TRY(admin_dir_check(admin, dir));
    enum status status = dev_cluster_load(admin, dir, out, error);
    if (status == STATUS_OK)
        return ADMIN_DONE;
    if (status == STATUS_NOT_FOUND)
        return admin_fail(admin, ADMIN_NOT_FOUND, dir,
            "create one with `tidectl dev up`, or choose another directory with --dir",
            "this directory contains no cluster");
    return admin_fail(admin, admin_code_of(status), dir, DEV_HINT_RESET,
        "cluster.json cannot be used: %s", error[0] != 0 ? error : status_text(status));
}

/* ---- client.json ----------------------------------------------------------------------------- */

enum status dev_client_load(
    struct admin *admin, const struct dev_cluster *cluster, struct dev_client *out)
{
    char path[DEV_PATH_BYTES], error[JSON_ERROR_BYTES];
    struct json_value *object = NULL;

    dev_path(cluster, path, sizeof(path), "client.json");
    TRY(admin_file_json(admin, path, &object, error));
    (void)text_copy(out->access_key, sizeof(out->access_key),
        bytes_from_text(json_get_text(object, "accessKey", "")));
    (void)text_copy(out->secret_key, sizeof(out->secret_key),
        bytes_from_text(json_get_text(object, "secretKey", "")));
    json_release(object);
    return out->access_key[0] != 0 && out->secret_key[0] != 0 ? STATUS_OK : STATUS_CORRUPT;
}

enum status dev_client_save(
    struct admin *admin, const struct dev_cluster *cluster, const struct dev_client *client)
{
    struct json_value *object = json_make_object();
    const char *endpoint = dev_node_endpoint(cluster)->grpc;
    char local[DEV_ADDRESS_BYTES];

    if (cluster->is_container) { /* A mapped address does not work inside the container. */
        dev_node_local(dev_node_endpoint(cluster), local, sizeof(local));
        endpoint = local;
    }
    json_put_text(object, "endpoint", endpoint);
    json_put_text(object, "namesrv", endpoint); /* one port speaks both protocols */
    json_put_text(object, "instance", "default");
    json_put_text(object, "accessKey", client->access_key);
    json_put_text(object, "secretKey", client->secret_key);
    json_put_bool(object, "tls", true);
    json_put_text(object, "ca", "ca.pem");
    json_put_text(object, "topic", "demo");
    json_put_text(object, "group", "demo-group");
    return save(admin, cluster, "client.json", object, JSON_STYLE_PAGE, 0600);
}
