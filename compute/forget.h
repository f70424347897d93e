/* Topics and groups come and go for years, and shards keep what their consumers have done. So each
 * node looks now and then at what its shards know, and has them forget what was deleted. What this
 * node does not know may be new: it counts as deleted if it is unknown at the next look, too, and
 * the leader has been asked. */
#pragma once

#include "compute/compute_node.h"

struct forget;

struct forget *forget_create(struct compute_node *node);
/* The shard knows something that seems deleted. */
bool forget_is_due(struct forget *forget, struct shard *shard);
void forget_stop(struct forget *forget);
void forget_destroy(struct forget *forget);
