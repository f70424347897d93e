/* One typed entry of a shard's log. A block's raw bytes are records, one behind the other:
 *
 *   0 size u32 (of the body)   4 type u8   5 version u8   6 reserved u16 = 0   8 body
 *
 * A record carries all that its fold needs (time, offset, attempt, deadline, ids) and names
 * offsets, never its own position: a roll may append it again. Little endian; in bodies numbers are
 * varints (LEB128) and texts are blobs (varint length, bytes) unless said otherwise.
 *
 *   MESSAGE     topic queue offset store_time born_time flags:u8 type:u8 encoding:u8
 *               message_id [tag] [client:u64] key_count keys... property_count
 *               (key value)... born_host [trace] [group] [origin] body
 *               `client` came with format 2: who sent it, so that resends are told from
 *               another client's message with the same id.
 *   DELIVERY    time group topic queue next invisible_until count (offset attempt)...
 *               Offsets between the group's next before and `next` that are not listed
 *               were filtered out: they are done.
 *               Version 2 has client:u64 renew_until before count: renewed while that
 *               client lives. Version 3 (format 4) has receive:u64 behind them.
 *               Version 4 (format 7) has units weighted client:u64 [renew_until
 *               receive:u64] before count: what it hands out, see METER.
 *   ACK         time group topic queue count (offset attempt)...
 *   INVISIBLE   time group topic queue visible_at count (offset attempt)...
 *               They are not renewed any more.
 *   OFFSET      time group topic queue offset       the group begins here
 *               Version 2: it goes on here, what it has is no longer its; also back.
 *   CHECKPOINT  kind:u8 id, then BEGIN: time raw_bytes trim message_count delivery_count
 *                                       (version 2: and a blob of message ids;
 *                                       3, format 7: and one of the meter)
 *                                PART:  topic queue group (first key behind it) is_last:u8 blob
 *                                END:   part_count
 *   TRIM        time position                       messages in blocks below it are gone
 *   MOVE        group topic queue offset attempt MESSAGE's body
 *               The source is done, and the message is one of another queue of this
 *               shard, the group's dead letters: one record, so it is in one place.
 *   RENEW       as INVISIBLE; they are renewed further
 *   BARRIER     time                                nothing: whose it is still owns the shard
 *   AGE         time kept                           retention had come to `kept` when the log
 *               was at `time`: it goes on there after a pause (format 5)
 *   FORGET      time topic group                    metadata has that topic, or (topic 0) that
 *               group, no longer: what was known of it goes (format 6)
 *   TIME        time back             the log's time goes back by so much, to `time`, and all that
 *               is open comes as much sooner (format 3)
 *   METER       time unit_bytes advanced_weight sent delivered pulled pulled_weighted
 *               Usage in the rest of this block counts, by these rules, for the second of the
 *               block's first METER. sent, delivered: all units before it, as its author
 *               counted. pulled: handed out by a pull, which has no other record (format 7)
 *
 * An unknown type or version is STATUS_VERSION: such a log is not folded. */
#pragma once

#include "base/arena.h"
#include "base/reader.h"
#include "base/writer.h"
#include "net/proto/capacity.h"
#include "net/proto/format.h"
#include "net/proto/ids.h"
#include "net/proto/limits.h"

#define RECORD_HEADER_BYTES   8
#define RECORD_VERSION        1
#define RECORD_ENTRIES_MAX    64
#define RECORD_KEYS_MAX       4096
#define RECORD_PROPERTIES_MAX 4096
#define RECORD_TEXT_BYTES_MAX (64u << 10)
#define RECORD_PART_BYTES_MAX (2u << 20) /* of a checkpoint's part; the aim is 256 KiB */
#define RECORD_BODY_BYTES_MAX (BLOCK_RAW_BYTES_MAX - RECORD_HEADER_BYTES)
/* Enough for any record that is neither MESSAGE nor PART. */
#define RECORD_SMALL_BYTES_MAX (RECORD_HEADER_BYTES + 116 + RECORD_ENTRIES_MAX * 15)
#define RECORD_METER_BYTES_MAX (RECORD_HEADER_BYTES + 60)
/* What a MOVE has more than the MESSAGE it moves: its source, a longer topic id, and where from. */
#define RECORD_MOVE_BYTES_MAX (5 * 10 + 10 + 5 + NAME_BYTES_MAX)

