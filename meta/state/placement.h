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

/* A plan: what the shards' rows should say next. Shards of a node that leaves or is lost go to the
 * live nodes with the fewest, to cordoned ones only if no other lives. When no shard is on its way,
 * live nodes are evened out: by the number of their shards, and by what these carry where that
 * matters. All of it within a pool: a dedicated instance that has nodes is placed on those, all
 * others on the shared ones. A shard whose owner still serves goes by way of a standby; one whose
 * owner is gone, or whose standby is late, goes at once. */

enum placement_step {
    PLACEMENT_STAY,
    PLACEMENT_MOVE,    /* `to` is desired, and there is no standby */
    PLACEMENT_STANDBY, /* `to` is the standby; -1: nobody is any more */
};

/* Nodes are indexes of the plan's; -1: none of them. */
struct placement_shard {
    struct shard_id id;
    uint64_t pool;            /* in: its instance */
    uint32_t tps;             /* in: what it carries */
    int desired, standby;     /* in */
    bool has_standby;         /* in: its row names one */
    bool is_settled;          /* in: who is desired owns it */
    bool is_served;           /* in: ... and is there, in the life in which it acquired */
    enum placement_step step; /* out */
    int to;                   /* out */
};

struct placement_plan {
    struct placement_node *nodes;   /* in, with load and tps 0: borrowed, changed */
    struct placement_shard *shards; /* in and out: borrowed */
    uint32_t node_count, shard_count;
    bool has_standbys;       /* in: the cluster's format knows them */
    bool is_overdue;         /* in: those that there are have had their time */
    uint32_t assigned_max;   /* in: shards that leave a node that does not stay */
    uint32_t evened_max;     /* in */
    uint64_t slack_tps;      /* in: nodes may differ by so much; 0: loads do not count */
    uint32_t assigned_count; /* out: shards that got another node */
    uint32_t evened_count;   /* out: of them, to even the load out */
    uint32_t standby_count;  /* out: shards that have a standby after these steps */
    uint32_t late_count;     /* out: shards that do not wait for theirs any longer */
    bool is_unfinished;      /* out: another plan is needed, whether rows change or not */
};

/* Shards change their order, by pools. */
void placement_plan_make(struct placement_plan *plan);
