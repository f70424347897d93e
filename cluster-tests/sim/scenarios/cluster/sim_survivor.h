/* A majority of the voters is lost amid the other faults, and an operator runs the shipped
 * `meta recover-quorum` (--survivor). cluster-tests/sim/variations.md tells the course of a run.
 *
 * Besides the usual checks of the history, a run fails in these cases:
 *
 *  - The command succeeds on a healthy cluster or a second time, or it never succeeds.
 *  - A compute or storage node that has seen the recovered metadata goes back to the old voters'.
 *  - An old voter that has returned is not refused, or leads after a restart on a calm network.
 *  - The cluster does not grow back to three equal voters that work without the survivor.
 *  - A tenant loses more than the documented limits allow (sim_tenant.h). */
#pragma once

#include <stdio.h>

#include "cluster-tests/sim/harness/sim_operator.h"
#include "cluster-tests/sim/scenarios/cluster/sim_tenant.h"

struct sim_nemesis;
struct sim_survivor;

enum sim_survivor_role { /* at the moment of the loss; --survivor=N+2 */
    SIM_SURVIVOR_LEADER,
    SIM_SURVIVOR_FOLLOWER,
    SIM_SURVIVOR_CUT_LEADER,
    SIM_SURVIVOR_CUT_FOLLOWER,
    SIM_SURVIVOR_DOWN,
    SIM_SURVIVOR_ROLE_COUNT
};

enum sim_survivor_fate { /* of the other voters; --survivor_fate=N+1 */
    SIM_SURVIVOR_DESTROYED,
    SIM_SURVIVOR_SINGLY,      /* they were stopped, and start one by one after the recovery */
    SIM_SURVIVOR_TOGETHER,    /* they were stopped, and start at once */
    SIM_SURVIVOR_PARTITIONED, /* they keep running as a majority, and the network heals */
    SIM_SURVIVOR_FATE_COUNT
};

struct sim_survivor_figures {
    uint64_t roles[SIM_SURVIVOR_ROLE_COUNT], fates[SIM_SURVIVOR_FATE_COUNT];
    uint64_t behind_count; /* runs whose survivor lacked committed entries */
    uint64_t shard_count;  /* whose forgotten segments were reported as recovered */
    uint64_t command_count, killed_count, crashed_count, forced_count, needless_count;
    struct sim_tenant_figures tenant;
};

/* Turns off the options that do not go with it. */
void sim_survivor_configure(struct sim_options *options);
/* Returns NULL without the option. All functions below accept that. */
struct sim_survivor *sim_survivor_start(struct sim_operator *op, struct sim_nemesis *nemesis);
void sim_survivor_destroy(struct sim_survivor *survivor);
/* Does what is due, and returns when it wants to be called again. */
uint64_t sim_survivor_step(struct sim_survivor *survivor, uint64_t now_us);
/* Returns false while the metadata service may lack a majority because of this variation. */
bool sim_survivor_is_calm(const struct sim_survivor *survivor);
/* Finishes the course after the heal. Returns what is wrong, or NULL. */
const char *sim_survivor_end(struct sim_survivor *survivor, struct sim_survivor_figures *out);
/* Returns true if this ERROR of a node follows from the loss. */
bool sim_survivor_explains(
    const struct sim_survivor *survivor, const struct env_sim_node *machine, struct bytes line);

void sim_survivor_add(struct sim_survivor_figures *sum, const struct sim_survivor_figures *part);
void sim_survivor_print(const struct sim_survivor_figures *figures, FILE *out);
