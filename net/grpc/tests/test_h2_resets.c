/* Goal: the resets of real clients never cost the connection, and floods of them do. Method: frames
 * by hand to a server, in the order in which Netty and nghttp2 write them. */
#include <criterion/criterion.h>

#include "net/grpc/h2_frame.h"
#include "net/tests/h2_fixture.h"

#define CALLS 1000u

static struct h2_fixture fixture;
static struct h2_script script;
static struct h2 *h2;
static struct h2_stream *streams[CALLS];
static uint32_t first_id, count;

static void on_headers(UNUSED struct h2 *session, struct h2_stream *stream,
    UNUSED const struct h2_header *headers, UNUSED unsigned header_count, UNUSED bool is_end,
    UNUSED void *context)
{
    streams[count++] = stream;
}

static void on_stream_end(UNUSED struct h2 *session, UNUSED struct h2_stream *stream,
    UNUSED enum status reason, UNUSED void *context)
{
}

static void drain(void)
{
    while (h2_take(h2).size_bytes > 0)
        continue;
}

static enum status feed(void)
{
    enum status status = h2_feed(h2, bytes_make(script.bytes, script.used_bytes));

    script.used_bytes = 0;
    drain();
    return status;
}

static void begin(void)
{
    static const struct h2_handlers handlers = { .on_headers = on_headers,
        .on_stream_end = on_stream_end };

    h2_fixture_open(&fixture);
    h2 = h2_create(&(struct h2_options){ .env = &fixture.env, .handlers = &handlers });
    h2_script_begin(&script);
    first_id = 1;
    count = 0;
}

static void end(void)
{
    h2_destroy(h2);
    h2_fixture_close(&fixture);
}

static void ask(uint32_t call_count)
{
    first_id += 2 * count;
    count = 0;
    for (uint32_t i = 0; i < call_count; i++)
        h2_script_request(&script, first_id + 2 * i, true);
    cr_assert_eq(feed(), STATUS_OK);
    cr_assert_eq(count, call_count);
}

static void answer_all(void)
{
    const struct h2_header ok = { BYTES_LITERAL(":status"), BYTES_LITERAL("200") };
    const struct h2_header done = { BYTES_LITERAL("grpc-status"), BYTES_LITERAL("0") };

    for (uint32_t i = 0; i < count; i++) {
        h2_respond(h2, streams[i], &ok, 1, false);
        h2_fixture_send(h2, streams[i], BYTES_LITERAL("answer"));
        h2_end(h2, streams[i], &done, 1);
    }
    drain();
}

static enum status reset_all(uint8_t error, uint32_t times)
{
    const uint8_t payload[4] = { 0, 0, 0, error };

    for (uint32_t i = 0; i < count * times; i++)
        h2_script_frame(&script, H2_RST_STREAM, 0, first_id + 2 * (i / times), payload, 4);
    return feed();
}

/* Netty resets a call at its deadline, and again for each frame that comes for it. */
Test(h2_resets, answers_that_come_too_late_cost_no_connection)
{
    begin();
    for (unsigned round = 0; round < 3; round++) {
        ask(CALLS);
        answer_all();
        cr_assert_eq(reset_all(H2_CANCEL, 1), STATUS_OK);
        cr_assert_eq(reset_all(H2_STREAM_CLOSED, 3), STATUS_OK);
    }
    end();
}

Test(h2_resets, calls_that_time_out_cost_no_connection)
{
    begin();
    for (unsigned round = 0; round < 3; round++) {
        ask(CALLS);
        fixture.now_ns += UINT64_C(3000000000);
        cr_assert_eq(reset_all(H2_CANCEL, 1), STATUS_OK);
    }
    end();
}

Test(h2_resets, a_flood_on_a_closed_stream_costs_the_connection)
{
    begin();
    ask(1);
    answer_all();
    cr_assert_eq(reset_all(H2_CANCEL, 200), STATUS_INVALID);
    cr_assert_str_eq(h2_reason(h2), "too many streams were reset");
    end();
}

/* Java says GOAWAY at once, and then opens the streams that waited for the limit. */
Test(h2_resets, a_client_that_has_said_goaway_closes_by_itself)
{
    begin();
    ask(1);
    h2_script_frame(&script, H2_GOAWAY, 0, 0, "\0\0\0\0\0\0\0\0", 8);
    cr_assert_eq(feed(), STATUS_OK);
    answer_all();
    cr_assert_not(h2_is_done(h2));
    ask(1);
    end();
}
