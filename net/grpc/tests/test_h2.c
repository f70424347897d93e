/* Goal: two sessions exchange requests and answers whatever the cuts; a window holds its own stream
 * back; each stream ends once, with its reason; memory stays flat; bad frames end their stream or
 * connection, say why, and cost little. Method: two sessions joined in memory; frames by hand. */
#include <criterion/criterion.h>
#include <stdio.h>

#include "base/assert.h"
#include "net/tests/h2_fixture.h"

#define STREAMS_MAX 64

enum answer { ECHO, HOLD, BIG, SILENT };

struct seen {
    struct h2_stream *stream;
    unsigned headers, trailers, ends, drains;
    unsigned header_count;
    size_t body_bytes, unread_bytes;
    uint8_t last;
    bool is_ended;
    enum status reason;
    char value[32]; /* of "x-mark", or grpc-status of trailers */
};

struct side {
    struct h2_fixture *fixture;
    struct h2 *h2;
    bool is_client;
    bool is_lazy; /* does not consume */
    enum answer answer;
    size_t big_bytes;
    unsigned count;
    struct seen seen[STREAMS_MAX];
};

static const struct h2_header ok_headers[] = {
    { { (const uint8_t *)":status", 7 }, { (const uint8_t *)"200", 3 } },
    { { (const uint8_t *)"content-type", 12 }, { (const uint8_t *)"application/grpc", 16 } },
};
static const struct h2_header ok_trailers[] = {
    { { (const uint8_t *)"grpc-status", 11 }, { (const uint8_t *)"0", 1 } },
};

static struct seen *seen_of(struct side *side, struct h2_stream *stream)
{
    struct seen *seen = (struct seen *)h2_stream_context(stream);

    if (seen == NULL) {
        cr_assert(side->count < STREAMS_MAX);
        seen = &side->seen[side->count++];
        seen->stream = stream;
        h2_stream_set_context(stream, seen);
    }
    cr_assert_eq(seen->ends, 0, "an event after the end");
    return seen;
}

static void keep_value(
    struct seen *seen, const struct h2_header *headers, unsigned count, const char *name)
{
    for (unsigned i = 0; i < count; i++) {
        if (bytes_equal_text(headers[i].name, name))
            snprintf(seen->value, sizeof(seen->value), "%.*s", (int)headers[i].value.size_bytes,
                (const char *)headers[i].value.base);
    }
}

static void answer_end(struct side *side, struct h2_stream *stream)
{
    static uint8_t big[4 << 20];

    if (side->is_client || side->answer == SILENT || side->answer == HOLD)
        return;
    if (side->answer == BIG)
        h2_fixture_send(side->h2, stream, bytes_make(big, side->big_bytes));
    h2_end(side->h2, stream, ok_trailers, 1);
}

static void on_headers(struct h2 *h2, struct h2_stream *stream, const struct h2_header *headers,
    unsigned count, bool is_end, void *context)
{
    struct side *side = (struct side *)context;
    struct seen *seen = seen_of(side, stream);

    seen->headers++;
    seen->header_count = count;
    keep_value(seen, headers, count, "x-mark");
    if (!side->is_client && side->answer != SILENT)
        h2_respond(h2, stream, ok_headers, 2, false);
    seen->is_ended = is_end;
    if (is_end)
        answer_end(side, stream);
}

static void on_body(
    struct h2 *h2, struct h2_stream *stream, struct bytes data, bool is_end, void *context)
{
    struct side *side = (struct side *)context;
    struct seen *seen = seen_of(side, stream);

    seen->body_bytes += data.size_bytes;
    if (data.size_bytes > 0)
        seen->last = data.base[data.size_bytes - 1];
    if (side->is_lazy)
        seen->unread_bytes += data.size_bytes;
    else
        h2_consume(h2, stream, data.size_bytes);
    if (!side->is_client && side->answer == ECHO)
        h2_fixture_send(h2, stream, data);
    seen->is_ended = is_end;
    if (is_end)
        answer_end(side, stream);
}

static void on_trailers(UNUSED struct h2 *h2, struct h2_stream *stream,
    const struct h2_header *headers, unsigned count, void *context)
{
    struct seen *seen = seen_of((struct side *)context, stream);

    seen->trailers++;
    keep_value(seen, headers, count, "grpc-status");
}

