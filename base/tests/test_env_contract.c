/* Goal: both backends of the env keep the rules of env.h. Method: one suite of scenarios over a
 * struct space, each run in the production backend and, with several seeds, in the simulated one.
 * Every request goes through an op, which fails the test if a callback comes inside submit or not
 * exactly once. */
#include <criterion/criterion.h>
#include <signal.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/tests/env_scenario.h"

/* ---- timers, deferred requests, clocks, randomness ------------------------------------------- */

struct tick {
    struct env_timer timer;
    struct fixture *fixture;
    uint64_t at_ns;
    char name;
    char *log; /* shared: names in the order in which they fired */
    struct env_timer *victim;
    unsigned repeats;
};

static void tick_on_timer(struct env_timer *timer)
{
    struct tick *tick = CONTAINER_OF(timer, struct tick, timer);
    size_t length = strlen(tick->log);

    cr_assert(!tick->fixture->is_submitting);
    cr_assert_geq(env_now_ns(tick->fixture->env), tick->at_ns);
    tick->log[length] = tick->name;
    if (tick->victim != NULL)
        env_timer_stop(tick->fixture->env, tick->victim);
    if (tick->repeats > 0) {
        tick->repeats--;
        env_timer_start(tick->fixture->env, timer, tick->at_ns, tick_on_timer);
    }
}

static void tick_start(struct tick *tick, uint64_t at_ns)
{
    tick->at_ns = at_ns;
    tick->fixture->is_submitting = true;
    env_timer_start(tick->fixture->env, &tick->timer, at_ns, tick_on_timer);
    tick->fixture->is_submitting = false;
}

SCENARIO(timers_fire_by_time_then_start_and_stop_is_final)
{
    char log[32] = "";
    struct tick ticks[8];
    uint64_t now_ns = env_now_ns(fixture->env);
    uint64_t ms = 1000000;

    for (unsigned i = 0; i < 8; i++)
        ticks[i] = (struct tick){ .fixture = fixture, .name = (char)('a' + i), .log = log };
    env_timer_stop(fixture->env, &ticks[0].timer); /* never started: nothing */
    tick_start(&ticks[0], now_ns + 6 * ms);
    tick_start(&ticks[1], now_ns + 3 * ms);
    tick_start(&ticks[2], now_ns + 6 * ms);
    tick_start(&ticks[3], now_ns + 6 * ms); /* stopped below */
    tick_start(&ticks[4], now_ns + 1 * ms); /* moved behind all */
    tick_start(&ticks[5], now_ns + 6 * ms); /* stopped by c, of the same instant */
    tick_start(&ticks[6], now_ns + 6 * ms);
    tick_start(&ticks[7], 0); /* past: at once, but not inside */
    ticks[2].victim = &ticks[5].timer;
    ticks[6].repeats = 2;
    tick_start(&ticks[4], now_ns + 9 * ms);
    env_timer_stop(fixture->env, &ticks[3].timer);
    env_timer_stop(fixture->env, &ticks[3].timer);
    cr_assert_str_empty(log);
    fixture_pause(fixture);
    cr_assert_str_eq(log, "hbacggge");
}

static void defer_again(struct op *op)
{
    struct op *next = (struct op *)op->context;

    if (next != NULL)
        SUBMIT(next, env_defer(op->fixture->env, &next->req, fixture_on_op));
}

SCENARIO(deferred_requests_run_in_order_and_before_later_timers)
{
    char log[8] = "";
    struct tick tick = { .fixture = fixture, .name = 't', .log = log };
    struct op *ops[4];

    for (unsigned i = 0; i < 4; i++)
        ops[i] = fixture_op(fixture);
    ops[0]->then = defer_again; /* 3 is submitted in 0's callback: after 1 and 2 */
    ops[0]->context = ops[3];
    for (unsigned i = 0; i < 3; i++)
        SUBMIT(ops[i], env_defer(fixture->env, &ops[i]->req, fixture_on_op));
    tick_start(&tick, env_now_ns(fixture->env) + 2000000);
    cr_assert_eq(fixture->order, 0);
    fixture_settle(fixture);
    for (unsigned i = 0; i < 4; i++) {
        cr_assert_eq(ops[i]->order, i + 1);
        cr_assert_eq(ops[i]->req.status, STATUS_OK);
    }
    cr_assert_str_eq(log, "t");
}

