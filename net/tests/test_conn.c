/* Goal: a connection gives the same bytes in the same order, clear or TLS, however they are cut; it
 * tells its end exactly once, never inside a call, with the right reason; its buffer is bounded.
 * Method: both ends of real connections behind both backends, raw streams for what no conn would
 * send.  */
#include <criterion/criterion.h>
#include <unistd.h>

#include "net/sniff.h"
#include "net/tests/net_fixture.h"

#define ECHO_BYTES (600u << 10)

/* ---- echo ------------------------------------------------------------------------------------ */

struct tls_pair {
    struct net_pki pki;
    struct tls_context *server, *client;
};

static void tls_pair_open(struct tls_pair *tls, struct fixture *fixture,
    const struct net_identity *server, const struct net_identity *client)
{
    net_pki_open(&tls->pki, fixture->env);
    tls->server = net_context(&tls->pki, fixture->env, server);
    tls->client = net_context(&tls->pki, fixture->client, client);
}

static void tls_pair_close(struct tls_pair *tls)
{
    tls_context_destroy(tls->server);
    tls_context_destroy(tls->client);
    net_pki_close(&tls->pki);
}

/* Writes of drawn sizes; what is large splits into many records, what is small shares one. */
static void echo_some(struct net_pair *pair, uint64_t seed)
{
    struct mem *mem = pair->fixture->client->mem;
    uint8_t *sent = (uint8_t *)mem_alloc(mem, ECHO_BYTES);
    size_t at = 0;
    unsigned round = 0;

    net_fill(sent, ECHO_BYTES, seed);
    while (at < ECHO_BYTES) {
        size_t size = (size_t)1 << (round++ % 19);
        size = (size_t)u64_min(size + sent[at], ECHO_BYTES - at);
        net_end_write(&pair->client, sent + at, size);
        at += size;
        if (round % 7 == 0)
            net_end_expect(&pair->client, at / 2);
    }
    net_end_expect(&pair->client, ECHO_BYTES);
    cr_assert_eq(pair->client.got_bytes, ECHO_BYTES);
    cr_assert_arr_eq(pair->client.got, sent, ECHO_BYTES);
    cr_assert_arr_eq(pair->server.got, sent, ECHO_BYTES);
    mem_free(mem, sent);
    fixture_pause(pair->fixture);
    cr_assert_eq(conn_pending_bytes(pair->client.conn), 0);
}

NET_SCENARIO(clear_echo)
{
    struct net_pair pair;

    net_pair_init(&pair, fixture);
    pair.server.is_echo = true;
    net_pair_open(&pair);
    cr_assert(conn_is_open(pair.client.conn));
    cr_assert(!conn_is_secure(pair.client.conn));
    cr_assert_eq(conn_peer(pair.client.conn)->role, TLS_ROLE_NONE);
    cr_assert_str_eq(conn_alpn(pair.client.conn), "");
    echo_some(&pair, 1);
    cr_assert(!pair.client.is_secured);
    net_end_close(&pair.client, 1000);
    fixture_run(fixture, &pair.client.is_closed);
    fixture_run(fixture, &pair.server.is_closed);
    cr_assert_eq(pair.client.reason, STATUS_CANCELLED);
    cr_assert_eq(pair.server.reason, STATUS_END);
    net_pair_close(&pair);
}

static struct {
    struct tls_context *tls;
    uint64_t freed_count; /* blocks, between its close and the word of it */
} owner;

static void owner_on_close(struct conn *conn, enum status reason, void *context)
{
    owner.freed_count -= ((struct net_end *)context)->env->mem->block_count;
    cr_expect(conn_is_secure(conn) && conn_peer(conn)->role == TLS_ROLE_STORAGE);
    tls_context_destroy(owner.tls);
    net_end_handlers.on_close(conn, reason, context);
}

