/* Goal: the cases of a receive that a random mix meets too rarely: where a group begins, filters,
 * budgets, bounded deliveries, giving back, and messages that retention took. (The rest:
 * test_core_model.c.) */
#include <criterion/criterion.h>

#include "compute/shard/core/core_dispatch.h"
#include "compute/shard/core/receive/core_ack.h"
#include "compute/shard/core/tests/shard_harness.h"

#define TOPIC 7

static struct shard_receive ask(uint64_t group, uint32_t message_max)
{
    return (struct shard_receive){
        .group = { group }, .topic = { TOPIC }, .message_max = message_max, .invisible_ms = 1000
    };
}

/* How many came; the first one's offset in *first. */
static uint32_t receive(struct harness *harness, struct shard_receive *op, uint64_t *first)
{
    struct receive_work work;
    uint32_t count = 0;

    enum status status = harness_receive(harness, &work, op);

    cr_assert(status == STATUS_OK || status == STATUS_NOT_FOUND, "%s", status_name(status));
    if (status == STATUS_OK) {
        count = op->message_count;
        *first = op->messages[0].offset;
    }
    core_receive_deinit(&work);
    return count;
}

Test(core_receive, where_a_group_begins)
{
    static const struct {
        const char *name;
        uint64_t age_ms;     /* of the queue's first message */
        uint64_t created_ms; /* of the group, after the first message */
        uint32_t count;
        uint64_t first;
    } cases[] = {
        { "a young queue: all of it", 1000, 900, 5, 0 },
        { "an old queue, a group older than it", 2 * SHARD_YOUNG_MS, 0, 5, 0 },
        { "an old queue, between its messages", 2 * SHARD_YOUNG_MS, 250, 2, 3 },
        { "an old queue, exactly at one", 2 * SHARD_YOUNG_MS, 200, 3, 2 },
        { "an old queue, a new group: only what comes", 2 * SHARD_YOUNG_MS, 1000, 0, 0 },
    };
    struct shard_limits limits = { 0 };

    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        struct harness harness;
        struct shard_receive op = ask(1, 32);
        uint64_t first = 0;

        harness_init(&harness, &limits);
        op.group_created_ms = harness.now_ms + cases[i].created_ms;
        for (uint32_t k = 0; k < 5; k++) { /* 100 ms apart, a block each */
            (void)harness_send(&harness, TOPIC, 0, "m", NULL);
            harness_flush(&harness);
            harness.now_ms += 100;
        }
        harness.now_ms += cases[i].age_ms;
        cr_expect_eq(receive(&harness, &op, &first), cases[i].count, "%s", cases[i].name);
        cr_expect_eq(first, cases[i].first, "%s", cases[i].name);
        (void)harness_send(&harness, TOPIC, 0, "next", NULL);
        first = 0;
        cr_expect_eq(receive(&harness, &op, &first), 1, "%s: what comes then", cases[i].name);
        cr_expect_eq(first, 5, "%s", cases[i].name);
        cr_expect_eq(harness_replay(&harness, 0, false), shard_state_hash(&harness.core.state));
        harness_deinit(&harness);
    }
}

