/* Goal: a search by key that runs out of time says so, keeps what it has found, and never answers
 * "not found". Method: fake shards, of which one has a log that does not end. */
#include "compute/gateway/remoting/tests/classic_fixture.h"
#include "net/proto/ask.h"
#include "net/proto/search.h"
#include "net/remoting/core/remoting_frame.h"

#define REACH_MS 1234000u

static bool has_message;
static uint8_t body[KIB(20)] = "the body";
static uint32_t body_bytes = 8;

/* The first shard moves away in the middle of a search, unless the search ends at REACH_MS. */
static enum status on_ask(UNUSED struct shard_id shard, struct shard_ask *ask)
{
    static uint8_t answers[CR_SHARDS][sizeof(body) + 512];
    uint8_t bytes[sizeof(body) + 256];
    struct writer record = writer_make(bytes, sizeof(bytes));
    struct writer out = writer_make(answers[ask->shard_number], sizeof(answers[0]));
    struct search_query query;

    TRY(search_query_decode(ask->request, &query));
    bool goes_on = ask->shard_number == 0 && query.to_ms != REACH_MS;
    if (goes_on && query.cursor.size_bytes > 0)
        return STATUS_NOT_OWNER;
    record_message_encode(
        &record, &(struct record_message){ .topic = query.topic,
                     .body = bytes_make(body, u64_min(body_bytes, query.body_bytes_max)) });
    if (has_message && ask->shard_number == CR_SHARDS - 1)
        search_hit_encode(&out,
            &(struct search_hit){ .record = writer_slice(&record), .body_bytes = body_bytes });
    if (goes_on)
        search_reach_encode(&out, &(struct search_reach){ .time_ms = REACH_MS });
    search_end_encode(
        &out, &(struct search_effort){ 0 }, goes_on ? &(struct search_cursor){ .end = 1 } : NULL);
    ask->answer = writer_slice(&out);
    return STATUS_OK;
}

static int search_until(const char *end)
{
    struct classic_request request = { .code = 12,
        .access_key = "BOSS",
        .fields = { "beginTimestamp", "0", "endTimestamp", end, "key", "k", "maxNum", "32", "topic",
            "orders" } };

    classic_write(&classic.first, request);
    compute_fixture_run_ms(&classic.r, 15000);
    return classic_hear(&classic.first);
}

Test(remoting_search, a_search_that_runs_out_of_time_says_how_to_continue, .init = classic_begin,
    .fini = classic_end)
{
    compute_fixture_format(FORMAT_READS);
    compute_fixture_run_ms(&classic.r, 300);
    fake_reads.on_ask = on_ask;
    cr_expect_eq(search_until("9223372036854775807"), REMOTING_SYSTEM_BUSY);
    cr_expect_not_null(strstr(classic.heard.remark, "ran out of time"), "%s", classic.heard.remark);
    cr_expect_not_null(strstr(classic.heard.remark, "with the end time 1234000"));
    cr_expect_eq(search_until("1234000"), REMOTING_QUERY_NOT_FOUND);

    has_message = true;
    cr_expect_eq(search_until("9223372036854775807"), REMOTING_SUCCESS);
    CLASSIC_EXPECT_HAS("the body");
    cr_expect_not_null(strstr(classic.heard.remark, "ran out of time"));
    cr_expect_eq(search_until("1234000"), REMOTING_SUCCESS);
    cr_expect_str_empty(classic.heard.remark);

    body_bytes = sizeof(body);
    cr_expect_eq(search_until("9223372036854775807"), REMOTING_SUCCESS, "a large hit is kept too");
    cr_expect_gt(classic.heard.body.size_bytes, sizeof(body));
}
