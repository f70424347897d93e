/* See levels.h. */
#include "compute/broker/core/levels.h"

#include "base/assert.h"
#include "net/proto/limits.h"

static_assert(QUEUES_MAX <= UINT16_MAX, "a level fits 16 bits");

struct levels {
    uint32_t shard_count, span, ask_count;
    uint32_t asked, asked_end, asked_min; /* of the last request: its shard, and the levels */
    uint16_t ends[]; /* of each shard: 1 + the highest level that may wait there; 0: none */
};

struct levels *levels_create(struct mem *mem, uint32_t shard_count)
{
    struct levels *levels =
        (struct levels *)mem_alloc(mem, sizeof(*levels) + shard_count * sizeof(levels->ends[0]));

    levels->shard_count = shard_count;
    return levels;
}

void levels_destroy(struct mem *mem, struct levels *levels)
{
    mem_free(mem, levels);
}

void levels_begin(struct levels *levels, struct layout layout, bool asks_all)
{
    uint32_t end = u32_max(layout.queue_count, asks_all ? layout.span : 0);

    ASSERT(end <= QUEUES_MAX);
    levels->ask_count = 0;
    levels->span = layout.span;
    for (uint32_t number = 0; number < levels->shard_count; number++)
        levels->ends[number] = asks_all ? 1 : 0;
    for (uint32_t level = end - (uint32_t)u64_min(end, layout.span); level < end; level++) {
        if (layout_shard(layout, level) < levels->shard_count)
            levels->ends[layout_shard(layout, level)] = (uint16_t)(level + 1);
    }
}

bool levels_next(struct levels *levels, uint32_t *shard_number, uint16_t *level_min)
{
    uint32_t best = 0, best_end = 0, second_end = 0;

    for (uint32_t number = 0; number < levels->shard_count; number++) {
        uint32_t end = levels->ends[number];

        second_end = u32_max(second_end, (uint32_t)u64_min(end, best_end));
        best = end > best_end ? number : best;
        best_end = u32_max(best_end, end);
    }
    if (best_end == 0)
        return false;
    if (++levels->ask_count > 2 * levels->shard_count + LEVELS_EXTRA_ASKS)
        second_end = 0;
    levels->asked = best;
    levels->asked_end = best_end;
    levels->asked_min = second_end;
    levels->ends[best] = 0;
    *shard_number = best;
    *level_min = (uint16_t)second_end;
    return true;
}

void levels_missed(struct levels *levels, bool is_told, uint32_t level_end)
{
    uint32_t end = levels->asked_end;

    while (end > levels->asked_min) /* down to the shard's next level */
        end -= (uint32_t)u64_min(levels->span, end);
    levels->ends[levels->asked] = (uint16_t)(is_told ? u64_min(level_end, end) : end);
}

bool levels_wait_for(struct levels_absent *absent, uint64_t shard, uint64_t now_ms)
{
    for (size_t i = 0; i < ARRAY_COUNT(absent->list); i++) {
        struct levels_absence *entry = &absent->list[i];

        if (entry->shard == shard && now_ms < entry->missed_ms + LEVELS_WAIT_MS) {
            entry->missed_ms = now_ms;
            return now_ms < entry->since_ms + LEVELS_WAIT_MS;
        }
    }
    for (size_t i = 0; i < ARRAY_COUNT(absent->list); i++) {
        struct levels_absence *entry = &absent->list[i];

        if (entry->shard == 0 || now_ms >= entry->missed_ms + LEVELS_WAIT_MS) {
            *entry = (struct levels_absence){ shard, now_ms, now_ms };
            return true;
        }
    }
    return false; /* a wait that is not noted would never end */
}