Test(core_receive, filters_and_budgets)
{
    struct shard_limits limits = { .unacked_max = 10 };
    struct bytes tags[] = { BYTES_LITERAL("a"), BYTES_LITERAL("") };
    struct harness harness;
    struct shard_receive op = ask(1, 32);
    uint64_t first;

    harness_init(&harness, &limits);
    (void)harness_send(&harness, TOPIC, 0, "no tag", NULL);
    (void)harness_send(&harness, TOPIC, 0, "b", "b");
    (void)harness_send(&harness, TOPIC, 0, "empty tag", "");
    (void)harness_send(&harness, TOPIC, 0, "a", "a");
    op.filter.tags = tags;
    op.filter.tag_count = 2;
    cr_expect_eq(receive(&harness, &op, &first), 2);
    cr_expect_eq(first, 2);
    cr_expect_eq(receive(&harness, &op, &first), 0, "what was filtered out is done");

    /* At least one, then not above bytes_max; each body is 2 bytes in about 25 of record. */
    op = ask(2, 32);
    op.bytes_max = 1;
    cr_expect_eq(receive(&harness, &op, &first), 1);
    op.bytes_max = 0;
    cr_expect_eq(receive(&harness, &op, &first), 3);
    uint64_t raw_bytes = harness.core.state.raw_bytes;
    for (uint32_t i = 0; i < 5; i++)
        (void)harness_send(&harness, TOPIC, 0, "m", NULL);
    op.bytes_max = 2 * (harness.core.state.raw_bytes - raw_bytes) / 5;
    cr_expect_eq(receive(&harness, &op, &first), 2);
    cr_expect_eq(receive(&harness, &op, &first), 2);
    cr_expect_eq(receive(&harness, &op, &first), 1);

    /* unacked_max: no fresh ones above it, until some are done. */
    for (uint32_t i = 0; i < 30; i++)
        (void)harness_send(&harness, TOPIC, 1, "m", NULL);
    op = ask(3, 32);
    op.invisible_ms = 1000000;
    cr_expect_eq(receive(&harness, &op, &first), 19, "9 of queue 0 and 10 of queue 1");
    cr_expect_eq(receive(&harness, &op, &first), 0);
    cr_expect_eq(harness_ack(&harness, 3, TOPIC, 1, 4, 1), STATUS_OK);
    cr_expect_eq(receive(&harness, &op, &first), 1);
    cr_expect_eq(first, 10);
    harness_deinit(&harness);
}

Test(core_receive, a_restricted_shard_stops_growing_and_can_be_consumed)
{
    struct shard_limits limits = { 0 };
    struct harness harness;
    struct shard_receive op = ask(1, 32), late = ask(2, 32);
    struct receive_work work;
    uint64_t first;

    harness_init(&harness, &limits);
    for (uint32_t i = 0; i < 200; i++)
        (void)harness_send(&harness, TOPIC, 0, "m", NULL);
    uint64_t stored_bytes = shard_state_memory(&harness.core.state);
    op.invisible_ms = 1000000;
    harness.core.restriction = SHARD_FEW_UNACKED;
    cr_expect_eq(receive(&harness, &op, &first), 32);
    cr_expect_eq(receive(&harness, &op, &first), 0);
    uint64_t held_bytes = shard_state_memory(&harness.core.state);
    cr_expect_gt(held_bytes, stored_bytes + 32 * sizeof(struct unacked));

    harness.core.restriction = SHARD_NO_GROWTH;
    core_receive_init(&work, &late, &harness.mem);
    cr_expect_eq(harness_receive(&harness, &work, &late), STATUS_OVERLOAD);
    core_receive_deinit(&work);
    cr_expect_eq(shard_state_memory(&harness.core.state), held_bytes);
    for (uint64_t offset = 0; offset < 32; offset++) {
        cr_expect_eq(receive(&harness, &op, &first), 0);
        cr_expect_eq(harness_ack(&harness, 1, TOPIC, 0, offset, 1), STATUS_OK);
    }
    cr_expect_eq(receive(&harness, &op, &first), 1);
    cr_expect_eq(first, 32);
    cr_expect_lt(shard_state_memory(&harness.core.state), held_bytes);
    harness.core.restriction = SHARD_UNRESTRICTED;
    cr_expect_eq(receive(&harness, &late, &first), 32);
    harness_deinit(&harness);
}

Test(core_receive, a_filter_that_nothing_passes_yields_and_goes_on)
{
    struct shard_limits limits = { 0 };
    struct bytes tag = BYTES_LITERAL("rare");
    struct harness harness;
    struct shard_receive op = ask(1, 32);
    struct receive_work work;

    harness_init(&harness, &limits);
    for (uint32_t i = 0; i < 5000; i++)
        (void)harness_send(&harness, TOPIC, 0, "m", "common");
    (void)harness_send(&harness, TOPIC, 0, "m", "rare");
    op.filter.tags = &tag;
    op.filter.tag_count = 1;
    core_receive_init(&work, &op, &harness.mem);
    cr_expect_eq(core_dispatch_receive(&harness.core, &work), STATUS_AGAIN);
    cr_expect_eq(work.op->head.wait.load_position, SHARD_NO_POSITION);
    cr_expect_eq(core_dispatch_receive(&harness.core, &work), STATUS_AGAIN);
    cr_expect_eq(core_dispatch_receive(&harness.core, &work), STATUS_OK);
    cr_expect_eq(work.taken_count, 1);
    core_receive_deinit(&work);
    harness_deinit(&harness);
}

