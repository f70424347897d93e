/* Goal: what a copy lacks is fetched from a replica that has it, in the background, and a stop does
 * not wait for it. Method: a segment store on a simulated disk; the connections to the others are
 * the functions below, answered with blocks made by hand. */
#include "storage/repair.h"

#include <criterion/criterion.h>

#include "net/proto/storage_rpc.h"
#include "net/rpc_peers.h"
#include "storage/tests/segment_store_fixture.h"

#define ANSWER_BYTES_MAX KIB(16)

/* The other replicas, 8 and 9. In the tests of whole nodes nobody is up. */
static struct {
    struct env *env;
    struct env_timer timer;
    struct rpc_call *call;
    const struct fixture_append *what;
    bool is_up[2];
    enum status status[2]; /* of a READ */
    bool is_other[2];      /* it gives blocks that are not ours */
    uint32_t call_count, at;
    uint8_t answer[ANSWER_BYTES_MAX];
    void (*closed)(void *context);
    void *closed_context;
} peers;

static uint32_t peer_of(struct uuid node)
{
    return node.bytes[0] == 8 ? 0 : 1;
}

struct rpc_peers *rpc_peers_create(const struct rpc_peers_options *options)
{
    memset(&peers, 0, sizeof(peers)); /* of a node that is gone */
    peers.env = options->env;
    return (struct rpc_peers *)(void *)&peers;
}

void rpc_peers_node(struct rpc_peers *client, struct uuid node, const struct env_address *address)
{
    (void)client;
    (void)address;
    peers.is_up[peer_of(node)] = true;
}

bool rpc_peers_is_up(const struct rpc_peers *client, struct uuid node)
{
    (void)client;
    return peers.is_up[peer_of(node)];
}

bool rpc_peers_is_removed(UNUSED const struct rpc_peers *client, UNUSED struct uuid node)
{
    return false;
}

void rpc_peers_remove(struct rpc_peers *client, struct uuid node)
{
    (void)client;
    peers.is_up[peer_of(node)] = false;
}

static void on_answer(struct env_timer *timer)
{
    static uint8_t blocks[ANSWER_BYTES_MAX];
    struct reader in = { peers.call->payload };
    struct storage_read_request request;
    struct storage_read_result result = { .count = 3 };
    struct fixture_append what = *peers.what;
    struct writer out = writer_make(peers.answer, sizeof(peers.answer));
    size_t used = 0;

    (void)timer;
    cr_assert_eq(storage_read_decode(&in, &request), STATUS_OK);
    what.segment.seq += peers.is_other[peers.at];
    for (uint64_t i = 0; i < result.count; i++)
        used += fixture_block(&what, request.index + i, blocks + used);
    result.blocks = bytes_make(blocks, used);
    storage_read_result_encode(&out, &result);
    cr_assert_not(out.failed);
    peers.call->status = peers.status[peers.at];
    peers.call->answer = writer_slice(&out);
    peers.call->done(peers.call);
}

void rpc_peers_call(struct rpc_peers *client, struct uuid node, struct rpc_call *call)
{
    (void)client;
    peers.call = call;
    peers.at = peer_of(node);
    peers.call_count++;
    env_timer_after_ms(peers.env, &peers.timer, 2, on_answer);
}

void rpc_peers_cancel(struct rpc_peers *client, struct rpc_call *call)
{
    (void)client;
    cr_assert_eq(call, peers.call);
    env_timer_stop(peers.env, &peers.timer);
}

static void on_closed(struct env_timer *timer)
{
    (void)timer;
    peers.closed(peers.closed_context);
}

void rpc_peers_close(struct rpc_peers *client, void (*closed)(void *context), void *context)
{
    (void)client;
    peers.closed = closed;
    peers.closed_context = context;
    env_timer_after_ms(peers.env, &peers.timer, 1, on_closed);
}

/* ---- stories --------------------------------------------------------------------------------- */

static void on_repair_closed(void *context)
{
    *(bool *)context = true;
}

static void run_ms(struct segment_store_fixture *fixture, uint64_t ms)
{
    env_sim_run_until(fixture->world, env_sim_now_ns(fixture->world) + ms * 1000000u);
}

