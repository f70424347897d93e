/* See growth_plan.h. Each of the three causes of growth sets a limit for the expected load of a
 * shard. If a shard exceeds a limit, its topics grow, the largest first, until its load is well
 * below that limit. */
#include "meta/capacity/core/growth_plan.h"

#include <stdlib.h>

#include "base/bug.h"
#include "net/proto/growth.h"
#include "net/proto/layout.h"

#define SHARDS_MAX          SHARDS_PER_INSTANCE_MAX
#define MARGIN_PARTS        4u /* Growth aims this part below the limit, and moves no less. */
#define SKEW_MAX            3u /* A shard with so many times its expected load has a hot key. */
#define INSTANCE_ALARMS_MAX 4u

struct plan {
    const struct growth_facts *facts;
    void (*grow)(const struct growth_step *step, void *context);
    void *context;
    bool is_opening;   /* an earlier growth is not finished */
    uint64_t grown_ms; /* of the topic that has grown last */

    uint64_t limit;
    uint32_t node_count;
    uint32_t shard_count;   /* after the steps so far */
    uint32_t allowed_count; /* by the settings */
    uint32_t round_count;   /* the most that this plan may reach */
    uint32_t step_count;
    bool is_over[SHARDS_MAX];
    uint64_t loads[SHARDS_MAX];
    uint64_t movable[SHARDS_MAX]; /* what new queues could share, of the topics still to come */
};

/* One topic's part of these figures. */
struct spread {
    uint64_t loads[SHARDS_MAX], movable[SHARDS_MAX];
};

/* ---- expected loads -------------------------------------------------------------------------- */

static uint64_t sum_of(const uint64_t *values, uint32_t count)
{
    uint64_t sum = 0;

    for (uint32_t i = 0; i < count; i++)
        sum += values[i];
    return sum;
}

static uint64_t peak_of(const struct plan *plan)
{
    uint64_t peak = 0;

    for (uint32_t i = 0; i < plan->shard_count; i++)
        peak = u64_max(peak, plan->loads[i]);
    return peak;
}

void growth_topic_add_group(struct growth_topic *topic, uint64_t units)
{
    units = u64_min(units, sum_of(topic->units, TOPIC_RATE_SEND_KINDS));
    topic->delivered_units = u64_min(topic->delivered_units + units, GROWTH_RATE_MAX);
}

static struct layout layout_of(const struct plan *plan, const struct growth_topic *topic)
{
    return layout_of_topic(&topic->row, meta_instance_initial_shards(&plan->facts->instance));
}

static enum growth_hold hold_of(
    const struct plan *plan, const struct meta_topic *row, unsigned kind)
{
    if (growth_bar_of(row, &plan->facts->instance) != GROWTH_FREE)
        return GROWTH_HOLD_BAR;
    if (kind == TOPIC_RATE_CLASSIC && !growth_has_consent(row, &plan->facts->instance))
        return GROWTH_HOLD_CONSENT;
    return kind == TOPIC_RATE_PINNED ? GROWTH_HOLD_PINNED : GROWTH_HOLD_NONE;
}

/* Returns the number of queues that such sends use if they cannot follow a growth. */
static uint32_t held_queues(const struct meta_topic *row, struct layout layout, unsigned kind)
{
    if (row->type == META_TOPIC_LITE)
        return layout.span;
    if (kind == TOPIC_RATE_PINNED && row->ordered_queue_count != 0)
        return row->ordered_queue_count;
    return kind == TOPIC_RATE_CLASSIC ? meta_topic_classic_queues(row)
                                      : meta_topic_open_queues(row);
}

static void spread_over(const struct plan *plan, const struct growth_topic *topic,
    struct layout layout, struct spread *out)
{
    memset(out, 0, sizeof(*out));
    for (unsigned kind = 0; kind < TOPIC_RATE_SEND_KINDS; kind++) {
        bool is_movable = hold_of(plan, &topic->row, kind) == GROWTH_HOLD_NONE;
        uint32_t count = is_movable ? layout.queue_count : held_queues(&topic->row, layout, kind);

        for (uint32_t queue = 0; topic->loads[kind] > 0 && queue < count; queue++) {
            uint8_t shard = (uint8_t)layout_shard(layout, queue);

            out->loads[shard] += topic->loads[kind] / count;
            out->movable[shard] += is_movable ? topic->loads[kind] / count : 0;
        }
    }
}

