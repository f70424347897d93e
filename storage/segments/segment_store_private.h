/* What the files of the segment store share. */
#pragma once

#include "storage/journal/journal_space.h"
#include "storage/segments/segment_store.h"

/* What a queued append counts for its instance. */
struct segment_store_charge {
    struct instance_id instance;
    uint64_t size_bytes;
};

/* One part of an append or a fence, in the journal. */
struct segment_store_part {
    struct journal_item item;
    uint32_t index;                     /* of the part */
    uint64_t needed;                    /* APPEND: the durable length that makes it OK */
    struct segment_store_rows rows;     /* FENCE: for the chain of an old seal */
    struct segment_store_charge charge; /* APPEND */
};

/* Before start nothing is written; what was found is marked when it starts. */
static inline bool segment_store_can_write(const struct segment_store *store)
{
    return store->state == SEGMENT_STORE_SERVING && !store->journal.is_failed;
}

/* segment_store_share.c. The caller adds what is admitted to the store's ledger. */
bool segment_store_share_admit_append(struct segment_store *store,
    const struct storage_append_part *part, struct segment_store_charge *out);
bool segment_store_share_admits_read(
    const struct segment_store *store, struct instance_id instance, uint64_t size_bytes);
void segment_store_share_note_refused_read(
    struct segment_store *store, struct instance_id instance);

/* Loads the rows of a volume for somebody who comes again: nobody waits for it. */
void segment_store_rows_want(struct segment_store *store, struct volume *volume);
struct segment_limits segment_store_limits(const struct segment_store *store);
/* For one more that is written to. The last ones are for fences: a new owner has to trim. */
bool segment_store_has_segment_space(const struct segment_store *store);
/* Journals a MARK, a SEALED, a SET, or a TRIM or SKIP to `first`, that no request waits for. */
void segment_store_change(struct segment_store *store, enum journal_item_type type,
    struct segment *segment, uint64_t first);
/* Journals the segment's health, if it can write. NULL: that the node is unverified. */
void segment_store_mark(struct segment_store *store, struct segment *segment);
/* For a segment whose owner may never come: that there was one, of this epoch, is enough to fetch
 * it. */
void segment_store_shards_expect(struct segment_store *store, struct segment_id id);
void segment_store_copy_forget(struct segment_store *store, struct segment_id id);
void segment_store_copy_forget_all(struct segment_store *store);
/* Drops all local blocks of a sealed segment. It does nothing during a write. */
void segment_store_repair_drop_all(struct segment_store *store, struct segment *segment);
/* `old` is a copy of a segment that has just left the table. */
void segment_store_cold_on_deleted(struct segment_store *store, const struct segment *old);
void segment_store_shards_clear(struct segment_store *store);
void segment_store_trim_segment(
    struct segment_store *store, struct segment *segment, uint64_t first);
void segment_store_delete_segment(struct segment_store *store, struct segment *segment);
/* `bytes`, as many as the row says, are that block. */
bool segment_store_read_is_block(const struct segment *segment, uint64_t index,
    const struct volume_row *row, const uint8_t *bytes);
uint32_t segment_store_copy_count(const struct segment_store *store);
/* Cheap if nothing is to be done: a volume was written or something was trimmed since. */
void segment_store_move_begin(struct segment_store *store);
/* Call it after an append was queued. Copies that are ready then share its commit. */
void segment_store_move_on_append(struct segment_store *store);
void segment_store_move_stop(struct segment_store *store);
void segment_store_move_metrics(const struct segment_store *store, struct storage_metrics *out);
/* From here on it serves: what was found is marked. */
void segment_store_unverified_begin(struct segment_store *store);