Test(net_sim_only, the_owner_may_destroy_the_context_in_on_close)
{
    static struct fixture fixture;
    struct conn_handlers handlers = net_end_handlers;
    struct net_identity identity = { .role = TLS_ROLE_STORAGE };
    struct tls_pair tls;
    struct net_pair pair;

    net_fixture_open_sim(&fixture, 1);
    tls_pair_open(&tls, &fixture, &identity, &identity);
    net_pair_init(&pair, &fixture);
    handlers.on_close = owner_on_close;
    pair.server_options.tls = tls.server;
    pair.client_options.tls = owner.tls = tls.client;
    pair.client_options.handlers = &handlers;
    net_pair_open(&pair);
    fixture_run(&fixture, &pair.server.is_secured);
    fixture_pause(&fixture);
    owner.freed_count = fixture.client->mem->block_count;
    net_end_close(&pair.client, 0);
    fixture_run(&fixture, &pair.client.is_closed);
    cr_expect_gt(owner.freed_count, 0, "the session has outlived its context");
    tls.client = NULL;
    net_pair_close(&pair);
    tls_pair_close(&tls);
    fixture_close_sim(&fixture);
}

NET_SCENARIO(tls_echo)
{
    struct net_identity server = { .role = TLS_ROLE_STORAGE };
    struct net_identity client = { .role = TLS_ROLE_COMPUTE };
    struct tls_pair tls;
    struct net_pair pair;

    tls_pair_open(&tls, fixture, &server, &client);
    net_pair_init(&pair, fixture);
    pair.server.is_echo = true;
    pair.server_options.tls = tls.server;
    pair.client_options.tls = tls.client;
    uint64_t used_before = fixture->env->mem->used_bytes;
    net_pair_open(&pair);
    cr_assert(!conn_is_open(pair.client.conn));
    echo_some(&pair, 2); /* begins while the handshake runs */
    cr_assert(pair.server.is_secured);
    cr_assert_eq(conn_peer(pair.client.conn)->role, TLS_ROLE_STORAGE);
    cr_assert_eq(conn_peer(pair.server.conn)->role, TLS_ROLE_COMPUTE);
    cr_assert_eq(conn_peer(pair.server.conn)->cluster_uuid[3], 1);
    cr_assert_eq(conn_peer(pair.server.conn)->node_uuid[15], 7);
    /* Idle again: what we hold for it is small. */
    mem_free(fixture->env->mem, pair.server.got);
    pair.server.got = NULL;
    pair.server.capacity = pair.server.got_bytes = 0;
    if (fixture->client != fixture->env)
        cr_assert_lt(fixture->env->mem->used_bytes - used_before, 8192);
    net_end_close(&pair.server, 1000);
    fixture_run(fixture, &pair.client.is_closed);
    cr_assert_eq(pair.client.reason, STATUS_END, "close_notify came first");
    net_pair_close(&pair);
    tls_pair_close(&tls);
}

/* ---- the public port ------------------------------------------------------------------------- */

static struct tls_context *port_tls; /* of the running test */

static void port_on_data(struct net_end *end, struct bytes data)
{
    if (conn_is_secure(end->conn))
        return;
    enum sniff_result wish = sniff_bytes(bytes_make(end->got, end->got_bytes));
    (void)data;
    if (wish == SNIFF_MORE)
        return;
    cr_assert_eq(wish, SNIFF_TLS);
    struct bytes received = bytes_make(end->got, end->got_bytes);
    end->got_bytes = 0;
    end->is_echo = true;
    end->is_submitting = true;
    conn_secure(end->conn, port_tls, received);
    end->is_submitting = false;
    cr_assert(!conn_is_open(end->conn));
}

