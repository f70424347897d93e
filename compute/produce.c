/* Sends go to one queue each. Which one is this server's business: clients' queue ids are advice.
 * A shard that stopped owning before anything was appended costs a second
 * try on another one. After an unknown outcome only that shard is asked, wherever it is by then: it
 * knows the ids of the last minute, and an attempt that was late to one owner is fenced, or known
 * to the next. What such a repetition is refused with clears no uncertainty. */
#include "compute/produce.h"

#include "base/assert.h"
#include "base/checksum.h"
#include "compute/membership.h"
#include "compute/shard/core/sent_ids.h"

#define PRODUCE_ATTEMPTS_MAX 64
#define PRODUCE_ROUTE_NS     UINT64_C(35000000000) /* clients ask for the route each 30 s */
#define PRODUCE_AGAIN_MS     30000u

_Static_assert(PRODUCE_AGAIN_MS < SENT_IDS_MS, "a repetition comes while the first is remembered");

static void produce_step(struct produce *op);
static void produce_wait(struct produce *op, uint64_t until_ns);

static void produce_on_refused(struct env_timer *timer)
{
    struct produce *op = CONTAINER_OF(timer, struct produce, refusal);

    op->done(op);
}

static void produce_refuse(struct produce *op, enum status status)
{
    op->status = op->uncertain != STATUS_OK ? op->uncertain : status;
    env_timer_after_ms(op->node->env, &op->refusal, 0, produce_on_refused);
}

static void produce_on_wait(struct compute_wait *wait)
{
    struct produce *op = (struct produce *)wait->context;

    op->is_waiting = false;
    produce_step(op);
}

static bool produce_is_over(const struct produce *op)
{
    uint64_t until_ns = op->uncertain == STATUS_OK ? op->deadline_ns : op->again_ns_max;

    return op->node->is_stopping || env_turn_ns(op->node->env) >= until_ns;
}

/* The same ids once more, a moment later: without ids it would be another message. */
static void produce_again(struct produce *op)
{
    bool has_ids = true;

    for (uint32_t i = 0; i < op->message_count; i++)
        has_ids = has_ids && op->messages[i].message_id.size_bytes > 0;
    if (!has_ids || op->is_cancelled || produce_is_over(op)) {
        op->status = op->uncertain;
        op->done(op);
        return;
    }
    op->node->metrics.send_again_count++;
    produce_wait(op, u64_min(op->again_ns_max, compute_node_soon_ns(op->node)));
}

static void produce_on_send(struct shard_op *head)
{
    const struct shard_send *send = (const struct shard_send *)head;
    struct produce *op = (struct produce *)head->context;

    op->is_sending = false;
    if (status_class(head->status) == STATUS_CLASS_UNCERTAIN)
        op->uncertain = head->status;
    if (op->uncertain != STATUS_OK && head->status != STATUS_OK) {
        produce_again(op);
        return;
    }
    if (op->was_elsewhere && status_class(head->status) ==
                                 STATUS_CLASS_REROUTE) { /* never taken: it changes hands, or one of
                                                            the views is a moment behind */
        produce_wait(op, u64_min(op->deadline_ns, compute_node_soon_ns(op->node)));
        return;
    }
    if (status_class(head->status) == STATUS_CLASS_REROUTE &&
        op->attempt_count < PRODUCE_ATTEMPTS_MAX) {
        produce_step(op);
        return;
    }
    op->status = head->status;
    op->throttled = head->refusal;
    op->queue = send->queue;
    op->first_offset = send->first_offset;
    op->offsets = send->offsets;
    op->done(op);
}

static bool produce_is_unknown(const struct produce *op, const struct view_shard *row)
{
    return cluster_view_is_elastic(op->node->view) &&
           (!op->follows_routes || (row->moved_ns != 0 && env_turn_ns(op->node->env) <
                                                              row->moved_ns + PRODUCE_ROUTE_NS));
}

/* The queue and where it is: one that is served here, else one that is served elsewhere. */
static struct router_target produce_choose(
    struct produce *op, const struct view_topic *topic, uint32_t shard_count, uint32_t *queue)
{
    const struct record_message *first = &op->messages[0];
    bool is_grouped = first->has_message_group && op->message_count == 1;
    struct router_target best = { .place = ROUTER_NOWHERE };
    uint32_t start = first->message_id.size_bytes > 0 ? (uint32_t)checksum_xxh3(first->message_id)
                                                      : (uint32_t)env_random(op->node->env);

