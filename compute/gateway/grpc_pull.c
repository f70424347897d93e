/* PullMessage: messages of one queue from an offset on, without a delivery. Frames: Status,
 * messages, next_offset; next_offset also when there was nothing, or the offset lies outside the
 * queue. A pull with nothing to give waits at the queue's shard until there is something or its
 * time is over. */
#include <apache/rocketmq/v2/service.pb-c.h>

#include "base/list.h"
#include "compute/gateway/grpc_check.h"
#include "compute/gateway/grpc_private.h"
#include "compute/rest.h"
#include "compute/router/router.h"
#include "compute/metering.h"

#define NS_PER_MS UINT64_C(1000000)

struct pull_state {
    struct grpc_place place;
    struct shard_pull pull;
    struct topic_id topic;
    struct bytes *tags;
    uint32_t tag_count;
    uint64_t until_ns; /* waits until then */
    bool is_asking;
    bool is_over; /* its time, or its call */
    struct rest rest;
    struct env_timer timer;
};

static const PB(PullMessageRequest) * pull_request(const struct grpc_op *op)
{
    return (const PB(PullMessageRequest) *)op->request;
}

static void pull_stop_waiting(struct grpc_op *op)
{
    struct pull_state *state = (struct pull_state *)op->state;

    state->is_over = true;
    if (state->is_asking)
        router_cancel(op->node, &state->place.call, &state->pull.head);
}

static void pull_on_timer(struct env_timer *timer)
{
    pull_stop_waiting(CONTAINER_OF(timer, struct pull_state, timer)->place.op);
}

/* ---- the answer --------------------------------------------------------------------------------
 */

static bool pull_send_status(struct grpc_op *op, enum client_code code, const char *text)
{
    PB(PullMessageResponse) frame = PB_INIT(PULL_MESSAGE_RESPONSE);
    PB(Status) status = PB_INIT(STATUS);

    status.code = (Apache__Rocketmq__V2__Code)code;
    status.message = (char *)(uintptr_t)text;
    frame.content_case = PB_ENUM(PULL_MESSAGE_RESPONSE__CONTENT_STATUS);
    frame.status = &status;
    return grpc_op_send(op, &frame.base);
}

static bool pull_send_messages(struct grpc_op *op, const struct shard_pull *pull)
{
    for (uint32_t i = 0; i < pull->message_count; i++) {
        PB(PullMessageResponse) frame = PB_INIT(PULL_MESSAGE_RESPONSE);

        frame.content_case = PB_ENUM(PULL_MESSAGE_RESPONSE__CONTENT_MESSAGE);
        frame.message = grpc_frame_message(
            op, pull_request(op)->message_queue->topic, &pull->messages[i], NULL);
        if (op->is_short || !grpc_op_send(op, &frame.base))
            return false;
        op->node->metrics.receive_message_count++;
    }
    metering_received(op->node->metering, pull->topic, (struct group_id){ 0 }, pull->messages,
        pull->message_count);
    return true;
}

static void pull_answer(struct grpc_op *op, const struct shard_pull *pull, enum status status)
{
    PB(PullMessageResponse) last = PB_INIT(PULL_MESSAGE_RESPONSE);
    bool is_sent = false;

    if (status == STATUS_OK)
        is_sent = pull_send_status(op, CODE_OK, "OK") && pull_send_messages(op, pull);
    else if (status == STATUS_NOT_FOUND)
        is_sent = pull_send_status(op, CODE_MESSAGE_NOT_FOUND, "no new message");
    else
        is_sent = pull_send_status(
            op, CODE_ILLEGAL_OFFSET, "the offset lies outside the queue: go on at next_offset");
    last.content_case = PB_ENUM(PULL_MESSAGE_RESPONSE__CONTENT_NEXT_OFFSET);
    last.next_offset = (int64_t)pull->next_offset;
    if (!is_sent || !grpc_op_send(op, &last.base))
        grpc_op_finish(op, GRPC_RESOURCE_EXHAUSTED, "no memory for the answer");
    else
        grpc_op_finish(op, GRPC_OK, NULL);
}

static void pull_settle(struct grpc_place *place, enum status status)
{
    struct grpc_op *op = place->op;
    struct pull_state *state = CONTAINER_OF(place, struct pull_state, place);

    env_timer_stop(op->gateway->env, &state->timer);
    rest_end(&state->rest);
    op->node->metrics.receive_count++;
    if (!grpc_op_resume(op))
        return;
    const struct view_topic *topic = cluster_view_topic_by_id(op->node->view, state->topic);
    if (status == STATUS_OK && topic != NULL && (topic->permission & META_PERM_READ) == 0)
        status = STATUS_DENIED; /* closed while it waited */
    if (status == STATUS_OK || status == STATUS_NOT_FOUND || status == STATUS_INVALID)
        pull_answer(op, &state->pull, status);
    else
        grpc_op_fail(op, status, ANSWER_RECEIVE);
}

/* ---- the pull ----------------------------------------------------------------------------------
 */

