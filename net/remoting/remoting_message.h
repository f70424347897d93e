/* The properties and flags of a classic message, and how they map to TideMQ's one stored form. The
 * gateway and the mirror share this, so that a copied message is stored like one that was sent.
 *
 * A classic message carries its id, tag, keys, sharding key and delay as properties. These become
 * fields of the stored message, so that gRPC consumers, filters and searches see them as usual.
 * Classic consumers also read the delay's properties, and some that Apache's broker adds. Those are
 * stored as properties, which gRPC consumers do not get. */
#pragma once

#include "net/proto/meta_rpc.h"
#include "net/proto/record.h"
#include "net/remoting/core/remoting_frame.h"

#define REMOTING_PROPERTIES_BYTES_MAX 32767u
#define REMOTING_ID_BYTES             33 /* 32 hex digits and a NUL */
#define REMOTING_FAULT_BYTES          128

#define REMOTING_MAGIC_SHORT_TOPIC 0xDAA320A7u
#define REMOTING_MAGIC_LONG_TOPIC  0xDAA320ABu /* only Java from 5.1 on reads it */

#define REMOTING_KEY_END   1 /* the byte between a property's key and its value */
#define REMOTING_VALUE_END 2

/* Of record_message.body_encoding. */
#define REMOTING_ENCODING_IDENTITY 1u
#define REMOTING_ENCODING_GZIP     2u

/* Bits of a message's sysFlag. */
#define REMOTING_SYS_COMPRESSED 0x1u
#define REMOTING_SYS_PREPARED   0x4u
#define REMOTING_SYS_COMMITTED  0x8u
#define REMOTING_SYS_CODEC      0x700u

/* The bits of sysFlag for each enum record_codec. The tables are in the header, so that the
 * compiler can use their entries as constants on the path of every message. */
static const uint32_t remoting_codec_bits[] = { 0, 0x300, 0x100, 0x200 };

#define KEY(text) { (const uint8_t *)(text), sizeof(text) - 1 }

/* The properties that become fields, or that the gateway acts on. The delays are in the order in
 * which they win. */
enum system_key {
    SYSTEM_ID,
    SYSTEM_WAIT,
    SYSTEM_TAG,
    SYSTEM_KEYS,
    SYSTEM_SHARDING_KEY,
    SYSTEM_IS_HALF,
    SYSTEM_ORIGIN_TOPIC,
    SYSTEM_DELAY_LEVEL,
    SYSTEM_DELAY_S,
    SYSTEM_DELAY_MS,
    SYSTEM_DELIVER_MS,
    SYSTEM_ONS_DELIVER_MS,
    SYSTEM_DROPPED, /* the first of those that a consumer got with the message, and sends again */
};

static const struct bytes system_keys[] = { KEY("UNIQ_KEY"), KEY("WAIT"), KEY("TAGS"), KEY("KEYS"),
    KEY("__SHARDINGKEY"), KEY("TRAN_MSG"), KEY("RETRY_TOPIC"), KEY("DELAY"), KEY("TIMER_DELAY_SEC"),
    KEY("TIMER_DELAY_MS"), KEY("TIMER_DELIVER_MS"), KEY("__STARTDELIVERTIME"), KEY("CLUSTER"),
    KEY("MSG_REGION"), KEY("TRACE_ON"), KEY("POP_CK"), KEY("1ST_POP_TIME"), KEY("MIN_OFFSET"),
    KEY("MAX_OFFSET"), KEY("CONSUME_START_TIME") };

/* Takes the next property off `rest`. Returns false at the end. */
MUST_USE bool remoting_property_next(struct bytes *rest, struct record_property *out);
/* Returns an empty slice if the property is missing. */
struct bytes remoting_property_find(struct bytes properties, const char *key);

/* Fills in the fields that a message's properties carry, and its type. Delays and transactions are
 * left to the caller, who finds them in `values`: SYSTEM_DROPPED entries that start as empty. The
 * message points into `properties` and the arena. Returns OVERLOAD if the arena is full, and
 * TOO_LARGE or CORRUPT with a sentence in `why` (REMOTING_FAULT_BYTES). */
MUST_USE enum status remoting_message_read_fields(struct bytes properties, struct arena *arena,
    struct bytes *values, struct record_message *message, char *why);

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
/* Removes the properties that are stored only from FORMAT_SETTINGS on. An older gateway would give
 * them to gRPC consumers as user properties. */
void remoting_message_unmark(struct record_message *message, struct arena *arena);
/* Returns the number as a property's value, which points into `out`. */
struct bytes remoting_message_number(int64_t number, char out[REMOTING_NUMBER_BYTES + 1]);
/* Returns false if the sysFlag names a compression that does not exist. */
MUST_USE bool remoting_message_read_codec(uint32_t sys_flag, struct record_message *message);
