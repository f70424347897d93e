/* Goal: an append stores each message once, at the source's offset and in one block with its
 * cursor, or changes nothing. Method: a core with its log in memory. */
#include "compute/shard/core/admin/core_purge.h"
#include "compute/shard/core/mirror/tests/mirror_harness.h"
#include "net/proto/search.h"

#define FAR (UINT64_C(1) << 40)

TestSuite(core_mirror_append, .init = mirror_begin, .fini = mirror_end);

static enum status cursors(void)
{
    return mirror_ask(ASK_MIRROR_CURSORS, bytes_make(&head.lane.topic, sizeof(head.lane.topic)));
}

Test(core_mirror_append, offsets_are_the_sources_and_a_repeat_stores_nothing)
{
    cr_expect_eq(append(FAR, FAR, "a"), STATUS_CONFLICT);
    cr_expect_eq(cursor.next, MIRROR_NO_OFFSET);
    cr_assert_eq(append(NEW, FAR, "aab"), STATUS_OK);
    cr_expect(cursor.min_offset == FAR && cursor.max_offset == FAR + 3);
    cr_expect_eq(append(NEW, FAR, "aab"), STATUS_CONFLICT);
    cr_expect_eq(cursor.next, FAR + 3);
    classic_fail_over(&test);
    cr_expect_eq(append(FAR + 2, FAR + 2, "bc"), STATUS_CONFLICT);
    cr_assert_eq(append(FAR + 3, FAR + 3, "c"), STATUS_OK);
    cr_expect(cursor.run_first == FAR && cursor.run_end == FAR + 4 && cursor.run_target == FAR);
    cr_expect(cursor.copied_count == 4 && cursor.last_time_ms == 5 && cursor.last_digest == 6);
    cr_expect_str_eq(classic_pull(&test, TOPIC, FAR + 1), "ab");
    cr_expect_str_eq(classic_pull(&test, TOPIC, FAR + 3), "c");
    struct shard_pull below = classic_pull_op(TOPIC, 0);
    cr_expect_eq(classic_pull_by(&test, &below), STATUS_INVALID);
    cr_expect_eq(below.next_offset, FAR);
}

Test(core_mirror_append, a_message_is_stored_as_it_came_and_wakes_a_poll)
{
    static const struct record_property property = { BYTES_LITERAL("k"), BYTES_LITERAL("v") };
    struct shard_receive op = {
        .group = GROUP, .topic = TOPIC, .message_max = 2, .invisible_ms = 1000
    };
    struct shard_interest poll;
    struct receive_work work;

    model.message_type = META_TOPIC_DELAY;
    model.delivery_time_ms = test.harness.now_ms + 3600000;
    model.born_time_ms = 77;
    model.properties = &property;
    model.property_count = 1;
    classic_park(&test, &poll);
    cr_assert_eq(append(NEW, 100, "d"), STATUS_OK);
    cr_expect_eq(core_interest_take(core), &poll);
    model.message_type = META_TOPIC_TRANSACTION;
    cr_assert_eq(append(101, 101, "t"), STATUS_OK);
    cr_assert_eq(harness_receive(&test.harness, &work, &op), STATUS_OK);
    cr_assert_eq(op.message_count, 2);
    cr_expect(op.messages[0].offset == 100 && op.messages[0].born_time_ms == 77);
    cr_expect_eq(op.messages[0].store_time_ms, test.harness.now_ms);
    cr_expect(bytes_equal_text(op.messages[1].properties[0].value, "v"));
    core_receive_deinit(&work);
    cr_expect_eq(core->state.queue_count, 1, "there is no timer and no half message");
}

Test(core_mirror_append, a_topic_with_messages_or_another_lane_takes_no_lane)
{
    classic_fill(&test, "x");
    cr_expect_eq(append(NEW, 0, "a"), STATUS_CONFLICT);
    cr_expect(cursor.next == MIRROR_NO_OFFSET && cursor.max_offset == 1);
    head.lane.queue = 1;
    cr_assert_eq(append(NEW, 0, ""), STATUS_OK);
    head.lane.key++;
    cr_expect_eq(append(NEW, 0, "a"), STATUS_CONFLICT);
}

