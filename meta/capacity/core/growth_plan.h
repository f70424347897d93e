/* Core. Decides which topics of one instance grow, and how many shards they need.
 *
 * Growth cannot be undone, so a measured overload is not enough. The plan computes each shard's
 * *expected* load: every topic's sends, spread evenly over the queues that they may use or will
 * soon be offered, and the deliveries that keep up with those sends. A growth lowers that figure at
 * once. So stale routes, one hot key or a backlog cannot cause one doubling after another. */
#pragma once

#include "meta/capacity/core/growth_alarm.h"
#include "net/proto/meta_rpc.h"
#include "net/proto/topic_rates.h"

#define GROWTH_HOT_PERCENT 80u /* of what one node carries */
#define GROWTH_STEPS_MAX   256u
#define GROWTH_RATE_MAX    (UINT64_C(1) << 40)
#define GROWTH_SETTLE_MS   3600000u /* the forecast needs this long to show a growth's effect */

/* Rates are for 1,000 seconds, so that those of small topics are not rounded away. */
struct growth_topic {
    struct meta_topic row;
    uint64_t units[TOPIC_RATE_SEND_KINDS], kibibytes[TOPIC_RATE_SEND_KINDS]; /* sent */
    uint64_t delivered_units; /* see growth_topic_add_group() */

    /* private */
    uint64_t loads[TOPIC_RATE_SEND_KINDS], rank;
    enum growth_hold hold;
};

/* Adds the deliveries to one group, without those from a backlog. Precondition: `units` is set. */
void growth_topic_add_group(struct growth_topic *topic, uint64_t units);

/* The arguments of one TOPIC_GROW. */
struct growth_step {
    const struct meta_topic *topic; /* borrowed */
    uint32_t queue_count, shard_count;
    struct bytes loads; /* padded for the command */
};

struct growth_facts {
    struct meta_instance instance;
    struct growth_topic *topics; /* borrowed: those with sends. The plan reorders them */
    uint32_t topic_count;
    uint32_t shard_tps[SHARDS_PER_INSTANCE_MAX]; /* measured */
    bool is_outgrown[SHARDS_PER_INSTANCE_MAX];   /* see struct forecast_alarm */
    bool is_hot[SHARDS_PER_INSTANCE_MAX];        /* it has needed more than a node for a while */
    uint32_t node_tps;
    uint32_t node_count;                 /* that the instance could have */
    uint32_t max_shards, cluster_shards; /* the settings */
    uint64_t other_shard_count;          /* of all other instances */
    uint64_t time_ms;
    const char *bug;
};

/* Calls `grow` up to GROWTH_STEPS_MAX times, and adds to the alarms. Returns the instance's number
 * of shards after those steps. */
uint32_t growth_plan(const struct growth_facts *facts,
    void (*grow)(const struct growth_step *step, void *context), void *context,
    struct growth_alarms *alarms);
