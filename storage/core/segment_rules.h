/* What a storage node says to APPEND and FENCE, as decisions over the table: no I/O. An accepted
 * one changes what is *accepted*; the caller puts it into the journal and answers when that is
 * durable. */
#pragma once

#include "storage/core/segment_table.h"

struct segment_limits {
    bool is_failed;         /* the disk: IO */
    bool is_full;           /* no space for new blocks: FULL */
    bool has_copy_space;    /* for those that a recovery copies; else FULL */
    bool has_segment_space; /* for blocks of one more segment; else FULL */
    bool has_queue_space;   /* else OVERLOAD */
    bool has_table_space;   /* for one more segment or fence of FENCE; else OVERLOAD */
    bool is_repair;         /* the blocks are of a sealed segment, and come from another replica */
    uint32_t block_bytes_max; /* what a volume can hold: TOO_LARGE */
};

struct segment_accepted {
    struct segment *segment; /* may be set beside a refusal: for the lengths of the answer */
    struct fence *fence;
    uint64_t first; /* of what is to be written */
    uint32_t count;
    struct bytes blocks;
    struct volume *wanted; /* beside OVERLOAD: its rows have to be loaded to judge a resend */
};

/* By a later owner, which ends the segment. */
static inline bool segment_rules_is_copy(const struct storage_append_part *part)
{
    return part->epoch > part->segment.epoch;
}
/* OK: `accepted` says what to write; count 0 and part.count > 0: all of it is here already, wait
 * until it is durable; part.count 0: an announcement, to be written. FENCED, COLLISION, NOT_FOUND,
 * GAP, CONFLICT, SEALED, FULL, OVERLOAD, IO; INVALID, CORRUPT, TOO_LARGE: the bytes are not what
 * they say. */
MUST_USE enum status segment_rules_append(struct segment_table *table,
    const struct storage_append_part *part, const struct segment_limits *limits,
    struct segment_accepted *accepted);
/* OK, FENCED, COLLISION, IO, INVALID, OVERLOAD; `accepted` has fence (as it is now) and the
 * segment. */
MUST_USE enum status segment_rules_fence(struct segment_table *table,
    const struct storage_fence_part *part, const struct segment_limits *limits,
    struct segment_accepted *accepted);
/* A SEALED of meta's: true if it changed something; false and *is_short if it would cut below a LAC
 * seen of that segment (then it is ignored), unless corruption has already cut it there. */
bool segment_rules_seal(struct segment *segment, uint64_t length, uint64_t index, bool *is_short);