enum record_type {
    RECORD_MESSAGE = 1,
    RECORD_DELIVERY = 2,
    RECORD_ACK = 3,
    RECORD_INVISIBLE = 4,
    RECORD_OFFSET = 5,
    RECORD_CHECKPOINT = 6,
    RECORD_TRIM = 7,
    RECORD_MOVE = 8,
    RECORD_RENEW = 9,
    RECORD_BARRIER = 10,
    RECORD_TIME = 11,
    RECORD_AGE = 12,
    RECORD_FORGET = 13,
    RECORD_METER = 14,
#ifdef TIDE_BUGS
    RECORD_MARK = 250, /* of the made-up next version: what BARRIER is (net/proto/format.h) */
#endif
};
#define RECORD_TYPE_LAST RECORD_METER

struct record_property {
    struct bytes key, value;
};

/* A message, from the gateway that takes it to the gateway that hands it out. Slices and arrays are
 * borrowed. What the server does not interpret is carried as it came. */
struct record_message {
    /* Its place: the shard that stores it fills this in. */
    struct topic_id topic;
    uint64_t offset;
    uint64_t store_time_ms;
    uint32_t queue; /* of the topic */

    /* Of one delivery; in no MESSAGE record. */
    uint32_t attempt;            /* 1 on the first */
    uint64_t invisible_until_ms; /* cluster time */

    uint64_t born_time_ms;
    uint64_t client;       /* who sends it; 0 while the cluster's format is the first */
    uint8_t message_type;  /* gRPC MessageType number */
    uint8_t body_encoding; /* gRPC Encoding number */
    /* These tell "" from none. */
    bool has_tag, has_trace_context, has_message_group, has_origin_topic;
    uint32_t key_count, property_count;
    const struct bytes *keys;
    const struct record_property *properties;
    struct bytes message_id;
    struct bytes tag;
    struct bytes born_host;
    struct bytes trace_context;
    struct bytes message_group; /* FIFO key; stored and returned, no lock yet */
    struct bytes origin_topic;  /* of a dead letter: where it was sent to */
    struct bytes body;
};

/* How messages are counted; unit_bytes 0: they are not. */
struct record_rules {
    uint32_t unit_bytes, advanced_weight;
};

struct record_units {
    uint64_t plain;    /* by size alone, as requests are billed */
    uint64_t weighted; /* as TPS are counted */
};

struct record_meter {
    uint64_t time_ms;
    struct record_rules rules;
    uint64_t sent, delivered;
    struct record_units pulled;
};

uint32_t record_weight(struct record_rules rules, uint8_t type);

static inline void record_units_add(
    struct record_units *sum, struct record_rules rules, const struct record_message *message)
{
    if (rules.unit_bytes == 0)
        return;
    uint64_t units = capacity_units(rules.unit_bytes, message->body.size_bytes);
    sum->plain += units;
    sum->weighted +=
        message->message_type <= 1 ? units : units * record_weight(rules, message->message_type);
}

struct record_entry {
    uint64_t offset;
    uint32_t attempt;
};

/* DELIVERY, ACK (no next, no visible_at), INVISIBLE and RENEW (no next). */
struct record_consume {
    uint64_t time_ms;
    struct group_id group;
    struct topic_id topic;
    uint32_t queue;
    uint64_t next;
    uint64_t visible_at_ms;
    uint64_t client;         /* DELIVERY; 0: not renewed */
    uint64_t renew_until_ms; /* with a client */
    uint64_t receive; /* with a client: the answer's number, see compute/arrivals.h; 0: none */
    struct record_units units; /* DELIVERY; 0: not metered */
    uint32_t count;
    struct record_entry entries[RECORD_ENTRIES_MAX];
};

struct record_offset {
    uint64_t time_ms;
    struct group_id group;
    struct topic_id topic;
    uint32_t queue;
    uint64_t offset;
    bool is_reset;
};

struct record_move {
    struct group_id group;
    struct topic_id topic; /* where it was */
    uint32_t queue;
    uint64_t offset;
    uint32_t attempt;
    struct bytes message; /* a MESSAGE's body */
};

struct record_trim {
    uint64_t time_ms;
    uint64_t position;
};

struct record_time {
    uint64_t time_ms;
    uint64_t back_ms;
};

