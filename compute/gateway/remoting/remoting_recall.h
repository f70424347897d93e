/* Recall handles of the classic protocol. The Java client reads the broker's name and the message
 * id from a handle, so ours has Apache's form, with the signed handle (recall.h) as a further word:
 *
 *   base64url("v1 TOPIC BROKER DUE_MS MESSAGE_ID SIGNED") */
#pragma once

#include "compute/broker/produce/delay.h"
#include "compute/gateway/remoting/remoting_op.h"

#define REMOTING_RECALL_BYTES 1792u

/* Writes the handle of the send's first message, or an empty text if its topic is gone.
 * Precondition: as for delay_make_handle(). */
void remoting_recall_handle(const struct produce_op *send, char out[REMOTING_RECALL_BYTES]);
