/* Converts between the messages of the classic protocol and TideMQ's one stored form.
 *
 * A classic message carries its id, tag, keys, sharding key and delay as properties. These become
 * fields of the stored message, so that gRPC consumers, filters and searches see them as usual.
 * Classic consumers also read the delay's properties, and some that Apache's broker adds. Those are
 * stored as properties, which gRPC consumers do not get. */
#pragma once

#include "base/checksum.h"
#include "compute/broker/refusal.h"
#include "compute/gateway/remoting/core/remoting_frame.h"
#include "net/proto/delay_levels.h"
#include "net/proto/meta_rpc.h"
#include "net/proto/record.h"

#define REMOTING_CLUSTER              "DefaultCluster"
#define REMOTING_REGION               "DefaultRegion"
#define REMOTING_PROPERTIES_BYTES_MAX 32767u
#define REMOTING_ID_BYTES             33 /* 32 hex digits and a NUL */

/* Bits of a message's sysFlag. */
#define REMOTING_SYS_COMPRESSED 0x1u
#define REMOTING_SYS_PREPARED   0x4u
#define REMOTING_SYS_COMMITTED  0x8u
#define REMOTING_SYS_CODEC      0x700u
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

/* ---- from a producer ------------------------------------------------------------------------- */

/* Takes the next property off `rest`. Returns false at the end. */
MUST_USE bool remoting_property_next(struct bytes *rest, struct record_property *out);
/* Returns an empty slice if the property is missing. */
struct bytes remoting_property_find(struct bytes properties, const char *key);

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
/* Like remoting_message_read_properties(), but ignores delays and transactions. */
MUST_USE bool remoting_message_read_fields(struct bytes properties, struct arena *arena,
    struct record_message *message, struct refusal *why);

/* Derives the type of a message that is not part of a transaction. */
static inline void remoting_message_set_type(struct record_message *message)
{
    message->message_type = message->delivery_time_ms != 0 ? META_TOPIC_DELAY
                            : message->has_message_group   ? META_TOPIC_FIFO
                                                           : META_TOPIC_NORMAL;
}

/* Returns the id under which a message with this UNIQ_KEY is stored: the key itself, or a hash in
 * `out` if the key is too long. */
struct bytes remoting_message_stored_id(struct bytes id, char out[REMOTING_ID_BYTES]);
/* Sets properties, or removes those whose new value is empty. The values are copied, but the keys
 * are borrowed. A message that would come close to a limit stays as it is, so that it is not
 * refused because of what the gateway adds. */
void remoting_message_amend(struct record_message *message, struct arena *arena,
    const struct record_property *changes, uint32_t change_count);
/* Adds REAL_TOPIC and REAL_QID, which say where a delayed message goes. */
void remoting_message_mark_delayed(
    struct record_message *message, struct arena *arena, struct bytes topic, uint32_t queue);
/* Removes the properties that are stored only from FORMAT_SETTINGS on. An older gateway would give
 * them to gRPC consumers as user properties. */
void remoting_message_unmark(struct record_message *message, struct arena *arena);
/* Returns the number as a property's value, which points into `out`. */
struct bytes remoting_message_number(int64_t number, char out[REMOTING_NUMBER_BYTES + 1]);
/* Returns false if the sysFlag names a compression that does not exist. */
MUST_USE bool remoting_message_read_codec(uint32_t sys_flag, struct record_message *message);

/* One message in the body of a batch. */
struct remoting_element {
    uint32_t flag;
    struct bytes body, properties;
};

/* Returns END if the batch has no further message, and INVALID if it is malformed. */
MUST_USE enum status remoting_batch_next(struct reader *in, struct remoting_element *out);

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
