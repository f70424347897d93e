/* See grpc_delay.h. A recall whose shard does not serve is held, and one whose answer was lost is
 * asked again: recalling twice is recalling once. Refusals have the code that RocketMQ gives. */
#include "compute/gateway/grpc/grpc_delay.h"

#include <apache/rocketmq/v2/service.pb-c.h>

#include "base/config.h"
#include "compute/gateway/grpc/grpc_check.h"
#include "compute/broker/recall.h"
#include "compute/shard/core/sent_ids.h"

#define SECONDS_MAX INT64_C(253402300799) /* of a Timestamp: the end of the year 9999 */
#define CLOCKS_APART_MS 1000u                 /* a shard's owner may be so far ahead of this node */

/* ---- sending --------------------------------------------------------------------------------- */

/* Fractions of a millisecond are rounded up: never early. 0: it is no time. */
static uint64_t delay_time_ms(const Google__Protobuf__Timestamp *time)
{
    if (time->seconds < 0 || time->seconds > SECONDS_MAX || time->nanos < 0 ||
        time->nanos > 999999999)
        return 0;
    return u64_max(
        1, (uint64_t)time->seconds * 1000u + ((uint64_t)time->nanos + 999999u) / 1000000u);
}

bool grpc_delay_fill(
    struct grpc_op *op, const PB(SendMessageRequest) * request, struct record_message *messages)
{
    const struct view_instance *instance = grpc_op_instance(op);
    uint64_t max_ms = instance == NULL ? INSTANCE_DELAY_MS_DEFAULT : instance->max_delay_ms;
    uint64_t now_ms = cluster_view_time_ms(op->node->view);
    char limit[CONFIG_NUMBER_BYTES];

    if (*cluster_view_format(op->node->view) < FORMAT_TYPES) {
        grpc_op_refuse_with(op, CODE_UNSUPPORTED,
            "DELAY messages need format %u: `tidectl cluster upgrade finalize` ends the upgrade",
            FORMAT_TYPES);
        return false;
    }
    for (size_t i = 0; i < request->n_messages; i++) {
        uint64_t due_ms =
            delay_time_ms(request->messages[i]->system_properties->delivery_timestamp);

        messages[i].delivery_time_ms = due_ms;
        if (due_ms == 0) {
            grpc_op_refuse_with(op, CODE_ILLEGAL_DELIVERY_TIME,
                "the delivery time is none of the years 1970 to 9999: has it overflowed? Nothing "
                "was stored");
            return false;
        }
        if (due_ms <= now_ms + max_ms)
            continue;
        config_format_duration_ms(max_ms, limit);
        grpc_op_refuse_with(op, CODE_ILLEGAL_DELIVERY_TIME,
            "the delivery time is %llu s ahead, the limit is %s: nothing was stored; `tidectl "
            "instance update --max-delay` changes the limit (the max delay time of message is too "
            "large, max is %llu)",
            (unsigned long long)(due_ms - now_ms) / 1000, limit, (unsigned long long)max_ms);
        return false;
    }
    return true;
}

/* A message that waits has no offset yet. */
bool grpc_delay_answer(
    struct grpc_op *op, const struct send_op *send, PB(SendResultEntry) * entries)
{
    const struct view_instance *instance = grpc_op_instance(op);
    const struct view_shard *shard = cluster_view_shard(op->node->view, send->route.target.id);
    char *handles = (char *)grpc_op_alloc(op, (size_t)send->message_count * RECALL_TEXT_BYTES);

    for (uint32_t i = 0; i < send->message_count && handles != NULL; i++) {
        struct record_message message = send->messages[i];

        if ((send->offsets[i] & SHARD_TIMER_BIT) != 0)
            entries[i].offset = 0;
        if (instance == NULL || shard == NULL) /* deleted meanwhile */
            continue;
        message.topic = send->topic;
        struct recall recall = { .instance = send->instance,
            .topic = send->topic,
            .shard = shard->row.number,
            .timer = send->offsets[i],
            .due_ms = message.delivery_time_ms,
            .key = sent_ids_key(&message) };
        memcpy(recall.message_id, message.message_id.base, message.message_id.size_bytes);
        entries[i].recall_handle = handles + (size_t)i * RECALL_TEXT_BYTES;
        recall_encode(&recall, instance->receipt_keys, entries[i].recall_handle);
    }
    return handles != NULL;
}

/* ---- RecallMessage --------------------------------------------------------------------------- */

struct recall_state {
    struct grpc_op *op;
    struct recall handle;
    struct router_request route;
    struct shard_recall attempt;
    bool was_lost; /* the answer of an attempt did not come: it may have taken effect */
};

/* The shard does not have the message, although its time has not come. */
static bool recall_is_not_restored(struct recall_state *state)
{
    const struct view_instance *instance = grpc_op_instance(state->op);

    return instance != NULL && instance->restored_ms != 0 &&
           state->handle.due_ms > cluster_view_time_ms(state->op->node->view) + CLOCKS_APART_MS;
}

