/* A second instance beside the one that is judged (--neighbour=1). Its topics, groups and client
 * ids have the same names and its messages other values, so the checkers see one that crosses over.
 * Both are watched for C18 (sim_isolation.h), for which it sends nothing in the first quarter of
 * the faults. It is deleted in the middle of them, under its traffic.
 *
 * With --neighbour=2 it offers many times its quota to their end. Where there are no faults, the
 * first instance has a quota above its load then, and may see no error. */
#pragma once

#include "cluster-tests/sim/harness/sim_client.h"

struct sim_neighbour {
    struct sim_operator *op;     /* borrowed */
    struct sim_clients *clients; /* NULL: the run has no neighbour */
    struct instance_id instance;
    struct sim_clients *judged; /* borrowed */
    struct meta_client_call call;
    struct env_timer timer;
    bool is_calling, is_deleted;
    uint64_t asked_us, deleted_us; /* the first try of the deletion began, the last one ended */
    char why[200];
};

/* Makes it and starts its clients. These three give NULL, or what is wrong. */
const char *sim_neighbour_start(
    struct sim_neighbour *neighbour, struct sim_operator *op, struct sim_clients *judged);
/* When the faults are over. */
const char *sim_neighbour_judge(struct sim_neighbour *neighbour);
/* After the heal: it is deleted, its clients get nothing any more, no node has anything of it,
 * and what it sent before the deletion is billed. */
const char *sim_neighbour_end(struct sim_neighbour *neighbour);
