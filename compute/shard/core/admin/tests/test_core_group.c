/* Goal: lag and its ages are exact, also of messages in no memory; a reset puts a group where it
 * says, wakes its polls and ends its receipts, for later owners too. Method: a core with its log in
 * memory, shard 1 of 2, and so queues 0 and 2 of a topic whose base is 1. */
#include "compute/shard/core/admin/core_group.h"

#include <criterion/criterion.h>

#include "compute/shard/core/classic/core_read.h"
#include "compute/shard/core/core_dispatch.h"
#include "compute/shard/core/receive/core_ack.h"
#include "compute/shard/core/tests/shard_harness.h"

#define TOPIC        7u
#define GROUP        9u
#define INVISIBLE_MS 100000u

static const uint32_t format = ASK_FORMAT;
static struct harness h;
static uint8_t order; /* of its receives */

/* Forty messages in queue 0, a second apart and each in a block, of which the cache holds one. */
static void begin(void)
{
    harness_init(&h, &(struct shard_limits){ .cache_bytes_max = 1 });
    h.core.format = &format;
    h.shard_number = 1;
    for (unsigned i = 0; i < 40; i++) {
        (void)harness_send(&h, TOPIC, 0, "body", i % 2 == 0 ? "even" : "odd");
        harness_flush(&h);
        h.now_ms += 1000;
    }
}

static void end(void)
{
    harness_deinit(&h);
}

/* The first offset that it got; *given as in its receipts. */
static uint64_t receive(uint32_t count, uint64_t *given)
{
    struct shard_receive op = { .group = { GROUP },
        .topic = { TOPIC },
        .queue_count = 4,
        .queue_step = 2,
        .message_max = 1,
        .order = order,
        .invisible_ms = INVISIBLE_MS };
    uint64_t first = UINT64_MAX;

    for (uint32_t i = 0; i < count; i++) {
        struct receive_work work;

        cr_assert_eq(harness_receive(&h, &work, &op), STATUS_OK);
        first = u64_min(first, op.messages[0].offset);
        *given = op.head.wait.position + 1;
        core_receive_deinit(&work);
    }
    return first;
}

static struct group_queue lag(void)
{
    const uint64_t group = GROUP;
    struct group_queue row;
    struct reader in;

    cr_assert_eq(harness_ask(&h, ASK_GROUP_LAG, bytes_make(&group, 8), &in.rest), STATUS_OK);
    cr_assert_eq(reader_copy(&in, &row, sizeof(row)), STATUS_OK);
    return row;
}

static enum status reset(
    uint16_t verb, enum group_to to, uint64_t time_ms, struct group_move *moves)
{
    const struct group_topic topic = { { TOPIC }, 4, 1 };
    uint8_t bytes[64];
    struct writer out = writer_make(bytes, sizeof(bytes));
    struct reader in;

    group_reset_encode(&out, &(struct group_reset){ { GROUP }, (uint8_t)to, time_ms, 2,
                                 bytes_make(&topic, sizeof(topic)) });
    TRY(harness_ask(&h, verb, writer_slice(&out), &in.rest));
    if (reader_left(&in) == 0)
        return STATUS_END;
    cr_assert_eq(reader_left(&in), 2 * sizeof(*moves));
    return reader_copy(&in, moves, 2 * sizeof(*moves));
}

Test(core_group, lag_and_its_ages_are_exact, .init = begin, .fini = end)
{
    struct group_queue row = lag();
    uint64_t given;

    cr_expect(row.has_position == 0 && row.ready == 40 && row.lag_ms == 40000);
    (void)receive(6, &given);
    for (uint64_t offset = 0; offset < 5; offset++)
        cr_assert(offset == 3 || harness_ack(&h, GROUP, TOPIC, 0, offset, 1) == STATUS_OK);
    row = lag();
    cr_expect(row.committed == 3 && row.next == 6 && row.max_offset == 40);
    cr_expect(row.inflight == 2 && row.ready == 34);
    cr_expect(row.lag_ms == 37000 && row.inflight_ms == 37000 && row.ready_ms == 34000);
    struct shard_invisible nack = {
        .group = { GROUP }, .topic = { TOPIC }, .offset = 3, .attempt = 1
    };
    cr_assert_eq(core_ack_invisible(&h.core, &nack), STATUS_OK);
    row = lag();
    cr_expect(
        row.inflight == 1 && row.ready == 35 && row.lag_ms == 37000 && row.inflight_ms == 35000);
    h.now_ms += INVISIBLE_MS;
    row = lag();
    cr_expect(row.inflight == 0 && row.ready == 36 && row.inflight_ms == 0);
    cr_expect(
        row.first_time_ms == HARNESS_START_MS && row.last_time_ms == HARNESS_START_MS + 39000);
}

