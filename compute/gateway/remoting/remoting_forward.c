/* See remoting_forward.h. A trip is one request to a client:
 *
 *   STARTING -> SEARCHING (a survey of the other nodes) -> CALLING (here, or at another node)
 *
 * Trips and surveys are tasks of the gateway, and their deadlines end them. */
#include "compute/gateway/remoting/remoting_forward.h"

#include <stdlib.h>

#include "base/checksum.h"
#include "base/sm.h"
#include "compute/gateway/remoting/admin/remoting_broadcast.h"
#include "compute/gateway/remoting/remoting_client.h"
#include "compute/router/forward.h"
#include "net/rpc/rpc_server.h"

#define MS              UINT64_C(1000000)
#define CALL_MS_MAX     10000u
#define SURVEY_MS       2000u
#define TRIP_BYTES      1024u        /* what a trip is counted as, besides its request */
#define HELD_BYTES_MAX  (256u << 20) /* of all trips at this node */
#define SHARE_BYTES_MAX (32u << 20)  /* of the trips of one instance */
#define LIST_BYTES_MAX  (4u << 20)   /* of a list of producers */
#define REPLY_CODE      326

struct remoting_forward {
    struct remoting *remoting; /* borrowed */
    struct sharing held_bytes;
};

/* One question to all other compute nodes. */
struct survey {
    struct remoting *remoting;
    /* `call` is NULL after the last answer. */
    void (*hear)(struct survey *survey, struct uuid node, const struct rpc_call *call);
    uint32_t open_count;
    bool has_gap; /* a node has not answered */
    struct env_req begun;
    struct bytes question; /* borrowed while the survey starts, like the next */
    uint64_t until_ns;
};

struct survey_call {
    struct survey *survey;
    struct uuid node;
    struct rpc_call rpc;
};

enum trip_state { STARTING, SEARCHING, CALLING };

static const struct sm_state trip_states[] = {
    [STARTING] = { "starting", SM_TO(SEARCHING) | SM_TO(CALLING) },
    [SEARCHING] = { "searching", SM_TO(CALLING) },
    [CALLING] = { "calling", 0 },
};

struct trip {
    struct remoting_forward *forward;
    struct sm sm;
    struct remoting_forward_head head; /* its name points into `bytes` */
    struct remoting_out request;       /* so does this */
    uint64_t until_ns;
    remoting_forward_done done; /* NULL: it has run */
    void *context;
    size_t held_bytes; /* 0: the trip was refused */
    bool is_local;     /* another node has sent it here */
    bool is_surveying;
    bool has_guess; /* `guess` knows the client from a request message only */
    struct uuid guess;
    struct env_req req;
    struct survey survey;
    struct remoting_peer_call at_peer;
    struct rpc_call at_node;
    size_t size_bytes;
    uint8_t bytes[]; /* the payload of a CALL */
};

struct listing {
    struct remoting_op *op;
    remoting_forward_listed next;
    struct survey survey;
    uint8_t *bytes; /* owned: the producers of all nodes, encoded */
    size_t size_bytes;
    bool is_too_large;
};

/* ---- the clients of this node ---------------------------------------------------------------- */

static uint64_t requester_hash(struct bytes client_id)
{
    return checksum_xxh3(client_id) | 1u;
}

void remoting_forward_note_requester(
    struct remoting_peer *peer, const struct record_message *message)
{
    for (uint32_t i = 0; i < message->property_count; i++) {
        if (!bytes_equal(message->properties[i].key, BYTES_LITERAL("REPLY_TO_CLIENT")))
            continue;
        peer->requester = requester_hash(message->properties[i].value);
        remoting_peer_keep(peer);
    }
}

static enum remoting_presence find_here(
    struct remoting *remoting, const struct remoting_forward_head *head, struct remoting_peer **out)
{
    uint64_t hash = requester_hash(head->name);

    *out = remoting_client_find(remoting, head->instance, head->name);
    if (*out != NULL)
        return REMOTING_BY_HEARTBEAT;
    for (struct remoting_peer *peer = remoting->peers; peer != NULL; peer = peer->next) {
        if (peer->requester == hash && peer->client == NULL && !peer->is_closing &&
            peer->grant.instance.value == head->instance.value) {
            *out = peer;
            return REMOTING_BY_REQUEST;
        }
    }
    return REMOTING_ABSENT;
}

