/* See produce.h. */
#include "compute/broker/produce/produce.h"

#include "base/checksum.h"
#include "compute/broker/clients/recent_sends.h"
#include "compute/broker/consume/subscription.h"
#include "compute/broker/produce/narrowing.h"
#include "compute/broker/produce/throttled.h"
#include "compute/broker/consume/renewal.h"
#include "compute/quota/metering.h"
#include "compute/shard/core/sent_ids.h"

#define NS_PER_MS        UINT64_C(1000000)
#define ROUTE_REFRESH_MS 35000u /* clients refresh their routes every 30 s */
#define RETRY_MS         30000u /* an uncertain send is retried for this long */
#define FORMAT_SENDERS   2u     /* the first format whose messages record their sender */

static_assert(RETRY_MS < SENT_IDS_MS, "a retry arrives while the shard remembers the ids");

static void on_outcome(struct shard_op *head);

/* ---- 1. the request -------------------------------------------------------------------------- */

void produce_stamp(const struct request *request, struct record_message *message)
{
    const struct broker *broker = request->broker;

    if (broker_has_format(broker, FORMAT_SENDERS))
        message->client =
            BUG(broker->env, client_not_in_key)
                ? 1
                : renewal_client(request->grant.instance, bytes_from_text(request->client_id));
    if (message->born_time_ms == 0)
        message->born_time_ms = cluster_view_time_ms(broker->view);
}

static bool is_plain(const struct produce_op *send, const struct view_topic *topic)
{
    for (uint32_t i = 0; i < send->message_count; i++) {
        if (send->messages[i].message_type != META_TOPIC_NORMAL)
            return false;
    }
    return topic->type == META_TOPIC_NORMAL || topic->type == META_TOPIC_MIXED;
}

bool produce_check(struct request *request, struct produce_op *send, const struct view_topic *topic)
{
    if (access_authorize(&request->grant, ACCESS_PUBLISH, topic, NULL) != STATUS_OK) {
        request_refuse_with(request, CODE_FORBIDDEN,
            "no writable queue: topic \"%s\" may not be written", topic->name);
        return false;
    }
    if (topic->mirror == META_MIRROR_FOLLOWING && !BUG(request->broker->env, mirror_takes_sends)) {
        /* A classic producer would try again after FORBIDDEN, and hide this sentence in a cause. */
        request_refuse_with(request, send->is_classic ? CODE_BAD_REQUEST : CODE_FORBIDDEN,
            "topic \"%s\" is a mirror of another cluster, so nothing was stored: send to that "
            "cluster, or open the topic here with `tidectl mirror switch`",
            topic->name);
        return false;
    }
    /* The shard may have forgotten the retry of such a send, and would store it a second time. */
    if (broker_reads_stale_requests(request->broker, request->begun_ns)) {
        request_refuse_with(request, CODE_INTERNAL_SERVER_ERROR,
            "this node has just resumed from a pause: nothing was stored, try again");
        return false;
    }
    return is_plain(send, topic) || produce_check_type(request, send, topic);
}

void produce_start(struct request *request, struct produce_op *send, const struct view_topic *topic)
{
    if (!produce_check(request, send, topic))
        return;
    uint64_t client = send->messages[0].client - send->repeat_number;
    recent_sends_note(
        request->broker->sends, recent_sends_key(client, topic->id), request->begun_ns);
    send->instance = request->grant.instance;
    send->topic = topic->id;
    send->deadline_ns = request->until_ns;
    request_hold(request);
    produce_submit(request->broker, send);
}

/* ---- 2. choosing a queue --------------------------------------------------------------------- */

/* Clients spread their sends over the nodes that their route names. In an elastic cluster, a new
 * node would get no work until they refresh it. So this node forwards a send to a shard that the
 * client cannot know about yet. */
static bool should_forward(const struct produce_op *send, const struct view_shard *row)
{
    const struct broker *broker = send->broker;

    return cluster_view_is_elastic(broker->view) &&
           (!send->follows_routes ||
               (row->moved_ns != 0 &&
                   env_turn_ns(broker->env) < row->moved_ns + ROUTE_REFRESH_MS * NS_PER_MS));
}

/* Prefers a queue that this node serves. The search starts at a hash of the message id, so that a
 * client's retry reaches the shard that has the original. A message with a fixed queue waits for
 * that queue, because its order matters more than its latency. */
static struct router_target choose_queue(
    struct produce_op *send, const struct view_topic *topic, struct layout layout)
{
    struct broker *broker = send->broker;
    const struct record_message *first = &send->messages[0];
    bool is_fixed = first->message_type == META_TOPIC_FIFO ||
                    first->message_type == META_TOPIC_LITE ||
                    first->message_type == META_TOPIC_PRIORITY;
    struct router_target best = { .place = ROUTER_NOWHERE };
    uint32_t start = first->message_id.size_bytes > 0 ? (uint32_t)checksum_xxh3(first->message_id)
                                                      : (uint32_t)env_random(broker->env);
    uint32_t count = BUG(broker->env, drained_queue_written) ? topic->queue_count
                                                             : view_topic_write_queues(topic);

