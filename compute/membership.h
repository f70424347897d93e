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
#include "compute/compute_node.h"
#include "net/rpc/meta_client.h"

struct membership;

struct membership *membership_create(struct compute_node *node);
/* The view is complete: registers. */
void membership_start(struct membership *membership);
/* `gone` once, from the loop: shards that are still here are the caller's to release. Called again,
 * it comes at once. */
void membership_leave(struct membership *membership, void (*gone)(struct compute_node *node));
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