Test(core_receive, given_back_is_visible_after_a_second)
{
    struct shard_limits limits = { 0 };
    struct harness harness;
    struct shard_receive op = ask(1, 32);
    struct receive_work work;
    uint64_t first;

    harness_init(&harness, &limits);
    (void)harness_send(&harness, TOPIC, 0, "m", NULL);
    op.invisible_ms = 60000;
    cr_assert_eq(harness_receive(&harness, &work, &op), STATUS_OK);
    core_receive_give_back(&harness.core, &work);
    core_receive_deinit(&work);
    harness.now_ms += SHARD_CANCEL_MS - 1;
    cr_expect_eq(receive(&harness, &op, &first), 0);
    harness.now_ms += 1;
    cr_expect_eq(receive(&harness, &op, &first), 1);
    harness_deinit(&harness);
}

Test(core_receive, what_retention_took_is_passed_over)
{
    struct shard_limits limits = { 0 };
    struct harness harness;
    struct shard_receive op = ask(1, 4);
    uint64_t first;

    harness_init(&harness, &limits);
    for (uint32_t i = 0; i < 12; i++) {
        (void)harness_send(&harness, TOPIC, 0, "m", NULL);
        harness_flush(&harness);
    }
    cr_assert_eq(receive(&harness, &op, &first), 4); /* 0..3, not acknowledged */
    shard_core_trim(&harness.core, 6);
    harness_flush(&harness);
    harness.now_ms += 2000;
    op.message_max = 32;
    cr_expect_eq(receive(&harness, &op, &first), 6, "6..11: nothing of a trimmed block");
    cr_expect_eq(first, 6);
    struct shard_receive late = ask(2, 4); /* has begun, and is behind what goes now */
    cr_expect_eq(receive(&harness, &late, &first), 4);
    shard_core_trim(&harness.core, harness.block_count);
    harness.now_ms += 2000;
    cr_expect_eq(receive(&harness, &late, &first), 0);
    cr_expect_eq(receive(&harness, &op, &first), 0);
    cr_expect_eq(harness_replay(&harness, 0, false), shard_state_hash(&harness.core.state));
    harness_deinit(&harness);
}

/* ---- what is in no memory ---------------------------------------------------------------- */

static void send_large(struct harness *harness, uint32_t queue)
{
    char body[1001];

    memset(body, 'x', sizeof(body) - 1);
    body[sizeof(body) - 1] = 0;
    (void)harness_send(harness, TOPIC, queue, body, NULL);
    harness_flush(harness);
}

static uint32_t receive_and_ack(struct harness *harness, struct shard_receive *op, uint32_t *by)
{
    struct receive_work work;
    enum status status = harness_receive(harness, &work, op);

    cr_assert(status == STATUS_OK || status == STATUS_NOT_FOUND, "%s", status_name(status));
    for (uint32_t i = 0; status == STATUS_OK && i < op->message_count; i++) {
        const struct record_message *message = &op->messages[i];

        by[message->queue]++;
        cr_assert_eq(harness_ack(harness, op->group.value, TOPIC, message->queue, message->offset,
                         message->attempt),
            STATUS_OK);
    }
    core_receive_deinit(&work);
    return status == STATUS_OK ? op->message_count : 0;
}

