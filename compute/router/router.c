/* See router.h. */
#include "compute/router/router.h"

#include "base/assert.h"
#include "base/list.h"

#define ROUTER_ATTEMPTS_MAX 64
#define ROUTER_AGAIN_MS     30 /* after an answer that the view did not foresee */

struct router {
    struct router_options options;
    struct router_wait *waits;
    struct env_req wake;
    bool is_waking;
};

struct router *router_create(const struct router_options *options)
{
    struct router *router = (struct router *)mem_alloc(options->env->mem, sizeof(*router));

    router->options = *options;
    return router;
}

void router_destroy(struct router *router)
{
    ASSERT(router->waits == NULL);
    mem_free(router->options.env->mem, router);
}

/* ---- one attempt ----------------------------------------------------------------------------- */

/* A node that can be asked, in the life that `incarnation` names (0: whichever). An owner that
 * metadata called lost, and which is there, serves until another one has fenced it: that word may
 * have been wrong, and metadata's last. */
static bool can_ask(const struct router *router, struct uuid uuid, uint64_t incarnation)
{
    const struct view_node *row = cluster_view_node(router->options.view, uuid);

    return row != NULL && !uuid_equal(uuid, router->options.self->uuid) &&
           (row->state == META_NODE_ACTIVE || row->state == META_NODE_DRAINING ||
               (row->state == META_NODE_LOST && incarnation != 0 &&
                   !BUG(router->options.env, lost_owner_avoided))) &&
           (incarnation == 0 || row->incarnation == incarnation) &&
           forward_is_up(router->options.forwarder, uuid);
}

struct router_target router_find(struct router *router, struct shard_id id)
{
    struct router_target target = { .place = ROUTER_NOWHERE, .id = id };

    target.shard = ownership_serving(router->options.ownership, id);
    if (target.shard != NULL) {
        target.place = ROUTER_HERE;
        return target;
    }
    const struct view_shard *row = cluster_view_shard(router->options.view, id);
    if (row == NULL)
        return target;
    if (row->row.is_asleep) {
        router->options.on_asleep(&row->row, router->options.context);
        return target;
    }
    if (can_ask(router, row->row.owner.node, row->row.owner.incarnation))
        target.node = row->row.owner.node;
    else if (can_ask(router, row->row.desired, 0))
        target.node = row->row.desired;
    else
        return target;
    target.place = ROUTER_THERE;
    return target;
}

void router_submit(struct router *router, const struct router_target *to, struct forward_call *call,
    struct shard_op *op, uint64_t deadline_ns)
{
    ASSERT(to->place != ROUTER_NOWHERE);
    if (to->place == ROUTER_THERE) {
        forward_submit(router->options.forwarder, call, to->node, to->id, op, deadline_ns);
        return;
    }
    call->op = NULL;
    router_enter(router, to->shard, to->id, op, deadline_ns);
}

void router_cancel(struct router *router, struct forward_call *call, struct shard_op *op)
{
    if (call->op != NULL)
        forward_cancel(call);
    else
        router_cancel_entered(router, op);
}

/* ---- the entrance ---------------------------------------------------------------------------- */

/* A group's order can change while a poll waits, and gateways learn of it at different times. The
 * owner's view decides, so that a queue does not go back and forth. A push consumer that asked for
 * concurrent messages would work on a whole batch at once. */
static void order_as_owner(struct router *router, struct shard_receive *op)
{
    const struct view_group *group = cluster_view_group_by_id(router->options.view, op->group);

    if (group == NULL || group->fifo == (op->order != 0) || op->filter.lite_client != 0 ||
        (op->order & SHARD_ORDER_REPEAT_ONLY) != 0 ||
        *cluster_view_format(router->options.view) < FORMAT_MESSAGING)
        return;
    op->order = group->fifo ? SHARD_ORDERED : 0;
    op->attempt_id = 0;
    if (group->fifo && op->client != 0)
        op->message_max = 1;
}

void router_enter(struct router *router, struct shard *shard, struct shard_id id,
    struct shard_op *op, uint64_t deadline_ns)
{
    switch (op->kind) {
    case SHARD_OP_SEND:
        if (admission_send(router->options.admission, id, (struct shard_send *)op, deadline_ns))
            shard_send_submit(shard, (struct shard_send *)op);
        return;
    case SHARD_OP_RECEIVE:
        order_as_owner(router, (struct shard_receive *)op);
        admission_receive(router->options.admission, id, op);
        shard_receive_submit(shard, (struct shard_receive *)op);
        return;
    case SHARD_OP_PULL:
        admission_receive(router->options.admission, id, op);
        shard_pull_submit(shard, (struct shard_pull *)op);
        return;
    case SHARD_OP_ACK:
        shard_ack_submit(shard, (struct shard_ack *)op);
        return;
    case SHARD_OP_INVISIBLE:
        shard_invisible_submit(shard, (struct shard_invisible *)op);
        return;
    case SHARD_OP_DEAD:
        shard_dead_submit(shard, (struct shard_dead *)op);
        return;
    case SHARD_OP_RECALL:
        shard_recall_submit(shard, (struct shard_recall *)op);
        return;
    case SHARD_OP_QUERY:
        shard_query_submit(shard, (struct shard_query *)op);
        return;
    case SHARD_OP_ASK:
        shard_ask_submit(shard, (struct shard_ask *)op);
        return;
    case SHARD_OP_OFFSET_SET:
        shard_offset_set_submit(shard, (struct shard_offset_set *)op);
        return;
    }
    ASSERT(false && "an operation names its kind");
}

