/* A classic consumer that keeps running through a failover. It has consumed retries at the source
 * that were not copied, so its offset in the retry queue is ahead of the standby's. */
#include "compute/shard/core/mirror/tests/mirror_harness.h"
#include "net/proto/mirror_retries.h"

#define RETRIES topic_retry(GROUP)

/* The retry queue ends at offset 2 and is consumed. A holding queue has two more retries. */
static void begin(void)
{
    mirror_begin();
    test.format = FORMAT_SETTINGS;
    model.topic = TOPIC;
    head.lane = (struct mirror_lane){ RETRIES, 1, 0, 0 };
    cr_assert_eq(append(NEW, 0, "ab"), STATUS_OK);
    EXPECT_POSITION(2, COPIED, 2);
    head.lane = (struct mirror_lane){ RETRIES, 2, MIRROR_SURPLUS_FIRST + 1, 0 };
    cr_assert_eq(append(NEW, 0, "xy"), STATUS_OK);
}

TestSuite(core_mirror_outlived, .init = begin, .fini = mirror_end);

Test(core_mirror_outlived, a_consumer_that_is_ahead_is_turned_back)
{
    struct shard_pull op = classic_pull_op(RETRIES, 3);

    cr_assert_eq(classic_pull_by(&test, &op), STATUS_INVALID);
    (void)classic_commit(&test, RETRIES, 3);
    cr_assert_eq(classic_position(&test, RETRIES), 2);
    cr_assert_str_eq(classic_pull(&test, RETRIES, 2), "xy");
    (void)classic_commit(&test, RETRIES, 4);
    cr_assert_eq(classic_position(&test, RETRIES), 4);
}

Test(core_mirror_outlived, it_is_turned_back_also_if_a_commit_comes_first)
{
    struct shard_pull op = classic_pull_op(RETRIES, 3);

    (void)classic_commit(&test, RETRIES, 2);
    classic_fail_over(&test);
    cr_assert_eq(classic_pull_by(&test, &op), STATUS_INVALID);
    cr_assert_str_eq(classic_pull(&test, RETRIES, 2), "xy");
}

Test(core_mirror_outlived, a_consumer_at_the_position_just_goes_on)
{
    cr_assert_str_eq(classic_pull(&test, RETRIES, 2), "xy");
}
