/* C18: nothing of one tenant is visible to another. Two sets of clients have the same names for
 * topics, groups and themselves. Each is watched for the other:
 *
 *   name, error text, payload   no byte that it is answered has the other instance's name, which
 *                               stands in that one's routes, refusals and bodies
 *   name                        a topic that only the other has does not exist
 *   count, offset               while it has sent nothing, its queues end at 0 and so do its groups
 *
 * The last two are asked by one more process, the probe. */
#pragma once

#include "cluster-tests/sim/harness/sim_client.h"

/* Before the clients start. The texts are borrowed: names of the two instances, and of a topic
 * that only the other one has. */
void sim_isolation_watch(
    struct sim_clients *clients, const char *own, const char *foreign, const char *foreign_topic);
/* Of whatever watched clients are answered. */
void sim_isolation_hear(struct sim_clients *clients, struct bytes answer);
void sim_isolation_mark(const struct sim_clients *clients, uint8_t *body, size_t size_bytes);
void sim_isolation_step(struct sim_process *probe);
