/* Goal: the fold counts the units of vectors B1 to B6, by the rules in the log; a later owner has
 * the same meter; a cut is durable and ends with the hour. Method: a core and its log. */
#include <criterion/criterion.h>

#include "compute/shard/core/classic/core_read.h"
#include "compute/shard/core/core_dispatch.h"
#include "compute/shard/core/tests/shard_harness.h"

static struct harness harness;
static uint32_t format;
static const struct meter *const meter = &harness.core.state.meter;

static void own(void)
{
    harness.core.format = &format;
    shard_core_rules(&harness.core, (struct record_rules){ 4096, 5 });
    shard_core_time(&harness.core, harness.now_ms);
}

static void begin(void)
{
    format = BILL_FORMAT;
    harness_init(&harness, &(struct shard_limits){ 0 });
    own();
}

static void end(void)
{
    harness_deinit(&harness);
}

TestSuite(meter, .init = begin, .fini = end);

static void send(size_t body_bytes, uint8_t type)
{
    static uint8_t body[20000];
    struct record_message message = { .body = bytes_make(body, body_bytes), .message_type = type };
    struct shard_send op = { .topic = { 7 }, .messages = &message, .message_count = 1 };

    cr_assert_eq(core_send(&harness.core, &op), STATUS_OK);
}

static void receive(uint64_t group, uint64_t client)
{
    static struct receive_work work;
    struct shard_receive op = { .group = { group },
        .topic = { 7 },
        .message_max = 32,
        .invisible_ms = 1000,
        .client = client };

    cr_assert_eq(harness_receive(&harness, &work, &op), STATUS_OK);
    core_receive_deinit(&work);
}

static void pass_ms(uint64_t ms)
{
    harness.now_ms += ms;
    shard_core_time(&harness.core, harness.now_ms);
}

/* *peak: of its seconds. */
static struct bill_cut cut_at(uint64_t from, uint64_t end_second, uint64_t durable, uint64_t *peak)
{
    struct bill_buffer out = { .mem = &harness.mem };
    struct bill_tally second;
    struct bill_cut cut;

    meter_cut(meter, &(struct bill_ask){ 1, from, 0, end_second, 0 }, 1, durable, &out);
    struct reader in = { bill_buffer_bytes(&out) };
    cr_assert_eq(BILL_TAKE(&in, BILL_CUT, cut), STATUS_OK);
    for (*peak = 0; BILL_TAKE(&in, BILL_SECOND, second) == STATUS_OK;)
        *peak = u64_max(*peak, second.value);
    bill_buffer_free(&out);
    return cut;
}

Test(meter, b1_small_messages)
{
    for (int i = 0; i < 5; i++)
        send(10, META_TOPIC_NORMAL);
    cr_assert_eq(meter->sent, 5);
}

Test(meter, b2_b4_b6_deliveries_by_size_without_ack)
{
    send(18 << 10, META_TOPIC_NORMAL);
    receive(1, 0);
    cr_assert_eq(meter->delivered, 5);
    send(16 << 10, META_TOPIC_NORMAL);
    receive(1, 77);
    cr_assert_eq(meter->delivered, 5 + 4);
}

Test(meter, b3_each_group_and_attempt)
{
    send(1024, META_TOPIC_NORMAL);
    receive(1, 0);
    receive(2, 0);
    pass_ms(2000);
    receive(2, 0);
    cr_assert(meter->sent == 1 && meter->delivered == 3);
}

Test(meter, b5_advanced_messages_weigh_in_tps_alone)
{
    uint64_t peak;

    send(1024, META_TOPIC_TRANSACTION);
    receive(1, 0);
    receive(2, 0);
    struct bill_cut cut = cut_at(0, UINT64_MAX, UINT64_MAX, &peak);
    cr_assert(cut.sent + cut.delivered == 3 && peak == 15);
}

Test(meter, pulls)
{
    static struct pull_work work;
    struct shard_pull op = { .topic = { 7 }, .message_max = 32 };

    send(5000, META_TOPIC_NORMAL);
    send(1, META_TOPIC_NORMAL);
    core_read_pull_init(&work, &op, &harness.mem);
    cr_assert_eq(core_read_pull(&harness.core, &work), STATUS_OK);
    core_read_pull_deinit(&work);
    cr_assert_eq(meter->delivered, 3);
}

Test(meter, nothing_before_the_format)
{
    struct record_frame frame;

    format = BILL_FORMAT - 1;
    send(1, META_TOPIC_NORMAL);
    receive(1, 0);
    while (!core_dispatch_checkpoint_step(&harness.core))
        continue;
    harness_flush(&harness);
    for (uint64_t i = 0; i < harness.block_count; i++) {
        struct reader in = { bytes_make(harness.blocks[i].raw, harness.blocks[i].raw_bytes) };

        while (record_next(&in, &frame) == STATUS_OK)
            cr_assert_lt(record_format(&frame), BILL_FORMAT);
    }
    format++;
    send(1, META_TOPIC_NORMAL);
    cr_assert(meter->sent == 1 && meter->first == harness.block_count);
}

Test(meter, rules_change_within_a_block_and_a_checkpoint_begins_in_it)
{
    send(100, META_TOPIC_NORMAL);
    harness_flush(&harness);
    pass_ms(1000);
    send(100, META_TOPIC_NORMAL);
    shard_core_rules(&harness.core, (struct record_rules){ 16, 5 });
    send(100, META_TOPIC_NORMAL);
    while (!core_dispatch_checkpoint_step(&harness.core))
        continue;
    send(100, META_TOPIC_NORMAL);
    harness_flush(&harness);
    uint64_t hash = shard_state_hash(&harness.core.state);
    cr_assert_eq(harness_replay(&harness, 0, false), hash);
    harness.checkpoint = 2;
    harness_take_over(&harness);
    cr_assert_eq(shard_state_hash(&harness.core.state), hash);
    cr_assert(meter->sent == 1 + 1 + 7 + 7 && meter->mismatch_count == 0);
}

