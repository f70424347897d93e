/* See rate.h. */
#include "meta/billing/core/rate.h"

#include "base/assert.h"

#define GB     UINT64_C(1000000000)
#define DAY_MS 86400000u

static const struct rate_kind kinds[RATE_ITEM_COUNT] = {
    [RATE_MESSAGES] = { "messages", "request", 1000000 },
    [RATE_RESERVED] = { "reserved-tps", "TPS-hour", 1 },
    [RATE_ELASTIC] = { "elastic-tps", "TPS-hour", 1 },
    [RATE_STORAGE] = { "storage", "byte-hour", GB },
    [RATE_RESOURCES] = { "topics-and-groups", "resource-hour", 1 },
    [RATE_CLIENTS] = { "clients", "client-hour", 1 },
    [RATE_NETWORK] = { "network", "byte", GB },
    [RATE_INSTANCE] = { "instance", "hour", 1 },
};

static const struct rate_tier example[] = {
    { RATE_MESSAGES, 0, 300000000, 0 },
    { RATE_MESSAGES, 1000000000, 200000000, 0 },
    { RATE_RESERVED, 0, 100000, 0 },
    { RATE_ELASTIC, 0, 930000, 0 },
    { RATE_STORAGE, 0, 330000, 0 },
    { RATE_RESOURCES, 0, 1000000, 100 },
    { RATE_CLIENTS, 0, 10000, 500 },
    { RATE_NETWORK, 0, 100000000, 0 },
    { RATE_INSTANCE, 0, 20000000, 0 },
};

const struct rate_kind *rate_kind(uint64_t item)
{
    ASSERT(item < RATE_ITEM_COUNT);
    return &kinds[item];
}

void rate_example(struct rate_prices *out)
{
    *out =
        (struct rate_prices){ .head = { .currency = 'U' | 'S' << 8 | 'D' << 16, .is_example = 1 },
            .tier_count = ARRAY_COUNT(example) };
    memcpy(out->tiers, example, sizeof(example));
}

void rate_prices_encode(struct bill_buffer *out, const struct rate_prices *prices)
{
    BILL_PUT(out, BILL_PRICES, prices->head);
    for (uint32_t i = 0; i < prices->tier_count; i++)
        BILL_PUT(out, BILL_TIER, prices->tiers[i]);
}

void rate_currency(const struct rate_prices *prices, char out[4])
{
    for (unsigned i = 0; i < 3; i++)
        out[i] = (char)(prices->head.currency >> 8 * i & 0xFF);
    out[3] = 0;
}

enum status rate_prices_decode(struct reader *in, struct rate_prices *out)
{
    uint32_t item_count = 0, tier_count = 0;
    char currency[4];

    TRY(BILL_TAKE(in, BILL_PRICES, out->head));
    TRY(BILL_TAKE_ALL(in, BILL_TIER, out->tiers, &out->tier_count));
    rate_currency(out, currency);
    for (unsigned i = 0; i < 3; i++) {
        if (currency[i] < 'A' || currency[i] > 'Z' || out->head.currency >> 24 != 0)
            return STATUS_INVALID;
    }
    for (uint32_t i = 0; i < out->tier_count; i++) {
        const struct rate_tier *tier = &out->tiers[i];

        if (tier->from == 0) {
            item_count++;
            tier_count = 0;
        } else if (i == 0 || tier->from <= out->tiers[i - 1].from || tier->free != 0) {
            return STATUS_INVALID;
        }
        if (tier->item != item_count - 1 || ++tier_count > RATE_TIERS_MAX ||
            tier->price > RATE_PRICE_MAX || tier->from > INT64_MAX || tier->free > INT64_MAX)
            return STATUS_INVALID;
    }
    return item_count == RATE_ITEM_COUNT ? STATUS_OK : STATUS_INVALID;
}

/* Years that begin in March have their leap day last. */
uint64_t rate_month_of(uint64_t time_ms)
{
    uint64_t days = time_ms / DAY_MS + 719468; /* since 0000-03-01 */
    uint64_t of_era = days % 146097;
    uint64_t year = (of_era - of_era / 1460 + of_era / 36524 - of_era / 146096) / 365;
    uint64_t of_year = of_era - (365 * year + year / 4 - year / 100);

    return (days / 146097 * 400 + year) * 12 + (5 * of_year + 2) / 153 + 2 - 1970 * 12;
}

/* quantity * price / per in parts, none of which overflows: `per` is at most 10^9. */
static uint64_t amount_of(uint64_t quantity, uint64_t price, uint64_t per)
{
    uint64_t whole = quantity / per, rest = quantity % per;

    if (price != 0 && whole > RATE_AMOUNT_MAX / price)
        return RATE_AMOUNT_MAX;
    return u64_min(RATE_AMOUNT_MAX,
        whole * price + rest * (price / per) + (rest * (price % per) + per / 2) / per);
}

static void add_item(const struct rate_prices *prices, enum rate_item item, uint64_t quantity,
    struct rate_month *month, struct rate_bill *bill)
{
    uint32_t i = 0;

    while (prices->tiers[i].item != item)
        i++;
    uint64_t at = u64_min(month->used[item], INT64_MAX);
    uint64_t end = rate_add(at, quantity - u64_min(quantity, prices->tiers[i].free));
    month->used[item] = end;
    for (;; i++) {
        const struct rate_tier *tier = &prices->tiers[i];
        bool is_last = i + 1 == prices->tier_count || tier[1].item != item;
        uint64_t to = is_last ? end : u64_min(end, tier[1].from);

        if (!is_last && tier[1].from <= at)
            continue;
        bill->lines[bill->line_count++] = (struct rate_line){ item, to - at, tier->price,
            amount_of(to - at, tier->price, kinds[item].per) };
        at = to;
        if (at == end)
            return;
    }
}

void rate_hour(const struct rate_prices *prices, const struct rate_samples *samples,
    struct rate_month *month, struct rate_bill *bill)
{
    const struct rate_usage *usage = &bill->usage;

    bill->line_count = 0;
    if (samples->reserved == 0) {
        add_item(prices, RATE_MESSAGES, rate_add(usage->sent, usage->delivered), month, bill);
    } else {
        add_item(prices, RATE_RESERVED, samples->reserved, month, bill);
        add_item(prices, RATE_ELASTIC, usage->peak - u64_min(usage->peak, samples->reserved), month,
            bill);
    }
    add_item(prices, RATE_STORAGE, samples->stored_bytes, month, bill);
    add_item(prices, RATE_RESOURCES, samples->resources, month, bill);
    add_item(prices, RATE_CLIENTS, samples->clients, month, bill);
    add_item(prices, RATE_NETWORK, samples->outbound_bytes, month, bill);
    if (samples->reserved == 0)
        add_item(prices, RATE_INSTANCE, 1, month, bill);
}

uint64_t rate_total(const struct rate_bill *bill)
{
    uint64_t total = 0;

    for (uint32_t i = 0; i < bill->line_count; i++)
        total += bill->lines[i].amount;
    return total;
}

bool rate_is_same(const struct rate_bill *a, const struct rate_bill *b)
{
    return memcmp(&a->usage, &b->usage, sizeof(a->usage)) == 0 && a->line_count == b->line_count &&
           memcmp(a->lines, b->lines, a->line_count * sizeof(a->lines[0])) == 0;
}
