/* Requests that name one queue, as QueryRoute names it. The shard's owner answers them, wherever it
 * is. QueryOffset, GetOffset and UpdateOffset are about offsets.
 *
 * PullMessage reads messages from an offset on, without a delivery. Its frames: the status, the
 * messages, next_offset; next_offset also when there was nothing, or the offset lies outside the
 * queue. A pull with nothing to give waits at the shard until there is something or its time is
 * over. */
#include <apache/rocketmq/v2/service.pb-c.h>

#include "compute/gateway/grpc/grpc_check.h"
#include "compute/gateway/grpc/grpc_private.h"
#include "compute/gateway/grpc/throttled.h"
#include "compute/quota/metering.h"

#define NS_PER_MS UINT64_C(1000000)

struct queue_state {
    struct grpc_op *op;
    const PB(MessageQueue) * named; /* borrowed from the request */
    struct router_request route;
    struct topic_id topic;
    uint32_t queue; /* of the topic */
    struct group_id group;
    uint8_t offset_kind; /* enum shard_offset_kind */
    uint64_t time_ms, offset;
    union {
        struct shard_query query;
        struct shard_offset_set set;
        struct shard_pull pull;
    };

    /* of a pull */
    struct filter filter;
    uint64_t poll_until_ns;
    bool is_at_shard;
    bool is_over; /* its time, or its call */
    struct throttled_backoff backoff;
    struct env_timer timer;
};

/* ---- the queue and its shard ----------------------------------------------------------------- */

/* Checks the queue's topic. NULL: refused. */
static struct queue_state *queue_begin(
    struct grpc_op *op, const PB(MessageQueue) * named, const struct router_steps *steps)
{
    struct queue_state *state = (struct queue_state *)grpc_op_alloc(op, sizeof(*state));
    struct refusal refusal;

    if (state == NULL)
        return NULL;
    if (!grpc_check_topic(named == NULL ? NULL : named->topic, &refusal)) {
        grpc_op_refuse(op, &refusal);
        return NULL;
    }
    state->op = op;
    state->named = named;
    state->route = (struct router_request){ .steps = steps, .until_ns = op->until_ns };
    op->state = state;
    return state;
}

/* The same for a request that names a group, which is checked first. */
static struct queue_state *queue_begin_of(struct grpc_op *op, const PB(Resource) * group,
    const PB(MessageQueue) * named, const struct router_steps *steps)
{
    struct refusal refusal;

    if (grpc_check_group(group, &refusal))
        return queue_begin(op, named, steps);
    grpc_op_refuse(op, &refusal);
    return NULL;
}

/* False: refused. */
static bool queue_locate(struct queue_state *state, const struct view_topic *topic)
{
    struct grpc_op *op = state->op;
    const PB(MessageQueue) *queue = state->named;
    const struct view_instance *instance = grpc_op_instance(op);
    uint32_t number = grpc_check_shard_number(queue);
    uint32_t count = instance == NULL ? 0 : instance->shard_count;
    const struct view_shard *row =
        cluster_view_shard_by_number(op->node->view, op->grant.instance, number);

    if (!grpc_op_may_read(op, topic))
        return false;
    if (row == NULL || number >= count) {
        grpc_op_refuse_with(op, CODE_BAD_REQUEST,
            "the queue's broker is not one of this instance: take it from QueryRoute");
        return false;
    }
    uint64_t first = (number + count - topic->shard_base % count) % count;
    uint64_t wanted = queue->id < 0 ? UINT64_MAX : first + (uint64_t)queue->id * count;
    if (wanted >= topic->queue_count) {
        grpc_op_refuse_with(op, CODE_BAD_REQUEST, "topic \"%s\" has no queue %d at broker %s",
            topic->name, (int)queue->id, queue->broker->name);
        return false;
    }
    state->route.shard = row->row.id;
    state->topic = topic->id;
    state->queue = (uint32_t)wanted;
    return true;
}

static void queue_on_topic(struct grpc_op *op, const struct view_topic *topic)
{
    struct queue_state *state = (struct queue_state *)op->state;

    if (!queue_locate(state, topic))
        return;
    grpc_op_hold(op);
    router_request_start(op->node, &state->route, NULL);
}

static void queue_on_group(struct grpc_op *op, const struct view_group *group)
{
    struct queue_state *state = (struct queue_state *)op->state;

    state->group = group->id;
    grpc_op_topic(op, bytes_from_text(state->named->topic->name), queue_on_topic);
}

/* The step that gives up is here the one that answers, whatever the outcome. */
static void queue_on_outcome(struct shard_op *head)
{
    struct router_request *route = &((struct queue_state *)head->context)->route;

    if (!router_request_has_time(route) || !router_request_retry(route, head->status))
        route->steps->give_up(route, head->status);
}

