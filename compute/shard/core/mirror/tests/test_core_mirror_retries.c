/* Retries and resent dead letters at a standby (net/proto/mirror_retries.h). Each test copies some
 * into one shard, and then consumes as a group does after a failover. */
#include "compute/shard/core/mirror/tests/mirror_harness.h"
#include "net/proto/mirror_read.h"
#include "net/proto/mirror_retries.h"
#include "net/proto/mirror_timers.h"

#define SOURCE_GROUP 40u

static void begin(uint32_t queue)
{
    mirror_begin();
    test.format = FORMAT_SETTINGS;
    head.lane = (struct mirror_lane){ topic_retry(GROUP), 9, queue, 0 };
    model.topic = TOPIC;
}

/* Copies the resend of a dead letter of source shard 0. */
static enum status resend_append(uint64_t expected, uint64_t first, uint64_t letter)
{
    struct writer out = append_begin(expected, first);
    struct record record = {
        .type = RECORD_RESEND, .message = model, .move = { { SOURCE_GROUP }, .offset = letter }
    };

    record.message.body = BYTES_LITERAL("r");
    record_encode(&out, &record);
    return mirror_ask(ASK_MIRROR_APPEND, writer_slice(&out));
}

/* Returns the offset by which the record of a message names its dead letter or its original. */
static uint64_t named_offset(struct topic_id topic, uint32_t number, uint64_t offset)
{
    const struct shard_queue *queue = shard_state_queue(&core->state, topic, number);
    struct message_cursor at = core_find_from(queue, offset);
    struct record_frame frame;
    struct record record;

    cr_assert_eq(core_find(core, queue, offset, &at), STATUS_OK);
    uint32_t begin_bytes = at.block->messages[at.message].at;
    struct reader in = { bytes_make(
        at.block->raw + begin_bytes, at.block->raw_bytes - begin_bytes) };
    cr_assert_eq(record_next(&in, &frame), STATUS_OK);
    cr_assert_eq(record_decode(&frame, &record), STATUS_OK);
    return record.move.offset;
}

static void timer_copy(uint32_t queue, uint64_t delay_ms)
{
    const struct mirror_timer_span span = { .begin = 1, .end = 2, .topic_count = 1 };
    const struct mirror_timer_wish wish = { .topic = topic_retry(GROUP) };
    const struct mirror_timer event = { wish.topic, 5, test.harness.now_ms + delay_ms, 0, queue,
        MIRROR_TIMER_WAITS };
    struct record_message message = classic_message(&test, "t");
    uint8_t body[256];
    struct writer record = writer_make(body, sizeof(body));
    struct writer out = writer_make(request, sizeof(request));

    message.delivery_time_ms = event.due_ms;
    message.classic.origin = TOPIC;
    record_message_encode(&record, &message);
    writer_copy(&out, &span, sizeof(span));
    writer_copy(&out, &wish, sizeof(wish));
    writer_copy(&out, &event, sizeof(event));
    writer_blob(&out, bytes_after(writer_slice(&record), RECORD_HEADER_BYTES));
    cr_assert_eq(mirror_ask(ASK_MIRROR_TIMERS_COPY, writer_slice(&out)), STATUS_OK);
}

Test(core_mirror_retries, a_receive_gets_what_a_holding_queue_has_behind_the_position)
{
    begin(MIRROR_SURPLUS_FIRST + 3);
    cr_assert_eq(append(NEW, 20, "abc"), STATUS_OK);
    EXPECT_POSITION(21, COPIED, 21);
    classic_fail_over(&test);
    cr_expect_str_eq(classic_receive(&test), "bc");
    cr_expect_str_eq(classic_receive(&test), "");
    EXPECT_POSITION(20, MOVED, 23);
    mirror_end();
}

Test(core_mirror_retries, a_classic_consumer_gets_it_in_a_shard_without_a_queue_of_the_topic)
{
    begin(MIRROR_COPIES_FIRST);
    cr_assert_eq(append(NEW, 0, "abc"), STATUS_OK);
    EXPECT_POSITION(1, COPIED, 1);
    cr_expect_str_eq(classic_pull(&test, topic_retry(GROUP), 0), "bc");
    cr_expect_eq(test.first_classic.origin.value, TOPIC.value);
    mirror_end();
}

Test(core_mirror_retries, a_classic_consumer_leaves_the_copies_of_a_topic_that_it_does_not_pull)
{
    begin(MIRROR_COPIES_FIRST);
    classic_fill(&test, "x");
    cr_assert_eq(append(NEW, 0, "a"), STATUS_OK);
    cr_expect_str_eq(classic_pull(&test, topic_retry(GROUP), 0), "");
    cr_expect_str_eq(classic_pull(&test, TOPIC, 0), "x");
    cr_expect_str_eq(classic_pull(&test, topic_retry(GROUP), 0), "a");
    mirror_end();
}

