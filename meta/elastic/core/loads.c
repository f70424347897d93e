/* See loads.h. */
#define uthash_malloc(size)    mem_alloc(loads->mem, size)
#define uthash_free(ptr, size) mem_free(loads->mem, ptr)

#include "meta/elastic/core/loads.h"

#include "base/hash.h"
#include "meta/elastic/core/lasting.h"

#define SECONDS 10u

struct loads_entry {
    struct quota_load load; /* of the second that is being reported */
    uint64_t sum;           /* SECONDS times the mean */
    struct lasting heat;
    UT_hash_handle hh;
};

void loads_init(struct loads *loads, struct mem *mem)
{
    *loads = (struct loads){ .mem = mem };
}

static void drop(struct loads *loads, struct loads_entry *entry)
{
    HASH_DELETE(hh, loads->entries, entry);
    mem_free(loads->mem, entry);
}

void loads_clear(struct loads *loads)
{
    while (loads->entries != NULL)
        drop(loads, loads->entries);
}

static struct loads_entry *find(const struct loads *loads, struct shard_id shard)
{
    struct loads_entry *entry;

    HASH_FIND(hh, loads->entries, &shard, sizeof(shard), entry);
    return entry;
}

void loads_add(struct loads *loads, const struct quota_load *load)
{
    struct loads_entry *entry = find(loads, load->shard);

    if (entry == NULL && HASH_COUNT(loads->entries) < LOADS_MAX) {
        entry = (struct loads_entry *)mem_alloc(loads->mem, sizeof(*entry));
        entry->load.shard = load->shard;
        HASH_ADD(hh, loads->entries, load.shard, sizeof(load->shard), entry);
    }
    if (entry != NULL)
        entry->load.tps = u32_max(entry->load.tps, load->tps);
}

uint64_t loads_second(struct loads *loads)
{
    struct loads_entry *entry, *next;
    uint64_t reported = 0, sum = 0;

    HASH_ITER(hh, loads->entries, entry, next)
    {
        reported += entry->load.tps;
        sum += entry->sum / SECONDS;
    }
    bool is_leap = reported > 2 * sum;
    sum = 0;
    HASH_ITER(hh, loads->entries, entry, next)
    {
        if (is_leap && entry->load.tps > 0)
            entry->sum = (uint64_t)entry->load.tps * SECONDS;
        else
            entry->sum += entry->load.tps - (entry->sum + SECONDS - 1) / SECONDS;
        lasting_second(&entry->heat, loads->hot_tps != 0 && entry->load.tps > loads->hot_tps);
        entry->load.tps = 0;
        sum += entry->sum / SECONDS;
        if (entry->sum == 0)
            drop(loads, entry);
    }
    return sum;
}

void loads_each_above(const struct loads *loads, uint64_t tps,
    void (*visit)(struct shard_id shard, void *context), void *context)
{
    for (const struct loads_entry *entry = loads->entries; entry != NULL;
        entry = (const struct loads_entry *)entry->hh.next) {
        if (entry->sum / SECONDS > tps)
            visit(entry->load.shard, context);
    }
}

uint32_t loads_of(const struct loads *loads, struct shard_id shard)
{
    const struct loads_entry *entry = find(loads, shard);

    return entry == NULL ? 0 : (uint32_t)u64_min(entry->sum / SECONDS, UINT32_MAX);
}

bool loads_is_hot(const struct loads *loads, struct shard_id shard)
{
    const struct loads_entry *entry = find(loads, shard);

    return entry != NULL && lasting_is_on(&entry->heat);
}
