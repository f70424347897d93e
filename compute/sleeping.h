/* A compute node's part in scale to zero (net/proto/sleep.h). It tells the metadata leader which of
 * its shards are idle, and asks it to wake the instances that requests wait for. */
#pragma once

#include "compute/router/router.h"

struct sleeping;

/* All pointers are borrowed. */
struct sleeping_options {
    struct env *env;
    const struct compute_self *self;
    struct meta_client *meta;
    struct cluster_view *view;
    struct ownership *ownership;
    struct router *router;
};

struct sleeping *sleeping_create(const struct sleeping_options *options);
void sleeping_stop(struct sleeping *sleeping);
void sleeping_destroy(struct sleeping *sleeping); /* after the client was closed */

/* A request needs this shard, which is asleep. The leader is asked until it is not. */
void sleeping_wake(struct sleeping *sleeping, const struct meta_shard *shard);
/* Wakes it if it sleeps. True: it does, or it has just woken and some shard has no owner yet. */
bool sleeping_is_waking(struct sleeping *sleeping, struct instance_id instance);
/* A request has needed an instance that is still asleep. Only the leader can wake it. */
bool sleeping_awaits_leader(const struct sleeping *sleeping);