Test(core_mirror_retries, a_waiting_retry_reaches_a_group_that_now_receives)
{
    for (uint32_t queue = 0; queue <= MIRROR_SURPLUS_FIRST; queue += MIRROR_SURPLUS_FIRST) {
        begin(queue);
        classic_wait(&test, 2 * 3600000u);
        timer_copy(queue, 5000);
        classic_fail_over(&test);
        cr_expect_str_eq(classic_receive(&test), "");
        classic_wait(&test, 6000);
        cr_expect_str_eq(classic_receive(&test), "t");
        mirror_end();
    }
}

Test(core_mirror_retries, a_resend_names_its_letter_whichever_is_copied_first)
{
    const struct mirror_lane letters = { topic_dead(GROUP), 1, 0, 0 };

    begin(MIRROR_COPIES_FIRST);
    const struct mirror_lane copies = head.lane;
    cr_assert_eq(resend_append(NEW, 0, 8), STATUS_OK);
    head.lane = letters;
    model.queue = SOURCE_GROUP;
    cr_assert_eq(append(NEW, 7, "ab"), STATUS_OK);
    cr_expect_eq(resend_append(9, 9, 7), STATUS_INVALID, "only a hidden lane takes a resend");
    head.lane = copies;
    cr_assert_eq(resend_append(1, 1, 7), STATUS_OK);
    cr_expect_eq(named_offset(copies.topic, copies.queue, 0), named_offset(letters.topic, 0, 8));
    cr_expect_neq(named_offset(letters.topic, 0, 7), named_offset(letters.topic, 0, 8));
    cr_expect_eq(named_offset(copies.topic, copies.queue, 1), 7);
    cr_assert_eq(mirror_ask(ASK_MIRROR_CURSORS, BYTES_NONE), STATUS_OK);
    cr_expect_eq(cursor.lane.topic.value, letters.topic.value, "the other lane is hidden");
    mirror_end();
}

Test(core_mirror_retries, a_group_that_is_forgotten_keeps_only_its_dead_letters)
{
    const struct group_id group = GROUP;
    const struct bytes order = bytes_make(&group, sizeof(group));

    begin(MIRROR_COPIES_FIRST);
    cr_assert_eq(append(NEW, 0, "r"), STATUS_OK);
    head.lane = (struct mirror_lane){ TOPIC, 11, 0, 0 };
    cr_assert_eq(append(NEW, 0, "ab"), STATUS_OK);
    EXPECT_POSITION(2, COPIED, 2);
    head.lane = (struct mirror_lane){ topic_dead(GROUP), 1, 0, 0 };
    cr_assert_eq(append(NEW, 0, "dd"), STATUS_OK);
    cr_expect_eq(mirror_ask(ASK_MIRROR_FORGET, BYTES_LITERAL("short")), STATUS_INVALID);
    cr_assert_eq(mirror_ask(ASK_MIRROR_FORGET, order), STATUS_OK);
    cr_expect_eq(classic_position(&test, TOPIC), UINT64_MAX);
    cr_expect_null(shard_state_queue(&core->state, topic_retry(GROUP), MIRROR_COPIES_FIRST));
    cr_assert_eq(append(NEW, 0, "e"), STATUS_OK);
    cr_expect_eq(cursor.max_offset, 3);
    mirror_end();
}

Test(core_mirror_retries, an_earlier_format_has_none_of_this)
{
    const struct group_id group = GROUP;

    begin(MIRROR_SURPLUS_FIRST);
    test.format = FORMAT_CLIENTS;
    cr_expect_eq(append(NEW, 0, "a"), STATUS_VERSION);
    cr_expect_eq(mirror_ask(ASK_MIRROR_FORGET, bytes_make(&group, sizeof(group))), STATUS_VERSION);
    head.lane = (struct mirror_lane){ topic_dead(GROUP), 1, 0, 0 };
    cr_assert_eq(append(NEW, 0, "d"), STATUS_OK);
    cr_expect_eq(named_offset(head.lane.topic, 0, 0), RECORD_NO_OFFSET);
    mirror_end();
}

static uint64_t looked_overdue_ms(void)
{
    const struct mirror_look look = { 0 };
    struct mirror_fact fact;
    struct reader in;
    uint64_t overdue_ms = 0;

    cr_assert_eq(
        harness_ask(&test.harness, ASK_MIRROR_LOOK, bytes_make(&look, sizeof(look)), &in.rest),
        STATUS_OK);
    while (reader_copy(&in, &fact, sizeof(fact)) == STATUS_OK)
        overdue_ms += fact.kind == MIRROR_FACT_TIMERS ? fact.offset : 0;
    return overdue_ms;
}

Test(core_mirror_retries, a_look_tells_how_long_a_timer_has_been_due)
{
    begin(0);
    classic_wait(&test, 2 * 3600000u);
    timer_copy(0, 5000);
    cr_expect_str_eq(classic_receive(&test), ""); /* it wakes the timer */
    cr_expect_eq(looked_overdue_ms(), 0);
    test.harness.now_ms += 8000;
    shard_core_time(core, test.harness.now_ms);
    cr_expect_eq(looked_overdue_ms(), 3000);
    classic_wait(&test, 0);
    cr_expect_eq(looked_overdue_ms(), 0);
    mirror_end();
}
