/* Goal: the right copy goes to the right node, the most urgent says so, and moves come to an end.
 * Method: tables of nodes, a letter for each zone; and random clusters that are planned to rest. */
#include <criterion/criterion.h>

#include "base/prng.h"
#include "meta/replicas/core/replica_plan.h"

#define SIZE MIB(100)

static struct replica_node nodes[8];
static struct replica_plan plan;
static struct meta_segment segment; /* on the first three nodes */

static struct uuid uuid_of(uint64_t node)
{
    return (struct uuid){ { (uint8_t)(node + 1) } };
}

static void make(const char *zones)
{
    plan = (struct replica_plan){ .nodes = nodes, .node_count = (uint32_t)strlen(zones) };
    for (uint32_t i = 0; i < plan.node_count; i++)
        nodes[i] = (struct replica_node){
            .uuid = uuid_of(i), .zone = (uint64_t)zones[i], .free_bytes = 1000 * SIZE
        };
    segment = (struct meta_segment){ .state = META_SEGMENT_SEALED,
        .length = 9,
        .replica_count = 3,
        .replicas = { uuid_of(0), uuid_of(1), uuid_of(2) } };
}

static enum replica_verdict verdict(void)
{
    return replica_plan_step(&plan, &segment, SIZE).verdict;
}

static void moves(uint32_t from, uint32_t to, enum replica_reason reason)
{
    struct replica_step step = replica_plan_step(&plan, &segment, SIZE);

    cr_assert_eq(step.verdict, REPLICA_MOVE);
    cr_assert(uuid_equal(step.outgoing, uuid_of(from)));
    cr_assert_eq(step.incoming, to);
    cr_assert_eq(step.reason, reason);
}

Test(replica_plan, a_lost_node_is_waited_for_until_it_is_overdue_drained_or_removed)
{
    make("abcd");
    nodes[1].state = REPLICA_AWAY;
    cr_assert_eq(verdict(), REPLICA_STAY);
    nodes[1].is_drained = true;
    moves(1, 3, REPLICA_REPAIR);
    nodes[1].is_drained = false;
    nodes[1].state = REPLICA_OVERDUE;
    moves(1, 3, REPLICA_REPAIR);
    nodes[2].uuid = uuid_of(9); /* one that is not known was removed, and goes first */
    nodes[2].state = REPLICA_REMOVED;
    moves(2, 3, REPLICA_LAST_COPY);
    nodes[0].state = REPLICA_AWAY;
    cr_assert_eq(verdict(), REPLICA_NO_SOURCE);
    segment.length = 0;
    cr_assert_eq(verdict(), REPLICA_MOVE);
}

Test(replica_plan, only_a_sealed_segment_without_a_change_moves)
{
    make("abcd");
    nodes[0].is_drained = true;
    moves(0, 3, REPLICA_DRAIN);
    segment.replica_count = 1;
    moves(0, 1, REPLICA_DRAIN);
    segment.incoming = uuid_of(3);
    cr_assert_eq(verdict(), REPLICA_STAY);
    segment.incoming = (struct uuid){ 0 };
    segment.state = META_SEGMENT_OPEN;
    cr_assert_eq(verdict(), REPLICA_STAY);
}

Test(replica_plan, a_destination_serves_stays_and_has_space)
{
    make("abcdefg");
    nodes[0].state = REPLICA_REMOVED;
    nodes[3].state = REPLICA_FULL;
    nodes[4].is_drained = true;
    nodes[5].state = REPLICA_AWAY;
    nodes[6].free_bytes = SIZE;
    moves(0, 6, REPLICA_REPAIR);
    nodes[6].incoming_bytes = 1;
    cr_assert_eq(verdict(), REPLICA_NO_PLACE);
}

Test(replica_plan, a_drain_leaves_a_tenth_free_except_on_the_successor)
{
    make("abcd");
    nodes[0].is_drained = true;
    nodes[3].used_bytes = 8 * SIZE;
    nodes[3].free_bytes = 2 * SIZE;
    moves(0, 3, REPLICA_DRAIN);
    nodes[3].free_bytes--;
    cr_assert_eq(verdict(), REPLICA_NO_PLACE);
    nodes[0].successor = uuid_of(3);
    moves(0, 3, REPLICA_DRAIN);
    nodes[0].successor = (struct uuid){ 0 };
    nodes[0].state = REPLICA_AWAY;
    moves(0, 3, REPLICA_REPAIR);
}

Test(replica_plan, zones_go_before_the_successor_and_that_before_the_emptiest)
{
    make("abcaab");
    nodes[0].is_drained = true;
    nodes[3].used_bytes = 2;
    nodes[4].used_bytes = 1;
    moves(0, 4, REPLICA_DRAIN);
    nodes[0].successor = uuid_of(5);
    moves(0, 4, REPLICA_DRAIN);
    nodes[0].successor = uuid_of(3);
    moves(0, 3, REPLICA_DRAIN);
}

