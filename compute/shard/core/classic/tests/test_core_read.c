/* Goal: where queues begin and end, where groups stand, and messages by offset are told as they
 * are, each behind a record of this owner; a group set to an offset goes on there, also back.
 * Method: one queue with a known history, all kinds of questions, memory emptied. */
#include <criterion/criterion.h>

#include "compute/shard/core/classic/core_read.h"
#include "compute/shard/core/tests/shard_harness.h"

#define TOPIC 7
#define GROUP 3
#define COUNT 10u

static void fill(struct harness *harness)
{
    struct shard_limits limits = { 0 };

    harness_init(harness, &limits);
    for (uint32_t i = 0; i < COUNT; i++) { /* 100 ms apart, two in a block */
        (void)harness_send(harness, TOPIC, 0, "body", i % 2 == 0 ? "even" : "odd");
        if (i % 2 == 1)
            harness_flush(harness);
        harness->now_ms += 100;
    }
}

static enum status query(struct harness *harness, struct shard_query *op)
{
    enum status status;

    shard_core_time(&harness->core, harness->now_ms);
    while ((status = core_read_query(&harness->core, op)) == STATUS_AGAIN) {
        if (op->head.wait.load_position != SHARD_NO_POSITION)
            harness_load(harness, op->head.wait.load_position);
    }
    cr_expect_eq(op->head.wait.position, shard_core_position(&harness->core), "behind a barrier");
    harness_flush(harness);
    return status;
}

static enum status pull(struct harness *harness, struct pull_work *work, struct shard_pull *op)
{
    enum status status;

    core_read_pull_init(work, op, &harness->mem);
    while ((status = core_read_pull(&harness->core, work)) == STATUS_AGAIN)
        harness_load(harness, op->head.wait.load_position);
    harness_flush(harness);
    if (status == STATUS_OK)
        cr_assert_eq(core_read_pull_answer(work), STATUS_OK);
    return status;
}

Test(core_read, offsets)
{
    static const struct {
        uint8_t kind;
        uint64_t time_ms; /* after the first message */
        uint64_t want;
    } cases[] = {
        { SHARD_OFFSET_MIN, 0, 0 },
        { SHARD_OFFSET_MAX, 0, COUNT },
        { SHARD_OFFSET_TIME, 0, 0 },
        { SHARD_OFFSET_TIME, 1, 1 },
        { SHARD_OFFSET_TIME, 100, 1 },
        { SHARD_OFFSET_TIME, 899, 9 },
        { SHARD_OFFSET_TIME, 901, COUNT },
        { SHARD_OFFSET_TIME, 1000000, COUNT },
    };

    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        struct harness harness;
        struct shard_query op = { .topic = { TOPIC },
            .kind = cases[i].kind,
            .time_ms = HARNESS_START_MS + cases[i].time_ms };

        fill(&harness);
        harness_take_over(&harness);
        cr_expect_eq(query(&harness, &op), STATUS_OK);
        cr_expect_eq(op.offset, cases[i].want, "case %zu: %llu", i, (unsigned long long)op.offset);
        op.queue = 1; /* nothing was ever sent there */
        cr_expect_eq(query(&harness, &op), STATUS_OK);
        cr_expect_eq(op.offset, 0);
        harness_deinit(&harness);
    }
}

Test(core_read, a_group_goes_where_it_is_set)
{
    struct harness harness;
    struct receive_work work;
    struct shard_query ask = { .topic = { TOPIC }, .kind = SHARD_OFFSET_GROUP, .group = { GROUP } };
    struct shard_receive receive = {
        .group = { GROUP }, .topic = { TOPIC }, .message_max = 4, .invisible_ms = 1000
    };
    struct shard_offset_set set = { .group = { GROUP }, .topic = { TOPIC }, .offset = 2 };

    fill(&harness);
    cr_expect_eq(query(&harness, &ask), STATUS_NOT_FOUND);
    cr_assert_eq(harness_receive(&harness, &work, &receive), STATUS_OK);
    core_receive_deinit(&work);
    cr_expect_eq(harness_ack(&harness, GROUP, TOPIC, 0, 0, 1), STATUS_OK);
    cr_expect_eq(query(&harness, &ask), STATUS_OK);
    cr_expect_eq(ask.offset, 1, "the first that is not acknowledged");

    cr_expect_eq(core_read_set(&harness.core, &set), STATUS_OK);
    cr_expect_eq(query(&harness, &ask), STATUS_OK);
    cr_expect_eq(ask.offset, 2);
    cr_expect_eq(
        harness_ack(&harness, GROUP, TOPIC, 0, 3, 1), STATUS_NOT_FOUND, "not its any more");
    cr_assert_eq(harness_receive(&harness, &work, &receive), STATUS_OK);
    cr_expect_eq(receive.messages[0].offset, 2);
    cr_expect_eq(receive.messages[0].attempt, 1);
    core_receive_deinit(&work);
    set.offset = COUNT + 1;
    cr_expect_eq(core_read_set(&harness.core, &set), STATUS_INVALID);
    set.offset = COUNT;
    cr_expect_eq(core_read_set(&harness.core, &set), STATUS_OK);
    cr_expect_eq(harness_receive(&harness, &work, &receive), STATUS_NOT_FOUND);
    core_receive_deinit(&work);
    harness_flush(&harness);
    cr_expect_eq(harness_replay(&harness, 0, false), shard_state_hash(&harness.core.state));
    harness_deinit(&harness);
}

