/* The leader's duty for the number of storage nodes. It shows the members and the forecast to the
 * rules (storage_growth.h), and tells a provisioner the result (META_STORAGE_WISH). It starts no
 * node and stores nothing but an event. */
#pragma once

#include "meta/capacity/core/storage_growth.h"
#include "meta/events_service.h"
#include "meta/space.h"

struct meta_config;

struct storage_scaler {
    /* in: all is borrowed, and the rest is zero at first */
    const struct meta_config *config;
    const struct reconcile *reconcile;
    struct space *space;
    struct events_service *events;

    /* out, for the metrics: all but the last are 0 on a follower */
    uint64_t max_count, wanted_count, is_limited, is_late, is_waiting;
    uint64_t request_count;

    /* private */
    uint64_t term; /* of the plan */
    struct storage_growth plan;
};

/* Call it about once a second, on a follower too. */
void storage_scaler_look(struct storage_scaler *scaler);
/* META_STORAGE_WISH. OK: it was answered; otherwise the caller does. */
MUST_USE enum status storage_scaler_on_call(
    struct storage_scaler *scaler, struct rpc_request *request);
