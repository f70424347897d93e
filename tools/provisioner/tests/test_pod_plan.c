/* Goal: no storage pod is stopped for good and no claim is deleted before its node has left the
 * cluster, and the StatefulSets reach their bounds. Method: a model of the StatefulSets, their
 * claims and the cluster, with chosen and with random changes, and with steps that come late. */
#include <criterion/criterion.h>

#include "base/bytes.h"
#include "base/prng.h"
#include "tools/provisioner/core/pod_plan.h"

#define SETS  3u
#define PODS  9u
#define SEEDS 300u

enum disk { DISK_EMPTY, DISK_MEMBER, DISK_DRAINING, DISK_REMOVED };

struct slot {
    bool has_pod, has_claim, is_claim_deleted, never_starts;
    enum plan_mark mark;
    enum disk disk;
    uint32_t segment_count;
};

static struct model {
    uint32_t set_count, min, max, wished_count, needed_count;
    bool has_bounds;
    uint32_t replicas[SETS];
    struct slot slots[SETS][PODS];
    uint32_t version; /* of the StatefulSets and claims */
} model;

static bool is_member(const struct slot *slot)
{
    return slot->disk == DISK_MEMBER || slot->disk == DISK_DRAINING;
}

static uint32_t count_of(enum disk disk)
{
    uint32_t count = 0;

    for (uint32_t i = 0; i < SETS * PODS; i++)
        count += model.slots[i / PODS][i % PODS].disk == disk;
    return count;
}

static uint32_t share_of(uint32_t total, uint32_t set)
{
    return (total + model.set_count - 1 - set) / model.set_count;
}

/* A real Helm upgrade looks up the live number; a rollback and a template cannot. */
static void apply(uint32_t min, uint32_t max, bool looks_up)
{
    model.min = min;
    model.max = max;
    model.version++;
    for (uint32_t i = 0; i < model.set_count; i++)
        model.replicas[i] = u32_max(share_of(min, i), looks_up ? model.replicas[i] : 0);
}

/* One step of Kubernetes and of the cluster, for one pod. */
static void advance(uint32_t set, uint32_t ordinal)
{
    struct slot *slot = &model.slots[set][ordinal];

    if (slot->is_claim_deleted && !slot->has_pod) {
        cr_assert(!is_member(slot), "a member's volume is deleted");
        *slot = (struct slot){ .never_starts = slot->never_starts };
        model.version++;
    } else if (slot->has_pod != (ordinal < model.replicas[set])) {
        slot->has_pod = !slot->has_pod;
        slot->has_claim = true;
    } else if (slot->has_pod && slot->disk == DISK_EMPTY && !slot->never_starts) {
        slot->disk = DISK_MEMBER;
        slot->segment_count = 3;
    } else if (slot->has_pod && slot->disk == DISK_DRAINING && slot->segment_count > 0) {
        slot->segment_count--;
    }
}

static struct plan_step plan(void)
{
    static struct plan_view view;

    view.set_count = model.set_count;
    view.wished_count = model.wished_count;
    view.needed_count = model.needed_count;
    for (uint32_t i = 0; i < model.set_count; i++) {
        view.sets[i].replicas = model.replicas[i];
        view.sets[i].has_bounds = model.has_bounds;
        view.sets[i].min = share_of(model.min, i);
        view.sets[i].max = share_of(model.max, i);
        for (uint32_t k = 0; k < PODS; k++) {
            const struct slot *slot = &model.slots[i][k];

            view.sets[i].pods[k] = (struct plan_pod){ .staying_count = slot->disk == DISK_MEMBER,
                .draining_count = slot->disk == DISK_DRAINING,
                .has_claim = slot->has_claim,
                .is_claim_deleted = slot->is_claim_deleted,
                .mark = slot->mark,
                .has_pod = slot->has_pod };
        }
    }
    struct plan_step step = pod_plan(&view);
    for (uint32_t k = step.replicas; step.action == PLAN_SCALE && k < PODS; k++)
        cr_assert(!is_member(&model.slots[step.set][k]), "a member loses its pod");
    return step;
}

/* Kubernetes refuses a step whose `version` is old. The cluster has only its own rules. */
static void take(struct plan_step step, uint32_t version)
{
    struct slot *slot = &model.slots[step.set][step.ordinal];

    if (step.action == PLAN_DRAIN && slot->disk == DISK_MEMBER &&
        count_of(DISK_MEMBER) > model.needed_count)
        slot->disk = DISK_DRAINING;
    if (step.action == PLAN_UNDRAIN && slot->disk == DISK_DRAINING)
        slot->disk = DISK_MEMBER;
    if (step.action == PLAN_REMOVE && slot->disk == DISK_DRAINING && slot->segment_count == 0)
        slot->disk = DISK_REMOVED;
    if (version != model.version)
        return;
    if (step.action == PLAN_SCALE)
        model.replicas[step.set] = step.replicas;
    if (step.action == PLAN_MARK)
        slot->mark = step.mark;
    if (step.action == PLAN_DELETE_CLAIM) {
        cr_assert(!is_member(slot), "a member's claim is deleted");
        slot->is_claim_deleted = true;
    }
    if (step.action == PLAN_DELETE_POD)
        slot->has_pod = false;
    model.version +=
        step.action == PLAN_SCALE || step.action == PLAN_MARK || step.action == PLAN_DELETE_CLAIM;
}

static void round_run(void)
{
    take(plan(), model.version);
    for (uint32_t i = 0; i < model.set_count * PODS; i++)
        advance(i / PODS, i % PODS);
}