Test(core_receive, an_expired_message_comes_back_whatever_flows_beside_it)
{
    struct shard_limits limits = { .cache_bytes_max = 64u << 10 };
    struct harness harness;
    struct shard_receive op = ask(1, 1);
    uint32_t by[2] = { 0 };
    uint64_t first;

    harness_init(&harness, &limits);
    (void)harness_send(&harness, TOPIC, 0, "not acknowledged", NULL);
    cr_assert_eq(receive(&harness, &op, &first), 1);
    for (uint32_t i = 0; i < 200; i++) /* its block leaves the cache */
        send_large(&harness, 1);
    harness.now_ms += 1000;
    uint64_t loads = harness.load_count;
    for (uint32_t i = 0; i < 3 && by[0] == 0; i++) {
        send_large(&harness, 1);
        cr_assert_eq(receive_and_ack(&harness, &op, by), 1);
    }
    cr_expect_eq(by[0], 1);
    cr_expect_leq(harness.load_count - loads, 2);
    harness_deinit(&harness);
}

Test(core_receive, a_cold_backlog_is_not_kept_away_by_traffic)
{
    struct shard_limits limits = { .cache_bytes_max = 32u << 10 };
    struct harness harness;
    struct shard_receive op = ask(1, 4);
    uint32_t by[2] = { 0 };

    harness_init(&harness, &limits);
    for (uint32_t i = 0; i < 100; i++)
        send_large(&harness, 0);
    harness_take_over(&harness);
    op.message_max = 1;
    for (uint32_t i = 0; i < 250; i++) { /* more than the group can take */
        send_large(&harness, 1);
        cr_assert_eq(receive_and_ack(&harness, &op, by), 1);
    }
    cr_expect_eq(by[0], 100, "%u of 100, and %u of the traffic", by[0], by[1]);
    cr_expect_eq(by[1], 150);
    harness_deinit(&harness);
}

/* Groups that poll in turns, and due ones beside fresh ones: each queue gets its turn. */
Test(core_receive, no_queue_is_starved_by_a_rhythm)
{
    struct shard_limits limits = { 0 };
    struct harness harness;
    uint32_t by[2][3] = { 0 };

    harness_init(&harness, &limits);
    for (uint32_t i = 0; i < 300; i++) {
        for (uint32_t queue = 0; queue < 3; queue++)
            (void)harness_send(&harness, TOPIC, queue, "m", NULL);
        for (uint32_t group = 0; group < 2; group++) {
            struct shard_receive op = ask(1 + group, 1);

            cr_assert_eq(receive_and_ack(&harness, &op, by[group]), 1);
        }
    }
    for (uint32_t group = 0; group < 2; group++) {
        for (uint32_t queue = 0; queue < 3; queue++)
            cr_expect_eq(by[group][queue], 100, "group %u queue %u", group, queue);
    }
    harness_deinit(&harness);
}

Test(core_receive, what_cannot_be_read_does_not_stop_the_rest)
{
    struct shard_limits limits = { .cache_bytes_max = 16u << 10 };
    struct harness harness;
    struct receive_work work;
    struct shard_receive op = ask(1, 4);
    uint32_t by[2] = { 0 };
    uint64_t first;

    harness_init(&harness, &limits);
    (void)harness_send(&harness, TOPIC, 0, "in a block that will be bad", NULL);
    op.message_max = 1;
    cr_assert_eq(receive(&harness, &op, &first), 1); /* both groups have begun, one has it */
    op.message_max = 4;
    for (uint32_t i = 0; i < 50; i++)
        send_large(&harness, 1);
    harness.now_ms += 1000;
    core_receive_init(&work, &op, &harness.mem);
    shard_core_time(&harness.core, harness.now_ms);
    cr_assert_eq(core_dispatch_receive(&harness.core, &work), STATUS_AGAIN);
    cr_assert_eq(work.op->head.wait.load_position, 0);
    shard_core_mark_unreadable(&harness.core, 0, STATUS_CORRUPT);
    work.op->head.wait.load_position = 1;
    while (core_dispatch_receive(&harness.core, &work) == STATUS_AGAIN) {
        cr_assert_neq(work.op->head.wait.load_position, 0);
        harness_load(&harness, work.op->head.wait.load_position);
    }
    cr_expect_eq(work.taken_count, 1, "of the other queue");
    harness_flush(&harness);
    core_receive_deinit(&work);
    harness.now_ms += 1000;
    while (receive_and_ack(&harness, &op, by) > 0 && by[1] < 50) {
    }
    cr_expect_eq(by[1], 50);
    cr_expect_eq(by[0], 0);
    core_receive_init(&work, &op, &harness.mem);
    cr_expect_eq(core_dispatch_receive(&harness.core, &work), STATUS_CORRUPT, "nothing else is there");
    core_receive_deinit(&work);
    harness.now_ms += SHARD_UNREADABLE_MS;
    cr_expect_eq(receive_and_ack(&harness, &op, by), 1, "tried again");
    cr_expect_eq(by[0], 1);
    harness_deinit(&harness);
}

