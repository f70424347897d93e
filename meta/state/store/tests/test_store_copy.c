/* The whole state as a file: whole as of its last step although commands go on, put in place of
 * another state, and refused when its rows are not what its hash says. */
#include "base/text.h"
#include "meta/state/store/store.h"
#include "meta/state/tests/fsm_fixture.h"

#define COPY "/copy.db"

static void put_topics(struct fsm_fixture *fixture, uint64_t from, uint64_t count)
{
    char name[100];

    cr_assert_eq(store_begin(fixture->store), STATUS_OK);
    for (uint64_t i = from; i < from + count; i++) {
        struct meta_row row = { .table = META_TABLE_TOPIC };

        (void)text_format(name, sizeof(name), "topic-%064lu", (unsigned long)i);
        row.topic.id.value = i;
        row.topic.instance.value = 1;
        row.topic.name = bytes_from_text(name);
        cr_assert_eq(store_put(fixture->store, &row), STATUS_OK);
    }
    cr_assert_eq(store_commit(fixture->store, ++fixture->index, 1), STATUS_OK);
}

static struct store_copy_mark copy_make(struct fsm_fixture *fixture, bool writes_meanwhile)
{
    struct store_copy *copy;
    struct store_copy_mark mark = { 0 };
    bool is_done = false;
    uint64_t next = 1000000;

    cr_assert_eq(store_copy_begin(fixture->store, COPY, &copy), STATUS_OK);
    while (!is_done) {
        cr_assert_eq(store_copy_step(copy, &is_done, &mark), STATUS_OK);
        if (writes_meanwhile && !is_done)
            put_topics(fixture, next++, 1);
    }
    store_copy_end(copy);
    cr_assert_eq(mark.hash, store_hash(fixture->store));
    cr_assert_eq(mark.index, fixture->index);
    if (writes_meanwhile)
        cr_assert_gt(next, 1000002, "it took several steps");
    return mark;
}

Test(store_copy, is_whole_as_of_its_last_step)
{
    struct fsm_fixture fixture = { 0 };
    struct store_copy_mark made, read;

    fsm_fixture_init(&fixture);
    put_topics(&fixture, 1, 4000);
    made = copy_make(&fixture, true);
    cr_assert_eq(
        store_copy_verify(fixture.env->mem, env_sql_vfs(fixture.env), COPY, &read), STATUS_OK);
    cr_assert_eq(read.index, made.index);
    cr_assert_eq(read.term, 1);
    cr_assert_eq(read.hash, made.hash);
    put_topics(&fixture, 2000000, 10); /* the state goes on, the copy does not */
    cr_assert_eq(
        store_copy_verify(fixture.env->mem, env_sql_vfs(fixture.env), COPY, &read), STATUS_OK);
    cr_assert_eq(read.hash, made.hash);
    fsm_fixture_reopen(&fixture);
    fsm_fixture_deinit(&fixture);
}

/* Goal: what was there is gone, what is there is the copy, and it stays through a power cut. */
Test(store_copy, takes_the_place_of_a_state)
{
    struct fsm_fixture fixture = { 0 };
    struct store_copy_mark made;
    struct arena arena;
    struct meta_row row;

    fsm_fixture_init(&fixture);
    put_topics(&fixture, 1, 500);
    made = copy_make(&fixture, false);
    put_topics(&fixture, 5000, 700);
    cr_assert_neq(store_hash(fixture.store), made.hash);
    cr_assert_eq(store_copy_restore(fixture.store, COPY), STATUS_OK);
    fixture.index = made.index;
    cr_assert_eq(store_hash(fixture.store), made.hash);
    cr_assert_eq(store_applied_index(fixture.store), made.index);
    cr_assert_eq(store_durable_index(fixture.store), made.index);
    arena_init(&arena, fixture.env->mem, 1 << 20);
    cr_assert_eq(store_get(fixture.store, &arena, META_TABLE_TOPIC, 500, 0, &row), STATUS_OK);
    cr_assert_eq(
        store_get(fixture.store, &arena, META_TABLE_TOPIC, 5000, 0, &row), STATUS_NOT_FOUND);
    arena_deinit(&arena);
    put_topics(&fixture, 9000, 1); /* it is written to as any */
    fsm_fixture_reopen(&fixture);
    fsm_fixture_deinit(&fixture);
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

static void hand_wait(struct fsm_fixture *fixture, struct hand *hand)
{
    cr_assert(env_sim_run_while_not(fixture->world, &hand->is_done, 1000000000ull));
    cr_assert_eq(hand->req.status, STATUS_OK);
    hand->is_done = false;
}

/* Turns the bits of one byte. */
static void damage(struct fsm_fixture *fixture, uint64_t position)
{
    struct hand hand = { .is_done = false };
    uint8_t byte;

    env_file_open(
        fixture->env, &hand.req, COPY, ENV_FILE_READ | ENV_FILE_WRITE, &hand.file, hand_on_done);
    hand_wait(fixture, &hand);
    env_file_read(fixture->env, &hand.req, hand.file, &byte, 1, position, hand_on_done);
    hand_wait(fixture, &hand);
    byte ^= 0xFF;
    env_file_write(fixture->env, &hand.req, hand.file, &byte, 1, position, hand_on_done);
    hand_wait(fixture, &hand);
    env_file_close(fixture->env, &hand.req, hand.file, hand_on_done);
    hand_wait(fixture, &hand);
}

/* Method: a byte of each page in turn is another one, and then what it was again. Whatever is let
 * through has the hash that was said; most is not, and nothing of it takes a state's place. */
Test(store_copy, damaged_is_refused)
{
    struct fsm_fixture fixture = { 0 };
    struct store_copy_mark made, read;
    unsigned refused = 0;

    fsm_fixture_init(&fixture);
    put_topics(&fixture, 1, 500);
    made = copy_make(&fixture, false);
    for (uint64_t at = 20 * 4096; at < 50 * 4096; at += 4096) {
        damage(&fixture, at + 4000);
        enum status status =
            store_copy_verify(fixture.env->mem, env_sql_vfs(fixture.env), COPY, &read);
        refused += status != STATUS_OK;
        if (status == STATUS_OK)
            cr_assert_eq(read.hash, made.hash);
        damage(&fixture, at + 4000);
    }
    cr_assert_gt(refused, 25);
    damage(&fixture, 30 * 4096 + 4000);
    cr_assert_neq(store_copy_restore(fixture.store, COPY), STATUS_OK);
    fsm_fixture_deinit(&fixture);
}