static void on_stream_end(
    UNUSED struct h2 *h2, struct h2_stream *stream, enum status reason, void *context)
{
    struct seen *seen = seen_of((struct side *)context, stream);

    seen->ends++;
    seen->reason = reason;
}

static void on_stream_drain(UNUSED struct h2 *h2, struct h2_stream *stream, void *context)
{
    seen_of((struct side *)context, stream)->drains++;
}

static const struct h2_handlers handlers = { on_headers, on_body, on_trailers, on_stream_end,
    on_stream_drain, NULL };

static void side_open(struct side *side, struct h2_fixture *fixture, bool is_client)
{
    struct h2_options options = {
        .env = &fixture->env, .is_client = is_client, .handlers = &handlers, .context = side
    };

    *side = (struct side){ .fixture = fixture, .is_client = is_client };
    side->h2 = h2_create(&options);
}

static struct h2_script script;

struct pair {
    struct h2_fixture fixture;
    struct side client, server;
};

static void pair_open(struct pair *pair)
{
    h2_fixture_open(&pair->fixture);
    side_open(&pair->client, &pair->fixture, true);
    side_open(&pair->server, &pair->fixture, false);
    h2_fixture_exchange(pair->client.h2, pair->server.h2, 0);
}

static void pair_close(struct pair *pair)
{
    h2_destroy(pair->client.h2);
    h2_destroy(pair->server.h2);
    h2_fixture_close(&pair->fixture);
}

static struct seen *ask(struct side *client, struct bytes body, bool is_end)
{
    const struct h2_header headers[] = {
        { BYTES_LITERAL(":method"), BYTES_LITERAL("POST") },
        { BYTES_LITERAL(":scheme"), BYTES_LITERAL("http") },
        { BYTES_LITERAL(":path"), BYTES_LITERAL("/a.b/C") },
        { BYTES_LITERAL(":authority"), BYTES_LITERAL("host") },
        { BYTES_LITERAL("te"), BYTES_LITERAL("trailers") },
        { BYTES_LITERAL("x-mark"), BYTES_LITERAL("blue") },
    };
    struct h2_stream *stream = h2_request(client->h2, headers, 6, is_end && body.size_bytes == 0);

    cr_assert_not_null(stream);
    struct seen *seen = seen_of(client, stream);
    if (body.size_bytes > 0)
        h2_fixture_send(client->h2, stream, body);
    if (is_end)
        h2_end(client->h2, stream, NULL, 0);
    return seen;
}

Test(h2, requests_and_answers_however_they_are_cut)
{
    static const size_t pieces[] = { 0, 1, 5, 100, 4096 };
    static const size_t bodies[] = { 0, 1, 100, 16384, 16385, 300000, 3000000 };
    static uint8_t body[3000000];

    body[sizeof(body) - 1] = 9;
    for (unsigned p = 0; p < 5; p++) {
        static struct pair pair;

        pair_open(&pair);
        for (unsigned b = 0; b < 7; b++) {
            struct bytes data = bytes_make(body + sizeof(body) - bodies[b], bodies[b]);
            if (pieces[p] == 1 && bodies[b] > 20000)
                continue;
            struct seen *seen = ask(&pair.client, data, true);
            h2_fixture_exchange(pair.client.h2, pair.server.h2, pieces[p]);
            struct seen *there = &pair.server.seen[pair.server.count - 1];
            cr_assert_eq(there->headers, 1);
            cr_assert_eq(there->header_count, 6, "%u", there->header_count);
            cr_assert_str_eq(there->value, "blue");
            cr_assert_eq(there->body_bytes, bodies[b]);
            cr_assert(there->is_ended);
            cr_assert_eq(there->ends, 1);
            cr_assert_eq(there->reason, STATUS_OK);
            cr_assert_eq(seen->body_bytes, bodies[b], "%zu of %zu", seen->body_bytes, bodies[b]);
            cr_assert_eq(seen->last, bodies[b] > 0 ? 9 : 0);
            cr_assert_eq(seen->trailers, 1);
            cr_assert_str_eq(seen->value, "0");
            cr_assert_eq(seen->ends, 1);
            cr_assert_eq(seen->reason, STATUS_OK);
        }
        cr_assert_eq(h2_stream_count(pair.client.h2) + h2_stream_count(pair.server.h2), 0);
        cr_assert_eq(h2_backlog_bytes(pair.server.h2), 0);
        pair_close(&pair);
    }
}

