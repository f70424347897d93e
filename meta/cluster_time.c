/* See cluster_time.h. */
#include "meta/cluster_time.h"

#include "base/bug.h"

#define CLOCKS_WAIT_MS 5000 /* for clocks that agree, after a pause */
#define LEARNING_MS    2000
#define CORRECTION_MS_MIN 20 /* less may be the rounding of our own time, coming back */

/* ---- the rules ------------------------------------------------------------------------------- */

void cluster_time_begin(struct cluster_time *time, uint64_t now_ms, uint64_t stamp_ms)
{
    *time =
        (struct cluster_time){ .base_ms = (int64_t)stamp_ms - (int64_t)now_ms, .since_ms = now_ms };
}

void cluster_time_set(struct cluster_time *time, uint64_t now_ms, int64_t base_ms)
{
    *time = (struct cluster_time){ .is_known = true, .base_ms = base_ms, .since_ms = now_ms };
}

void cluster_time_follow(struct cluster_time *time, uint64_t now_ms, int64_t clock_base_ms)
{
    int64_t most_ms = (int64_t)((now_ms - time->since_ms) / CLUSTER_TIME_SHARE);
    int64_t by_ms = clock_base_ms - time->base_ms;

    time->has_clocks = true;
    time->apart_ms = by_ms;
    time->is_apart = by_ms > CLUSTER_TIME_STEP_MS || by_ms < -CLUSTER_TIME_STEP_MS;
    if (by_ms == 0 || time->is_apart) {
        time->since_ms = now_ms; /* what passed then is not saved up */
        return;
    }
    if (most_ms == 0)
        return;
    if (by_ms > most_ms)
        by_ms = most_ms;
    if (by_ms < -most_ms)
        by_ms = -most_ms;
    time->base_ms += by_ms;
    time->apart_ms -= by_ms;
    time->since_ms = now_ms;
}

void cluster_time_miss(struct cluster_time *time, uint64_t now_ms)
{
    time->has_clocks = false;
    if (time->is_known) /* else it counts how long a new leader waits for them */
        time->since_ms = now_ms;
}

uint64_t cluster_time_ms(const struct cluster_time *time, uint64_t now_ms)
{
    int64_t time_ms = (int64_t)now_ms + time->base_ms;

    return time_ms > 0 ? (uint64_t)time_ms : 0;
}

/* ---- the leader's clock ---------------------------------------------------------------------- */

/* Which clocks differ from the others', ours too. */
static void tell_apart(struct cluster_clock *clock, int64_t own_base_ms, int64_t clock_base_ms)
{
    struct env *env = clock->env;
    int64_t apart_ms = own_base_ms - clock_base_ms;
    bool is_apart = apart_ms < -LEASE_APART_MS || apart_ms > LEASE_APART_MS;
    struct lease_node *node;

    while ((node = lease_next_apart(clock->lease, clock_base_ms)) != NULL)
        LOG_EVENT(env, LOG_WARN, node->is_apart ? "clock.apart" : "clock.agrees",
            "id=%u role=%u apart_ms=%lld", node->id, node->role,
            (long long)(node->clock_base_ms - clock_base_ms));
    if (is_apart != clock->is_own_apart)
        LOG_EVENT(env, LOG_WARN, is_apart ? "clock.own_apart" : "clock.own_agrees", "apart_ms=%lld",
            (long long)apart_ms);
    clock->is_own_apart = is_apart;
}

/* What time it is, from the nodes that heard it from the leader before. Where none lived through
 * what passed since, the whole cluster was down: that is a pause, and the clocks are believed. The
 * first that come may be the wrong ones: most of all have to agree, or the others had their time.
 */
static void learn_time(struct cluster_clock *clock, int64_t own_base_ms)
{
    struct env *env = clock->env;
    struct cluster_time *time = &clock->time;
    int64_t base_ms = 0;
    bool all_spoke;

    if (lease_time(clock->lease, own_base_ms, &base_ms, &all_spoke) == 0) {
        uint32_t agreeing_count;
        bool agree = lease_clocks_agree(clock->lease, own_base_ms, env_now_ns(env),
            clock->silence_ns, &base_ms, &agreeing_count);

        if (!all_spoke || (!agree && env_now_ms(env) < time->since_ms + CLOCKS_WAIT_MS))
            return;
        clock->has_guessed = agreeing_count == 1;
        if (clock->has_guessed)
            LOG_EVENT(env, LOG_WARN, "cluster.time_guessed", "own_apart_ms=%lld",
                (long long)(own_base_ms - base_ms));
        if (base_ms - time->base_ms > CLUSTER_TIME_STEP_MS)
            LOG_EVENT(env, LOG_INFO, "cluster.paused", "for_ms=%lld",
                (long long)(base_ms - time->base_ms));
    }
    if (base_ms < time->base_ms || BUG(env, stamp_is_now))
        base_ms = time->base_ms; /* stamps do not fall */
    cluster_time_set(time, env_now_ms(env), base_ms);
    clock->learning_until_ms = env_now_ms(env) + LEARNING_MS;
}

