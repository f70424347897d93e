/* Reads the changes of topics and groups that a classic request asks for. A wish is a row of the
 * metadata service, without its instance. That service checks names. Each function returns
 * true, or fills `why` (REMOTING_WHY_BYTES) with a sentence. Names point into the frame or the
 * arena. */
#pragma once

#include "net/remoting/core/remoting_frame.h"
#include "net/proto/meta_rpc.h"

#define REMOTING_WHY_BYTES  384
#define REMOTING_WISHES_MAX 2048u /* in one list */

struct remoting_wish {
    struct meta_row row; /* a topic's type or TTL is 0 if the request names none */
    uint64_t named;      /* GROUP_NAMES_LITE_MODEL, or 0 */
};

struct remoting_wishes {
    enum meta_command_type type;
    struct remoting_wish *at; /* in the arena */
    uint32_t count;
};

/* Reads any of the calls that create, change or delete. */
MUST_USE bool remoting_wish_all(const struct remoting_frame *frame, struct arena *arena,
    struct remoting_wishes *out, char *why);
/* Reads UPDATE_AND_CREATE_TOPIC. */
MUST_USE bool remoting_wish_topic(
    const struct remoting_frame *frame, struct meta_topic *out, char *why);
/* Reads UPDATE_AND_CREATE_SUBSCRIPTIONGROUP. */
MUST_USE bool remoting_wish_group(const struct remoting_frame *frame, struct arena *arena,
    struct meta_group *out, uint64_t *named, char *why);
