/* See reader_set.h. The entries are sorted by key. */
#include "compute/shard/core/state/reader_set.h"

#include "base/array.h"

static uint32_t index_of(const struct reader_set *set, uint64_t key)
{
    return BISECT(i, 0, reader_set_count(set), set->entries[i].key < key);
}

const struct record_reader_entry *reader_set_find(const struct reader_set *set, uint64_t key)
{
    uint32_t i = index_of(set, key);

    return i < reader_set_count(set) && set->entries[i].key == key ? &set->entries[i] : NULL;
}

enum status reader_set_put(
    struct reader_set **set, struct mem *mem, const struct record_reader_entry *entry)
{
    uint32_t i = index_of(*set, entry->key), count = reader_set_count(*set);

    if (reader_set_find(*set, entry->key) == NULL) {
        if (count == READER_SET_COUNT_MAX)
            return STATUS_CORRUPT;
        *set = (struct reader_set *)mem_realloc(
            mem, *set, sizeof(**set) + (count + 1) * sizeof(*entry));
        memmove((*set)->entries + i + 1, (*set)->entries + i, (count - i) * sizeof(*entry));
        (*set)->count = count + 1;
    }
    (*set)->entries[i] = *entry;
    return STATUS_OK;
}

void reader_set_encode(struct writer *out, const struct reader_set *set)
{
    writer_varint(out, set->count);
    for (uint32_t i = 0; i < set->count; i++) {
        writer_u64_le(out, set->entries[i].key);
        writer_u8(out, (uint8_t)set->entries[i].is_admitted);
        writer_varint(out, set->entries[i].stale_pull);
        writer_varint(out, set->entries[i].stale_commit);
    }
}

enum status reader_set_decode(struct reader *in, struct mem *mem, struct reader_set **set)
{
    uint64_t count, last_key = 0;

    TRY(reader_varint(in, &count));
    if (count == 0 || count > READER_SET_COUNT_MAX)
        return STATUS_INVALID;
    for (uint64_t i = 0; i < count; i++) {
        struct record_reader_entry entry;
        uint8_t is_admitted;

        TRY(reader_u64_le(in, &entry.key));
        TRY(reader_u8(in, &is_admitted));
        TRY(reader_varint(in, &entry.stale_pull));
        TRY(reader_varint(in, &entry.stale_commit));
        if (entry.key <= last_key || is_admitted > 1)
            return STATUS_INVALID;
        entry.is_admitted = is_admitted;
        last_key = entry.key;
        TRY(reader_set_put(set, mem, &entry));
    }
    return STATUS_OK;
}
