/* A client's request for messages. These functions apply the rules for topics, groups and sessions,
 * and run the long poll (consume.h). A gateway calls them in the order of this header. */
#pragma once

#include "compute/broker/consume/consume.h"
#include "compute/broker/request.h"

/* It starts zeroed. */
struct receive {
    struct request *request;
    bool is_push; /* the server renews this consumer's deliveries */
    bool is_pop;  /* it answers for each message, as a push consumer does */
    struct consume_op poll;

    /* private */
    uint8_t *denials; /* memory for those of the poll */
    uint64_t session_number;
    struct receive *prev, *next; /* the open receives of one client */
};

/* Precondition: `poll.filter` is set. */
MUST_USE bool receive_set_topic(struct receive *receive, const struct view_topic *topic);
/* Sets `poll.order` for an ordered group or a lite topic. */
MUST_USE bool receive_set_group(struct receive *receive, const struct view_group *group);
/* Records the poll and its filter in the client's session. */
MUST_USE struct session *receive_join(struct receive *receive);
/* Returns the number of messages that the client may get now. If that is 0, the gateway answers
 * that there is no message, after a pause. */
uint32_t receive_allowance(const struct receive *receive, struct session *session);
/* Holds the request, and submits the poll. Precondition: the poll's other inputs are set. */
void receive_submit(struct receive *receive, struct session *session);
/* The poll's `done` calls this. Returns true if the gateway has to answer with the messages. */
MUST_USE bool receive_finish(struct receive *receive);
/* Returns the fields that the receipts of all its messages have in common. */
struct receipt receive_receipt(const struct receive *receive);
/* The gateway has put the messages into its answer. */
void receive_delivered(const struct receive *receive);

/* Returns true if the cluster's format supports this group. */
MUST_USE bool receive_check_group(struct request *request, const struct view_group *group);
/* Ends the open receives of a client that seems to have stopped. Otherwise they would take messages
 * that no consumer handles. A client that is still running just polls again. */
void receive_end_all(struct session *session);

/* The client no longer holds `count` of its messages. */
static inline void receive_uncount(struct session *session, uint32_t count)
{
    session->held_count -= (uint32_t)u64_min(session->held_count, count);
}
