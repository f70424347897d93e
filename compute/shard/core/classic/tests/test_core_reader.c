/* Goal: a stale offset skips nothing, and a valid one is left alone, also by the next owner.
 * Method: pulls and commits that name a reader, at one shard's core. */
#include "compute/shard/core/classic/tests/classic_harness.h"
#include "compute/shard/core/state/reader_set.h"

#define GROUP_KEY 1u /* the other keys are those of broadcasting members */

static struct classic test;
static uint64_t restored_ms;

static void begin(void)
{
    (void)classic_begin(&test);
    test.format = FORMAT_CLIENTS;
    classic_fill(&test, "abcd");
}

static void end(void)
{
    classic_end(&test);
}

TestSuite(core_reader, .init = begin, .fini = end);

/* Returns the offset from which the reader gets its messages. */
static uint64_t pull(uint64_t key, enum shard_origin origin, uint64_t offset)
{
    struct shard_pull op = classic_pull_op(TOPIC, offset);

    op.mode = key == GROUP_KEY ? SHARD_PULL_SHARED : SHARD_PULL_BROADCAST;
    op.reader = (struct shard_reader){ key, restored_ms, (uint8_t)origin };
    enum status status = classic_pull_by(&test, &op);
    cr_assert(status == STATUS_OK || status == STATUS_NOT_FOUND || status == STATUS_INVALID);
    return status == STATUS_INVALID ? op.next_offset : offset;
}

/* Returns the group's position after the commit. */
static uint64_t commit(enum shard_origin origin, uint64_t offset)
{
    struct shard_offset_set op = { .group = GROUP,
        .topic = TOPIC,
        .offset = offset,
        .is_commit = true,
        .reader = { GROUP_KEY, 0, (uint8_t)origin } };

    cr_assert_eq(core_read_set(&test.harness.core, &op), STATUS_OK);
    return classic_position(&test, TOPIC);
}

Test(core_reader, each_reader_is_sent_back_until_it_follows)
{
    classic_wait(&test, 2 * SHARD_YOUNG_MS);
    for (uint64_t key = 4; key >= GROUP_KEY; key--) {
        for (uint64_t offset = 3; offset <= 5; offset++)
            cr_expect_eq(pull(key, SHARD_ORIGIN_UNKNOWN, offset), 0);
        cr_expect_eq(pull(key, SHARD_ORIGIN_UNKNOWN, 0), 0);
        classic_fail_over(&test);
        cr_expect_eq(pull(key, SHARD_ORIGIN_UNKNOWN, 4), 4);
    }
}

Test(core_reader, a_known_origin_decides)
{
    cr_expect_eq(commit(SHARD_ORIGIN_CURRENT, 1), 1);
    cr_expect_eq(pull(GROUP_KEY, SHARD_ORIGIN_CURRENT, 2), 2);
    cr_expect_eq(commit(SHARD_ORIGIN_STALE, 4), 1);
    cr_expect_eq(pull(GROUP_KEY, SHARD_ORIGIN_STALE, 3), 0);
}

Test(core_reader, a_repeated_stale_commit_is_dropped_until_a_valid_one_comes)
{
    struct shard_pull op = classic_pull_op(TOPIC, 4);

    cr_expect_eq(commit(SHARD_ORIGIN_UNKNOWN, 2), UINT64_MAX);
    cr_expect_eq(pull(GROUP_KEY, SHARD_ORIGIN_UNKNOWN, 3), 0);
    cr_expect_eq(pull(GROUP_KEY, SHARD_ORIGIN_CURRENT, 0), 0);
    classic_fail_over(&test);
    op.reader.key = GROUP_KEY;
    op.has_commit = true;
    op.commit_offset = 2;
    cr_expect_eq(classic_pull_by(&test, &op), STATUS_NOT_FOUND);
    cr_expect_eq(commit(SHARD_ORIGIN_UNKNOWN, 2), 0);
    cr_expect_eq(commit(SHARD_ORIGIN_UNKNOWN, 3), 0);
    cr_expect_eq(commit(SHARD_ORIGIN_UNKNOWN, 9), 0);
    cr_expect_eq(commit(SHARD_ORIGIN_UNKNOWN, 1), 1);
    cr_expect_eq(commit(SHARD_ORIGIN_UNKNOWN, 3), 3);
}

Test(core_reader, an_old_file_counts_as_stale_until_the_member_has_reached_its_offset)
{
    cr_expect_eq(pull(2, SHARD_ORIGIN_STALE, 3), 0);
    cr_expect_eq(pull(2, SHARD_ORIGIN_CURRENT, 0), 0);
    cr_expect_eq(pull(2, SHARD_ORIGIN_UNKNOWN, 3), 0);
    cr_expect_eq(pull(2, SHARD_ORIGIN_CURRENT, 3), 3);
    cr_expect_eq(pull(2, SHARD_ORIGIN_UNKNOWN, 3), 3);
}

Test(core_reader, a_restore_sends_a_member_back_to_the_end_of_the_backup)
{
    classic_wait(&test, 60000);
    restored_ms = test.harness.now_ms;
    classic_fill(&test, "efg");
    classic_fail_over(&test);
    cr_expect_eq(pull(2, SHARD_ORIGIN_UNKNOWN, 6), 4);
    cr_expect_eq(pull(3, SHARD_ORIGIN_UNKNOWN, 9), 4);
    cr_expect_eq(pull(4, SHARD_ORIGIN_UNKNOWN, 2), 2);
}

Test(core_reader, a_group_works_in_a_queue_with_too_many_readers)
{
    struct record record = { .type = RECORD_READER, .reader.topic = TOPIC };

    for (uint32_t i = 0; i < READER_SET_COUNT_MAX; i++) {
        record.reader.entry.key = 2 + i;
        (void)shard_core_write(&test.harness.core, &record);
    }
    classic_fail_over(&test);
    cr_expect_eq(pull(GROUP_KEY, SHARD_ORIGIN_UNKNOWN, 3), 0);
    cr_expect_eq(commit(SHARD_ORIGIN_UNKNOWN, 2), 2);
}

Test(core_reader, an_owner_that_does_not_know_the_format_yet_writes_nothing)
{
    struct shard_pull op = classic_pull_op(TOPIC, 2);

    test.format = FORMAT_CLIENTS - 1;
    op.reader.key = GROUP_KEY;
    cr_expect_eq(classic_pull_by(&test, &op), STATUS_UNAVAILABLE);
}

Test(core_reader, a_pull_without_a_group_is_sent_back_from_beyond_the_end)
{
    struct shard_pull op = {
        .topic = TOPIC, .offset = 9, .message_max = 1, .reader = { 1, 0, SHARD_ORIGIN_CURRENT }
    };

    cr_expect_eq(classic_pull_by(&test, &op), STATUS_INVALID);
    cr_expect_eq(op.next_offset, 0);
    op.offset = 2;
    cr_expect_eq(classic_pull_by(&test, &op), STATUS_OK);
}
