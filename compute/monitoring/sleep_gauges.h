/* Metrics of shards that sleep. The last owner left a snapshot in the shard's row
 * (net/proto/sleep.h), so every compute node has it. Of the active nodes, exactly one shows it:
 * they divide the instances among themselves by id. Reading it wakes nothing. */
#pragma once

#include "compute/monitoring/monitoring_sources.h"
#include "compute/shard/shard_group.h"

/* The shards that a scrape goes through. All zero is an empty list. */
struct sleep_gauges_shards {
    struct shard_id *ids; /* owned */
    uint32_t count;
    uint32_t next; /* the caller's; 0 in a new list */
};

/* Replaces the list by the shards that this node serves, and those whose snapshot it shows. */
void sleep_gauges_list(const struct monitoring_sources *sources, struct sleep_gauges_shards *list);
void sleep_gauges_list_free(
    const struct monitoring_sources *sources, struct sleep_gauges_shards *list);

/* The figures of the row's snapshot as they are at `now_ms`: ages have grown, and deliveries have
 * become visible again. A row without a snapshot has none. Returns the number of visits. */
uint32_t sleep_gauges_groups(
    const struct meta_shard *row, uint64_t now_ms, core_group_visit visit, void *context);
void sleep_gauges_topics(const struct meta_shard *row, core_tally_visit visit, void *context);
/* Adds the snapshot's losses and unfinished messages to the table, with their ages at `now_ms`. */
void sleep_gauges_losses(
    const struct meta_shard *row, uint64_t now_ms, struct mem *mem, struct loss_table *table);
/* How long the shard should have been awake for its timers. */
uint64_t sleep_gauges_late_ms(const struct meta_shard *row, uint64_t now_ms);

/* Adds the snapshots that this node shows to its own gauges of timers and transactions. */
void sleep_gauges_add_totals(
    const struct monitoring_sources *sources, struct compute_metrics *metrics);
