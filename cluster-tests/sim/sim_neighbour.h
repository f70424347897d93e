/* A second instance beside the one that is judged (--neighbour=1). Its topics, groups and client
 * ids have the same names and its messages other values, so the checkers see one that crosses over.
 * It is deleted in the middle of the faults, under its traffic. */
#pragma once

#include "cluster-tests/sim/sim_client.h"

struct sim_neighbour {
    struct sim_operator *op;     /* borrowed */
    struct sim_clients *clients; /* NULL: the run has no neighbour */
    struct instance_id instance;
    struct stub_meta_call call;
    struct env_timer timer;
    bool is_calling, is_deleted;
    char why[200];
};

/* Makes it and starts its clients. These two give NULL, or what is wrong. */
const char *sim_neighbour_start(struct sim_neighbour *neighbour, struct sim_operator *op);
/* After the heal: it is deleted, its clients get nothing any more, and no node has anything of it.
 */
const char *sim_neighbour_end(struct sim_neighbour *neighbour);
