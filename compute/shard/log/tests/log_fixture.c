/* See log_fixture.h. */
#include "compute/shard/log/tests/log_fixture.h"

#include <criterion/criterion.h>

#include "compute/shard/log/block_pack.h"
#include "net/proto/record.h"

static struct fixture *fixture_now; /* callbacks have no other way to it */

void log_fixture_open(struct fixture *fixture, uint64_t seed)
{
    struct env_sim_options options;

    *fixture = (struct fixture){ .owner = { { { 1 } }, 1 } };
    env_sim_options_default(&options, seed);
    options.log_level = LOG_ERROR;
    fixture->world = env_sim_create(&options);
    fixture->env = env_sim_node_start(env_sim_node_add(fixture->world, "n1"));
    fixture->fake = fake_create(seed, 1);
    fixture->link = storage_link_create(fixture->env, fake_storage(fixture->fake, fixture->env));
    segment_map_init(&fixture->segments, fixture->env->mem);
    fixture_now = fixture;
}

void log_fixture_close(struct fixture *fixture)
{
    segment_map_deinit(&fixture->segments);
    storage_link_destroy(fixture->link);
    env_sim_destroy(fixture->world);
    fake_destroy(fixture->fake);
}

void log_fixture_done(void)
{
    fixture_now->is_done = true;
    fixture_now->done_count++;
}

bool log_fixture_wait(struct fixture *fixture)
{
    bool is_done = env_sim_run_while_not(fixture->world, &fixture->is_done, 60 * SECOND_NS);

    fixture->is_done = false;
    return is_done;
}

struct one_block {
    struct storage_link_part part;
    uint8_t *frame;
};

static void on_part(struct storage_link_part *part)
{
    (void)part;
    log_fixture_done();
}

/* Block `index` of segment 1: one TRIM record that names it. */
static void block_make(
    struct fixture *fixture, struct one_block *one, uint64_t index, uint32_t *chain)
{
    uint8_t raw[64];
    struct writer out = writer_make(raw, sizeof(raw));
    struct block_pack pack = { .mem = fixture->env->mem };

    record_encode(
        &out, &(struct record){ .type = RECORD_TRIM, .time_ms = 1, .trim_position = index });
    pack.compress = block_pack_take(&fixture->link->pool);
    pack.raw = writer_slice(&out);
    block_pack_run(&pack);
    block_pack_return(&fixture->link->pool, pack.compress);
    struct block_header header = { .codec = pack.codec,
        .segment = fixture->fake->segments[0].row.id,
        .record_count = 1,
        .index = index,
        .raw_bytes = (uint32_t)out.used_bytes,
        .payload_bytes = pack.payload_bytes,
        .payload_crc = pack.payload_crc,
        .raw_crc = pack.raw_crc };
    *one = (struct one_block){ .frame = pack.frame };
    one->part.append = (struct storage_append_part){ .segment = header.segment,
        .owner = fixture->owner,
        .epoch = header.segment.epoch,
        .first = index,
        .count = 1,
        .chain_prev = *chain,
        .replica_count = 1,
        .replicas = { fake_node(0) } };
    header.chain = block_chain(*chain, &header);
    *chain = header.chain;
    block_header_encode(&header, pack.frame);
    one->part.append.blocks =
        bytes_make(pack.frame, BLOCK_HEADER_BYTES + (size_t)header.payload_bytes);
    one->part.node = fake_node(0);
    one->part.done = on_part;
}

/* A log of LOG_FIXTURE_BLOCKS blocks in a sealed segment, by way of the link. */
void log_fixture_fill(struct fixture *fixture)
{
    static struct one_block blocks[LOG_FIXTURE_BLOCKS];
    uint32_t chain = 0;
    struct meta_segment row = { .id = { { 1 }, 1, 1 },
        .state = META_SEGMENT_OPEN,
        .replica_count = 1,
        .replicas = { fake_node(0) } };

    fixture->fake->shard.epoch = 1;
    fixture->fake->segments[0].row = row;
    fixture->fake->segment_count = 1;
    fixture->done_count = 0;
    for (uint32_t i = 0; i < LOG_FIXTURE_BLOCKS; i++) {
        block_make(fixture, &blocks[i], i, &chain);
        storage_link_append(fixture->link, &blocks[i].part);
        cr_assert_eq(fixture->done_count, 0, "never inside submit");
    }
    env_sim_run_until(fixture->world, env_sim_now_ns(fixture->world) + SECOND_NS);
    cr_assert_eq(fixture->done_count, LOG_FIXTURE_BLOCKS);
    for (uint32_t i = 0; i < LOG_FIXTURE_BLOCKS; i++) {
        cr_assert_eq(blocks[i].part.status, STATUS_OK);
        cr_assert_eq(blocks[i].part.result.status, STATUS_OK);
        cr_assert_geq(blocks[i].part.result.durable_length, i + 1);
        mem_free(fixture->env->mem, blocks[i].frame);
    }
    fixture->is_done = false;
    fixture->fake->segments[0].row.state = META_SEGMENT_SEALED;
    fixture->fake->segments[0].row.length = LOG_FIXTURE_BLOCKS;
    cr_assert_eq(segment_map_put(&fixture->segments, &fixture->fake->segments[0].row), STATUS_OK);
}
