/* The pulls of classic consumers: 11, and 361 for lite pull consumers. A pull names a queue and an
 * offset, may commit the group's offset, and may wait for messages.
 *
 * A push consumer sends its filter in its heartbeats, not with each pull. A stale filter would skip
 * messages for good. So if this node is unsure about a tag filter, it sends all messages: clients
 * check the tags again themselves. They cannot do that for SQL92, so such a pull is refused until
 * the filter is known. */
#include "compute/gateway/remoting/remoting_pull.h"

#include "compute/broker/consume/queue.h"
#include "compute/broker/validate.h"
#include "compute/gateway/remoting/remoting_client.h"
#include "compute/gateway/remoting/remoting_deliver.h"
#include "compute/gateway/remoting/remoting_origin.h"
#include "compute/gateway/remoting/admin/remoting_outdated.h"
#include "compute/gateway/remoting/remoting_route.h"
#include "compute/quota/metering.h"

#define NS_PER_MS   UINT64_C(1000000)
#define WAIT_MS_MAX 25000u /* clients time out after 30 s */
#define BYTES_USUAL (256u << 10)
#define TOOLS_GROUP "TOOLS_CONSUMER" /* mqadmin reads with this group, which needs no row */

#define LITE_PULL 361

#define WAIT_LONG_MS 15000u /* push consumers ask for 15 or 20 s */
#define WAIT_STEP_MS 4000u

/* Versions of the Java client, as in its requests. */
static uint32_t flags_of(const struct remoting_op *op)
{
    return (uint32_t)remoting_frame_number(&op->frame, "sysFlag", 0);
}

static bool is_tool(const struct remoting_op *op)
{
    return bytes_equal_text(remoting_op_field(op, "consumerGroup"), TOOLS_GROUP);
}

/* Go's pull consumer can poll like a lite pull consumer, and its requests do not say so. */
static enum remoting_puller puller_of(const struct remoting_op *op)
{
    uint32_t flags = flags_of(op);

    if ((flags & PULL_HAS_FILTER) == 0 || remoting_pull_is_cpp_push(op))
        return REMOTING_PULLER_PUSH;
    bool is_lite = (flags & PULL_IS_LITE) != 0 || op->frame.code == LITE_PULL ||
                   op->frame.language == REMOTING_LANGUAGE_GO;
    return is_lite ? REMOTING_PULLER_LITE : REMOTING_PULLER_MANUAL;
}

/* Go's pull consumer announces a subscription even if the application assigns its queues. */
static bool may_assign_queues(const struct remoting_op *op)
{
    enum remoting_puller puller = puller_of(op);

    return puller == REMOTING_PULLER_MANUAL ||
           (puller == REMOTING_PULLER_LITE && op->frame.language == REMOTING_LANGUAGE_GO);
}

static bool may_pull(struct remoting_op *op)
{
    struct request *request = &op->base;
    struct bytes topic = remoting_op_field(op, "topic");

    if (is_tool(op))
        return request_may(request, ACCESS_SUB, ACCESS_TOPIC, topic);
    return request_may(request, ACCESS_SUB, ACCESS_TOPIC, topic) &&
           request_may(request, ACCESS_SUB, ACCESS_GROUP, remoting_op_field(op, "consumerGroup"));
}

/* ---- answering ------------------------------------------------------------------------------- */

/* `next_offset` is where the client pulls next. */
static void answer_init(struct remoting_out *answer, enum remoting_code code,
    const struct shard_pull *pull, uint64_t next_offset)
{
    remoting_out_init(answer, (int32_t)code);
    remoting_out_put_number(answer, "suggestWhichBrokerId", 0);
    remoting_out_put_number(answer, "nextBeginOffset", (int64_t)next_offset);
    remoting_out_put_number(answer, "minOffset", (int64_t)pull->min_offset);
    remoting_out_put_number(answer, "maxOffset", (int64_t)u64_max(pull->max_offset, next_offset));
}

static void on_pulled(struct request *request);

