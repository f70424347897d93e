/* Goal: an operation of each kind reaches its shard through router and entrance and ends exactly
 * once, never inside submit or cancel, wherever the shard is. Method: the same calls to a shard of
 * this node and to one of another node. */
#include "compute/router/router.h"

#include <criterion/criterion.h>

#include "compute/router/forward_codec.h"
#include "compute/tests/compute_fixture.h"

#define SHARD_HERE  11
#define SHARD_THERE 12

static struct compute_fixture r;
static unsigned done_count;

static void open_fixture(void)
{
    compute_fixture_config(&r);
    compute_fixture_open(&r, 6);
    compute_fixture_second(&r);
    compute_fixture_shard(&r, SHARD_THERE, CR_SECOND, CR_SECOND);
    compute_fixture_run_ms(&r, 300);
}

static void on_done(struct shard_op *op)
{
    (void)op;
    done_count++;
}

static enum status run(uint64_t shard, const union forward_any_op *wanted, bool is_cancelled)
{
    struct router_target target = router_find(r.node->router, (struct shard_id){ shard });
    union forward_any_op op = *wanted;
    struct forward_call call;

    cr_assert_eq(target.place, shard == SHARD_HERE ? ROUTER_HERE : ROUTER_THERE);
    op.head.done = on_done;
    done_count = 0;
    router_submit(r.node->router, &target, &call, &op.head, env_now_ns(r.node->env) + 1000000000u);
    for (unsigned i = 0; is_cancelled && i < 2; i++)
        router_cancel(r.node->router, &call, &op.head);
    cr_assert_eq(done_count, 0);
    compute_fixture_run_ms(&r, 100);
    cr_assert_eq(done_count, 1);
    return op.head.status;
}

static const struct record_message message = { .body = { (const uint8_t *)"b", 1 } };

/* In this order, each of them succeeds. */
static const union forward_any_op ops[] = {
    { .send = { .head.kind = SHARD_OP_SEND,
          .topic = { 101 },
          .messages = &message,
          .message_count = 1 } },
    { .receive = { .head.kind = SHARD_OP_RECEIVE,
          .group = { 201 },
          .topic = { 101 },
          .queue_count = 1,
          .queue_step = 1,
          .message_max = 1,
          .invisible_ms = 60000 } },
    { .invisible = { .head.kind = SHARD_OP_INVISIBLE,
          .group = { 201 },
          .topic = { 101 },
          .attempt = 1,
          .invisible_ms = 60000 } },
    { .ack = { .head.kind = SHARD_OP_ACK, .group = { 201 }, .topic = { 101 }, .attempt = 1 } },
    { .dead = { .head.kind = SHARD_OP_DEAD, .group = { 201 }, .topic = { 101 }, .attempt = 1 } },
    { .query = { .head.kind = SHARD_OP_QUERY, .topic = { 101 } } },
    { .offset_set = { .head.kind = SHARD_OP_OFFSET_SET, .group = { 201 }, .topic = { 101 } } },
    { .pull = { .head.kind = SHARD_OP_PULL, .topic = { 101 }, .message_max = 1 } },
};

Test(router, every_kind_here_and_there, .init = open_fixture)
{
    uint64_t served_count = r.second.node->metrics.forward_served_count;

    for (unsigned i = 0; i < ARRAY_COUNT(ops); i++) {
        cr_assert_eq(run(SHARD_HERE, &ops[i], false), STATUS_OK, "operation %u", i);
        cr_assert_eq(run(SHARD_THERE, &ops[i], false), STATUS_OK, "operation %u", i);
    }
    cr_assert_eq(r.second.node->metrics.forward_served_count, served_count + ARRAY_COUNT(ops));
    cr_assert_eq(fake_shard.send_count, 2);
    cr_assert_eq(fake_shard.change_count, 2);
    cr_assert_eq(fake_reads.dead_count, 2);
    compute_fixture_close(&r);
}

Test(router, a_cancel_ends_only_what_waits, .init = open_fixture)
{
    const union forward_any_op waiting = { .pull = { .head.kind = SHARD_OP_PULL,
                                               .topic = { 101 },
                                               .offset = 1,
                                               .message_max = 1,
                                               .is_waiting = true } };

    for (uint64_t shard = SHARD_HERE; shard <= SHARD_THERE; shard++) {
        cr_assert_eq(run(shard, &ops[0], true), STATUS_OK, "a send goes its way");
        cr_assert_eq(run(shard, &ops[7], true), STATUS_OK, "so does a pull that does not wait");
        cr_assert_eq(run(shard, &waiting, true), STATUS_NOT_FOUND);
        cr_assert_eq(fake_reads.waiting_count, 0);
        cr_assert_neq(run(shard, &ops[1], true), STATUS_OK);
    }
    compute_fixture_close(&r);
}
