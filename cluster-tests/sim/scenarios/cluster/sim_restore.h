/* With --restore=1: amid the faults the clients pause, the instance is backed up, deleted and
 * restored by the calls that tidectl makes (net/proto/backup.h), and they go on. The operator's
 * run is killed now and then, and begins again. The usual checkers judge the one history from
 * before to after: a restore may lose, repeat and reorder nothing.
 *
 * With an even seed and without --years, the instance first gets a shard with queues of each topic,
 * and gets another shard in the middle of the backup. */
#pragma once

#include "cluster-tests/sim/harness/sim_client.h"

struct sim_restore;

/* NULL without the option; the others take that. */
struct sim_restore *sim_restore_start(struct sim_operator *op, struct sim_clients *clients);
/* These two give NULL, or what is wrong. After the heal: waits for its end. */
const char *sim_restore_end(struct sim_restore *restore);
/* In place of sim_bill_check(): hours close, and none has a block that the backup brought. */
const char *sim_restore_bill(struct sim_restore *restore);
void sim_restore_destroy(struct sim_restore *restore);
