/* See filter_set.h. */
#include "compute/shard/core/state/filter_set.h"

#include "base/array.h"

#define CAPACITY_FIRST    8u
#define ARENA_BYTES_MAX   (1u << 20)
#define DECODED_PER_BYTES 8u /* an estimate of the memory for each byte of a filter's text */

static_assert(FILTER_SET_MAX <= 64, "slots are bits of a word");

static uint64_t memory_of(const struct live_filter *live)
{
    return sizeof(*live) + live->encoded.size_bytes * DECODED_PER_BYTES;
}

static void live_destroy(struct filter_sets *sets, struct mem *mem, struct live_filter *live)
{
    sets->memory_bytes -= memory_of(live);
    arena_deinit(&live->arena);
    mem_free(mem, live);
}

void filter_sets_deinit(struct filter_sets *sets, struct mem *mem)
{
    for (uint32_t i = 0; i < sets->count; i++) {
        for (uint32_t k = 0; k < sets->at[i]->count; k++)
            live_destroy(sets, mem, sets->at[i]->filters[k]);
        mem_free(mem, sets->at[i]);
    }
    mem_free(mem, (void *)sets->at);
    *sets = (struct filter_sets){ 0 };
}

uint32_t filter_sets_index(
    const struct filter_sets *sets, struct topic_id topic, struct group_id group)
{
    return BISECT(i, 0, sets->count,
        sets->at[i]->topic.value < topic.value ||
            (sets->at[i]->topic.value == topic.value && sets->at[i]->group.value < group.value));
}

struct filter_set *filter_sets_find(
    const struct filter_sets *sets, struct topic_id topic, struct group_id group)
{
    uint32_t i = filter_sets_index(sets, topic, group);

    if (i == sets->count || sets->at[i]->topic.value != topic.value ||
        sets->at[i]->group.value != group.value)
        return NULL;
    return sets->at[i];
}

static struct filter_set *set_create(
    struct filter_sets *sets, struct mem *mem, const struct record_filter *record)
{
    uint32_t i = filter_sets_index(sets, record->topic, record->group);
    struct filter_set *set = (struct filter_set *)mem_alloc(mem, sizeof(*set));

    set->topic = record->topic;
    set->group = record->group;
    ARRAY_GROW(mem, sets->at, sets->count, sets->capacity, CAPACITY_FIRST);
    ARRAY_OPEN(sets->at, sets->count, i);
    sets->at[i] = set;
    sets->memory_bytes += sizeof(*set);
    return set;
}

static void set_add(struct filter_sets *sets, struct mem *mem, struct filter_set *set,
    const struct record_filter *record)
{
    size_t size_bytes = record->encoded.size_bytes;
    struct live_filter *live = (struct live_filter *)mem_alloc(mem, sizeof(*live) + size_bytes);
    uint64_t used_slots = 0;

    for (uint32_t i = 0; i < set->count; i++)
        used_slots |= UINT64_C(1) << set->filters[i]->slot;
    memcpy(live + 1, record->encoded.base, size_bytes);
    live->id = record->id;
    live->until_ms = record->until_ms;
    live->encoded = bytes_make(live + 1, size_bytes);
    live->slot = (uint32_t)__builtin_ctzll(~used_slots);
    live->serial = set->version = ++sets->serial;
    arena_init(&live->arena, mem, ARENA_BYTES_MAX);
    set->filters[set->count++] = live;
    sets->memory_bytes += memory_of(live);
}

static void set_remove(
    struct filter_sets *sets, struct mem *mem, struct filter_set *set, struct live_filter *live)
{
    uint32_t i = 0;

    while (set->filters[i] != live)
        i++;
    set->filters[i] = set->filters[--set->count];
    set->version = ++sets->serial;
    live_destroy(sets, mem, live);
    if (set->count > 0)
        return;
    i = filter_sets_index(sets, set->topic, set->group);
    sets->count--;
    memmove((void *)(sets->at + i), (void *)(sets->at + i + 1),
        (sets->count - i) * sizeof(sets->at[0]));
    sets->memory_bytes -= sizeof(*set);
    mem_free(mem, set);
}

enum status filter_sets_fold(
    struct filter_sets *sets, struct mem *mem, const struct record_filter *record)
{
    struct filter_set *set = filter_sets_find(sets, record->topic, record->group);
    struct live_filter *live = filter_set_find(set, record->id);

    if (record->encoded.size_bytes == 0) {
        if (live != NULL)
            set_remove(sets, mem, set, live);
        return STATUS_OK;
    }
    if (live != NULL) {
        live->until_ms = record->until_ms;
        return STATUS_OK;
    }
    if (set != NULL && set->count == FILTER_SET_MAX)
        return STATUS_CORRUPT;
    set_add(sets, mem, set != NULL ? set : set_create(sets, mem, record), record);
    return STATUS_OK;
}

const struct filter *filter_set_decoded(struct live_filter *live)
{
    struct reader in = { live->encoded };

    if (!live->is_decoded && filter_decode(&in, &live->arena, &live->filter) != STATUS_OK)
        live->filter = (struct filter){ 0 };
    live->is_decoded = true;
    return &live->filter;
}