static void queue_cancel(struct grpc_op *op)
{
    if (op->state != NULL && router_request_cancel(&((struct queue_state *)op->state)->route))
        grpc_op_unhold(op);
}

/* ---- QueryOffset, GetOffset ------------------------------------------------------------------ */

static void query_attempt(struct router_request *route)
{
    struct queue_state *state = CONTAINER_OF(route, struct queue_state, route);

    state->query = (struct shard_query){
        .head = { .kind = SHARD_OP_QUERY, .done = queue_on_outcome, .context = state },
        .topic = state->topic,
        .queue = state->queue,
        .kind = state->offset_kind,
        .time_ms = state->time_ms,
        .group = state->group
    };
    router_request_submit(route, &state->query.head, route->until_ns);
}

static void query_answer(struct router_request *route, enum status status)
{
    struct queue_state *state = CONTAINER_OF(route, struct queue_state, route);
    struct grpc_op *op = state->op;
    PB(QueryOffsetResponse) answer = PB_INIT(QUERY_OFFSET_RESPONSE); /* GetOffset's is the same */
    PB(Status) ok = grpc_op_status(CODE_OK, "OK");

    if (!grpc_op_resume(op))
        return;
    answer.status = &ok;
    answer.offset = (int64_t)state->query.offset;
    if (status == STATUS_OK)
        grpc_op_answer(op, &answer.base);
    else if (status == STATUS_NOT_FOUND)
        grpc_op_refuse_with(op, CODE_OFFSET_NOT_FOUND,
            "the group has no offset in this queue: it was never given a message of it");
    else
        grpc_op_fail(op, status, ANSWER_RECEIVE);
}

static const struct router_steps query_steps = { .attempt = query_attempt,
    .give_up = query_answer };

static bool query_check(
    const PB(QueryOffsetRequest) * request, struct queue_state *state, struct refusal *refusal)
{
    const Google__Protobuf__Timestamp *time = request->timestamp;

    if (request->query_offset_policy == PB_ENUM(QUERY_OFFSET_POLICY__BEGINNING)) {
        state->offset_kind = SHARD_OFFSET_MIN;
        return true;
    }
    if (request->query_offset_policy == PB_ENUM(QUERY_OFFSET_POLICY__END)) {
        state->offset_kind = SHARD_OFFSET_MAX;
        return true;
    }
    if (request->query_offset_policy != PB_ENUM(QUERY_OFFSET_POLICY__TIMESTAMP))
        return grpc_answer_refuse(refusal, CODE_BAD_REQUEST, "the offset policy %d is not known",
            (int)request->query_offset_policy);
    if (time == NULL || time->seconds < 0 || time->seconds > INT64_MAX / 1000000)
        return grpc_answer_refuse(
            refusal, CODE_BAD_REQUEST, "an offset by time needs the timestamp");
    state->offset_kind = SHARD_OFFSET_TIME;
    state->time_ms = (uint64_t)time->seconds * 1000u;
    if (time->nanos > 0)
        state->time_ms += (uint64_t)time->nanos / 1000000u;
    return true;
}

static void query_run(struct grpc_op *op)
{
    const PB(QueryOffsetRequest) *request = (const PB(QueryOffsetRequest) *)op->request;
    struct queue_state *state = queue_begin(op, request->message_queue, &query_steps);
    struct refusal refusal;

    if (state == NULL)
        return;
    if (!query_check(request, state, &refusal)) {
        grpc_op_refuse(op, &refusal);
        return;
    }
    if (BUG(op->node->env, count_crossed))
        op->grant.instance = (struct instance_id){ 1 };
    grpc_op_topic(op, bytes_from_text(state->named->topic->name), queue_on_topic);
}

const struct grpc_op_rpc grpc_queue_query_rpc = {
    .request = PB_DESCRIPTOR(query_offset_request), .run = query_run, .cancel = queue_cancel
};

static void get_run(struct grpc_op *op)
{
    const PB(GetOffsetRequest) *request = (const PB(GetOffsetRequest) *)op->request;
    struct queue_state *state =
        queue_begin_of(op, request->group, request->message_queue, &query_steps);

    if (state == NULL)
        return;
    if (BUG(op->node->env, offset_crossed))
        op->grant.instance = (struct instance_id){ 1 };
    state->offset_kind = SHARD_OFFSET_GROUP;
    grpc_op_group(op, bytes_from_text(request->group->name), queue_on_group);
}

const struct grpc_op_rpc grpc_queue_get_rpc = {
    .request = PB_DESCRIPTOR(get_offset_request), .run = get_run, .cancel = queue_cancel
};

