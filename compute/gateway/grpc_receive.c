/* ReceiveMessage: one poll over all queues of the topic, parked here until messages
 * come or its time is over. Answered as frames, one message each: Status, messages,
 * delivery_timestamp. An empty poll is MESSAGE_NOT_FOUND, never OK without a message. */
#include <apache/rocketmq/v2/service.pb-c.h>

#include "base/assert.h"
#include "base/list.h"
#include "base/text.h"
#include "compute/consume.h"
#include "compute/gateway/grpc_check.h"
#include "compute/gateway/grpc_private.h"
#include "compute/membership.h"
#include "compute/renewal.h"
#include "compute/metering.h"

#define NS_PER_MS             UINT64_C(1000000)
#define RECEIVE_LATE_MS       1000
#define RECEIVE_SHORT_MS      1000
#define RECEIVE_HELD_MAX      2048 /* twice what a C# push consumer wants to have */
#define RECEIVE_HELD_MS       600000
#define RECEIVE_UNKNOWN_BYTES 4096 /* of a request that is held without credentials; Go's: 1,200 */

struct receive_state {
    const PB(ReceiveMessageRequest) * request;
    struct consume consume;
    struct bytes *tags;
    uint32_t tag_count;
    uint64_t invisible_ms;
    struct topic_id topic;
    struct group_id group;
    uint64_t session_number;           /* 0: not counted */
    struct receive_state *prev, *next; /* the same client's that wait */
    struct grpc_op *op;
    struct env_timer late;
    bool is_late;                  /* answered after a moment, and asks no shard */
    const struct refusal *refusal; /* with it; NULL: there is no new message */
};

/* ---- what a client has ----------------------------------------------------------------------- */

/* How many messages one answer may have now. A C# push consumer makes its queues anew every 5 s,
 * and each counts only what came through itself: from a backlog it takes some 1,000 messages every
 * time, however slow it is, and other consumers get none. So they are counted here. What never
 * comes back here is forgotten, a half every ten minutes. Behind an access point acknowledgements
 * may go to another node: nothing is counted. */
static uint64_t receive_space(struct grpc_op *op, struct session *session)
{
    const struct view_instance *instance =
        cluster_view_instance(op->node->view, op->grant.instance);
    uint64_t now_ns = env_now_ns(op->gateway->env);

    if (op->language != CLIENT_DOTNET || session->kind != SESSION_PUSH || instance == NULL ||
        instance->route == META_ROUTE_ACCESS_POINT)
        return RECEIVE_MESSAGES_MAX;
    if (now_ns - session->held_ns >= RECEIVE_HELD_MS * NS_PER_MS) {
        session->held_count /= 2;
        session->held_ns = now_ns;
    }
    return u64_min(
        RECEIVE_MESSAGES_MAX, RECEIVE_HELD_MAX - u64_min(RECEIVE_HELD_MAX, session->held_count));
}

static void receive_taken(struct grpc_op *op, uint32_t count)
{
    struct session *session =
        session_find(op->node->sessions, op->grant.instance, bytes_from_text(op->client_id));

    if (session == NULL)
        return;
    session->held_count += count;
    if (op->given != NULL)
        grpc_given_is_counted(op->given, session);
}

void grpc_receive_settled(struct session *session, uint32_t count)
{
    session->held_count -= (uint32_t)u64_min(session->held_count, count);
}

/* ---- the answer ------------------------------------------------------------------------------ */

