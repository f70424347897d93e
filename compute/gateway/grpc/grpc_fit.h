/* Messages that are too large for a client with SDK_LIMITS_FRAMES. The gRPC libraries of such
 * clients end a whole call at a frame above 4 MiB, while a body alone may have that size.
 * Such a body is sent gzip-encoded if the frame then fits. Otherwise the message is withheld, and
 * the node's log says why. */
#pragma once

#include "compute/gateway/grpc/grpc_private.h"
#include "compute/broker/consume/consume.h"

#define GRPC_FIT_FRAME_BYTES_MAX (4u << 20)

/* Before the answer to a receive: changes the poll's messages to those that can be sent. A withheld
 * message comes again after its invisible time, perhaps to another client. In an ordered group it
 * would hold up its message group, so it becomes a dead letter at once. False: none is left, and
 * the op was answered. */
MUST_USE bool grpc_fit_receive(struct grpc_op *op, struct consume_op *poll, PB(Resource) * topic,
    const struct receipt *receipt);
/* For the check of a transaction; a new body lies in `arena`. False: it cannot be sent. */
MUST_USE bool grpc_fit_check(
    struct grpc_op *op, struct arena *arena, PB(Resource) * topic, struct record_message *message);