Test(h2, a_full_window_holds_one_stream_and_no_other)
{
    static struct pair pair;
    static uint8_t body[6 << 20];

    pair_open(&pair);
    pair.server.answer = BIG;
    pair.server.big_bytes = 4 << 20;
    /* Down: four streams of 4 MiB fill the client's 4 MiB windows, the fifth is not in their way.
     */
    pair.client.is_lazy = true;
    struct seen *lazy[4];
    for (unsigned i = 0; i < 4; i++)
        lazy[i] = ask(&pair.client, BYTES_NONE, true);
    h2_fixture_exchange(pair.client.h2, pair.server.h2, 0);
    for (unsigned i = 0; i < 4; i++)
        cr_assert_eq(lazy[i]->body_bytes, 4 << 20);
    pair.server.big_bytes = 3 << 20;
    /* Up: the server does not read; the stream stops at its window, another one goes through. */
    pair.server.is_lazy = true;
    pair.server.answer = SILENT;
    struct seen *up = ask(&pair.client, bytes_make(body, sizeof(body)), true);
    h2_fixture_exchange(pair.client.h2, pair.server.h2, 0);
    struct seen *there = &pair.server.seen[pair.server.count - 1];
    cr_assert_eq(there->body_bytes, 1 << 20);
    cr_assert_eq(h2_queued_bytes(up->stream), 5 << 20);
    pair.server.is_lazy = false;
    pair.server.answer = ECHO;
    struct seen *other = ask(&pair.client, bytes_make(body, 2 << 20), true);
    h2_fixture_exchange(pair.client.h2, pair.server.h2, 0);
    cr_assert_eq(other->body_bytes, 2 << 20);
    cr_assert_eq(other->ends, 1);
    cr_assert_eq(there->body_bytes, 1 << 20);
    cr_assert_eq(up->drains, 0);
    /* Read: it goes on to its end. */
    pair.server.answer = SILENT;
    h2_consume(pair.server.h2, there->stream, there->unread_bytes);
    h2_fixture_exchange(pair.client.h2, pair.server.h2, 0);
    cr_assert_eq(there->body_bytes, 6 << 20);
    cr_assert_eq(up->drains, 1);
    cr_assert(there->is_ended);
    pair_close(&pair);
    cr_assert_eq(up->reason, STATUS_DISCONNECTED);
    cr_assert_eq(there->reason, STATUS_DISCONNECTED);
}

/* A peer with frames of 16 MiB and a wide window: output comes in pieces all the same. */
Test(h2, output_comes_in_pieces)
{
    static struct pair pair;
    static uint8_t settings[] = { 0, 4, 0x7f, 0xff, 0xff, 0xff, 0, 5, 0x00, 0xff, 0xff, 0xff };
    static uint8_t window[] = { 0x7f, 0, 0, 0 };
    size_t total = 0, most = 0, piece;

    h2_fixture_open(&pair.fixture);
    side_open(&pair.server, &pair.fixture, false);
    pair.server.answer = BIG;
    pair.server.big_bytes = 4 << 20;
    h2_script_begin(&script);
    h2_script_frame(&script, 4, 0, 0, settings, sizeof(settings));
    h2_script_frame(&script, 8, 0, 0, window, sizeof(window));
    h2_script_request(&script, 1, true);
    cr_assert_eq(h2_feed(pair.server.h2, bytes_make(script.bytes, script.used_bytes)), STATUS_OK);
    do {
        piece = h2_take(pair.server.h2).size_bytes;
        total += piece;
        most = piece > most ? piece : most;
    } while (piece > 0);
    cr_assert_gt(total, 4u << 20);
    cr_assert_lt(total, (4u << 20) + 3000, "few frames");
    cr_assert_lt(most, 160u * 1024);
    h2_destroy(pair.server.h2);
    h2_fixture_close(&pair.fixture);
}

