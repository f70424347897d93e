/* The state of the whole cluster in a few gauges, for alerts. The leader alone has them, and they
 * are 0 elsewhere: a maximum over the voters is the cluster's. */
#pragma once

#include "meta/state/store/store.h"

struct summary {
    uint64_t format;
    uint64_t voters_lost, storage_lost;
    uint64_t storage_serving, compute_serving, compute_wanted;
    uint64_t compute_late;                       /* the scaler's word: not of the rows */
    uint64_t compute_missing, topics_overloaded; /* nor are these */
    uint64_t full_in_seconds;
    uint64_t replicas_most; /* of an instance */
    uint64_t instances_full;
    uint64_t shards_unowned; /* and not asleep */
    uint64_t point_age_seconds, point_limit_seconds;
    uint64_t restoring; /* 0 or 1 */
};

MUST_USE enum status summary_take(struct store *store, uint64_t time_ms, struct summary *out);
