/* One long poll over all queues of a topic, wherever their shards are. It ends with the first
 * messages that it gets, or empty at its deadline. receive.h prepares it for a client's request.
 *
 * A round asks the topic's shards one after the other. If none has a message, the poll parks: it
 * leaves an interest at each shard, and a shard answers an interest with a hint when it may have a
 * message. consume.c lists the states. */
#pragma once

#include "base/sm.h"
#include "compute/broker/consume/arrivals.h"
#include "compute/broker/broker.h"
#include "compute/broker/consume/group_start.h"
#include "compute/router/router.h"

/* It starts zeroed, apart from the inputs. */
struct consume_op {
    /* Inputs. */
    struct instance_id instance;
    struct topic_id topic;
    struct group_id group;
    struct filter filter; /* its memory is valid until `done` */
    uint32_t message_max;
    uint64_t invisible_ms;
    uint64_t client;            /* the push consumer for which deliveries are renewed; 0: none */
    uint64_t push_client;       /* the number of a gRPC push or POP consumer, for trials; 0: none */
    const char *push_client_id; /* borrowed: the id of that client */
    bool is_proxied;            /* an HTTP/2 proxy hides whether the answer arrives */
    uint64_t poll_until_ns;     /* the poll parks until then; 0: it does not park */
    uint64_t deadline_ns;  /* it may wait until then for a quota share or a sleeping instance */
    uint8_t order;         /* as in shard_receive */
    uint64_t attempt_id;   /* as in shard_receive */
    bool is_seeking;       /* some shard may have given a batch to that attempt id before */
    bool starts_at_oldest; /* where the group has no position yet */
    void (*done)(struct consume_op *poll); /* runs once, never inside a call of this header */
    void *context;
    /* Returns those of shard_receive, valid until its next call. It may be NULL. */
    struct bytes (*denials)(struct consume_op *poll);

    /* Outputs. The status is OK with at least one message, NOT_FOUND if none came in time,
     * CANCELLED, or an error of shard_receive. */
    enum status status;
    const struct record_message *messages; /* valid until `done` returns */
    uint32_t message_count;
    struct shard_id shard; /* this and the next two go into the receipts */
    uint64_t epoch, given;
    struct arrival taken; /* with `client`; the gateway ends it when it knows the answer's fate */
    char topic_name[NAME_BYTES_MAX + 1]; /* a copy, because the topic can be deleted meanwhile */
    uint64_t begun_ns;
    bool has_ended_parked;

    /* private */
    struct broker *broker;
    struct sm sm;
    bool is_cancelled;
    uint32_t shard_count, initial_shard_count; /* of the instance */
    uint32_t first;                            /* the number of the shard that a round asks first */
    bool has_hint;                             /* a hint has woken the poll */
    bool is_roaming;                           /* its first shard may be at another node */
    bool asks_all;                  /* it also asks remote shards that have sent no hint */
    uint64_t seek_until_ns;         /* 0: it has not waited for an absent shard yet */
    struct levels *levels;          /* chooses the next shard of a poll by priority */
    struct consume_op *prev, *next; /* in broker->parked */
    struct consume_interest
        *interests; /* one for each shard; allocated when the poll first parks */

    /* private: the results of the current round */
    uint32_t asked_count;
    enum status failure;
    struct quota_refusal throttled; /* the one with the earliest retry; kind 0: none */
    bool is_throttled_here;
    bool is_reserved; /* a shard keeps its client for trials */
    bool lacks_level; /* a shard that may have a higher priority is absent */

    /* private: what the poll waits for, depending on its state */
    struct env_req deferred;
    struct router_wait wait;
    struct group_start_wait start;
    struct shard_receive attempt;
    struct forward_call call;
    struct env_timer timer;
    struct backoff backoff;
};

/* Precondition: `message_max` is 1 to RECEIVE_MESSAGES_MAX. */
void consume_submit(struct broker *broker, struct consume_op *poll);
/* Ends the poll with CANCELLED. Messages that it has taken become visible again soon. Does nothing
 * if the poll was not submitted, or has ended. */
void consume_cancel(struct consume_op *poll);
/* Starts a new round for the parked polls of `topic`, or for all if `topic` is 0. The node calls it
 * when a shard starts serving, or a topic gets more queues. */
void consume_wake(struct broker *broker, struct topic_id topic);
/* Returns the group as a lite consumer sees it: ordered, whatever the group's own setting is. */
struct view_group consume_lite_group(const struct view_group *group);
