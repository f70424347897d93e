/* Goal: the walk finds each message of a queue and no other's, says which block it lacks, and ends
 * at the queue's last block. Method: two queues in alternating blocks, with and without memory. */
#include <criterion/criterion.h>

#include "compute/shard/core/ops/shard_core.h"
#include "compute/shard/core/tests/shard_harness.h"

#define TOPIC 7

Test(core_find, walks_blocks_of_a_queue)
{
    struct shard_limits limits = { 0 };
    struct harness harness;

    harness_init(&harness, &limits);
    for (uint32_t i = 0; i < 12; i++) {
        (void)harness_send(&harness, TOPIC, i % 2, "m", NULL);
        if (i % 3 == 2)
            harness_flush(&harness);
    }
    harness_take_over(&harness); /* nothing is in memory */
    const struct shard_queue *queue =
        shard_state_queue(&harness.core.state, (struct topic_id){ TOPIC }, 1);
    struct message_cursor cursor = core_find_from(queue, 0);
    for (uint64_t offset = 0; offset < 6; offset++) {
        enum status status;

        while ((status = core_find(&harness.core, queue, offset, &cursor)) == STATUS_AGAIN)
            harness_load(&harness, cursor.position);
        cr_assert_eq(status, STATUS_OK);
        cr_expect_eq(core_find_offset(&cursor), offset);
        cr_expect_gt(core_find_body(&cursor).size_bytes, 0);
    }
    cr_expect_eq(core_find(&harness.core, queue, 6, &cursor), STATUS_NOT_FOUND);
    cr_expect_eq(harness.load_count, 4, "each block once");
    shard_core_trim(&harness.core, 2);
    cursor = core_find_from(queue, 0);
    cr_assert_eq(core_find(&harness.core, queue, 0, &cursor), STATUS_OK);
    cr_expect_gt(core_find_offset(&cursor), 0, "what retention left");
    harness_deinit(&harness);
}

Test(core_find, a_quiet_queue_loads_no_block_of_a_busy_one)
{
    static char body[20000];
    struct shard_limits limits = { 0 };
    struct harness harness;

    memset(body, 'x', sizeof(body) - 1);
    harness_init(&harness, &limits);
    for (uint32_t i = 0; i < 50; i++) {
        (void)harness_send(&harness, TOPIC, i % 10 == 0, body, NULL);
        harness_flush(&harness);
    }
    harness_take_over(&harness);
    const struct shard_queue *queue =
        shard_state_queue(&harness.core.state, (struct topic_id){ TOPIC }, 1);
    struct message_cursor cursor = core_find_from(queue, 0);
    for (uint64_t offset = 0; offset < 5; offset++) {
        while (core_find(&harness.core, queue, offset, &cursor) == STATUS_AGAIN)
            harness_load(&harness, cursor.position);
        cr_assert_eq(core_find_offset(&cursor), offset);
    }
    cr_expect_eq(harness.load_count, 5);
    harness_deinit(&harness);
}
