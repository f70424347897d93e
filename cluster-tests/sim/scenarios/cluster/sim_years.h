/* Years of a cluster's life in one run (option `years`). The seed draws two or more of `turnover`,
 * `voters`, `scrub`, `joins` and `restore`, and perhaps `audit`. They go on at once amid the
 * faults, and each is judged as it is alone. An option only asks for things: what came of it is
 * counted here, in runs of any kind. */
#pragma once

#include "cluster-tests/sim/harness/sim_options.h"

enum sim_deed {
    SIM_DEED_DRAIN,   /* no row names a drained storage node any more */
    SIM_DEED_REPLACE, /* the same of one that had a successor, or was lost with its disk */
    SIM_DEED_MEND,    /* a scrub has mended a block */
    SIM_DEED_VOTERS,  /* a committed configuration has one voter more, or one member less */
    SIM_DEED_JOIN,    /* a token has let a newcomer in */
    SIM_DEED_RESTORE,
    SIM_DEED_UPGRADE, /* finalized */
    SIM_DEED_COUNT,
};

struct sim_years_figures {
    uint64_t done[SIM_DEED_COUNT];
    uint64_t amid[SIM_DEED_COUNT]; /* of these, before the heal */
    /* Of a sum: runs with two kinds or more. Drains and replacements are one kind. */
    uint64_t mixed_count, mixed_amid_count;
};

void sim_years_draw(struct sim_options *options);
void sim_years_add(struct sim_years_figures *sum, const struct sim_years_figures *run);
/* Nothing, if nothing was done. */
void sim_years_print(const struct sim_years_figures *figures, FILE *out);
