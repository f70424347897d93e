/* See grpc_private.h. */
#include <apache/rocketmq/v2/service.pb-c.h>

#include "compute/gateway/grpc_check.h"
#include "compute/gateway/grpc_private.h"

#define PLACE_ATTEMPTS_MAX 64

static void place_step(struct grpc_place *place);

bool grpc_place_find(struct grpc_op *op, const struct view_topic *topic,
    const PB(MessageQueue) * queue, struct grpc_place *place)
{
    const struct view_instance *instance =
        cluster_view_instance(op->node->view, op->grant.instance);
    uint32_t number = grpc_check_shard_number(queue);
    uint32_t count = instance == NULL ? 0 : instance->shard_count;
    const struct view_shard *row =
        cluster_view_shard_by_number(op->node->view, op->grant.instance, number);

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
    place->shard = row->row.id;
    place->queue = (uint32_t)wanted;
    return true;
}

static void place_on_wait(struct compute_wait *wait)
{
    struct grpc_place *place = (struct grpc_place *)wait->context;

    place->is_waiting = false;
    place_step(place);
}

static void place_wait(struct grpc_place *place, uint64_t until_ns)
{
    place->is_waiting = true;
    place->wait =
        (struct compute_wait){ .until_ns = until_ns, .done = place_on_wait, .context = place };
    compute_node_wait(place->op->node, &place->wait);
}

static bool place_can_wait(const struct grpc_place *place)
{
    const struct grpc_op *op = place->op;

    return op->call != NULL && !op->node->is_stopping &&
           env_now_ns(op->gateway->env) < op->until_ns;
}

static void place_step(struct grpc_place *place)
{
    struct grpc_op *op = place->op;
    struct router_target target = router_find(op->node, place->shard);

    place->attempt_count++;
    place->was_elsewhere = target.place == ROUTER_THERE;
    if (target.place != ROUTER_NOWHERE)
        place->submit(place, &target);
    else if (place_can_wait(place))
        place_wait(place, op->until_ns);
    else
        place->settle(place, STATUS_UNAVAILABLE);
}

void grpc_place_start(struct grpc_op *op, struct grpc_place *place)
{
    place->op = op;
    grpc_op_hold(op);
    place_step(place);
}

void grpc_place_outcome(struct grpc_place *place, enum status status)
{
    struct grpc_op *op = place->op;
    bool is_nothing = status_class(status) == STATUS_CLASS_REROUTE;

    if (!is_nothing || place->attempt_count >= PLACE_ATTEMPTS_MAX || !place_can_wait(place))
        place->settle(place, status);
    else if (place->was_elsewhere)
        place_wait(place, u64_min(op->until_ns, compute_node_soon_ns(op->node)));
    else
        place_step(place);
}

void grpc_place_again(struct grpc_place *place, uint64_t at_ns)
{
    place->attempt_count = 0;
    place_wait(place, at_ns);
}

void grpc_place_cancel(struct grpc_place *place)
{
    if (!place->is_waiting)
        return;
    place->is_waiting = false;
    compute_node_wait_cancel(&place->wait);
    grpc_op_unhold(place->op);
}
