/* Where a group begins in a topic that it never read: with what was stored in the
 * last ten minutes, not before the group was made. A poll asks one shard after the other and ends
 * with the first messages, so a group that began where it is asked would begin in each shard at
 * another time, and lose what came to the others meanwhile. Therefore the first poll of a group and
 * topic at this node begins in all queues at once. */
#pragma once

#include "compute/router/router.h"

struct group_start;

/* `done` comes once, never inside group_start_submit(). */
struct group_start_wait {
    void (*done)(struct group_start_wait *wait);
    struct group_start_wait *next; /* private */
};

/* All pointers are borrowed. */
struct group_start_options {
    struct env *env;
    const struct compute_self *self;
    struct cluster_view *view;
    struct router *router;
};

struct group_start *group_start_create(const struct group_start_options *options);
void group_start_destroy(struct group_start *starts);
/* False: the group stands somewhere in all queues, as far as this node knows; nobody is called. */
MUST_USE bool group_start_submit(struct group_start *starts, struct group_id group,
    struct topic_id topic, struct group_start_wait *wait);
/* Where the group begins in a queue in which it stands nowhere: where it did in the topic's others,
 * as far as this node knows, and not before it was made. */
MUST_USE uint64_t group_start_time_ms(
    const struct group_start *starts, const struct view_group *group, struct topic_id topic);
