/* Arrays that grow, and binary search. The macros evaluate their arguments more than once. */
#pragma once

#include "base/bytes.h"
#include "base/mem.h"

/* Makes space for one more item. The capacity doubles, and is at least `first`. */
#define ARRAY_GROW(mem, items, count, capacity, first)                                             \
    do {                                                                                           \
        if ((count) == (capacity)) {                                                               \
            (capacity) = u32_max(first, 2 * (capacity));                                           \
            (items) = (typeof(items))mem_realloc(                                                  \
                mem, (void *)(items), (capacity) * sizeof(typeof(*(items))));                      \
        }                                                                                          \
    } while (0)

/* Moves the items from `index` on up by one place, and counts the new one. It has to fit. */
#define ARRAY_OPEN(items, count, index)                                                            \
    memmove((void *)((items) + (index) + 1), (void *)((items) + (index)),                          \
        ((count)++ - (index)) * sizeof(typeof(*(items))))
/* Removes the item at `index`, and keeps the order of the others. */
#define ARRAY_REMOVE(items, count, index)                                                          \
    memmove((void *)((items) + (index)), (void *)((items) + (index) + 1),                          \
        (--(count) - (index)) * sizeof(typeof(*(items))))

/* Returns the first index from `low` up to `high` for which `is_before` is false, or `high`.
 * `is_before` is an expression in the variable `index`. It must be true for a prefix only. */
#define BISECT(index, low, high, is_before)                                                        \
    __extension__({                                                                                \
        uint32_t bisect_low = (low), bisect_high = (high);                                         \
        while (bisect_low < bisect_high) {                                                         \
            const uint32_t index = bisect_low + (bisect_high - bisect_low) / 2;                    \
            if (is_before)                                                                         \
                bisect_low = (index) + 1;                                                          \
            else                                                                                   \
                bisect_high = (index);                                                             \
        }                                                                                          \
        bisect_low;                                                                                \
    })
