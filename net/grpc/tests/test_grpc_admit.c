/* Goal: whatever many connections send or leave unread together, the server's memory stays within
 * its budget, and who behaves is served. Method: crowds of raw connections on both backends; memory
 * is the env's own count. */
#include <criterion/criterion.h>

#include "base/env_sim/env_sim.h"
#include "base/list.h"
#include "net/grpc/h2_private.h"
#include "net/tests/grpc_fixture.h"

#define H(name, value)                                                                             \
    {                                                                                              \
        BYTES_LITERAL(name), BYTES_LITERAL(value)                                                  \
    }
#define CROWD      8
#define BUDGET     (4u << 20)
#define SLACK      (2u << 20) /* sessions, streams, what one read brings */
#define PART_BYTES 90000

static const struct grpc_fixture_options tight = { .bytes_max = BUDGET };

struct crowd {
    struct grpc_fixture g;
    struct raw raw[CROWD];
    uint64_t used_before;
};

static void crowd_open(struct crowd *crowd, struct fixture *fixture)
{
    grpc_fixture_open(&crowd->g, fixture, &tight);
    for (unsigned i = 0; i < CROWD; i++)
        raw_open(&crowd->raw[i], &crowd->g);
    crowd->used_before = fixture->env->mem->used_bytes;
}

static uint64_t crowd_used(const struct crowd *crowd)
{
    uint64_t used = crowd->g.fixture->env->mem->used_bytes;

    return used > crowd->used_before ? used - crowd->used_before : 0;
}

static void crowd_is_served(struct crowd *crowd)
{
    struct asked a;

    grpc_fixture_call(&crowd->g, &a, "Echo", BYTES_LITERAL("still here"), 3000);
    cr_assert_eq(a.code, GRPC_OK, "%s", a.text);
}

static void crowd_close(struct crowd *crowd)
{
    for (unsigned i = 0; i < CROWD; i++)
        raw_close(&crowd->raw[i]);
    while (crowd->g.server->call_count > 0)
        fixture_pause(crowd->g.fixture);
    cr_assert_eq(crowd->g.server->unfinished_bytes.total, 0);
    cr_assert_eq(crowd->g.server->hold_bytes, 0);
    cr_assert_eq(crowd->g.server->answered_bytes, 0);
    cr_assert_null(crowd->g.server->unfinished);
    grpc_fixture_close(&crowd->g);
}

/* Messages that announce 1 MiB, bring some of it and stop: the oldest go, with a reason. */
NET_SCENARIO(grpc_unfinished_requests_are_shed)
{
    static uint8_t part[PART_BYTES] = { 0, 0, 0x10, 0, 0 };
    struct crowd crowd;

    crowd_open(&crowd, fixture);
    for (unsigned n = 0; n < 8; n++) {
        for (unsigned i = 0; i < CROWD; i++)
            (void)raw_ask(&crowd.raw[i], NULL, 0, bytes_make(part, sizeof(part)), false);
        for (unsigned k = 0; k < 10; k++)
            fixture_pause(fixture);
        cr_assert_leq(crowd.g.server->unfinished_bytes.total, BUDGET / 4);
        cr_assert_lt(crowd_used(&crowd), BUDGET / 4 + SLACK);
        crowd_is_served(&crowd);
    }
    cr_assert_gt(grpc_server_shed_count(crowd.g.server), 40);
    unsigned told = 0;
    for (unsigned i = 0; i < CROWD; i++)
        told += strcmp(crowd.raw[i].code, "8") == 0;
    cr_assert_gt(told, 0);
    cr_assert_eq(crowd.g.ends.ok, crowd.g.begun_count, "no handler saw any of them");
    /* One that goes on is not old: it is whole long before so many others begin. */
    struct asked a;
    static uint8_t big[1 << 20];
    grpc_fixture_call(&crowd.g, &a, "Echo", bytes_make(big, 900000), 3000);
    cr_assert_eq(a.code, GRPC_OK, "%s", a.text);
    crowd_close(&crowd);
}

