/* Goal: what shards give up is counted, and told to metadata without a flood. */
#include <criterion/criterion.h>

#include "compute/tests/compute_fixture.h"
#include "net/proto/ask.h"
#include "net/proto/transaction.h"

static enum status on_ask(struct shard_id shard, struct shard_ask *op)
{
    static uint8_t answer[TRANSACTION_OPEN_BYTES_MAX];
    struct writer out = writer_make(answer, sizeof(answer));

    cr_assert_eq(op->verb, ASK_TRANSACTION_GIVE_UP);
    transaction_open_encode(
        &out, &(struct transaction_open){ .id.topic = { 104 }, .message_id = BYTES_LITERAL("m") });
    op->answer = writer_slice(&out);
    return shard.value == 11 ? STATUS_OK : STATUS_DEPOSED;
}

Test(transactions, one_record_a_minute_says_how_many)
{
    static struct compute_fixture r;

    compute_fixture_config(&r);
    compute_fixture_open(&r, 1);
    fake_reads.on_ask = on_ask;
    fake_reads.hopeless_count = 1;
    while (r.node->metrics.transaction_given_up_count < 10)
        compute_fixture_run_ms(&r, 100);
    fake_reads.hopeless_count = 0;
    cr_assert_eq(fake_meta.note_count, 1);
    cr_assert_eq(fake_meta.note.type, EVENTS_TRANSACTION_GIVEN_UP);
    cr_assert_eq(fake_meta.note.to, 1);
    compute_fixture_run_ms(&r, 180000);
    cr_assert_eq(fake_meta.note_count, 2);
    cr_assert_eq(fake_meta.note.to, 9);
    cr_assert_eq(r.node->metrics.transaction_open_count, 0);
    compute_fixture_close(&r);
}
