/* The steps of a receive that know no protocol; receive.c tells all of them. One poll over all
 * queues of a topic, wherever their shards are. It ends with the first messages that it gets, or
 * when its time is over. */
#pragma once

#include "base/sm.h"
#include "compute/compute_node.h"
#include "compute/gateway/grpc/throttled.h"
#include "compute/broker/group_start.h"
#include "compute/router/router.h"

struct levels;
struct receive_interest;

/* Zeroed but for what is `in`. */
struct receive_op {
    struct instance_id instance; /* in */
    struct topic_id topic;       /* in */
    struct group_id group;       /* in */
    uint32_t message_max;        /* in: 1..32 */
    uint64_t invisible_ms;       /* in */
    uint64_t client;             /* in: renewal_receiver() of a push consumer's; 0: not renewed */
    bool is_proxied;             /* in: an HTTP/2 proxy hides whether an answer arrives */
    uint64_t poll_until_ns;      /* in: park until then; 0: answer at once */
    uint64_t deadline_ns;        /* in: it may wait so long for its node's share of a quota */
    struct filter filter;        /* in, borrowed until done */
    uint8_t order;               /* in: as of shard_receive */
    uint64_t attempt_id;         /* in: as of shard_receive */
    bool is_seeking;             /* in: that id may have been given a batch, in any shard */
    /* in: once, never inside submit. OK: at least one message, valid until it returns. NOT_FOUND:
     * nothing in time. CANCELLED, or a failure of shard_receive. */
    void (*done)(struct receive_op *poll);
    void *context;                         /* in */
    enum status status;                    /* out */
    const struct record_message *messages; /* out */
    uint32_t message_count;                /* out */
    struct shard_id shard;                 /* out: where they came from, for the receipts */
    uint64_t epoch, given;                 /* out */
    /* out, of a push consumer's with OK: whoever knows what became of the answer ends it */
    struct arrival taken;

    char topic_name[NAME_BYTES_MAX + 1]; /* private; the view's may go while a shard is asked */

    /* private */
    struct compute_node *node;
    struct receive_op *prev, *next; /* in node->parked */
    struct sm sm;
    struct shard_receive attempt;
    struct forward_call call;
    struct receive_interest *interests; /* one per shard of the instance, made at the first park */
    uint32_t shard_count;
    uint32_t first; /* shard number that this round asks first */
    uint32_t tried; /* shards asked in this round */
    bool is_told;   /* a hint came: without a take it goes to the next poll */
    bool is_roaming, is_asking;
    struct levels *levels; /* of a poll by priority: which shard is next */
    bool has_ended_parked;
    bool waits_for_level; /* a shard with a higher level is away */
    bool asks_all; /* shards of other nodes too, although none of them said that it has something */
    struct env_timer timer;
    struct env_req deferred;
    struct group_start_wait start;
    struct router_wait wait; /* for its instance to wake */
    bool is_cancelled;
    uint64_t begun_ns;
    uint64_t seek_until_ns;         /* 0: it has not waited for a shard yet */
    struct quota_refusal throttled; /* of this round, the one that ends first; kind 0: none */
    bool is_throttled_here;
    struct throttled_backoff backoff;
    enum status failure; /* of a shard in this round */
};
void receive_submit(struct compute_node *node, struct receive_op *poll);
/* The client went away: what was popped returns to visibility; done fires with CANCELLED. */
void receive_cancel(struct receive_op *poll);
/* A shard began to serve here, or a topic got queues: parked polls look again, those of `topic` or,
 * if that is 0, all. */
void receive_look_again(struct compute_node *node, struct topic_id topic);
