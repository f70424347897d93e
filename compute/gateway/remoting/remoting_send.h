/* Functions of remoting_send.c that other requests with a message use too. */
#pragma once

#include "compute/broker/produce/produce.h"
#include "compute/gateway/remoting/remoting_op.h"

/* The fields of a send. Newer clients name them by single letters, in this order. */
enum remoting_send_field {
    REMOTING_SEND_PRODUCER_GROUP,
    REMOTING_SEND_TOPIC,
    REMOTING_SEND_DEFAULT_TOPIC,
    REMOTING_SEND_DEFAULT_QUEUES,
    REMOTING_SEND_QUEUE,
    REMOTING_SEND_SYS_FLAG,
    REMOTING_SEND_BORN_TIME,
    REMOTING_SEND_FLAG,
    REMOTING_SEND_PROPERTIES,
    REMOTING_SEND_RECONSUME_COUNT,
    REMOTING_SEND_UNIT_MODE,
    REMOTING_SEND_RECONSUME_MAX,
    REMOTING_SEND_IS_BATCH,
    REMOTING_SEND_FIELD_COUNT,
};

struct remoting_send {
    struct bytes fields[REMOTING_SEND_FIELD_COUNT]; /* a missing one is empty */
    struct remoting_op *op;
    struct record_message *messages;
    uint32_t number; /* of the topic, for physical offsets */
    struct produce_op produce;
};

/* Reads the fields of a send, in either spelling. */
void remoting_send_fields(
    const struct remoting_frame *frame, struct bytes out[REMOTING_SEND_FIELD_COUNT]);
/* Returns `fallback` if the field is missing or is not a number. */
int64_t remoting_send_number(
    const struct remoting_send *send, enum remoting_send_field field, int64_t fallback);
/* Gives the message its sender and its serial number. The shard recognises this node's retries by
 * them, and never takes two sends of a client for one. */
void remoting_send_stamp(struct remoting_op *op, struct record_message *message);
/* Answers a send whose `produce` has succeeded. */
void remoting_send_answer(struct remoting_send *send);
/* Removes the properties that the cluster's format does not allow yet from the send's messages. */
void remoting_send_fit_format(struct remoting_send *send);
/* Ends the hold of a send, and answers it according to the outcome in `produce`. */
void remoting_send_finish(struct remoting_send *send);
/* Returns the number of queues for a topic that this send creates. */
uint32_t remoting_send_new_queue_count(const struct remoting_send *send);

/* remoting_retry.c: serves a send to a group's retry topic. */
void remoting_retry_send(struct remoting_send *send, struct bytes group_name);