/* ---- UpdateOffset ---------------------------------------------------------------------------- */

static void update_attempt(struct router_request *route)
{
    struct queue_state *state = CONTAINER_OF(route, struct queue_state, route);

    state->set = (struct shard_offset_set){
        .head = { .kind = SHARD_OP_OFFSET_SET, .done = queue_on_outcome, .context = state },
        .group = state->group,
        .topic = state->topic,
        .queue = state->queue,
        .offset = state->offset
    };
    router_request_submit(route, &state->set.head, route->until_ns);
}

static void update_answer(struct router_request *route, enum status status)
{
    struct grpc_op *op = CONTAINER_OF(route, struct queue_state, route)->op;

    if (!grpc_op_resume(op))
        return;
    if (status == STATUS_OK)
        grpc_op_answer_ok(op);
    else if (status == STATUS_INVALID)
        grpc_op_refuse_with(
            op, CODE_ILLEGAL_OFFSET, "the offset is behind the queue's newest message");
    else
        grpc_op_fail(op, status, ANSWER_RECEIPT);
}

static const struct router_steps update_steps = { .attempt = update_attempt,
    .give_up = update_answer };

static void update_run(struct grpc_op *op)
{
    const PB(UpdateOffsetRequest) *request = (const PB(UpdateOffsetRequest) *)op->request;
    struct queue_state *state =
        queue_begin_of(op, request->group, request->message_queue, &update_steps);

    if (state == NULL)
        return;
    state->offset = (uint64_t)request->offset;
    if (request->offset < 0)
        grpc_op_refuse_with(op, CODE_ILLEGAL_OFFSET, "an offset is not negative");
    else
        grpc_op_group(op, bytes_from_text(request->group->name), queue_on_group);
}

const struct grpc_op_rpc grpc_queue_update_rpc = {
    .request = PB_DESCRIPTOR(update_offset_request), .run = update_run, .cancel = queue_cancel
};

/* ---- PullMessage ----------------------------------------------------------------------------- */

static void pull_on_outcome(struct shard_op *head)
{
    struct queue_state *state = (struct queue_state *)head->context;
    struct grpc_op *op = state->op;

    state->is_at_shard = false;
    if (head->status == STATUS_NOT_FOUND && state->pull.next_offset > state->offset &&
        state->pull.is_waiting && !state->is_over && router_request_has_time(&state->route)) {
        state->offset = state->pull.next_offset; /* its time is not over: on from there */
        router_request_restart(&state->route, env_now_ns(op->gateway->env));
        return;
    }
    if (head->status != STATUS_THROTTLED) {
        queue_on_outcome(head);
        return;
    }
    uint64_t at_ns = op->call == NULL
                         ? 0
                         : throttled_backoff_begin(&state->backoff, op->node, op->grant.instance,
                               &head->refusal, op->begun_ns, state->poll_until_ns, op->until_ns);
    if (at_ns != 0)
        router_request_restart(&state->route, at_ns);
    else /* slowed, never failed */
        state->route.steps->give_up(&state->route, STATUS_NOT_FOUND);
}

static void pull_attempt(struct router_request *route)
{
    struct queue_state *state = CONTAINER_OF(route, struct queue_state, route);
    struct grpc_op *op = state->op;
    int32_t batch = ((const PB(PullMessageRequest) *)op->request)->batch_size;
    bool has_time = env_now_ns(op->gateway->env) < state->poll_until_ns;

    throttled_backoff_end(&state->backoff);
    state->pull = (struct shard_pull){
        .head = { .kind = SHARD_OP_PULL, .done = pull_on_outcome, .context = state },
        .topic = state->topic,
        .queue = state->queue,
        .offset = state->offset,
        .message_max = batch < 1 ? 1 : (uint32_t)u64_min((uint64_t)batch, RECEIVE_MESSAGES_MAX),
        .filter = state->filter,
        .is_waiting = has_time && !state->is_over && !op->node->is_stopping,
        .next_offset = state->offset
    };
    state->is_at_shard = true;
    router_request_submit(route, &state->pull.head,
        u64_max(op->until_ns, state->poll_until_ns + GATEWAY_MARGIN_SEND_MS * NS_PER_MS));
}

/* False: there is no memory. */
static bool pull_send_frames(struct queue_state *state, PB(Status) status)
{
    const struct shard_pull *pull = &state->pull;
    struct grpc_op *op = state->op;
    uint32_t count = status.code == PB_ENUM(CODE__OK) ? pull->message_count : 0;
    PB(PullMessageResponse) last = PB_INIT(PULL_MESSAGE_RESPONSE);
    const struct ProtobufCMessage *frame = &last.base;

    if (grpc_messages_send(op, &status, state->named->topic, pull->messages, count, NULL) !=
        STATUS_OK)
        return false;
    if (count > 0)
        metering_received(
            op->node->metering, pull->topic, (struct group_id){ 0 }, pull->messages, count);
    last.content_case = PB_ENUM(PULL_MESSAGE_RESPONSE__CONTENT_NEXT_OFFSET);
    last.next_offset = (int64_t)pull->next_offset;
    return grpc_op_send_all(op, &frame, 1);
}

