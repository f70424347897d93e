/* Shards keep what they know of topics and groups. Each node has them forget those that were
 * deleted, which also frees their storage (net/proto/space.h).
 *
 * An id that this node does not know may be new. So it counts as deleted only if it is still
 * unknown at the next look, and after the leader has been asked. Looks come every ten minutes. If
 * the instance's row shows that an id at least as high was deleted, they come within seconds. */
#pragma once

#include "compute/ownership.h"

struct forget;

/* All pointers are borrowed. */
struct forget_options {
    struct env *env;
    const struct compute_self *self;
    struct cluster_view *view;
    struct ownership *ownership;
};

struct forget *forget_create(const struct forget_options *options);
/* Something was deleted, or a shard has begun to serve that may not have heard of a deletion. */
void forget_soon(struct forget *forget);
/* The shard knows something that seems deleted. */
bool forget_is_due(struct cluster_view *view, struct shard *shard);
void forget_stop(struct forget *forget);
void forget_destroy(struct forget *forget);