void router_cancel_entered(struct router *router, struct shard_op *op)
{
    if (op->kind == SHARD_OP_SEND)
        admission_cancel(router->options.admission, op);
    else if (op->kind == SHARD_OP_RECEIVE)
        shard_receive_cancel((struct shard_receive *)op);
    else if (op->kind == SHARD_OP_PULL)
        shard_pull_cancel((struct shard_pull *)op);
}

/* ---- waiting for shards ---------------------------------------------------------------------- */

static void wait_finish(struct router_wait *wait, enum status status)
{
    DL_DELETE(wait->router->waits, wait);
    env_timer_stop(wait->router->options.env, &wait->timer);
    wait->status = status;
    wait->done(wait);
}

static void wait_on_timer(struct env_timer *timer)
{
    wait_finish(CONTAINER_OF(timer, struct router_wait, timer), STATUS_TIMEOUT);
}

void router_wait_start(struct router *router, struct router_wait *wait)
{
    wait->router = router;
    memset(&wait->timer, 0, sizeof(wait->timer));
    DL_APPEND(router->waits, wait);
    env_timer_start(router->options.env, &wait->timer, wait->until_ns, wait_on_timer);
}

void router_wait_cancel(struct router_wait *wait)
{
    DL_DELETE(wait->router->waits, wait);
    env_timer_stop(wait->router->options.env, &wait->timer);
}

/* Each of those that wait now, once: who waits again is behind them. */
void router_wake(struct router *router, enum status status)
{
    struct router_wait *wait;
    uint32_t count = 0;

    DL_FOREACH(router->waits, wait)
    {
        count++;
    }
    for (; count > 0 && router->waits != NULL; count--)
        wait_finish(router->waits, status);
}

static void router_on_wake(struct env_req *req)
{
    struct router *router = CONTAINER_OF(req, struct router, wake);

    router->is_waking = false;
    router_wake(router, STATUS_OK);
}

void router_wake_soon(struct router *router)
{
    if (router->is_waking || router->waits == NULL)
        return;
    router->is_waking = true;
    env_defer(router->options.env, &router->wake, router_on_wake);
}

/* ---- a request: find the owner, wait, try again ---------------------------------------------- */

static void request_step(struct router_request *request, const struct router_target *found);

static void request_on_wait(struct router_wait *wait)
{
    struct router_request *request = CONTAINER_OF(wait, struct router_request, wait);

    request->is_waiting = false;
    request_step(request, NULL);
}

static void request_wait(struct router_request *request, uint64_t until_ns)
{
    request->is_waiting = true;
    request->wait = (struct router_wait){ .until_ns = until_ns, .done = request_on_wait };
    router_wait_start(request->router, &request->wait);
}

static void request_step(struct router_request *request, const struct router_target *found)
{
    const struct router_steps *steps = request->steps;
    struct router_target target = { .place = ROUTER_NOWHERE };
    enum status status = STATUS_OK;

    request->attempt_count++;
    if (found != NULL)
        target = *found;
    else if (steps->find != NULL)
        status = steps->find(request, &target);
    else
        target = router_find(request->router, request->shard);
    if (status != STATUS_OK) {
        steps->give_up(request, status);
    } else if (target.place != ROUTER_NOWHERE) {
        request->target = target;
        steps->attempt(request);
    } else if (router_request_has_time(request)) {
        request_wait(request, request->until_ns);
    } else {
        steps->give_up(request, STATUS_UNAVAILABLE);
    }
}

void router_request_start(
    struct router *router, struct router_request *request, const struct router_target *found)
{
    request->router = router;
    request_step(request, found);
}

void router_request_submit(
    struct router_request *request, struct shard_op *op, uint64_t deadline_ns)
{
    router_submit(request->router, &request->target, &request->call, op, deadline_ns);
}

bool router_request_retry(struct router_request *request, enum status status)
{
    enum status_class kind = status_class(status);
    bool is_repeated = kind == STATUS_CLASS_UNCERTAIN && request->steps->repeats_uncertain;
    bool has_attempts = request->attempt_count < ROUTER_ATTEMPTS_MAX;

    if (kind != STATUS_CLASS_REROUTE && !is_repeated)
        return false;
    if (kind == STATUS_CLASS_REROUTE && request->target.place == ROUTER_HERE) {
        if (has_attempts)
            request_step(request, NULL);
        return has_attempts;
    }
    /* The shard changes hands, or one of the two nodes' views is a moment behind. */
    if (!(has_attempts || request->steps->is_persistent) || !router_request_has_time(request))
        return false;
    request_wait(request, u64_min(request->until_ns, env_now_ns(request->router->options.env) +
                                                         ROUTER_AGAIN_MS * 1000000u));
    return true;
}

void router_request_restart(struct router_request *request, uint64_t at_ns)
{
    request->attempt_count = 0;
    request_wait(request, at_ns);
}

bool router_request_has_time(const struct router_request *request)
{
    return !request->is_cancelled && !request->router->options.self->is_stopping &&
           env_now_ns(request->router->options.env) < request->until_ns;
}

bool router_request_cancel(struct router_request *request)
{
    bool was_waiting = request->is_waiting;

    request->is_cancelled = true;
    request->is_waiting = false;
    if (was_waiting)
        router_wait_cancel(&request->wait);
    return was_waiting;
}