static void receive_answer(struct grpc_op *op, struct consume *consume)
{
    const struct receive_state *state = (const struct receive_state *)op->state;
    const struct receipt receipt = { .instance = op->grant.instance,
        .group = state->group,
        .topic = state->topic,
        .shard = consume->shard,
        .epoch = consume->epoch };
    PB(ReceiveMessageResponse) frames[RECEIVE_MESSAGES_MAX];
    PB(ReceiveMessageResponse) first = PB_INIT(RECEIVE_MESSAGE_RESPONSE);
    const struct ProtobufCMessage *answer[1 + RECEIVE_MESSAGES_MAX] = { &first.base };
    PB(Status) ok = PB_INIT(STATUS);

    ASSERT(consume->message_count >= 1);
    ASSERT(consume->message_count <= RECEIVE_MESSAGES_MAX);
    if (consume->client != 0)
        op->given = grpc_given_create(op, consume);
    for (uint32_t i = 0; i < consume->message_count && !op->is_short; i++) {
        frames[i] = (PB(ReceiveMessageResponse))PB_INIT(RECEIVE_MESSAGE_RESPONSE);
        answer[1 + i] = &frames[i].base;
        frames[i].content_case = PB_ENUM(RECEIVE_MESSAGE_RESPONSE__CONTENT_MESSAGE);
        frames[i].message = grpc_frame_message(
            op, state->request->message_queue->topic, &consume->messages[i], &receipt);
    }
    if (op->is_short) { /* what was taken comes back after its invisible time */
        grpc_op_refuse_with(op, CODE_TOO_MANY_REQUESTS, "out of memory for this answer");
        return;
    }
    ok.code = PB_ENUM(CODE__OK);
    ok.message = (char *)(uintptr_t) "OK";
    first.content_case = PB_ENUM(RECEIVE_MESSAGE_RESPONSE__CONTENT_STATUS);
    first.status = &ok;
    if (!grpc_op_send_all(op, answer, 1 + consume->message_count)) {
        grpc_op_finish(op, GRPC_RESOURCE_EXHAUSTED, "no memory for the answer");
        return;
    }
    op->node->metrics.receive_message_count += consume->message_count;
    metering_received(
        op->node->metering, state->topic, state->group, consume->messages, consume->message_count);
    if (consume->client != 0)
        receive_taken(op, consume->message_count);
    else
        membership_gave(op->node->membership, consume->invisible_ms);
    if (op->given != NULL)
        grpc_given_is_whole(op->given);
    grpc_op_send_time(op);
    grpc_op_finish(op, GRPC_OK, NULL);
}

static void receive_count(struct receive_state *state, struct session *session)
{
    struct receive_state *polls = (struct receive_state *)session->polls;

    DL_APPEND(polls, state);
    session->polls = polls;
    session->poll_count++;
    state->session_number = session->number;
}

/* The poll's place among its client's is free again. */
static void receive_uncount(struct grpc_op *op)
{
    struct receive_state *state = (struct receive_state *)op->state;
    struct session *session =
        session_find(op->node->sessions, op->grant.instance, bytes_from_text(op->client_id));

    if (session == NULL || session->number != state->session_number)
        return; /* and its list went with it */
    struct receive_state *polls = (struct receive_state *)session->polls;
    DL_DELETE(polls, state);
    session->polls = polls;
    session->poll_count--;
}

void grpc_receive_end_polls(struct session *session)
{
    struct receive_state *polls = (struct receive_state *)session->polls, *state, *next;

    DL_FOREACH_SAFE(polls, state, next)
    {
        consume_cancel(&state->consume);
    }
}

static void receive_on_consumed(struct consume *consume)
{
    struct grpc_op *op = (struct grpc_op *)consume->context;

    receive_uncount(op);
    op->node->metrics.receive_count++;
    if (op->call == NULL) /* nobody is there for it */
        arrivals_end(&op->node->arrivals, op->gateway->env, &consume->taken, true);
    if (!grpc_op_resume(op))
        return;
    if (consume->status == STATUS_OK)
        receive_answer(op, consume);
    else if (consume->status == STATUS_NOT_FOUND || consume->status == STATUS_CANCELLED)
        grpc_op_refuse_with(op, CODE_MESSAGE_NOT_FOUND, "no new message");
    else
        grpc_op_fail(op, consume->status, ANSWER_RECEIVE);
}

/* ---- the poll -------------------------------------------------------------------------------- */

/* Whose polls are waited for by others of the same client. A Rust push consumer looks for the
 * queues of its topics one by one; each time it ends its workers for all others, and waits for
 * their polls. One of Python had a few threads for all its polls before 5.1.2, and with several
 * topics several polls for each queue: behind those that wait a message waited for minutes. */
