/* The state of a metadata node, as its parts see it. A part can read the state, stop the node after
 * a fatal error, and report that it has become idle. Only the node (meta/node/) changes the state,
 * and no part includes the node's headers. */
#pragma once

#include "base/sm.h"
#include "base/status.h"

#define NODE_REASON_BYTES 1024

enum metadata_node_state {
    NODE_CREATED,
    NODE_MAKING_DIR,
    NODE_LOCKING,
    NODE_MEASURING,
    NODE_READING_ID,
    NODE_LISTING,
    NODE_WRITING_NEW_ID,
    NODE_WIPING,
    NODE_SYNCING_FOUND,
    NODE_OPENING_RAFT,
    NODE_SYNCING_DIR,
    NODE_SYNCING_PARENT,
    NODE_WRITING_ID,
    NODE_STARTING_RAFT, /* one of several: until it knows who they are */
    NODE_REGISTERING,   /* alone; one of several does it while it serves */
    NODE_SERVING,
    NODE_FAILED, /* told; waits to be closed */
    NODE_CLOSING,
    NODE_STATE_COUNT,
};

struct lifecycle {
    const struct sm *sm; /* borrowed: the node's enum metadata_node_state */
    void (*fail)(void *context, enum status status, const char *reason);
    void (*on_idle)(void *context);
    void *context;
};

static inline bool lifecycle_is(const struct lifecycle *life, enum metadata_node_state state)
{
    return life->sm->now == state;
}

/* Stops the node with a message for the operator. The node may begin to close inside this call. */
void lifecycle_fail(const struct lifecycle *life, enum status status, const char *format, ...)
    PRINTF_LIKE(3, 4);
/* Reports that a part's last operation has ended, so that the node can continue to close.
 * Precondition: the state is NODE_CLOSING. */
void lifecycle_on_idle(const struct lifecycle *life);
