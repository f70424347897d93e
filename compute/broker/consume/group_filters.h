/* A node's part in keeping its groups' filters live (compute/shard/core/ops/core_filter.h).
 *
 * As a gateway it tells all shards of a topic about a poll that may not have reached them. A poll
 * ends at the first shard that has messages, and the others must not skip what its filter matches.
 *
 * As an owner it sweeps its shards once a second, and reports groups whose filters differ to its
 * log and to the cluster's events. */
#pragma once

#include "compute/broker/clients/session_filters.h"
#include "compute/router/ask_all.h"

/* A poll that stayed empty for so long has reached every shard, also across a failover. */
#define GROUP_FILTERS_LONG_POLL_MS 15000u

/* All pointers are borrowed. */
struct group_filters_options {
    struct env *env;
    const struct compute_self *self;
    struct meta_client *meta;
    struct cluster_view *view;
    struct ownership *ownership;
    struct asker *asker;
};

struct group_filters *group_filters_create(const struct group_filters_options *options);
void group_filters_stop(struct group_filters *filters);
/* After the shards, the forwarder and the client of metadata were closed. */
void group_filters_destroy(struct group_filters *filters);

/* Nothing waits for the shards' answers. Each filter is told at most once in a few seconds. */
void group_filters_polled(struct group_filters *filters, struct group_id group,
    struct topic_id topic, const struct filter *filter);
/* Keeps the filters of a consumer live while it pauses its polls. This wakes no instance. */
void group_filters_renew(struct group_filters *filters, const struct session_filters *of_consumer);
