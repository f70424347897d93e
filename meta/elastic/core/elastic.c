/* See elastic.h. The state is three numbers of the row, so a new leader goes on where the last one
 * was:
 *
 *   target 0            steady
 *   target > threshold  scaling out: it rises at ready_ms, whatever the need does meanwhile,
 *                       or from then on, when nodes for it serve
 *   target < threshold  scaling in: it falls at ready_ms, unless a second needs more than target */
#include "meta/elastic/core/elastic.h"

#include "base/text.h"

#define SHARDS_MIN 4u
#define SHARDS_MAX 16u

static uint32_t percent_of(uint32_t value, uint32_t percent)
{
    return (uint32_t)u64_min(u64_max((uint64_t)value * percent / 100, 1), CAPACITY_TPS_MAX);
}

static uint32_t unless_default(uint32_t value, uint32_t by_default)
{
    return value == by_default ? 0 : value;
}

static bool has_reservation(enum capacity_mode mode)
{
    return mode == CAPACITY_RESERVED || mode == CAPACITY_DEDICATED;
}

/* ---- specifications -------------------------------------------------------------------------- */

/* What a mode has no use for goes with the mode before; what is asked for anew stays, to be
 * refused. */
static void merge(const struct capacity *wanted, struct capacity *to)
{
    if (wanted->mode != 0)
        to->mode = (uint8_t)unless_default(wanted->mode, CAPACITY_UNLIMITED);
    if (!has_reservation(capacity_mode(to)))
        to->reserved = 0;
    if (capacity_mode(to) == CAPACITY_UNLIMITED)
        to->max_tps = 0;
    if (wanted->policy != 0)
        to->policy = (uint8_t)unless_default(wanted->policy, CAPACITY_INSTANT);
    if (wanted->ratio != 0)
        to->ratio = unless_default(wanted->ratio, CAPACITY_RATIO);
    if (wanted->reserved != 0)
        to->reserved = wanted->reserved;
    if (wanted->max_tps != 0)
        to->max_tps = unless_default(wanted->max_tps, CAPACITY_TPS_NONE);
}

static bool is_possible(const struct capacity_rules *rules, const struct capacity *spec, char *why)
{
    enum capacity_mode mode = capacity_mode(spec);
    const char *name = capacity_mode_name(mode);
    uint32_t most = mode == CAPACITY_RESERVED ? rules->shared_maximum : ELASTIC_RESERVED_MAX;

    if (spec->ratio != 0 && (spec->ratio < CAPACITY_RATIO_MIN || spec->ratio > CAPACITY_RATIO_MAX))
        (void)text_format(why, ELASTIC_WHY_BYTES, "the share of sends (--ratio) is 0.05 to 0.95");
    else if (has_reservation(mode) && (spec->reserved < 1 || spec->reserved > most))
        (void)text_format(
            why, ELASTIC_WHY_BYTES, "mode %s needs --reserved, from 1 to %u TPS", name, most);
    else if (!has_reservation(mode) && spec->reserved != 0)
        (void)text_format(why, ELASTIC_WHY_BYTES,
            "mode %s has no reservation: --reserved goes with --mode reserved or dedicated", name);
    else if (mode == CAPACITY_UNLIMITED && spec->max_tps != 0)
        (void)text_format(why, ELASTIC_WHY_BYTES,
            "mode unlimited is never throttled: --max-tps goes with another --mode");
    else if (spec->max_tps > CAPACITY_TPS_MAX)
        (void)text_format(why, ELASTIC_WHY_BYTES, "--max-tps is %u at most", CAPACITY_TPS_MAX);
    else if (spec->max_tps != 0 && spec->max_tps < spec->reserved)
        (void)text_format(why, ELASTIC_WHY_BYTES,
            "--max-tps %u is below the %u TPS that are reserved, and paid for", spec->max_tps,
            spec->reserved);
    else
        return true;
    return false;
}

static void set_limits(const struct capacity_rules *rules, struct capacity *to)
{
    to->unit_bytes = unless_default(rules->unit_bytes, CAPACITY_UNIT_BYTES);
    to->advanced_weight = unless_default(rules->advanced_weight, CAPACITY_ADVANCED_WEIGHT);
    switch (capacity_mode(to)) {
    case CAPACITY_UNLIMITED:
        to->lossless = to->maximum = to->step = 0;
        return;
    case CAPACITY_CUMULATIVE:
        to->lossless = rules->cumulative_lossless;
        to->maximum = rules->shared_maximum;
        to->step = rules->cumulative_step;
        break;
    case CAPACITY_RESERVED:
        to->lossless = percent_of(to->reserved, rules->lossless_percent);
        to->maximum = (uint32_t)u64_min(
            percent_of(to->reserved, rules->maximum_percent), rules->shared_maximum);
        to->step = percent_of(to->reserved, rules->step_percent);
        break;
    case CAPACITY_DEDICATED:
        to->lossless = to->maximum = percent_of(to->reserved, rules->dedicated_percent);
        to->step = percent_of(to->reserved, rules->step_percent);
        break;
    }
    if (to->max_tps != 0)
        to->maximum = (uint32_t)u64_min(to->maximum, to->max_tps);
    to->lossless = (uint32_t)u64_min(to->lossless, to->maximum);
}

