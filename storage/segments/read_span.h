/* Ranges of volumes that were read a moment ago, or are being read.
 *
 * The blocks of all shards lie between each other, so a read of one shard's range also brings those
 * of its neighbours. A topic's backlog and a failover read the same ranges for several shards at
 * once. The first read goes to the disk, and the others take their blocks from its bytes. They are
 * faster, so they catch up with it.
 *
 * A span can be stale, so a reader must verify each block against the index. */
#pragma once

#include "base/env.h"
#include "base/fair_share.h"

struct read_span_waiter {
    struct read_span_waiter *prev, *next;
    void (*done)(struct read_span_waiter *waiter, bool is_read);
};

struct read_span {
    struct read_span *prev, *next;
    uint64_t instance; /* Eviction takes the oldest span of the instance with the most bytes. */
    uint32_t volume;   /* its number */
    uint64_t from, size_bytes;
    uint8_t *bytes; /* NULL: it is being read */
    uint64_t until_ms;
    struct read_span_waiter *waiters;
};

/* It starts zeroed. */
struct read_spans {
    struct env *env;    /* in: borrowed */
    uint64_t bytes_max; /* in: of the spans that are read */

    /* private */
    struct read_span *all; /* oldest first */
    struct fair_ledger used;
    struct env_timer timer;
};

/* Returns a span with these bytes, or NULL. It prefers one that is read, and reaches furthest. */
struct read_span *read_spans_find(
    const struct read_spans *spans, uint32_t volume, uint64_t position, uint64_t size_bytes);
/* Announces a read. Returns NULL if it is too large to keep. */
struct read_span *read_spans_begin(struct read_spans *spans, uint64_t instance, uint32_t volume,
    uint64_t from, uint64_t size_bytes);
void read_span_wait(struct read_span *span, struct read_span_waiter *waiter);
/* Takes over `bytes`, which is NULL if the read has failed, and calls the waiters in order. */
void read_spans_end(struct read_spans *spans, struct read_span *span, uint8_t *bytes);
/* Precondition: no span is being read. */
void read_spans_clear(struct read_spans *spans);
