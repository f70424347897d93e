/* Sending messages. A gateway validates the messages (validate.h), looks up the topic, and calls
 * produce_start(). The steps are in produce.c, in this order:
 *
 *   1  produce_start    checks the permission, and the rules of the topic's type (produce_types.c)
 *   2  find_shard       chooses a queue, and with it a shard; waits while no shard is serving
 *   3  attempt          hands the messages on:
 *                         router/           to the node that owns the shard;
 *                         quota/            charges them to their quotas;
 *                         shard/            gives them offsets, and puts them into a block;
 *                         shard/log/        compresses the block, and sends it to the replicas;
 *                         storage/          writes it to disk; a quorum completes the send
 *   4  on_outcome       retries, or calls `done`
 *   5  produce_finish   updates the metrics, and refuses the request if the send has failed
 *
 * A retry never stores a duplicate. If a shard has rejected the messages, the retry may go to
 * another shard. After an uncertain outcome it goes only to the same shard, which remembers the
 * message ids of the last minute. If that retry is rejected, the outcome stays uncertain. */
#pragma once

#include "compute/broker/request.h"
#include "compute/router/router.h"

/* It starts zeroed, apart from the inputs. */
struct produce_op {
    /* Inputs. */
    const struct record_message *messages; /* all go to one queue; valid until `done` */
    uint32_t message_count;
    bool follows_routes; /* the client sends to the owners that its route names */
    /* The client has chosen `queue`, and the messages need not have the topic's type. */
    bool is_classic;
    /* The caller has chosen `queue`. For FIFO messages that is the fixed queue of each of them. */
    bool has_queue;
    uint32_t repeat_number; /* that the gateway has added to the first message's `client` */
    const struct record_receipt *source;   /* as in shard_send */
    void (*done)(struct produce_op *send); /* runs once, never inside a call of this header */
    void *context;

    /* Inputs of produce_submit(); produce_start() sets them. */
    struct instance_id instance;
    struct topic_id topic;
    uint64_t deadline_ns;

    /* Outputs. The status is that of shard_send, or NOT_FOUND (the topic was deleted), UNAVAILABLE
     * (no shard is serving) or CANCELLED. */
    enum status status;
    struct quota_refusal throttled; /* with THROTTLED */
    bool is_instance_full;          /* with FULL: the instance's limit is reached, not the disks' */
    uint32_t queue;                 /* also an input, with `is_classic` or `has_queue` */
    uint64_t first_offset;
    const uint64_t *offsets; /* one for each message; valid until `done` returns */

    /* private */
    struct broker *broker;
    struct router_request route;
    struct shard_send attempt;
    struct env_timer ending; /* a timer is much smaller than an env_req */
    enum status uncertain;   /* of an attempt that may have stored the messages; OK: none */
    uint64_t retry_until_ns; /* the shard remembers the ids at least until then */
    bool is_at_shard;
};

/* Fills in the sender, and the birth time if the client gave none. */
void produce_stamp(const struct request *request, struct record_message *message);
/* The checks with which produce_start() begins. Returns false if it has refused the request. */
bool produce_check(
    struct request *request, struct produce_op *send, const struct view_topic *topic);
/* Either refuses the request, or holds it and submits the send.
 * Precondition: the messages have passed validate_message(). */
void produce_start(
    struct request *request, struct produce_op *send, const struct view_topic *topic);
/* The `done` of a started send calls this. Returns true if the gateway has to answer with
 * success. */
MUST_USE bool produce_finish(struct request *request, const struct produce_op *send);

/* Runs steps 2 to 4. Precondition: there are 1 to SEND_MESSAGES_MAX messages, or a classic
 * batch. */
void produce_submit(struct broker *broker, struct produce_op *send);
/* Gives up a send that waits for a shard, or for its quota. A send that a shard has taken
 * continues, but is not retried. `done` still runs. Does nothing if the send was not submitted. */
void produce_cancel(struct produce_op *send);

/* ---- produce_types.c ------------------------------------------------------------------------- */

/* Checks that the topic takes the messages' type, and applies the rules of that type. */
MUST_USE bool produce_check_type(
    struct request *request, const struct produce_op *send, const struct view_topic *topic);
/* Returns the only queue that the message may go to.
 * Precondition: the message's type is FIFO, LITE or PRIORITY. */
uint32_t produce_fixed_queue(const struct broker *broker, const struct record_message *message,
    const struct view_topic *topic, uint32_t span);
