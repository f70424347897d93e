/* The store's cache must always say what the tables say, without reading them again. */
#include "base/prng.h"
#include "base/text.h"
#include "meta/state/tests/fsm_fixture.h"
#include "meta/tests/meta_fixture.h"

#define NODES  12u
#define SHARDS 40u

struct model {
    uint64_t incarnations[NODES + 1]; /* by node id; 0: the node has no row */
    uint32_t desired[SHARDS + 1];     /* the node's id, by shard id; 0: the shard has no row */
    uint32_t visited_id;
};

static struct uuid uuid_of(uint32_t id)
{
    return (struct uuid){ { (uint8_t)id } };
}

static void change_one_of_each(struct fsm_fixture *fixture, struct model *model, struct prng *prng)
{
    uint32_t id = 1 + (uint32_t)prng_below(prng, NODES);
    uint64_t shard_id = 1 + prng_below(prng, SHARDS);
    const struct meta_row node = { .table = META_TABLE_NODE,
        .deleted = model->incarnations[id] != 0 && prng_chance(prng, 300),
        .node = { .id = id,
            .uuid = uuid_of(id),
            .role = META_ROLE_COMPUTE,
            .state = META_NODE_ACTIVE,
            .name = BYTES_LITERAL("a name"),
            .incarnation = fixture->index + 1 } };
    const struct meta_row shard = { .table = META_TABLE_SHARD,
        .deleted = model->desired[shard_id] != 0 && prng_chance(prng, 300),
        .shard = { .id = { shard_id }, .instance = { 1 }, .desired = uuid_of(id) } };

    cr_assert_eq(store_begin(fixture->store), STATUS_OK);
    cr_assert_eq(store_put(fixture->store, &node), STATUS_OK);
    cr_assert_eq(store_put(fixture->store, &shard), STATUS_OK);
    cr_assert_eq(store_commit(fixture->store, ++fixture->index, 1), STATUS_OK);
    model->incarnations[id] = node.deleted ? 0 : node.node.incarnation;
    model->desired[shard_id] = shard.deleted ? 0 : id;
}

static bool visit_node(void *context, const struct meta_row *row)
{
    struct model *model = (struct model *)context;

    cr_assert_gt(row->node.id, model->visited_id);
    while (++model->visited_id < row->node.id)
        cr_assert_eq(model->incarnations[model->visited_id], 0);
    cr_assert_eq(row->node.incarnation, model->incarnations[row->node.id]);
    cr_assert(bytes_equal_text(row->node.name, "a name"));
    return true;
}

static void compare(struct store *store, struct model *model)
{
    model->visited_id = 0;
    cr_assert_eq(store_all(store, META_TABLE_NODE, visit_node, model), STATUS_OK);
    for (uint32_t id = 1; id <= NODES; id++) {
        uint32_t count, expected_count = 0;

        cr_assert(id <= model->visited_id || model->incarnations[id] == 0);
        for (uint32_t i = 1; i <= SHARDS; i++)
            expected_count += model->desired[i] == id;
        cr_assert_eq(store_desired_count(store, uuid_of(id), &count), STATUS_OK);
        cr_assert_eq(count, expected_count);
    }
}

/* Random changes are compared with a model, also after a copy has replaced the whole state. */
Test(store_cache, follows_the_tables_without_reading_them)
{
    struct fsm_fixture fixture = { 0 };
    struct model model = { 0 };
    struct store_copy_mark mark;
    struct store_copy *copy;
    struct prng prng;

    fsm_fixture_init(&fixture);
    prng_init(&prng, 1);
    for (uint32_t i = 0; i < 30; i++)
        change_one_of_each(&fixture, &model, &prng);
    compare(fixture.store, &model);

    struct model copied = model;
    cr_assert_eq(store_copy_begin(fixture.store, "/copy.db", &copy), STATUS_OK);
    for (bool is_done = false; !is_done;)
        cr_assert_eq(store_copy_step(copy, &is_done, &mark), STATUS_OK);
    store_copy_end(copy);

    for (uint32_t i = 0; i < 300; i++) {
        change_one_of_each(&fixture, &model, &prng);
        uint64_t read_count = store_read_count(fixture.store);
        compare(fixture.store, &model);
        cr_assert_eq(store_read_count(fixture.store), read_count);
    }
    cr_assert_eq(store_copy_restore(fixture.store, "/copy.db"), STATUS_OK);
    compare(fixture.store, &copied);
    fsm_fixture_deinit(&fixture);
}

/* Otherwise the time to create N instances grows with the square of N. */
Test(store_cache, creating_an_instance_reads_no_other_instances_shards)
{
    struct fsm_fixture fixture = { 0 };
    static struct fsm_heard heard;
    uint64_t read_counts[20];
    char name[16];

    fsm_fixture_init(&fixture);
    fsm_fixture_raise(&fixture, FORMAT_LAST);
    const struct meta_command join = meta_fixture_node(META_NODE_REGISTER, META_ROLE_COMPUTE, 1, 0);
    cr_assert_eq(fsm_fixture_apply(&fixture, &join, &heard), STATUS_OK, "%s", heard.text);
    for (uint32_t i = 0; i < ARRAY_COUNT(read_counts); i++) {
        uint64_t before = store_read_count(fixture.store);

        (void)text_format(name, sizeof(name), "shop%u", i);
        struct meta_command create = meta_fixture_instance(name, 4);
        create.row.instance.replicas = create.row.instance.ack_quorum = 1;
        create.row.instance.retention_ms = 86400000;
        cr_assert_eq(fsm_fixture_apply(&fixture, &create, &heard), STATUS_OK, "%s", heard.text);
        read_counts[i] = store_read_count(fixture.store) - before;
    }
    cr_expect_eq(read_counts[ARRAY_COUNT(read_counts) - 1], read_counts[1]);
    fsm_fixture_deinit(&fixture);
}
