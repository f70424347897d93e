/* Core: what the shards' rows should say next. Shards of a node that leaves or is lost go to the
 * live nodes with the fewest, to cordoned ones only if no other lives. When no shard is on its way,
 * live nodes are evened out: by the number of their shards, and by what these carry where that
 * matters (placement_load.h). All of it within a pool: a dedicated instance that has nodes is
 * placed on those, all others on the shared ones. A shard whose owner still serves goes by way of a
 * standby; one whose owner is gone, or whose standby is late, goes at once. */
#pragma once

#include "meta/state/placement.h"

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
