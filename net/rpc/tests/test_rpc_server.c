/* Goal: only those who may call are served, limits are said, bytes that lie close the connection
 * and cost no memory, a connection that goes cancels its requests once. Method: raw frames from a
 * plain connection; TLS with each role; both backends. */
#include <criterion/criterion.h>

#include "base/checksum.h"
#include "base/tests/event_spy.h"
#include "net/rpc/frame.h"
#include "net/tests/rpc_fixture.h"

static const struct rpc_server_options plain_server = { .inflight_limit = 0 };
static const struct rpc_client_options plain_client = { .inflight_limit = 0 };

/* ---- raw frames ------------------------------------------------------------------------------ */

struct raw {
    struct net_end end;
    struct rpc_fixture *rpc;
};

static void raw_open(struct raw *raw, struct rpc_fixture *rpc)
{
    struct conn_options options = { .env = rpc->fixture->client, .handlers = &net_end_handlers };

    raw->rpc = rpc;
    net_end_init(&raw->end, rpc->fixture, rpc->fixture->client);
    options.stream = net_connect(rpc->fixture, &rpc->address);
    options.context = &raw->end;
    raw->end.conn = conn_create(&options);
}

static void raw_close(struct raw *raw)
{
    if (raw->end.conn != NULL)
        net_end_close(&raw->end, 0);
    fixture_run(raw->rpc->fixture, &raw->end.is_closed);
    net_end_deinit(&raw->end);
}

static struct frame_header raw_header(uint8_t kind, uint16_t method, uint64_t call_id)
{
    struct frame_header header = { .kind = kind, .method = method, .call_id = call_id };

    net_uuid(1, header.cluster_uuid);
    return header;
}

static void raw_send(struct raw *raw, struct frame_header header, struct bytes payload)
{
    uint8_t head[FRAME_HEADER_BYTES];

    if (payload.size_bytes > 0 && header.payload_bytes == 0) {
        header.payload_bytes = (uint32_t)payload.size_bytes;
        header.payload_crc += crc32c(0, payload.base, payload.size_bytes);
    }
    frame_header_encode(&header, head);
    net_end_write(&raw->end, head, sizeof(head));
    net_end_write(&raw->end, payload.base, payload.size_bytes);
}

/* The next answer's header; its payload must be `payload`. */
static struct frame_header raw_receive(struct raw *raw, struct bytes payload)
{
    struct frame_header header;
    size_t size = FRAME_HEADER_BYTES + payload.size_bytes;

    net_end_expect(&raw->end, size);
    cr_assert_eq(
        frame_header_decode(bytes_make(raw->end.got, FRAME_HEADER_BYTES), &header), STATUS_OK);
    cr_assert_eq(header.payload_bytes, payload.size_bytes);
    cr_assert(
        bytes_equal(bytes_make(raw->end.got + FRAME_HEADER_BYTES, payload.size_bytes), payload));
    raw->end.got_bytes -= size;
    memmove(raw->end.got, raw->end.got + size, raw->end.got_bytes);
    return header;
}

NET_SCENARIO(rpc_frames_that_lie)
{
    struct frame_header table[6] = {
        raw_header(FRAME_ANSWER, RPC_ECHO, 7), raw_header(FRAME_ITEM, RPC_ECHO, 7),
        raw_header(FRAME_REQUEST, RPC_ECHO, 7), /* another cluster */
        raw_header(FRAME_REQUEST, RPC_ECHO, 7), /* crc */
    };
    struct rpc_fixture rpc = { .fixture = fixture };
    struct raw raw;

    net_uuid(2, table[2].cluster_uuid);
    table[3].payload_crc = 1;
    rpc_fixture_server(&rpc, &plain_server);
    for (unsigned i = 0; i < 4; i++) {
        raw_open(&raw, &rpc);
        raw_send(&raw, table[i], BYTES_LITERAL("hello"));
        fixture_run(fixture, &raw.end.is_closed);
        cr_assert_eq(raw.end.got_bytes, 0, "case %u was answered", i);
        raw_close(&raw);
    }
    raw_open(&raw, &rpc);
    net_end_write(
        &raw.end, "GET / HTTP/1.1\r\nHost: here\r\nUser-Agent: somebody lost\r\n\r\n", 58);
    fixture_run(fixture, &raw.end.is_closed);
    raw_close(&raw);

    /* 32 MiB announced, little sent: costs what came. Then the connection is as good as before. */
    raw_open(&raw, &rpc);
    uint64_t used_before = fixture->env->mem->used_bytes;
    struct frame_header liar = raw_header(FRAME_REQUEST, RPC_ECHO, 9);
    liar.payload_bytes = FRAME_PAYLOAD_BYTES_MAX;
    raw_send(&raw, liar, BYTES_LITERAL("hello"));
    fixture_pause(fixture);
    cr_assert_lt(fixture->env->mem->used_bytes - used_before, 65536);
    raw_close(&raw);
    fixture_pause(fixture);
    rpc_fixture_close_server(&rpc);
    EXPECT_EVENT("rpc_server.frame_refused");
}

