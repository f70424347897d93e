/* Metadata nodes come and go amid the faults (option `voters`): they join, are promoted and
 * removed, hand the lead over, take snapshots, and lose their disks. The operator asks for anything
 * at any time, and leaves it to the leader to refuse. Only a disk is lost with care: one at a time,
 * and where a majority stays. Removed nodes are left running. */
#pragma once

#include "cluster-tests/sim/harness/sim_operator.h"
#include "net/proto/voters.h"

#define SIM_VOTERS_HOSTS 6
#define SIM_VOTERS_IDS   256

struct sim_voters {
    struct sim_operator *op; /* borrowed */
    struct prng prng;
    uint64_t next_us; /* of the phase under faults */
    uint32_t born_count;
    uint32_t born[SIM_VOTERS_HOSTS + 1]; /* by a node's number: the how-manieth it is */
    uint32_t leaving;                    /* by number, as bits: a removal may be under way */
    struct sim_node *lost;               /* its disk is gone, and it is not removed yet */
    struct uuid disks[SIM_VOTERS_IDS];   /* by voter id, of committed configurations */
    bool has_voted[SIM_VOTERS_IDS];      /* the same */
    struct sim_node *target;             /* of `call`; NULL: there is none */
    struct voters_change change;
    uint8_t payload[VOTERS_CHANGE_BYTES];
    struct meta_client_call call;
    char wrong[200];
};

/* Hosts that the world has besides, for newcomers. */
uint32_t sim_voters_spares(const struct sim_options *options);
void sim_voters_begin(struct sim_voters *voters, struct sim_operator *op);
/* Does what is due; when the next thing is, UINT64_MAX: never. */
uint64_t sim_voters_step(struct sim_voters *voters, uint64_t now_us);
/* After the heal: all who are there catch up, and then every one of them is replaced. NULL, or what
 * is wrong. */
const char *sim_voters_end(struct sim_voters *voters);
/* Adds two voters to a survivor whose fellow voters are marked as removed. With `reuses_hosts`, the
 * new ones get the old ones' addresses. Returns what is wrong, or NULL. */
const char *sim_voters_regrow(struct sim_voters *voters, bool reuses_hosts);
