/* What this node tells for the bill: where hours end in the logs of its shards, who its clients
 * are, and how much went to those outside `internal-networks`. */
#pragma once

#include "compute/compute_node.h"

struct grpc_call;
struct metering;
struct rpc_server;

struct metering *metering_create(struct compute_node *node);
/* Of the setting `internal-networks`: the node does not start with a bad one. */
MUST_USE enum status metering_networks_status(const struct metering *metering);
void metering_serve(struct metering *metering, struct rpc_server *server);
/* So much was answered to a call of the instance's. */
void metering_answered(struct metering *metering, struct instance_id instance,
    const struct grpc_call *call, uint64_t size_bytes);
void metering_stop(struct metering *metering);
void metering_destroy(struct metering *metering); /* after the client was closed */
