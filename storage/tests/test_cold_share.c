/* Goal: an instance that reads a backlog from the bucket neither delays a quiet instance's reads
 * nor evicts its blocks. Method: a slow simulated bucket, with one block in each object. */
#include <criterion/criterion.h>

#include "base/checksum.h"
#include "base/tests/sim_fixture.h"
#include "storage/cold/cold_cache.h"
#include "storage/cold/cold_private.h"
#include "storage/cold/cold_read.h"
#include "storage/s3/tests/sim_bucket.h"
#include "storage/tests/segment_store_fixture.h"

#define BLOCK_COUNT 200u
#define BLOCK_BYTES 10000u
#define SLOW_MS     100u

enum { GREEDY = 1, QUIET = 2 };

struct reading {
    struct cold_read op;
    bool is_done;
};

static struct segment_store_fixture fixture;
static struct storage_config config;
static struct sim_bucket *bucket;
static struct cold *cold;

static void put_object(
    const struct segment *segment, enum cold_kind kind, uint32_t number, struct bytes data)
{
    char key[COLD_KEY_BYTES];

    cold_layout_key(cold->cluster,
        (struct cold_key){ cold_name(segment, &segment->cold.upload), kind, number }, key);
    sim_bucket_put(bucket, key, data);
}

/* The instance has one shard of the same id. */
static void upload(uint64_t instance)
{
    static uint8_t block[BLOCK_HEADER_BYTES + BLOCK_BYTES];
    struct cold_chunk chunks[BLOCK_COUNT];
    struct fixture_append what = {
        .segment = fixture_segment(instance, 1, 1), .count = 1, .block_bytes = BLOCK_BYTES
    };

    segment_store_names_shard(fixture.store, what.segment.shard, 1, 2);
    segment_store_names_instance(
        fixture.store, what.segment.shard, (struct instance_id){ instance });
    segment_store_fixture_append_some(&fixture, &what, 1);
    struct segment *segment = segment_table_find(&fixture.store->table, what.segment);
    segment->cold.upload = (struct upload){ .id = instance,
        .version = 1,
        .length = BLOCK_COUNT,
        .index_bytes = sizeof(chunks),
        .size_bytes = BLOCK_COUNT * sizeof(block) };
    for (uint32_t i = 0; i < BLOCK_COUNT; i++) {
        (void)fixture_block(&what, i, block);
        chunks[i] = (struct cold_chunk){ i, i, 0, sizeof(block), crc32c(0, block, sizeof(block)) };
        put_object(segment, COLD_DATA, i, bytes_make(block, sizeof(block)));
    }
    segment->cold.upload.index_crc = crc32c(0, chunks, sizeof(chunks));
    put_object(segment, COLD_INDEX, 0, bytes_make(chunks, sizeof(chunks)));
}

static void begin(void)
{
    segment_store_fixture_open(&fixture, 1);
    cr_assert(segment_store_fixture_boot(&fixture));
    struct sim sim = { .world = fixture.world, .node = fixture.node, .env = fixture.env };
    struct env_file *file = sim_new_file(&sim, "/keys", 0);
    cr_assert_eq(sim_write(&sim, file, SIM_BUCKET_CREDENTIALS, strlen(SIM_BUCKET_CREDENTIALS), 0),
        STATUS_OK);
    cr_assert_eq(sim_close_file(&sim, file), STATUS_OK);
    bucket = sim_bucket_create(fixture.world, 1, env_wall_ms(fixture.env));
    sim_bucket_attach(bucket, fixture.env);
    sim_bucket_faults(bucket)->slow_ms = SLOW_MS;
    config.bucket_cache_bytes = KIB(512);
    cold = cold_create(fixture.store, &config);
    cold->settings = sim_bucket_settings("/keys");
    cold->settings.generation = 1;
    s3_client_configure(cold->link.s3, &cold->settings);
    upload(GREEDY);
    upload(QUIET);
}

static void set_flag(void *flag)
{
    *(bool *)flag = true;
}

static void end(void)
{
    bool is_closed = false;

    cold_close(cold, set_flag, &is_closed);
    cr_assert(segment_store_fixture_wait(&fixture, &is_closed));
    cold_destroy(cold);
    sim_bucket_destroy(bucket);
    segment_store_fixture_free(&fixture);
}

TestSuite(cold_share, .init = begin, .fini = end);

static void on_read(struct cold_read *op)
{
    CONTAINER_OF(op, struct reading, op)->is_done = true;
}

static void read_begin(struct reading *reading, uint64_t instance, uint32_t index)
{
    *reading = (struct reading){ .op = { .range = { fixture_segment(instance, 1, 1), index, 1 },
                                     .wait_ms = 10000,
                                     .done = on_read } };
    cold_read_submit(cold, &reading->op);
}

/* Returns the time that the quiet instance needs for its first block. */
static uint64_t quiet_read_ms(void)
{
    uint64_t begun_ms = env_now_ms(fixture.env);
    struct reading reading;

    read_begin(&reading, QUIET, 0);
    cr_assert(segment_store_fixture_wait(&fixture, &reading.is_done));
    cr_assert_eq(reading.op.status, STATUS_OK);
    return env_now_ms(fixture.env) - begun_ms;
}

static void backlog_begin(void)
{
    static struct reading readings[BLOCK_COUNT];

    for (uint32_t i = 0; i < BLOCK_COUNT; i++)
        read_begin(&readings[i], GREEDY, i);
}

Test(cold_share, a_quiet_instance_gets_the_next_download)
{
    backlog_begin();
    segment_store_fixture_pass(&fixture, UINT64_C(2) * SLOW_MS);
    cr_expect_lt(quiet_read_ms(), UINT64_C(4) * SLOW_MS, "one wait, its index and its block");
    cr_expect_not_null(cold->reads, "the backlog is still being read");
}

Test(cold_share, a_backlog_evicts_its_own_blocks)
{
    (void)quiet_read_ms();
    backlog_begin();
    segment_store_fixture_pass(&fixture, 10000);
    cr_assert_null(cold->reads);
    cr_expect_lt(quiet_read_ms(), SLOW_MS);
}
