/* Goal: the production backend's threads (pool, databases, loop) share nothing unguarded. Method: a
 * plain main, because a Criterion process does not run under TSan: rounds of work, batches and file
 * writes in flight together, each request submitted again from its callback. Built with
 * TIDE_SANITIZE=thread it finds races, otherwise it is one more test of the counts. */
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/env_uv/env_uv.h"

#define LANES          8
#define ROUNDS         200
#define DATABASE_COUNT 3

struct lane {
    struct env_req req;
    unsigned index;
    unsigned rounds_left;
    uint64_t value; /* written by the thread, read by the loop between two rounds */
    char block[4096];
};

static struct env *env;
static struct env_file *file;
static struct env_sql_thread *databases[DATABASE_COUNT];
static struct lane lanes[3][LANES];
static struct env_req end_reqs[DATABASE_COUNT + 1];
static unsigned open_lanes, open_ends;

static void add_one(void *argument)
{
    struct lane *lane = (struct lane *)argument;

    lane->value++;
    lane->block[0] = (char)lane->value;
}

static void on_end(struct env_req *req)
{
    ASSERT(req->status == STATUS_OK);
    if (--open_ends == 0)
        env_uv_stop(env);
}

static void lanes_ended(void)
{
    open_ends = DATABASE_COUNT + 1;
    for (unsigned i = 0; i < DATABASE_COUNT; i++)
        env_sql_close(env, &end_reqs[i], databases[i], on_end);
    env_file_close(env, &end_reqs[DATABASE_COUNT], file, on_end);
}

static void on_round(struct env_req *req);

static void lane_submit(struct lane *lane)
{
    ptrdiff_t kind = (lane - &lanes[0][0]) / LANES;

    if (kind == 0)
        env_work(env, &lane->req, add_one, lane, on_round);
    else if (kind == 1)
        env_sql(env, &lane->req, databases[lane->index % DATABASE_COUNT], add_one, lane, on_round);
    else
        env_file_write(env, &lane->req, file, lane->block, sizeof(lane->block),
            lane->index * sizeof(lane->block), on_round);
}

static void on_round(struct env_req *req)
{
    struct lane *lane = CONTAINER_OF(req, struct lane, req);

    ASSERT(req->status == STATUS_OK);
    if (--lane->rounds_left > 0)
        lane_submit(lane);
    else if (--open_lanes == 0)
        lanes_ended();
}

static void on_open(struct env_req *req)
{
    ASSERT(req->status == STATUS_OK);
    for (unsigned kind = 0; kind < 3; kind++) {
        for (unsigned i = 0; i < LANES; i++) {
            lanes[kind][i].index = i;
            lanes[kind][i].rounds_left = ROUNDS;
            open_lanes++;
            lane_submit(&lanes[kind][i]);
        }
    }
}

int main(void)
{
    struct env_uv_options options = { .log_level = LOG_WARN };
    char path[] = "/tmp/tide-threads-XXXXXX";
    struct env_req open_req = { .status = STATUS_OK };

    int made = mkstemp(path);
    ASSERT(made >= 0);
    close(made);
    enum status status = env_uv_create(&options, &env);
    ASSERT(status == STATUS_OK);
    for (unsigned i = 0; i < DATABASE_COUNT; i++)
        databases[i] = env_sql_open(env, "threads");
    env_file_open(env, &open_req, path, ENV_FILE_WRITE, &file, on_open);
    env_uv_run(env);
    for (unsigned kind = 0; kind < 2; kind++)
        for (unsigned i = 0; i < LANES; i++)
            ASSERT(lanes[kind][i].value == ROUNDS);
    env_uv_destroy(env);
    unlink(path);
    puts("env_uv_threads: passed");
    return 0;
}
