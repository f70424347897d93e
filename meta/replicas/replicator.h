/* The leader's duty for the copies of sealed segments: repair, drain and replace, the spread over
 * zones, an even use of the disks. It begins and cancels changes of replicas (fsm_replicas.c) as
 * core/replica_plan.h says. All that it remembers is of one term: the rows say what is under
 * way. */
#pragma once

#include "meta/meta_config.h"
#include "meta/space.h"

struct replicator;

/* The gauges are the leader's, as of its last pass over the segments; 0 on other voters. */
struct replicator_metrics {
    uint64_t short_count;   /* segments with a replica on a node that is lost or removed */
    uint64_t lost_count;    /* of these: all their nodes were removed */
    uint64_t blocked_count; /* they should move, and no node can take them */
    uint64_t change_count;  /* under way */
    uint64_t begun_count, cancelled_count; /* counters */
};

/* All is borrowed. */
struct replicator *replicator_create(struct propose *propose, struct reconcile *reconcile,
    struct space *space, const struct meta_config *config, struct replicator_metrics *metrics);
void replicator_stop(struct replicator *self);
void replicator_destroy(struct replicator *self); /* stopped, nothing in flight */
void replicator_on_row(struct replicator *self, const struct meta_row *row); /* it changed */
/* META_COPIES. OK: it was answered; otherwise the caller does. */
MUST_USE enum status replicator_on_call(struct replicator *self, struct rpc_request *request);
