/* See metering.h. */
#define uthash_malloc(size)    mem_alloc(metering->node->env->mem, size)
#define uthash_free(ptr, size) mem_free(metering->node->env->mem, ptr)

#include "compute/metering.h"

#include "base/checksum.h"
#include "base/hash.h"
#include "compute/networks.h"
#include "compute/shard/shard_meter.h"
#include "net/bill_link.h"
#include "net/grpc_server.h"
#include "net/rpc_server.h"

#define CUTS_BYTES  (1u << 20) /* of a report; the rest is asked for again */
#define PEERS_KNOWN 256u

struct outbound {
    struct bill_tally tally;
    UT_hash_handle hh;
};

struct metering {
    struct compute_node *node; /* borrowed */
    struct bill_link link;
    struct networks internal;
    enum status networks_status;
    struct outbound *outbound; /* by instance, since the last report */
    struct {
        uint64_t connection; /* 1 + its number */
        bool is_internal;
    } peers[PEERS_KNOWN];
};

void metering_answered(struct metering *metering, struct instance_id instance,
    const struct grpc_call *call, uint64_t size_bytes)
{
    uint64_t connection = grpc_call_connection(call) + 1, slot = connection % PEERS_KNOWN;
    struct outbound *entry;

    if (metering->peers[slot].connection != connection) {
        metering->peers[slot].connection = connection;
        metering->peers[slot].is_internal = networks_has(&metering->internal, grpc_call_peer(call));
    }
    if (metering->peers[slot].is_internal || instance.value == 0 ||
        *metering->link.format < BILL_FORMAT)
        return;
    HASH_FIND(hh, metering->outbound, &instance.value, sizeof(instance.value), entry);
    if (entry == NULL) {
        entry = (struct outbound *)mem_alloc(metering->node->env->mem, sizeof(*entry));
        entry->tally.id = instance.value;
        HASH_ADD(hh, metering->outbound, tally.id, sizeof(entry->tally.id), entry);
    }
    entry->tally.value += size_bytes;
}

/* `out` NULL: for nobody. */
static void outbound_take(struct metering *metering, struct bill_buffer *out)
{
    struct outbound *entry = metering->outbound;

    HASH_CLEAR(hh, metering->outbound);
    while (entry != NULL) {
        struct outbound *next = (struct outbound *)entry->hh.next;

        if (out != NULL)
            BILL_PUT(out, BILL_OUTBOUND, entry->tally);
        mem_free(metering->node->env->mem, entry);
        entry = next;
    }
}

struct client_list {
    struct bill_buffer *out;
    uint32_t count;
};

/* By name, for a client talks to several nodes and counts once. */
static void client_visit(struct session *session, void *context)
{
    struct client_list *list = (struct client_list *)context;
    struct bill_tally tally = { session->instance.value,
        checksum_xxh3(bytes_from_text(session->client_id)), 1 };

    if (list->count++ < BILL_TALLIES_MAX)
        BILL_PUT(list->out, BILL_CLIENT, tally);
}

static bool put_cut(struct metering *metering, const struct bill_ask *ask, struct bill_buffer *out)
{
    struct shard *shard = compute_node_shard(metering->node, (struct shard_id){ ask->shard });

    if (shard != NULL)
        shard_meter_cut(shard, ask, out);
    return shard != NULL;
}

static void fill(struct bill_link *link, struct reader asks, struct bill_buffer *out)
{
    struct metering *metering = (struct metering *)link->context;
    struct client_list clients = { out, 0 };
    struct bill_ask ask;

    outbound_take(metering, out);
    if (link->order.wants_lists != 0)
        session_each(metering->node->sessions, client_visit, &clients);
    size_t end_bytes = out->used_bytes + CUTS_BYTES;
    while (out->used_bytes < end_bytes && BILL_TAKE(&asks, BILL_ASK, ask) == STATUS_OK)
        (void)put_cut(metering, &ask, out);
}

static void on_cut(struct rpc_request *request, void *context)
{
    struct metering *metering = (struct metering *)context;
    struct bill_buffer out = { .mem = metering->node->env->mem };
    struct reader in = { request->payload };
    enum status status = STATUS_INVALID;
    struct bill_ask ask;

    if (BILL_TAKE(&in, BILL_ASK, ask) == STATUS_OK)
        status = put_cut(metering, &ask, &out) ? STATUS_OK : STATUS_NOT_OWNER;
    rpc_request_answer(request, status, bill_buffer_bytes(&out));
    bill_buffer_free(&out);
}

void metering_serve(struct metering *metering, struct rpc_server *server)
{
    rpc_server_handle(
        server, BILL_OWNER_CUT, 1u << TLS_ROLE_OPERATOR | 1u << TLS_ROLE_META, on_cut, metering);
}

struct metering *metering_create(struct compute_node *node)
{
    struct metering *metering = (struct metering *)mem_alloc(node->env->mem, sizeof(*metering));

    metering->node = node;
    metering->networks_status =
        networks_parse(node->config->internal_networks, &metering->internal);
    metering->link = (struct bill_link){ .env = node->env,
        .meta = node->meta,
        .node = node->uuid,
        .format = cluster_view_format(node->view),
        .fill = fill,
        .context = metering };
    bill_link_start(&metering->link);
    return metering;
}

enum status metering_networks_status(const struct metering *metering)
{
    return metering->networks_status;
}

void metering_stop(struct metering *metering)
{
    bill_link_stop(&metering->link);
}

void metering_destroy(struct metering *metering)
{
    outbound_take(metering, NULL);
    mem_free(metering->node->env->mem, metering);
}
