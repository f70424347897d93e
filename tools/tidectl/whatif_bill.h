/* What the admitted seconds of a replay would cost, by the ledger's own rating. A recorded load
 * knows traffic alone: there are no lines for what is sampled. Each hour that it touches is billed
 * whole, and its month begins with it. */
#pragma once

#include "meta/billing/core/rate.h"
#include "meta/elastic/core/elastic.h"

struct json_value;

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
