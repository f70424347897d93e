/* Goal: a position is copied until the group consumes here and never skips a message; leases and
 * reports tell the lag and write nothing. Method: a core with its log in memory. */
#include "compute/shard/core/mirror/tests/mirror_harness.h"
#include "net/proto/inspect.h"

static void begin(void)
{
    mirror_begin();
    cr_assert_eq(append(NEW, 10, "abcd"), STATUS_OK);
}

TestSuite(core_mirror, .init = begin, .fini = mirror_end);

Test(core_mirror, a_position_goes_both_ways_and_is_no_classic_use)
{
    cr_expect_eq(position_ask(12, true).offset, MIRROR_NO_OFFSET);
    EXPECT_POSITION(3, COPIED, 10); /* the source had dropped those before the lane began */
    EXPECT_POSITION(99, BEHIND, 14);
    EXPECT_POSITION(12, COPIED, 12);
    cr_expect_eq(position_ask(13, true).outcome, MIRROR_POSITION_BEHIND);
    cr_expect_eq(position_ask(12, true).outcome, MIRROR_POSITION_COPIED);
    classic_fail_over(&test);
    cr_expect_null(core->uses);
    EXPECT_POSITION(11, COPIED, 11);
    head.lane.key++;
    EXPECT_POSITION(13, NO_LANE, 11);
    cr_expect_str_eq(classic_receive(&test), "bcd");
}

static void expect_moved_for_good(uint64_t offset)
{
    EXPECT_POSITION(14, MOVED, offset);
    classic_wait(&test, 2 * CORE_USE_MS);
    classic_fail_over(&test);
    EXPECT_POSITION(10, MOVED, offset);
}

Test(core_mirror, a_receive_moves_the_group)
{
    EXPECT_POSITION(12, COPIED, 12);
    cr_expect_str_eq(classic_receive(&test), "cd");
    expect_moved_for_good(12);
}

Test(core_mirror, an_ordered_receive_moves_the_group)
{
    struct shard_receive op = { .group = GROUP,
        .topic = TOPIC,
        .message_max = 1,
        .invisible_ms = 1000,
        .order = SHARD_ORDERED };
    struct receive_work work;

    EXPECT_POSITION(12, COPIED, 12);
    cr_assert_eq(harness_receive(&test.harness, &work, &op), STATUS_OK);
    cr_expect_eq(op.messages[0].offset, 12);
    core_receive_deinit(&work);
    expect_moved_for_good(12);
}

Test(core_mirror, a_classic_pull_moves_the_group)
{
    EXPECT_POSITION(12, COPIED, 12);
    cr_expect_str_eq(classic_pull(&test, TOPIC, 12), "cd");
    expect_moved_for_good(12);
}

Test(core_mirror, a_classic_consumer_without_a_position_is_left_alone)
{
    cr_expect_str_eq(classic_pull(&test, TOPIC, 13), "d");
    EXPECT_POSITION(11, MOVED, MIRROR_NO_OFFSET);
}

Test(core_mirror, a_reset_moves_the_group)
{
    struct writer out = writer_make(request, sizeof(request));
    const struct inspect_seek seek = { .offset = 11 };

    EXPECT_POSITION(12, COPIED, 12);
    writer_u64_le(&out, GROUP.value);
    writer_u64_le(&out, TOPIC.value);
    writer_copy(&out, &seek, sizeof(seek));
    cr_assert_eq(mirror_ask(ASK_GROUP_SEEK, writer_slice(&out)), STATUS_OK);
    expect_moved_for_good(11);
}

Test(core_mirror, a_position_outside_the_run_skips_nothing)
{
    cr_assert_eq(append(14, 16, "ef"), STATUS_OK); /* they are at 14 and 15 here */
    EXPECT_POSITION(17, COPIED, 15);
    EXPECT_POSITION(13, BEHIND, 11);
    classic_fill(&test, "x");
    cr_assert_eq(append(18, 18, "g"), STATUS_OK);
    EXPECT_POSITION(19, BEHIND, 16);
    cr_expect_str_eq(classic_receive(&test), "xg");
}

Test(core_mirror, a_second_lane_does_not_skip_the_retries_of_the_first)
{
    head.lane.topic = topic_retry(GROUP);
    cr_assert_eq(append(NEW, 0, "ab"), STATUS_OK);
    EXPECT_POSITION(1, COPIED, 1);
    head.lane.key++;
    cr_assert_eq(append(NEW, 2, "c"), STATUS_OK);
    EXPECT_POSITION(3, BEHIND, 1);
}

