/* Calls of this node to others, each in forwarder->calls while its rpc is out, and the interests of
 * parked polls, wherever their shards are.
 *
 * An interest is in forwarder->interests from add to ready or remove. LOST ones are placed again by
 * a timer, so that a shard that moves, or a node that goes, costs a moment and no poll. An owner
 * refuses more than it can keep: such an interest is ready after a while, and its poll asks for
 * messages instead. */
#include "compute/router/forward.h"

#include "base/assert.h"
#include "base/list.h"
#include "base/text.h"
#include "compute/router/forward_codec.h"
#include "net/rpc/rpc_peers.h"

#define FORWARD_STALE_MS     200
#define FORWARD_LOOK_MS      50
#define FORWARD_TELL_MS      UINT64_C(5000)
#define FORWARD_INFLIGHT_MAX 65536
#define FORWARD_ARENA_BYTES  (64u << 20)
#define FORWARD_NODES_MAX    1024u /* as many as a cluster has */
#define FORWARD_REFUSED_MS   5000  /* to twice as long */

enum interest_state { INTEREST_LOST, INTEREST_LOCAL, INTEREST_REMOTE, INTEREST_REFUSED };

struct forwarder {
    struct forward_options options;
    struct env *env;
    struct rpc_peers *peers;
    struct forward_call *calls;
    struct forward_interest *interests;
    struct env_timer timer; /* stale calls, lost interests */
    bool is_timing, is_stopping;
    void (*done)(void *context);
    void *context;
};

static void forward_on_timer(struct env_timer *timer);

/* The timer comes soon, once for all that asked. */
static void forward_look_later(struct forwarder *forwarder)
{
    if (forwarder->is_timing || forwarder->is_stopping)
        return;
    forwarder->is_timing = true;
    env_timer_after_ms(forwarder->env, &forwarder->timer, FORWARD_LOOK_MS, forward_on_timer);
}

/* Compute nodes come and go, each with a uuid of its own. One that metadata called lost is worth an
 * attempt only while it may still serve a shard: see can_ask() in router.c. If it comes back, it
 * registers again, and its row says so. One that was removed never comes back. */
static bool forward_has_left(const struct forwarder *forwarder, struct uuid uuid)
{
    const struct view_node *row = cluster_view_node(forwarder->options.view, uuid);

    if (row != NULL && row->state != META_NODE_LOST)
        return row->state == META_NODE_REMOVED;
    return !cluster_view_owns_shards(forwarder->options.view, uuid);
}

/* Each attempt that fails is told, too. */
static void forward_on_state(struct uuid node, bool is_up, void *context)
{
    struct forwarder *forwarder = (struct forwarder *)context;

    if (!is_up && forward_has_left(forwarder, node))
        rpc_peers_forget(forwarder->peers, node);
    forwarder->options.on_peer(forwarder->options.context);
}

struct forwarder *forward_create(const struct forward_options *options)
{
    struct forwarder *forwarder =
        (struct forwarder *)mem_alloc(options->env->mem, sizeof(*forwarder));
    const struct rpc_peers_options peers = { .env = options->env,
        .tls = options->tls,
        .role = TLS_ROLE_COMPUTE,
        .inflight_limit = FORWARD_INFLIGHT_MAX,
        .cluster = options->self->cluster,
        .on_state = forward_on_state,
        .context = forwarder };

    forwarder->options = *options;
    forwarder->env = options->env;
    forwarder->peers = rpc_peers_create(&peers);
    return forwarder;
}

static void forward_on_closed(void *context)
{
    struct forwarder *forwarder = (struct forwarder *)context;

    forwarder->peers = NULL;
    forwarder->done(forwarder->context);
}

void forward_stop(struct forwarder *forwarder, void (*done)(void *context), void *context)
{
    ASSERT(!forwarder->is_stopping);
    forwarder->is_stopping = true;
    forwarder->done = done;
    forwarder->context = context;
    env_timer_stop(forwarder->env, &forwarder->timer);
    rpc_peers_close(forwarder->peers, forward_on_closed, forwarder);
}

void forward_destroy(struct forwarder *forwarder)
{
    ASSERT(forwarder->peers == NULL);
    ASSERT(forwarder->calls == NULL);
    ASSERT(forwarder->interests == NULL);
    mem_free(forwarder->env->mem, forwarder);
}

/* ---- where ----------------------------------------------------------------------------------- */