static void keep_row(struct group_id group, const struct group_queue *queue,
    UNUSED uint64_t buried_count, void *context)
{
    cr_expect_eq(group.value, GROUP);
    *(struct group_queue *)context = *queue;
}

Test(core_group, metrics_load_nothing_and_overstate_nothing, .init = begin, .fini = end)
{
    struct group_queue row;
    uint64_t given;

    (void)receive(3, &given);
    for (uint64_t offset = 0; offset < 3; offset++)
        cr_assert_eq(harness_ack(&h, GROUP, TOPIC, 0, offset, 1), STATUS_OK);
    harness_flush(&h);
    uint64_t load_count = h.load_count;
    core_group_each(&h.core, keep_row, &row);
    cr_expect(group_queue_lag(&row) == 37 && h.load_count == load_count);
    cr_expect_eq(row.lag_ms, 24000, "of offset 16, which the index knows");
}

Test(core_group, a_reset_goes_where_it_says, .init = begin, .fini = end)
{
    struct group_move moves[2];
    uint64_t given;

    (void)receive(2, &given);
    cr_assert_eq(reset(ASK_GROUP_PLAN, GROUP_TO_LATEST, 0, moves), STATUS_OK);
    cr_expect(moves[0].from == 0 && moves[0].to == 40 && moves[0].lag == 40 &&
              moves[0].had_position == 1);
    cr_expect(moves[1].queue == 2 && moves[1].to == 0 && moves[1].had_position == 0);
    cr_expect_eq(lag().inflight, 2, "a plan changes nothing");
    cr_assert_eq(reset(ASK_GROUP_RESET, GROUP_TO_TIME, HARNESS_START_MS + 20001, moves), STATUS_OK);
    cr_expect(moves[0].to == 21 && lag().inflight == 0);
    cr_expect_eq(receive(1, &given), 21);
    cr_assert_eq(reset(ASK_GROUP_RESET, GROUP_TO_LATEST, 0, moves), STATUS_OK);
    cr_expect(moves[1].had_position == 1 && lag().ready == 0);
    cr_assert_eq(reset(ASK_GROUP_RESET, GROUP_TO_EARLIEST, 0, moves), STATUS_OK);
    cr_expect_eq(receive(1, &given), 0);
    h.shard_number = 2; /* An added shard may have none of the topic's queues. */
    cr_expect_eq(reset(ASK_GROUP_RESET, GROUP_TO_LATEST, 0, moves), STATUS_END);
    cr_expect_eq(receive(1, &given), 1);
}

Test(core_group, a_reset_wakes_every_poll, .init = begin, .fini = end)
{
    struct shard_interest polls[3];
    struct group_move moves[2];

    cr_assert_eq(reset(ASK_GROUP_RESET, GROUP_TO_LATEST, 0, moves), STATUS_OK);
    for (unsigned i = 0; i < ARRAY_COUNT(polls); i++) {
        polls[i] = (struct shard_interest){ .group = { GROUP }, .topic = { TOPIC } };
        core_interest_add(&h.core, &polls[i]);
    }
    cr_assert_null(core_interest_take(&h.core));
    cr_assert_eq(reset(ASK_GROUP_RESET, GROUP_TO_EARLIEST, 0, moves), STATUS_OK);
    for (unsigned i = 0; i < ARRAY_COUNT(polls); i++)
        cr_expect_eq(core_interest_take(&h.core), &polls[i]);
}

