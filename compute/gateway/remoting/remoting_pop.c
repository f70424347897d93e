/* The POP consumers of the classic protocol. A POP is the receive of gRPC consumers, so both kinds
 * can share a group, with its filters, retries and dead letters.
 *
 * A client acknowledges with the message's property POP_CK, which has eight parts:
 *
 *   Apache's meaning   startOffset  popTime  invisibleTime  reviveQid  retry  broker  queue  offset
 *   ours               given        popTime  invisibleTime  attempt    0      broker  queue  offset
 *
 * A client drops a message unseen if its own clock is past popTime plus invisibleTime. If that
 * clock is ahead of cluster time, popTime is moved by the lead, and a ninth part holds the lead.
 *
 * The group's resent copies have a queue of the same number in every shard. So `queue` names one of
 * them as QUEUES_MAX plus the shard's number. The text is not signed: a user who may consume in a
 * group could acknowledge its messages anyway. */
#include <strings.h>

#include "base/text.h"
#include "compute/broker/consume/ack.h"
#include "compute/broker/consume/receive.h"
#include "compute/broker/validate.h"
#include "compute/gateway/remoting/message/remoting_json.h"
#include "compute/gateway/remoting/remoting_client.h"
#include "compute/gateway/remoting/remoting_deliver.h"
#include "compute/gateway/remoting/remoting_route.h"

#define NS_PER_MS        UINT64_C(1000000)
#define WAIT_MS_MAX      15000 /* clients wait a little longer than they ask for */
#define INVISIBLE_MS_MIN 1000u
#define ATTEMPT_TOLD_MAX 16u /* from the next one on, Java acknowledges a message that fails */
#define BORN_MS_MAX      (INT64_MAX / 2) /* Java must be able to add to it */
#define CHECKPOINT_PARTS 9
#define CHECKPOINT_BYTES (NAME_BYTES_MAX + 184)

static bool check_names(struct remoting_op *op, struct bytes topic, struct bytes group)
{
    struct refusal refusal;

    if (validate_topic(topic, &refusal) && validate_group(group, &refusal))
        return request_may(&op->base, ACCESS_SUB, ACCESS_TOPIC, topic) &&
               request_may(&op->base, ACCESS_SUB, ACCESS_GROUP, group);
    request_refuse(&op->base, &refusal);
    return false;
}

static bool check_own_names(struct remoting_op *op)
{
    return check_names(op, remoting_op_field(op, "topic"), remoting_op_field(op, "consumerGroup"));
}

/* ---- 400 and 401: assignments ---------------------------------------------------------------- */

/* Queue -1 stands for all queues. The retry topic gets no assignment: the shards move a group's
 * retries to its receives. */
static void answer_assignment(struct remoting_op *op, const char *topic)
{
    const struct view_instance *instance = remoting_op_instance(op);

    if (instance == NULL)
        return;
    struct json_value *answer = json_make_object(), *list = json_make_array();
    if (remoting_retry_group(bytes_from_text(topic)).size_bytes == 0) {
        struct json_value *assignment = json_make_object(), *queue = json_make_object();

        json_put_text(queue, "brokerName", instance->broker_name);
        json_put_i64(queue, "queueId", -1);
        json_put_text(queue, "topic", topic);
        json_put(assignment, "messageQueue", queue);
        json_put_text(assignment, "mode", "POP");
        json_append(list, assignment);
    }
    json_put(answer, "messageQueueAssignments", list);
    remoting_op_answer_json(op, answer);
}

void remoting_pop_assignment(struct remoting_op *op)
{
    struct json_value *body = remoting_op_json(op);

    if (body == NULL)
        return;
    const char *topic = remoting_json_text(body, "topic");
    if (check_names(
            op, bytes_from_text(topic), bytes_from_text(remoting_json_text(body, "consumerGroup"))))
        answer_assignment(op, topic);
    json_release(body);
}

void remoting_pop_mode(struct remoting_op *op)
{
    struct json_value *body = remoting_op_json(op);

    if (body == NULL)
        return;
    if (strcasecmp(remoting_json_text(body, "mode"), "POP") == 0)
        remoting_op_answer_body(op, BYTES_NONE);
    else
        remoting_op_refuse(op, REMOTING_NOT_SUPPORTED,
            "a consumer that asks the server for its queues always gets the mode POP; for pulls, "
            "let the consumer rebalance by itself");
    json_release(body);
}

/* ---- 200050: receiving ----------------------------------------------------------------------- */

