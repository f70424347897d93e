/* The balance of messages (--balance=1). The retention is short. Amid the faults, the consumers of
 * each group stay away, or crash with every message that they get, for longer than the retention.
 * An operator resets the first group and purges the first topic.
 *
 * The balance is taken twice: after the heal, and when all messages have expired. For each group in
 * each shard, it compares the number of stored messages with what the clients have acknowledged and
 * what the shard reports:
 *
 *   - Each stored message is acknowledged, waiting, a dead letter, or counted as lost.
 *   - Exact counts include no message that was acknowledged in time. A reset delivers messages
 *     again, so this does not hold for the first group.
 *   - The cluster's events have at least the counted losses. */
#pragma once

#include "cluster-tests/sim/harness/sim_client.h"

/* Sets the options that the scenario needs. */
void sim_balance_draw(struct sim_options *options);
/* Starts the clients, and the episodes. */
struct sim_balance *sim_balance_start(struct sim_operator *op, struct sim_clients *clients);
/* After the heal. Returns what is wrong, or NULL. The text lives until sim_balance_destroy(). */
const char *sim_balance_judge(struct sim_balance *balance);
void sim_balance_destroy(struct sim_balance *balance);
