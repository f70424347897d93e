/* Access rules under faults (--admin=1). An operator keeps giving a restricted user the right to a
 * topic and taking it away, while that user's consumers poll at all compute nodes.
 *
 * A topic that was never granted must never be served. Without faults, each change must also hold
 * within a second, even for a poll that is parked. With faults it need not: a node that cannot
 * reach the metadata service goes on with the rules that it knows. */
#pragma once

#include "cluster-tests/sim/harness/sim_operator.h"

struct sim_access;

/* Returns NULL if the option is off. */
struct sim_access *sim_access_start(struct sim_operator *op);
/* Frees `access`, which may be NULL. Returns NULL, or what went wrong. Precondition: the faults
 * have ended. */
const char *sim_access_end(struct sim_access *access);
