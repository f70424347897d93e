/* Goal: the highest that waits goes first, also when it failed before, lies in no memory, is behind
 * much that a filter passes over, or does not fit the answer. Method: a shard core with its log in
 * memory; a message's body says its queue. */
#include <criterion/criterion.h>

#include "compute/shard/core/tests/shard_harness.h"

#define TOPIC        7
#define GROUP        3
#define INVISIBLE_MS 10000

static struct harness h;

static void set_up(void)
{
    harness_init(&h, &(struct shard_limits){ 0 });
}

static void tear_down(void)
{
    harness_deinit(&h);
}

TestSuite(core_priority, .init = set_up, .fini = tear_down);

static void send_all(const char *queues)
{
    for (; *queues != 0; queues++) {
        const char body[] = { *queues, 0 };

        (void)harness_send(&h, TOPIC, (uint32_t)(*queues - '0'), body, "a");
    }
}

/* The first letters of what it gets. */
static const char *receive_with(struct shard_receive op)
{
    static char got[RECEIVE_MESSAGES_MAX + 1];
    struct receive_work work;

    op.group.value = GROUP;
    op.topic.value = TOPIC;
    op.invisible_ms = INVISIBLE_MS;
    op.filter.is_by_priority = true;
    enum status status = harness_receive(&h, &work, &op);
    memset(got, 0, sizeof(got));
    cr_assert(status == STATUS_OK || status == STATUS_NOT_FOUND);
    for (uint32_t i = 0; status == STATUS_OK && i < op.message_count; i++)
        got[i] = (char)op.messages[i].body.base[0];
    core_receive_deinit(&work);
    return got;
}

static const char *receive(uint32_t count)
{
    return receive_with((struct shard_receive){ .message_max = count });
}

Test(core_priority, the_highest_goes_first)
{
    (void)harness_send(&h, TOPIC + 1, 9, "x", NULL);
    (void)harness_send(&h, TOPIC - 1, 9, "x", NULL);
    send_all("0484048");
    cr_assert_str_eq(receive(3), "884");
    send_all("8");
    cr_assert_str_eq(receive(32), "84400");
    cr_assert_str_eq(receive(32), "");
}

Test(core_priority, what_comes_again_keeps_its_priority)
{
    send_all("4");
    cr_assert_str_eq(receive(1), "4");
    send_all("08");
    h.now_ms += INVISIBLE_MS;
    cr_assert_str_eq(receive(32), "840");
}

Test(core_priority, nothing_below_the_level_that_is_asked_for)
{
    send_all("0484");
    cr_assert_str_eq(
        receive_with((struct shard_receive){ .message_max = 32, .filter.priority_min = 4 }), "844");
    cr_assert_str_eq(
        receive_with((struct shard_receive){ .message_max = 32, .filter.priority_min = 4 }), "");
    cr_assert_str_eq(receive(32), "0");
}

Test(core_priority, one_that_has_to_be_loaded_is_waited_for)
{
    send_all("8");
    harness_flush(&h);
    harness_take_over(&h);
    send_all("0");
    cr_assert_str_eq(receive(1), "8");
    cr_assert_gt(h.load_count, 0);
}

Test(core_priority, a_long_search_is_not_cut_short)
{
    const struct bytes tag = BYTES_LITERAL("a");

    for (uint32_t i = 0; i < 2 * SHARD_SCAN_MAX + 1; i++)
        (void)harness_send(&h, TOPIC, 8, "x", "b");
    send_all("08");
    cr_assert_str_eq(receive_with((struct shard_receive){
                         .message_max = 1, .filter = { .tags = &tag, .tag_count = 1 } }),
        "8");
}

Test(core_priority, a_small_one_does_not_pass_one_that_does_not_fit)
{
    char large[600];

    memset(large, '8', sizeof(large) - 1);
    large[sizeof(large) - 1] = 0;
    send_all("08");
    (void)harness_send(&h, TOPIC, 8, large, NULL);
    cr_assert_str_eq(
        receive_with((struct shard_receive){ .message_max = 32, .bytes_max = 500 }), "8");
    cr_assert_str_eq(receive(32), "80");
}

static uint32_t level_end_below(uint16_t level_min)
{
    struct shard_receive op = { .group = { GROUP },
        .topic = { TOPIC },
        .message_max = 1,
        .invisible_ms = INVISIBLE_MS,
        .filter = { .is_by_priority = true, .priority_min = level_min } };
    struct receive_work work;

    cr_assert_eq(harness_receive(&h, &work, &op), STATUS_NOT_FOUND);
    core_receive_deinit(&work);
    cr_assert(op.has_level_end);
    return op.level_end;
}

Test(core_priority, a_shard_without_that_level_names_its_highest_waiting_one)
{
    cr_assert_eq(level_end_below(9), 0);
    send_all("048");
    cr_assert_eq(level_end_below(9), 9);
    cr_assert_str_eq(receive(2), "84");
    cr_assert_eq(level_end_below(5), 1, "what is invisible does not wait");
    cr_assert_str_eq(receive(1), "0");
    cr_assert_eq(level_end_below(5), 0);
    h.now_ms += INVISIBLE_MS;
    cr_assert_eq(level_end_below(9), 9, "a retry waits at its level");
}
