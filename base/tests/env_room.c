/* The two rooms and the watched requests of env_room.h. */
#include "base/tests/env_room.h"

#include <criterion/criterion.h>
#include <dirent.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/env_uv/env_uv.h"
#include "base/env_sim/env_sim.h"

/* ---- the rooms ------------------------------------------------------------------------------- */

void room_open_uv(struct room *room)
{
    struct env_uv_options options = { .log_level = LOG_WARN };
    const char *temporary = getenv("TMPDIR");

    memset(room, 0, sizeof(*room));
    cr_assert_eq(env_uv_create(&options, &room->env), STATUS_OK);
    room->client = room->env;
    room->has_pids = true;
    snprintf(room->host, sizeof(room->host), "127.0.0.1");
    snprintf(room->folder, sizeof(room->folder), "%s/tide-env-XXXXXX",
        temporary != NULL ? temporary : "/tmp");
    cr_assert_not_null(mkdtemp(room->folder));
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

void room_leave_folder(struct room *room)
{
    if (room->world == NULL)
        folder_remove(room->folder);
}

void room_close_uv(struct room *room)
{
    room_settle(room);
    env_uv_destroy(room->env);
    folder_remove(room->folder);
}

void room_open_sim(struct room *room, uint64_t seed)
{
    struct env_sim_options options;

    memset(room, 0, sizeof(*room));
    env_sim_options_default(&options, seed);
    struct env_sim_world *world = env_sim_create(&options);
    room->world = world;
    room->env = env_sim_node_start(env_sim_node_add(world, "n1"));
    room->client = env_sim_node_start(env_sim_node_add(world, "n2"));
    snprintf(room->host, sizeof(room->host), "n1");
    snprintf(room->folder, sizeof(room->folder), "/contract");
    struct op *op = room_op(room);
    SUBMIT(op, env_dir_make(room->env, &op->req, room->folder, room_on_op));
    cr_assert_eq(room_wait(op), STATUS_OK);
    room->order = 0;
}

void room_close_sim(struct room *room)
{
    room_settle(room);
    env_sim_destroy((struct env_sim_world *)room->world);
}

/* ---- running --------------------------------------------------------------------------------- */

struct guard {
    struct env_timer timer;
    struct room *room;
    bool is_over;
};

static void guard_on_timer(struct env_timer *timer)
{
    struct guard *guard = CONTAINER_OF(timer, struct guard, timer);

    guard->is_over = true;
    room_wake(guard->room);
}

static void room_run_for(struct room *room, const bool *flag, uint64_t limit_ms)
{
    struct guard guard = { .room = room };

    if (room->world != NULL) {
        (void)env_sim_run_while_not((struct env_sim_world *)room->world, flag, limit_ms * 1000000u);
        return;
    }
    env_timer_after_ms(room->env, &guard.timer, limit_ms, guard_on_timer);
    while (!*flag && !guard.is_over)
        env_uv_run(room->env);
    env_timer_stop(room->env, &guard.timer);
}

void room_run(struct room *room, const bool *flag)
{
    room_run_for(room, flag, ROOM_WAIT_MS);
    cr_assert(*flag, "it never came");
}

void room_wake(struct room *room)
{
    if (room->world == NULL)
        env_uv_stop(room->env);
}

void room_pause(struct room *room)
{
    bool never = false;

    room_run_for(room, &never, ROOM_PAUSE_MS);
}

void room_settle(struct room *room)
{
    if (room->pending_count > 0)
        room_run(room, &room->is_idle);
    room_pause(room);
    for (unsigned i = 0; i < room->op_count; i++)
        cr_assert_eq(room->ops[i].calls, 1, "request %u had %u callbacks", i, room->ops[i].calls);
}

struct op *room_op(struct room *room)
{
    cr_assert_lt(room->op_count, ROOM_OPS_MAX);
    struct op *op = &room->ops[room->op_count++];
    op->room = room;
    room->pending_count++;
    room->is_idle = false;
    return op;
}

void room_on_op(struct env_req *req)
{
    struct op *op = CONTAINER_OF(req, struct op, req);
    struct room *room = op->room;

    cr_assert(!room->is_submitting, "a callback inside submit");
    op->calls++;
    op->is_done = true;
    op->order = ++room->order;
    room->pending_count--;
    room->is_idle = room->pending_count == 0;
    if (op->then != NULL)
        op->then(op);
    room_wake(room);
}

enum status room_wait(struct op *op)
{
    room_run(op->room, &op->is_done);
    return op->req.status;
}

/* ---- whole requests -------------------------------------------------------------------------- */

const char *room_path(struct room *room, const char *name)
{
    static char paths[4][ENV_PATH_BYTES_MAX];
    static unsigned next;
    char *path = paths[next++ % ARRAY_COUNT(paths)];

    snprintf(path, ENV_PATH_BYTES_MAX, "%s/%s", room->folder, name);
    return path;
}

enum status room_open_file(
    struct room *room, const char *name, unsigned flags, struct env_file **out)
{
    struct op *op = room_op(room);
    char path[ENV_PATH_BYTES_MAX];

    snprintf(path, sizeof(path), "%s", room_path(room, name));
    SUBMIT(op, env_file_open(room->env, &op->req, path, flags, out, room_on_op));
    memset(path, 'x', sizeof(path)); /* it may go after submit */
    return room_wait(op);
}

void room_close_file(struct room *room, struct env_file *file)
{
    struct op *op = room_op(room);

    SUBMIT(op, env_file_close(room->env, &op->req, file, room_on_op));
    cr_assert_eq(room_wait(op), STATUS_OK);
}

enum status room_write(struct room *room, struct env_file *file, const void *buffer,
    size_t size_bytes, uint64_t position)
{
    struct op *op = room_op(room);

    SUBMIT(op, env_file_write(room->env, &op->req, file, buffer, size_bytes, position, room_on_op));
    return room_wait(op);
}

enum status room_read(struct room *room, struct env_file *file, void *buffer, size_t size_bytes,
    uint64_t position, uint64_t *got_bytes)
{
    struct op *op = room_op(room);

    SUBMIT(op, env_file_read(room->env, &op->req, file, buffer, size_bytes, position, room_on_op));
    enum status status = room_wait(op);
    *got_bytes = op->req.result;
    return status;
}
