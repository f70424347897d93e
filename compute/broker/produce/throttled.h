/* The errors for a send that exceeds a quota. Their code is TOO_MANY_REQUESTS, after which clients
 * wait before they retry. Reads are slowed down instead (backoff.h). */
#pragma once

#include "compute/broker/request.h"

/* Names the quota, the rate, the limit, the time for a retry, and the next scaling step. `topic` is
 * NULL if it was deleted meanwhile. */
void throttled_refuse(
    struct request *request, const struct view_topic *topic, const struct quota_refusal *refusal);
/* The instance has reached its storage limit. */
void throttled_refuse_full(struct request *request);
