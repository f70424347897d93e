/* Runs the passes of core_unread.h beside the clients' operations: one whenever the node asks for
 * it, and one before a trim that would take deliveries. */
#pragma once

#include "compute/shard/core/retention/core_unread.h"
#include "compute/shard/shard_load.h"

/* Zeroed. */
struct shard_unread {
    bool is_running;  /* shard_unread_turn() has work */
    bool is_yielding; /* until `yield` fires */
    struct env_timer yield;

    /* private */
    struct loss_table rows; /* of the last complete pass */
    bool wants_sleep;       /* so the events of its losses are due at once */
    struct unread_pass pass;
    uint64_t freed_position; /* a pass has prepared a trim to here */
    uint64_t begun_bytes;    /* the log's size when the last pass began */
    struct shard_waiter wait;
    struct shard_load load;
};

/* Begins a pass, unless one goes on or it could find nothing. */
void shard_unread_look(struct shard *shard);
/* Does one turn's part of the pass. Precondition: the shard serves. */
void shard_unread_turn(struct shard *shard);
/* Returns true if a trim to `position` may go ahead. Otherwise a pass follows, and then a look of
 * the retention. */
bool shard_unread_allows_trim(struct shard *shard, uint64_t position);
/* Returns true if no pass goes on, and all losses are in the cluster's events. */
bool shard_unread_is_done(struct shard *shard);
void shard_unread_deinit(struct shard *shard);

/* ---- for the node ---------------------------------------------------------------------------- */

/* Adds a row for each group and topic with a loss, or with lag at the last pass. */
void shard_unread_rows(struct shard *shard, struct loss_table *table);
/* Returns an account with a loss for which an event is due, or NULL. */
const struct account *shard_unread_untold(struct shard *shard);
/* Returns the account, or NULL. */
const struct account *shard_unread_account(
    const struct shard *shard, struct topic_id topic, struct group_id group);
/* Notes that the events have the first `count` losses of that account and cause. */
void shard_unread_told(struct shard *shard, struct topic_id topic, struct group_id group,
    enum loss_cause cause, uint64_t count);