static int compare_ranks(const void *left, const void *right)
{
    const struct growth_topic *a = (const struct growth_topic *)left;
    const struct growth_topic *b = (const struct growth_topic *)right;

    if (a->rank != b->rank)
        return a->rank > b->rank ? -1 : 1;
    return (a->row.id.value > b->row.id.value) - (a->row.id.value < b->row.id.value);
}

/* Computes the expected loads, and sorts the topics by their load on one shard. */
static void weigh(struct plan *plan, bool by_bytes)
{
    const struct growth_facts *facts = plan->facts;
    struct spread spread;

    memset(plan->loads, 0, sizeof(plan->loads));
    memset(plan->movable, 0, sizeof(plan->movable));
    for (uint32_t t = 0; t < facts->topic_count; t++) {
        struct growth_topic *topic = &facts->topics[t];
        uint64_t sent = u64_max(sum_of(topic->units, TOPIC_RATE_SEND_KINDS), 1);
        uint64_t percent = 100 + 100 * topic->delivered_units / sent;

        for (unsigned kind = 0; kind < TOPIC_RATE_SEND_KINDS; kind++)
            topic->loads[kind] =
                by_bytes ? topic->kibibytes[kind] : topic->units[kind] * percent / 100;
        spread_over(plan, topic, layout_of(plan, topic), &spread);
        topic->rank = 0;
        topic->hold = GROWTH_HOLD_NONE;
        for (uint32_t i = 0; i < SHARDS_MAX; i++) {
            plan->loads[i] += spread.loads[i];
            plan->movable[i] += spread.movable[i];
            topic->rank = u64_max(topic->rank, spread.loads[i]);
        }
    }
    qsort(facts->topics, facts->topic_count, sizeof(facts->topics[0]), compare_ranks);
}

/* ---- steps ----------------------------------------------------------------------------------- */

static uint64_t target_of(const struct plan *plan)
{
    return plan->limit - plan->limit / MARGIN_PARTS;
}

/* Returns the instance's number of shards with which the topic can double its own. */
static uint32_t shards_to_double(
    const struct plan *plan, const struct growth_topic *topic, const struct layout_shards *used)
{
    bool is_used[SHARDS_MAX] = { false };
    uint32_t missing_count = used->count;

    for (uint32_t i = 0; i < used->count; i++)
        is_used[used->numbers[i]] = true;
    for (uint32_t i = 0; i < plan->shard_count && missing_count > 0; i++)
        missing_count -= !is_used[i] && (plan->loads[i] <= plan->limit / MARGIN_PARTS ||
                                            plan->loads[i] + topic->rank / 2 <= target_of(plan));
    return plan->shard_count + missing_count;
}

/* Places the queues as the state machine will. Takes the step only if it relieves the topic's
 * busiest shard, and makes no other shard as busy. */
static bool try_step(struct plan *plan, const struct growth_topic *topic,
    const struct spread *before, uint32_t used_count, uint32_t shard_count)
{
    const struct meta_topic *row = &topic->row;
    uint8_t loads[SHARDS_MAX] = { 0 }, table[META_PLACED_QUEUES_MAX];
    const struct layout_choice choice = { shard_count, 2 * used_count,
        bytes_make(loads, (size_t)(shard_count + 7) / 8 * 8) };
    uint64_t even_count =
        (row->queue_count + used_count - 1) / used_count * u64_min(choice.used_max, shard_count);
    uint32_t queue_count = (uint32_t)u64_min(u64_min(even_count, QUEUES_MAX),
        row->queue_count + META_PLACED_QUEUES_MAX - row->placed_shards.size_bytes);
    uint64_t load_step = peak_of(plan) / UINT8_MAX + 1, peak_before = 0, peak_after = 0;
    struct spread after;

    if (shard_count <= used_count || queue_count <= row->queue_count)
        return false;
    for (uint32_t i = 0; i < plan->shard_count; i++)
        loads[i] = (uint8_t)(plan->loads[i] / load_step);
    spread_over(
        plan, topic, layout_extend(layout_of(plan, topic), queue_count, &choice, table), &after);
    for (uint32_t i = 0; i < shard_count; i++) {
        if (before->loads[i] > 0)
            peak_before = u64_max(peak_before, plan->loads[i]);
        if (after.loads[i] > 0)
            peak_after = u64_max(peak_after, plan->loads[i] - before->loads[i] + after.loads[i]);
    }
    if (peak_after >= peak_before)
        return false;
    for (uint32_t i = 0; i < shard_count; i++)
        plan->loads[i] = plan->loads[i] - before->loads[i] + after.loads[i];
    plan->shard_count = shard_count;
    plan->step_count++;
    plan->grow(&(struct growth_step){ row, queue_count, shard_count, choice.loads }, plan->context);
    return true;
}

