/* Goal: the operations over meta and storage answer once, repeat what is no answer, and can be
 * cancelled at any moment. Method: peers in memory, drawn losses, a cancel at each point of time.
 */
#include <criterion/criterion.h>
#include <stdlib.h>

#include "base/checksum.h"
#include "compute/shard/core/core_dispatch.h"
#include "compute/shard/log/log_command.h"
#include "compute/shard/log/log_fence.h"
#include "compute/shard/log/log_reader.h"
#include "compute/shard/log/log_replay.h"
#include "compute/shard/log/tests/log_fixture.h"

/* ---- log_command --------------------------------------------------------------------------------
 */

static void on_command(struct log_command *op)
{
    (void)op;
    log_fixture_done();
}

static void command_make(struct fixture *fixture, struct log_command *op)
{
    *op = (struct log_command){ .env = fixture->env,
        .meta = fake_meta(fixture->fake, fixture->env),
        .command = { .type = META_SHARD_ACQUIRE, .owner = fixture->owner, .shard = { 1 } },
        .done = on_command };
    log_command_init(op);
}

Test(log_command, asks_until_it_is_answered_or_cancelled)
{
    struct fixture fixture;
    struct log_command op;

    log_fixture_open(&fixture, 3);
    command_make(&fixture, &op);
    fixture.fake->lose_in_thousand = 800;
    log_command_submit(&op);
    cr_assert(log_fixture_wait(&fixture));
    cr_expect_eq(op.status, STATUS_OK);
    op.command.type = META_SHARD_TRIM; /* epoch 0: a refusal is an answer */
    log_command_submit(&op);
    cr_assert(log_fixture_wait(&fixture));
    cr_expect_eq(op.status, STATUS_FENCED);
    fixture.fake->is_meta_down = true;
    for (uint64_t us = 0; us < 300000; us += 7777) { /* while calling, and while waiting */
        fixture.done_count = 0;
        log_command_submit(&op);
        env_sim_run_until(fixture.world, env_sim_now_ns(fixture.world) + us * 1000);
        cr_assert_eq(fixture.done_count, 0);
        log_command_cancel(&op);
        cr_assert_eq(fixture.done_count, 0, "never inside cancel");
        cr_assert(log_fixture_wait(&fixture));
        cr_expect_eq(op.status, STATUS_CANCELLED);
        cr_expect(log_command_is_idle(&op));
    }
    mem_free(fixture.env->mem, op.meta);
    log_fixture_close(&fixture);
}

/* ---- log_reader ---------------------------------------------------------------------------------
 */

static void on_reader(struct log_reader *reader)
{
    (void)reader;
    log_fixture_done();
}

static void reader_make(struct fixture *fixture, struct log_reader *reader, uint32_t attempt_max)
{
    *reader = (struct log_reader){ .env = fixture->env,
        .link = fixture->link,
        .segments = &fixture->segments,
        .inline_bytes = 200, /* both ways */
        .bytes_max = 1000,
        .attempt_max = attempt_max,
        .done = on_reader };
    log_reader_init(reader);
}

Test(log_reader, reads_repeats_gives_up)
{
    struct fixture fixture;
    struct log_reader reader;

    log_fixture_open(&fixture, 5);
    log_fixture_fill(&fixture);
    reader_make(&fixture, &reader, 0);
    fixture.fake->lose_in_thousand = 500;
    for (uint64_t position = 0; position < LOG_FIXTURE_BLOCKS; position++) {
        reader.position = position;
        reader.bytes_max = position % 2 == 0 ? 1 : 1000;
        log_reader_read(&reader);
        cr_assert(log_fixture_wait(&fixture));
        cr_assert_eq(reader.status, STATUS_OK);
        cr_assert_geq(reader.count, 1);
        for (uint32_t i = 0; i < reader.count; i++)
            cr_assert_eq(reader.blocks[i].header.index, position + i);
    }
    reader.position = LOG_FIXTURE_BLOCKS;
    log_reader_read(&reader);
    cr_assert(log_fixture_wait(&fixture));
    cr_expect_eq(reader.status, STATUS_NOT_FOUND, "no segment has it");
    reader.attempt_max = 3;
    reader.position = 0;
    fixture.fake->is_node_down[0] = true;
    log_reader_read(&reader);
    cr_assert(log_fixture_wait(&fixture));
    cr_expect_eq(reader.status, STATUS_UNAVAILABLE);
    fixture.fake->is_node_down[0] = false;
    fixture.fake->lose_in_thousand = 0;
    fixture.fake->segments[0].replicas[0]->blocks[3].frame[BLOCK_HEADER_BYTES] ^= 1;
    reader.position = 3;
    log_reader_read(&reader);
    cr_assert(log_fixture_wait(&fixture));
    cr_expect_eq(reader.status, STATUS_CORRUPT, "the only copy");
    log_reader_deinit(&reader);
    log_fixture_close(&fixture);
}

