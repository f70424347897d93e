/* Goal: a message is delivered as often as its group says, then it is a dead letter of the group,
 * once, whole, with its origin, in a queue that is read like others; with no space it waits, and a
 * client may give a message up before. Method: one group with three attempts, receives and time. */
#include <criterion/criterion.h>

#include "compute/shard/core/ops/core_dead.h"
#include "compute/shard/core/receive/core_ack.h"
#include "compute/shard/core/receive/core_receive.h"
#include "compute/shard/core/classic/core_read.h"
#include "compute/shard/core/tests/shard_harness.h"

#define TOPIC      7
#define GROUP      3
#define DEAD_QUEUE 2

static struct shard_receive ask(uint64_t topic, uint64_t group)
{
    return (struct shard_receive){ .group = { group },
        .topic = { topic },
        .message_max = 32,
        .invisible_ms = 1000,
        .retry = {
            .attempt_max = 3, .dead_queue = DEAD_QUEUE, .topic_name = BYTES_LITERAL("orders") } };
}

static enum status receive(
    struct harness *harness, struct shard_receive op, uint32_t *attempt, struct receive_work *work)
{
    enum status status = harness_receive(harness, work, &op);

    *attempt = status == STATUS_OK ? op.messages[0].attempt : 0;
    return status;
}

static void use_up(struct harness *harness)
{
    struct receive_work work;
    uint32_t attempt;

    for (uint32_t i = 1; i <= 3; i++) {
        cr_assert_eq(receive(harness, ask(TOPIC, GROUP), &attempt, &work), STATUS_OK);
        cr_assert_eq(attempt, i);
        cr_assert_eq(work.taken_count, 1);
        core_receive_deinit(&work);
        harness->now_ms += 1000;
    }
}

static void expect_replay(struct harness *harness)
{
    harness_flush(harness);
    cr_expect_eq(harness_replay(harness, 0, false), shard_state_hash(&harness->core.state));
}

Test(core_dead, after_the_last_attempt)
{
    struct shard_limits limits = { 0 };
    struct harness harness;
    struct receive_work work;
    uint32_t attempt;

    harness_init(&harness, &limits);
    (void)harness_send(&harness, TOPIC, 5, "body", "t");
    use_up(&harness);
    cr_expect_eq(receive(&harness, ask(TOPIC, GROUP), &attempt, &work), STATUS_NOT_FOUND);
    core_receive_deinit(&work);
    cr_expect_eq(harness.core.dead_count, 1);
    const struct consumption *group = shard_state_consumption(
        &harness.core.state, (struct group_id){ GROUP }, (struct topic_id){ TOPIC }, 5);
    cr_expect_eq(group->unacked_count, 0, "the source is done");
    cr_expect_eq(
        harness_ack(&harness, GROUP, TOPIC, 5, 0, 3), STATUS_OK, "done as if acknowledged");

    struct shard_receive op = ask(topic_dead((struct group_id){ GROUP }).value, 9);
    cr_assert_eq(harness_receive(&harness, &work, &op), STATUS_OK);
    cr_expect_eq(op.message_count, 1);
    const struct record_message *message = &op.messages[0];
    cr_expect_eq(message->queue, DEAD_QUEUE);
    cr_expect_eq(message->offset, 0);
    cr_expect_eq(message->attempt, 1, "attempts count from the start");
    cr_expect(bytes_equal_text(message->body, "body"));
    cr_expect(bytes_equal_text(message->message_id, "id-0"));
    cr_expect(message->has_tag && bytes_equal_text(message->tag, "t"));
    cr_expect(message->has_origin_topic && bytes_equal_text(message->origin_topic, "orders"));
    core_receive_deinit(&work);
    expect_replay(&harness);
    harness_deinit(&harness);
}

