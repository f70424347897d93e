/* Keys by which a compute node keeps the work and the counters of its tenants apart. */
#pragma once

#include "net/proto/ids.h"

/* Counts that only have to keep tenants apart are kept by instance id modulo this. */
#define COMPUTE_TENANT_SLOTS 1024u

/* An instance's producers take turns at the loop among themselves, and so do its other clients:
 * neither waits behind the other, and storage's answers behind nobody. For conn_read_group(). */
static inline uint64_t compute_read_group(struct instance_id instance, bool is_producer)
{
    return 2 * instance.value + is_producer;
}
