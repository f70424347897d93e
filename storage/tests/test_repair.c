/* Goal: what a copy lacks is fetched from a replica that has it, in the background, and a stop does
 * not wait for it. Method: a segment store on a simulated disk; the connections to the others are
 * those of repair_peers.h. */
#include "storage/repair.h"

#include <criterion/criterion.h>

#include "storage/tests/repair_peers.h"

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
        .env = fixture->env, .node = replicas[0], .store = fixture->store, .rate = MIB(8)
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

        fixture.store->format = 8 + i % 2;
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

        fixture.store->format = us % 1000 == 0 ? 8 : 9;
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

/* An answer that stops short, or goes on too long, is not taken; the other replica's is. */
Test(repair, a_garbled_piece_is_asked_of_another)
{
    for (int i = 0; i < 8; i++) {
        struct segment_store_fixture fixture;
        struct fixture_append what = {
            .segment = fixture_segment(1, 1, 1), .count = 1, .replica_count = 3
        };
        bool is_closed = false;
        struct repair *repair = open_short(&fixture, &what, 60 + (uint64_t)i);

        fixture.store->format = 9;
        peers.total_error[i / 2 % 2] = i % 2 == 0 ? 1 : -1;
        run_ms(&fixture, 13000);
        segment_store_fixture_read_all(&fixture, &what, 0, 10);
        repair_close(repair, on_repair_closed, &is_closed);
        cr_assert(segment_store_fixture_wait(&fixture, &is_closed));
        segment_store_fixture_free(&fixture);
    }
}

/* Eight segments come here: several at once, from both replicas, and no faster than the budget. */
Test(repair, shares_a_budget_among_segments_and_sources)
{
    struct segment_store_fixture fixture;
    struct fixture_append what = {
        .segment = fixture_segment(1, 1, 1), .count = 1, .block_bytes = 5000, .replica_count = 3
    };
    struct meta_segment row = { .id = what.segment,
        .state = META_SEGMENT_SEALED,
        .length = 90,
        .seal_index = 7,
        .replica_count = 2,
        .replicas = { { { 8 } }, { { 9 } } },
        .incoming = { { 7 } },
        .set_index = 8 };
    const uint64_t all_bytes = 8 * row.length * (BLOCK_HEADER_BYTES + what.block_bytes);
    bool is_closed = false;
    struct repair *repair = open_short(&fixture, &what, 70);
    uint64_t ms = 0;

    fixture.store->format = 9;
    peers.answer_ms = 40; /* longer than a piece has the link */
    for (row.id.seq = 2; row.id.seq < 10; row.id.seq++)
        segment_store_copy_row(fixture.store, &row);
    repair_wake(repair);
    for (; fixture.store->stats.moved_bytes < all_bytes && ms < 9000; ms++)
        run_ms(&fixture, 1);
    cr_expect_eq(fixture.store->stats.moved_bytes, all_bytes);
    cr_expect_geq(ms, all_bytes * 1000 / MIB(8));
    cr_expect_gt(peers.most_at_once, 1);
    cr_expect_gt(peers.asked_count[0], 0);
    cr_expect_gt(peers.asked_count[1], 0);
    repair_close(repair, on_repair_closed, &is_closed);
    cr_assert(segment_store_fixture_wait(&fixture, &is_closed));
    segment_store_fixture_free(&fixture);
}
