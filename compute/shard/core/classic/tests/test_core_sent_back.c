/* Goal: retries do not multiply, and a deliberate second retry is not lost. Method: a core with
 * its log in memory gets send-backs over two connections. */
#include "compute/shard/core/classic/core_sent_back.h"
#include "compute/shard/core/classic/tests/classic_harness.h"

#define RETRIES  topic_retry(GROUP)
#define DELAY_MS 10000

/* Returns true if a copy was stored. */
static bool send_back(
    struct classic *test, struct topic_id to, uint64_t offset, uint64_t connection)
{
    const struct record_receipt source = { topic_owner_group(to), TOPIC, 0, offset, 1 };
    struct record_message copy = classic_message(test, "r");
    struct shard_send op = {
        .topic = to, .messages = &copy, .message_count = 1, .source = &source
    };
    uint64_t duplicate_count = test->harness.core.duplicate_count;

    copy.client = connection;
    copy.delivery_time_ms = topic_is_dead(to) ? 0 : test->harness.now_ms + DELAY_MS;
    cr_assert_eq(core_dispatch_send(&test->harness.core, &op), STATUS_OK);
    return test->harness.core.duplicate_count == duplicate_count;
}

Test(core_sent_back, two_consumers_of_one_message_cause_one_copy)
{
    struct classic test;
    struct shard_core *core = classic_begin(&test);

    classic_fill(&test, "ab");
    cr_expect(send_back(&test, RETRIES, 0, 1));
    cr_expect_not(send_back(&test, RETRIES, 0, 1), "the client has timed out");
    cr_expect_not(send_back(&test, RETRIES, 0, 2));
    classic_wait(&test, CORE_SENT_BACK_MS - 1000);
    cr_expect_not(send_back(&test, RETRIES, 0, 2), "a slow consumer");
    cr_expect_str_eq(classic_pull(&test, RETRIES, 0), "r");
    cr_expect(send_back(&test, RETRIES, 1, 2));
    cr_expect(send_back(&test, topic_retry((struct group_id){ 4 }), 0, 2));
    cr_expect(send_back(&test, topic_dead(GROUP), 0, 1));
    cr_expect_not(send_back(&test, topic_dead(GROUP), 0, 2));
    cr_expect_eq(core->dead_count, 1);
    classic_end(&test);
}

Test(core_sent_back, a_message_that_is_read_again_can_be_retried_again)
{
    struct classic test;
    struct shard_core *core = classic_begin(&test);

    classic_fill(&test, "a");
    cr_expect(send_back(&test, RETRIES, 0, 1));
    classic_wait(&test, DELAY_MS);
    cr_expect(send_back(&test, RETRIES, 0, 1));
    cr_assert(classic_commit(&test, TOPIC, 1));
    cr_assert_eq(core_read_set(core, &(struct shard_offset_set){ .group = GROUP, .topic = TOPIC }),
        STATUS_OK);
    cr_expect(send_back(&test, RETRIES, 0, 2), "the group was reset");
    classic_end(&test);
}

Test(core_sent_back, a_refused_copy_is_not_remembered)
{
    struct classic test;
    struct shard_core *core = classic_begin(&test);
    const struct record_receipt source = { GROUP, TOPIC, 0, 0, 1 };
    const struct record_message copy = classic_message(&test, "r");
    struct shard_send op = {
        .topic = RETRIES, .messages = &copy, .message_count = 1, .source = &source
    };

    core->restriction = SHARD_NO_GROWTH;
    cr_assert_eq(core_dispatch_send(core, &op), STATUS_OVERLOAD);
    core->restriction = SHARD_UNRESTRICTED;
    cr_expect(send_back(&test, RETRIES, 0, 1));
    classic_end(&test);
}

Test(core_sent_back, waiting_retries_block_no_new_message)
{
    const uint32_t count = 3 * CONSUMPTION_UNACKED_MAX;
    struct classic test;
    struct shard_core *core = classic_begin(&test);
    uint32_t stored_count = 0;

    core->restriction = SHARD_FEW_UNACKED;
    for (uint64_t offset = 0; offset < count; offset++) {
        stored_count += send_back(&test, RETRIES, offset, 1);
        if (offset % 1000 == 0)
            harness_flush(&test.harness);
    }
    cr_expect_eq(stored_count, count);
    cr_expect_lt(shard_state_memory(&core->state), count, "less than a byte for each");
    classic_fill(&test, "n");
    cr_expect_str_eq(classic_pull(&test, TOPIC, 0), "n");
    classic_end(&test);
}
