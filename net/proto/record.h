/* One typed entry of a shard's log. A block's raw bytes are records, one behind the other:
 *
 *   0 size u32 (of the body)   4 type u8   5 version u8   6 reserved u16 = 0   8 body
 *
 * A record carries all that its fold needs (time, offset, attempt, deadline, ids) and names
 * offsets, never its own position: a roll may append it again. Little endian; in bodies numbers are
 * varints (LEB128) and texts are blobs (varint length, bytes) unless said otherwise. record.def has
 * the types' numbers, and the format that brought each version.
 *
 *   MESSAGE     topic queue offset store_time born_time flags:u8 type:u8 encoding:u8
 *               message_id [tag] [client:u64] key_count keys... property_count (key value)...
 *               born_host [trace_context] [message_group] [origin_topic]
 *               [delivery_time] [priority] [lite_topic] [classic] body
 *               flags say which of [] are there: 1 tag, 2 trace_context, 4 message_group,
 *               8 origin_topic, 16 client. `client` came with format 2: who sent it, so that
 *               resends are told from another client's message with the same id.
 *               32 delivery_time, 64 priority and 128 lite_topic make it version 2.
 *               With 128 added to `type` it has a classic part, and every record that carries it
 *               is of version 3:
 *                 serial parts:u8 [flag] [reconsume_count] [producer_group:u64] [origin]
 *               The low two bits of `parts` are the codec. 4, 8, 16 and 32 say which of [] are
 *               there.
 *   DELIVERY    time group topic queue next visible_at [more] count (offset attempt)...
 *               Offsets between the group's next before and `next` that are not listed were
 *               filtered out: they are done. `more` goes by the version:
 *                 2  client:u64 renew_until               renewed while that client lives
 *                 3  client:u64 renew_until receive:u64   and not before that answer arrived
 *                 4  units weighted client:u64            what it hands out, see METER;
 *                    [renew_until receive:u64]            these unless the client is 0
 *   ACK         time group topic queue count (offset attempt)...
 *   INVISIBLE   time group topic queue visible_at count (offset attempt)...
 *               They are not renewed any more.
 *   OFFSET      time group topic queue offset
 *               The group begins here. Version 2: it goes on here, also back, and what it has is
 *               no longer its.
 *   RESET       as OFFSET
 *               As its version 2, and receipts of deliveries in earlier blocks end.
 *   CHECKPOINT  kind:u8 id, and by the kind:
 *                 1 BEGIN  time raw_bytes trim message_count delivery_count [ids] [meter]
 *                          ids (sent_ids.h) from version 2 on, meter (meter.h) in version 3
 *                 2 PART   topic queue group is_last:u8 content (checkpoint.h)
 *                          The key is the first one behind the part.
 *                 3 END    part_count
 *   TRIM        time position
 *               Messages in blocks below it are gone.
 *   MOVE        group topic queue offset attempt, then a MESSAGE's body
 *               The source is done, and the message is one of another queue of this shard, the
 *               group's dead letters: one record, so it is in one place. Versions as MESSAGE.
 *               In version 3 the group may have no position, and `offset` may be RECORD_NO_OFFSET.
 *               From format 15 on, a dead letter that a mirror has copied has that in any version.
 *               From format 17 on, it has a name there instead (mirror_retries.h).
 *   RENEW       as INVISIBLE; they are renewed further
 *   BARRIER     time
 *               Says nothing: who wrote it still owned the shard.
 *   TIME        time back
 *               The log's time goes back by so much, to `time`, and all that is open comes as much
 *               sooner.
 *   AGE         time kept
 *               Retention had come to `kept` when the log was at `time`: it goes on there after a
 *               pause.
 *   FORGET      time topic group
 *               Metadata has that topic, or (topic 0) that group, no longer: what was known of it
 *               goes. Version 2 names a group and its retries: a mirror begins the group anew
 *               (mirror_retries.h). Version 3 names a group and another topic, which the group no
 *               longer reads.
 *   METER       time unit_bytes advanced_weight sent delivered pulled pulled_weighted
 *               Usage in the rest of this block counts, by these rules, for the second of the
 *               block's first METER. sent, delivered: all units before it, as its author counted.
 *               pulled: handed out by a pull, which has no other record.
 *   LINE        time group topic queue from next count (key:u64 step count)...
 *               An ordered group's next goes from `from` to `next`. Each run of offsets, `step`
 *               behind the one before, waits in the lane of its key; the others are done.
 *   BATCH       time group topic queue from waiting key:u64 attempt_id:u64 count step...
 *               These offsets of a lane are out, by the DELIVERY that follows. What waited below
 *               `from` and is not listed is done; so many still wait.
 *   AGAIN       time group topic queue key:u64 attempt_id:u64 count
 *               The DELIVERY that follows gives the first `count` that a lane has out once more.
 *   ADOPT       as LINE
 *               The group has become ordered. These deliveries join the lanes of their keys. `from`
 *               and `next` only enclose the runs.
 *   RELEASE     time group topic queue
 *               The group has become concurrent. All its deliveries leave their lanes.
 *   FILTER      time group topic id until filter
 *               The group polls the topic with this filter (filter.h), which is live until then,
 *               or (0) until another FILTER record. An empty filter ends the one with that id.
 *   MEMBER      time group client description
 *               A classic client is a member of the group (member.h). Without a description it has
 *               left.
 *   LOCK        time group topic queue client
 *               That client of the group has locked the queue. Without a client the queue is free.
 *   WAIT        time group topic queue kind word bits
 *               Bit n stands for offset 64 * word + n. Kind 1: the DELIVERY before passed these
 *               offsets, but they wait for another filter. 2: they are out, by the DELIVERY that
 *               follows. 3: they are done.
 *   TIMER       queue index link, then a MESSAGE's body
 *               A send of a message that waits for its time, and goes to `queue` then. Its place is
 *               topic_timers(topic), the number of its page and its own: the index-th of that page
 *               (see timer_page.h). link: 0 near; else far, and 2 + the position of
 *               the block before it in its chain, or 1.
 *   CARRY       as TIMER; it is written again, and is no send
 *   DUE         page number, then a MESSAGE's body
 *               That timer of the message's topic ends, and the message is one of its queue.
 *   RECALL      time topic page number due_time key
 *               That timer ends, and a send with this key (sent_ids.h) is no resend any more.
 *   STEP        time topic page kind position next
 *               1 the spot at `position` is due at next - 1, or (0) is gone; 2 the page's chain
 *               becomes its walk; 3 the walk goes on below `position`; 4 no far message waits
 *               below `position`; 5 the walk leaves the block at `position` unread; 6 what was
 *               left unread goes on below `position`.
 *   COMMIT      number by, then a MESSAGE's body
 *               A MESSAGE of topic_half() opens a transaction, whose number is its offset and whose
 *               first check comes delivery_time after its store_time. This ends it, and puts the
 *               message into the topic's queue of the same number: one record, so it comes once.
 *   ROLLBACK    time topic queue number by
 *   CHECK       time topic queue number check_at check_count
 *               The next check is due then, and so many have reached a producer.
 *               Version 2 also parks the transaction.
 *   HALF        number, then a MESSAGE's body
 *               The half message of an open transaction again, before a trim takes its block.
 *   LITE        time kind topic queue group number name
 *               About the lite topic that is this queue (lite.h). What a kind lacks is 0, or empty:
 *                 1 SUBSCRIBE    client `number` of the group; it makes the lite topic `name`
 *                 2 UNSUBSCRIBE  client `number` of the group
 *                 3 SUSPEND      the group's next delivery of offset `number` is no new attempt
 *                 4 CLEAR        its messages have expired
 *                 5 DROP         it is gone
 *                 6 START        the group goes on at offset `number` - 1 once no batch is out;
 *                                0 cancels that. This kind makes it version 2.
 *   OWNER       time owner
 *               The first record of an epoch. owner: epoch position time name, of that record.
 *   INDEX       time previous owner filter
 *               Ends a run of blocks, which that owner wrote, before its own block. The run began
 *               with the block of the INDEX before, at `previous` - 1; 0: with the log. log_index.h
 *               says what a filter is.
 *   RESEND      group queue offset, then a MESSAGE's body
 *               That dead letter of the group is a message of its topic again (resent_queue.h).
 *               With `queue` RECORD_NO_LETTER it is a copy that was moved (core_retries.h).
 *   PAGES       time content
 *               Entries of queues' indexes leave the state, and stand here (index_page.h).
 *   FOOTPRINT   time content
 *               How many bytes of the log belong to each topic (footprint.h).
 *   MARKS       time group topic queue marks
 *               With group 0, every position gets these marks in addition. Otherwise:
 *               The marks of the group's position are these from now on (core_use.h). 1: classic
 *               consumers use the queue. 2: they have yet to follow a reset; a DELIVERY clears it.
 *   START       time topic queue offset
 *               The queue has never had a message. Its first one gets this offset.
 *   CURSOR      time topic queue key is_founder next run_first run_end run_target copied_count
 *               skipped_count last_time last_digest
 *               The whole cursor of a mirror's lane (mirror.h). It follows the messages that have
 *               advanced it, in the same block.
 *   POSITION    as OFFSET
 *               A mirror has copied the group's position. The position counts as copied until a
 *               record of the group's consumers, or a reset, names it.
 *   DORMANT     time kind topic page number origin key
 *               About the timers that a mirror has copied (core_dormant.h). What a kind lacks is 0:
 *                 1 ADD     the page gets that timer, whose message is in the CARRY that follows.
 *                           If the page is new, it is dormant
 *                 2 LIVE    the same, but a new page is not dormant
 *                 3 END     that timer ends if it still waits, and loses its key
 *                 4 WAKE    the topic's pages are no longer dormant
 *                 5 CURSOR  the log of source shard `page` is copied below position `number`
 *                 6 CLEAR   the topic's dormant pages and its cursors are gone
 *   READER      time topic queue key is_admitted stale_pull stale_commit
 *               All that the queue knows about one reader from now on (core_reader.h).
 *   HANDLED     time topic queue word bits
 *               These dead letters are handled (handled.h). Bit n stands for offset 64 * word + n.
 *   RUNS        time content
 *               The directory of the log's runs (run_directory.h).
 *   SUMMARY     time content
 *               Lists some runs, and the SUMMARY_PAGE records that have their filters (summary.h).
 *   SUMMARY_PAGE  time content
 *   TAGS        time content
 *               The tags of the messages of a run. The next block has the INDEX that ends the run.
 *   REMOVE      time content
 *               The oldest messages of a topic leave its queues (removal.h).
 *   ACCOUNTS    time content
 *               All that the shard knows about some subscriptions from now on (account.h).
 *   SKIP        time group topic queue kind flags from end count
 *               The group will not get the offsets from `from` to before `end` that it has not
 *               finished. With the first three kinds, it has lost `count` messages (core_loss.h).
 *   CUSTODY     time group topic queue visible_at custody:u8 count (offset attempt)...
 *               The server has learned or decided who has these deliveries (enum custody).
 *   RESET_BUSY  as RESET, but each lane that has invisible deliveries keeps the last of them as its
 *               stale delivery (order.h).
 *   LARGE       time group topic queue
 *               From now on the group may have millions of deliveries here (consumption.h).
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
#define RECORD_RUNS_MAX       42
#define RECORD_RUN_COUNT_MAX  16383
#define RECORD_KEYS_MAX       4096
#define RECORD_PROPERTIES_MAX 4096
#define RECORD_TEXT_BYTES_MAX (64u << 10)
#define RECORD_PART_BYTES_MAX (4u << 20) /* of a checkpoint's part; the aim is 256 KiB */
#define RECORD_BODY_BYTES_MAX (BLOCK_RAW_BYTES_MAX - RECORD_HEADER_BYTES)
/* Enough for any record that is neither MESSAGE nor PART. */
#define RECORD_SMALL_BYTES_MAX (RECORD_HEADER_BYTES + 116 + RECORD_ENTRIES_MAX * 15)
#define RECORD_METER_BYTES_MAX (RECORD_HEADER_BYTES + 60)
/* What a MOVE has more than the MESSAGE it moves: its source, a longer topic id, and where from. */
#define RECORD_MOVE_BYTES_MAX        (5 * 10 + 10 + 5 + NAME_BYTES_MAX)
#define RECORD_OWNER_NAME_BYTES      64 /* with its NUL */
#define RECORD_OWNER_BYTES_MAX       (30 + RECORD_OWNER_NAME_BYTES)
#define RECORD_FILTER_LINE_BYTES     32u
#define RECORD_FILTER_BYTES_MAX      (512u << 10)
#define RECORD_LIVE_FILTER_BYTES_MAX (96u << 10)
#define RECORD_PAGES_BYTES_MAX       (64u << 10)
#define RECORD_HINT_BYTES_MAX        (512u << 10) /* of RUNS, SUMMARY and SUMMARY_PAGE */

