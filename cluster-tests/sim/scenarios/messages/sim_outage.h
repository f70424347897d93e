/* An outage of the consumers' database (--outage=1). The consumers give most messages back, for a
 * retry that is due long after the faults. Each shard allows only a hundred held deliveries and
 * writes small checkpoint parts, so a few hundred retries stand for a million.
 *
 * All clauses are judged as usual. In addition, waiting retries must not starve new messages: each
 * stored message has to be delivered before the first retry is due, and no shard may report that
 * retries block a group. With --fifo=1, each message has a message group of its own. */
#pragma once

#include "cluster-tests/sim/harness/sim_client.h"

/* Sets the options that the scenario needs. */
void sim_outage_draw(struct sim_options *options);
/* These do nothing without the option. */
void sim_outage_begin(struct sim_clients *clients);
/* Comes before the answer for a message. Returns its retry delay if it fails, or else 0. */
uint64_t sim_outage_delay_ms(const struct sim_process *process, uint64_t value);
/* Stops the sends, and waits until the retries are due. Returns what is wrong, or NULL. The text
 * lives as long as the clients. */
const char *sim_outage_end(struct sim_clients *clients);
