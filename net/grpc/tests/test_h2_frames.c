/* Goal: what h2spec does not ask (cluster-tests/e2e/clients/test_http2_conformance.py): frames in
 * pieces, the client's side, what our own shortcuts rest on, and windows that are shut. Method:
 * frames by hand to one session.
 */
#include <criterion/criterion.h>

#include "net/grpc/h2_frame.h"
#include "net/tests/h2_fixture.h"

#define REQUEST     "\x83\x86\x04\x02/x" /* POST, http, "/x" */
#define BLOCK(text) (text), sizeof(text) - 1

static struct h2_fixture fixture;
static struct h2_script script;
static struct h2 *h2;
static struct {
    struct h2_stream *streams[8];
    unsigned count, end_count;
    enum status reasons[8];
    char body[64];
    size_t body_bytes;
    bool is_ended;
} seen;

static const struct h2_header ok = { { (const uint8_t *)":status", 7 },
    { (const uint8_t *)"200", 3 } };
static const struct h2_header done = { { (const uint8_t *)"grpc-status", 11 },
    { (const uint8_t *)"0", 1 } };

static void on_headers(UNUSED struct h2 *session, struct h2_stream *stream,
    UNUSED const struct h2_header *headers, UNUSED unsigned count, bool is_end,
    UNUSED void *context)
{
    seen.streams[seen.count++] = stream;
    seen.is_ended = is_end;
}

static void on_body(UNUSED struct h2 *session, UNUSED struct h2_stream *stream, struct bytes data,
    bool is_end, UNUSED void *context)
{
    cr_assert(data.size_bytes < sizeof(seen.body) - seen.body_bytes && !seen.is_ended);
    if (data.size_bytes > 0)
        memcpy(seen.body + seen.body_bytes, data.base, data.size_bytes);
    seen.body_bytes += data.size_bytes;
    seen.is_ended = is_end;
}

static void on_stream_end(UNUSED struct h2 *session, UNUSED struct h2_stream *stream,
    enum status reason, UNUSED void *context)
{
    seen.reasons[seen.end_count++] = reason;
}

static void begin(bool is_client)
{
    static const struct h2_handlers handlers = { on_headers, on_body, NULL, on_stream_end, NULL,
        NULL };

    memset(&seen, 0, sizeof(seen));
    h2_fixture_open(&fixture);
    h2 = h2_create(
        &(struct h2_options){ .env = &fixture.env, .is_client = is_client, .handlers = &handlers });
    (void)h2_take(h2);
    script.used_bytes = 0;
    if (is_client)
        h2_script_frame(&script, H2_SETTINGS, 0, 0, NULL, 0);
    else
        h2_script_begin(&script);
}

static void end(void)
{
    h2_destroy(h2);
    h2_fixture_close(&fixture);
}

static void feed(size_t piece_bytes)
{
    for (size_t at = 0; at < script.used_bytes; at += piece_bytes)
        cr_assert_eq(h2_feed(h2, bytes_make(script.bytes + at,
                                     u64_min(piece_bytes, script.used_bytes - at))),
            STATUS_OK);
    script.used_bytes = 0;
}

/* The payload of the last frame of that type and stream in the output; no base: there is none. */
static struct bytes taken(uint8_t type, uint32_t id)
{
    struct bytes out = h2_take(h2), found = BYTES_NONE;

    while (out.size_bytes > 0) {
        struct h2_frame frame = h2_frame_read(out.base);

        if (frame.type == type && frame.id == id)
            found = bytes_make(out.base + H2_FRAME_HEAD_BYTES, frame.size_bytes);
        out = bytes_after(out, H2_FRAME_HEAD_BYTES + (size_t)frame.size_bytes);
    }
    return found;
}

static uint32_t reset_error(uint32_t id)
{
    struct bytes payload = taken(H2_RST_STREAM, id);

    return payload.base == NULL ? UINT32_MAX : h2_get_u32(payload.base);
}

