/* Goal: commits, resets and receives agree on a group's one position in a queue, also over a change
 * of owner. Method: a core with its log in memory. Builds with planted bugs also check that the
 * scenario of each bug gives another result with it. */
#include "compute/shard/core/ops/core_park.h"
#include "compute/shard/core/classic/tests/classic_harness.h"
#include "net/proto/purge.h"

static void reset_to(struct classic *test, enum group_to to)
{
    const struct group_topic topic = { TOPIC, 1, 0 };
    const struct group_reset reset = { .group = GROUP,
        .to = (uint8_t)to,
        .shard_count = 1,
        .topics = bytes_make(&topic, sizeof(topic)) };
    uint8_t request[128];
    struct writer out = writer_make(request, sizeof(request));
    struct bytes answer;

    group_reset_encode(&out, &reset);
    cr_assert_eq(
        harness_ask(&test->harness, ASK_GROUP_RESET, writer_slice(&out), &answer), STATUS_OK);
}

static void reset_to_earliest(struct classic *test)
{
    reset_to(test, GROUP_TO_EARLIEST);
}

static struct shard_query query(struct classic *test, enum shard_offset_kind kind, uint64_t time_ms)
{
    struct shard_query op = {
        .topic = TOPIC, .kind = (uint8_t)kind, .group = GROUP, .time_ms = time_ms
    };

    cr_assert_eq(core_read_query(&test->harness.core, &op), STATUS_OK);
    return op;
}

Test(core_use, a_commit_is_clamped_and_an_unchanged_one_writes_nothing)
{
    struct classic test;
    struct shard_core *core = classic_begin(&test);

    classic_fill(&test, "abcd");
    cr_expect(classic_commit(&test, TOPIC, 1));
    cr_expect(classic_commit(&test, TOPIC, 99));
    cr_expect_eq(classic_position(&test, TOPIC), 4);
    cr_expect_eq(core->ack_count, 3);
    uint64_t raw_bytes = core->state.raw_bytes;
    cr_expect_not(classic_commit(&test, TOPIC, 4));
    cr_expect_eq(core->state.raw_bytes, raw_bytes);
    classic_end(&test);
}

Test(core_use, a_pull_begins_the_group_and_counts_as_in_flight)
{
    struct classic test;
    struct shard_core *core = classic_begin(&test);
    struct shard_pull op = classic_pull_op(TOPIC, 1);

    classic_fill(&test, "abcd");
    op.begins_group = true;
    op.bytes_max = 1;
    cr_assert_eq(classic_pull_by(&test, &op), STATUS_OK);
    cr_expect_str_eq(test.bodies, "b");
    cr_expect(op.min_offset == 0 && op.max_offset == 4);
    op.offset = 2;
    cr_assert_eq(classic_pull_by(&test, &op), STATUS_OK);
    const struct group_queue row =
        core_group_guess(core, shard_state_consumption(&core->state, GROUP, TOPIC, 0));
    cr_expect(row.committed == 1 && row.inflight == 2 && row.ready == 1);
    classic_end(&test);
}

Test(core_use, only_a_lookup_finds_an_expired_message_and_it_is_free)
{
    struct classic test;
    struct shard_core *core = classic_begin(&test);
    struct shard_pull op = classic_pull_op(TOPIC, 0);

    shard_core_rules(core, (struct record_rules){ 4096, 5 });
    classic_fill(&test, "a");
    core->retention_ms = 1000;
    classic_wait(&test, 2000);
    op.mode = SHARD_PULL_BROADCAST;
    cr_expect_eq(classic_pull_by(&test, &op), STATUS_NOT_FOUND);
    op.mode = SHARD_PULL_LOOKUP;
    cr_expect_eq(classic_pull_by(&test, &op), STATUS_OK);
    cr_expect_eq(core->state.meter.delivered, 0);
    cr_expect_null(core->uses);
    classic_end(&test);
}

