/* With --bucket=1 --restore=1, the shipped restore (tools/backup/) reads a restore point.
 *
 * While the clients pause, it waits for a point and copies the bucket to another prefix, as it was
 * when the cluster was lost. It then deletes the instance, and restores that prefix. The faults
 * continue, and the program is sometimes killed. The clients go on with their old keys. */
#pragma once

#include "cluster-tests/sim/scenarios/cold/sim_cold.h"

struct sim_cold_restored {
    uint64_t first_shard;
    uint64_t ends[SIM_SHARDS_MAX]; /* of the logs, by shard number */
};

/* Call it regularly once the clients are idle. Returns NULL until the restore has ended. */
const struct sim_cold_restored *sim_cold_restore_step(struct sim_cold *cold);
