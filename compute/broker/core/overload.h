/* Core. Decides what a node does with a request that has waited because the node is saturated.
 * Only an instance that wants more than its share of the event loop has such waits
 * (base/env_uv/read_order.h), so these rules take from the heaviest instance alone.
 *
 * Receives shrink first. A send is refused when it has waited for `overload-wait`. Flow control can
 * keep most of that wait inside the client, where only the message's birth time shows it. */
#pragma once

#include "base/base.h"

#define OVERLOAD_SHRINK_NS UINT64_C(200000000) /* receives shrink above this wait */

/* One for each connection. It starts zeroed. */
struct overload_sender {
    /* The shortest time from a birth to its read. It includes the difference of the two clocks. */
    int64_t least_lag_ms;
    uint64_t seen_ms;     /* of the last send with a birth time; 0: there was none */
    uint64_t refusing_ms; /* since then every birth time has been too old; 0: the last was not */
};

struct overload_send {
    uint64_t now_ms;    /* by a clock that does not jump */
    uint64_t wall_ms;   /* the same moment, since 1970 */
    uint64_t born_ms;   /* by the client's clock; 0: unknown */
    uint64_t behind_ms; /* this and the next are those of struct env_read_delay */
    uint64_t waited_ms;
};

/* Returns true if the send has waited for more than `limit_ms`. */
bool overload_refuses(
    struct overload_sender *sender, const struct overload_send *send, uint64_t limit_ms);

/* Returns how many of the wanted messages a receive gets after that wait. It is at least one. */
static inline uint32_t overload_shrink(uint32_t message_count, uint64_t waited_ns)
{
    if (waited_ns <= OVERLOAD_SHRINK_NS)
        return message_count;
    uint64_t count = message_count * OVERLOAD_SHRINK_NS / waited_ns;
    return count > 1 ? (uint32_t)count : 1;
}
