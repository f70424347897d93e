/* A store and a state machine on a simulated disk, without a loop: commands in, answers out. */
#pragma once

#include <criterion/criterion.h>

#include "base/env_sim/env_sim.h"
#include "base/sql.h"
#include "meta/state/fsm.h"

struct fsm_fixture {
    struct env_sim_world *world;
    struct env_sim_node *node;
    struct env *env;
    struct store *store;
    struct fsm *fsm;
    uint64_t index;
    uint64_t max_requests; /* in; 0: the store's default */
    uint64_t seed;         /* in */
    uint8_t request;       /* of the next command; counted up */
};

struct fsm_heard {
    enum status status;
    char text[META_TEXT_BYTES_MAX + 1];
    uint32_t row_count;
    struct meta_row rows[8]; /* the first ones; slices borrowed from bytes */
    uint8_t bytes[16384];
};

void fsm_fixture_init(struct fsm_fixture *fixture);
void fsm_fixture_deinit(struct fsm_fixture *fixture);
void fsm_fixture_reopen(
    struct fsm_fixture *fixture); /* closes and opens the store: its hash is proven */
/* Applies and commits; a request id is drawn if the command has none. */
enum status fsm_fixture_apply(
    struct fsm_fixture *fixture, const struct meta_command *command, struct fsm_heard *heard);
/* Makes the cluster, if there is none, and gives it this format. */
void fsm_fixture_raise(struct fsm_fixture *fixture, uint32_t format);
/* "Sealed once", "one owner per epoch" and "one open segment" (docs/internals/invariants.md), over
 * all shards and segments as they are stored. */
void fsm_fixture_invariants(struct fsm_fixture *fixture);
