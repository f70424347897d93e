/* See timer_origins.h. A table has twice as many slots as there are names, and no slot is freed: a
 * dropped key only stops matching. Timers are added by rising index, so a probe meets equal names
 * in that order. */
#include "compute/shard/core/state/timers/timer_origins.h"

#include "base/assert.h"
#include "net/proto/record.h"

#define CAPACITY_FIRST 4u

static_assert(RECORD_TIMER_INDEXES < UINT16_MAX, "an index fits a slot");

void timer_origins_deinit(struct timer_origins *origins, struct mem *mem)
{
    for (unsigned kind = 0; kind < TIMER_NAME_COUNT; kind++) {
        mem_free(mem, origins->names[kind]);
        mem_free(mem, origins->slots[kind]);
    }
    *origins = (struct timer_origins){ 0 };
}

static void enter(struct timer_origins *origins, unsigned kind, uint32_t index, uint64_t name)
{
    uint64_t mask = 2 * (uint64_t)origins->capacity - 1, at = name & mask;

    if (name == 0)
        return;
    while (origins->slots[kind][at] != 0)
        at = (at + 1) & mask;
    origins->slots[kind][at] = (uint16_t)(index + 1);
    origins->names[kind][index] = name;
}

static void grow(struct timer_origins *origins, struct mem *mem, uint32_t index)
{
    struct timer_origins grown = { .capacity = CAPACITY_FIRST };

    while (grown.capacity <= index)
        grown.capacity *= 2;
    for (unsigned kind = 0; kind < TIMER_NAME_COUNT; kind++) {
        grown.names[kind] = (uint64_t *)mem_alloc(mem, grown.capacity * sizeof(uint64_t));
        grown.slots[kind] = (uint16_t *)mem_alloc(mem, 2 * sizeof(uint16_t) * grown.capacity);
        for (uint32_t i = 0; i < origins->capacity; i++)
            enter(&grown, kind, i, origins->names[kind][i]);
    }
    timer_origins_deinit(origins, mem);
    *origins = grown;
}

void timer_origins_add(
    struct timer_origins *origins, struct mem *mem, uint32_t index, uint64_t origin, uint64_t key)
{
    ASSERT(index < RECORD_TIMER_INDEXES);
    if (index >= origins->capacity)
        grow(origins, mem, index);
    enter(origins, TIMER_ORIGIN, index, origin);
    enter(origins, TIMER_KEY, index, key);
}

uint32_t timer_origins_find(
    const struct timer_origins *origins, enum timer_name kind, uint64_t name)
{
    uint64_t mask = 2 * (uint64_t)origins->capacity - 1;

    if (origins->capacity == 0 || name == 0)
        return TIMER_ORIGINS_NONE;
    for (uint64_t at = name & mask; origins->slots[kind][at] != 0; at = (at + 1) & mask) {
        uint32_t index = origins->slots[kind][at] - 1u;

        if (origins->names[kind][index] == name)
            return index;
    }
    return TIMER_ORIGINS_NONE;
}

bool timer_origins_has_key(const struct timer_origins *origins, uint64_t index)
{
    return index < origins->capacity && origins->names[TIMER_KEY][index] != 0;
}

void timer_origins_drop_key(struct timer_origins *origins, uint64_t index)
{
    if (index < origins->capacity)
        origins->names[TIMER_KEY][index] = 0;
}

uint64_t timer_origins_memory(const struct timer_origins *origins)
{
    return (sizeof(uint64_t) + 2 * sizeof(uint16_t)) * TIMER_NAME_COUNT * origins->capacity;
}

void timer_origins_encode(struct writer *out, const struct timer_origins *origins, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        writer_u64_le(out, i < origins->capacity ? origins->names[TIMER_ORIGIN][i] : 0);
        writer_u64_le(out, i < origins->capacity ? origins->names[TIMER_KEY][i] : 0);
    }
}

enum status timer_origins_decode(
    struct reader *in, struct mem *mem, uint32_t count, struct timer_origins *origins)
{
    for (uint32_t i = 0; i < count; i++) {
        uint64_t origin, key;

        TRY(reader_u64_le(in, &origin));
        TRY(reader_u64_le(in, &key));
        if (origin == 0 && key != 0)
            return STATUS_INVALID;
        if (origin != 0)
            timer_origins_add(origins, mem, i, origin, key);
    }
    return origins->capacity > 0 ? STATUS_OK : STATUS_INVALID;
}
