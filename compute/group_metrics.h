/* Lag, dead letters and clients under RocketMQ's names. They are looked up when somebody scrapes,
 * and cost nothing in between. A node tells of the shards that it serves: one that sleeps or moves
 * has no series. */
#pragma once

#include "compute/compute_node.h"

#define GROUP_METRICS_ROWS_MAX                                                                     \
    4096u /* pairs of topic and group; those with the most lag are shown */

struct group_metrics *group_metrics_create(struct compute_node *node);
void group_metrics_destroy(struct group_metrics *metrics);
/* The shard is about to close here: its dead letters since the last scrape are counted. */
void group_metrics_shard_gone(struct group_metrics *metrics, struct shard *shard);
