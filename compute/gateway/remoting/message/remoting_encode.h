/* Encodes stored messages for classic consumers, with their physical offsets and ids. */
#pragma once

#include "net/remoting/remoting_message.h"

#define REMOTING_CLUSTER "DefaultCluster"
#define REMOTING_REGION  "DefaultRegion"
/* Not of the protocol: the body is gzip, and has to be decompressed before it is sent. */
#define REMOTING_SYS_GZIP 0x40000000u

/* ---- physical offsets ---------------------------------------------------------------------------
 * Clients name a message by a physical offset, which is a position in Apache's commit log. Ours is
 * 63 bits: kind 2, number 14, queue 12, and the low 35 bits of the offset in that queue. */

#define REMOTING_OFFSET_BITS 35

enum remoting_place_kind {
    REMOTING_PLACE_TOPIC,
    REMOTING_PLACE_HALF,
    REMOTING_PLACE_RETRY,
    REMOTING_PLACE_DEAD,
};

struct remoting_place {
    enum remoting_place_kind kind;
    uint32_t number; /* of the topic, or of the group for RETRY and DEAD; 0: nothing is there */
    uint32_t queue;
    uint64_t offset; /* after decoding: only its low bits */
};

/* Precondition: `topic` is not a topic of timers. */
struct remoting_place remoting_place_of(
    struct topic_id topic, uint32_t number, uint32_t queue, uint64_t offset);
int64_t remoting_place_encode(const struct remoting_place *place);
/* Returns false for a negative physical offset. */
MUST_USE bool remoting_place_decode(int64_t physical, struct remoting_place *out);
/* Returns the newest offset below `end` that has these low bits, or the bits if there is none. */
uint64_t remoting_place_widen(uint64_t low_bits, uint64_t end);

/* An IPv4 address and a port, as messages and their ids carry them. */
struct remoting_host {
    uint32_t address;
    uint16_t port;
};

/* Parses "a.b.c.d" or "a.b.c.d:port". Returns false, and sets zeroes, for any other text. */
bool remoting_host_parse(struct bytes text, struct remoting_host *out);
/* Writes the id that tools dial and send back: the host, and the physical offset. */
void remoting_message_id(struct remoting_host host, int64_t physical, char out[REMOTING_ID_BYTES]);

/* ---- to a consumer --------------------------------------------------------------------------- */

/* The fields that are the same for all messages of one response. */
struct remoting_delivery {
    struct bytes topic_name;
    uint32_t number; /* as in remoting_place */
    struct remoting_host store_host;
    struct bytes region;
    struct bytes more_properties; /* encoded; they are added to each message */
};

/* Returns an upper bound for remoting_message_encode(). */
size_t remoting_message_bytes(
    const struct remoting_delivery *delivery, const struct record_message *message);
/* Writes a message as Apache stores it. Its reconsume count includes `message->attempt` - 1, if
 * that is set. Returns true if it is marked with REMOTING_SYS_GZIP. */
bool remoting_message_encode(struct writer *out, const struct remoting_delivery *delivery,
    const struct record_message *message);
