/* See queue.h. The router's `give_up` step finishes each operation here, also after a success. */
#include "compute/broker/consume/queue.h"

#include "compute/broker/consume/topic_uses.h"
#include "compute/broker/core/overload.h"
#include "compute/broker/validate.h"

#define PULL_MARGIN_NS  UINT64_C(200000000)  /* for the answer of a pull that waited to its end */
#define COMMIT_FRESH_NS UINT64_C(1000000000) /* a pull's commit follows a shard that moves */

static void on_pull_timer(struct env_timer *timer);

/* ---- finding the shard ----------------------------------------------------------------------- */

struct queue_op *queue_create(
    struct request *request, const struct queue_name *name, request_next done)
{
    struct refusal refusal;

    if (!validate_topic(name->topic, &refusal)) {
        request_refuse(request, &refusal);
        return NULL;
    }
    struct queue_op *op = (struct queue_op *)request_alloc(request, sizeof(*op));
    if (op != NULL)
        queue_init(op, request, name, done);
    return op;
}

void queue_init(
    struct queue_op *op, struct request *request, const struct queue_name *name, request_next done)
{
    op->request = request;
    op->name = *name;
    op->done = done;
    op->route.until_ns = request->until_ns;
    request->state = op;
}

/* These two return false if the request was refused, or if its lookup runs again. */
static bool locate_classic(struct queue_op *op, const struct view_topic *topic)
{
    struct request *request = op->request;
    const struct view_instance *instance = request_instance(request);
    const struct view_shard *row = NULL;

    op->topic = topic->id;
    op->queue = (uint32_t)op->name.id;
    if (instance != NULL && op->queue < topic->queue_count)
        row = cluster_view_shard_by_number(
            request->broker->view, instance->id, view_topic_shard(topic, instance, op->queue));
    if (row == NULL)
        return !request_confirm_strictly(request) &&
               request_refuse_with(request, CODE_BAD_REQUEST,
                   "topic \"%s\" has %u queue%s, so it has no queue %d", topic->name,
                   topic->queue_count, topic->queue_count == 1 ? "" : "s", (int)op->name.id);
    op->route.shard = row->row.id;
    return true;
}

static bool locate(struct queue_op *op, const struct view_topic *topic)
{
    struct request *request = op->request;
    const struct view_instance *instance = request_instance(request);
    uint32_t number = op->name.shard;
    const struct view_shard *row =
        cluster_view_shard_by_number(request->broker->view, request->grant.instance, number);

    if (row == NULL || instance == NULL || number >= instance->shard_count)
        return (number >= SHARDS_PER_INSTANCE_MAX || !request_confirm_strictly(request)) &&
               request_refuse_with(request, CODE_BAD_REQUEST,
                   "the queue's broker does not belong to this instance: take it from QueryRoute");
    uint32_t queue =
        layout_queue(view_topic_layout(topic, instance), number, (uint32_t)op->name.id);
    if (queue >= topic->queue_count)
        return !request_confirm_strictly(request) &&
               request_refuse_with(request, CODE_BAD_REQUEST,
                   "topic \"%s\" has no queue %d at broker %s", topic->name, (int)op->name.id,
                   op->name.broker);
    op->route.shard = row->row.id;
    op->topic = topic->id;
    op->queue = queue;
    return true;
}

static void on_topic(struct request *request, const struct view_topic *topic)
{
    struct queue_op *op = (struct queue_op *)request->state;

    /* A classic request has its rights checked by its gateway, because they depend on the call. */
    if (op->name.is_classic && op->is_pull && (topic->permission & META_PERM_READ) == 0) {
        request_refuse_with(request, CODE_FORBIDDEN, "topic \"%s\" may not be read", topic->name);
        return;
    }
    if (op->name.is_classic ? !locate_classic(op, topic)
                            : !request_may_read(request, topic) || !locate(op, topic))
        return;
    topic_uses_note(request->broker, topic, op->uses);
    if (op->prepare != NULL && !op->prepare(request, topic))
        return;
    if (op->is_pull)
        env_timer_start(request->broker->env, &op->timer, op->poll_until_ns, on_pull_timer);
    request_hold(request);
    router_request_start(request->broker->router, &op->route, NULL);
}

static void on_group(struct request *request, const struct view_group *group)
{
    struct queue_op *op = (struct queue_op *)request->state;

    op->group = group->id;
    request_find_topic(request, op->name.topic, on_topic);
}

static void on_outcome(struct shard_op *head)
{
    struct router_request *route = &((struct queue_op *)head->context)->route;

    if (!router_request_has_time(route) || !router_request_retry(route, head->status))
        route->steps->give_up(route, head->status);
}

static bool check_offset(struct queue_op *op)
{
    return op->offset >= 0 ||
           request_refuse_with(op->request, CODE_ILLEGAL_OFFSET, "an offset cannot be negative");
}

/* ---- querying an offset ---------------------------------------------------------------------- */