Test(h2, every_stream_ends_once_with_its_reason)
{
    static struct pair pair;

    pair_open(&pair);
    pair.server.answer = HOLD;
    struct seen *cancelled = ask(&pair.client, BYTES_LITERAL("x"), false);
    struct seen *refused = ask(&pair.client, BYTES_LITERAL("y"), false);
    struct seen *early = ask(&pair.client, BYTES_LITERAL("z"), false);
    struct seen *left = ask(&pair.client, BYTES_LITERAL("w"), false);
    h2_fixture_exchange(pair.client.h2, pair.server.h2, 0);
    struct seen *there = pair.server.seen;
    cr_assert_eq(pair.server.count, 4);
    h2_reset(pair.client.h2, cancelled->stream);
    h2_reset(pair.server.h2, there[1].stream);
    h2_end(pair.server.h2, there[2].stream, ok_trailers, 1); /* the client has more to say */
    h2_fixture_send(pair.client.h2, cancelled->stream, BYTES_LITERAL("ignored"));
    h2_end(pair.client.h2, cancelled->stream, NULL, 0);
    h2_fixture_exchange(pair.client.h2, pair.server.h2, 0);
    cr_assert_eq(cancelled->reason, STATUS_CANCELLED);
    cr_assert_eq(there[0].reason, STATUS_CANCELLED);
    cr_assert_eq(refused->reason, STATUS_CANCELLED);
    cr_assert_eq(there[1].reason, STATUS_CANCELLED);
    cr_assert_eq(early->trailers, 1);
    cr_assert_eq(there[2].reason, STATUS_OK);
    /* Reset in the read in which it came: nobody hears of it. */
    struct seen *brief = ask(&pair.client, BYTES_LITERAL("v"), false);
    h2_reset(pair.client.h2, brief->stream);
    h2_fixture_exchange(pair.client.h2, pair.server.h2, 0);
    cr_assert_eq(pair.server.count, 4);
    pair_close(&pair);
    cr_assert_eq(left->reason, STATUS_DISCONNECTED);
    cr_assert_eq(there[3].reason, STATUS_DISCONNECTED);
    for (unsigned i = 0; i < 4; i++)
        cr_assert_eq(there[i].ends + pair.client.seen[i].ends, 2);
}

Test(h2, goaway_lets_streams_finish)
{
    static struct pair pair;

    pair_open(&pair);
    pair.server.answer = HOLD;
    struct seen *first = ask(&pair.client, BYTES_LITERAL("x"), true);
    h2_fixture_exchange(pair.client.h2, pair.server.h2, 0);
    h2_goaway(pair.server.h2);
    struct seen *raced = ask(&pair.client, BYTES_LITERAL("y"), true); /* has not heard of it */
    h2_fixture_exchange(pair.client.h2, pair.server.h2, 0);
    const struct h2_header none = { BYTES_LITERAL(":method"), BYTES_LITERAL("POST") };
    cr_assert_null(h2_request(pair.client.h2, &none, 1, true));
    cr_assert_eq(pair.server.count, 2);
    cr_assert(!h2_is_done(pair.server.h2));
    pair.fixture.now_ns = h2_wake_at_ns(pair.server.h2);
    cr_assert_neq(pair.fixture.now_ns, H2_NEVER);
    h2_tick(pair.server.h2);
    cr_assert_eq(h2_wake_at_ns(pair.server.h2), H2_NEVER);
    h2_fixture_exchange(pair.client.h2, pair.server.h2, 0);
    for (unsigned i = 0; i < 2; i++)
        h2_end(pair.server.h2, pair.server.seen[i].stream, ok_trailers, 1);
    h2_fixture_exchange(pair.client.h2, pair.server.h2, 0);
    cr_assert_eq(first->reason, STATUS_OK);
    cr_assert_eq(raced->reason, STATUS_OK);
    cr_assert(h2_is_done(pair.server.h2));
    cr_assert(h2_is_done(pair.client.h2));
    pair_close(&pair);
}

Test(h2, memory_is_flat_over_10000_requests)
{
    static struct pair pair;
    uint64_t used_bytes = 0, peak_bytes = 0;

    pair_open(&pair);
    for (unsigned i = 0; i < 10000; i++) {
        (void)ask(&pair.client, BYTES_LITERAL("0123456789"), true);
        h2_fixture_exchange(pair.client.h2, pair.server.h2, 0);
        cr_assert_eq(pair.client.seen[0].trailers, 1);
        pair.client.count = pair.server.count = 0;
        memset(pair.client.seen, 0, sizeof(pair.client.seen[0]));
        memset(pair.server.seen, 0, sizeof(pair.server.seen[0]));
        if (i == 1000) {
            used_bytes = pair.fixture.mem.used_bytes;
            peak_bytes = pair.fixture.mem.peak_bytes;
        }
    }
    cr_assert_leq(pair.fixture.mem.used_bytes, used_bytes);
    cr_assert_leq(pair.fixture.mem.peak_bytes, peak_bytes);
    cr_assert_lt(peak_bytes, 256 * 1024, "two sessions");
    pair_close(&pair);
}