    if (narrowing_applies(topic) && !is_fixed)
        start = narrowing_choose(broker, topic, &layout, start);
    if (BUG(broker->env, lite_home_moves) && topic->type == META_TOPIC_LITE)
        layout.span = cluster_view_instance(broker->view, send->instance)->shard_count;
    for (uint32_t i = 0; i < count; i++) {
        uint32_t queue =
            is_fixed ? produce_fixed_queue(broker, first, topic, layout.span) : (start + i) % count;
        const struct view_shard *row =
            cluster_view_shard_by_number(broker->view, send->instance, layout_shard(layout, queue));
        struct router_target target = { .place = ROUTER_NOWHERE };

        if (row != NULL)
            target = router_find(broker->router, row->row.id);
        if (target.place == ROUTER_HERE ||
            (target.place == ROUTER_THERE && best.place == ROUTER_NOWHERE)) {
            best = target;
            send->queue = queue;
        }
        if (is_fixed || target.place == ROUTER_HERE)
            break;
        if (i == 0 && send->route.attempt_count == 1 && target.place == ROUTER_THERE &&
            should_forward(send, row))
            break;
    }
    return best;
}

static struct router_target find_queue(const struct produce_op *send, struct layout layout)
{
    const struct view_shard *row = cluster_view_shard_by_number(
        send->broker->view, send->instance, layout_shard(layout, send->queue));

    return row == NULL ? (struct router_target){ .place = ROUTER_NOWHERE }
                       : router_find(send->broker->router, row->row.id);
}

/* A consumer needs its retries and dead letters to get past a failed message. */
static bool may_use_reserve(const struct produce_op *send, const struct view_instance *instance)
{
    return topic_owner_group(send->topic).value != 0 && !instance->is_reserve_used &&
           broker_has_format(send->broker, FORMAT_CLIENTS) &&
           !BUG(send->broker->env, retry_refused_when_full);
}

static enum status find_shard(struct router_request *route, struct router_target *out)
{
    struct produce_op *send = CONTAINER_OF(route, struct produce_op, route);
    struct broker *broker = send->broker;
    const struct view_topic *topic = cluster_view_topic_by_id(broker->view, send->topic);
    const struct view_instance *instance = cluster_view_instance(broker->view, send->instance);
    bool is_uncertain = send->uncertain != STATUS_OK;

    if (topic == NULL || instance == NULL || topic->queue_count == 0)
        return STATUS_NOT_FOUND;
    /* Only the shard can resolve an uncertain outcome. */
    if (instance->is_full && !is_uncertain && !may_use_reserve(send, instance)) {
        send->is_instance_full = true;
        return STATUS_FULL;
    }
    if (is_uncertain && !BUG(broker->env, uncertain_sent_again))
        *out = router_find(broker->router, route->target.id);
    else if (send->is_classic || send->has_queue)
        *out = find_queue(send, view_topic_layout(topic, instance));
    else
        *out = choose_queue(send, topic, view_topic_layout(topic, instance));
    /* After the deadline, only a rejection by a local shard is worth one more attempt. */
    if ((is_uncertain || route->target.place == ROUTER_THERE) && !router_request_has_time(route))
        return STATUS_UNAVAILABLE;
    return STATUS_OK;
}

/* ---- 3. the attempt -------------------------------------------------------------------------- */

/* The shard calls this shortly before the outcome, which reads these cache lines. */
static void prefetch_for_outcome(struct shard_op *head)
{
    struct produce_op *send = CONTAINER_OF(head, struct produce_op, attempt.head);

    prefetch(send, offsetof(struct produce_op, route));
    prefetch(&send->attempt.queue, PREFETCH_LINE_BYTES);
    prefetch(&send->attempt.first_offset, sizeof(*send) -
                                              offsetof(struct produce_op, attempt.first_offset) +
                                              sizeof(*send->messages));
}

static void attempt(struct router_request *route)
{
    struct produce_op *send = CONTAINER_OF(route, struct produce_op, route);

    ASSERT(!send->is_at_shard);
    send->attempt = (struct shard_send){ .head = { .kind = SHARD_OP_SEND,
                                             .done = on_outcome,
                                             .soon = prefetch_for_outcome,
                                             .context = send },
        .topic = send->topic,
        .queue = send->queue,
        .messages = send->messages,
        .source = send->source,
        .message_count = send->message_count };
    send->is_at_shard = true;
    router_request_submit(route, &send->attempt.head, send->deadline_ns);
}

