/* Brings a stale state up to what the storage nodes hold, for `tidectl meta recover`. Segments,
 * topics, groups and growth that the state has forgotten come back. Everything else that was
 * forgotten is reported as gone. salvage_shard.c rebuilds the segments, salvage_growth.c finds the
 * added shards, salvage_table.c restores the tenants' rows, and salvage.c does the rest. */
#pragma once

#include "meta/state/store/store.h"
#include "net/proto/witness.h"

/* Epochs and ids rise by this much beyond the highest known ones. The forgotten commands may have
 * given out a few that no storage node has seen. */
#define SALVAGE_MARGIN 1000u

#define SALVAGE_SUBJECT_BYTES (NAME_BYTES_MAX + 32)

struct salvage_copy {
    struct witness_copy copy;
    struct uuid node; /* that holds it */
};

struct salvage_shards {
    struct witness_shard *shards;
    size_t count;
};

struct salvage_growth {
    struct salvage_claim *claims;
    size_t claim_count, claim_capacity;
    uint64_t group_ms;             /* when the newest restored group was created */
    uint64_t last_id;              /* of a shard; the next one is unused */
    struct salvage_shards added;   /* these need a row */
    struct salvage_shards dropped; /* the state has these under a wrong id */
};

struct salvage { /* zeroed but for the inputs */
    struct mem *mem;
    const char *bug;
    struct store *store;          /* borrowed */
    struct bytes holdings;        /* of a witness_order that was decoded; borrowed */
    const struct uuid *reporters; /* storage nodes that have reported to this voter; borrowed */
    uint32_t reporter_count;
    struct witness_mark last; /* of this voter's log */
    struct witness_mark
        latest; /* in: the highest index and term known; out: also of the holdings */

    struct witness_outcome outcome; /* out; the items live until salvage_deinit() */
    uint32_t absent_count;          /* out: storage nodes that should have answered */
    char why[META_TEXT_BYTES_MAX];  /* out: the sentence of a CONFLICT, or about those nodes */

    /* private */
    uint64_t index; /* at which the changes are committed; 0: nothing is written */
    struct writer items;
    struct witness_holdings *nodes;
    uint32_t node_count;
    struct salvage_copy *copies; /* sorted by shard, then by the segment's number and epoch */
    size_t copy_count;
    struct witness_fence *fences; /* sorted by shard */
    size_t fence_count;
    struct salvage_row *rows; /* of one table, sorted by id, the latest version first */
    size_t row_count;
    struct uuid strangers[8]; /* storage nodes that did not answer, and that the state lacks */
    uint32_t stranger_count;
    struct salvage_growth growth;
};

/* With an `index`, the changes are written in the caller's transaction. With 0, they are only
 * reported. CONFLICT: a storage node has a working leader. Other failures come from the store. */
MUST_USE enum status salvage_run(struct salvage *salvage, uint64_t index);
void salvage_deinit(struct salvage *salvage);

/* ---- between the files ----------------------------------------------------------------------- */

static inline int salvage_compare(uint64_t a, uint64_t b)
{
    return (a > b) - (a < b);
}

PRINTF_LIKE(4, 5)
void salvage_say(struct salvage *salvage, enum witness_item_kind kind, const char *subject,
    const char *format, ...);
MUST_USE enum status salvage_put(struct salvage *salvage, const struct meta_row *row);
/* Raises a counter of ids to SALVAGE_MARGIN beyond its own value and `known`. */
MUST_USE enum status salvage_counter_raise(
    struct salvage *salvage, const char *name, uint64_t known);
/* `table` is an index into witness_noted_tables. */
MUST_USE enum status salvage_table(struct salvage *salvage, uint32_t table);
bool salvage_has_answered(const struct salvage *salvage, struct uuid node);
MUST_USE enum status salvage_note_replica(struct salvage *salvage, struct uuid node);
/* Rewrites the shard's segments, and its trim, epoch and next number. `copies` are the shard's. */
MUST_USE enum status salvage_shard(struct salvage *salvage, struct meta_shard *shard,
    const char *name, const struct salvage_copy *copies, size_t copy_count);

/* Repeats a forgotten finalization of FORMAT_GROWTH. Under an earlier format, commands would ignore
 * the layouts that are restored. */
MUST_USE enum status salvage_growth_finalize(struct salvage *salvage);
/* Notes which shards a storage node's row needs. Precondition: the row's growth is valid. */
void salvage_growth_note(struct salvage *salvage, const struct meta_row *row);
/* Writes the instances' counts and the counter of shard ids, and lists the shards to add and to
 * drop. `held_id` is the highest shard id of any copy or fence. */
MUST_USE enum status salvage_growth_plan(struct salvage *salvage, uint64_t held_id);
bool salvage_shards_have(const struct salvage_shards *list, struct shard_id id);
