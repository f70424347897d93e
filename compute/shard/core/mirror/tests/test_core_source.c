/* Goal: a source shard gives a mirror its stored messages, bounds and positions, and changes
 * nothing. Method: questions to a shard core whose cache keeps no block. */
#include "compute/shard/core/mirror/tests/standby_harness.h"

TestSuite(core_source, .init = begin, .fini = end);

static void fill(uint32_t queue, uint32_t count, uint32_t block_count)
{
    for (uint32_t i = 0; i < count; i++) {
        (void)harness_send(&source, TOPIC.value, queue, "a body", NULL);
        if ((i + 1) % block_count == 0)
            harness_flush(&source);
    }
}

Test(core_source, a_read_has_consecutive_messages_within_its_limits)
{
    struct reader in;

    fill(QUEUE, 1000, 100);
    const struct shard_state before = source.core.state;
    struct mirror_slice slice =
        read_one(&source, (struct mirror_wish){ TOPIC, 10, QUEUE, 900, 1u << 20, 1 }, &in);
    cr_assert(slice.status == STATUS_OK && slice.message_count == 900 && slice.max_offset == 1000);
    for (uint64_t i = 0; i < 900; i++)
        cr_assert_eq(message_next(&in).offset, 10 + i);
    cr_assert_eq(reader_left(&in), 0);
    slice = read_one(&source, (struct mirror_wish){ TOPIC, 10, QUEUE, 900, 1, 0 }, &in);
    cr_assert_eq(slice.message_count, 1);
    cr_assert_eq(source.core.state.delivery_count, before.delivery_count);
    cr_assert_eq(source.core.state.meter.delivered, before.meter.delivered);
}

Test(core_source, an_idle_read_writes_nothing)
{
    const struct mirror_wish wishes[] = { { TOPIC, 5, QUEUE, 9, 999, 1 },
        { TOPIC, 0, 0, 9, 999, 1 } };
    struct mirror_slice slice;
    struct reader in;

    fill(QUEUE, 5, 5);
    uint64_t raw_bytes = source.core.state.raw_bytes;
    cr_assert_eq(
        harness_ask(&source, ASK_MIRROR_READ, bytes_make(wishes, sizeof(wishes)), &in.rest),
        STATUS_NOT_FOUND);
    cr_assert_eq(source.core.state.raw_bytes, raw_bytes);
    fill(0, 1, 1);
    cr_assert_eq(
        harness_ask(&source, ASK_MIRROR_READ, bytes_make(wishes, sizeof(wishes)), &in.rest),
        STATUS_OK);
    cr_assert_eq(reader_copy(&in, &slice, sizeof(slice)), STATUS_OK);
    cr_assert(slice.wish == 1 && slice.message_count == 1);
}

Test(core_source, a_full_answer_leaves_the_later_wishes_out)
{
    static char body[3u << 20];
    const struct mirror_wish wishes[] = { { TOPIC, 0, 0, 9, 1, 0 }, { TOPIC, 0, 1, 9, 1, 0 } };
    struct mirror_slice slice;
    struct reader in;

    memset(body, 'x', sizeof(body) - 1);
    (void)harness_send(&source, TOPIC.value, 0, body, NULL);
    (void)harness_send(&source, TOPIC.value, 1, body, NULL);
    harness_flush(&source);
    cr_assert_eq(
        harness_ask(&source, ASK_MIRROR_READ, bytes_make(wishes, sizeof(wishes)), &in.rest),
        STATUS_OK);
    cr_assert_eq(reader_copy(&in, &slice, sizeof(slice)), STATUS_OK);
    cr_assert_eq(message_next(&in).body.size_bytes, sizeof(body) - 1);
    cr_assert_eq(reader_left(&in), 0);
}

static struct mirror_fact fact_next(struct reader *in)
{
    struct mirror_fact fact;

    cr_assert_eq(reader_copy(in, &fact, sizeof(fact)), STATUS_OK);
    return fact;
}

/* The index has an entry only for every 16th message, so the trim ends between two entries. */
Test(core_source, a_read_finds_where_a_trimmed_queue_begins)
{
    const struct mirror_look look = { 0 };
    struct reader in;

    fill(QUEUE, 40, 1);
    shard_core_trim(&source.core, 20);
    cr_assert_eq(harness_ask(&source, ASK_MIRROR_LOOK, bytes_make(&look, sizeof(look)), &in.rest),
        STATUS_OK);
    const struct mirror_fact fact = fact_next(&in);
    cr_assert(fact.kind == MIRROR_FACT_CUT_QUEUE && fact.offset < 20);
    struct mirror_slice slice =
        read_one(&source, (struct mirror_wish){ TOPIC, fact.offset, QUEUE, 0, 0, 0 }, &in);
    cr_assert(slice.status == STATUS_NOT_FOUND && slice.min_offset == 20);
    slice = read_one(&source, (struct mirror_wish){ TOPIC, 20, QUEUE, 99, 9999, 0 }, &in);
    cr_assert(slice.status == STATUS_OK && slice.message_count == 20);
    slice = read_one(&source, (struct mirror_wish){ TOPIC, 41, QUEUE, 99, 9999, 1 }, &in);
    cr_assert(slice.status == STATUS_NOT_FOUND && slice.max_offset == 40);
}

Test(core_source, a_look_has_bounds_positions_and_timers)
{
    const struct mirror_look look = { .with_groups = 1 };
    struct reader in;

    fill(QUEUE, 9, 9);
    (void)shard_core_write(&source.core,
        &(struct record){ .type = RECORD_OFFSET, .offset = { { 5 }, TOPIC, QUEUE, 4, false } });
    (void)send_at(&source, 1, START_MS + DAY_MS);
    cr_assert_eq(harness_ask(&source, ASK_MIRROR_LOOK, bytes_make(&look, sizeof(look)), &in.rest),
        STATUS_OK);
    struct mirror_fact fact = fact_next(&in);
    cr_assert(fact.kind == MIRROR_FACT_QUEUE && fact.queue == QUEUE && fact.count == 9);
    fact = fact_next(&in);
    cr_assert(fact.kind == MIRROR_FACT_POSITION && fact.group.value == 5 && fact.offset == 4);
    fact = fact_next(&in);
    cr_assert(
        fact.kind == MIRROR_FACT_TIMERS && fact.topic.value == TOPIC.value && fact.count == 1);
    cr_assert_eq(reader_left(&in), 0);
}

Test(core_source, bad_questions_are_refused)
{
    static const uint32_t earlier = FORMAT_CLASSIC;
    const struct mirror_wish half = { topic_half(TOPIC), 0, 0, 1, 1, 0 };
    struct bytes answer;

    cr_assert_eq(harness_ask(&source, ASK_MIRROR_READ, bytes_make(&half, sizeof(half)), &answer),
        STATUS_INVALID);
    for (unsigned verb = ASK_MIRROR_READ; verb <= ASK_MIRROR_TIMERS; verb++)
        cr_assert_eq(
            harness_ask(&source, (uint16_t)verb, BYTES_LITERAL("short"), &answer), STATUS_INVALID);
    source.core.format = &earlier;
    for (unsigned verb = ASK_MIRROR_READ; verb <= ASK_MIRROR_TIMERS_COPY; verb++)
        cr_assert_eq(harness_ask(&source, (uint16_t)verb, BYTES_NONE, &answer), STATUS_VERSION);
}
