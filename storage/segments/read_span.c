/* See read_span.h. */
#include "storage/segments/read_span.h"

#include "base/assert.h"
#include "base/list.h"

#define KEPT_MS 500u /* and at most twice as long */

static void drop(struct read_spans *spans, struct read_span *span)
{
    ASSERT(span->waiters == NULL);
    if (span->bytes != NULL)
        fair_ledger_remove(&spans->used, spans->env->mem, span->instance, span->size_bytes);
    DL_DELETE(spans->all, span);
    mem_free(spans->env->mem, span->bytes);
    mem_free(spans->env->mem, span);
}

static void evict(struct read_spans *spans, uint64_t bytes_max)
{
    uint64_t now_ms = env_now_ms(spans->env);
    struct read_span *span, *next;

    DL_FOREACH_SAFE(spans->all, span, next)
    {
        if (span->bytes != NULL && span->until_ms <= now_ms)
            drop(spans, span);
    }
    while (spans->used.total > bytes_max) {
        uint64_t largest = fair_ledger_largest(&spans->used)->tenant;

        for (span = spans->all; span != NULL && (span->bytes == NULL || span->instance != largest);)
            span = span->next;
        ASSERT(span != NULL); /* The ledger counts only the spans of this list that have bytes. */
        drop(spans, span);
    }
}

static void on_timer(struct env_timer *timer)
{
    struct read_spans *spans = CONTAINER_OF(timer, struct read_spans, timer);

    evict(spans, spans->bytes_max);
}

static uint64_t end_of(const struct read_span *span)
{
    return span->from + span->size_bytes;
}

struct read_span *read_spans_find(
    const struct read_spans *spans, uint32_t volume, uint64_t position, uint64_t size_bytes)
{
    struct read_span *read = NULL, *coming = NULL;

    for (struct read_span *span = spans->all; span != NULL; span = span->next) {
        if (span->volume != volume || span->from > position || end_of(span) < position + size_bytes)
            continue;
        if (span->bytes == NULL)
            coming = span;
        else if (read == NULL || end_of(span) > end_of(read))
            read = span;
    }
    return read != NULL ? read : coming;
}

struct read_span *read_spans_begin(struct read_spans *spans, uint64_t instance, uint32_t volume,
    uint64_t from, uint64_t size_bytes)
{
    if (size_bytes > spans->bytes_max)
        return NULL;
    struct read_span *span = (struct read_span *)mem_alloc(spans->env->mem, sizeof(*span));

    *span = (struct read_span){
        .instance = instance, .volume = volume, .from = from, .size_bytes = size_bytes
    };
    DL_APPEND(spans->all, span);
    return span;
}

void read_span_wait(struct read_span *span, struct read_span_waiter *waiter)
{
    ASSERT(span->bytes == NULL);
    DL_APPEND(span->waiters, waiter);
}

void read_spans_end(struct read_spans *spans, struct read_span *span, uint8_t *bytes)
{
    struct read_span_waiter *waiters = span->waiters, *waiter, *next;

    ASSERT(span->bytes == NULL);
    span->waiters = NULL;
    if (bytes == NULL) {
        drop(spans, span);
    } else {
        evict(spans, spans->bytes_max - span->size_bytes);
        span->bytes = bytes;
        span->until_ms = env_now_ms(spans->env) + KEPT_MS;
        fair_ledger_add(&spans->used, spans->env->mem, span->instance, span->size_bytes);
        ASSERT(spans->used.total <= spans->bytes_max);
        env_timer_after_ms(spans->env, &spans->timer, KEPT_MS + 1, on_timer);
    }
    DL_FOREACH_SAFE(waiters, waiter, next)
    waiter->done(waiter, bytes != NULL);
}

void read_spans_clear(struct read_spans *spans)
{
    evict(spans, 0);
    ASSERT(spans->all == NULL);
    env_timer_stop(spans->env, &spans->timer);
}