/* The first reports may have waited while this node was busy, which makes the time seem earlier. A
 * node does not follow its leader back, so its next reports still have the right time. */
static void correct_time(struct cluster_clock *clock, int64_t own_base_ms)
{
    int64_t base_ms = 0;
    bool all_spoke;

    if (env_now_ms(clock->env) < clock->learning_until_ms &&
        lease_time(clock->lease, own_base_ms, &base_ms, &all_spoke) > 0 &&
        base_ms >= clock->time.base_ms + CORRECTION_MS_MIN &&
        base_ms <= clock->time.base_ms + LEASE_LATE_MS)
        clock->time.base_ms = base_ms;
}

/* One clock that is wrong, ours included, moves nothing: the median does. */
void cluster_clock_look(struct cluster_clock *clock)
{
    struct env *env = clock->env;
    struct cluster_time *time = &clock->time;
    bool was_apart = time->is_apart;
    int64_t own_base_ms = (int64_t)env_wall_ms(env) - (int64_t)env_now_ms(env);
    int64_t clock_base_ms;

    if (clock->is_setting)
        return;
    if (!lease_clock(
            clock->lease, own_base_ms, env_now_ns(env), clock->silence_ns, &clock_base_ms)) {
        /* Nobody can outvote ours now. Before there is anything to serve it is good enough. */
        if (!time->is_known && lease_other_count(clock->lease) < 2 && time->base_ms < own_base_ms)
            time->base_ms = own_base_ms;
        cluster_time_miss(time, env_now_ms(env));
        return;
    }
    tell_apart(clock, own_base_ms, clock_base_ms);
    if (!time->is_known)
        learn_time(clock, own_base_ms);
    else
        correct_time(clock, own_base_ms);
    if (!time->is_known)
        return;
    if (BUG(env, clocks_are_followed))
        cluster_time_set(time, env_now_ms(env), clock_base_ms);
    cluster_time_follow(time, env_now_ms(env), clock_base_ms);
    clock->apart_ms = (uint64_t)(time->apart_ms < 0 ? -time->apart_ms : time->apart_ms);
    if (time->is_apart != was_apart)
        LOG_EVENT(env, time->is_apart ? LOG_ERROR : LOG_WARN,
            time->is_apart ? "cluster.time_waits" : "cluster.time_agrees", "apart_ms=%lld",
            (long long)time->apart_ms);
}

void cluster_clock_start(struct cluster_clock *clock)
{
    clock->is_leading = true;
    clock->latest_ms = 0;
    cluster_time_begin(&clock->time, env_now_ms(clock->env), store_time_ms(clock->store));
    cluster_clock_look(clock);
}

uint64_t cluster_clock_ms(struct cluster_clock *clock)
{
    uint64_t stamp_ms = store_time_ms(clock->store);

    if (!clock->is_leading)
        return stamp_ms;
    uint64_t time_ms = cluster_time_ms(&clock->time, env_now_ms(clock->env));
    if (clock->is_setting)
        return time_ms;
    clock->latest_ms = u64_max(u64_max(clock->latest_ms, stamp_ms), time_ms);
    return clock->latest_ms;
}

bool cluster_clock_is_known(const struct cluster_clock *clock)
{
    return clock->is_leading && clock->time.is_known && !clock->is_setting;
}

enum status cluster_clock_set_begin(struct cluster_clock *clock, const char **why)
{
    struct cluster_time *time = &clock->time;

    if (!cluster_clock_is_known(clock) || !time->has_clocks) {
        *why = "the nodes have not reported their clocks to the leader yet: try again in a few "
               "seconds";
        return STATUS_UNAVAILABLE;
    }
    cluster_time_set(time, env_now_ms(clock->env), time->base_ms + time->apart_ms);
    clock->latest_ms = clock->learning_until_ms = 0;
    clock->is_setting = true;
    return STATUS_OK;
}

void cluster_clock_set_end(struct cluster_clock *clock, enum status status)
{
    clock->is_setting = false;
    if (status != STATUS_OK) /* the nodes know what it was */
        clock->time.is_known = false;
}