/* Returns what holds back the largest part of the topic's load that cannot move. */
static enum growth_hold main_hold(const struct plan *plan, const struct growth_topic *topic)
{
    enum growth_hold found = GROWTH_HOLD_NONE;
    uint64_t largest = 0;

    for (unsigned kind = 0; kind < TOPIC_RATE_SEND_KINDS; kind++) {
        enum growth_hold hold = hold_of(plan, &topic->row, kind);

        if (hold != GROWTH_HOLD_NONE && topic->loads[kind] > largest) {
            largest = topic->loads[kind];
            found = hold;
        }
    }
    return found;
}

static void consider(struct plan *plan, struct growth_topic *topic)
{
    struct layout_shards used;
    struct spread spread;
    bool is_needed = false;

    layout_used_shards(layout_of(plan, topic), &used);
    spread_over(plan, topic, layout_of(plan, topic), &spread);
    for (uint32_t i = 0; i < plan->shard_count; i++) {
        is_needed |= plan->is_over[i] && plan->loads[i] > target_of(plan) &&
                     spread.movable[i] > 0 && plan->movable[i] >= plan->limit / MARGIN_PARTS;
        plan->movable[i] -= spread.movable[i];
    }
    topic->hold = main_hold(plan, topic);
    if (!is_needed || used.count >= plan->node_count || topic->row.open_queue_count != 0 ||
        (plan->is_opening && plan->shard_count < 2 * used.count))
        return;
    uint32_t wanted_count = shards_to_double(plan, topic, &used);
    if (plan->facts->cluster_shards > 0 && try_step(plan, topic, &spread, used.count,
                                               (uint32_t)u64_min(wanted_count, plan->round_count)))
        return;
    if (wanted_count > plan->allowed_count || plan->facts->cluster_shards == 0)
        topic->hold = plan->allowed_count >= plan->facts->max_shards ? GROWTH_HOLD_MAX_SHARDS
                                                                     : GROWTH_HOLD_CLUSTER_SHARDS;
}

/* Names the largest topics whose growth would end the overload. This uses up the loads. */
static void raise_alarms(struct plan *plan, struct growth_alarms *alarms)
{
    uint64_t end = u64_min(alarms->count + INSTANCE_ALARMS_MAX, GROWTH_ALARMS_MAX);
    struct spread spread;

    for (uint32_t t = 0; t < plan->facts->topic_count && alarms->count < end; t++) {
        const struct growth_topic *topic = &plan->facts->topics[t];
        bool is_cause = false;

        spread_over(plan, topic, layout_of(plan, topic), &spread);
        for (uint32_t i = 0; i < plan->shard_count; i++) {
            is_cause |= plan->is_over[i] && spread.loads[i] > 0 && plan->loads[i] > plan->limit;
            plan->loads[i] -= spread.loads[i];
        }
        if (is_cause && topic->hold != GROWTH_HOLD_NONE)
            alarms->all[alarms->count++] = (struct growth_alarm){ topic->row.id, topic->hold };
    }
}

/* Relieves the shards that are over the limit. Returns true if it has grown or named a topic. */
static bool relieve(struct plan *plan, struct growth_alarms *alarms)
{
    uint32_t busy_count = 0, alarm_count = alarms->count;

    for (uint32_t i = 0; i < plan->shard_count; i++)
        busy_count += plan->loads[i] > plan->limit / 2;
    /* Further shards would only share nodes with busy ones. */
    bool lacks_nodes = busy_count >= plan->node_count;
    plan->round_count =
        plan->is_opening || lacks_nodes
            ? plan->shard_count
            : (uint32_t)u64_min(UINT64_C(2) * plan->shard_count, plan->allowed_count);
    for (uint32_t t = 0; t < plan->facts->topic_count && plan->step_count < GROWTH_STEPS_MAX; t++)
        consider(plan, &plan->facts->topics[t]);
    if (plan->step_count == 0 && !lacks_nodes)
        raise_alarms(plan, alarms);
    return plan->step_count > 0 || alarms->count > alarm_count;
}

