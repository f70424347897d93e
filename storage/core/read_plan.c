/* Only the last range grows, so the places of earlier pieces in the buffer never change. */
#include "storage/core/read_plan.h"

#include "base/assert.h"
#include "storage/core/journal_format.h"

static_assert(BLOCK_BYTES_MAX + 2 * JOURNAL_PAGE_BYTES <= READ_PLAN_BYTES_MAX, "any block fits");

bool read_plan_add(struct read_plan *plan, uint32_t position, uint32_t size_bytes, uint32_t *out_at)
{
    ASSERT((uint64_t)position + size_bytes <= JOURNAL_VOLUME_BYTES_MAX);
    uint32_t begin = position - position % JOURNAL_PAGE_BYTES;
    uint32_t end = (uint32_t)u64_align_up(position + size_bytes, JOURNAL_PAGE_BYTES);
    struct read_plan_range range = { begin, 0 };
    uint32_t index = plan->range_count;

    if (index > 0) {
        const struct read_plan_range *last = &plan->ranges[index - 1];

        if (begin >= last->position &&
            begin <= last->position + last->size_bytes + READ_PLAN_GAP_BYTES)
            range = plan->ranges[--index];
    }
    uint32_t range_at = plan->size_bytes - range.size_bytes;
    range.size_bytes = u32_max(range.size_bytes, end - range.position);
    if (index == READ_PLAN_RANGES_MAX || range_at + range.size_bytes > READ_PLAN_BYTES_MAX)
        return false;
    plan->ranges[index] = range;
    plan->range_count = index + 1;
    plan->size_bytes = range_at + range.size_bytes;
    *out_at = range_at + (position - range.position);
    return true;
}
