/* Goal: the bytes of a deleted topic or group are known, fall with trims, and are the same for a
 * later owner; data from before format 13 is estimated. Method: a shard core with its log in
 * memory, and the table by itself. */
#include "compute/shard/core/core_dispatch.h"
#include "compute/shard/core/retention/hold.h"
#include "compute/shard/core/state/usage/footprint.h"

#include <criterion/criterion.h>

#include "compute/shard/core/state/usage/footprint_fold.h"
#include "compute/shard/core/tests/shard_harness.h"

#define JUNK       7u
#define KEPT       8u
#define JUNK_BYTES 4000u

static struct harness h;
static uint32_t format = FORMAT_MESSAGING;

static void begin(void)
{
    harness_init(&h, &(struct shard_limits){ 0 });
    h.core.format = &format;
}

static void end(void)
{
    harness_deinit(&h);
}

TestSuite(footprint, .init = begin, .fini = end);

static void send_blocks(uint64_t topic, uint32_t count, uint32_t size_bytes)
{
    static char body[JUNK_BYTES + 1];

    memset(body, 'x', size_bytes);
    body[size_bytes] = 0;
    for (uint32_t i = 0; i < count; i++) {
        (void)harness_send(&h, topic, 0, body, NULL);
        harness_flush(&h);
    }
}

static void checkpoint(void)
{
    while (!core_dispatch_checkpoint_step(&h.core))
        continue;
    h.checkpoint = 1 + h.core.checkpoint_begin;
    harness_flush(&h);
}

static void take_over(void)
{
    harness_flush(&h);
    harness_take_over(&h);
    h.core.format = &format;
}

static void forget(uint64_t topic, uint64_t group)
{
    shard_core_forget(&h.core, (struct topic_id){ topic }, (struct group_id){ group });
}

static uint64_t deleted_bytes(void)
{
    return footprint_deleted(&h.core.state.footprints).bytes;
}

static void expect_about(uint64_t size_bytes, uint64_t due_bytes)
{
    cr_expect(size_bytes >= due_bytes * 9 / 10 && size_bytes <= due_bytes * 11 / 10, "%lu, not %lu",
        size_bytes, due_bytes);
}

Test(footprint, a_deleted_topic_is_known_to_later_owners_and_goes_with_trims)
{
    for (uint32_t i = 0; i < 100; i++) {
        send_blocks(JUNK, 4, JUNK_BYTES);
        send_blocks(KEPT, 1, 1000);
    }
    checkpoint();
    take_over();
    cr_assert_eq(deleted_bytes(), 0);
    forget(JUNK, 0);
    uint64_t size_bytes = deleted_bytes();
    expect_about(size_bytes, 400 * JUNK_BYTES);
    expect_about(footprint_live_bytes(&h.core.state.footprints), 100 * 1000);
    take_over();
    cr_expect_eq(deleted_bytes(), size_bytes, "from the FORGET record");
    checkpoint();
    take_over();
    cr_expect_eq(deleted_bytes(), size_bytes, "from the checkpoint");
    cr_expect_eq(hold_needed(&h.core.state), 4);
    shard_core_trim(&h.core, 375);
    expect_about(deleted_bytes(), 100 * JUNK_BYTES);
    shard_core_trim(&h.core, 500);
    cr_expect_eq(deleted_bytes() + footprint_live_bytes(&h.core.state.footprints), 0);
}

Test(footprint, a_burst_is_not_spread_over_the_quiet_time_behind_it)
{
    send_blocks(JUNK, 100, JUNK_BYTES);
    for (uint32_t i = 0; i < 100; i++) {
        send_blocks(KEPT, 20, 10);
        send_blocks(JUNK, 1, 10);
    }
    shard_core_trim(&h.core, 400);
    forget(JUNK, 0);
    cr_expect_lt(deleted_bytes(), 3 * JUNK_BYTES, "%lu", deleted_bytes());
}

Test(footprint, a_checkpoint_of_an_earlier_format_is_estimated)
{
    format = FORMAT_MESSAGING - 1;
    send_blocks(JUNK, 100, JUNK_BYTES);
    send_blocks(KEPT, 500, 100);
    checkpoint();
    send_blocks(KEPT, 3, 100); /* they tell this topic's mean size */
    format = FORMAT_MESSAGING;
    take_over();
    forget(JUNK, 0);
    uint64_t size_bytes = deleted_bytes();
    expect_about(size_bytes, 100 * JUNK_BYTES);
    take_over();
    cr_expect_eq(deleted_bytes(), size_bytes);
}

static void count(enum record_type type, struct topic_id topic, uint64_t group, size_t size_bytes)
{
    const struct record record = { .type = type,
        .message.topic = type == RECORD_MOVE ? topic_dead((struct group_id){ group }) : topic,
        .move = { .group = { group }, .topic = topic } };

    footprint_fold_count(&h.core.state, &record, size_bytes, 0);
}

Test(footprint, waiting_messages_and_dead_letters_go_with_their_topic_or_group)
{
    const struct topic_id junk = { JUNK }, kept = { KEPT };

    count(RECORD_TIMER, topic_timers(junk), 0, 1);
    count(RECORD_HALF, topic_half(junk), 0, 10);
    count(RECORD_MOVE, junk, 5, 100);
    count(RECORD_MOVE, kept, 5, 1000);
    count(RECORD_RESEND, kept, 5, 10000);
    count(RECORD_MOVE, kept, 6, 100000);
    forget(JUNK, 0); /* it has no queue here, and is forgotten all the same */
    cr_expect_eq(deleted_bytes(), 111);
    forget(0, 5);
    cr_expect_eq(deleted_bytes(), 11111);
    cr_expect_eq(footprint_live_bytes(&h.core.state.footprints), 100000);
}

Test(footprint, many_topics_take_several_records)
{
    for (uint64_t topic = 1; topic <= 16384; topic++)
        count(RECORD_MESSAGE, (struct topic_id){ topic }, 0, 1000);
    checkpoint();
    take_over();
    cr_expect_eq(footprint_live_bytes(&h.core.state.footprints), 16384 * 1000);
}

Test(footprint, malformed_records_are_refused)
{
    const struct bytes wrong[] = {
        BYTES_LITERAL("\x07\x00\x00"),                         /* no run */
        BYTES_LITERAL("\x07\x00\x0d"),                         /* too many */
        BYTES_LITERAL("\x00\x05\x01\x01\x01\x01"),             /* a group without a topic */
        BYTES_LITERAL("\x07\x00\x02\x05\x01\x01\x04\x01\x01"), /* not sorted */
        BYTES_LITERAL("\x07\x00\x01\x01\x01"),                 /* cut short */
        BYTES_LITERAL(
            "\x07\x00\x01\x01\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01\x01"), /* too long */
    };

    for (size_t i = 0; i < ARRAY_COUNT(wrong); i++)
        cr_expect_neq(
            footprint_fold(&h.core.state.footprints, &h.mem, wrong[i]), STATUS_OK, "%zu", i);
    cr_expect_eq(footprint_live_bytes(&h.core.state.footprints), 0);
}
