/* What a send of DELAY messages has more than another: their times are checked, and its answer has
 * a handle for each. RecallMessage takes that handle back, at any node. */
#pragma once

#include "compute/gateway/grpc/grpc_private.h"
#include "compute/gateway/grpc/send.h"

PB(SendMessageRequest);
PB(SendResultEntry);

extern const struct grpc_op_rpc grpc_delay_recall_rpc;

/* Gives the request's messages their delivery times. False: one cannot be; the op was refused. */
MUST_USE bool grpc_delay_fill(
    struct grpc_op *op, const PB(SendMessageRequest) * request, struct record_message *messages);
/* Into the entries of a send that has succeeded. False: the op was refused. */
MUST_USE bool grpc_delay_answer(
    struct grpc_op *op, const struct send_op *send, PB(SendResultEntry) * entries);