Test(replica_plan, a_destination_takes_two_large_segments_or_many_small_ones)
{
    make("abcaa");
    nodes[0].is_drained = true;
    nodes[3].incoming_count = 1;
    nodes[3].incoming_bytes = SIZE;
    moves(0, 3, REPLICA_DRAIN);
    nodes[3].incoming_count = 2;
    nodes[4].incoming_count = REPLICA_CHANGES_MAX - 1;
    moves(0, 4, REPLICA_DRAIN);
    nodes[4].incoming_count++;
    cr_assert_eq(verdict(), REPLICA_WAIT);
}

Test(replica_plan, what_can_wait_leaves_a_segment_in_trouble_alone)
{
    make("aabc");
    nodes[1].used_bytes = 1;
    moves(1, 3, REPLICA_ZONE);
    segment.lost_end = 1;
    cr_assert_eq(verdict(), REPLICA_STAY);
    nodes[0].is_drained = true;
    moves(0, 3, REPLICA_DRAIN);
    make("aabc");
    nodes[2].state = REPLICA_AWAY;
    cr_assert_eq(verdict(), REPLICA_STAY);
}

Test(replica_plan, balance_needs_its_slack_all_nodes_and_no_fewer_zones)
{
    make("abcab");
    nodes[0].used_bytes = 3 * SIZE;
    cr_assert_eq(verdict(), REPLICA_STAY);
    plan.slack_bytes = 3 * SIZE;
    cr_assert_eq(verdict(), REPLICA_STAY);
    plan.slack_bytes--;
    moves(0, 3, REPLICA_BALANCE);
    nodes[4].state = REPLICA_AWAY;
    cr_assert_eq(verdict(), REPLICA_STAY);
    nodes[4].state = REPLICA_SERVES;
    nodes[3].free_bytes = SIZE;
    cr_assert_eq(verdict(), REPLICA_STAY);
}

#define SEGMENTS 200u

static uint32_t zones_of(const struct meta_segment *row)
{
    uint32_t zones = 0;

    for (uint32_t i = 0; i < 3; i++)
        zones |= 1u << (nodes[row->replicas[i].bytes[0] - 1].zone - 'a');
    return (uint32_t)__builtin_popcount(zones);
}

static uint32_t plan_once(struct meta_segment *rows, const uint64_t *sizes)
{
    uint32_t count = 0;

    for (uint32_t i = 0; i < SEGMENTS; i++) {
        struct replica_step step = replica_plan_step(&plan, &rows[i], sizes[i]);

        if (step.verdict == REPLICA_STAY)
            continue;
        cr_assert_eq(step.verdict, REPLICA_MOVE);
        cr_assert_lt(meta_segment_place(&rows[i], uuid_of(step.incoming)), 0);
        rows[i].replicas[meta_segment_place(&rows[i], step.outgoing)] = uuid_of(step.incoming);
        nodes[step.outgoing.bytes[0] - 1].used_bytes -= sizes[i];
        nodes[step.incoming].used_bytes += sizes[i];
        count++;
    }
    return count;
}

Test(replica_plan, random_clusters_come_to_rest_spread_and_even)
{
    struct meta_segment rows[SEGMENTS];
    uint64_t sizes[SEGMENTS];

    for (uint64_t seed = 1; seed <= 200; seed++) {
        char zones[8] = "";
        uint32_t staying = 0, count, move_count = 0;
        struct prng prng;

        prng_init(&prng, seed);
        for (uint32_t i = 0; i < 7; i++) {
            zones[i] = (char)('a' + prng_below(&prng, 1 + seed % 5));
            staying |= i == 0 ? 0 : 1u << (zones[i] - 'a');
        }
        make(zones);
        plan.slack_bytes = 2 * SIZE;
        nodes[0].is_drained = true;
        for (uint32_t i = 0; i < SEGMENTS; i++) {
            rows[i] = segment;
            sizes[i] = prng_below(&prng, SIZE);
            for (uint32_t k = 0; k < 3; k++)
                nodes[k].used_bytes += sizes[i];
        }
        while ((count = plan_once(rows, sizes)) > 0) {
            move_count += count;
            cr_assert_leq(move_count, 3 * SEGMENTS, "seed %llu", (unsigned long long)seed);
        }
        cr_assert_eq(nodes[0].used_bytes, 0);
        for (uint32_t i = 0; i < SEGMENTS; i++)
            cr_assert_eq(zones_of(&rows[i]), u64_min(3, (uint64_t)__builtin_popcount(staying)));
        if (seed % 5 == 0) /* one zone: nothing stands against an even use */
            cr_assert_not(replica_plan_is_uneven(&plan));
    }
}

Test(replica_plan, an_intact_upload_counts_as_a_source)
{
    make("abcd");
    segment.upload.id = 1;
    nodes[0].state = REPLICA_REMOVED;
    nodes[1].state = REPLICA_AWAY;
    moves(0, 3, REPLICA_REPAIR);
    nodes[2].state = REPLICA_AWAY;
    moves(0, 3, REPLICA_LAST_COPY);
    segment.damaged_end = 2;
    cr_assert_eq(verdict(), REPLICA_NO_SOURCE);
    segment.lost_end = 2;
    moves(0, 3, REPLICA_LAST_COPY);
}
