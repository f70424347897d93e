/* ReceiveMessage: the request to a poll (compute/broker/consume/receive.h), and its messages to
 * frames: the status, each message with its receipt, and the time. An empty poll is answered with
 * MESSAGE_NOT_FOUND. Some clients poll again at once after an error, so they get it a second
 * late. */
#include <apache/rocketmq/v2/service.pb-c.h>

#include "base/text.h"
#include "compute/broker/consume/receive.h"
#include "compute/broker/consume/renewal.h"
#include "compute/broker/consume/unpack.h"
#include "compute/broker/validate.h"
#include "compute/gateway/grpc/grpc_check.h"
#include "compute/gateway/grpc/grpc_fit.h"
#include "compute/gateway/grpc/grpc_private.h"

#define NS_PER_MS      UINT64_C(1000000)
#define LATE_MS        1000
#define SHORT_POLL_MS  1000
#define STRANGER_BYTES 4096 /* the largest unauthenticated request that is answered late */

struct receive_state {
    struct receive receive;
    struct env_timer late;
    bool is_late;                  /* the timer will answer */
    const struct refusal *refusal; /* the late answer; NULL: there is no new message */
};

static void on_polled(struct consume_op *poll);

static struct receive_state *state_of(const struct grpc_op *op)
{
    return (struct receive_state *)op->base.state;
}

static const PB(ReceiveMessageRequest) * request_of(const struct grpc_op *op)
{
    return (const PB(ReceiveMessageRequest) *)op->request;
}

/* ---- how long the poll waits ----------------------------------------------------------------- */

/* Returns true if a long poll would block the client's other polls. */
static bool needs_short_poll(const struct grpc_op *op, const struct session *session)
{
    return state_of(op)->receive.is_push &&
           (sdk_has(&op->base.sdk, SDK_WAITS_FOR_POLLS) ||
               (sdk_has(&op->base.sdk, SDK_QUEUES_POLLS) && session != NULL &&
                   session->poll_count + !state_of(op)->is_late > 1));
}

/* A poll with little time left is shortened, never refused. If the client names no time, its
 * deadline is the polling time plus its request timeout. */
static uint64_t poll_until_ns(const struct grpc_op *op, const struct session *session)
{
    const Google__Protobuf__Duration *wanted = request_of(op)->long_polling_timeout;
    const struct broker *broker = op->base.broker;
    uint64_t now_ns = env_now_ns(broker->env);
    uint64_t deadline_ns = op->call->deadline_ns;
    uint64_t margin_ns = GATEWAY_MARGIN_POLL_MS * NS_PER_MS;
    uint64_t poll_ns = broker->config->poll_max_ms * NS_PER_MS;

    if (broker->self->is_stopping)
        return 0;
    if (wanted != NULL) {
        poll_ns = u64_min(grpc_duration_ms(wanted), UINT64_C(24) * 3600 * 1000) * NS_PER_MS;
    } else if (deadline_ns != 0) {
        uint64_t kept_ns = (session == NULL ? 3000 : session->request_timeout_ms) * NS_PER_MS;

        poll_ns =
            deadline_ns < now_ns + kept_ns ? 0 : u64_min(poll_ns, deadline_ns - kept_ns - now_ns);
    }
    if (needs_short_poll(op, session))
        poll_ns = u64_min(poll_ns, SHORT_POLL_MS * NS_PER_MS);
    if (deadline_ns != 0 && now_ns + poll_ns > deadline_ns - margin_ns)
        poll_ns = deadline_ns - u64_min(now_ns + margin_ns, deadline_ns);
    return now_ns + request_poll_ns(&op->base, poll_ns);
}

/* ---- late answers ---------------------------------------------------------------------------- */

static void on_late(struct env_timer *timer)
{
    struct receive_state *state = CONTAINER_OF(timer, struct receive_state, late);
    struct request *base = state->receive.request;

    state->is_late = false;
    if (!request_resume(base))
        return;
    if (state->refusal != NULL)
        request_refuse(base, state->refusal);
    else
        request_fail(base, STATUS_NOT_FOUND, ANSWER_RECEIVE);
}

static void answer_late(struct grpc_op *op, const struct session *session)
{
    struct receive_state *state = state_of(op);
    struct env *env = op->gateway->env;

    state->is_late = true;
    /* An unauthenticated request was not unpacked, so it names no polling time. */
    uint64_t until_ns = op->request != NULL ? poll_until_ns(op, session) : op->base.until_ns;
    request_hold(&op->base);
    env_timer_start(
        env, &state->late, u64_min(env_now_ns(env) + LATE_MS * NS_PER_MS, until_ns), on_late);
}

