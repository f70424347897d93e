/* Core: how many compute nodes the traffic needs, and what each node is for
 * (docs/operating/scaling.md). A *pool* is the nodes among which some shards are placed: the shared
 * pool, and one for each dedicated instance. Once a second it is told what each instance needs; at
 * any time it is shown the nodes as they are, and says what should become of them. It keeps nothing
 * that a new leader would miss: that one begins with the nodes that are there, and a whole
 * window. */
#pragma once

#include "meta/capacity/core/shortage.h"
#include "meta/elastic/core/headroom.h"
#include "meta/elastic/core/lasting.h"
#include "net/proto/ids.h"
#include "net/proto/pool.h"

struct pools_rules {
    uint32_t node_tps;
    uint32_t min_count, max_count;
    uint64_t window_ms;  /* a node leaves after so long without need */
    uint64_t start_ms;   /* a node that was asked for is late after it */
    bool is_provisioned; /* else nodes neither come nor go */
};

enum pools_state {
    POOLS_AWAY, /* lost, leaving or not serving yet: its name can be asked for */
    POOLS_SERVING,
    POOLS_SURPLUS, /* can be taken back */
    POOLS_BARRED,  /* cordoned or drained: neither counted nor asked for */
};

struct pools_node {
    uint32_t ordinal;       /* 0: no provisioner can start it, so it is never surplus */
    enum pools_state state; /* in and out */
    uint64_t dedicated_to;  /* in and out */
};

/* One instance in one second. */
struct pools_demand {
    uint64_t dedicated_to; /* its id, or 0 for the shared pool */
    uint32_t shard_count;
    uint64_t held_tps;   /* what it has or may use now */
    uint64_t wanted_tps; /* the same after the scale-out that is under way */
    bool has_slept; /* it may be awake for a moment only: its own node comes with its traffic */
    /* Its traffic, scaled up by as much as nodes saturate below node_tps; 0: they do not. */
    uint64_t scaled_tps;
    /* What its clients ask for in this second. A threshold stays high long after a burst, so only
     * this figure says whether nodes are missing. */
    uint64_t traffic_tps;
    bool is_stopped; /* its clients are throttled, because a scale-out waits */
    struct instance_id instance;
};

struct pool {
    uint64_t instance; /* 0: shared */
    uint64_t held_tps, wanted_tps, shard_count;
    uint64_t extra_tps; /* by which scaled_tps exceeds wanted_tps */
    uint32_t wanted;    /* nodes, the most that were needed within the window */
    uint32_t lower;     /* the most since fewer are needed */
    uint64_t lower_since_ms;
    uint32_t given;   /* of the nodes that there can be */
    uint32_t serving; /* as last shown */

    enum pool_resource resource;                    /* it decides `wanted` */
    uint32_t use_sums[POOL_LIMIT_COUNT], use_count; /* of the nodes in this second */
    struct headroom headrooms[POOL_LIMIT_COUNT];
    uint64_t traffic_tps, busiest_tps;
    struct instance_id busiest;
    bool is_stopped;
    struct lasting lack;
    struct shortage shortage; /* of the last second in which nodes were missing */
};

struct pools {
    /* out */
    struct pools_rules rules;
    uint32_t wanted;             /* nodes in all, within the bounds */
    uint32_t serving;            /* as last shown */
    struct pool_names desired;   /* should run */
    bool is_late;                /* some of them have had their time */
    uint8_t reason;              /* enum pool_reason: why `wanted` changed last */
    uint32_t tps;                /* of the last second */
    enum pool_resource resource; /* it decides `wanted` */

    /* private */
    struct pool all[POOL_NODES_MAX]; /* the first is the shared one */
    uint32_t count;
    bool has_second; /* else `wanted` of the leader before is not divided yet */
    struct pools_name {
        uint64_t asked_ms;   /* 0: it is not asked for */
        uint64_t serving_ms; /* 0: it does not serve */
    } names[POOL_NODES_MAX + 1];
};

/* `wanted`: by the leader before. */
void pools_init(struct pools *pools, const struct pools_rules *rules, uint32_t wanted,
    const struct pools_node *nodes, uint32_t node_count);

/* A second: begin, each instance that is awake, each node that serves, end. */
void pools_second_begin(struct pools *pools);
void pools_second_add(struct pools *pools, const struct pools_demand *demand);
void pools_second_add_node(
    struct pools *pools, uint64_t dedicated_to, const struct pool_uses *uses);
void pools_second_end(struct pools *pools, uint64_t now_ms);

/* Changes the nodes to what they should be, and names those that should run. `now_ms` is not 0. */
void pools_plan(struct pools *pools, struct pools_node *nodes, uint32_t count, uint64_t now_ms);

/* Lists the pools whose load has needed more nodes than they have for a while. */
void pools_shortages(const struct pools *pools, struct shortages *out);

/* What the shared nodes that serve carry beyond what instances hold. */
uint64_t pools_spare_tps(const struct pools *pools);
/* An instance's threshold has risen into that. */
void pools_take_spare(struct pools *pools, uint64_t tps);
/* Why no more shared nodes come: CAPACITY_STOP_*; 0: they are on their way. */
uint8_t pools_stop(const struct pools *pools);
