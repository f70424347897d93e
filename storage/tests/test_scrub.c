/* Goal: rot that nobody reads is found within a period and mended, in any volume and in open
 * segments; what cannot be mended is said; a restart goes on. Method: a segment store on a
 * simulated disk, and the replicas of repair_peers.h. */
#include "storage/scrub.h"

#include <criterion/criterion.h>

#include "base/text.h"
#include "storage/segments/segment_store_check.h"
#include "storage/tests/repair_peers.h"

#define PERIOD_MS 100000u
#define BLOCKS    60u /* of each of two segments, in some volumes */

struct story {
    struct segment_store_fixture fixture;
    struct fixture_append what[2]; /* sealed, and open */
    struct repair *repair;
    struct scrub *scrub;
    struct disk_state state;
    uint32_t numbers[2][BLOCKS], positions[2][BLOCKS];
};

static void story_attach(struct story *story)
{
    struct segment_store_fixture *fixture = &story->fixture;
    const struct uuid replicas[REPLICAS_MAX] = { { { 7 } }, { { 8 } }, { { 9 } } };

    fixture->store->format = DISK_FORMAT;
    for (unsigned i = 0; i < 2; i++)
        memcpy(segment_table_find(&fixture->store->table, story->what[i].segment)->replicas,
            replicas, sizeof(replicas));
    story->repair = repair_create(&(struct repair_options){
        .env = fixture->env, .node = replicas[0], .store = fixture->store, .rate = MIB(8) });
    peers.what = &story->what[0];
    peers.is_up[0] = peers.is_up[1] = true;
    story->scrub = scrub_create(&(struct scrub_options){ .env = fixture->env,
        .dir = ".",
        .store = fixture->store,
        .repair = story->repair,
        .period_ms = PERIOD_MS,
        .rate = KIB(256),
        .asked_rate = MIB(8) });
}

static void story_open(struct story *story, uint64_t seed)
{
    segment_store_fixture_open(&story->fixture, seed);
    cr_assert(segment_store_fixture_boot(&story->fixture));
    for (unsigned i = 0; i < 2; i++)
        story->what[i] = (struct fixture_append){ .segment = fixture_segment(1 + i, 1, 1),
            .count = 1,
            .block_bytes = 5000,
            .replica_count = 3 };
    for (unsigned k = 0; k < 2 * BLOCKS; k++) {
        segment_store_fixture_append_some(&story->fixture, &story->what[k % 2], 1);
        struct segment_place place =
            segment_store_fixture_place(&story->fixture, &story->what[k % 2], k / 2);
        story->numbers[k % 2][k / 2] = place.volume->number;
        story->positions[k % 2][k / 2] = place.row.position;
    }
    segment_store_seal(story->fixture.store, story->what[0].segment, BLOCKS, 7);
    story_attach(story);
}

static void on_closed(void *context)
{
    *(bool *)context = true;
}

static void story_stop(struct story *story)
{
    bool is_closed[2] = { false, false };

    scrub_close(story->scrub, on_closed, &is_closed[0]);
    repair_close(story->repair, on_closed, &is_closed[1]);
    segment_store_fixture_close(&story->fixture);
    cr_assert(segment_store_fixture_wait(&story->fixture, &is_closed[0]));
    cr_assert(segment_store_fixture_wait(&story->fixture, &is_closed[1]));
}

static void rot(struct story *story, unsigned which, unsigned index, bool is_unreadable)
{
    uint64_t position = story->positions[which][index] + 150;
    char path[64];

    (void)text_format(path, sizeof(path), "journal/%08x.vol", story->numbers[which][index]);
    cr_assert_eq(is_unreadable ? env_sim_disk_unreadable(story->fixture.node, path, position, 8)
                               : env_sim_disk_rot(story->fixture.node, path, position, 8, 1),
        STATUS_OK);
}

/* Until that scrub has ended, or has checked so much. */
static void run_until(struct story *story, uint64_t number, uint64_t checked_bytes)
{
    for (uint64_t ms = 0; ms < 2 * PERIOD_MS; ms += 50) {
        segment_store_fixture_pass(&story->fixture, 50);
        scrub_state(story->scrub, &story->state);
        if (story->state.last.number >= number ||
            story->state.running.checked_bytes >= checked_bytes)
            return;
    }
    cr_assert_fail("scrub %llu does not come", (unsigned long long)number);
}