/* Returns the most nodes that were draining at once. */
static uint32_t settle(void)
{
    uint32_t most = 0;

    for (uint32_t round = 0; round < 200; round++) {
        round_run();
        most = u32_max(most, count_of(DISK_DRAINING));
    }
    cr_assert_eq(plan().action, PLAN_REST);
    for (uint32_t i = 0; i < model.set_count * PODS; i++) {
        const struct slot *slot = &model.slots[i / PODS][i % PODS];

        cr_assert(slot->has_pod || !is_member(slot), "a member has no pod");
        cr_assert(slot->disk != DISK_REMOVED, "the claim of a removed node stays");
        cr_assert_eq(slot->mark, PLAN_MARK_NONE);
    }
    return most;
}

static void install(uint32_t set_count, uint32_t min, uint32_t max)
{
    model = (struct model){ .set_count = set_count, .needed_count = 3, .has_bounds = true };
    apply(min, max, false);
    (void)settle();
    cr_assert_eq(count_of(DISK_MEMBER), min);
}

Test(pod_plan, surplus_pods_are_drained_one_at_a_time_and_can_join_again)
{
    for (uint32_t kind = 0; kind < 4; kind++) {
        install(kind < 2 ? 1 : 3, 7, 0);
        apply(3, 0, kind % 2 == 0);
        cr_assert_eq(settle(), 1);
        cr_assert_eq(count_of(DISK_MEMBER), 3);
        cr_assert_eq(model.replicas[0], kind < 2 ? 3 : 1);
        apply(7, 0, true);
        cr_assert_eq(settle(), 0);
        cr_assert_eq(count_of(DISK_MEMBER), 7);
    }
}

Test(pod_plan, without_bounds_pods_come_back_and_stay)
{
    install(3, 6, 0);
    apply(3, 0, false);
    model.has_bounds = false;
    cr_assert_eq(plan().action, PLAN_SCALE);
    cr_assert_eq(settle(), 0);
    cr_assert_eq(count_of(DISK_MEMBER), 6);
}

Test(pod_plan, too_few_replicas_drain_no_node)
{
    install(1, 5, 0);
    apply(2, 0, false);
    cr_assert_eq(settle(), 0);
    cr_assert(plan().is_refused);
    cr_assert_eq(model.replicas[0], 5);
    model.needed_count = 1;
    (void)settle();
    cr_assert(!plan().is_refused);
    cr_assert_eq(model.replicas[0], 2);
}

Test(pod_plan, a_wish_is_dealt_out_up_to_the_limit_and_only_the_limit_takes_it_back)
{
    install(3, 3, 0);
    model.wished_count = 6;
    (void)settle();
    cr_assert_eq(count_of(DISK_MEMBER), 3, "it is off without a limit");
    model.slots[1][1].never_starts = true;
    apply(3, 5, true);
    (void)settle();
    cr_assert(model.replicas[0] == 2 && model.replicas[1] == 2 && model.replicas[2] == 1);
    model.wished_count = 0;
    cr_assert_eq(settle(), 0);
    cr_assert_eq(model.replicas[1], 2, "storage does not shrink by itself");
    apply(3, 3, true);
    cr_assert_eq(settle(), 1);
    cr_assert(model.replicas[0] == 1 && model.replicas[1] == 1);
    cr_assert(!model.slots[0][1].has_claim && !model.slots[1][1].has_claim);
}

Test(pod_plan, a_revert_at_any_moment_gives_all_nodes_back)
{
    for (uint32_t round_count = 0; round_count < 20; round_count++) {
        install(1, 5, 0);
        apply(3, 0, true);
        for (uint32_t round = 0; round < round_count; round++)
            round_run();
        apply(5, 0, false);
        (void)settle();
        cr_assert_eq(count_of(DISK_MEMBER), 5, "after %u rounds", round_count);
    }
}

Test(pod_plan, an_operators_drain_and_an_unmarked_claim_are_left_alone)
{
    install(1, 4, 0);
    model.slots[0][3].disk = DISK_DRAINING;
    model.slots[0][5].has_claim = true;
    (void)settle();
    cr_assert_eq(model.slots[0][3].disk, DISK_DRAINING);
    cr_assert(model.slots[0][5].has_claim);
}

Test(pod_plan, random_changes_and_late_steps_lose_no_member)
{
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        struct plan_step late = { .action = PLAN_REST };
        uint32_t late_version = 0;
        struct prng prng;

        prng_init(&prng, seed);
        install(1 + (uint32_t)prng_below(&prng, SETS), 4, 0);
        for (uint32_t i = 0; i < 1500; i++) {
            uint32_t lot = (uint32_t)prng_below(&prng, 100);
            uint32_t set = (uint32_t)prng_below(&prng, model.set_count);
            uint32_t number = (uint32_t)prng_below(&prng, PODS);

            if (lot == 0) {
                /* The late step of a drain would outlive its mark; it only drains a spare node. */
                late.action = late.action == PLAN_DRAIN ? PLAN_REST : late.action;
                apply(1 + number, (uint32_t)prng_below(&prng, PODS), prng_chance(&prng, 500));
            } else if (lot == 1) {
                model.wished_count = number;
            } else if (lot == 2) {
                model.slots[set][number].has_pod = false;
            } else if (lot < 10) {
                take(late, late_version);
                late = plan();
                late_version = model.version;
            } else if (lot < 25) {
                take(plan(), model.version);
            } else {
                advance(set, number);
            }
        }
        apply(3, 0, false);
        (void)settle();
        cr_assert_eq(count_of(DISK_MEMBER), 3, "seed %llu", (unsigned long long)seed);
    }
}