static bool receive_is_waited_for(const struct grpc_op *op, const struct session *session)
{
    const struct receive_state *state = (const struct receive_state *)op->state;

    return state->request->auto_renew &&
           (op->language == CLIENT_RUST ||
               (op->language == CLIENT_PYTHON && op->version < CLIENT_VERSION(5, 1, 2) &&
                   session != NULL && session->poll_count > 1));
}

/* A poll with little time left is shortened, never refused. A client that names no time means its
 * deadline without what it keeps for the way. */
static uint64_t receive_poll_until_ns(struct grpc_op *op, const struct session *session)
{
    const struct receive_state *state = (const struct receive_state *)op->state;
    const Google__Protobuf__Duration *wanted = state->request->long_polling_timeout;
    uint64_t now_ns = env_now_ns(op->gateway->env);
    uint64_t deadline_ns = op->call->deadline_ns;
    uint64_t margin_ns = GATEWAY_MARGIN_POLL_MS * NS_PER_MS;
    uint64_t poll_ns = op->node->config->poll_max_ms * NS_PER_MS;

    if (op->node->is_stopping)
        return 0;
    if (wanted != NULL) {
        poll_ns = u64_min(grpc_check_duration_ms(wanted), 24u * 3600 * 1000) * NS_PER_MS;
    } else if (deadline_ns != 0) {
        uint64_t kept_ns = (session == NULL ? 3000 : session->request_timeout_ms) * NS_PER_MS;

        poll_ns =
            deadline_ns < now_ns + kept_ns ? 0 : u64_min(poll_ns, deadline_ns - kept_ns - now_ns);
    }
    if (receive_is_waited_for(op, session))
        poll_ns = u64_min(poll_ns, RECEIVE_SHORT_MS * NS_PER_MS);
    if (deadline_ns != 0 && now_ns + poll_ns > deadline_ns - margin_ns)
        return deadline_ns < now_ns + margin_ns ? 0 : deadline_ns - margin_ns;
    return now_ns + poll_ns;
}

static void receive_on_late(struct env_timer *timer)
{
    struct receive_state *state = CONTAINER_OF(timer, struct receive_state, late);
    struct grpc_op *op = state->op;

    state->is_late = false;
    if (!grpc_op_resume(op))
        return;
    if (state->refusal != NULL)
        grpc_op_refuse(op, state->refusal);
    else
        grpc_op_refuse_with(op, CODE_MESSAGE_NOT_FOUND, "no new message");
}

/* One poll more than a client may park. Clients ask again some milliseconds after a refusal, so it
 * gets none: it waits a little and finds nothing. */
static void receive_hold(struct grpc_op *op, const struct session *session)
{
    struct receive_state *state = (struct receive_state *)op->state;
    struct env *env = op->gateway->env;
    uint64_t until_ns = env_now_ns(env) + RECEIVE_LATE_MS * NS_PER_MS;

    state->op = op;
    state->is_late = true;
    grpc_op_hold(op);
    env_timer_start(
        env, &state->late, u64_min(until_ns, receive_poll_until_ns(op, session)), receive_on_late);
}

/* Whether the client asks again some milliseconds after it hears this, without end: Rust after each
 * refusal, push consumers of Go after all but one, the others after that one. */
static bool receive_is_repeated(const struct grpc_op *op, enum client_code code)
{
    const struct receive_state *state = (const struct receive_state *)op->state;

    if (code == CODE_MESSAGE_NOT_FOUND || code == CODE_UNAUTHORIZED)
        return false; /* the one waited, the other ends the connection */
    return op->language == CLIENT_RUST ||
           (state->request->auto_renew &&
               (code == CODE_TOO_MANY_REQUESTS) != (op->language == CLIENT_GO));
}

