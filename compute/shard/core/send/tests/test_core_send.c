/* Goal: all messages of a send or none; what does not fit is refused with the reason; a large batch
 * spans blocks and is whole. */
#include <criterion/criterion.h>

#include "compute/shard/core/core_dispatch.h"
#include "compute/shard/core/tests/shard_harness.h"

static struct harness harness;

static enum status send(
    const struct record_message *messages, uint32_t count, struct shard_send *op)
{
    *op = (struct shard_send){
        .topic = { 7 }, .queue = 1, .messages = messages, .message_count = count
    };
    return core_send(&harness.core, op);
}

Test(core_send, refusals_leave_nothing)
{
    struct shard_limits limits = { .pending_bytes_max = 10000 };
    static uint8_t body[BODY_BYTES_MAX + 1];
    struct bytes long_key = bytes_make(body, RECORD_TEXT_BYTES_MAX);
    struct shard_send op;

    harness_init(&harness, &limits);
    struct record_message good = { .body = BYTES_LITERAL("x") };
    struct record_message batch[2] = { good, good };
    batch[1].body = bytes_make(body, sizeof(body));
    cr_expect_eq(send(batch, 2, &op), STATUS_TOO_LARGE, "one of two");
    batch[1] = good;
    batch[1].keys = &long_key;
    batch[1].key_count = 1;
    cr_expect_eq(send(batch, 2, &op), STATUS_TOO_LARGE, "a key that no reader takes");
    batch[1].key_count = RECORD_KEYS_MAX + 1;
    cr_expect_eq(send(batch, 2, &op), STATUS_TOO_LARGE, "too many keys");
    harness.core.is_full = true;
    cr_expect_eq(send(&good, 1, &op), STATUS_FULL);
    harness.core.is_full = false;
    cr_expect_eq(harness.core.open, NULL, "nothing was written");

    struct record_message large = { .body = bytes_make(body, 20000) };
    cr_expect_eq(send(&large, 1, &op), STATUS_OK, "one may pass the limit when nothing waits");
    cr_expect_eq(send(&good, 1, &op), STATUS_OVERLOAD);
    cr_expect(
        !shard_core_is_overloaded(&harness.core, 0, false) || harness.core.pending_bytes > 12500);
    harness_flush(&harness); /* durable */
    cr_expect_eq(send(&good, 1, &op), STATUS_OK);
    cr_expect_eq(op.first_offset, 1);
    harness_deinit(&harness);
}

Test(core_send, a_batch_spans_blocks_with_dense_offsets)
{
    struct shard_limits limits = { 0 };
    static uint8_t body[BODY_BYTES_MAX];
    struct record_message batch[4];
    struct shard_send op;

    harness_init(&harness, &limits);
    for (uint32_t i = 0; i < 4; i++)
        batch[i] = (struct record_message){ .body = bytes_make(body, sizeof(body) - i) };
    cr_expect_eq(send(batch, 4, &op), STATUS_OK);
    cr_expect_eq(op.first_offset, 0);
    cr_expect_eq(op.head.wait.position, 3, "answered with the last block");
    cr_expect_eq(send(batch, 1, &op), STATUS_OK);
    cr_expect_eq(op.first_offset, 4);
    harness_flush(&harness);
    cr_expect_eq(harness.block_count, 5);
    for (uint64_t i = 0; i < harness.block_count; i++)
        cr_expect_leq(harness.blocks[i].raw_bytes, BLOCK_RAW_BYTES_MAX);
    harness_deinit(&harness);
}

Test(core_send, a_batch_that_fits_a_block_is_in_one)
{
    struct shard_limits limits = { 0 };
    static uint8_t body[600000];
    struct record_message batch[8];
    struct shard_send op;

    harness_init(&harness, &limits);
    for (uint32_t i = 0; i < 8; i++)
        batch[i] = (struct record_message){ .body = bytes_make(body, sizeof(body)) };
    cr_expect_eq(send(batch, 1, &op), STATUS_OK);
    cr_expect_eq(send(batch, 8, &op), STATUS_OK);
    cr_expect_eq(op.head.wait.position, 1);
    cr_expect_eq(send(batch, 1, &op), STATUS_OK);
    cr_expect_eq(op.head.wait.position, 2, "not above the target for others");
    cr_expect_eq(send(batch, 8, &op), STATUS_OK);
    cr_expect_eq(op.head.wait.position, 3);
    harness_flush(&harness);
    cr_expect_eq(harness.block_count, 4);
    cr_expect_eq(harness.blocks[1].record_count, 8);
    cr_expect_eq(harness.blocks[3].record_count, 8);
    harness_deinit(&harness);
}

