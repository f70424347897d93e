/* See log_room.h. */
#include "compute/shard/log/tests/log_room.h"

#include <criterion/criterion.h>

#include "compute/shard/log/block_pack.h"
#include "net/proto/record.h"

static struct room *room_now; /* callbacks have no other way to it */

void log_room_open(struct room *room, uint64_t seed)
{
    struct env_sim_options options;

    *room = (struct room){ .owner = { { { 1 } }, 1 } };
    env_sim_options_default(&options, seed);
    options.log_level = LOG_ERROR;
    room->world = env_sim_create(&options);
    room->env = env_sim_node_start(env_sim_node_add(room->world, "n1"));
    room->fake = fake_create(seed, 1);
    room->link = storage_link_create(room->env, fake_storage(room->fake, room->env));
    segment_map_init(&room->segments, room->env->mem);
    room_now = room;
}

void log_room_close(struct room *room)
{
    segment_map_deinit(&room->segments);
    storage_link_destroy(room->link);
    env_sim_destroy(room->world);
    fake_destroy(room->fake);
}

void log_room_done(void)
{
    room_now->is_done = true;
    room_now->done_count++;
}

bool log_room_wait(struct room *room)
{
    bool is_done = env_sim_run_while_not(room->world, &room->is_done, 60 * SECOND_NS);

    room->is_done = false;
    return is_done;
}

struct one_block {
    struct storage_link_part part;
    uint8_t *frame;
};

static void on_part(struct storage_link_part *part)
{
    (void)part;
    log_room_done();
}

/* Block `index` of segment 1: one TRIM record that names it. */
static void block_make(struct room *room, struct one_block *one, uint64_t index, uint32_t *chain)
{
    uint8_t raw[64];
    struct writer out = writer_make(raw, sizeof(raw));
    struct record_trim trim = { 1, index };
    struct block_pack pack = { .mem = room->env->mem };

    record_trim_encode(&out, &trim);
    pack.compress = block_pack_take(storage_link_pool(room->link));
    pack.raw = writer_slice(&out);
    block_pack_run(&pack);
    block_pack_return(storage_link_pool(room->link), pack.compress);
    struct block_header header = { .codec = pack.codec,
        .segment = room->fake->segments[0].row.id,
        .record_count = 1,
        .index = index,
        .raw_bytes = (uint32_t)out.used_bytes,
        .payload_bytes = pack.payload_bytes,
        .payload_crc = pack.payload_crc,
        .raw_crc = pack.raw_crc };
    *one = (struct one_block){ .frame = pack.frame };
    one->part.append = (struct storage_append_part){ .segment = header.segment,
        .owner = room->owner,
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

/* A log of LOG_ROOM_BLOCKS blocks in a sealed segment, by way of the link. */
void log_room_fill(struct room *room)
{
    static struct one_block blocks[LOG_ROOM_BLOCKS];
    uint32_t chain = 0;
    struct meta_segment row = { .id = { { 1 }, 1, 1 },
        .state = META_SEGMENT_OPEN,
        .replica_count = 1,
        .replicas = { fake_node(0) } };

    room->fake->shard.epoch = 1;
    room->fake->segments[0].row = row;
    room->fake->segment_count = 1;
    room->done_count = 0;
    for (uint32_t i = 0; i < LOG_ROOM_BLOCKS; i++) {
        block_make(room, &blocks[i], i, &chain);
        storage_link_append(room->link, &blocks[i].part);
        cr_assert_eq(room->done_count, 0, "never inside submit");
    }
    env_sim_run_until(room->world, env_sim_now_ns(room->world) + SECOND_NS);
    cr_assert_eq(room->done_count, LOG_ROOM_BLOCKS);
    for (uint32_t i = 0; i < LOG_ROOM_BLOCKS; i++) {
        cr_assert_eq(blocks[i].part.status, STATUS_OK);
        cr_assert_eq(blocks[i].part.result.status, STATUS_OK);
        cr_assert_geq(blocks[i].part.result.durable_length, i + 1);
        mem_free(room->env->mem, blocks[i].frame);
    }
    room->is_done = false;
    room->fake->segments[0].row.state = META_SEGMENT_SEALED;
    room->fake->segments[0].row.length = LOG_ROOM_BLOCKS;
    cr_assert_eq(segment_map_put(&room->segments, &room->fake->segments[0].row), STATUS_OK);
}
