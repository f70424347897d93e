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
#define SPREAD_MS           150000u /* after a growth, until producers use the new queues */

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
        uint32_t worst = SHARDS_MAX;
        uint64_t worst_load = plan->limit;

        spread_over(plan, topic, layout_of(plan, topic), &spread);
        for (uint32_t i = 0; i < plan->shard_count; i++) {
            if (plan->is_over[i] && spread.loads[i] > 0 && plan->loads[i] > worst_load) {
                worst = i;
                worst_load = plan->loads[i];
            }
            plan->loads[i] -= spread.loads[i];
        }
        if (worst < SHARDS_MAX && topic->hold != GROWTH_HOLD_NONE)
            alarms->all[alarms->count++] =
                (struct growth_alarm){ topic->row.id, topic->hold, worst };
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

/* ---- shards that stay hot -------------------------------------------------------------------- */

/* The topic that best explains a shard's measured load. */
struct suspect {
    const struct growth_topic *topic; /* NULL: no topic sends to the shard */
    uint64_t load;                    /* the shard's expected load, if the explanation is right */
    bool is_uneven;
};

/* Returns true if the shard carries over twice as much as another shard of the topic, or as each
 * other shard if `is_alone`. */
static bool stands_out(
    const struct plan *plan, const struct spread *spread, uint32_t shard, bool is_alone)
{
    uint32_t other_count = 0, lower_count = 0;

    for (uint32_t i = 0; i < plan->shard_count; i++) {
        if (i == shard || spread->loads[i] == 0)
            continue;
        other_count++;
        lower_count += plan->facts->shard_tps[i] < plan->facts->shard_tps[shard] / 2;
    }
    /* After a growth from one shard to two, the first one is alone for a while. */
    return is_alone ? other_count > 1 && lower_count == other_count : lower_count > 0;
}

/* Nodes report rates by topic and by shard, but not by both. So a load far above the expected one
 * is put down to the topic that would add the closest amount if all its traffic went there. */
static struct suspect suspect_of(const struct plan *plan, uint32_t shard)
{
    uint64_t measured = plan->facts->shard_tps[shard] * UINT64_C(1000),
             expected = plan->loads[shard];
    struct suspect largest = { .load = expected }, closest = { .is_uneven = true };
    uint64_t largest_load = 0, closest_error = UINT64_MAX;
    struct spread spread;

    for (uint32_t t = 0; t < plan->facts->topic_count; t++) {
        const struct growth_topic *topic = &plan->facts->topics[t];

        spread_over(plan, topic, layout_of(plan, topic), &spread);
        if (spread.loads[shard] == 0)
            continue;
        if (spread.loads[shard] > largest_load) {
            largest_load = spread.loads[shard];
            largest.topic = topic;
        }
        uint64_t load = expected - spread.loads[shard] + sum_of(spread.loads, SHARDS_MAX);
        uint64_t error = u64_max(load, measured) - u64_min(load, measured);
        bool is_spreading = main_hold(plan, topic) == GROWTH_HOLD_NONE &&
                            plan->facts->time_ms < topic->row.grown_ms + SPREAD_MS;
        if (error < closest_error && stands_out(plan, &spread, shard, is_spreading)) {
            closest_error = error;
            closest.topic = topic;
            closest.load = load;
        }
    }
    return closest.topic != NULL && measured > expected + expected / 2 ? closest : largest;
}

/* Returns GROWTH_HOLD_NONE if a growth is about to relieve the shard. */
static enum growth_hold hold_of_hot(
    const struct plan *plan, const struct suspect *suspect, uint32_t shard)
{
    const struct growth_facts *facts = plan->facts;
    enum growth_hold hold = main_hold(plan, suspect->topic);
    struct layout_shards used;
    uint32_t busy_count = 0;

    if (suspect->is_uneven)
        return GROWTH_HOLD_UNEVEN;
    if (hold != GROWTH_HOLD_NONE)
        return hold;
    if (growth_can_open(&suspect->topic->row, &facts->instance) ||
        facts->time_ms < suspect->topic->row.grown_ms + SPREAD_MS)
        return GROWTH_HOLD_NONE;
    layout_used_shards(layout_of(plan, suspect->topic), &used);
    if (facts->cluster_shards == 0 || used.count >= plan->allowed_count)
        return plan->allowed_count >= facts->max_shards && facts->cluster_shards > 0
                   ? GROWTH_HOLD_MAX_SHARDS
                   : GROWTH_HOLD_CLUSTER_SHARDS;
    if (plan->loads[shard] <= plan->limit)
        return facts->shard_tps[shard] > facts->node_tps ? GROWTH_HOLD_NONE : GROWTH_HOLD_COSTLY;
    for (uint32_t i = 0; i < plan->shard_count; i++)
        busy_count += plan->loads[i] > plan->limit / 2;
    return u32_max(busy_count, used.count) >= facts->node_count ? GROWTH_HOLD_NODES
                                                                : GROWTH_HOLD_NONE;
}

/* A topic has one alarm, and an uneven load is the more exact reason. The instance's alarms begin
 * at `first`. */
static void add_hot_alarm(struct growth_alarms *alarms, uint32_t first, struct growth_alarm alarm)
{
    for (struct growth_alarm *old = alarms->all + first; old < alarms->all + alarms->count; old++) {
        if (old->topic.value != alarm.topic.value)
            continue;
        if (alarm.hold == GROWTH_HOLD_UNEVEN)
            *old = alarm;
        return;
    }
    if (alarms->count < u64_min(first + INSTANCE_ALARMS_MAX, GROWTH_ALARMS_MAX))
        alarms->all[alarms->count++] = alarm;
}

/* The expected loads miss a hot key, and ask for no growth while nodes are missing. So this goes by
 * the measured loads. A backlog ends by itself, and raises no alarm. */
static void name_hot_shards(struct plan *plan, struct growth_alarms *alarms, uint32_t first)
{
    const struct growth_facts *facts = plan->facts;

    weigh(plan, false);
    plan->limit = (uint64_t)facts->node_tps * 1000 * GROWTH_HOT_PERCENT / 100;
    for (uint32_t i = 0; i < plan->shard_count; i++) {
        if (!facts->is_hot[i])
            continue;
        struct suspect suspect = suspect_of(plan, i);
        bool is_backlog = suspect.load < u64_min(plan->limit, facts->shard_tps[i] * UINT64_C(750));
        enum growth_hold hold =
            suspect.topic == NULL || is_backlog ? GROWTH_HOLD_NONE : hold_of_hot(plan, &suspect, i);

        if (hold != GROWTH_HOLD_NONE)
            add_hot_alarm(alarms, first, (struct growth_alarm){ suspect.topic->row.id, hold, i });
    }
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
    uint32_t first_alarm = alarms->count;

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
    if (plan.step_count == 0 && memchr(facts->is_hot, true, plan.shard_count) != NULL)
        name_hot_shards(&plan, alarms, first_alarm);
    return plan.shard_count;
}
