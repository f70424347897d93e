/* The offsets of classic consumers: where a group starts (14), its commits (15), and the bounds of
 * a queue (29 to 32). A group has one position in a queue, whichever protocol it uses. */
#include "compute/gateway/remoting/remoting_offset.h"

#include "compute/broker/consume/queue.h"
#include "compute/broker/validate.h"
#include "compute/gateway/remoting/remoting_client.h"
#include "compute/gateway/remoting/safety/remoting_errors.h"
#include "compute/gateway/remoting/admin/remoting_outdated.h"

#define ANY_USE  (ACCESS_PUB | ACCESS_SUB | ACCESS_GET)
#define ANY_READ (ACCESS_SUB | ACCESS_GET)

#define EARLIER_QUEUES_MAX 16u

static void on_cancel(struct remoting_op *op)
{
    queue_cancel(&op->base);
}

/* The user needs one of `actions` on the topic, unless that is 0. */
static struct queue_op *begin(struct remoting_op *op, unsigned actions, request_next done)
{
    struct queue_name name = { .topic = remoting_op_field(op, "topic"), .is_classic = true };
    int64_t id;

    if (!remoting_op_number(op, "queueId", 0, INT32_MAX, &id))
        return NULL;
    name.id = (int32_t)id;
    struct queue_op *queue = queue_create(&op->base, &name, done);
    if (queue == NULL ||
        (actions != 0 && !request_may(&op->base, actions, ACCESS_TOPIC, name.topic)))
        return NULL;
    op->cancel = on_cancel;
    return queue;
}

static bool check_group(struct remoting_op *op, unsigned actions)
{
    struct bytes name = remoting_op_field(op, "consumerGroup");
    struct refusal refusal;

    if (validate_group(name, &refusal))
        return request_may(&op->base, actions, ACCESS_GROUP, name);
    request_refuse(&op->base, &refusal);
    return false;
}

static const struct shard_query *query_of(const struct remoting_op *op)
{
    return &((const struct queue_op *)op->base.state)->query;
}

static void answer_number(struct remoting_op *op, const char *key, int64_t number)
{
    struct remoting_out answer;

    remoting_out_init(&answer, REMOTING_SUCCESS);
    remoting_out_put_number(&answer, key, number);
    remoting_op_answer(op, &answer);
}

static void answer_offset(struct request *request)
{
    struct remoting_op *op = remoting_op_of(request);

    remoting_trail_after_query(op, query_of(op));
    answer_number(op, "offset", (int64_t)query_of(op)->offset);
}

/* ---- 29 to 32: a queue ----------------------------------------------------------------------- */

static void query(
    struct remoting_op *op, enum shard_offset_kind kind, uint64_t time_ms, request_next done)
{
    struct queue_op *queue = begin(op, ANY_USE, done);

    if (queue == NULL)
        return;
    if (kind != SHARD_OFFSET_MIN && remoting_errors_is_guessing(op)) {
        remoting_op_refuse(op, REMOTING_SYSTEM_ERROR,
            "this client's query for its group's offset has failed: repeat that query first");
        return;
    }
    queue->offset_kind = kind;
    queue->time_ms = time_ms;
    queue_query_offset(queue);
}

void remoting_offset_by_time(struct remoting_op *op)
{
    struct bytes boundary = remoting_op_field(op, "boundaryType");
    bool is_upper = boundary.size_bytes > 0 && (boundary.base[0] | 0x20) == 'u';
    int64_t time_ms;

    if (remoting_op_number(op, "timestamp", INT64_MIN, INT64_MAX, &time_ms))
        query(op, is_upper ? SHARD_OFFSET_TIME_UPPER : SHARD_OFFSET_TIME,
            time_ms < 0 ? 0 : (uint64_t)time_ms, answer_offset);
}

void remoting_offset_max(struct remoting_op *op)
{
    query(op, SHARD_OFFSET_MAX, 0, answer_offset);
}

void remoting_offset_min(struct remoting_op *op)
{
    query(op, SHARD_OFFSET_MIN, 0, answer_offset);
}