static void attempt_query(struct router_request *route)
{
    struct queue_op *op = CONTAINER_OF(route, struct queue_op, route);

    op->query =
        (struct shard_query){ .head = { .kind = SHARD_OP_QUERY, .done = on_outcome, .context = op },
            .topic = op->topic,
            .queue = op->queue,
            .kind = (uint8_t)op->offset_kind,
            .time_ms = op->time_ms,
            .group = op->group };
    router_request_submit(route, &op->query.head, route->until_ns);
}

static void finish_query(struct router_request *route, enum status status)
{
    struct queue_op *op = CONTAINER_OF(route, struct queue_op, route);

    if (!request_resume(op->request))
        return;
    if (status == STATUS_OK)
        op->done(op->request);
    else if (status == STATUS_NOT_FOUND && op->offset_kind != SHARD_OFFSET_GROUP)
        request_fail(op->request, STATUS_UNAVAILABLE, ANSWER_RECEIVE); /* it is not "no offset" */
    else if (status == STATUS_NOT_FOUND)
        request_refuse_with(op->request, CODE_OFFSET_NOT_FOUND,
            "the group has no offset in this queue: it has never received a message from it");
    else
        request_fail(op->request, status, ANSWER_RECEIVE);
}

static const struct router_steps query_steps = { .attempt = attempt_query,
    .give_up = finish_query,
    .repeats_uncertain = true,
    .is_persistent = true };

void queue_query_offset(struct queue_op *op)
{
    op->route.steps = &query_steps;
    if (BUG(op->request->broker->env, count_crossed))
        op->request->grant.instance = (struct instance_id){ 1 };
    request_find_topic(op->request, op->name.topic, on_topic);
}

void queue_get_offset(struct queue_op *op, struct bytes group_name)
{
    op->route.steps = &query_steps;
    op->offset_kind = SHARD_OFFSET_GROUP;
    if (BUG(op->request->broker->env, offset_crossed))
        op->request->grant.instance = (struct instance_id){ 1 };
    request_find_group(op->request, group_name, on_group);
}

/* ---- updating an offset ---------------------------------------------------------------------- */

static void attempt_update(struct router_request *route)
{
    struct queue_op *op = CONTAINER_OF(route, struct queue_op, route);

    op->set = (struct shard_offset_set){
        .head = { .kind = SHARD_OP_OFFSET_SET, .done = on_outcome, .context = op },
        .group = op->group,
        .topic = op->topic,
        .queue = op->queue,
        .offset = (uint64_t)op->offset,
        .is_commit = op->has_commit,
        .reader = op->reader,
        .needs_position = op->needs_position
    };
    router_request_submit(route, &op->set.head, route->until_ns);
}

static void finish_update(struct router_request *route, enum status status)
{
    struct queue_op *op = CONTAINER_OF(route, struct queue_op, route);

    if (!request_resume(op->request))
        return;
    if (status == STATUS_OK)
        op->done(op->request);
    else if (status == STATUS_INVALID)
        request_refuse_with(
            op->request, CODE_ILLEGAL_OFFSET, "the offset is greater than the queue's end offset");
    else
        request_fail(op->request, status, ANSWER_RECEIPT);
}

static const struct router_steps update_steps = { .attempt = attempt_update,
    .give_up = finish_update };

void queue_update_offset(struct queue_op *op, struct bytes group_name)
{
    op->route.steps = &update_steps;
    if (check_offset(op))
        request_find_group(op->request, group_name, on_group);
}

/* ---- pulling --------------------------------------------------------------------------------- */

static void on_pull_outcome(struct shard_op *head)
{
    struct queue_op *op = (struct queue_op *)head->context;
    struct request *request = op->request;

    op->is_at_shard = false;
    /* A commit that is repeated later could overwrite a newer one. */
    if (status_class(head->status) != STATUS_CLASS_REROUTE ||
        env_turn_ns(request->broker->env) > request->begun_ns + COMMIT_FRESH_NS)
        op->has_commit = false;
    /* The filter has rejected some messages, and the pull has time to wait behind them. */
    if (head->status == STATUS_NOT_FOUND && op->pull.next_offset > (uint64_t)op->offset &&
        op->pull.is_waiting && !op->is_over && router_request_has_time(&op->route)) {
        op->offset = (int64_t)op->pull.next_offset;
        op->reader.origin = SHARD_ORIGIN_CURRENT;
        router_request_restart(&op->route, env_now_ns(request->broker->env));
        return;
    }
    if (head->status != STATUS_THROTTLED) {
        on_outcome(head);
        return;
    }
    /* A refusal from another node has no bounds, but it shows that the queue does not end here. */
    op->pull.max_offset = u64_max(op->pull.max_offset, (uint64_t)op->offset + 1);
    uint64_t retry_ns = 0;
    if (!request->is_abandoned)
        retry_ns = backoff_begin(&op->backoff, &request->broker->backoffs, request->grant.instance,
            &head->refusal, request->begun_ns, op->poll_until_ns, request->until_ns);
    if (retry_ns != 0)
        router_request_restart(&op->route, retry_ns);
    else
        op->route.steps->give_up(&op->route, STATUS_NOT_FOUND);
}