enum record_type {
#define RECORD(number, NAME, ...) RECORD_##NAME = (number),
#include "net/proto/record.def"
#undef RECORD
};

struct record_property {
    struct bytes key, value;
};

/* How a classic client has compressed a body. */
enum record_codec { RECORD_CODEC_NONE, RECORD_CODEC_ZLIB, RECORD_CODEC_LZ4, RECORD_CODEC_ZSTD };

/* What only a message from a client of the classic protocol has. */
struct record_classic {
    /* The message's number among those of its `client`. 0: the message has no classic part, and
     * the other fields are not stored. */
    uint32_t serial;
    uint32_t flag; /* the application's */
    uint32_t reconsume_count;
    uint8_t codec;           /* enum record_codec */
    uint64_t producer_group; /* a hash, of a half message; 0: none */
    struct topic_id origin;  /* of a retry: the topic that it was first sent to; 0: unknown */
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
    uint64_t client;           /* who sends it; 0 while the cluster's format is the first */
    uint64_t delivery_time_ms; /* of a DELAY message: not before then; 0: none */
    uint32_t priority;
    uint8_t message_type;  /* gRPC MessageType number */
    uint8_t body_encoding; /* gRPC Encoding number */
    /* These tell "" from none. */
    bool has_tag, has_trace_context, has_message_group, has_origin_topic, has_priority;
    uint32_t key_count, property_count;
    const struct bytes *keys;
    const struct record_property *properties;
    struct bytes lists; /* of a decoded one: from its key_count on, as it is encoded */
    struct bytes message_id;
    struct bytes tag;
    struct bytes born_host;
    struct bytes trace_context;
    struct bytes message_group; /* of a FIFO message */
    struct bytes origin_topic;  /* of a dead letter: where it was sent to */
    struct bytes lite_topic;    /* empty: none */
    struct bytes body;
    struct record_classic classic;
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
    struct record_rules rules;
    uint64_t sent, delivered;
    struct record_units pulled;
};

