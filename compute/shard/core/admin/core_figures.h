/* Core. A shard's part of the figures in the lists of topics and groups (net/proto/figures.h). */
#pragma once

#include "compute/shard/core/ops/shard_core.h"
#include "net/proto/figures.h"

struct figures_walk {
    struct topic_id only; /* 0: all topics */
    figures_row_at row_at;
    void *context;
    uint32_t work_left;    /* one for each queue and each position; the caller refills it */
    struct topic_id topic; /* the next queue is not before this one; zero at first */
    uint32_t queue;
};

/* Adds whole queues to the rows. True: it has reached the end, and the walk is ready for another
 * shard. False: the work is used up. The state may change between two steps. */
bool core_figures_step(struct shard_core *core, struct figures_walk *walk);
