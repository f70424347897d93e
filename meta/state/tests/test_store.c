/* state.db: keys and names, cursors, counters, the hash that does not care for order, what is
 * durable, a disk that is full. */
#include "base/sql.h"
#include "base/text.h"
#include "meta/state/tests/fsm_room.h"

static struct meta_row topic(uint64_t id, const char *name)
{
    struct meta_row row = { .table = META_TABLE_TOPIC };

    row.topic.id.value = id;
    row.topic.instance.value = 1;
    row.topic.name = bytes_from_text(name);
    return row;
}

static void put(struct fsm_room *room, struct meta_row row)
{
    cr_assert_eq(store_put(room->store, &row), STATUS_OK);
}

static void commit(struct fsm_room *room)
{
    cr_assert_eq(store_commit(room->store, ++room->index, 1), STATUS_OK);
}

Test(store, rows_by_id_and_by_name)
{
    struct fsm_room room = { 0 };
    struct arena arena;
    struct meta_row row;

    fsm_room_init(&room);
    arena_init(&arena, room.env->mem, 1 << 20);
    cr_assert_eq(store_begin(room.store), STATUS_OK);
    put(&room, topic(1, "a"));
    put(&room, topic(2, "b"));
    put(&room, topic(1, "c")); /* renamed: the old name is free */
    cr_assert_eq(store_changes(room.store)->row_count, 3);
    commit(&room);
    cr_assert_eq(store_get(room.store, &arena, META_TABLE_TOPIC, 1, 0, &row), STATUS_OK);
    cr_assert(bytes_equal_text(row.topic.name, "c"));
    cr_assert_eq(store_find(room.store, &arena, META_TABLE_TOPIC, 1, BYTES_LITERAL("a"), &row),
        STATUS_NOT_FOUND);
    cr_assert_eq(
        store_find(room.store, &arena, META_TABLE_TOPIC, 1, BYTES_LITERAL("b"), &row), STATUS_OK);
    cr_assert_eq(row.topic.id.value, 2);
    cr_assert_eq(/* another instance */
        store_find(room.store, &arena, META_TABLE_TOPIC, 2, BYTES_LITERAL("b"), &row),
        STATUS_NOT_FOUND);
    fsm_room_reopen(&room);
    arena_deinit(&arena);
    fsm_room_deinit(&room);
}

