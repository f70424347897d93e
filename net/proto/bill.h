/* The words of metering and billing. Calls, commands and the ledger's rows are sequences of groups:
 *
 *   group   tag u8, count u8, so many varints: the fields of the tag's struct, in order
 *   text    BILL_TEXT u8, blob
 *
 * Zeroes at a group's end are left out. So a struct may grow at its end, from a format on, and what
 * was written before stays as it is. More fields than are known here: VERSION.
 *
 *   META_METER       REPORT, RESENT..., OUTBOUND..., CLIENT..., SEGMENT..., DELETED...,
 *                    (CUT, SECOND...)...
 *                    answer: ORDER, ASK...
 *   META_LEDGER      KEYS; answer: (KEYS, text: the row)..., from the first key on as many as fit
 *   BILL_OWNER_CUT   ASK; answer: CUT, SECOND...
 *   bill_turn        TURN           bill_close    CLOSE, CUT...
 *   bill_sample      SAMPLE         bill_prices   PRICES, TIER...
 *
 * meta/billing/core/ledger.h has the rows, docs/operating/billing.md the rules. */
#pragma once

#include "base/mem.h"
#include "base/reader.h"
#include "base/writer.h"

#define BILL_FORMAT            7u     /* that brought the bill */
#define BILL_FORMAT_2          8u     /* that brought what is marked (2) */
#define BILL_OWNER_CUT         0x0330 /* to a compute node, from operator or meta */
#define BILL_HOUR_SECONDS      3600u
#define BILL_COMMAND_BYTES_MAX 3584u
#define BILL_ROW_BYTES_MAX     (64u << 10)
#define BILL_TALLIES_MAX       65536u /* of a kind in one report */

/* Stored: never changed or reused. */
enum bill_tag {
    BILL_TEXT = 1,
    BILL_REPORT = 2,
    BILL_OUTBOUND = 3, /* a tally: instance, 0, bytes since the last report */
    BILL_CLIENT = 4,   /* a tally: instance, hash of the client's id, 1 */
    BILL_SEGMENT = 5,  /* a tally: shard, seq, bytes of its blocks */
    BILL_SECOND = 6,   /* a tally: second, 0, weighted units */
    BILL_CUT = 7,
    BILL_ORDER = 8,
    BILL_ASK = 9,
    BILL_KEYS = 10,
    BILL_TURN = 11,
    BILL_SAMPLE = 12,
    BILL_CLOSE = 13,
    BILL_PRICES = 14,
    BILL_TIER = 15,
    BILL_ACCOUNT = 16,
    BILL_MONTH = 17,
    BILL_CURSOR = 18,
    BILL_HOUR = 19,
    BILL_RANGE = 20,
    BILL_USAGE = 21,
    BILL_LINE = 22,
    BILL_RESENT = 23, /* (2) a tally: instance, period, outbound bytes told to an earlier leader */
    /* These came with format 13. */
    BILL_DELETED = 24, /* space.h */
    BILL_GAUGES = 25,  /* this and the next two: sleep.h */
    BILL_GAUGES_TOPIC = 26,
    BILL_GAUGES_GROUP = 27,
    BILL_GAUGES_LOSS = 28, /* from format 21 on: a struct loss_row (loss.h) */
};

struct bill_tally {
    uint64_t id, part, value;
};

struct bill_report {
    uint64_t node[2];      /* its uuid */
    uint64_t term, period; /* of the order that it follows */
    uint64_t life, number; /* a report that is repeated counts once */
    uint64_t has_lists;    /* clients or segments: all that the node has */
};

/* What the leader wants with the next report. */
struct bill_order {
    uint64_t term, period;
    uint64_t again_ms;
    uint64_t wants_lists;
    uint64_t unsettled_ms; /* (2) all hours before it are closed; 0: not known */
};

/* Where does the hour end in this shard's log? */
struct bill_ask {
    uint64_t shard;
    uint64_t from; /* log position: what is below it was settled */
    uint64_t start_second, end_second;
    uint64_t is_final; /* (2) the log is about to be deleted: what is not durable yet counts, too */
};

/* A durable position of a shard's log, and the units of all that is below it. */
struct bill_cut {
    uint64_t shard, epoch;
    uint64_t position;
    uint64_t sent, delivered;
    uint64_t first;     /* position of the first block that was metered */
    uint64_t peak_from; /* the seconds that come with it are of the blocks from here on */
};

/* Rows [first, end) of one kind. */
struct bill_keys {
    uint64_t kind, first, end;
};

/* The instance's open hour ends if it is over, and the next begins. */
struct bill_turn {
    uint64_t instance;
    uint64_t hour_ms;
    uint64_t keep_count; /* of closed hours */
};

/* For the open hour. `stored` counts only if that began at `stored_at_ms`. */
struct bill_sample {
    uint64_t instance;
    uint64_t clients, outbound_bytes;
    uint64_t stored_bytes, stored_at_ms;
};

/* Cuts come in parts; with the last one the hour is closed. (2) Before an instance is deleted its
 * open hour takes parts, too; a last one without cuts then closes the hour with these. */
struct bill_close {
    uint64_t instance, seq;
    uint64_t before_count; /* cuts in the parts before; 0 begins anew */
    uint64_t is_last, peak;
};

struct bill_buffer {
    struct mem *mem; /* in, borrowed; all else 0 */
    uint8_t *base;
    size_t used_bytes, space_bytes;
};

void bill_buffer_free(struct bill_buffer *buffer); /* it is empty then, and may be used again */
struct bytes bill_buffer_bytes(const struct bill_buffer *buffer);
/* `fields`: a struct of uint64_t alone. */
void bill_put(struct bill_buffer *out, enum bill_tag tag, const void *fields, size_t size_bytes);
void bill_put_text(struct bill_buffer *out, struct bytes text);
/* END: what comes next has another tag, or nothing comes. `in` moves only with OK. */
MUST_USE enum status bill_take(struct reader *in, enum bill_tag tag, void *out, size_t size_bytes);
MUST_USE enum status bill_take_text(struct reader *in, size_t limit_bytes, struct bytes *out);
/* All groups of this tag that come next, into an array. INVALID: more than `count_max`. */
MUST_USE enum status bill_take_all(struct reader *in, enum bill_tag tag, void *out,
    size_t size_bytes, uint32_t count_max, uint32_t *count);

#define BILL_PUT(out, tag, group) bill_put(out, tag, &(group), sizeof(group))
#define BILL_TAKE(in, tag, group) bill_take(in, tag, &(group), sizeof(group))
#define BILL_TAKE_ALL(in, tag, array, count)                                                       \
    bill_take_all(in, tag, array, sizeof((array)[0]), ARRAY_COUNT(array), count)