Test(core_use, queries_tell_where_to_start)
{
    struct classic test;

    (void)classic_begin(&test);
    cr_expect_eq(query(&test, SHARD_OFFSET_START, 0).start, SHARD_START_YOUNG);
    cr_expect_eq(query(&test, SHARD_OFFSET_FIRST_TIME, 0).offset, 0);
    classic_fill(&test, "ab");
    classic_wait(&test, 100);
    classic_fill(&test, "c");
    cr_expect_eq(query(&test, SHARD_OFFSET_START, 0).start, SHARD_START_YOUNG);
    cr_expect_eq(query(&test, SHARD_OFFSET_FIRST_TIME, 0).offset, HARNESS_START_MS);
    cr_expect_eq(query(&test, SHARD_OFFSET_TIME_UPPER, 1).offset, 0);
    cr_expect_eq(query(&test, SHARD_OFFSET_TIME_UPPER, HARNESS_START_MS + 99).offset, 1);
    cr_expect_eq(query(&test, SHARD_OFFSET_TIME_UPPER, UINT64_MAX).offset, 2);
    classic_wait(&test, SHARD_YOUNG_MS);
    cr_expect_eq(query(&test, SHARD_OFFSET_START, 0).start, SHARD_START_OLDEST);
    cr_expect(classic_commit(&test, TOPIC, 2));
    const struct shard_query start = query(&test, SHARD_OFFSET_START, 0);
    cr_expect(start.start == SHARD_START_GROUP && start.offset == 2);
    classic_end(&test);
}

/* ---- resets ---------------------------------------------------------------------------------- */

static uint64_t position_after_a_stale_commit(const char *bug)
{
    struct classic test;
    struct shard_core *core = classic_begin(&test);

    classic_fill(&test, "abcd");
    cr_expect(classic_commit(&test, TOPIC, 3));
    reset_to_earliest(&test);
    classic_fail_over(&test);
    core->bug = bug;
    (void)classic_commit(&test, TOPIC, 4);
    uint64_t position = classic_position(&test, TOPIC);
    classic_end(&test);
    return position;
}

Test(core_use, a_reset_wins_over_a_commit)
{
    cr_expect_eq(position_after_a_stale_commit(NULL), 0);
    if (BUG_COMPILED)
        cr_expect_eq(position_after_a_stale_commit("commit_overrides_reset"), 4);
}

/* Returns where a consumer that has cached the messages from `offset` on should continue, or
 * UINT64_MAX if its cache is still valid. */
static uint64_t check_cache(struct classic *test, uint64_t offset)
{
    struct member_cache cache = { .group = GROUP, .topic = TOPIC, .offset = offset };
    uint8_t request[MEMBER_CACHE_BYTES];
    struct writer out = writer_make(request, sizeof(request));
    struct reader in;

    member_cache_encode(&out, &cache);
    cr_assert_eq(
        harness_ask(&test->harness, ASK_CACHE_CHECK, writer_slice(&out), &in.rest), STATUS_OK);
    return member_cache_next(&in, &cache) == STATUS_OK ? cache.offset : UINT64_MAX;
}

Test(core_use, a_cache_is_outdated_until_the_group_follows_a_reset)
{
    struct classic test;
    struct bytes answer;

    (void)classic_begin(&test);
    classic_fill(&test, "abcd");
    cr_expect_eq(check_cache(&test, 1), UINT64_MAX);
    cr_expect(classic_commit(&test, TOPIC, 1));
    cr_expect_eq(check_cache(&test, 1), UINT64_MAX);
    reset_to(&test, GROUP_TO_LATEST);
    classic_fail_over(&test);
    cr_expect_eq(check_cache(&test, 1), 4);
    (void)classic_pull(&test, TOPIC, 4);
    cr_expect_eq(check_cache(&test, 4), UINT64_MAX);
    cr_expect_eq(check_cache(&test, 1), 4, "it has followed, but has kept the skipped messages");
    cr_expect_eq(harness_ask(&test.harness, ASK_CACHE_CHECK, BYTES_LITERAL("short"), &answer),
        STATUS_INVALID);
    classic_end(&test);
}

