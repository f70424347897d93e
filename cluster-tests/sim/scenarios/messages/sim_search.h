/* With --search=1 messages have keys, and an operator looks for those that were sent, by id and by
 * key, amid the faults and after them. It asks as `tidectl` does, in pages of one hit, each through
 * any compute node. The judge has the rule (check_search.c). */
#pragma once

#include "cluster-tests/sim/harness/sim_client.h"

#define SIM_SEARCH_TEXT_BYTES 40

struct sim_search;

/* NULL without the option. */
struct sim_search *sim_search_start(struct sim_operator *op, struct sim_clients *clients);
/* After the heal: some more searches have to end. Then it is gone. What is wrong, or NULL. */
const char *sim_search_end(struct sim_search *search);
void sim_search_key(uint64_t value, char out[SIM_SEARCH_TEXT_BYTES]);
