/* Core: shards to owners, replica sets to storage nodes. Deterministic: nodes come sorted by id,
 * ties go to the lowest. It never decides safety: a wrong guess costs an epoch or a roll. */
#pragma once

#include "base/status.h"
#include "net/proto/ids.h"
#include "net/proto/limits.h"

#define PLACEMENT_NODES_MAX 1024

struct placement_node {
    struct uuid uuid;
    uint32_t id;
    bool is_live;
    bool is_draining; /* there, but full, or its disk failed: the last of those that are there */
    bool is_cordoned; /* compute: it serves, and is not live for further shards */
    uint32_t load;    /* shards it should own; counted up by placement_owner() */
    uint64_t tps;     /* compute: what those carry */
    uint64_t pool;    /* compute: the instance that it is dedicated to; 0: it is shared */
};

/* The live node with the fewest shards, whose load then counts one more; -1: none is live. */
int placement_owner(struct placement_node *nodes, uint32_t count);
/* The live nodes with the most and the fewest shards, if they differ by two or more. */
bool placement_move(const struct placement_node *nodes, uint32_t count, int *from, int *to);
/* Live nodes first, then draining ones, then those that are down, each group in the order of ids
 * from a place that `spread` gives: so sets of different shards differ. UNAVAILABLE: fewer than
 * `replicas` nodes at all, or fewer than `quorum` there (a set is never made smaller). */
MUST_USE enum status placement_replicas(const struct placement_node *nodes, uint32_t count,
    uint32_t replicas, uint32_t quorum, uint64_t spread, struct uuid out[REPLICAS_MAX]);
