/* The options of one simulated run: drawn from the seed, printed with it, each may be set by hand.
 */
#pragma once

#include <stdio.h>

#include "base/status.h"

/* What the nemesis may do; a seed leaves a drawn half of them out. */
enum sim_fault {
    SIM_FAULT_POWER,  /* power cut of a set of machines */
    SIM_FAULT_KILL,   /* kill -9 of a set of processes */
    SIM_FAULT_MID_OP, /* power cut in the midst of the n-th next disk operation */
    SIM_FAULT_PAUSE,  /* SIGSTOP, later SIGCONT */
    SIM_FAULT_CUT,    /* a machine from a set of others, both ways */
    SIM_FAULT_ONE_WAY,
    SIM_FAULT_RESET, /* all connections of two machines */
    SIM_FAULT_SLOW,  /* a disk takes up to 100 times as long */
    SIM_FAULT_CLOCK, /* wall clocks step by up to an hour: one, some by different amounts, or all */
    SIM_FAULT_DISK,  /* a write or sync fails; one storage node of the run, the atlas's */
    SIM_FAULT_ROT,   /* bits of a journal rot while its node is down; the atlas's node */
    SIM_FAULT_FULL,  /* a disk has no more space for a while */
    SIM_FAULT_WIPE,  /* a storage node comes back with an empty disk; the atlas's */
    SIM_FAULT_COUNT,
};

struct sim_options {
    uint64_t seed;
    const char *bug;  /* planted in all nodes, or NULL: base/bug.h */
    uint64_t seconds; /* of the phase under faults */
    uint64_t faults;  /* bit (1 << enum sim_fault) */
#define SIM_OPTION(name, low, high, about) uint64_t name;
#include "cluster-tests/sim/harness/sim_options.def"
#undef SIM_OPTION
};

void sim_options_draw(struct sim_options *options, uint64_t seed, uint64_t seconds);
/* "--name=value"; INVALID: no such option, or no number. Also --faults=power,cut (none: empty). */
MUST_USE enum status sim_options_set(struct sim_options *options, const char *argument);
void sim_options_print(const struct sim_options *options, FILE *out);
void sim_options_help(FILE *out);
const char *sim_fault_name(enum sim_fault fault);