Test(core_mirror, many_positions_are_copied_in_turns_and_only_by_their_shard)
{
    struct mirror_position *positions = (struct mirror_position *)(void *)request;
    const size_t count = ASK_REQUEST_BYTES_MAX / sizeof(*positions);
    const struct bytes all = bytes_make(request, count * sizeof(*positions));
    struct bytes answer;

    for (size_t i = 0; i < count; i++) {
        positions[i] = (struct mirror_position){ head.lane, { 1 + i }, 11, 0, 0, 0 };
        positions[i].lane.shard = i % 2;
    }
    positions[count - 1].group.value = 0;
    cr_expect_eq(harness_ask(&test.harness, ASK_MIRROR_POSITIONS, all, &answer), STATUS_INVALID);
    cr_expect_eq(core->state.queues[0]->group_count, 0);
    positions[count - 1].group.value = count;
    cr_assert_eq(harness_ask(&test.harness, ASK_MIRROR_POSITIONS, all, &answer), STATUS_OK);
    cr_expect_eq(answer.size_bytes, (count + 1) / 2 * sizeof(*positions));
    cr_expect_eq(core->state.queues[0]->group_count, (count + 1) / 2);
}

static enum status report(uint64_t source_end, uint64_t lag_ms)
{
    const struct mirror_report line = { head.lane, source_end, lag_ms };
    struct writer out = writer_make(request, sizeof(request));

    writer_copy(&out, &head.runner, sizeof(head.runner));
    writer_copy(&out, &line, sizeof(line));
    return mirror_ask(ASK_MIRROR_REPORT, writer_slice(&out));
}

Test(core_mirror, an_idle_mirror_writes_nothing)
{
    EXPECT_POSITION(12, COPIED, 12);
    uint64_t raw_bytes = core->state.raw_bytes;
    EXPECT_POSITION(12, COPIED, 12);
    cr_assert_eq(report(14, 0), STATUS_OK);
    cr_expect_eq(core->state.raw_bytes, raw_bytes);
    (void)position_ask(12, true);
    cr_expect_gt(core->state.raw_bytes, raw_bytes, "a question proves its owner");
}

Test(core_mirror, the_lag_grows_while_nobody_reports)
{
    cr_assert_eq(report(20, 300), STATUS_OK);
    classic_wait(&test, 7000);
    cr_assert_eq(mirror_ask(ASK_MIRROR_CURSORS, BYTES_NONE), STATUS_OK);
    cr_expect(cursor.source_end == 20 && cursor.silent_ms == 7000 && cursor.lag_ms == 7300);
    cr_expect_str_eq(cursor.runner.name, "one");
    classic_fail_over(&test);
    classic_wait(&test, 2000);
    cr_assert_eq(mirror_ask(ASK_MIRROR_CURSORS, BYTES_NONE), STATUS_OK);
    cr_expect(cursor.source_end == 0 && cursor.lag_ms == 2000 && cursor.runner.id == 0);
}

Test(core_mirror, a_second_runner_waits_for_the_lease)
{
    classic_wait(&test, MIRROR_LEASE_MS - 1);
    cr_assert_eq(report(14, 0), STATUS_OK);
    cr_expect_eq(cursor.lane.topic.value, 0);
    classic_wait(&test, MIRROR_LEASE_MS - 1);
    head.runner.id = 2;
    memset(head.runner.name, 'x', sizeof(head.runner.name));
    cr_expect_eq(append(14, 14, "e"), STATUS_IN_USE);
    cr_assert_eq(report(99, 0), STATUS_OK);
    cr_expect(cursor.runner.id == 1 && cursor.source_end == 14 && cursor.next == 14);
    classic_wait(&test, 1);
    cr_assert_eq(append(14, 14, "e"), STATUS_OK);
    cr_expect_eq(strlen(cursor.runner.name), MIRROR_RUNNER_NAME_BYTES - 1);
}

Test(core_mirror, only_its_holder_gives_a_lease_back)
{
    head.runner = (struct mirror_runner){ .id = 2 };
    cr_assert_eq(report(14, 0), STATUS_OK);
    cr_expect_eq(append(14, 14, "e"), STATUS_IN_USE);
    head.runner.id = 1;
    cr_assert_eq(report(20, 0), STATUS_OK);
    head.runner = (struct mirror_runner){ 2, "two" };
    cr_expect_eq(append(14, 14, "e"), STATUS_OK);
    cr_expect_eq(cursor.source_end, 20);
}
