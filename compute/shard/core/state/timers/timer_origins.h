/* Core. What a page (timer_page.h) knows of the timers that a mirror has copied into it. Each has
 * two names: its *origin* identifies the timer at the source, and its *key* is a hash of the
 * message. A name of 0 means none. Both names can be looked up in constant time.
 *
 * In a checkpoint: origin:u64 key:u64 for each timer of the page. */
#pragma once

#include "base/mem.h"
#include "base/reader.h"
#include "base/writer.h"

#define TIMER_ORIGINS_NONE        UINT32_MAX
#define TIMER_ORIGINS_ENTRY_BYTES 16u

enum timer_name { TIMER_ORIGIN, TIMER_KEY, TIMER_NAME_COUNT };

/* Zeroed: empty. */
struct timer_origins {
    uint32_t capacity; /* a power of two; 0: the page has no copied timers */

    /* private */
    uint64_t *names[TIMER_NAME_COUNT]; /* by the timer's index in its page */
    uint16_t *slots[TIMER_NAME_COUNT]; /* open addressing: 1 + an index; 0: free */
};

void timer_origins_deinit(struct timer_origins *origins, struct mem *mem);
/* Precondition: `index` is below RECORD_TIMER_INDEXES, and has no names yet. */
void timer_origins_add(
    struct timer_origins *origins, struct mem *mem, uint32_t index, uint64_t origin, uint64_t key);
/* Returns the lowest index with this name, or TIMER_ORIGINS_NONE. */
uint32_t timer_origins_find(
    const struct timer_origins *origins, enum timer_name kind, uint64_t name);
bool timer_origins_has_key(const struct timer_origins *origins, uint64_t index);
void timer_origins_drop_key(struct timer_origins *origins, uint64_t index);

uint64_t timer_origins_memory(const struct timer_origins *origins);
/* `count` is the number of timers in the page. */
void timer_origins_encode(struct writer *out, const struct timer_origins *origins, uint32_t count);
MUST_USE enum status timer_origins_decode(
    struct reader *in, struct mem *mem, uint32_t count, struct timer_origins *origins);
