/* Walks through both queues once; see mirror_compare.h. */
#include "tools/mirror/core/mirror_compare.h"

#define CHECKSUM_FACTOR UINT64_C(0x9e3779b97f4a7c15) /* odd, so that no digest is shifted out */

/* Retention can overtake a comparison many times. When the list is full, its last gap grows, and
 * then also covers offsets that were compared. */
static void gap_add(
    struct mirror_compare *compare, uint64_t first, uint64_t end, enum mirror_compare_reason reason)
{
    if (first >= end)
        return;
    struct mirror_compare_gap *last =
        compare->gap_count > 0 ? &compare->gaps[compare->gap_count - 1] : NULL;
    if (last != NULL && ((last->end == first && last->reason == reason) ||
                            compare->gap_count == MIRROR_COMPARE_GAPS_MAX)) {
        last->end = end;
        last->reason = reason > last->reason ? reason : last->reason;
    } else {
        compare->gaps[compare->gap_count++] = (struct mirror_compare_gap){ first, end, reason };
    }
}

static void differ(struct mirror_compare *compare, enum mirror_compare_difference difference,
    uint64_t offset, uint64_t count)
{
    compare->different_count += count;
    if (compare->difference == MIRROR_COMPARE_NONE || offset < compare->difference_offset) {
        compare->difference = difference;
        compare->difference_offset = offset;
    }
}

static uint64_t run_left(const struct mirror_compare *compare)
{
    return compare->run_end - u64_min(compare->source_offset, compare->run_end);
}

/* Continues at source offset `to`. The target follows as far as the run reaches. */
static void skip(struct mirror_compare *compare, uint64_t to, enum mirror_compare_reason reason)
{
    to = u64_min(to, compare->source_end);
    if (to <= compare->source_offset)
        return;
    gap_add(compare, compare->source_offset, to, reason);
    compare->target_offset += u64_min(to - compare->source_offset, run_left(compare));
    compare->source_offset = to;
}

void mirror_compare_init(struct mirror_compare *compare, const struct mirror_cursor *cursor,
    uint64_t source_min, uint64_t source_max)
{
    uint64_t begin =
        cursor->next - u64_min(cursor->copied_count + cursor->skipped_count, cursor->next);
    uint64_t kept = u64_min(u64_max(source_min, begin), cursor->run_first);

    *compare = (struct mirror_compare){ .source_offset = cursor->run_first,
        .target_offset = cursor->run_target,
        .source_end = cursor->next,
        .target_end = cursor->max_offset,
        .run_end = cursor->run_end,
        .source_max = source_max,
        .next = cursor->next,
        .has_loss = cursor->skipped_count > 0 };
    gap_add(compare, begin, kept, MIRROR_COMPARE_EXPIRED_AT_SOURCE);
    gap_add(compare, kept, cursor->run_first, MIRROR_COMPARE_ACCEPTED_LOSS);
    mirror_compare_source_bounds(compare, source_min, source_max);
    mirror_compare_target_bounds(compare, cursor->min_offset, cursor->max_offset);
    compare->first = compare->source_offset;
}

void mirror_compare_source_bounds(struct mirror_compare *compare, uint64_t min, uint64_t max)
{
    if (max < compare->source_end) {
        differ(compare, MIRROR_COMPARE_MISSING_AT_SOURCE, max, compare->source_end - max);
        compare->source_end = max;
    }
    skip(compare, min, MIRROR_COMPARE_EXPIRED_AT_SOURCE);
}

void mirror_compare_target_bounds(struct mirror_compare *compare, uint64_t min, uint64_t max)
{
    compare->target_end = u64_min(compare->target_end, max);
    if (min <= compare->target_offset)
        return;
    uint64_t count = min - compare->target_offset;
    /* Behind the run, it is not known which of the source's messages were among the expired. */
    skip(compare, count <= run_left(compare) ? compare->source_offset + count : UINT64_MAX,
        MIRROR_COMPARE_EXPIRED_HERE);
}

void mirror_compare_give_up(struct mirror_compare *compare)
{
    skip(compare, UINT64_MAX, MIRROR_COMPARE_UNREADABLE);
}

bool mirror_compare_continues(struct mirror_compare *compare)
{
    if (compare->source_offset < compare->source_end) {
        if (compare->target_offset < compare->target_end ||
            (compare->may_be_loose && run_left(compare) == 0))
            return true;
        /* Behind the run, the message that was not found may be one whose loss was accepted. */
        if (compare->has_loss && run_left(compare) == 0)
            skip(compare, UINT64_MAX, MIRROR_COMPARE_ACCEPTED_LOSS);
        else
            differ(compare, MIRROR_COMPARE_MISSING_HERE, compare->source_offset,
                run_left(compare) > 0 ? compare->source_end - compare->source_offset : 1);
        compare->source_end = compare->source_offset;
    }
    gap_add(compare, compare->next, compare->source_max, MIRROR_COMPARE_NOT_COPIED);
    compare->next = compare->source_max;
    return false;
}

void mirror_compare_add(struct mirror_compare *compare, const uint64_t *source,
    uint32_t source_count, const uint64_t *target, uint32_t target_count)
{
    for (uint32_t s = 0, t = 0;
        s < source_count && t < target_count && compare->source_offset < compare->source_end &&
        compare->target_offset < compare->target_end;
        t++, compare->target_offset++) {
        if (source[s] != target[t] && run_left(compare) == 0)
            continue; /* a message of another writer */
        if (source[s] != target[t])
            differ(compare, MIRROR_COMPARE_CONTENT, compare->source_offset, 1);
        compare->source_checksum = compare->source_checksum * CHECKSUM_FACTOR + source[s];
        compare->target_checksum = compare->target_checksum * CHECKSUM_FACTOR + target[t];
        compare->compared_count++;
        compare->source_offset++;
        s++;
    }
}

bool mirror_compare_pass(struct mirror_compare *compare, uint64_t digest)
{
    if (run_left(compare) > 0 || compare->source_offset >= compare->source_end)
        return false;
    compare->source_checksum = compare->source_checksum * CHECKSUM_FACTOR + digest;
    compare->target_checksum = compare->target_checksum * CHECKSUM_FACTOR + digest;
    compare->compared_count++;
    compare->source_offset++;
    return true;
}

void mirror_compare_lack(struct mirror_compare *compare, uint64_t source_offset)
{
    differ(compare, MIRROR_COMPARE_MISSING_HERE, source_offset, 1);
    compare->target_checksum *= CHECKSUM_FACTOR;
}

bool mirror_compare_is_complete(const struct mirror_compare *compare)
{
    for (uint32_t i = 0; i < compare->gap_count; i++) {
        if (compare->gaps[i].reason >= MIRROR_COMPARE_ACCEPTED_LOSS)
            return false;
    }
    return true;
}

/* Outside the run, the place of a copy is not known. A mirror puts no position behind the run, and
 * what lies before the run is covered by an accepted loss. */
uint64_t mirror_compare_skipped(
    const struct mirror_cursor *cursor, uint64_t commit, uint64_t position)
{
    uint64_t first = u64_min(u64_max(commit, cursor->run_first), cursor->run_end);
    uint64_t begin = u64_max(cursor->run_target + (first - cursor->run_first), cursor->min_offset);
    uint64_t end = u64_min(position, cursor->run_target + (cursor->run_end - cursor->run_first));

    return end - u64_min(begin, end);
}
