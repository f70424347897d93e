/* Wakes an instance that is asleep. */
#pragma once

#include "tools/admin/admin_meta.h"

/* Waits until the view shows all shards of the instance served. Precondition: `meta` has a view. */
MUST_USE enum status admin_instance_wake(
    struct admin_meta *meta, struct instance_id instance, uint64_t deadline_ns);
