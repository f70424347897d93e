/* Lets a test measure a simulated world: which node runs, and which bytes it sends. An observer
 * only looks, so a run is the same with and without one. Nodes are numbered from 0, in the order of
 * env_sim_node_add(). */
#pragma once

#include "base/env_sim/env_sim.h"

/* One direction of a stream. */
struct env_sim_tap {
    uint32_t from_index, to_index;
    uint16_t port;      /* at which the stream was accepted */
    uint64_t state[10]; /* belongs to the observer, and is zero at first */
};

/* Each function may be NULL. */
struct env_sim_observer {
    /* Called before each event of a node, and again with `is_done` after it. */
    void (*on_event)(void *context, uint32_t node_index, bool is_done);
    /* Called with all bytes that a node writes to a stream, in their order. */
    void (*on_write)(void *context, struct env_sim_tap *tap, struct bytes bytes);
    void *context;
};

void env_sim_observe(struct env_sim_world *world, const struct env_sim_observer *observer);
