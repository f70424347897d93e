/* See usage.h. */
#define uthash_malloc(size)    mem_alloc(usage->mem, size)
#define uthash_free(ptr, size) mem_free(usage->mem, ptr)

#include "meta/elastic/core/usage.h"

#include "base/hash.h"

#define AHEAD_SECONDS 1u  /* a node's cluster time is not exactly the leader's */
#define SLACK_COUNT   64u /* old seconds go together: each time all others are moved */

struct series {
    struct instance_id instance;
    struct quota_second *seconds; /* in order */
    uint32_t count, capacity;
    uint64_t changed;
    struct usage_total total;
    UT_hash_handle hh;
};

struct usage {
    struct mem *mem;
    struct series *all;
};

struct usage *usage_create(struct mem *mem)
{
    struct usage *usage = (struct usage *)mem_alloc(mem, sizeof(*usage));

    usage->mem = mem;
    return usage;
}

static void series_drop(struct usage *usage, struct series *series)
{
    HASH_DELETE(hh, usage->all, series);
    mem_free(usage->mem, series->seconds);
    mem_free(usage->mem, series);
}

void usage_destroy(struct usage *usage)
{
    while (usage->all != NULL)
        series_drop(usage, usage->all);
    mem_free(usage->mem, usage);
}

static struct series *series_find(const struct usage *usage, struct instance_id instance)
{
    struct series *series;

    HASH_FIND(hh, usage->all, &instance, sizeof(instance), series);
    return series;
}

/* Of the first one at or after `second`. */
static uint32_t index_of(const struct series *series, uint64_t second)
{
    uint32_t low = 0, high = series->count;

    while (low < high) {
        uint32_t middle = low + (high - low) / 2;

        if (series->seconds[middle].second < second)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

static uint64_t oldest_second(uint64_t now_second)
{
    return now_second - u64_min(now_second, USAGE_SECONDS);
}

static void add(uint32_t *sum, uint32_t more)
{
    *sum = (uint32_t)u64_min((uint64_t)*sum + more, UINT32_MAX);
}

static struct quota_second *second_at(struct usage *usage, struct series *series, uint64_t second)
{
    uint32_t at = index_of(series, second);

    if (at < series->count && series->seconds[at].second == second)
        return &series->seconds[at];
    if (series->count == series->capacity) {
        series->capacity = u32_max(series->capacity * 2, 8);
        series->seconds = (struct quota_second *)mem_realloc(
            usage->mem, series->seconds, series->capacity * sizeof(*series->seconds));
    }
    memmove(&series->seconds[at + 1], &series->seconds[at],
        (series->count++ - at) * sizeof(*series->seconds));
    series->seconds[at] = (struct quota_second){ .instance = series->instance, .second = second };
    return &series->seconds[at];
}

void usage_add(struct usage *usage, const struct quota_second *part, uint64_t now_second)
{
    struct series *series = series_find(usage, part->instance);

    if (part->second < oldest_second(now_second) || part->second > now_second + AHEAD_SECONDS)
        return;
    if (series == NULL) {
        series = (struct series *)mem_alloc(usage->mem, sizeof(*series));
        series->instance = part->instance;
        series->changed = UINT64_MAX;
        HASH_ADD(hh, usage->all, instance, sizeof(series->instance), series);
    }
    struct quota_second *sum = second_at(usage, series, part->second);
    series->changed = u64_min(series->changed, part->second);
    add(&sum->sent, part->sent);
    add(&sum->received, part->received);
    add(&sum->throttled_sent, part->throttled_sent);
    add(&sum->throttled_received, part->throttled_received);
    add(&sum->over_sent, part->over_sent);
    add(&sum->over_received, part->over_received);
    series->total.sent += part->sent;
    series->total.received += part->received;
    series->total.throttled_sent += part->throttled_sent;
    series->total.throttled_received += part->throttled_received;
}

struct usage_total usage_total(const struct usage *usage, struct instance_id instance)
{
    const struct series *series = series_find(usage, instance);

    return series != NULL ? series->total : (struct usage_total){ 0 };
}

struct quota_second *usage_seconds(const struct usage *usage, struct instance_id instance,
    uint64_t first, uint64_t end, uint32_t *count)
{
    const struct series *series = series_find(usage, instance);

    *count = 0;
    if (series == NULL || first >= end)
        return NULL;
    uint32_t at = index_of(series, first);
    *count = index_of(series, end) - at;
    return &series->seconds[at];
}

uint64_t usage_take_changed(struct usage *usage, struct instance_id instance)
{
    struct series *series = series_find(usage, instance);
    uint64_t changed = series == NULL ? UINT64_MAX : series->changed;

    if (series != NULL)
        series->changed = UINT64_MAX;
    return changed;
}

void usage_expire(struct usage *usage, uint64_t now_second)
{
    struct series *series, *next;

    HASH_ITER(hh, usage->all, series, next)
    {
        series->count = index_of(series, now_second + AHEAD_SECONDS + 1);
        uint32_t old = index_of(series, oldest_second(now_second));

        if (old == series->count) {
            series_drop(usage, series);
        } else if (old >= SLACK_COUNT) {
            series->count -= old;
            memmove(
                series->seconds, &series->seconds[old], series->count * sizeof(*series->seconds));
        }
    }
}