/* Who would ask again at once is told later. */
static void receive_on_refuse(struct grpc_op *op, const struct refusal *refusal)
{
    struct receive_state *state = (struct receive_state *)op->state;
    struct refusal *kept = NULL;

    if (receive_is_repeated(op, refusal->code))
        kept = (struct refusal *)arena_alloc(&op->arena, sizeof(*kept));
    if (kept == NULL) {
        grpc_op_refuse(op, refusal);
        return;
    }
    *kept = *refusal;
    state->refusal = kept;
    receive_hold(op, NULL);
}

/* Whether a C++ client goes on elsewhere when the node that it speaks to is gone. It does with
 * several addresses, or with a name; over TLS it may have been told one address. */
static bool receive_can_move(const PB(Broker) * told)
{
    return told != NULL && told->endpoints != NULL &&
           (told->endpoints->n_addresses > 1 ||
               told->endpoints->scheme == PB_ENUM(ADDRESS_SCHEME__DOMAIN_NAME));
}

/* Who gets what only while somebody can say what became of it: C++ tells any of the addresses that
 * it was given, others the one where they received. Rust speaks to its access points only, to any
 * of them: a node that hears from it can be told. */
static uint64_t receive_client(const struct grpc_op *op)
{
    const struct receive_state *state = (const struct receive_state *)op->state;
    struct bytes client_id = bytes_from_text(op->client_id);
    bool is_anywhere =
        op->language == CLIENT_RUST || grpc_route_must_last(op) ||
        (op->language == CLIENT_CPP && receive_can_move(state->request->message_queue->broker));

    return is_anywhere ? renewal_client(op->grant.instance, client_id)
                       : renewal_receiver(op->node, op->grant.instance, client_id);
}

static void receive_submit(struct grpc_op *op)
{
    struct receive_state *state = (struct receive_state *)op->state;
    struct session *session = grpc_op_session(op);
    int32_t batch = state->request->batch_size;

    if (session == NULL) {
        grpc_op_refuse_session(op);
        return;
    }
    /* Only push consumers leave renewal to the server. */
    if (state->request->auto_renew)
        session->kind = SESSION_PUSH;
    uint64_t space = receive_space(op, session);
    if (session->poll_count >= op->node->config->poll_limit_per_client || space == 0) {
        receive_hold(op, session);
        return;
    }
    receive_count(state, session);
    state->consume = (struct consume){ .instance = op->grant.instance,
        .topic = state->topic,
        .group = state->group,
        .message_max = batch < 1 ? 1 : (uint32_t)u64_min(space, (uint64_t)batch),
        .invisible_ms = state->invisible_ms,
        .client = state->request->auto_renew ? receive_client(op) : 0,
        .poll_until_ns = receive_poll_until_ns(op, session),
        .deadline_ns = op->until_ns,
        .tags = state->tags,
        .tag_count = state->tag_count,
        .done = receive_on_consumed,
        .context = op };
    grpc_op_hold(op);
    consume_submit(op->node, &state->consume);
}

static void receive_on_drain(struct grpc_call *call)
{
    call->on_drain = NULL;
    receive_submit((struct grpc_op *)call->context);
}

static void receive_on_group(struct grpc_op *op, const struct view_group *group)
{
    struct receive_state *state = (struct receive_state *)op->state;
    const struct view_instance *instance =
        cluster_view_instance(op->node->view, op->grant.instance);

    if (group->fifo) {
        grpc_op_refuse_ordered(op, group);
        return;
    }
    if (instance == NULL || instance->receipt_keys[0].id == 0) {
        grpc_op_fail(op, STATUS_UNAVAILABLE, ANSWER_RECEIVE);
        return;
    }
    state->group = group->id;
    /* Who does not read what he was given already gets no more on top of it. */
    if (grpc_call_is_writable(op->call))
        receive_submit(op);
    else
        op->call->on_drain = receive_on_drain;
}

static void receive_on_topic(struct grpc_op *op, const struct view_topic *topic)
{
    struct receive_state *state = (struct receive_state *)op->state;

    if (access_authorize(op->node->access, &op->grant, ACCESS_SUBSCRIBE, topic, NULL) !=
        STATUS_OK) {
        grpc_op_refuse_with(
            op, CODE_FORBIDDEN, "no readable queue: topic \"%s\" may not be read", topic->name);
        return;
    }
    state->topic = topic->id;
    grpc_op_group(op, bytes_from_text(state->request->group->name), receive_on_group);
}

