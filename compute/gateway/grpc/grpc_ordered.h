/* What FIFO messages and ordered groups need of a gateway, beside the steps of any send and
 * receive. The order itself is kept by the shards (compute/shard/core/ops/core_order.h). */
#pragma once

#include "compute/gateway/grpc/grpc_private.h"
#include "compute/gateway/grpc/receive.h"

/* False: refused. The group is ordered, and the cluster's format does not have that yet. */
bool grpc_ordered_may(struct grpc_op *op, const struct view_group *group);
/* False: refused. All messages of a send go to one queue, so they need one message group. */
bool grpc_ordered_check_send(
    struct grpc_op *op, const struct record_message *messages, uint32_t count);
/* Makes the poll of a ReceiveMessage an ordered one. It has its topic. */
void grpc_ordered_prepare(struct grpc_op *op, struct receive_op *poll);
/* The most messages that this client can be given in one answer to that poll. */
uint32_t grpc_ordered_batch(const struct grpc_op *op, const struct receive_op *poll);
/* Whether a receive is a push consumer's, whose deliveries the server renews. */
bool grpc_ordered_is_push(const struct grpc_op *op);