struct record_age {
    uint64_t time_ms;
    uint64_t kept_ms; /* not later than `time_ms` */
};

/* One of both is 0. */
struct record_forget {
    uint64_t time_ms;
    struct topic_id topic;
    struct group_id group;
};

enum record_checkpoint_kind {
    RECORD_CHECKPOINT_BEGIN = 1,
    RECORD_CHECKPOINT_PART = 2,
    RECORD_CHECKPOINT_END = 3,
};

struct record_checkpoint {
    uint8_t kind;
    uint64_t id;
    /* BEGIN: what belongs to no queue */
    uint64_t time_ms;
    uint64_t raw_bytes; /* of the log before this record's block's begin of fold */
    uint64_t trim;
    uint64_t message_count;
    uint64_t delivery_count;
    struct bytes ids;   /* what sent_ids.h encodes; empty: version 1 */
    struct bytes meter; /* what meter.h encodes; empty: before version 3 */
    /* PART: all objects from the end of the part before up to this key, which is not in it */
    struct topic_id topic;
    uint32_t queue;
    struct group_id group;
    bool is_last; /* to the end of all keys */
    struct bytes content;
    /* END */
    uint32_t part_count;
};

/* One record as it lies in a block. */
struct record_frame {
    uint8_t type; /* enum record_type, checked */
    uint8_t version;
    struct bytes body;
    size_t size_bytes; /* header and body */
};

/* The next of a block's records. END: no byte left; VERSION: type or version unknown; INVALID. */
MUST_USE enum status record_next(struct reader *in, struct record_frame *out);

/* The first format that has it: below it, it may not be written. */
uint32_t record_format(const struct record_frame *frame);

/* A body alone. */
void record_message_write(struct writer *out, const struct record_message *message);
size_t record_message_bytes(const struct record_message *message); /* upper bound, header in */
void record_message_encode(struct writer *out, const struct record_message *message);
/* Zero-copy; arrays by `arena` (OVERLOAD if it is used up). */
MUST_USE enum status record_message_decode(
    struct bytes body, struct arena *arena, struct record_message *out);
/* Without keys and properties: no array, no arena. Checks the whole body's shape. */
MUST_USE enum status record_message_peek(struct bytes body, struct record_message *out);
/* `message`: as it becomes. At most RECORD_MOVE_BYTES_MAX more than record_message_bytes(). */
void record_move_encode(
    struct writer *out, const struct record_move *move, const struct record_message *message);
MUST_USE enum status record_move_decode(struct bytes body, struct record_move *out);
/* The body of the message that a MESSAGE or MOVE has. */
MUST_USE enum status record_move_message(const struct record_frame *frame, struct bytes *out);

/* type: DELIVERY, ACK, INVISIBLE or RENEW. */
void record_consume_encode(
    struct writer *out, enum record_type type, const struct record_consume *consume);
MUST_USE enum status record_consume_decode(
    const struct record_frame *frame, struct record_consume *out);
void record_offset_encode(struct writer *out, const struct record_offset *offset);
MUST_USE enum status record_offset_decode(
    const struct record_frame *frame, struct record_offset *out);
void record_barrier_encode(struct writer *out, uint32_t format, uint64_t time_ms);
MUST_USE enum status record_barrier_decode(struct bytes body, uint64_t *time_ms);
void record_trim_encode(struct writer *out, const struct record_trim *trim);
MUST_USE enum status record_trim_decode(struct bytes body, struct record_trim *out);
void record_time_encode(struct writer *out, const struct record_time *time);
MUST_USE enum status record_time_decode(struct bytes body, struct record_time *out);
void record_age_encode(struct writer *out, const struct record_age *age);
MUST_USE enum status record_age_decode(struct bytes body, struct record_age *out);
void record_forget_encode(struct writer *out, const struct record_forget *forget);
MUST_USE enum status record_forget_decode(struct bytes body, struct record_forget *out);
void record_meter_encode(struct writer *out, const struct record_meter *meter);
MUST_USE enum status record_meter_decode(struct bytes body, struct record_meter *out);
MUST_USE enum status record_rules_decode(struct reader *in, struct record_rules *out);
void record_checkpoint_encode(struct writer *out, const struct record_checkpoint *checkpoint);
MUST_USE enum status record_checkpoint_decode(
    const struct record_frame *frame, struct record_checkpoint *out);