/* ---- hostile peers -------------------------------------------------------------------------- */

/* Whether the server's output has a frame of `type` with `code` at `position` of its payload. */
static bool out_has(struct side *server, uint8_t type, size_t position, uint32_t code)
{
    bool found = false;

    for (struct bytes out = h2_take(server->h2); out.size_bytes > 0; out = h2_take(server->h2)) {
        for (size_t at = 0; at + 9 <= out.size_bytes;) {
            const uint8_t *f = out.base + at;
            size_t size = (size_t)f[0] << 16 | (size_t)f[1] << 8 | f[2];
            if (f[3] == type && size >= position + 4) {
                const uint8_t *v = f + 9 + position;
                found = found || ((uint32_t)v[0] << 24 | (uint32_t)v[1] << 16 |
                                     (uint32_t)v[2] << 8 | v[3]) == code;
            }
            at += 9 + size;
        }
    }
    return found;
}

enum { ENHANCE_YOUR_CALM = 11, GOAWAY = 7, RST_STREAM = 3 };

static void script_reset_flood(unsigned i)
{
    static const uint8_t cancel[4] = { 0, 0, 0, 8 };

    h2_script_request(&script, 2 * i + 1, false);
    h2_script_frame(&script, 3, 0, 2 * i + 1, cancel, 4);
}

/* The peer makes us reset: a window beyond 2^31 - 1 is an error of its stream. */
static void script_made_reset(unsigned i)
{
    static const uint8_t most[4] = { 0x7f, 0xff, 0xff, 0xff };

    h2_script_request(&script, 2 * i + 1, false);
    h2_script_frame(&script, 8, 0, 2 * i + 1, most, 4);
}

static void script_ping(UNUSED unsigned i)
{
    h2_script_frame(&script, 6, 0, 0, "12345678", 8);
}

static void script_settings(UNUSED unsigned i)
{
    h2_script_frame(&script, 4, 0, 0, NULL, 0);
}

static void script_priority(unsigned i)
{
    static const uint8_t weight[5] = { 0, 0, 0, 0, 16 };

    h2_script_frame(&script, 2, 0, 2 * i + 1, weight, 5);
}

static void script_continuation(unsigned i)
{
    h2_script_frame(&script, i == 0 ? 1 : 9, 0, 1, "\x00\x01x\x01y", 5);
}

static void script_empty_data(unsigned i)
{
    if (i == 0)
        h2_script_request(&script, 1, false);
    h2_script_frame(&script, 0, 0, 1, NULL, 0);
}

Test(h2, floods_end_the_connection_and_say_why)
{
    static const struct {
        const char *reason;
        void (*one)(unsigned i);
        unsigned count;
    } cases[] = {
        { "too many streams were reset", script_reset_flood, 101 },
        { "too many streams were reset", script_made_reset, 101 },
        { "too many PING frames", script_ping, 300 },
        { "too many SETTINGS frames", script_settings, 300 },
        { "too many PRIORITY or unknown frames", script_priority, 300 },
        { "more than 8 CONTINUATION frames", script_continuation, 10 },
        { "too many empty DATA frames", script_empty_data, 102 },
    };

    for (unsigned c = 0; c < sizeof(cases) / sizeof(cases[0]); c++) {
        static struct pair pair;
        enum status status = STATUS_OK;
        bool has_goaway = false;

        h2_fixture_open(&pair.fixture);
        side_open(&pair.server, &pair.fixture, false);
        pair.server.answer = SILENT;
        h2_script_begin(&script);
        for (unsigned i = 0; i < cases[c].count && !has_goaway; i++) {
            pair.server.count = 0; /* what was seen is not looked at */
            memset(pair.server.seen, 0, sizeof(pair.server.seen));
            cases[c].one(i);
            status = h2_feed(pair.server.h2, bytes_make(script.bytes, script.used_bytes));
            script.used_bytes = 0;
            has_goaway = out_has(&pair.server, GOAWAY, 4, ENHANCE_YOUR_CALM);
        }
        cr_assert(has_goaway, "case %u: %s", c, cases[c].reason);
        cr_assert_str_eq(h2_reason(pair.server.h2), cases[c].reason);
        MAYBE(status == STATUS_OK); /* a reset of ours is counted while sending */
        cr_assert_eq(h2_feed(pair.server.h2, BYTES_LITERAL("x")), STATUS_INVALID);
        cr_assert_eq(h2_take(pair.server.h2).size_bytes, 0);
        cr_assert(h2_is_done(pair.server.h2));
        h2_destroy(pair.server.h2);
        h2_fixture_close(&pair.fixture);
    }
}

