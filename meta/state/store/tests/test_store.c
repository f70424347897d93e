/* state.db: keys and names, cursors, counters, the hash that does not care for order, what is
 * durable, a disk that is full. */
#include "base/sql.h"
#include "base/text.h"
#include "meta/state/tests/fsm_fixture.h"

static struct meta_row topic(uint64_t id, const char *name)
{
    struct meta_row row = { .table = META_TABLE_TOPIC };

    row.topic.id.value = id;
    row.topic.instance.value = 1;
    row.topic.name = bytes_from_text(name);
    return row;
}

static void put(struct fsm_fixture *fixture, struct meta_row row)
{
    cr_assert_eq(store_put(fixture->store, &row), STATUS_OK);
}

static void commit(struct fsm_fixture *fixture)
{
    cr_assert_eq(store_commit(fixture->store, ++fixture->index, 1), STATUS_OK);
}

Test(store, rows_by_id_and_by_name)
{
    struct fsm_fixture fixture = { 0 };
    struct arena arena;
    struct meta_row row;

    fsm_fixture_init(&fixture);
    arena_init(&arena, fixture.env->mem, 1 << 20);
    cr_assert_eq(store_begin(fixture.store), STATUS_OK);
    put(&fixture, topic(1, "a"));
    put(&fixture, topic(2, "b"));
    put(&fixture, topic(1, "c")); /* renamed: the old name is free */
    cr_assert_eq(store_changes(fixture.store)->row_count, 3);
    commit(&fixture);
    cr_assert_eq(store_get(fixture.store, &arena, META_TABLE_TOPIC, 1, 0, &row), STATUS_OK);
    cr_assert(bytes_equal_text(row.topic.name, "c"));
    cr_assert_eq(store_find(fixture.store, &arena, META_TABLE_TOPIC, 1, BYTES_LITERAL("a"), &row),
        STATUS_NOT_FOUND);
    cr_assert_eq(store_find(fixture.store, &arena, META_TABLE_TOPIC, 1, BYTES_LITERAL("b"), &row),
        STATUS_OK);
    cr_assert_eq(row.topic.id.value, 2);
    cr_assert_eq(/* another instance */
        store_find(fixture.store, &arena, META_TABLE_TOPIC, 2, BYTES_LITERAL("b"), &row),
        STATUS_NOT_FOUND);
    fsm_fixture_reopen(&fixture);
    arena_deinit(&arena);
    fsm_fixture_deinit(&fixture);
}

/* Goal: the sum of hashes is that of what is there, however it came to be. */
Test(store, the_hash_knows_no_order)
{
    uint64_t hashes[2];

    for (unsigned run = 0; run < 2; run++) {
        struct fsm_fixture fixture = { 0 };
        uint64_t count;

        fsm_fixture_init(&fixture);
        cr_assert_eq(store_begin(fixture.store), STATUS_OK);
        if (run == 0) {
            put(&fixture, topic(1, "a"));
            put(&fixture, topic(2, "b"));
            cr_assert_eq(store_count(fixture.store, BYTES_LITERAL("x"), 5, &count), STATUS_OK);
        } else {
            struct meta_row gone = topic(3, "c");

            put(&fixture, gone);
            put(&fixture, topic(2, "z"));
            cr_assert_eq(store_count(fixture.store, BYTES_LITERAL("x"), 2, &count), STATUS_OK);
            put(&fixture, topic(2, "b"));
            put(&fixture, topic(1, "a"));
            gone.deleted = true;
            put(&fixture, gone);
            cr_assert_eq(store_count(fixture.store, BYTES_LITERAL("x"), 3, &count), STATUS_OK);
        }
        cr_assert_eq(count, 5);
        commit(&fixture);
        hashes[run] = store_hash(fixture.store);
        fsm_fixture_reopen(&fixture);
        fsm_fixture_deinit(&fixture);
    }
    cr_assert_eq(hashes[0], hashes[1]);
}

struct walk {
    uint64_t seen[64];
    uint32_t count;
    uint32_t stop_after;
};

static bool on_row(void *context, const struct meta_row *row, struct bytes encoded)
{
    struct walk *walk = (struct walk *)context;

    cr_assert_gt(encoded.size_bytes, 2);
    walk->seen[walk->count++] = row->topic.id.value;
    return walk->count % walk->stop_after != 0;
}

