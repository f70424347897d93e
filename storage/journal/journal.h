/* The one log of a storage node: what is put into it is durable in the order in which it came.
 *
 * A commit takes what was queued when the previous write returned: whole blocks, at least one
 * thing, else up to 256 KiB. One write is in flight; there is no timer. An item's
 * done() fires after the write that covers all of it returned OK (durable before answered). After
 * the first failed write the disk is FAILED: everything queued and everything later ends IO,
 * nothing is retried.
 *
 * A volume that cannot hold the next item gets its footer; the spare takes over and begins with a
 * full copy of the tables. Without a spare, appends wait while one is being made; if there is no
 * space for one they end FULL, while fences and marks may use the rest of the volume, then small
 * volumes out of the reserve: what makes space again (a trim) never waits for space.
 *
 * A new owner copies the last blocks of its shard to too few replicas before it can trim anything.
 * So copies go into the reserve, too, as long as VOLUMES_FOR_CONTROL are left for the others. What
 * is left in old volumes goes there as well: it makes space, and can move on (journal_space.h). */
#pragma once

#include "storage/core/segment_table.h"
#include "storage/journal/volumes.h"

/* Appends that wait for so long hold up a quorum: the node is no place for new segments. */
#define JOURNAL_SLOW_NS           2000000000u
#define JOURNAL_CONTROL_BYTES_MAX MIB(1) /* kept in the last volume for what is not an append */
#define JOURNAL_MOVE_RUNS         2u     /* in the footer: its own, and the rest of a split one */

enum journal_item_type {
    JOURNAL_ITEM_APPEND, /* blocks, or an announcement (count 0) */
    JOURNAL_ITEM_FENCE,
    JOURNAL_ITEM_SEALED,
    JOURNAL_ITEM_TRIM,
    JOURNAL_ITEM_MARK,
    JOURNAL_ITEM_SET,
    JOURNAL_ITEM_LOCATOR,
    JOURNAL_ITEM_SKIP, /* up to `first` */
    JOURNAL_ITEM_MOVE, /* durable blocks once more, out of an old volume */
    JOURNAL_ITEM_WAIT, /* done when everything before it is durable */
};

struct journal_item {
    enum journal_item_type type; /* in */
    struct segment *segment;     /* in; NULL: FENCE without one, MARK of the whole node */
    struct fence *fence;         /* in: APPEND, FENCE */
    uint64_t first;              /* in: APPEND, MOVE, TRIM, SKIP */
    uint32_t count;              /* in: APPEND, MOVE */
    uint64_t lac;                /* in: APPEND */
    struct bytes blocks;         /* in: APPEND, MOVE, borrowed until done() */
    bool is_copy;                /* in: APPEND, by a later owner that recovers the segment */
    void (*done)(struct journal_item *item); /* in: last touch */
    void *context;
    enum status status; /* out: OK, IO, FULL, CANCELLED (closing) */

    /* private */
    uint32_t written_count;
    uint64_t written_bytes;
    uint32_t position; /* MOVE: of its first block; 0: not written */
    struct journal_item *prev, *next;
};

struct journal_stats {
    uint64_t commits, commit_bytes, blocks, block_bytes;
    uint64_t volumes_switched, moved_bytes;
    uint64_t fresh_bytes; /* of the commits, without what moves have caused */
    struct metric_histogram commit_ns;
};

/* Where recovery found the end, and how. */
struct journal_tail {
    struct volume *volume;
    uint64_t position;
    uint64_t last_seq;               /* of the last valid commit */
    bool must_switch;                /* bytes behind are evidence: go on in another volume */
    bool is_full;                    /* its footer is written */
    uint32_t run_count, block_count; /* in it, for its footer */
};

struct journal_placement {
    struct segment *segment;
    uint64_t first;
    uint32_t count;
    uint32_t position; /* in the volume, of its first block */
};

struct journal {
    struct env *env;                  /* in; what is not "in" is zero at first */
    struct volumes *volumes;          /* in: borrowed */
    struct segment_table *table;      /* in: borrowed */
    uint64_t incarnation;             /* in */
    uint64_t queue_bytes_limit;       /* in */
    void (*on_failed)(void *context); /* in: once, when the disk failed */
    void *context;                    /* in */

    struct volume *current;
    uint64_t position;
    uint64_t seq, last_durable_seq;
    uint32_t run_count, block_count; /* in the current volume */
    uint64_t queue_bytes;
    struct journal_item *items;    /* waiting */
    struct journal_item *inflight; /* in the commit that is being written */
    uint8_t *buffer;
    uint64_t buffer_bytes, commit_bytes;
    uint32_t entry_count; /* of the commit in the buffer */
    uint32_t move_count;  /* the same */
    bool expects_free;    /* in, at any time: compaction is about to free a volume */
    uint64_t write_at_ns, write_bytes;
    uint64_t slow_at_ns;      /* when a write ended that took JOURNAL_SLOW_NS; 0: none did */
    uint64_t keep_back_at_ns; /* not before */
    uint32_t kept_back_count; /* when the last was tried */
    struct journal_placement *placements;
    uint32_t placement_count, placement_capacity;
    bool is_started, is_writing, is_writing_footer, is_failed, is_closing, needs_table, is_kicked;
    bool must_switch;
    bool has_begun;  /* the start is over: what is no append waits for space, and is not refused */
    bool is_ending;  /* nobody waits for space any more */
    bool wants_next; /* the current volume gets its footer although there is space */
    bool is_stalled; /* the file system has no space for what is being written: tried again */
    bool is_emergency;       /* the volume that is made, or the spare, is out of the reserve */
    bool is_emergency_tried; /* in vain, until space is looked at again */
    bool is_control_only;    /* the current volume is kept for what is not an append */
    struct env_req write_req, kick_req;
    struct env_timer stall_timer;
    void (*closed)(struct journal *journal);
    struct journal_stats stats;
};

void journal_deinit(struct journal *journal);
/* From here on it writes. tail->volume NULL: nothing is there yet, the first volume is a spare. */
void journal_start(struct journal *journal, const struct journal_tail *tail);
void journal_submit(struct journal *journal, struct journal_item *item);
/* Makes what is kept back for a full disk, while there is space, or makes space for it; one at a
 * time. */
void journal_keep_back(struct journal *journal, uint64_t free_bytes);
/* Gives an empty volume whose beginning is destroyed a new one, so that no later boot takes it for
 * a loss; one at a time. */
void journal_renew_suspect(struct journal *journal);
/* Space was looked at: what waits for it tries again. */
void journal_retry_space(struct journal *journal);
/* It will be closed soon: what waits for space ends CANCELLED. */
void journal_stop_waiting(struct journal *journal);
/* Commits what is queued, then `closed`; files stay open. */
void journal_close(struct journal *journal, void (*closed)(struct journal *journal));

/* For journal.c: these put the next commit together in the buffer (journal_write.c). */

/* From what is queued: true if there is something to write now; its items moved to `inflight`.
 * False: the first item does not fit the volume. */
bool journal_write_commit(struct journal *journal);
void journal_write_footer(struct journal *journal, const struct volume *next);