/* A group's first poll begins with such queries, before any receive reaches the shard. */
Test(core_read, no_group_begins_in_a_shard_that_may_not_grow)
{
    struct harness harness;
    struct shard_query op = { .topic = { TOPIC },
        .group = { GROUP },
        .kind = SHARD_OFFSET_GROUP,
        .time_ms = HARNESS_START_MS };

    fill(&harness);
    cr_assert_eq(query(&harness, &op), STATUS_OK);
    uint64_t before_bytes = shard_state_memory(&harness.core.state);
    harness.core.restriction = SHARD_NO_GROWTH;
    cr_expect_eq(query(&harness, &op), STATUS_OK, "it stands there");
    op.queue = 5;
    cr_expect_eq(core_read_query(&harness.core, &op), STATUS_OVERLOAD);
    cr_expect_eq(shard_state_memory(&harness.core.state), before_bytes);
    harness.core.restriction = SHARD_FEW_UNACKED;
    cr_expect_eq(query(&harness, &op), STATUS_OK);
    harness_deinit(&harness);
}

/* A group that stands nowhere begins where it is told to, and is there from then on. */
Test(core_read, a_group_begins)
{
    static const struct {
        uint64_t age_ms; /* of the queue */
        uint64_t time_ms, want;
    } cases[] = {
        { SHARD_YOUNG_MS + 60000, 450, 5 },                            /* not its history */
        { SHARD_YOUNG_MS + 60000, 1000000, COUNT }, { 60000, 450, 0 }, /* a young queue has none */
    };

    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        struct harness harness;
        struct shard_query op = {
            .topic = { TOPIC }, .group = { GROUP }, .kind = SHARD_OFFSET_GROUP
        };

        fill(&harness);
        harness.now_ms = HARNESS_START_MS + cases[i].age_ms;
        cr_assert_eq(query(&harness, &op), STATUS_NOT_FOUND);
        op.time_ms = HARNESS_START_MS + cases[i].time_ms;
        cr_assert_eq(query(&harness, &op), STATUS_OK);
        cr_expect_eq(op.offset, cases[i].want, "case %zu: %llu", i, (unsigned long long)op.offset);
        op.time_ms = 1;
        op.walk_offset = op.walk_position = 0;
        cr_assert_eq(query(&harness, &op), STATUS_OK);
        cr_expect_eq(op.offset, cases[i].want, "once and for all");
        op.queue = 5; /* nothing came to it yet: all that will is the group's */
        cr_assert_eq(query(&harness, &op), STATUS_OK);
        cr_expect_eq(op.offset, 0);
        harness_deinit(&harness);
    }
}

