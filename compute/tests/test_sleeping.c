/* Goal: requests to an instance that sleeps are held, the leader is asked until it is awake and no
 * longer, and a poll that does not wait is not told that there is nothing. Method: the test plays
 * the leader, who loses the first words. */
#include <criterion/criterion.h>

#include "compute/broker/consume/consume.h"
#include "compute/broker/produce/produce.h"
#include "compute/tests/compute_fixture.h"

static struct compute_fixture r;
static bool is_done;

static void fall_asleep(void)
{
    compute_fixture_config(&r);
    compute_fixture_open(&r, 3);
    (void)send_one(&r, "orders", "x");
    for (uint32_t k = 0; k < CR_SHARDS; k++)
        fake_meta_put(&(struct meta_row){ .table = META_TABLE_SHARD,
            .shard = { .id = { 11 + k }, .instance = { 1 }, .number = k, .is_asleep = true } });
    compute_fixture_run_ms(&r, 2000);
    cr_assert_eq(fake_meta.wake_count, 0);
}

static void wake_late(void)
{
    compute_fixture_run_ms(&r, 1000);
    cr_assert(!is_done);
    cr_assert(fake_meta.wake_count >= 5 && fake_meta.wake_count <= 11, "%u", fake_meta.wake_count);
    for (uint32_t k = 0; k < CR_SHARDS; k++)
        compute_fixture_shard(&r, 11 + k, CR_NODE, CR_NODE);
    compute_fixture_run_ms(&r, 100);
    cr_assert(is_done);
    unsigned count = fake_meta.wake_count;
    compute_fixture_run_ms(&r, 3000);
    cr_assert_eq(fake_meta.wake_count, count);
}

static void on_sent(struct produce_op *op)
{
    (void)op;
    is_done = true;
}

static void on_polled(struct consume_op *op)
{
    (void)op;
    is_done = true;
}

static void submit_poll(struct consume_op *op)
{
    *op = (struct consume_op){ .instance = { 1 },
        .topic = { 101 },
        .group = { 201 },
        .message_max = 1,
        .invisible_ms = 10000,
        .deadline_ns = env_now_ns(r.fixture.env) + 10000000000u,
        .done = on_polled };
    consume_submit(&r.node->broker, op);
}

Test(sleeping, a_send_is_held, .init = fall_asleep)
{
    const struct record_message message = { .message_id = BYTES_LITERAL("1"),
        .body = BYTES_LITERAL("x") };
    struct produce_op op = { .instance = { 1 },
        .topic = { 101 },
        .messages = &message,
        .message_count = 1,
        .deadline_ns = env_now_ns(r.fixture.env) + 3000000000u,
        .done = on_sent };

    produce_submit(&r.node->broker, &op);
    wake_late();
    cr_assert_eq(op.status, STATUS_OK);
    compute_fixture_close(&r);
}

Test(sleeping, a_poll_that_does_not_wait_is_held, .init = fall_asleep)
{
    struct consume_op op;

    submit_poll(&op);
    wake_late();
    compute_fixture_close(&r);
}

/* Another node or the bill has asked for it, and the owners have yet to come. */
static void wake_elsewhere(void)
{
    for (uint32_t k = 0; k < CR_SHARDS; k++)
        compute_fixture_shard(&r, 11 + k, 0, CR_NODE + 1);
    compute_fixture_run_ms(&r, 50);
}

Test(sleeping, a_poll_is_held_whoever_has_woken_the_instance, .init = fall_asleep)
{
    struct consume_op op;

    wake_elsewhere();
    submit_poll(&op);
    compute_fixture_run_ms(&r, 500);
    cr_assert(!is_done);
    for (uint32_t k = 0; k < CR_SHARDS; k++)
        compute_fixture_shard(&r, 11 + k, CR_NODE, CR_NODE);
    compute_fixture_run_ms(&r, 100);
    cr_assert(is_done);
    cr_assert_eq(fake_meta.wake_count, 0);
    compute_fixture_close(&r);
}

Test(sleeping, shards_that_get_no_owner_hold_polls_for_a_while_only, .init = fall_asleep)
{
    struct consume_op op;

    wake_elsewhere();
    compute_fixture_run_ms(&r, 2100);
    submit_poll(&op);
    compute_fixture_run_ms(&r, 100);
    cr_assert(is_done);
    compute_fixture_close(&r);
}

static void count_line(void *context, enum log_level level, const char *line, size_t size_bytes)
{
    (void)size_bytes;
    if (level == LOG_WARN && strstr(line, "instance.not_woken instance=1 status=FULL") != NULL)
        ++*(unsigned *)context;
}

static uint64_t no_time(void *context)
{
    (void)context;
    return 0;
}

Test(sleeping, a_wake_that_fails_is_logged_for_each_doubling, .init = fall_asleep)
{
    struct env *env = r.node->env;
    struct log *before = env->log;
    struct consume_op op;
    unsigned line_count = 0;

    env->log = log_create(env->mem,
        &(struct log_options){
            .level = LOG_WARN, .write = count_line, .wall_ms = no_time, .context = &line_count });
    fake_meta.wake_status = STATUS_FULL;
    submit_poll(&op);
    compute_fixture_run_ms(&r, 5000);
    log_destroy(env->log);
    env->log = before;
    cr_assert(fake_meta.wake_count > 32 && fake_meta.wake_count < 64, "%u", fake_meta.wake_count);
    cr_expect_eq(line_count, 6, "the 1st, 2nd, 4th ... 32nd: %u", line_count);
    cr_assert(is_done);
    compute_fixture_close(&r);
}

Test(sleeping, the_node_stops_meanwhile, .init = fall_asleep)
{
    struct consume_op op;

    fake_meta.is_silent = true;
    submit_poll(&op);
    compute_fixture_run_ms(&r, 300);
    consume_cancel(&op);
    compute_fixture_run_ms(&r, 500);
    cr_assert(is_done);
    cr_assert_eq(op.status, STATUS_CANCELLED);
    compute_fixture_close(&r);
}
