/* Goal: a shard names the groups whose live consumers are denied new messages, with the cause and
 * the duration, and no others. Method: a shard core with its log in memory and a low limit. */
#include "compute/shard/core/classic/core_read.h"
#include "compute/shard/core/ops/core_blocked.h"
#include "compute/shard/core/ops/tests/retry_harness.h"

#define LIMIT 100u

static void begin(void)
{
    begin_with((struct shard_limits){ .unacked_max = LIMIT });
    wish.invisible_ms = HOUR_MS;
}

TestSuite(core_blocked, .init = begin, .fini = end);

static void keep(const struct blocked_group *blocked, void *context)
{
    struct blocked_group *kept = (struct blocked_group *)context;

    cr_assert_eq(kept->cause, BLOCKED_NONE, "the pair was visited twice");
    cr_assert_eq(blocked->group.value, GROUP.value);
    cr_assert_eq(blocked->topic.value, TOPIC.value);
    *kept = *blocked;
}

static struct blocked_group blocked(void)
{
    struct blocked_group kept = { .cause = BLOCKED_NONE };

    core_blocked_each(&h.core, keep, &kept);
    return kept;
}

Test(core_blocked, the_time_runs_until_the_queue_gives_a_new_message)
{
    send_many(LIMIT, 'a');
    cr_assert_eq(receive_all(0), LIMIT);
    cr_expect_eq(blocked().cause, BLOCKED_NONE, "no message is available");
    send_many(2, 'a');
    for (uint32_t i = 0; i < 9; i++) {
        (void)send_to(1, 0, 'a');
        cr_assert_eq(receive(), 1);
        acknowledge(got.at[0]);
        pass(10000);
    }
    cr_expect_eq(blocked().cause, BLOCKED_HELD);
    cr_expect_eq(blocked().queue, 0);
    cr_expect_eq(blocked().for_ms, 90000);
    acknowledge((struct record_receipt){ GROUP, TOPIC, 0, 0, 1 });
    cr_assert_eq(receive_all(0), 1);
    pass(5);
    cr_expect_eq(blocked().for_ms, 5);
    give_back((struct record_receipt){ GROUP, TOPIC, 0, 1, 1 }, HOUR_MS);
    cr_expect_eq(blocked().cause, BLOCKED_NONE);
}

Test(core_blocked, a_consumer_is_live_while_it_polls)
{
    struct shard_interest poll = { .group = GROUP, .topic = TOPIC };

    send_many(LIMIT + 1, 'a');
    cr_assert_eq(receive_all(0), LIMIT);
    pass(CORE_BLOCKED_LIVE_MS + 1);
    cr_expect_eq(blocked().cause, BLOCKED_NONE);
    core_interest_add(&h.core, &poll);
    for (uint64_t ms = 0; ms < 3 * CORE_BLOCKED_LIVE_MS; ms += 10000) {
        cr_expect_eq(blocked().cause, BLOCKED_HELD);
        cr_expect_eq(blocked().for_ms, ms);
        pass(10000);
    }
    core_interest_remove(&h.core, &poll);
    shard_core_forget(&h.core, (struct topic_id){ 0 }, GROUP);
    cr_expect_eq(blocked().cause, BLOCKED_NONE);
}

Test(core_blocked, each_memory_level_is_named)
{
    send_many(LIMIT, 'a');
    h.core.restriction = SHARD_NO_GROWTH;
    cr_assert_eq(receive(), 0);
    cr_expect_eq(blocked().cause, BLOCKED_MEMORY, "the group cannot begin");
    h.core.restriction = SHARD_FEW_UNACKED;
    cr_expect_eq(blocked().cause, BLOCKED_NONE);
    cr_assert_eq(receive_all(0), RECEIVE_MESSAGES_MAX);
    cr_expect_eq(blocked().cause, BLOCKED_MEMORY);
    h.core.restriction = SHARD_NO_GROWTH;
    cr_expect_eq(blocked().cause, BLOCKED_MEMORY);
    h.core.restriction = SHARD_UNRESTRICTED;
    cr_expect_eq(blocked().cause, BLOCKED_NONE);
}

Test(core_blocked, retries_are_named_before_the_upgrade)
{
    format = FORMAT_TENANTS - 1;
    send_many(LIMIT + 1, 'a');
    cr_assert_eq(receive_all(HOUR_MS), LIMIT);
    cr_expect_eq(blocked().cause, BLOCKED_RETRIES);
    format = FORMAT_TENANTS;
    cr_expect_eq(blocked().cause, BLOCKED_NONE);
}

Test(core_blocked, the_order_within_a_message_group_is_no_cause)
{
    wish.order = SHARD_ORDERED;
    for (uint32_t i = 0; i < 5 * LIMIT; i++)
        (void)send_to(0, 1, 'a');
    cr_assert_gt(receive_all(0), 0);
    cr_expect_eq(blocked().cause, BLOCKED_NONE);
    send_many(2 * LIMIT, 'a');
    cr_assert_gt(receive_all(0), 0);
    cr_expect_eq(blocked().cause, BLOCKED_HELD);
}

Test(core_blocked, message_groups_that_wait_for_a_filter_are_named)
{
    wish.order = SHARD_ORDERED;
    subscribe("b");
    cr_assert_eq(receive(), 0);
    send_many(LIMIT, 'b');
    send_many(1, 'a');
    subscribe("a");
    cr_assert_eq(receive(), 0);
    cr_expect_eq(blocked().cause, BLOCKED_FILTER);
}

Test(core_blocked, a_change_of_the_order_is_named)
{
    subscribe("b");
    cr_assert_eq(receive(), 0);
    send_many(3, 'b');
    subscribe("a");
    cr_assert_eq(receive(), 0);
    wish.order = SHARD_ORDERED;
    send_many(1, 'a');
    cr_assert_eq(receive(), 0);
    cr_expect_eq(blocked().cause, BLOCKED_FILTER);
    subscribe("b");
    cr_assert_eq(receive_all(HOUR_MS), 1);
    cr_expect_eq(blocked().cause, BLOCKED_REORDER);
}

Test(core_blocked, classic_consumers_of_the_queue_are_named)
{
    struct shard_offset_set commit = { .group = GROUP, .topic = TOPIC, .is_commit = true };

    send_many(1, 'a');
    cr_assert_eq(core_read_set(&h.core, &commit), STATUS_OK);
    cr_assert_eq(receive(), 0);
    cr_expect_eq(blocked().cause, BLOCKED_CLASSIC);
}
