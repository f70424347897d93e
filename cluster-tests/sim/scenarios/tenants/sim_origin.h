/* Denied retries under faults, as a part of sim_access.h. A classic client stores retries of the
 * topics "open" and "secret", and pulls them as a user that is denied "secret". When it has reached
 * the end, it continues as a user without rules.
 *
 * The first user must get every open retry and no secret one. No retry may use an attempt. The
 * second user must get every secret retry, and without faults only once. */
#pragma once

#include "cluster-tests/sim/harness/sim_world.h"

#define SIM_ORIGIN_DENIED "barred"
#define SIM_ORIGIN_FREE   "free"

struct sim_origin;

/* Precondition: the users, the topics and the group "again" exist, in a single shard. */
struct sim_origin *sim_origin_start(struct sim_world *world);
/* Frees `origin`. `why` gets what went wrong, or an empty text. Precondition: the faults have
 * ended. */
void sim_origin_end(struct sim_origin *origin, char *why, size_t why_bytes);
