/* Core. What several nodes say of the same things, by (id, part). */
#pragma once

#include "net/proto/bill.h"

#define TALLIES_MAX (1u << 20) /* what is beyond is not counted */

struct tallies {
    struct mem *mem; /* in, borrowed; all else 0 */
    bool is_sum;     /* in: values of one (id, part) add up; otherwise the highest counts */

    /* private */
    struct bill_tally *items;
    uint32_t count, merged_count, capacity;
};

void tallies_clear(struct tallies *tallies); /* it holds no memory then */
/* All groups of this tag that come next; without `tallies` they are passed over. */
MUST_USE enum status tallies_take(struct tallies *tallies, struct reader *in, enum bill_tag tag);
void tallies_add(struct tallies *tallies, struct bill_tally tally);
void tallies_zero(struct tallies *tallies, uint64_t id);
uint64_t tallies_get(struct tallies *tallies, uint64_t id, uint64_t part); /* 0: there is none */
/* Returns the parts of an id, in order. They are borrowed until the next change. */
const struct bill_tally *tallies_parts(struct tallies *tallies, uint64_t id, uint32_t *count);
/* Over all parts of an id. */
uint64_t tallies_sum(struct tallies *tallies, uint64_t id);
/* Over its parts up to this one. */
uint64_t tallies_sum_to(struct tallies *tallies, uint64_t id, uint64_t part_max);
uint64_t tallies_highest(struct tallies *tallies);