/* Writes the producers of one connection, unless `out` is NULL. Returns a bound for their size. */
static size_t producers_of(const struct remoting_peer *peer, struct bytes group, struct writer *out)
{
    struct remoting_producer producer = { .client_id = remoting_client_id(peer),
        .address = bytes_from_text(peer->address),
        .language = peer->language,
        .version = peer->version,
        .idle_ms = (env_now_ns(peer->remoting->env) - peer->active_ns) / MS };
    size_t size_bytes = 0;

    for (uint32_t i = 0;; i++) {
        producer.group = remoting_client_producer_group(peer, i);
        if (producer.group.size_bytes == 0)
            return size_bytes;
        if (group.size_bytes > 0 && !bytes_equal(group, producer.group))
            continue;
        size_bytes += remoting_forward_producer_bytes(&producer);
        if (out != NULL)
            remoting_forward_producer_encode(out, &producer);
    }
}

static size_t producers_put(
    struct remoting *remoting, const struct remoting_forward_head *head, struct writer *out)
{
    size_t size_bytes = 0;

    for (const struct remoting_peer *peer = remoting->peers; peer != NULL; peer = peer->next) {
        if (peer->client != NULL && !peer->is_closing &&
            peer->grant.instance.value == head->instance.value)
            size_bytes += producers_of(peer, head->name, out);
    }
    return size_bytes;
}

/* The caller frees the writer's memory, also after a failure. */
static enum status producers_here(
    struct remoting *remoting, const struct remoting_forward_head *head, struct writer *out)
{
    size_t size_bytes = producers_put(remoting, head, NULL);
    bool fits = size_bytes <= LIST_BYTES_MAX;

    size_bytes = fits ? size_bytes : 0;
    *out = writer_make(mem_alloc(remoting->env->mem, size_bytes + 1), size_bytes);
    if (!fits)
        return STATUS_TOO_LARGE;
    (void)producers_put(remoting, head, out);
    return writer_done(out);
}

/* ---- surveys --------------------------------------------------------------------------------- */

static void survey_step(struct survey *survey)
{
    struct remoting *remoting = survey->remoting;

    if (--survey->open_count > 0)
        return;
    survey->hear(survey, (struct uuid){ 0 }, NULL);
    remoting_task_end(remoting);
}

static void survey_on_answer(struct rpc_call *rpc)
{
    struct survey_call *call = CONTAINER_OF(rpc, struct survey_call, rpc);
    struct survey *survey = call->survey;

    survey->has_gap |= rpc->status != STATUS_OK;
    survey->hear(survey, call->node, rpc);
    mem_free(survey->remoting->env->mem, call);
    survey_step(survey);
}

/* A node that cannot be reached is left out, because it has usually ended, and lost its clients. */
static void survey_ask(const struct view_node *node, void *context)
{
    struct survey *survey = (struct survey *)context;
    struct broker *broker = survey->remoting->broker;

    if (uuid_equal(node->uuid, broker->self->uuid) ||
        forward_is_down(broker->forwarder, node->uuid))
        return;
    struct survey_call *call = (struct survey_call *)mem_alloc(broker->env->mem, sizeof(*call));
    call->survey = survey;
    call->node = node->uuid;
    call->rpc = (struct rpc_call){ .method = REMOTING_FORWARD,
        .payload = survey->question,
        .deadline_ns = survey->until_ns,
        .done = survey_on_answer };
    survey->open_count++;
    forward_call_node(broker->forwarder, node->uuid, &call->rpc);
}

static void survey_on_begun(struct env_req *req)
{
    survey_step(CONTAINER_OF(req, struct survey, begun));
}

