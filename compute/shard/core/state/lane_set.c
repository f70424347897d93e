/* See lane_set.h. Nearly every set has one lane, so it is an array without an index. */
#include "compute/shard/core/state/lane_set.h"

struct lane *lane_set_find(struct lane_set *set, uint64_t key)
{
    for (uint32_t i = 0; set != NULL && i < set->count; i++) {
        if (set->at[i].cursor.key == key)
            return &set->at[i];
    }
    return NULL;
}

enum status lane_set_put(struct lane_set **set, struct mem *mem, const struct record_cursor *cursor)
{
    struct lane *lane = lane_set_find(*set, cursor->key);
    uint32_t count = *set == NULL ? 0 : (*set)->count;

    if (lane != NULL) {
        lane->cursor = *cursor;
        return STATUS_OK;
    }
    if (count == LANE_SET_LANES_MAX)
        return STATUS_CORRUPT;
    *set = (struct lane_set *)mem_realloc(mem, *set, sizeof(**set) + (count + 1) * sizeof(*lane));
    (*set)->at[count] = (struct lane){ .cursor = *cursor };
    (*set)->count = count + 1;
    return STATUS_OK;
}

size_t lane_set_bytes(const struct lane_set *set)
{
    return set == NULL ? 0 : 16 + (size_t)set->count * LANE_SET_LANE_BYTES;
}

void lane_set_encode(struct writer *out, const struct lane_set *set)
{
    writer_varint(out, set->count);
    for (uint32_t i = 0; i < set->count; i++)
        record_cursor_encode(out, &set->at[i].cursor);
}

enum status lane_set_decode(struct reader *in, struct mem *mem, struct topic_id topic,
    uint32_t queue, uint64_t next_offset, struct lane_set **set)
{
    struct record_cursor cursor = { .topic = topic, .queue = queue };
    uint64_t count;

    TRY(reader_varint(in, &count));
    if (count == 0 || count > LANE_SET_LANES_MAX)
        return STATUS_INVALID;
    for (uint64_t i = 0; i < count; i++) {
        TRY(record_cursor_decode(in, &cursor));
        if (lane_run_target_end(&cursor) > next_offset || lane_set_find(*set, cursor.key) != NULL)
            return STATUS_INVALID;
        TRY(lane_set_put(set, mem, &cursor));
    }
    return STATUS_OK;
}