/* Also from a later owner whose cache is empty: then its block is loaded first. */
Test(core_dead, after_a_take_over_and_from_a_cold_block)
{
    struct shard_limits limits = { 0 };
    struct harness harness;
    struct receive_work work;
    uint32_t attempt;

    harness_init(&harness, &limits);
    (void)harness_send(&harness, TOPIC, 0, "body", NULL);
    use_up(&harness);
    harness_take_over(&harness);
    cr_expect_eq(receive(&harness, ask(TOPIC, GROUP), &attempt, &work), STATUS_NOT_FOUND);
    core_receive_deinit(&work);
    cr_expect_eq(harness.load_count, 1);
    struct shard_receive op = ask(topic_dead((struct group_id){ GROUP }).value, 9);
    cr_expect_eq(harness_receive(&harness, &work, &op), STATUS_OK);
    core_receive_deinit(&work);
    expect_replay(&harness);
    harness_deinit(&harness);
}

Test(core_dead, many_at_once_come_in_bounded_calls_and_each_once)
{
    struct shard_limits limits = { 0 };
    struct harness harness;
    struct receive_work work;
    struct shard_receive op = ask(TOPIC, GROUP);
    uint32_t count = 0;

    harness_init(&harness, &limits);
    for (uint32_t i = 0; i < 200; i++)
        (void)harness_send(&harness, TOPIC, i % 4, "body", NULL);
    op.retry.attempt_max = 1;
    for (uint32_t round = 0; round < 7; round++) {
        cr_assert_eq(harness_receive(&harness, &work, &op), STATUS_OK);
        core_receive_deinit(&work);
    }
    harness.now_ms += 1000;
    cr_assert_eq(harness_receive(&harness, &work, &op), STATUS_NOT_FOUND);
    core_receive_deinit(&work);
    cr_expect_eq(harness.core.dead_count, 200);
    op = ask(topic_dead((struct group_id){ GROUP }).value, 9);
    while (harness_receive(&harness, &work, &op) == STATUS_OK) {
        count += op.message_count;
        core_receive_deinit(&work);
    }
    core_receive_deinit(&work);
    cr_expect_eq(count, 200);
    expect_replay(&harness);
    harness_deinit(&harness);
}

Test(core_dead, waits_while_storage_is_full)
{
    struct shard_limits limits = { 0 };
    struct harness harness;
    struct receive_work work;
    uint32_t attempt;

    harness_init(&harness, &limits);
    (void)harness_send(&harness, TOPIC, 0, "body", NULL);
    use_up(&harness);
    harness.core.is_full = true;
    cr_expect_eq(receive(&harness, ask(TOPIC, GROUP), &attempt, &work), STATUS_NOT_FOUND);
    core_receive_deinit(&work);
    cr_expect_eq(harness.core.dead_count, 0);
    harness.core.is_full = false;
    harness.core.is_reserve_used = true;
    harness.now_ms += CORE_DEAD_LATER_MS;
    cr_expect_eq(receive(&harness, ask(TOPIC, GROUP), &attempt, &work), STATUS_NOT_FOUND);
    core_receive_deinit(&work);
    cr_expect_eq(harness.core.dead_count, 0, "the instance has used up its reserve");
    harness.core.is_reserve_used = false;
    cr_expect_eq(receive(&harness, ask(TOPIC, GROUP), &attempt, &work), STATUS_NOT_FOUND);
    core_receive_deinit(&work);
    cr_expect_eq(harness.core.dead_count, 0, "later");
    harness.now_ms += CORE_DEAD_LATER_MS;
    cr_expect_eq(receive(&harness, ask(TOPIC, GROUP), &attempt, &work), STATUS_NOT_FOUND);
    core_receive_deinit(&work);
    cr_expect_eq(harness.core.dead_count, 1);
    expect_replay(&harness);
    harness_deinit(&harness);
}

