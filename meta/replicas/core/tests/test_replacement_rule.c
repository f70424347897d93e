/* Goal: a silent node may be removed only while the others have its data, and one at a time.
 * Method: tables, and random clusters that replace their lost nodes step by step. */
#include "meta/replicas/core/replacement_rule.h"

#include <criterion/criterion.h>

#include "base/prng.h"

#define NODES_MAX    16u
#define SEGMENTS_MAX 12u

static uint8_t states[NODES_MAX];
static struct meta_segment segments[SEGMENTS_MAX];
static uint32_t segment_count, node_count;

static struct uuid node_of(uint32_t number)
{
    return (struct uuid){ { (uint8_t)number, 1 } };
}

static uint8_t state_of(UNUSED void *context, struct uuid node)
{
    return states[node.bytes[0]];
}

/* A letter for each node: 'a' is active, 'l' lost and 'r' removed. */
static void set_states(const char *letters)
{
    segment_count = 0;
    node_count = (uint32_t)strlen(letters);
    for (size_t i = 0; letters[i] != 0; i++)
        states[i] = letters[i] == 'a'   ? META_NODE_ACTIVE
                    : letters[i] == 'l' ? META_NODE_LOST
                                        : META_NODE_REMOVED;
}

static void add_segment(const char *digits)
{
    struct meta_segment *segment = &segments[segment_count++];

    *segment = (struct meta_segment){ 0 };
    for (; *digits != 0; digits++)
        segment->replicas[segment->replica_count++] = node_of((uint32_t)(*digits - '0'));
}

/* Returns a letter for each of those nodes: none, safe, queued or unsafe. */
static const char *judge(const char *digits)
{
    static char letters[REPLACEMENT_RULE_MAX + 1];
    struct replacement_rule rule = { .state_of = state_of };

    for (uint32_t i = 0; i < node_count; i++)
        rule.storage_count += states[i] == META_NODE_ACTIVE;
    for (; *digits != 0; digits++)
        rule.nodes[rule.count++].node = node_of((uint32_t)(*digits - '0'));
    for (uint32_t i = 0; i < segment_count; i++)
        replacement_rule_add(&rule, &segments[i]);
    replacement_rule_end(&rule);
    for (uint32_t i = 0; i < rule.count; i++)
        letters[i] = "nsqu"[rule.nodes[i].state];
    letters[rule.count] = 0;
    return letters;
}

Test(replacement_rule, the_others_need_a_quorum_of_each_segment)
{
    set_states("laa");
    add_segment("012");
    add_segment("01");
    cr_expect_str_eq(judge("0"), "s");
    add_segment("0");
    cr_expect_str_eq(judge("0"), "u");
    segments[2].is_released = true;
    cr_expect_str_eq(judge("0"), "s");
    set_states("lla");
    add_segment("012");
    cr_expect_str_eq(judge("01"), "uu");
}

Test(replacement_rule, a_node_that_has_returned_stays)
{
    set_states("ala");
    cr_expect_str_eq(judge("01"), "ns");
}

Test(replacement_rule, the_next_node_waits_for_the_join_and_the_repair)
{
    set_states("laalaa");
    add_segment("012");
    add_segment("345");
    cr_expect_str_eq(judge("30"), "sq");
    states[3] = META_NODE_REMOVED;
    cr_expect_str_eq(judge("0"), "q");
    segments[1].replicas[0] = node_of(1);
    cr_expect_str_eq(judge("30"), "nq");
    cr_expect_str_eq(judge("0"), "s");
    add_segment("3");
    cr_expect_str_eq(judge("0"), "s", "a segment without any replica is never repaired");
}

Test(replacement_rule, a_successor_that_is_lost_during_its_repair_is_replaced_too)
{
    set_states("aral");
    add_segment("012");
    add_segment("032");
    cr_expect_str_eq(judge("3"), "s");
    set_states("arala");
    add_segment("012");
    cr_expect_str_eq(judge("3"), "q", "another node can take the replica first");
}

Test(replacement_rule, no_removal_leaves_a_segment_with_fewer_than_two_of_three_replicas)
{
    for (uint64_t seed = 0; seed < 2000; seed++) {
        struct prng prng;
        uint32_t safe_count = 0;

        prng_init(&prng, seed);
        set_states("aaaaaa");
        for (uint32_t i = 0; i < 6; i++)
            states[i] = prng_chance(&prng, 300) ? META_NODE_LOST : META_NODE_ACTIVE;
        for (uint64_t i = prng_below(&prng, 4); i > 0; i--) {
            uint64_t first = prng_below(&prng, 6);

            add_segment((const char[]){ (char)('0' + first), (char)('0' + (first + 1) % 6),
                (char)('0' + (first + 3) % 6), 0 });
        }
        const char *letters = judge("012345");
        for (uint32_t i = 0; i < 6; i++) {
            safe_count += letters[i] == 's';
            for (uint32_t k = 0; k < segment_count && letters[i] == 's'; k++) {
                uint32_t active_count = 0;

                for (uint32_t r = 0; r < 3; r++)
                    active_count += state_of(NULL, segments[k].replicas[r]) == META_NODE_ACTIVE;
                cr_assert(meta_segment_place(&segments[k], node_of(i)) < 0 || active_count == 2);
            }
        }
        cr_assert_leq(safe_count, 1, "seed %lu", seed);
    }
}
