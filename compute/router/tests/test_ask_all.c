/* Goal: each shard is asked once, wherever it is and however long it has no owner, and has an
 * outcome of its own; an order is in the audit before it is given, and is not given twice. Method:
 * two compute nodes over shards that answer with the request. */
#include "compute/router/ask_all.h"

#include <criterion/criterion.h>

#include "compute/tests/compute_fixture.h"

static struct compute_fixture r;
static struct ask_all op;
static enum status statuses[CR_SHARDS];
static unsigned done_count;

static void open_fixture(void)
{
    compute_fixture_config(&r);
    compute_fixture_open(&r, 6);
    compute_fixture_format(ASK_FORMAT);
    compute_fixture_second(&r);
    compute_fixture_shard(&r, 12, CR_SECOND, CR_SECOND);
    compute_fixture_run_ms(&r, 300);
}

static void on_done(struct ask_all *done)
{
    done_count++;
    for (uint32_t i = 0; i < done->answer_count; i++) {
        statuses[done->answers[i].shard] = done->answers[i].status;
        if (done->answers[i].status == STATUS_OK)
            cr_expect(bytes_equal(done->answers[i].bytes, done->request.bytes));
    }
}

static void submit(uint16_t verb, uint32_t shard, bool is_sequel)
{
    op = (struct ask_all){ .request = { .instance = { 1 },
                               .shard = shard,
                               .verb = verb,
                               .note = { BYTES_LITERAL("g"), BYTES_LITERAL("to=x"), is_sequel },
                               .bytes = BYTES_LITERAL("what") },
        .caller = { { 9 } },
        .until_ns = env_now_ns(r.node->env) + 2000000000u,
        .done = on_done };
    done_count = fake_reads.ask_count = 0;
    for (unsigned i = 0; i < CR_SHARDS; i++)
        statuses[i] = STATUS_END;
    ask_all_submit(&r.node->asker, &op);
    cr_assert_eq(done_count, 0);
}

static enum status run(uint16_t verb, uint32_t shard)
{
    submit(verb, shard, false);
    compute_fixture_run_ms(&r, 3500);
    cr_assert_eq(done_count, 1);
    return op.status;
}

Test(ask_all, asks_here_and_there, .init = open_fixture)
{
    cr_assert_eq(run(ASK_QUEUES, ASK_EVERY_SHARD), STATUS_OK);
    cr_expect_eq(fake_reads.ask_count, CR_SHARDS);
    for (unsigned i = 0; i < CR_SHARDS; i++)
        cr_expect_eq(statuses[i], STATUS_OK);
    cr_expect_eq(r.second.node->metrics.forward_served_count, 1);
    cr_expect_eq(fake_meta.note_count, 0, "a question is not for the audit");
    cr_assert_eq(run(ASK_QUEUES, 1), STATUS_OK);
    cr_expect(fake_reads.ask_count == 1 && statuses[1] == STATUS_OK && statuses[0] == STATUS_END);
    cr_expect_eq(run(ASK_QUEUES, CR_SHARDS), STATUS_NOT_FOUND);
    cr_expect_eq(run(999, 0), STATUS_UNSUPPORTED);
    compute_fixture_close(&r);
}

Test(ask_all, waits_through_a_move, .init = open_fixture)
{
    compute_fixture_shard(&r, 13, 0, 0);
    compute_fixture_run_ms(&r, 300);
    cr_assert_eq(run(ASK_QUEUES, ASK_EVERY_SHARD), STATUS_OK);
    cr_expect(statuses[2] == STATUS_UNAVAILABLE && statuses[3] == STATUS_OK);
    submit(ASK_QUEUES, ASK_EVERY_SHARD, false);
    compute_fixture_run_ms(&r, 100);
    ask_all_cancel(&op);
    compute_fixture_run_ms(&r, 100);
    cr_expect(done_count == 1 && statuses[2] == STATUS_UNAVAILABLE);
    submit(ASK_QUEUES, ASK_EVERY_SHARD, false);
    compute_fixture_run_ms(&r, 1000);
    cr_assert_eq(done_count, 0);
    compute_fixture_shard(&r, 13, CR_SECOND, CR_SECOND);
    compute_fixture_run_ms(&r, 500);
    cr_expect(done_count == 1 && statuses[2] == STATUS_OK);
    compute_fixture_close(&r);
}

Test(ask_all, an_order_is_in_the_audit_first, .init = open_fixture)
{
    cr_assert_eq(run(ASK_GROUP_RESET, ASK_EVERY_SHARD), STATUS_OK);
    cr_expect(fake_meta.note_count == 1 && fake_meta.note.status == STATUS_OK);
    cr_expect(fake_meta.note.type == ASK_AUDIT_BASE + ASK_GROUP_RESET);
    cr_expect(uuid_equal(fake_meta.note.caller, op.caller));
    submit(ASK_GROUP_RESET, 0, true);
    compute_fixture_run_ms(&r, 500);
    cr_expect(done_count == 1 && fake_meta.note_count == 1, "a sequel has no record");
    fake_meta.is_silent = true;
    cr_expect_eq(run(ASK_GROUP_RESET, ASK_EVERY_SHARD), STATUS_UNAVAILABLE);
    cr_expect_eq(fake_reads.ask_count, 0);
    fake_meta.is_silent = false;
    compute_fixture_close(&r);
}

Test(ask_all, only_a_question_is_asked_again, .init = open_fixture)
{
    fake_reads.next_ask = STATUS_DEPOSED;
    cr_assert_eq(run(ASK_QUEUES, 1), STATUS_OK);
    cr_expect(fake_reads.ask_count == 2 && statuses[1] == STATUS_OK);
    fake_reads.next_ask = STATUS_DEPOSED;
    cr_assert_eq(run(ASK_GROUP_RESET, 1), STATUS_OK);
    cr_expect(fake_reads.ask_count == 1 && statuses[1] == STATUS_DEPOSED);
    cr_expect(fake_meta.note_count == 2 && fake_meta.note.status == STATUS_DEPOSED);
    fake_reads.next_ask = STATUS_OVERLOAD;
    cr_assert_eq(run(ASK_GROUP_RESET, 1), STATUS_OK);
    cr_expect(fake_reads.ask_count == 2 && statuses[1] == STATUS_OK, "nothing had happened");
    compute_fixture_close(&r);
}

Test(ask_all, the_audit_hears_of_an_order_that_was_never_given, .init = open_fixture)
{
    submit(ASK_GROUP_RESET, ASK_EVERY_SHARD, false);
    ask_all_cancel(&op);
    compute_fixture_run_ms(&r, 500);
    cr_expect(done_count == 1 && op.status == STATUS_CANCELLED && fake_reads.ask_count == 0);
    cr_expect(fake_meta.note_count == 2 && fake_meta.note.status == STATUS_CANCELLED);
    compute_fixture_close(&r);
}