static void on_ending(struct env_timer *timer)
{
    struct produce_op *send = CONTAINER_OF(timer, struct produce_op, ending);

    send->done(send);
}

static void give_up(struct router_request *route, enum status status)
{
    struct produce_op *send = CONTAINER_OF(route, struct produce_op, route);

    ASSERT(status != STATUS_OK);
    send->status = send->uncertain != STATUS_OK ? send->uncertain : status;
    env_timer_after_ms(send->broker->env, &send->ending, 0, on_ending);
}

static const struct router_steps steps = { .find = find_shard,
    .attempt = attempt,
    .give_up = give_up,
    .repeats_uncertain = true,
    .is_persistent = true };

void produce_submit(struct broker *broker, struct produce_op *send)
{
    ASSERT(send->message_count >= 1);
    ASSERT(send->message_count <= (send->is_classic ? SEND_BATCH_MESSAGES_MAX : SEND_MESSAGES_MAX));
    send->broker = broker;
    send->retry_until_ns =
        u64_min(send->deadline_ns, broker_mark_used(broker) + RETRY_MS * NS_PER_MS);
    send->route.steps = &steps;
    send->route.until_ns = send->deadline_ns;
    router_request_start(broker->router, &send->route, NULL);
}

void produce_cancel(struct produce_op *send)
{
    if (send->broker == NULL)
        return;
    if (router_request_cancel(&send->route))
        give_up(&send->route, STATUS_CANCELLED);
    else if (send->is_at_shard)
        router_cancel(send->broker->router, &send->route.call, &send->attempt.head);
}

/* ---- 4. the outcome -------------------------------------------------------------------------- */

/* Returns true if a retry follows. The shard cannot detect the duplicate of a message without
 * id. */
static bool retry_uncertain(struct produce_op *send)
{
    for (uint32_t i = 0; i < send->message_count; i++) {
        if (send->messages[i].message_id.size_bytes == 0)
            return false;
    }
    send->route.until_ns = send->retry_until_ns;
    if (!router_request_retry(&send->route, send->uncertain))
        return false;
    send->broker->metrics->send_again_count++;
    return true;
}

static void on_outcome(struct shard_op *head)
{
    struct produce_op *send = (struct produce_op *)head->context;
    enum status status = head->status;

    send->is_at_shard = false;
    send->queue = send->attempt.queue;
    if (status_class(status) == STATUS_CLASS_UNCERTAIN)
        send->uncertain = status;
    if (status != STATUS_OK && send->uncertain != STATUS_OK) {
        if (retry_uncertain(send))
            return;
        status = send->uncertain;
    } else if (status != STATUS_OK && router_request_retry(&send->route, status)) {
        return;
    }
    send->status = status_class(status) == STATUS_CLASS_REROUTE ? STATUS_UNAVAILABLE : status;
    send->throttled = head->refusal;
    send->first_offset = send->attempt.first_offset;
    send->offsets = send->attempt.offsets;
    send->done(send);
}

/* ---- 5. the result --------------------------------------------------------------------------- */

static void refuse_failed(struct request *request, const struct produce_op *send)
{
    const struct view_topic *topic = cluster_view_topic_by_id(send->broker->view, send->topic);

    if (send->status == STATUS_DENIED && send->messages[0].message_type == META_TOPIC_LITE)
        subscription_refuse_topic(request);
    else if (send->status == STATUS_THROTTLED)
        throttled_refuse(request, topic, &send->throttled);
    else if (send->status == STATUS_FULL && send->is_instance_full)
        throttled_refuse_full(request);
    else if (send->status == STATUS_IN_USE)
        request_refuse_with(request, CODE_TOO_MANY_REQUESTS,
            "a queue of topic \"%s\" has as many open transactions as `transaction-limit` allows; "
            "nothing was stored: commit or roll back some; `tidectl message transactions` lists "
            "them",
            topic == NULL ? "?" : topic->name);
    else
        request_fail(request, send->status, ANSWER_SEND);
}

bool produce_finish(struct request *request, const struct produce_op *send)
{
    struct broker *broker = request->broker;
    struct compute_metrics *metrics = broker->metrics;

    metrics->send_count++;
    metrics_histogram_add(&metrics->send_ns, env_turn_ns(broker->env) - request->begun_ns);
    if (send->status == STATUS_OK) {
        metrics->send_message_count += send->message_count;
        if (send->is_classic)
            metering_sent_classic(
                broker->metering, send->topic, send->messages, send->message_count);
        else
            metering_sent(broker->metering, send->topic, send->messages, send->message_count);
        return request_resume(request);
    }
    metrics->send_failed_count++;
    if (request_resume(request))
        refuse_failed(request, send);
    return false;
}
