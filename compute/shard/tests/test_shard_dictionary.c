/* Goal: a dictionary makes small blocks smaller, and never makes a loss or a purge worse. Method:
 * one replica, a block for each message, and a reader on a node that knows no dictionary yet.
 * TIDE_BUG chooses a planted bug. */
#include <stdlib.h>

#include "compute/shard/tests/shard_scene.h"

#define MESSAGE_COUNT 400u
#define SEGMENT_BYTES KIB(256)

static struct scene scene;
static bool is_read, keeps_cache;

static void open_with(uint32_t format)
{
    scene_open(&scene, 1, 1);
    scene.format = format;
    scene.limits.segment_bytes_max = SEGMENT_BYTES;
    start_node(&scene);
    scene.env->bug = getenv("TIDE_BUG");
    until_serving(&scene);
}

static void begin(void)
{
    open_with(FORMAT_DICTIONARY);
}

static void end(void)
{
    scene_close(&scene);
}

/* The bodies share 400 random bytes, which only a dictionary can compress. */
static void send_alike(uint64_t topic, uint64_t kind, uint32_t count)
{
    uint8_t body[420];

    for (uint32_t i = 0; i < count; i++) {
        struct prng shared;

        prng_init(&shared, kind);
        for (size_t k = 0; k < sizeof(body); k++)
            body[k] = (uint8_t)prng_next(k < 400 ? &shared : &scene.prng);
        send_body(&scene, topic, 0, bytes_make(body, sizeof(body)));
    }
}

static struct fake_replica *replica(void)
{
    cr_assert_eq(scene.fake->segment_count, 1);
    return scene.fake->segments[0].replicas[0];
}

static struct block_header header_at(uint64_t index)
{
    const struct fake_block *block = &replica()->blocks[index];
    struct block_header header;

    cr_assert_eq(
        block_header_decode(bytes_make(block->frame, block->size_bytes), &header), STATUS_OK);
    return header;
}

static uint32_t count_of(enum block_codec codec)
{
    uint32_t count = 0;

    for (uint64_t i = 0; i < replica()->stored; i++)
        count += header_at(i).codec == codec;
    return count;
}

static void flip(uint64_t index)
{
    replica()->blocks[index].frame[BLOCK_HEADER_BYTES] ^= 1;
}

static void on_read(UNUSED struct log_reader *reader)
{
    is_read = true;
}

static void forget_dictionaries(void)
{
    if (!keeps_cache)
        dictionary_cache_clear(&scene.link->dictionaries);
}

/* Returns END for a block that counts as lost. */
static enum status read_cold(uint64_t position)
{
    struct log_reader reader = { .env = scene.env,
        .link = scene.link,
        .segments = &scene.shard->segments,
        .position = position,
        .bytes_max = 1,
        .is_quiet = true,
        .done = on_read };

    is_read = false;
    forget_dictionaries();
    log_reader_init(&reader);
    log_reader_read(&reader);
    for (uint32_t steps = 0; !is_read; steps++) {
        cr_assert(steps < 100000 && env_sim_step(scene.world));
        forget_dictionaries(); /* as hundreds of other readers would */
    }
    enum status status = reader.is_lost ? STATUS_END : reader.status;
    log_reader_deinit(&reader);
    return status;
}

TestSuite(shard_dictionary, .fini = end);

Test(shard_dictionary, similar_messages_take_less_space_and_a_new_owner_reads_them, .init = begin)
{
    send_alike(7, 1, MESSAGE_COUNT);
    cr_expect_geq(count_of(BLOCK_CODEC_DICTIONARY), MESSAGE_COUNT * 3 / 4);
    cr_expect_leq(scene.shard->log.payload_bytes, scene.shard->log.raw_bytes / 2);
    crash_node(&scene);
    start_node(&scene);
    until_serving(&scene);
    cr_expect_eq(messages_left(&scene), MESSAGE_COUNT);
}

Test(shard_dictionary, a_shard_with_mostly_large_blocks_gets_none, .init = begin)
{
    static const uint8_t body[600] = { 0 };
    struct record_message messages[8];

    for (size_t i = 0; i < ARRAY_COUNT(messages); i++)
        messages[i] = (struct record_message){ .body = bytes_make(body, sizeof(body)) };
    for (uint32_t i = 0; i < MESSAGE_COUNT / 2; i++) {
        struct one_send batch = { .op = { .topic = { 7 },
                                      .messages = messages,
                                      .message_count = ARRAY_COUNT(messages),
                                      .head.done = on_one } };

        shard_send_submit(scene.shard, &batch.op);
        cr_assert(env_sim_run_while_not(scene.world, &batch.is_done, 5 * SECOND_NS));
        send_alike(7, 1, 1);
    }
    cr_expect_eq(scene.link->dictionary_count, 0);
}

Test(shard_dictionary, an_earlier_format_gets_none)
{
    open_with(FORMAT_DICTIONARY - 1);
    send_alike(7, 1, MESSAGE_COUNT);
    for (uint64_t i = 0; i < replica()->stored; i++)
        cr_assert(header_at(i).codec <= BLOCK_CODEC_ZSTD && header_at(i).dictionary == 0);
}

