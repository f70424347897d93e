/* Messages that kill their consumer (--poison=1). Each client machine runs one push consumer, which
 * receives from several topics and nodes at once, and needs some time for each message. A poisonous
 * message kills it a moment after its work has begun. It then loses its connections and all of its
 * messages, and starts again with a new client id.
 *
 * All clauses are judged as usual, so each poisonous message has to become a dead letter. In
 * addition, no sound message may become one because it was in a consumer when that died. */
#pragma once

#include "cluster-tests/sim/harness/sim_client.h"

/* Sets the options that the scenario needs. */
void sim_poison_draw(struct sim_options *options);
/* Returns true if the process is a part of such a consumer. */
bool sim_poison_is_worker(const struct sim_process *process);
/* Comes before the answer for the next message that the process holds. Returns true if the process
 * is still at work or has died, and its timer goes on. */
bool sim_poison_works(struct sim_process *process);
/* After the drain. Returns what is wrong, or NULL. The text lives as long as the clients. */
const char *sim_poison_judge(struct sim_clients *clients);
