/* Storage nodes come and go amid the faults (option `turnover`): they are added, drained, replaced,
 * and lost with their disks, in zones. A disk is lost only when no row names the one before, so a
 * run may lose more disks than a segment has replicas and still stays within the fault model. */
#pragma once

#include "cluster-tests/sim/harness/sim_operator.h"

enum sim_turnover_state {
    SIM_TURNOVER_SPARE,
    SIM_TURNOVER_IN,
    SIM_TURNOVER_LOST,
    SIM_TURNOVER_GONE
};

struct sim_turnover {
    struct sim_operator *op; /* borrowed */
    struct prng prng;
    uint64_t next_us; /* of the phase under faults */
    enum sim_turnover_state
        states[SIM_NODES_OF_CLUSTER]; /* of storage nodes, by the world's order */
    struct sim_node *liar;            /* whose disk the nemesis damages; NULL: nobody's */
    struct sim_node *lost;            /* the last one; NULL: none yet */
    uint64_t remove_us;               /* a person gives it up then */
    uint32_t named;                   /* as bits: a row named it at the last look */
    uint32_t lost_count, gone_count;
    bool is_calling;
    bool has_moved_open; /* a row of an open segment has named an incoming node */
    struct meta_client_call call;
};

/* Before the world's nodes start. */
uint32_t sim_turnover_spares(const struct sim_options *options);
void sim_turnover_configure(struct sim_node *node);

void sim_turnover_begin(struct sim_turnover *turnover, struct sim_operator *op, uint32_t atlas);
/* Does what is due; when the next thing is, UINT64_MAX: never. */
uint64_t sim_turnover_step(struct sim_turnover *turnover, uint64_t now_us);
/* After the heal: what is lost is removed, and there are enough nodes. */
void sim_turnover_heal(struct sim_turnover *turnover);
/* When all shards are served again. NULL, or an open segment that stays on a node that leaves,
 * or in too few zones. */
const char *sim_turnover_served(struct sim_turnover *turnover);
/* At the end. NULL, or what is wrong: an open segment was moved, a drain has not ended, a zone
 * lacks its copy, or a replica of a sealed segment is not whole. */
const char *sim_turnover_end(struct sim_turnover *turnover);