static void answer_messages(struct remoting_op *op, const struct shard_pull *pull)
{
    struct broker *broker = op->base.broker;
    const struct view_topic *topic = cluster_view_topic_by_id(broker->view, pull->topic);
    struct remoting_body body = { 0 };
    struct remoting_out answer;

    /* The user's rights may have changed while the pull waited. */
    if (!access_holds(broker->access, &op->base.grant)) {
        remoting_op_refuse(op, REMOTING_NO_PERMISSION, "the credentials are no longer valid");
        return;
    }
    if (!may_pull(op))
        return;
    if (topic == NULL || op->peer == NULL || remoting_peer_is_full(op->peer)) {
        answer_init(&answer, REMOTING_PULL_RETRY_IMMEDIATELY, pull, pull->offset);
        remoting_op_answer(op, &answer);
        return;
    }
    if (origin_matters(topic->id) && !remoting_origin_check_pull(op, on_pulled))
        return;
    const struct remoting_delivery delivery = remoting_deliver_from(op->origin, topic);
    metering_received(
        broker->metering, topic->id, pull->group, pull->messages, pull->message_count);
    remoting_op_protect(op, TENANT_HOLDING_MS);
    remoting_trail_after_pull(op, topic, pull->next_offset);
    answer_init(&answer, REMOTING_SUCCESS, pull, pull->next_offset);
    answer.remark = BYTES_LITERAL("FOUND");
    remoting_deliver_add(op->remoting, &body, &delivery, pull->messages, pull->message_count);
    remoting_deliver(op, &answer, &body);
}

/* After PULL_OFFSET_MOVED, a broadcasting push consumer restarts from its file. Java 4.5 has not
 * written the new offset there, so it asks for the old one again, or starts at the end. Only the
 * clients that are known to write it get that code. The others follow any nextBeginOffset.
 *
 * No push consumer gets it for removed messages. It would drop the queue for 10 to 30 s, and with
 * a short retention its next offset would be gone by then too. */
static enum remoting_code code_to_move(const struct remoting_op *op, const struct queue_op *queue)
{
    const struct shard_pull *pull = &queue->pull;
    bool saves_offset = op->frame.language == REMOTING_LANGUAGE_GO ||
                        remoting_pull_java_saves_offset(op->frame.version);

    if (pull->offset < pull->min_offset && pull->next_offset == pull->min_offset &&
        (puller_of(op) == REMOTING_PULLER_PUSH || queue->mode == SHARD_PULL_BROADCAST))
        return REMOTING_PULL_RETRY_IMMEDIATELY;
    if (queue->reader.key == 0 || queue->mode != SHARD_PULL_BROADCAST || saves_offset)
        return REMOTING_PULL_OFFSET_MOVED;
    return REMOTING_PULL_RETRY_IMMEDIATELY;
}

static void on_pulled(struct request *request)
{
    struct remoting_op *op = remoting_op_of(request);
    const struct queue_op *queue = (const struct queue_op *)request->state;
    const struct shard_pull *pull = &queue->pull;
    enum remoting_code code = REMOTING_PULL_NOT_FOUND;
    struct remoting_out answer;

    op->hurry = op->cancel = NULL;
    if (queue->status == STATUS_OK) {
        answer_messages(op, pull);
        return;
    }
    const struct view_topic *topic = cluster_view_topic_by_id(request->broker->view, pull->topic);
    if (topic == NULL) { /* the bounds of a deleted topic must not move the client */
        answer_init(&answer, code, pull, pull->offset);
        remoting_op_answer(op, &answer);
        return;
    }
    /* Apache gives this error too. An empty answer would tell a pull consumer that it is done. */
    if (queue->status == STATUS_NOT_FOUND &&
        cluster_view_is_paused(request->broker->view, queue->group)) {
        remoting_op_refuse(op, REMOTING_NO_PERMISSION,
            "subscription group no permission: group \"%.*s\" is paused until `tidectl group "
            "resume`",
            REMOTING_TEXT(remoting_op_field(op, "consumerGroup")));
        return;
    }
    remoting_trail_after_pull(op, topic, pull->next_offset);
    if (queue->status == STATUS_INVALID) {
        code = code_to_move(op, queue);
        remoting_outdated_check(op->peer, remoting_trail_use_of(op));
    } else if (pull->next_offset > pull->offset && pull->next_offset < pull->max_offset) {
        code = REMOTING_PULL_RETRY_IMMEDIATELY; /* the filter has passed over messages */
    }
    answer_init(&answer, code, pull, pull->next_offset);
    remoting_op_answer(op, &answer);
}

/* ---- starting -------------------------------------------------------------------------------- */

static void on_hurry(struct remoting_op *op)
{
    queue_stop_pull(&op->base);
}

static void on_cancel(struct remoting_op *op)
{
    queue_cancel(&op->base);
}

static bool name_reader(struct request *request, const struct view_topic *topic)
{
    struct remoting_op *op = remoting_op_of(request);

    remoting_trail_before_pull(op, topic, puller_of(op));
    return true;
}

static void on_model(struct remoting_op *op, const struct remoting_consumer *consumer)
{
    struct queue_op *queue = (struct queue_op *)op->base.state;

    if (consumer == NULL ? puller_of(op) != REMOTING_PULLER_MANUAL : consumer->is_broadcast) {
        remoting_op_refuse(op, REMOTING_SUBSCRIPTION_NOT_EXIST,
            "the topic was recreated or restored, and the consumer's offset cannot be checked "
            "until its next heartbeat");
        return;
    }
    queue->prepare = name_reader;
    queue_pull(queue);
}

