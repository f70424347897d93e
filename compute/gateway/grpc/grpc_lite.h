/* Lite topics at the gateway: what a send and a receive have to be, and SyncLiteSubscription. The
 * subscriptions are kept by the shards (compute/shard/core/ops/core_lite.h), so a client may say
 * them at one node and receive at another. */
#pragma once

#include "compute/gateway/grpc/grpc_private.h"
#include "compute/gateway/grpc/receive.h"
#include "net/proto/lite.h"

extern const struct grpc_op_rpc grpc_lite_sync_rpc;

bool grpc_lite_is_client(unsigned type); /* of the protocol's ClientType */
/* A lite consumer is an ordered one, whatever its group says. */
struct view_group grpc_lite_group(const struct view_group *group);
/* These say false when they have refused the op. */
MUST_USE bool grpc_lite_check_send(
    struct grpc_op *op, const struct record_message *messages, uint32_t count);
/* Of any topic: a lite consumer and a topic of type LITE go with each other only. */
MUST_USE bool grpc_lite_prepare(
    struct grpc_op *op, const struct view_topic *topic, struct receive_op *poll);
/* 42901. */
void grpc_lite_refuse_topic(struct grpc_op *op);
/* Has this node's shards end what has expired. */
void grpc_lite_sweep(struct compute_node *node);
