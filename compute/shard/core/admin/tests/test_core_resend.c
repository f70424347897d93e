/* Goal: a resent dead letter comes to its group and to no other, from attempt 1, once for an
 * order that is repeated; a log that ends anywhere has it as a dead letter or as both. Method: a
 * core over a log in memory, with two groups. */
#include "compute/shard/core/tests/search_harness.h"

#define OURS  7u
#define OTHER 8u

static struct harness h;
static const uint32_t format = FORMAT_TYPES;

/* How many messages the group gets; each is acknowledged unless it fails. */
static uint32_t consume(uint64_t group, bool fails)
{
    struct shard_receive op = { .group = { group },
        .topic = { 1 },
        .message_max = RECEIVE_MESSAGES_MAX,
        .invisible_ms = 10,
        .retry = { .attempt_max = 1, .dead_queue = 3, .topic_name = BYTES_LITERAL("t") } };
    struct receive_work work;
    enum status status = harness_receive(&h, &work, &op);

    cr_assert(status == STATUS_OK || status == STATUS_NOT_FOUND);
    for (uint32_t i = 0; i < op.message_count; i++) {
        const struct record_message *message = &op.messages[i];

        cr_expect(message->attempt == 1 && message->key_count == 2 && !message->has_origin_topic);
        if (!fails)
            cr_assert_eq(harness_ack(&h, group, 1, message->queue, message->offset, 1), STATUS_OK);
    }
    core_receive_deinit(&work);
    harness_flush(&h);
    h.now_ms += 20;
    return op.message_count;
}

static void open_harness(void)
{
    harness_init(&h, &(struct shard_limits){ .cache_bytes_max = 4096 });
    search_own(&h, &format, 1);
    for (uint32_t i = 0; i < 3; i++)
        search_send(&h, 1, 0, i, 20);
    cr_assert_eq(consume(OTHER, false), 3);
    cr_assert_eq(consume(OURS, true), 3);
    cr_assert_eq(consume(OURS, true), 0);
}

static void close_harness(void)
{
    harness_deinit(&h);
}

TestSuite(core_resend, .init = open_harness, .fini = close_harness);

static enum status order(uint64_t offset, struct bytes *answer)
{
    uint8_t bytes[SEARCH_RESEND_BYTES_MAX];
    struct writer out = writer_make(bytes, sizeof(bytes));

    search_resend_encode(&out, &(struct search_resend){ { OURS }, 3, 1, { offset } });
    return harness_ask(&h, ASK_RESEND, writer_slice(&out), answer);
}

static enum search_resent resend(uint64_t offset)
{
    struct bytes answer;

    cr_assert_eq(order(offset, &answer), STATUS_OK);
    cr_assert_eq(answer.size_bytes, 1);
    return (enum search_resent)answer.base[0];
}

static void fail_over(void)
{
    harness_take_over(&h);
    search_own(&h, &format, 2);
}

static bool is_told(uint64_t group)
{
    struct shard_interest interest = { .group = { group }, .topic = { 1 } };

    core_interest_add(&h.core, &interest);
    bool is_firing = interest.is_firing;
    core_interest_remove(&h.core, &interest);
    return is_firing;
}

Test(core_resend, comes_to_its_group_alone)
{
    struct shard_interest waiting = { .group = { OURS }, .topic = { 1 } };

    core_interest_add(&h.core, &waiting);
    cr_assert_eq(resend(1), SEARCH_RESENT);
    cr_expect_eq(core_interest_take(&h.core), &waiting);
    cr_expect(is_told(OURS) && !is_told(OTHER));
    cr_expect_eq(consume(OTHER, false), 0);
    cr_expect_eq(consume(9, false), 3, "a new group gets what was sent");
    search_checkpoint(&h);
    fail_over();
    cr_expect_eq(consume(OURS, false), 1);
    cr_expect_eq(consume(OURS, false), 0);
    cr_expect_eq(shard_state_queue(&h.core.state, (struct topic_id){ 1 }, 0)->next_offset, 3);
    cr_expect_eq(h.core.state.message_count, 3, "it is no send");
}

