/* Scrub (option `scrub`). Blocks of one storage node rot while it serves: now and then amid the
 * faults, and some more at the end of the run, when nobody reads them. After a scrub and some quiet
 * time that node has to give every block that another replica gives.
 *
 *   1  scrubs come every few seconds, also amid the faults
 *   2  only the operator starts one, and the node is killed in the middle of it */
#pragma once

#include "cluster-tests/sim/harness/sim_operator.h"

struct sim_nemesis;

struct sim_scrub {
    struct sim_operator *op; /* borrowed; NULL: the option is off */
    struct prng prng;
    uint64_t next_us; /* of the phase under faults */
};

void sim_scrub_configure(const struct sim_options *options, struct storage_config *config);
void sim_scrub_begin(struct sim_scrub *scrub, struct sim_operator *op);
/* Does what is due; when the next thing is, UINT64_MAX: never. */
uint64_t sim_scrub_step(struct sim_nemesis *nemesis, uint64_t now_us);
/* Adds what the node has mended since the last call to the world's deeds. */
void sim_scrub_count(struct sim_node *node);
/* NULL, or what is wrong. */
const char *sim_scrub_end(struct sim_operator *op, struct sim_nemesis *nemesis);
