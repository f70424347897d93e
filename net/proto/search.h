/* A search in a shard's log, and the order to resend dead letters: the bytes of ASK_SEARCH and
 * ASK_RESEND (ask.h).
 *
 * A search goes in steps of bounded work. Each answer is a page: records that were found, and a
 * cursor to ask again with, which any later owner of the shard understands. The shard keeps
 * nothing. Numbers are varints, texts are blobs.
 *
 *   request  by topic text from_ms to_ms floor lane hit_max body_bytes_max places cursor
 *            [only_waiting [tags before_end before_number]]; the last three make it backward
 *   places   count (topic queue offset)...
 *   cursor   position end number previous owner places
 *   answer   items, each behind its kind:u8, the last of kind 3:
 *              1  a hit       position number body_bytes owner record
 *              2  a standing  topic queue offset group state attempt visible_at
 *              3  the end     oldest_ms filter_count block_count unread_count cursor
 *              4  a hit that no longer waits, as 1; only in a backward search
 *              5  the reach   log_end end number time_ms; in a backward search, and from format
 *                             18 on in every answer that has a cursor
 *   resend   group queue count offset...; answer: for each offset an enum search_resent as u8 */
#pragma once

#include "net/proto/record.h"

#define SEARCH_PLACES_MAX       16u
#define SEARCH_HITS_MAX         1024u /* in a page, about */
#define SEARCH_STANDINGS_MAX    4096u
#define SEARCH_RESEND_MAX       256u
#define SEARCH_TAGS_BYTES_MAX   1024u
#define SEARCH_CURSOR_BYTES_MAX (48 + RECORD_OWNER_BYTES_MAX + SEARCH_PLACES_MAX * 25)
/* As an offset: any of the queue. A RESET names its queue so, and a RESEND its dead letter. */
#define SEARCH_WHOLE_QUEUE UINT64_MAX

enum search_by {
    SEARCH_BY_ID = 1, /* records that hold a message with it; the newest run of blocks first */
    SEARCH_BY_KEY,
    SEARCH_BY_TIME,  /* the topic's messages, oldest first; only_waiting always holds */
    SEARCH_BY_PLACE, /* records that name one of the places, and changes of the owner */
};

/* Where a message lies. */
struct search_place {
    struct topic_id topic;
    uint32_t queue;
    uint64_t offset;
};

/* The records that a backward search has not passed: those in the blocks below `end`. If `number`
 * is not 0, the last of these blocks counts only with its first `number` records. */
struct search_bound {
    uint64_t end;
    uint32_t number;
};

struct search_query {
    enum search_by by;
    struct topic_id topic;   /* 0: any, unless BY_TIME; not of BY_PLACE */
    struct bytes text;       /* the id or the key */
    uint64_t from_ms, to_ms; /* store times, both included; to_ms 0: no end; not of BY_PLACE */
    uint64_t floor;          /* log position: nothing before it is wanted */
    uint64_t lane;           /* of BY_PLACE: the order_key() of the message, for standings */
    uint32_t hit_max;        /* 1..SEARCH_HITS_MAX */
    uint32_t body_bytes_max; /* bodies are cut to it */
    uint32_t place_count;
    struct search_place places[SEARCH_PLACES_MAX];
    struct bytes cursor; /* of the page before; empty: the first */
    /* Timers and half messages are hits only while they wait. This needs format 13. */
    bool only_waiting;
    /* By key or by time: the hits come newest first. This and the next two need format 17. One
     * place may then select a queue (SEARCH_WHOLE_QUEUE) or a single message. */
    bool is_backward;
    struct bytes tags;          /* "a || b"; empty: any message */
    struct search_bound before; /* its end is 0 for the whole log */
};

struct search_cursor {
    uint64_t position, end; /* these blocks are left of the run that is being read */
    uint32_t number;   /* of the next record in the first of them; backward: as in search_bound */
    uint64_t previous; /* 1 + position of the INDEX that is next; 0: none */
    struct record_owner owner; /* who wrote the run */
    uint32_t mark_count;       /* BY_TIME: the next message of each queue; 0: too many queues */
    struct search_place marks[SEARCH_PLACES_MAX];
};

struct search_hit {
    uint64_t position;
    uint32_t number;           /* of the record in its block */
    uint64_t body_bytes;       /* of its message, before it was cut */
    struct record_owner owner; /* who wrote it; epoch 0: not known */
    struct bytes record;       /* with its header */
    bool has_ended;            /* backward: a timer or a half message that no longer waits */
};

enum search_state {
    SEARCH_READY,     /* the group has not got it yet */
    SEARCH_IN_FLIGHT, /* delivered, and invisible */
    SEARCH_DUE,       /* delivered, and visible again */
    SEARCH_HELD,      /* it waits for an earlier message of its message group */
    SEARCH_DONE,      /* acknowledged, given up, or passed over */
};