NET_SCENARIO(rpc_plain_frames)
{
    struct rpc_server_options options = { .inflight_limit = 2 };
    struct rpc_fixture rpc = { .fixture = fixture };
    struct frame_header answer;
    struct raw raw;

    rpc_fixture_server(&rpc, &options);
    raw_open(&raw, &rpc);
    /* No cluster named: a tool, on a clear connection. */
    struct frame_header nameless = raw_header(FRAME_REQUEST, RPC_ECHO, 3);
    net_uuid(0, nameless.cluster_uuid);
    raw_send(&raw, nameless, BYTES_LITERAL("who are you"));
    answer = raw_receive(&raw, BYTES_LITERAL("who are you"));
    cr_assert_eq(answer.kind, FRAME_ANSWER);
    cr_assert_eq(answer.call_id, 3);
    cr_assert_eq(answer.method, RPC_ECHO);
    cr_assert_eq(answer.cluster_uuid[0], 1);
    cr_assert_eq(rpc.last_deadline_ns, 0);

    /* One way: executed, never answered, not even when it cannot be. */
    raw_send(&raw, raw_header(FRAME_ONE_WAY, RPC_HOLD, 0), BYTES_LITERAL("psst"));
    raw_send(&raw, raw_header(FRAME_ONE_WAY, RPC_UNKNOWN, 0), BYTES_NONE);
    rpc_fixture_wait_held(&rpc, 1);
    cr_assert(rpc_request_item(rpc.held[0], BYTES_LITERAL("dropped")));
    raw_send(&raw, raw_header(FRAME_REQUEST, RPC_HOLD, 4), BYTES_LITERAL("one"));
    raw_send(&raw, raw_header(FRAME_REQUEST, RPC_HOLD, 5), BYTES_LITERAL("two"));
    raw_send(&raw, raw_header(FRAME_ONE_WAY, RPC_HOLD, 0), BYTES_LITERAL("too much"));
    answer = raw_receive(&raw, BYTES_NONE);
    cr_assert_eq(answer.call_id, 5);
    cr_assert_eq(answer.status, STATUS_OVERLOAD);
    rpc_fixture_wait_held(&rpc, 2);

    /* Cancel: known once, unknown never. It is answered: who hears nothing else hears that. */
    raw_send(&raw, raw_header(FRAME_CANCEL, RPC_HOLD, 77), BYTES_NONE);
    raw_send(&raw, raw_header(FRAME_CANCEL, RPC_HOLD, 4), BYTES_NONE);
    raw_send(&raw, raw_header(FRAME_CANCEL, RPC_HOLD, 4), BYTES_NONE);
    fixture_run(fixture, &rpc.has_cancel);
    fixture_pause(fixture);
    cr_assert_eq(rpc.cancel_count, 1);
    cr_assert_eq(rpc.held_count, 2);
    answer = raw_receive(&raw, BYTES_NONE);
    cr_assert_eq(answer.call_id, 4);
    cr_assert_eq(answer.status, STATUS_CANCELLED);
    rpc_fixture_answer_held(&rpc, STATUS_OK);
    raw_send(&raw, raw_header(FRAME_REQUEST, RPC_UNKNOWN, 6), BYTES_NONE);
    answer = raw_receive(&raw, BYTES_NONE); /* the next answer: nothing of the others came */
    cr_assert_eq(answer.call_id, 6);
    cr_assert_eq(answer.status, STATUS_UNSUPPORTED);

    /* The connection breaks under a request. */
    rpc.has_cancel = false;
    raw_send(&raw, raw_header(FRAME_REQUEST, RPC_HOLD, 8), BYTES_NONE);
    rpc_fixture_wait_held(&rpc, 1);
    raw_close(&raw);
    fixture_run(fixture, &rpc.has_cancel);
    cr_assert_eq(rpc.cancel_count, 2);
    cr_assert(rpc_request_item(rpc.held[0], BYTES_LITERAL("dropped")));
    rpc_fixture_answer_held(&rpc, STATUS_OK);
    rpc_fixture_close_server(&rpc);
}