static inline void record_units_add(
    struct record_units *sum, struct record_rules rules, const struct record_message *message)
{
    if (rules.unit_bytes == 0)
        return;
    const struct capacity capacity = { .advanced_weight = rules.advanced_weight };
    uint64_t units = capacity_units(rules.unit_bytes, message->body.size_bytes);
    sum->plain += units;
    sum->weighted += units * capacity_weight(&capacity, message->message_type);
}

struct record_entry {
    uint64_t offset;
    uint32_t attempt;
};

/* What the server knows about the consumer of a delivery. The numbers are stored. */
enum custody {
    CUSTODY_PLAIN,    /* no CUSTODY record has named the newest delivery */
    CUSTODY_RETURNED, /* its consumer has left, or has never got it */
    CUSTODY_OVERDUE,  /* its consumer is alive, but has used up the time for renewals */
    CUSTODY_SUSPECT,  /* it waits to be tried alone (core_trial.h) */
    CUSTODY_ALONE,    /* its consumer has no other message */
    CUSTODY_FAILED,   /* only in a lane: a push consumer has given it back for a retry */
    CUSTODY_FINISHED, /* only in a record: a stale delivery has ended (order.h) */
};

/* DELIVERY, ACK (no next, no visible_at), and CUSTODY, INVISIBLE and RENEW (no next). */
struct record_consume {
    struct group_id group;
    struct topic_id topic;
    uint32_t queue;
    uint64_t next;
    uint64_t visible_at_ms;
    uint64_t client;           /* DELIVERY; 0: not renewed */
    uint64_t renew_until_ms;   /* with a client */
    uint64_t receive;          /* with a client: the answer's number, see arrivals.h; 0: none */
    struct record_units units; /* DELIVERY; 0: not metered */
    uint8_t custody;           /* CUSTODY: enum custody */
    uint32_t count;
    struct record_entry entries[RECORD_ENTRIES_MAX];
};