/* Clients interleave the bodies that they have queued, so all of them are unfinished together. */
NET_SCENARIO(grpc_a_burst_of_large_messages_takes_turns)
{
    static const struct {
        unsigned count, size_bytes;
    } bursts[] = { { 8, 3000000 }, { 24, 1000000 }, { 400, 64000 }, { 8, 3000000 } };
    static uint8_t big[3000000];
    static struct asked a[400];
    struct grpc_fixture g;
    struct asked chat;

    grpc_fixture_open(&g, fixture, &(const struct grpc_fixture_options){ .bytes_max = MIB(80) });
    grpc_fixture_ask(&g, &chat, "Chat", bytes_make(big, 100000), true, 0);
    grpc_fixture_call(&g, &a[0], "Mark", BYTES_NONE, 60000);
    for (unsigned n = 0; n < ARRAY_COUNT(bursts); n++) {
        for (unsigned i = 0; i < bursts[n].count; i++)
            grpc_fixture_ask(
                &g, &a[i], "Mark", bytes_make(big, bursts[n].size_bytes), false, 60000);
        grpc_client_send(chat.call, bytes_make(big, 100000)); /* an old stream goes on */
        for (unsigned i = 0; i < bursts[n].count; i++) {
            fixture_run(fixture, &a[i].is_done);
            cr_assert_eq(a[i].code, GRPC_OK, "burst %u: %s", n, a[i].text);
        }
    }
    grpc_client_half_close(chat.call);
    fixture_run(fixture, &chat.is_done);
    cr_assert_eq(chat.code, GRPC_OK, "%s", chat.text);
    cr_assert_geq(chat.message_bytes, 100000 * (1 + ARRAY_COUNT(bursts)));

    /* Later a large message need not wait for its window. */
    cr_assert(g.server->sessions->h2->is_narrow);
    while (env_now_ns(fixture->env) <= g.server->sessions->waited_ns + GRPC_NARROW_NS)
        fixture_pause(fixture);
    for (unsigned i = 0; i < 2; i++) {
        grpc_fixture_call(&g, &a[0], "Mark", bytes_make(big, sizeof(big)), 60000);
        cr_assert_eq(a[0].code, GRPC_OK, "%s", a[0].text);
        cr_assert_not(g.server->sessions->h2->is_narrow);
    }
    grpc_fixture_close(&g);
}

/* Long headers, and messages that are whole but do not end: the same. */
NET_SCENARIO(grpc_headers_and_open_ends_are_shed)
{
    static char text[12000];
    static uint8_t whole[20005] = { 0, 0, 0, 0x4e, 0x20 };
    const struct h2_header more = { BYTES_LITERAL("x-long"), bytes_make(text, sizeof(text)) };
    struct crowd crowd;

    memset(text, 'x', sizeof(text));
    crowd_open(&crowd, fixture);
    for (unsigned n = 0; n < 10; n++) {
        for (unsigned i = 0; i < CROWD; i++) {
            (void)raw_ask(&crowd.raw[i], &more, 1, BYTES_NONE, false);
            (void)raw_ask(&crowd.raw[i], NULL, 0, bytes_make(whole, sizeof(whole)), false);
        }
        for (unsigned k = 0; k < 10; k++)
            fixture_pause(fixture);
        cr_assert_leq(crowd.g.server->unfinished_bytes.total, BUDGET / 4);
        cr_assert_lt(crowd_used(&crowd), BUDGET / 4 + SLACK);
    }
    cr_assert_gt(grpc_server_shed_count(crowd.g.server), 80);
    crowd_is_served(&crowd);
    crowd_close(&crowd);
}

/* Handlers that keep what they have: the next request is refused, until one of them is over. */
NET_SCENARIO(grpc_handlers_hold_no_more_than_the_budget)
{
    static uint8_t big[300005] = { 0, 0, 0x04, 0x93, 0xe0 };
    const struct h2_header never = H(":path", "/t.T/Never");
    struct crowd crowd;
    struct asked a;

    crowd_open(&crowd, fixture);
    for (unsigned n = 0; n < 3; n++) {
        for (unsigned i = 0; i < CROWD; i++)
            (void)raw_ask(&crowd.raw[i], &never, 1, bytes_make(big, sizeof(big)), true);
        for (unsigned k = 0; k < 30; k++)
            fixture_pause(fixture);
    }
    cr_assert_geq(crowd.g.begun_count, 10);
    cr_assert_leq(crowd.g.begun_count, BUDGET / 300000);
    cr_assert_leq(crowd.g.server->hold_bytes, BUDGET);
    grpc_fixture_call(&crowd.g, &a, "Echo", bytes_make(big, sizeof(big)), 3000);
    cr_assert_eq(a.code, GRPC_RESOURCE_EXHAUSTED, "%s", a.text);
    crowd_is_served(&crowd); /* a small one has space */
    for (unsigned i = 0; i < CROWD / 2; i++)
        raw_close(&crowd.raw[i]);
    for (unsigned k = 0; k < 30; k++)
        fixture_pause(fixture);
    grpc_fixture_call(&crowd.g, &a, "Echo", bytes_make(big, sizeof(big)), 3000);
    cr_assert_eq(a.code, GRPC_OK, "%s", a.text);
    crowd_close(&crowd);
}