/* Returns how far the client's clock was ahead of cluster time when its request arrived. */
static uint64_t clock_lead_ms(const struct remoting_op *op)
{
    int64_t born_ms = remoting_frame_number(&op->frame, "bornTime", 0);
    uint64_t waited_ms = (env_now_ns(op->remoting->env) - op->base.begun_ns) / NS_PER_MS;
    uint64_t its_now_ms = (uint64_t)born_ms + waited_ms;

    if (born_ms <= 0 || born_ms > BORN_MS_MAX)
        return 0;
    return its_now_ms - u64_min(its_now_ms, cluster_view_time_ms(op->base.broker->view));
}

static void write_checkpoint(const struct consume_op *poll, const struct view_instance *instance,
    uint32_t shard_number, const struct record_message *message, uint64_t lead_ms,
    char out[CHECKPOINT_BYTES])
{
    char lead[24] = "";

    if (lead_ms > 0)
        (void)text_format(lead, sizeof(lead), " %llu", (unsigned long long)lead_ms);
    (void)text_format(out, CHECKPOINT_BYTES, "POP_CK\001%llu %llu %llu %u 0 %s %u %llu%s\002",
        (unsigned long long)poll->given,
        (unsigned long long)(message->invisible_until_ms - poll->invisible_ms + lead_ms),
        (unsigned long long)poll->invisible_ms, message->attempt, instance->broker_name,
        queue_is_resent(message->queue) ? QUEUES_MAX + shard_number : message->queue,
        (unsigned long long)message->offset, lead);
}

/* Java acknowledges a message that is past its own limit of attempts, which users set to that of
 * the group. A trial is past that limit. */
static uint32_t attempt_told_max(const struct view_group *group)
{
    bool has_limit = group != NULL && group->max_attempts > 0;

    return (uint32_t)u64_min(has_limit ? group->max_attempts : UINT32_MAX, ATTEMPT_TOLD_MAX);
}

static void answer_messages(struct remoting_op *op, const struct receive *receive)
{
    const struct consume_op *poll = &receive->poll;
    struct cluster_view *view = op->base.broker->view;
    const struct view_instance *instance = request_instance(&op->base);
    const struct view_topic *topic = cluster_view_topic_by_id(view, poll->topic);
    const struct view_shard *shard = cluster_view_shard(view, poll->shard);
    char checkpoint[CHECKPOINT_BYTES];
    struct remoting_body body = { 0 };
    struct remoting_out answer;

    if (instance == NULL || topic == NULL || shard == NULL) {
        remoting_op_refuse(op, REMOTING_TOPIC_NOT_EXIST, "the topic was deleted");
        return;
    }
    struct remoting_delivery delivery = remoting_deliver_from(op->origin, topic);
    uint64_t lead_ms = clock_lead_ms(op);
    uint32_t told_max = attempt_told_max(cluster_view_group_by_id(view, poll->group));
    for (uint32_t i = 0; i < poll->message_count; i++) {
        struct record_message told = poll->messages[i];

        write_checkpoint(poll, instance, shard->row.number, &told, lead_ms, checkpoint);
        delivery.more_properties = bytes_from_text(checkpoint);
        told.attempt =
            (uint32_t)u64_min((uint64_t)told.classic.reconsume_count + told.attempt, told_max);
        told.classic.reconsume_count = 0;
        remoting_deliver_add(op->remoting, &body, &delivery, &told, 1);
    }
    receive_delivered(receive);
    remoting_out_init(&answer, REMOTING_SUCCESS);
    remoting_out_put_number(&answer, "popTime", (int64_t)(cluster_view_time_ms(view) + lead_ms));
    remoting_out_put_number(&answer, "invisibleTime", (int64_t)poll->invisible_ms);
    remoting_out_put_number(&answer, "reviveQid", 0);
    remoting_out_put_number(&answer, "restNum", 0);
    /* Without this field, the client replaces each POP_CK with one of its own. */
    remoting_out_put(&answer, "startOffsetInfo", BYTES_LITERAL("0 0 0"));
    remoting_deliver(op, &answer, &body);
}

/* Java logs an error for each of these fields that an answer lacks. */
static void answer_nothing(struct remoting_op *op, const struct consume_op *poll)
{
    struct remoting_out answer;

    remoting_out_init(&answer, REMOTING_PULL_NOT_FOUND);
    remoting_out_put_number(&answer, "popTime", 0);
    remoting_out_put_number(&answer, "invisibleTime", (int64_t)poll->invisible_ms);
    remoting_out_put_number(&answer, "reviveQid", 0);
    remoting_out_put_number(&answer, "restNum", 0);
    remoting_op_answer(op, &answer);
}

static void on_polled(struct consume_op *poll)
{
    struct remoting_op *op = (struct remoting_op *)poll->context;
    struct receive *receive = CONTAINER_OF(poll, struct receive, poll);
    bool is_empty = poll->status == STATUS_NOT_FOUND || poll->status == STATUS_CANCELLED;

    op->hurry = op->cancel = NULL;
    if (is_empty)
        poll->status = STATUS_OK;
    if (!receive_finish(receive))
        return;
    /* The user's rights may have changed while the poll waited. */
    if (!access_holds(op->base.broker->access, &op->base.grant))
        remoting_op_refuse(op, REMOTING_NO_PERMISSION, "the credentials are no longer valid");
    else if (is_empty)
        answer_nothing(op, poll);
    else if (check_own_names(op))
        answer_messages(op, receive);
}