/* Goal: a block that a later version wrote is no damage, although only one replica can say so. */
Test(log_reader, a_busy_replica_is_preferred_to_a_silent_one_for_a_while)
{
    struct fixture fixture;
    struct log_reader reader;

    log_fixture_open(&fixture, 5);
    log_fixture_fill(&fixture);
    struct meta_segment *row = &fixture.fake->segments[0].row;
    fixture.fake->replica_count = row->replica_count = 2;
    row->replicas[1] = fake_node(1);
    segment_map_deinit(&fixture.segments);
    segment_map_init(&fixture.segments, fixture.env->mem);
    cr_assert_eq(segment_map_put(&fixture.segments, row), STATUS_OK);
    storage_link_note_silent(fixture.link, fake_node(1));
    reader_make(&fixture, &reader, 0);
    for (unsigned is_lasting = 0; is_lasting < 2; is_lasting++) {
        fixture.fake->overload_count = is_lasting ? 100 : 10;
        log_reader_read(&reader);
        cr_assert(log_fixture_wait(&fixture));
        cr_expect_eq(reader.status, STATUS_OK);
        cr_expect_eq(fixture.fake->node_read_counts[1] > 0, is_lasting);
    }
    log_reader_deinit(&reader);
    log_fixture_close(&fixture);
}

Test(log_reader, a_block_of_a_later_version)
{
    struct fixture fixture;
    struct log_reader reader;

    log_fixture_open(&fixture, 7);
    log_fixture_fill(&fixture);
    reader_make(&fixture, &reader, 0);
    uint8_t *frame = fixture.fake->segments[0].replicas[0]->blocks[3].frame;
    uint32_t crc;
    frame[4]++; /* the version, and the checksum at the header's end */
    crc = crc32c(0, frame, BLOCK_HEADER_BYTES - sizeof(crc));
    memcpy(frame + BLOCK_HEADER_BYTES - sizeof(crc), &crc, sizeof(crc));
    reader.position = 3;
    log_reader_read(&reader);
    cr_assert(log_fixture_wait(&fixture));
    cr_expect_eq(reader.status, STATUS_VERSION, "%s", status_name(reader.status));
    log_reader_deinit(&reader);
    log_fixture_close(&fixture);
}

Test(log_reader, cancelled_at_any_moment)
{
    struct fixture fixture;
    struct log_reader reader;

    log_fixture_open(&fixture, 6);
    log_fixture_fill(&fixture);
    reader_make(&fixture, &reader, 0);
    for (uint64_t us = 0; us < 3000; us += 37) {
        fixture.fake->is_node_down[0] = us % 2 == 0;
        fixture.done_count = 0;
        reader.position = 1;
        log_reader_read(&reader);
        env_sim_run_until(fixture.world, env_sim_now_ns(fixture.world) + us * 1000);
        log_reader_cancel(&reader);
        if (fixture.done_count == 0)
            cr_assert(log_fixture_wait(&fixture));
        cr_assert_eq(fixture.done_count, 1);
        cr_assert(log_reader_is_idle(&reader));
        fixture.is_done = false;
    }
    log_reader_deinit(&reader);
    env_sim_run_until(fixture.world, env_sim_now_ns(fixture.world) + SECOND_NS);
    log_fixture_close(&fixture);
}

/* ---- log_fence ----------------------------------------------------------------------------------
 */

static void on_fence(struct log_fence *fence)
{
    (void)fence;
    log_fixture_done();
}

Test(log_fence, asks_until_it_may_decide)
{
    struct fixture fixture;
    struct log_fence op;

    log_fixture_open(&fixture, 8);
    log_fixture_fill(&fixture);
    op = (struct log_fence){ .env = fixture.env,
        .link = fixture.link,
        .owner = fixture.owner,
        .epoch = 2,
        .ack_quorum = 1,
        .segment = fixture.fake->segments[0].row,
        .done = on_fence };
    fixture.fake->lose_in_thousand = 800;
    log_fence_submit(&op);
    cr_assert(log_fixture_wait(&fixture));
    cr_expect_eq(op.status, STATUS_OK);
    cr_expect_eq(op.length, LOG_FIXTURE_BLOCKS);
    op.epoch = 1; /* below the fence now */
    log_fence_submit(&op);
    cr_assert(log_fixture_wait(&fixture));
    cr_expect_eq(op.status, STATUS_FENCED);
    fixture.fake->is_node_down[0] = true;
    op.epoch = 3;
    log_fence_submit(&op);
    env_sim_run_until(fixture.world, env_sim_now_ns(fixture.world) + 5 * SECOND_NS);
    cr_expect(!fixture.is_done, "nobody else can say where it ends");
    log_fence_cancel(&op);
    env_sim_run_until(fixture.world, env_sim_now_ns(fixture.world) + 5 * SECOND_NS);
    cr_expect(!fixture.is_done, "no done after a cancel");
    log_fixture_close(&fixture);
}

