/* The two backends and the watched requests of env_fixture.h. */
#include "base/tests/env_fixture.h"

#include <criterion/criterion.h>
#include <dirent.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/env_uv/env_uv.h"
#include "base/env_sim/env_sim.h"

/* ---- the backends
 * ------------------------------------------------------------------------------- */

void fixture_open_uv(struct fixture *fixture)
{
    struct env_uv_options options = { .log_level = LOG_WARN };
    const char *temporary = getenv("TMPDIR");

    memset(fixture, 0, sizeof(*fixture));
    cr_assert_eq(env_uv_create(&options, &fixture->env), STATUS_OK);
    fixture->client = fixture->env;
    fixture->has_pids = true;
    snprintf(fixture->host, sizeof(fixture->host), "127.0.0.1");
    snprintf(fixture->folder, sizeof(fixture->folder), "%s/tide-env-XXXXXX",
        temporary != NULL ? temporary : "/tmp");
    cr_assert_not_null(mkdtemp(fixture->folder));
}

static void folder_remove(const char *folder)
{
    DIR *listing = opendir(folder);
    struct dirent *entry;
    char path[512];

    while (listing != NULL && (entry = readdir(listing)) != NULL) {
        if (entry->d_name[0] == '.')
            continue;
        snprintf(path, sizeof(path), "%.255s/%.255s", folder, entry->d_name);
        if (remove(path) != 0)
            folder_remove(path);
    }
    if (listing != NULL)
        closedir(listing);
    remove(folder);
}

void fixture_leave_folder(struct fixture *fixture)
{
    if (fixture->world == NULL)
        folder_remove(fixture->folder);
}

void fixture_close_uv(struct fixture *fixture)
{
    fixture_settle(fixture);
    env_uv_destroy(fixture->env);
    folder_remove(fixture->folder);
}

void fixture_open_sim(struct fixture *fixture, uint64_t seed)
{
    struct env_sim_options options;

    memset(fixture, 0, sizeof(*fixture));
    env_sim_options_default(&options, seed);
    struct env_sim_world *world = env_sim_create(&options);
    fixture->world = world;
    fixture->env = env_sim_node_start(env_sim_node_add(world, "n1"));
    fixture->client = env_sim_node_start(env_sim_node_add(world, "n2"));
    snprintf(fixture->host, sizeof(fixture->host), "n1");
    snprintf(fixture->folder, sizeof(fixture->folder), "/contract");
    struct op *op = fixture_op(fixture);
    SUBMIT(op, env_dir_make(fixture->env, &op->req, fixture->folder, fixture_on_op));
    cr_assert_eq(fixture_wait(op), STATUS_OK);
    fixture->order = 0;
}

void fixture_close_sim(struct fixture *fixture)
{
    fixture_settle(fixture);
    env_sim_destroy((struct env_sim_world *)fixture->world);
}

/* ---- running --------------------------------------------------------------------------------- */

struct guard {
    struct env_timer timer;
    struct fixture *fixture;
    bool is_over;
};

static void guard_on_timer(struct env_timer *timer)
{
    struct guard *guard = CONTAINER_OF(timer, struct guard, timer);

    guard->is_over = true;
    fixture_wake(guard->fixture);
}

static void fixture_run_for(struct fixture *fixture, const bool *flag, uint64_t limit_ms)
{
    struct guard guard = { .fixture = fixture };

    if (fixture->world != NULL) {
        (void)env_sim_run_while_not(
            (struct env_sim_world *)fixture->world, flag, limit_ms * 1000000u);
        return;
    }
    env_timer_after_ms(fixture->env, &guard.timer, limit_ms, guard_on_timer);
    while (!*flag && !guard.is_over)
        env_uv_run(fixture->env);
    env_timer_stop(fixture->env, &guard.timer);
}

void fixture_run(struct fixture *fixture, const bool *flag)
{
    fixture_run_for(fixture, flag, FIXTURE_WAIT_MS);
    cr_assert(*flag, "it never came");
}

void fixture_wake(struct fixture *fixture)
{
    if (fixture->world == NULL)
        env_uv_stop(fixture->env);
}

void fixture_pause(struct fixture *fixture)
{
    bool never = false;

    fixture_run_for(fixture, &never, FIXTURE_PAUSE_MS);
}

void fixture_settle(struct fixture *fixture)
{
    if (fixture->pending_count > 0)
        fixture_run(fixture, &fixture->is_idle);
    fixture_pause(fixture);
    for (unsigned i = 0; i < fixture->op_count; i++)
        cr_assert_eq(
            fixture->ops[i].calls, 1, "request %u had %u callbacks", i, fixture->ops[i].calls);
}

struct op *fixture_op(struct fixture *fixture)
{
    cr_assert_lt(fixture->op_count, FIXTURE_OPS_MAX);
    struct op *op = &fixture->ops[fixture->op_count++];
    op->fixture = fixture;
    fixture->pending_count++;
    fixture->is_idle = false;
    return op;
}

void fixture_on_op(struct env_req *req)
{
    struct op *op = CONTAINER_OF(req, struct op, req);
    struct fixture *fixture = op->fixture;

    cr_assert(!fixture->is_submitting, "a callback inside submit");
    op->calls++;
    op->is_done = true;
    op->order = ++fixture->order;
    fixture->pending_count--;
    fixture->is_idle = fixture->pending_count == 0;
    if (op->then != NULL)
        op->then(op);
    fixture_wake(fixture);
}

enum status fixture_wait(struct op *op)
{
    fixture_run(op->fixture, &op->is_done);
    return op->req.status;
}

/* ---- whole requests -------------------------------------------------------------------------- */

const char *fixture_path(struct fixture *fixture, const char *name)
{
    static char paths[4][ENV_PATH_BYTES_MAX];
    static unsigned next;
    char *path = paths[next++ % ARRAY_COUNT(paths)];

    snprintf(path, ENV_PATH_BYTES_MAX, "%s/%s", fixture->folder, name);
    return path;
}

enum status fixture_open_file(
    struct fixture *fixture, const char *name, unsigned flags, struct env_file **out)
{
    struct op *op = fixture_op(fixture);
    char path[ENV_PATH_BYTES_MAX];

    snprintf(path, sizeof(path), "%s", fixture_path(fixture, name));
    SUBMIT(op, env_file_open(fixture->env, &op->req, path, flags, out, fixture_on_op));
    memset(path, 'x', sizeof(path)); /* it may go after submit */
    return fixture_wait(op);
}

void fixture_close_file(struct fixture *fixture, struct env_file *file)
{
    struct op *op = fixture_op(fixture);

    SUBMIT(op, env_file_close(fixture->env, &op->req, file, fixture_on_op));
    cr_assert_eq(fixture_wait(op), STATUS_OK);
}

enum status fixture_write(struct fixture *fixture, struct env_file *file, const void *buffer,
    size_t size_bytes, uint64_t position)
{
    struct op *op = fixture_op(fixture);

    SUBMIT(op,
        env_file_write(fixture->env, &op->req, file, buffer, size_bytes, position, fixture_on_op));
    return fixture_wait(op);
}

enum status fixture_read(struct fixture *fixture, struct env_file *file, void *buffer,
    size_t size_bytes, uint64_t position, uint64_t *got_bytes)
{
    struct op *op = fixture_op(fixture);

    SUBMIT(op,
        env_file_read(fixture->env, &op->req, file, buffer, size_bytes, position, fixture_on_op));
    enum status status = fixture_wait(op);
    *got_bytes = op->req.result;
    return status;
}
