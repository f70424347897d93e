/* With --ceiling, the instance meets one limit of the compute nodes for more than a minute, from
 * the middle of the faults on. That exercises the invariant of sim_suffering.h, and these:
 *
 *   - Health names a group that gets no new message for a minute.
 *   - After the faults, a quiet instance beside it has no failed call, and no finding names it.
 *   - A cap causes no finding, and every finding ends after its limit is lifted.
 *
 * The usual checks follow, so a refusal or a held receive must lose no message. */
#pragma once

#include "cluster-tests/sim/harness/sim_client.h"

void sim_ceiling_draw(struct sim_options *options);
/* Returns NULL without --ceiling. */
struct sim_ceiling *sim_ceiling_start(struct sim_operator *op, struct sim_clients *clients);
/* Call it after the heal. It waits for the minute, judges, lifts the limit, and frees `ceiling`,
 * which may be NULL. Returns NULL, or what is wrong. */
const char *sim_ceiling_end(struct sim_ceiling *ceiling);