/* Sniffed on a clear connection, then TLS; ALPN h2 when the client offers it, without it "". */
NET_SCENARIO(sniffed_tls)
{
    struct net_identity server = { .is_public_port = true, .wants_h2 = true };
    struct net_identity client = { .is_public_client = true };

    for (unsigned with_h2 = 0; with_h2 < 2; with_h2++) {
        struct tls_pair tls;
        struct net_pair pair;

        client.wants_h2 = with_h2 == 1;
        tls_pair_open(&tls, fixture, &server, &client);
        port_tls = tls.server;
        net_pair_init(&pair, fixture);
        pair.server.on_data = port_on_data;
        pair.client_options.tls = tls.client;
        pair.client_options.server_name = "localhost";
        net_pair_open(&pair);
        net_end_write(&pair.client, "over there", 10);
        net_end_expect(&pair.client, 10);
        cr_assert_arr_eq(pair.client.got, "over there", 10);
        cr_assert_str_eq(conn_alpn(pair.client.conn), with_h2 ? "h2" : "");
        cr_assert_str_eq(conn_alpn(pair.server.conn), with_h2 ? "h2" : "");
        cr_assert_eq(conn_peer(pair.server.conn)->role, TLS_ROLE_NONE);
        net_pair_close(&pair);
        tls_pair_close(&tls);
    }
}

/* ---- refused handshakes ---------------------------------------------------------------------- */

struct refusal {
    const char *name;
    struct net_identity server, client;
    bool client_refuses; /* else the server does */
    const char *server_name;
};

static const struct refusal refusals[] = {
    { "a stranger's certificate", { .cluster = 1 }, { .other_ca = true }, true, NULL },
    { "another cluster", { .cluster = 2 }, { .cluster = 1 }, true, NULL },
    { "the server sees another cluster", { .cluster = 2 }, { .cluster = 1, .believes = 2 }, false,
        NULL },
    { "no name of ours", { .cluster = 1 }, { .plain_name = true, .believes = 1 }, false, NULL },
    { "a server without a name of ours", { .plain_name = true, .believes = 1 }, { .cluster = 1 },
        true, NULL },
    { "no certificate", { .cluster = 1 }, { .is_public_client = true }, false, NULL },
    { "expired by the client's clock", { .days = 1 }, { .ahead_hours = 47 }, true, NULL },
    { "expired by the server's clock", { .ahead_hours = 47 }, { .days = 1 }, false, NULL },
    { "another host's certificate", { .is_public_port = true }, { .is_public_client = true }, true,
        "elsewhere.example" },
    { "another address' certificate", { .is_public_port = true }, { .is_public_client = true },
        true, "10.1.2.3" },
};

NET_SCENARIO(refused_handshakes)
{
    for (unsigned i = 0; i < ARRAY_COUNT(refusals); i++) {
        const struct refusal *refusal = &refusals[i];
        struct tls_pair tls;
        struct net_pair pair;

        tls_pair_open(&tls, fixture, &refusal->server, &refusal->client);
        net_pair_init(&pair, fixture);
        pair.server_options.tls = tls.server;
        pair.client_options.tls = tls.client;
        pair.client_options.server_name = refusal->server_name;
        net_pair_open(&pair);
        net_end_write(&pair.client, "hello", 5);
        fixture_run(fixture, &pair.server.is_closed);
        fixture_run(fixture, &pair.client.is_closed);
        struct net_end *refuser = refusal->client_refuses ? &pair.client : &pair.server;
        struct net_end *refused = refusal->client_refuses ? &pair.server : &pair.client;
        cr_assert_eq(
            refuser->reason, STATUS_INVALID, "%s: %s", refusal->name, status_name(refuser->reason));
        cr_assert(!refuser->is_secured, "%s", refusal->name);
        cr_assert(refused->reason == STATUS_INVALID || refused->reason == STATUS_DISCONNECTED,
            "%s: %s", refusal->name, status_name(refused->reason));
        cr_assert_eq(pair.server.got_bytes, 0, "%s", refusal->name);
        net_pair_close(&pair);
        tls_pair_close(&tls);
    }
}