/* Precondition: `hear` is set. It never runs inside this call. */
static void survey_start(struct remoting *remoting, struct survey *survey,
    const struct remoting_forward_head *head, uint64_t until_ns)
{
    uint8_t question[REMOTING_FORWARD_NAME_BYTES + 16];
    struct writer out = writer_make(question, sizeof(question));

    remoting_forward_head_encode(&out, head);
    ASSERT(!out.failed);
    survey->remoting = remoting;
    survey->question = writer_slice(&out);
    survey->until_ns = u64_min(until_ns, env_now_ns(remoting->env) + SURVEY_MS * MS);
    survey->open_count = 1;
    remoting_task_begin(remoting);
    cluster_view_each_compute(remoting->broker->view, survey_ask, survey);
    survey->question = BYTES_NONE;
    env_defer(remoting->env, &survey->begun, survey_on_begun);
}

/* ---- a trip ---------------------------------------------------------------------------------- */

/* A survey can outlast the call to the client, because the first good answer starts that. */
static void trip_settle(struct trip *trip)
{
    struct remoting_forward *forward = trip->forward;

    if (trip->done != NULL || trip->is_surveying)
        return;
    sharing_remove(&forward->held_bytes, trip->head.instance, trip->held_bytes);
    mem_free(forward->remoting->env->mem, trip);
    remoting_task_end(forward->remoting);
}

static void trip_end(struct trip *trip, enum status status, const struct remoting_out *response)
{
    trip->done(trip->context, status, status == STATUS_OK ? response : NULL);
    trip->done = NULL;
    trip_settle(trip);
}

static void trip_on_peer(struct remoting_peer_call *call, const struct remoting_frame *frame)
{
    struct trip *trip = CONTAINER_OF(call, struct trip, at_peer);
    struct remoting_out response;

    if (frame == NULL) {
        trip_end(trip, STATUS_TIMEOUT, NULL);
        return;
    }
    remoting_out_init(&response, frame->code);
    response.remark = frame->remark;
    response.body = frame->body;
    trip_end(trip, STATUS_OK, &response);
}

static void trip_call_peer(struct trip *trip, struct remoting_peer *peer)
{
    sm_move(&trip->sm, CALLING);
    if (remoting_peer_is_congested(peer)) {
        trip_end(trip, STATUS_OVERLOAD, NULL);
        return;
    }
    if (trip->request.code == REMOTING_RESET_CLIENT_CODE) { /* no client responds to it */
        struct remoting_out told;

        remoting_out_init(&told, REMOTING_SUCCESS);
        trip_end(
            trip, remoting_peer_tell(peer, &trip->request) ? STATUS_OK : STATUS_TIMEOUT, &told);
        return;
    }
    trip->at_peer.until_ns = trip->until_ns;
    trip->at_peer.done = trip_on_peer;
    remoting_peer_call(peer, &trip->request, &trip->at_peer);
}

static void trip_on_node(struct rpc_call *rpc)
{
    struct trip *trip = CONTAINER_OF(rpc, struct trip, at_node);
    struct remoting_out response;
    enum status status = rpc->status;

    if (status == STATUS_OK)
        status = remoting_forward_frame_decode(rpc->answer, &response);
    trip_end(trip, status, &response);
}

static void trip_call_node(struct trip *trip, struct uuid node)
{
    sm_move(&trip->sm, CALLING);
    trip->at_node = (struct rpc_call){ .method = REMOTING_FORWARD,
        .payload = bytes_make(trip->bytes, trip->size_bytes),
        .deadline_ns = trip->until_ns,
        .done = trip_on_node };
    forward_call_node(trip->forward->remoting->broker->forwarder, node, &trip->at_node);
}

/* A request message is weak evidence, because an application can pass on one that it has received.
 * So it counts only for a reply, and only if no node has a heartbeat of that client. */
static void trip_last_resort(struct trip *trip)
{
    bool is_reply = trip->request.code == REPLY_CODE;
    struct remoting_peer *peer;
    enum remoting_presence presence = find_here(trip->forward->remoting, &trip->head, &peer);

    if (presence == REMOTING_BY_HEARTBEAT || (presence == REMOTING_BY_REQUEST && is_reply))
        trip_call_peer(trip, peer);
    else if (trip->has_guess && is_reply)
        trip_call_node(trip, trip->guess);
    else
        trip_end(trip, trip->survey.has_gap ? STATUS_UNAVAILABLE : STATUS_NOT_FOUND, NULL);
}

