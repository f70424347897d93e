/* What goes wrong in a run, and when: a list drawn from the seed before it starts, so that a run
 * without the n-th entry is the same run in everything else. */
#pragma once

#include "cluster-tests/sim/scenarios/cluster/sim_drain.h"
#include "cluster-tests/sim/scenarios/cluster/sim_grey.h"
#include "cluster-tests/sim/scenarios/cluster/sim_scrub.h"
#include "cluster-tests/sim/scenarios/cluster/sim_stale.h"
#include "cluster-tests/sim/scenarios/cluster/sim_survivor.h"
#include "cluster-tests/sim/scenarios/cluster/sim_turnover.h"
#include "cluster-tests/sim/scenarios/cluster/sim_voters.h"
#include "cluster-tests/sim/harness/sim_world.h"

#define SIM_OPS_MAX 1024

struct sim_op {
    uint64_t at_us, until_us; /* of the phase under faults */
    enum sim_fault fault;
    uint32_t nodes; /* a set: bit i is the world's node i */
    uint32_t
        others; /* CUT, ONE_WAY, RESET: the other side; bit SIM_NODES_OF_CLUSTER + i: machine */
    uint64_t argument; /* MID_OP, DISK: the n-th; CLOCK: ms; SLOW: factor; ROT: seed */
    bool is_omitted, is_begun, is_over;
};

struct sim_nemesis {
    struct sim_world *world;
    struct sim_op ops[SIM_OPS_MAX];
    uint32_t count;
    uint32_t begun[SIM_FAULT_COUNT];
    uint32_t atlas;  /* the storage node whose disk may lie: index in the world */
    bool has_lied;   /* it did: rot, or emptied. One that says that it failed does not */
    uint32_t clocks; /* the set of those that step */
    uint32_t full;   /* whose disks stay full, with stays_full */
    struct sim_drain drain;
    struct sim_voters voters;
    struct sim_turnover turnover;
    struct sim_scrub scrub;
    struct sim_grey grey;
    struct sim_stale stale;
    struct sim_survivor *survivor; /* or NULL */
    struct sim_grow *grow;         /* or NULL */
};

void sim_nemesis_draw(struct sim_nemesis *nemesis, struct sim_world *world);
/* Gives the faults that an operator causes their operator. Call it after the draw. */
void sim_nemesis_begin(struct sim_nemesis *nemesis, struct sim_operator *op);
/* Begins and ends what is due at `now_us` of the phase under faults. Returns when the next is. */
uint64_t sim_nemesis_step(struct sim_nemesis *nemesis, uint64_t now_us);
/* Runs the world for so long, with all that goes wrong meanwhile. */
void sim_nemesis_run(struct sim_nemesis *nemesis, uint64_t ms);
/* Nothing is in the way of anybody: wrong clocks are not, nor a disk that stays full. Nodes that
 * are down are another matter. */
bool sim_nemesis_is_calm(const struct sim_nemesis *nemesis);
/* Counts the faults that have stopped a storage node or damaged its disk. */
uint32_t sim_nemesis_storage_failures(const struct sim_nemesis *nemesis);
/* Ends everything; all nodes are let go. */
void sim_nemesis_heal(struct sim_nemesis *nemesis);
void sim_nemesis_print(const struct sim_nemesis *nemesis, uint32_t op, FILE *out);
