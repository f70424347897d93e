/* The leader's duty for restore points (net/proto/point.h). One point takes these steps:
 *
 *   note the time -> bring each log into the bucket -> barrier -> build the manifest ->
 *   a storage node stores it -> record it in the cluster's row
 *
 * The barrier proves that this voter has led since that time, so its rows were current. All state
 * belongs to one term and one generation of the bucket's settings. */
#pragma once

#include "meta/security/seal_keeper.h"
#include "meta/voters/witnesses.h"
#include "net/proto/point.h"

struct points_options { /* All is borrowed. */
    struct propose *propose;
    const struct reconcile *reconcile;
    const struct witnesses *witnesses;
    struct seal_keeper *keeper;
    const struct lifecycle *life;
    struct tls_context *tls;
    struct uuid cluster;
    uint64_t period_ms; /* without --upload-within */
};

struct points;

struct points *points_create(const struct points_options *options);
/* Makes the next point soon. */
void points_hurry(struct points *points);
void points_stop(struct points *points);
/* After the stop: if it returns true, lifecycle_on_idle() follows. */
bool points_is_busy(const struct points *points);
void points_destroy(struct points *points);