Test(h2_frames, padding_and_continuations_in_pieces_of_any_size)
{
    for (size_t piece_bytes = 1; piece_bytes < 40; piece_bytes++) {
        begin(false);
        h2_script_frame(&script, H2_HEADERS, H2_FLAG_PADDED | H2_FLAG_PRIORITY, 1,
            BLOCK("\x02\0\0\0\0\x10\x83\x86\0\0"));
        h2_script_frame(&script, H2_CONTINUATION, 0, 1, NULL, 0);
        h2_script_frame(&script, H2_CONTINUATION, H2_FLAG_END_HEADERS, 1, BLOCK("\x04\x02/x"));
        h2_script_frame(&script, H2_DATA, H2_FLAG_PADDED, 1, BLOCK("\x03one\0\0\0"));
        h2_script_frame(&script, H2_DATA, H2_FLAG_PADDED, 1, BLOCK("\x02\0\0"));
        h2_script_frame(
            &script, H2_DATA, H2_FLAG_PADDED | H2_FLAG_END_STREAM, 1, BLOCK("\x01 two\0"));
        feed(piece_bytes);
        cr_assert(seen.count == 1 && seen.is_ended);
        cr_assert_str_eq(seen.body, "one two");
        end();
    }
}

Test(h2_frames, a_bad_field_is_bad_from_the_table_too)
{
    begin(false);
    h2_script_frame(&script, H2_HEADERS, 5, 1,
        BLOCK(REQUEST "\x40\x01x\x03"
                      "a\nb"));
    h2_script_frame(&script, H2_HEADERS, 5, 3, BLOCK(REQUEST "\xbe"));
    h2_script_frame(&script, H2_HEADERS, 5, 5, BLOCK(REQUEST));
    feed(SIZE_MAX / 2);
    cr_assert(seen.count == 1 && h2_stream_id(seen.streams[0]) == 5);
    cr_assert_eq(reset_error(3), H2_PROTOCOL_ERROR);
    end();
}

/* Index 62 is the newest entry of the table. */
Test(h2_frames, a_known_block_is_forgotten_when_the_table_moves)
{
    const struct h2_header other = { BYTES_LITERAL("grpc-status"), BYTES_LITERAL("8") };
    const uint8_t wanted[] = { 0, 0xbe, 0xbe, 0, 0xbf };

    begin(false);
    for (uint32_t i = 0; i < ARRAY_COUNT(wanted); i++) {
        h2_script_request(&script, 2 * i + 1, true);
        feed(SIZE_MAX / 2);
        h2_respond(h2, seen.streams[i], &ok, 1, false);
        h2_end(h2, seen.streams[i], i == 3 ? &other : &done, 1);
        struct bytes block = taken(H2_HEADERS, 2 * i + 1);
        cr_assert_eq(block.size_bytes == 1 ? block.base[0] : 0, wanted[i], "answer %u", i);
    }
    end();
}

Test(h2_frames, a_shut_window_holds_bodies_and_nothing_else)
{
    static uint8_t body[H2_WINDOW_BYTES];

    begin(false);
    for (uint32_t id = 1; id < 8; id += 2)
        h2_script_request(&script, id, true);
    feed(SIZE_MAX / 2);
    for (unsigned i = 0; i < 4; i++)
        h2_respond(h2, seen.streams[i], &ok, 1, false);
    h2_fixture_send(h2, seen.streams[0], bytes_make(body, sizeof(body)));
    while (h2_take(h2).size_bytes > 0)
        continue;
    h2_fixture_send(h2, seen.streams[1], BYTES_LITERAL("waits"));
    h2_fixture_send(h2, seen.streams[2], BYTES_LITERAL("is reset"));
    h2_reset(h2, seen.streams[2]);
    h2_end(h2, seen.streams[1], &done, 1);
    h2_end(h2, seen.streams[3], &done, 1);
    cr_assert_null(taken(H2_DATA, 3).base);
    cr_assert_eq(seen.end_count, 2);
    h2_script_frame(&script, H2_WINDOW_UPDATE, 0, 0, BLOCK("\0\0\0\x05"));
    feed(SIZE_MAX / 2);
    cr_assert_eq(taken(H2_DATA, 3).size_bytes, 5);
    cr_assert(seen.end_count == 3 && seen.reasons[2] == STATUS_OK);
    end();
}

Test(h2_frames, what_crossed_our_reset_is_no_error)
{
    begin(false);
    h2_script_request(&script, 1, false);
    feed(SIZE_MAX / 2);
    h2_respond(h2, seen.streams[0], &ok, 1, true);
    cr_assert_eq(reset_error(1), H2_NO_ERROR);
    h2_script_frame(&script, H2_DATA, 0, 1, BLOCK("late"));
    h2_script_frame(&script, H2_HEADERS, 5, 1, BLOCK("\x40\x01x\x01y"));
    h2_script_frame(&script, H2_HEADERS, 5, 3, BLOCK(REQUEST "\xbe"));
    feed(SIZE_MAX / 2);
    cr_assert_eq(h2_take(h2).size_bytes, 0);
    cr_assert_eq(seen.count, 2, "its fields went into the table all the same");
    end();
}

