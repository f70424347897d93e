/* A sum over the last second, in slots of 4 ms. What was added counts for 1,000 ms at least and
 * 1,004 ms at most. Time is an argument; where it falls, it stands still. All 0 is empty. */
#pragma once

#include "base/base.h"

#define WINDOW_MS      1000u
#define WINDOW_SLOT_MS 4u
#define WINDOW_SLOTS   (WINDOW_MS / WINDOW_SLOT_MS + 1)

struct window {
    uint64_t sum;
    uint64_t newest; /* number of the slot that is being filled, since time began */
    uint32_t slots[WINDOW_SLOTS];
};

void window_add(struct window *window, uint64_t now_ms, uint32_t amount);
uint64_t window_sum(struct window *window, uint64_t now_ms);
/* Of what is surely younger than `span_ms`, which is WINDOW_MS at most. */
uint64_t window_recent(struct window *window, uint64_t now_ms, uint32_t span_ms);
/* Of the slot that is being filled. */
uint32_t window_newest(struct window *window, uint64_t now_ms);
/* How long until the sum is `most` or less, if nothing is added. */
uint32_t window_wait_ms(struct window *window, uint64_t now_ms, uint64_t most);
