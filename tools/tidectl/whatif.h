/* A recorded load, and what another specification would have made of it. The threshold is moved by
 * the code that moves it in the metadata leader. Throttling is a model: a second admits what fits
 * its quota, and what did not fit is not offered again. */
#pragma once

#include "base/mem.h"
#include "meta/elastic/core/elastic.h"

#define WHATIF_SPAN_SECONDS_MAX (7u * 24 * 3600)
#define WHATIF_ERROR_BYTES      320

/* What clients asked of the instance's own quota in one second, in units. */
struct whatif_second {
    uint64_t second; /* since 1970 */
    uint32_t sends, receives;
};

struct whatif_load {
    struct capacity recorded; /* only what an operator asks for */
    size_t count;
    struct whatif_second *seconds; /* in order, at least one; the caller's to free */
};

/* `text` is a file of `instance usage -o json`, as any editor saves it. INVALID with a sentence in
 * `error` (WHATIF_ERROR_BYTES). */
MUST_USE enum status whatif_parse(
    struct mem *mem, struct bytes text, struct whatif_load *out, char *error);

/* One second under `capacity`, which then is that of the next one. `change` has a reason if it
 * belongs in a history. */
struct quota_second whatif_step(
    struct capacity *capacity, const struct whatif_second *offered, struct capacity_change *change);
