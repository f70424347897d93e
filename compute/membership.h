/* The node's standing with meta: it registers, renews, and leaves.
 *
 *   REGISTERING -> ACTIVATING -> MEMBER -> TELLING -> HANDING -> FORWARDING -> GONE
 *        ^------ refused ---'      |
 *        ^---- lost (silent for a while, paused): the same life registers again
 *
 * Leaving has two clocks. Ownership goes at once: meta is told, desires the shards
 * elsewhere, they are sealed and released. The process stays as a pure forward,
 * out of all routes, until no request came for `linger-idle`, `linger-min` at least and
 * `linger-max` at most. A node that nobody can take over from leaves both at once.
 *
 * An operator's drain comes as the node's own row. It leaves the same way, without TELLING, and
 * keeps its shards for as long as nobody can take them.
 *
 * The autoscaler's drain comes as the row, too, and can be taken back: a surplus node lingers as a
 * MEMBER, and leaves only when that time is over. */
#pragma once

#include "base/sm.h"
#include "compute/broker/clients/session.h"
#include "compute/reach.h"
#include "net/rpc/meta_client.h"

struct membership;

/* All pointers are borrowed. */
struct membership_options {
    struct env *env;
    const struct compute_config *config;
    struct compute_self *self;
    struct compute_metrics *metrics;
    struct tls_context *tls;
    struct meta_client *meta;
    struct cluster_view *view;
    struct ownership *ownership;
    struct reach *reach;
    struct session_table *sessions;
    /* The node is a member and knows the cluster's time, so it may open shards. */
    void (*on_registered)(void *context);
    /* The metadata service has refused the node, which must stop at once. */
    void (*on_refused)(enum status reason, const char *text, void *context);
    /* An operator or the autoscaler has drained the node. The callee calls membership_leave(). */
    void (*on_drained)(void *context);
    /* Called repeatedly while the node only forwards, which it has done since `since_ns`. */
    void (*on_lingering)(uint64_t since_ns, void *context);
    /* Called once, from the event loop. The callee releases the shards that are still here. */
    void (*on_left)(void *context);
    /* Returns how much of its limits the node uses. The autoscaler adds nodes by that. */
    struct pool_uses (*measure)(void *context);
    void *context;
};

struct membership *membership_create(const struct membership_options *options);
/* Gives the node a clock of its event loop's CPU time, which its renewals then report on. */
void membership_set_cpu_clock(
    struct membership *membership, uint64_t (*cpu_ns)(void *context), void *context);
/* The view is complete: registers. */
void membership_start(struct membership *membership);
/* Begins a graceful shutdown, which ends with on_left. A second call ends it at once. */
void membership_leave(struct membership *membership);
/* What the view hears. `topic create` and its like are answered when each node's renewal says that
 * it has their rows: so one leaves at once. */
void membership_on_row(struct membership *membership, const struct meta_row *row);
void membership_on_index(struct membership *membership);
/* The cluster's time is known: an owner stamps with it, so no shard is opened before. */
bool membership_has_time(const struct membership *membership);
bool membership_is_leaving(const struct membership *membership);
/* It leaves, or has left, because an operator drained it. */
bool membership_is_drained(const struct membership *membership);
/* The same, because the autoscaler did not need it. */
bool membership_is_surplus(const struct membership *membership);
/* No timer any more, and no effect of an answer. */
void membership_stop(struct membership *membership);
void membership_destroy(struct membership *membership);
/* A client may acknowledge here for so long: a surplus node stays for it. */
void membership_gave(struct membership *membership, uint64_t invisible_ms);