SCENARIO(a_long_chain_of_deferred_requests_ends)
{
    struct op *first = fixture_op(fixture);

    struct op *last = first;
    for (unsigned i = 0; i < 100; i++) {
        last->then = defer_again;
        last->context = fixture_op(fixture);
        last = (struct op *)last->context;
    }
    SUBMIT(first, env_defer(fixture->env, &first->req, fixture_on_op));
    cr_assert_eq(fixture_wait(last), STATUS_OK);
    cr_assert_eq(last->order, 101);
}

SCENARIO(clocks_do_not_fall_and_draws_differ)
{
    uint8_t secrets[2][32];
    uint64_t before_ns = env_now_ns(fixture->env);
    uint64_t wall_ms = env_wall_ms(fixture->env);

    fixture_pause(fixture);
    cr_assert_geq(env_now_ns(fixture->env), before_ns + FIXTURE_PAUSE_MS * 1000000);
    cr_assert_gt(env_wall_ms(fixture->env), wall_ms);
    cr_assert_neq(env_random(fixture->env), env_random(fixture->env));
    env_secret(fixture->env, secrets[0], sizeof(secrets[0]));
    env_secret(fixture->env, secrets[1], sizeof(secrets[1]));
    cr_assert_neq(memcmp(secrets[0], secrets[1], sizeof(secrets[0])), 0);
}

/* ---- files ----------------------------------------------------------------------------------- */

#define RW (ENV_FILE_READ | ENV_FILE_WRITE)

SCENARIO(open_flags_decide)
{
    struct env_file *file = NULL;
    struct env_file *other = NULL;
    struct env_file *none = NULL;

    cr_assert_eq(fixture_open_file(fixture, "a", RW, &none), STATUS_NOT_FOUND);
    cr_assert_eq(fixture_open_file(fixture, "no/a", RW | ENV_FILE_CREATE, &none), STATUS_NOT_FOUND);
    unsigned exclusive = RW | ENV_FILE_CREATE | ENV_FILE_EXCLUSIVE | ENV_FILE_LOCK;
    cr_assert_eq(fixture_open_file(fixture, "a", exclusive, &file), STATUS_OK);
    cr_assert_eq(fixture_open_file(fixture, "a", exclusive, &none), STATUS_EXISTS);
    cr_assert_eq(fixture_open_file(fixture, "a", RW | ENV_FILE_LOCK, &none), STATUS_IN_USE);
    cr_assert_null(none, "*out is untouched on failure");
    cr_assert_eq(fixture_open_file(fixture, "a", RW | ENV_FILE_CREATE, &other), STATUS_OK);
    fixture_close_file(fixture, other);
    fixture_close_file(fixture, file); /* gives the lock up */
    cr_assert_eq(fixture_open_file(fixture, "a", RW | ENV_FILE_LOCK, &file), STATUS_OK);
    fixture_close_file(fixture, file);
}

