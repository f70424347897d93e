/* One rpc client per node, kept by uuid. A node that moved gets a new client; the old one
 * is closed and its calls end as rpc_client.h says. Clients that are closing are counted, so that
 * `closed` fires when the last is gone. Of a node that was removed only its uuid is kept, as soon
 * as it is not there. */
#define uthash_malloc(size)    mem_alloc(peers->options.env->mem, size)
#define uthash_free(ptr, size) mem_free(peers->options.env->mem, ptr)

#include "net/rpc/rpc_peers.h"

#include "base/assert.h"
#include "base/hash.h"
#include "base/list.h"

#define RPC_PEERS_NODES_MAX 1024

struct peer_node {
    struct uuid uuid;
    struct rpc_client *client; /* NULL: removed and gone */
    bool is_down;              /* refused, or lost and not back yet */
    bool is_removed;
    struct rpc_peers *peers; /* borrowed */
    UT_hash_handle hh;
};

/* A call to a node nobody told us of, or that is gone for good, on its way back. */
struct peers_unknown {
    struct rpc_peers *peers; /* borrowed */
    struct rpc_call *call;   /* NULL: cancelled meanwhile */
    struct env_req deferred;
    struct peers_unknown *prev, *next;
};

struct rpc_peers {
    struct rpc_peers_options options;
    struct peers_unknown *unknown;
    struct peer_node *nodes;
    uint32_t node_count;
    uint32_t pending_count; /* clients that are closing, and calls to unknown nodes */
    bool is_closing;
    struct env_req deferred;
    void (*closed)(void *context);
    void *closed_context;
};

static struct peer_node *peer_node_find(const struct rpc_peers *peers, struct uuid uuid)
{
    struct peer_node *node;

    HASH_FIND(hh, peers->nodes, &uuid, sizeof(uuid), node);
    return node;
}

struct rpc_peers *rpc_peers_create(const struct rpc_peers_options *options)
{
    struct rpc_peers *peers =
        (struct rpc_peers *)mem_alloc(options->env->mem, sizeof(struct rpc_peers));

    peers->options = *options;
    return peers;
}

/* One thing less is pending. */
static void peers_on_back(void *argument)
{
    struct rpc_peers *peers = (struct rpc_peers *)argument;
    void (*closed)(void *context) = peers->closed;
    void *context = peers->closed_context;
    struct peer_node *node, *next;

    ASSERT(peers->pending_count > 0);
    if (--peers->pending_count > 0 || !peers->is_closing)
        return;
    HASH_ITER(hh, peers->nodes, node, next)
    {
        HASH_DELETE(hh, peers->nodes, node);
        mem_free(peers->options.env->mem, node);
    }
    mem_free(peers->options.env->mem, peers);
    if (closed != NULL)
        closed(context);
}

/* Also inside the client's on_state: nothing comes from it any more but `closed`. */
static void peer_node_disconnect(struct peer_node *node)
{
    struct rpc_client *client = node->client;

    node->client = NULL;
    node->peers->pending_count++;
    rpc_client_close(client, peers_on_back, node->peers);
}

static void peer_node_leave_if_gone(struct peer_node *node)
{
    if (!node->is_removed || !node->is_down || node->client == NULL)
        return;
    peer_node_disconnect(node);
    node->peers->node_count--;
}

static void peers_on_state(struct rpc_client *client, bool is_up, enum status reason, void *context)
{
    struct peer_node *node = (struct peer_node *)context;
    struct rpc_peers *peers = node->peers;

    (void)reason;
    if (client != node->client || peers->is_closing)
        return;
    node->is_down = !is_up;
    peer_node_leave_if_gone(node);
    if (peers->options.on_state != NULL)
        peers->options.on_state(node->uuid, is_up, peers->options.context);
}

static void peer_node_connect(struct peer_node *node, const struct env_address *address)
{
    struct rpc_peers *peers = node->peers;
    struct rpc_client_options options = {
        .env = peers->options.env,
        .address = *address,
        .tls = peers->options.tls,
        .expected_role = peers->options.role,
        .inflight_limit = peers->options.inflight_limit,
        .on_state = peers_on_state,
        .context = node,
    };

    memcpy(options.cluster_uuid, peers->options.cluster.bytes, sizeof(options.cluster_uuid));
    memcpy(options.expected_node, node->uuid.bytes, sizeof(options.expected_node));
    node->client = rpc_client_create(&options);
}

