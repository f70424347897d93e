/* With --bucket=1 --restore=1, the shipped restore (tools/backup/) reads a restore point.
 *
 * The scenario pauses the clients and waits for a restore point. It then copies the bucket to
 * another prefix. That copy is what would remain if the cluster were lost at this moment. Next, the
 * scenario deletes the instance and restores it from the copy. The faults continue, and the restore
 * is sometimes killed. Afterwards, the clients continue with their old keys. */
#pragma once

#include "cluster-tests/sim/scenarios/cold/sim_cold.h"

struct sim_cold_restored {
    uint64_t first_shard;
    uint64_t ends[SIM_SHARDS_MAX]; /* of the logs, by shard number */
};

/* Call it regularly once the clients are idle. Returns NULL until the restore has ended. */
const struct sim_cold_restored *sim_cold_restore_step(struct sim_cold *cold);
