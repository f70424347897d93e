/* See mirror_lag.h. */
#include "tools/mirror/core/mirror_lag.h"

#include <string.h>

void mirror_lag_init(struct mirror_lag *lag, uint64_t now_ms, uint64_t inherited_ms)
{
    *lag = (struct mirror_lag){ .fresh_ms = (int64_t)now_ms,
        .is_known = inherited_ms <= INT64_MAX / 2 };
    if (lag->is_known)
        lag->fresh_ms -= (int64_t)inherited_ms;
}

void mirror_lag_mark(struct mirror_lag *lag, uint64_t end, uint64_t at_ms)
{
    uint32_t index = 0;

    while (index < lag->mark_count && lag->marks[index].end < end)
        index++;
    if (index < lag->mark_count) {
        lag->marks[index].at_ms = u64_max(lag->marks[index].at_ms, at_ms);
        return;
    }
    /* The oldest marks stay, because the cursor reaches them first. */
    lag->mark_count = (uint32_t)u64_min(lag->mark_count + 1, MIRROR_LAG_MARKS);
    lag->marks[lag->mark_count - 1] = (struct mirror_lag_mark){ end, at_ms };
}

void mirror_lag_pass(struct mirror_lag *lag, uint64_t next)
{
    while (lag->mark_count > 0 && lag->marks[0].end <= next) {
        if (!lag->is_known || (int64_t)lag->marks[0].at_ms > lag->fresh_ms)
            lag->fresh_ms = (int64_t)lag->marks[0].at_ms;
        lag->is_known = true;
        memmove(lag->marks, lag->marks + 1, --lag->mark_count * sizeof(lag->marks[0]));
    }
}

uint64_t mirror_lag_ms(
    const struct mirror_lag *lag, uint64_t now_ms, uint64_t wall_ms, uint64_t last_wall_ms)
{
    uint64_t marked_ms =
        (int64_t)now_ms > lag->fresh_ms ? (uint64_t)((int64_t)now_ms - lag->fresh_ms) : 0;
    uint64_t age_ms = wall_ms - u64_min(last_wall_ms, wall_ms);

    if (last_wall_ms == 0)
        return marked_ms;
    /* The floor keeps a source whose clock is ahead from hiding a backlog. */
    age_ms = u64_max(age_ms, u64_min(marked_ms, MIRROR_LAG_COARSE_MS));
    return lag->is_known ? u64_min(marked_ms, age_ms) : age_ms;
}