/* A peer that fills its budget is not read until something is answered. */
NET_SCENARIO(rpc_payload_budget)
{
    const size_t size = 9u << 20;
    struct rpc_fixture rpc = { .fixture = fixture };
    struct rpc_probe probes[6] = { { .is_done = false } };
    uint8_t *data = (uint8_t *)mem_alloc(fixture->client->mem, size);

    rpc_fixture_server(&rpc, &plain_server);
    rpc_fixture_client(&rpc, &plain_client);
    for (unsigned i = 0; i < 6; i++)
        rpc_probe_start(&probes[i], &rpc, RPC_HOLD, bytes_make(data, size), 0);
    mem_free(fixture->client->mem, data);
    rpc_fixture_wait_held(&rpc, 4); /* 36 MiB */
    fixture_pause(fixture);
    fixture_pause(fixture);
    cr_assert_eq(rpc.held_count, 4);
    rpc_fixture_answer_held(&rpc, STATUS_OK);
    rpc_fixture_wait_held(&rpc, 2);
    rpc_fixture_answer_held(&rpc, STATUS_OK);
    for (unsigned i = 0; i < 6; i++) {
        rpc_probe_wait(&probes[i]);
        cr_assert_eq(probes[i].status, STATUS_OK);
        cr_assert_eq(probes[i].answer_bytes, size);
        rpc_probe_deinit(&probes[i]);
    }
    rpc_fixture_close(&rpc);
}

/* ---- who may --------------------------------------------------------------------------------- */