/* Goal: the sum of hashes is that of what is there, however it came to be. */
Test(store, the_hash_knows_no_order)
{
    uint64_t hashes[2];

    for (unsigned run = 0; run < 2; run++) {
        struct fsm_room room = { 0 };
        uint64_t count;

        fsm_room_init(&room);
        cr_assert_eq(store_begin(room.store), STATUS_OK);
        if (run == 0) {
            put(&room, topic(1, "a"));
            put(&room, topic(2, "b"));
            cr_assert_eq(store_count(room.store, BYTES_LITERAL("x"), 5, &count), STATUS_OK);
        } else {
            struct meta_row gone = topic(3, "c");

            put(&room, gone);
            put(&room, topic(2, "z"));
            cr_assert_eq(store_count(room.store, BYTES_LITERAL("x"), 2, &count), STATUS_OK);
            put(&room, topic(2, "b"));
            put(&room, topic(1, "a"));
            gone.deleted = true;
            put(&room, gone);
            cr_assert_eq(store_count(room.store, BYTES_LITERAL("x"), 3, &count), STATUS_OK);
        }
        cr_assert_eq(count, 5);
        commit(&room);
        hashes[run] = store_hash(room.store);
        fsm_room_reopen(&room);
        fsm_room_deinit(&room);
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
    struct fsm_room room = { 0 };
    struct walk walk = { .stop_after = 3 };
    uint64_t a = 0, b = 0;
    bool is_done = false;
    char name[8];

    fsm_room_init(&room);
    cr_assert_eq(store_begin(room.store), STATUS_OK);
    for (uint64_t i = 10; i > 0; i--) {
        (void)text_format(name, sizeof(name), "t%u", (unsigned)i);
        put(&room, topic(i, name));
    }
    commit(&room);
    for (unsigned turn = 0; !is_done; turn++) {
        cr_assert_lt(turn, 5);
        cr_assert_eq(
            store_each(room.store, META_TABLE_TOPIC, &a, &b, on_row, &walk, &is_done), STATUS_OK);
    }
    cr_assert_eq(walk.count, 10);
    for (uint64_t i = 0; i < 10; i++)
        cr_assert_eq(walk.seen[i], i + 1);
    fsm_room_deinit(&room);
}

/* Goal: a power cut may take what was committed (NORMAL), never what a checkpoint made durable, and
 * the file is that of one moment. */
Test(store, what_a_checkpoint_made_durable_stays)
{
    unsigned lost = 0;

    for (unsigned seed = 0; seed < 40; seed++) {
        struct fsm_room room = { .seed = seed };
        char name[8];

        fsm_room_init(&room);
        for (uint64_t i = 1; i <= 20; i++) {
            (void)text_format(name, sizeof(name), "t%u", (unsigned)i);
            cr_assert_eq(store_begin(room.store), STATUS_OK);
            put(&room, topic(i, name));
            commit(&room);
            if (i == 12)
                cr_assert_eq(store_checkpoint(room.store), STATUS_OK);
        }
        cr_assert_eq(store_durable_index(room.store), 12);
        env_sim_node_crash(room.node);
        room.env = env_sim_node_start(room.node);
        struct store_options options = {
            .mem = room.env->mem, .vfs = env_sql_vfs(room.env), .path = "/state.db"
        };
        cr_assert_eq(store_open(&options, &room.store), STATUS_OK); /* proves its hash */
        cr_assert_geq(store_applied_index(room.store), 12);
        cr_assert_leq(store_applied_index(room.store), 20);
        lost += store_applied_index(room.store) < 20;
        room.fsm = fsm_create(room.env->mem, room.store);
        fsm_room_deinit(&room);
    }
    cr_assert_gt(lost, 0, "the cut never took anything: nothing was tried");
}

/* A later version made a table of its own when it opened the file; then the version before came
 * back, because the cluster's format had not risen yet. */
Test(store, a_table_of_a_later_version)
{
    struct fsm_room room = { 0 };
    struct arena arena;
    struct meta_row row;

    fsm_room_init(&room);
    arena_init(&arena, room.env->mem, 1 << 20);
    cr_assert_eq(store_begin(room.store), STATUS_OK);
    put(&room, topic(1, "a"));
    commit(&room);
    cr_assert_eq(sql_schema(store_database(room.store),
                     "CREATE TABLE later(a INTEGER PRIMARY KEY, row BLOB NOT NULL) STRICT"),
        STATUS_OK);
    fsm_room_reopen(&room);
    cr_assert_eq(store_get(room.store, &arena, META_TABLE_TOPIC, 1, 0, &row), STATUS_OK);
    arena_deinit(&arena);
    fsm_room_deinit(&room);
}

Test(store, a_full_disk_is_a_failure_and_not_a_lie)
{
    struct fsm_room room = { 0 };
    enum status status = STATUS_OK;
    char name[16];

    fsm_room_init(&room);
    env_sim_disk_limit(room.node, 400000);
    for (uint64_t i = 1; i < 2000 && status == STATUS_OK; i++) {
        struct meta_row row;

        (void)text_format(name, sizeof(name), "topic-%u", (unsigned)i);
        row = topic(i, name);
        status = store_begin(room.store);
        if (status == STATUS_OK)
            status = store_put(room.store, &row);
        if (status == STATUS_OK)
            status = store_commit(room.store, i, 1);
        if (status == STATUS_OK)
            room.index = i;
    }
    cr_assert_eq(status, STATUS_FULL, "%s", status_name(status));
    store_rollback(room.store);
    fsm_destroy(room.fsm);
    store_close(room.store);
    env_sim_disk_limit(room.node, 0);
    struct store_options options = {
        .mem = room.env->mem, .vfs = env_sql_vfs(room.env), .path = "/state.db"
    };
    cr_assert_eq(store_open(&options, &room.store), STATUS_OK);
    cr_assert_eq(store_applied_index(room.store), room.index);
    room.fsm = fsm_create(room.env->mem, room.store);
    fsm_room_deinit(&room);
}
