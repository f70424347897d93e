/* Follows the row of instance "default", with a watch of its own, and tells the checker of C16 its
 * limits. Each row is judged against the one before it and against its history: the threshold is
 * within its bounds, and changes only as the rules allow. The rules are written here a second time,
 * from docs/operating/quotas.md, and not taken from meta/elastic. */
#pragma once

#include "cluster-tests/sim/scenarios/tenants/sim_quota_check.h"
#include "net/rpc/meta_client.h"

struct sim_threshold {
    struct sim_quota_check *check; /* borrowed; breaches go there */
    struct meta_client *meta;      /* others may call it too */
    struct meta_client_watch_handlers handlers;
    bool is_closed;
    struct capacity now;         /* of the last row */
    struct capacity_change last; /* of its history */
    uint64_t scaled_ms;          /* the last change that no operator made */
    uint32_t step_in;            /* the largest step since it was at its lossless threshold */
};

void sim_threshold_open(struct sim_threshold *threshold, struct sim_quota_check *check);
void sim_threshold_close(struct sim_threshold *threshold);
