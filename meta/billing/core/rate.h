/* Core. From what an hour used and a price table to its lines. Money is in billionths of the
 * currency; a line is one tier of one item, rounded once, half up. The state machine runs this:
 * what it gives for the same input may change only from a format on. */
#pragma once

#include "net/proto/bill.h"

#define RATE_TIERS_MAX  8u /* of an item */
#define RATE_LINES_MAX  (RATE_ITEM_COUNT * RATE_TIERS_MAX)
#define RATE_MONEY      UINT64_C(1000000000)
#define RATE_PRICE_MAX  (RATE_MONEY * 1000000)
#define RATE_AMOUNT_MAX ((uint64_t)INT64_MAX / RATE_LINES_MAX) /* of a line: the total fits */

/* Stored: never changed or reused. */
enum rate_item {
    RATE_MESSAGES,
    RATE_RESERVED,
    RATE_ELASTIC,
    RATE_STORAGE,
    RATE_RESOURCES,
    RATE_CLIENTS,
    RATE_NETWORK,
    RATE_INSTANCE,
};
#define RATE_ITEM_COUNT 8u

struct rate_kind {
    char name[20];
    char unit[16]; /* of a quantity */
    uint64_t per;  /* a price is for so many */
};
const struct rate_kind *rate_kind(uint64_t item);

/* From so much in a month on, up to the item's next tier. */
struct rate_tier {
    uint64_t item, from, price;
    uint64_t free; /* of each hour; in an item's first tier */
};

struct rate_prices {
    struct {
        uint64_t currency; /* three capitals, the first in the lowest byte */
        uint64_t is_example;
        uint64_t set_ms;
    } head;
    uint32_t tier_count;
    struct rate_tier tiers[RATE_LINES_MAX]; /* by item and `from`; each item begins at 0 */
};

/* What is in no log. */
struct rate_samples {
    uint64_t reserved;           /* the highest reservation; 0: there was none */
    uint64_t resources, clients; /* the most topics and groups, the most clients */
    uint64_t outbound_bytes, stored_bytes;
};

/* What the logs say. */
struct rate_usage {
    uint64_t sent, delivered; /* units */
    uint64_t peak;            /* weighted units of the highest second */
};

struct rate_month {
    uint64_t month;                 /* since January 1970 */
    uint64_t used[RATE_ITEM_COUNT]; /* billed quantities so far */
};

struct rate_line {
    uint64_t item, quantity, price, amount;
};

struct rate_bill {
    struct rate_usage usage;
    uint32_t line_count;
    struct rate_line lines[RATE_LINES_MAX];
};

/* The shipped table. */
void rate_example(struct rate_prices *out);
void rate_prices_encode(struct bill_buffer *out, const struct rate_prices *prices);
/* INVALID also if it is not as the struct says. */
MUST_USE enum status rate_prices_decode(struct reader *in, struct rate_prices *out);
void rate_currency(const struct rate_prices *prices, char out[4]);
uint64_t rate_month_of(uint64_t time_ms); /* UTC */
/* The lines for bill->usage; `month` goes on by them. */
void rate_hour(const struct rate_prices *prices, const struct rate_samples *samples,
    struct rate_month *month, struct rate_bill *bill);
uint64_t rate_total(const struct rate_bill *bill);
bool rate_is_same(const struct rate_bill *a, const struct rate_bill *b);

static inline uint64_t rate_add(uint64_t a, uint64_t b)
{
    return a > INT64_MAX || b > INT64_MAX - a ? INT64_MAX : a + b;
}
