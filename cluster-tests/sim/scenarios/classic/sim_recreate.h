/* A topic is recreated while classic consumers run (--recreate=1), and then the faults begin. One
 * consumer behaves like a lite pull consumer, and the others are members of a broadcasting group.
 * They pause and reconnect, so the new topic may be shorter or longer than their stale offset.
 *
 *   - Each consumer gets every message of the new topic.
 *   - A stale commit does not move the group.
 *   - A consumer that has read the new topic is not sent back again. */
#pragma once

#include "cluster-tests/sim/harness/sim_client.h"
#include "cluster-tests/sim/harness/sim_nemesis.h"

/* Returns false, with a sentence in `why`, if a check has failed. */
bool sim_recreate_run(struct sim_operator *op, struct sim_nemesis *nemesis,
    struct sim_clients *clients, char *why, size_t why_bytes);