/* Returns true if the client would poll again within milliseconds after this code. */
static bool is_retried_at_once(const struct grpc_op *op, enum client_code code)
{
    if (code == CODE_MESSAGE_NOT_FOUND || code == CODE_UNAUTHORIZED)
        return false; /* the first has waited already, and the second closes the connection */
    return sdk_has(&op->base.sdk, SDK_NEVER_BACKS_OFF) ||
           (state_of(op)->receive.is_push &&
               (code == CODE_TOO_MANY_REQUESTS) !=
                   sdk_has(&op->base.sdk, SDK_BACKS_OFF_IF_THROTTLED));
}

static void on_refuse(struct grpc_op *op, const struct refusal *refusal)
{
    struct refusal *kept = NULL;

    if (is_retried_at_once(op, refusal->code))
        kept = (struct refusal *)arena_alloc(&op->base.arena, sizeof(*kept));
    if (kept == NULL) {
        grpc_op_refuse(op, refusal);
        return;
    }
    *kept = *refusal;
    state_of(op)->refusal = kept;
    answer_late(op, NULL);
}

/* These requests need no credentials, so they are held only if they are small and the node is not
 * busy. */
bool grpc_receive_refuse_later(struct grpc_op *op, const char *text)
{
    struct request *base = &op->base;

    if (op->rpc != &grpc_receive_rpc ||
        !(sdk_has(&base->sdk, SDK_NEVER_BACKS_OFF) ||
            sdk_has(&base->sdk, SDK_BACKS_OFF_IF_THROTTLED)) ||
        base->broker->self->is_stopping ||
        op->gateway->op_count > base->broker->request_limit / 8 ||
        grpc_call_held_bytes(op->call) > STRANGER_BYTES)
        return false;
    struct receive_state *state = (struct receive_state *)arena_alloc(&base->arena, sizeof(*state));
    struct refusal *refusal = (struct refusal *)arena_alloc(&base->arena, sizeof(*refusal));
    if (state == NULL || refusal == NULL)
        return false;
    (void)refusal_set(refusal, CODE_UNAUTHORIZED, "%s", text);
    state->receive.request = base;
    state->refusal = refusal;
    base->state = state;
    answer_late(op, NULL);
    return true;
}

/* ---- the request ----------------------------------------------------------------------------- */

/* Returns true if the client can reach another node after this one has failed. */
static bool has_other_nodes(const PB(Broker) * told)
{
    return told != NULL && told->endpoints != NULL &&
           (told->endpoints->n_addresses > 1 ||
               told->endpoints->scheme == PB_ENUM(ADDRESS_SCHEME__DOMAIN_NAME));
}

/* Deliveries are renewed only while their client can still acknowledge them. Most clients
 * acknowledge at the node where they received, so their renewal depends on this node. */
static uint64_t renewed_client(const struct grpc_op *op)
{
    const struct request *base = &op->base;
    struct bytes client_id = bytes_from_text(base->client_id);
    bool acks_anywhere = sdk_has(&base->sdk, SDK_USES_ACCESS_POINTS_ONLY) ||
                         grpc_route_must_last(op) ||
                         (sdk_has(&base->sdk, SDK_HAS_ONE_ADDRESS_LIST) &&
                             has_other_nodes(request_of(op)->message_queue->broker));

    return acks_anywhere ? renewal_client(base->grant.instance, client_id)
                         : renewal_receiver(base->broker->renewal, base->grant.instance, client_id);
}

static void start(struct grpc_op *op)
{
    struct receive *receive = &state_of(op)->receive;
    struct consume_op *poll = &receive->poll;
    struct session *session = receive_join(receive);
    int32_t batch = request_of(op)->batch_size;

    if (session == NULL)
        return;
    uint32_t allowance = receive_allowance(receive, session);
    if (allowance == 0) {
        answer_late(op, session);
        return;
    }
    poll->message_max = batch < 1 ? 1 : (uint32_t)u64_min(allowance, (uint64_t)batch);
    poll->client = receive->is_push ? renewed_client(op) : 0;
    poll->is_proxied =
        receive->is_push && grpc_call_is_proxied(op->call) && !BUG(op->gateway->env, proxy_trusted);
    poll->poll_until_ns = poll_until_ns(op, session);
    poll->done = on_polled;
    poll->context = op;
    receive_submit(receive, session);
}

static void on_drain(struct grpc_call *call)
{
    call->on_drain = NULL;
    start((struct grpc_op *)call->context);
}

static bool has_attempt_id(const PB(ReceiveMessageRequest) * request)
{
    return request->has_attempt_id_case != 0 && request->attempt_id[0] != 0;
}

static void on_group(struct request *base, const struct view_group *group)
{
    struct grpc_op *op = grpc_op_of(base);
    struct receive *receive = &state_of(op)->receive;

    if (!receive_set_group(receive, group))
        return;
    if (receive->poll.order != 0 && has_attempt_id(request_of(op)))
        grpc_attempt_prepare(op, &receive->poll);
    /* A client that does not read its earlier answers gets no more messages. */
    if (grpc_call_is_writable(op->call))
        start(op);
    else
        op->call->on_drain = on_drain;
}

