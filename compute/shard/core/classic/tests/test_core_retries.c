/* Goal: what a classic consumer sends back is free, keeps its order, and reaches the group by
 * whichever protocol it consumes. Method: a core with its log in memory. */
#include "compute/shard/core/ops/core_park.h"
#include "compute/shard/core/classic/tests/classic_harness.h"
#include "net/proto/search.h"

#define RETRIES topic_retry(GROUP)

/* Each copy is sent twice, as by a gateway whose first answer was lost. */
static void send_back(struct classic *test, struct topic_id to, struct record_message copy,
    const struct record_receipt *source)
{
    struct shard_send op = { .topic = to, .messages = &copy, .message_count = 1, .source = source };

    cr_assert_eq(core_dispatch_send(&test->harness.core, &op), STATUS_OK);
    cr_assert_eq(core_dispatch_send(&test->harness.core, &op), STATUS_OK);
}

static void retry(struct classic *test, char letter, uint64_t delay_ms)
{
    const char body[] = { letter, 0 };
    struct record_message copy = classic_message(test, body);

    copy.delivery_time_ms = delay_ms == 0 ? 0 : test->harness.now_ms + delay_ms;
    copy.classic.origin = TOPIC;
    send_back(test, RETRIES, copy, NULL);
}

static void bury(struct classic *test, struct topic_id origin, const struct record_receipt *source)
{
    struct record_message copy = classic_message(test, "d");

    copy.classic.origin = origin;
    copy.classic.reconsume_count = 17;
    send_back(test, topic_dead(GROUP), copy, source);
}

static enum search_resent resend_first(struct classic *test)
{
    const struct search_resend order = { .group = GROUP, .count = 1 };
    uint8_t request[64];
    struct writer out = writer_make(request, sizeof(request));
    struct bytes answer;

    search_resend_encode(&out, &order);
    cr_assert_eq(harness_ask(&test->harness, ASK_RESEND, writer_slice(&out), &answer), STATUS_OK);
    return (enum search_resent)answer.base[0];
}

Test(core_retries, they_are_free_keep_their_order_and_count_as_lag)
{
    struct classic test;
    struct shard_core *core = classic_begin(&test);

    shard_core_rules(core, (struct record_rules){ 4096, 5 });
    retry(&test, 'c', 30000);
    retry(&test, 'a', 10000);
    retry(&test, 'b', 10000);
    cr_expect(core->message_count == 0 && core->state.meter.sent == 0);
    classic_fail_over(&test);
    classic_wait(&test, 10000);
    const struct group_queue row =
        core_group_guess(core, shard_state_consumption(&core->state, GROUP, RETRIES, 0));
    cr_expect_eq(row.ready, 2);
    classic_wait(&test, 20000);
    cr_expect_str_eq(classic_pull(&test, RETRIES, 0), "abc");
    retry(&test, 'd', 10000);
    shard_core_forget(core, RETRIES, (struct group_id){ 0 });
    cr_expect_eq(core->state.queue_count, 0);
    classic_end(&test);
}

Test(core_retries, receives_get_them_once_the_classic_consumers_have_left)
{
    struct classic test;
    struct shard_core *core = classic_begin(&test);
    struct shard_interest poll;

    retry(&test, 'a', 0);
    retry(&test, 'b', 0);
    retry(&test, 'c', 0);
    retry(&test, 'd', CORE_USE_MS + 5000);
    cr_expect_str_eq(classic_pull(&test, RETRIES, 0), "abc");
    cr_expect(classic_commit(&test, RETRIES, 1));
    classic_fail_over(&test);
    cr_expect_str_eq(classic_receive(&test), "");
    classic_park(&test, &poll);
    classic_wait(&test, CORE_USE_MS);
    cr_expect_eq(core_interest_take(core), &poll);
    cr_expect_str_eq(classic_receive(&test), "bc");
    classic_park(&test, &poll);
    classic_wait(&test, 5000);
    cr_expect_eq(core_interest_take(core), &poll);
    classic_fail_over(&test);
    cr_expect_str_eq(classic_receive(&test), "d");
    cr_expect_eq(classic_position(&test, RETRIES), 4);
    classic_end(&test);
}

