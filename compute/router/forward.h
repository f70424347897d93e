/* The hop from the node that a client spoke to, to the node that the router chose, over the
 * internal rpc. One hop: a node that gets a request that is not for it answers NOT_OWNER, and
 * nothing happened.
 *
 * Outcomes are those of compute/shard/shard.h, and of the way: NOT_OWNER (also: it never left this
 * node), DISCONNECTED and TIMEOUT (both uncertain). What went to an owner that was replaced since,
 * and is not answered soon after, ends DISCONNECTED: a paused node keeps nobody waiting. */
#pragma once

#include "compute/view/cluster_view.h"
#include "compute/compute_metrics.h"
#include "compute/compute_self.h"
#include "compute/router/router_target.h"
#include "net/rpc/rpc_client.h"

struct forwarder;
struct forward_clients;
struct rpc_peers;

/* All pointers are borrowed. */
struct forward_options {
    struct env *env;
    const struct compute_self *self;
    struct compute_metrics *metrics;
    struct tls_context *tls;
    struct cluster_view *view;
    /* Finds the shard for an interest, as router_find() does. */
    struct router_target (*find)(struct shard_id id, void *context);
    /* A connection to another compute node has opened or failed. */
    void (*on_peer)(void *context);
    void *context;
};

struct forwarder *forward_create(const struct forward_options *options);
/* Ends all calls (CANCELLED); no submit follows. */
void forward_stop(struct forwarder *forwarder, void (*done)(void *context), void *context);
void forward_destroy(struct forwarder *forwarder); /* after done */
/* What the view tells. */
void forward_on_node(struct forwarder *forwarder, const struct view_node *row);
void forward_on_shard(struct forwarder *forwarder, const struct view_shard *row);
/* No connection to that compute node can be had: routes do not name it, whatever meta says. */
bool forward_is_up(const struct forwarder *forwarder, struct uuid node);
bool forward_is_down(const struct forwarder *forwarder, struct uuid node);

/* An operation on its way; the caller's memory, until the operation's done returns. */
struct forward_call {
    struct shard_op *op; /* NULL: the router kept it at this node */

    /* private */
    struct forwarder *forwarder; /* NULL: it has ended; `ending` brings done, unless that came */
    struct uuid node;
    struct shard_id shard;
    struct rpc_call rpc;
    uint64_t stale_at_ns; /* its owner was replaced; 0: not */
    struct env_timer ending;
    struct forward_call *prev, *next;
};

/* For the router: see router_submit() and router_cancel(). */
void forward_submit(struct forwarder *forwarder, struct forward_call *call, struct uuid node,
    struct shard_id shard, struct shard_op *op, uint64_t deadline_ns);
void forward_cancel(struct forward_call *call);

/* A word to a node, if its connection is up; what becomes of it is not known. */
void forward_tell(
    struct forwarder *forwarder, struct uuid node, uint16_t method, struct bytes payload);
/* Any call to a node whose connection is up. */
void forward_call_node(struct forwarder *forwarder, struct uuid node, struct rpc_call *call);
/* To every other compute node that owns a shard; nobody waits for an answer. */
void forward_tell_clients(struct forwarder *forwarder, const struct forward_clients *clients);

/* A parked poll's interest in a shard wherever it is: it follows the shard when that moves. `ready`
 * fires once, then the interest is gone. Never inside add. */
struct forward_interest {
    struct shard_id shard;    /* in */
    struct shard_interest at; /* in: group, topic, filter (borrowed while added) */
    void (*ready)(struct forward_interest *interest); /* in */
    bool is_refused; /* out, when ready: nothing may be there, its owner keeps no more interests */

    /* private */
    struct forwarder *forwarder; /* NULL: not added */
    uint8_t state;
    struct env_timer timer;
    struct uuid node;
    struct rpc_call rpc;
    struct forward_interest *prev, *next;
};
void forward_interest_add(struct forwarder *forwarder, struct forward_interest *interest);
void forward_interest_remove(struct forward_interest *interest); /* fine if not added */
/* A shard is about to close here: what waits at it looks for it elsewhere. */
void forward_interest_shard_gone(struct forwarder *forwarder, const struct shard *shard);