struct record_run {
    uint64_t key; /* of a message group */
    uint64_t offset;
    uint32_t count;
};

struct record_line {
    struct group_id group;
    struct topic_id topic;
    uint32_t queue;
    uint32_t count;
    uint64_t from, next;
    struct record_run runs[RECORD_RUNS_MAX]; /* rising, between the two */
};

/* BATCH, AGAIN (no from, no waiting_count, no offsets), RELEASE and LARGE (only their place). */
struct record_batch {
    struct group_id group;
    struct topic_id topic;
    uint32_t queue;
    uint32_t count;
    uint64_t key;
    uint64_t attempt_id; /* of the receive; 0: none */
    uint64_t from, waiting_count;
    uint64_t offsets[RECEIVE_MESSAGES_MAX]; /* rising, below `from` */
};

struct record_filter {
    struct group_id group;
    struct topic_id topic;
    uint64_t id, until_ms;
    struct bytes encoded;
};

/* A MEMBER, whose topic is 0, or a LOCK. */
struct record_claim {
    struct group_id group;
    struct topic_id topic;
    uint32_t queue;
    struct bytes client, description;
};

enum record_wait_kind { RECORD_WAIT_BEGIN = 1, RECORD_WAIT_TAKE, RECORD_WAIT_SKIP };

