/* An array that is sorted and merged when it is full, or asked. */
#include "meta/billing/core/tallies.h"

#include <stdlib.h>

#include "meta/billing/core/rate.h"

void tallies_clear(struct tallies *tallies)
{
    mem_free(tallies->mem, tallies->items);
    *tallies = (struct tallies){ .mem = tallies->mem, .is_sum = tallies->is_sum };
}

static int compare(const void *left, const void *right)
{
    const struct bill_tally *a = (const struct bill_tally *)left;
    const struct bill_tally *b = (const struct bill_tally *)right;

    if (a->id != b->id)
        return a->id < b->id ? -1 : 1;
    return a->part < b->part ? -1 : a->part > b->part;
}

/* The order of equal keys does not matter: they become one. */
static void merge(struct tallies *tallies)
{
    uint32_t count = 1;

    if (tallies->merged_count == tallies->count)
        return;
    qsort(tallies->items, tallies->count, sizeof(tallies->items[0]), compare);
    for (uint32_t i = 1; i < tallies->count; i++) {
        struct bill_tally *last = &tallies->items[count - 1], *next = &tallies->items[i];

        if (compare(last, next) != 0)
            tallies->items[count++] = *next;
        else if (tallies->is_sum)
            last->value = rate_add(last->value, next->value);
        else
            last->value = u64_max(last->value, next->value);
    }
    tallies->count = tallies->merged_count = count;
}

void tallies_add(struct tallies *tallies, struct bill_tally tally)
{
    if (tallies->count == tallies->capacity) {
        merge(tallies);
        if (tallies->count >= TALLIES_MAX)
            return;
        tallies->capacity = 2 * tallies->count + 16;
        tallies->items = (struct bill_tally *)mem_realloc(
            tallies->mem, tallies->items, tallies->capacity * sizeof(tally));
    }
    if (tallies->merged_count < TALLIES_MAX)
        tallies->items[tallies->count++] = tally;
}

enum status tallies_take(struct tallies *tallies, struct reader *in, enum bill_tag tag)
{
    struct bill_tally tally;
    enum status status;

    while ((status = BILL_TAKE(in, tag, tally)) == STATUS_OK) {
        if (tallies != NULL)
            tallies_add(tallies, tally);
    }
    return status == STATUS_END ? STATUS_OK : status;
}

void tallies_zero(struct tallies *tallies, uint64_t id)
{
    for (uint32_t i = 0; i < tallies->count; i++) {
        if (tallies->items[i].id == id)
            tallies->items[i].value = 0;
    }
}

uint64_t tallies_get(struct tallies *tallies, uint64_t id, uint64_t part)
{
    const struct bill_tally key = { id, part, 0 }, *found = NULL;

    merge(tallies);
    if (tallies->count > 0)
        found = (const struct bill_tally *)bsearch(
            &key, tallies->items, tallies->count, sizeof(key), compare);
    return found == NULL ? 0 : found->value;
}

uint64_t tallies_sum(struct tallies *tallies, uint64_t id)
{
    return tallies_sum_to(tallies, id, UINT64_MAX);
}

const struct bill_tally *tallies_parts(struct tallies *tallies, uint64_t id, uint32_t *count)
{
    merge(tallies);
    uint32_t low = 0, high = tallies->count;
    while (low < high) {
        uint32_t middle = low + (high - low) / 2;

        if (tallies->items[middle].id < id)
            low = middle + 1;
        else
            high = middle;
    }
    while (high < tallies->count && tallies->items[high].id == id)
        high++;
    *count = high - low;
    return *count == 0 ? NULL : &tallies->items[low];
}

uint64_t tallies_sum_to(struct tallies *tallies, uint64_t id, uint64_t part_max)
{
    uint32_t count;
    const struct bill_tally *parts = tallies_parts(tallies, id, &count);
    uint64_t sum = 0;

    for (uint32_t i = 0; i < count && parts[i].part <= part_max; i++)
        sum = rate_add(sum, parts[i].value);
    return sum;
}

uint64_t tallies_highest(struct tallies *tallies)
{
    uint64_t highest = 0;

    merge(tallies);
    for (uint32_t i = 0; i < tallies->count; i++)
        highest = u64_max(highest, tallies->items[i].value);
    return highest;
}
