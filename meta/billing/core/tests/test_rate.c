/* Goal: vectors B7 to B17 (B1 to B6 are the meter's), tiers, rounding and months. Method: the
 * shipped table, which has the published prices of storage and elastic TPS. */
#include <criterion/criterion.h>

#include "base/checksum.h"
#include "meta/billing/core/rate.h"

#define GB UINT64_C(1000000000)

static struct rate_bill bill;
static struct rate_month month;

/* The item's first line; item RATE_ITEM_COUNT: there is none. */
static struct rate_line line_of(
    struct rate_samples samples, struct rate_usage usage, enum rate_item item)
{
    struct rate_prices prices;

    rate_example(&prices);
    bill.usage = usage;
    rate_hour(&prices, &samples, &month, &bill);
    for (uint32_t i = 0; i < bill.line_count; i++) {
        if (bill.lines[i].item == item)
            return bill.lines[i];
    }
    return (struct rate_line){ .item = RATE_ITEM_COUNT };
}

Test(rate, vectors)
{
    static const struct {
        const char *name;
        struct rate_samples samples;
        struct rate_usage usage;
        enum rate_item item;
        uint64_t quantity, amount;
    } cases[] = {
        { "B3", { 0 }, { 1, 3, 0 }, RATE_MESSAGES, 4, 1200 },
        { "B7, B9", { .stored_bytes = 58 * GB / 10 }, { 0 }, RATE_STORAGE, 58 * GB / 10, 1914000 },
        { "B8", { 0 }, { 0 }, RATE_STORAGE, 0, 0 },
        { "B10, B11", { .reserved = 5000 }, { .peak = 6200 }, RATE_ELASTIC, 1200, 1116000000 },
        { "B12", { .reserved = 5000 }, { .peak = 4000 }, RATE_ELASTIC, 0, 0 },
        { "B13", { .reserved = 5000 }, { .peak = 5800 }, RATE_ELASTIC, 800, 744000000 },
        { "B14", { .resources = 70 + 60 }, { 0 }, RATE_RESOURCES, 30, 30000000 },
        { "B15", { .clients = 480 }, { 0 }, RATE_CLIENTS, 0, 0 },
        { "B17", { 0 }, { 0 }, RATE_NETWORK, 0, 0 },
        { "reserved", { .reserved = 5000 }, { 0 }, RATE_RESERVED, 5000, 500000000 },
        { "below a half", { .outbound_bytes = 14 }, { 0 }, RATE_NETWORK, 14, 1 },
        { "a half", { .outbound_bytes = 15 }, { 0 }, RATE_NETWORK, 15, 2 },
        { "too much", { .reserved = UINT64_MAX }, { 0 }, RATE_RESERVED, INT64_MAX,
            RATE_AMOUNT_MAX },
    };

    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        month = (struct rate_month){ 0 };
        struct rate_line line = line_of(cases[i].samples, cases[i].usage, cases[i].item);
        cr_expect(line.item == cases[i].item && line.quantity == cases[i].quantity &&
                      line.amount == cases[i].amount,
            "%s", cases[i].name);
    }
}

Test(rate, b16_a_reservation_has_no_other_fees)
{
    const struct rate_samples reserved = { .reserved = 1 };

    cr_assert_eq(
        line_of(reserved, (struct rate_usage){ 9, 9, 1 }, RATE_MESSAGES).item, RATE_ITEM_COUNT);
    cr_assert_eq(line_of(reserved, (struct rate_usage){ 0 }, RATE_INSTANCE).item, RATE_ITEM_COUNT);
    cr_assert_eq(
        line_of((struct rate_samples){ 0 }, (struct rate_usage){ 0 }, RATE_INSTANCE).quantity, 1);
}

Test(rate, tiers_go_on_through_the_month)
{
    const struct rate_samples none = { 0 };

    cr_assert_eq(
        line_of(none, (struct rate_usage){ .sent = GB - 10 }, RATE_MESSAGES).quantity, GB - 10);
    cr_assert_eq(line_of(none, (struct rate_usage){ .sent = 25 }, RATE_MESSAGES).amount, 10 * 300);
    cr_assert(bill.lines[1].item == RATE_MESSAGES && bill.lines[1].amount == 15 * 200);
    cr_assert_eq(rate_total(&bill), 6000 + 20000000);
    cr_assert_eq(line_of(none, (struct rate_usage){ .sent = 1 }, RATE_MESSAGES).amount, 200);
}

Test(rate, months)
{
    cr_assert_eq(rate_month_of(0), 0);
    cr_assert_eq(rate_month_of(UINT64_C(1709251199999)), 54 * 12 + 1, "the end of 2024-02-29");
    cr_assert_eq(rate_month_of(UINT64_C(1709251200000)), 54 * 12 + 2);
    cr_assert_eq(rate_month_of(UINT64_C(1798761599999)), 56 * 12 + 11);
    cr_assert_eq(rate_month_of(UINT64_C(1798761600000)), 57 * 12);
}

/* Voters of two versions write it into the same hour. */
Test(rate, the_shipped_table_is_that_of_format_7)
{
    struct rate_prices prices;
    struct mem mem;

    mem_init(&mem, 0);
    struct bill_buffer out = { .mem = &mem };
    rate_example(&prices);
    rate_prices_encode(&out, &prices);
    uint64_t hash = checksum_xxh3(bill_buffer_bytes(&out));
    cr_assert_eq(hash, UINT64_C(0xd5a35bb0d7a89280), "%llx", (unsigned long long)hash);
    bill_buffer_free(&out);
    mem_deinit(&mem);
}
