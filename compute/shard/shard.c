/* A shard's time and its turns, and the calls of shard.h that are no operations. A turn (on_turn)
 * tells what is finished, wakes parked polls, gives blocks to the log, and runs the parts. */
#include "compute/shard/core/classic/core_member.h"
#include "compute/shard/core/classic/core_read.h"
#include "compute/shard/core/core_dispatch.h"
#include "compute/shard/core/custody/core_renew.h"
#include "compute/shard/core/lite/core_lite.h"
#include "compute/shard/core/ops/core_ask.h"
#include "compute/shard/core/ops/core_blocked.h"
#include "compute/shard/core/ops/core_filter.h"
#include "compute/shard/core/ops/core_interest.h"
#include "compute/shard/core/ops/core_use.h"
#include "compute/shard/core/state/timers/timer_fold.h"
#include "compute/shard/core/timers/core_timer.h"
#include "compute/shard/core/transaction/core_transaction.h"
#include "compute/shard/shard_loss.h"
#include "compute/shard/shard_private.h"

#define HINT_ROUNDS_MAX 6u    /* a poll that was told asks other shards first, perhaps */
#define MEASURE_LOOKS 2048u /* at queues and positions, in one turn of the loop */
#define MEASURE_REST_MS 5000u
#define MEASURE_PARTS   32u /* new records of this part of the state's size end the rest */

struct shard_id shard_id_of(const struct shard *shard)
{
    return shard->options.id;
}

bool shard_is_serving(const struct shard *shard)
{
    return !shard->is_closing && (shard->sm.now == SHARD_SERVING || shard->sm.now == SHARD_ROLLING);
}

void shard_retain(struct shard *shard, uint64_t retention_ms)
{
    shard->options.retention_ms = shard->core.retention_ms = retention_ms;
}

void shard_cache(struct shard *shard, uint64_t bytes_max)
{
    shard->core.limits.cache_bytes_max = bytes_max;
    raw_cache_limit(&shard->core.cache, bytes_max);
    shard->log.options.ring_bytes_max = shard_life_ring_bytes(shard);
}

static void on_measure(struct env_timer *timer)
{
    (void)shard_state_bytes(CONTAINER_OF(timer, struct shard, measure));
}

/* A large state is measured in steps, because other instances' requests wait meanwhile. That takes
 * so long that it is repeated only after a rest, or if the log has grown enough to matter. */
uint64_t shard_state_bytes(struct shard *shard)
{
    struct shard_state *state = &shard->core.state;
    uint64_t now_ms = env_now_ms(shard->env);

    if (state->measured_count == 0 && now_ms < shard->measure_rested_ms &&
        state->raw_bytes - state->memory_raw_bytes < state->memory_bytes / MEASURE_PARTS)
        return state->memory_bytes;
    if (!shard_state_measure(state, MEASURE_LOOKS) && !shard->is_closing) {
        shard->measure_rested_ms = now_ms + MEASURE_REST_MS;
        env_timer_after_ms(shard->env, &shard->measure, 0, on_measure);
    }
    return state->memory_bytes;
}

void shard_restrict(struct shard *shard, enum shard_restriction restriction)
{
    bool is_eased = restriction < shard->core.restriction;

    shard->core.restriction = restriction;
    if (!is_eased || !shard_is_serving(shard))
        return;
    core_interest_look_again(&shard->core);
    shard_turn_later(shard);
}

void shard_set_reserve_used(struct shard *shard, bool is_used)
{
    shard->core.is_reserve_used = is_used;
}

uint64_t shard_time_ms(struct shard *shard)
{
    return shard->options.time(shard->options.time_context);
}

/* A log that is ahead of cluster time by more than clocks drift has the time of clocks that were
 * wrong together, and of which a person has said so since. */
