/* Detects the links of this compute node that are cut, and decides whether the node is isolated.
 *
 * Twice a second the node probes storage nodes and other compute nodes. A probe and its answer are
 * larger than an Ethernet packet, so they fail where only small packets pass. They have their own
 * connections, so that load does not delay them. A link is *cut* after two seconds without an
 * answer. The renewal takes this to the leader, which compares the nodes (meta/fitness.h).
 *
 * With more than 16 links, those that work take turns, so that a node's probes do not grow with the
 * cluster. The node probes all links in each tick while one of its shards stalls, while it hears no
 * leader, and for three seconds after a link has become silent.
 *
 * A node that hears no leader cannot learn from its watch that shards have moved. It asks the other
 * compute nodes which shards they serve, and goes on forwarding to them.
 *
 * A node is *isolated* if the leader has excluded it. Without a leader, it is isolated if for three
 * seconds
 *  - some link is cut, and no shard works here or at a node that it reaches; or
 *  - another compute node hears a leader, and this node cannot reach or wake some shard.
 * So a dead metadata service alone isolates no node. An isolated node is not ready. If other
 * compute nodes may be better off, it also closes its clients' connections and takes no new ones.
 * Clients then try the next of their addresses.
 *
 * Time is counted in ticks, so a pause of this process is not taken for silence of the others.
 *
 *   RPC_SERVER_ECHO  to storage: padding
 *   FORWARD_PROBE    wants_shards u8, padding
 *                    answer: hears_leader u8, count u32, of each shard its id u64 and epoch u64,
 *                    refuses_clients u8, as much padding */
#pragma once

#include "compute/ownership.h"
#include "compute/router/forward.h"

struct reach;
struct rpc_server;

/* All pointers are borrowed. */
struct reach_options {
    struct env *env;
    const struct compute_self *self;
    struct compute_metrics *metrics;
    struct tls_context *tls;
    struct cluster_view *view;
    struct storage_link *link;
    struct ownership *ownership;
    struct forwarder *forwarder;
    /* Returns true if a request waits for the leader to wake its instance (sleeping.h). */
    bool (*awaits_leader)(void *context);
    /* The node has begun to refuse clients. The callee closes their connections. */
    void (*on_refusing)(void *context);
    void *context;
};

struct reach *reach_create(const struct reach_options *options);
/* Answers the probes of other compute nodes. */
void reach_serve(struct reach *reach, struct rpc_server *server);
/* No probe and no verdict follows. */
void reach_stop(struct reach *reach);
void reach_close(struct reach *reach, void (*closed)(void *context), void *context);
void reach_destroy(struct reach *reach); /* after `closed` */

/* Each row of a node that the view gets. */
void reach_on_node(struct reach *reach, const struct view_node *row);
/* The leader has answered a renewal. */
void reach_on_renewed(struct reach *reach, const struct meta_renew_result *result);

/* For the next renewal. */
const struct meta_links *reach_links(const struct reach *reach);
bool reach_is_cut(const struct reach *reach, struct uuid node);
/* The other node has said that it refuses clients. */
bool reach_is_refusing(const struct reach *reach, struct uuid node);
/* Appends a PROBE_LINK_CUT gauge for each link that is cut. */
void reach_put_cuts(const struct reach *reach, struct writer *out);
bool reach_is_isolated(const struct reach *reach);
bool reach_refuses_clients(const struct reach *reach);
