/* Core: the next step of a rolling upgrade, from the cluster's rows.
 *
 * A node that is down goes first: to start it costs nothing. Then storage nodes, compute nodes,
 * voters that follow, and the leader last, so that there is one election. Only one node of those
 * that hold a quorum is down at a time. Compute nodes that are lost do not count, as in
 * meta/upgrade.h. */
#pragma once

#include "net/proto/meta_rpc.h"

#define ROLLOUT_TEXT_BYTES 512

struct rollout_facts {
    const struct meta_row *rows; /* borrowed */
    unsigned row_count;
    uint32_t leader_id;   /* a node's id */
    uint32_t behind_id;   /* a voter or storage node that lacks what others have; 0: none */
    struct bytes version; /* of the tool: the nodes are to reach it, or the newest of theirs */
};

enum rollout_step {
    ROLLOUT_DONE,
    ROLLOUT_RESTART,  /* `node`, and no client will notice */
    ROLLOUT_PAUSE,    /* `node`, but there is no redundancy: `why` says what pauses */
    ROLLOUT_WAIT,     /* before `node` is restarted, or before finalize: `why` */
    ROLLOUT_FINALIZE, /* it would be taken */
};

struct rollout {
    enum rollout_step step;
    const struct meta_node *node; /* the next; NULL: all have the version */
    char why[ROLLOUT_TEXT_BYTES];
    struct bytes version; /* that is rolled out */
    uint32_t format;      /* the cluster's */
    uint32_t newest_format;
    bool is_mixed;                    /* nodes run several versions */
    char refusal[ROLLOUT_TEXT_BYTES]; /* why finalize would be refused; or empty */
};

void rollout_plan(const struct rollout_facts *facts, struct rollout *out);
bool rollout_counts(const struct meta_node *node);
/* The last that it reads. One that registered while the cluster had format 1 could not say it. */
uint32_t rollout_format_of(const struct meta_node *node);
/* By their numbers: 0.10.0 is above 0.9.1. Below, at or above 0. */
int rollout_version_compare(struct bytes a, struct bytes b);
