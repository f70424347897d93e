/* Answers a classic request with messages: a pull, a POP, a search, or a lookup by id. */
#pragma once

#include "compute/gateway/remoting/remoting_op.h"

/* Messages in the encoding of the protocol. It starts zeroed. */
struct remoting_body {
    uint8_t *base; /* owned */
    size_t size_bytes;
    bool has_gzip;
};

/* Describes the messages of a topic, which may be a group's retries or dead letters. The result
 * points into the view, so it is valid only in this turn. */
struct remoting_delivery remoting_deliver_from(
    const struct remoting_peer *peer, const struct view_topic *topic);
/* Returns the name of the topic that a retry was first sent to, or nothing. A resent dead letter
 * has only that topic's id. The result is valid only in this turn. */
struct bytes remoting_deliver_origin(
    const struct remoting *remoting, const struct record_message *message);
/* Encodes messages, and appends them to the body. */
void remoting_deliver_add(struct remoting *remoting, struct remoting_body *body,
    const struct remoting_delivery *delivery, const struct record_message *messages,
    uint32_t count);
/* Answers with the fields of `answer` and this body, and frees the body. Bodies in gzip are
 * decompressed first, because classic clients cannot read them. */
void remoting_deliver(
    struct remoting_op *op, struct remoting_out *answer, struct remoting_body *body);
/* The same, but the frame is passed to `sink` and is valid until that returns. */
typedef void (*remoting_sink)(struct remoting_op *op, const struct remoting_out *frame);
void remoting_deliver_to(struct remoting_op *op, struct remoting_out *answer,
    struct remoting_body *body, remoting_sink sink);

/* Reads the message at a physical offset that a client has named, and passes it to `next`, where it
 * is valid until that returns. It refuses the op if there is no such message, if the user lacks
 * all of `actions` on its topic, or if its origin is denied. A billed read counts as a pull. It
 * uses the request's state. */
typedef void (*remoting_found)(
    struct remoting_op *op, const struct view_topic *topic, const struct record_message *message);
void remoting_deliver_find(struct remoting_op *op, int64_t physical, unsigned actions,
    bool is_billed, remoting_found next);