Test(core_use, a_purge_outdates_only_the_caches_with_purged_messages)
{
    struct classic test;
    struct bytes answer;

    (void)classic_begin(&test);
    test.format = FORMAT_LOSSES;
    classic_fill(&test, "abcd");
    cr_expect(classic_commit(&test, TOPIC, 1));
    classic_wait(&test, 10);
    const struct purge_request purge = { .topic = TOPIC, .before_ms = test.harness.now_ms };
    cr_assert_eq(
        harness_ask(&test.harness, ASK_TOPIC_PURGE, bytes_make(&purge, sizeof(purge)), &answer),
        STATUS_OK);
    cr_expect_eq(check_cache(&test, 1), 4);
    cr_expect_eq(check_cache(&test, 4), UINT64_MAX);
    classic_end(&test);
}

Test(core_use, a_reset_turns_pulls_back_until_one_follows_it)
{
    struct classic test;
    struct shard_core *core = classic_begin(&test);
    struct shard_pull op = classic_pull_op(TOPIC, 4);
    struct pull_work parked;

    classic_fill(&test, "abcd");
    core_read_pull_init(&parked, &op, &test.harness.mem);
    cr_assert_eq(core_read_pull(core, &parked), STATUS_NOT_FOUND);
    core_read_pull_park(core, &parked, true);
    reset_to_earliest(&test);
    cr_assert_eq(core->due_pulls, &parked);
    core_read_pull_park(core, &parked, false);
    cr_expect_eq(core_read_pull(core, &parked), STATUS_INVALID);
    cr_expect_eq(parked.at, 0);
    core_read_pull_deinit(&parked);

    op.offset = 0;
    op.has_commit = true;
    op.commit_offset = 4; /* from before the reset */
    cr_expect_eq(classic_pull_by(&test, &op), STATUS_INVALID);
    op.commit_offset = 0;
    cr_expect_eq(classic_pull_by(&test, &op), STATUS_OK);
    cr_expect_eq(classic_position(&test, TOPIC), 0);
    classic_fail_over(&test);
    cr_expect_str_eq(classic_pull(&test, TOPIC, 2), "cd");
    cr_expect(classic_commit(&test, TOPIC, 2));
    classic_end(&test);
}

Test(core_use, a_reset_to_the_end_reaches_a_consumer_that_has_read_ahead)
{
    for (uint64_t stuck_at = 0; stuck_at <= 1; stuck_at++) {
        struct classic test;
        struct shard_pull op = classic_pull_op(TOPIC, 4);

        (void)classic_begin(&test);
        classic_fill(&test, "abcd");
        cr_expect(classic_commit(&test, TOPIC, stuck_at));
        op.begins_group = true;
        op.has_commit = stuck_at > 0;
        op.commit_offset = stuck_at;
        reset_to(&test, GROUP_TO_LATEST);
        cr_expect_eq(classic_pull_by(&test, &op), STATUS_INVALID);
        cr_expect_not(classic_commit(&test, TOPIC, stuck_at));
        op.commit_offset = 4;
        cr_expect_eq(classic_pull_by(&test, &op), STATUS_NOT_FOUND);
        cr_expect_eq(classic_position(&test, TOPIC), 4);
        classic_end(&test);
    }
}

Test(core_use, an_old_commit_does_not_undo_a_reset_but_a_seek_does)
{
    struct classic test;

    (void)classic_begin(&test);
    classic_fill(&test, "abcd");
    cr_expect(classic_commit(&test, TOPIC, 1));
    reset_to(&test, GROUP_TO_LATEST);
    struct shard_pull op = classic_pull_op(TOPIC, 4);
    cr_expect_eq(classic_pull_by(&test, &op), STATUS_NOT_FOUND);
    cr_expect_not(classic_commit(&test, TOPIC, 1));
    cr_expect_str_eq(classic_pull(&test, TOPIC, 2), "cd");
    cr_expect(classic_commit(&test, TOPIC, 3));
    classic_end(&test);
}