Test(h2, headers_too_large_cost_their_stream_alone)
{
    static struct pair pair;
    static char value[5000];
    struct h2_header headers[9];

    pair_open(&pair);
    memset(value, 'v', sizeof(value));
    headers[0] = (struct h2_header){ BYTES_LITERAL(":method"), BYTES_LITERAL("POST") };
    headers[1] = (struct h2_header){ BYTES_LITERAL(":scheme"), BYTES_LITERAL("http") };
    headers[2] = (struct h2_header){ BYTES_LITERAL(":path"), BYTES_LITERAL("/") };
    headers[3] = (struct h2_header){ BYTES_LITERAL(":authority"), BYTES_LITERAL("a") };
    for (unsigned i = 4; i < 9; i++) /* 17,500 decoded, Huffman makes it less on the wire */
        headers[i] = (struct h2_header){ BYTES_LITERAL("x-long"), bytes_make(value, 3500) };
    struct h2_stream *stream = h2_request(pair.client.h2, headers, 9, false);
    struct seen *seen = seen_of(&pair.client, stream);
    h2_fixture_exchange(pair.client.h2, pair.server.h2, 0);
    cr_assert_eq(pair.server.count, 0, "nobody was asked");
    cr_assert_eq(seen->headers, 1, "431");
    cr_assert_eq(seen->ends, 1);
    seen = ask(&pair.client, BYTES_LITERAL("fine"), true);
    h2_fixture_exchange(pair.client.h2, pair.server.h2, 0);
    cr_assert_eq(seen->trailers, 1);
    pair_close(&pair);
}

Test(h2, what_is_no_http2_ends_at_once)
{
    static const struct {
        const char *name, *bytes;
        size_t size;
    } cases[] = {
        { "http 1", "GET / HTTP/1.1\r\nHost: a\r\n\r\n", 27 },
        { "zeros", "\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0", 30 },
        { "no settings",
            "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\x08\x06\0\0\0\0\0"
            "12345678",
            41 },
        { "frame size",
            "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0"
            "\xff\xff\xff\x00\0\0\0\0\x01",
            42 },
        { "data on idle",
            "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0"
            "\0\0\x01\x00\0\0\0\0\x05x",
            43 },
        { "even stream",
            "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0"
            "\0\0\x01\x01\x05\0\0\0\x02\x82",
            43 },
        { "bad hpack",
            "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0"
            "\0\0\x02\x01\x05\0\0\0\x01\xff\xff",
            44 },
    };

    for (unsigned c = 0; c < sizeof(cases) / sizeof(cases[0]); c++) {
        static struct pair pair;

        h2_fixture_open(&pair.fixture);
        side_open(&pair.server, &pair.fixture, false);
        enum status status = h2_feed(pair.server.h2, bytes_make(cases[c].bytes, cases[c].size));
        while (h2_take(pair.server.h2).size_bytes > 0)
            continue;
        cr_assert(status == STATUS_INVALID || h2_is_done(pair.server.h2), "%s", cases[c].name);
        cr_assert_eq(pair.server.count, 0);
        h2_destroy(pair.server.h2);
        h2_fixture_close(&pair.fixture);
    }
}

Test(h2, a_block_without_end_is_not_waited_for)
{
    static struct pair pair;

    h2_fixture_open(&pair.fixture);
    side_open(&pair.server, &pair.fixture, false);
    h2_script_begin(&script);
    h2_script_frame(&script, 1, 0, 1, "\x83", 1);
    cr_assert_eq(h2_feed(pair.server.h2, bytes_make(script.bytes, script.used_bytes)), STATUS_OK);
    h2_tick(pair.server.h2);
    pair.fixture.now_ns = h2_wake_at_ns(pair.server.h2);
    cr_assert_eq(pair.fixture.now_ns, UINT64_C(6000000000));
    h2_tick(pair.server.h2);
    cr_assert(out_has(&pair.server, GOAWAY, 4, ENHANCE_YOUR_CALM));
    cr_assert(h2_is_done(pair.server.h2));
    h2_destroy(pair.server.h2);
    h2_fixture_close(&pair.fixture);
}