SCENARIO(files_keep_what_was_written)
{
    struct env_file *file;
    char buffer[64];
    uint64_t got_bytes;

    cr_assert_eq(fixture_open_file(fixture, "a", RW | ENV_FILE_CREATE, &file), STATUS_OK);
    cr_assert_eq(fixture_read(fixture, file, buffer, 10, 0, &got_bytes), STATUS_OK);
    cr_assert_eq(got_bytes, 0);
    cr_assert_eq(fixture_write(fixture, file, "hello, world", 12, 0), STATUS_OK);
    cr_assert_eq(fixture_write(fixture, file, "W", 1, 7), STATUS_OK);
    cr_assert_eq(fixture_write(fixture, file, "end", 3, 20), STATUS_OK); /* leaves a hole */
    cr_assert_eq(fixture_read(fixture, file, buffer, sizeof(buffer), 0, &got_bytes), STATUS_OK);
    cr_assert_eq(got_bytes, 23, "fewer than asked only at the end");
    cr_assert_arr_eq(buffer, "hello, World\0\0\0\0\0\0\0\0end", 23);
    cr_assert_eq(fixture_read(fixture, file, buffer, 5, 7, &got_bytes), STATUS_OK);
    cr_assert_eq(got_bytes, 5);
    cr_assert_arr_eq(buffer, "World", 5);
    cr_assert_eq(fixture_read(fixture, file, buffer, 5, 100, &got_bytes), STATUS_OK);
    cr_assert_eq(got_bytes, 0);

    struct op *sync = fixture_op(fixture);
    SUBMIT(sync, env_file_sync(fixture->env, &sync->req, file, fixture_on_op));
    cr_assert_eq(fixture_wait(sync), STATUS_OK);
    struct op *cut = fixture_op(fixture);
    SUBMIT(cut, env_file_truncate(fixture->env, &cut->req, file, 5, fixture_on_op));
    cr_assert_eq(fixture_wait(cut), STATUS_OK);
    struct op *grow = fixture_op(fixture);
    SUBMIT(grow, env_file_truncate(fixture->env, &grow->req, file, 8, fixture_on_op));
    cr_assert_eq(fixture_wait(grow), STATUS_OK);
    struct op *size = fixture_op(fixture);
    SUBMIT(size, env_file_size(fixture->env, &size->req, file, fixture_on_op));
    cr_assert_eq(fixture_wait(size), STATUS_OK);
    cr_assert_eq(size->req.result, 8);
    cr_assert_eq(fixture_read(fixture, file, buffer, sizeof(buffer), 0, &got_bytes), STATUS_OK);
    cr_assert_eq(got_bytes, 8);
    cr_assert_arr_eq(buffer, "hello\0\0\0", 8);
    fixture_close_file(fixture, file);
}

/* Several in flight at once, each at its own place; what a second handle reads is all of it. */
static void transfer_directly(struct fixture *fixture, unsigned flags)
{
    size_t unit = 4 * ENV_DIRECT_ALIGN_BYTES;
    struct env_file *file;
    uint64_t got_bytes;
    struct op *ops[4];

    uint8_t *out =
        (uint8_t *)mem_alloc_aligned(fixture->env->mem, 4 * unit, ENV_DIRECT_ALIGN_BYTES);
    uint8_t *in = (uint8_t *)mem_alloc_aligned(fixture->env->mem, 4 * unit, ENV_DIRECT_ALIGN_BYTES);
    for (size_t i = 0; i < 4 * unit; i++)
        out[i] = (uint8_t)(i * 7 + i / 4096);
    cr_assert_eq(fixture_open_file(fixture, "a", flags, &file), STATUS_OK);
    for (unsigned i = 0; i < 4; i++) {
        unsigned at = 3 - i;
        ops[i] = fixture_op(fixture);
        SUBMIT(ops[i], env_file_write(fixture->env, &ops[i]->req, file, out + at * unit, unit,
                           at * unit, fixture_on_op));
    }
    for (unsigned i = 0; i < 4; i++) {
        cr_assert_eq(fixture_wait(ops[i]), STATUS_OK);
        cr_assert_eq(ops[i]->req.result, unit);
    }
    cr_assert_eq(fixture_read(fixture, file, in, 4 * unit, 0, &got_bytes), STATUS_OK);
    cr_assert_eq(got_bytes, 4 * unit);
    cr_assert_arr_eq(in, out, 4 * unit);
    cr_assert_eq(fixture_read(fixture, file, in, 2 * unit, 3 * unit, &got_bytes), STATUS_OK);
    cr_assert_eq(got_bytes, unit);
    const struct env_range ranges[] = { { 2 * unit, (uint32_t)(2 * unit) }, { 0, (uint32_t)unit } };
    struct op *read = fixture_op(fixture);
    SUBMIT(
        read, env_file_read_ranges(fixture->env, &read->req, file, in, ranges, 2, fixture_on_op));
    cr_assert_eq(fixture_wait(read), STATUS_OK);
    cr_assert_eq(read->req.result, 3 * unit);
    cr_assert_arr_eq(in, out + 2 * unit, 2 * unit);
    cr_assert_arr_eq(in + 2 * unit, out, unit);
    struct op *cut = fixture_op(fixture); /* an end off the grid */
    SUBMIT(cut, env_file_truncate(fixture->env, &cut->req, file, unit + 100, fixture_on_op));
    cr_assert_eq(fixture_wait(cut), STATUS_OK);
    cr_assert_eq(fixture_read(fixture, file, in, 4 * unit, 0, &got_bytes), STATUS_OK);
    cr_assert_eq(got_bytes, unit + 100);
    fixture_close_file(fixture, file);
    mem_free(fixture->env->mem, in);
    mem_free(fixture->env->mem, out);
}

