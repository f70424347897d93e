/* Calls of this node to others: each is in relay->calls while its rpc is out. Interests are in
 * relay_interest.c. */
#include "base/assert.h"
#include "base/list.h"
#include "base/text.h"
#include "compute/compute_node.h"
#include "compute/router/relay_private.h"
#include "compute/router/relay_read_codec.h"
#include "compute/router/router_kind.h"
#include "net/stub_peers.h"

#define RELAY_STALE_MS     200
#define RELAY_LOOK_MS      50
#define RELAY_TELL_MS      UINT64_C(5000)
#define RELAY_INFLIGHT_MAX 65536
#define RELAY_ARENA_BYTES  (64u << 20)
#define RELAY_NODES_MAX    1024u /* as many as a cluster has */

static void relay_on_timer(struct env_timer *timer);

void relay_look_later(struct relay *relay)
{
    if (relay->is_timing || relay->is_stopping)
        return;
    relay->is_timing = true;
    env_timer_after_ms(relay->env, &relay->timer, RELAY_LOOK_MS, relay_on_timer);
}

struct owned {
    struct uuid node;
    bool is_owner;
};

static void owned_visit(const struct view_shard *shard, void *context)
{
    struct owned *owned = (struct owned *)context;

    owned->is_owner |= uuid_equal(shard->row.owner.node, owned->node);
}

/* Compute nodes come and go, each with a uuid of its own. One that metadata called lost is worth an
 * attempt only while it may still serve a shard: see can_ask() in router.c. If it comes back, it
 * registers again, and its row says so. */
static bool relay_has_left(const struct relay *relay, struct uuid uuid)
{
    const struct view_node *row = cluster_view_node(relay->node->view, uuid);
    struct owned owned = { .node = uuid };

    if (row != NULL && row->state != META_NODE_LOST)
        return false;
    cluster_view_shards(relay->node->view, owned_visit, &owned);
    return !owned.is_owner;
}

/* Each attempt that fails is told, too. */
static void relay_on_state(struct uuid node, bool is_up, void *context)
{
    struct relay *relay = (struct relay *)context;

    if (!is_up && relay_has_left(relay, node))
        stub_peers_forget(relay->peers, node);
    compute_node_look_again(relay->node);
}

struct relay *relay_create(struct compute_node *node)
{
    struct relay *relay = (struct relay *)mem_alloc(node->env->mem, sizeof(*relay));
    const struct stub_peers_options options = { .env = node->env,
        .tls = node->tls_internal,
        .role = TLS_ROLE_COMPUTE,
        .inflight_limit = RELAY_INFLIGHT_MAX,
        .cluster = node->cluster,
        .on_state = relay_on_state,
        .context = relay };

    relay->node = node;
    relay->env = node->env;
    relay->peers = stub_peers_create(&options);
    return relay;
}

static void relay_on_closed(void *context)
{
    struct relay *relay = (struct relay *)context;

    relay->peers = NULL;
    relay->done(relay->context);
}

void relay_stop(struct relay *relay, void (*done)(void *context), void *context)
{
    ASSERT(!relay->is_stopping);
    relay->is_stopping = true;
    relay->done = done;
    relay->context = context;
    env_timer_stop(relay->env, &relay->timer);
    stub_peers_close(relay->peers, relay_on_closed, relay);
}

void relay_destroy(struct relay *relay)
{
    ASSERT(relay->peers == NULL);
    ASSERT(relay->calls == NULL);
    ASSERT(relay->interests == NULL);
    mem_free(relay->env->mem, relay);
}

/* ---- where ----------------------------------------------------------------------------------- */

static void relay_connect(struct relay *relay, const struct view_node *row)
{
    struct env_address address;

    if (relay->is_stopping || row->role != META_ROLE_COMPUTE ||
        uuid_equal(row->uuid, relay->node->uuid) ||
        text_parse_address(bytes_from_text(row->rpc), address.host, sizeof(address.host),
            &address.port) != STATUS_OK)
        return;
    stub_peers_node(relay->peers, row->uuid, &address);
}

