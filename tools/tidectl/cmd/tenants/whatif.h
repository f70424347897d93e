/* A recorded load, and what another specification would have made of it. The threshold is moved by
 * the code that moves it in the metadata leader. Throttling is a model: a second admits what fits
 * its quota, and what did not fit is not offered again. */
#pragma once

#include "meta/console/api_json.h"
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

/* What the admitted seconds of a replay would cost, by the ledger's own rating. A recorded load
 * knows traffic alone: there are no lines for what is sampled. Each hour that it touches is billed
 * whole, and its month begins with it. */
struct whatif_bill {
    struct rate_prices prices; /* in; all else 0 */
    uint64_t hour_count, total;
    struct rate_line sums[RATE_ITEM_COUNT]; /* of all hours, by item: quantity and amount */
    bool has_item[RATE_ITEM_COUNT];

    /* private */
    bool is_open;
    uint64_t hour; /* since 1970 */
    struct rate_samples samples;
    struct rate_usage usage;
    struct rate_month month;
    struct json_value *hours;
};

/* Each second, in order. */
void whatif_bill_add(
    struct whatif_bill *bill, const struct capacity *capacity, const struct quota_second *second);
/* Closes the last hour. Gives all of it as JSON, the caller's. */
struct json_value *whatif_bill_end(struct whatif_bill *bill);
