/* See shard_timer.h. */
#include "compute/shard/shard_timer.h"

#include "compute/shard/core/mirror/core_dormant.h"
#include "compute/shard/core/retention/hold.h"
#include "compute/shard/core/timers/core_due.h"
#include "compute/shard/core/transaction/core_transaction.h"
#include "compute/shard/shard_private.h"

#define WINDOW_BYTES KIB(512)
#define FIRE_BYTES   MIB(1) /* the window of due messages: consumers wait for these */
#define STEPS_MAX    64u    /* in a turn */
#define MESSAGES_MAX 2048u  /* read or written in a turn; the last block may add its own */
#define GENTLE_PARTS 16u    /* of those amounts, while another instance sends at this node */
#define LOOK_MS      1000u  /* cluster time may leap */
#define WAKE_MS      500u   /* between two looks at dormant timers */

#define CARRY_PENDING_BYTES_MAX (8u << 20) /* above it half messages wait: sends go first */

struct lane_work {
    enum status (*step)(struct shard_core *core, struct timer_want *want);
    void (*later)(struct shard_core *core, const struct timer_want *want, enum status status);
    uint64_t window_bytes;
    /* Adds the blocks that the next steps will want. NULL: want->is_ahead alone decides. */
    void (*plan)(struct shard_core *core, const struct timer_want *want, struct load_plan *plan);
};

static const struct lane_work fire_work = { core_due_step, core_due_later, FIRE_BYTES,
    core_due_plan };
static const struct lane_work carry_work = { core_timer_carry, core_timer_carry_later, WINDOW_BYTES,
    NULL };
static const struct lane_work scan_work = { hold_scan, hold_scan_later, WINDOW_BYTES, NULL };

static enum status lane_load(struct shard *shard, struct shard_timer_lane *lane,
    const struct lane_work *work, const struct timer_want *want)
{
    struct load_plan plan;

    if (work->plan == NULL || !shard_load_is_idle(&lane->load))
        return shard_load_want(shard, &lane->load, want->position, want->is_ahead);
    load_plan_begin(&plan, want->position);
    work->plan(&shard->core, want, &plan);
    return shard_load_want_plan(shard, &lane->load, &plan);
}

/* True: it has done all that there is now. Else a turn follows whatever it waits for. */
static bool lane_run(struct shard *shard, struct shard_timer_lane *lane, struct lane_work work)
{
    struct shard_core *core = &shard->core;
    uint32_t parts = shard_pace_has_neighbour(shard) ? GENTLE_PARTS : 1;
    uint64_t work_end = core->due.work_count + MESSAGES_MAX / parts;

    if (lane->is_yielding)
        return false;
    if (shard->log.durable >= lane->written_end)
        lane->written_bytes = 0;
    uint64_t began_ns = parts > 1 ? env_now_ns(shard->env) : 0;
    for (uint32_t i = 0; i < STEPS_MAX && core->due.work_count < work_end; i++) {
        uint64_t before_bytes = core->state.raw_bytes;
        struct timer_want want;

        if (lane->written_bytes >= work.window_bytes / parts ||
            shard_core_is_overloaded(core, RECORD_SMALL_BYTES_MAX, false))
            return false;
        enum status status = work.step(core, &want);
        if (status == STATUS_NOT_FOUND) {
            shard_load_release(&lane->load);
            return true;
        }
        if (status == STATUS_AGAIN)
            status = lane_load(shard, lane, &work, &want);
        if (status == STATUS_AGAIN)
            return false;
        if (status != STATUS_OK)
            work.later(core, &want, status);
        lane->written_bytes += core->state.raw_bytes - before_bytes;
        lane->written_end = core->next_position + (core->open != NULL);
    }
    lane->is_yielding = true; /* a deferred turn would come before the loop looks at its sockets */
    if (parts > 1)
        shard->timers.rested_ms =
            env_now_ms(shard->env) + shard_pace_rest_ms(shard, env_now_ns(shard->env) - began_ns);
    return false;
}

static void on_timer(struct env_timer *timer)
{
    struct shard *shard = CONTAINER_OF(timer, struct shard, timers.timer);

    shard->timers.timer_ms = 0;
    if (env_now_ms(shard->env) >= shard->timers.rested_ms) { /* another lane may be due earlier */
        shard->timers.fire.is_yielding = false;
        shard->timers.carry.is_yielding = false;
        shard->timers.scan.is_yielding = false;
    }
    shard_turn_later(shard);
}

/* Without space only the scan writes: a trim pays for that. */
void shard_timer_turn(struct shard *shard)
{
    struct shard_timers *timers = &shard->timers;
    struct shard_core *core = &shard->core;

    if (BUG(shard->env, timer_by_wall_clock))
        core->cluster_ms = env_wall_ms(shard->env);
    if (core->cluster_ms / WAKE_MS != timers->wake_period) {
        timers->wake_period = core->cluster_ms / WAKE_MS;
        core_dormant_wake(core, shard->options.is_switched, shard->options.context);
    }
    bool is_fired = !shard->log.is_full && lane_run(shard, &timers->fire, fire_work);
    bool is_carried = !shard->log.is_full && lane_run(shard, &timers->carry, carry_work);
    uint64_t at_ms = core->cluster_ms + LOOK_MS;

    if (core->is_tight)
        (void)lane_run(shard, &timers->scan, scan_work);
    else
        shard_load_release(&timers->scan.load);
    if (is_fired)
        at_ms = u64_min(at_ms, core_due_at_ms(core));
    if (is_carried)
        at_ms = u64_min(at_ms, core_timer_carry_at_ms(core));
    uint64_t rest_ms = timers->rested_ms - u64_min(env_now_ms(shard->env), timers->rested_ms);
    if (timers->fire.is_yielding || timers->carry.is_yielding || timers->scan.is_yielding)
        at_ms = u64_min(at_ms, core->cluster_ms + rest_ms);
    if (timers->timer_ms != 0 && timers->timer_ms <= at_ms)
        return;
    timers->timer_ms = at_ms;
    env_timer_after_ms(
        shard->env, &timers->timer, at_ms - u64_min(at_ms, core->cluster_ms), on_timer);
}

/* A turn follows each step: when its block is loaded, or its records are durable. After a failure,
 * retention's next look brings one. */
void shard_timer_carry_halves(struct shard *shard)
{
    struct shard_core *core = &shard->core;
    uint64_t position;

    if (core->pending_bytes > CARRY_PENDING_BYTES_MAX)
        return;
    enum status status = core_transaction_carry(core, core->carry_below, &position);
    if (status != STATUS_AGAIN) {
        shard_load_release(&shard->timers.halves);
    } else if (position != SHARD_NO_POSITION) {
        status = shard_load_want(shard, &shard->timers.halves, position, false);
        if (status != STATUS_AGAIN)
            shard_core_mark_unreadable(core, position, status);
    }
}

uint64_t shard_timer_next_ms(struct shard *shard)
{
    if (core_dormant_has_any(&shard->core))
        return 0;                         /* only an owner notices that their topic is switched */
    shard->core.state.timers.look_ms = 0; /* pages may have gone since */
    return u64_min(core_due_at_ms(&shard->core), core_timer_carry_at_ms(&shard->core));
}
