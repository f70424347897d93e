/* PRIORITY messages at the gateway. A topic has as many levels as queues: a message's queue is its
 * priority, and the last queue takes all that is higher. */
#pragma once

#include "compute/gateway/grpc/grpc_private.h"

static inline uint32_t grpc_priority_queue(
    const struct view_topic *topic, const struct record_message *message)
{
    return (uint32_t)u64_min(message->priority, topic->queue_count - 1);
}

/* False: the op was refused. */
MUST_USE bool grpc_priority_check_send(struct grpc_op *op, const struct view_topic *topic,
    const struct record_message *messages, uint32_t count);
