/* How far the topics that follow another cluster are behind it, by their lanes in a shard that this
 * node serves (net/proto/mirror.h). A switched topic has no lag, and neither have dead letters and
 * retries. The lag grows while no runner reports, so it also shows a mirror that has died. */
#pragma once

#include "compute/shard/shard.h"
#include "compute/view/cluster_view.h"

struct mirror_lag {
    uint64_t lane_count;
    uint64_t lag_ms;        /* the highest */
    uint64_t left_count;    /* messages at the source, as last reported */
    uint64_t unknown_count; /* lanes for which it is not known what is left */
    uint64_t skipped_count; /* source offsets whose loss was accepted */
};

typedef void (*mirror_lag_visit)(
    struct topic_id topic, const struct mirror_lag *lane, void *context);

/* Visits each lane. */
void mirror_lag_each(
    struct cluster_view *view, struct shard *shard, mirror_lag_visit visit, void *context);
/* Of all lanes together. */
struct mirror_lag mirror_lag_of(struct cluster_view *view, struct shard *shard);