static void ask_for_a_gigabyte(struct raw *raw)
{
    const struct h2_header count = H(":path", "/t.T/Count");

    conn_read_pause(raw->conn);
    (void)raw_ask(raw, &count, 1,
        bytes_make("\0\0\0\0\x0c"
                   "1000 1000000",
            17),
        true);
}

/* Far above the budget, readers that have stopped go after a second, until the rest fits. */
NET_SCENARIO(grpc_stopped_readers_share_a_budget)
{
    struct crowd crowd;

    crowd_open(&crowd, fixture);
    for (unsigned i = 0; i < CROWD; i++)
        ask_for_a_gigabyte(&crowd.raw[i]);
    while (crowd.g.closed_count == 0 || crowd.g.server->backlog_bytes > 2 * BUDGET)
        fixture_pause(fixture);
    crowd_is_served(&crowd);
    cr_assert_lt(crowd.g.closed_count, CROWD, "those within the budget stay");
    for (unsigned i = 0; i < CROWD; i++)
        conn_read_resume(crowd.raw[i].conn);
    crowd_close(&crowd);
}

NET_SCENARIO(grpc_slow_readers_stay_above_the_budget)
{
    struct crowd crowd;

    if (fixture->world == NULL) /* it needs a clock that no other process delays */
        return;
    crowd_open(&crowd, fixture);
    for (unsigned i = 0; i < CROWD; i++)
        ask_for_a_gigabyte(&crowd.raw[i]);
    for (unsigned k = 0; k < 150; k++) {
        for (unsigned i = 0; i < CROWD; i++)
            (k % 25 == 24 ? conn_read_resume : conn_read_pause)(crowd.raw[i].conn);
        fixture_pause(fixture);
    }
    cr_assert_gt(crowd.g.server->backlog_bytes, BUDGET);
    cr_assert_eq(crowd.g.closed_count, 0);
    crowd_close(&crowd);
}

static void add_unread(struct grpc_server *server, size_t size_bytes)
{
    for (struct grpc_session *at = server->sessions; at != NULL; at = at->next) {
        at->untaken_bytes += size_bytes;
        at->answered_bytes += size_bytes;
        server->answered_bytes += size_bytes;
    }
}

NET_SCENARIO(grpc_congested_connections_get_only_urgent_calls)
{
    const struct h2_header urgent = H(":path", "/t.T/Fail");
    struct crowd crowd;

    crowd_open(&crowd, fixture);
    while (grpc_server_session_count(crowd.g.server) < CROWD)
        fixture_pause(fixture);
    for (unsigned k = 0; k < 10; k++)
        fixture_pause(fixture);
    add_unread(crowd.g.server, KIB(260));
    for (unsigned is_usual = 0; is_usual < 2; is_usual++) {
        (void)raw_ask(&crowd.raw[0], &urgent, !is_usual, bytes_make("\0\0\0\0\0", 5), true);
        fixture_run(fixture, &crowd.raw[0].is_done);
        cr_assert_eq(grpc_server_shed_count(crowd.g.server), is_usual);
    }
    add_unread(crowd.g.server, 0 - (size_t)KIB(260));
    crowd_close(&crowd);
}

/* Calls whose answers are not taken are over for their handlers, and are still there. Their
 * connections get no new calls, and go when they have read nothing for a second. */
NET_SCENARIO(grpc_untaken_answers_share_a_budget)
{
    static uint8_t big[60005] = { 0, 0, 0, 0xea, 0x60 };
    struct crowd crowd;

    crowd_open(&crowd, fixture);
    for (unsigned n = 0; n < 30; n++) {
        for (unsigned i = 0; i < CROWD; i++) {
            if (n == 0)
                conn_read_pause(crowd.raw[i].conn);
            if (!crowd.raw[i].is_closed)
                (void)raw_ask(&crowd.raw[i], NULL, 0, bytes_make(big, sizeof(big)), true);
        }
        for (unsigned k = 0; k < 10; k++)
            fixture_pause(fixture);
        cr_assert_leq(crowd.g.server->answered_bytes, CROWD * (KIB(256) + 2 * sizeof(big)));
        crowd_is_served(&crowd);
    }
    if (fixture->world != NULL) /* a kernel's buffers take some of it */
        cr_assert_gt(crowd.g.closed_count, 0);
    for (unsigned i = 0; i < CROWD; i++) {
        if (!crowd.raw[i].is_closed)
            conn_read_resume(crowd.raw[i].conn);
    }
    crowd_close(&crowd);
}