static void set_back(struct shard *shard)
{
    uint64_t before_ms = shard->core.now_ms;

    if (shard->sm.now != SHARD_SERVING || shard->is_closing ||
        !core_dispatch_set_back(&shard->core))
        return;
    for (uint32_t i = 0; i < shard->segments.count; i++)
        shard->segments.segments[i].last_time_ms =
            u64_min(shard->segments.segments[i].last_time_ms, shard->core.now_ms);
    shard->roll.segment_ms = u64_min(shard->roll.segment_ms, shard->core.now_ms);
    shard->expiry_at_ms = 0;
    shard_turn_later(shard);
    LOG_EVENT(shard->env, LOG_WARN, "shard.time_set_back", "shard=%llu by_ms=%llu",
        (unsigned long long)shard->options.id.value,
        (unsigned long long)(before_ms - shard->core.now_ms));
}

void shard_look_at_time(struct shard *shard)
{
    shard_core_time(&shard->core, shard_time_ms(shard));
    set_back(shard);
    shard_core_keep(&shard->core, env_turn_ns(shard->env));
}

bool shard_may_decide(struct shard *shard)
{
    if (!shard_is_serving(shard))
        return false;
    shard_look_at_time(shard);
    return true;
}

/* ---- what is told to a shard, and not answered ----------------------------------------------- */

void shard_interest_add(struct shard *shard, struct shard_interest *interest)
{
    interest->shard = shard;
    shard->sleep.is_used = true;
    shard_look_at_time(shard);
    if (shard_is_serving(shard))
        (void)core_filter_polled(&shard->core, interest->topic, interest->group, &interest->filter,
            filter_id(&interest->filter));
    core_interest_add(&shard->core, interest);
    shard_turn_later(shard);
}

void shard_interest_remove(struct shard_interest *interest)
{
    if (interest->shard == NULL)
        return;
    core_interest_remove(&interest->shard->core, interest);
    if (interest->shard->core.firing != NULL)
        shard_turn_later(interest->shard);
}

void shard_clients_seen(struct shard *shard, const struct shard_clients *clients)
{
    if (!shard_may_decide(shard))
        return;
    core_renew_seen(&shard->core, clients);
    shard_turn_later(shard);
}

void shard_client_gone(struct shard *shard, const struct shard_clients *clients)
{
    if (!shard_may_decide(shard))
        return;
    core_renew_gone(&shard->core, clients);
    core_lite_on_goodbye(&shard->core, clients->ids[0]);
    shard_turn_later(shard);
}

void shard_transactions(struct shard *shard, struct shard_transactions *sum)
{
    if (core_transaction_is_used(&shard->core.state) && shard_may_decide(shard))
        core_transaction_tally(&shard->core, sum);
}

void shard_each_blocked(struct shard *shard, blocked_visit visit, void *context)
{
    if (!shard_is_serving(shard))
        return;
    shard_core_time(&shard->core, shard_time_ms(shard));
    core_blocked_each(&shard->core, visit, context);
}

void shard_each_known(struct shard *shard,
    void (*visit)(struct topic_id topic, struct group_id group, void *context), void *context)
{
    const struct shard_state *state = &shard->core.state;

    for (uint32_t i = 0; i < state->queue_count; i++) {
        const struct shard_queue *queue = state->queues[i];

        if (i == 0 || queue->topic.value != state->queues[i - 1]->topic.value)
            visit(topic_of_timers(queue->topic), (struct group_id){ 0 }, context);
        for (uint32_t k = 0; k < queue->group_count; k++)
            visit((struct topic_id){ 0 }, queue->groups[k]->group, context);
    }
    for (uint32_t i = 0; i < state->accounts.count; i++) {
        visit(state->accounts.at[i].topic, (struct group_id){ 0 }, context);
        visit((struct topic_id){ 0 }, state->accounts.at[i].group, context);
    }
    footprint_each(&state->footprints, visit, context);
}

void shard_forget(struct shard *shard, struct topic_id topic, struct group_id group)
{
    if (!shard_may_decide(shard))
        return;
    shard_core_forget(&shard->core, topic, group);
    shard_turn_later(shard);
}