struct record_wait {
    struct group_id group;
    struct topic_id topic;
    uint32_t queue;
    uint32_t kind; /* enum record_wait_kind */
    uint64_t word, bits;
};

struct record_handled {
    struct topic_id topic;
    uint32_t queue;
    uint64_t word, bits;
};

struct record_offset {
    struct group_id group;
    struct topic_id topic;
    uint32_t queue;
    uint64_t offset;
    bool is_reset;
};

/* The first three kinds have the numbers of enum loss_cause. */
enum record_skip_kind {
    RECORD_SKIP_EXPIRED,
    RECORD_SKIP_PURGED,
    RECORD_SKIP_RESET,
    RECORD_SKIP_EARLIER,  /* the group's first position is `end` */
    RECORD_SKIP_FINISHED, /* it moves back, and has finished these once */
    RECORD_SKIP_FILTERED, /* the filter of its pulls has rejected them; its position is `end` now */
};

#define RECORD_SKIP_SETTLES   1u /* offsets below `end` are never counted again */
#define RECORD_SKIP_MOVES     2u /* those that were never delivered end now */
#define RECORD_SKIP_ENDS      4u /* so do the deliveries */
#define RECORD_SKIP_IS_BOUND  8u /* `count` may be too high */
#define RECORD_SKIP_FLAGS_ALL 15u

