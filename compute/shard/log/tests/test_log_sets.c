/* Goal: a reader follows a segment's new set, and calls no block lost while the watch may lag.
 * Method: one replica. The shard's map names a node that is gone; the test plays the watch. */
#include <criterion/criterion.h>

#include "compute/shard/core/core_dispatch.h"
#include "compute/shard/log/log_reader.h"
#include "compute/shard/log/log_replay.h"
#include "compute/shard/log/log_sets.h"
#include "compute/shard/log/tests/log_fixture.h"

static struct fixture fixture;
static struct log_reader reader;
static const struct meta_client_watch_handlers *watch;

static void on_reader(UNUSED struct log_reader *done)
{
    log_fixture_done();
}

static void begin(void)
{
    log_fixture_open(&fixture, 5);
    log_fixture_fill(&fixture);
    fixture.link->sets = log_sets_create(fixture.env, fake_meta(fixture.fake, fixture.env));
    watch = log_sets_handlers(fixture.link->sets);
    reader = (struct log_reader){ .env = fixture.env,
        .link = fixture.link,
        .segments = &fixture.segments,
        .inline_bytes = 1000,
        .bytes_max = 1,
        .position = 3,
        .done = on_reader };
    log_reader_init(&reader);
}

static void run_s(uint64_t seconds)
{
    env_sim_run_until(fixture.world, env_sim_now_ns(fixture.world) + seconds * SECOND_NS);
}

static void end(void)
{
    run_s(2);
    log_reader_deinit(&reader);
    log_sets_destroy(fixture.link->sets);
    log_fixture_close(&fixture);
}

static void tell(uint8_t node, uint64_t set_index, bool is_deleted)
{
    struct meta_row row = { .table = META_TABLE_SEGMENT,
        .deleted = is_deleted,
        .segment = fixture.segments.segments[0].row };

    row.segment.replicas[0] = fake_node(node);
    row.segment.set_index = set_index;
    watch->on_row(&row, watch->context);
}

static uint64_t followed_index(void)
{
    struct meta_segment segment = fixture.segments.segments[0].row;

    (void)log_sets_follow(fixture.link->sets, &segment);
    return segment.set_index;
}

TestSuite(log_sets, .init = begin, .fini = end);

Test(log_sets, the_latest_set_counts_as_long_as_the_row_is_there)
{
    tell(1, 7, false);
    watch->on_snapshot_begin(watch->context);
    tell(2, 0, false);
    watch->on_index(5, 0, true, watch->context);
    cr_assert_eq(followed_index(), 7);
    tell(1, 7, true);
    cr_assert_eq(followed_index(), 0);
    tell(1, 8, false);
    watch->on_snapshot_begin(watch->context);
    watch->on_index(9, 0, true, watch->context);
    cr_assert_eq(followed_index(), 0);
}

Test(log_sets, a_reader_waits_for_the_watch_and_reads_from_the_new_set)
{
    fixture.segments.segments[0].row.replicas[0] = fake_node(1);
    fixture.fake->replica_count = 2; /* of nodes */
    fixture.fake->is_node_removed[1] = true;
    fixture.fake->barrier_index = 9;
    log_reader_read(&reader);
    run_s(30);
    cr_assert_not(log_reader_is_idle(&reader));
    tell(0, 9, false);
    cr_assert(log_fixture_wait(&fixture));
    cr_assert_eq(reader.status, STATUS_OK);
    cr_assert_eq(reader.blocks[0].header.index, 3);
}

Test(log_sets, a_block_is_lost_only_when_the_leader_has_confirmed_the_set)
{
    fixture.fake->segments[0].replicas[0]->blocks[3].frame[BLOCK_HEADER_BYTES] ^= 1;
    fixture.fake->is_leaderless = true;
    reader.attempt_max = 1;
    log_reader_read(&reader);
    cr_assert(log_fixture_wait(&fixture));
    cr_assert_eq(reader.status, STATUS_UNAVAILABLE);
    fixture.fake->is_leaderless = false;
    fixture.fake->barrier_index = 9;
    watch->on_index(9, 0, false, watch->context);
    log_reader_read(&reader);
    cr_assert(log_fixture_wait(&fixture));
    cr_assert_eq(reader.status, STATUS_CORRUPT);
    fixture.fake->barrier_index = 10; /* an earlier confirmation does not count */
    log_reader_read(&reader);
    cr_assert(log_fixture_wait(&fixture));
    cr_assert_eq(reader.status, STATUS_UNAVAILABLE);
}

/* ---- a replay that misses many blocks -------------------------------------------------------- */

#define MISSING_FIRST 5u
#define MISSING_END   35u

static struct log_replay replay;
static struct shard_core core;

static void on_replay(UNUSED struct log_replay *done)
{
    log_fixture_done();
}

static void flip_blocks(void)
{
    for (uint32_t i = MISSING_FIRST; i < MISSING_END; i++)
        fixture.fake->segments[0].replicas[0]->blocks[i].frame[BLOCK_HEADER_BYTES] ^= 1;
}

static void start_replay(void)
{
    struct shard_limits limits = shard_core_limits(&(struct shard_limits){ 0 });

    flip_blocks();
    shard_core_init(&core, fixture.env->mem, &limits);
    replay = (struct log_replay){ .env = fixture.env,
        .link = fixture.link,
        .segments = &fixture.segments,
        .core = &core,
        .end = LOG_FIXTURE_BLOCKS,
        .done = on_replay };
    log_replay_submit(&replay);
}

/* The loss is accepted, and the watch starts to lag after the first confirmation. */
static void start_replay_with_lagging_watch(void)
{
    fixture.segments.segments[0].row.lost_first = MISSING_FIRST;
    fixture.segments.segments[0].row.lost_end = MISSING_END;
    start_replay();
    cr_assert(env_sim_run_while_not(fixture.world, &core.state.has_gap, SECOND_NS));
    fixture.fake->barrier_index = 9;
    run_s(30);
    cr_assert_not(fixture.is_done);
}

static void expect_replay(enum status status)
{
    cr_assert(log_fixture_wait(&fixture));
    cr_expect_eq(replay.status, status);
    core_dispatch_deinit(&core);
}

Test(log_sets, the_missing_blocks_of_a_replay_share_a_barrier)
{
    start_replay();
    expect_replay(STATUS_CORRUPT);
    cr_assert_eq(replay.loss_count, 1);
    cr_expect_eq(replay.losses[0].first, MISSING_FIRST);
    cr_expect_eq(replay.losses[0].end, MISSING_END);
    cr_expect_eq(fixture.fake->barrier_count, 2, "%lu barriers", fixture.fake->barrier_count);
}

Test(log_sets, a_replay_ends_when_the_watch_confirms_its_gaps)
{
    start_replay_with_lagging_watch();
    watch->on_index(9, 0, false, watch->context);
    expect_replay(STATUS_OK);
    cr_expect_eq(replay.gap_count, MISSING_END - MISSING_FIRST);
}

Test(log_sets, a_replay_starts_again_if_its_replicas_have_moved)
{
    start_replay_with_lagging_watch();
    flip_blocks(); /* The new set has intact copies. */
    tell(0, 9, false);
    watch->on_index(9, 0, false, watch->context);
    expect_replay(STATUS_OK);
    cr_expect_eq(replay.gap_count, 0);
    cr_expect_eq(replay.block_count, LOG_FIXTURE_BLOCKS);
}

Test(log_sets, a_replay_that_waits_for_the_watch_can_be_cancelled)
{
    start_replay_with_lagging_watch();
    log_replay_cancel(&replay);
    expect_replay(STATUS_CANCELLED);
}
