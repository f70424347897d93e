/* An operator's price file, and the ledger's rows as a disk or a leader gives them. The first byte
 * says as what the rest is read. What is accepted is written and read again, and can be rated. */
#include "base/assert.h"
#include "meta/billing/core/ledger.h"
#include "meta/billing/price_file.h"

enum { AS_PRICE_FILE, AS_ACCOUNT, AS_HOUR, AS_BILL, AS_COUNT };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes);

static struct ledger_account account;
static struct ledger_hour hour;
static struct rate_bill bill;

static void check_lines(struct bill_buffer *out)
{
    struct rate_bill again;

    ASSERT(rate_total(&bill) <= INT64_MAX);
    ledger_bill_encode(out, &bill);
    ASSERT(ledger_bill_decode(bill_buffer_bytes(out), &again) == STATUS_OK);
    ASSERT(rate_is_same(&bill, &again));
}

static void check_price_file(struct bytes file, struct bill_buffer *out)
{
    const struct rate_samples most = { 0, INT64_MAX, INT64_MAX, INT64_MAX, INT64_MAX };
    char why[PRICE_FILE_WHY_BYTES] = "";
    struct rate_month month = { 0 };
    struct rate_prices prices, again;

    if (!price_file_read(out->mem, file, &prices, why)) {
        ASSERT(why[0] != 0 && memchr(why, 0, sizeof(why)) != NULL);
        return;
    }
    rate_prices_encode(out, &prices);
    ASSERT(out->used_bytes <= BILL_COMMAND_BYTES_MAX);
    ASSERT(rate_prices_decode(&(struct reader){ bill_buffer_bytes(out) }, &again) == STATUS_OK);
    ASSERT(memcmp(prices.tiers, again.tiers, prices.tier_count * sizeof(prices.tiers[0])) == 0);
    bill.usage = (struct rate_usage){ INT64_MAX, INT64_MAX, INT64_MAX };
    rate_hour(&prices, &most, &month, &bill);
    bill_buffer_free(out);
    check_lines(out);
}

/* The one that was read is settled with an ordinary other. */
static void check_settling(struct bill_buffer *out)
{
    ledger_settle(&account, &hour, 5000, &bill);
    ledger_account_encode(out, &account);
    ASSERT(ledger_account_decode(bill_buffer_bytes(out), &account) == STATUS_OK);
    bill_buffer_free(out);
    ledger_hour_encode(out, &hour);
    ASSERT(ledger_hour_decode(bill_buffer_bytes(out), &hour) == STATUS_OK);
    bill_buffer_free(out);
    check_lines(out);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes)
{
    struct mem mem;

    if (size_bytes == 0)
        return 0;
    mem_init(&mem, 0);
    struct bytes rest = bytes_make(data + 1, size_bytes - 1);
    struct bill_buffer out = { .mem = &mem };
    unsigned as = data[0] % AS_COUNT;
    account = (struct ledger_account){ .cut_count = 1, .cuts = { { 1, 1, 9, 100, 100, 0, 0 } } };
    hour = (struct ledger_hour){ .head.end_ms = 1000 };
    rate_example(&hour.prices);
    if (as == AS_PRICE_FILE)
        check_price_file(rest, &out);
    if ((as == AS_ACCOUNT && ledger_account_decode(rest, &account) == STATUS_OK) ||
        (as == AS_HOUR && ledger_hour_decode(rest, &hour) == STATUS_OK))
        check_settling(&out);
    if (as == AS_BILL && ledger_bill_decode(rest, &bill) == STATUS_OK) {
        for (uint32_t i = 0; i < bill.line_count; i++)
            ASSERT(rate_kind(bill.lines[i].item)->per > 0);
    }
    bill_buffer_free(&out);
    mem_deinit(&mem);
    return 0;
}