static void set_threshold(struct capacity *to)
{
    bool scales_out = to->target > to->threshold;

    to->threshold = to->maximum == 0 ? 0 : u32_max(to->threshold, to->lossless);
    if (to->max_tps != 0) /* a bound of the operator's holds at once */
        to->threshold = (uint32_t)u64_min(to->threshold, to->max_tps);
    /* A minute of a large reservation must not buy weeks of its threshold. */
    to->step_in = to->threshold > to->lossless ? u32_max(to->step_in, to->step) : to->step;
    to->target = (uint32_t)u64_min(to->target, to->maximum);
    if (!scales_out || to->target <= to->threshold || capacity_policy(to) != CAPACITY_STANDARD) {
        to->target = 0;
        to->ready_ms = 0;
        to->stopped_by = 0;
    }
}

bool elastic_is_same(const struct capacity *a, const struct capacity *b)
{
    return a->mode == b->mode && a->policy == b->policy && a->reserved == b->reserved &&
           a->ratio == b->ratio && a->max_tps == b->max_tps;
}

bool elastic_specify(const struct capacity_rules *rules, const struct capacity *wanted,
    struct capacity *capacity, char *why)
{
    struct capacity next = *capacity;

    merge(wanted, &next);
    if (!is_possible(rules, &next, why))
        return false;
    set_limits(rules, &next);
    if (elastic_is_same(&next, capacity) && next.lossless == capacity->lossless &&
        next.maximum == capacity->maximum && next.step == capacity->step &&
        next.unit_bytes == capacity->unit_bytes &&
        next.advanced_weight == capacity->advanced_weight)
        return true; /* who asks again for what is there does not put a scale-in off */
    set_threshold(&next);
    next.revision++;
    *capacity = next;
    return true;
}

uint32_t elastic_shard_count(const struct capacity *capacity, uint32_t node_tps)
{
    uint32_t count = SHARDS_MIN;

    while (count < SHARDS_MAX && (uint64_t)count * node_tps < capacity->maximum)
        count *= 2;
    return count;
}

/* ---- seconds --------------------------------------------------------------------------------- */

static uint64_t whole_of(uint64_t part, uint32_t thousandths)
{
    return (part * 1000 + thousandths - 1) / thousandths;
}

uint32_t elastic_need(const struct capacity *capacity, const struct quota_second *second)
{
    uint32_t ratio = capacity_ratio(capacity);
    uint64_t offered = (uint64_t)second->sent + second->over_sent;
    uint64_t wanted = (uint64_t)second->received + second->over_received;

    /* A consumer that is slowed does not say how much it would have taken: more than it got. */
    if (second->over_received > 0)
        wanted = u64_max(wanted, (uint64_t)capacity_receive_tps(capacity) + 1);
    return (uint32_t)u64_min(
        u64_max(whole_of(offered, ratio), whole_of(wanted, 1000 - ratio)), UINT32_MAX);
}

/* How long the change that is under way takes, from its beginning. */
static uint64_t duration_ms(const struct elastic_times *times, const struct capacity *capacity)
{
    uint64_t ms =
        capacity_policy(capacity) == CAPACITY_INSTANT ? times->instant_window_ms : times->window_ms;

    if (capacity->target > capacity->threshold)
        ms = times->scale_out_ms + times->scale_out_per_1000_ms * capacity->reserved / 1000;
    return ms / times->speed;
}

static void aim(
    const struct elastic_times *times, struct capacity *capacity, uint32_t target, uint64_t from_ms)
{
    capacity->target = target;
    capacity->ready_ms = target == 0 ? 0 : from_ms + duration_ms(times, capacity);
}

static void land(struct capacity *capacity, uint32_t threshold)
{
    capacity->threshold = threshold;
    capacity->target = 0;
    capacity->ready_ms = 0;
    capacity->stopped_by = 0;
    if (threshold <= capacity->lossless)
        capacity->step_in = capacity->step;
}

static uint32_t steps_up(const struct capacity *capacity, uint64_t count)
{
    return (uint32_t)u64_min(capacity->threshold + count * capacity->step, capacity->maximum);
}