/* Each member of a broadcasting group is a reader of its own, and only a heartbeat tells which one
 * uses this connection. Such a member neither commits nor reads retries. */
static bool name_reader_without_heartbeat(struct request *request, const struct view_topic *topic)
{
    struct remoting_op *op = remoting_op_of(request);
    const struct queue_op *queue = (const struct queue_op *)request->state;

    (void)name_reader(request, topic);
    if (queue->reader.key == 0 || queue->reader.origin == SHARD_ORIGIN_CURRENT ||
        queue->offset == 0 || queue->has_commit || topic_is_retry(topic->id))
        return true;
    remoting_client_ask_group(op, queue->group, queue->name.topic, on_model);
    return false;
}

/* The expression is copied, because the next heartbeat may replace it. */
static void start_with(struct remoting_op *op, bool is_sql, struct bytes expression)
{
    struct queue_op *queue = (struct queue_op *)op->base.state;

    if (expression.size_bytes > 0)
        expression = arena_copy(&op->base.arena, expression);
    if (!remoting_op_filter(op, is_sql, expression, &queue->filter))
        return;
    if (op->peer == NULL || op->peer->is_ending)
        queue->poll_until_ns = op->base.begun_ns;
    broker_mark_used(op->base.broker);
    op->cancel = on_cancel;
    queue_pull(queue);
}

static void set_consumer(struct remoting_op *op, const struct remoting_consumer *consumer)
{
    struct queue_op *queue = (struct queue_op *)op->base.state;

    if (consumer->is_broadcast) {
        queue->mode = SHARD_PULL_BROADCAST;
        queue->has_commit = false;
        queue->uses |= META_USE_BROADCAST;
    }
    /* A lite pull consumer subscribes to a topic only if it leaves the queues to a rebalance. */
    if (!consumer->is_push && !consumer->has_subscription)
        queue->uses |= META_USE_ASSIGNED;
    /* A consumer that starts at the end commits nothing until it gets a message. If it restarted or
     * lost its queue meanwhile, the next start would be at a later end, and skip messages. */
    queue->begins_group = consumer->is_push && !consumer->is_broadcast;
    queue->reads_young_whole = queue->begins_group && consumer->start != REMOTING_START_TIMESTAMP;
    queue->stores_start = !consumer->is_push && !consumer->is_broadcast &&
                          consumer->has_subscription &&
                          *cluster_view_format(op->base.broker->view) >= FORMAT_LOSSES;
}

static bool says_sql(const struct remoting_op *op)
{
    return bytes_equal_text(remoting_op_field(op, "expressionType"), "SQL92");
}

static void on_members(struct remoting_op *op, const struct remoting_consumer *consumer)
{
    if (consumer == NULL || !consumer->has_subscription || (says_sql(op) && !consumer->is_sql)) {
        remoting_op_refuse(op,
            consumer == NULL ? REMOTING_SUBSCRIPTION_NOT_EXIST : REMOTING_SUBSCRIPTION_NOT_LATEST,
            "the consumer's filter is not known here until its next heartbeat");
        return;
    }
    set_consumer(op, consumer);
    start_with(op, consumer->is_sql, consumer->is_sql ? consumer->expression : BYTES_NONE);
}

static void choose_filter(struct remoting_op *op, struct group_id group)
{
    struct queue_op *queue = (struct queue_op *)op->base.state;
    struct bytes topic = remoting_op_field(op, "topic");
    struct remoting_consumer consumer = { 0 };
    bool is_known = group.value != 0 && op->peer != NULL &&
                    remoting_client_consumer(op->peer, group, topic, &consumer);
    /* Go calls every filter TAG in its pulls. Only its heartbeat tells an SQL92 filter. */
    bool is_go = op->frame.language == REMOTING_LANGUAGE_GO;
    bool is_sql = says_sql(op) || (is_go && consumer.is_sql);
    bool may_be_sql = is_sql || (is_go && !is_known && remoting_retry_group(topic).size_bytes == 0);

    if (group.value != 0)
        queue->prepare = is_known ? name_reader : name_reader_without_heartbeat;
    if (is_known)
        set_consumer(op, &consumer);
    if ((flags_of(op) & PULL_HAS_FILTER) != 0)
        start_with(op, is_sql, remoting_op_field(op, "subscription"));
    else if (is_known && consumer.has_subscription &&
             remoting_frame_number(&op->frame, "subVersion", 0) <= consumer.version)
        start_with(op, consumer.is_sql, consumer.expression);
    else if (!may_be_sql || group.value == 0)
        start_with(op, false, BYTES_NONE);
    else if (!is_known)
        remoting_client_ask_group(op, group, topic, on_members);
    else
        remoting_op_refuse(op, REMOTING_SUBSCRIPTION_NOT_LATEST,
            "the consumer's SQL92 filter is newer than its last heartbeat");
}