Test(scrub, mends_what_nobody_reads)
{
    struct story story;

    story_open(&story, 1);
    rot(&story, 0, 0, false);
    rot(&story, 0, 1, false);
    rot(&story, 0, 30, true);
    rot(&story, 1, 20, false);
    rot(&story, 0, BLOCKS - 1, false); /* in the volume that is written */
    rot(&story, 1, BLOCKS - 2, false);
    run_until(&story, 1, UINT64_MAX);
    cr_expect_eq(story.state.last.bad_blocks, 6);
    cr_expect_eq(story.state.last.mended_blocks, 6);
    cr_expect_eq(story.state.bad_segments, 0);
    cr_expect_geq(story.state.last.checked_bytes, 2 * BLOCKS * (5000 + BLOCK_HEADER_BYTES));
    cr_expect_geq(story.state.last.ended_ms - story.state.last.started_ms,
        story.state.last.checked_bytes * 1000 / KIB(256) - 1000);
    segment_store_fixture_append_some(&story.fixture, &story.what[1], 1);
    uint64_t started_ms = story.state.last.started_ms;
    run_until(&story, 2, UINT64_MAX);
    cr_expect_eq(story.state.last.bad_blocks, 0);
    cr_expect_geq(story.state.last.started_ms, started_ms + PERIOD_MS);
    story_stop(&story);
    cr_assert(segment_store_fixture_boot(&story.fixture));
    cr_expect_eq(story.fixture.store->recover.scan.gap_count, 0, "a start finds nothing again");
    cr_expect_eq(
        segment_store_fixture_fence(&story.fixture, 2, 1, &story.what[1]).health, STORAGE_CLEAN);
    segment_store_fixture_read_all(&story.fixture, &story.what[0], 0, BLOCKS);
    segment_store_fixture_read_all(&story.fixture, &story.what[1], 0, BLOCKS + 1);
    segment_store_fixture_free(&story.fixture);
}

Test(scrub, calls_a_block_lost_only_if_all_replicas_were_asked)
{
    for (unsigned is_away = 0; is_away < 2; is_away++) {
        struct story story;

        story_open(&story, 2);
        peers.status[0] = peers.status[1] = STATUS_CORRUPT;
        peers.is_up[1] = !is_away;
        rot(&story, 0, 5, false);
        run_until(&story, 1, UINT64_MAX);
        cr_expect_eq(story.state.last.bad_blocks, 1);
        cr_expect_eq(story.state.last.mended_blocks, 0);
        cr_expect_eq(story.state.last.lost_blocks, !is_away);
        cr_expect_eq(story.state.bad_segments, 1);
        run_until(&story, 2, UINT64_MAX);
        cr_expect_eq(story.state.last.bad_blocks, 1, "one that is known counts once");
        peers.is_up[1] = true;
        peers.status[1] = STATUS_OK;
        run_until(&story, 3, UINT64_MAX);
        cr_expect_eq(story.state.bad_segments, 0);
        segment_store_fixture_read_all(&story.fixture, &story.what[0], 0, BLOCKS);
        story_stop(&story);
        segment_store_fixture_free(&story.fixture);
    }
}

/* A loss is accepted as a range. What a replica still has of it is kept like all else. */
Test(scrub, mends_within_an_accepted_loss_and_is_silent_about_the_rest)
{
    for (unsigned is_lost = 0; is_lost < 2; is_lost++) {
        struct story story;

        story_open(&story, 4);
        struct segment *segment =
            segment_table_find(&story.fixture.store->table, story.what[0].segment);
        segment->lost_first = 3;
        segment->lost_end = 9;
        peers.status[0] = STATUS_CORRUPT;
        peers.status[1] = is_lost ? STATUS_CORRUPT : STATUS_OK;
        rot(&story, 0, 5, false);
        rot(&story, 0, 6, false);
        run_until(&story, 1, UINT64_MAX);
        cr_expect_eq(story.state.last.bad_blocks, is_lost ? 0 : 2);
        cr_expect_eq(story.state.last.mended_blocks, is_lost ? 0 : 2);
        cr_expect_eq(story.state.last.lost_blocks, 0);
        cr_expect_eq(story.state.bad_segments, 0);
        if (is_lost)
            cr_expect_eq(peers.asked_count[1], 2, "each is asked for once");
        else
            segment_store_fixture_read_all(&story.fixture, &story.what[0], 0, BLOCKS);
        story_stop(&story);
        segment_store_fixture_free(&story.fixture);
    }
}

/* Mended blocks lie in a later volume than those behind them. */
Test(scrub, checks_each_block_once_wherever_it_was_moved)
{
    struct story story;

    story_open(&story, 5);
    segment_store_move_hold(story.fixture.store, true); /* rot() needs the blocks in place */
    for (uint64_t number = 1; number <= 3; number++) {
        for (unsigned index = 3 * (unsigned)number; index < BLOCKS; index += 20)
            rot(&story, index % 2, index, false);
        run_until(&story, number, UINT64_MAX);
        cr_assert_eq(story.state.last.mended_blocks, 3);
        segment_store_fixture_append_some(&story.fixture, &story.what[1], 30);
    }
    run_until(&story, 4, UINT64_MAX);
    cr_expect_eq(story.state.last.bad_blocks, 0);
    cr_expect_eq(story.state.last.checked_bytes, (2 * BLOCKS + 90) * (5000 + BLOCK_HEADER_BYTES));
    story_stop(&story);
    segment_store_fixture_free(&story.fixture);
}

struct whole_check {
    struct segment_store_check op;
    bool is_done;
};

static void on_step(struct segment_store_check *op)
{
    CONTAINER_OF(op, struct whole_check, op)->is_done = true;
}

