/* Core. Tells the health check which topics need to grow and may not. */
#pragma once

#include "net/proto/probe.h"

#define GROWTH_ALARMS_MAX 32u

#define GROWTH_SHARD_UNKNOWN UINT32_MAX /* An earlier version has raised the alarm. */

/* The reasons why a topic may not grow. Their numbers are part of the wire format. */
enum growth_hold {
    GROWTH_HOLD_NONE,
    GROWTH_HOLD_BAR,     /* growth_bar_of() returns the rule that forbids it */
    GROWTH_HOLD_CONSENT, /* its load comes from classic producers */
    GROWTH_HOLD_PINNED,  /* its load comes from messages that cannot change their queue */
    GROWTH_HOLD_MAX_SHARDS,
    GROWTH_HOLD_CLUSTER_SHARDS,
    GROWTH_HOLD_NODES,  /* no compute node could take a further shard */
    GROWTH_HOLD_UNEVEN, /* its load goes to one of its shards, so more queues would not help */
    GROWTH_HOLD_COSTLY, /* it saturates a node with fewer TPS than cause a growth */
};

struct growth_alarm {
    struct topic_id topic;
    enum growth_hold hold;
    uint32_t shard_number; /* of the overloaded shard in the topic's instance */
};

struct growth_alarms {
    struct growth_alarm all[GROWTH_ALARMS_MAX];
    uint32_t count;
};

/* Adds the alarms to the leader's answer to PROBE_GAUGES. */
void growth_alarms_put(const struct growth_alarms *alarms, struct writer *out);
void growth_alarms_read(const struct probe *probe, struct growth_alarms *out);