/* Messages that the poll has taken become visible again soon. */
static void on_cancel(struct remoting_op *op)
{
    consume_cancel(&((struct receive *)op->base.state)->poll);
}

static void on_group(struct request *request, const struct view_group *group)
{
    struct remoting_op *op = remoting_op_of(request);
    struct receive *receive = (struct receive *)request->state;
    int64_t count = remoting_frame_number(&op->frame, "maxMsgNums", RECEIVE_MESSAGES_MAX);
    int64_t wait_ms = remoting_frame_number(&op->frame, "pollTime", 0);

    if (!receive_set_group(receive, group))
        return;
    struct session *session = receive_join(receive);
    if (session == NULL)
        return;
    uint32_t allowance = receive_allowance(receive, session);
    if (allowance == 0 || op->peer == NULL || remoting_peer_is_congested(op->peer)) {
        remoting_op_refuse(op, REMOTING_POLLING_FULL,
            "this client has too many open requests, or has not read its earlier answers");
        return;
    }
    /* A push consumer works on the messages of an answer at the same time. */
    receive->poll.message_max =
        count < 1 || receive->poll.order != 0 ? 1 : (uint32_t)u64_min((uint64_t)count, allowance);
    if (wait_ms > 0 && !op->peer->is_ending)
        receive->poll.poll_until_ns =
            request->begun_ns +
            request_poll_ns(request, u64_min((uint64_t)wait_ms, WAIT_MS_MAX) * NS_PER_MS);
    receive->poll.starts_at_oldest = remoting_frame_number(&op->frame, "initMode", 1) == 0;
    receive->poll.done = on_polled;
    receive->poll.context = op;
    op->hurry = op->cancel = on_cancel;
    receive_submit(receive, session);
}

static void on_topic(struct request *request, const struct view_topic *topic)
{
    struct remoting_op *op = remoting_op_of(request);

    if (topic->type == META_TOPIC_LITE)
        remoting_op_refuse(op, REMOTING_INVALID_PARAMETER,
            "topic \"%s\" is of type LITE: read it with a lite consumer", topic->name);
    else if (receive_set_topic((struct receive *)request->state, topic))
        request_find_group(request, remoting_op_field(op, "consumerGroup"), on_group);
}

static bool read_invisible(struct remoting_op *op, uint64_t min_ms, uint64_t *out)
{
    int64_t invisible_ms = remoting_frame_number(&op->frame, "invisibleTime", -1);
    struct refusal refusal;

    *out = (uint64_t)invisible_ms;
    if (validate_invisible(invisible_ms, min_ms, &refusal))
        return true;
    request_refuse(&op->base, &refusal);
    return false;
}

void remoting_pop(struct remoting_op *op)
{
    struct request *request = &op->base;
    struct bytes client_id = remoting_client_id(op->origin);

    if (!check_own_names(op))
        return;
    struct receive *receive = (struct receive *)request_alloc(request, sizeof(*receive));
    if (receive == NULL || !read_invisible(op, INVISIBLE_MS_MIN, &receive->poll.invisible_ms) ||
        !remoting_op_filter(op, bytes_equal_text(remoting_op_field(op, "expType"), "SQL92"),
            remoting_op_field(op, "exp"), &receive->poll.filter))
        return;
    (void)text_copy(request->client_id, sizeof(request->client_id),
        client_id.size_bytes > 0 ? client_id : bytes_from_text(op->origin->address));
    receive->request = request;
    receive->is_pop = true;
    request->state = receive;
    request_find_topic(request, remoting_op_field(op, "topic"), on_topic);
}

/* ---- 200051 and 200053: ending or changing a delivery ---------------------------------------- */

/* Reads the parts that are numbers. The others become 0. */
static bool read_checkpoint(struct bytes text, uint64_t parts[CHECKPOINT_PARTS])
{
    const unsigned broker_part = 5, lead_part = 8;

    for (unsigned i = 0; i < CHECKPOINT_PARTS; i++) {
        size_t size_bytes = 0;

        while (size_bytes < text.size_bytes && text.base[size_bytes] != ' ')
            size_bytes++;
        parts[i] = 0;
        if (i != broker_part && (i != lead_part || size_bytes > 0) &&
            text_parse_u64(bytes_make(text.base, size_bytes), &parts[i]) != STATUS_OK)
            return false;
        text = bytes_after(text, size_bytes + (size_bytes < text.size_bytes));
    }
    return true;
}

