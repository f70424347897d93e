/* See segment_runs.h. */
#include "storage/core/segment_runs.h"

#include "base/assert.h"

#define RUNS_MIN 2u

/* The first run that ends behind `index`; runs->count if none does. */
static uint32_t runs_lower(const struct segment_runs *runs, uint64_t index)
{
    uint32_t low = 0, high = runs->count;

    if (high > 0 && segment_run_end(&runs->items[high - 1]) <= index)
        return high; /* behind all: mostly */
    while (low < high) {
        uint32_t middle = low + (high - low) / 2;

        if (segment_run_end(&runs->items[middle]) <= index)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

const struct segment_run *segment_runs_from(const struct segment_runs *runs, uint64_t index)
{
    uint32_t at = runs_lower(runs, index);

    return at < runs->count ? &runs->items[at] : NULL;
}

const struct segment_run *segment_runs_find(const struct segment_runs *runs, uint64_t index)
{
    uint32_t at = runs_lower(runs, index);

    return at < runs->count && runs->items[at].first <= index ? &runs->items[at] : NULL;
}

/* [from, to) of a run. */
static struct segment_run run_part(const struct segment_run *run, uint64_t from, uint64_t to)
{
    struct segment_run part = *run;

    part.first = from;
    part.count = (uint32_t)(to - from);
    part.rows_at += (uint32_t)(from - run->first) * VOLUME_ROW_BYTES;
    if (to != segment_run_end(run))
        part.chain = 0;
    if (part.count != run->count)
        part.bytes = (uint32_t)((uint64_t)run->bytes * part.count / run->count);
    return part;
}

static void run_hold(const struct segment_run *run)
{
    volume_hold(run->volume, run->count, run->bytes);
}

static void run_release(const struct segment_run *run)
{
    volume_release(run->volume, run->count, run->bytes);
}

/* Runs [at, at + gone) are replaced by `count` others. */
static void runs_splice(struct mem *mem, struct segment_runs *runs, uint32_t at, uint32_t gone,
    const struct segment_run *with, uint32_t count)
{
    uint32_t after = runs->count - at - gone;

    for (uint32_t i = 0; i < count; i++)
        run_hold(&with[i]); /* before the others go: no volume is empty in between */
    for (uint32_t i = 0; i < gone; i++)
        run_release(&runs->items[at + i]);
    if (runs->count - gone + count > runs->capacity) {
        runs->capacity = (uint32_t)u64_max(
            u64_max(RUNS_MIN, runs->count - gone + count), runs->capacity + runs->capacity / 2);
        runs->items = (struct segment_run *)mem_realloc(
            mem, runs->items, runs->capacity * sizeof(struct segment_run));
    }
    memmove(runs->items + at + count, runs->items + at + gone, after * sizeof(struct segment_run));
    memcpy(runs->items + at, with, count * sizeof(struct segment_run));
    runs->count = at + count + after;
}

/* `run` goes on where `last` ends, in the volume and in its rows. */
static bool run_continues(const struct segment_run *last, const struct segment_run *run)
{
    return last->volume == run->volume && segment_run_end(last) == run->first &&
           last->rows_at + last->count * VOLUME_ROW_BYTES == run->rows_at;
}

void segment_runs_put(struct mem *mem, struct segment_runs *runs, const struct segment_run *run)
{
    uint64_t end = segment_run_end(run), at = run->first;
    uint32_t from = runs_lower(runs, run->first), to = from, count = 0;

    ASSERT(run->count > 0);
    while (to < runs->count && runs->items[to].first < end)
        to++;
    if (from == to && run->volume != NULL && from > 0 &&
        run_continues(&runs->items[from - 1], run)) {
        struct segment_run *last = &runs->items[from - 1];

        run_hold(run);
        last->count += run->count;
        last->bytes += run->bytes;
        last->chain = run->chain;
        return;
    }
    struct segment_run *parts = (struct segment_run *)mem_alloc(
        mem, (2 * (size_t)(to - from) + 3) * sizeof(struct segment_run));
    for (uint32_t i = from; i < to; i++) {
        const struct segment_run *old = &runs->items[i];

        if (run->volume != NULL && old->volume->generation > run->volume->generation) { /* counts */
            if (old->first > at)
                parts[count++] = run_part(run, at, old->first);
            parts[count++] = *old;
            at = segment_run_end(old);
            continue;
        }
        if (old->first < run->first)
            parts[count++] = run_part(old, old->first, run->first);
        if (segment_run_end(old) > end) { /* the last one: the new one stands before its rest */
            if (run->volume != NULL)
                parts[count++] = run_part(run, at, end);
            parts[count++] = run_part(old, end, segment_run_end(old));
            at = end;
        }
    }
    if (at < end && run->volume != NULL)
        parts[count++] = run_part(run, at, end);
    runs_splice(mem, runs, from, to - from, parts, count);
    mem_free(mem, parts);
}

void segment_runs_join(struct segment_runs *runs, uint32_t at, uint32_t end, uint32_t rows_at)
{
    struct segment_run *run = &runs->items[at];

    ASSERT(at < end && end <= runs->count);
    for (const struct segment_run *next = run + 1; next < runs->items + end; next++) {
        ASSERT(next->volume == run->volume);
        ASSERT(next->first == segment_run_end(run));
        run->count += next->count;
        run->bytes += next->bytes;
        run->chain = next->chain;
    }
    run->rows_at = rows_at;
    if (end > at + 1)
        memmove(run + 1, runs->items + end, (runs->count - end) * sizeof(*run));
    runs->count -= end - at - 1;
}

void segment_runs_cut(struct segment_runs *runs, uint64_t length)
{
    while (runs->count > 0) {
        struct segment_run *last = &runs->items[runs->count - 1];

        if (segment_run_end(last) <= length)
            return;
        struct segment_run part = *last;
        if (last->first < length) {
            part = run_part(last, last->first, length);
            run_hold(&part);
        }
        run_release(last);
        if (last->first < length) {
            *last = part;
            return;
        }
        runs->count--;
    }
}

void segment_runs_trim(struct segment_runs *runs, uint64_t first)
{
    uint32_t gone = runs_lower(runs, first);

    if (gone == 0)
        return;
    for (uint32_t i = 0; i < gone; i++)
        run_release(&runs->items[i]);
    runs->count -= gone;
    memmove(runs->items, runs->items + gone, runs->count * sizeof(struct segment_run));
}

void segment_runs_free(struct mem *mem, struct segment_runs *runs)
{
    segment_runs_cut(runs, 0);
    mem_free(mem, runs->items);
    *runs = (struct segment_runs){ NULL, 0, 0 };
}

void segment_runs_invariants(const struct segment_runs *runs)
{
    uint64_t at = 0;

    for (uint32_t i = 0; i < runs->count; i++) {
        ASSERT(runs->items[i].count > 0);
        ASSERT(runs->items[i].first >= at);
        at = segment_run_end(&runs->items[i]);
    }
}
