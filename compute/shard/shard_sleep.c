/* See shard_sleep.h. Invisible times, retries and dead letters need no owner: each goes by the
 * log's time, when a receive comes. Timers and a topic's own retention do, and the leader wakes the
 * shard for them. */
#include "compute/shard/shard_sleep.h"

#include "compute/shard/core/admin/core_gauges.h"
#include "compute/shard/core/transaction/core_transaction.h"
#include "compute/shard/shard_private.h"

/* Each time awake leaves a segment until retention takes it. */
#define SEGMENTS_MAX 1024u

/* Returns the cluster time at which the shard needs an owner for a timer or a parked
 * transaction. */
static uint64_t next_due_ms(struct shard *shard)
{
    uint64_t now_ms = shard_time_ms(shard), log_ms = shard_core_time_at(&shard->core, now_ms);
    uint64_t expiry_ms = core_transaction_expiry_ms(&shard->core);

    if (expiry_ms != UINT64_MAX)
        expiry_ms = now_ms + (expiry_ms - u64_min(expiry_ms, log_ms));
    return u64_min(shard_timer_next_ms(shard), expiry_ms);
}

static bool has_waiters(const struct shard *shard)
{
    for (uint32_t i = 0; i < shard->core.interest_count; i++) {
        if (shard->core.interests[i]->parked_count > 0)
            return true;
    }
    /* A use that has not ended would hold up receives after the shard wakes. */
    return shard->ops.pull_count > 0 || shard->core.uses != NULL;
}

static bool is_renewable(const struct unacked *entry, uint64_t now_ms)
{
    return entry->by_time.key > now_ms && entry->renew_until_ms > now_ms;
}

static bool is_renewed(const struct consumption *group, uint64_t now_ms)
{
    const struct unacked *entry;

    for (uint32_t at = 0;
         group->renewed_count > 0 && (entry = consumption_next_watched(group, &at)) != NULL;) {
        if (is_renewable(entry, now_ms))
            return true;
    }
    for (uint32_t i = 0; i < order_stale_count(group); i++) {
        if (is_renewable(order_stale_at(group, i), now_ms))
            return true;
    }
    return false;
}

/* A push consumer may work on a message for hours, and only an owner keeps it invisible. */
static bool has_renewals(struct shard *shard)
{
    const struct shard_state *state = &shard->core.state;
    uint64_t now_ms = shard_core_time_at(&shard->core, shard_time_ms(shard));

    for (uint32_t i = 0; i < state->queue_count; i++) {
        for (uint32_t k = 0; k < state->queues[i]->group_count; k++) {
            if (is_renewed(state->queues[i]->groups[k], now_ms))
                return true;
        }
    }
    return false;
}

/* False: its lag does not fit into its row, so it has to stay awake to be monitored. The snapshot
 * holds until the next record, because it says how its figures change with time. */
static bool keep_gauges(struct shard *shard)
{
    struct shard_core *core = &shard->core;

    if (shard_core_format(core) < FORMAT_MESSAGING)
        return true;
    if (shard->sleep.gauges_at != 1 + core->state.raw_bytes) {
        uint64_t time_ms = shard_time_ms(shard);

        shard->sleep.gauges_at = 1 + core->state.raw_bytes;
        bill_buffer_free(&shard->sleep.gauges);
        shard_core_time(core, time_ms);
        (void)core_gauges_snapshot(core, time_ms, &shard->sleep.gauges);
    }
    return shard->sleep.gauges.used_bytes > 0;
}

/* Only an owner can release segments for the bucket, so it finishes that before it sleeps. */
static bool is_releasing(struct shard *shard)
{
    if (!shard->cold.has_bucket)
        return false;
    shard_cold_turn(shard);
    return shard->cold.carry_below != 0 || shard->roll.is_aged || shard->checkpoint.is_wanted ||
           shard->checkpoint.is_pending || shard->core.open != NULL ||
           shard->log.durable < shard->core.next_position ||
           !log_command_is_idle(&shard->cold.command);
}

bool shard_sleep_is_idle(
    struct shard *shard, uint64_t after_ms, uint64_t brief_epoch, struct sleep_idle *out)
{
    uint64_t now_ns = env_now_ns(shard->env), oldest_ms;

    if (shard->sleep.is_used || has_waiters(shard))
        shard->sleep.used_ns = now_ns;
    shard->sleep.is_used = shard->sleep.is_idle = false;
    if (core_transaction_lowest(&shard->core.state) != UINT64_MAX)
        after_ms = u64_max(after_ms, TRANSACTION_AWAKE_MS);
    if ((shard->sleep.used_ns != 0 || shard->epoch != brief_epoch) &&
        (now_ns - u64_max(shard->sleep.used_ns, shard->life.opened_ns)) / 1000000u < after_ms)
        return false;
    if (shard->sm.now != SHARD_SERVING || shard->core.pending_bytes > 0 ||
        shard->segments.count >= u64_min(SEGMENTS_MAX, shard->core.limits.age_segments_max) ||
        has_renewals(shard) || shard->core.state.members.count > 0 ||
        next_due_ms(shard) <= shard_time_ms(shard) + 2 * SLEEP_DUE_LEAD_MS)
        return false;
    if (!shard_retention_is_done(shard, &oldest_ms)) {
        shard_retention_look(shard);
        return false;
    }
    if (is_releasing(shard) || !shard_expiry_is_done(shard) || !shard_unread_is_done(shard) ||
        !shard_retention_is_told(shard) || !keep_gauges(shard))
        return false;
    *out = (struct sleep_idle){ shard->options.id, shard->epoch, shard->core.state.meter.block };
    return shard->sleep.is_idle = true;
}

void shard_sleep_begin(struct shard *shard)
{
    shard->sleep.is_asleep = true;
}

bool shard_sleep_tell(struct shard *shard, struct meta_shard *out)
{
    struct meta_shard_sleep *sleep = &out->sleep;

    if (!shard->sleep.is_asleep || !shard->sleep.is_idle || shard->sleep.is_used ||
        shard->sm.now != SHARD_SEALING || !shard_retention_is_told(shard) || !keep_gauges(shard))
        return false;
    (void)shard_retention_is_done(shard, &sleep->oldest_ms); /* else it is woken for it */
    sleep->kept_ms = shard->core.kept_ms;
    uint64_t due_ms = u64_min(next_due_ms(shard), shard_expiry_wake_ms(shard));
    sleep->due_ms = due_ms == UINT64_MAX ? 0 : u64_max(due_ms, 1);
    sleep->metered = shard->core.state.meter.block;
    out->gauges = bill_buffer_bytes(&shard->sleep.gauges);
    return true;
}
