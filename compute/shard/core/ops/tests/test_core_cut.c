/* Goal: blocks are cut at their size and around quiet topics, within the budget, and never inside a
 * send. Method: rounds of sends to a core, and a look at each block that it closes. */
#include <criterion/criterion.h>

#include "base/prng.h"
#include "compute/shard/core/core_dispatch.h"
#include "compute/shard/core/tests/shard_harness.h"

#define BUSY       1u
#define TOPICS_MAX 400u

static struct harness harness;
static struct {
    uint32_t block_count, group_count, largest_bytes, largest_group_bytes, group_bytes;
    uint32_t sent[TOPICS_MAX],
        alone[TOPICS_MAX]; /* messages; those in a block of their topic only */
} seen;

static void cut_open(void)
{
    static const uint32_t format = FORMAT_READS;

    harness_init(&harness, &(struct shard_limits){ .cache_bytes_max = MIB(1) });
    harness.core.format = &format;
}

static void send(uint32_t topic, uint32_t count, uint32_t body_bytes)
{
    static uint8_t body[20000];
    struct record_message messages[SEND_MESSAGES_MAX];
    struct shard_send op = { .topic = { topic }, .messages = messages, .message_count = count };

    for (uint32_t i = 0; i < count; i++)
        messages[i] = (struct record_message){ .body = bytes_make(body, body_bytes) };
    cr_assert_eq(core_send(&harness.core, &op), STATUS_OK);
    const struct raw_block *open = harness.core.open;
    cr_assert_geq(open->message_count, count, "the whole send is in one block");
    cr_assert_eq(open->messages[open->message_count - count].offset, op.first_offset);
    seen.sent[topic] += count;
}

static void end_round(void)
{
    struct raw_block *block;

    shard_core_close(&harness.core);
    while ((block = shard_core_take(&harness.core)) != NULL) {
        bool is_alone = true;

        for (uint32_t i = 1; i < block->message_count; i++)
            is_alone &= block->messages[i].topic == block->messages[0].topic;
        seen.alone[block->messages[0].topic] += is_alone ? block->message_count : 0;
        seen.block_count++;
        seen.group_count += !block->is_cut;
        seen.largest_bytes = u32_max(seen.largest_bytes, block->raw_bytes);
        seen.group_bytes += block->raw_bytes;
        seen.largest_group_bytes = u32_max(seen.largest_group_bytes, seen.group_bytes);
        seen.group_bytes = block->is_cut ? seen.group_bytes : 0;
        core_dispatch_durable(&harness.core, block->raw_bytes);
        raw_block_unref(block);
    }
    cr_assert_eq(seen.group_bytes, 0, "the last block ends its group");
}

Test(core_cut, a_large_round_is_cut_into_groups_of_blocks)
{
    cut_open();
    for (uint32_t i = 0; i < 1500; i++) {
        send(BUSY, 1, 1000);
        if (i == 499)
            cr_expect_eq(core_cut_record_count(&harness.core), 500);
    }
    end_round();
    cr_expect_leq(seen.largest_bytes, CORE_CUT_BYTES_DEFAULT);
    cr_expect_leq(seen.block_count, 27);
    cr_expect_eq(seen.group_count, 2);
    cr_expect_leq(seen.largest_group_bytes, BLOCK_RAW_BYTES_TARGET);
    harness_deinit(&harness);
}

Test(core_cut, a_send_stays_whole)
{
    struct prng prng;

    cut_open();
    prng_init(&prng, 1);
    for (uint32_t i = 1; i <= 600; i++) {
        send(prng_chance(&prng, 20) ? 2 : BUSY, 1 + (uint32_t)prng_below(&prng, SEND_MESSAGES_MAX),
            (uint32_t)prng_below(&prng, 6000));
        if (i % 20 == 0)
            end_round();
    }
    cr_expect_gt(seen.largest_bytes, 2 * CORE_CUT_BYTES_DEFAULT);
    harness_deinit(&harness);
}

Test(core_cut, a_quiet_topic_gets_its_own_blocks)
{
    struct prng prng;

    cut_open();
    prng_init(&prng, 2);
    for (uint32_t i = 1; i <= 40000; i++) {
        uint64_t drawn = prng_below(&prng, 136);

        send(drawn == 0 ? 2 : drawn < 15 ? 3 : BUSY, 1, 1100);
        if (i % 100 == 0)
            end_round();
    }
    cr_expect_geq(seen.alone[2], seen.sent[2] * 98 / 100);
    cr_expect_leq(seen.alone[3], seen.sent[3] / 100, "a tenth of the traffic is not quiet");
    cr_expect_eq(seen.group_count, 400);
    harness_deinit(&harness);
}

/* Most of these topics are below 1 % each, and together they are far above it. */
Test(core_cut, the_budget_goes_to_the_quietest_topics)
{
    const uint32_t message_count = 100000;
    struct prng prng;

    cut_open();
    prng_init(&prng, 3);
    for (uint32_t i = 1; i <= message_count; i++) {
        send(prng_chance(&prng, 3) ? 200 + (uint32_t)prng_below(&prng, 20)
                                   : 1 + (uint32_t)prng_below(&prng, 150),
            1, 1100);
        if (i % 50 == 0)
            end_round();
    }
    cr_expect_leq(seen.block_count - seen.group_count, 2 * (message_count / 100 + 256));
    uint32_t sent = 0, alone = 0;
    for (uint32_t topic = 200; topic < 220; topic++) {
        sent += seen.sent[topic];
        alone += seen.alone[topic];
    }
    cr_expect_geq(alone, sent * 8 / 10);
    harness_deinit(&harness);
}

Test(core_cut, a_few_small_neighbours_are_not_worth_a_cut)
{
    cut_open();
    for (uint32_t i = 1; i <= 3000; i++) {
        send(i % 200 == 0 ? 2 : BUSY, 1, 50);
        if (i % 3 == 0)
            end_round();
    }
    cr_expect_eq(seen.block_count, seen.group_count);
    harness_deinit(&harness);
}
