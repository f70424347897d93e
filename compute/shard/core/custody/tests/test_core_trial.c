/* Goal: a message becomes a dead letter only by a failure of its own, or after a trial. Method: a
 * shard core with its log in memory. The tests play the gateway's run by hand. */
#include "compute/shard/core/receive/core_ack.h"
#include "compute/shard/core/state/custody_state.h"
#include "compute/shard/core/custody/tests/custody_harness.h"

TestSuite(core_trial, .init = custody_begin, .fini = custody_end);

static struct trial_counts counts;

static enum status ask(uint64_t client, struct trial_request request)
{
    struct {
        struct trial_request request;
        uint64_t receivers[2];
    } both = { request, { client, client ^ 0x100 } };
    struct bytes answer;

    both.request.group = GROUP;
    both.request.topic = TOPIC;
    both.request.attempt_max = wish.retry.attempt_max;
    enum status status =
        harness_ask(&test.harness, ASK_GROUP_TRIAL, bytes_make(&both, sizeof(both)), &answer);
    if (answer.size_bytes == sizeof(counts))
        memcpy(&counts, answer.base, sizeof(counts));
    return status;
}

static void permit(uint64_t client)
{
    cr_assert_eq(ask(client, (struct trial_request){ .token = 5 }), STATUS_OK);
}

static void release(uint64_t client)
{
    cr_assert_eq(ask(client, (struct trial_request){ .token = 5, .is_release = 1 }), STATUS_OK);
}

/* Time passes while the run goes on. */
static void keep_reserved(uint64_t client, uint64_t ms)
{
    for (uint64_t second = 0; second < ms / 1000; second++) {
        classic_wait(&test, 1000);
        permit(client);
    }
}

/* Each attempt of these messages ends with the death of its consumer. */
static void crash_twice(const char *bodies)
{
    for (uint64_t client = 1; client <= 2; client++) {
        cr_assert_str_eq(receive(client), bodies);
        classic_wait(&test, PERIOD_MS);
    }
}

static uint64_t dead_count(void)
{
    const struct shard_queue *queue = shard_state_queue(&core->state, topic_dead(GROUP), 0);

    return queue == NULL ? 0 : queue->next_offset;
}

Test(core_trial, only_the_message_that_kills_its_consumer_is_buried)
{
    send("axb");
    for (uint64_t client = 1; client <= 2; client++) {
        cr_assert_eq(strlen(receive(client)), 3);
        classic_wait(&test, PERIOD_MS);
    }
    send("c");
    cr_assert_str_eq(receive(3), "");
    cr_assert_eq(got.status, STATUS_CONFLICT);
    cr_assert_eq(dead_count(), 0);
    fail_over();

    permit(3);
    cr_expect_eq(counts.suspects, 3);
    cr_assert_str_eq(receive(3), "a");
    cr_expect_eq(got.entries[0].attempt, 3);
    const struct record_entry first = got.entries[0];
    cr_assert_str_eq(receive(3 ^ 0x100), "", "it is the same client at another node");
    cr_expect_eq(got.status, STATUS_IN_USE);
    acknowledge(first);
    cr_assert_str_eq(receive(3), "x");
    cr_assert_str_eq(receive(4), "c", "the other members go on");
    acknowledge(got.entries[0]);

    keep_reserved(3, PERIOD_MS);
    cr_assert_str_eq(receive(5), "");
    cr_assert_eq(got.status, STATUS_CONFLICT);
    permit(5);
    cr_assert_str_eq(receive(5), "b");
    acknowledge(got.entries[0]);
    permit(5);
    cr_expect_eq(counts.suspects + counts.alone + counts.held, 0);
    release(5);
    cr_assert_str_eq(receive(5), "");
    cr_expect_eq(got.status, STATUS_NOT_FOUND);
    cr_expect_eq(dead_count(), 1);
    cr_expect_eq(classic_position(&test, TOPIC), 4);
}

Test(core_trial, a_reported_failure_needs_no_trial)
{
    send("a");
    cr_assert_str_eq(receive(1), "a");
    classic_wait(&test, PERIOD_MS);
    cr_assert_str_eq(receive(2), "a");
    struct shard_invisible nack = { .group = GROUP, .topic = TOPIC, .attempt = 2 };
    cr_assert_eq(core_ack_invisible(core, &nack), STATUS_OK);
    cr_assert_str_eq(receive(2), "");
    cr_expect_eq(dead_count(), 1);
}