/* Blocks have waited for storage since the last call, and none has become durable. */
static bool is_stalled(struct shard *shard)
{
    uint64_t before = shard->swept_waiting;

    shard->swept_waiting = shard->core.pending_bytes > 0 ? shard->log.durable + 1 : 0;
    return before != 0 && before == shard->swept_waiting;
}

void shard_filter_sweep(struct shard *shard, const struct core_filter_hooks *hooks)
{
    const struct shard_core *core = &shard->core;
    uint64_t before_bytes = core->state.raw_bytes;

    if (!shard_is_serving(shard) || (core->state.filters.count == 0 && core->interest_count == 0 &&
                                        core->state.members.count == 0))
        return;
    /* A stalled shard does not hear of all polls, so no filter may expire. The next sweep takes the
     * gap for a pause, and does not count it. */
    if (is_stalled(shard))
        return;
    shard_look_at_time(shard);
    core_filter_sweep(&shard->core, hooks);
    core_member_sweep(&shard->core);
    if (core->firing != NULL || core->state.raw_bytes != before_bytes)
        shard_turn_later(shard);
}

void shard_lite_sweep(struct shard *shard)
{
    shard->is_lite_due = false;
    if (shard->core.state.lite.names.count == 0 || !shard_may_decide(shard))
        return;
    shard->is_lite_due =
        core_lite_sweep(&shard->core, shard->options.lite_ttl_ms, shard->options.context);
    shard_turn_later(shard);
}

/* ---- turns ----------------------------------------------------------------------------------- */

void shard_on_durable(struct shard_log *log, uint64_t durable, uint64_t raw_bytes)
{
    struct shard *shard = CONTAINER_OF(log, struct shard, log);

    core_dispatch_durable(&shard->core, raw_bytes);
    shard_retention_on_durable(shard);
    shard_op_on_durable(shard, durable);
    if (shard->is_lite_due)
        shard_lite_sweep(shard);
    shard_turn_later(shard);
}

static void fire_hints(struct shard *shard)
{
    while (shard->core.firing != NULL) {
        struct shard_interest *interest = core_interest_take(&shard->core);

        shard->hint_rounds = HINT_ROUNDS_MAX;
        interest->ready(interest); /* gone after it */
    }
}

static void on_lingered(struct env_timer *timer)
{
    shard_turn_later(CONTAINER_OF(timer, struct shard, linger.timer));
}

/* Checkpoints and summaries take one step for each block that closes, so none lingers for them. */
static bool may_linger(const struct shard *shard)
{
    return shard->sm.now == SHARD_SERVING && !shard->is_closing &&
           !shard->core.checkpoint.is_open && !shard->checkpoint.is_wanted &&
           shard->summary.work == NULL;
}

static bool lingers(struct shard *shard)
{
    return may_linger(shard) &&
           shard_linger_holds(&shard->linger, &shard->core, shard->env, on_lingered);
}

static uint64_t patience_ns(const struct shard *shard)
{
    uint64_t linger_ns =
        may_linger(shard) ? shard_linger_patience_ns(&shard->linger, &shard->core) : 0;

    return linger_ns == 0 && shard_pace_is_patient(shard) ? APPEND_PATIENCE_NS : linger_ns;
}

/* Closed blocks go to the log. The open one closes when no small one is on its way, in step with
 * the node's other shards. */
static void flush(struct shard *shard)
{
    struct raw_block *block;

    if (!shard->is_log_on || shard->log.is_over)
        return;
    const struct raw_block *open = shard->core.open;

    shard->log.member.patience_ns = patience_ns(shard);
    if (append_rounds_has_place(&shard->log.member) && !lingers(shard) &&
        (open == NULL || storage_link_may_close(shard->options.link, &shard->log.member,
                             core_cut_record_count(&shard->core)))) {
        if (shard_is_serving(shard)) {
            shard_checkpoint_write(&shard->checkpoint, &shard->core, &shard->log);
            shard_core_index(&shard->core);
        }
        shard_core_close(&shard->core);
        shard_pace_closed(shard);
        if (shard_is_serving(shard))
            shard_summary_turn(shard);
    }
    while ((block = shard_core_take(&shard->core)) != NULL)
        shard_log_push(&shard->log, block);
}

