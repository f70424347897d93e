/* A short retention: what is old goes, however quiet its shard is, and leaves little behind. What
 * is not old stays, however long nobody was there to read it. */
#pragma once

#include "cluster-tests/sim/harness/sim_client.h"

#define SIM_RETENTION_WHY_BYTES 200

struct sim_retention {
    struct sim_world *world; /* borrowed, as the next two */
    struct sim_operator *op;
    struct sim_clients *clients;
    char why[SIM_RETENTION_WHY_BYTES]; /* out: what is wrong, or "" */
};

/* Nobody sends any more: after a while no message is left in any log. */
void sim_retention_goes(struct sim_retention *retention);
/* Some messages more, and a power cut of everything that lasts longer than they are kept: auditors
 * still get them. If the instance sleeps, messages from after the power cut must go in time. */
void sim_retention_stays(struct sim_retention *retention);