static void recall_settle(struct router_request *route, enum status status)
{
    struct recall_state *state = CONTAINER_OF(route, struct recall_state, route);
    struct grpc_op *op = state->op;
    PB(RecallMessageResponse) answer = PB_INIT(RECALL_MESSAGE_RESPONSE);
    PB(Status) ok = grpc_op_status(CODE_OK, "OK");

    op->node->metrics.recall_count += status == STATUS_OK;
    if (!grpc_op_resume(op))
        return;
    if (status == STATUS_OK) {
        answer.status = &ok;
        answer.message_id = state->handle.message_id;
        grpc_op_answer(op, &answer.base);
    } else if (status == STATUS_EXPIRED && !state->was_lost && recall_is_not_restored(state)) {
        grpc_op_refuse_with(op, CODE_INTERNAL_SERVER_ERROR,
            "the message is not waiting in this instance, which was restored: a message that was "
            "sent after the backup is not there, and will not be delivered");
    } else if (status == STATUS_EXPIRED && !state->was_lost) {
        grpc_op_refuse_with(op, CODE_INTERNAL_SERVER_ERROR,
            "too late to recall the message: its delivery time has come");
    } else {
        grpc_op_fail(op, state->was_lost ? STATUS_TIMEOUT : status, ANSWER_RECEIPT);
    }
}

static void recall_on_outcome(struct shard_op *head)
{
    struct recall_state *state = (struct recall_state *)head->context;

    state->was_lost |= status_class(head->status) == STATUS_CLASS_UNCERTAIN;
    if (!router_request_retry(&state->route, head->status))
        recall_settle(&state->route, head->status);
}

static void recall_attempt(struct router_request *route)
{
    struct recall_state *state = CONTAINER_OF(route, struct recall_state, route);

    state->attempt = (struct shard_recall){
        .head = { .kind = SHARD_OP_RECALL, .done = recall_on_outcome, .context = state },
        .topic = state->handle.topic,
        .timer = state->handle.timer,
        .due_ms = state->handle.due_ms,
        .key = state->handle.key
    };
    router_request_submit(route, &state->attempt.head, route->until_ns);
}

static const struct router_steps recall_steps = {
    .attempt = recall_attempt, .give_up = recall_settle, .repeats_uncertain = true
};

/* NULL: the op was refused. */
static const struct view_shard *recall_check(
    struct grpc_op *op, const struct view_topic *topic, struct recall *handle)
{
    const PB(RecallMessageRequest) *request = (const PB(RecallMessageRequest) *)op->request;
    const struct view_instance *instance = grpc_op_instance(op);
    const struct view_shard *shard = NULL;

    if (access_authorize(&op->grant, ACCESS_PUBLISH, topic, NULL) != STATUS_OK) {
        grpc_op_refuse_with(op, CODE_FORBIDDEN, "topic \"%s\" may not be written", topic->name);
        return NULL;
    }
    if (topic->type != META_TOPIC_DELAY) {
        grpc_op_refuse_with(op, CODE_MESSAGE_PROPERTY_CONFLICT_WITH_TYPE,
            "only DELAY messages can be recalled, topic \"%s\" takes %s", topic->name,
            grpc_check_message_type_name(topic->type));
        return NULL;
    }
    if (instance != NULL &&
        recall_decode(bytes_from_text(request->recall_handle), instance->id, instance->receipt_keys,
            handle) == STATUS_OK &&
        handle->topic.value == topic->id.value)
        shard = cluster_view_shard_by_number(op->node->view, instance->id, handle->shard);
    if (shard == NULL)
        grpc_op_refuse_with(op, CODE_INTERNAL_SERVER_ERROR,
            "the recall handle is none of topic \"%s\" in this instance: give the one of the "
            "send's receipt, with the topic that it was sent to; a restore without the backup's "
            "secrets makes older handles invalid",
            topic->name);
    return shard;
}

static void recall_on_topic(struct grpc_op *op, const struct view_topic *topic)
{
    struct recall_state *state = (struct recall_state *)grpc_op_alloc(op, sizeof(*state));
    const struct view_shard *shard = state == NULL ? NULL : recall_check(op, topic, &state->handle);

    if (shard == NULL)
        return;
    op->state = state;
    op->node->used_ns = env_turn_ns(op->node->env);
    state->op = op;
    state->route.steps = &recall_steps;
    state->route.shard = shard->row.id;
    state->route.until_ns = op->until_ns;
    grpc_op_hold(op);
    router_request_start(op->node, &state->route, NULL);
}

static void recall_run(struct grpc_op *op)
{
    const PB(RecallMessageRequest) *request = (const PB(RecallMessageRequest) *)op->request;
    struct refusal refusal;

    grpc_route_release_access_point(op);
    if (grpc_check_send_topic(request->topic, &refusal))
        grpc_op_topic(op, bytes_from_text(request->topic->name), recall_on_topic);
    else
        grpc_op_refuse(op, &refusal);
}

/* The call is over: what is only held is given up, what a shard has goes its way. */
static void recall_cancel(struct grpc_op *op)
{
    struct recall_state *state = (struct recall_state *)op->state;

    if (state != NULL && router_request_cancel(&state->route))
        grpc_op_unhold(op);
}

const struct grpc_op_rpc grpc_delay_recall_rpc = {
    .request = PB_DESCRIPTOR(recall_message_request), .run = recall_run, .cancel = recall_cancel
};
