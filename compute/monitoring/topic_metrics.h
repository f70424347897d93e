/* Transactions, timers and the size of instances under RocketMQ's names, and the lag of mirrors.
 * They are looked up when somebody scrapes. A node tells of the shards that it serves, and of its
 * part of those that sleep (sleep_gauges.h). It keeps the totals of those that it has served. */
#pragma once

#include "compute/monitoring/monitoring_sources.h"

#define TOPIC_METRICS_ROWS_MAX 4096u /* topics; further ones have no series */

struct topic_metrics *topic_metrics_create(const struct monitoring_sources *sources);
void topic_metrics_destroy(struct topic_metrics *metrics);
/* The shard is about to close here: what it did since the last scrape is counted. */
void topic_metrics_shard_gone(struct topic_metrics *metrics, struct shard *shard);
