/* Brings one shard's log into a restore point. It first *cuts* the log at a position above all that
 * has been confirmed. It then waits until the bucket has each segment up to there, as an upload or
 * in tails. No compute node takes part, so no instance wakes up.
 *
 * The cut of an open segment is the greatest length among enough replicas to meet every write
 * quorum. That may include blocks whose sends were never answered, as a failover may. */
#pragma once

#include "meta/state/store/store.h"
#include "net/proto/point.h"
#include "net/rpc/rpc_peers.h"

/* The state that is shared by all logs of one restore point. The pointers are borrowed. */
struct point_context {
    struct env *env;
    struct store *store;
    struct rpc_peers *peers; /* the storage nodes */
    uint64_t generation;
    bool is_cutting; /* No log is saved before all are cut, so that the cuts are close in time. */
};

struct point_log {
    const struct point_context *context; /* in */
    struct catalog_shard shard;          /* in: its id; out: the rest */
    struct catalog_piece *pieces;        /* out */
    struct upload *uploads;              /* out: one for each piece */
    bool is_done;                        /* out: also if the shard has been deleted */
    const char *obstacle;                /* out: a constant text about the last failure, or NULL */

    /* private */
    bool is_cut, is_calling;
    struct segment_id cut;  /* the last segment at the time of the cut */
    uint64_t cut_length;    /* the greatest that its replicas have reported */
    uint32_t replica;       /* that is asked next */
    uint32_t clean_count;   /* of the reports */
    uint32_t failure_count; /* of this replica */
    uint32_t unknown_count; /* answers that a replica does not know the segment */
    uint64_t position;      /* The bucket has the blocks below it. */
    uint64_t saving_end;    /* the position that the call in flight would reach */
    uint64_t next_ms;
    struct rpc_call call;
};

/* Takes the next steps. Call it regularly. */
void point_log_run(struct point_log *log);
/* Returns true if the log is done, or waits for the cuts of the others. */
bool point_log_is_ready(const struct point_log *log);
/* Cancels its call, and frees its pieces. */
void point_log_deinit(struct point_log *log);

/* Returns false if the node does not serve. Otherwise `peers` knows its address afterwards. */
bool point_log_reach(const struct point_context *context, struct uuid node);
