/* Transactions at the gateway: transaction_end.c has a producer's own two requests, the send of a
 * half message and EndTransaction; transaction_check.c asks producers about those that stay open;
 * transaction_senders.c tells the shards which producers are connected here.
 * compute/shard/core/ops/core_transaction.h tells the life of one. */
#pragma once

#include "compute/gateway/grpc/grpc_private.h"
#include "net/proto/transaction.h"

PB(SendMessageRequest);
struct transaction_producer;

extern const struct grpc_op_rpc transaction_end_rpc;

/* A send to a topic of type TRANSACTION, whose first message was converted. False: refused. */
MUST_USE bool transaction_send_begin(struct grpc_op *op, const struct view_topic *topic,
    const PB(SendMessageRequest) * request, struct record_message *message);
void transaction_send_refuse_many(struct grpc_op *op, struct topic_id topic);

/* ---- checks ---------------------------------------------------------------------------------- */

void transaction_checks_create(struct grpc_gateway *gateway);
/* A producer is connected. Rounds go on from now, until the node has no clients left. */
void transaction_checks_start(struct grpc_gateway *gateway);
/* What is on its way counts in gateway->given_count. */
void transaction_checks_stop(struct grpc_gateway *gateway);
void transaction_checks_destroy(struct grpc_gateway *gateway);
/* A producer has said the outcome of this one, and has been answered. */
void transaction_checks_heard(struct grpc_gateway *gateway, const struct transaction_id *id);
/* That shard has checks for these senders. The list is reordered. */
void transaction_checks_fetch(struct grpc_gateway *gateway, struct instance_id instance,
    uint32_t shard, struct transaction_due *dues, uint32_t count);

/* `op` is the Telemetry stream of a producer. It takes the checks of its client's transactions. */
struct transaction_producer *transaction_producer_begin(struct grpc_op *op);
/* It publishes to a topic of this name, so it also takes the checks there whose sender is gone. */
void transaction_producer_add(struct transaction_producer *producer, struct bytes topic_name);
/* Its stream is open, and all checks that were sent on it have arrived. */
bool transaction_producer_is_ready(const struct transaction_producer *producer);
/* The stream is over, or stands for nobody any more. */
void transaction_producer_end(struct transaction_producer **producer);

/* ---- senders --------------------------------------------------------------------------------- */

/* Once in each round. Calls on their way count in gateway->given_count. */
void transaction_senders_report(struct grpc_gateway *gateway);
void transaction_senders_destroy(struct grpc_gateway *gateway);