static void answer_first_time(struct request *request)
{
    struct remoting_op *op = remoting_op_of(request);
    uint64_t time_ms = query_of(op)->offset;

    answer_number(op, "timestamp", time_ms == 0 ? -1 : (int64_t)time_ms);
}

void remoting_offset_first_time(struct remoting_op *op)
{
    query(op, SHARD_OFFSET_FIRST_TIME, 0, answer_first_time);
}

/* ---- 14: where a group starts ---------------------------------------------------------------- */

/* After this answer the client applies its own rule: it asks for the end, or for a time. */
static void answer_no_offset(struct remoting_op *op)
{
    remoting_op_refuse(op, REMOTING_QUERY_NOT_FOUND, "the group has no offset in this queue");
}

/* A group that starts at the end still reads a young queue from its beginning, as with Apache.
 * Programs that send first and then start their consumer depend on that. */
static void answer_by_rule(struct remoting_op *op, const struct remoting_consumer *consumer)
{
    enum remoting_start start = consumer == NULL ? REMOTING_START_LAST : consumer->start;

    if (start == REMOTING_START_FIRST ||
        (start == REMOTING_START_LAST && query_of(op)->start == SHARD_START_YOUNG))
        answer_offset(&op->base);
    else
        answer_no_offset(op);
}

static void on_start(struct request *request)
{
    struct remoting_op *op = remoting_op_of(request);
    const struct shard_query *found = query_of(op);
    struct bytes topic = remoting_op_field(op, "topic");
    struct bytes wants_zero = remoting_op_field(op, "setZeroIfNotFound");
    bool is_strict = wants_zero.size_bytes > 0 && !remoting_parse_bool(wants_zero);
    struct remoting_consumer consumer;

    op->cancel = NULL;
    remoting_errors_on_offset(op);
    if (found->start != SHARD_START_GROUP)
        remoting_trail_after_no_position(op);
    /* No rule may skip a group's own retries. */
    if (found->start == SHARD_START_GROUP || (topic_is_retry(found->topic) && !is_strict))
        answer_offset(request);
    else if (is_strict)
        answer_no_offset(op);
    else if (found->group.value == 0)
        answer_by_rule(op, NULL);
    else if (op->peer != NULL && remoting_client_consumer(op->peer, found->group, topic, &consumer))
        answer_by_rule(op, &consumer);
    else
        remoting_client_ask_group(op, found->group, topic, answer_by_rule);
}

/* A group that has read a topic before it grew must not skip the messages of an added queue,
 * however late it returns. A position in one of the first queues shows that it has read the topic.
 * Any other group starts by its own rule, and not with days of history. */
struct start_search {
    struct queue_op *asked;
    request_next done;
    uint32_t next_queue, end_queue;
};

static void on_earlier_queue(struct request *request);

static void ask_earlier_queue(struct remoting_op *op)
{
    struct start_search *search = (struct start_search *)op->context;
    const struct queue_name name = { .topic = remoting_op_field(op, "topic"),
        .id = (int32_t)search->next_queue,
        .is_classic = true };

    if (search->next_queue++ >= search->end_queue) {
        op->base.state = search->asked;
        search->done(&op->base);
        return;
    }
    struct queue_op *queue = queue_create(&op->base, &name, on_earlier_queue);
    if (queue == NULL)
        return;
    queue->group = search->asked->group;
    queue->offset_kind = SHARD_OFFSET_START;
    queue_query_offset(queue);
}

static void on_earlier_queue(struct request *request)
{
    struct remoting_op *op = remoting_op_of(request);
    struct start_search *search = (struct start_search *)op->context;

    if (query_of(op)->start == SHARD_START_GROUP) {
        search->asked->query.start = SHARD_START_GROUP; /* Its offset is the oldest message's. */
        search->end_queue = 0;
    }
    ask_earlier_queue(op);
}

