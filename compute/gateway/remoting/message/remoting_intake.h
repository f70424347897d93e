/* Reads what only a producer's send has: delays, transactions and batches. The other properties are
 * read by net/remoting/remoting_message.h. */
#pragma once

#include "base/checksum.h"
#include "compute/broker/refusal.h"
#include "net/proto/delay_levels.h"
#include "net/remoting/remoting_message.h"

/* Returns what a half message stores in place of its producer group's name. It is never 0. */
static inline uint64_t remoting_producer_group(struct bytes name)
{
    return u64_max(checksum_xxh3(name), 1);
}

/* The facts of a send that decide what its messages' properties mean. */
struct remoting_reading {
    uint64_t now_ms; /* delays count from here */
    const struct delay_levels *levels;
    struct bytes topic, producer_group;
};

/* Fills in what a message's properties say, and its type. The message points into `properties` and
 * the arena. Returns false and fills `why` if they are not valid. */
MUST_USE bool remoting_message_read_properties(struct bytes properties,
    const struct remoting_reading *reading, struct arena *arena, struct record_message *message,
    struct refusal *why);
/* Adds REAL_TOPIC and REAL_QID, which say where a delayed message goes. */
void remoting_message_mark_delayed(
    struct record_message *message, struct arena *arena, struct bytes topic, uint32_t queue);

/* One message in the body of a batch. */
struct remoting_element {
    uint32_t flag;
    struct bytes body, properties;
};

/* Returns END if the batch has no further message, and INVALID if it is malformed. */
MUST_USE enum status remoting_batch_next(struct reader *in, struct remoting_element *out);