Test(core_receive, the_walk_to_a_groups_start_yields)
{
    struct shard_limits limits = { .block_cut_bytes = BLOCK_RAW_BYTES_TARGET }; /* a long walk */
    struct harness harness;
    struct shard_receive op = ask(1, 1);
    struct receive_work work;
    uint32_t rounds = 0;

    harness_init(&harness, &limits);
    for (uint32_t i = 0; i < 10000; i++)
        (void)harness_send(&harness, TOPIC, 0, "m", NULL);
    harness.now_ms += 2 * SHARD_YOUNG_MS;
    (void)harness_send(&harness, TOPIC, 0, "younger than the group", NULL);
    shard_core_time(&harness.core, harness.now_ms);
    op.group_created_ms = harness.now_ms;
    core_receive_init(&work, &op, &harness.mem);
    enum status status;
    while ((status = core_dispatch_receive(&harness.core, &work)) == STATUS_AGAIN) {
        cr_assert_eq(work.op->head.wait.load_position, SHARD_NO_POSITION);
        cr_assert_lt(++rounds, 10);
    }
    cr_expect_geq(rounds, 4);
    cr_assert_eq(status, STATUS_OK);
    cr_expect_eq(work.taken[0].offset, 10000);
    core_receive_deinit(&work);
    harness_deinit(&harness);
}

/* What is older than the retention is not given, though it is there: neither new nor again. */
Test(core_receive, expired_messages_are_passed_over)
{
    struct shard_limits limits = { 0 };
    struct shard_receive op = { .group = { 3 },
        .topic = { 7 },
        .queue_count = 1,
        .queue_step = 1,
        .message_max = 1,
        .invisible_ms = 1000 };
    struct receive_work work;
    struct harness harness;

    harness_init(&harness, &limits);
    harness.core.retention_ms = 60000;
    for (unsigned i = 0; i < 3; i++)
        (void)harness_send(&harness, 7, 0, "old", NULL);
    harness_flush(&harness);
    cr_assert_eq(harness_receive(&harness, &work, &op), STATUS_OK);
    core_receive_deinit(&work);
    harness.now_ms += 60001;
    cr_expect_eq(harness_receive(&harness, &work, &op), STATUS_NOT_FOUND);
    core_receive_deinit(&work);
    uint64_t offset = harness_send(&harness, 7, 0, "new", NULL);
    harness_flush(&harness);
    cr_assert_eq(harness_receive(&harness, &work, &op), STATUS_OK);
    cr_expect_eq(op.messages[0].offset, offset);
    core_receive_deinit(&work);
    harness_deinit(&harness);
}