Test(core_use, a_reset_stays_pending_while_the_group_is_paused)
{
    struct classic test;

    (void)classic_begin(&test);
    classic_fill(&test, "abcd");
    cr_expect(classic_commit(&test, TOPIC, 1));
    reset_to(&test, GROUP_TO_LATEST);
    struct shard_pull op = classic_pull_op(TOPIC, 4);
    op.head.allowance.is_paused = true;
    cr_expect_eq(classic_pull_by(&test, &op), STATUS_NOT_FOUND);
    classic_fail_over(&test);
    cr_expect_not(classic_commit(&test, TOPIC, 1));
    op.head.allowance.is_paused = false;
    cr_expect_eq(classic_pull_by(&test, &op), STATUS_NOT_FOUND);
    classic_fill(&test, "e");
    cr_expect(classic_commit(&test, TOPIC, 5));
    classic_end(&test);
}

Test(core_use, offsets_of_an_earlier_topic_lead_back_to_the_beginning)
{
    struct classic test;
    struct shard_core *core = classic_begin(&test);
    struct shard_offset_set set = {
        .group = GROUP, .topic = TOPIC, .offset = 2, .is_commit = true, .needs_position = true
    };
    struct shard_pull op = classic_pull_op(TOPIC, 9);

    classic_fill(&test, "abcd");
    cr_expect_eq(classic_pull_by(&test, &op), STATUS_INVALID);
    cr_expect_eq(op.next_offset, 0);
    cr_assert_eq(core_read_set(core, &set), STATUS_OK);
    op.begins_group = op.reads_young_whole = op.has_commit = true;
    op.offset = op.commit_offset = op.next_offset = 2;
    cr_expect_eq(classic_pull_by(&test, &op), STATUS_INVALID);
    cr_expect_eq(op.next_offset, 0);
    cr_expect_not(classic_commit(&test, TOPIC, 2));
    cr_expect_str_eq(classic_pull(&test, TOPIC, 0), "abcd");
    classic_end(&test);
}

Test(core_use, a_restore_counts_as_a_reset_once)
{
    struct classic test;
    struct shard_core *core = classic_begin(&test);
    struct shard_pull op = classic_pull_op(TOPIC, 3);

    classic_fill(&test, "abcd");
    cr_expect(classic_commit(&test, TOPIC, 1));
    core->limits.restored_ms = test.harness.now_ms += 1000;
    classic_fail_over(&test);
    classic_fail_over(&test);
    cr_expect_eq(classic_pull_by(&test, &op), STATUS_INVALID);
    cr_expect_str_eq(classic_pull(&test, TOPIC, 1), "bcd");
    classic_fail_over(&test);
    cr_expect_str_eq(classic_pull(&test, TOPIC, 3), "d");
    classic_end(&test);
}

Test(core_use, a_delivery_ends_a_pending_reset_and_an_older_format_has_none)
{
    for (uint32_t format = FORMAT_CLASSIC - 1; format <= FORMAT_CLASSIC; format++) {
        struct classic test;

        (void)classic_begin(&test);
        test.format = format;
        classic_fill(&test, "ab");
        reset_to_earliest(&test);
        if (format == FORMAT_CLASSIC)
            cr_expect_str_eq(classic_receive(&test), "ab");
        test.format = FORMAT_CLASSIC;
        classic_fail_over(&test);
        cr_expect(classic_commit(&test, TOPIC, 1));
        classic_end(&test);
    }
}

/* ---- parked pulls ---------------------------------------------------------------------------- */

static uint64_t position_after_a_wake_up(const char *bug)
{
    struct classic test;
    struct shard_core *core = classic_begin(&test);
    struct shard_pull op = classic_pull_op(TOPIC, 2);
    struct pull_work parked;

    core->bug = bug;
    classic_fill(&test, "ab");
    op.has_commit = true;
    op.commit_offset = 1;
    core_read_pull_init(&parked, &op, &test.harness.mem);
    cr_assert_eq(core_read_pull(core, &parked), STATUS_NOT_FOUND);
    cr_expect_eq(classic_position(&test, TOPIC), 1);
    core_read_pull_park(core, &parked, true);
    cr_expect(classic_commit(&test, TOPIC, 2));
    (void)harness_send(&test.harness, TOPIC.value, 1, "x", NULL);
    cr_expect_null(core->due_pulls, "a message of another queue woke it");
    classic_wait(&test, 3 * CORE_USE_MS);
    cr_expect_not_null(core_use_find(core, GROUP, TOPIC, 0));
    classic_fill(&test, "c");
    uint64_t block = shard_core_position(core);
    cr_assert_eq(core->due_pulls, &parked);
    core_read_pull_park(core, &parked, false);
    cr_expect_eq(core_read_pull(core, &parked), STATUS_OK);
    cr_expect_eq(op.head.wait.position, block);
    core_read_pull_deinit(&parked);
    uint64_t position = classic_position(&test, TOPIC);
    classic_end(&test);
    return position;
}

