/* See replica_plan.h. */
#include "meta/replicas/core/replica_plan.h"

#include "base/assert.h"
#include "net/proto/copies.h"

#define SLACK_PARTS 10u
#define FREE_PARTS  4u /* a move that can wait leaves its destination a fifth free */
#define DRAIN_PARTS 9u /* a drain leaves it a tenth, so that sends go on */

static const struct replica_node removed = { .state = REPLICA_REMOVED };

struct set {
    const struct replica_plan *plan;
    const struct meta_segment *segment;
    uint64_t size_bytes;
    const struct replica_node *members[REPLICAS_MAX];
};

int replica_plan_find(const struct replica_plan *plan, struct uuid node)
{
    for (uint32_t i = 0; i < plan->node_count; i++) {
        if (uuid_equal(plan->nodes[i].uuid, node))
            return (int)i;
    }
    return -1;
}

static bool takes(const struct replica_node *node)
{
    return node->state == REPLICA_SERVES && !node->is_drained;
}

static bool is_there(const struct replica_node *node)
{
    return node->state <= REPLICA_FULL;
}

bool replica_plan_keeps(const struct replica_node *node)
{
    return is_there(node) && !node->is_drained;
}

/* Nobody waits for it to come back. */
static bool is_gone(const struct replica_node *node)
{
    return node->state >= REPLICA_OVERDUE || (node->state == REPLICA_AWAY && node->is_drained);
}

static bool is_busy(const struct replica_node *node)
{
    return node->incoming_count >= REPLICA_CHANGES_MAX ||
           (node->incoming_count >= REPLICA_CHANGES_MIN &&
               node->incoming_bytes >= REPLICA_CHANGES_BYTES);
}

static bool is_apart(const struct replica_plan *plan, uint64_t more_bytes, uint64_t less_bytes)
{
    return more_bytes > less_bytes &&
           more_bytes - less_bytes > plan->slack_bytes + less_bytes / SLACK_PARTS;
}

bool replica_plan_is_uneven(const struct replica_plan *plan)
{
    uint64_t most_bytes = 0, least_bytes = UINT64_MAX;

    for (uint32_t i = 0; i < plan->node_count && plan->slack_bytes != 0; i++) {
        const struct replica_node *node = &plan->nodes[i];

        if (!is_there(node) && !is_gone(node))
            return false;
        if (is_there(node) && !node->is_drained)
            most_bytes = u64_max(most_bytes, node->used_bytes);
        if (takes(node))
            least_bytes = u64_min(least_bytes, node->used_bytes);
    }
    return is_apart(plan, most_bytes, least_bytes);
}

/* ---- destinations ---------------------------------------------------------------------------- */

/* Copies in a zone, without the one at `place` and those that are about to leave. */
static uint32_t zone_count(const struct set *set, uint8_t place, uint64_t zone)
{
    uint32_t count = 0;

    for (uint8_t i = 0; i < set->segment->replica_count; i++) {
        const struct replica_node *member = set->members[i];

        ASSERT(member != NULL);
        count += i != place && member->zone == zone && !is_gone(member) && !member->is_drained;
    }
    return count;
}

/* May the copy at `place` go there for this reason? */
static bool fits(const struct set *set, uint8_t place, const struct replica_node *node,
    enum replica_reason reason)
{
    const struct replica_node *from = set->members[place];
    uint64_t needed_bytes = node->incoming_bytes + set->size_bytes;

    if (!takes(node) || meta_segment_place(set->segment, node->uuid) >= 0 ||
        node->free_bytes < needed_bytes)
        return false;
    /* A repair is worth the last byte. A successor may get as full as the node that it replaces. */
    if (reason < REPLICA_DRAIN ||
        (reason == REPLICA_DRAIN && uuid_equal(from->successor, node->uuid)))
        return true;
    uint32_t parts = reason == REPLICA_DRAIN ? DRAIN_PARTS : FREE_PARTS;
    if (node->free_bytes - needed_bytes < (node->used_bytes + set->size_bytes) / parts)
        return false;
    if (reason == REPLICA_DRAIN)
        return true;
    uint32_t before = zone_count(set, place, from->zone),
             after = zone_count(set, place, node->zone);
    if (reason == REPLICA_ZONE)
        return after < before;
    return after <= before && set->size_bytes > 0 &&
           is_apart(set->plan, from->used_bytes, node->used_bytes) &&
           from->used_bytes - node->used_bytes >= 2 * set->size_bytes;
}