struct record_skip {
    struct group_id group;
    struct topic_id topic;
    uint32_t queue;
    uint32_t kind; /* enum record_skip_kind */
    uint32_t flags;
    uint64_t from, end, count;
};

#define RECORD_MARK_USED  1u
#define RECORD_MARK_RESET 2u
#define RECORD_MARKS_ALL  3u

struct record_marks {
    struct group_id group;
    struct topic_id topic;
    uint32_t queue;
    uint32_t marks;
};

struct record_reader_entry {
    uint64_t key;                      /* not 0 */
    uint32_t is_admitted;              /* 0 or 1 */
    uint64_t stale_pull, stale_commit; /* offsets that the client may still have; 0: none */
};

struct record_reader {
    struct topic_id topic;
    uint32_t queue;
    struct record_reader_entry entry;
};

/* The durable part of a struct mirror_cursor (mirror.h), which explains the fields. */
struct record_cursor {
    struct topic_id topic;
    uint32_t queue;
    uint32_t is_founder; /* 1: the queue had neither a message nor a lane when this lane began */
    uint64_t key;
    uint64_t next, run_first, run_end, run_target;
    uint64_t copied_count, skipped_count, last_time_ms, last_digest;
};

#define RECORD_START_OFFSET_MAX (UINT64_C(1) << 60) /* of a START, and of a cursor's offsets */

#define RECORD_NO_OFFSET (UINT64_MAX - 1) /* no message has it */
#define RECORD_NO_LETTER UINT32_MAX

/* One delivery, as its receipt names it. Of a MOVE: the one that it ends. */
struct record_receipt {
    struct group_id group;
    struct topic_id topic;
    uint32_t queue;
    uint64_t offset;
    uint32_t attempt;
};

#define RECORD_TIMER_INDEXES    32768u
#define RECORD_TIMER_NUMBER_MAX (UINT64_C(1) << 61)
#define RECORD_LINK_NEAR        UINT64_C(0)
#define RECORD_LINK_FAR         UINT64_C(1)

/* TIMER, CARRY. */
struct record_timer {
    uint32_t queue, index;
    uint64_t link;
};

/* RECALL, DUE (only page and number). */
struct record_timer_end {
    struct topic_id topic;
    uint32_t page;
    uint64_t number, due_ms, key;
};

enum record_dormant_kind {
    RECORD_DORMANT_ADD = 1,
    RECORD_DORMANT_LIVE,
    RECORD_DORMANT_END,
    RECORD_DORMANT_WAKE,
    RECORD_DORMANT_CURSOR,
    RECORD_DORMANT_CLEAR,
};

struct record_dormant {
    uint32_t kind; /* enum record_dormant_kind */
    uint32_t page;
    struct topic_id topic;
    uint64_t number, origin, key;
};

enum record_step_kind {
    RECORD_STEP_SPOT = 1,
    RECORD_STEP_BEGIN = 2,
    RECORD_STEP_WALK = 3,
    RECORD_STEP_FIRST = 4,
    RECORD_STEP_PASS = 5,
    RECORD_STEP_RETRY = 6,
};

struct record_step {
    struct topic_id topic;
    uint32_t page;
    uint32_t kind; /* enum record_step_kind */
    uint64_t position, next_ms;
};

/* COMMIT, ROLLBACK, CHECK and HALF. Those with a message have topic and queue there. */
struct record_half {
    struct topic_id topic; /* as clients know it */
    uint32_t queue;
    uint32_t by; /* enum transaction_by */
    uint64_t number;
    uint64_t check_at_ms;
    uint32_t check_count;
    bool parks; /* of a CHECK */
};

/* With both, the group begins anew if the topic is its retries, and else it leaves that topic. */
struct record_forget {
    struct topic_id topic;
    struct group_id group;
};

