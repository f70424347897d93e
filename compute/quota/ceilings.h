/* Remembers which instances hit a ceiling (net/proto/ceiling.h) at this node, and since when.
 *
 * Hits of one instance and ceiling form a series while they are at most CEILINGS_GAP_MS apart. A
 * series is reported when it has lasted CEILINGS_LASTING_MS, so a failover or a burst is not. It
 * stops being reported when a hit is overdue by its own rhythm. */
#pragma once

#include "base/env.h"
#include "net/proto/ceiling.h"

#define CEILINGS_LASTING_MS 20000u
#define CEILINGS_GAP_MS     40000u /* clients send a heartbeat every 30 s */

/* It starts zeroed, apart from `env`. */
struct ceilings {
    struct env *env;
    uint64_t counts[CEILING_COUNT]; /* of all hits */

    /* private */
    struct ceilings_series *series;
};

/* Counts a refusal. `text` is its error, or NULL. */
void ceilings_hit(
    struct ceilings *ceilings, struct instance_id instance, enum ceiling ceiling, const char *text);
/* The same for a group that gets no messages of a topic. */
void ceilings_starve(struct ceilings *ceilings, struct instance_id instance, enum ceiling ceiling,
    struct topic_id topic, struct group_id group);
/* Visits the series that are reported. */
void ceilings_each(struct ceilings *ceilings,
    void (*visit)(const struct ceiling_hit *hit, void *context), void *context);
/* Forgets the series that have ended. */
void ceilings_sweep(struct ceilings *ceilings);
void ceilings_deinit(struct ceilings *ceilings);