Test(core_mirror_append, a_lane_joins_a_used_queue_once_and_its_position_skips_nothing)
{
    classic_fill(&test, "x");
    cr_expect_eq(append(MIRROR_JOINS, 0, "ab"), STATUS_VERSION);
    test.format = FORMAT_GROWTH;
    cr_expect_eq(append(NEW, 0, "ab"), STATUS_CONFLICT);
    cr_assert_eq(append(MIRROR_JOINS, 0, "ab"), STATUS_OK);
    classic_fail_over(&test);
    cr_expect_eq(append(MIRROR_JOINS, 0, "ab"), STATUS_CONFLICT);
    cr_expect_eq(cursor.next, 2);
    EXPECT_POSITION(2, BEHIND, 0);
    cr_expect_str_eq(classic_pull(&test, TOPIC, 0), "x"); /* a pull loads one block */
    cr_expect_str_eq(classic_pull(&test, TOPIC, 1), "ab");
    head.lane.key++;
    cr_expect_eq(append(MIRROR_JOINS, 0, "c"), STATUS_CONFLICT);
}

Test(core_mirror_append, a_loss_begins_a_run_unless_another_writer_has_ended_it)
{
    cr_assert_eq(append(NEW, 10, "ab"), STATUS_OK);
    cr_assert_eq(append(12, 20, "c"), STATUS_OK);
    cr_expect(cursor.run_first == 20 && cursor.run_end == 21 && cursor.run_target == 12);
    cr_expect_eq(cursor.skipped_count, 8);
    classic_fill(&test, "x");
    cr_assert_eq(append(21, 21, "d"), STATUS_OK);
    cr_assert_eq(append(22, 30, "e"), STATUS_OK);
    cr_expect(cursor.run_first == 20 && cursor.run_end == 21 && cursor.next == 31);
    cr_expect(cursor.skipped_count == 16 && cursor.copied_count == 5);
    cr_expect_str_eq(classic_pull(&test, TOPIC, 10), "abcxde");
}

Test(core_mirror_append, a_cursor_outlives_its_messages_but_not_its_topic)
{
    cr_assert_eq(append(NEW, 10, "ab"), STATUS_OK);
    shard_core_trim(core, core->next_position);
    classic_fail_over(&test);
    cr_assert_eq(cursors(), STATUS_OK);
    cr_expect(cursor.next == 12 && cursor.min_offset == 12 && cursor.lane.key == 11);
    cr_assert_eq(append(12, 12, "c"), STATUS_OK);
    cr_expect_eq(cursor.run_end, 13);
    shard_core_forget(core, TOPIC, (struct group_id){ 0 });
    cr_assert_eq(mirror_ask(ASK_MIRROR_CURSORS, BYTES_NONE), STATUS_OK);
    cr_expect_eq(cursor.lane.topic.value, 0);
}

/* The parts of a checkpoint lie between other records, which a next owner folds or skips. */
Test(core_mirror_append, lanes_begin_and_advance_while_a_checkpoint_is_written)
{
    core->limits.checkpoint_part_bytes = 1;
    for (head.lane.queue = 0; head.lane.queue < 8; head.lane.queue += 2)
        cr_assert_eq(append(NEW, 10, ""), STATUS_OK);
    for (uint64_t step = 0; !core_dispatch_checkpoint_step(core); step++) {
        for (head.lane.queue = 0; head.lane.queue < 8 && step < 3; head.lane.queue++) {
            bool is_new = head.lane.queue % 2 == 1 && step == 0;

            cr_assert_eq(append(is_new ? NEW : 10 + step, 10 + step, "a"), STATUS_OK);
            EXPECT_POSITION(10 + step, COPIED, 10 + step);
        }
    }
    harness_flush(&test.harness);
    cr_expect_eq(harness_replay(&test.harness, core->checkpoint_begin, true),
        shard_state_hash(&core->state));
}

