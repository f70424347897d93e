/* Sends without a protocol: where they go, when they wait, what is tried again. */
#include "compute/broker/produce/produce.h"

#include <criterion/criterion.h>

#include "base/text.h"

#include "compute/tests/compute_fixture.h"

static struct compute_fixture r;
static unsigned done_count;
static bool is_inside;

static void open_fixture(void)
{
    compute_fixture_config(&r);
    compute_fixture_open(&r, 3);
    done_count = 0;
}

static void on_done(struct produce_op *op)
{
    (void)op;
    cr_assert(!is_inside, "done inside submit");
    done_count++;
}

static void submit_as(struct produce_op *op, const struct record_message *messages, uint32_t count,
    uint64_t topic, uint64_t hold_ms, bool follows_routes)
{
    *op = (struct produce_op){ .instance = { 1 },
        .topic = { topic },
        .messages = messages,
        .message_count = count,
        .deadline_ns = env_now_ns(r.fixture.env) + hold_ms * 1000000u,
        .follows_routes = follows_routes,
        .done = on_done };
    is_inside = true;
    produce_submit(&r.node->broker, op);
    is_inside = false;
}

static void submit(struct produce_op *op, const struct record_message *messages, uint32_t count,
    uint64_t topic, uint64_t hold_ms)
{
    submit_as(op, messages, count, topic, hold_ms, true);
}

static struct record_message message_of(const char *group)
{
    return (struct record_message){ .message_id = BYTES_LITERAL("1"),
        .body = BYTES_LITERAL("x"),
        .has_message_group = group != NULL,
        .message_group = bytes_from_text(group) };
}

Test(send, groups_keep_their_queue, .init = open_fixture)
{
    const struct record_message grouped = message_of("g1");
    struct record_message plain = message_of(NULL);
    struct produce_op op;
    bool seen[8] = { false };
    uint32_t queue = 0;
    char id[16]; /* the op borrows it to its end */

    for (unsigned i = 0; i < 8; i++) {
        submit(&op, &grouped, 1, 101, 0);
        compute_fixture_run_ms(&r, 5);
        cr_assert_eq(op.status, STATUS_OK);
        cr_assert(i == 0 || op.queue == queue);
        queue = op.queue;
        cr_assert_eq(op.first_offset, i);
    }
    for (unsigned i = 0; i < 150; i++) {
        (void)text_format(id, sizeof(id), "id-%u", i);
        plain.message_id = bytes_from_text(id);
        submit(&op, &plain, 1, 101, 0);
        compute_fixture_run_ms(&r, 5);
        seen[op.queue] = true;
    }
    for (unsigned i = 0; i < 8; i++)
        cr_assert(seen[i], "queue %u", i);
    for (unsigned i = 0; i < 8; i++) { /* sent again it comes where it was */
        queue = op.queue;
        submit(&op, &plain, 1, 101, 0);
        compute_fixture_run_ms(&r, 5);
        cr_assert_eq(op.queue, queue);
    }
    compute_fixture_close(&r);
}

static unsigned forwarded_of_100(bool follows_routes)
{
    struct record_message plain = message_of(NULL);
    uint64_t before = r.node->metrics.forward_count;
    struct produce_op op;
    char id[16];

    for (unsigned i = 0; i < 100; i++) {
        (void)text_format(id, sizeof(id), "id-%u", i);
        plain.message_id = bytes_from_text(id);
        submit_as(&op, &plain, 1, 101, 1000, follows_routes);
        compute_fixture_run_ms(&r, 20);
        cr_assert_eq(op.status, STATUS_OK);
    }
    return (unsigned)(r.node->metrics.forward_count - before);
}

/* Goal: a node that came by itself has its part of the sends at once, and is not sent twice as much
 * when clients know it. */
Test(send, new_nodes_get_work_before_clients_know_them, .init = open_fixture)
{
    compute_fixture_second(&r);
    compute_fixture_shard(&r, 11, CR_SECOND, CR_SECOND);
    compute_fixture_shard(&r, 12, CR_SECOND, CR_SECOND);
    compute_fixture_run_ms(&r, 300);
    cr_assert_eq(forwarded_of_100(false), 0, "an operator's nodes");
    fake_meta_put(&(struct meta_row){ .table = META_TABLE_CLUSTER,
        .cluster = { .format = FORMAT_LAST, .provisioner = POOL_PROCESS } });
    compute_fixture_run_ms(&r, 50);
    unsigned part = forwarded_of_100(true);
    cr_assert(part > 30 && part < 70, "%u", part);
    compute_fixture_run_ms(&r, 35000);
    cr_assert_eq(forwarded_of_100(true), 0);
    cr_assert_eq(forwarded_of_100(false), part);
    compute_fixture_close(&r);
}

/* Goal: a shard elsewhere that does not open costs time, and no send. */
Test(send, what_is_spread_comes_back_from_a_shard_that_does_not_open, .init = open_fixture)
{
    struct record_message plain = message_of(NULL);
    struct produce_op op;
    char id[16];

    compute_fixture_second(&r);
    fake_meta_put(&(struct meta_row){ .table = META_TABLE_CLUSTER,
        .cluster = { .format = FORMAT_LAST, .provisioner = POOL_PROCESS } });
    fake_shard.is_held = true;
    compute_fixture_shard(&r, 11, CR_SECOND, CR_SECOND);
    compute_fixture_run_ms(&r, 300);
    for (unsigned i = 0; i < 20; i++) {
        (void)text_format(id, sizeof(id), "id-%u", i);
        plain.message_id = bytes_from_text(id);
        submit_as(&op, &plain, 1, 101, 3000, false);
        compute_fixture_run_ms(&r, 400);
        cr_assert(done_count == i + 1 && op.status == STATUS_OK, "%u", i);
    }
    cr_assert_gt(r.node->metrics.forward_count, 0);
    compute_fixture_close(&r);
}