/* Four of ten blocks are here. */
static struct repair *open_short(
    struct segment_store_fixture *fixture, struct fixture_append *what, uint64_t seed)
{
    struct meta_node row = { .role = META_ROLE_STORAGE, .rpc = BYTES_LITERAL("127.0.0.1:9711") };
    struct uuid replicas[REPLICAS_MAX] = { { { 7 } }, { { 8 } }, { { 9 } } };

    segment_store_fixture_open(fixture, seed);
    cr_assert(segment_store_fixture_boot(fixture));
    segment_store_fixture_append_some(fixture, what, 4);
    struct segment *segment = segment_table_find(&fixture->store->table, what->segment);
    memcpy(segment->replicas, replicas, sizeof(replicas));
    const struct repair_options options = {
        .env = fixture->env, .node = replicas[0], .store = fixture->store
    };
    struct repair *repair = repair_create(&options);
    peers.what = what;
    peers.status[0] = peers.status[1] = STATUS_OK;
    for (unsigned i = 0; i < 3; i++) {
        row.uuid = replicas[i];
        repair_on_node(repair, &row);
    }
    segment_store_seal(fixture->store, what->segment, 10, 7);
    return repair;
}

Test(repair, takes_it_from_who_has_it)
{
    for (unsigned i = 0; i < 4; i++) {
        struct segment_store_fixture fixture;
        struct fixture_append what = {
            .segment = fixture_segment(1, 1, 1), .count = 1, .replica_count = 3
        };
        bool is_closed = false;
        struct repair *repair = open_short(&fixture, &what, 1 + i);
        struct segment *segment = segment_table_find(&fixture.store->table, what.segment);

        if (i == 1)
            peers.status[0] = STATUS_CORRUPT;
        else if (i == 2)
            peers.is_other[0] = true;
        else if (i == 3)
            peers.is_up[0] = peers.is_up[1] = false;
        run_ms(&fixture, 9000);
        cr_assert_eq(peers.call_count, 0, "its owner may still send it");
        run_ms(&fixture, 4000);
        cr_assert_eq(segment->durable, i == 3 ? 4 : 10, "case %u", i);
        peers.is_up[1] = true;
        run_ms(&fixture, 70000);
        cr_assert_eq(segment->durable, 10);
        cr_assert_leq(peers.call_count, 4);
        segment_store_fixture_read_all(&fixture, &what, 0, 10);
        repair_close(repair, on_repair_closed, &is_closed);
        cr_assert(segment_store_fixture_wait(&fixture, &is_closed));
        peers.call_count = 0;
        peers.is_other[0] = false;
        segment_store_fixture_free(&fixture);
    }
}

/* The others were away for half a day: when they are back, it goes on at once. */
Test(repair, goes_on_when_the_others_are_back)
{
    struct segment_store_fixture fixture;
    struct fixture_append what = {
        .segment = fixture_segment(1, 1, 1), .count = 1, .replica_count = 3
    };
    bool is_closed = false;
    struct repair *repair = open_short(&fixture, &what, 50);
    struct segment *segment = segment_table_find(&fixture.store->table, what.segment);

    peers.is_up[0] = peers.is_up[1] = false;
    run_ms(&fixture, 43200000);
    cr_assert_eq(segment->durable, 4);
    peers.is_up[1] = true;
    run_ms(&fixture, 5000);
    cr_expect_eq(segment->durable, 10);
    repair_close(repair, on_repair_closed, &is_closed);
    cr_assert(segment_store_fixture_wait(&fixture, &is_closed));
    segment_store_fixture_free(&fixture);
}