/* Bytes that are no handshake, and half of one that never goes on. */
NET_SCENARIO(handshake_garbage)
{
    static const struct {
        const char *bytes;
        size_t size_bytes;
        enum status reason;
    } cases[] = {
        { "GET / HTTP/1.1\r\n\r\n", 18, STATUS_INVALID },
        { "\x16\x03\x01\x00\x05hello, hello, hello", 24, STATUS_INVALID },
        { "\x16\x03\x01\xFF\xFF", 5, STATUS_INVALID },
        { "\x16\x03\x01\x01\x00\x01\x00", 7, STATUS_TIMEOUT },
        { "\x16", 1, STATUS_TIMEOUT },
    };
    struct net_identity plain = { .cluster = 1 };
    struct tls_pair tls;

    tls_pair_open(&tls, fixture, &plain, &plain);
    for (unsigned i = 0; i < ARRAY_COUNT(cases); i++) {
        struct net_pair pair;

        net_pair_init(&pair, fixture);
        pair.server_options.tls = tls.server;
        pair.server_options.handshake_ms = 200;
        net_pair_open(&pair);
        net_end_write(&pair.client, cases[i].bytes, cases[i].size_bytes);
        fixture_run(fixture, &pair.server.is_closed);
        cr_assert_eq(
            pair.server.reason, cases[i].reason, "case %u: %s", i, status_name(pair.server.reason));
        cr_assert(!pair.server.is_secured);
        fixture_run(fixture, &pair.client.is_closed);
        net_pair_close(&pair);
    }
    tls_pair_close(&tls);
}

static void stall(UNUSED struct env_req *req)
{
    (void)usleep(150000);
}

/* The server is so late that its answer to the hello and its time limit fall into one turn. */
Test(net_uv, a_handshake_outlasts_our_own_delay)
{
    static struct fixture fixture;
    struct net_identity plain = { .cluster = 1 };
    struct tls_pair tls;
    struct net_pair pair;
    struct env_req late = { .status = STATUS_OK };

    fixture_open_uv(&fixture);
    tls_pair_open(&tls, &fixture, &plain, &plain);
    net_pair_init(&pair, &fixture);
    pair.server_options.tls = tls.server;
    pair.server_options.handshake_ms = 100;
    pair.client_options.tls = tls.client;
    net_pair_open(&pair);
    cr_assert_not(pair.server.is_secured);
    env_defer(fixture.env, &late, stall);
    net_end_write(&pair.client, "x", 1);
    net_end_expect(&pair.server, 1);
    cr_assert(pair.server.is_secured);
    net_pair_close(&pair);
    tls_pair_close(&tls);
    fixture_close_uv(&fixture);
}

/* ---- output limits --------------------------------------------------------------------------- */

#define LIMIT_BYTES 65536u

static void open_limited(struct net_pair *pair, struct fixture *fixture)
{
    net_pair_init(pair, fixture);
    pair->client_options.write_limit_bytes = LIMIT_BYTES;
    net_pair_open(pair);
    conn_read_pause(pair->server.conn);
}

/* What the kernel takes is not pending: write until it takes no more. */
static void fill_up(struct net_pair *pair)
{
    static const uint8_t block[16384] = { 0 };

    for (unsigned i = 0; i < 4096 && conn_is_writable(pair->client.conn); i++) {
        net_end_write(&pair->client, block, sizeof(block));
        conn_flush(pair->client.conn);
        if (conn_pending_bytes(pair->client.conn) > LIMIT_BYTES)
            fixture_pause(pair->fixture);
    }
    cr_assert(!conn_is_writable(pair->client.conn));
    cr_assert_gt(conn_pending_bytes(pair->client.conn), LIMIT_BYTES);
}