/* What a place is to a group now. The first page of BY_PLACE has these. */
struct search_standing {
    struct search_place place;
    struct group_id group;
    enum search_state state;
    uint32_t attempt;
    uint64_t visible_at_ms;
};

/* What one step has looked at. */
struct search_effort {
    uint64_t oldest_ms; /* the log has messages from about then on; 0: none, or not a first page */
    uint64_t filter_count, block_count;
    uint64_t unread_count; /* blocks of which every copy is bad: they were passed over */
};

/* How far a step has come. A forward search uses only the time. */
struct search_reach {
    uint64_t log_end;
    struct search_bound left;
    /* No message that is left is newer; forward by time: none is older. 0: not known. */
    uint64_t time_ms;
};

/* Slices are borrowed from the answer, arrays are in the arena. */
struct search_page {
    struct search_hit *hits;
    uint32_t hit_count;
    struct search_standing *standings;
    uint32_t standing_count;
    struct search_effort effort;
    struct search_reach reach;
    struct bytes cursor; /* empty: all was searched */
};

struct search_resend {
    struct group_id group;
    uint32_t queue; /* of its dead letters */
    uint32_t count;
    uint64_t offsets[SEARCH_RESEND_MAX];
};

enum search_resent {
    SEARCH_RESENT,
    SEARCH_LETTER_GONE, /* there is no such dead letter, or no more */
    SEARCH_TOPIC_GONE,
    SEARCH_OF_LITE, /* it came from a lite topic, and the cluster lacks format 13 */
    SEARCH_PENDING, /* no copy is needed: after a reset the group will get the original again */
};

static inline bool search_place_equal(struct search_place a, struct search_place b)
{
    return a.topic.value == b.topic.value && a.queue == b.queue && a.offset == b.offset;
}

static inline struct search_place search_place_of(const struct record_message *message)
{
    return (struct search_place){ message->topic, message->queue, message->offset };
}

/* The place by which later records name the record's message. A half message that was written again
 * keeps its first offset. */
static inline struct search_place search_named_place(const struct record *record)
{
    struct search_place place = search_place_of(&record->message);

    if (record->type == RECORD_HALF)
        place.offset = record->half.number;
    return place;
}

/* The topic that its sender named, or that of dead letters. */
static inline struct topic_id search_topic_of(struct topic_id topic)
{
    return topic_of_half(topic_of_timers(topic));
}

/* Consumers read it. Timers and half messages lie in topics that none does. */
static inline bool search_is_readable(struct topic_id topic)
{
    return !topic_is_timers(topic) && !topic_is_half(topic);
}

/* The keys of a message that was decoded or peeked at: reader_blob() gives each. */
static inline struct reader search_keys(const struct record_message *message)
{
    struct reader in = { message->lists };
    uint64_t count;

    return reader_varint(&in, &count) == STATUS_OK ? in : (struct reader){ BYTES_NONE };
}

/* Returns true if `tags`, such as "a || b", has the message's tag, or is empty or "*". */
bool search_has_tag(struct bytes tags, const struct record_message *message);

#define SEARCH_NAMED_MAX RECORD_ENTRIES_MAX
/* The places that a record says something about, but that of a message in it. Returns how many. The
 * index has them, so what a type of record names is part of the format. */
uint32_t search_named(const struct record *record, struct search_place out[SEARCH_NAMED_MAX]);

/* Each `_bytes` is an upper bound. Decoders say INVALID, or OVERLOAD of the arena. */
size_t search_query_bytes(const struct search_query *query);
void search_query_encode(struct writer *out, const struct search_query *query);
MUST_USE enum status search_query_decode(struct bytes in, struct search_query *out);
MUST_USE enum status search_cursor_decode(struct bytes in, struct search_cursor *out);

#define SEARCH_ITEM_BYTES_MAX (64 + SEARCH_CURSOR_BYTES_MAX) /* without a hit's record */
void search_hit_encode(struct writer *out, const struct search_hit *hit);
void search_standing_encode(struct writer *out, const struct search_standing *standing);
void search_reach_encode(struct writer *out, const struct search_reach *reach);
/* `cursor` NULL: all was searched. */
void search_end_encode(
    struct writer *out, const struct search_effort *effort, const struct search_cursor *cursor);
MUST_USE enum status search_page_decode(
    struct bytes in, struct arena *arena, struct search_page *out);
/* With the keys and properties of its message, if there is an arena. */
MUST_USE enum status search_hit_record(
    const struct search_hit *hit, struct arena *arena, struct record *out);

#define SEARCH_RESEND_BYTES_MAX (30 + SEARCH_RESEND_MAX * 10)
void search_resend_encode(struct writer *out, const struct search_resend *resend);
MUST_USE enum status search_resend_decode(struct bytes in, struct search_resend *out);
