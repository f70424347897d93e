/* Core: the replica set of a new segment, from format 9 on. Nodes that serve come before zones: a
 * copy in the wrong zone is moved later, one on a node that is down is not made at all. It runs in
 * the state machine, so what it chooses is part of the format. */
#pragma once

#include "base/status.h"
#include "net/proto/meta_rpc.h"

/* In the order in which they are taken. */
enum placement_rank {
    PLACEMENT_KEPT, /* the owner goes on with it */
    PLACEMENT_LIVE,
    PLACEMENT_LEFT, /* live, but the owner rolls away from it */
    PLACEMENT_FULL,
    PLACEMENT_DOWN,
    PLACEMENT_LEAVING, /* drained and there: before those that are down, if a quorum needs it */
    PLACEMENT_GONE,    /* removed, or drained and down */
};

struct placement_member {
    struct uuid uuid;
    uint64_t zone; /* placement_set_zone() */
    enum placement_rank rank;
    bool is_wished; /* before others of its rank, zones permitting */
};

/* Equal for nodes of one zone. One that has told none is a zone of its own. */
uint64_t placement_set_zone(const struct meta_node *node);
/* `spread` turns the choice among equals, so that all nodes get their part. UNAVAILABLE: fewer than
 * `replicas` nodes at all, or fewer than `quorum` there. */
MUST_USE enum status placement_set_choose(const struct placement_member *nodes, uint32_t count,
    uint32_t replicas, uint32_t quorum, uint64_t spread, struct uuid out[REPLICAS_MAX]);