static void trip_hear(struct survey *survey, struct uuid node, const struct rpc_call *call)
{
    struct trip *trip = CONTAINER_OF(survey, struct trip, survey);

    if (call == NULL) {
        trip->is_surveying = false;
        if (trip->sm.now == SEARCHING)
            trip_last_resort(trip);
        else
            trip_settle(trip);
        return;
    }
    if (trip->sm.now != SEARCHING || call->status != STATUS_OK || call->answer.size_bytes != 1)
        return;
    if (call->answer.base[0] == REMOTING_BY_HEARTBEAT) {
        trip_call_node(trip, node);
    } else if (call->answer.base[0] == REMOTING_BY_REQUEST) {
        trip->has_guess = true;
        trip->guess = node;
    }
}

static void trip_on_start(struct env_req *req)
{
    struct trip *trip = CONTAINER_OF(req, struct trip, req);
    struct remoting *remoting = trip->forward->remoting;
    struct reader in = { bytes_make(trip->bytes, trip->size_bytes) };
    struct remoting_forward_head head;

    if (trip->held_bytes == 0) {
        trip_end(trip, STATUS_OVERLOAD, NULL);
        return;
    }
    /* Our own request fails here if its client id is longer than any client's. */
    if (remoting_forward_head_decode(&in, &head) != STATUS_OK ||
        remoting_forward_frame_decode(in.rest, &trip->request) != STATUS_OK) {
        trip_end(trip, STATUS_NOT_FOUND, NULL);
        return;
    }
    trip->head.name = head.name;
    if (trip->is_local || remoting_client_find(remoting, head.instance, head.name) != NULL) {
        trip_last_resort(trip);
        return;
    }
    sm_move(&trip->sm, SEARCHING);
    head.kind = REMOTING_FORWARD_FIND;
    trip->is_surveying = true;
    trip->survey.hear = trip_hear;
    survey_start(remoting, &trip->survey, &head, trip->until_ns);
}

/* The trip starts in the next turn. The caller writes its payload, if `held_bytes` is not 0. */
static struct trip *trip_begin(struct remoting_forward *forward, struct instance_id instance,
    size_t size_bytes, uint64_t until_ns)
{
    struct env *env = forward->remoting->env;
    size_t held_bytes = size_bytes + TRIP_BYTES;
    const struct fair_use use = sharing_use(&forward->held_bytes, instance, HELD_BYTES_MAX);

    if (!fair_share_admits(use, held_bytes) || use.own + held_bytes > SHARE_BYTES_MAX)
        size_bytes = held_bytes = 0;
    struct trip *trip = (struct trip *)mem_alloc(env->mem, sizeof(*trip) + size_bytes);
    trip->forward = forward;
    trip->head.instance = instance;
    trip->until_ns = u64_min(until_ns, env_now_ns(env) + CALL_MS_MAX * MS);
    trip->held_bytes = held_bytes;
    trip->size_bytes = size_bytes;
    sharing_add(&forward->held_bytes, instance, held_bytes);
    sm_init(&trip->sm, trip_states, ARRAY_COUNT(trip_states), STARTING);
    remoting_task_begin(forward->remoting);
    env_defer(env, &trip->req, trip_on_start);
    return trip;
}

void remoting_forward_call(struct remoting_op *op, struct bytes client_id,
    const struct remoting_out *request, remoting_forward_done done, void *context)
{
    const struct remoting_forward_head head = { REMOTING_FORWARD_CALL, op->base.grant.instance,
        client_id };
    struct trip *trip = trip_begin(op->remoting->forward, head.instance,
        remoting_forward_head_bytes(&head) + remoting_forward_frame_bytes(request),
        op->base.until_ns);
    struct writer out = writer_make(trip->bytes, trip->size_bytes);

    trip->done = done;
    trip->context = context;
    if (trip->held_bytes == 0)
        return;
    remoting_forward_head_encode(&out, &head);
    remoting_forward_frame_encode(&out, request);
    ASSERT(!out.failed);
    trip->size_bytes = out.used_bytes;
}

const char *remoting_forward_explain(enum status status)
{
    if (status == STATUS_NOT_FOUND)
        return "is not connected";
    if (status == STATUS_UNAVAILABLE)
        return "was not found, but a compute node did not answer: try again";
    if (status == STATUS_OVERLOAD)
        return "was not called, because too much is already waiting for clients: try again";
    return "did not answer in time, or lost its connection; it may have got the request";
}