/* The oldest unfinished request is the quiet group's, and it stays. */
NET_SCENARIO(grpc_unfinished_requests_are_shed_from_the_largest_group)
{
    static uint8_t part[PART_BYTES] = { 0, 0, 0x10, 0, 0 };
    struct crowd crowd;

    crowd_open(&crowd, fixture);
    (void)raw_ask(&crowd.raw[0], NULL, 0, bytes_make(part, 100), false);
    while (crowd.g.server->unfinished == NULL)
        fixture_pause(fixture);
    const struct grpc_call_state *quiet = crowd.g.server->unfinished;
    for (struct grpc_session *other = crowd.g.server->sessions; other != NULL; other = other->next)
        other->read_group = other != quiet->call.session;
    for (unsigned n = 0; n < 8 * (CROWD - 1); n++)
        (void)raw_ask(
            &crowd.raw[1 + n % (CROWD - 1)], NULL, 0, bytes_make(part, sizeof(part)), false);
    while (grpc_server_shed_count(crowd.g.server) < 20)
        fixture_pause(fixture);
    cr_assert_eq(crowd.g.server->unfinished, quiet);
    crowd_close(&crowd);
}

static void wait_gone(struct grpc_fixture *g)
{
    while (g->server->call_count > 0)
        fixture_pause(g->fixture);
}

/* Guessing costs the connection: a hundred at once, then so many a second. */
NET_SCENARIO(grpc_strangers_are_sent_away)
{
    const struct h2_header stranger = H(":path", "/t.T/Stranger");
    struct grpc_fixture g;
    struct raw raw;
    struct asked a;

    grpc_fixture_open(&g, fixture, &tight);
    raw_open(&raw, &g);
    for (unsigned i = 0; i < 90; i++)
        raw_call(&raw, &stranger, 1, bytes_make("\0\0\0\0\1x", 6), true);
    cr_assert_str_eq(raw.code, "16");
    for (unsigned i = 0; i < 800; i++)
        (void)raw_ask(&raw, &stranger, 1, bytes_make("\0\0\0\0\1x", 6), true);
    fixture_run(fixture, &raw.is_closed);
    cr_assert_geq(g.begun_count, 100);
    cr_assert_lt(g.begun_count, 700, "%u", g.begun_count);
    wait_gone(&g);
    cr_assert_eq(g.begun_count, g.ends.ok + g.ends.cancelled + g.ends.disconnected);
    grpc_fixture_call(&g, &a, "Echo", BYTES_LITERAL("still here"), 3000);
    cr_assert_eq(a.code, GRPC_OK);
    grpc_fixture_close(&g);
}

/* A client may begin a thousand calls before it sends a message, and one durable block answers them
 * all in one turn. Neither is a flood. */
NET_SCENARIO(grpc_many_calls_of_a_client_that_behaves)
{
    const struct h2_header never = H(":path", "/t.T/Never");
    struct h2_stream *streams[CROWD][50];
    struct grpc_session *session;
    struct grpc_call_state *state;
    struct crowd crowd;

    crowd_open(&crowd, fixture);
    for (unsigned n = 0; n < CROWD * 50; n++)
        streams[n / 50][n % 50] = raw_ask(&crowd.raw[n / 50], &never, 1, BYTES_NONE, false);
    while (crowd.g.server->call_count < CROWD * 50 && grpc_server_shed_count(crowd.g.server) == 0)
        fixture_pause(fixture);
    cr_assert_eq(grpc_server_shed_count(crowd.g.server), 0);
    for (unsigned n = 0; n < CROWD * 50; n++) {
        struct raw *raw = &crowd.raw[n / 50];

        memset(h2_reserve(raw->h2, streams[n / 50][n % 50], 5), 0, 5);
        h2_commit(raw->h2, streams[n / 50][n % 50], 5);
        h2_end(raw->h2, streams[n / 50][n % 50], NULL, 0);
        raw_flush(raw);
    }
    while (crowd.g.begun_count < CROWD * 50)
        fixture_pause(fixture);
    DL_FOREACH(crowd.g.server->sessions, session)
    {
        DL_FOREACH(session->calls, state)
        grpc_call_finish(&state->call, GRPC_OK, NULL);
    }
    while (crowd.g.server->call_count > 0)
        fixture_pause(fixture);
    cr_assert_eq(grpc_server_shed_count(crowd.g.server), 0);
    cr_assert_eq(crowd.g.ends.ok, CROWD * 50);
    crowd_close(&crowd);
}

