/* QueryOffset, GetOffset, UpdateOffset and PullMessage (compute/broker/consume/queue.h). The frames
 * of a pull are the status, the messages, and next_offset. The last is sent even without a
 * message. */
#include <apache/rocketmq/v2/service.pb-c.h>

#include "compute/broker/consume/queue.h"
#include "compute/broker/consume/unpack.h"
#include "compute/broker/origin.h"
#include "compute/broker/tenant.h"
#include "compute/broker/validate.h"
#include "compute/gateway/grpc/grpc_check.h"
#include "compute/gateway/grpc/grpc_private.h"
#include "compute/quota/metering.h"

#define NS_PER_MS UINT64_C(1000000)

static struct queue_op *begin(
    struct grpc_op *op, const PB(MessageQueue) * queue, unsigned actions, request_next done)
{
    struct queue_name name = { 0 };

    if (queue != NULL)
        name = (struct queue_name){ .topic = GRPC_NAME(queue->topic),
            .broker = queue->broker == NULL ? "" : queue->broker->name,
            .shard = grpc_check_shard_number(queue),
            .id = queue->id };
    struct queue_op *created = queue_create(&op->base, &name, done);
    return created != NULL && request_may(&op->base, actions, ACCESS_TOPIC, name.topic) ? created
                                                                                        : NULL;
}

static struct queue_op *begin_of_group(struct grpc_op *op, const PB(Resource) * group,
    const PB(MessageQueue) * queue, unsigned actions, request_next done)
{
    struct refusal refusal;

    if (!validate_group(GRPC_NAME(group), &refusal))
        grpc_op_refuse(op, &refusal);
    else if (request_may(&op->base, actions, ACCESS_GROUP, GRPC_NAME(group)))
        return begin(op, queue, actions, done);
    return NULL;
}

/* ---- offsets --------------------------------------------------------------------------------- */

/* The answers of QueryOffset and GetOffset have the same fields. */
static void offset_answer(struct request *base)
{
    PB(QueryOffsetResponse) answer = PB_INIT(QUERY_OFFSET_RESPONSE);
    PB(Status) ok = grpc_op_status(CODE_OK, "OK");

    answer.status = &ok;
    answer.offset = (int64_t)((const struct queue_op *)base->state)->query.offset;
    grpc_op_answer(grpc_op_of(base), &answer.base);
}

static bool decode_policy(
    struct request *base, const PB(QueryOffsetRequest) * request, struct queue_op *queue)
{
    const Google__Protobuf__Timestamp *time = request->timestamp;

    if (request->query_offset_policy == PB_ENUM(QUERY_OFFSET_POLICY__BEGINNING)) {
        queue->offset_kind = SHARD_OFFSET_MIN;
        return true;
    }
    if (request->query_offset_policy == PB_ENUM(QUERY_OFFSET_POLICY__END)) {
        queue->offset_kind = SHARD_OFFSET_MAX;
        return true;
    }
    if (request->query_offset_policy != PB_ENUM(QUERY_OFFSET_POLICY__TIMESTAMP))
        return request_refuse_with(base, CODE_BAD_REQUEST, "the offset policy %d is not known",
            (int)request->query_offset_policy);
    if (time == NULL || time->seconds < 0 || time->seconds > INT64_MAX / 1000000)
        return request_refuse_with(base, CODE_BAD_REQUEST, "an offset by time needs the timestamp");
    queue->offset_kind = SHARD_OFFSET_TIME;
    queue->time_ms = (uint64_t)time->seconds * 1000u;
    if (time->nanos > 0)
        queue->time_ms += (uint64_t)time->nanos / 1000000u;
    return true;
}

static void query_run(struct grpc_op *op)
{
    const PB(QueryOffsetRequest) *request = (const PB(QueryOffsetRequest) *)op->request;
    struct queue_op *queue =
        begin(op, request->message_queue, ACCESS_SUB | ACCESS_GET, offset_answer);

    if (queue != NULL && decode_policy(&op->base, request, queue))
        queue_query_offset(queue);
}

