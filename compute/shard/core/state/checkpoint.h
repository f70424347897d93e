/* Core. A checkpoint: BEGIN, parts, END, as records between normal ones. A part holds all objects
 * from the end of the part before up to a key, as they are when the part is appended. The writer
 * names that key, so that objects which are born meanwhile fall on the right side.
 *
 * An object in a part, in varints unless said otherwise:
 *   kind:u8 topic queue, and by the kind:
 *   1, a queue  next_offset min_offset created_ms last_time_ms last_position, and its index
 *               (queue_index.h)
 *   2, a group  group next count (offset attempt visible_at)..., offsets as steps
 *   3           as 2; each delivery goes on with client:u64 and, unless that is 0, renew_until
 *   4           as 3; behind renew_until comes receive:u64
 *   8           as 4, of an ordered group; then its lanes (order.h)
 *   9           as 4; then the offsets that wait for a filter (offset_set.h)
 *   12          as 1, then a page of timers (timer_page.h)
 *   16          as 1, for a queue of half messages; then what half_set.h encodes
 *   80          behind 16: slice, and that slice of its transactions. The slice is its key's group
 * Before a group that was reset stand 24:u8 and its reset_mark. Before that, a group with marks
 * (record.h) has 40:u8 and marks:u8; 4 is added to them if a mirror has copied its position.
 * Before all that, a group may have 72:u8, its `settled` and its `filtered_from`.
 * Around all that, a group may have 88:u8 and the custody of its deliveries (custody_state.h).
 * A queue that a mirror writes to stands between 48:u8 and its lanes (lane_set.h).
 * Around all that, a queue with readers has 56:u8 and its readers (reader_set.h).
 * Around that again, a queue with handled dead letters has 64:u8 and their offsets (offset_set.h).
 * Around all that again, a large position has 96:u8. Its kind is 2, 3, 4 or 9, with no deliveries.
 * Its slices follow it, also in later parts, each as 104:u8 size:u32 and what slice.h encodes.
 * Kinds 20 and 21 are in lite_state.h. */
#pragma once

#include "compute/shard/core/state/custody_state.h"
#include "compute/shard/core/state/shard_state.h"

#define CHECKPOINT_PART_BYTES      (256u << 10) /* an object that is larger has a part of its own */
#define CHECKPOINT_QUEUE_BYTES_MAX (148 + QUEUE_INDEX_LINKED_BYTES_MAX * QUEUE_INDEX_ENTRIES_MAX)

static_assert(CHECKPOINT_QUEUE_BYTES_MAX < RECORD_PART_BYTES_MAX, "a queue fits");
static_assert(40 +
                      (CONSUMPTION_ENTRY_BYTES + ORDER_ENTRY_BYTES + CUSTODY_ENTRY_BYTES) *
                          CONSUMPTION_UNACKED_MAX +
                      ORDER_LANE_BYTES * CONSUMPTION_UNACKED_MAX + 128 <
                  RECORD_PART_BYTES_MAX,
    "a group fits");
static_assert(40 + (CONSUMPTION_ENTRY_BYTES + CUSTODY_ENTRY_BYTES) * CONSUMPTION_UNACKED_MAX +
                      OFFSET_SET_WORD_BYTES * OFFSET_SET_WORDS_MAX + 128 <
                  RECORD_PART_BYTES_MAX,
    "a group with offsets that wait fits");
static_assert(CHECKPOINT_QUEUE_BYTES_MAX + HALF_SET_BYTES_MAX < RECORD_PART_BYTES_MAX,
    "a queue of half messages fits");

/* How far the owner is in writing one. */
struct checkpoint_writer {
    bool is_open;
    bool is_done; /* all parts are out: END is next */
    uint64_t id;
    uint32_t part_bytes;
    uint32_t part_count;
    struct state_key at; /* the next part begins here */
    /* Before that, it continues with this slice of this large position. */
    struct consumption_slice slice;
    struct state_key sliced;
};

void checkpoint_object_encode(struct writer *out, const struct shard_queue *queue,
    const struct consumption *consumption); /* NULL: the queue itself */
size_t checkpoint_object_bytes(
    const struct shard_queue *queue, const struct consumption *consumption);
/* The same for a slice of a queue's transactions (half_set.h). */
void checkpoint_slice_encode(
    struct writer *out, const struct shard_queue *queue, uint64_t slice, bool has_senders);
size_t checkpoint_slice_bytes(const struct shard_queue *queue, uint64_t slice);

/* BEGIN of checkpoint `id` (not 0), in parts of `part_bytes`. Here and below: what is longer than a
 * few bytes is in *buffer, which grows as needed and is the caller's to mem_free(). */
void checkpoint_begin(struct checkpoint_writer *writer, const struct shard_state *state,
    uint64_t id, uint32_t part_bytes, uint8_t **buffer, size_t *buffer_bytes,
    struct record_checkpoint *out);
/* The next PART, or END (then the writer is closed). */
void checkpoint_next(struct checkpoint_writer *writer, const struct shard_state *state,
    uint8_t **buffer, size_t *buffer_bytes, struct record_checkpoint *out);

/* One object of a part's content into the state: for the fold. Foreign bytes: it can be what the
 * fold could have made, or it is refused. */
MUST_USE enum status checkpoint_object_decode(
    struct reader *in, struct shard_state *state, struct state_key *key);
/* The fold of a CHECKPOINT record: loads the one that the state waits for, measures the others. */
MUST_USE enum status checkpoint_fold(
    struct shard_state *state, const struct record_checkpoint *record, uint64_t position);
