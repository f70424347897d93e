/* Goal: the rows of one instance are those that a scan of the table finds, and reading them does
 * not read the other instances. Method: random changes, and reads that stop after a few rows. */
#include "base/prng.h"
#include "meta/state/store/store_instance.h"
#include "meta/state/tests/fsm_fixture.h"
#include "meta/tests/meta_fixture.h"

#define INSTANCES 4u
#define SHARDS    30u
#define SEGMENTS  3u

struct model {
    uint64_t instances[SHARDS + 1]; /* by shard id; 0: the shard has no row */
    bool segments[SHARDS + 1][SEGMENTS + 1];
};

struct found {
    uint64_t keys[SHARDS * SEGMENTS];
    unsigned count;
};

static void put(struct fsm_fixture *fixture, const struct meta_row *row)
{
    cr_assert_eq(store_begin(fixture->store), STATUS_OK);
    cr_assert_eq(store_put(fixture->store, row), STATUS_OK);
    cr_assert_eq(store_commit(fixture->store, ++fixture->index, 1), STATUS_OK);
}

static void change(struct fsm_fixture *fixture, struct model *model, struct prng *prng)
{
    uint64_t id = 1 + prng_below(prng, SHARDS), of_segment = 1 + prng_below(prng, SHARDS);
    uint32_t seq = 1 + (uint32_t)prng_below(prng, SEGMENTS);
    const struct meta_row shard = { .table = META_TABLE_SHARD,
        .deleted = model->instances[id] != 0 && prng_chance(prng, 400),
        .shard = { .id = { id }, .instance = { 1 + prng_below(prng, INSTANCES) } } };
    const struct meta_row segment = { .table = META_TABLE_SEGMENT,
        .deleted = model->segments[of_segment][seq],
        .segment = { .id = { .shard = { of_segment }, .seq = seq } } };

    put(fixture, &shard);
    put(fixture, &segment);
    model->instances[id] = shard.deleted ? 0 : shard.shard.instance.value;
    model->segments[of_segment][seq] = !segment.deleted;
}

static bool visit_two(void *context, const struct meta_row *row, UNUSED struct bytes encoded)
{
    struct found *found = (struct found *)context;

    cr_assert_lt(found->count, ARRAY_COUNT(found->keys));
    found->keys[found->count++] = row->table == META_TABLE_SHARD
                                      ? row->shard.id.value << 8
                                      : row->segment.id.shard.value << 8 | row->segment.id.seq;
    return found->count % 2 != 0;
}

static struct found rows_of(struct store *store, enum meta_table table, uint64_t instance)
{
    struct found found = { .count = 0 };
    uint64_t a = 0, b = 0;

    for (bool is_done = false; !is_done;)
        cr_assert_eq(store_instance_each(store, table, (struct instance_id){ instance }, &a, &b,
                         visit_two, &found, &is_done),
            STATUS_OK);
    return found;
}

static void compare(struct store *store, const struct model *model, uint64_t instance)
{
    const struct found shards = rows_of(store, META_TABLE_SHARD, instance);
    const struct found segments = rows_of(store, META_TABLE_SEGMENT, instance);
    unsigned shard_count = 0, segment_count = 0;

    for (uint64_t id = 1; id <= SHARDS; id++) {
        if (model->instances[id] != instance)
            continue;
        cr_assert_eq(shards.keys[shard_count++], id << 8);
        for (uint32_t seq = 1; seq <= SEGMENTS; seq++) {
            if (model->segments[id][seq])
                cr_assert_eq(segments.keys[segment_count++], id << 8 | seq);
        }
    }
    cr_assert_eq(shards.count, shard_count);
    cr_assert_eq(segments.count, segment_count);
}

Test(store_instance, follows_the_tables)
{
    struct fsm_fixture fixture;
    struct model model = { .instances = { 0 } };
    struct prng prng;

    fsm_fixture_init(&fixture);
    prng_init(&prng, 1);
    for (unsigned i = 0; i < 300; i++) {
        change(&fixture, &model, &prng);
        if (i >= 40) /* so the first read loads rows that are there already */
            compare(fixture.store, &model, 1 + prng_below(&prng, INSTANCES + 1));
    }
    fsm_fixture_deinit(&fixture);
}

Test(store_instance, skips_other_instances_without_reading_them)
{
    struct fsm_fixture fixture;

    fsm_fixture_init(&fixture);
    for (uint64_t id = 1; id <= 200; id++)
        put(&fixture, &(struct meta_row){ .table = META_TABLE_SHARD,
                          .shard = { .id = { id }, .instance = { id % 80 + 1 } } });
    cr_expect_eq(rows_of(fixture.store, META_TABLE_SHARD, 7).count, 3);
    uint64_t before = store_read_count(fixture.store);
    cr_expect_eq(rows_of(fixture.store, META_TABLE_SHARD, 8).count, 3);
    cr_expect_leq(store_read_count(fixture.store) - before, 2 * 3);
    fsm_fixture_deinit(&fixture);
}
