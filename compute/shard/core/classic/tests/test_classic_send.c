/* Goal: a classic batch gets consecutive offsets in one block or is refused whole, and only a true
 * repetition is taken for a resend. Method: a core with its log in memory. */
#include "compute/shard/core/classic/tests/classic_harness.h"

static struct record_message *batch_of(struct classic *test, uint32_t count, const char *body)
{
    struct record_message *messages =
        (struct record_message *)mem_alloc(&test->harness.mem, count * sizeof(*messages));

    for (uint32_t i = 0; i < count; i++)
        messages[i] = classic_message(test, body);
    return messages;
}

Test(classic_send, the_largest_batch_is_in_one_block_and_stored_once)
{
    struct classic test;
    struct shard_core *core = classic_begin(&test);
    struct record_message *messages = batch_of(&test, SEND_BATCH_MESSAGES_MAX, "small");
    struct shard_send op = {
        .topic = TOPIC, .messages = messages, .message_count = SEND_BATCH_MESSAGES_MAX
    };

    classic_fill(&test, "ab");
    cr_assert_eq(core_dispatch_send(core, &op), STATUS_OK);
    cr_expect_eq(op.first_offset, 2);
    harness_flush(&test.harness);
    cr_expect_eq(test.harness.blocks[op.head.wait.position].record_count, SEND_BATCH_MESSAGES_MAX);
    classic_fill(&test, "c");
    classic_fail_over(&test);
    cr_assert_eq(core_dispatch_send(core, &op), STATUS_OK);
    cr_expect_eq(op.first_offset, 2);
    cr_expect_eq(
        shard_state_queue(&core->state, TOPIC, 0)->next_offset, SEND_BATCH_MESSAGES_MAX + 3);
    mem_free(&test.harness.mem, messages);
    classic_end(&test);
}

Test(classic_send, a_batch_that_cannot_be_stored_whole_writes_nothing)
{
    static char body[1024];
    struct classic test;
    struct shard_core *core = classic_begin(&test);

    memset(body, 'x', sizeof(body) - 1);
    struct record_message *messages = batch_of(&test, 5000, body);
    struct shard_send op = { .topic = TOPIC, .messages = messages, .message_count = 5000 };
    cr_expect_eq(core_dispatch_send(core, &op), STATUS_TOO_LARGE);
    op.message_count = 4800; /* only its true size fits */
    messages[4799].delivery_time_ms = test.harness.now_ms + 1000;
    cr_expect_eq(core_dispatch_send(core, &op), STATUS_INVALID);
    messages[4799].delivery_time_ms = 0;
    test.format = FORMAT_CLASSIC - 1;
    cr_expect_eq(core_dispatch_send(core, &op), STATUS_UNAVAILABLE);
    cr_expect_eq(core->state.raw_bytes, 0);
    test.format = FORMAT_CLASSIC;
    cr_expect_eq(core_dispatch_send(core, &op), STATUS_OK);
    cr_expect_eq(op.head.wait.position, 0);
    mem_free(&test.harness.mem, messages);
    classic_end(&test);
}

Test(classic_send, one_message_that_is_sent_twice_is_stored_twice)
{
    struct classic test;
    struct shard_core *core = classic_begin(&test);
    struct record_message message = classic_message(&test, "a");
    struct shard_send op = { .topic = TOPIC, .messages = &message, .message_count = 1 };

    message.classic = (struct record_classic){ 1, 9, 2, RECORD_CODEC_ZSTD, UINT64_MAX, { 300 } };
    cr_assert_eq(core_dispatch_send(core, &op), STATUS_OK);
    cr_assert_eq(core_dispatch_send(core, &op), STATUS_OK); /* the gateway repeats it */
    message.classic.serial++;
    cr_assert_eq(core_dispatch_send(core, &op), STATUS_OK);
    cr_expect_str_eq(classic_pull(&test, TOPIC, 0), "aa");
    const struct record_classic *read = &test.first_classic;
    cr_expect(read->serial == 1 && read->flag == 9 && read->reconsume_count == 2);
    cr_expect(read->codec == RECORD_CODEC_ZSTD && read->producer_group == UINT64_MAX);
    cr_expect_eq(read->origin.value, 300);
    classic_end(&test);
}