NET_SCENARIO(drain_after_limit)
{
    struct net_pair pair;

    open_limited(&pair, fixture);
    fill_up(&pair);
    cr_assert_eq(pair.server.got_bytes, 0);
    pair.client.has_drained = false; /* the kernel took some while it was filled */
    unsigned drained = pair.client.drain_count;
    conn_read_resume(pair.server.conn);
    fixture_run(fixture, &pair.client.has_drained);
    fixture_pause(fixture);
    cr_assert_eq(pair.client.drain_count, drained + 1);
    cr_assert(conn_is_writable(pair.client.conn));
    net_pair_close(&pair);
}

/* Encrypted it is longer: what fitted when it was written is above the limit while it leaves. Who
 * was told to wait then hears when there is space again. */
NET_SCENARIO(drain_after_encryption)
{
    static const uint8_t block[LIMIT_BYTES] = { 0 };
    struct net_identity plain = { .cluster = 1 };
    struct tls_pair tls;
    struct net_pair pair;

    tls_pair_open(&tls, fixture, &plain, &plain);
    net_pair_init(&pair, fixture);
    pair.server_options.tls = tls.server;
    pair.client_options.tls = tls.client;
    pair.client_options.write_limit_bytes = LIMIT_BYTES;
    net_pair_open(&pair);
    fixture_run(fixture, &pair.client.is_secured);
    fixture_pause(fixture);
    net_end_write(&pair.client, block, sizeof(block));
    cr_assert(conn_is_writable(pair.client.conn));
    conn_flush(pair.client.conn);
    cr_assert(!conn_is_writable(pair.client.conn));
    fixture_run(fixture, &pair.client.has_drained);
    cr_assert_eq(pair.client.drain_count, 1);
    net_pair_close(&pair);
    tls_pair_close(&tls);
}

NET_SCENARIO(cut_off_at_four_times)
{
    static const uint8_t block[LIMIT_BYTES] = { 0 };
    struct net_pair pair;

    open_limited(&pair, fixture);
    fill_up(&pair);
    while (conn_is_open(pair.client.conn)) {
        cr_assert_leq(conn_pending_bytes(pair.client.conn), 4 * LIMIT_BYTES);
        net_end_write(&pair.client, block, sizeof(block));
    }
    net_end_write(&pair.client, block, sizeof(block)); /* dropped */
    fixture_run(fixture, &pair.client.is_closed);
    cr_assert_eq(pair.client.reason, STATUS_CANCELLED);
    net_pair_close(&pair);
}

/* ---- closing --------------------------------------------------------------------------------- */

/* A lingering close delivers everything, one without drops, one to a reader that sleeps gives up.
 */
static void chat(struct net_end *end, UNUSED struct bytes data)
{
    conn_write(end->conn, BYTES_LITERAL("ping"));
}

/* As an HTTP/2 client does: it writes whenever it has read. */
NET_SCENARIO(last_bytes_reach_a_peer_that_still_writes)
{
    static uint8_t data[1 << 20];
    struct net_identity plain = { .cluster = 1 };
    struct tls_pair tls;

    tls_pair_open(&tls, fixture, &plain, &plain);
    net_fill(data, sizeof(data), 6);
    for (unsigned with_tls = 0; with_tls < 2; with_tls++) {
        struct net_pair pair;

        net_pair_init(&pair, fixture);
        pair.server_options.closes_last = true;
        pair.server_options.tls = with_tls ? tls.server : NULL;
        pair.client_options.tls = with_tls ? tls.client : NULL;
        pair.client.on_data = chat;
        net_pair_open(&pair);
        if (with_tls)
            fixture_run(fixture, &pair.server.is_secured);
        net_end_write(&pair.server, data, sizeof(data));
        net_end_close(&pair.server, 3600000); /* only the peer's close ends it */
        fixture_run(fixture, &pair.client.is_closed);
        cr_assert_eq(pair.client.got_bytes, sizeof(data));
        cr_assert_eq(pair.client.reason, STATUS_END);
        fixture_run(fixture, &pair.server.is_closed);
        cr_assert_eq(pair.server.reason, STATUS_CANCELLED);
        net_pair_close(&pair);
    }
    tls_pair_close(&tls);
}

