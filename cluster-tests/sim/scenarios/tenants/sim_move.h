/* `tidectl user move` under faults, as a part of sim_access.h. An operator keeps moving two users
 * between two instances. Each instance has one topic, with the instance's name.
 *
 * Every view must show both users in one instance, and their deny rule must always hold. After each
 * move, the unchanged keys must reach the new instance. Without faults, they must no longer reach
 * the old one, neither on an open connection nor with a poll that was parked. */
#pragma once

#include "cluster-tests/sim/harness/sim_operator.h"

struct sim_move;

struct sim_move *sim_move_start(struct sim_operator *op);
/* Frees `move`. Returns NULL, or what went wrong. Precondition: the faults have ended. */
const char *sim_move_end(struct sim_move *move);
