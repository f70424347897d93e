/* Goal: pages go through all shards and their cursors without a gap, and a scroll of another
 * question is refused. Method: shards that answer with one message and a cursor, and then with a
 * second one. */
#include "compute/admin/message_search.h"

#include <criterion/criterion.h>

#include "base/text.h"
#include "compute/tests/compute_fixture.h"
#include "net/proto/ask.h"

static struct compute_fixture r;
static struct message_search op;
static uint64_t offsets[2 * CR_SHARDS], unread_count;
static uint32_t found_count, done_count, flagged_count;

static enum status on_ask(struct shard_id shard, struct shard_ask *ask)
{
    static uint8_t answers[CR_SHARDS][512];
    uint8_t bytes[256];
    struct writer record = writer_make(bytes, sizeof(bytes));
    struct writer out = writer_make(answers[shard.value % CR_SHARDS], sizeof(answers[0]));
    struct search_query query;

    TRY(search_query_decode(ask->request, &query));
    bool is_first = query.cursor.size_bytes == 0;
    record_message_encode(
        &record, &(struct record_message){ .topic = { 5 }, .offset = 2 * shard.value + !is_first });
    search_hit_encode(&out, &(struct search_hit){ .record = writer_slice(&record) });
    search_end_encode(&out, &(struct search_effort){ .unread_count = unread_count },
        is_first ? &(struct search_cursor){ .end = 1 } : NULL);
    ask->answer = writer_slice(&out);
    return STATUS_OK;
}

static void open_fixture(void)
{
    compute_fixture_config(&r);
    compute_fixture_open(&r, 6);
    compute_fixture_format(ASK_FORMAT);
    compute_fixture_run_ms(&r, 300);
    fake_reads.on_ask = on_ask;
}

static void on_done(struct message_search *done)
{
    done_count++;
    for (uint32_t i = 0; i < done->message_count && found_count < ARRAY_COUNT(offsets); i++)
        offsets[found_count++] = done->messages[i].offset;
}

static enum status page(const char *key, const char *scroll, bool is_cancelled)
{
    char kept[MESSAGE_SEARCH_SCROLL_BYTES];

    cr_assert(text_copy(kept, sizeof(kept), bytes_from_text(scroll)));
    op = (struct message_search){ .instance = { 1 },
        .by = SEARCH_BY_KEY,
        .text = bytes_from_text(key),
        .message_max = 3,
        .scroll = bytes_from_text(kept),
        .until_ns = env_now_ns(r.node->env) + 2000000000u,
        .done = on_done };
    done_count = 0;
    message_search_submit(&r.node->searcher, &op);
    if (is_cancelled)
        message_search_cancel(&op);
    cr_assert_eq(done_count, 0);
    compute_fixture_run_ms(&r, 500);
    cr_assert_eq(done_count, 1);
    return op.status;
}

Test(message_search, pages_cover_all_shards, .init = open_fixture)
{
    do
        cr_assert_eq(page("k", op.next, false), STATUS_OK);
    while (op.next[0] != 0);
    cr_assert_eq(found_count, 2 * CR_SHARDS);
    for (uint32_t i = 1; i < found_count; i++)
        cr_expect_eq(offsets[i], offsets[0] + i);
    compute_fixture_close(&r);
}

/* Each shard needs ten steps, and its fifth finds a message. */
static uint32_t steps[CR_SHARDS], lead_max;

static enum status on_ask_slowly(UNUSED struct shard_id shard, struct shard_ask *ask)
{
    static uint8_t answers[CR_SHARDS][512];
    uint8_t bytes[256];
    struct writer record = writer_make(bytes, sizeof(bytes));
    struct writer out = writer_make(answers[ask->shard_number], sizeof(answers[0]));
    struct search_cursor cursor = { 0 };
    struct search_query query;