static bool receive_check(struct grpc_op *op, struct receive_state *state, struct refusal *refusal)
{
    const PB(ReceiveMessageRequest) *request = state->request;

    if (!grpc_check_group(request->group, refusal))
        return false;
    if (!grpc_check_topic(
            request->message_queue == NULL ? NULL : request->message_queue->topic, refusal))
        return false;
    if (!grpc_check_filter(
            request->filter_expression, &op->arena, &state->tags, &state->tag_count, refusal))
        return false;
    state->invisible_ms = op->node->config->invisible_push_ms;
    return request->auto_renew || grpc_check_invisible(request->invisible_duration,
                                      CHECK_INVISIBLE_MS_MIN, &state->invisible_ms, refusal);
}

static void receive_run(struct grpc_op *op)
{
    struct receive_state *state = (struct receive_state *)grpc_op_alloc(op, sizeof(*state));
    struct refusal refusal;

    if (state == NULL)
        return;
    state->request = (const PB(ReceiveMessageRequest) *)op->request;
    op->state = state;
    op->on_refuse = receive_on_refuse;
    if (BUG(op->node->env, payload_crossed))
        op->grant.instance = (struct instance_id){ 1 };
    if (!receive_check(op, state, &refusal)) {
        grpc_op_refuse(op, &refusal);
        return;
    }
    grpc_op_topic(
        op, bytes_from_text(state->request->message_queue->topic->name), receive_on_topic);
}

static void receive_cancel(struct grpc_op *op)
{
    struct receive_state *state = (struct receive_state *)op->state;

    if (state == NULL)
        return;
    if (state->is_late && op->call != NULL) { /* the node stops */
        env_timer_start(op->gateway->env, &state->late, 0, receive_on_late);
    } else if (state->is_late) {
        state->is_late = false;
        env_timer_stop(op->gateway->env, &state->late);
        grpc_op_unhold(op);
    } else if (state->consume.done != NULL) {
        consume_cancel(&state->consume);
    }
}

static const struct grpc_op_rpc receive_rpc = { PB_DESCRIPTOR(receive_message_request), receive_run,
    receive_cancel, NULL, true };

void grpc_receive_on_message(struct grpc_call *call, struct bytes message, void *context)
{
    grpc_op_begin((struct grpc_gateway *)context, call, message, &receive_rpc);
}

/* Anybody can send these: they are small, and held only while the node has little else. */
bool grpc_receive_refuse_later(struct grpc_op *op, const char *text)
{
    struct env *env = op->gateway->env;

    if (op->rpc != &receive_rpc || (op->language != CLIENT_GO && op->language != CLIENT_RUST) ||
        op->node->is_stopping || op->gateway->op_count > op->gateway->op_count_max / 8 ||
        grpc_call_held_bytes(op->call) > RECEIVE_UNKNOWN_BYTES)
        return false;
    struct receive_state *state = (struct receive_state *)arena_alloc(&op->arena, sizeof(*state));
    struct refusal *refusal = (struct refusal *)arena_alloc(&op->arena, sizeof(*refusal));
    if (state == NULL || refusal == NULL)
        return false;
    *refusal = (struct refusal){ .code = CODE_UNAUTHORIZED };
    (void)text_format(refusal->text, sizeof(refusal->text), "%s", text);
    *state = (struct receive_state){ .op = op, .is_late = true, .refusal = refusal };
    op->state = state;
    grpc_op_hold(op);
    env_timer_start(env, &state->late,
        u64_min(env_now_ns(env) + RECEIVE_LATE_MS * NS_PER_MS, op->until_ns), receive_on_late);
    return true;
}

void grpc_receive_stop(struct grpc_gateway *gateway)
{
    struct grpc_op *op;

    DL_FOREACH(gateway->ops, op)
    {
        if (op->rpc == &receive_rpc)
            receive_cancel(op);
    }
}
