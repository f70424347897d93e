/* How `tidectl mirror` copies waiting delayed messages between two TideMQ clusters. The requests
 * are verbs of ask.def, and need format 15. Numbers are little endian, and structs travel as they
 * are in memory. compute/shard/core/mirror/core_dormant.h says what the target does with timers.
 *
 * The mirror follows the log of each source shard. It copies the timers that still wait when it
 * reads them, and their recalls. Each target shard keeps a log position for each topic and source
 * shard, from which a restarted mirror continues. Copying an event twice changes nothing.
 *
 * To the source:
 *   ASK_MIRROR_TIMERS         a struct mirror_timer_wish for each topic, by rising id.
 *                             Answer: a struct mirror_timer_span, then its events
 * To the target:
 *   ASK_MIRROR_TIMER_CURSORS  nothing. Answer: a struct mirror_timer_cursor for each that it has
 *   ASK_MIRROR_TIMERS_COPY    a struct mirror_timer_span, a struct mirror_timer_wish for each of
 *                             its topics, then events. All topics and queues are the target's.
 *                             A span that ends at 0 sets no cursor, which suits the event LOST.
 *                             CONFLICT: a cursor is before the `from` of its wish
 *
 * An event is a struct mirror_timer and a blob. The blob of WAITS is the body of a MESSAGE record,
 * and that of the other kinds is empty. */
#pragma once

#include "net/proto/ask.h"

#define MIRROR_TIMERS_TOPICS_MAX 8192u        /* in one request */
#define MIRROR_TIMERS_BYTES      (512u << 10) /* of an answer; its first block may exceed that */
#define MIRROR_TIMERS_NONE       UINT64_MAX   /* as a position: the target has no timers */

struct mirror_timer_wish {
    struct topic_id topic;
    /* To the source: timers are wanted from this position on. To the target: the mirror has seen
     * the cursor here or later; 0: it has seen none. */
    uint64_t from;
    union {
        uint64_t recalls_from; /* to the source: a position, or MIRROR_TIMERS_NONE */
        uint64_t is_switched;  /* to the target: 1 if the timers need not be dormant */
    };
};

/* The blocks [begin, end) of a source shard's log. */
struct mirror_timer_span {
    uint64_t begin, end;
    uint32_t shard;       /* the number of the source shard */
    uint16_t topic_count; /* to the target: the wishes that follow */
    uint16_t has_more;    /* from the source: 1 if the log goes on behind `end` */
};

enum mirror_timer_kind {
    MIRROR_TIMER_WAITS = 1,
    MIRROR_TIMER_RECALLED,
    /* The source's log no longer has the position from which recalls were wanted. The target drops
     * the topic's dormant timers and cursors, and the mirror copies them again. */
    MIRROR_TIMER_LOST,
};

struct mirror_timer {
    struct topic_id topic;
    uint64_t origin; /* names the timer among those of its topic and hour; never 0 */
    uint64_t due_ms;
    uint64_t
        queue_end;  /* of WAITS: its message will get this offset at the source, or a later one */
    uint32_t queue; /* of WAITS */
    uint32_t kind;  /* enum mirror_timer_kind */
};

struct mirror_timer_cursor {
    struct topic_id topic;
    uint64_t position;   /* the events of all earlier blocks are here */
    uint32_t shard;      /* the number of the source shard */
    uint32_t has_timers; /* 1: copied timers of the topic wait in this shard */
};

static_assert(sizeof(struct mirror_timer_wish) == 24, "a part of the format");
static_assert(sizeof(struct mirror_timer_span) == 24, "a part of the format");
static_assert(sizeof(struct mirror_timer) == 40, "a part of the format");
static_assert(sizeof(struct mirror_timer_cursor) == 24, "a part of the format");
static_assert(MIRROR_TIMERS_TOPICS_MAX * sizeof(struct mirror_timer_wish) <= ASK_REQUEST_BYTES_MAX,
    "all wishes fit a request");

/* Reads the next event. Returns END behind the last one. */
static inline MUST_USE enum status mirror_timer_next(
    struct reader *in, struct mirror_timer *out, struct bytes *out_body)
{
    if (reader_left(in) == 0)
        return STATUS_END;
    TRY(reader_copy(in, out, sizeof(*out)));
    TRY(reader_blob(in, BLOCK_RAW_BYTES_MAX, out_body));
    return out->kind >= MIRROR_TIMER_WAITS && out->kind <= MIRROR_TIMER_LOST ? STATUS_OK
                                                                             : STATUS_INVALID;
}
