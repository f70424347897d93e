/* One node of the simulated backend with a link to storage in memory, and a log of
 * LOG_FIXTURE_BLOCKS blocks: for tests of the operations over it. */
#pragma once

#include "base/env_sim/env_sim.h"
#include "compute/shard/core/segment_map.h"
#include "compute/shard/log/storage_link.h"
#include "compute/shard/tests/fake_peers.h"

#define SECOND_NS          1000000000ull
#define LOG_FIXTURE_BLOCKS 40u

struct fixture {
    struct env_sim_world *world;
    struct env *env;
    struct fake *fake;
    struct storage_link *link;
    struct segment_map segments;
    struct owner_id owner;
    bool is_done;
    uint32_t done_count;
};

void log_fixture_open(struct fixture *fixture, uint64_t seed);
void log_fixture_close(struct fixture *fixture);
/* For done callbacks: of the space that was opened last. */
void log_fixture_done(void);
bool log_fixture_wait(struct fixture *fixture);
/* Blocks 0.. of segment 1, each one TRIM record that names it, by way of the link; then sealed. */
void log_fixture_fill(struct fixture *fixture);
