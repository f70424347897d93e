/* Goal: each timer is counted once when it is set and once when it is due, for its topic, and
 * within the limit. Method: a core with its log in memory. test_core_transaction.c has the rest. */
#include "compute/shard/core/ops/core_tally.h"
#include "compute/shard/core/tests/timer_harness.h"

TestSuite(core_tally, .init = begin, .fini = end);

static uint64_t sums[TALLY_FIGURES], only_topic;

static void visit(
    struct topic_id topic, enum tally_figure figure, uint64_t count, UNUSED void *context)
{
    if (only_topic == 0 || topic.value == only_topic)
        sums[figure] += count;
}

static void look(uint64_t topic)
{
    memset(sums, 0, sizeof(sums));
    only_topic = topic;
    core_tally_each(&harness.core, visit, NULL);
}

Test(core_tally, timers)
{
    struct shard_recall recalled = send_at(1, START_MS + 100);

    (void)send_at(2, START_MS + 100);
    (void)send_at(2, START_MS + 100); /* a resend */
    (void)send_at(3, START_MS + DAY_MS);
    (void)send_at(4, START_MS);
    cr_assert_eq(recall(recalled), STATUS_OK);
    look(recalled.topic.value);
    cr_expect_eq(sums[TALLY_TIMERS_SET], 3);
    cr_expect_eq(sums[TALLY_TIMERS], 2);
    work_at(START_MS + 100);
    look(recalled.topic.value);
    cr_expect_eq(sums[TALLY_TIMERS_SET], 0);
    cr_expect_eq(sums[TALLY_TIMERS_DUE], 1);
    cr_expect_eq(sums[TALLY_TIMERS], 1);
}

Test(core_tally, many_topics)
{
    for (uint32_t i = 0; i < 2 * (CORE_TALLY_TOPICS_MAX + 1); i++)
        core_tally_add(&harness.core, (struct topic_id){ 1 + i * 7 % (CORE_TALLY_TOPICS_MAX + 1) },
            TALLY_COMMITS);
    look(0);
    cr_expect_eq(sums[TALLY_COMMITS], 2 * CORE_TALLY_TOPICS_MAX);
}