/* ---- the list of producers ------------------------------------------------------------------- */

static void listing_add(struct listing *listing, enum status status, struct bytes producers)
{
    listing->is_too_large |=
        status == STATUS_TOO_LARGE || listing->size_bytes + producers.size_bytes > LIST_BYTES_MAX;
    if (status != STATUS_OK || listing->is_too_large || producers.size_bytes == 0)
        return;
    listing->bytes = (uint8_t *)mem_realloc(listing->op->remoting->env->mem, listing->bytes,
        listing->size_bytes + producers.size_bytes);
    memcpy(listing->bytes + listing->size_bytes, producers.base, producers.size_bytes);
    listing->size_bytes += producers.size_bytes;
}

static int name_compare(struct bytes a, struct bytes b)
{
    size_t common = u64_min(a.size_bytes, b.size_bytes);
    int order = common == 0 ? 0 : memcmp(a.base, b.base, common);

    return order != 0 ? order : (a.size_bytes > b.size_bytes) - (a.size_bytes < b.size_bytes);
}

static int producer_compare(const void *left, const void *right)
{
    const struct remoting_producer *a = (const struct remoting_producer *)left;
    const struct remoting_producer *b = (const struct remoting_producer *)right;
    int order = name_compare(a->client_id, b->client_id);

    if (order == 0)
        order = name_compare(a->group, b->group);
    return order != 0 ? order : (a->idle_ms > b->idle_ms) - (a->idle_ms < b->idle_ms);
}

/* Of a client's connections, the list keeps the one that it has used last. */
static void listing_answer(const struct listing *listing)
{
    struct mem *mem = listing->op->remoting->env->mem;
    struct reader in = { bytes_make(listing->bytes, listing->size_bytes) };
    struct remoting_producer producer;
    uint32_t count = 0, kept_count = 0;

    for (struct reader at = in; remoting_forward_producer_decode(&at, &producer) == STATUS_OK;)
        count++;
    struct remoting_producer *list =
        (struct remoting_producer *)mem_alloc(mem, (count + 1) * sizeof(*list));
    for (uint32_t i = 0; remoting_forward_producer_decode(&in, &producer) == STATUS_OK; i++)
        list[i] = producer;
    qsort(list, count, sizeof(*list), producer_compare);
    for (uint32_t i = 0; i < count; i++) {
        if (kept_count == 0 || !bytes_equal(list[i].client_id, list[kept_count - 1].client_id) ||
            !bytes_equal(list[i].group, list[kept_count - 1].group))
            list[kept_count++] = list[i];
    }
    listing->next(listing->op, list, kept_count);
    mem_free(mem, list);
}

static void listing_finish(const struct listing *listing)
{
    if (listing->is_too_large)
        (void)remoting_op_refuse(listing->op, REMOTING_SYSTEM_ERROR,
            "the list of producers is longer than %u MiB: ask for one producer group",
            LIST_BYTES_MAX >> 20);
    else if (listing->survey.has_gap)
        (void)remoting_op_refuse(listing->op, REMOTING_SYSTEM_ERROR,
            "a compute node did not answer, so the list of producers is incomplete: try again");
    else
        listing_answer(listing);
}

static void listing_hear(
    struct survey *survey, UNUSED struct uuid node, const struct rpc_call *call)
{
    struct listing *listing = CONTAINER_OF(survey, struct listing, survey);
    struct mem *mem = survey->remoting->env->mem;

    if (call != NULL) {
        listing_add(listing, call->status, call->answer);
        return;
    }
    if (request_resume(&listing->op->base))
        listing_finish(listing);
    mem_free(mem, listing->bytes);
    mem_free(mem, listing);
}

void remoting_forward_producers(
    struct remoting_op *op, struct bytes group, remoting_forward_listed next)
{
    const struct remoting_forward_head head = { REMOTING_FORWARD_PRODUCERS, op->base.grant.instance,
        group };
    struct mem *mem = op->remoting->env->mem;
    struct writer here;