Test(core_trial, a_listener_that_hangs_needs_no_trial)
{
    wish.retry.attempt_max = 1;
    for (uint64_t i = 1; i <= 2; i++) {
        wish.renew_ms_max = i == 1 ? RENEW_MS : PERIOD_MS;
        send("a");
        cr_assert_str_eq(receive(1), "a");
        live(1, wish.renew_ms_max);
        fail_over();
        cr_assert_str_eq(receive(1), "");
        cr_expect_eq(dead_count(), i);
    }
}

Test(core_trial, a_simple_consumer_fails_by_silence_and_gets_a_suspect_like_a_retry)
{
    wish.retry.attempt_max = 1;
    send("a");
    cr_assert_str_eq(receive(1), "a");
    classic_wait(&test, PERIOD_MS);
    cr_assert_str_eq(receive(0), "a");
    classic_wait(&test, PERIOD_MS);
    cr_assert_str_eq(receive(0), "");
    cr_expect_eq(dead_count(), 1);
}

Test(core_trial, a_goodbye_or_a_lost_answer_is_no_failure_but_trials_are_limited)
{
    wish.retry.attempt_max = 1;
    send("a");
    cr_assert_str_eq(receive(1), "a");
    for (uint32_t trial = 0; trial < CUSTODY_TRIALS_MAX; trial++) {
        struct shard_invisible lost = {
            .group = GROUP, .topic = TOPIC, .attempt = got.entries[0].attempt, .is_return = true
        };

        if (trial == 1)
            cr_assert_eq(core_ack_invisible(core, &lost), STATUS_OK);
        else
            say_goodbye(1);
        fail_over();
        permit(1);
        cr_assert_str_eq(receive(1), "a");
    }
    say_goodbye(1);
    cr_assert_str_eq(receive(2), "");
    cr_expect_eq(dead_count(), 1);
}

Test(core_trial, a_disturbed_trial_is_repeated)
{
    enum { BY_NEWS, BY_SILENCE, BY_RELEASE, BY_OTHER_RUN, BY_FAILOVER, CAUSES };

    wish.retry.attempt_max = 1;
    for (unsigned cause = 0; cause < CAUSES; cause++) {
        send("a");
        cr_assert_str_eq(receive(1), "a");
        classic_wait(&test, PERIOD_MS);
        permit(2);
        cr_assert_str_eq(receive(2), "a");
        if (cause == BY_NEWS || cause == BY_OTHER_RUN)
            cr_assert_eq(ask(2, (struct trial_request){ .token = cause == BY_NEWS ? 5 : 4,
                                    .is_disturbed = cause == BY_NEWS }),
                STATUS_OK);
        if (cause == BY_SILENCE || cause == BY_OTHER_RUN)
            classic_wait(&test, TRIAL_LEASE_MS);
        if (cause == BY_RELEASE)
            release(2);
        if (cause == BY_FAILOVER)
            fail_over();
        keep_reserved(2, PERIOD_MS);
        cr_assert_str_eq(receive(2), "a", "cause %u", cause);
        acknowledge(got.entries[0]);
        release(2);
    }
    cr_expect_eq(dead_count(), 0);
}

Test(core_trial, a_trial_that_hangs_becomes_an_ordinary_delivery_and_fails)
{
    wish.retry.attempt_max = 1;
    send("a");
    cr_assert_str_eq(receive(1), "a");
    classic_wait(&test, PERIOD_MS);
    permit(2);
    cr_assert_str_eq(receive(2), "a");
    cr_assert_eq(ask(2, (struct trial_request){ .token = 5, .is_disturbed = 1 }), STATUS_OK);
    cr_expect(counts.alone == 0 && counts.held == 1);
    release(2);
    live(2, RENEW_MS);
    cr_assert_str_eq(receive(2), "");
    cr_expect_eq(dead_count(), 1);
}

Test(core_trial, suspects_reserve_at_most_two_consumers)
{
    const struct trial_request waiting = { .token = 5, .permitted = TRIAL_NO_SHARD };

    send("a");
    crash_twice("a");
    send("b");
    for (uint64_t client = 3; client <= 4; client++)
        cr_assert_eq(ask(client, waiting), STATUS_OK);
    cr_assert_str_eq(receive(5), "");
    cr_expect_eq(got.status, STATUS_IN_USE);
    cr_expect_str_eq(receive(5), "b");
}

