/* Counts the work and the traffic of a simulated cluster during one phase of a run. All counts
 * depend only on the seed. CPU times depend on the machine, so no check uses them. */
#pragma once

#include "cluster-tests/sim/scale/scale_cluster.h"

enum scale_traffic {
    SCALE_HEARTBEATS, /* META_RENEW and WITNESS_REPORT */
    SCALE_WATCHES,
    SCALE_PROBES,   /* compute/reach.h */
    SCALE_REPORTS,  /* all other calls to the voters that are not commands */
    SCALE_COMMANDS, /* and Raft */
    SCALE_DATA,     /* clients, forwarded requests, appends and reads */
    SCALE_TRAFFIC_COUNT,
};

struct scale_work {
    uint64_t event_count;
    uint64_t read_count;     /* rows that a voter has read from its state */
    uint64_t cpu_ns;         /* in the node's events, including the simulated disk and network */
    uint64_t longest_cpu_ns; /* of one event */
};

struct scale_phase {
    uint64_t duration_ms;
    uint64_t traffic_bytes[SCALE_TRAFFIC_COUNT]; /* in the whole cluster, in both directions */
    uint64_t command_count;                      /* entries of the Raft log */
    struct scale_work leader;                    /* the voter that leads when the phase ends */
    struct scale_work compute, storage;          /* one node of each role that was running */
};

struct scale_meter {
    struct scale_cluster *cluster; /* borrowed */
    uint64_t begun_ms, begun_index, event_begun_ns;
    uint64_t traffic_bytes[SCALE_TRAFFIC_COUNT];
    struct scale_work work[SCALE_NODES_MAX];
};

struct scale_state {
    uint64_t row_count, row_bytes; /* of the metadata, as a watch sends it */
    uint64_t compute_memory_bytes, storage_memory_bytes,
        leader_memory_bytes; /* the most of a node */
};

void scale_meter_init(struct scale_meter *meter, struct scale_cluster *cluster);
void scale_meter_begin(struct scale_meter *meter);
/* Ends the phase, and begins the next one. Fails the run if no voter leads. */
struct scale_phase scale_meter_end(struct scale_meter *meter);
struct scale_state scale_meter_state(struct scale_meter *meter);
