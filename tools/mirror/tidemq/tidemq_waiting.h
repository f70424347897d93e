/* Lists the delayed messages and retries that wait in a TideMQ instance, for `status --verify`. */
#pragma once

#include "tools/mirror/mirror_ask.h"

struct tidemq_waiting {
    uint64_t key; /* a hash of its topic's name, its id, body and time; equal in both clusters */
    uint64_t due_ms;
    uint64_t topic; /* the index in the catalog */
};

/* Adds a struct tidemq_waiting to `out` for each message that waits in the catalog's topics and
 * retries. A message may be added twice. It reads each shard's log from the oldest of them on.
 * Precondition: mirror_tidemq_open() has made `source`, and `catalog` is from it. */
bool tidemq_waiting_list(struct mirror_source *source, const struct mirror_catalog *catalog,
    struct mirror_buffer *out, struct mirror_problem *problem);
