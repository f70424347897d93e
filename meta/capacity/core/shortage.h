/* Core. Tells the health check which pools of compute nodes have too few nodes for their load. */
#pragma once

#include "net/proto/pool.h"
#include "net/proto/probe.h"

#define SHORTAGES_MAX 16u

/* Why the nodes are missing. The numbers are part of the wire format. */
enum shortage_cause {
    SHORTAGE_NONE,
    SHORTAGE_NO_PROVISIONER,
    SHORTAGE_MAX_COMPUTE,
    SHORTAGE_NOT_STARTED, /* the provisioner has been asked for them */
};

struct shortage {
    struct instance_id instance; /* a dedicated one; 0: the shared pool */
    enum shortage_cause cause;
    enum pool_resource resource;
    uint32_t needed_count, serving_count;
    struct instance_id busiest; /* of the pool, by its traffic; 0: there is no traffic */
};

struct shortages {
    struct shortage all[SHORTAGES_MAX];
    uint32_t count;
    uint32_t missing_count; /* of nodes, also in pools that do not fit into `all` */
};

/* Adds the shortages to the leader's answer to PROBE_GAUGES. */
void shortage_put_all(const struct shortages *shortages, struct writer *out);
/* Skips causes that only a later version knows. */
void shortage_read_all(const struct probe *probe, struct shortages *out);