    for (uint32_t i = 0; i < topic->queue_count; i++) {
        uint32_t candidate =
            is_grouped ? (uint32_t)(checksum_xxh3(first->message_group) % topic->queue_count)
                       : (start + i) % topic->queue_count;
        const struct view_shard *row = cluster_view_shard_by_number(
            op->node->view, op->instance, cluster_view_shard_number(topic, shard_count, candidate));
        struct router_target target = { .place = ROUTER_NOWHERE };

        if (row != NULL)
            target = router_find(op->node, row->row.id);
        if (target.place > ROUTER_NOWHERE && best.place == ROUTER_NOWHERE) {
            best = target;
            *queue = candidate;
        }
        if (target.place == ROUTER_HERE) {
            best = target;
            *queue = candidate;
        }
        if (i == 0 && op->attempt_count == 1 && target.place == ROUTER_THERE &&
            produce_is_unknown(op, row))
            break;
        if (is_grouped || target.place == ROUTER_HERE)
            break; /* a group's queue is its own: order is worth more than an answer now */
    }
    return best;
}

static void produce_wait(struct produce *op, uint64_t until_ns)
{
    op->wait =
        (struct compute_wait){ .until_ns = until_ns, .done = produce_on_wait, .context = op };
    op->is_waiting = true;
    compute_node_wait(op->node, &op->wait);
}

static void produce_step(struct produce *op)
{
    const struct view_topic *topic = cluster_view_topic_by_id(op->node->view, op->topic);
    const struct view_instance *instance = cluster_view_instance(op->node->view, op->instance);
    uint32_t queue = 0;

    op->attempt_count++;
    if (topic == NULL || instance == NULL || topic->queue_count == 0) {
        produce_refuse(op, STATUS_NOT_FOUND);
        return;
    }
    bool is_uncertain = op->uncertain != STATUS_OK, is_over = produce_is_over(op);
    if (instance->is_full && !is_uncertain) { /* an unknown outcome is cleared by the shard alone */
        op->is_instance_full = true;
        produce_refuse(op, STATUS_FULL);
        return;
    }
    struct router_target target;
    if (is_uncertain && !BUG(op->node->env, uncertain_sent_again)) {
        target = router_find(op->node, op->shard);
        queue = op->send.queue;
    } else {
        target = produce_choose(op, topic, instance->shard_count, &queue);
    }
    if (target.place == ROUTER_NOWHERE || (is_over && (op->was_elsewhere || is_uncertain))) {
        if (is_over)
            produce_refuse(op, STATUS_UNAVAILABLE);
        else
            produce_wait(op, is_uncertain ? op->again_ns_max : op->deadline_ns);
        return;
    }
    op->was_elsewhere = target.place == ROUTER_THERE;
    op->shard = target.id;
    op->send = (struct shard_send){
        .head = { .kind = SHARD_OP_SEND, .done = produce_on_send, .context = op },
        .topic = op->topic,
        .queue = queue,
        .messages = op->messages,
        .message_count = op->message_count
    };
    op->is_sending = true;
    router_submit(op->node, &target, &op->call, &op->send.head, op->deadline_ns);
}

void produce_submit(struct compute_node *node, struct produce *op)
{
    ASSERT(op->message_count >= 1);
    ASSERT(op->message_count <= SEND_MESSAGES_MAX);
    node->used_ns = env_turn_ns(node->env);
    op->node = node;
    op->attempt_count = 0;
    op->uncertain = STATUS_OK;
    op->again_ns_max =
        u64_min(op->deadline_ns, env_turn_ns(node->env) + PRODUCE_AGAIN_MS * UINT64_C(1000000));
    op->is_waiting = op->is_sending = op->is_cancelled = false;
    op->was_elsewhere = op->is_instance_full = false;
    produce_step(op);
}

void produce_cancel(struct produce *op)
{
    op->is_cancelled = true;
    if (op->is_sending)
        router_cancel(op->node, &op->call, &op->send.head);
    if (!op->is_waiting)
        return;
    op->is_waiting = false;
    compute_node_wait_cancel(&op->wait);
    produce_refuse(op, STATUS_CANCELLED);
}
