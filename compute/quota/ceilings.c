/* See ceilings.h. The number of instances bounds the table. */
#define uthash_malloc(size)    mem_alloc(ceilings->env->mem, size)
#define uthash_free(ptr, size) mem_free(ceilings->env->mem, ptr)

#include "compute/quota/ceilings.h"

#include "base/assert.h"
#include "base/bug.h"
#include "base/hash.h"
#include "base/text.h"

#define LINGER_MS_MIN 5000u

struct ceilings_series {
    uint64_t key[3]; /* the instance, the ceiling, and whether a group starves */
    struct ceiling_hit hit;
    uint64_t first_ms, last_ms;
    uint64_t gap_ms; /* the longest recent time between two hits */
    UT_hash_handle hh;
};

static uint64_t now_ms(const struct ceilings *ceilings)
{
    return env_turn_ns(ceilings->env) / 1000000;
}

static struct ceilings_series *extend(
    struct ceilings *ceilings, struct instance_id instance, enum ceiling ceiling, bool is_starving)
{
    const uint64_t key[] = { instance.value, ceiling, is_starving };
    uint64_t at_ms = now_ms(ceilings);
    struct ceilings_series *series;

    ASSERT(ceiling > CEILING_NONE);
    ASSERT(ceiling < CEILING_COUNT);
    HASH_FIND(hh, ceilings->series, key, sizeof(key), series);
    if (series == NULL) {
        series = (struct ceilings_series *)mem_alloc(ceilings->env->mem, sizeof(*series));
        series->hit.instance = instance;
        series->hit.ceiling = ceiling;
        memcpy(series->key, key, sizeof(key));
        HASH_ADD(hh, ceilings->series, key, sizeof(key), series);
    }
    uint64_t gap_ms = at_ms - series->last_ms;
    if (series->hit.count == 0 || gap_ms > CEILINGS_GAP_MS) {
        series->first_ms = at_ms;
        series->hit.count = series->gap_ms = gap_ms = 0;
    }
    series->gap_ms = u64_max(gap_ms, series->gap_ms - u64_min(series->gap_ms, gap_ms / 4));
    series->last_ms = at_ms;
    series->hit.count++;
    ceilings->counts[ceiling]++;
    return series;
}

void ceilings_hit(
    struct ceilings *ceilings, struct instance_id instance, enum ceiling ceiling, const char *text)
{
    if (ceiling == CEILING_NONE ||
        (ceiling == CEILING_CONNECTIONS && BUG(ceilings->env, full_connections_unreported)))
        return;
    struct ceiling_hit *hit = &extend(ceilings, instance, ceiling, false)->hit;
    size_t size_bytes = text == NULL ? 0 : strnlen(text, sizeof(hit->text) - 1);

    while (size_bytes > 0 && (text[size_bytes] & 0xc0) == 0x80) /* inside a UTF-8 character */
        size_bytes--;
    if (size_bytes > 0)
        memcpy(hit->text, text, size_bytes);
    hit->text[size_bytes] = 0;
}

void ceilings_starve(struct ceilings *ceilings, struct instance_id instance, enum ceiling ceiling,
    struct topic_id topic, struct group_id group)
{
    struct ceiling_hit *hit = &extend(ceilings, instance, ceiling, true)->hit;

    hit->topic = topic;
    hit->group = group;
}

static bool is_reported(const struct ceilings_series *series, uint64_t at_ms)
{
    uint64_t linger_ms = u64_min(LINGER_MS_MIN + 2 * series->gap_ms, CEILINGS_GAP_MS);

    return series->last_ms >= series->first_ms + CEILINGS_LASTING_MS &&
           at_ms <= series->last_ms + linger_ms;
}

void ceilings_each(struct ceilings *ceilings,
    void (*visit)(const struct ceiling_hit *hit, void *context), void *context)
{
    for (struct ceilings_series *series = ceilings->series; series != NULL;
        series = (struct ceilings_series *)series->hh.next) {
        series->hit.lasting_ms = series->last_ms - series->first_ms;
        if (is_reported(series, now_ms(ceilings)))
            visit(&series->hit, context);
    }
}

static void forget_before(struct ceilings *ceilings, uint64_t ms)
{
    struct ceilings_series *series, *next;

    HASH_ITER(hh, ceilings->series, series, next)
    {
        if (series->last_ms + CEILINGS_GAP_MS >= ms)
            continue;
        ASSERT(ceilings->series != NULL);
        HASH_DELETE(hh, ceilings->series, series);
        mem_free(ceilings->env->mem, series);
    }
}

void ceilings_sweep(struct ceilings *ceilings)
{
    forget_before(ceilings, now_ms(ceilings));
}

void ceilings_deinit(struct ceilings *ceilings)
{
    forget_before(ceilings, UINT64_MAX);
}