static void forward_connect(struct forwarder *forwarder, const struct view_node *row)
{
    struct env_address address;

    if (forwarder->is_stopping || row->role != META_ROLE_COMPUTE ||
        uuid_equal(row->uuid, forwarder->options.self->uuid) ||
        text_parse_address(bytes_from_text(row->rpc), address.host, sizeof(address.host),
            &address.port) != STATUS_OK)
        return;
    rpc_peers_node(forwarder->peers, row->uuid, &address);
}

/* The rows of nodes that left stay. */
void forward_on_node(struct forwarder *forwarder, const struct view_node *row)
{
    if (row->state != META_NODE_LOST && row->state != META_NODE_REMOVED)
        forward_connect(forwarder, row);
}

bool forward_is_up(const struct forwarder *forwarder, struct uuid node)
{
    return !forwarder->is_stopping && rpc_peers_is_up(forwarder->peers, node);
}

bool forward_is_down(const struct forwarder *forwarder, struct uuid node)
{
    return forwarder->is_stopping || rpc_peers_is_down(forwarder->peers, node);
}

/* ---- calls ----------------------------------------------------------------------------------- */

static void call_forget(struct forward_call *call)
{
    DL_DELETE(call->forwarder->calls, call);
    call->forwarder = NULL;
}

static void call_on_answer(struct rpc_call *rpc)
{
    struct forward_call *call = CONTAINER_OF(rpc, struct forward_call, rpc);
    struct forwarder *forwarder = call->forwarder;
    enum status status = rpc->status;
    struct arena arena;

    arena_init(&arena, forwarder->env->mem, FORWARD_ARENA_BYTES);
    call->op->status = status;
    if (forward_codec_answer_decode(rpc->answer, &arena, call->op) != STATUS_OK) {
        LOG_EVENT(forwarder->env, LOG_ERROR, "relay_answer.invalid", "method=%u bytes=%zu",
            rpc->method, rpc->answer.size_bytes);
        status = STATUS_DISCONNECTED; /* whatever it was, the outcome is not known */
    }
    if (status == STATUS_UNAVAILABLE && !forward_is_up(forwarder, call->node))
        status = STATUS_NOT_OWNER; /* it never left this node */
    if (status_class(status) == STATUS_CLASS_UNCERTAIN)
        forwarder->options.metrics->forward_uncertain_count++;
    call->op->status = status;
    call_forget(call);
    call->op->done(call->op);
    arena_deinit(&arena);
}

static void call_on_ending(struct env_timer *timer)
{
    struct forward_call *call = CONTAINER_OF(timer, struct forward_call, ending);

    call->op->done(call->op);
}

/* Ends without an answer. */
static void call_end(struct forward_call *call, enum status status)
{
    struct env *env = call->forwarder->env;

    rpc_peers_cancel(call->forwarder->peers, &call->rpc);
    call->op->status = status;
    call_forget(call);
    env_timer_after_ms(env, &call->ending, 0, call_on_ending);
}

void forward_submit(struct forwarder *forwarder, struct forward_call *call, struct uuid node,
    struct shard_id shard, struct shard_op *op, uint64_t deadline_ns)
{
    enum forward_method method = forward_codec_method(op);
    struct forward_buffer buffer;

    ASSERT(!forwarder->is_stopping);
    forward_buffer_init(&buffer, forwarder->env->mem, forward_codec_request_bytes(op));
    forward_codec_request_encode(&buffer.out, shard, op);
    *call = (struct forward_call){ .op = op,
        .forwarder = forwarder,
        .node = node,
        .shard = shard,
        .rpc = { .method = (uint16_t)method,
            .payload = writer_slice(&buffer.out),
            .deadline_ns = deadline_ns,
            .done = call_on_answer } };
    DL_APPEND(forwarder->calls, call);
    forwarder->options.metrics->forward_count++;
    rpc_peers_call(forwarder->peers, node, &call->rpc);
    forward_buffer_deinit(&buffer, forwarder->env->mem);
}

/* All else goes its way: also a pull that does not wait, whose answer may be a message. */
void forward_cancel(struct forward_call *call)
{
    if (call->forwarder == NULL)
        return;
    if (call->op->kind == SHARD_OP_RECEIVE)
        call_end(call, STATUS_CANCELLED);
    else if (call->op->kind == SHARD_OP_ASK)
        call_end(call, STATUS_DISCONNECTED);
    else if (call->op->kind == SHARD_OP_PULL && ((const struct shard_pull *)call->op)->is_waiting)
        call_end(call, STATUS_NOT_FOUND);
}

/* ---- words ----------------------------------------------------------------------------------- */