Test(shard_dictionary, incompressible_messages_get_none, .init = begin)
{
    uint8_t body[2000];

    for (uint32_t i = 0; i < 100; i++) {
        for (size_t k = 0; k < sizeof(body); k++)
            body[k] = (uint8_t)prng_next(&scene.prng);
        send_body(&scene, 7, 0, bytes_make(body, sizeof(body)));
    }
    cr_expect_eq(count_of(BLOCK_CODEC_CARRIER), 0);
    cr_expect_eq(scene.link->dictionary_count, 0, "it holds no memory either");
}

Test(shard_dictionary, one_lost_block_makes_no_other_unreadable, .init = begin)
{
    send_alike(7, 1, MESSAGE_COUNT);
    cr_assert_geq(count_of(BLOCK_CODEC_CARRIER), 2);
    for (uint64_t lost = 0; lost < replica()->stored; lost++) {
        if (header_at(lost).codec != BLOCK_CODEC_CARRIER)
            continue;
        flip(lost);
        for (uint64_t i = 0; i < replica()->stored; i++)
            cr_assert_eq(read_cold(i), i == lost ? STATUS_CORRUPT : STATUS_OK);
        flip(lost);
    }
}

Test(shard_dictionary, without_both_carriers_a_block_waits_for_the_accepted_loss, .init = begin)
{
    send_alike(7, 1, 2 * MESSAGE_COUNT);
    const struct block_header last = header_at(replica()->stored - 1);
    struct meta_segment *row = &scene.shard->segments.segments[0].row;

    cr_assert_eq(last.codec, BLOCK_CODEC_DICTIONARY);
    flip(last.index - last.older_carrier);
    flip(last.index - last.newer_carrier);
    cr_expect_eq(read_cold(last.index), STATUS_CORRUPT);
    keeps_cache = true;
    for (uint64_t i = 0; i < last.index - last.older_carrier; i++)
        cr_assert_eq(read_cold(i), STATUS_OK);
    cr_assert_eq(read_cold(last.index), STATUS_OK, "an earlier carrier has filled the cache");
    row->lost_first = last.index - last.older_carrier;
    row->lost_end = last.index - last.newer_carrier + 1;
    cr_expect_eq(read_cold(last.index), STATUS_END, "all owners must agree");
}

/* The owner shows its last finding while the state is OPENS, so there must always be a state. */
Test(shard_dictionary, a_replay_without_carriers_says_that_it_opens_and_reads_little, .init = begin)
{
    struct shard_report report;
    uint64_t stored_bytes = 0, replay_count = 0;

    send_alike(7, 1, 2 * MESSAGE_COUNT);
    for (uint64_t i = 0; i < replica()->stored; i++) {
        stored_bytes += BLOCK_HEADER_BYTES + header_at(i).payload_bytes;
        if (header_at(i).codec == BLOCK_CODEC_CARRIER)
            flip(i);
    }
    crash_node(&scene);
    start_node(&scene);
    scene.fake->read_bytes = 0;
    for (uint32_t i = 0; i < 60000 && !scene.is_over; i++) {
        shard_loss_report(scene.shard, &report);
        cr_assert(!scene.shard->life.is_replaying || report.state == SHARD_REPORT_OPENS);
        replay_count += scene.shard->life.is_replaying;
        run_ms(&scene, 1);
    }
    cr_expect_gt(replay_count, 0);
    cr_assert_eq(scene.reason, STATUS_CORRUPT);
    cr_expect_lt(scene.fake->read_bytes, 8 * stored_bytes);
}

Test(shard_dictionary, a_deletion_retires_it_at_once, .init = begin)
{
    send_alike(8, 1, MESSAGE_COUNT / 2);
    uint64_t deleted_at = replica()->stored;
    uint32_t before = header_at(deleted_at - 1).dictionary;

    cr_assert_neq(before, 0);
    shard_forget(scene.shard, (struct topic_id){ 8 }, (struct group_id){ 0 });
    send_alike(7, 2, MESSAGE_COUNT / 2);
    for (uint64_t i = deleted_at; i < replica()->stored; i++) {
        const struct block_header header = header_at(i);

        cr_assert(header.dictionary != before && i - header.older_carrier >= deleted_at);
    }
    cr_expect_neq(header_at(replica()->stored - 1).dictionary, 0, "a new one follows");
}

Test(shard_dictionary, a_trim_spares_the_carriers_of_the_blocks_that_remain, .init = begin)
{
    send_alike(7, 1, 2 * MESSAGE_COUNT);
    const struct block_header first = header_at(replica()->stored - 2);

    cr_assert_eq(first.codec, BLOCK_CODEC_DICTIONARY);
    shard_core_trim(&scene.shard->core, first.index);
    shard_turn_later(scene.shard);
    run_ms(&scene, 1000);
    cr_expect_eq(scene.fake->shard.trim, first.index - first.older_carrier, "a carrier is gone");
    cr_expect_eq(scene.shard->retention.meta_trim, first.index, "nothing is left to tell");
}