SCENARIO(direct_transfers)
{
    transfer_directly(fixture, RW | ENV_FILE_CREATE | ENV_FILE_DIRECT | ENV_FILE_DSYNC);
}

SCENARIO(prompt_transfers)
{
    transfer_directly(
        fixture, RW | ENV_FILE_CREATE | ENV_FILE_DIRECT | ENV_FILE_DSYNC | ENV_FILE_PROMPT);
}

/* More reads are submitted than the pool lets run at once. The last range passes the file's end. */
SCENARIO(ranges_are_read_one_after_the_other)
{
    const struct env_range ranges[] = { { 6, 2 }, { 1, 3 }, { 8, 5 }, { 0, 1 } };
    struct env_file *file;
    struct op *ops[8];
    char in[ARRAY_COUNT(ops)][12] = { { 0 } };

    cr_assert_eq(fixture_open_file(fixture, "a", RW | ENV_FILE_CREATE, &file), STATUS_OK);
    cr_assert_eq(fixture_write(fixture, file, "0123456789", 10, 0), STATUS_OK);
    for (unsigned i = 0; i < ARRAY_COUNT(ops); i++) {
        ops[i] = fixture_op(fixture);
        SUBMIT(ops[i], env_file_read_ranges(fixture->env, &ops[i]->req, file, in[i], ranges,
                           ARRAY_COUNT(ranges), fixture_on_op));
    }
    for (unsigned i = 0; i < ARRAY_COUNT(ops); i++) {
        cr_assert_eq(fixture_wait(ops[i]), STATUS_OK);
        cr_assert_eq(ops[i]->req.result, 7);
        cr_assert_str_eq(in[i], "6712389");
    }
    fixture_close_file(fixture, file);
}

