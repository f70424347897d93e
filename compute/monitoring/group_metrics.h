/* Lag, dead letters and clients under RocketMQ's names. They are looked up when somebody scrapes,
 * and cost nothing in between. A node tells of the shards that it serves, and of its part of those
 * that sleep (sleep_gauges.h). A shard has no series while it moves. */
#pragma once

#include "compute/monitoring/monitoring_sources.h"

#define GROUP_METRICS_ROWS_MAX                                                                     \
    4096u /* pairs of topic and group; those with the most lag are shown */

struct group_metrics *group_metrics_create(const struct monitoring_sources *sources);
void group_metrics_destroy(struct group_metrics *metrics);
/* The shard is about to close here: its dead letters since the last scrape are counted. */
void group_metrics_shard_gone(struct group_metrics *metrics, struct shard *shard);
/* RocketMQ's labels, into METRICS_FAMILY_LABELS_BYTES_MAX. The topic and the group may be 0, for
 * none. False: one of them was deleted. */
bool group_metrics_labels(const struct monitoring_sources *sources, struct instance_id instance,
    struct topic_id topic, struct group_id group, char *out);
