/* A mirror into the cluster (--mirror=1), in place of the usual clients. Its source is a model
 * whose queues begin at any offset and grow. In half of the runs one of them loses some messages.
 *
 * Amid the faults, three runners copy messages and a group's positions. They are killed in the
 * middle of their calls and start again without state. Most of them share one id, so that no lease
 * keeps them apart. The group leaves the source and consumes here, with or without waiting for its
 * positions. The topic is switched, while the source still grows. A producer sends all the time.
 * After the heal all machines lose power, and a second group reads the topic from its beginning.
 *
 * A run fails in these cases:
 *   - A cursor goes back, or its counts are not those of the source.
 *   - A message is missing, is stored twice, is out of order, or has changed.
 *   - A message that was copied before the switch does not have the offset that it should have.
 *   - A send is accepted before the switch, or is lost after it.
 *   - The group misses a message that it had not consumed at the source.
 *   - The group gets a message again that it has acknowledged here, or that it had consumed at the
 *     source before its position was confirmed. */
#pragma once

#include "cluster-tests/sim/harness/sim_client.h"

/* Call it before the faults begin. */
struct sim_mirror *sim_mirror_start(struct sim_operator *op, struct sim_clients *clients);
/* After the heal: the mirror catches up, and the group consumes. NULL, or what has not ended. */
const char *sim_mirror_drain(struct sim_mirror *mirror);
/* After the power cut: reads the whole topic and stops the clients. NULL, or what has not ended. */
const char *sim_mirror_audit(struct sim_mirror *mirror);
/* NULL, or the first thing that was wrong. */
const char *sim_mirror_judge(struct sim_mirror *mirror);
void sim_mirror_destroy(struct sim_mirror *mirror);

void sim_mirror_step(struct sim_process *process); /* of a SIM_MIRROR_CLIENT */