static bool has_seen_reset;

static void note_reset(UNUSED struct conn *conn, void *context)
{
    cr_assert_not(has_seen_reset);
    has_seen_reset = true;
    fixture_wake(((struct net_end *)context)->fixture);
}

static void pause_reading(struct net_end *end, UNUSED struct bytes data)
{
    conn_read_pause(end->conn);
}

/* The reader pauses after each part, so with TLS the end arrives while the session holds bytes. */
NET_SCENARIO(last_bytes_are_read_after_a_write_has_failed)
{
    static uint8_t data[40000];
    struct net_identity plain = { .cluster = 1 };
    struct tls_pair tls;

    tls_pair_open(&tls, fixture, &plain, &plain);
    net_fill(data, sizeof(data), 7);
    for (unsigned with_tls = 0; with_tls < 2; with_tls++) {
        struct net_pair pair;

        net_pair_init(&pair, fixture);
        pair.server_options.tls = with_tls ? tls.server : NULL;
        pair.client_options.tls = with_tls ? tls.client : NULL;
        pair.server.on_data = pause_reading;
        net_pair_open(&pair);
        if (with_tls)
            fixture_run(fixture, &pair.server.is_secured);
        has_seen_reset = false;
        conn_read_past_reset(pair.server.conn, note_reset);
        conn_read_pause(pair.server.conn);
        net_end_write(&pair.client, data, sizeof(data));
        net_end_close(&pair.client, 3600000);
        fixture_run(fixture, &pair.client.is_closed);
        while (!has_seen_reset) {
            cr_assert_not(pair.server.is_closed);
            net_end_write(&pair.server, "answer", 6);
            fixture_pause(fixture);
        }
        net_end_write(&pair.server, "dropped", 7);
        cr_assert_eq(conn_pending_bytes(pair.server.conn), 0);
        while (!pair.server.is_closed) {
            conn_read_resume(pair.server.conn);
            fixture_pause(fixture);
        }
        cr_assert_eq(pair.server.got_bytes, sizeof(data));
        cr_assert_arr_eq(pair.server.got, data, sizeof(data));
        net_pair_close(&pair);
    }
    tls_pair_close(&tls);
}

NET_SCENARIO(a_peer_that_never_closes_is_waited_for_only_so_long)
{
    struct net_pair pair;

    net_pair_init(&pair, fixture);
    pair.server_options.closes_last = true;
    net_pair_open(&pair);
    conn_read_pause(pair.client.conn);
    uint64_t closed_ms = env_now_ms(fixture->env);
    net_end_close(&pair.server, 50);
    fixture_run(fixture, &pair.server.is_closed);
    cr_assert_geq(env_now_ms(fixture->env), closed_ms + 49);
    conn_read_resume(pair.client.conn);
    fixture_run(fixture, &pair.client.is_closed);
    cr_assert_eq(pair.client.reason, STATUS_END);
    net_pair_close(&pair);
}