enum record_lite_kind {
    RECORD_LITE_SUBSCRIBE = 1,
    RECORD_LITE_UNSUBSCRIBE,
    RECORD_LITE_SUSPEND,
    RECORD_LITE_CLEAR,
    RECORD_LITE_DROP,
    RECORD_LITE_START,
};

struct record_lite {
    uint32_t kind; /* enum record_lite_kind */
    uint32_t queue;
    struct topic_id topic;
    struct group_id group;
    uint64_t number;
    struct bytes name;
};

/* The node that writes an epoch of the log, and where and when that began. */
struct record_owner {
    uint64_t epoch; /* 0: not known */
    uint64_t position, time_ms;
    char name[RECORD_OWNER_NAME_BYTES];
};

struct record_index {
    uint64_t previous;
    struct record_owner owner;
    struct bytes filter;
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

/* One record, decoded. */
struct record {
    enum record_type type;
    uint64_t time_ms; /* the log's, when it was written; not stored with a message or CHECKPOINT */
    struct record_message message; /* of the types that have one */
    union {
        struct record_consume consume;
        struct record_line line;
        struct record_batch batch;
        struct record_filter filter;
        struct record_claim claim;
        struct record_wait wait;
        struct record_handled handled;
        struct record_offset offset; /* of a START: without a group */
        struct record_cursor cursor;
        struct record_marks marks;
        struct record_skip skip;
        struct record_reader reader;
        struct record_checkpoint checkpoint;
        struct record_receipt move; /* of a RESEND: group, queue and offset of the dead letter */
        struct record_owner owner;
        struct record_index index;
        struct record_forget forget;
        struct record_half half;
        struct record_meter meter;
        struct record_timer timer;
        struct record_timer_end timer_end;
        struct record_step step;
        struct record_dormant dormant;
        struct record_lite lite;
        struct bytes pages; /* of each type whose body is "time content" */
        uint64_t trim_position;
        uint64_t back_ms; /* TIME */
        uint64_t kept_ms; /* AGE; not later than time_ms */
    };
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
bool record_has_message(enum record_type type);

size_t record_bytes(const struct record *record); /* upper bound, header in */
/* With its header, in the oldest version that can say it. */
void record_encode(struct writer *out, const struct record *record);
/* `out` holds one record. If that is an ACK which differs from `ack` only in its entries, and has
 * space for those of `ack`, it gets them too: true. Else nothing is written. */
bool record_join_ack(struct writer *out, const struct record *ack);
/* Sets what the type has, a message as record_message_peek() does. After a failure *out is junk. */
MUST_USE enum status record_decode(const struct record_frame *frame, struct record *out);
/* A CURSOR's fields from `key` on, which a checkpoint also has. */
void record_cursor_encode(struct writer *out, const struct record_cursor *cursor);
MUST_USE enum status record_cursor_decode(struct reader *in, struct record_cursor *out);
MUST_USE enum status record_rules_decode(struct reader *in, struct record_rules *out);
void record_owner_encode(struct writer *out, const struct record_owner *owner);
MUST_USE enum status record_owner_decode(struct reader *in, struct record_owner *out);

/* A message alone, as a MESSAGE record. */
size_t record_message_bytes(const struct record_message *message); /* upper bound, header in */
void record_message_encode(struct writer *out, const struct record_message *message);
/* The same bound; 0: it has more, or longer parts, than a record may have. */
size_t record_message_check(const struct record_message *message);
/* Where the record's message is, for the next two. INVALID also if its type has none. */
MUST_USE enum status record_message_body(const struct record_frame *frame, struct bytes *out);
/* Zero-copy; arrays by `arena` (OVERLOAD if it is used up), none without one. After a failure
 * *out is junk. */
MUST_USE enum status record_message_decode(
    struct bytes body, struct arena *arena, struct record_message *out);
/* Without keys and properties: no array, no arena. Checks the whole body's shape. */
MUST_USE enum status record_message_peek(struct bytes body, struct record_message *out);
