/* Delayed messages on their way to a standby (--mirror=2), instead of the usual clients. The source
 * and the standby are two topics of the simulated cluster, so the faults hit both.
 *
 * Delayed messages enter the source, and some are recalled. Several runners without state copy the
 * timers, the recalls and the due messages, and are killed in the middle of their calls. In half of
 * the runs they stop for ever before the switch, as if the source were lost. In the others they go
 * on after the switch, while both topics make their timers due.
 *
 * A run fails in these cases:
 *   - The standby stores a message of its own before the switch.
 *   - The standby has a message twice.
 *   - It has a message whose recall was copied before the switch.
 *   - It lacks a message whose timer was copied and never recalled.
 *   - It lacks a message of the source although the runners have caught up. */
#pragma once

#include "cluster-tests/sim/harness/sim_operator.h"

/* Call it before the faults begin. */
struct sim_standby *sim_standby_start(struct sim_operator *op);
/* After the heal: waits until no timer is left. Returns NULL, or what has not ended. */
const char *sim_standby_drain(struct sim_standby *standby);
/* Reads both topics. Returns NULL, or the first thing that was wrong. */
const char *sim_standby_judge(struct sim_standby *standby);
void sim_standby_destroy(struct sim_standby *standby);
