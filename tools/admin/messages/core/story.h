/* Core. The life of one message, told from the records that searches find (net/proto/search.h).
 *
 * A search by its id finds each record that holds it. Each puts it in a place, and a search
 * by these places finds what happened to it there. */
#pragma once

#include "base/mem.h"
#include "net/proto/lite.h"
#include "net/proto/search.h"

#define STORY_EVENTS_MAX 100000u
#define STORY_COPIES_MAX 1024u

enum story_kind {
    STORY_SENT,
    STORY_WAITING, /* it was sent, to be delivered at until_ms */
    STORY_CARRIED, /* it still waits, and was written again */
    STORY_RECALLED,
    STORY_DUE,
    STORY_HALF,
    STORY_CHECKED, /* count: so many checks have reached a producer; until_ms: the next */
    STORY_COMMITTED,
    STORY_ROLLED_BACK,
    STORY_DELIVERED, /* until_ms: it is invisible */
    STORY_RENEWED,   /* until_ms; count: so many in a row, of which this is the last */
    STORY_NACKED,    /* until_ms: its invisible time was changed */
    STORY_RETURNED,  /* until_ms: its consumer has left, or has never got it */
    STORY_OVERDUE,   /* until_ms: it is renewed no more, although its consumer is alive */
    STORY_SUSPECTED, /* it waits to be tried alone */
    STORY_ALONE,     /* the delivery before this event is that trial */
    STORY_ACKNOWLEDGED,
    STORY_RETRIED,  /* a classic consumer sent it back; count: its retry; until_ms: 0 or when due */
    STORY_DEAD,     /* it became a dead letter, at `place` */
    STORY_RESENT,   /* its dead letter was copied to `place` */
    STORY_RESET,    /* an operator has set its group to the offset of `from` */
    STORY_SKIPPED,  /* its group has lost it, or began after it */
    STORY_MOVED,    /* its shard has another owner */
    STORY_REOPENED, /* ... or the same in a new epoch */
};

struct story_event {
    enum story_kind kind;
    uint64_t time_ms;
    uint32_t shard, number; /* of the record in its block */
    uint64_t position;
    struct record_owner owner;            /* who wrote it; epoch 0: not known */
    char before[RECORD_OWNER_NAME_BYTES]; /* of MOVED: the owner before; empty: not known */
    struct search_place place;
    struct search_place from; /* of DEAD and RESET */
    struct group_id group;    /* 0: none */
    uint32_t attempt, count;
    uint32_t by;                    /* enum transaction_by */
    uint32_t skip_kind, skip_flags; /* of SKIPPED, as in its record */
    uint64_t until_ms;
};

/* A place of the message. */
struct story_copy {
    uint32_t shard;
    struct search_place place;
    uint64_t position, lane;
    bool is_followed;
    bool is_resent;
    /* A dead letter that a group has received. Only then are the resets of its queue looked for:
     * that search also finds every resend from the queue. */
    bool is_read, has_resets;
};

struct story {
    struct bytes id; /* borrowed */
    struct story_event *events;
    uint32_t event_count;
    bool is_cut;                              /* there were more events or copies than are kept */
    char lite_topic[LITE_NAME_BYTES_MAX + 1]; /* empty: none */

    /* private */
    struct mem *mem;
    uint32_t event_capacity;
    struct story_copy *copies;
    uint32_t copy_count;
};

void story_init(struct story *story, struct mem *mem, struct bytes id);
void story_deinit(struct story *story);
/* Hits come in any order, also twice, and also those about other messages. */
void story_add(
    struct story *story, uint32_t shard, const struct search_hit *hit, const struct record *record);
/* The next search, by places that none has asked for yet. False: there is none. */
bool story_next(struct story *story, uint32_t *shard, struct search_query *out);
/* Puts the events into the order of the logs. Changes of the owner are kept between the first and
 * the last event in their shard. */
void story_finish(struct story *story);
/* Returns the event by which that group has acknowledged it there, given it up, or skipped it; or
 * NULL. After story_finish(). */
const struct story_event *story_end_of(
    const struct story *story, uint32_t shard, const struct search_standing *standing);
/* Whether the place is that of a resent copy. */
bool story_is_resent(const struct story *story, uint32_t shard, struct search_place place);
/* After a resend a group has a standing at the original and at each copy. True: `other` says where
 * the group stands with the message now, and `standing` is only its past. After story_finish(). */
bool story_is_superseded(const struct story *story, uint32_t shard,
    const struct search_standing *standing, const struct search_standing *other);
const char *story_word(enum story_kind kind);