const struct grpc_op_rpc grpc_queue_query_rpc = {
    .request = PB_DESCRIPTOR(query_offset_request), .run = query_run, .cancel = queue_cancel
};

static void get_run(struct grpc_op *op)
{
    const PB(GetOffsetRequest) *request = (const PB(GetOffsetRequest) *)op->request;
    struct queue_op *queue = begin_of_group(
        op, request->group, request->message_queue, ACCESS_SUB | ACCESS_GET, offset_answer);

    if (queue != NULL)
        queue_get_offset(queue, GRPC_NAME(request->group));
}

const struct grpc_op_rpc grpc_queue_get_rpc = {
    .request = PB_DESCRIPTOR(get_offset_request), .run = get_run, .cancel = queue_cancel
};

/* Such a client overwrites a reset, so operators have to see it among the group's members. */
static void update_answer(struct request *base)
{
    struct session *session =
        broker_has_format(base->broker, FORMAT_CUSTODY) ? tenant_session(base) : NULL;

    if (session != NULL && session->kind == SESSION_UNKNOWN) {
        session->group = ((const struct queue_op *)base->state)->group;
        session->has_set_offset = true;
    }
    grpc_op_answer_ok(base);
}

static void update_run(struct grpc_op *op)
{
    const PB(UpdateOffsetRequest) *request = (const PB(UpdateOffsetRequest) *)op->request;
    struct queue_op *queue =
        begin_of_group(op, request->group, request->message_queue, ACCESS_SUB, update_answer);

    if (queue == NULL)
        return;
    queue->offset = request->offset;
    queue_update_offset(queue, GRPC_NAME(request->group));
}

const struct grpc_op_rpc grpc_queue_update_rpc = {
    .request = PB_DESCRIPTOR(update_offset_request), .run = update_run, .cancel = queue_cancel
};

/* ---- PullMessage ----------------------------------------------------------------------------- */

static void pull_answer(struct request *base);

static void pull_on_unpacked(void *context, const struct record_message *messages)
{
    struct request *base = (struct request *)context;

    if (!request_resume(base))
        return;
    ((struct queue_op *)base->state)->pull.messages = messages;
    pull_answer(base);
}

static void pull_answer(struct request *base)
{
    struct grpc_op *op = grpc_op_of(base);
    const struct queue_op *queue = (const struct queue_op *)base->state;
    const struct shard_pull *pull = &queue->pull;
    uint32_t count = queue->status == STATUS_OK ? pull->message_count : 0;
    PB(Resource) *topic = ((const PB(PullMessageRequest) *)op->request)->message_queue->topic;
    PB(Status) first = grpc_op_status(CODE_OK, "OK");
    PB(PullMessageResponse) last = PB_INIT(PULL_MESSAGE_RESPONSE);
    const struct ProtobufCMessage *frame = &last.base;

    if (unpack_is_needed(pull->messages, count)) {
        request_hold(base);
        unpack_messages(base->broker, pull->messages, count, !sdk_has(&base->sdk, SDK_LACKS_GZIP),
            pull_on_unpacked, base);
        return;
    }
    if (queue->status == STATUS_NOT_FOUND)
        first = grpc_op_status(CODE_MESSAGE_NOT_FOUND, "no new message");
    else if (queue->status == STATUS_INVALID)
        first = grpc_op_status(
            CODE_ILLEGAL_OFFSET, "the offset lies outside the queue: continue at next_offset");
    last.content_case = PB_ENUM(PULL_MESSAGE_RESPONSE__CONTENT_NEXT_OFFSET);
    last.next_offset = (int64_t)pull->next_offset;

    bool is_sent = grpc_messages_send(op, &first, topic, pull->messages, count, NULL) == STATUS_OK;
    if (is_sent && count > 0)
        metering_received(
            base->broker->metering, pull->topic, (struct group_id){ 0 }, pull->messages, count);
    if (is_sent && grpc_op_send_all(op, &frame, 1))
        grpc_op_finish(op, GRPC_OK, NULL);
    else
        grpc_op_finish(op, GRPC_RESOURCE_EXHAUSTED, "no memory for the answer");
}

