/* A storage node loses its disk, and returns as a newcomer with its name (option `joins` = 2).
 * A second node is down meanwhile, and a newcomer asks for its name too, as a pod does whose old
 * volume is not mounted. The operator acts as the provisioner, and the leader may change.
 *
 *  - no newcomer gets the name of a node that was not removed
 *  - no removal is called safe while the two nodes share a segment of three replicas
 *  - when the second node is back, the first is replaced in time
 *
 * The checks at the end of the run then show that no confirmed message was lost. */
#pragma once

#include "cluster-tests/sim/harness/sim_operator.h"
#include "net/proto/enrol.h"

/* Runs after the heal. `token` is valid for two storage nodes. Returns NULL, or what is wrong. */
const char *sim_replace_run(struct sim_operator *op, const struct enrol_token *token);
