/* Creates the topic of a send, in instances that create topics automatically. */
#pragma once

#include "compute/broker/request.h"

/* Creates a MIXED topic, waits until the view has it, and runs `next`. A topic that exists already
 * is passed on as it is. This is a lookup in the sense of request.h.
 * Precondition: the caller has checked the instance's setting, the rate of changes, and the user's
 * right to publish. */
void request_create_topic(
    struct request *request, struct bytes name, uint32_t queue_count, request_topic_next next);
/* Finds the topic of a route query or a gRPC send. With `dev-container`, it creates a missing topic
 * if a classic send could. A gRPC client does not start without a route, and a classic consumer
 * asks again only after 30 s. */
void request_use_topic(struct request *request, struct bytes name, request_topic_next next);