Test(core_retries, many_are_moved_in_order_from_blocks_that_have_to_be_loaded)
{
    struct classic test;
    unsigned count = 0;

    (void)classic_begin(&test);
    for (unsigned i = 0; i < 300; i++) {
        retry(&test, (char)('a' + i % 26), 0);
        harness_flush(&test.harness);
    }
    classic_fail_over(&test);
    while (classic_receive(&test)[0] != 0) {
        for (const char *letter = test.bodies; *letter != 0; letter++, count++)
            cr_assert_eq(*letter, (char)('a' + count % 26));
    }
    cr_expect_eq(count, 300);
    classic_end(&test);
}

Test(core_retries, they_wait_while_storage_is_full)
{
    struct classic test;
    struct shard_core *core = classic_begin(&test);
    struct shard_interest poll;

    retry(&test, 'a', 0);
    core->is_full = true;
    cr_expect_str_eq(classic_receive(&test), "");
    classic_park(&test, &poll);
    core_interest_remove(core, &poll);
    core->is_full = false;
    cr_expect_str_eq(classic_receive(&test), "a");
    classic_end(&test);
}

Test(core_retries, unacknowledged_copies_go_back_to_classic_consumers)
{
    struct classic test;

    (void)classic_begin(&test);
    retry(&test, 'a', 0);
    retry(&test, 'b', 0);
    retry(&test, 'c', 0);
    cr_expect_str_eq(classic_receive(&test), "abc");
    cr_expect_eq(
        harness_ack(&test.harness, GROUP.value, TOPIC.value, queue_resent(GROUP), 1, 1), STATUS_OK);
    cr_expect(classic_commit(&test, TOPIC, 0));
    cr_expect_str_eq(classic_pull(&test, RETRIES, 3), "", "they are still in flight");
    classic_wait(&test, 60000);
    cr_expect_str_eq(classic_pull(&test, RETRIES, 3), "", "the topic is not in classic use");
    cr_expect_str_eq(classic_pull(&test, TOPIC, 0), "");
    cr_expect_str_eq(classic_pull(&test, RETRIES, 3), "ac");
    cr_expect_eq(test.first_classic.origin.value, TOPIC.value);
    cr_expect_str_eq(classic_pull(&test, RETRIES, 5), "");
    classic_end(&test);
}

Test(core_retries, a_dead_letter_is_resent_whatever_is_known_of_its_source)
{
    const struct record_receipt original = { GROUP, TOPIC, 0, 0, 1 };
    const struct record_receipt retried = { GROUP, RETRIES, 0, 0, 1 };
    const struct {
        struct topic_id origin;
        const struct record_receipt *source;
    } cases[] = { { { 0 }, &original }, { TOPIC, &retried }, { TOPIC, NULL }, { { 0 }, NULL } };

    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        struct classic test;
        struct shard_core *core = classic_begin(&test);
        struct shard_pull op = classic_pull_op(RETRIES, 0);
        struct pull_work parked;

        classic_fill(&test, "d");
        bury(&test, cases[i].origin, cases[i].source);
        cr_expect_eq(core->dead_count, 1);
        cr_expect_eq(classic_position(&test, TOPIC), UINT64_MAX, "it invented a position");
        cr_expect(classic_commit(&test, TOPIC, 0));
        cr_expect_str_eq(classic_pull(&test, TOPIC, 0), "d");
        core_read_pull_init(&parked, &op, &test.harness.mem);
        cr_assert_eq(core_read_pull(core, &parked), STATUS_NOT_FOUND);
        core_read_pull_park(core, &parked, true);
        cr_expect_eq(resend_first(&test), SEARCH_RESENT, "case %zu", i);
        cr_expect_eq(core->due_pulls, &parked);
        core_read_pull_park(core, &parked, false);
        core_read_pull_deinit(&parked);
        cr_expect_str_eq(classic_pull(&test, RETRIES, 0), "d", "case %zu", i);
        cr_expect_eq(test.first_classic.reconsume_count, 0);
        classic_end(&test);
    }
}