Test(core_dead, a_refused_request_does_not_shorten_the_invisible_time)
{
    struct shard_limits limits = { 0 };
    struct harness harness;
    struct receive_work work;
    uint32_t attempt;
    struct shard_receive receive_op = ask(TOPIC, GROUP);
    struct shard_dead op = {
        .group = { GROUP }, .topic = { TOPIC }, .attempt = 1, .retry = receive_op.retry
    };

    harness_init(&harness, &limits);
    (void)harness_send(&harness, TOPIC, 0, "body", NULL);
    receive_op.invisible_ms = 3 * CORE_DEAD_LATER_MS;
    cr_assert_eq(receive(&harness, receive_op, &attempt, &work), STATUS_OK);
    core_receive_deinit(&work);
    harness.core.is_full = true;
    cr_expect_eq(core_dead(&harness.core, &op), STATUS_FULL);
    harness.core.is_full = false;
    harness.now_ms += 2 * CORE_DEAD_LATER_MS;
    cr_expect_eq(receive(&harness, receive_op, &attempt, &work), STATUS_NOT_FOUND);
    core_receive_deinit(&work);
    harness_deinit(&harness);
}

Test(core_dead, a_dead_letter_that_dies_keeps_its_first_origin)
{
    struct shard_limits limits = { 0 };
    struct harness harness;
    struct receive_work work;
    struct shard_receive op;
    uint32_t attempt;

    harness_init(&harness, &limits);
    (void)harness_send(&harness, TOPIC, 0, "body", NULL);
    use_up(&harness);
    (void)receive(&harness, ask(TOPIC, GROUP), &attempt, &work);
    core_receive_deinit(&work);
    op = ask(topic_dead((struct group_id){ GROUP }).value, 2); /* sorts before the source's */
    op.retry.attempt_max = 1;
    op.retry.topic_name = BYTES_LITERAL("%DLQ%three");
    cr_assert_eq(harness_receive(&harness, &work, &op), STATUS_OK);
    core_receive_deinit(&work);
    harness.now_ms += 1000;
    cr_assert_eq(harness_receive(&harness, &work, &op), STATUS_NOT_FOUND);
    core_receive_deinit(&work);
    op = ask(topic_dead((struct group_id){ 2 }).value, 9);
    cr_assert_eq(harness_receive(&harness, &work, &op), STATUS_OK);
    cr_expect(bytes_equal_text(op.messages[0].origin_topic, "orders"));
    core_receive_deinit(&work);
    expect_replay(&harness);
    harness_deinit(&harness);
}

Test(core_dead, given_up_by_its_client)
{
    static const struct {
        uint64_t offset;
        uint32_t attempt;
        uint64_t later_ms;
        enum status want;
    } cases[] = {
        { 0, 1, 0, STATUS_OK },
        { 0, 2, 0, STATUS_NOT_FOUND }, /* no such delivery */
        { 1, 1, 0, STATUS_NOT_FOUND },
        { 0, 1, 1000, STATUS_EXPIRED },
    };
    struct shard_limits limits = { 0 };

    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        struct harness harness;
        struct receive_work work;
        uint32_t attempt;
        struct shard_dead op = { .group = { GROUP },
            .topic = { TOPIC },
            .offset = cases[i].offset,
            .attempt = cases[i].attempt,
            .retry = ask(TOPIC, GROUP).retry };

        harness_init(&harness, &limits);
        (void)harness_send(&harness, TOPIC, 0, "body", NULL);
        cr_assert_eq(receive(&harness, ask(TOPIC, GROUP), &attempt, &work), STATUS_OK);
        core_receive_deinit(&work);
        shard_core_time(&harness.core, harness.now_ms + cases[i].later_ms);
        cr_expect_eq(core_dead(&harness.core, &op), cases[i].want, "case %zu", i);
        if (cases[i].want == STATUS_OK) {
            harness_flush(&harness);
            cr_expect_eq(core_dead(&harness.core, &op), STATUS_EXPIRED, "once");
        }
        cr_expect_eq(harness.core.dead_count, cases[i].want == STATUS_OK ? 1 : 0);
        expect_replay(&harness);
        harness_deinit(&harness);
    }
}
