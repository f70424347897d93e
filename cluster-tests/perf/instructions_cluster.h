/* The simulated cluster in which the workloads of `instructions` run. */
#pragma once

#include <stdio.h>

#include "cluster-tests/sim/harness/sim_operator.h"

/* Returns the options for one node of each role, without faults. */
static inline struct sim_options instructions_options(void)
{
    return (struct sim_options){ .seed = 1,
        .meta = 1,
        .storage = 1,
        .compute = 1,
        .replicas = 1,
        .quorum = 1,
        .segment_kib = 256 * 1024,
        .checkpoint_kib = 8 * 1024,
        .cache_kib = 32 * 1024,
        .volume_kib = 4096,
        .snapshot = 512,
        .disk_us = 100,
        .net_us = 100,
        .trouble_ms = 30000 };
}

/* Starts the cluster with one topic. Prints the reason and returns false if that fails. */
static inline bool instructions_start(struct sim_world *world, struct sim_operator *admin,
    uint32_t shard_count, uint32_t queue_count, uint32_t group_count)
{
    struct sim_options options = instructions_options();

    options.shards = shard_count;
    options.topics = 1;
    options.queues = queue_count;
    options.groups = group_count;
    options.attempts = 16;
    sim_world_create(world, &options, false);
    sim_operator_open(admin, world);
    if (sim_operator_setup(admin))
        return true;
    (void)fprintf(stderr, "%s\n", admin->text);
    return false;
}

static inline void instructions_run_ms(struct sim_world *world, uint64_t ms)
{
    sim_world_run_until(world, env_sim_now_ns(world->sim) + ms * UINT64_C(1000000));
}