SCENARIO(names_move_and_go)
{
    struct env_file *file;
    struct env_dir_list list = { NULL, 0 };
    struct env_space space = { 0, 0 };
    const char *names[] = { "b", "a", "c", "B" };
    struct {
        const char *from, *to;
        enum status status;
    } moves[] = {
        { "c", "d", STATUS_OK },
        { "a", "b", STATUS_OK },
        { "a", "x", STATUS_NOT_FOUND },
        { "d", "no/d", STATUS_NOT_FOUND },
    };

    for (unsigned i = 0; i < ARRAY_COUNT(names); i++) {
        cr_assert_eq(fixture_open_file(fixture, names[i], RW | ENV_FILE_CREATE, &file), STATUS_OK);
        cr_assert_eq(fixture_write(fixture, file, names[i], 1, 0), STATUS_OK);
        fixture_close_file(fixture, file);
    }
    for (unsigned i = 0; i < ARRAY_COUNT(moves); i++) {
        struct op *op = fixture_op(fixture);
        SUBMIT(op, env_path_rename(fixture->env, &op->req, fixture_path(fixture, moves[i].from),
                       fixture_path(fixture, moves[i].to), fixture_on_op));
        cr_assert_eq(fixture_wait(op), moves[i].status, "%s to %s", moves[i].from, moves[i].to);
    }
    struct {
        const char *name;
        enum status status;
    } makes[] = {
        { "sub", STATUS_OK },
        { "sub", STATUS_EXISTS },
        { "d", STATUS_EXISTS },
        { "no/sub", STATUS_NOT_FOUND },
    };
    for (unsigned i = 0; i < ARRAY_COUNT(makes); i++) {
        struct op *op = fixture_op(fixture);
        SUBMIT(op, env_dir_make(fixture->env, &op->req, fixture_path(fixture, makes[i].name),
                       fixture_on_op));
        cr_assert_eq(fixture_wait(op), makes[i].status, "make %s", makes[i].name);
    }
    struct {
        const char *name;
        enum status status;
    } unlinks[] = {
        { "d", STATUS_OK },
        { "d", STATUS_NOT_FOUND },
    };
    for (unsigned i = 0; i < ARRAY_COUNT(unlinks); i++) {
        struct op *op = fixture_op(fixture);
        SUBMIT(op, env_path_unlink(fixture->env, &op->req, fixture_path(fixture, unlinks[i].name),
                       fixture_on_op));
        cr_assert_eq(fixture_wait(op), unlinks[i].status, "unlink %s", unlinks[i].name);
    }
    struct op *sync = fixture_op(fixture);
    SUBMIT(sync, env_dir_sync(fixture->env, &sync->req, fixture->folder, fixture_on_op));
    cr_assert_eq(fixture_wait(sync), STATUS_OK);

    struct op *listing = fixture_op(fixture);
    SUBMIT(
        listing, env_dir_list(fixture->env, &listing->req, fixture->folder, &list, fixture_on_op));
    cr_assert_eq(fixture_wait(listing), STATUS_OK);
    cr_assert_eq(list.count, 3);
    cr_assert_str_eq(list.names[0], "B");
    cr_assert_str_eq(list.names[1], "b");
    cr_assert_str_eq(list.names[2], "sub");
    for (unsigned i = 0; i < list.count; i++)
        mem_free(fixture->env->mem, list.names[i]);
    mem_free(fixture->env->mem, list.names);
    struct op *missing = fixture_op(fixture);
    SUBMIT(missing, env_dir_list(fixture->env, &missing->req, fixture_path(fixture, "no"), &list,
                        fixture_on_op));
    cr_assert_eq(fixture_wait(missing), STATUS_NOT_FOUND);

    char moved = 0;
    uint64_t got_bytes;
    cr_assert_eq(fixture_open_file(fixture, "b", ENV_FILE_READ, &file), STATUS_OK);
    cr_assert_eq(fixture_read(fixture, file, &moved, 1, 0, &got_bytes), STATUS_OK);
    cr_assert_eq(moved, 'a', "a rename replaces its target");
    fixture_close_file(fixture, file);
    struct op *full = fixture_op(fixture);
    SUBMIT(full, env_path_space(fixture->env, &full->req, fixture->folder, &space, fixture_on_op));
    cr_assert_eq(fixture_wait(full), STATUS_OK);
    cr_assert_gt(space.total_bytes, 0);
    cr_assert_leq(space.free_bytes, space.total_bytes);
}

