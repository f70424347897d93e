/* Compares one queue of the source with its copy, by the digests of their messages. It does no I/O:
 * it says what to read next, and is given what was read.
 *
 * Within the lane's run, each source offset has a known offset here, so messages are compared pair
 * by pair. Behind the run, others have written to the queue too. There the source's messages have
 * to appear here in their order, with any number of other messages between them.
 *
 * A delayed message of a TideMQ source is the exception behind the run. Its copied timer may have
 * made it due here first, so it has no fixed place. Such a message is *loose*: the caller passes
 * over it, and looks for it afterwards. */
#pragma once

#include "net/proto/mirror.h"

#define MIRROR_COMPARE_GAPS_MAX 8

enum mirror_compare_reason {
    MIRROR_COMPARE_EXPIRED_AT_SOURCE,
    MIRROR_COMPARE_EXPIRED_HERE,
    MIRROR_COMPARE_NOT_COPIED,
    /* Both sides may still have the messages of the following two. */
    MIRROR_COMPARE_ACCEPTED_LOSS, /* their offsets here are not known any more */
    MIRROR_COMPARE_UNREADABLE,
};

/* Source offsets [first, end) that were not compared. */
struct mirror_compare_gap {
    uint64_t first, end;
    enum mirror_compare_reason reason;
};

enum mirror_compare_difference {
    MIRROR_COMPARE_NONE,
    MIRROR_COMPARE_CONTENT,
    MIRROR_COMPARE_MISSING_HERE,
    MIRROR_COMPARE_MISSING_AT_SOURCE, /* its queue ends before messages that were copied from it */
};

struct mirror_compare {
    uint64_t source_offset, target_offset; /* of the next messages to read */
    uint64_t source_end, target_end;
    uint64_t first; /* the source offset at which the comparison began */
    uint64_t compared_count, different_count;
    uint64_t source_checksum, target_checksum;
    enum mirror_compare_difference difference; /* the first */
    uint64_t difference_offset;                /* at the source */
    struct mirror_compare_gap gaps[MIRROR_COMPARE_GAPS_MAX];
    uint32_t gap_count;

    /* in: the source's next message may be loose, so it is read even if the target has ended */
    bool may_be_loose;

    /* private */
    uint64_t run_end, source_max, next;
    bool has_loss;
};

/* `source_min` and `source_max` are the bounds of the source's queue. They must have been read
 * after the cursor, or a queue that grows would seem to end too early. */
void mirror_compare_init(struct mirror_compare *compare, const struct mirror_cursor *cursor,
    uint64_t source_min, uint64_t source_max);
/* Returns true if there is more to read. It completes the result when it returns false. */
bool mirror_compare_continues(struct mirror_compare *compare);
/* Takes digests from source_offset and target_offset on, and advances these as far as it can. */
void mirror_compare_add(struct mirror_compare *compare, const uint64_t *source,
    uint32_t source_count, const uint64_t *target, uint32_t target_count);
/* Passes over the source's next message if it lies behind the run. Returns false otherwise. */
bool mirror_compare_pass(struct mirror_compare *compare, uint64_t digest);
/* Notes that a message which was passed over is nowhere here. */
void mirror_compare_lack(struct mirror_compare *compare, uint64_t source_offset);
/* These two take the bounds of a queue in which the offset to read was not found. */
void mirror_compare_source_bounds(struct mirror_compare *compare, uint64_t min, uint64_t max);
void mirror_compare_target_bounds(struct mirror_compare *compare, uint64_t min, uint64_t max);
/* Ends the comparison because one side cannot be read. */
void mirror_compare_give_up(struct mirror_compare *compare);

/* Returns true if all that both sides still have was compared. */
bool mirror_compare_is_complete(const struct mirror_compare *compare);

/* Returns how many of the lane's copies lie before `position` here, although the group has not
 * consumed them at the source, where it stands at `commit`. */
uint64_t mirror_compare_skipped(
    const struct mirror_cursor *cursor, uint64_t commit, uint64_t position);
