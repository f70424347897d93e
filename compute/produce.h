/* Neutral sends: chooses the queue (by the message id, so that a resend finds what it repeats: of
 * the queues whose shard is served here, or by another node if there is none; a message group
 * always the same queue), submits to its shard wherever it is, and answers once per request. All
 * messages of one request go to one queue. What is uncertain is sent again to the same shard until
 * the deadline: a shard stores an id once.  Clients spread their sends over the nodes by the route.
 * Where nodes come by themselves, that would leave new ones without work: there a send also goes to
 * a shard elsewhere that its client cannot know to be there. */
#pragma once

#include "compute/compute_node.h"
#include "compute/router/router.h"

struct produce {
    struct instance_id instance;          /* in */
    struct topic_id topic;                /* in */
    const struct record_message *messages; /* in, borrowed until done */
    uint32_t message_count;               /* in */
    uint64_t deadline_ns;             /* in: held until then while no shard of the topic serves */
    bool follows_routes;              /* in: its client is told the owners, and asks again */
    void (*done)(struct produce *op); /* in */
    void *context;                    /* in */
    enum status status;               /* out: as shard_send, NOT_FOUND (topic gone), UNAVAILABLE (no
                                       * shard of it serves now), CANCELLED */
    struct quota_refusal throttled;   /* out, with THROTTLED */
    bool is_instance_full;            /* out, with FULL: by its limit, not for want of space */
    uint32_t queue;                   /* out: of the topic */
    uint64_t first_offset;            /* out */
    const uint64_t *offsets;          /* out: of each; valid until done returns */

    /* private */
    struct compute_node *node;
    struct shard_send send;
    struct forward_call call;
    struct env_timer refusal; /* a request would be ten times as large */
    struct compute_wait wait;
    uint32_t attempt_count;
    struct shard_id shard; /* of the last attempt */
    enum status uncertain; /* of an attempt that may have stored it; OK: none */
    uint64_t again_ns_max; /* until when its ids are surely known */
    bool is_waiting, is_sending, is_cancelled;
    bool was_elsewhere; /* the last attempt went to another node */
};
void produce_submit(struct compute_node *node, struct produce *op);
/* Nobody waits for it any more: if it is only held, done fires with CANCELLED and nothing was
 * stored, or with its uncertainty. What a shard has already goes its way, and is not sent again. */
void produce_cancel(struct produce *op);