/* All clocks may be set wrong at once: what was sent a minute ago is not a month old. */
Test(core_receive, a_clock_that_leaps_expires_nothing)
{
    struct shard_limits limits = { 0 };
    struct shard_receive op = { .group = { 3 },
        .topic = { 7 },
        .queue_count = 1,
        .queue_step = 1,
        .message_max = 1,
        .invisible_ms = 1000 };
    uint64_t second_ns = 1000000000u;
    struct receive_work work;
    struct harness harness;

    harness_init(&harness, &limits);
    harness.core.retention_ms = 60000;
    for (unsigned i = 0; i < 2; i++)
        (void)harness_send(&harness, 7, 0, "sent", NULL);
    harness_flush(&harness);
    shard_core_keep(&harness.core, 5 * second_ns);
    harness.now_ms += 30 * 86400000ull;
    shard_core_time(&harness.core, harness.now_ms);
    shard_core_keep(&harness.core, 4 * second_ns); /* read before, in the same turn */
    shard_core_keep(&harness.core, 25 * second_ns);
    cr_assert_eq(harness_receive(&harness, &work, &op), STATUS_OK);
    core_receive_deinit(&work);
    shard_core_keep(&harness.core, 36 * second_ns); /* twice as fast at most */
    cr_expect_eq(harness_receive(&harness, &work, &op), STATUS_NOT_FOUND);
    core_receive_deinit(&work);
    harness_deinit(&harness);
}

/* The next owner goes on where this one was, not at the time of its records; the one after it, too,
 * though it begins with a checkpoint that was made meanwhile. Once retention has caught up nothing
 * is said of it. */
Test(core_receive, a_pause_is_no_age_for_later_owners)
{
    static uint32_t format = 5;
    const uint64_t second_ns = 1000000000ull, day_ms = 86400000ull;
    struct shard_limits limits = { 0 };
    struct harness harness;

    harness_init(&harness, &limits);
    harness.core.format = &format;
    harness.core.retention_ms = 3 * day_ms;
    (void)harness_send(&harness, 7, 0, "sent", NULL);
    harness_flush(&harness);
    uint64_t sent_ms = harness.core.state.time_ms;
    for (unsigned owner = 0; owner < 3; owner++) {
        harness.core.kept_ms = 0; /* a new owner, after a pause before the first */
        harness.now_ms += owner == 0 ? 10 * day_ms : 1000;
        shard_core_time(&harness.core, harness.now_ms);
        shard_core_keep(&harness.core, (100 * owner + 1) * second_ns);
        cr_expect_leq(harness.core.kept_ms, sent_ms + owner * 42000, "owner %u", owner);
        harness.now_ms += 20000;
        shard_core_time(&harness.core, harness.now_ms);
        shard_core_keep(&harness.core, (100 * owner + 21) * second_ns);
        (void)harness_send(&harness, 7, 0, "more", NULL);
        if (owner == 1) {
            while (!core_dispatch_checkpoint_step(&harness.core))
                continue;
            cr_expect_gt(harness.core.state.kept_at_ms, 0, "behind its BEGIN it stands again");
        }
        harness_flush(&harness);
    }
    uint64_t kept_at_ms = harness.core.state.kept_at_ms, kept_ms = harness.core.state.kept_ms;
    shard_core_keep(&harness.core, 20 * day_ms * 1000000u);
    cr_expect_eq(harness.core.kept_ms, harness.core.now_ms);
    (void)harness_send(&harness, 7, 0, "last", NULL);
    cr_expect_eq(harness.core.state.kept_ms, kept_ms);
    cr_expect_eq(harness.core.state.kept_at_ms, kept_at_ms);
    harness_deinit(&harness);
}

/* A week without a message, and a new owner each night: that is no pause, and what is older than
 * the retention goes. */
Test(core_receive, a_quiet_topic_ages_under_any_number_of_owners)
{
    static uint32_t format = 5;
    const uint64_t hour_ms = 3600000ull, day_ms = 24 * hour_ms;
    struct shard_limits limits = { 0 };
    struct harness harness;
    unsigned ages = 0;

    harness_init(&harness, &limits);
    harness.core.format = &format;
    harness.core.retention_ms = 3 * day_ms;
    (void)harness_send(&harness, 7, 0, "sent", NULL);
    harness_flush(&harness);
    uint64_t sent_ms = harness.core.state.time_ms;
    for (uint64_t hour = 0; hour < 5 * 24; hour++) {
        if (hour % 24 == 0)
            harness.core.kept_ms = 0;
        harness.now_ms += hour_ms;
        shard_core_time(&harness.core, harness.now_ms);
        shard_core_keep(&harness.core, (hour + 1) * hour_ms * 1000000u);
        ages += shard_core_age(&harness.core, true);
        harness_flush(&harness);
    }
    cr_expect_gt(shard_core_expired_ms(&harness.core), sent_ms);
    cr_expect_leq(ages, 16, "%u records of a quiet shard", ages);
    harness_deinit(&harness);
}

