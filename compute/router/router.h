/* Brings an operation to its shard: any compute node takes any request.
 *
 *   find      The shard serves here, or at another node, or nowhere just now.
 *   hold      While it serves nowhere a request waits; it does not fail.
 *   submit    To the entrance if the shard is here. Else the forwarder takes the operation to the
 *             owner, or to the node that is about to own the shard (forward.h).
 *   entrance  Every operation passes it once per attempt, at the node that owns the shard, wherever
 *             its client is connected. So here they are admitted and counted (admission.h).
 *   retry     A shard that changed hands has done nothing: it is looked for again.
 *
 * struct router_request runs these steps to their end. Who has another way to go on, as a poll that
 * asks the next shard, calls router_find() and router_submit() alone. Outcomes are those of
 * compute/shard/shard.h, and of the hop. */
#pragma once

#include "compute/quota/admission.h"
#include "compute/router/forward.h"

struct router;

/* All pointers are borrowed. */
struct router_options {
    struct env *env;
    const struct compute_self *self;
    struct cluster_view *view;
    struct ownership *ownership;
    struct admission *admission;
    struct forwarder *forwarder;
    /* A request needs this shard, which is asleep. The callee has it woken (sleeping.h). */
    void (*on_asleep)(const struct meta_shard *shard, void *context);
    void *context;
};

struct router *router_create(const struct router_options *options);
/* Precondition: no request is waiting. */
void router_destroy(struct router *router);

/* ---- one attempt ----------------------------------------------------------------------------- */

/* For a request: a shard that sleeps is woken. */
struct router_target router_find(struct router *router, struct shard_id id);
/* `op` is the head of an operation that is filled in as for shard.h, with its kind; out fields that
 * no answer sets stay as they are. Its done comes exactly once, never inside submit. The target is
 * not NOWHERE. `call` and the deadline are for the hop to another node. */
void router_submit(struct router *router, const struct router_target *to, struct forward_call *call,
    struct shard_op *op, uint64_t deadline_ns);
/* Nobody waits for it any more; done still comes. What a receive took becomes visible again soon.
 * A pull that waits ends NOT_FOUND. A send that waits here for its quota ends CANCELLED.
 * A question or order at another node ends DISCONNECTED. Everything else goes its way. */
void router_cancel(struct router *router, struct forward_call *call, struct shard_op *op);

/* The entrance. `shard` serves here, and `id` is its id. A send does not wait for its quota beyond
 * `deadline_ns`; 0: it has none. Interests do not pass: they take nothing. */
void router_enter(struct router *router, struct shard *shard, struct shard_id id,
    struct shard_op *op, uint64_t deadline_ns);
void router_cancel_entered(struct router *router, struct shard_op *op);

/* ---- waiting for shards ---------------------------------------------------------------------- */

/* Ends when a shard began to serve, when the view of shards and nodes changed, or at until_ns. From
 * the loop, never inside start. */
struct router_wait {
    uint64_t until_ns;                      /* in */
    void (*done)(struct router_wait *wait); /* in */
    void *context;                          /* in */
    enum status status;                     /* out: OK, TIMEOUT, CANCELLED (the node stops) */

    /* private */
    struct router *router;
    struct router_wait *prev, *next;
    struct env_timer timer;
};
void router_wait_start(struct router *router, struct router_wait *wait);
void router_wait_cancel(struct router_wait *wait); /* no callback will come */
/* Ends the waits that there are now. */
void router_wake(struct router *router, enum status status);
/* The same with OK in the next turn, once for all changes of this one. */
void router_wake_soon(struct router *router);

/* ---- a request: find the owner, wait, try again ---------------------------------------------- */

struct router_request;

struct router_steps {
    /* Where the next attempt goes. Any status but OK gives up. NULL: router_find() of `shard`. */
    enum status (*find)(struct router_request *request, struct router_target *out);
    /* Fills in the operation and calls router_request_submit(). The operation's done calls
     * router_request_retry(). */
    void (*attempt)(struct router_request *request);
    /* No attempt follows: UNAVAILABLE (the shard serves nowhere, and time is over), or what `find`
     * said. It may come inside start and retry, which do not touch the request after it. */
    void (*give_up)(struct router_request *request, enum status status);
    bool repeats_uncertain; /* doing it twice is doing it once */
    bool is_persistent;     /* attempts after a wait are limited by time only, not by number */
};

/* Zeroed but for what is `in`; the caller's memory. */
struct router_request {
    const struct router_steps *steps; /* in */
    struct shard_id shard;            /* in, unless there is a `find` */
    uint64_t until_ns;                /* in: it waits no longer; may be changed on the way */
    struct router_target target;      /* out: of the last attempt */
    uint32_t attempt_count;           /* out: how often the shard was looked for */
    struct forward_call call;         /* for router_cancel() of an attempt */

    /* private */
    struct router *router;
    struct router_wait wait;
    bool is_waiting, is_cancelled;
};

/* `found`: what router_find() said of the shard a moment ago, in this callback; or NULL. */
void router_request_start(
    struct router *router, struct router_request *request, const struct router_target *found);
/* router_submit() to the request's target. */
void router_request_submit(
    struct router_request *request, struct shard_op *op, uint64_t deadline_ns);
/* An attempt ended with `status`. True: `attempt` or `give_up` follows. False: it is the outcome.
 * A shard that was given up here is looked for once more at once, even when time is over. Other
 * attempts are repeated a moment later, while there is time. */
MUST_USE bool router_request_retry(struct router_request *request, enum status status);
/* Begins anew at that time, or when shards change. */
void router_request_restart(struct router_request *request, uint64_t at_ns);
/* It may still wait: it is not cancelled, its time is not over, and the node does not stop. */
bool router_request_has_time(const struct router_request *request);
/* It waits no more from now on. True: it was waiting, and no callback will come. False: an attempt
 * may be on its way, and ends as always. */
bool router_request_cancel(struct router_request *request);