static bool is_ended(uint64_t group, uint64_t given)
{
    const struct shard_ack ack = { .head = { .given = given, .wait.kind = SHARD_OP_ACK },
        .group = { group },
        .topic = { TOPIC } };

    return core_group_is_ended(&h.core, &ack.head);
}

Test(core_group, receipts_end_for_later_owners_too, .init = begin, .fini = end)
{
    struct group_move moves[2];
    uint64_t before, after;

    (void)receive(1, &before);
    cr_expect_not(is_ended(GROUP, before));
    cr_assert_eq(reset(ASK_GROUP_RESET, GROUP_TO_EARLIEST, 0, moves), STATUS_OK);
    cr_assert_eq(receive(1, &after), 0);
    for (unsigned owner = 0; owner < 3; owner++) {
        cr_expect(is_ended(GROUP, before) && is_ended(GROUP, 0), "owner %u", owner);
        cr_expect(!is_ended(GROUP, after) && !is_ended(GROUP + 1, before), "owner %u", owner);
        for (bool is_done = owner != 1; !is_done;)
            is_done = core_dispatch_checkpoint_step(&h.core);
        h.checkpoint = owner == 1 ? h.core.checkpoint_begin + 1 : h.checkpoint;
        harness_flush(&h);
        uint64_t hash = shard_state_hash(&h.core.state);
        harness_take_over(&h);
        h.core.format = &format;
        cr_expect_eq(shard_state_hash(&h.core.state), hash);
    }
}

/* All are of one message group, so one batch is out and the rest waits behind it. */
Test(core_group, an_ordered_group_has_lag_and_is_reset, .init = begin, .fini = end)
{
    struct group_move moves[2];
    uint64_t before, after;

    order = SHARD_ORDERED | SHARD_ORDER_ONE_LANE;
    for (uint64_t offset = 0; offset < 2; offset++) {
        cr_assert_eq(receive(1, &before), offset);
        cr_assert_eq(harness_ack(&h, GROUP, TOPIC, 0, offset, 1), STATUS_OK);
    }
    cr_assert_eq(receive(1, &before), 2);
    struct group_queue row = lag();
    cr_expect(row.committed == 2 && row.inflight == 1 && row.ready == 37);
    cr_expect(row.lag_ms == 38000 && row.ready_ms == 37000);
    cr_assert_eq(reset(ASK_GROUP_RESET, GROUP_TO_TIME, HARNESS_START_MS + 1000, moves), STATUS_OK);
    cr_expect(moves[0].lag == 38 && lag().ready == 39);
    cr_expect_eq(receive(1, &after), 1, "its lane is free, and goes on from there");
    cr_expect(is_ended(GROUP, before) && !is_ended(GROUP, after));
    cr_assert_eq(reset(ASK_GROUP_RESET, GROUP_TO_TIME, HARNESS_START_MS + 30000, moves), STATUS_OK);
    harness_take_over(&h);
    h.core.format = &format;
    cr_expect_eq(lag().ready, 10);
    cr_expect_eq(receive(1, &after), 30);
}

/* Queues beyond those that a topic can have, and those of an internal topic. */
Test(core_group, lite_topics_are_one_row, .init = begin, .fini = end)
{
    const uint64_t group = GROUP;
    struct group_queue rows[2];
    struct bytes answer;

    (void)harness_send(&h, TOPIC | UINT64_C(1) << 59, 0, "internal", NULL);
    for (uint32_t queue = 70000; queue < 70003; queue++) {
        struct shard_offset_set set = { .group = { GROUP }, .topic = { TOPIC }, .queue = queue };

        (void)harness_send(&h, TOPIC, queue, "lite", NULL);
        cr_assert(queue == 70001 || core_read_set(&h.core, &set) == STATUS_OK);
    }
    cr_assert_eq(harness_ask(&h, ASK_GROUP_LAG, bytes_make(&group, 8), &answer), STATUS_OK);
    cr_assert_eq(answer.size_bytes, sizeof(rows));
    memcpy(rows, answer.base, sizeof(rows));
    cr_expect(rows[1].queue == GROUP_LITE_QUEUE + 1 && rows[1].ready == 2);
}