/* Time leaps, by a person's word, while an owner serves: the next one does not believe its records.
 */
Test(core_receive, a_leap_is_no_age_for_the_next_owner)
{
    static uint32_t format = 5;
    const uint64_t second_ns = 1000000000ull, day_ms = 86400000ull;
    struct shard_limits limits = { 0 };
    struct harness harness;

    harness_init(&harness, &limits);
    harness.core.format = &format;
    harness.core.retention_ms = 3 * day_ms;
    (void)harness_send(&harness, 7, 0, "sent", NULL);
    shard_core_keep(&harness.core, second_ns);
    uint64_t sent_ms = harness.core.state.time_ms;
    harness.now_ms += 10 * day_ms;
    shard_core_time(&harness.core, harness.now_ms);
    shard_core_keep(&harness.core, 2 * second_ns);
    (void)harness_send(&harness, 7, 0, "more", NULL);
    harness_flush(&harness);
    harness.core.kept_ms = 0;
    shard_core_keep(&harness.core, 3 * second_ns);
    cr_expect_leq(harness.core.kept_ms, sent_ms + 5000);
    harness_deinit(&harness);
}

/* Its topic is deleted while the block of a message that it wants is loaded. */
Test(core_receive, a_topic_that_goes_meanwhile)
{
    static const uint32_t format = 6;
    struct shard_limits limits = { .cache_bytes_max = 32u << 10 };

    for (uint32_t i = 0; i < 2; i++) {
        struct harness harness;
        struct shard_receive op = ask(1, 1);
        struct receive_work work;
        uint32_t by[2] = { 0 };

        harness_init(&harness, &limits);
        harness.core.format = &format;
        for (uint32_t k = 0; k < 100; k++)
            send_large(&harness, 0);
        harness_take_over(&harness);
        harness.core.format = &format;
        send_large(&harness, 1);
        cr_assert_eq(receive_and_ack(&harness, &op, by), 1);
        core_receive_init(&work, &op, &harness.mem);
        cr_assert_eq(core_dispatch_receive(&harness.core, &work), STATUS_AGAIN);
        shard_core_forget(&harness.core, (struct topic_id){ i == 0 ? TOPIC : 0 },
            (struct group_id){ i == 0 ? 0 : 1 });
        harness_flush(&harness);
        enum status status = core_dispatch_receive(&harness.core, &work);
        cr_expect_eq(status, i == 0 ? STATUS_NOT_FOUND : STATUS_AGAIN, "%s", status_name(status));
        core_receive_deinit(&work);
        harness_deinit(&harness);
    }
}

/* Two queues whose messages lie side by side in the log. Loads take a while, in which other
 * receives come. If those all waited for the queue that is ahead, it would run away from the other,
 * and each block would be loaded for both. */
Test(core_receive, queues_of_a_backlog_are_read_together)
{
    struct shard_limits limits = { .cache_bytes_max = 256u << 10 };
    struct harness harness;
    static struct receive_work works[8];
    struct shard_receive ops[8];
    bool is_waiting[8] = { false };
    uint32_t taken_count = 0, load_count = 0;

    harness_init(&harness, &limits);
    for (uint32_t i = 0; i < 4000; i++)
        send_large(&harness, i % 2);
    harness_take_over(&harness);
    while (taken_count < 3000) {
        uint64_t wanted = SHARD_NO_POSITION;

        for (uint32_t i = 0; i < ARRAY_COUNT(ops); i++) {
            if (!is_waiting[i]) {
                ops[i] = ask(1, 3);
                core_receive_init(&works[i], &ops[i], &harness.mem);
            }
            is_waiting[i] = core_dispatch_receive(&harness.core, &works[i]) == STATUS_AGAIN;
            wanted = u64_min(wanted, ops[i].head.wait.load_position);
            taken_count += works[i].taken_count;
            if (!is_waiting[i])
                core_receive_deinit(&works[i]);
        }
        for (uint32_t i = 0; i < 16 && wanted != SHARD_NO_POSITION; i++, load_count++)
            harness_load(&harness, wanted + 15 - i);
    }
    cr_expect_leq(load_count, taken_count + taken_count / 10);
    for (uint32_t i = 0; i < ARRAY_COUNT(ops); i++)
        core_receive_deinit(&works[i]);
    harness_deinit(&harness);
}

