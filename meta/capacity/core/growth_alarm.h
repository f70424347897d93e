/* Core. Tells the health check which topics need to grow and may not. */
#pragma once

#include "net/proto/probe.h"

#define GROWTH_ALARMS_MAX 32u

/* The reasons why a topic may not grow. Their numbers are part of the wire format. */
enum growth_hold {
    GROWTH_HOLD_NONE,
    GROWTH_HOLD_BAR,     /* growth_bar_of() returns the rule that forbids it */
    GROWTH_HOLD_CONSENT, /* its load comes from classic producers */
    GROWTH_HOLD_PINNED,  /* its load comes from messages that cannot change their queue */
    GROWTH_HOLD_MAX_SHARDS,
    GROWTH_HOLD_CLUSTER_SHARDS,
};

struct growth_alarm {
    struct topic_id topic;
    enum growth_hold hold;
};

struct growth_alarms {
    struct growth_alarm all[GROWTH_ALARMS_MAX];
    uint32_t count;
};

/* Adds the alarms to the leader's answer to PROBE_GAUGES. */
void growth_alarms_put(const struct growth_alarms *alarms, struct writer *out);
void growth_alarms_read(const struct probe *probe, struct growth_alarms *out);
