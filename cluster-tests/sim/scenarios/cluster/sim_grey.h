/* Grey failures (option `grey`): faults that last, and that leave the process running. An episode
 * has one or two of them, and ends a little after the cluster should have recovered.
 *
 * Judged, unless the nemesis adds faults of its own:
 *  - Liveness. While a majority of voters, all storage nodes but one, and one compute node are well
 *    and reach each other, every shard serves within SIM_GREY_SERVE_MS of the last fault. A shard
 *    serves if its latest owner reaches an ack quorum and makes progress, and if every compute node
 *    that takes clients reaches that owner. The truth about links and disks is the simulation's.
 *  - No flapping. An episode changes each owner and the leader a few times at most. A fault that
 *    hits all nodes alike changes none.
 *  - After the heal every compute node takes clients and owns its part of the shards again. */
#pragma once

#include "cluster-tests/sim/harness/sim_operator.h"

#define SIM_GREY_SERVE_MS 10000u

/* Values of the option. */
enum sim_grey_aim {
    SIM_GREY_ANY = 1,     /* one of those below, and often a second fault of any kind */
    SIM_GREY_OWNER,       /* an owner is cut from storage, wholly or for large packets */
    SIM_GREY_ISOLATION,   /* a compute node or a zone is cut from all others, or from one role */
    SIM_GREY_LEADER,      /* the leader is cut from the compute nodes, or from storage */
    SIM_GREY_LEADER_DISK, /* a voter's disk is full or hangs, and an owner dies */
    SIM_GREY_RESTORED,    /* a storage directory goes back in time, and another node stops */
    SIM_GREY_ALIKE,       /* all nodes of a role are hit alike, or all links have jitter */
    SIM_GREY_RANDOM,      /* any node is cut from any role, or its disk hangs */
};

struct sim_nemesis;

struct sim_grey_shard {
    uint64_t epoch, lac;
    uint64_t progress_ms; /* when nothing waited, or something became durable */
    const struct sim_node *owner;
    uint32_t move_count; /* in this episode */
};

struct sim_grey {
    struct sim_operator *op; /* borrowed, as the next; NULL: the option is off */
    struct sim_nemesis *nemesis;
    struct prng prng;
    enum sim_grey_aim aim; /* of this episode */
    uint32_t step;         /* of this episode: 0 before it, then the faults that it has had */
    uint32_t episode_count;
    uint64_t next_us;

    /* The faults in force. Nodes are bits, by the world's order. */
    uint32_t broken[SIM_NODES_OF_CLUSTER]; /* to which others a node's link is cut or lossy */
    uint32_t bad_disks, stopped;
    bool is_alike;        /* no role may move */
    bool must_keep_going; /* shards serve although no working set is left */

    struct sim_grey_shard shards[SIM_SHARDS_MAX];
    uint64_t term;
    uint32_t election_count; /* in this episode */
    uint64_t served_ms;      /* when all was served last, or a fault began */
    uint64_t unserved_ms;    /* the longest wait */
    char why[240];           /* the first breach */
};

/* Sets the other options to a light load without other faults. */
void sim_grey_draw(struct sim_options *options);
void sim_grey_begin(struct sim_grey *grey, struct sim_operator *op, struct sim_nemesis *nemesis);
/* In the phase under faults; returns when it wants to be called next. */
uint64_t sim_grey_step(struct sim_grey *grey, uint64_t now_us);
bool sim_grey_is_calm(const struct sim_grey *grey);
void sim_grey_heal(struct sim_grey *grey);
/* After the heal. NULL, or what did not serve or did not settle. */
const char *sim_grey_end(struct sim_grey *grey);