Test(h2_frames, acknowledgements_that_nobody_reads_are_bounded)
{
    enum status status = STATUS_OK;
    unsigned count = 0;

    begin(false);
    for (; status == STATUS_OK && count < 2000; count++) {
        h2_script_frame(&script, H2_PING, 0, 0, BLOCK("12345678"));
        fixture.now_ns += 1000000000;
        status = h2_feed(h2, bytes_make(script.bytes, script.used_bytes));
        script.used_bytes = 0;
    }
    cr_assert_eq(count, 1000);
    cr_assert_str_eq(h2_reason(h2), "too many acknowledgements are not read");
    end();
}

Test(h2_frames, a_client_hears_which_requests_were_not_taken)
{
    const struct h2_header post = { BYTES_LITERAL(":method"), BYTES_LITERAL("POST") };

    begin(true);
    for (unsigned i = 0; i < 4; i++)
        cr_assert_not_null(h2_request(h2, &post, 1, true));
    (void)h2_take(h2);
    h2_script_frame(&script, H2_GOAWAY, 0, 0, BLOCK("\0\0\0\x05\0\0\0\0"));
    h2_script_frame(&script, H2_DATA, 0, 5, BLOCK("before its headers"));
    h2_script_frame(&script, H2_HEADERS, 5, 3, BLOCK("\x40\x01x\x01y")); /* without a status */
    h2_script_frame(&script, H2_HEADERS, 4, 1,
        BLOCK("\x08\x03"
              "100"));
    h2_script_frame(&script, H2_HEADERS, 5, 1, BLOCK("\x88"));
    feed(SIZE_MAX / 2);
    const enum status wanted[] = { STATUS_UNAVAILABLE, STATUS_INVALID, STATUS_INVALID, STATUS_OK };
    cr_assert(seen.count == 1 && seen.end_count == 4);
    cr_assert_arr_eq(seen.reasons, wanted, sizeof(wanted));
    cr_assert_null(h2_request(h2, &post, 1, true));
    (void)h2_take(h2);
    cr_assert(h2_is_done(h2));
    end();
}

Test(h2_frames, a_long_block_leaves_in_frames)
{
    static uint8_t value[20000];
    const struct h2_header header = { BYTES_LITERAL("x"), bytes_make(value, sizeof(value)) };

    memset(value, '~', sizeof(value)); /* which Huffman's code makes longer */
    begin(true);
    cr_assert_not_null(h2_request(h2, &header, 1, true));
    struct bytes out = h2_take(h2);
    struct h2_frame first = h2_frame_read(out.base);
    struct h2_frame second = h2_frame_read(out.base + H2_FRAME_HEAD_BYTES + first.size_bytes);
    cr_assert(first.size_bytes == H2_FRAME_BYTES && first.flags == H2_FLAG_END_STREAM);
    cr_assert(second.type == H2_CONTINUATION && second.flags == H2_FLAG_END_HEADERS);
    cr_assert_eq(out.size_bytes, 2 * H2_FRAME_HEAD_BYTES + first.size_bytes + second.size_bytes);
    cr_assert_arr_eq(out.base + out.size_bytes - second.size_bytes, value, second.size_bytes);
    end();
}

/* gRPC's C core does the first, and nghttp2 the second. */
Test(h2_frames, an_early_reset_and_a_request_behind_the_own_goaway_are_no_errors)
{
    begin(false);
    h2_script_frame(&script, H2_HEADERS, 5, 1, BLOCK(REQUEST));
    h2_script_frame(&script, H2_RST_STREAM, 0, 3, BLOCK("\0\0\0\x08"));
    h2_script_frame(&script, H2_GOAWAY, 0, 0, BLOCK("\0\0\0\0\0\0\0\0"));
    h2_script_frame(&script, H2_HEADERS, 5, 5, BLOCK(REQUEST));
    feed(SIZE_MAX / 2);
    cr_assert_eq(seen.count, 2);
    end();
}
