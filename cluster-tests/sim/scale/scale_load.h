/* The clients of a growing cluster. Each instance has one gRPC connection to a random compute node,
 * as behind a load balancer, so most requests are forwarded. On it, a producer sends ordered
 * messages with random keys, which reach all shards of the instance.
 *
 * Every second instance also has a consumer that polls all the time. The other instances are read
 * only by scale_load_drain(), so their messages have to survive the failover in storage. */
#pragma once

#include "cluster-tests/sim/scale/scale_cluster.h"

struct scale_load;

struct scale_load_counts {
    uint64_t acknowledged_count, failed_count; /* sends */
    uint64_t missing_count; /* messages that were acknowledged and have not been received yet */
};

/* The load lives in the memory of the clients' machine, and ends with the cluster. */
struct scale_load *scale_load_create(struct scale_cluster *cluster, uint32_t instances_max);
/* Each instance of the cluster sends once in `period_ms` on average. All clients reconnect if
 * `reconnects` is true, so that new compute nodes get their part. */
void scale_load_run(struct scale_load *load, uint64_t period_ms, bool reconnects);
/* Stops the producers, and starts all consumers. */
void scale_load_drain(struct scale_load *load);
/* Returns true if no send is in flight, and every acknowledged message has been received. */
bool scale_load_is_drained(const struct scale_load *load);
struct scale_load_counts scale_load_counts(const struct scale_load *load);
