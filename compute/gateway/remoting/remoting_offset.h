/* The part of remoting_offset.c that other requests use too. */
#pragma once

#include "compute/gateway/remoting/remoting_op.h"

/* Checks the rights, and asks the shard where the request's group starts in the request's queue.
 * For `done`, the request's state is a queue_op with the result in `query`. */
void remoting_offset_find_start(struct remoting_op *op, request_next done);