Test(send, outcomes, .init = open_fixture)
{
    const struct record_message plain = message_of(NULL);
    struct produce_op op;

    submit(&op, &plain, 1, 999, 1000); /* no such topic */
    compute_fixture_run_ms(&r, 5);
    cr_assert_eq(op.status, STATUS_NOT_FOUND);
    unsigned before = fake_shard.send_count;
    fake_shard.next_send = STATUS_SEALED; /* nothing happened: on another shard */
    submit(&op, &plain, 1, 101, 1000);
    compute_fixture_run_ms(&r, 50);
    cr_assert_eq(op.status, STATUS_OK);
    cr_assert_eq(fake_shard.send_count, before + 2);
    cr_assert_eq(done_count, 2);
    compute_fixture_close(&r);
}

/* Goal: what may have been stored is sent again, to the same shard and no other, and a refusal of
 * the repetition is no word about the first. Without an id, or without time, the uncertainty is the
 * answer. */
Test(send, uncertain, .init = open_fixture)
{
    struct record_message plain = message_of(NULL);
    struct produce_op op;

    fake_shard.next_send = STATUS_TIMEOUT;
    submit(&op, &plain, 1, 101, 1000);
    compute_fixture_run_ms(&r, 10);
    struct shard_id shard = fake_shard.last_shard;
    cr_assert_eq(done_count, 0);
    fake_shard.next_send = STATUS_OVERLOAD; /* says nothing of the first */
    compute_fixture_run_ms(&r, 40);
    cr_assert_eq(fake_shard.send_count, 2);
    compute_fixture_run_ms(&r, 40);
    cr_assert_eq(fake_shard.send_count, 3);
    cr_assert_eq(fake_shard.last_shard.value, shard.value);
    cr_assert_eq(op.status, STATUS_OK);

    fake_shard.next_send = STATUS_DEPOSED;
    fake_shard.is_held = true;
    submit(&op, &plain, 1, 101, 1000);
    compute_fixture_run_ms(&r, 10);
    fake_shard_depose(shard); /* the others serve */
    compute_fixture_run_ms(&r, 500);
    cr_assert_eq(fake_shard.send_count, 4);
    cr_assert_eq(done_count, 1);
    fake_shard_serve();
    compute_fixture_run_ms(&r, 50);
    cr_assert_eq(fake_shard.last_shard.value, shard.value);
    cr_assert_eq(op.status, STATUS_OK);

    fake_shard.next_send = STATUS_DEPOSED;
    submit(&op, &plain, 1, 101, 300);
    compute_fixture_run_ms(&r, 10);
    fake_shard.is_held = true;
    fake_shard_depose(shard);
    compute_fixture_run_ms(&r, 400);
    cr_assert_eq(op.status, STATUS_DEPOSED, "not UNAVAILABLE: that would be a promise");
    fake_shard_serve();
    compute_fixture_run_ms(&r, 50);

    fake_shard.next_send = STATUS_TIMEOUT;
    submit(&op, &plain, 1, 101, 1000);
    compute_fixture_run_ms(&r, 10);
    produce_cancel(&op);
    compute_fixture_run_ms(&r, 10);
    cr_assert_eq(op.status, STATUS_TIMEOUT);
    plain.message_id = BYTES_NONE;
    fake_shard.next_send = STATUS_TIMEOUT;
    submit(&op, &plain, 1, 101, 1000);
    compute_fixture_run_ms(&r, 10);
    cr_assert_eq(op.status, STATUS_TIMEOUT);
    cr_assert_eq(done_count, 5);
    compute_fixture_close(&r);
}

/* Shards that do not serve: the others take it; none at all: held until the deadline. */
Test(send, unserved_shards, .init = open_fixture)
{
    const struct record_message plain = message_of(NULL);
    struct produce_op op;

    fake_shard.is_held = true;
    for (uint64_t id = 11; id < 14; id++)
        fake_shard_depose((struct shard_id){ id });
    compute_fixture_run_ms(&r, 20);
    for (unsigned i = 0; i < 6; i++) {
        submit(&op, &plain, 1, 101, 0);
        compute_fixture_run_ms(&r, 5);
        cr_assert_eq(op.status, STATUS_OK);
        cr_assert_eq(fake_shard.last_shard.value, 14);
    }
    fake_shard_depose((struct shard_id){ 14 });
    compute_fixture_run_ms(&r, 20);
    submit(&op, &plain, 1, 101, 500);
    compute_fixture_run_ms(&r, 400);
    cr_assert_eq(done_count, 6);
    compute_fixture_run_ms(&r, 200);
    cr_assert_eq(done_count, 7);
    cr_assert_eq(op.status, STATUS_UNAVAILABLE);
    submit(&op, &plain, 1, 101, 5000);
    compute_fixture_run_ms(&r, 50);
    is_inside = true;
    produce_cancel(&op);
    is_inside = false;
    compute_fixture_run_ms(&r, 5);
    cr_assert_eq(op.status, STATUS_CANCELLED);
    cr_assert_eq(done_count, 8);
    submit(&op, &plain, 1, 101, 5000);
    compute_fixture_run_ms(&r, 50);
    fake_shard_serve();
    compute_fixture_run_ms(&r, 50);
    cr_assert_eq(op.status, STATUS_OK);
    produce_cancel(&op); /* too late: nothing */
    compute_fixture_run_ms(&r, 5);
    cr_assert_eq(done_count, 9);
    compute_fixture_close(&r);
}
