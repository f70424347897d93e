/* Goal: after a reset, a message group continues only when its consumer has finished the messages
 * that it held, and the other message groups do not wait. Method: a shard core with its log in
 * memory. */
#include "compute/shard/core/custody/core_stale.h"
#include "compute/shard/core/custody/tests/custody_harness.h"
#include "compute/shard/core/receive/core_ack.h"

static struct record_entry held[2];
static uint64_t held_given;

/* Client 1 holds the batch "aA". The message "b" is finished. */
static void set_up(void)
{
    custody_begin();
    wish.order = ORDERED;
    wish.retry.attempt_max = 17;
    send("aAb");
    cr_assert_str_eq(receive(1), "aA");
    memcpy(held, got.entries, sizeof(held));
    held_given = got.given;
    cr_assert_str_eq(receive(2), "b");
    acknowledge(got.entries[0]);
}

TestSuite(core_stale, .init = set_up, .fini = custody_end);

static void reset_to(enum group_to to)
{
    const struct group_topic topic = { TOPIC, 1, 0 };
    uint8_t request[128];
    struct writer out = writer_make(request, sizeof(request));
    struct bytes answer;

    group_reset_encode(
        &out, &(struct group_reset){ GROUP, (uint8_t)to, 0, 1, bytes_make(&topic, sizeof(topic)) });
    cr_assert_eq(
        harness_ask(&test.harness, ASK_GROUP_RESET, writer_slice(&out), &answer), STATUS_OK);
}

/* Does what the shard does with a receipt from before the reset. */
static void use_receipt(enum shard_op_kind kind, struct record_entry entry)
{
    struct shard_invisible op = { .head = { .given = held_given, .wait.kind = (uint8_t)kind },
        .group = GROUP,
        .topic = TOPIC,
        .offset = entry.offset,
        .attempt = entry.attempt,
        .invisible_ms = 1000 };

    cr_assert(core_group_is_ended(core, &op.head));
    cr_assert_eq(core_stale_on_receipt(core, &op.head), STATUS_EXPIRED);
}

static struct stale_row listed(void)
{
    struct stale_row row = { 0 };
    struct bytes answer;

    cr_assert_eq(
        harness_ask(&test.harness, ASK_GROUP_STALE, bytes_make(&GROUP, sizeof(GROUP)), &answer),
        STATUS_OK);
    cr_assert(answer.size_bytes == 0 || answer.size_bytes == sizeof(row));
    if (answer.size_bytes > 0)
        memcpy(&row, answer.base, sizeof(row));
    return row;
}

Test(core_stale, a_replay_waits_for_the_last_message_of_the_batch)
{
    struct shard_interest poll;

    reset_to(GROUP_TO_EARLIEST);
    fail_over();
    cr_assert_str_eq(receive(2), "b");
    cr_assert_str_eq(receive(2), "");
    fail_over();
    cr_expect_eq(listed().receiver, 1);
    cr_expect_eq(listed().count, 1);
    classic_park(&test, &poll);
    use_receipt(SHARD_OP_ACK, held[0]);
    cr_assert_null(core_interest_take(core));
    use_receipt(SHARD_OP_ACK, held[1]);
    cr_expect_eq(core_interest_take(core), &poll);
    cr_expect_str_eq(receive(2), "aA");
    cr_expect_eq(got.entries[0].attempt, 1);
    cr_expect_eq(listed().count, 0);
}

Test(core_stale, a_new_message_waits_after_a_skip_and_after_a_second_reset)
{
    reset_to(GROUP_TO_LATEST);
    fail_over();
    send("a");
    cr_assert_str_eq(receive(2), "");
    reset_to(GROUP_TO_LATEST);
    send("A");
    cr_assert_str_eq(receive(2), "");
    cr_expect_eq(classic_position(&test, TOPIC), 4, "the stale delivery is no lag");
    use_receipt(SHARD_OP_DEAD, held[1]);
    cr_expect_str_eq(receive(2), "A");
}

Test(core_stale, it_is_renewed_while_its_consumer_lives)
{
    struct shard_interest poll;

    reset_to(GROUP_TO_LATEST);
    send("a");
    live(1, 3 * PERIOD_MS);
    fail_over();
    live(1, 3 * PERIOD_MS);
    cr_assert_str_eq(receive(2), "");
    classic_park(&test, &poll);
    classic_wait(&test, listed().left_ms);
    core_interest_on_time(core);
    cr_expect_eq(core_interest_take(core), &poll);
    cr_expect_str_eq(receive(2), "a");
}

Test(core_stale, a_goodbye_ends_it)
{
    reset_to(GROUP_TO_LATEST);
    send("a");
    say_goodbye(1);
    cr_expect_str_eq(receive(2), "a");
}

Test(core_stale, a_reported_failure_ends_it)
{
    reset_to(GROUP_TO_LATEST);
    send("a");
    use_receipt(SHARD_OP_INVISIBLE, held[1]);
    cr_expect_str_eq(receive(2), "a");
}

Test(core_stale, a_message_that_waits_for_its_retry_holds_up_nothing)
{
    struct shard_invisible nack = {
        .group = GROUP, .topic = TOPIC, .offset = 1, .attempt = 1, .invisible_ms = 7200000
    };

    acknowledge(held[0]);
    for (int repeated = 0; repeated < 2; repeated++)
        cr_assert_eq(core_ack_invisible(core, &nack), STATUS_OK);
    fail_over();
    reset_to(GROUP_TO_LATEST);
    send("a");
    cr_expect_str_eq(receive(2), "a");
}

Test(core_stale, a_group_that_becomes_concurrent_does_not_wait)
{
    reset_to(GROUP_TO_LATEST);
    send("a");
    cr_assert_str_eq(receive(2), "");
    wish.order = 0;
    cr_expect_str_eq(receive(2), "a");
    cr_expect_eq(listed().count, 0);
}

Test(core_stale, a_batch_whose_time_has_run_out_holds_up_nothing)
{
    classic_wait(&test, PERIOD_MS);
    reset_to(GROUP_TO_LATEST);
    send("a");
    cr_expect_str_eq(receive(2), "a");
}

Test(core_stale, the_format_before_keeps_none)
{
    test.format = FORMAT_CUSTODY - 1;
    reset_to(GROUP_TO_LATEST);
    send("a");
    cr_expect_str_eq(receive(2), "a");
}
