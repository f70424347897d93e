/* Goal: a checkpoint is due by the log since the last one, over all owners and at four times its
 * size; time in the log never falls, whoever owns it; small records have space when sends have
 * none.  */
#include <criterion/criterion.h>

#include "compute/shard/core/core_dispatch.h"
#include "compute/shard/core/tests/shard_harness.h"

#define TOPIC      7
#define BODY_BYTES 100000u

static void send_large(struct harness *harness)
{
    static char body[BODY_BYTES + 1];

    memset(body, 'x', BODY_BYTES);
    (void)harness_send(harness, TOPIC, 0, body, NULL);
    harness_flush(harness);
}

/* Whole checkpoint; how many bytes its parts have. */
static uint64_t write_checkpoint(struct harness *harness)
{
    while (!core_dispatch_checkpoint_step(&harness->core))
        harness_flush(harness);
    harness_flush(harness);
    harness->checkpoint = 1 + harness->core.checkpoint_begin;
    return harness->core.state.checkpoint_bytes;
}

Test(shard_core, a_checkpoint_is_due_by_the_log_of_all_owners)
{
    struct shard_limits limits = { .checkpoint_bytes = 1000000 };
    struct harness harness;
    uint64_t written = 0;

    harness_init(&harness, &limits);
    while (!shard_core_wants_checkpoint(&harness.core)) {
        cr_assert_lt(written, 20);
        send_large(&harness);
        if (++written % 3 == 0)
            harness_take_over(&harness);
    }
    cr_expect_eq(written, 10);
    harness_take_over(&harness);
    cr_expect(shard_core_wants_checkpoint(&harness.core), "and the next owner writes it");
    cr_assert(!core_dispatch_checkpoint_step(&harness.core)); /* BEGIN, and this one is gone */
    harness_flush(&harness);
    harness_take_over(&harness);
    cr_expect(shard_core_wants_checkpoint(&harness.core), "what is not complete does not count");
    (void)write_checkpoint(&harness);
    cr_expect(!shard_core_wants_checkpoint(&harness.core));
    for (uint32_t i = 0; i < 9; i++)
        send_large(&harness);
    cr_expect(!shard_core_wants_checkpoint(&harness.core));
    harness_take_over(&harness); /* from the checkpoint */
    cr_expect(!shard_core_wants_checkpoint(&harness.core));
    send_large(&harness);
    cr_expect(shard_core_wants_checkpoint(&harness.core));
    harness_deinit(&harness);
}

Test(shard_core, a_checkpoint_is_due_by_its_size_and_that_may_shrink)
{
    struct shard_limits limits = { .checkpoint_bytes = 1000, .checkpoint_part_bytes = 1000 };
    struct harness harness;

    harness_init(&harness, &limits);
    for (uint32_t topic = 1; topic <= 400; topic++)
        (void)harness_send(&harness, topic, 0, "m", NULL);
    for (uint32_t i = 0; i < 2000; i++) {
        (void)harness_send(&harness, 1000, 0, "sixteen messages for each entry", NULL);
        if (i % 16 == 15)
            harness_flush(&harness);
    }
    harness.now_ms += SENT_IDS_MS; /* the ids of all these are forgotten */
    (void)harness_send(&harness, 1000, 0, "m", NULL);
    uint64_t large = write_checkpoint(&harness);
    cr_expect_gt(large, 4000);
    uint64_t from = harness.core.state.checkpoint_raw_bytes;
    while (!shard_core_wants_checkpoint(&harness.core)) {
        for (uint32_t i = 0; i < 128; i++) /* more than a page */
            (void)harness_send(&harness, 1000, 0, "m", NULL);
        harness_flush(&harness);
    }
    cr_expect_gt(harness.core.state.raw_bytes - from, 4 * large - 1000);
    uint64_t ids_bytes = harness.core.state.checkpoint_ids_bytes;
    cr_expect_lt(harness.core.state.raw_bytes - from,
        4 * large + SHARD_IDS_CHECKPOINT_SHARE * ids_bytes + 10000);
    shard_core_trim(&harness.core, harness.block_count - 1);
    harness_flush(&harness);
    cr_expect_lt(write_checkpoint(&harness), large, "entries of trimmed blocks are gone");
    uint64_t size = harness.core.state.checkpoint_bytes;
    harness_take_over(&harness);
    cr_expect_eq(harness.core.state.checkpoint_bytes, size);
    harness_deinit(&harness);
}

