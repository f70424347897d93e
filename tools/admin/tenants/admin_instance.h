/* Wakes an instance that is asleep, and asks what it stores. */
#pragma once

#include "tools/admin/admin_meta.h"

/* Waits until the view shows all shards of the instance served. Precondition: `meta` has a view. */
MUST_USE enum status admin_instance_wake(
    struct admin_meta *meta, struct instance_id instance, uint64_t deadline_ns);

struct admin_instance_stored {
    bool is_known; /* not just after a change of the leader; the rest is worth showing without it */
    uint64_t bytes, limit_bytes; /* limit 0: none */
    uint64_t deleted_bytes;      /* of deleted topics, and still on disk */
};

struct admin_instance_stored admin_instance_ask_stored(
    struct admin_meta *meta, struct instance_id instance);