void rpc_peers_node(struct rpc_peers *peers, struct uuid uuid, const struct env_address *address)
{
    struct peer_node *node = peer_node_find(peers, uuid);

    ASSERT(!peers->is_closing);
    if (node == NULL) {
        if (peers->node_count >= RPC_PEERS_NODES_MAX) {
            LOG_EVENT(
                peers->options.env, LOG_WARN, "peer.refused", "limit=%u", RPC_PEERS_NODES_MAX);
            return;
        }
        node = (struct peer_node *)mem_alloc(peers->options.env->mem, sizeof(struct peer_node));
        node->uuid = uuid;
        node->peers = peers;
        peers->node_count++;
        HASH_ADD(hh, peers->nodes, uuid, sizeof(node->uuid), node);
        peer_node_connect(node, address);
        return;
    }
    if (node->client == NULL)
        return;
    const struct env_address *now = rpc_client_address(node->client);
    if (now->port == address->port && strcmp(now->host, address->host) == 0)
        return;
    peer_node_disconnect(node);
    node->is_down = false;
    peer_node_connect(node, address);
}

void rpc_peers_forget(struct rpc_peers *peers, struct uuid uuid)
{
    struct peer_node *node = peer_node_find(peers, uuid);

    if (node == NULL || node->client == NULL)
        return;
    peer_node_disconnect(node);
    peers->node_count--;
    HASH_DELETE(hh, peers->nodes, node);
    mem_free(peers->options.env->mem, node);
}

static void peers_on_unknown(struct env_req *req)
{
    struct peers_unknown *unknown = CONTAINER_OF(req, struct peers_unknown, deferred);
    struct rpc_peers *peers = unknown->peers;
    struct rpc_call *call = unknown->call;

    DL_DELETE(peers->unknown, unknown);
    mem_free(peers->options.env->mem, unknown);
    if (call != NULL) {
        call->status = STATUS_UNAVAILABLE;
        call->answer = BYTES_NONE;
        call->done(call);
    }
    peers_on_back(peers);
}

void rpc_peers_call(struct rpc_peers *peers, struct uuid uuid, struct rpc_call *call)
{
    struct peer_node *node = peer_node_find(peers, uuid);

    ASSERT(!peers->is_closing);
    if (node == NULL || node->client == NULL) {
        struct peers_unknown *unknown = (struct peers_unknown *)mem_alloc(
            peers->options.env->mem, sizeof(struct peers_unknown));
        unknown->peers = peers;
        unknown->call = call;
        DL_APPEND(peers->unknown, unknown);
        peers->pending_count++;
        call->client = NULL;
        env_defer(peers->options.env, &unknown->deferred, peers_on_unknown);
        return;
    }
    rpc_client_call(node->client, call);
}

/* Of the client that took it: the node may have moved since. */
void rpc_peers_cancel(struct rpc_peers *peers, struct rpc_call *call)
{
    struct peers_unknown *unknown;

    if (call->client != NULL) {
        rpc_client_cancel(call->client, call);
        return;
    }
    DL_FOREACH(peers->unknown, unknown)
    {
        if (unknown->call == call)
            unknown->call = NULL;
    }
}

bool rpc_peers_is_up(const struct rpc_peers *peers, struct uuid uuid)
{
    const struct peer_node *node = peer_node_find(peers, uuid);

    return node != NULL && node->client != NULL && rpc_client_is_up(node->client);
}

bool rpc_peers_is_down(const struct rpc_peers *peers, struct uuid uuid)
{
    const struct peer_node *node = peer_node_find(peers, uuid);

    return node != NULL && node->is_down;
}

void rpc_peers_remove(struct rpc_peers *peers, struct uuid uuid)
{
    struct peer_node *node = peer_node_find(peers, uuid);

    if (node == NULL)
        return;
    node->is_removed = true;
    peer_node_leave_if_gone(node);
}

bool rpc_peers_is_removed(const struct rpc_peers *peers, struct uuid uuid)
{
    const struct peer_node *node = peer_node_find(peers, uuid);

    return node != NULL && node->is_removed;
}

static void peers_on_deferred(struct env_req *req)
{
    peers_on_back(CONTAINER_OF(req, struct rpc_peers, deferred));
}

void rpc_peers_close(struct rpc_peers *peers, void (*closed)(void *context), void *context)
{
    struct peer_node *node;

    ASSERT(!peers->is_closing);
    peers->is_closing = true;
    peers->closed = closed;
    peers->closed_context = context;
    for (node = peers->nodes; node != NULL; node = (struct peer_node *)node->hh.next) {
        if (node->client != NULL)
            peer_node_disconnect(node);
    }
    if (peers->pending_count > 0)
        return;
    peers->pending_count++; /* never from inside this call */
    env_defer(peers->options.env, &peers->deferred, peers_on_deferred);
}