static void on_expiry(struct env_timer *timer)
{
    struct shard *shard = CONTAINER_OF(timer, struct shard, expiry);

    shard->expiry_at_ms = 0;
    shard_look_at_time(shard);
    core_interest_on_time(&shard->core);
    if (shard_is_serving(shard))
        core_use_on_time(&shard->core);
    shard_turn_later(shard);
}

static void arm_expiry(struct shard *shard)
{
    uint64_t at_ms = shard_is_serving(shard) ? core_dispatch_wake_at_ms(&shard->core) : UINT64_MAX;

    if (at_ms == UINT64_MAX || (at_ms == shard->expiry_at_ms && at_ms != 0))
        return;
    uint64_t now_ms = shard_core_time_at(&shard->core, shard_time_ms(shard));
    shard->expiry_at_ms = at_ms;
    env_timer_after_ms(shard->env, &shard->expiry, at_ms > now_ms ? at_ms - now_ms : 0, on_expiry);
}

static void on_turn(struct env_req *req)
{
    struct shard *shard = CONTAINER_OF(req, struct shard, turn);

    shard->is_turning = false;
    shard_op_tell_finished(shard);
    if ((shard->core.state.timers.page_count > 0 || shard->core.carry_below != 0) &&
        shard_may_decide(shard))
        shard_timer_turn(shard);
    if (shard->core.carry_below != 0 && !shard->core.is_tight && shard_may_decide(shard))
        shard_timer_carry_halves(shard);
    shard_op_step_waiting(shard);
    if (shard_is_serving(shard))
        shard_loss_say_lost(&shard->options, &shard->core);
    fire_hints(shard);
    if (shard->hint_rounds > 0 && shard_is_serving(shard)) {
        shard->hint_rounds--;
        shard_turn_later(shard);
        return;
    }
    flush(shard);
    arm_expiry(shard);
    shard_retention_turn(shard);
    if (shard->sm.now == SHARD_SERVING && !shard->is_closing &&
        shard_checkpoint_has_next(&shard->checkpoint, &shard->core, &shard->log))
        shard_turn_later(shard); /* the next part, although nobody sends */
    shard_roll_turn(shard);
    if (shard->ops.waiters[WAITER_FINISHED] != NULL || shard->core.firing != NULL ||
        shard->core.due_pulls != NULL)
        shard_turn_later(shard);
    if (shard->is_closing && !shard->is_turning)
        (void)shard_life_close_step(shard); /* the shard may be gone */
}

void shard_turn_later(struct shard *shard)
{
    if (shard->is_turning)
        return;
    shard->is_turning = true;
    env_defer(shard->env, &shard->turn, on_turn);
}

void shard_figures(const struct shard *shard, struct shard_figures *out)
{
    *out = (struct shard_figures){ .epoch = shard->epoch,
        .lac = shard->log.durable,
        .pending_bytes = shard->core.pending_bytes,
        .message_count = shard->core.message_count,
        .delivery_count = shard->core.delivery_count,
        .ack_count = shard->core.ack_count,
        .duplicate_count = shard->core.duplicate_count,
        .dead_count = shard->core.dead_count,
        .renew_count = shard->core.renew_count,
        .timer_count = timer_fold_waiting(&shard->core.state),
        .timer_late_ms = core_timer_late_ms(&shard->core),
        .held_ms = shard_retention_held_ms(shard),
        .block_count = shard->log.block_count,
        .raw_bytes = shard->log.raw_bytes,
        .payload_bytes = shard->log.payload_bytes,
        .replay_ns = shard->life.replayed_ns - shard->life.fenced_ns,
        .acquire_ns = shard->life.fenced_ns - shard->life.started_ns,
        .is_full = shard->is_log_on && shard->log.is_full,
        .segment = shard->is_log_on ? &shard->log.segment : NULL,
        .state = sm_name(&shard->sm) };
}
