/* The lag of one lane: everything that the source had so long ago has been copied.
 *
 * Each look at the source leaves a *mark*: at that time the queue ended at that offset. When the
 * cursor passes a mark, the lane is fresh as of the mark's time. Without new marks the lag grows,
 * so a source that does not answer never looks like one that has nothing new. The marks use only
 * the mirror's own clock. Times are milliseconds of a monotonic clock, unless they say "wall". */
#pragma once

#include "base/base.h"

#define MIRROR_LAG_MARKS 4u
/* Above this lag, the store times of the messages count too. They come from the source's clock. */
#define MIRROR_LAG_COARSE_MS 5000u

struct mirror_lag_mark {
    uint64_t end, at_ms;
};

struct mirror_lag {
    /* private */
    int64_t fresh_ms; /* may be before the clock's zero */
    bool is_known;    /* false: fresh_ms is only the time at which this mirror began */
    uint32_t mark_count;
    struct mirror_lag_mark marks[MIRROR_LAG_MARKS]; /* by rising end */
};

/* `inherited_ms` is the lag that an earlier mirror has left, or UINT64_MAX if there is none. */
void mirror_lag_init(struct mirror_lag *lag, uint64_t now_ms, uint64_t inherited_ms);
/* Notes that the source's queue ended at `end`, at `at_ms` or later. */
void mirror_lag_mark(struct mirror_lag *lag, uint64_t end, uint64_t at_ms);
/* Notes that everything before `next` has been copied. */
void mirror_lag_pass(struct mirror_lag *lag, uint64_t next);
/* `last_wall_ms` is the store time of the last copied message, or 0. */
uint64_t mirror_lag_ms(
    const struct mirror_lag *lag, uint64_t now_ms, uint64_t wall_ms, uint64_t last_wall_ms);
