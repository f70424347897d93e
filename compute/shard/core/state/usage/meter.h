/* Core. What a shard's log says of usage: cumulative units, and its last seconds. Part of the
 * state, written by the fold alone. A block is metered from its first METER record on, by the rules
 * that this names; all of it belongs to that record's second. So each block can be counted by
 * itself, and an hour ends between two blocks.
 *
 * In a checkpoint, varints: unit_bytes advanced_weight first block sent delivered count, then for
 * each second: second position sent delivered, as steps from the one before, and load. */
#pragma once

#include "net/proto/bill.h"
#include "net/proto/capacity.h"
#include "net/proto/record.h"

#define METER_SECONDS_KEPT (BILL_HOUR_SECONDS + 600u) /* an hour, and time to settle it */
/* Older ones, for hours that close late: one may have ended and one be open. */
#define METER_OVERDUE_MAX (2 * BILL_HOUR_SECONDS + 1)

struct meter_second {
    uint64_t second;
    uint64_t position;        /* of its first block */
    uint64_t sent, delivered; /* before that block */
    uint64_t load;            /* weighted units in it */
};

struct meter {
    struct record_rules rules;
    uint64_t first; /* position of the first metered block */
    uint64_t block; /* 1 + that of the last one; 0: none, and there is no second */
    uint64_t sent, delivered;
    uint32_t mismatch_count; /* METER records that said other counts; not of the log */

    /* private */
    struct meter_second *seconds; /* [begin, end), rising */
    uint32_t begin, end, capacity;
    /* Not of the log: [overdue, begin) have left the state, and their hour may not be closed. */
    uint32_t overdue;
    uint64_t unsettled_second; /* 0: not known */
};

void meter_deinit(struct meter *meter, struct mem *mem);
/* False: the record's counts are not the meter's. They are from now on. */
bool meter_fold(struct meter *meter, struct mem *mem, const struct record_meter *record,
    uint64_t time_ms, uint64_t position);

/* All hours before this second are closed. */
void meter_settled(struct meter *meter, uint64_t second);

static inline bool meter_has_block(const struct meter *meter, uint64_t position)
{
    return meter->block == position + 1;
}

/* Of the last metered block. */
static inline uint64_t meter_second(const struct meter *meter)
{
    return meter->seconds[meter->end - 1].second;
}

static inline void meter_count(struct meter *meter, uint64_t *counter, struct record_units units)
{
    *counter += units.plain;
    meter->seconds[meter->end - 1].load += units.weighted;
}

/* Weighted units in one of its last seconds. */
uint64_t meter_load(const struct meter *meter, uint64_t second);

/* Adds a CUT and its SECONDs: the last boundary that is durable, and not behind the hour's end. */
void meter_cut(const struct meter *meter, const struct bill_ask *ask, uint64_t epoch,
    uint64_t durable, struct bill_buffer *out);

size_t meter_bytes(const struct meter *meter); /* upper bound of the encoded size */
void meter_encode(struct writer *out, const struct meter *meter);
/* Into an empty one, which has to be deinitialised after a failure, too. */
MUST_USE enum status meter_decode(struct bytes bytes, struct mem *mem, struct meter *meter);