/* Goal: small blocks count as the pages that they are, since the checkpoint that is there. */
Test(shard_core, a_checkpoint_is_due_by_the_number_of_blocks)
{
    struct shard_limits limits = { .checkpoint_bytes = 100 * SHARD_BLOCK_LOG_BYTES };
    struct harness harness;

    harness_init(&harness, &limits);
    for (uint32_t round = 0; round < 3; round++) {
        uint32_t count = 0;

        for (; !shard_core_wants_checkpoint(&harness.core); count++) {
            (void)harness_send(&harness, 1, 0, "m", NULL);
            harness_flush(&harness);
        }
        cr_expect_leq(count, 100);
        cr_expect_geq(count, 99);
        (void)write_checkpoint(&harness);
        harness_take_over(&harness); /* whoever goes on */
    }
    harness_deinit(&harness);
}

Test(shard_core, time_in_the_log_never_falls)
{
    struct shard_limits limits = { 0 };
    struct harness harness;
    struct receive_work work;
    struct shard_receive op = {
        .group = { 1 }, .topic = { TOPIC }, .message_max = 1, .invisible_ms = 1000
    };

    harness_init(&harness, &limits);
    (void)harness_send(&harness, TOPIC, 0, "m", NULL);
    uint64_t stored_ms = harness.core.state.time_ms;
    harness_flush(&harness);
    harness.now_ms -= 5000; /* the next owner's clock is behind */
    harness_take_over(&harness);
    cr_assert_eq(harness_receive(&harness, &work, &op), STATUS_OK);
    cr_expect_eq(op.messages[0].invisible_until_ms, stored_ms + 1000);
    core_receive_deinit(&work);
    harness_deinit(&harness);
}

Test(shard_core, small_records_have_fixture_when_sends_have_none)
{
    struct shard_limits limits = { .pending_bytes_max = 10000 };
    struct harness harness;
    struct record_message message = { .message_type = 1 };
    struct shard_send send = { .topic = { TOPIC }, .messages = &message, .message_count = 1 };
    struct shard_receive op = {
        .group = { 1 }, .topic = { TOPIC }, .message_max = 1, .invisible_ms = 1000
    };
    struct receive_work work;

    harness_init(&harness, &limits);
    (void)harness_send(&harness, TOPIC, 0, "m", NULL);
    harness.core.pending_bytes += 10000;
    cr_expect_eq(core_send(&harness.core, &send), STATUS_OVERLOAD);
    core_receive_init(&work, &op, &harness.mem);
    cr_expect_eq(core_dispatch_receive(&harness.core, &work), STATUS_OK);
    core_receive_deinit(&work);
    cr_expect_eq(harness_ack(&harness, 1, TOPIC, 0, 0, 1), STATUS_OK);
    harness.core.pending_bytes += 2500;
    core_receive_init(&work, &op, &harness.mem);
    cr_expect_eq(core_dispatch_receive(&harness.core, &work), STATUS_OVERLOAD);
    core_receive_deinit(&work);
    cr_expect_eq(harness_ack(&harness, 1, TOPIC, 0, 0, 1), STATUS_OVERLOAD);
    harness.core.pending_bytes -= 12500;
    cr_expect_eq(core_send(&harness.core, &send), STATUS_OK);
    harness_deinit(&harness);
}

/* Goal: a log whose last owner's clock was an hour ahead goes on from there, a little slower, and
 * does not stand still until the hour is over: what is invisible comes back. */
Test(shard_core, a_log_that_is_ahead_goes_on)
{
    const uint64_t hour_ms = 3600000;
    struct shard_limits limits = { 0 };
    struct harness harness;

    harness_init(&harness, &limits);
    harness.now_ms += hour_ms;
    (void)harness_send(&harness, 7, 0, "a", NULL);
    harness_flush(&harness);
    harness.now_ms -= hour_ms;
    harness_take_over(&harness);
    shard_core_time(&harness.core, harness.now_ms);
    uint64_t start_ms = harness.core.now_ms;
    cr_assert_eq(start_ms, harness.now_ms + hour_ms);
    for (uint64_t passed_ms = 0; passed_ms <= 100000; passed_ms += 7) {
        shard_core_time(&harness.core, harness.now_ms + passed_ms);
        uint64_t went_ms = harness.core.now_ms - start_ms;
        cr_assert(went_ms <= passed_ms && went_ms >= passed_ms * 94 / 100, "%llu of %llu",
            (unsigned long long)went_ms, (unsigned long long)passed_ms);
    }
    cr_assert_not(core_dispatch_set_back(&harness.core), "not in this format");
    shard_core_time(&harness.core, harness.now_ms + 30 * hour_ms);
    cr_assert_eq(harness.core.now_ms, harness.now_ms + 30 * hour_ms, "caught up with");
    harness_deinit(&harness);
}