Test(core_receive, acknowledgements_of_one_queue_and_millisecond_share_a_record)
{
    struct shard_limits limits = { 0 };
    struct harness harness;
    struct shard_receive op = ask(1, 32);
    uint64_t first;

    harness_init(&harness, &limits);
    for (uint32_t i = 0; i < 200; i++)
        (void)harness_send(&harness, TOPIC, i % 2, "m", NULL);
    while (receive(&harness, &op, &first) > 0)
        continue;
    harness_flush(&harness);
    const struct {
        uint32_t queue, from, count, later_ms, record_count;
    } rows[] = { { 0, 0, RECORD_ENTRIES_MAX, 0, 1 }, { 0, RECORD_ENTRIES_MAX, 2, 0, 2 },
        { 0, 0, 1, 0, 2 }, { 1, 0, 5, 0, 3 }, { 1, 5, 5, 1, 4 }, { 0, 70, 1, 0, 5 } };
    for (size_t i = 0; i < ARRAY_COUNT(rows); i++) {
        shard_core_time(&harness.core, harness.now_ms += rows[i].later_ms);
        for (uint32_t k = 0; k < rows[i].count; k++) {
            struct shard_ack ack = { .group = { 1 },
                .topic = { TOPIC },
                .queue = rows[i].queue,
                .offset = rows[i].from + k,
                .attempt = 1 };

            cr_assert_eq(core_ack(&harness.core, &ack), STATUS_OK);
        }
        cr_assert_eq(harness.core.open->record_count, rows[i].record_count, "row %zu", i);
        cr_assert_eq(harness.core.pending_bytes, harness.core.open->raw_bytes);
    }
    harness_flush(&harness);
    cr_expect_eq(harness_replay(&harness, 0, false), shard_state_hash(&harness.core.state));
    harness_take_over(&harness);
    harness.now_ms += 2000;
    uint32_t again_count = 0;
    for (uint32_t count; (count = receive(&harness, &op, &first)) > 0;)
        again_count += count;
    cr_expect_eq(again_count, 200 - RECORD_ENTRIES_MAX - 2 - 10 - 1);
    harness_deinit(&harness);
}

/* The quiet queue waits at the end of what is in memory, for the busy one to get there. */
Test(core_receive, a_retry_does_not_wait_for_a_queue_that_follows)
{
    struct shard_limits limits = { .cache_bytes_max = 1u << 20 };
    struct harness harness;
    struct shard_receive op = ask(1, 1);
    uint32_t by[2] = { 0 };
    uint64_t first;

    harness_init(&harness, &limits);
    (void)harness_send(&harness, TOPIC, 0, "not acknowledged", NULL);
    cr_assert_eq(receive(&harness, &op, &first), 1);
    for (uint32_t i = 0; i < 2000; i++) {
        send_large(&harness, i == 100 ? 0 : 1);
        if (i == 0)
            first = harness.block_count - 1;
    }
    for (uint32_t i = 0; i < 50; i++)
        harness_load(&harness, first + i);
    for (uint32_t i = 0; i < 4; i++)
        cr_assert_eq(receive_and_ack(&harness, &op, by), 1);
    cr_assert_eq(by[0], 0);
    harness.now_ms += 1000;
    for (uint32_t i = 0; i < 2; i++)
        cr_assert_eq(receive_and_ack(&harness, &op, by), 1);
    cr_expect_eq(by[0], 1, "%u, and %u of the other", by[0], by[1]);
    harness_deinit(&harness);
}