Test(core_read, pulls)
{
    struct bytes odd[] = { BYTES_LITERAL("odd") }, none[] = { BYTES_LITERAL("none") };
    const struct {
        uint64_t offset;
        uint32_t message_max;
        const struct bytes *tags;
        enum status want;
        uint32_t count;
        uint64_t next;
    } cases[] = {
        { 0, 32, NULL, STATUS_OK, COUNT, COUNT },
        { 3, 4, NULL, STATUS_OK, 1, 4 }, /* cold */
        { 3, 4, NULL, STATUS_OK, 4, 7 },
        { COUNT, 4, NULL, STATUS_NOT_FOUND, 0, COUNT },
        { 0, 3, odd, STATUS_OK, 3, 6 },
        { 2, 4, none, STATUS_NOT_FOUND, 0, COUNT }, /* cold */
        { COUNT + 1, 4, NULL, STATUS_INVALID, 0, COUNT },
    };

    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        struct harness harness;
        static struct pull_work work;
        struct shard_pull op = { .topic = { TOPIC },
            .offset = cases[i].offset,
            .message_max = cases[i].message_max,
            .filter.tags = cases[i].tags,
            .filter.tag_count = cases[i].tags != NULL ? 1 : 0 };

        fill(&harness);
        harness_take_over(&harness);
        for (uint64_t block = 0; i % 2 == 0 && block < harness.block_count; block++)
            harness_load(&harness, block); /* else what is there ends where memory ends */
        cr_expect_eq(pull(&harness, &work, &op), cases[i].want, "case %zu", i);
        cr_expect_eq(work.taken_count, cases[i].count, "case %zu", i);
        cr_expect_eq(work.at, cases[i].next, "case %zu", i);
        if (cases[i].count > 0)
            cr_expect_eq(op.messages[0].attempt, 0, "not a delivery");
        cr_expect_eq(op.max_offset, COUNT);
        core_read_pull_deinit(&work);
        cr_expect_eq(harness.core.state.delivery_count, 0);
        harness_deinit(&harness);
    }
}

Test(core_read, below_what_retention_left)
{
    struct harness harness;
    static struct pull_work work;
    struct shard_pull op = { .topic = { TOPIC }, .message_max = 4 };
    struct shard_query ask = { .topic = { TOPIC }, .kind = SHARD_OFFSET_MIN };
    struct shard_offset_set set = { .group = { GROUP }, .topic = { TOPIC } };

    fill(&harness);
    shard_core_trim(&harness.core, harness.block_count);
    cr_expect_eq(query(&harness, &ask), STATUS_OK);
    cr_expect_gt(ask.offset, 0);
    cr_expect_eq(pull(&harness, &work, &op), STATUS_INVALID);
    cr_expect_eq(work.at, ask.offset);
    core_read_pull_deinit(&work);
    cr_expect_eq(core_read_set(&harness.core, &set), STATUS_OK);
    uint64_t min = ask.offset;
    ask.kind = SHARD_OFFSET_GROUP;
    ask.group.value = GROUP;
    cr_expect_eq(query(&harness, &ask), STATUS_OK);
    cr_expect_eq(ask.offset, min);
    harness_deinit(&harness);
}

/* Allows as many messages as its context counts. */
static bool take_counted(struct shard_op *op, uint8_t type, size_t body_bytes)
{
    unsigned *left = (unsigned *)op->allowance.context;

    (void)type;
    cr_assert_eq(body_bytes, 4);
    if (*left == 0)
        return false;
    --*left;
    return true;
}

Test(core_read, a_pull_stops_at_its_allowance)
{
    const struct bytes odd = BYTES_LITERAL("odd");
    unsigned left = 2;
    struct shard_pull op = { .head.allowance = { .take = take_counted, .context = &left },
        .topic = { TOPIC },
        .message_max = 32,
        .filter.tags = &odd,
        .filter.tag_count = 1 };
    struct harness harness;
    struct pull_work work;

    fill(&harness);
    cr_assert_eq(pull(&harness, &work, &op), STATUS_OK);
    cr_assert_eq(op.message_count, 2, "what the filter passes over costs nothing");
    cr_assert_eq(op.offset = work.at, 5);
    core_read_pull_deinit(&work);
    cr_assert_eq(pull(&harness, &work, &op), STATUS_THROTTLED);
    cr_assert_eq(work.at, 5);
    core_read_pull_deinit(&work);
    harness_deinit(&harness);
}

Test(core_read, so_does_a_receive_and_the_next_one_goes_on_there)
{
    unsigned left = 3;
    struct shard_receive op = { .head.allowance = { .take = take_counted, .context = &left },
        .group = { GROUP },
        .topic = { TOPIC },
        .message_max = 32,
        .invisible_ms = 1000 };
    struct harness harness;
    struct receive_work work;

    fill(&harness);
    for (unsigned round = 0; round < 2; round++) { /* fresh ones; then due ones and a fresh one */
        cr_assert_eq(harness_receive(&harness, &work, &op), STATUS_OK);
        cr_assert_eq(op.message_count, 3 + round);
        cr_assert_eq(op.messages[2 + round].attempt, 1);
        cr_assert_eq(op.messages[2 + round].offset, 2 + round);
        core_receive_deinit(&work);
        harness.now_ms += 2000;
        cr_assert_eq(harness_receive(&harness, &work, &op), STATUS_THROTTLED);
        core_receive_deinit(&work);
        left = 4;
    }
    harness_deinit(&harness);
}
