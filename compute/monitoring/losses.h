/* Tells the operator which groups have lost messages, and which are about to (net/proto/loss.h): by
 * metrics, by the alarms that `tidectl cluster health` reads, and by the cluster's events. This
 * covers the shards that this node serves, and its part of those that sleep (sleep_gauges.h).
 *
 * A shard's log says which losses are in the events. So a failover may repeat an event, but it
 * cannot lose one. */
#pragma once

#include "compute/compute_metrics.h"
#include "compute/monitoring/monitoring_sources.h"
#include "net/rpc/meta_client.h"
#include "net/rpc/rpc_server.h"

#define LOSSES_SERIES_MAX 4096u /* of each metric; those of an alarm come first */

/* All pointers are borrowed. */
struct losses *losses_create(const struct monitoring_sources *sources, struct meta_client *meta);
void losses_stop(struct losses *losses);
void losses_destroy(struct losses *losses);
void losses_serve(struct losses *losses, struct rpc_server *server);
/* Gathers the shards' rows for a scrape or a probe, and sets the gauges that count the alarms. */
void losses_show(struct losses *losses, struct compute_metrics *metrics);
