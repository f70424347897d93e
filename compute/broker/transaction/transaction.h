/* Transactions as clients see them. compute/shard/core/transaction/core_transaction.h describes the
 * life of one transaction in its shard.
 *
 *   transaction_end.c       commits or rolls back for a producer
 *   transaction_check.c     asks producers about transactions that stay open
 *   transaction_senders.c   tells the shards which producers are connected to this node */
#pragma once

#include "compute/broker/request.h"
#include "net/proto/transaction.h"

/* Returns true if gRPC producers can begin transactions in this topic. Classic producers can in
 * other topics too, and their gateway fetches their checks itself. */
static inline bool transaction_is_offered(const struct view_topic *topic)
{
    return topic->type == META_TOPIC_TRANSACTION || topic->type == META_TOPIC_MIXED;
}

/* ---- ending a transaction -------------------------------------------------------------------- */

enum transaction_resolution { RESOLUTION_UNKNOWN, RESOLUTION_COMMIT, RESOLUTION_ROLLBACK };

/* Calls `done` after a success, and refuses the request otherwise. It uses the request's state. The
 * texts must stay valid as long as the request.
 * Precondition: the topic's name has passed validate_send_topic(). */
void transaction_resolve(struct request *request, struct bytes topic_name, struct bytes id,
    enum transaction_resolution resolution, request_next done);
/* Precondition: the request is abandoned. */
void transaction_resolve_cancel(struct request *request);

/* ---- gRPC producers -------------------------------------------------------------------------- */

/* A gateway's way to send checks to a producer. `stream` is the gateway's own pointer. */
struct transaction_channel {
    bool (*is_open)(const void *stream);
    /* Queues one check. `message` may be changed, and `arena` is reset afterwards. */
    enum status (*send)(void *stream, struct arena *arena, const struct view_topic *topic,
        const struct transaction_id *id, struct record_message *message);
    /* Returns true if all queued checks have left this node. */
    bool (*is_flushed)(const void *stream);
    /* Calls `done` once, and not inside this call, when it is known whether they have arrived. */
    void (*await_arrival)(
        void *stream, void (*done)(void *context, bool has_arrived), void *context);
};

/* Registers a stream on which the request's client takes checks. The gateway must end the producer
 * before the stream or the session ends. */
struct transaction_producer *transaction_producer_begin(const struct request *request,
    struct session *session, const struct transaction_channel *channel, void *stream);
/* The producer publishes to this topic, so it also takes those checks there whose sender is
 * gone. */
void transaction_producer_add(struct transaction_producer *producer, struct bytes topic_name);
/* Sets `*producer` to NULL. Does nothing if it is NULL already. */
void transaction_producer_end(struct transaction_producer **producer);
/* The request's client sends a half message. Its settings may not have named this topic. */
void transaction_note_sender(struct request *request, const struct view_topic *topic);
/* A producer is connected. The rounds of checks run from now on, until the node has no clients. */
void transaction_checks_start(struct broker *broker);

/* ---- for the broker -------------------------------------------------------------------------- */

void transaction_checks_create(struct broker *broker);
void transaction_checks_stop(struct broker *broker);
/* Precondition: all producers and tasks have ended. */
void transaction_checks_destroy(struct broker *broker);
/* A producer has resolved this transaction, and has got its answer. */
void transaction_checks_heard(struct broker *broker, const struct transaction_id *id);
/* Fetches the checks that a shard has for these senders. It reorders and changes `dues`. */
void transaction_checks_fetch(struct broker *broker, struct instance_id instance, uint32_t shard,
    struct transaction_due *dues, uint32_t count);
/* Returns true if the client has a stream at this node that can take checks now. */
bool transaction_checks_reach(const struct session *session);
/* Sends the reports of one round. */
void transaction_senders_report(struct broker *broker);
void transaction_senders_destroy(struct broker *broker);
