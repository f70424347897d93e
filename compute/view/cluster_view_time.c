/* Cluster time: the last time that the leader reported, advanced by this node's monotonic clock. */
#include "compute/view/cluster_view_private.h"

#define TIME_BACK_MS 30000 /* no answer is so late */

/* Cluster time is made of clocks that were rounded to milliseconds, so it can be this far ahead. */
#define ROUNDING_MS 2u

/* Ignores small steps back: the response was delayed. */
void view_time_move(struct cluster_view *view, uint64_t time_ms)
{
    uint64_t now_ms = cluster_view_time_ms(view);

    if (!view->is_ready || time_ms > now_ms || now_ms - time_ms > TIME_BACK_MS) {
        view->time_ms = time_ms;
        view->time_at_ns = env_now_ns(view->env);
    }
}

uint64_t cluster_view_time_ms(struct cluster_view *view)
{
    uint64_t now_ns = u64_max(env_turn_ns(view->env), view->time_at_ns);

    if (BUG(view->env, wall_clock_is_time))
        return env_wall_ms(view->env);
    return view->time_ms + (now_ns - view->time_at_ns) / 1000000u;
}

uint64_t cluster_view_clock(void *view)
{
    return cluster_view_time_ms((struct cluster_view *)view);
}

void cluster_view_time_set(struct cluster_view *view, uint64_t time_ms)
{
    view->has_time = true;
    view_time_move(view, time_ms);
    view->ahead_ms[1] = view->ahead_ms[0];
    view->ahead_ms[0] = u64_max(cluster_view_time_ms(view), time_ms) - time_ms;
    view->drift_ms = u64_min(view->ahead_ms[0], view->ahead_ms[1]);
    view->timer_drift_ms = view->drift_ms + ROUNDING_MS;
}

uint64_t cluster_view_leader_ms(struct cluster_view *view)
{
    return cluster_view_time_ms(view) - view->drift_ms;
}

const uint64_t *cluster_view_drift_ms(const struct cluster_view *view)
{
    return &view->timer_drift_ms;
}

uint64_t cluster_view_told_ms(struct cluster_view *view)
{
    return view->has_time ? cluster_view_time_ms(view) : 0;
}
