/* Puts one question or order (net/proto/ask.h) to all shards of an instance at once, or to one of
 * them, each at its owner. A shard that sleeps is woken, and one that moves is waited for. Each has
 * an outcome of its own.
 *
 * An order with a caller is written into the audit first; without that record nothing is done. If a
 * shard then fails, a second record says how. */
#pragma once

#include "compute/router/router.h"
#include "net/proto/ask.h"

struct ask_all_run;

/* Runs the operations of one node. The caller fills in the pointers, which are borrowed. */
struct asker {
    struct env *env;
    const struct compute_self *self;
    struct meta_client *meta;
    struct cluster_view *view;
    struct router *router;

    /* private */
    uint64_t noted_order; /* the hash of the last record that this node wrote to the audit log */
};

struct ask_all {
    struct ask_request request; /* in: its slices are borrowed until done */
    /* in: whose order it is: an operator's, or an admin user's (its access key, borrowed until
     * done). Neither: it is not for the audit. */
    struct uuid caller;
    struct bytes user;
    /* in: the caller carries the order out itself, so only the audit record is written. That has
     * `outcome`: OK before the order, and another status after its failure. */
    bool is_note_only;
    enum status outcome;
    uint64_t until_ns;                /* in: env_now_ns; it waits no longer */
    void (*done)(struct ask_all *op); /* in: once, never inside submit; the last touch */
    void *context;                    /* in */

    /* out. OK: the shards were asked, see `answers`. Else none was: VERSION (the cluster's format
     * is below ASK_FORMAT), NOT_FOUND (no such instance or shard), UNSUPPORTED (verb), TOO_LARGE
     * (request), UNAVAILABLE (the audit was not written, or the node stops). */
    enum status status;
    const struct ask_answer *answers; /* out: by shard number; valid until done returns */
    uint32_t answer_count;            /* out */

    /* private */
    struct ask_all_run *run;
};

/* The node's stop ends it soon; who submits keeps the node from being destroyed until done. */
void ask_all_submit(struct asker *asker, struct ask_all *op);
/* Nobody waits for it any more: shards without an owner are given up. Done still comes. */
void ask_all_cancel(struct ask_all *op);
/* In done: op->status, or else the first status of a shard that is not OK. */
MUST_USE enum status ask_all_status(const struct ask_all *op);