Test(core_trial, a_lower_limit_of_attempts_buries_no_suspect)
{
    wish.retry.attempt_max = 17;
    send("a");
    crash_twice("a");
    wish.retry.attempt_max = 1;
    cr_assert_str_eq(receive(3), "");
    cr_expect_eq(got.status, STATUS_CONFLICT);
    cr_expect_eq(dead_count(), 0);
}

Test(core_trial, an_ordered_group_tries_the_first_message_of_a_lane)
{
    wish.order = ORDERED;
    send("aA");
    cr_assert_str_eq(receive(1), "aA");
    classic_wait(&test, PERIOD_MS);
    cr_assert_str_eq(receive(2), "a");
    classic_wait(&test, PERIOD_MS);
    cr_assert_str_eq(receive(3), "");
    cr_assert_eq(got.status, STATUS_CONFLICT);
    cr_assert_str_eq(receive(4), "", "the lane waits for the trial");
    permit(3);
    cr_assert_str_eq(receive(3), "a");
    acknowledge(got.entries[0]);
    cr_assert_str_eq(receive(4), "A");
    cr_expect_eq(dead_count(), 0);
}

Test(core_trial, a_suspect_waits_for_a_member_whose_filter_matches)
{
    static const struct bytes tags[] = { BYTES_LITERAL("a"), BYTES_LITERAL("b") };
    const struct filter for_a = { .tags = &tags[0], .tag_count = 1 };
    const struct filter for_b = { .tags = &tags[1], .tag_count = 1 };

    send("a");
    wish.filter = for_a;
    crash_twice("a");
    cr_assert_str_eq(receive(3), "");
    cr_assert_eq(got.status, STATUS_CONFLICT);
    wish.filter = for_b;
    permit(4);
    cr_assert_str_eq(receive(4), "");
    permit(4);
    cr_expect_eq(counts.suspects, 0, "its run would never end");
    wish.filter = for_a;
    cr_assert_str_eq(receive(3), "");
    cr_assert_eq(got.status, STATUS_CONFLICT);
    permit(3);
    cr_expect_str_eq(receive(3), "a");
}

Test(core_trial, a_reservation_has_one_run_and_ends_by_itself)
{
    const struct trial_request waiting = { .token = 5, .permitted = TRIAL_NO_SHARD };

    send("a");
    cr_assert_str_eq(receive(1), "a");
    send("b");
    cr_assert_eq(ask(1, waiting), STATUS_OK);
    cr_expect_eq(counts.held, 1);
    cr_expect_eq(ask(1, (struct trial_request){ .token = 6 }), STATUS_CONFLICT);
    cr_expect_eq(ask(1, (struct trial_request){ .token = 6, .is_release = 1 }), STATUS_CONFLICT);
    cr_expect_eq(ask(1, (struct trial_request){ .token = 4, .permitted = 9 }), STATUS_OK);
    cr_expect_eq(ask(1, waiting), STATUS_CONFLICT);
    cr_expect_str_eq(receive(1), "");
    classic_wait(&test, TRIAL_LEASE_MS);
    cr_expect_str_eq(receive(1), "b");
}

Test(core_trial, a_parked_poll_does_not_spin_and_is_woken_for_the_next_run)
{
    struct shard_interest poll;

    send("a");
    crash_twice("a");
    cr_assert_str_eq(receive(3), "");
    classic_park(&test, &poll);
    classic_wait(&test, PERIOD_MS);
    core_interest_on_time(core);
    cr_expect_eq(core_interest_take(core), &poll);
}

Test(core_trial, the_format_before_has_no_trials)
{
    test.format = FORMAT_CUSTODY - 1;
    send("a");
    crash_twice("a");
    cr_assert_str_eq(receive(3), "");
    cr_expect_eq(dead_count(), 1);
    cr_expect_eq(ask(3, (struct trial_request){ 0 }), STATUS_VERSION);
}

Test(core_trial, a_malformed_request_is_refused)
{
    uint8_t request[sizeof(struct trial_request) + 9] = { [sizeof(struct trial_request)] = 1 };
    struct bytes answer;

    for (size_t size_bytes = 0; size_bytes <= sizeof(request); size_bytes++) {
        enum status status =
            harness_ask(&test.harness, ASK_GROUP_TRIAL, bytes_make(request, size_bytes), &answer);

        cr_expect_eq(status == STATUS_OK, size_bytes == sizeof(request) - 1);
    }
}
