/* What an owner does about transactions by itself, about once a second: it keeps the metrics, and
 * rolls back those whose last check brought no decision. Each of these is a line in the node's log;
 * the cluster's events get one record a minute from each node for each topic. */
#pragma once

#include "compute/ownership.h"

/* All pointers are borrowed. */
struct transactions_options {
    struct env *env;
    const struct compute_config *config;
    struct compute_metrics *metrics;
    struct meta_client *meta;
    struct cluster_view *view;
    struct ownership *ownership;
};

struct transactions *transactions_create(const struct transactions_options *options);
/* Sets the node's gauges of open transactions to those of the last look. */
void transactions_show(struct transactions *transactions);
void transactions_stop(struct transactions *transactions);
/* After the shards and the client of metadata were closed. */
void transactions_destroy(struct transactions *transactions);

/* Between two looks, also of gateways for checks that are due. */
static inline uint64_t transactions_period_ms(const struct compute_config *config)
{
    uint64_t shortest_ms = u64_min(config->transaction_first_ms, config->transaction_check_ms);

    return u64_min(shortest_ms / 4, 1000);
}