/* Calls share their metadata only where it is the same. */
NET_SCENARIO(grpc_each_call_keeps_its_metadata)
{
    static const char *const marks[] = { "a", "a", "b", "ab", NULL, "a" };
    struct grpc_call_state *state;
    struct grpc_session *session;
    struct crowd crowd;
    unsigned count = 0;

    crowd_open(&crowd, fixture);
    for (unsigned i = 0; i < ARRAY_COUNT(marks); i++) {
        const struct h2_header more[] = { H(":path", "/t.T/Never"),
            { BYTES_LITERAL("x-mark"), bytes_from_text(marks[i]) } };

        (void)raw_ask(&crowd.raw[0], more, marks[i] == NULL ? 1 : 2, BYTES_NONE, false);
    }
    while (crowd.g.server->call_count < ARRAY_COUNT(marks))
        fixture_pause(fixture);
    DL_FOREACH(crowd.g.server->sessions, session)
    {
        DL_FOREACH(session->calls, state)
        {
            cr_assert(bytes_equal_text(grpc_call_metadata(&state->call, 0), marks[count]));
            cr_assert_eq(state->metadata == session->calls->metadata, count < 2);
            count++;
        }
    }
    cr_assert_eq(count, ARRAY_COUNT(marks));
    crowd_close(&crowd);
}

/* A message of one byte is kept in a chunk of some thousand. */
NET_SCENARIO(grpc_small_open_ends_count_for_what_they_hold)
{
    static const uint8_t whole[] = { 0, 0, 0, 0, 1, 'x' };
    struct crowd crowd;

    crowd_open(&crowd, fixture);
    for (unsigned n = 0; n < CROWD * 50; n++)
        (void)raw_ask(&crowd.raw[n / 50], NULL, 0, bytes_make(whole, sizeof(whole)), false);
    while (crowd.g.server->call_count < CROWD * 50 && grpc_server_shed_count(crowd.g.server) == 0)
        fixture_pause(fixture);
    for (unsigned k = 0; k < 1000 && grpc_server_shed_count(crowd.g.server) == 0; k++)
        fixture_pause(fixture);
    cr_assert_gt(grpc_server_shed_count(crowd.g.server), 0);
    crowd_close(&crowd);
}

/* HAProxy 2.6 reads a client's frames in their order, and stops at one whose stream is full. So the
 * rest of an admitted message stands behind the bytes of one that waits. */
NET_SCENARIO(grpc_a_proxy_that_keeps_the_order_of_frames_gets_through)
{
    enum { COUNT = 8, PIECES = 61, PIECE_BYTES = 16384, BUFFER_BYTES = 32768, PAUSES_MAX = 2000 };
    static uint8_t piece[PIECE_BYTES];
    const struct h2_header mark = H(":path", "/t.T/Mark");
    struct h2_stream *streams[COUNT];
    uint8_t prefix[GRPC_PREFIX_BYTES];
    struct grpc_fixture g;
    struct raw raw;

    grpc_fixture_open(&g, fixture, &(const struct grpc_fixture_options){ .bytes_max = MIB(128) });
    raw_open(&raw, &g);
    grpc_prefix_write(prefix, PIECES * PIECE_BYTES);
    for (unsigned i = 0; i < COUNT; i++)
        streams[i] = raw_ask(&raw, &mark, 1, bytes_make(prefix, sizeof(prefix)), false);
    for (unsigned n = 0; n < PIECES * COUNT; n++) {
        struct h2_stream *stream = streams[n % COUNT];

        for (unsigned k = 0; h2_queued_bytes(stream) >= BUFFER_BYTES; k++) {
            cr_assert_lt(
                k, PAUSES_MAX, "nothing moves at piece %u of stream %u", n / COUNT, n % COUNT);
            fixture_pause(fixture);
        }
        memcpy(h2_reserve(raw.h2, stream, PIECE_BYTES), piece, PIECE_BYTES);
        h2_commit(raw.h2, stream, PIECE_BYTES);
        raw_flush(&raw);
        if (n % COUNT == 0)
            fixture_pause(fixture);
    }
    for (unsigned i = 0; i < COUNT; i++)
        h2_end(raw.h2, streams[i], NULL, 0);
    raw_flush(&raw);
    while (g.ends.ok < COUNT)
        fixture_pause(fixture);
    raw_close(&raw);
    grpc_fixture_close(&g);
}