    TRY(search_query_decode(ask->request, &query));
    if (query.cursor.size_bytes > 0)
        TRY(search_cursor_decode(query.cursor, &cursor));
    steps[ask->shard_number]++;
    lead_max = u32_max(lead_max, steps[0] - (uint32_t)u64_min(steps[0], steps[CR_SHARDS - 1]));
    record_message_encode(
        &record, &(struct record_message){ .topic = { 5 }, .offset = ask->shard_number });
    if (++cursor.end == 5)
        search_hit_encode(&out, &(struct search_hit){ .record = writer_slice(&record) });
    search_end_encode(&out, &(struct search_effort){ 0 }, cursor.end < 10 ? &cursor : NULL);
    ask->answer = writer_slice(&out);
    return STATUS_OK;
}

Test(message_search, shards_search_at_once_and_pages_keep_their_order, .init = open_fixture)
{
    fake_reads.on_ask = on_ask_slowly;
    cr_assert_eq(page("k", "", false), STATUS_OK);
    cr_expect_leq(lead_max, 2, "the last shard does not wait for the first");
    cr_expect(steps[0] == 10 && steps[1] == 10, "no step is repeated while its hits fit");
    while (op.next[0] != 0)
        cr_assert_eq(page("k", op.next, false), STATUS_OK);
    cr_assert_eq(found_count, CR_SHARDS);
    for (uint32_t i = 0; i < found_count; i++)
        cr_expect_eq(offsets[i], i);
    compute_fixture_close(&r);
}

/* A timer that was written twice, a resent copy and a half message. */
static enum status on_ask_waiting(UNUSED struct shard_id shard, struct shard_ask *ask)
{
    static uint8_t answer[2048];
    const enum record_type kinds[] = { RECORD_TIMER, RECORD_RESEND, RECORD_CARRY, RECORD_MESSAGE };
    const struct topic_id topic = { 5 };
    const struct topic_id topics[] = { topic_timers(topic), topic, topic_timers(topic),
        topic_half(topic) };
    struct writer out = writer_make(answer, sizeof(answer));
    struct search_query query;

    TRY(search_query_decode(ask->request, &query));
    flagged_count += query.only_waiting;
    for (size_t i = 0; i < ARRAY_COUNT(kinds); i++) {
        uint8_t bytes[256];
        struct writer record = writer_make(bytes, sizeof(bytes));

        record_encode(&record, &(struct record){ .type = kinds[i],
                                   .message = { .topic = topics[i],
                                       .offset = 9,
                                       .delivery_time_ms = 1,
                                       .message_id = BYTES_LITERAL("id") } });
        search_hit_encode(&out, &(struct search_hit){ .record = writer_slice(&record) });
    }
    search_end_encode(&out, &(struct search_effort){ 0 }, NULL);
    ask->answer = writer_slice(&out);
    return STATUS_OK;
}

Test(message_search, a_delayed_message_that_waits_is_found_once, .init = open_fixture)
{
    fake_reads.on_ask = on_ask_waiting;
    cr_assert_eq(page("k", "", false), STATUS_OK);
    cr_expect(
        found_count == 0 && flagged_count == 0, "an older owner cannot tell whether it waits");
    compute_fixture_format(FORMAT_MESSAGING);
    compute_fixture_run_ms(&r, 300);
    fake_reads.ask_count = 0;
    cr_assert_eq(page("k", "", false), STATUS_OK);
    cr_expect(found_count == 1 && offsets[0] == 0);
    cr_expect(flagged_count >= CR_SHARDS && flagged_count == fake_reads.ask_count);
    compute_fixture_close(&r);
}

Test(message_search, refusals, .init = open_fixture)
{
    cr_assert_eq(page("k", "", false), STATUS_OK);
    cr_expect_eq(page("other", op.next, false), STATUS_INVALID);
    cr_expect_eq(page("k", "no scroll", false), STATUS_INVALID);
    cr_expect_eq(page("", "", false), STATUS_INVALID);
    cr_expect_eq(page("k", "", true), STATUS_CANCELLED);
    unread_count = 1;
    cr_expect_eq(page("k", "", false), STATUS_CORRUPT);
    compute_fixture_close(&r);
}