Test(scrub, looks_at_each_run_a_few_times_however_many_volumes_there_are)
{
    struct segment_store_fixture fixture;
    struct fixture_append what[4];
    struct whole_check check = { .op.done = on_step };
    uint64_t run_count = 0, checked_bytes = 0;

    segment_store_fixture_open(&fixture, 6);
    cr_assert(segment_store_fixture_boot(&fixture));
    for (unsigned i = 0; i < 4; i++)
        what[i] = (struct fixture_append){
            .segment = fixture_segment(1 + i, 1, 1), .count = 1, .block_bytes = 20000
        };
    for (unsigned k = 0; k < 400; k++)
        segment_store_fixture_append_some(&fixture, &what[k % 4], 1);
    for (unsigned i = 0; i < 4; i++)
        run_count += segment_table_find(&fixture.store->table, what[i].segment)->runs.count;
    check.op.last_generation = fixture.store->journal.current->generation;
    cr_assert_geq(check.op.last_generation, 25);
    while (check.op.status == STATUS_OK) {
        check.is_done = false;
        segment_store_check_step(fixture.store, &check.op);
        cr_assert(segment_store_fixture_wait(&fixture, &check.is_done));
        checked_bytes += check.op.checked_bytes;
    }
    cr_expect_eq(check.op.status, STATUS_END);
    cr_expect_eq(checked_bytes, 400 * (20000 + BLOCK_HEADER_BYTES));
    cr_expect_geq(check.op.looked_count, run_count);
    cr_expect_leq(check.op.looked_count, 5 * run_count, "%llu looks at %llu runs",
        (unsigned long long)check.op.looked_count, (unsigned long long)run_count);
    segment_store_check_reset(&check.op, fixture.env->mem);
    segment_store_fixture_free(&fixture);
}

Test(scrub, says_how_long_it_is_overdue)
{
    struct story story;

    story_open(&story, 7);
    run_until(&story, 1, 1);
    cr_expect_eq(scrub_overdue_ms(story.scrub), 0);
    story_stop(&story);
    segment_store_fixture_pass(&story.fixture, 3 * PERIOD_MS);
    cr_assert(segment_store_fixture_boot(&story.fixture));
    story_attach(&story);
    segment_store_fixture_pass(&story.fixture, 50);
    cr_expect_geq(scrub_overdue_ms(story.scrub), 2 * PERIOD_MS);
    cr_expect_lt(scrub_overdue_ms(story.scrub), 3 * PERIOD_MS);
    run_until(&story, 2, UINT64_MAX);
    cr_expect_eq(scrub_overdue_ms(story.scrub), 0);
    story_stop(&story);
    segment_store_fixture_free(&story.fixture);
}

Test(scrub, goes_on_after_a_stop_at_any_moment)
{
    for (uint64_t part = 1; part < 10; part++) {
        struct story story;

        story_open(&story, 10 + part);
        rot(&story, 0, 25, false);
        rot(&story, 0, 40, false);
        run_until(&story, 1, part * 60000);
        segment_store_fixture_pass(&story.fixture, part % 3);
        story_stop(&story);
        cr_assert(segment_store_fixture_boot(&story.fixture));
        story_attach(&story);
        run_until(&story, 1, UINT64_MAX);
        cr_expect_leq(story.state.last.ended_ms - story.state.last.started_ms, 30000);
        if (part > 5)
            cr_expect_lt(
                story.fixture.store->stats.scrub_bytes, story.state.last.total_bytes * 3 / 4);
        segment_store_fixture_read_all(&story.fixture, &story.what[0], 0, BLOCKS);
        story_stop(&story);
        segment_store_fixture_free(&story.fixture);
    }
}

static void on_injected(struct segment_store_inject *op)
{
    op->index = UINT64_MAX;
}

static enum status inject(struct story *story, uint64_t index)
{
    struct segment_store_inject op = {
        .segment = story->what[0].segment, .index = index, .done = on_injected
    };

    segment_store_inject(story->fixture.store, &op);
    segment_store_fixture_pass(&story->fixture, 100);
    cr_assert_eq(op.index, UINT64_MAX);
    return op.status;
}

Test(scrub, finds_what_was_injected_and_the_only_copy_is_refused)
{
    struct story story;

    story_open(&story, 3);
    struct segment *segment =
        segment_table_find(&story.fixture.store->table, story.what[0].segment);
    cr_assert_eq(inject(&story, BLOCKS), STATUS_NOT_FOUND);
    segment->replica_count = 1;
    cr_assert_eq(inject(&story, 3), STATUS_CONFLICT);
    segment->replica_count = 3;
    enum status status = inject(&story, 3);
    cr_assert_eq(status == STATUS_AGAIN ? inject(&story, 3) : status, STATUS_OK);
    run_until(&story, 1, UINT64_MAX);
    cr_expect_eq(story.state.last.bad_blocks, 1);
    cr_expect_eq(story.state.last.mended_blocks, 1);
    story_stop(&story);
    segment_store_fixture_free(&story.fixture);
}
