/* With --elastic=1 the autoscaler has a provisioner, and the traffic is a tide. Amid the faults
 * the provisioner also starts nothing, or everything. Rows are judged as they come: the bounds, no
 * flapping, no threshold before its nodes. After the heal the nodes have to follow one whole tide;
 * then the cluster goes on without a provisioner, and with all nodes. */
#pragma once

#include "cluster-tests/sim/harness/sim_client.h"

enum sim_provisioner { SIM_BRINGS_NAMED, SIM_BRINGS_NONE, SIM_BRINGS_ALL };

struct sim_elastic {
    struct sim_world *world; /* NULL: not in this run */
    struct sim_operator *op;
    struct prng prng;
    struct env_timer timer;
    uint64_t flood_think_ms, turn_ms;
    uint32_t node_tps, max_count;
    bool is_healed;
    bool has_pools; /* each of them has a window of its own */
    enum sim_provisioner provisioner;

    /* as rows say */
    struct pool_names desired;
    struct capacity_change last;
    uint32_t wanted;
    uint32_t serving;         /* bit n: compute-n */
    uint32_t serving_most[2]; /* at once, since the instance's last row and the one before */
    struct capacity capacity;
    char why[200];
};

/* Before the cluster is set up. */
void sim_elastic_open(struct sim_elastic *elastic, struct sim_operator *op);
/* Each of these: what is wrong, or NULL. */
const char *sim_elastic_begin(struct sim_elastic *elastic);
const char *sim_elastic_end(struct sim_elastic *elastic, struct sim_clients *clients);
