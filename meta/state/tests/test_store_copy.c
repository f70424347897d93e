/* The whole state as a file: whole as of its last step although commands go on, put in place of
 * another state, and refused when its rows are not what its hash says. */
#include "base/text.h"
#include "meta/state/store_copy.h"
#include "meta/state/tests/fsm_room.h"

#define COPY "/copy.db"

static void put_topics(struct fsm_room *room, uint64_t from, uint64_t count)
{
    char name[100];

    cr_assert_eq(store_begin(room->store), STATUS_OK);
    for (uint64_t i = from; i < from + count; i++) {
        struct meta_row row = { .table = META_TABLE_TOPIC };

        (void)text_format(name, sizeof(name), "topic-%064lu", (unsigned long)i);
        row.topic.id.value = i;
        row.topic.instance.value = 1;
        row.topic.name = bytes_from_text(name);
        cr_assert_eq(store_put(room->store, &row), STATUS_OK);
    }
    cr_assert_eq(store_commit(room->store, ++room->index, 1), STATUS_OK);
}

static struct store_copy_mark copy_make(struct fsm_room *room, bool writes_meanwhile)
{
    struct store_copy *copy;
    struct store_copy_mark mark = { 0 };
    const char *vfs = env_sql_vfs(room->env);
    bool is_done = false;
    uint64_t next = 1000000;

    cr_assert_eq(store_copy_begin(room->store, room->env->mem, vfs, COPY, &copy), STATUS_OK);
    while (!is_done) {
        cr_assert_eq(store_copy_step(copy, &is_done, &mark), STATUS_OK);
        if (writes_meanwhile && !is_done)
            put_topics(room, next++, 1);
    }
    store_copy_end(copy);
    cr_assert_eq(mark.hash, store_hash(room->store));
    cr_assert_eq(mark.index, room->index);
    if (writes_meanwhile)
        cr_assert_gt(next, 1000002, "it took several steps");
    return mark;
}

Test(store_copy, is_whole_as_of_its_last_step)
{
    struct fsm_room room = { 0 };
    struct store_copy_mark made, read;

    fsm_room_init(&room);
    put_topics(&room, 1, 4000);
    made = copy_make(&room, true);
    cr_assert_eq(store_copy_verify(room.env->mem, env_sql_vfs(room.env), COPY, &read), STATUS_OK);
    cr_assert_eq(read.index, made.index);
    cr_assert_eq(read.term, 1);
    cr_assert_eq(read.hash, made.hash);
    put_topics(&room, 2000000, 10); /* the state goes on, the copy does not */
    cr_assert_eq(store_copy_verify(room.env->mem, env_sql_vfs(room.env), COPY, &read), STATUS_OK);
    cr_assert_eq(read.hash, made.hash);
    fsm_room_reopen(&room);
    fsm_room_deinit(&room);
}

/* Goal: what was there is gone, what is there is the copy, and it stays through a power cut. */
Test(store_copy, takes_the_place_of_a_state)
{
    struct fsm_room room = { 0 };
    struct store_copy_mark made;
    struct arena arena;
    struct meta_row row;

    fsm_room_init(&room);
    put_topics(&room, 1, 500);
    made = copy_make(&room, false);
    put_topics(&room, 5000, 700);
    cr_assert_neq(store_hash(room.store), made.hash);
    cr_assert_eq(
        store_copy_restore(room.store, room.env->mem, env_sql_vfs(room.env), COPY), STATUS_OK);
    room.index = made.index;
    cr_assert_eq(store_hash(room.store), made.hash);
    cr_assert_eq(store_applied_index(room.store), made.index);
    cr_assert_eq(store_durable_index(room.store), made.index);
    arena_init(&arena, room.env->mem, 1 << 20);
    cr_assert_eq(store_get(room.store, &arena, META_TABLE_TOPIC, 500, 0, &row), STATUS_OK);
    cr_assert_eq(store_get(room.store, &arena, META_TABLE_TOPIC, 5000, 0, &row), STATUS_NOT_FOUND);
    arena_deinit(&arena);
    put_topics(&room, 9000, 1); /* it is written to as any */
    fsm_room_reopen(&room);
    fsm_room_deinit(&room);
}

struct hand {
    struct env_req req;
    struct env_file *file;
    bool is_done;
};

static void hand_on_done(struct env_req *req)
{
    CONTAINER_OF(req, struct hand, req)->is_done = true;
}

static void hand_wait(struct fsm_room *room, struct hand *hand)
{
    cr_assert(env_sim_run_while_not(room->world, &hand->is_done, 1000000000ull));
    cr_assert_eq(hand->req.status, STATUS_OK);
    hand->is_done = false;
}

/* Turns the bits of one byte. */
static void damage(struct fsm_room *room, uint64_t position)
{
    struct hand hand = { .is_done = false };
    uint8_t byte;

    env_file_open(
        room->env, &hand.req, COPY, ENV_FILE_READ | ENV_FILE_WRITE, &hand.file, hand_on_done);
    hand_wait(room, &hand);
    env_file_read(room->env, &hand.req, hand.file, &byte, 1, position, hand_on_done);
    hand_wait(room, &hand);
    byte ^= 0xFF;
    env_file_write(room->env, &hand.req, hand.file, &byte, 1, position, hand_on_done);
    hand_wait(room, &hand);
    env_file_close(room->env, &hand.req, hand.file, hand_on_done);
    hand_wait(room, &hand);
}

/* Method: a byte of each page in turn is another one, and then what it was again. Whatever is let
 * through has the hash that was said; most is not, and nothing of it takes a state's place. */
Test(store_copy, damaged_is_refused)
{
    struct fsm_room room = { 0 };
    struct store_copy_mark made, read;
    unsigned refused = 0;

    fsm_room_init(&room);
    put_topics(&room, 1, 500);
    made = copy_make(&room, false);
    for (uint64_t at = 20 * 4096; at < 50 * 4096; at += 4096) {
        damage(&room, at + 4000);
        enum status status = store_copy_verify(room.env->mem, env_sql_vfs(room.env), COPY, &read);
        refused += status != STATUS_OK;
        if (status == STATUS_OK)
            cr_assert_eq(read.hash, made.hash);
        damage(&room, at + 4000);
    }
    cr_assert_gt(refused, 25);
    damage(&room, 30 * 4096 + 4000);
    cr_assert_neq(
        store_copy_restore(room.store, room.env->mem, env_sql_vfs(room.env), COPY), STATUS_OK);
    fsm_room_deinit(&room);
}