static void on_group(struct request *request, const struct view_group *group)
{
    struct remoting_op *op = remoting_op_of(request);
    struct queue_op *queue = (struct queue_op *)request->state;
    int64_t commit_offset = remoting_frame_number(&op->frame, "commitOffset", -1);

    queue->group = group->id;
    queue->mode = SHARD_PULL_SHARED;
    queue->uses = META_USE_PULLED | (may_assign_queues(op) ? META_USE_ASSIGNED : 0);
    queue->has_commit = (flags_of(op) & PULL_COMMITS) != 0 && commit_offset >= 0;
    queue->commit_offset = queue->has_commit ? (uint64_t)commit_offset : 0;
    /* The pull still goes to the shard, which stores its commit or its group's first position. */
    if (group->is_paused)
        queue->poll_until_ns = op->base.begun_ns;
    choose_filter(op, group->id);
}

/* Returns the field's number within these bounds, or `usual` if it is missing or not positive. */
static uint32_t bounded(const struct remoting_op *op, const char *key, uint32_t usual, uint32_t max)
{
    int64_t number = remoting_frame_number(&op->frame, key, 0);

    return number <= 0 ? usual : (uint32_t)u64_min((uint64_t)number, max);
}

/* Java 4 and Go name no size, so their limit in bytes grows with the number of messages. */
static void set_size(struct remoting_op *op, struct queue_op *queue)
{
    uint32_t count = bounded(op, "maxMsgNums", PULL_MESSAGES_DEFAULT, PULL_MESSAGES_MAX);
    const struct view_instance *instance = request_instance(&op->base);

    queue->message_max = (uint32_t)u64_min(
        count, instance != NULL ? instance->max_pull_messages : PULL_MESSAGES_DEFAULT);
    uint64_t usual_bytes =
        u64_max(BYTES_USUAL, BYTES_USUAL / PULL_MESSAGES_DEFAULT * (uint64_t)queue->message_max);
    queue->bytes_max =
        bounded(op, "maxMsgBytes", (uint32_t)u64_min(usual_bytes, BODY_BYTES_MAX), BODY_BYTES_MAX);
}

/* Returns when a pull stops waiting. A push consumer has a pull on each idle queue, and repeats it
 * as soon as it ends. So the long pulls of a connection end together, which takes one write and one
 * read for all of them. Clients allow for the delay, because Apache also answers up to 5 s late. */
static uint64_t wait_end_ns(const struct remoting_op *op)
{
    const uint64_t step_ns = WAIT_STEP_MS * NS_PER_MS;
    uint32_t wait_ms = bounded(op, "suspendTimeoutMillis", 0, WAIT_MS_MAX);
    uint64_t end_ns = op->base.begun_ns + request_poll_ns(&op->base, wait_ms * NS_PER_MS);

    if (wait_ms < WAIT_LONG_MS || wait_ms > WAIT_MS_MAX - WAIT_STEP_MS || op->peer == NULL ||
        puller_of(op) != REMOTING_PULLER_PUSH)
        return end_ns;
    return end_ns + step_ns - (end_ns + op->peer->id % step_ns) % step_ns;
}

void remoting_pull(struct remoting_op *op)
{
    struct queue_name name = { .topic = remoting_op_field(op, "topic"), .is_classic = true };
    struct bytes group = remoting_op_field(op, "consumerGroup");
    struct refusal refusal;
    int64_t id, offset;

    if (!validate_group(group, &refusal)) {
        request_refuse(&op->base, &refusal);
        return;
    }
    if (!remoting_op_number(op, "queueId", 0, INT32_MAX, &id) ||
        !remoting_op_number(op, "queueOffset", 0, INT64_MAX, &offset))
        return;
    name.id = (int32_t)id;
    struct queue_op *queue = queue_create(&op->base, &name, on_pulled);
    if (queue == NULL || !may_pull(op))
        return;
    queue->offset = offset;
    set_size(op, queue);
    queue->poll_until_ns =
        (flags_of(op) & PULL_MAY_WAIT) != 0 ? wait_end_ns(op) : op->base.begun_ns;
    op->hurry = on_hurry;
    if (is_tool(op))
        choose_filter(op, (struct group_id){ 0 });
    else
        request_find_group(&op->base, group, on_group);
}
