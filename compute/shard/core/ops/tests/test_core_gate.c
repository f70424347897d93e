/* Goal: waiting retries keep no kind of consumer from new messages, while the limits on held
 * deliveries and on memory still work. Method: a shard core with its log in memory. */
#include "compute/shard/core/custody/core_renew.h"
#include "compute/shard/core/ops/tests/retry_harness.h"

#define MANY    (CONSUMPTION_UNACKED_MAX + 1000u)
#define MILLION 1000000u

static void begin(void)
{
    begin_with((struct shard_limits){ 0 });
}

TestSuite(core_gate, .init = begin, .fini = end);

static void expect_new_message(char tag)
{
    uint64_t offset = send_to(0, UINT32_MAX, tag);

    cr_assert_eq(receive(), 1);
    cr_assert_eq(got.at[0].offset, offset);
    acknowledge(got.at[0]);
}

/* New messages come before and after a change of the owner, which keeps all retries. */
static void expect_failover(uint32_t count)
{
    expect_new_message('a');
    while (!checkpoint_step())
        cr_assert_leq(h.blocks[h.block_count - 1].raw_bytes, BLOCK_RAW_BYTES_TARGET);
    take_over();
    expect_new_message('a');
    cr_assert_eq(position(0)->unacked_count, count);
}

/* In addition, each retry comes once when it is due. */
static void expect_retries(uint32_t count)
{
    uint32_t came_count = 0;

    expect_failover(count);
    pass(HOUR_MS);
    for (; receive() > 0; came_count += got.count) {
        for (uint32_t i = 0; i < got.count; i++) {
            if (got.at[i].attempt != 2)
                cr_assert_fail("attempt %u", got.at[i].attempt);
            acknowledge(got.at[i]);
        }
    }
    cr_expect_eq(came_count, count);
    cr_expect_eq(consumption_committed(position(0)), position(0)->queue->next_offset);
}

Test(core_gate, a_queue_holds_a_million_retries_of_a_push_consumer)
{
    send_many(MILLION, 'a');
    cr_assert_eq(receive_all(HOUR_MS), MILLION);
    uint32_t at = 0;
    cr_expect_null(consumption_next_watched(position(0), &at), "renewals would scan them");
    cr_expect_gt(shard_state_memory(&h.core.state), 100 * MILLION);
    cr_expect_lt(shard_state_memory(&h.core.state), 110 * MILLION);
    cr_expect_eq(core_group_counts(&h.core, position(0)->queue, position(0)).inflight, MILLION);
    expect_failover(MILLION);
    pass(HOUR_MS);
    cr_assert_eq(receive(), RECEIVE_MESSAGES_MAX);
    cr_expect_eq(got.at[0].attempt, 2);
    (void)shard_core_write(&h.core,
        &(struct record){ .type = RECORD_RESET, .offset = { GROUP, TOPIC, 0, MILLION, true } });
    cr_expect_lt(shard_state_memory(&h.core.state), MILLION);
}

Test(core_gate, a_simple_consumer_may_report_failures_by_not_answering)
{
    wish.client = 0;
    wish.invisible_ms = HOUR_MS;
    send_many(MANY, 'a');
    cr_assert_eq(receive_all(0), MANY);
    expect_retries(MANY);
}

Test(core_gate, blocked_message_groups_hold_up_only_their_own_messages)
{
    wish.order = SHARD_ORDERED;
    send_many(MANY, 'a');
    cr_assert_eq(receive_all(HOUR_MS), MANY);
    for (uint32_t key = 0; key < MANY; key++)
        (void)send_to(0, key, 'a');
    expect_new_message('a');
    while (!checkpoint_step())
        continue;
    take_over();
    expect_new_message('a');
    cr_expect_eq(consumption_waiting(position(0)), MANY);
}

Test(core_gate, a_group_with_many_retries_changes_its_order)
{
    send_many(MANY, 'a');
    cr_assert_eq(receive_all(HOUR_MS), MANY);
    wish.order = SHARD_ORDERED;
    expect_new_message('a');
    cr_expect_eq(position(0)->order->lanes.count, MANY);
    wish.order = 0;
    expect_retries(MANY);
}

Test(core_gate, a_long_lane_waits_for_all_of_its_retries_and_then_keeps_its_order)
{
    const struct record_receipt late = { GROUP, TOPIC, 0, MANY / 2, 1 };
    uint64_t next = 0;

    for (uint32_t i = 0; i < MANY; i++)
        (void)send_to(0, 1, 'a');
    cr_assert_eq(receive_all(HIDDEN_MS), MANY);
    wish.order = SHARD_ORDERED;
    expect_new_message('a');
    give_back(late, HOUR_MS);
    give_back((struct record_receipt){ GROUP, TOPIC, 0, 0, 1 }, 2 * HOUR_MS);
    acknowledge((struct record_receipt){ GROUP, TOPIC, 0, next++, 1 });
    pass(HOUR_MS - 1);
    cr_assert_eq(receive(), 0);
    pass(1);
    while (receive() > 0) {
        for (uint32_t i = 0; i < got.count; i++) {
            if (got.at[i].offset != next++)
                cr_assert_fail("offset %llu", (unsigned long long)got.at[i].offset);
            acknowledge(got.at[i]);
        }
    }
    cr_expect_eq(next, MANY);
}