Test(store, a_cursor_goes_on_where_it_stopped)
{
    struct fsm_fixture fixture = { 0 };
    struct walk walk = { .stop_after = 3 };
    uint64_t a = 0, b = 0;
    bool is_done = false;
    char name[8];

    fsm_fixture_init(&fixture);
    cr_assert_eq(store_begin(fixture.store), STATUS_OK);
    for (uint64_t i = 10; i > 0; i--) {
        (void)text_format(name, sizeof(name), "t%u", (unsigned)i);
        put(&fixture, topic(i, name));
    }
    commit(&fixture);
    for (unsigned turn = 0; !is_done; turn++) {
        cr_assert_lt(turn, 5);
        cr_assert_eq(store_each(fixture.store, META_TABLE_TOPIC, &a, &b, on_row, &walk, &is_done),
            STATUS_OK);
    }
    cr_assert_eq(walk.count, 10);
    for (uint64_t i = 0; i < 10; i++)
        cr_assert_eq(walk.seen[i], i + 1);
    fsm_fixture_deinit(&fixture);
}

/* Goal: a power cut may take what was committed (NORMAL), never what a checkpoint made durable, and
 * the file is that of one moment. */
Test(store, what_a_checkpoint_made_durable_stays)
{
    unsigned lost = 0;

    for (unsigned seed = 0; seed < 40; seed++) {
        struct fsm_fixture fixture = { .seed = seed };
        char name[8];

        fsm_fixture_init(&fixture);
        for (uint64_t i = 1; i <= 20; i++) {
            (void)text_format(name, sizeof(name), "t%u", (unsigned)i);
            cr_assert_eq(store_begin(fixture.store), STATUS_OK);
            put(&fixture, topic(i, name));
            commit(&fixture);
            if (i == 12)
                cr_assert_eq(store_checkpoint(fixture.store), STATUS_OK);
        }
        cr_assert_eq(store_durable_index(fixture.store), 12);
        env_sim_node_crash(fixture.node);
        fixture.env = env_sim_node_start(fixture.node);
        struct store_options options = {
            .mem = fixture.env->mem, .vfs = env_sql_vfs(fixture.env), .path = "/state.db"
        };
        cr_assert_eq(store_open(&options, &fixture.store), STATUS_OK); /* proves its hash */
        cr_assert_geq(store_applied_index(fixture.store), 12);
        cr_assert_leq(store_applied_index(fixture.store), 20);
        lost += store_applied_index(fixture.store) < 20;
        fixture.fsm = fsm_create(fixture.env->mem, fixture.store);
        fsm_fixture_deinit(&fixture);
    }
    cr_assert_gt(lost, 0, "the cut never took anything: nothing was tried");
}

/* A later version made a table of its own when it opened the file; then the version before came
 * back, because the cluster's format had not risen yet. */
Test(store, a_table_of_a_later_version)
{
    struct fsm_fixture fixture = { 0 };
    struct arena arena;
    struct meta_row row;

    fsm_fixture_init(&fixture);
    arena_init(&arena, fixture.env->mem, 1 << 20);
    cr_assert_eq(store_begin(fixture.store), STATUS_OK);
    put(&fixture, topic(1, "a"));
    commit(&fixture);
    cr_assert_eq(sql_schema(store_database(fixture.store),
                     "CREATE TABLE later(a INTEGER PRIMARY KEY, row BLOB NOT NULL) STRICT"),
        STATUS_OK);
    fsm_fixture_reopen(&fixture);
    cr_assert_eq(store_get(fixture.store, &arena, META_TABLE_TOPIC, 1, 0, &row), STATUS_OK);
    arena_deinit(&arena);
    fsm_fixture_deinit(&fixture);
}

Test(store, a_full_disk_is_a_failure_and_not_a_lie)
{
    struct fsm_fixture fixture = { 0 };
    enum status status = STATUS_OK;
    char name[16];

    fsm_fixture_init(&fixture);
    env_sim_disk_limit(fixture.node, 400000);
    for (uint64_t i = 1; i < 2000 && status == STATUS_OK; i++) {
        struct meta_row row;

        (void)text_format(name, sizeof(name), "topic-%u", (unsigned)i);
        row = topic(i, name);
        status = store_begin(fixture.store);
        if (status == STATUS_OK)
            status = store_put(fixture.store, &row);
        if (status == STATUS_OK)
            status = store_commit(fixture.store, i, 1);
        if (status == STATUS_OK)
            fixture.index = i;
    }
    cr_assert_eq(status, STATUS_FULL, "%s", status_name(status));
    fsm_destroy(fixture.fsm);
    store_close(fixture.store);
    env_sim_disk_limit(fixture.node, 0);
    struct store_options options = {
        .mem = fixture.env->mem, .vfs = env_sql_vfs(fixture.env), .path = "/state.db"
    };
    cr_assert_eq(store_open(&options, &fixture.store), STATUS_OK);
    cr_assert_eq(store_applied_index(fixture.store), fixture.index);
    fixture.fsm = fsm_create(fixture.env->mem, fixture.store);
    fsm_fixture_deinit(&fixture);
}
