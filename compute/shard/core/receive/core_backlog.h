/* Core. A group's queues lie side by side in the log, and share the blocks of a backlog. If each
 * had its next block loaded they would drift apart, and every block would be loaded for each.
 * So loads go by the hindmost of the queues that are close together. */
#pragma once

#include "compute/shard/core/ops/receive_work.h"

#define BACKLOG_NEAR_BLOCKS 1024u

struct backlog_hindmost {
    struct consumption *group; /* in that queue; NULL: there is none */
    uint64_t position;         /* its next fresh message is not before this block */
    bool is_loaded;
};

/* Of the receive's queues that have fresh messages to give, near and before `position`. */
struct backlog_hindmost core_backlog_hindmost(
    struct shard_core *core, const struct receive_work *work, uint64_t position);
/* The receive waits for a block with fresh messages: now it is the hindmost queue's. If that one is
 * loaded, a receive that has messages waits for none that might push it out. True: the queues get
 * further with what is in memory, and should be looked at first. */
bool core_backlog_steer(struct shard_core *core, struct receive_work *work);
