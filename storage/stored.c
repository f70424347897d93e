/* See stored.h. */
#include "storage/stored.h"

static_assert(SEGMENTS_MAX <= BILL_TALLIES_MAX, "all fit into one report");

uint64_t stored_bytes(const struct segment *segment)
{
    uint64_t first = u64_max(segment->first, segment->trim_wanted);
    uint64_t end = u64_min(segment->durable, segment->sealed_length);
    uint64_t size_bytes = 0;

    for (uint32_t i = 0; i < segment->runs.count; i++) {
        const struct segment_run *run = &segment->runs.items[i];
        uint64_t from = u64_max(first, run->first), to = u64_min(end, segment_run_end(run));

        if (from < to)
            size_bytes += run->bytes * (to - from) / run->count;
    }
    for (uint64_t index = u64_max(first, segment->tail_first); index < end; index++)
        size_bytes += segment_tail_bytes(segment, index);
    return size_bytes;
}

void stored_put_all(const struct segment_table *table, struct bill_buffer *out)
{
    for (const struct segment *segment = table->segments; segment != NULL;
         segment = (const struct segment *)segment->hh.next) {
        struct bill_tally tally = { segment->id.shard.value, segment->id.seq,
            stored_bytes(segment) };

        if (!segment->is_deleted && tally.value > 0)
            BILL_PUT(out, BILL_SEGMENT, tally);
    }
}