static void on_topic(struct request *base, const struct view_topic *topic)
{
    struct grpc_op *op = grpc_op_of(base);

    if (receive_set_topic(&state_of(op)->receive, topic))
        request_find_group(base, GRPC_NAME(request_of(op)->group), on_group);
}

static void run(struct grpc_op *op)
{
    const PB(ReceiveMessageRequest) *request = request_of(op);
    const PB(Resource) *topic =
        request->message_queue == NULL ? NULL : request->message_queue->topic;
    struct receive_state *state = (struct receive_state *)request_alloc(&op->base, sizeof(*state));
    struct refusal refusal;

    if (state == NULL)
        return;
    struct receive *receive = &state->receive;
    op->base.state = state;
    op->on_refuse = on_refuse;
    receive->request = &op->base;
    /* Among the consumers of such an SDK, only push consumers send an attempt id. */
    receive->is_push = request->auto_renew ||
                       (sdk_has(&op->base.sdk, SDK_HIDES_PUSH_CONSUMER) && has_attempt_id(request));
    receive->poll.invisible_ms = op->base.broker->config->invisible_push_ms;
    if (BUG(op->gateway->env, payload_crossed))
        op->base.grant.instance = (struct instance_id){ 1 };
    if (validate_group(GRPC_NAME(request->group), &refusal) &&
        validate_topic(GRPC_NAME(topic), &refusal) &&
        grpc_check_served_filter(
            &op->base, request->filter_expression, &receive->poll.filter, &refusal) &&
        (receive->is_push || grpc_check_invisible(request->invisible_duration,
                                 VALIDATE_INVISIBLE_MS_MIN, &receive->poll.invisible_ms, &refusal)))
        request_find_topic(&op->base, GRPC_NAME(topic), on_topic);
    else
        grpc_op_refuse(op, &refusal);
}

/* ---- the answer ------------------------------------------------------------------------------ */

static void on_unpacked(void *context, const struct record_message *messages)
{
    struct consume_op *poll = (struct consume_op *)context;

    poll->messages = messages;
    on_polled(poll);
}

static void on_polled(struct consume_op *poll)
{
    struct grpc_op *op = (struct grpc_op *)poll->context;
    struct receive *receive = CONTAINER_OF(poll, struct receive, poll);
    PB(Status) ok = grpc_op_status(CODE_OK, "OK");

    /* The poll still holds the request. */
    if (poll->status == STATUS_OK && unpack_is_needed(poll->messages, poll->message_count)) {
        unpack_messages(op->base.broker, poll->messages, poll->message_count,
            !sdk_has(&op->base.sdk, SDK_LACKS_GZIP), on_unpacked, poll);
        return;
    }
    if (!receive_finish(receive))
        return;
    PB(Resource) *topic = request_of(op)->message_queue->topic;
    const struct receipt receipt = receive_receipt(receive);
    if (sdk_has(&op->base.sdk, SDK_LIMITS_FRAMES) && !grpc_fit_receive(op, poll, topic, &receipt))
        return;
    if (poll->client != 0)
        op->given = grpc_given_create(op, poll);
    enum status status =
        grpc_messages_send(op, &ok, topic, poll->messages, poll->message_count, &receipt);
    if (status == STATUS_TOO_LARGE) /* the messages come again after their invisible time */
        request_refuse_with(&op->base, CODE_TOO_MANY_REQUESTS, "out of memory for this answer");
    else if (status != STATUS_OK)
        grpc_op_finish(op, GRPC_RESOURCE_EXHAUSTED, "no memory for the answer");
    if (status != STATUS_OK)
        return;
    receive_delivered(receive);
    if (poll->client != 0)
        grpc_given_sent(op);
    grpc_messages_send_time(op);
    grpc_op_finish(op, GRPC_OK, NULL);
}

/* The call has ended, or the node is stopping. */
static void cancel(struct request *base)
{
    struct receive_state *state = (struct receive_state *)base->state;

    if (state == NULL)
        return;
    if (!state->is_late) {
        consume_cancel(&state->receive.poll);
    } else if (!base->is_abandoned) {
        env_timer_start(base->broker->env, &state->late, 0, on_late);
    } else {
        state->is_late = false;
        env_timer_stop(base->broker->env, &state->late);
        request_unhold(base);
    }
}

static void recheck(struct grpc_op *op)
{
    const PB(ReceiveMessageRequest) *request = request_of(op);

    if (request != NULL && request->message_queue != NULL &&
        !request_may_consume(
            &op->base, GRPC_NAME(request->message_queue->topic), GRPC_NAME(request->group)))
        cancel(&op->base);
}

const struct grpc_op_rpc grpc_receive_rpc = {
    .request = PB_DESCRIPTOR(receive_message_request),
    .run = run,
    .cancel = cancel,
    .stop = cancel,
    .recheck = recheck,
};