struct forward_word {
    struct forwarder *forwarder;
    struct rpc_call rpc;
};

static void word_on_answer(struct rpc_call *rpc)
{
    struct forward_word *word = CONTAINER_OF(rpc, struct forward_word, rpc);

    mem_free(word->forwarder->env->mem, word);
}

void forward_tell(
    struct forwarder *forwarder, struct uuid node, uint16_t method, struct bytes payload)
{
    if (!forward_is_up(forwarder, node))
        return;
    struct forward_word *word =
        (struct forward_word *)mem_alloc(forwarder->env->mem, sizeof(*word));

    word->forwarder = forwarder;
    word->rpc = (struct rpc_call){ .method = method,
        .payload = payload,
        .deadline_ns = env_now_ns(forwarder->env) + FORWARD_TELL_MS * 1000000u,
        .done = word_on_answer };
    rpc_peers_call(forwarder->peers, node, &word->rpc);
}

void forward_call_node(struct forwarder *forwarder, struct uuid node, struct rpc_call *call)
{
    ASSERT(!forwarder->is_stopping);
    rpc_peers_call(forwarder->peers, node, call);
}

struct owners {
    const struct forwarder *forwarder;
    struct uuid nodes[FORWARD_NODES_MAX];
    unsigned count;
};

static void add_owner(const struct view_node *owner, void *context)
{
    struct owners *owners = (struct owners *)context;

    if (owners->count < FORWARD_NODES_MAX &&
        !uuid_equal(owner->uuid, owners->forwarder->options.self->uuid) &&
        forward_is_up(owners->forwarder, owner->uuid))
        owners->nodes[owners->count++] = owner->uuid;
}

void forward_tell_clients(struct forwarder *forwarder, const struct forward_clients *clients)
{
    struct owners owners = { .forwarder = forwarder };
    struct forward_buffer buffer;

    cluster_view_each_owner(forwarder->options.view, add_owner, &owners);
    if (owners.count == 0)
        return;
    forward_buffer_init(&buffer, forwarder->env->mem, forward_codec_clients_bytes(clients));
    forward_codec_clients_encode(&buffer.out, clients);
    for (unsigned i = 0; i < owners.count; i++)
        forward_tell(forwarder, owners.nodes[i], FORWARD_CLIENTS, writer_slice(&buffer.out));
    forward_buffer_deinit(&buffer, forwarder->env->mem);
}

/* ---- interests ------------------------------------------------------------------------------- */

static void interest_lose(struct forward_interest *interest)
{
    interest->state = INTEREST_LOST;
    forward_look_later(interest->forwarder);
}

static void interest_fire(struct forward_interest *interest)
{
    DL_DELETE(interest->forwarder->interests, interest);
    interest->forwarder = NULL;
    interest->ready(interest);
}

static void interest_on_ready(struct shard_interest *at)
{
    interest_fire(CONTAINER_OF(at, struct forward_interest, at));
}

static void interest_on_refused(struct env_timer *timer)
{
    struct forward_interest *interest = CONTAINER_OF(timer, struct forward_interest, timer);

    interest->is_refused = true;
    interest_fire(interest);
}

static void interest_on_answer(struct rpc_call *rpc)
{
    struct forward_interest *interest = CONTAINER_OF(rpc, struct forward_interest, rpc);

    if (rpc->status == STATUS_OK) {
        interest_fire(interest);
    } else if (rpc->status == STATUS_OVERLOAD) {
        interest->state = INTEREST_REFUSED;
        /* After a shard has moved they are refused together, and are not to come back so. */
        env_timer_after_ms(interest->forwarder->env, &interest->timer,
            FORWARD_REFUSED_MS + env_random(interest->forwarder->env) % FORWARD_REFUSED_MS,
            interest_on_refused);
    } else {
        interest_lose(interest);
    }
}

static void interest_ask(struct forward_interest *interest)
{
    struct forwarder *forwarder = interest->forwarder;
    struct forward_buffer buffer;

    forward_buffer_init(&buffer, forwarder->env->mem, forward_codec_interest_bytes(&interest->at));
    forward_codec_interest_encode(&buffer.out, interest->shard, &interest->at);
    interest->rpc = (struct rpc_call){
        .method = FORWARD_INTEREST, .payload = writer_slice(&buffer.out), .done = interest_on_answer
    };
    rpc_peers_call(forwarder->peers, interest->node, &interest->rpc);
    forward_buffer_deinit(&buffer, forwarder->env->mem);
}