/* The rows of nodes that left stay. */
void relay_on_node(struct relay *relay, const struct view_node *row)
{
    if (row->state != META_NODE_LOST)
        relay_connect(relay, row);
}

bool relay_is_up(const struct relay *relay, struct uuid node)
{
    return !relay->is_stopping && stub_peers_is_up(relay->peers, node);
}

bool relay_is_down(const struct relay *relay, struct uuid node)
{
    return relay->is_stopping || stub_peers_is_down(relay->peers, node);
}

/* ---- calls ----------------------------------------------------------------------------------- */

static void call_forget(struct relay_call *call)
{
    DL_DELETE(call->relay->calls, call);
    call->relay = NULL;
}

static void call_on_answer(struct rpc_call *rpc)
{
    struct relay_call *call = CONTAINER_OF(rpc, struct relay_call, rpc);
    struct relay *relay = call->relay;
    enum status status = rpc->status;
    const struct router_answer *answer = router_kind_answer(call->op, status);
    struct arena arena;

    arena_init(&arena, relay->env->mem, RELAY_ARENA_BYTES);
    if (answer != NULL && answer->decode(rpc->answer, &arena, call->op) != STATUS_OK) {
        LOG_EVENT(relay->env, LOG_ERROR, "relay_answer.invalid", "method=%u bytes=%zu", rpc->method,
            rpc->answer.size_bytes);
        status = STATUS_DISCONNECTED; /* whatever it was, the outcome is not known */
    }
    if (status == STATUS_UNAVAILABLE && !relay_is_up(relay, call->node))
        status = STATUS_NOT_OWNER; /* it never left this node */
    if (status_class(status) == STATUS_CLASS_IN_DOUBT)
        relay->node->metrics.relay_doubt_count++;
    call->op->status = status;
    call_forget(call);
    call->op->done(call->op);
    arena_deinit(&arena);
}

static void call_on_ending(struct env_timer *timer)
{
    struct relay_call *call = CONTAINER_OF(timer, struct relay_call, ending);

    call->op->done(call->op);
}

/* Ends without an answer. */
static void call_end(struct relay_call *call, enum status status)
{
    struct env *env = call->relay->env;

    stub_peers_cancel(call->relay->peers, call->node, &call->rpc);
    call->op->status = status;
    call_forget(call);
    env_timer_after_ms(env, &call->ending, 0, call_on_ending);
}

void relay_submit(struct relay *relay, struct relay_call *call, struct uuid node,
    struct shard_id shard, struct shard_op *op, uint64_t deadline_ns)
{
    const struct router_kind *kind = router_kind_of(op);
    uint8_t small[RELAY_READ_BYTES];
    size_t size_bytes = kind->request.bytes != NULL ? kind->request.bytes(op) : sizeof(small);
    uint8_t *buffer = size_bytes <= sizeof(small)
                          ? small
                          : (uint8_t *)mem_realloc(relay->env->mem, NULL, size_bytes);
    struct writer out = writer_make(buffer, size_bytes);

    ASSERT(!relay->is_stopping);
    kind->request.encode(&out, shard, op);
    ASSERT(!out.failed);
    *call = (struct relay_call){ .op = op,
        .relay = relay,
        .node = node,
        .shard = shard,
        .rpc = { .method = kind->method,
            .payload = writer_slice(&out),
            .deadline_ns = deadline_ns,
            .done = call_on_answer } };
    DL_APPEND(relay->calls, call);
    relay->node->metrics.relay_count++;
    stub_peers_call(relay->peers, node, &call->rpc);
    if (buffer != small)
        mem_free(relay->env->mem, buffer);
}

void relay_cancel(struct relay_call *call)
{
    const struct router_kind *kind = router_kind_of(call->op);

    if (call->relay == NULL || kind->cancel_status == NULL)
        return;
    enum status status = kind->cancel_status(call->op);
    if (status != STATUS_OK)
        call_end(call, status);
}

/* ---- words ----------------------------------------------------------------------------------- */

