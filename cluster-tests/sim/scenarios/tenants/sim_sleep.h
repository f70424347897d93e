/* Scale to zero (--sleep_ms). Amid the faults all clients pause again and again, for so long that
 * their next requests meet an instance that is awake, falls asleep, or sleeps. A pause begins only
 * when a send was answered since the last: so sim_watch.h sees an instance that does not wake. */
#pragma once

#include "cluster-tests/sim/harness/sim_client.h"

#define SIM_SLEEP_POLL_MS 400u /* the longest poll of such a run: a poll keeps it awake */

struct sim_sleep {
    struct sim_operator *op;     /* borrowed */
    struct sim_clients *clients; /* borrowed */
    struct prng prng;
    struct env_timer timer;
    uint64_t sends_ok; /* when the last pause ended */
    char why[200];
};

void sim_sleep_start(struct sim_sleep *sleep, struct sim_operator *op, struct sim_clients *clients);
/* No more pauses. These two give NULL, or what is wrong. */
const char *sim_sleep_end(struct sim_sleep *sleep);
/* With nothing in the way: it falls asleep, has no owner and no open segment while hours of the
 * bill close, and answers soon and without an error when its clients come back. In one seed of
 * three all voters die just then. */
const char *sim_sleep_once(struct sim_sleep *sleep);