/* Appends messages with bodies of that size until they have `all_bytes`. */
static void expect_one_block(size_t body_bytes, size_t all_bytes)
{
    static uint8_t body[BODY_BYTES_MAX];
    struct writer out = append_begin(NEW, FAR);
    uint32_t count = 0;

    model.body = bytes_make(body, body_bytes);
    for (; out.used_bytes < all_bytes; count++)
        record_message_encode(&out, &model);
    (void)harness_send(&test.harness, 99, 0, "in the open block", NULL);
    cr_assert_eq(mirror_ask(ASK_MIRROR_APPEND, writer_slice(&out)), STATUS_OK);
    cr_expect_eq(cursor.next, FAR + count);
    const struct harness_block *last = &test.harness.blocks[test.harness.block_count - 1];
    if (last->record_count == 1) /* the barrier */
        last--;
    cr_expect_geq(last->record_count, count + 2, "START, the messages and CURSOR");
}

Test(core_mirror_append, the_largest_requests_are_one_block)
{
    shard_core_rules(core, (struct record_rules){ 4096, 5 });
    expect_one_block(BODY_BYTES_MAX, 1000);
    cr_expect_eq(
        core->state.meter.sent, 1 + BODY_BYTES_MAX / 4096, "a copy is metered like a send");
    head.lane.queue = 1;
    expect_one_block(0, MIRROR_BATCH_BYTES);
    head.lane = (struct mirror_lane){ topic_dead(GROUP), 1, 0, 0 };
    expect_one_block(0, MIRROR_BATCH_BYTES);
    head.lane.topic = topic_retry(GROUP);
    expect_one_block(3000, MIRROR_BATCH_BYTES);
}

Test(core_mirror_append, a_wrong_request_changes_nothing)
{
    static uint8_t body[BODY_BYTES_MAX + 1];
    struct writer out = append_begin(NEW, 5);

    record_message_encode(&out, &model);
    for (size_t size_bytes = 0; size_bytes < out.used_bytes; size_bytes++) {
        if (size_bytes != sizeof(head))
            cr_expect_eq(
                mirror_ask(ASK_MIRROR_APPEND, bytes_make(request, size_bytes)), STATUS_INVALID);
    }
    record_encode(&out, &(struct record){ .type = RECORD_TRIM });
    cr_expect_eq(mirror_ask(ASK_MIRROR_APPEND, writer_slice(&out)), STATUS_INVALID);
    out = append_begin(NEW, 5);
    model.body = bytes_make(body, sizeof(body));
    record_message_encode(&out, &model);
    cr_expect_eq(mirror_ask(ASK_MIRROR_APPEND, writer_slice(&out)), STATUS_TOO_LARGE);
    cr_expect_eq(append(6, 5, "a"), STATUS_INVALID);
    cr_expect_eq(append(NEW, RECORD_START_OFFSET_MAX, "a"), STATUS_INVALID);
    const struct mirror_lane wrong[] = { { { 0 }, 1, 0, 0 }, { TOPIC, 1, QUEUES_MAX, 0 },
        { TOPIC, 1, 0, 1 }, { topic_half(TOPIC), 1, 0, 0 }, { topic_timers(TOPIC), 1, 0, 0 },
        { topic_timers(topic_retry(GROUP)), 1, 0, 0 }, { topic_dead(GROUP), 1, 1, 0 } };
    for (size_t i = 0; i < ARRAY_COUNT(wrong); i++) {
        head.lane = wrong[i];
        cr_expect_eq(append(NEW, 5, "a"), STATUS_INVALID, "lane %zu", i);
    }
    head.lane = (struct mirror_lane){ TOPIC, 1, 0, 0 };
    core->is_full = true;
    cr_expect_eq(append(NEW, 5, "a"), STATUS_FULL);
    core->is_full = false;
    test.format = FORMAT_CLASSIC;
    cr_expect_eq(append(NEW, 5, "a"), STATUS_VERSION);
    cr_expect_eq(core->state.queue_count, 0);
}

static enum search_resent resend(uint64_t offset)
{
    const struct search_resend order = { .group = GROUP, .count = 1, .offsets = { offset } };
    struct writer out = writer_make(request, sizeof(request));
    struct bytes answer;