    if (group.size_bytes > REMOTING_FORWARD_NAME_BYTES) {
        next(op, NULL, 0);
        return;
    }
    if (!remoting_op_reserve(op, LIST_BYTES_MAX))
        return;
    struct listing *listing = (struct listing *)mem_alloc(mem, sizeof(*listing));
    listing->op = op;
    listing->next = next;
    listing->survey.hear = listing_hear;
    enum status status = producers_here(op->remoting, &head, &here);
    listing_add(listing, status, writer_slice(&here));
    mem_free(mem, here.base);
    request_hold(&op->base);
    survey_start(op->remoting, &listing->survey, &head, op->base.until_ns);
}

/* ---- calls of other nodes -------------------------------------------------------------------- */

struct served {
    struct rpc_request *request;
    struct mem *mem;
};

static void served_on_done(void *context, enum status status, const struct remoting_out *response)
{
    struct served *served = (struct served *)context;
    size_t size_bytes = response == NULL ? 1 : remoting_forward_frame_bytes(response);
    struct writer out = writer_make(mem_realloc(served->mem, NULL, size_bytes), size_bytes);

    if (response != NULL)
        remoting_forward_frame_encode(&out, response);
    rpc_request_answer(served->request, status, writer_slice(&out));
    mem_free(served->mem, out.base);
    mem_free(served->mem, served);
}

static void serve_call(
    struct remoting_forward *forward, struct rpc_request *request, struct instance_id instance)
{
    struct mem *mem = forward->remoting->env->mem;
    struct served *served = (struct served *)mem_alloc(mem, sizeof(*served));
    struct trip *trip = trip_begin(forward, instance, request->payload.size_bytes,
        request->deadline_ns == 0 ? UINT64_MAX : request->deadline_ns);

    *served = (struct served){ request, mem };
    trip->is_local = true;
    trip->done = served_on_done;
    trip->context = served;
    memcpy(trip->bytes, request->payload.base, trip->size_bytes);
}

static void on_request(struct rpc_request *request, void *context)
{
    struct remoting_forward *forward = ((struct broker *)context)->forward;
    struct reader in = { request->payload };
    struct remoting_forward_head head;
    struct remoting_peer *peer;
    struct writer out;

    if (remoting_forward_head_decode(&in, &head) != STATUS_OK) {
        rpc_request_answer(request, STATUS_INVALID, BYTES_NONE);
    } else if (forward == NULL) { /* this node has no clients */
        rpc_request_answer(
            request, head.kind == REMOTING_FORWARD_CALL ? STATUS_NOT_FOUND : STATUS_OK, BYTES_NONE);
    } else if (head.kind == REMOTING_FORWARD_FIND) {
        uint8_t presence = (uint8_t)find_here(forward->remoting, &head, &peer);

        rpc_request_answer(request, STATUS_OK, bytes_make(&presence, 1));
    } else if (head.kind == REMOTING_FORWARD_PRODUCERS) {
        enum status status = producers_here(forward->remoting, &head, &out);

        rpc_request_answer(request, status, writer_slice(&out));
        mem_free(forward->remoting->env->mem, out.base);
    } else {
        serve_call(forward, request, head.instance);
    }
}

const struct remoting_peer *remoting_forward_peers(const struct broker *broker)
{
    return broker->forward == NULL ? NULL : broker->forward->remoting->peers;
}

void remoting_forward_serve(struct broker *broker, struct rpc_server *server)
{
    rpc_server_handle(server, REMOTING_FORWARD, 1u << TLS_ROLE_COMPUTE, on_request, broker);
}

/* ---- life ------------------------------------------------------------------------------------ */

struct remoting_forward *remoting_forward_create(struct remoting *remoting)
{
    struct remoting_forward *forward =
        (struct remoting_forward *)mem_alloc(remoting->env->mem, sizeof(*forward));

    forward->remoting = remoting;
    remoting->broker->forward = forward;
    return forward;
}

void remoting_forward_stop(struct remoting_forward *forward)
{
    forward->remoting->broker->forward = NULL;
}

void remoting_forward_destroy(struct remoting_forward *forward)
{
    ASSERT(forward->held_bytes.total == 0);
    mem_free(forward->remoting->env->mem, forward);
}