static void pull_answer(struct router_request *route, enum status status)
{
    struct queue_state *state = CONTAINER_OF(route, struct queue_state, route);
    struct grpc_op *op = state->op;
    PB(Status) first = grpc_op_status(CODE_OK, "OK");

    env_timer_stop(op->gateway->env, &state->timer);
    throttled_backoff_end(&state->backoff);
    op->node->metrics.receive_count++;
    if (!grpc_op_resume(op))
        return;
    const struct view_topic *topic = cluster_view_topic_by_id(op->node->view, state->topic);
    if (status == STATUS_OK && topic != NULL && (topic->permission & META_PERM_READ) == 0)
        status = STATUS_DENIED; /* closed while it waited */
    if (status == STATUS_NOT_FOUND) {
        first = grpc_op_status(CODE_MESSAGE_NOT_FOUND, "no new message");
    } else if (status == STATUS_INVALID) {
        first = grpc_op_status(
            CODE_ILLEGAL_OFFSET, "the offset lies outside the queue: go on at next_offset");
    } else if (status != STATUS_OK) {
        grpc_op_fail(op, status, ANSWER_RECEIVE);
        return;
    }
    if (pull_send_frames(state, first))
        grpc_op_finish(op, GRPC_OK, NULL);
    else
        grpc_op_finish(op, GRPC_RESOURCE_EXHAUSTED, "no memory for the answer");
}

static const struct router_steps pull_steps = { .attempt = pull_attempt, .give_up = pull_answer };

static void pull_stop_waiting(struct grpc_op *op)
{
    struct queue_state *state = (struct queue_state *)op->state;

    if (state == NULL)
        return;
    state->is_over = true;
    if (state->is_at_shard)
        router_cancel(op->node, &state->route.call, &state->pull.head);
}

/* A pull that does not wait gets its answer, even if a block has to be loaded for it. */
static void pull_on_timer(struct env_timer *timer)
{
    struct queue_state *state = CONTAINER_OF(timer, struct queue_state, timer);

    state->is_over = true;
    if (state->pull.is_waiting)
        pull_stop_waiting(state->op);
}

static void pull_on_topic(struct grpc_op *op, const struct view_topic *topic)
{
    struct queue_state *state = (struct queue_state *)op->state;

    if (!queue_locate(state, topic))
        return;
    env_timer_start(op->gateway->env, &state->timer, state->poll_until_ns, pull_on_timer);
    grpc_op_hold(op);
    router_request_start(op->node, &state->route, NULL);
}

static void pull_run(struct grpc_op *op)
{
    const PB(PullMessageRequest) *request = (const PB(PullMessageRequest) *)op->request;
    struct queue_state *state =
        queue_begin_of(op, request->group, request->message_queue, &pull_steps);
    uint64_t wanted_ms = u64_min(
        grpc_check_duration_ms(request->long_polling_timeout), op->node->config->poll_max_ms);
    struct refusal refusal;

    if (state == NULL)
        return;
    if (!grpc_filter_of(op, request->filter_expression, &state->filter, &refusal)) {
        grpc_op_refuse(op, &refusal);
        return;
    }
    if (request->offset < 0) {
        grpc_op_refuse_with(op, CODE_ILLEGAL_OFFSET, "an offset is not negative");
        return;
    }
    state->offset = (uint64_t)request->offset;
    state->poll_until_ns = op->begun_ns + wanted_ms * NS_PER_MS;
    if (op->call->deadline_ns != 0)
        state->poll_until_ns = u64_min(state->poll_until_ns, op->until_ns);
    grpc_op_topic(op, bytes_from_text(state->named->topic->name), pull_on_topic);
}

static void pull_cancel(struct grpc_op *op)
{
    struct queue_state *state = (struct queue_state *)op->state;

    if (state == NULL)
        return;
    env_timer_stop(op->gateway->env, &state->timer);
    throttled_backoff_end(&state->backoff);
    queue_cancel(op);
    pull_stop_waiting(op);
}

const struct grpc_op_rpc grpc_queue_pull_rpc = { .request = PB_DESCRIPTOR(pull_message_request),
    .run = pull_run,
    .cancel = pull_cancel,
    .stop = pull_stop_waiting };
