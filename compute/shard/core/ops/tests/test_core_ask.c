/* Goal: a verb's answer waits for a record of this owner, also a refusal; an answer has a limit.
 * Method: the verb that lists queues, on a core with its log in memory. */
#include <criterion/criterion.h>

#include "compute/shard/core/tests/shard_harness.h"

Test(core_ask, is_answered_behind_a_record)
{
    const uint64_t topic = 7;
    uint32_t format = ASK_FORMAT - 1;
    struct harness harness;
    struct reader in;

    harness_init(&harness, &(struct shard_limits){ 0 });
    harness.core.format = &format;
    (void)harness_send(&harness, topic, 4, "a", NULL);
    (void)harness_send(&harness, topic + 1, 0, "b", NULL);
    harness_flush(&harness);
    uint64_t count = harness.block_count;
    cr_expect_eq(
        harness_ask(&harness, ASK_QUEUES, bytes_make(&topic, 8), &in.rest), STATUS_VERSION);
    format = ASK_FORMAT;
    cr_expect_eq(harness_ask(&harness, 999, BYTES_NONE, &in.rest), STATUS_UNSUPPORTED);
    cr_expect_eq(harness_ask(&harness, ASK_QUEUES, BYTES_NONE, &in.rest), STATUS_INVALID);
    cr_assert_eq(harness_ask(&harness, ASK_QUEUES, bytes_make(&topic, 8), &in.rest), STATUS_OK);
    cr_expect(bytes_equal(in.rest, BYTES_LITERAL("\4\0\0\0\0\0\0\0\0\0\0\0\1\0\0\0\0\0\0\0")));
    cr_expect_eq(harness.block_count, count + 4);
    harness_deinit(&harness);
}

Test(core_ask, an_answer_grows_up_to_its_limit)
{
    struct shard_ask op = { .verb = ASK_QUEUES };
    struct ask_work work;
    struct mem mem;

    mem_init(&mem, 0);
    core_ask_init(&work, &op, &mem);
    for (uint64_t i = 0; i < ASK_ANSWER_BYTES_MAX / 8; i++)
        writer_u64_le(core_ask_answer(&work, 8), i);
    cr_assert_not(work.answer.failed);
    cr_expect_eq(work.answer.base[8], 1);
    writer_u8(core_ask_answer(&work, SIZE_MAX), 0);
    cr_expect(work.answer.failed);
    core_ask_deinit(&work);
    mem_deinit(&mem);
}
