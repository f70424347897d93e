/* See storage_growth.h. */
#include "meta/capacity/core/storage_growth.h"

#include "base/assert.h"
#include "net/proto/limits.h"

#define NODE_BYTES_MAX (UINT64_C(1) << 52) /* Sizes come from peers, and sums must not overflow. */

static bool is_used(uint64_t used_bytes, uint64_t free_bytes, uint32_t percent)
{
    return used_bytes > 0 && used_bytes >= space_part(used_bytes + free_bytes, percent, 100);
}

void storage_growth_add_node(
    struct storage_growth_facts *facts, const struct storage_growth_node *node)
{
    uint64_t used_bytes = u64_min(node->used_bytes, NODE_BYTES_MAX);
    uint64_t free_bytes = u64_min(node->free_bytes, NODE_BYTES_MAX);

    facts->member_count++;
    facts->leaving_count += node->is_leaving;
    if (!node->is_there) {
        facts->away_count++;
        return;
    }
    facts->used_bytes += used_bytes;
    if (node->is_leaving)
        return; /* Its blocks need space on the others. */
    facts->free_bytes += free_bytes;
    bool is_tight = is_used(used_bytes, free_bytes, STORAGE_GROWTH_TIGHT_PERCENT);
    facts->tight_count += is_tight;
    facts->refusing_count += node->is_refusing;
    facts->roomy_count += !is_tight && !node->is_refusing;
}

/* The sum of all space shows a new node at once. The forecast and the old nodes need longer. */
static enum storage_growth_need need_of(
    const struct storage_growth_facts *facts, uint64_t intervals, uint64_t refused_intervals)
{
    if (intervals >= STORAGE_GROWTH_FULL_INTERVALS &&
        is_used(facts->used_bytes, facts->free_bytes, STORAGE_GROWTH_FULL_PERCENT))
        return STORAGE_GROWTH_NEARLY_FULL;
    if (intervals < STORAGE_GROWTH_SETTLE_INTERVALS)
        return STORAGE_GROWTH_ENOUGH;
    /* A node also refuses while its disk is slow for a moment, so that has to last. */
    if ((facts->tight_count > 0 && facts->roomy_count < REPLICAS_MAX) ||
        refused_intervals >= STORAGE_GROWTH_FULL_INTERVALS)
        return STORAGE_GROWTH_CROWDED;
    if (facts->will_fill &&
        is_used(facts->used_bytes, facts->free_bytes, STORAGE_GROWTH_FORECAST_PERCENT))
        return STORAGE_GROWTH_FILLING;
    return STORAGE_GROWTH_ENOUGH;
}

/* With no more zones than replicas, each zone holds a copy of everything, so all of them have to
 * grow. With more zones, any node takes copies from the others. */
static uint32_t next_count(const struct storage_growth_rules *rules, uint32_t member_count)
{
    uint32_t step = rules->zone_count <= REPLICAS_MAX ? rules->zone_count : 1;

    return (uint32_t)u64_min((member_count / step + 1) * step, rules->max_count);
}

static enum storage_growth_stop stop_of(const struct storage_growth *plan,
    const struct storage_growth_rules *rules, const struct storage_growth_facts *facts,
    uint64_t now_ms)
{
    uint64_t start_ms =
        u64_max(STORAGE_GROWTH_START_INTERVALS * rules->interval_ms, rules->start_ms);

    if (plan->wanted_count != 0)
        return now_ms >= plan->requested_ms + start_ms ? STORAGE_GROWTH_LATE : STORAGE_GROWTH_FREE;
    if (plan->need == STORAGE_GROWTH_ENOUGH)
        return STORAGE_GROWTH_FREE;
    if (facts->member_count >= rules->max_count)
        return STORAGE_GROWTH_AT_LIMIT;
    /* Otherwise, new nodes that keep failing would each cause a further request. */
    return facts->away_count + facts->leaving_count > 0 ? STORAGE_GROWTH_WAITS
                                                        : STORAGE_GROWTH_FREE;
}

bool storage_growth_look(struct storage_growth *plan, const struct storage_growth_rules *rules,
    const struct storage_growth_facts *facts, uint64_t now_ms)
{
    ASSERT(rules->zone_count > 0);
    ASSERT(rules->interval_ms > 0);
    if (rules->max_count == 0)
        return false;
    if (facts->member_count != plan->member_count)
        plan->changed_ms = now_ms;
    plan->member_count = facts->member_count;
    /* An operator who drains a node must not have to compete with a request. */
    if (facts->member_count >= plan->wanted_count || facts->leaving_count > 0)
        plan->wanted_count = 0;
    if (facts->refusing_count == 0 || facts->roomy_count >= REPLICAS_MAX ||
        plan->placeable_ms < plan->changed_ms)
        plan->placeable_ms = now_ms;
    plan->need = need_of(facts, (now_ms - plan->changed_ms) / rules->interval_ms,
        (now_ms - plan->placeable_ms) / rules->interval_ms);
    plan->stop = stop_of(plan, rules, facts, now_ms);
    if (plan->wanted_count != 0 || plan->need == STORAGE_GROWTH_ENOUGH ||
        plan->stop != STORAGE_GROWTH_FREE)
        return false;
    plan->wanted_count = next_count(rules, facts->member_count);
    plan->requested_ms = now_ms;
    ASSERT(plan->wanted_count > facts->member_count);
    return true;
}

const char *storage_growth_need_text(enum storage_growth_need need)
{
    static const char *const texts[] = { [STORAGE_GROWTH_ENOUGH] = "the disks have enough space",
        [STORAGE_GROWTH_FILLING] = "the forecast says that the disks will fill",
        [STORAGE_GROWTH_NEARLY_FULL] = "the disks are nearly full",
        [STORAGE_GROWTH_CROWDED] = "too few nodes have free space" };

    ASSERT((size_t)need < ARRAY_COUNT(texts));
    return texts[need];
}