Test(meter, other_counts_stop_nothing)
{
    send(1, META_TOPIC_NORMAL);
    harness_flush(&harness);
    harness.core.state.meter.sent++;
    send(1, META_TOPIC_NORMAL);
    harness_flush(&harness);
    harness_take_over(&harness);
    cr_assert_eq(meter->mismatch_count, 1);
}

Test(meter, cuts)
{
    const uint64_t second = HARNESS_START_MS / 1000;
    uint64_t peak;

    for (size_t i = 1; i <= 3; i++, pass_ms(1000)) /* a new second ends the open block */
        send(i * 4096, META_TOPIC_NORMAL);
    struct bill_cut cut = cut_at(0, second + 2, 3, &peak);
    cr_assert(cut.position == 2 && cut.sent == 3 && peak == 2, "the hour's end");
    cut = cut_at(0, second + 9, 1, &peak);
    cr_assert(cut.position == 1 && cut.sent == 1 && peak == 1, "what is durable");
    cut = cut_at(3, second + 9, 3, &peak);
    cr_assert(cut.position == 3 && cut.sent == 6 && peak == 0, "settled seconds do not come again");
    meter_settled(&harness.core.state.meter, second + 9);
    pass_ms(METER_SECONDS_KEPT * 1000);
    send(1, META_TOPIC_NORMAL);
    cut = cut_at(0, UINT64_MAX, 4, &peak);
    cr_assert(cut.sent == 7 && cut.peak_from == 3 && peak == 1, "old seconds go, their units stay");
    harness.now_ms = HARNESS_START_MS;
    pass_ms(0);
    cr_assert(core_dispatch_set_back(&harness.core));
    send(8192, META_TOPIC_NORMAL);
    cut = cut_at(0, second + 1, 5, &peak);
    cr_assert(cut.position == 5 && cut.sent == 9 && peak == 2, "time was set back");
}

/* A unit in each of the seconds [first, end), a block each; 9 in the first. */
static void fold_seconds(struct meter *own, uint64_t first, uint64_t end)
{
    for (uint64_t second = first; second < end; second++) {
        uint32_t units = second == first ? 9 : 1;
        struct record_meter record = { { 4096, 5 }, 0, own->delivered, { units, units } };

        cr_assert(meter_fold(own, &harness.mem, &record, second * 1000, own->block));
    }
}

/* Gives the number of seconds that come with the cut; *sum: their load. */
static uint32_t cut_hour(
    const struct meter *own, uint64_t hour, struct bill_cut *cut, uint64_t *sum)
{
    struct bill_ask ask = { .shard = 1,
        .start_second = hour * BILL_HOUR_SECONDS,
        .end_second = (hour + 1) * BILL_HOUR_SECONDS };
    struct bill_buffer out = { .mem = &harness.mem };
    struct bill_tally second;
    uint32_t count = 0;

    meter_cut(own, &ask, 1, UINT64_MAX, &out);
    struct reader in = { bill_buffer_bytes(&out) };
    cr_assert_eq(BILL_TAKE(&in, BILL_CUT, *cut), STATUS_OK);
    for (*sum = 0; BILL_TAKE(&in, BILL_SECOND, second) == STATUS_OK; count++)
        *sum += second.value;
    bill_buffer_free(&out);
    return count;
}

Test(meter, an_hour_that_closes_late_has_its_seconds_and_its_end)
{
    const uint64_t hour = BILL_HOUR_SECONDS;
    struct meter own = { 0 };
    struct bill_cut cut;
    uint64_t sum;

    meter_settled(&own, 10 * hour);
    fold_seconds(&own, 10 * hour, 15 * hour);
    cr_assert_eq(cut_hour(&own, 10, &cut, &sum), hour);
    cr_assert(sum == hour + 8 && cut.position == hour && cut.delivered == sum);
    cr_assert(cut_hour(&own, 11, &cut, &sum) == hour && cut.position == 2 * hour);
    cr_assert(cut_hour(&own, 14, &cut, &sum) == hour && cut.peak_from == 4 * hour);
    cr_assert_eq(cut_hour(&own, 12, &cut, &sum), 0, "memory has a bound");
    cr_assert_eq(cut.peak_from, cut.position, "and replay knows what is left out");
    cr_assert_leq(own.capacity, 5 * hour);
    meter_settled(&own, 15 * hour);
    fold_seconds(&own, 15 * hour, 20 * hour);
    cr_assert_eq(cut_hour(&own, 10, &cut, &sum), 0, "a closed hour's seconds go");
    cr_assert(cut_hour(&own, 15, &cut, &sum) == hour && sum == hour + 8);
    meter_deinit(&own, &harness.mem);
}

/* The cluster was down, and a message comes before the leader has spoken. */
Test(meter, a_new_owner_keeps_the_last_seconds)
{
    const uint64_t hour = BILL_HOUR_SECONDS;
    struct meter own = { 0 };
    struct bill_cut cut;
    uint64_t sum;

    fold_seconds(&own, 5 * hour, 10 * hour + 100);
    fold_seconds(&own, 30 * hour, 30 * hour + 1);
    cr_assert(cut_hour(&own, 10, &cut, &sum) == 100 && cut.position == 5 * hour + 100);
    cr_assert_eq(cut_hour(&own, 6, &cut, &sum), 0);
    meter_deinit(&own, &harness.mem);
}