NET_SCENARIO(rpc_roles_and_clusters)
{
    static const struct {
        struct net_identity identity;
        uint8_t frame_cluster; /* what the frames say */
        enum tls_role expected;
        enum status echo, meta_only;
        enum status down;      /* if it never comes up */
        uint8_t expected_node; /* 0: any; the server's is 7 */
    } cases[] = {
        { { .role = TLS_ROLE_META }, 1, TLS_ROLE_STORAGE, STATUS_OK, STATUS_OK, STATUS_OK, 0 },
        { { .role = TLS_ROLE_COMPUTE }, 1, TLS_ROLE_NONE, STATUS_OK, STATUS_DENIED, STATUS_OK, 0 },
        { { .role = TLS_ROLE_META }, 1, TLS_ROLE_META, STATUS_UNAVAILABLE, STATUS_UNAVAILABLE,
            STATUS_DENIED, 0 },
        { { .role = TLS_ROLE_META, .other_ca = true }, 1, TLS_ROLE_STORAGE, STATUS_UNAVAILABLE,
            STATUS_UNAVAILABLE, STATUS_INVALID, 0 },
        { { .role = TLS_ROLE_META, .cluster = 2 }, 2, TLS_ROLE_STORAGE, STATUS_UNAVAILABLE,
            STATUS_UNAVAILABLE, STATUS_INVALID, 0 },
        { { .role = TLS_ROLE_META }, 2, TLS_ROLE_STORAGE, STATUS_DISCONNECTED, STATUS_DISCONNECTED,
            STATUS_OK, 0 },
        { { .role = TLS_ROLE_META }, 1, TLS_ROLE_STORAGE, STATUS_OK, STATUS_OK, STATUS_OK, 7 },
        { { .role = TLS_ROLE_META }, 1, TLS_ROLE_STORAGE, STATUS_UNAVAILABLE, STATUS_UNAVAILABLE,
            STATUS_DENIED, 8 },
    };
    struct net_identity storage = { .role = TLS_ROLE_STORAGE };
    struct net_pki pki;

    net_pki_open(&pki, fixture->env);
    struct tls_context *server_tls = net_context(&pki, fixture->env, &storage);
    for (unsigned i = 0; i < ARRAY_COUNT(cases); i++) {
        struct rpc_fixture rpc = { .fixture = fixture };
        struct rpc_server_options server = { .tls = server_tls };
        struct rpc_client_options client = { .expected_role = cases[i].expected };
        const enum status wanted[2] = { cases[i].echo, cases[i].meta_only };

        client.tls = net_context(&pki, fixture->client, &cases[i].identity);
        net_uuid(cases[i].frame_cluster, client.cluster_uuid);
        net_uuid(cases[i].expected_node, client.expected_node);
        rpc_fixture_server(&rpc, &server);
        rpc_fixture_client(&rpc, &client);
        for (unsigned m = 0; m < 2; m++) {
            struct rpc_probe probe = { .is_done = false };

            rpc_probe_start(
                &probe, &rpc, m == 0 ? RPC_ECHO : RPC_META_ONLY, BYTES_LITERAL("hello"), 0);
            rpc_probe_wait(&probe);
            cr_assert_eq(
                probe.status, wanted[m], "case %u, method %u: %s", i, m, status_name(probe.status));
            rpc_probe_deinit(&probe);
        }
        if (wanted[0] == STATUS_OK)
            cr_assert_eq(rpc.last_peer.role, cases[i].identity.role);
        if (cases[i].down != STATUS_OK) {
            fixture_run(fixture, &rpc.is_down);
            cr_assert_eq(rpc.reason, cases[i].down, "case %u: %s", i, status_name(rpc.reason));
            cr_assert_eq(rpc.up_count, 0);
        }
        rpc_fixture_close(&rpc);
        tls_context_destroy(client.tls);
    }
    tls_context_destroy(server_tls);
    net_pki_close(&pki);
    EXPECT_EVENT("tls.refused");
    EXPECT_EVENT("rpc_client.role_refused");
    EXPECT_EVENT("rpc_client.node_refused");
    EXPECT_EVENT("rpc_server.call_refused");
}

/* ---- life ------------------------------------------------------------------------------------ */

static void answer_in_cancel(struct rpc_request *request)
{
    rpc_request_answer(request, STATUS_CANCELLED, BYTES_NONE);
}

NET_SCENARIO(rpc_server_goes)
{
    struct rpc_fixture rpc = { .fixture = fixture };
    struct rpc_probe probes[3] = { { .is_done = false } };
    struct rpc_server *second = NULL;
    struct rpc_server_options options = { .env = fixture->env };
    uint32_t holder_pid = 1;

    rpc_fixture_server(&rpc, &plain_server);
    options.address = rpc.address;
    cr_assert_eq(rpc_server_open(&options, &second, &holder_pid), STATUS_IN_USE);
    rpc_fixture_client(&rpc, &plain_client);
    for (unsigned i = 0; i < 3; i++)
        rpc_probe_start(&probes[i], &rpc, RPC_HOLD, BYTES_NONE, 0);
    rpc_fixture_wait_held(&rpc, 3);
    rpc.held[0]->on_cancel = answer_in_cancel;
    rpc.held[1]->on_cancel = answer_in_cancel;
    rpc.held[0] = rpc.held[2];
    rpc.held_count = 1;
    rpc_fixture_close_server(&rpc); /* answers the third */
    for (unsigned i = 0; i < 3; i++) {
        rpc_probe_wait(&probes[i]);
        cr_assert_eq(probes[i].status, STATUS_DISCONNECTED);
    }
    cr_assert_eq(rpc.cancel_count, 1);
    rpc_fixture_close_client(&rpc);
}
