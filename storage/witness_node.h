/* A storage node's part in detecting stale metadata and recovering from it (net/proto/witness.h).
 *
 *  - It keeps its mark on disk (witness_file.h) and reports it to the voters (witness_link.h).
 *  - It starts only on rows that are current, because the rows tell it whether its own directory
 *    was restored. If the metadata is stale, it starts without that proof.
 *  - It refuses a fence that calls a segment the last one while it holds a later one. That proves
 *    that the metadata has forgotten a segment, even where no mark shows it.
 *  - It tells `tidectl meta recover` which segments it holds. From then on it begins no further
 *    segment until it has seen the recovered metadata, which could not name that segment.
 *  - It pauses for one surviving voter at a time, so that two survivors cannot both take over. */
#pragma once

#include "net/rpc/rpc_server.h"
#include "net/rpc/witness_link.h"
#include "storage/segments/segment_store.h"
#include "storage/witness_file.h"

#define WITNESS_NODE_PAUSE_MS 60000u /* then unrecovered rows end the pause too */

struct witness_node {
    struct segment_store *store; /* in, borrowed */
    struct witness_link link;    /* in: env, meta, and the node of its report */

    void (*on_proof)(void *context); /* in: witness_node_proof() may have changed */

    /* private */
    uint64_t current_index; /* rows are current from this index on; UINT64_MAX: not known */
    uint64_t start_era;     /* of the mark that this start has found */
    uint64_t rows_era;      /* of the rows that the watch has shown */
    bool is_alarmed;
    struct witness_file *file;
    uint64_t paused_until_ns; /* 0: new segments are not paused */
    uint64_t paused_era;
    struct uuid paused_for; /* the surviving voter that the pause serves, or zero */
    void (*on_closed)(void *context);
    void (*on_open)(void *context);
    void *context;
};

/* `on_open` is called when the file is read. The watch must not begin before that. */
void witness_node_open(
    struct witness_node *witness, const char *dir, void (*on_open)(void *context), void *context);
/* `closed` gets the context of the open. The struct must outlive the metadata client. */
void witness_node_close(struct witness_node *witness, void (*closed)(void *context));
void witness_node_attach(struct witness_node *witness, struct rpc_server *server);

enum witness_node_proof {
    WITNESS_NODE_AWAITED,
    WITNESS_NODE_CURRENT,
    WITNESS_NODE_UNPROVEN, /* the rows may have forgotten this node's last start */
};
/* What the rows that the watch has shown so far prove about this node's directory. */
enum witness_node_proof witness_node_proof(const struct witness_node *witness);

/* These two take the watch's rows and the end of each of its items. */
void witness_node_on_row(struct witness_node *witness, const struct meta_row *row);
void witness_node_on_index(struct witness_node *witness, uint64_t index);

/* False: the request has to be refused, and its sender will retry. */
bool witness_node_admits_append(
    struct witness_node *witness, const struct storage_append_part *part);
/* UNAVAILABLE: the fence overlooks a segment, and its sender will retry. COLLISION: its epoch has
 * been used already, and its sender has to acquire the next one. */
MUST_USE enum status witness_node_check_fence(
    struct witness_node *witness, const struct storage_fence_part *part);
