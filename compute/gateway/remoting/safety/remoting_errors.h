/* Decides whether a classic client may be told that its request has failed. Some clients take an
 * error for a success, or for "start at the end", and then lose messages. Such a client gets no
 * answer, so that it times out and tries again. The node keeps nothing of an unanswered request. */
#pragma once

#include "compute/gateway/remoting/remoting_op.h"

/* Returns true if this client mishandles the errors of this request. */
bool remoting_errors_are_withheld(const struct remoting_op *op);
/* Returns true if the error must not be sent. It has then been logged and counted. Otherwise the
 * caller sends `*code`, which may have been replaced by one that the client handles better. */
MUST_USE bool remoting_errors_withhold(
    struct remoting_op *op, enum remoting_code *code, const char *cause);
/* Returns true if the client may ask for this queue's end only because its offset query has
 * failed. It would then skip the group's backlog. */
bool remoting_errors_is_guessing(struct remoting_op *op);
/* The client's offset query for this queue has succeeded. */
void remoting_errors_on_offset(struct remoting_op *op);
/* Call it before refusing a request for a message that is no longer stored. A send-back of such a
 * message can never succeed. So the consumer gets some time to retry the message by itself, and
 * then the error, or the message would block its queue. */
void remoting_errors_on_missing(struct remoting_op *op);
