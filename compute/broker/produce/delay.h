/* Recalling a DELAY message. The send's answer has a signed handle for each message (recall.h), and
 * any node accepts that handle. A recall is idempotent, so it is retried after a lost answer. */
#pragma once

#include "compute/broker/produce/produce.h"
#include "compute/broker/produce/recall.h"

/* Writes the handle for one message, or an empty text if the instance was deleted meanwhile.
 * Precondition: the send has succeeded, and its `done` is running. */
void delay_make_handle(const struct produce_op *send, uint32_t index, char out[RECALL_TEXT_BYTES]);
/* Calls `done` after a successful recall, and refuses the request otherwise. It uses the request's
 * state. The names must stay valid as long as the request. */
void delay_recall(struct request *request, struct bytes topic_name, struct bytes handle,
    void (*done)(struct request *request, const char *message_id));
/* The same for a protocol that has a code of its own for a recall that can never succeed.
 * `on_hopeless` runs right before such a refusal. */
void delay_recall_with(struct request *request, struct bytes topic_name, struct bytes handle,
    request_next on_hopeless, void (*done)(struct request *request, const char *message_id));
/* Precondition: the request is abandoned. */
void delay_cancel(struct request *request);