/* Goal: an operator is told, as an ERROR, that a shard stays closed because a node is away. */
Test(log_fence, a_closed_shard_is_an_error)
{
    struct fixture fixture;
    struct log_fence op;

    log_fixture_open(&fixture, 12);
    log_fixture_fill(&fixture);
    struct meta_segment *row = &fixture.fake->segments[0].row;
    fixture.fake->replica_count = row->replica_count = 3;
    row->replicas[1] = fake_node(1);
    row->replicas[2] = fake_node(2);
    row->state = META_SEGMENT_OPEN;
    fixture.fake->is_cut = true;
    fixture.fake->is_node_down[2] = true;
    op = (struct log_fence){ .env = fixture.env,
        .link = fixture.link,
        .owner = fixture.owner,
        .epoch = 2,
        .ack_quorum = 2,
        .segment = *row,
        .done = on_fence };
    log_fence_submit(&op);
    env_sim_run_until(fixture.world, env_sim_now_ns(fixture.world) + 60 * SECOND_NS);
    cr_expect(!fixture.is_done || op.status != STATUS_OK);
    cr_expect_gt(env_sim_log_errors(fixture.world), 0);
    if (!fixture.is_done)
        log_fence_cancel(&op);
    log_fixture_close(&fixture);
}

/* The log stands on one of three replicas. */
static void copy_open(struct fixture *fixture, struct log_fence *op, uint64_t seed)
{
    log_fixture_open(fixture, seed);
    log_fixture_fill(fixture);
    struct meta_segment *row = &fixture->fake->segments[0].row;
    fixture->fake->replica_count = row->replica_count = 3;
    row->replicas[1] = fake_node(1);
    row->replicas[2] = fake_node(2);
    row->state = META_SEGMENT_OPEN;
    *op = (struct log_fence){ .env = fixture->env,
        .link = fixture->link,
        .owner = fixture->owner,
        .epoch = 2,
        .ack_quorum = 2,
        .segment = *row,
        .done = on_fence };
}

static uint64_t stored_on(const struct fixture *fixture, uint8_t replica)
{
    const struct fake_replica *stored = fixture->fake->segments[0].replicas[replica];

    return stored == NULL ? 0 : stored->stored;
}

Test(log_copy, a_tail_on_one_node_is_copied_before_it_is_sealed)
{
    for (uint64_t seed = 1; seed <= 20; seed++) {
        struct fixture fixture;
        struct log_fence op;

        copy_open(&fixture, &op, seed);
        fixture.fake->lose_in_thousand = (uint32_t)(seed % 4) * 200;
        fixture.fake->is_node_down[2] = seed % 2 == 0;
        for (uint8_t i = 1; i < 3; i++) { /* they know that it was acknowledged */
            fixture.fake->segments[0].replicas[i] =
                (struct fake_replica *)calloc(1, sizeof(struct fake_replica));
            fixture.fake->segments[0].replicas[i]->lac = LOG_FIXTURE_BLOCKS;
        }
        log_fence_submit(&op);
        cr_assert(log_fixture_wait(&fixture), "seed %lu", seed);
        cr_expect_eq(op.status, STATUS_OK);
        cr_expect_eq(op.length, LOG_FIXTURE_BLOCKS);
        cr_expect_geq((stored_on(&fixture, 1) == LOG_FIXTURE_BLOCKS) +
                          (stored_on(&fixture, 2) == LOG_FIXTURE_BLOCKS),
            1, "seed %lu: sealed with one copy", seed);
        log_fixture_close(&fixture);
    }
}

