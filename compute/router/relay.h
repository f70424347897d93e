/* The hop from the node that a client spoke to, to the node that the router chose, over the
 * internal rpc. One hop: who gets a request that is not his answers NOT_OWNER, and nothing
 * happened.
 *
 * Outcomes are those of compute/shard/shard.h, and of the way: NOT_OWNER (also: it never left this
 * node), DISCONNECTED and TIMEOUT (in doubt). What went to an owner that was replaced since, and is
 * not answered soon after, ends DISCONNECTED: a paused node keeps nobody waiting. */
#pragma once

#include "compute/cluster_view.h"
#include "compute/shard/shard.h"
#include "net/rpc_client.h"

struct compute_node;
struct relay;
struct relay_clients;
struct stub_peers;

struct relay *relay_create(struct compute_node *node);
/* Ends all calls (CANCELLED); no submit follows. */
void relay_stop(struct relay *relay, void (*done)(void *context), void *context);
void relay_destroy(struct relay *relay); /* after done */
/* What the view tells. */
void relay_on_node(struct relay *relay, const struct view_node *row);
void relay_on_shard(struct relay *relay, const struct view_shard *row);
/* No connection to that compute node can be had: routes do not name it, whatever meta says. */
bool relay_is_up(const struct relay *relay, struct uuid node);
bool relay_is_down(const struct relay *relay, struct uuid node);

/* An operation on its way; the caller's memory, until the operation's done returns. */
struct relay_call {
    struct shard_op *op; /* NULL: the router kept it at this node */

    /* private */
    struct relay *relay; /* NULL: it has ended, and `ending` brings done unless that has come */
    struct uuid node;
    struct shard_id shard;
    struct rpc_call rpc;
    uint64_t stale_at_ns; /* its owner was replaced; 0: not */
    struct env_timer ending;
    struct relay_call *prev, *next;
};

/* For the router: see router_submit() and router_cancel(). */
void relay_submit(struct relay *relay, struct relay_call *call, struct uuid node,
    struct shard_id shard, struct shard_op *op, uint64_t deadline_ns);
void relay_cancel(struct relay_call *call);

/* A word to a node, if its connection is up; what becomes of it is not known. */
void relay_tell(struct relay *relay, struct uuid node, uint16_t method, struct bytes payload);
/* To every other compute node that owns a shard; nobody waits for an answer. */
void relay_tell_clients(struct relay *relay, const struct relay_clients *clients);

/* A parked poll's interest in a shard wherever it is: it follows the shard when that moves. `ready`
 * fires once, then the interest is gone. Never inside add. */
struct relay_interest {
    struct shard_id shard;    /* in */
    struct shard_interest at; /* in: group, topic, tags (borrowed while added) */
    void (*ready)(struct relay_interest *interest); /* in */
    bool is_refused; /* out, when ready: nothing may be there, its owner has no room for it */

    /* private */
    struct relay *relay; /* NULL: not added */
    uint8_t state;
    struct env_timer timer;
    struct uuid node;
    struct rpc_call rpc;
    struct relay_interest *prev, *next;
};
void relay_interest_add(struct relay *relay, struct relay_interest *interest);
void relay_interest_remove(struct relay_interest *interest); /* fine if not added */
/* A shard is about to close here: what waits at it looks for it elsewhere. */
void relay_interest_shard_gone(struct relay *relay, const struct shard *shard);