Test(core_gate, retries_of_a_priority_level_do_not_block_it)
{
    wish.filter.is_by_priority = true;
    send_many(MANY, 'a');
    cr_assert_eq(receive_all(HOUR_MS), MANY);
    expect_retries(MANY);
}

Test(core_gate, retries_that_wait_for_another_filter_block_nothing)
{
    subscribe("a");
    send_many(MANY, 'a');
    cr_assert_eq(receive_all(1000), MANY);
    pass(1000);
    subscribe("b");
    expect_new_message('b');
    cr_assert_eq(receive(), 0);
    expect_new_message('b');
    subscribe("a");
    cr_expect_eq(receive_all(HOUR_MS), MANY);
}

Test(core_gate, due_retries_and_new_messages_take_turns)
{
    send_many(MANY, 'a');
    cr_assert_eq(receive_all(1000), MANY);
    for (uint32_t round = 0; round < 2; round++) {
        uint32_t counts[2] = { 0, 0 };

        wish.filter.is_by_priority = round == 1;
        send_many(10 * RECEIVE_MESSAGES_MAX, 'a');
        pass(1000);
        for (uint32_t i = 0; i < 20; i++) {
            cr_assert_eq(receive(), RECEIVE_MESSAGES_MAX);
            counts[got.at[0].attempt == 1]++;
        }
        cr_expect_eq(counts[0], counts[1]);
    }
}

Test(core_gate, held_deliveries_stay_limited_and_a_retry_wakes_a_poll)
{
    struct shard_interest poll = { .group = GROUP, .topic = TOPIC };

    send_many(MANY, 'a');
    cr_assert_eq(receive_all(0), SHARD_UNACKED_DEFAULT);
    core_interest_add(&h.core, &poll);
    cr_assert_null(core_interest_take(&h.core));
    give_back((struct record_receipt){ GROUP, TOPIC, 0, 3, 1 }, HOUR_MS);
    cr_expect_eq(core_interest_take(&h.core), &poll);
    cr_expect_eq(receive_all(0), 1);
}

Test(core_gate, held_deliveries_are_renewed_among_many_retries)
{
    const uint64_t client = PUSH;

    wish.renew_ms_max = HOUR_MS;
    send_many(MANY, 'a');
    cr_assert_eq(receive_all(HOUR_MS), MANY);
    send_many(5, 'a');
    cr_assert_eq(receive_all(0), 5);
    while (!checkpoint_step())
        continue;
    take_over();
    pass(HIDDEN_MS - 1);
    core_renew_seen(
        &h.core, &(struct shard_clients){ .ids = &client, .count = 1, .period_ms = HIDDEN_MS });
    cr_expect_eq(h.core.renew_count, 5);
}

Test(core_gate, only_the_higher_memory_levels_count_retries)
{
    send_many(2000, 'a');
    h.core.restriction = SHARD_FEW_UNACKED;
    cr_assert_eq(receive_all(HOUR_MS), 2000);
    send_many(100, 'a');
    cr_assert_eq(receive_all(0), RECEIVE_MESSAGES_MAX);
    for (uint64_t offset = 2000; offset < 2000 + RECEIVE_MESSAGES_MAX; offset++)
        acknowledge((struct record_receipt){ GROUP, TOPIC, 0, offset, 1 });
    h.core.restriction = SHARD_FEW_RETRIES;
    cr_assert_eq(receive(), 0);
    h.core.restriction = SHARD_NO_GROWTH;
    cr_assert_eq(receive(), 0);
    pass(HOUR_MS);
    cr_expect_eq(receive_all(HOUR_MS), 2000, "retries continue");
}

Test(core_gate, an_older_format_keeps_its_limit_until_the_upgrade)
{
    format = FORMAT_TENANTS - 1;
    send_many(MANY, 'a');
    cr_assert_eq(receive_all(HOUR_MS), SHARD_UNACKED_DEFAULT);
    cr_assert_not(position(0)->is_large);
    while (!checkpoint_step())
        continue;
    take_over();
    format = FORMAT_TENANTS;
    cr_assert_eq(receive_all(HOUR_MS), MANY - SHARD_UNACKED_DEFAULT);
    take_over();
    expect_retries(MANY);
}

Test(core_gate, many_due_retries_are_announced_in_several_turns)
{
    struct bytes answer;

    send_many(MANY, 'a');
    cr_assert_eq(receive_all(HOUR_MS), MANY);
    pass(HOUR_MS);
    core_interest_on_time(&h.core);
    cr_expect_eq(position(0)->ready.count, CONSUMPTION_ANNOUNCE_MAX);
    cr_expect_leq(core_dispatch_wake_at_ms(&h.core), h.now_ms);
    cr_assert_eq(
        harness_ask(&h, ASK_GROUP_LAG, bytes_make(&GROUP, sizeof(GROUP)), &answer), STATUS_OK);
    cr_expect_eq(core_group_counts(&h.core, position(0)->queue, position(0)).ready, MANY);
    cr_expect_eq(core_dispatch_wake_at_ms(&h.core), UINT64_MAX);
}
