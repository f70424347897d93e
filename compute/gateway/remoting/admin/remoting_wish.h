/* Core: what a classic request wishes of a topic or a group, as a row of the metadata service
 * without its instance. Names and ranges are judged there. Each says true, or fills `why`
 * (REMOTING_WHY_BYTES) with a sentence. */
#pragma once

#include "compute/gateway/remoting/core/remoting_frame.h"
#include "net/proto/meta_rpc.h"

#define REMOTING_WHY_BYTES 384

/* UPDATE_AND_CREATE_TOPIC. The name is borrowed from the request. Type or TTL 0: none named. */
MUST_USE bool remoting_wish_topic(
    const struct remoting_frame *request, struct meta_topic *out, char *why);
/* UPDATE_AND_CREATE_SUBSCRIPTIONGROUP. The name is in the arena. `named`: GROUP_NAMES_LITE_MODEL,
 * or 0. */
MUST_USE bool remoting_wish_group(const struct remoting_frame *request, struct arena *arena,
    struct meta_group *out, uint64_t *named, char *why);
