/* See pod_plan.h. */
#include "tools/provisioner/core/pod_plan.h"

#include "base/assert.h"
#include "base/bytes.h"

static bool has_member(const struct plan_pod *pod)
{
    return pod->staying_count + pod->draining_count > 0;
}

/* Returns the fewest replicas with which every member has its pod. */
static uint32_t floor_of(const struct plan_set *set)
{
    uint32_t count = PLAN_PODS_MAX;

    while (count > 0 && !has_member(&set->pods[count - 1]))
        count--;
    return count;
}

/* The present size counts as a wish, so storage shrinks only when a bound is lowered. */
static uint32_t target_of(const struct plan_view *view, uint32_t place)
{
    const struct plan_set *set = &view->sets[place];
    uint32_t share = (view->wished_count + view->set_count - 1 - place) / view->set_count;
    uint32_t present = u32_max(set->replicas, floor_of(set));

    if (!set->has_bounds)
        return present;
    return u32_max(set->min, (uint32_t)u64_min(u32_max(present, share), set->max));
}

/* Returns false if too few nodes would remain. No target is then below its set's present size. */
static bool targets_find(const struct plan_view *view, uint32_t *targets)
{
    uint32_t total = view->other_count;
    bool loses_member = false;

    for (uint32_t i = 0; i < view->set_count; i++) {
        targets[i] = target_of(view, i);
        total += targets[i];
        loses_member |= targets[i] < floor_of(&view->sets[i]);
    }
    if (!loses_member || total >= view->needed_count)
        return true;
    for (uint32_t i = 0; i < view->set_count; i++)
        targets[i] = u32_max(targets[i], u32_max(view->sets[i].replicas, floor_of(&view->sets[i])));
    return false;
}

/* Finishes the removal that a marked claim stands for, or cancels it if the pod is wanted again. */
static enum plan_action settle(const struct plan_pod *pod, bool is_wanted, bool is_in_set)
{
    if (pod->mark == PLAN_MARK_NONE)
        return PLAN_REST;
    if (!is_wanted) {
        bool is_unused = !is_in_set && !pod->has_pod && !has_member(pod);

        return is_unused && !pod->is_claim_deleted ? PLAN_DELETE_CLAIM : PLAN_REST;
    }
    if (pod->mark == PLAN_MARK_DRAINED && pod->draining_count > 0)
        return PLAN_UNDRAIN;
    if (pod->mark == PLAN_MARK_UNUSED || has_member(pod))
        return PLAN_MARK;
    /* It is too late to cancel, so the pod needs a new claim. */
    if (!pod->is_claim_deleted)
        return PLAN_DELETE_CLAIM;
    return pod->has_pod && is_in_set ? PLAN_DELETE_POD : PLAN_REST;
}

/* The steps that move no data, and so need not wait for their turn. */
static struct plan_step set_step(const struct plan_set *set, uint32_t target)
{
    for (uint32_t ordinal = 0; ordinal < PLAN_PODS_MAX; ordinal++) {
        enum plan_action action =
            settle(&set->pods[ordinal], ordinal < target, ordinal < set->replicas);

        if (action != PLAN_REST)
            return (struct plan_step){ .action = action, .ordinal = ordinal };
    }
    if (set->replicas < target)
        return (struct plan_step){ .action = PLAN_SCALE, .replicas = target };
    if (set->replicas == target || has_member(&set->pods[set->replicas - 1]))
        return (struct plan_step){ .action = PLAN_REST };
    const uint32_t last = set->replicas - 1;
    if (set->pods[last].has_claim && set->pods[last].mark == PLAN_MARK_NONE)
        return (struct plan_step){ .action = PLAN_MARK, .ordinal = last, .mark = PLAN_MARK_UNUSED };
    return (struct plan_step){ .action = PLAN_SCALE, .replicas = last };
}

/* A drain that has begun ends first. The next is that of the pod that was dealt out last. */
static struct plan_step drain_step(const struct plan_view *view, const uint32_t *targets)
{
    struct plan_step step = { .action = PLAN_REST };
    uint32_t best_rank = 0;

    for (uint32_t i = 0; i < view->set_count; i++) {
        const struct plan_set *set = &view->sets[i];

        if (set->replicas <= targets[i])
            continue;
        const struct plan_pod *pod = &set->pods[set->replicas - 1];
        uint32_t rank = set->replicas + (pod->draining_count > 0 ? PLAN_PODS_MAX : 0);
        ASSERT(has_member(pod));
        if (rank < best_rank)
            continue;
        best_rank = rank;
        step = (struct plan_step){ .action = pod->staying_count > 0 ? PLAN_DRAIN : PLAN_REMOVE,
            .set = i,
            .ordinal = set->replicas - 1,
            .mark = PLAN_MARK_DRAINED };
        if (pod->has_claim && pod->mark != PLAN_MARK_DRAINED)
            step.action = PLAN_MARK;
    }
    return step;
}

static struct plan_step step_find(const struct plan_view *view, const uint32_t *targets)
{
    for (uint32_t i = 0; i < view->set_count; i++) {
        uint32_t lowest = floor_of(&view->sets[i]);

        if (view->sets[i].replicas < lowest)
            return (struct plan_step){ .action = PLAN_SCALE, .set = i, .replicas = lowest };
    }
    for (uint32_t i = 0; i < view->set_count; i++) {
        struct plan_step step = set_step(&view->sets[i], targets[i]);

        step.set = i;
        if (step.action != PLAN_REST)
            return step;
    }
    return drain_step(view, targets);
}

struct plan_step pod_plan(const struct plan_view *view)
{
    uint32_t targets[PLAN_SETS_MAX] = { 0 };

    ASSERT(view->set_count <= PLAN_SETS_MAX);
    for (uint32_t i = 0; i < view->set_count; i++)
        ASSERT(view->sets[i].replicas <= PLAN_PODS_MAX);
    bool is_enough = targets_find(view, targets);
    struct plan_step step = step_find(view, targets);

    step.is_refused = !is_enough;
    return step;
}
