/* Scrub (option `scrub`). At the end of a run some blocks of one storage node rot while it serves,
 * and nobody reads them. After a scrub and some quiet time that node has to give every block that
 * another replica gives.
 *
 *   1  scrubs come every few seconds, also amid the faults
 *   2  only the operator starts one, and the node is killed in the middle of it */
#pragma once

#include "cluster-tests/sim/sim_nemesis.h"
#include "cluster-tests/sim/sim_operator.h"

void sim_scrub_configure(const struct sim_options *options, struct storage_config *config);
/* NULL, or what is wrong. */
const char *sim_scrub_end(struct sim_operator *op, struct sim_nemesis *nemesis);