Test(core_use, a_parked_pull_commits_only_once)
{
    cr_expect_eq(position_after_a_wake_up(NULL), 2);
    if (BUG_COMPILED)
        cr_expect_eq(position_after_a_wake_up("pull_commits_again"), 1);
}

/* ---- receives -------------------------------------------------------------------------------- */

static size_t received_during_a_use(const char *bug)
{
    struct classic test;
    struct shard_core *core = classic_begin(&test);

    core->bug = bug;
    classic_fill(&test, "abc");
    cr_expect(classic_commit(&test, TOPIC, 1));
    size_t count = strlen(classic_receive(&test));
    classic_end(&test);
    return count;
}

Test(core_use, receives_pass_over_a_queue_in_use)
{
    cr_expect_eq(received_during_a_use(NULL), 0);
    if (BUG_COMPILED)
        cr_expect_eq(received_during_a_use("receive_ignores_classic_use"), 2);
}

Test(core_use, a_parked_poll_wakes_when_the_use_ends)
{
    struct classic test;
    struct shard_core *core = classic_begin(&test);
    struct shard_interest poll;

    classic_fill(&test, "a");
    cr_expect_str_eq(classic_pull(&test, TOPIC, 0), "a");
    (void)harness_send(&test.harness, TOPIC.value, 1, "x", NULL);
    cr_expect_str_eq(classic_receive(&test), "x");
    cr_expect_eq(classic_position(&test, TOPIC), UINT64_MAX, "the receive chose a start");
    classic_park(&test, &poll);
    classic_fill(&test, "b");
    cr_expect_eq(core_dispatch_wake_at_ms(core), test.harness.now_ms + CORE_USE_MS);
    classic_wait(&test, CORE_USE_MS - 1);
    cr_expect_null(core_interest_take(core));
    classic_wait(&test, 1);
    cr_expect_eq(core_interest_take(core), &poll);
    cr_expect_str_eq(classic_receive(&test), "ab");
    classic_end(&test);
}

Test(core_use, a_new_owner_knows_the_uses_that_have_not_ended)
{
    struct classic test;

    (void)classic_begin(&test);
    classic_fill(&test, "ab");
    cr_expect(classic_commit(&test, TOPIC, 1));
    classic_wait(&test, CORE_USE_MS - 1);
    classic_fail_over(&test);
    classic_wait(&test, CORE_USE_MS - 1);
    cr_expect_str_eq(classic_receive(&test), "");
    classic_wait(&test, 1);
    classic_fail_over(&test);
    cr_expect_str_eq(classic_receive(&test), "b");
    classic_end(&test);
}

Test(core_use, a_lock_keeps_receives_away)
{
    struct classic test;
    struct shard_core *core = classic_begin(&test);
    struct record lock = { .type = RECORD_LOCK,
        .claim = { .group = GROUP, .topic = TOPIC, .client = bytes_from_text("client") } };
    struct record release = { .type = RECORD_LOCK, .claim = { .group = GROUP, .topic = TOPIC } };
    struct shard_interest poll;

    classic_fill(&test, "a");
    (void)shard_core_write(core, &lock);
    cr_expect_str_eq(classic_receive(&test), "");
    classic_park(&test, &poll);
    classic_wait(&test, CORE_USE_MS);
    cr_expect_null(core_interest_take(core));
    (void)shard_core_write(core, &release);
    classic_wait(&test, CORE_USE_MS);
    cr_expect_eq(core_interest_take(core), &poll);
    cr_expect_str_eq(classic_receive(&test), "a");
    classic_end(&test);
}