/* This pull names its group to no shard, so the gateway has to enforce a pause. */
static bool check_not_paused(struct request *base)
{
    const PB(PullMessageRequest) *request =
        (const PB(PullMessageRequest) *)grpc_op_of(base)->request;
    const struct view_group *group =
        cluster_view_group(base->broker->view, base->grant.instance, GRPC_NAME(request->group));

    return group == NULL || !group->is_paused ||
           request_refuse_with(base, CODE_FORBIDDEN,
               "group \"%s\" is paused until `tidectl group resume`", group->name);
}

/* The answer ends before a denied message, so the client cannot move past it. */
static void pull_on_read(struct request *base)
{
    struct queue_op *queue = (struct queue_op *)base->state;
    struct shard_pull *pull = &queue->pull;

    if (!check_not_paused(base))
        return;
    if (queue->status == STATUS_OK && !origin_cut_pull(base, pull))
        origin_refuse(base, &pull->messages[0]);
    else
        pull_answer(base);
}

/* The application chooses its offsets, so only one beyond the queue's end is known to be stale. */
static bool pull_prepare(struct request *base, const struct view_topic *topic)
{
    if (topic->reused_ms != 0)
        ((struct queue_op *)base->state)->reader = queue_reader(topic, 1, SHARD_ORIGIN_CURRENT);
    return true;
}

static void pull_run(struct grpc_op *op)
{
    const PB(PullMessageRequest) *request = (const PB(PullMessageRequest) *)op->request;
    struct request *base = &op->base;
    struct queue_op *queue =
        begin_of_group(op, request->group, request->message_queue, ACCESS_SUB, pull_on_read);
    uint64_t wanted_ms =
        u64_min(grpc_duration_ms(request->long_polling_timeout), base->broker->config->poll_max_ms);
    struct refusal refusal;

    if (queue == NULL || !check_not_paused(base))
        return;
    if (!grpc_check_served_filter(base, request->filter_expression, &queue->filter, &refusal)) {
        grpc_op_refuse(op, &refusal);
        return;
    }
    queue->offset = request->offset;
    queue->message_max = request->batch_size < 1 ? 1
                                                 : (uint32_t)u64_min((uint64_t)request->batch_size,
                                                       RECEIVE_MESSAGES_MAX);
    uint64_t left_ns = base->has_deadline ? base->until_ns - base->begun_ns : UINT64_MAX;
    queue->poll_until_ns =
        base->begun_ns + request_poll_ns(base, u64_min(wanted_ms * NS_PER_MS, left_ns));
    /* An operator's `message tail` must not keep a topic from growing. */
    if (strncmp(base->client_id, "tidectl@", strlen("tidectl@")) != 0)
        queue->uses = META_USE_PULLED | META_USE_ASSIGNED;
    queue->prepare = pull_prepare;
    queue_pull(queue);
}

static void pull_recheck(struct grpc_op *op)
{
    const PB(PullMessageRequest) *request = (const PB(PullMessageRequest) *)op->request;

    if (request != NULL && request->message_queue != NULL &&
        !request_may_consume(
            &op->base, GRPC_NAME(request->message_queue->topic), GRPC_NAME(request->group)))
        queue_stop_pull(&op->base);
}

const struct grpc_op_rpc grpc_queue_pull_rpc = { .request = PB_DESCRIPTOR(pull_message_request),
    .run = pull_run,
    .cancel = queue_cancel,
    .stop = queue_stop_pull,
    .recheck = pull_recheck };
