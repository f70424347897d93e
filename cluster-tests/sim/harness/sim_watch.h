/* What a run is looked at for while it goes on: errors that nodes log, and shards that are not
 * served although nothing is in the way. */
#pragma once

#include "cluster-tests/sim/harness/sim_nemesis.h"
#include "cluster-tests/sim/harness/sim_operator.h"

/* C20, for each shard: nothing is in the way for so long, and it is served. */
#define SIM_UNSERVED_MS_MAX 10000u
/* With a trouble_ms more, if two thirds of a set are gone. */
#define SIM_ROLLING_MS_MAX 5000u
/* Whatever the nodes' clocks say. */
#define SIM_TIME_APART_MS_MAX 1000u

struct sim_watch {
    struct sim_world *world;       /* borrowed, as the next two */
    const struct sim_operator *op; /* NULL: the cluster is being set up */
    const struct sim_nemesis *nemesis;
    uint64_t calm_ns;                     /* since when nothing is in the way; 0: something is */
    uint64_t served_ns[SIM_SHARDS_MAX];   /* in the operator's order */
    uint64_t unserved_ms, unserved_shard; /* the longest time, and whose */
    uint64_t
        rolling_ns[SIM_SHARDS_MAX];     /* since when it rolls, with storage nodes to go to; or 0 */
    uint64_t rolling_ms, rolling_shard; /* the longest time, and whose */
    uint64_t time_apart_ms;      /* how far a compute node's cluster time was from the true time */
    bool is_time_guessed;        /* a leader reached no two clocks that agreed */
    uint64_t term, leader_count; /* of the last metadata leader; how many there were */
    char error[240];             /* the first that a node had no right to; the world counts them */
};

/* From then on the world calls it. */
void sim_watch_open(struct sim_watch *watch, struct sim_world *world);
/* The cluster is there: shards are looked at, too. */
void sim_watch_begin(
    struct sim_watch *watch, const struct sim_operator *op, const struct sim_nemesis *nemesis);
