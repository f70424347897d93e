/* See window.h. Slot n is slots[n % WINDOW_SLOTS]. */
#include "base/window.h"

#include "base/assert.h"

uint64_t window_sum(struct window *window, uint64_t now_ms)
{
    uint64_t now = now_ms / WINDOW_SLOT_MS;

    while (window->newest < now && window->sum > 0) {
        uint32_t *slot = &window->slots[++window->newest % WINDOW_SLOTS];

        window->sum -= *slot;
        *slot = 0;
    }
    window->newest = u64_max(window->newest, now);
    return window->sum;
}

void window_add(struct window *window, uint64_t now_ms, uint32_t amount)
{
    (void)window_sum(window, now_ms);
    uint32_t *slot = &window->slots[window->newest % WINDOW_SLOTS];

    amount = (uint32_t)u64_min(amount, UINT32_MAX - *slot);
    *slot += amount;
    window->sum += amount;
}

/* 0: the oldest. */
static uint32_t slot_by_age(const struct window *window, uint32_t index)
{
    return window->slots[(window->newest + 1 + index) % WINDOW_SLOTS];
}

uint64_t window_recent(struct window *window, uint64_t now_ms, uint32_t span_ms)
{
    uint64_t sum = window_sum(window, now_ms);

    ASSERT(span_ms <= WINDOW_MS);
    for (uint32_t i = 0; sum > 0 && i < WINDOW_SLOTS - span_ms / WINDOW_SLOT_MS; i++)
        sum -= slot_by_age(window, i);
    return sum;
}

uint32_t window_newest(struct window *window, uint64_t now_ms)
{
    (void)window_sum(window, now_ms);
    return window->slots[window->newest % WINDOW_SLOTS];
}

uint32_t window_wait_ms(struct window *window, uint64_t now_ms, uint64_t most)
{
    uint64_t sum = window_sum(window, now_ms);
    uint32_t count = 0;

    while (sum > most)
        sum -= slot_by_age(window, count++);
    return count == 0 ? 0 : count * WINDOW_SLOT_MS - (uint32_t)(now_ms % WINDOW_SLOT_MS);
}