static void pull_on_done(struct shard_op *pull)
{
    struct pull_state *state = (struct pull_state *)pull->context;
    struct grpc_op *op = state->place.op;

    state->is_asking = false;
    if (pull->status != STATUS_THROTTLED) {
        grpc_place_outcome(&state->place, pull->status);
        return;
    }
    uint64_t at_ns = op->call == NULL
                         ? 0
                         : rest_begin(&state->rest, op->node, op->grant.instance, &pull->refusal,
                               op->begun_ns, state->until_ns, op->until_ns);
    if (at_ns != 0)
        grpc_place_again(&state->place, at_ns);
    else /* slowed, never failed */
        grpc_place_outcome(&state->place, STATUS_NOT_FOUND);
}

static void pull_submit(struct grpc_place *place, const struct router_target *target)
{
    struct grpc_op *op = place->op;
    struct pull_state *state = CONTAINER_OF(place, struct pull_state, place);
    const PB(PullMessageRequest) *request = pull_request(op);
    bool has_time = env_now_ns(op->gateway->env) < state->until_ns;

    rest_end(&state->rest);
    state->pull = (struct shard_pull){
        .head = { .kind = SHARD_OP_PULL, .done = pull_on_done, .context = state },
        .topic = state->topic,
        .queue = place->queue,
        .offset = (uint64_t)request->offset,
        .message_max = request->batch_size < 1                      ? 1
                       : request->batch_size > RECEIVE_MESSAGES_MAX ? RECEIVE_MESSAGES_MAX
                                                                    : (uint32_t)request->batch_size,
        .tags = state->tags,
        .tag_count = state->tag_count,
        .is_waiting = has_time && !state->is_over && !op->node->is_stopping
    };
    state->pull.next_offset = state->pull.offset;
    state->is_asking = true;
    router_submit(op->node, target, &place->call, &state->pull.head,
        u64_max(op->until_ns, state->until_ns + GATEWAY_MARGIN_SEND_MS * NS_PER_MS));
}

static void pull_on_topic(struct grpc_op *op, const struct view_topic *topic)
{
    struct pull_state *state = (struct pull_state *)op->state;

    if (access_authorize(op->node->access, &op->grant, ACCESS_SUBSCRIBE, topic, NULL) !=
        STATUS_OK) {
        grpc_op_refuse_with(
            op, CODE_FORBIDDEN, "no readable queue: topic \"%s\" may not be read", topic->name);
        return;
    }
    if (!grpc_place_find(op, topic, pull_request(op)->message_queue, &state->place))
        return;
    state->topic = topic->id;
    state->place.submit = pull_submit;
    state->place.settle = pull_settle;
    state->place.op = op;
    env_timer_start(op->gateway->env, &state->timer, state->until_ns, pull_on_timer);
    grpc_place_start(op, &state->place);
}

static void pull_run(struct grpc_op *op)
{
    const PB(PullMessageRequest) *request = pull_request(op);
    struct pull_state *state = (struct pull_state *)grpc_op_alloc(op, sizeof(*state));
    uint64_t wanted_ms = u64_min(
        grpc_check_duration_ms(request->long_polling_timeout), op->node->config->poll_max_ms);
    uint64_t limit_ns = op->until_ns;
    struct refusal refusal;

    if (state == NULL)
        return;
    op->state = state;
    if (!grpc_check_group(request->group, &refusal) ||
        !grpc_check_topic(
            request->message_queue == NULL ? NULL : request->message_queue->topic, &refusal) ||
        !grpc_check_filter(
            request->filter_expression, &op->arena, &state->tags, &state->tag_count, &refusal)) {
        grpc_op_refuse(op, &refusal);
        return;
    }
    if (request->offset < 0) {
        grpc_op_refuse_with(op, CODE_ILLEGAL_OFFSET, "an offset is not negative");
        return;
    }
    state->until_ns = op->begun_ns + wanted_ms * NS_PER_MS;
    if (op->call->deadline_ns != 0)
        state->until_ns = u64_min(state->until_ns, limit_ns);
    grpc_op_topic(op, bytes_from_text(request->message_queue->topic->name), pull_on_topic);
}

static void pull_cancel(struct grpc_op *op)
{
    struct pull_state *state = (struct pull_state *)op->state;

    if (state == NULL || state->place.op == NULL)
        return;
    env_timer_stop(op->gateway->env, &state->timer);
    rest_end(&state->rest);
    grpc_place_cancel(&state->place);
    pull_stop_waiting(op);
}

static const struct grpc_op_rpc pull_rpc = { PB_DESCRIPTOR(pull_message_request), pull_run,
    pull_cancel, NULL, false };

void grpc_pull_on_message(struct grpc_call *call, struct bytes message, void *context)
{
    grpc_op_begin((struct grpc_gateway *)context, call, message, &pull_rpc);
}

void grpc_pull_stop(struct grpc_gateway *gateway)
{
    struct grpc_op *op;

    DL_FOREACH(gateway->ops, op)
    {
        if (op->rpc == &pull_rpc && op->state != NULL &&
            ((struct pull_state *)op->state)->place.op != NULL)
            pull_stop_waiting(op);
    }
}
