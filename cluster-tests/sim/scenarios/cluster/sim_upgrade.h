/* An upgrade under load: every node begins as the version before and is replaced by the made-up
 * next one (net/proto/format.h) at a time of its own; some go back for a while. In the end the
 * operator finalizes. For builds with TIDE_BUGS: `cluster_sim --bug version_before`. */
#pragma once

#include "cluster-tests/sim/harness/sim_operator.h"

#define SIM_UPGRADE "version_before"

/* Draws when each node is replaced, if the run is an upgrade. */
void sim_upgrade_draw(struct sim_world *world);
/* What is planted in the node now: the version that it should run. */
const char *sim_upgrade_bug(const struct sim_node *node);
/* Before: a command of the next version is refused. After: the operator finalizes, first too
 * early, and the command is done. NULL, or what was wrong. */
const char *sim_upgrade_refused(struct sim_operator *op);
const char *sim_upgrade_taken(struct sim_operator *op);
