/* For relay.c and relay_interest.c. */
#pragma once

#include "compute/router/relay.h"

struct relay {
    struct compute_node *node; /* borrowed */
    struct env *env;
    struct stub_peers *peers;
    struct relay_call *calls;
    struct relay_interest *interests;
    struct env_timer timer; /* stale calls, lost interests */
    bool is_timing, is_stopping;
    void (*done)(void *context);
    void *context;
};

/* The timer comes soon, once for all that asked. */
void relay_look_later(struct relay *relay);
/* Those that are at no shard. */
void relay_interest_place_lost(struct relay *relay);
/* Another node owns the shard than the one they wait at. */
void relay_interest_follow(struct relay *relay, const struct view_shard *row);