static void attempt_pull(struct router_request *route)
{
    struct queue_op *op = CONTAINER_OF(route, struct queue_op, route);
    const struct broker *broker = op->request->broker;
    const struct instance_id instance = op->request->grant.instance;
    bool has_time = env_now_ns(broker->env) < op->poll_until_ns;

    backoff_end(&op->backoff);
    op->pull = (struct shard_pull){
        .head = { .kind = SHARD_OP_PULL, .done = on_pull_outcome, .context = op },
        .topic = op->topic,
        .queue = op->queue,
        .offset = (uint64_t)op->offset,
        .message_max = overload_shrink(op->message_max, op->request->waited_ns),
        .filter = op->filter,
        .is_waiting = has_time && !op->is_over && !broker->self->is_stopping,
        .mode = (uint8_t)op->mode,
        .group = op->group,
        .bytes_max = op->bytes_max,
        .has_commit = op->has_commit,
        .commit_offset = op->commit_offset,
        .reader = op->reader,
        .begins_group = op->begins_group,
        .reads_young_whole = op->reads_young_whole,
        .stores_start = op->stores_start,
        .next_offset = (uint64_t)op->offset
    };
    if (op->mode != SHARD_PULL_LOOKUP && output_is_short(broker->output, instance)) {
        if (op->bytes_max > OUTPUT_SHRUNK_BYTES)
            op->pull.bytes_max = OUTPUT_SHRUNK_BYTES;
        /* Another node does not know how much waits here for the instance's clients. */
        if (route->target.place == ROUTER_THERE && op->pull.is_waiting &&
            !output_admits(broker->output, instance, 1)) {
            ceilings_hit(broker->ceilings, instance, CEILING_OUTPUT, NULL);
            op->pull.head.status = STATUS_THROTTLED;
            op->pull.head.refusal = output_refusal();
            on_pull_outcome(&op->pull.head);
            return;
        }
    }
    op->is_at_shard = true;
    router_request_submit(
        route, &op->pull.head, u64_max(op->request->until_ns, op->poll_until_ns + PULL_MARGIN_NS));
}

static void finish_pull(struct router_request *route, enum status status)
{
    struct queue_op *op = CONTAINER_OF(route, struct queue_op, route);
    struct broker *broker = op->request->broker;

    env_timer_stop(broker->env, &op->timer);
    backoff_end(&op->backoff);
    broker->metrics->receive_count++;
    if (!request_resume(op->request))
        return;
    const struct view_topic *topic = cluster_view_topic_by_id(broker->view, op->topic);
    if (status == STATUS_OK && topic != NULL && (topic->permission & META_PERM_READ) == 0)
        status = STATUS_DENIED; /* the topic was closed while the pull waited */
    op->status = status;
    op->pull.offset = op->first_offset;
    if (status == STATUS_OK || status == STATUS_NOT_FOUND || status == STATUS_INVALID)
        op->done(op->request);
    else
        request_fail(op->request, status, ANSWER_RECEIVE);
}

static const struct router_steps pull_steps = { .attempt = attempt_pull, .give_up = finish_pull };
/* A lookup is neither billed nor counted, so it can be repeated. */
static const struct router_steps lookup_steps = { .attempt = attempt_pull,
    .give_up = finish_pull,
    .repeats_uncertain = true,
    .is_persistent = true };

void queue_pull(struct queue_op *op)
{
    ASSERT(op->message_max >= 1);
    ASSERT(op->message_max <= PULL_MESSAGES_MAX);
    op->route.steps = op->mode == SHARD_PULL_LOOKUP ? &lookup_steps : &pull_steps;
    op->is_pull = true;
    op->first_offset = (uint64_t)op->offset;
    if (check_offset(op))
        request_find_topic(op->request, op->name.topic, on_topic);
}

void queue_stop_pull(struct request *request)
{
    struct queue_op *op = (struct queue_op *)request->state;

    if (op == NULL)
        return;
    op->is_over = true;
    if (op->is_at_shard)
        router_cancel(request->broker->router, &op->route.call, &op->pull.head);
}

/* A pull that is not waiting gets its answer, even if the shard has to load a block for it. */
static void on_pull_timer(struct env_timer *timer)
{
    struct queue_op *op = CONTAINER_OF(timer, struct queue_op, timer);

    op->is_over = true;
    if (op->pull.is_waiting)
        queue_stop_pull(op->request);
}

void queue_cancel(struct request *request)
{
    struct queue_op *op = (struct queue_op *)request->state;

    if (op == NULL)
        return;
    env_timer_stop(request->broker->env, &op->timer);
    backoff_end(&op->backoff);
    if (router_request_cancel(&op->route))
        request_unhold(request);
    queue_stop_pull(request);
}