/* ---- the causes ------------------------------------------------------------------------------ */

/* A quota keeps the load of such an instance low. If the expected load is far below even the quota,
 * it is a backlog that asks for the scale-out. */
static bool is_stopped_by_shards(const struct plan *plan)
{
    const struct capacity *capacity = &plan->facts->instance.capacity;

    return capacity->stopped_by == CAPACITY_STOP_SHARDS && !plan->is_opening &&
           plan->shard_count < plan->node_count &&
           sum_of(plan->loads, plan->shard_count) / 1000 >=
               u64_min(capacity_send_tps(capacity), capacity_receive_tps(capacity)) / 2;
}

static bool limit_by_rate(struct plan *plan)
{
    weigh(plan, false);
    uint64_t peak = peak_of(plan);
    plan->node_count = plan->facts->node_count;
    plan->limit = (uint64_t)plan->facts->node_tps * 1000 * GROWTH_HOT_PERCENT / 100;
    if (is_stopped_by_shards(plan))
        plan->limit = u64_min(plan->limit, peak / 2);
    for (uint32_t i = 0; i < plan->shard_count; i++)
        plan->is_over[i] = plan->loads[i] > plan->limit;
    return peak > plan->limit;
}

/* More shards hold more bytes even on one node. */
static bool limit_by_bytes(struct plan *plan)
{
    const struct growth_facts *facts = plan->facts;

    if (plan->is_opening || facts->time_ms < plan->grown_ms + GROWTH_SETTLE_MS ||
        memchr(facts->is_outgrown, true, plan->shard_count) == NULL)
        return false;
    weigh(plan, false);
    for (uint32_t i = 0; i < plan->shard_count; i++)
        plan->is_over[i] =
            facts->is_outgrown[i] && facts->shard_tps[i] <= SKEW_MAX * plan->loads[i] / 1000;
    weigh(plan, true);
    plan->node_count = UINT32_MAX;
    plan->limit = UINT64_MAX;
    for (uint32_t i = 0; i < plan->shard_count; i++) {
        if (plan->is_over[i] && plan->loads[i] > 0)
            plan->limit = u64_min(plan->limit, plan->loads[i] - plan->loads[i] / MARGIN_PARTS);
    }
    return plan->limit != UINT64_MAX;
}

uint32_t growth_plan(const struct growth_facts *facts,
    void (*grow)(const struct growth_step *step, void *context), void *context,
    struct growth_alarms *alarms)
{
    struct plan plan = {
        .facts = facts, .grow = grow, .context = context, .shard_count = facts->instance.shard_count
    };
    uint64_t left_count =
        facts->cluster_shards - u64_min(facts->other_shard_count, facts->cluster_shards);

    ASSERT(facts->max_shards <= SHARDS_MAX);
    ASSERT(plan.shard_count <= SHARDS_MAX);
    /* An instance leaves at least as many of the cluster's shards as it holds. */
    plan.allowed_count =
        u32_max((uint32_t)u64_min(left_count / 2, facts->max_shards), plan.shard_count);
    for (uint32_t t = 0; t < facts->topic_count; t++) {
        const struct meta_topic *row = &facts->topics[t].row;

        plan.is_opening |= BUG(facts, growth_waits_for_consent)
                               ? row->classic_queue_count != 0
                               : growth_can_open(row, &facts->instance);
        plan.grown_ms = u64_max(plan.grown_ms, row->grown_ms);
    }
    /* A topic that is held back for its rate must not keep others from growing for their bytes. */
    bool has_news = limit_by_rate(&plan) && relieve(&plan, alarms);
    if (plan.step_count == 0 && limit_by_bytes(&plan))
        (void)relieve(&plan, has_news ? &(struct growth_alarms){ .count = 0 } : alarms);
    return plan.shard_count;
}