Test(core_resend, a_receive_by_priority_gets_it)
{
    struct shard_receive op = { .group = { OURS },
        .topic = { 1 },
        .message_max = 1,
        .invisible_ms = 10,
        .filter = { .is_by_priority = true } };
    struct receive_work work;

    cr_assert_eq(resend(1), SEARCH_RESENT);
    cr_expect_eq(harness_receive(&h, &work, &op), STATUS_OK);
    core_receive_deinit(&work);
}

Test(core_resend, twice_is_once_and_it_may_die_again)
{
    cr_assert_eq(resend(0), SEARCH_RESENT);
    search_checkpoint(&h);
    fail_over();
    cr_assert_eq(resend(0), SEARCH_RESENT);
    cr_expect_eq(consume(OURS, true), 1);
    cr_expect_eq(consume(OURS, true), 0);
    cr_assert_eq(resend(3), SEARCH_RESENT);
    cr_expect_eq(consume(OURS, false), 1);
    cr_expect_eq(search_for(&h, SEARCH_BY_ID, "id", 0)->count, 5);
    const struct search_query resends = { .by = SEARCH_BY_PLACE,
        .floor = h.core.state.index.owner.position,
        .place_count = 1,
        .places = { { topic_dead((struct group_id){ OURS }), 3, SEARCH_WHOLE_QUEUE } } };
    cr_expect_eq(search_with(&h, resends, NULL)->count, 1);
}

/* The order is given again after each crash, as an operator would. */
Test(core_resend, a_log_that_ends_anywhere_loses_nothing)
{
    uint64_t before = h.block_count;

    for (uint64_t kept = 0; kept <= 3; kept++) {
        for (uint64_t offset = 0; offset < 3; offset++)
            cr_assert_eq(resend(offset), SEARCH_RESENT);
        while (h.block_count > before + kept)
            mem_free(&h.mem, h.blocks[--h.block_count].raw);
        fail_over();
        for (uint64_t offset = 0; offset < 3; offset++)
            cr_assert_eq(resend(offset), SEARCH_RESENT);
        uint32_t count = 0;
        for (int i = 0; i < 4; i++) /* a receive gives what it has in memory */
            count += consume(OURS, false);
        cr_expect_eq(count, 3);
        while (h.block_count > before)
            mem_free(&h.mem, h.blocks[--h.block_count].raw);
        fail_over();
    }
}

Test(core_resend, outlives_the_message_that_was_sent)
{
    const struct shard_queue *dead =
        shard_state_queue(&h.core.state, topic_dead((struct group_id){ OURS }), 3);

    shard_core_trim(&h.core, queue_index_first(&dead->index)->position);
    cr_assert_eq(shard_state_queue(&h.core.state, (struct topic_id){ 1 }, 0)->min_offset, 3);
    cr_assert_eq(resend(2), SEARCH_RESENT);
    cr_expect_eq(consume(OURS, false), 1);
}

Test(core_resend, says_what_is_gone_or_full)
{
    struct bytes answer;

    cr_expect_eq(resend(3), SEARCH_LETTER_GONE);
    h.core.is_full = true;
    cr_expect_eq(order(0, &answer), STATUS_FULL);
    h.core.is_full = false;
    cr_assert_eq(resend(0), SEARCH_RESENT);
    shard_core_forget(&h.core, (struct topic_id){ 0 }, (struct group_id){ OURS });
    cr_expect_null(shard_state_queue(
        &h.core.state, (struct topic_id){ 1 }, queue_resent((struct group_id){ OURS })));
    shard_core_forget(&h.core, (struct topic_id){ 1 }, (struct group_id){ 0 });
    cr_expect_eq(resend(1), SEARCH_TOPIC_GONE);
    cr_expect_eq(harness_ask(&h, ASK_RESEND, BYTES_LITERAL("\x07"), &answer), STATUS_INVALID);
}
