/* The figures of one size of the cluster: how they are printed, and how much they may grow. */
#pragma once

#include "cluster-tests/sim/scale/scale_load.h"
#include "cluster-tests/sim/scale/scale_meter.h"

enum scale_phase_kind {
    SCALE_GROWTH,   /* nodes and instances are added, until the shards are spread evenly */
    SCALE_CALM,     /* the base load */
    SCALE_FAILOVER, /* from the loss of the leader's zone until every shard is served */
    SCALE_OUTAGE,   /* the zone is still lost */
    SCALE_RETURN,   /* from the return of the zone until the shards are spread evenly */
    SCALE_REPAIR,   /* until each segment has a replica in every zone again */
    SCALE_CUT,      /* from the cut of one link until a compute node has noticed it */
    SCALE_PHASE_COUNT,
};

struct scale_report {
    struct scale_size size;
    struct scale_phase phases[SCALE_PHASE_COUNT];
    struct scale_state state; /* after the calm phase */
    struct scale_load_counts load;
};

void scale_report_print_phase(const struct scale_report *report, enum scale_phase_kind kind);
void scale_report_print_end(const struct scale_report *report);
/* Fails the run if a count has grown faster than the cluster between the two reports. */
void scale_report_check(const struct scale_cluster *cluster, const struct scale_report *small,
    const struct scale_report *large);