/* Returns false if the request's POP_CK names no delivery of this group and topic. */
static bool read_receipt(struct remoting_op *op, const struct view_instance *instance,
    const struct view_topic *topic, struct receipt *out)
{
    struct cluster_view *view = op->base.broker->view;
    const struct view_group *group =
        cluster_view_group(view, instance->id, remoting_op_field(op, "consumerGroup"));
    uint64_t parts[CHECKPOINT_PARTS];

    if (group == NULL || !read_checkpoint(remoting_op_field(op, "extraInfo"), parts))
        return false;
    /* In a topic or group that is newer than the delivery, the offset names another delivery. */
    if (parts[1] - u64_min(parts[1], parts[8]) < u64_max(topic->reused_ms, group->reused_ms))
        return false;
    uint64_t attempt = parts[3], queue = parts[6];
    bool is_resent = queue >= QUEUES_MAX;
    if (attempt == 0 || attempt > UINT32_MAX ||
        queue >= (is_resent ? QUEUES_MAX + instance->shard_count : topic->queue_count))
        return false;
    const struct view_shard *shard = cluster_view_shard_by_number(view, instance->id,
        is_resent ? (uint32_t)queue - QUEUES_MAX
                  : view_topic_shard(topic, instance, (uint32_t)queue));
    if (shard == NULL)
        return false;
    *out = (struct receipt){ .instance = instance->id,
        .group = group->id,
        .topic = topic->id,
        .shard = shard->row.id,
        .queue = is_resent ? queue_resent(group->id) : (uint32_t)queue,
        .offset = parts[7],
        .attempt = (uint32_t)attempt,
        .given = parts[0] };
    return true;
}

static void on_ended(struct request *request)
{
    struct remoting_op *op = remoting_op_of(request);
    const struct ack_batch *batch = (const struct ack_batch *)request->state;
    enum status status = batch->entries[0].status;
    struct remoting_out answer;

    op->cancel = NULL;
    if (status == STATUS_EXPIRED || status == STATUS_NOT_FOUND)
        op->refusal_code = REMOTING_NO_MESSAGE;
    if (status != STATUS_OK) {
        request_fail(request, status, ANSWER_RECEIPT);
        return;
    }
    remoting_out_init(&answer, REMOTING_SUCCESS);
    remoting_out_put_number(
        &answer, "popTime", (int64_t)cluster_view_time_ms(request->broker->view));
    remoting_out_put_number(&answer, "invisibleTime", (int64_t)batch->invisible_ms);
    /* The client builds its next POP_CK from this. */
    remoting_out_put_number(&answer, "reviveQid", batch->entries[0].receipt.attempt);
    remoting_op_answer(op, &answer);
}

static void on_cancel_ending(struct remoting_op *op)
{
    ack_cancel(&op->base);
}

/* The broker takes signed receipts, so this node signs one for it. */
static void on_topic_of_ending(struct request *request, const struct view_topic *topic)
{
    struct remoting_op *op = remoting_op_of(request);
    struct ack_batch *batch = (struct ack_batch *)request->state;
    const struct view_instance *instance = remoting_op_instance(op);
    struct receipt receipt;

    if (instance == NULL)
        return;
    if (instance->receipt_keys[0].id == 0 || !read_receipt(op, instance, topic, &receipt)) {
        if (request_confirm_strictly(request))
            return;
        remoting_op_refuse(op, REMOTING_MESSAGE_ILLEGAL,
            "extraInfo is not the POP_CK of a message of this group and topic");
        return;
    }
    char *handle = (char *)request_alloc(request, RECEIPT_TEXT_BYTES);
    if (handle == NULL)
        return;
    receipt_encode(&request->broker->signer, &receipt, instance->receipt_keys, handle);
    batch->entries[0].handle = bytes_from_text(handle);
    op->cancel = on_cancel_ending;
    ack_submit(batch, on_ended);
}

static void end_delivery(struct remoting_op *op, enum shard_op_kind kind, uint64_t invisible_ms)
{
    struct bytes topic = remoting_op_field(op, "topic");

    if (!check_own_names(op))
        return;
    struct ack_batch *batch =
        ack_create(&op->base, kind, remoting_op_field(op, "consumerGroup"), topic, 1);
    if (batch == NULL)
        return;
    batch->invisible_ms = invisible_ms;
    request_find_topic(&op->base, topic, on_topic_of_ending);
}

void remoting_pop_ack(struct remoting_op *op)
{
    end_delivery(op, SHARD_OP_ACK, 0);
}

void remoting_pop_invisible(struct remoting_op *op)
{
    uint64_t invisible_ms;

    if (read_invisible(op, 0, &invisible_ms))
        end_delivery(op, SHARD_OP_INVISIBLE, invisible_ms);
}
