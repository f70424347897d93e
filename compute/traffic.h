/* Messages and bytes of this node's clients by topic and group, under RocketMQ's names of
 * metrics. A request costs one look-up; names are found when somebody scrapes. */
#pragma once

#include "compute/shard/shard.h"

/* Topics, and pairs of topic and group; further ones are not counted. */
#define TRAFFIC_ROWS_MAX 16384u

struct compute_node;
struct traffic;

struct traffic *traffic_create(struct compute_node *node);
void traffic_destroy(struct traffic *traffic); /* when nobody scrapes any more */
void traffic_in(struct traffic *traffic, struct topic_id topic,
    const struct shard_message *messages, uint32_t count);
/* A pull has no group: 0. */
void traffic_out(struct traffic *traffic, struct topic_id topic, struct group_id group,
    const struct shard_message *messages, uint32_t count);