static void interest_place(struct forward_interest *interest)
{
    const struct forward_options *options = &interest->forwarder->options;
    struct router_target target = options->find(interest->shard, options->context);

    switch (target.place) {
    case ROUTER_NOWHERE:
        interest_lose(interest);
        return;
    case ROUTER_HERE:
        interest->state = INTEREST_LOCAL;
        interest->at.ready = interest_on_ready;
        shard_interest_add(target.shard, &interest->at);
        return;
    case ROUTER_THERE:
        interest->state = INTEREST_REMOTE;
        interest->node = target.node;
        interest_ask(interest);
        return;
    }
}

void forward_interest_add(struct forwarder *forwarder, struct forward_interest *interest)
{
    ASSERT(interest->forwarder == NULL);
    interest->forwarder = forwarder;
    interest->is_refused = false;
    DL_APPEND(forwarder->interests, interest);
    interest_place(interest);
}

/* Not at its shard any more, wherever that is. */
static void interest_take_back(struct forward_interest *interest)
{
    if (interest->state == INTEREST_LOCAL)
        shard_interest_remove(&interest->at);
    else if (interest->state == INTEREST_REMOTE)
        rpc_peers_cancel(interest->forwarder->peers, &interest->rpc);
    else if (interest->state == INTEREST_REFUSED)
        env_timer_stop(interest->forwarder->env, &interest->timer);
    interest->state = INTEREST_LOST;
}

void forward_interest_remove(struct forward_interest *interest)
{
    if (interest->forwarder == NULL)
        return;
    interest_take_back(interest);
    DL_DELETE(interest->forwarder->interests, interest);
    interest->forwarder = NULL;
}

void forward_interest_shard_gone(struct forwarder *forwarder, const struct shard *shard)
{
    struct forward_interest *interest;

    DL_FOREACH(forwarder->interests, interest)
    {
        if (interest->state != INTEREST_LOCAL || interest->at.shard != shard)
            continue;
        interest_take_back(interest);
        forward_look_later(forwarder);
    }
}

/* Another node owns the shard than the one they wait at. */
static void forward_interest_follow(struct forwarder *forwarder, const struct view_shard *row)
{
    struct forward_interest *interest;

    DL_FOREACH(forwarder->interests, interest)
    {
        if (interest->state != INTEREST_REMOTE || interest->shard.value != row->row.id.value ||
            uuid_equal(interest->node, row->row.owner.node))
            continue;
        interest_take_back(interest);
        forward_look_later(forwarder);
    }
}

static void forward_interest_place_lost(struct forwarder *forwarder)
{
    struct forward_interest *interest, *next;

    DL_FOREACH_SAFE(forwarder->interests, interest, next)
    {
        if (interest->state == INTEREST_LOST)
            interest_place(interest); /* nothing fires inside */
    }
}

/* ---- what changes ---------------------------------------------------------------------------- */

/* A later owner is there: who was asked before may be paused. What it knows it says soon. */
void forward_on_shard(struct forwarder *forwarder, const struct view_shard *row)
{
    uint64_t now_ns = env_now_ns(forwarder->env);
    struct forward_call *call;

    if (uuid_is_zero(row->row.owner.node))
        return;
    const struct view_node *owner = cluster_view_node(forwarder->options.view, row->row.owner.node);
    if (owner != NULL) /* lost before we heard of it, and serving all the same */
        forward_connect(forwarder, owner);
    forward_interest_follow(forwarder, row);
    DL_FOREACH(forwarder->calls, call)
    {
        if (call->shard.value != row->row.id.value || call->stale_at_ns != 0 ||
            uuid_equal(call->node, row->row.owner.node))
            continue;
        call->stale_at_ns = now_ns + FORWARD_STALE_MS * 1000000u;
        forward_look_later(forwarder);
    }
}

static void end_stale(struct forwarder *forwarder)
{
    uint64_t now_ns = env_now_ns(forwarder->env);
    struct forward_call *call, *next;

    DL_FOREACH_SAFE(forwarder->calls, call, next)
    {
        if (call->stale_at_ns == 0)
            continue;
        if (now_ns < call->stale_at_ns) {
            forward_look_later(forwarder);
            continue;
        }
        forwarder->options.metrics->forward_uncertain_count++;
        call_end(call, STATUS_DISCONNECTED);
    }
}

static void forward_on_timer(struct env_timer *timer)
{
    struct forwarder *forwarder = CONTAINER_OF(timer, struct forwarder, timer);

    forwarder->is_timing = false;
    end_stale(forwarder);
    forward_interest_place_lost(forwarder);
}
