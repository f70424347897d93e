/* The metrics of a node as Prometheus text. Of a histogram it shows one bound for each power of
 * two, which keeps it at 29 lines. */
#include "base/metrics.h"

#include <stdarg.h>
#include <stdio.h>

#include "base/assert.h"

#define STEPS              (1u << METRIC_STEPS_LOG)
#define NS_PER_SECOND      1000000000u
#define METRICS_LIMIT      4096
#define FAMILIES_MAX       64
#define LINE_BYTES_MAX     1024
#define RENDER_BYTES_FIRST 4096

struct metrics {
    struct mem *mem; /* borrowed */
    struct metric *rows;
    uint32_t count;
    uint32_t capacity;
    struct metrics_family families[FAMILIES_MAX];
    uint32_t family_count;
};

/* A growing text, and how far it has come. */
struct metrics_page {
    const struct metrics *metrics; /* borrowed */
    uint32_t family;               /* the one that is being collected */
    bool is_paused;                /* it has begun, and has more */
    uint64_t cursor;
    uint64_t work;   /* in this step */
    struct mem *mem; /* borrowed */
    char *base;
    size_t used_bytes;
    size_t size_bytes;
};

static uint64_t bucket_upper_ns(uint32_t bucket)
{
    uint32_t power = METRIC_POWER_FIRST + bucket / STEPS;

    return (uint64_t)(STEPS + bucket % STEPS + 1) << (power - METRIC_STEPS_LOG);
}

struct metrics *metrics_create(struct mem *mem)
{
    struct metrics *metrics = (struct metrics *)mem_alloc(mem, sizeof(*metrics));

    metrics->mem = mem;
    return metrics;
}

void metrics_destroy(struct metrics *metrics)
{
    if (metrics == NULL)
        return;
    mem_free(metrics->mem, metrics->rows);
    mem_free(metrics->mem, metrics);
}

static bool is_name(const char *name)
{
    for (const char *at = name; *at != '\0'; at++) {
        bool is_letter = (*at >= 'a' && *at <= 'z') || (*at >= 'A' && *at <= 'Z') || *at == '_';

        if (!is_letter && (at == name || *at < '0' || *at > '9'))
            return false;
    }
    return *name != '\0';
}

static const char *labels_of(const struct metric *metric)
{
    return metric->labels == NULL ? "" : metric->labels;
}

const struct metric *metrics_at(const struct metrics *metrics, uint32_t index)
{
    return index < metrics->count ? &metrics->rows[index] : NULL;
}

void metrics_register(struct metrics *metrics, const struct metric *metric)
{
    ASSERT(is_name(metric->name));
    ASSERT(metric->value != NULL);
    ASSERT(strpbrk(metric->help, "\n\\") == NULL);
    ASSERT(strchr(labels_of(metric), '\n') == NULL);
    for (uint32_t i = 0; i < metrics->count; i++) {
        const struct metric *other = &metrics->rows[i];

        if (strcmp(other->name, metric->name) == 0) {
            ASSERT(other->kind == metric->kind);
            ASSERT(strcmp(labels_of(other), labels_of(metric)) != 0);
        }
    }
    if (metrics->count == metrics->capacity) {
        ASSERT(metrics->count < METRICS_LIMIT);
        metrics->capacity = metrics->capacity == 0 ? 16 : metrics->capacity * 2;
        metrics->rows = (struct metric *)mem_realloc(
            metrics->mem, metrics->rows, metrics->capacity * sizeof(*metrics->rows));
    }
    metrics->rows[metrics->count++] = *metric;
}

void metrics_register_family(struct metrics *metrics, const struct metrics_family *family)
{
    ASSERT(is_name(family->name));
    ASSERT(family->kind != METRIC_HISTOGRAM);
    ASSERT(strpbrk(family->help, "\n\\") == NULL);
    ASSERT(metrics->family_count < FAMILIES_MAX);
    metrics->families[metrics->family_count++] = *family;
}

static void PRINTF_LIKE(2, 3) page_add(struct metrics_page *page, const char *format, ...)
{
    va_list arguments;

    if (page->size_bytes - page->used_bytes < LINE_BYTES_MAX) {
        page->size_bytes *= 2;
        page->base = (char *)mem_realloc(page->mem, page->base, page->size_bytes);
    }
    va_start(arguments, format);
    int length = vsnprintf(page->base + page->used_bytes, LINE_BYTES_MAX, format, arguments);
    va_end(arguments);
    ASSERT(length >= 0);
    ASSERT(length < LINE_BYTES_MAX);
    page->used_bytes += (size_t)length;
}

