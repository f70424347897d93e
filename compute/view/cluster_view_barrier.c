/* The read barrier, which confirms that a missing row does not exist. One barrier at the leader
 * serves all concurrent callers, and its result is cached briefly. Each caller then waits until the
 * watch has reached the barrier's index. */
#include "compute/view/cluster_view_private.h"

#include "base/list.h"

#define CONFIRM_CACHE_NS 100000000u /* 100 ms */
#define CONFIRM_LIMIT_NS 2000000000u

static void confirm_finish(struct cluster_view_confirm *list, enum status status)
{
    while (list != NULL) {
        struct cluster_view_confirm *op = list;

        DL_DELETE(list, op);
        op->status = status;
        op->done(op);
    }
}

static void confirm_on_deferred(struct env_req *req)
{
    struct cluster_view *view = CONTAINER_OF(req, struct cluster_view, deferred);
    struct cluster_view_confirm *op, *next, *ready = view->cached;

    view->is_deferred = false;
    view->cached = NULL;
    DL_FOREACH_SAFE(view->reaching, op, next)
    {
        if (op->index <= view->index) {
            DL_DELETE(view->reaching, op);
            DL_APPEND(ready, op);
        }
    }
    confirm_finish(ready, STATUS_OK);
}

void view_confirm_settle(struct cluster_view *view)
{
    if (view->is_deferred || (view->reaching == NULL && view->cached == NULL))
        return;
    view->is_deferred = true;
    env_defer(view->env, &view->deferred, confirm_on_deferred);
}

static void confirm_on_timer(struct env_timer *timer);

/* The list is in the order of time: its head is due first. */
static void confirm_arm(struct cluster_view *view)
{
    if (view->reaching != NULL)
        env_timer_start(view->env, &view->timer, view->reaching->until_ns, confirm_on_timer);
}

/* A watch that lags is not waited for longer than the limit. */
static void confirm_on_timer(struct env_timer *timer)
{
    struct cluster_view *view = CONTAINER_OF(timer, struct cluster_view, timer);
    uint64_t now_ns = env_now_ns(view->env);

    while (view->reaching != NULL && view->reaching->until_ns <= now_ns) {
        struct cluster_view_confirm *op = view->reaching;

        DL_DELETE(view->reaching, op);
        op->status = STATUS_TIMEOUT;
        op->done(op);
    }
    confirm_arm(view);
}

static void confirm_wait(struct cluster_view *view, struct cluster_view_confirm *op, uint64_t index)
{
    bool is_first = view->reaching == NULL;

    op->index = index;
    op->until_ns = env_now_ns(view->env) + CONFIRM_LIMIT_NS;
    DL_APPEND(view->reaching, op);
    if (is_first)
        confirm_arm(view);
}

void cluster_view_confirm_reach(
    struct cluster_view *view, struct cluster_view_confirm *op, uint64_t index)
{
    confirm_wait(view, op, index);
    view_confirm_settle(view);
}

static void confirm_on_barrier(struct meta_client_call *call);

static void barrier_begin(struct cluster_view *view)
{
    view->barrier_inflight = true;
    view->barrier = (struct meta_client_call){ .method = META_BARRIER,
        .deadline_ns = env_now_ns(view->env) + CONFIRM_LIMIT_NS,
        .done = confirm_on_barrier,
        .context = view };
    meta_client_call(view->meta, &view->barrier);
}

static void confirm_on_barrier(struct meta_client_call *call)
{
    struct cluster_view *view = (struct cluster_view *)call->context;
    struct cluster_view_confirm *op, *next;

    view->barrier_inflight = false;
    if (call->status != STATUS_OK) {
        struct cluster_view_confirm *refused = view->waiting;

        view->waiting = NULL;
        confirm_finish(refused, STATUS_UNAVAILABLE);
        return;
    }
    view->barrier_index = call->barrier_index;
    view->barrier_at_ns = env_now_ns(view->env);
    DL_FOREACH_SAFE(view->waiting, op, next)
    {
        if (op->skips_barrier) {
            op->skips_barrier = false;
            continue;
        }
        DL_DELETE(view->waiting, op);
        confirm_wait(view, op, call->barrier_index);
    }
    if (view->waiting != NULL)
        barrier_begin(view);
    view_confirm_settle(view);
}

void cluster_view_confirm_submit(struct cluster_view *view, struct cluster_view_confirm *op)
{
    uint64_t now_ns = env_now_ns(view->env);

    if (!op->is_strict && view->barrier_at_ns != 0 &&
        now_ns - view->barrier_at_ns < CONFIRM_CACHE_NS && view->barrier_index <= view->index) {
        DL_APPEND(view->cached, op);
        view_confirm_settle(view);
        return;
    }
    DL_APPEND(view->waiting, op);
    op->skips_barrier = op->is_strict && view->barrier_inflight;
    if (!view->barrier_inflight)
        barrier_begin(view);
}