static void on_asked_queue(struct request *request)
{
    struct remoting_op *op = remoting_op_of(request);
    const struct shard_query *found = query_of(op);
    const struct view_topic *topic = cluster_view_topic_by_id(request->broker->view, found->topic);
    const struct view_group *group = cluster_view_group_by_id(request->broker->view, found->group);

    if (found->start != SHARD_START_GROUP && topic != NULL && group != NULL &&
        !topic_is_retry(topic->id) && group->created_ms <= topic->grown_ms &&
        found->queue >= topic->initial_queue_count &&
        !BUG(request->broker->env, added_queue_starts_at_end))
        ((struct start_search *)op->context)->end_queue =
            (uint32_t)u64_min(topic->initial_queue_count, EARLIER_QUEUES_MAX);
    ask_earlier_queue(op);
}

static bool begin_start(struct remoting_op *op, unsigned actions, request_next done)
{
    struct start_search *search = (struct start_search *)request_alloc(&op->base, sizeof(*search));

    if (search == NULL)
        return false;
    op->context = search;
    search->done = done;
    struct queue_op *queue = begin(op, actions, on_asked_queue);
    if (queue != NULL)
        search->asked = queue;
    return queue != NULL;
}

/* A query creates no group. But a group that this node does not know yet may have an offset. */
static void find_start(struct remoting_op *op)
{
    struct queue_op *queue = (struct queue_op *)op->base.state;
    const struct view_group *group = cluster_view_group(
        op->base.broker->view, op->base.grant.instance, remoting_op_field(op, "consumerGroup"));

    if (group == NULL && !op->base.is_confirmed) {
        remoting_op_confirm(op, find_start);
        return;
    }
    if (group != NULL)
        queue->group = group->id;
    queue->offset_kind = SHARD_OFFSET_START;
    queue_query_offset(queue);
}

void remoting_offset_find_start(struct remoting_op *op, request_next done)
{
    if (check_group(op, ANY_READ) && begin_start(op, ANY_READ, done))
        find_start(op);
}

static void start_if_consumed(struct remoting_op *op, const struct remoting_consumer *consumer)
{
    if (begin_start(op, consumer != NULL ? 0 : ANY_READ, on_start))
        find_start(op);
}

/* Some clients cannot be given a refusal, and their timeouts would hold up a consumer's other
 * topics. So they are told the position of a running group also in a topic that is denied. */
void remoting_offset_start(struct remoting_op *op)
{
    struct bytes topic = remoting_op_field(op, "topic");
    const struct view_group *group = cluster_view_group(
        op->base.broker->view, op->base.grant.instance, remoting_op_field(op, "consumerGroup"));

    if (group == NULL || !remoting_errors_are_withheld(op) ||
        request_is_allowed(&op->base, ANY_READ, ACCESS_TOPIC, topic))
        remoting_offset_find_start(op, on_start);
    else if (check_group(op, ACCESS_SUB))
        remoting_client_ask_group(op, group->id, topic, start_if_consumed);
}

/* ---- 15: a commit ---------------------------------------------------------------------------- */

static void on_committed(struct request *request)
{
    struct remoting_op *op = remoting_op_of(request);

    remoting_outdated_check(op->peer, remoting_trail_use_of(op));
    remoting_op_answer_body(op, BYTES_NONE);
}

/* Such a consumer's first pull gives its group a position. If there is none, its offset is that of
 * an earlier topic with the same name. */
static bool is_push_consumer(const struct remoting_op *op)
{
    const struct view_group *group = cluster_view_group(
        op->base.broker->view, op->base.grant.instance, remoting_op_field(op, "consumerGroup"));
    struct remoting_consumer consumer;

    return group != NULL && op->peer != NULL &&
           remoting_client_consumer(
               op->peer, group->id, remoting_op_field(op, "topic"), &consumer) &&
           consumer.is_push;
}

void remoting_offset_commit(struct remoting_op *op)
{
    int64_t offset;

    if (!check_group(op, ACCESS_SUB) ||
        !remoting_op_number(op, "commitOffset", 0, INT64_MAX, &offset))
        return;
    struct queue_op *queue = begin(op, ACCESS_SUB, on_committed);
    if (queue == NULL)
        return;
    queue->offset = offset;
    queue->has_commit = true;
    queue->prepare = remoting_trail_before_commit;
    queue->needs_position = is_push_consumer(op);
    queue_update_offset(queue, remoting_op_field(op, "consumerGroup"));
}