/* The one that has it was away for half a day, another one that lacks it as well was there. */
Test(repair, goes_on_when_the_one_that_has_it_is_back)
{
    struct segment_store_fixture fixture;
    struct fixture_append what = {
        .segment = fixture_segment(1, 1, 1), .count = 1, .replica_count = 3
    };
    bool is_closed = false;
    struct repair *repair = open_short(&fixture, &what, 52);
    struct segment *segment = segment_table_find(&fixture.store->table, what.segment);

    peers.status[0] = STATUS_AGAIN;
    peers.is_up[1] = false;
    run_ms(&fixture, 43200000);
    cr_assert_eq(segment->durable, 4);
    cr_expect_leq(peers.call_count, 43200 / 240 + 3, "%u questions", peers.call_count);
    peers.is_up[1] = true;
    run_ms(&fixture, 245000);
    cr_expect_eq(segment->durable, 10);
    repair_close(repair, on_repair_closed, &is_closed);
    cr_assert(segment_store_fixture_wait(&fixture, &is_closed));
    segment_store_fixture_free(&fixture);
}

/* The one that has it could not answer for half a day: it had too much to do, its disk failed, it
 * hung. */
Test(repair, goes_on_when_the_one_that_has_it_answers)
{
    static const enum status statuses[] = { STATUS_OVERLOAD, STATUS_IO, STATUS_TIMEOUT };

    for (size_t i = 0; i < ARRAY_COUNT(statuses); i++) {
        struct segment_store_fixture fixture;
        struct fixture_append what = {
            .segment = fixture_segment(1, 1, 1), .count = 1, .replica_count = 3
        };
        bool is_closed = false;
        struct repair *repair = open_short(&fixture, &what, 53 + i);
        struct segment *segment = segment_table_find(&fixture.store->table, what.segment);

        peers.status[0] = STATUS_AGAIN;
        peers.status[1] = statuses[i];
        run_ms(&fixture, 43200000);
        cr_assert_eq(segment->durable, 4);
        peers.status[1] = STATUS_OK;
        run_ms(&fixture, 245000);
        cr_expect_eq(segment->durable, 10, "%s", status_name(statuses[i]));
        repair_close(repair, on_repair_closed, &is_closed);
        cr_assert(segment_store_fixture_wait(&fixture, &is_closed));
        segment_store_fixture_free(&fixture);
    }
}

/* Of many segments only the last one's replica is there: the others do not keep it waiting. */
Test(repair, each_segment_has_its_turn)
{
    struct segment_store_fixture fixture;
    struct fixture_append what = {
        .segment = fixture_segment(1, 1, 1), .count = 1, .replica_count = 3
    };
    struct uuid replicas[REPLICAS_MAX] = { { { 7 } }, { { 8 } }, { { 9 } } };
    struct segment_store_expected expected = {
        .id = what.segment, .sealed_length = 3, .replica_count = 2, .replicas = replicas
    };
    bool is_closed = false;
    struct repair *repair = open_short(&fixture, &what, 51);

    peers.is_up[0] = false;
    for (expected.id.seq = 2; expected.id.seq < 300; expected.id.seq++) {
        if (expected.id.seq == 299)
            replicas[1] = replicas[2];
        segment_store_repair_expect(fixture.store, &expected);
        segment_store_seal(fixture.store, expected.id, 3, 7);
    }
    what.segment.seq = 299;
    run_ms(&fixture, 30000);
    cr_assert_eq(segment_table_find(&fixture.store->table, what.segment)->durable, 3);
    repair_close(repair, on_repair_closed, &is_closed);
    cr_assert(segment_store_fixture_wait(&fixture, &is_closed));
    segment_store_fixture_free(&fixture);
}

Test(repair, stops_at_any_moment)
{
    for (uint64_t us = 0; us < 40000; us += 500) {
        struct segment_store_fixture fixture;
        struct fixture_append what = {
            .segment = fixture_segment(1, 1, 1), .count = 1, .replica_count = 3
        };
        bool is_closed = false;
        struct repair *repair = open_short(&fixture, &what, 100 + us);

        while (peers.call_count == 0)
            run_ms(&fixture, 1);
        env_sim_run_until(fixture.world, env_sim_now_ns(fixture.world) + us * 1000);
        repair_close(repair, on_repair_closed, &is_closed);
        segment_store_fixture_close(&fixture); /* side by side */
        cr_assert(segment_store_fixture_wait(&fixture, &is_closed));
        peers.call_count = 0;
        segment_store_fixture_free(&fixture);
    }
}
