/* See mirror_link.h. */
#include "tools/mirror/mirror_link.h"

#include "base/assert.h"
#include "base/list.h"
#include "base/text.h"

#define AVOID_NS UINT64_C(2000000000) /* a node that did not answer is avoided for so long */

/* A compute node that serves. */
struct mirror_link_peer {
    struct uuid node;
    struct env_address address;
    struct rpc_client *client; /* NULL until the first call */
    struct mirror_call *open, *waiting;
    uint32_t open_count;
    uint64_t avoided_until_ns;
    bool is_listed; /* in the view that is being read */
    struct mirror_link_peer *next;
};

static struct env *env_of(const struct mirror_link *link)
{
    return link->meta->admin->env;
}

void mirror_link_init(
    struct mirror_link *link, struct admin_meta *meta, struct instance_id instance)
{
    *link = (struct mirror_link){ .meta = meta, .instance = instance };
}

/* ---- ending a call --------------------------------------------------------------------------- */

static void call_detach(struct mirror_call *call)
{
    struct mirror_link_peer *peer = call->peer;

    env_timer_stop(env_of(call->link), &call->timer);
    if (peer != NULL && call->is_sent) {
        ASSERT(peer->open_count > 0);
        DL_DELETE(peer->open, call);
        peer->open_count--;
    } else if (peer != NULL) {
        DL_DELETE(peer->waiting, call);
    }
    call->peer = NULL;
    call->is_sent = false;
}

static void call_on_timer(struct env_timer *timer)
{
    struct mirror_call *call = CONTAINER_OF(timer, struct mirror_call, timer);

    call_detach(call);
    call->done(call);
}

static void call_fail_soon(struct mirror_call *call, enum status status)
{
    call->status = status;
    env_timer_after_ms(env_of(call->link), &call->timer, 0, call_on_timer);
}

static void peer_send(struct mirror_link *link, struct mirror_link_peer *peer);

static void call_on_answer(struct rpc_call *rpc)
{
    struct mirror_call *call = CONTAINER_OF(rpc, struct mirror_call, rpc);
    struct mirror_link_peer *peer = call->peer;
    struct reader in = { rpc->answer };
    struct ask_answer answer;

    ASSERT(call->is_sent);
    call_detach(call);
    call->status = rpc->status;
    if (rpc->status == STATUS_UNAVAILABLE || status_class(rpc->status) == STATUS_CLASS_UNCERTAIN)
        peer->avoided_until_ns = env_now_ns(env_of(call->link)) + AVOID_NS;
    if (rpc->status == STATUS_OK && ask_answer_next(&in, &answer) != STATUS_OK) {
        call->status = STATUS_CORRUPT;
    } else if (rpc->status == STATUS_OK) {
        call->status = answer.status;
        call->answer = answer.bytes;
        call->is_answered = true;
    }
    peer_send(call->link, peer);
    call->done(call);
}

void mirror_link_cancel(struct mirror_call *call)
{
    struct mirror_link_peer *peer = call->peer;

    if (call->is_sent)
        rpc_client_cancel(peer->client, &call->rpc);
    call_detach(call);
    if (peer != NULL)
        peer_send(call->link, peer);
}

/* VERSION and NOT_FOUND from a node: its view is a moment behind ours. */
bool mirror_link_is_transient(const struct mirror_call *call)
{
    enum status_class kind = status_class(call->status);

    return kind == STATUS_CLASS_RETRY || kind == STATUS_CLASS_REROUTE ||
           kind == STATUS_CLASS_UNCERTAIN || call->status == STATUS_VERSION ||
           call->status == STATUS_NOT_FOUND || call->status == STATUS_CANCELLED;
}

/* ---- nodes ----------------------------------------------------------------------------------- */

bool mirror_link_address(const struct meta_node *node, struct env_address *out)
{
    return node->role == META_ROLE_COMPUTE &&
           (node->state == META_NODE_ACTIVE || node->state == META_NODE_DRAINING) &&
           text_parse_address(node->rpc, out->host, sizeof(out->host), &out->port) == STATUS_OK;
}

static void call_send(struct mirror_call *call)
{
    struct mem *mem = call->link->meta->admin->mem;
    struct ask_request request = { .instance = call->link->instance,
        .shard = call->shard,
        .verb = call->verb,
        .note = call->note,
        .bytes = call->bytes };

    if (request.note.subject.size_bytes == 0)
        request.note = (struct ask_note){ .subject = BYTES_LITERAL("mirror"), .is_sequel = true };
    size_t size_bytes = ask_request_bytes(&request);
    struct writer out = writer_make(mem_realloc(mem, NULL, size_bytes), size_bytes);

    ask_request_encode(&out, &request);
    call->rpc = (struct rpc_call){ .method = ASK_OPERATOR,
        .payload = writer_slice(&out),
        .deadline_ns = call->deadline_ns,
        .done = call_on_answer };
    rpc_client_call(call->peer->client, &call->rpc);
    mem_free(mem, out.base);
}

