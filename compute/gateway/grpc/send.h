/* The steps of a send that know no protocol; send.c tells all of them. Chooses the queue, brings
 * the messages to its shard wherever that is, and ends once. */
#pragma once

#include "compute/compute_node.h"
#include "compute/router/router.h"

/* Zeroed but for what is `in`. */
struct send_op {
    struct instance_id instance;           /* in */
    struct topic_id topic;                 /* in */
    const struct record_message *messages; /* in, borrowed until done; all go to one queue */
    uint32_t message_count;                /* in */
    uint64_t deadline_ns;               /* in: held until then while no shard of the topic serves */
    bool follows_routes;                /* in: its client is told the owners, and asks again */
    void (*done)(struct send_op *send); /* in: never inside submit or cancel */
    void *context;                      /* in */
    /* out: as of shard_send, or NOT_FOUND (the topic is gone), UNAVAILABLE (no shard of it serves
     * now), CANCELLED */
    enum status status;
    struct quota_refusal throttled; /* out, with THROTTLED */
    bool is_instance_full;          /* out, with FULL: by its limit, not for want of space */
    uint32_t queue;                 /* out: of the topic */
    uint64_t first_offset;          /* out */
    const uint64_t *offsets;        /* out: of each; valid until done returns */

    /* private */
    struct compute_node *node;
    struct router_request route;
    struct shard_send attempt;
    struct env_timer ending; /* a request would be ten times as large */
    enum status uncertain;   /* of an attempt that may have stored it; OK: none */
    uint64_t again_ns_max;   /* until when its ids are surely known */
    bool is_at_shard;
};

void send_submit(struct compute_node *node, struct send_op *send);
/* Nobody waits for it any more: if it is only held, done comes with CANCELLED and nothing was
 * stored, or with its uncertainty. What a shard has already goes its way, and is not sent again. */
void send_cancel(struct send_op *send);
