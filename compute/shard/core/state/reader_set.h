/* Core. The readers of a queue whose offsets were used before (core_reader.h). NULL is the empty
 * set. In a checkpoint, in varints unless said otherwise:
 *
 *   count (key:u64 is_admitted:u8 stale_pull stale_commit)...      by key */
#pragma once

#include "base/mem.h"
#include "net/proto/record.h"

#define READER_SET_COUNT_MAX   4096u
#define READER_SET_ENTRY_BYTES 29u
#define READER_SET_BYTES_MAX   (4 + READER_SET_COUNT_MAX * READER_SET_ENTRY_BYTES)

struct reader_set {
    uint32_t count;
    struct record_reader_entry entries[];
};

const struct record_reader_entry *reader_set_find(const struct reader_set *set, uint64_t key);
/* Adds the entry, or replaces the one with its key. CORRUPT: the set is full. */
MUST_USE enum status reader_set_put(
    struct reader_set **set, struct mem *mem, const struct record_reader_entry *entry);

static inline uint32_t reader_set_count(const struct reader_set *set)
{
    return set == NULL ? 0 : set->count;
}

/* Returns an upper bound for the encoded size. */
static inline size_t reader_set_bytes(const struct reader_set *set)
{
    return set == NULL ? 0 : 4 + (size_t)set->count * READER_SET_ENTRY_BYTES;
}

/* Precondition: the set is not empty. */
void reader_set_encode(struct writer *out, const struct reader_set *set);
/* Precondition: *set is NULL. The caller frees it, also after a failure. */
MUST_USE enum status reader_set_decode(struct reader *in, struct mem *mem, struct reader_set **set);
