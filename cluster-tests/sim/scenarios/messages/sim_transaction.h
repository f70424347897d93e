/* Transactions (--transactions=1). The first topic is of type TRANSACTION. Its producers commit,
 * roll back or leave a half message open, and end old transactions again, also the other way. Each
 * machine has a Telemetry stream now and then, to any node. Its checks are answered at any node: at
 * once, after some, or never. Some messages ask for their first check after the retention.
 *
 * The producers of a machine are one client, which is sometimes restarted under a new id. A second
 * service publishes to the same topic, and rolls back whatever it is asked about, since it has sent
 * nothing. In runs whose only faults are kills, the history says when senders could take checks.
 *
 * C10 judges the history. Besides, no transaction may stay open once all is healed. */
#pragma once

#include "cluster-tests/sim/harness/sim_client.h"

#define SIM_FIRST_CHECK_MS 1000u
#define SIM_CHECK_MS       1500u
#define SIM_CHECK_COUNT    3u
#define SIM_SENDER_WAIT_MS 2000u

/* Sets clients->transactions, if the run has them. */
void sim_transaction_start(struct sim_clients *clients);
void sim_transaction_step(struct sim_process *process); /* of a producer of the first topic */
/* Before the drain: all are ended, and asked for their outcome. NULL, or what is wrong. */
const char *sim_transaction_end(struct sim_clients *clients);
