/* Runs with PRIORITY topics (--filters=2). Across shards, priority is promised only while all of
 * them serve. In a run without faults this finds the last period in which no shard moved, and marks
 * it as calm in the history, so that C14 is judged across shards there. */
#pragma once

#include "cluster-tests/sim/harness/sim_client.h"
#include "cluster-tests/sim/harness/sim_nemesis.h"
#include "cluster-tests/sim/harness/sim_operator.h"

struct sim_priority {
    struct sim_operator *op; /* borrowed; NULL: the run has no calm period */
    struct sim_clients *clients;
    struct env_timer timer;
    uint32_t move_count;
};

/* Around the phase under faults. */
void sim_priority_begin(struct sim_priority *priority, struct sim_operator *op,
    struct sim_clients *clients, const struct sim_nemesis *nemesis);
void sim_priority_end(struct sim_priority *priority);
