/* Metrics whose series come and go, as those of instances and topics: their owner is asked for them
 * at each scrape. */
#pragma once

#include "base/metrics.h"

#define METRICS_FAMILY_LABELS_BYTES_MAX 768u

struct metrics_page;

struct metrics_family {
    const char *name, *help; /* static */
    enum metric_kind kind;   /* counter or gauge */
    void (*collect)(const struct metrics_family *family, struct metrics_page *page);
    void *context;  /* borrowed for as long as metrics are rendered */
    unsigned index; /* the owner's: which of its families this is */
};

void metrics_register_family(
    struct metrics *metrics, const struct metrics_family *family); /* copied */
/* One series, inside collect. `labels`: `a="b",c="d"`, with nothing in a value that needs escaping. */
void metrics_put(struct metrics_page *page, const struct metrics_family *family, const char *labels,
    uint64_t value);
