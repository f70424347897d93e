/* A classic consumer that keeps running through a failover. It has consumed messages at the source
 * that were not copied, so its offsets are ahead of the standby's. */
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

/* The topic's copy ends at offset 3, and producers have sent three messages since the switch. */
static void topic_fill(void)
{
    head.lane = (struct mirror_lane){ TOPIC, 11, 0, 0 };
    model.topic = (struct topic_id){ 0 };
    cr_assert_eq(append(NEW, 0, "abc"), STATUS_OK);
    EXPECT_POSITION(1, COPIED, 1);
    classic_fill(&test, "XYZ");
}

Test(core_mirror_outlived, a_pull_behind_the_copies_skips_no_new_message)
{
    struct shard_pull op = classic_pull_op(TOPIC, 5);

    topic_fill();
    (void)classic_commit(&test, TOPIC, 2);
    cr_assert_eq(classic_pull_by(&test, &op), STATUS_INVALID);
    cr_assert_str_eq(classic_pull(&test, TOPIC, 2), "cXYZ");
    (void)classic_commit(&test, TOPIC, 6);
    cr_assert_eq(classic_position(&test, TOPIC), 6);
}

Test(core_mirror_outlived, a_commit_behind_the_copies_skips_no_new_message)
{
    topic_fill();
    (void)classic_commit(&test, TOPIC, 5);
    cr_assert_eq(classic_position(&test, TOPIC), 1);
    cr_assert_str_eq(classic_pull(&test, TOPIC, 1), "bcXYZ");
}

Test(core_mirror_outlived, a_consumer_within_the_copies_just_goes_on)
{
    topic_fill();
    cr_assert_str_eq(classic_pull(&test, TOPIC, 3), "XYZ");
    cr_assert_str_eq(classic_pull(&test, TOPIC, 5), "Z");
    (void)classic_commit(&test, TOPIC, 6);
    cr_assert_eq(classic_position(&test, TOPIC), 6);
}
