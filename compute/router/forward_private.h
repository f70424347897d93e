/* For forward.c and forward_interest.c. */
#pragma once

#include "compute/router/forward.h"

struct forwarder {
    struct compute_node *node; /* borrowed */
    struct env *env;
    struct rpc_peers *peers;
    struct forward_call *calls;
    struct forward_interest *interests;
    struct env_timer timer; /* stale calls, lost interests */
    bool is_timing, is_stopping;
    void (*done)(void *context);
    void *context;
};

/* The timer comes soon, once for all that asked. */
void forward_look_later(struct forwarder *forwarder);
/* Those that are at no shard. */
void forward_interest_place_lost(struct forwarder *forwarder);
/* Another node owns the shard than the one they wait at. */
void forward_interest_follow(struct forwarder *forwarder, const struct view_shard *row);