NET_SCENARIO(linger)
{
    static uint8_t data[1 << 20];
    struct net_identity plain = { .cluster = 1 };
    struct tls_pair tls;

    tls_pair_open(&tls, fixture, &plain, &plain);
    net_fill(data, sizeof(data), 5);
    for (unsigned with_tls = 0; with_tls < 2; with_tls++) {
        struct net_pair pair;

        net_pair_init(&pair, fixture);
        if (with_tls) {
            pair.server_options.tls = tls.server;
            pair.client_options.tls = tls.client;
        }
        net_pair_open(&pair);
        if (with_tls)
            fixture_run(fixture, &pair.client.is_secured);
        net_end_write(&pair.client, data, sizeof(data));
        net_end_close(&pair.client, 30000);
        cr_assert(!conn_is_open(pair.client.conn));
        net_end_write(&pair.client, "late", 4); /* dropped */
        fixture_run(fixture, &pair.server.is_closed);
        cr_assert_eq(pair.server.reason, STATUS_END);
        cr_assert_eq(pair.server.got_bytes, sizeof(data));
        cr_assert_arr_eq(pair.server.got, data, sizeof(data));
        fixture_run(fixture, &pair.client.is_closed);
        cr_assert_eq(pair.client.reason, STATUS_CANCELLED);
        net_pair_close(&pair);

        open_limited(&pair, fixture);
        fill_up(&pair);
        net_end_close(&pair.client, 50);
        fixture_run(fixture, &pair.client.is_closed);
        cr_assert_eq(pair.client.reason, STATUS_CANCELLED);
        conn_read_resume(pair.server.conn);
        fixture_run(fixture, &pair.server.is_closed);
        net_pair_close(&pair);
    }
    tls_pair_close(&tls);
}

static void close_on_data(struct net_end *end, struct bytes data)
{
    (void)data;
    net_end_close(end, 0);
    net_end_close(end, 0); /* a second time is fine */
}

NET_SCENARIO(close_inside_on_data)
{
    struct net_identity plain = { .cluster = 1 };
    struct tls_pair tls;
    struct net_pair pair;
    static uint8_t data[200000];

    tls_pair_open(&tls, fixture, &plain, &plain);
    net_pair_init(&pair, fixture);
    pair.server_options.tls = tls.server;
    pair.client_options.tls = tls.client;
    pair.server.on_data = close_on_data;
    net_pair_open(&pair);
    net_end_write(&pair.client, data, sizeof(data));
    fixture_run(fixture, &pair.server.is_closed);
    cr_assert_eq(pair.server.reason, STATUS_CANCELLED);
    fixture_run(fixture, &pair.client.is_closed);
    cr_assert_eq(pair.client.reason, STATUS_DISCONNECTED, "no close_notify: %s",
        status_name(pair.client.reason));
    net_pair_close(&pair);
    tls_pair_close(&tls);
}

/* ---- pause ----------------------------------------------------------------------------------- */

static bool is_paused; /* of the running test */

static void pause_on_data(struct net_end *end, struct bytes data)
{
    (void)data;
    cr_assert(!is_paused, "data while paused");
    is_paused = true;
    conn_read_pause(end->conn);
}

/* Each piece pauses the reader; each resume brings more until all is there. Bytes that are
 * decrypted or wait for it come without a new read. */
NET_SCENARIO(pause_and_resume)
{
    static uint8_t data[300000];
    struct net_identity plain = { .cluster = 1 };
    struct tls_pair tls;

    tls_pair_open(&tls, fixture, &plain, &plain);
    net_fill(data, sizeof(data), 9);
    for (unsigned with_tls = 0; with_tls < 2; with_tls++) {
        struct net_pair pair;
        unsigned rounds = 0;

        net_pair_init(&pair, fixture);
        if (with_tls) {
            pair.server_options.tls = tls.server;
            pair.client_options.tls = tls.client;
        }
        pair.server.on_data = pause_on_data;
        is_paused = false;
        net_pair_open(&pair);
        net_end_write(&pair.client, data, sizeof(data));
        while (pair.server.got_bytes < sizeof(data)) {
            size_t before = pair.server.got_bytes;
            net_end_expect(&pair.server, before + 1);
            size_t after = pair.server.got_bytes;
            if (rounds < 3) {
                fixture_pause(fixture);
                cr_assert_eq(pair.server.got_bytes, after, "data while paused");
            }
            rounds++;
            is_paused = false;
            conn_read_resume(pair.server.conn);
        }
        cr_assert_gt(rounds, 3);
        cr_assert_arr_eq(pair.server.got, data, sizeof(data));
        net_pair_close(&pair);
    }
    tls_pair_close(&tls);
}
