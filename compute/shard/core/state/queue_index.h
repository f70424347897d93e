/* Core. Sparse index of one queue: where in the log its offsets lie. An entry (offset, position,
 * time) says: the messages from `offset` on are in the blocks from `position` on, up to that of the
 * next entry; they are found by walking.
 *
 * A message gets an entry if its block is another one than the last entry's, and it is the first,
 * or 16 << shift offsets or 64 KiB << shift of log lie between. At QUEUE_INDEX_ENTRIES_MAX every
 * second entry goes and shift grows: a longer log has longer walks, not more memory. A trim moves
 * the entry that it cuts up to its position. All of it is a function of the records and their
 * positions: replay gives the same index.
 *
 * A fine index has one more rule: a message gets an entry if the log has grown by at least two
 * blocks per message of this queue since the last entry. So nearly every message of a quiet queue
 * has an entry. Index pages keep the number of entries far below QUEUE_INDEX_ENTRIES_MAX, so the
 * shift can stay at 0, where queue_index_refine() sets it.
 *
 * An entry may link to an index page, which has the entries that once followed it (index_page.h).
 *
 * A shard has many lite topics, and nearly each of their messages wants an entry. So their index is
 * a short one: when it is full, a new entry takes the place of an old one. The newer half stays
 * whole, and so a subscriber that keeps up never walks far. */
#pragma once

#include "base/mem.h"
#include "base/reader.h"
#include "base/writer.h"

#define QUEUE_INDEX_ENTRIES_MAX      32768u
#define QUEUE_INDEX_SHORT_MAX        128u
#define QUEUE_INDEX_SHIFT_MAX        20u
#define QUEUE_INDEX_LEVEL_MAX        15u
#define QUEUE_INDEX_OFFSETS          16ull /* between entries */
#define QUEUE_INDEX_RAW_BYTES        KIB(64)
#define QUEUE_INDEX_FINE_BLOCKS      2u
#define QUEUE_INDEX_LINKED_BYTES_MAX 40u /* of an encoded entry with a link */

struct queue_index_entry {
    uint64_t offset;
    uint64_t position;
    uint64_t time_ms; /* store time of that message */
    uint64_t link;    /* private; 0: none */
};

/* Of its page: 1 if the entries there have no links. 0: it has no page. */
static inline uint32_t queue_index_level(const struct queue_index_entry *entry)
{
    return (uint32_t)(entry->link % (QUEUE_INDEX_LEVEL_MAX + 1));
}

/* The position of the block with its page. */
static inline uint64_t queue_index_page(const struct queue_index_entry *entry)
{
    return entry->link / (QUEUE_INDEX_LEVEL_MAX + 1);
}

struct queue_index {
    uint32_t count;
    uint8_t shift;
    bool is_fine;
    uint64_t last_raw_bytes; /* of the log when the last entry was made */

    /* Estimates from recent loads (load_plan.h). These two fields are not stored in the log. */
    uint16_t extra_reach; /* estimated blocks per message, minus QUEUE_INDEX_FINE_BLOCKS */
    bool is_read_sparsely;

    /* private */
    bool has_links;                      /* or once had */
    uint64_t last_offset, last_position; /* the last entry's: that is seldom in the cache */
    struct queue_index_entry *entries;
    uint32_t first; /* entries before it were trimmed */
    uint32_t capacity;
};

void queue_index_deinit(struct queue_index *index, struct mem *mem);
/* Most messages get no entry. */
static inline bool queue_index_wants(
    const struct queue_index *index, const struct queue_index_entry *entry, uint64_t raw_bytes)
{
    if (index->count == 0)
        return true;
    if (entry->position == index->last_position)
        return false;
    uint64_t offset_count = entry->offset - index->last_offset;
    return offset_count >= QUEUE_INDEX_OFFSETS << index->shift ||
           raw_bytes - index->last_raw_bytes >= QUEUE_INDEX_RAW_BYTES << index->shift ||
           (index->is_fine &&
               (entry->position - index->last_position) / QUEUE_INDEX_FINE_BLOCKS >= offset_count);
}
/* Makes the index fine from now on. Earlier messages get no additional entries. */
static inline void queue_index_refine(struct queue_index *index)
{
    index->shift = 0;
    index->is_fine = true;
}
/* An entry may be added soon: see base/prefetch.h. */
static inline void queue_index_prefetch(const struct queue_index *index)
{
    uintptr_t at =
        (uintptr_t)index->entries + (index->first + index->count) * sizeof(*index->entries);

    __builtin_prefetch((const void *)at, 1);
}
/* If it is wanted. Offsets and positions never fall. */
void queue_index_add(struct queue_index *index, struct mem *mem,
    const struct queue_index_entry *entry, uint64_t raw_bytes);
/* Before each queue_index_add() of an entry that a short index wants. */
void queue_index_shorten(struct queue_index *index);
/* These entries are a page in the block at `position`: the first links to it, and the others go.
 * After a gap in the log the index may have other ones; it stays right. If it ends before the page
 * does, nothing happens: those offsets will be given again. */
void queue_index_page_out(struct queue_index *index, struct mem *mem,
    const struct queue_index_entry *entries, uint32_t count, uint64_t position);
/* The last entry whose offset is <= `offset`: it is in that block or a later one. NULL: none. */
const struct queue_index_entry *queue_index_find(const struct queue_index *index, uint64_t offset);
/* The last entry whose time is < time_ms, NULL: none. */
const struct queue_index_entry *queue_index_find_time(
    const struct queue_index *index, uint64_t time_ms);
/* NULL: none. */
const struct queue_index_entry *queue_index_first(const struct queue_index *index);
const struct queue_index_entry *queue_index_last(const struct queue_index *index);
/* Time was set back: no entry is later than `time_ms`. */
void queue_index_set_back(struct queue_index *index, uint64_t time_ms);
/* Drops the entries before the one that leads to `offset`. */
void queue_index_begin_at(struct queue_index *index, uint64_t offset);
/* Blocks below `position` are gone. */
void queue_index_trim(struct queue_index *index, uint64_t position);

/* Each as (offset position time [link]): the first three as steps. A link is 0, or the level and 16
 * times the distance from the entry's block to its page's. */
void queue_index_entries_encode(
    struct writer *out, const struct queue_index_entry *entries, uint32_t count, bool has_links);
MUST_USE enum status queue_index_entries_decode(
    struct reader *in, struct queue_index_entry *out, uint32_t count, bool has_links);
/* shift:u8 last_raw_bytes count entries...; 128 is added to shift if the entries have links, and
 * 64 if the index is fine. */
void queue_index_encode(struct writer *out, const struct queue_index *index);
MUST_USE enum status queue_index_decode(
    struct reader *in, struct mem *mem, struct queue_index *out);
size_t queue_index_bytes(const struct queue_index *index); /* upper bound of the encoded size */