Test(core_send, store_time_never_falls)
{
    struct shard_limits limits = { 0 };
    struct record_message good = { .body = BYTES_LITERAL("x") };
    struct shard_send op;

    harness_init(&harness, &limits);
    shard_core_time(&harness.core, 5000000);
    cr_expect_eq(send(&good, 1, &op), STATUS_OK);
    cr_expect_eq(op.store_time_ms, 5000000);
    shard_core_time(&harness.core, 4000000); /* the clock went back */
    cr_expect_eq(send(&good, 1, &op), STATUS_OK);
    cr_expect_eq(op.store_time_ms, 5000000);
    harness_deinit(&harness);
}

/* What a producer repeats is stored once, for a minute, also across an owner; what only looks alike
 * is another message. */
Test(core_send, a_message_sent_again_keeps_its_place)
{
    struct shard_limits limits = { 0 };
    struct record_message messages[] = {
        { .message_id = BYTES_LITERAL("a"), .body = BYTES_LITERAL("one") },
        { .message_id = BYTES_LITERAL("b"), .body = BYTES_LITERAL("two") },
        { .message_id = BYTES_LITERAL("a"), .body = BYTES_LITERAL("one") },
    };
    struct shard_send op = { .topic = { 7 }, .queue = 1, .messages = messages, .message_count = 3 };

    harness_init(&harness, &limits);
    cr_assert_eq(core_send(&harness.core, &op), STATUS_OK);
    cr_expect_eq(op.offsets[0], 0);
    cr_expect_eq(op.offsets[1], 1);
    cr_expect_eq(op.offsets[2], 0, "twice in one request");
    harness_flush(&harness);
    harness_take_over(&harness);
    shard_core_time(&harness.core, harness.now_ms);
    op.queue = 5; /* another of this shard's */
    op.message_count = 2;
    cr_assert_eq(core_send(&harness.core, &op), STATUS_OK);
    cr_expect_eq(op.offsets[1], 1);
    cr_expect_eq(op.queue, 1);
    cr_expect_eq(op.head.wait.position, shard_core_position(&harness.core), "behind a barrier");
    cr_expect_eq(harness.core.message_count, 0);
    cr_expect_eq(harness.core.duplicate_count, 2);
    messages[1].body = BYTES_LITERAL("other");
    cr_assert_eq(core_send(&harness.core, &op), STATUS_OK);
    cr_expect_eq(op.offsets[0], 0);
    cr_expect_eq(op.offsets[1], 2);
    messages[1].body = BYTES_LITERAL("two");
    shard_core_time(&harness.core, harness.now_ms + SENT_IDS_MS);
    op.queue = 1;
    cr_assert_eq(core_send(&harness.core, &op), STATUS_OK);
    cr_expect_eq(op.offsets[0], 3, "after a minute it is another one");
    harness_flush(&harness);
    cr_expect_eq(harness_replay(&harness, 0, false), shard_state_hash(&harness.core.state));
    harness_deinit(&harness);
}

Test(core_send, a_checkpoint_has_the_ids)
{
    struct shard_limits limits = { 0 };
    struct record_message message = { .message_id = BYTES_LITERAL("a"),
        .body = BYTES_LITERAL("one") };
    struct shard_send op = { .topic = { 7 }, .messages = &message, .message_count = 1 };

    harness_init(&harness, &limits);
    (void)harness_send(&harness, 7, 0, "before", NULL);
    cr_assert_eq(core_send(&harness.core, &op), STATUS_OK);
    harness_flush(&harness);
    uint64_t begin = harness.block_count + 1;
    while (!core_dispatch_checkpoint_step(&harness.core))
        ;
    harness.checkpoint = begin;
    harness_flush(&harness);
    harness_take_over(&harness);
    shard_core_time(&harness.core, harness.now_ms);
    cr_assert_eq(core_send(&harness.core, &op), STATUS_OK);
    cr_expect_eq(op.first_offset, 1);
    cr_expect_eq(harness.core.duplicate_count, 1);
    harness_deinit(&harness);
}
