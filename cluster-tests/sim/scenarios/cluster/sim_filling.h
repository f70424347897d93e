/* Small disks fill, and the leader requests storage nodes (--filling). The provisioner is a model
 * that polls the leader, and starts spare nodes after a delay. In half of the seeds, the leader
 * dies as soon as its first request has been read. The plots:
 *
 *   steady   The traffic goes on, and the cluster must reach its limit.
 *   burst    The traffic ends at the first request, so the forecast is wrong from then on.
 *   absent   The requested nodes do not start until two leaders have reported that.
 *   dying    The first new node joins and dies.
 *
 * In every plot, a request is within the limit and at most one step above the started nodes. It
 * comes only while their disks are about half used, and no node is drained or removed. Without
 * faults, the forecast must cause it before the disks are nearly full. Whenever growth is stopped,
 * the shipped health check must name the cause. The usual judge then checks the messages. */
#pragma once

#include "cluster-tests/sim/harness/sim_client.h"

struct sim_filling;

/* Sets the options that the scenario needs. */
void sim_filling_draw(struct sim_options *options);
uint32_t sim_filling_spares(const struct sim_options *options);
void sim_filling_configure(struct sim_node *node);
/* Returns NULL without --filling. */
struct sim_filling *sim_filling_start(struct sim_operator *op, struct sim_clients *clients);
/* Call it after the heal. It finishes the plot, frees `filling`, and returns what is wrong or NULL.
 * The text lasts until the next call. */
const char *sim_filling_end(struct sim_filling *filling);