    search_resend_encode(&out, &order);
    cr_assert_eq(harness_ask(&test.harness, ASK_RESEND, writer_slice(&out), &answer), STATUS_OK);
    return (enum search_resent)answer.base[0];
}

Test(core_mirror_append, dead_letters_of_several_lanes_are_resent_to_their_topic)
{
    const struct mirror_lane of_topic = head.lane;

    cr_assert_eq(append(NEW, 10, "x"), STATUS_OK);
    EXPECT_POSITION(11, COPIED, 11);
    model.topic = TOPIC;
    head.lane = (struct mirror_lane){ topic_dead(GROUP), 1, 0, 0 };
    cr_assert_eq(append(NEW, 5, "a"), STATUS_OK);
    head.lane.key = 2;
    model.classic.serial = 1;
    cr_assert_eq(append(NEW, 0, "b"), STATUS_OK);
    cr_expect(cursor.run_first == 0 && cursor.run_target == 6);
    classic_fail_over(&test);
    head.lane = of_topic;
    EXPECT_POSITION(11, COPIED, 11); /* a copied dead letter is no consumption */
    cr_expect(resend(6) == SEARCH_RESENT && resend(5) == SEARCH_RESENT);
    cr_expect_str_eq(classic_receive(&test), "ba");
}

Test(core_mirror_append, a_dead_letter_is_resent_as_a_retry_if_its_topic_is_not_here)
{
    model.topic = TOPIC;
    head.lane.topic = topic_dead(GROUP);
    cr_assert_eq(append(NEW, 0, "a"), STATUS_OK);
    cr_expect_eq(resend(0), SEARCH_RESENT);
    cr_expect_str_eq(classic_pull(&test, topic_retry(GROUP), 0), "a");
    cr_expect_eq(test.first_classic.origin.value, TOPIC.value);
}

Test(core_mirror_append, retries_reach_consumers_of_both_protocols)
{
    model.topic = TOPIC;
    model.classic = (struct record_classic){ .serial = 1, .reconsume_count = 3, .origin = { 999 } };
    head.lane.topic = topic_retry(GROUP);
    cr_assert_eq(append(NEW, 40, "abc"), STATUS_OK);
    EXPECT_POSITION(41, COPIED, 41);
    classic_fail_over(&test);
    cr_expect_str_eq(classic_receive(&test), "bc");
    EXPECT_POSITION(41, MOVED, 43);
    cr_assert_eq(append(43, 43, "d"), STATUS_OK);
    cr_expect_str_eq(classic_pull(&test, topic_retry(GROUP), 43), "d");
    cr_expect(test.first_classic.origin.value == 7 && test.first_classic.reconsume_count == 3);
}

/* Runs one pass of a topic's own retention, for which every message is old. */
static const struct shard_queue *expire_all(void)
{
    struct shard_waiter wait = { .load_position = SHARD_NO_POSITION };

    classic_wait(&test, 1000);
    struct purge_pass pass = core_purge_begin(core, PURGE_EXPIRY,
        (struct purge_request){
            .topic = TOPIC, .before_ms = test.harness.now_ms, .spares_copies = 1 });
    cr_assert_eq(core_purge_step(core, &pass, &wait), STATUS_OK);
    return shard_state_queue(&core->state, TOPIC, 0);
}

/* The source may hold the message at a group's position as an unacknowledged delivery. */
Test(core_mirror_append, a_copy_expires_only_when_every_group_has_passed_it)
{
    cr_assert_eq(append(NEW, 100, "abc"), STATUS_OK);
    cr_assert_eq(position_ask(101, false).offset, 101);
    cr_expect_eq(expire_all()->min_offset, 101);
    classic_fail_over(&test);
    const struct shard_queue *queue = expire_all();
    cr_expect_eq(queue->min_offset, 101);
    cr_expect_eq(core_purge_oldest_ms(queue), UINT64_MAX, "the shard would never sleep");
    cr_assert_eq(position_ask(103, false).offset, 103);
    cr_expect_eq(expire_all()->min_offset, 103);
}
