/* Transactions at the gateway: transaction_end.c has a producer's own two requests, the send of a
 * half message and EndTransaction; transaction_check.c asks producers about those that stay open.
 * compute/shard/core/core_transaction.h tells the life of one. */
#pragma once

#include "compute/gateway/grpc_private.h"
#include "net/proto/transaction.h"

PB(SendMessageRequest);
PB(Settings);
struct transaction_producer;

extern const struct grpc_op_rpc transaction_end_rpc;

/* A send to a topic of type TRANSACTION, whose first message was converted. False: refused. */
MUST_USE bool transaction_send_begin(struct grpc_op *op, const struct view_topic *topic,
    const PB(SendMessageRequest) * request, struct record_message *message);
void transaction_send_refuse_many(struct grpc_op *op, struct topic_id topic);

/* ---- checks ---------------------------------------------------------------------------------- */

void transaction_checks_create(struct grpc_gateway *gateway);
/* What is on its way counts in gateway->given_count. */
void transaction_checks_stop(struct grpc_gateway *gateway);
void transaction_checks_destroy(struct grpc_gateway *gateway);
/* A producer has said the outcome of this one, and has been answered. */
void transaction_checks_heard(struct grpc_gateway *gateway, const struct transaction_id *id);

/* The client of the Telemetry stream `op` publishes to a topic of this name, and may be asked about
 * its transactions. *producer is the stream's, NULL at first. */
void transaction_producer_add(
    struct transaction_producer **producer, struct grpc_op *op, struct bytes topic_name);
/* The stream is over, or stands for nobody any more. */
void transaction_producer_end(struct transaction_producer **producer);
