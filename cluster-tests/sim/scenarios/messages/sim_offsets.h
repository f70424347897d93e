/* Positions of groups (--offsets=1), for C13. Amid the faults an operator asks any compute node for
 * the lag of any group, and resets the first group, as tidectl does: to the earliest, the latest,
 * or a moment ago. Two clients commit offsets of a further group by UpdateOffset, and read them by
 * GetOffset. After the heal the first group goes back to the earliest, so that it still has to get
 * everything.
 *
 * With --offsets=2 messages die at their first failure, and the operator also resends the first
 * group's dead letters between its resets, which are rarer. It marks some letters as handled, and
 * checks that a shard lists each acknowledged mark or resend, and none that was never asked for. */
#pragma once

#include "cluster-tests/sim/harness/sim_client.h"

/* Before the clients start. NULL without the option, which the others take too. */
struct sim_offsets *sim_offsets_start(struct sim_operator *op, struct sim_clients *clients);
/* With the cluster settled: the last reset. NULL, or what is wrong. */
const char *sim_offsets_settle(struct sim_offsets *offsets);
void sim_offsets_end(struct sim_offsets *offsets); /* its memory goes with the clients */

void sim_offsets_step(struct sim_process *process); /* of a SIM_COMMITTER */