static void render_histogram(struct metrics_page *page, const struct metric *metric)
{
    const struct metric_histogram *histogram = metric->histogram;
    const char *labels = labels_of(metric);
    const char *comma = *labels == '\0' ? "" : ",";
    const char *open = *labels == '\0' ? "" : "{";
    const char *close = *labels == '\0' ? "" : "}";
    uint64_t below = 0;

    for (uint32_t i = 0; i < METRIC_HISTOGRAM_BUCKETS; i++) {
        uint64_t upper_ns = bucket_upper_ns(i);

        below += histogram->buckets[i];
        if (i % STEPS != STEPS - 1 || i == METRIC_HISTOGRAM_BUCKETS - 1)
            continue;
        page_add(page, "%s_bucket{%s%sle=\"%llu.%09llu\"} %llu\n", metric->name, labels, comma,
            (unsigned long long)(upper_ns / NS_PER_SECOND),
            (unsigned long long)(upper_ns % NS_PER_SECOND), (unsigned long long)below);
    }
    page_add(page, "%s_bucket{%s%sle=\"+Inf\"} %llu\n", metric->name, labels, comma,
        (unsigned long long)below);
    page_add(page, "%s_sum%s%s%s %llu.%09llu\n", metric->name, open, labels, close,
        (unsigned long long)(histogram->sum_ns / NS_PER_SECOND),
        (unsigned long long)(histogram->sum_ns % NS_PER_SECOND));
    page_add(page, "%s_count%s%s%s %llu\n", metric->name, open, labels, close,
        (unsigned long long)below);
}

static void render_one(struct metrics_page *page, const struct metric *metric)
{
    const char *labels = labels_of(metric);

    if (metric->kind == METRIC_HISTOGRAM)
        render_histogram(page, metric);
    else if (*labels == '\0')
        page_add(page, "%s %llu\n", metric->name, (unsigned long long)*metric->value);
    else
        page_add(page, "%s{%s} %llu\n", metric->name, labels, (unsigned long long)*metric->value);
}

void metrics_put(struct metrics_page *page, const struct metrics_family *family, const char *labels,
    uint64_t value)
{
    page_add(page, "%s{%s} %llu\n", family->name, labels, (unsigned long long)value);
    page->work++;
}

void metrics_spend(struct metrics_page *page, uint32_t units)
{
    page->work += units;
}

bool metrics_must_pause(struct metrics_page *page)
{
    page->is_paused = page->work >= METRICS_STEP_WORK;
    return page->is_paused;
}

uint64_t *metrics_cursor(struct metrics_page *page)
{
    return &page->cursor;
}

static void page_add_head(
    struct metrics_page *page, const char *name, const char *help, enum metric_kind kind)
{
    static const char *const kinds[] = { "counter", "gauge", "histogram" };

    page_add(page, "# HELP %s %s\n", name, help);
    page_add(page, "# TYPE %s %s\n", name, kinds[kind]);
}

/* The registered metrics are few, and are all read at this moment. */
struct metrics_page *metrics_page_begin(const struct metrics *metrics, struct mem *mem)
{
    struct metrics_page *page = (struct metrics_page *)mem_alloc(mem, sizeof(*page));

    *page =
        (struct metrics_page){ .metrics = metrics, .mem = mem, .size_bytes = RENDER_BYTES_FIRST };
    page->base = (char *)mem_alloc(mem, page->size_bytes);
    for (uint32_t i = 0; i < metrics->count; i++) {
        const struct metric *metric = &metrics->rows[i];
        bool is_first = true; /* lines of one name stand together, where the first one is */

        for (uint32_t j = 0; j < i && is_first; j++)
            is_first = strcmp(metrics->rows[j].name, metric->name) != 0;
        if (!is_first)
            continue;
        page_add_head(page, metric->name, metric->help, metric->kind);
        for (uint32_t j = i; j < metrics->count; j++) {
            if (strcmp(metrics->rows[j].name, metric->name) == 0)
                render_one(page, &metrics->rows[j]);
        }
    }
    return page;
}

bool metrics_page_step(struct metrics_page *page)
{
    for (page->work = 0; page->family < page->metrics->family_count; page->family++) {
        const struct metrics_family *family = &page->metrics->families[page->family];

        if (page->work >= METRICS_STEP_WORK)
            return false;
        if (!page->is_paused) {
            page_add_head(page, family->name, family->help, family->kind);
            page->cursor = 0;
        }
        page->is_paused = false;
        family->collect(family, page);
        if (page->is_paused)
            return false;
    }
    return true;
}

void metrics_page_end(struct metrics_page *page, char **out, size_t *out_bytes)
{
    *out = page->base;
    *out_bytes = page->used_bytes;
    mem_free(page->mem, page);
}

void metrics_render(const struct metrics *metrics, struct mem *mem, char **out, size_t *out_bytes)
{
    struct metrics_page *page = metrics_page_begin(metrics, mem);

    while (!metrics_page_step(page))
        continue;
    metrics_page_end(page, out, out_bytes);
}
