/* The positions of a group in all its queues, for the calls that show or copy them. */
#pragma once

#include "compute/admin/group_admin.h"
#include "compute/gateway/remoting/admin/remoting_admin.h"

/* Asks all shards, and runs `next` if all have answered. `lag` is valid until that returns. */
void remoting_progress_ask(struct remoting_op *op, struct group_id group,
    void (*next)(struct remoting_op *op, const struct group_lag *lag));
/* Returns zeroes for a queue that has never had a message. */
struct group_queue remoting_progress_queue(
    const struct group_lag *lag, struct topic_id topic, uint32_t queue);