/* What was acknowledged cannot be read any more: then nobody seals below it. */
Test(log_copy, bytes_that_rot_meanwhile_go_nowhere)
{
    struct fixture fixture;
    struct log_fence op;

    copy_open(&fixture, &op, 3);
    fixture.fake->segments[0].replicas[0]->lac = 35;
    fixture.fake->segments[0].replicas[0]->blocks[30].frame[BLOCK_HEADER_BYTES] ^= 1;
    log_fence_submit(&op);
    env_sim_run_until(fixture.world, env_sim_now_ns(fixture.world) + 30 * SECOND_NS);
    cr_expect(
        !fixture.is_done || op.status == STATUS_CORRUPT, "there is no second copy of block 30");
    cr_expect_leq(stored_on(&fixture, 1), 30);
    cr_expect_leq(stored_on(&fixture, 2), 30);
    if (!fixture.is_done)
        log_fence_cancel(&op);
    log_fixture_close(&fixture);
}

Test(log_copy, overtaken_or_cancelled_at_any_moment)
{
    for (uint64_t us = 0; us < 6000; us += 131) {
        struct fixture fixture;
        struct log_fence op;

        copy_open(&fixture, &op, 4);
        log_fence_submit(&op);
        env_sim_run_until(fixture.world, env_sim_now_ns(fixture.world) + us * 1000);
        bool was_done = fixture.is_done;
        if (us % 2 == 0 && !was_done) {
            log_fence_cancel(&op);
            env_sim_run_until(fixture.world, env_sim_now_ns(fixture.world) + SECOND_NS);
            cr_assert(!fixture.is_done, "no done after a cancel");
        } else if (!was_done) {
            fake_depose(fixture.fake);
            env_sim_run_until(fixture.world, env_sim_now_ns(fixture.world) + SECOND_NS);
            cr_assert(fixture.is_done);
            cr_assert(op.status == STATUS_FENCED || op.status == STATUS_COLLISION ||
                          op.status == STATUS_OK,
                "%s", status_name(op.status));
        }
        log_fixture_close(&fixture);
    }
}

/* ---- log_replay ---------------------------------------------------------------------------------
 */

static void on_replay(struct log_replay *op)
{
    (void)op;
    log_fixture_done();
}

static void replay_make(struct fixture *fixture, struct log_replay *op, struct shard_core *core)
{
    struct shard_limits none = { 0 };
    struct shard_limits limits = shard_core_limits(&none);

    shard_core_init(core, fixture->env->mem, &limits);
    *op = (struct log_replay){ .env = fixture->env,
        .link = fixture->link,
        .segments = &fixture->segments,
        .core = core,
        .inline_bytes = 200,
        .end = LOG_FIXTURE_BLOCKS,
        .done = on_replay };
}

Test(log_replay, folds_everything_or_says_why_not)
{
    struct fixture fixture;
    struct log_replay op;
    struct shard_core core;

    log_fixture_open(&fixture, 9);
    log_fixture_fill(&fixture);
    replay_make(&fixture, &op, &core);
    fixture.fake->lose_in_thousand = 300;
    log_replay_submit(&op);
    cr_assert(log_fixture_wait(&fixture));
    cr_expect_eq(op.status, STATUS_OK);
    cr_expect_eq(op.block_count, LOG_FIXTURE_BLOCKS);
    cr_expect_eq(op.checkpoint, 0);
    cr_expect_eq(core.state.trim, LOG_FIXTURE_BLOCKS - 1, "the last record was folded");
    cr_expect_eq(core.cache.count, LOG_FIXTURE_BLOCKS);
    core_dispatch_deinit(&core);

    replay_make(&fixture, &op, &core);
    op.end = 0; /* a log without a block */
    log_replay_submit(&op);
    cr_assert(log_fixture_wait(&fixture));
    cr_expect_eq(op.status, STATUS_OK);
    core_dispatch_deinit(&core);

    fixture.fake->segments[0]
        .replicas[0]
        ->blocks[LOG_FIXTURE_BLOCKS / 2]
        .frame[BLOCK_HEADER_BYTES] ^= 1;
    replay_make(&fixture, &op, &core);
    log_replay_submit(&op);
    cr_assert(log_fixture_wait(&fixture));
    cr_expect_eq(op.status, STATUS_CORRUPT);
    core_dispatch_deinit(&core);
    for (uint64_t us = 0; us < 5000; us += 97) { /* cancelled at any moment */
        replay_make(&fixture, &op, &core);
        log_replay_submit(&op);
        env_sim_run_until(fixture.world, env_sim_now_ns(fixture.world) + us * 1000);
        log_replay_cancel(&op);
        cr_assert(fixture.is_done || log_fixture_wait(&fixture));
        fixture.is_done = false;
        core_dispatch_deinit(&core);
    }
    env_sim_run_until(fixture.world, env_sim_now_ns(fixture.world) + SECOND_NS);
    log_fixture_close(&fixture);
}
