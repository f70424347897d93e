/* What the bytes of one volume say, applied to the table. No I/O: the caller has read them. There
 * are two ways of reading:
 *
 *   apply  the volume that begins with the newest TABLE, and those behind it: every entry counts,
 *          in order. A bad commit with a valid later one behind it is corruption: its intact
 *          entries still count, and whom the rest hits is found out. Without one it is the tail.
 *   fill   older volumes: only where blocks lie that the table knows and has no place for, from the
 *          footer or, where none can be trusted, from the blocks themselves.
 *
 * Unknown is not absent: a segment's valid prefix ends at a hole, and its health is CORRUPT. A page
 * that the disk does not give (journal_format_lose()) is damage like any other. At the tail it is
 * no torn write: what stood there may have been acknowledged. */
#pragma once

#include "storage/journal/journal.h"

struct journal_scan {
    struct segment_table *table;                      /* borrowed */
    struct volumes *volumes;                          /* borrowed */
    uint64_t last_seq;                                /* 0: none yet */
    uint64_t last_commit_position, last_commit_bytes; /* of the one with that seq */
    bool has_table;                                   /* the base's was applied */
    bool has_footer;                                  /* of the volume read last; `footer` is it */
    struct journal_footer footer;
    uint64_t end_position;           /* behind the last valid commit of the volume read last */
    uint32_t run_count, block_count; /* in the volume read last */
    bool has_lost_entries;           /* somewhere before: nobody knows what they said */
    bool is_torn;                    /* a commit of this life, not whole, lies at its end */
    bool is_end_lost;                /* ... or one that cannot be read: never cut */
    bool is_later; /* a commit, or an entry, is of a later version: nothing counts */
    uint64_t gap_count;
};

/* Returns true if `bytes`, which lie at `position`, begin with a valid commit whose first entry has
 * this type. */
bool journal_scan_begins_with(const struct volume *volume, struct bytes bytes, uint64_t position,
    enum journal_entry_type type, struct bytes *payload);
/* The volume begins with a valid commit that holds a TABLE. */
bool journal_scan_has_table(const struct volume *volume, struct bytes bytes);
/* The seq of its first valid commit; 0: it has none. */
uint64_t journal_scan_any_seq(const struct volume *volume, struct bytes bytes);
/* Something in it looks like a commit behind `seq`, of a life after `generation`. */
bool journal_scan_seems_later(struct bytes bytes, uint64_t seq, uint64_t generation);
/* Where its first commit would begin lies neither one, of any life, nor zeroes. No power cut does
 * that. */
bool journal_scan_begins_with_garbage(struct bytes bytes);
/* Something other than zeroes lies from `position` on, as far as one commit reaches. */
bool journal_scan_is_dirty(struct bytes bytes, uint64_t position);
/* `later_seq`: the lowest valid seq in volumes behind this one, 0 if there is none. */
void journal_scan_apply(
    struct journal_scan *scan, struct volume *volume, struct bytes bytes, uint64_t later_seq);
/* When all are read: holes, and what this node itself once said was durable. True: something behind
 * the tail was acknowledged. */
bool journal_scan_finish(struct journal_scan *scan);

/* The commit in `bytes` is the volume's footer; `runs` stands at its runs. */
bool journal_fill_is_footer(const struct volume *volume, struct bytes bytes, struct reader *runs,
    struct journal_footer *footer);
/* At a boot, the footer's commit alone; false: not to be trusted, read the whole volume. */
bool journal_fill_footer(struct journal_scan *scan, struct volume *volume, struct bytes bytes);
/* At a boot, uses the volume's entry in the catalog. Returns false if the footer has to be read. */
bool journal_fill_entry(struct journal_scan *scan, struct volume *volume);
/* At a boot, a whole volume without a footer: its rows are made again, and kept. */
void journal_fill_blocks(struct journal_scan *scan, struct volume *volume, struct bytes bytes);
/* The footer of a volume in use turned out to be rotten: the rows of its runs are made again. */
void journal_fill_rows(struct segment_table *table, struct volume *volume, struct bytes bytes);