/* What is our own mistake stops the program instead of writing somewhere. */
static void misaligned(struct fixture *fixture)
{
    struct env_file *file;
    unsigned flags = RW | ENV_FILE_CREATE | ENV_FILE_DIRECT;
    struct op *op = fixture_op(fixture);

    cr_assert_eq(fixture_open_file(fixture, "a", flags, &file), STATUS_OK);
    uint8_t *buffer = (uint8_t *)mem_alloc_aligned(
        fixture->env->mem, 2 * ENV_DIRECT_ALIGN_BYTES, ENV_DIRECT_ALIGN_BYTES);
    fixture_leave_folder(fixture);
    env_file_write(
        fixture->env, &op->req, file, buffer, ENV_DIRECT_ALIGN_BYTES, 512, fixture_on_op);
}

static void submitted_twice(struct fixture *fixture)
{
    struct op *op = fixture_op(fixture);

    fixture_leave_folder(fixture);
    env_defer(fixture->env, &op->req, fixture_on_op);
    env_defer(fixture->env, &op->req, fixture_on_op);
}

Test(contract_uv, misaligned_direct_write_is_a_mistake, .signal = SIGABRT)
{
    fixture_open_uv(&the_fixture);
    misaligned(&the_fixture);
}

Test(contract_uv, request_submitted_twice_is_a_mistake, .signal = SIGABRT)
{
    fixture_open_uv(&the_fixture);
    submitted_twice(&the_fixture);
}

Test(contract_sim, misaligned_direct_write_is_a_mistake, .signal = SIGABRT)
{
    fixture_open_sim(&the_fixture, 1);
    misaligned(&the_fixture);
}

Test(contract_sim, request_submitted_twice_is_a_mistake, .signal = SIGABRT)
{
    fixture_open_sim(&the_fixture, 1);
    submitted_twice(&the_fixture);
}

/* ---- threads --------------------------------------------------------------------------------- */

static void work_double(void *argument)
{
    *(unsigned *)argument *= 2;
}

SCENARIO(work_runs_once_each)
{
    unsigned values[10];
    struct op *ops[10];

    for (unsigned i = 0; i < 10; i++) {
        values[i] = i;
        ops[i] = fixture_op(fixture);
        SUBMIT(
            ops[i], env_work(fixture->env, &ops[i]->req, work_double, &values[i], fixture_on_op));
    }
    for (unsigned i = 0; i < 10; i++) {
        cr_assert_eq(fixture_wait(ops[i]), STATUS_OK);
        cr_assert_eq(values[i], 2 * i);
    }
}

struct batch {
    char *log; /* touched by one thread at a time */
    char name;
};

static void batch_run(void *argument)
{
    struct batch *batch = (struct batch *)argument;

    batch->log[strlen(batch->log)] = batch->name;
}

SCENARIO(a_database_runs_its_batches_in_order)
{
    char logs[2][32] = { "", "" };
    struct batch batches[2][20];
    struct op *ops[2][21];
    struct env_sql_thread *threads[2];

    for (unsigned t = 0; t < 2; t++)
        threads[t] = env_sql_open(fixture->env, "a_database_with_a_long_name");
    for (unsigned i = 0; i < 20; i++) {
        for (unsigned t = 0; t < 2; t++) {
            batches[t][i] = (struct batch){ logs[t], (char)('a' + i) };
            ops[t][i] = fixture_op(fixture);
            SUBMIT(ops[t][i], env_sql(fixture->env, &ops[t][i]->req, threads[t], batch_run,
                                  &batches[t][i], fixture_on_op));
        }
    }
    for (unsigned t = 0; t < 2; t++) { /* queued behind them */
        ops[t][20] = fixture_op(fixture);
        SUBMIT(
            ops[t][20], env_sql_close(fixture->env, &ops[t][20]->req, threads[t], fixture_on_op));
    }
    fixture_settle(fixture);
    for (unsigned t = 0; t < 2; t++) {
        cr_assert_str_eq(logs[t], "abcdefghijklmnopqrst");
        for (unsigned i = 1; i <= 20; i++)
            cr_assert_lt(ops[t][i - 1]->order, ops[t][i]->order);
    }
}