struct relay_word {
    struct relay *relay;
    struct rpc_call rpc;
};

static void word_on_answer(struct rpc_call *rpc)
{
    struct relay_word *word = CONTAINER_OF(rpc, struct relay_word, rpc);

    mem_free(word->relay->env->mem, word);
}

void relay_tell(struct relay *relay, struct uuid node, uint16_t method, struct bytes payload)
{
    if (!relay_is_up(relay, node))
        return;
    struct relay_word *word = (struct relay_word *)mem_alloc(relay->env->mem, sizeof(*word));

    word->relay = relay;
    word->rpc = (struct rpc_call){ .method = method,
        .payload = payload,
        .deadline_ns = env_now_ns(relay->env) + RELAY_TELL_MS * 1000000u,
        .done = word_on_answer };
    stub_peers_call(relay->peers, node, &word->rpc);
}

struct owners {
    struct compute_node *node;
    struct uuid nodes[RELAY_NODES_MAX];
    unsigned count;
};

static void add_owner(const struct view_shard *row, void *context)
{
    struct owners *owners = (struct owners *)context;
    struct uuid owner = row->row.owner.node;

    if (uuid_is_zero(owner) || uuid_equal(owner, owners->node->uuid) ||
        owners->count == RELAY_NODES_MAX)
        return;
    for (unsigned i = 0; i < owners->count; i++) {
        if (uuid_equal(owners->nodes[i], owner))
            return;
    }
    if (relay_is_up(owners->node->relay, owner))
        owners->nodes[owners->count++] = owner;
}

void relay_tell_clients(struct relay *relay, const struct relay_clients *clients)
{
    struct owners owners = { .node = relay->node };
    struct mem *mem = relay->env->mem;

    cluster_view_shards(owners.node->view, add_owner, &owners);
    if (owners.count == 0)
        return;
    size_t size_bytes = relay_read_codec_clients_bytes(clients);
    uint8_t *buffer = (uint8_t *)mem_realloc(mem, NULL, size_bytes);
    struct writer out = writer_make(buffer, size_bytes);
    relay_read_codec_clients(&out, clients);
    ASSERT(!out.failed);
    for (unsigned i = 0; i < owners.count; i++)
        relay_tell(relay, owners.nodes[i], RELAY_CLIENTS, writer_slice(&out));
    mem_free(mem, buffer);
}

/* ---- what changes ---------------------------------------------------------------------------- */

/* A later owner is there: who was asked before may be paused. What it knows it says soon. */
void relay_on_shard(struct relay *relay, const struct view_shard *row)
{
    uint64_t now_ns = env_now_ns(relay->env);
    struct relay_call *call;

    if (uuid_is_zero(row->row.owner.node))
        return;
    const struct view_node *owner = cluster_view_node(relay->node->view, row->row.owner.node);
    if (owner != NULL) /* lost before we heard of it, and serving all the same */
        relay_connect(relay, owner);
    relay_interest_follow(relay, row);
    DL_FOREACH(relay->calls, call)
    {
        if (call->shard.value != row->row.id.value || call->stale_at_ns != 0 ||
            uuid_equal(call->node, row->row.owner.node))
            continue;
        call->stale_at_ns = now_ns + RELAY_STALE_MS * 1000000u;
        relay_look_later(relay);
    }
}

static void end_stale(struct relay *relay)
{
    uint64_t now_ns = env_now_ns(relay->env);
    struct relay_call *call, *next;

    DL_FOREACH_SAFE(relay->calls, call, next)
    {
        if (call->stale_at_ns == 0)
            continue;
        if (now_ns < call->stale_at_ns) {
            relay_look_later(relay);
            continue;
        }
        relay->node->metrics.relay_doubt_count++;
        call_end(call, STATUS_DISCONNECTED);
    }
}

static void relay_on_timer(struct env_timer *timer)
{
    struct relay *relay = CONTAINER_OF(timer, struct relay, timer);

    relay->is_timing = false;
    end_stale(relay);
    relay_interest_place_lost(relay);
}