/* A proxy puts many clients on one connection. One of them is slow, and holds next to nothing. */
NET_SCENARIO(grpc_a_slow_large_message_does_not_hold_up_others)
{
    static uint8_t slow[GRPC_PREFIX_BYTES + 1000], other[GRPC_PREFIX_BYTES + 500000];
    const struct h2_header mark[] = { H(":path", "/t.T/Mark"), H("grpc-timeout", "3S") };
    struct grpc_fixture g;
    struct raw raw;

    grpc_fixture_open(&g, fixture, &(const struct grpc_fixture_options){ .bytes_max = MIB(128) });
    raw_open(&raw, &g);
    grpc_prefix_write(slow, 4000000);
    grpc_prefix_write(other, sizeof(other) - GRPC_PREFIX_BYTES);
    (void)raw_ask(&raw, mark, 1, bytes_make(slow, sizeof(slow)), false);
    for (unsigned i = 0; i < 2; i++) { /* the first may have had a wide window */
        raw_call(&raw, mark, 2, bytes_make(other, sizeof(other)), true);
        cr_assert_str_eq(raw.code, "0", "call %u: %s", i, raw.text);
    }
    raw_close(&raw);
    grpc_fixture_close(&g);
}

/* The fixture's client has a session, too. */
static const struct grpc_session *session_that_waits(
    const struct grpc_fixture *g, struct fixture *fixture)
{
    for (;;) {
        const struct grpc_session *session;

        fixture_pause(fixture);
        DL_FOREACH(g->server->sessions, session)
        {
            if (session->waiting != NULL)
                return session;
        }
    }
}

/* A peer that is paused, or far away, answers no PING: its turn does not lapse by time alone. */
NET_SCENARIO(grpc_a_silent_peer_keeps_its_turn)
{
    static uint8_t begun[GRPC_PREFIX_BYTES + 1000];
    struct grpc_fixture g;
    struct raw raw;

    grpc_fixture_open(&g, fixture, &(const struct grpc_fixture_options){ .bytes_max = MIB(128) });
    raw_open(&raw, &g);
    raw_call(&raw, NULL, 0, bytes_make("\0\0\0\0\1x", 6), true);
    conn_read_pause(raw.conn);
    grpc_prefix_write(begun, 3000000);
    for (unsigned i = 0; i < 3; i++)
        (void)raw_ask(&raw, NULL, 0, bytes_make(begun, sizeof(begun)), false);
    const struct grpc_session *session = session_that_waits(&g, fixture);
    while (env_now_ns(fixture->env) < session->waited_ns + 400000000)
        fixture_pause(fixture);
    cr_assert_eq(session->held_bytes, 3000000);
    conn_read_resume(raw.conn);
    while (session->waiting != NULL)
        fixture_pause(fixture);
    cr_assert_eq(session->held_bytes, 3 * 3000000);
    raw_close(&raw);
    grpc_fixture_close(&g);
}

/* On a slow link every turn is slow. If each lapsed, the node would soon refuse the whole burst. */
NET_SCENARIO(grpc_a_slow_link_keeps_taking_turns)
{
    enum { COUNT = 12, DECLARED_BYTES = 3000000, PIECE_BYTES = 100, PAUSES = 75 };
    struct h2_stream *streams[COUNT];
    uint8_t prefix[GRPC_PREFIX_BYTES];
    struct grpc_fixture g;
    struct raw raw;

    grpc_fixture_open(&g, fixture, &(const struct grpc_fixture_options){ .bytes_max = MIB(128) });
    raw_open(&raw, &g);
    grpc_prefix_write(prefix, DECLARED_BYTES);
    for (unsigned i = 0; i < COUNT; i++)
        streams[i] = raw_ask(&raw, NULL, 0, bytes_make(prefix, sizeof(prefix)), false);
    const struct grpc_session *session = session_that_waits(&g, fixture);
    for (unsigned n = 0; n < PAUSES; n++) {
        memset(h2_reserve(raw.h2, streams[0], PIECE_BYTES), 0, PIECE_BYTES);
        h2_commit(raw.h2, streams[0], PIECE_BYTES);
        raw_flush(&raw);
        fixture_pause(fixture);
    }
    cr_assert_leq(session->held_bytes, MIB(12));
    raw_close(&raw);
    grpc_fixture_close(&g);
}
