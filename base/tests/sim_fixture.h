/* A world of the simulator for tests, and whole requests: submitted, waited for, with a limit. */
#pragma once

#include <criterion/criterion.h>

#include "base/env_sim/env_sim.h"

#define SIM_WAIT_NS 60000000000u
#define SIM_RW      (ENV_FILE_READ | ENV_FILE_WRITE)

struct sim {
    struct env_sim_world *world;
    struct env_sim_node *node;
    struct env *env;
};

struct sim_call {
    struct env_req req;
    bool is_done;
};

static inline void sim_open(struct sim *sim, uint64_t seed)
{
    struct env_sim_options options;

    env_sim_options_default(&options, seed);
    sim->world = env_sim_create(&options);
    sim->node = env_sim_node_add(sim->world, "n1");
    sim->env = env_sim_node_start(sim->node);
}

static inline void sim_close(struct sim *sim)
{
    env_sim_destroy(sim->world);
}

/* Power off and on again. */
static inline void sim_cycle(struct sim *sim)
{
    if (env_sim_node_is_up(sim->node))
        env_sim_node_crash(sim->node);
    sim->env = env_sim_node_start(sim->node);
}

static inline void sim_on_call(struct env_req *req)
{
    CONTAINER_OF(req, struct sim_call, req)->is_done = true;
}

/* TIMEOUT: it never came, as after a crash. */
static inline enum status sim_wait(struct sim *sim, struct sim_call *call)
{
    if (!env_sim_run_while_not(sim->world, &call->is_done, SIM_WAIT_NS))
        return STATUS_TIMEOUT;
    return call->req.status;
}

static inline enum status sim_file(
    struct sim *sim, const char *path, unsigned flags, struct env_file **out)
{
    struct sim_call call = { .is_done = false };

    env_file_open(sim->env, &call.req, path, flags, out, sim_on_call);
    return sim_wait(sim, &call);
}

static inline enum status sim_write(struct sim *sim, struct env_file *file, const void *buffer,
    size_t size_bytes, uint64_t position)
{
    struct sim_call call = { .is_done = false };

    env_file_write(sim->env, &call.req, file, buffer, size_bytes, position, sim_on_call);
    return sim_wait(sim, &call);
}

static inline size_t sim_read(
    struct sim *sim, struct env_file *file, void *buffer, size_t size_bytes, uint64_t position)
{
    struct sim_call call = { .is_done = false };

    env_file_read(sim->env, &call.req, file, buffer, size_bytes, position, sim_on_call);
    cr_assert_eq(sim_wait(sim, &call), STATUS_OK);
    return (size_t)call.req.result;
}

static inline enum status sim_sync(struct sim *sim, struct env_file *file)
{
    struct sim_call call = { .is_done = false };

    env_file_sync(sim->env, &call.req, file, sim_on_call);
    return sim_wait(sim, &call);
}

static inline enum status sim_truncate(struct sim *sim, struct env_file *file, uint64_t size_bytes)
{
    struct sim_call call = { .is_done = false };

    env_file_truncate(sim->env, &call.req, file, size_bytes, sim_on_call);
    return sim_wait(sim, &call);
}

static inline enum status sim_close_file(struct sim *sim, struct env_file *file)
{
    struct sim_call call = { .is_done = false };

    env_file_close(sim->env, &call.req, file, sim_on_call);
    return sim_wait(sim, &call);
}

static inline enum status sim_dir_make(struct sim *sim, const char *path)
{
    struct sim_call call = { .is_done = false };

    env_dir_make(sim->env, &call.req, path, sim_on_call);
    return sim_wait(sim, &call);
}

static inline enum status sim_dir_sync(struct sim *sim, const char *path)
{
    struct sim_call call = { .is_done = false };

    env_dir_sync(sim->env, &call.req, path, sim_on_call);
    return sim_wait(sim, &call);
}

static inline enum status sim_rename(struct sim *sim, const char *from, const char *to)
{
    struct sim_call call = { .is_done = false };

    env_path_rename(sim->env, &call.req, from, to, sim_on_call);
    return sim_wait(sim, &call);
}

static inline enum status sim_unlink(struct sim *sim, const char *path)
{
    struct sim_call call = { .is_done = false };

    env_path_unlink(sim->env, &call.req, path, sim_on_call);
    return sim_wait(sim, &call);
}

/* Is the name there? */
static inline bool sim_exists(struct sim *sim, const char *path)
{
    struct env_file *file;

    if (sim_file(sim, path, ENV_FILE_READ, &file) != STATUS_OK)
        return false;
    cr_assert_eq(sim_close_file(sim, file), STATUS_OK);
    return true;
}

/* A new file whose name is durable, opened. */
static inline struct env_file *sim_new_file(struct sim *sim, const char *path, unsigned flags)
{
    struct env_file *file = NULL;

    cr_assert_eq(sim_file(sim, path, SIM_RW | ENV_FILE_CREATE | flags, &file), STATUS_OK);
    cr_assert_eq(sim_dir_sync(sim, "/"), STATUS_OK);
    return file;
}