/* 0: it is at its lossless threshold. */
static uint32_t step_down(const struct capacity *capacity)
{
    uint32_t above =
        capacity->threshold - (uint32_t)u64_min(capacity->lossless, capacity->threshold);

    return above == 0 ? 0 : capacity->threshold - (uint32_t)u64_min(capacity->step_in, above);
}

/* A scale-out to `target` is due. It lands in as many whole steps as the nodes carry, and the rest
 * waits. Returns what is worth telling of it, or 0. */
static uint8_t rise(struct capacity *capacity, uint32_t target, struct elastic_nodes nodes,
    uint64_t now_ms, enum capacity_reason landed)
{
    uint32_t before = capacity->threshold;
    uint32_t carried = steps_up(capacity, (u32_max(nodes.tps, before) - before) / capacity->step);
    uint64_t due_ms = capacity->target > before ? u64_min(capacity->ready_ms, now_ms) : now_ms;

    if (target <= nodes.tps) {
        land(capacity, target);
        return (uint8_t)landed;
    }
    if (carried > before)
        land(capacity, carried);
    capacity->target = target;
    capacity->ready_ms = due_ms;
    if (carried > before)
        return (uint8_t)landed;
    bool is_news = nodes.stopped_by != capacity->stopped_by;
    capacity->stopped_by = nodes.stopped_by;
    return is_news ? nodes.stopped_by : 0;
}

static uint8_t scale_out(const struct elastic_times *times, struct capacity *capacity,
    uint32_t need, struct elastic_nodes nodes, uint64_t now_ms)
{
    uint64_t lack = need - capacity->threshold;

    if (capacity_policy(capacity) == CAPACITY_STANDARD) {
        aim(times, capacity, steps_up(capacity, 1), now_ms);
        return CAPACITY_OUT_BEGUN;
    }
    return rise(capacity, steps_up(capacity, (lack + capacity->step - 1) / capacity->step), nodes,
        now_ms, CAPACITY_OUT_AT_ONCE);
}

/* The window begins with the first second in which a step less would have sufficed. */
static bool scale_in(
    const struct elastic_times *times, struct capacity *capacity, uint32_t need, uint64_t now_ms)
{
    uint32_t lower = step_down(capacity);

    if (lower == 0 || need > lower) {
        aim(times, capacity, 0, 0);
        return false;
    }
    if (capacity->target != lower)
        aim(times, capacity, lower, now_ms - u64_min(now_ms, 1000));
    if (now_ms < capacity->ready_ms)
        return false;
    land(capacity, lower);
    aim(times, capacity, step_down(capacity), now_ms); /* the next window begins now */
    return true;
}

/* Policy standard. Nodes that do not come must not keep it from ever scaling in. */
static uint8_t complete(
    struct capacity *capacity, uint32_t need, struct elastic_nodes nodes, uint64_t now_ms)
{
    if (now_ms < capacity->ready_ms)
        return 0;
    if (capacity->target <= nodes.tps || need > capacity->threshold || nodes.stopped_by == 0)
        return rise(capacity, capacity->target, nodes, now_ms, CAPACITY_OUT_COMPLETED);
    land(capacity, capacity->threshold);
    return 0;
}

bool elastic_step_within(const struct elastic_times *times, struct capacity *capacity,
    uint32_t need, struct elastic_nodes nodes, uint64_t now_ms, struct capacity_change *change)
{
    const struct capacity before = *capacity;

    *change = (struct capacity_change){ .at_ms = now_ms, .from = before.threshold, .need = need };
    if (before.threshold == 0 || before.step == 0)
        return false;
    if (before.target != 0 && before.ready_ms > now_ms + duration_ms(times, capacity))
        aim(times, capacity, before.target, now_ms); /* cluster time was set back */
    if (before.target > before.threshold && capacity_policy(capacity) == CAPACITY_STANDARD)
        change->reason = complete(capacity, need, nodes, now_ms);
    else if (need > before.threshold && before.threshold < before.maximum)
        change->reason = scale_out(times, capacity, need, nodes, now_ms);
    else if (scale_in(times, capacity, need, now_ms))
        change->reason = CAPACITY_IN;
    if (capacity->target <= capacity->threshold)
        capacity->stopped_by = 0;
    bool has_risen = capacity->threshold > before.threshold;
    change->to = has_risen ? capacity->threshold : u32_max(capacity->target, capacity->threshold);
    return capacity->threshold != before.threshold || capacity->target != before.target ||
           capacity->ready_ms != before.ready_ms || capacity->stopped_by != before.stopped_by;
}

bool elastic_step(const struct elastic_times *times, struct capacity *capacity, uint32_t need,
    uint64_t now_ms, struct capacity_change *change)
{
    return elastic_step_within(
        times, capacity, need, (struct elastic_nodes){ UINT32_MAX, 0 }, now_ms, change);
}
