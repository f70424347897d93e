/* Core. Remembers which segments below the cold floor are slow to read. An owner cannot know
 * whether such a segment comes from a disk or from the bucket, so it goes by its recent loads.
 *
 * A segment is *slow* for a while after one of its loads was overdue or failed. It is also
 * *stalled* until one of its loads succeeds. A reader that has other work skips stalled segments:
 * their blocks are UNAVAILABLE at once, and the reader leaves a *wish* for a background load. */
#pragma once

#include <stdint.h>

#define STALL_TICK_MS    200u
#define STALL_SLOW_TICKS 150u
#define STALL_WISHES_MAX 16u

struct segment_map;

/* Zeroed. It is not part of the log. */
struct stall {
    const struct segment_map *segments; /* borrowed; it is set before the first mark */
    uint64_t end;                       /* the cold floor while a segment is stalled, and else 0 */
    bool is_skipping;                   /* The current step skips stalled segments. */
    uint32_t wish_count;
    uint64_t wishes[STALL_WISHES_MAX]; /* log positions; the oldest wish comes first */
};

/* A load of the block at `position` is overdue, or has failed. */
void stall_mark(struct stall *stall, uint64_t position, uint64_t floor);
/* The block waits behind such a load. That stalls a slow segment, but does not keep it slow. */
void stall_mark_queued(struct stall *stall, uint64_t position);
void stall_clear(struct stall *stall, uint64_t position);
/* Ages the marks by STALL_TICK_MS. Returns false if no segment is slow any more. */
bool stall_tick(struct stall *stall, uint64_t floor);

bool stall_is_slow(const struct stall *stall, uint64_t position);
/* Returns 1 + the ticks since that block's segment stalled, or 0 if it is not stalled. */
uint32_t stall_age(const struct stall *stall, uint64_t position);
bool stall_skips(const struct stall *stall, uint64_t position);
/* Returns the position behind the cold segments from `position` on that end before `time_ms`. */
uint64_t stall_pass_older(const struct stall *stall, uint64_t position, uint64_t time_ms);

/* Does nothing unless the block is skipped. A full list drops the wish; its reader repeats it. */
void stall_wish(struct stall *stall, uint64_t position);
/* Removes the oldest wish. Precondition: there is one. */
uint64_t stall_take_wish(struct stall *stall);