/* Sends waiting calls while the node has space for them. */
static void peer_send(struct mirror_link *link, struct mirror_link_peer *peer)
{
    while (peer->waiting != NULL && peer->open_count < MIRROR_LINK_OPEN_MAX) {
        struct mirror_call *call = peer->waiting;

        if (peer->client == NULL)
            peer->client = admin_meta_connect(link->meta, peer->node,
                (struct rpc_client_options){
                    .address = peer->address, .expected_role = TLS_ROLE_COMPUTE });
        call_detach(call);
        call->peer = peer;
        call->is_sent = true;
        DL_APPEND(peer->open, call);
        peer->open_count++;
        call_send(call);
    }
}

static void peer_on_closed(UNUSED void *context)
{
}

/* Calls to a node that has left would otherwise wait for their deadlines. */
static void peer_drop(struct mirror_link *link, struct mirror_link_peer *peer)
{
    while (peer->open != NULL || peer->waiting != NULL) {
        struct mirror_call *call = peer->open != NULL ? peer->open : peer->waiting;
        bool was_sent = call->is_sent;

        if (was_sent)
            rpc_client_cancel(peer->client, &call->rpc);
        call_detach(call);
        call_fail_soon(call, was_sent ? STATUS_DISCONNECTED : STATUS_UNAVAILABLE);
    }
    ASSERT(peer->open_count == 0);
    if (peer->client != NULL)
        rpc_client_close(peer->client, peer_on_closed, NULL);
    LL_DELETE(link->peers, peer);
    mem_free(link->meta->admin->mem, peer);
}

static struct mirror_link_peer *peer_find(const struct mirror_link *link, struct uuid node)
{
    struct mirror_link_peer *peer = link->peers;

    while (peer != NULL && !uuid_equal(peer->node, node))
        peer = peer->next;
    return peer;
}

static void node_note(struct mirror_link *link, const struct meta_node *node)
{
    struct mirror_link_peer *peer = peer_find(link, node->uuid);
    struct env_address address = { 0 };

    if (!mirror_link_address(node, &address))
        return;
    if (peer != NULL &&
        (peer->address.port != address.port || strcmp(peer->address.host, address.host) != 0)) {
        peer_drop(link, peer);
        peer = NULL;
    }
    if (peer == NULL) {
        peer = (struct mirror_link_peer *)mem_alloc(link->meta->admin->mem, sizeof(*peer));
        peer->node = node->uuid;
        peer->address = address;
        LL_APPEND(link->peers, peer);
    }
    peer->is_listed = true;
}

static void view_read(struct mirror_link *link)
{
    const struct admin_view *view = &link->meta->view;
    struct mirror_link_peer *peer, *after;

    if (!view->is_whole || view->index == link->view_index)
        return;
    link->view_index = view->index;
    for (peer = link->peers; peer != NULL; peer = peer->next)
        peer->is_listed = false;
    ADMIN_VIEW_EACH (row, view, META_TABLE_NODE)
        node_note(link, &row->node);
    for (peer = link->peers; peer != NULL; peer = after) {
        after = peer->next;
        if (!peer->is_listed)
            peer_drop(link, peer);
    }
    memset((void *)link->owners, 0, sizeof(link->owners));
    ADMIN_VIEW_EACH_OF (row, view, META_TABLE_SHARD, link->instance) {
        if (row->shard.number < SHARDS_PER_INSTANCE_MAX)
            link->owners[row->shard.number] = peer_find(link, row->shard.owner.node);
    }
}

/* Returns the owner, or else the next node in turn that is not avoided, or else any node. */
static struct mirror_link_peer *peer_choose(struct mirror_link *link, uint32_t shard)
{
    struct mirror_link_peer *owner = link->owners[shard], *chosen = NULL, *peer;
    uint64_t now_ns = env_now_ns(env_of(link));
    uint32_t count = 0;

    if (owner != NULL && owner->avoided_until_ns <= now_ns)
        return owner;
    for (peer = link->peers; peer != NULL; peer = peer->next)
        count += peer->avoided_until_ns <= now_ns;
    uint32_t left = count == 0 ? 0 : link->turn++ % count + 1;
    for (peer = link->peers; peer != NULL && left > 0; peer = peer->next) {
        left -= peer->avoided_until_ns <= now_ns;
        chosen = peer;
    }
    if (chosen != NULL)
        return chosen;
    return owner != NULL ? owner : link->peers;
}

void mirror_link_call(struct mirror_link *link, struct mirror_call *call)
{
    view_read(link);
    struct mirror_link_peer *peer = peer_choose(link, call->shard % SHARDS_PER_INSTANCE_MAX);

    call->link = link;
    call->peer = peer;
    call->is_sent = false;
    call->is_answered = false;
    call->answer = BYTES_NONE;
    if (peer == NULL) {
        call_fail_soon(call, STATUS_UNAVAILABLE);
        return;
    }
    if (call->is_urgent)
        DL_PREPEND(peer->waiting, call);
    else
        DL_APPEND(peer->waiting, call);
    call->status = STATUS_UNAVAILABLE; /* if the deadline comes before its turn */
    env_timer_start(env_of(link), &call->timer, call->deadline_ns, call_on_timer);
    peer_send(link, peer);
}