/* Zones go first, then the successor: for these it waits. Among equals a busy one is passed
 * over. One that has stalled comes behind all others. */
static uint32_t cost_of(const struct set *set, uint8_t place, const struct replica_node *node)
{
    bool is_successor = uuid_equal(set->members[place]->successor, node->uuid);
    uint32_t rank = zone_count(set, place, node->zone) + (node->has_stalled ? REPLICAS_MAX : 0);

    return rank * 4 + (is_successor ? 0 : 2u) + is_busy(node);
}

/* False: the copy at `place` has nowhere to go. */
static bool choose(
    const struct set *set, uint8_t place, enum replica_reason reason, struct replica_step *step)
{
    const struct replica_node *best = NULL;
    uint32_t best_cost = UINT32_MAX;

    for (uint32_t i = 0; i < set->plan->node_count; i++) {
        const struct replica_node *node = &set->plan->nodes[i];

        if (!fits(set, place, node, reason))
            continue;
        uint32_t cost = cost_of(set, place, node);
        if (best == NULL || cost < best_cost ||
            (cost == best_cost && node->used_bytes < best->used_bytes)) {
            best = node;
            best_cost = cost;
            step->incoming = i;
        }
    }
    if (best == NULL)
        return false;
    step->verdict = is_busy(best) ? REPLICA_WAIT : REPLICA_MOVE;
    step->reason = reason;
    step->outgoing = set->segment->replicas[place];
    return true;
}

/* ---- one segment ----------------------------------------------------------------------------- */

/* The replica that has to leave first: the one that is least likely to be read again. -1: none. */
static int leaving_place(const struct set *set)
{
    int place = -1;

    for (uint8_t i = 0; i < set->segment->replica_count; i++) {
        const struct replica_node *member = set->members[i];

        if ((is_gone(member) || member->is_drained) &&
            (place < 0 || member->state > set->members[place]->state))
            place = i;
    }
    return place;
}

/* Tries the members, the fullest first. */
static bool improve(const struct set *set, enum replica_reason reason, struct replica_step *step)
{
    uint32_t tried = 0;

    for (uint8_t round = 0; round < set->segment->replica_count; round++) {
        int place = -1;

        for (uint8_t i = 0; i < set->segment->replica_count; i++) {
            if ((tried >> i & 1) == 0 &&
                (place < 0 || set->members[i]->used_bytes > set->members[place]->used_bytes))
                place = i;
        }
        ASSERT(place >= 0);
        tried |= 1u << place;
        if (reason == REPLICA_ZONE &&
            zone_count(set, (uint8_t)place, set->members[place]->zone) == 0)
            continue;
        if (choose(set, (uint8_t)place, reason, step))
            return true;
    }
    return false;
}

struct replica_step replica_plan_step(
    const struct replica_plan *plan, const struct meta_segment *segment, uint64_t size_bytes)
{
    struct set set = { .plan = plan, .segment = segment, .size_bytes = size_bytes };
    struct replica_step step = { .verdict = REPLICA_STAY };

    ASSERT(segment->replica_count <= REPLICAS_MAX);
    for (uint8_t i = 0; i < segment->replica_count; i++) {
        int index = replica_plan_find(plan, segment->replicas[i]);

        set.members[i] = index < 0 ? &removed : &plan->nodes[index];
        if (is_there(set.members[i]))
            step.there_count++;
        if (set.members[i]->state == REPLICA_REMOVED)
            step.removed_count++;
    }
    if (segment->state != META_SEGMENT_SEALED || !uuid_is_zero(segment->incoming))
        return step;
    int place = leaving_place(&set);
    if (place >= 0) {
        uint32_t source_count = step.there_count + (copies_bucket_has(segment) ? 1u : 0u);
        enum replica_reason reason = source_count == 1 ? REPLICA_LAST_COPY : REPLICA_REPAIR;

        if (step.there_count == segment->replica_count)
            reason = REPLICA_DRAIN;
        if (source_count == 0 && segment->length > 0)
            step.verdict = REPLICA_NO_SOURCE;
        else if (!choose(&set, (uint8_t)place, reason, &step))
            step.verdict = REPLICA_NO_PLACE;
        return step;
    }
    /* A copy of one with an accepted loss has holes, where the outgoing one may have blocks. */
    if (step.there_count == segment->replica_count && segment->lost_end == 0 &&
        !improve(&set, REPLICA_ZONE, &step) && replica_plan_is_uneven(plan))
        (void)improve(&set, REPLICA_BALANCE, &step);
    return step;
}
