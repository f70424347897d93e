/* See ledger.h. */
#include "meta/billing/core/ledger.h"

uint64_t ledger_reservation(const struct capacity *capacity)
{
    enum capacity_mode mode = capacity_mode(capacity);

    return mode == CAPACITY_RESERVED || mode == CAPACITY_DEDICATED ? capacity->reserved : 0;
}

bool ledger_is_due(const struct ledger_head *head, bool has_instance, uint64_t now_ms)
{
    if (head->is_gone != 0)
        return head->unsettled_seq == head->open_seq && now_ms >= head->end_ms + LEDGER_KEEP_MS;
    return !has_instance || now_ms >= head->end_ms || now_ms < head->start_ms;
}

/* cursor_count: there is none. */
static uint32_t cursor_index(const struct ledger_account *account, uint64_t shard)
{
    uint32_t i = 0;

    while (i < account->cursor_count && account->cursors[i].shard != shard)
        i++;
    return i;
}

struct bill_ask ledger_ask(
    const struct ledger_account *account, const struct ledger_hour *hour, uint64_t shard)
{
    uint32_t i = cursor_index(account, shard);

    return (struct bill_ask){ shard, i < account->cursor_count ? account->cursors[i].position : 0,
        hour->head.start_ms / 1000, hour->head.end_ms / 1000, 0 };
}

/* Counts fall only where records were lost and given up: then the shard's hour is free. */
static void settle_cut(struct ledger_account *account, struct ledger_hour *hour,
    const struct bill_cut *cut, struct rate_usage *usage)
{
    uint32_t i = cursor_index(account, cut->shard);
    struct bill_cut before =
        i < account->cursor_count ? account->cursors[i] : (struct bill_cut){ 0 };
    uint64_t from = i < account->cursor_count ? before.position : cut->first;

    if (cut->position <= from || i == SHARDS_PER_INSTANCE_MAX)
        return;
    hour->ranges[hour->range_count++] =
        (struct ledger_range){ cut->shard, cut->epoch, from, cut->position, cut->peak_from };
    usage->sent = rate_add(usage->sent, cut->sent - u64_min(cut->sent, before.sent));
    usage->delivered =
        rate_add(usage->delivered, cut->delivered - u64_min(cut->delivered, before.delivered));
    account->cursors[i] = *cut;
    account->cursors[i].first = account->cursors[i].peak_from = 0;
    account->cursor_count = u32_max(account->cursor_count, i + 1);
}

void ledger_settle(
    struct ledger_account *account, struct ledger_hour *hour, uint64_t peak, struct rate_bill *out)
{
    uint64_t month = rate_month_of(hour->head.start_ms);

    out->usage = (struct rate_usage){ .peak = peak };
    hour->range_count = 0;
    for (uint32_t i = 0; i < account->cut_count; i++)
        settle_cut(account, hour, &account->cuts[i], &out->usage);
    if (account->month.month != month) {
        struct rate_month left = account->month;

        account->month = account->month_before.month == month
                             ? account->month_before
                             : (struct rate_month){ .month = month };
        account->month_before = left;
    }
    hour->month = account->month;
    rate_hour(&hour->prices, &hour->head.samples, &account->month, out);
    account->cut_count = 0;
    account->head.peak = 0;
    account->head.unsettled_seq++;
}

/* ---- rows ------------------------------------------------------------------------------------ */

void ledger_account_encode(struct bill_buffer *out, const struct ledger_account *account)
{
    BILL_PUT(out, BILL_ACCOUNT, account->head);
    bill_put_text(out, account->name);
    BILL_PUT(out, BILL_MONTH, account->month);
    BILL_PUT(out, BILL_MONTH, account->month_before);
    for (uint32_t i = 0; i < account->cursor_count; i++)
        BILL_PUT(out, BILL_CURSOR, account->cursors[i]);
    for (uint32_t i = 0; i < account->cut_count; i++)
        BILL_PUT(out, BILL_CUT, account->cuts[i]);
}

void ledger_hour_encode(struct bill_buffer *out, const struct ledger_hour *hour)
{
    BILL_PUT(out, BILL_HOUR, hour->head);
    BILL_PUT(out, BILL_MONTH, hour->month);
    rate_prices_encode(out, &hour->prices);
    for (uint32_t i = 0; i < hour->range_count; i++)
        BILL_PUT(out, BILL_RANGE, hour->ranges[i]);
}

void ledger_bill_encode(struct bill_buffer *out, const struct rate_bill *bill)
{
    BILL_PUT(out, BILL_USAGE, bill->usage);
    for (uint32_t i = 0; i < bill->line_count; i++)
        BILL_PUT(out, BILL_LINE, bill->lines[i]);
}

/* What is left over is a group that is not known here. */
static enum status outcome(enum status status, const struct reader *in)
{
    if (status == STATUS_OK)
        return reader_left(in) == 0 ? STATUS_OK : STATUS_VERSION;
    return status == STATUS_VERSION ? status : STATUS_CORRUPT;
}

static enum status account_read(struct reader *in, struct ledger_account *out)
{
    TRY(BILL_TAKE(in, BILL_ACCOUNT, out->head));
    TRY(bill_take_text(in, NAME_BYTES_MAX, &out->name));
    TRY(BILL_TAKE(in, BILL_MONTH, out->month));
    TRY(BILL_TAKE(in, BILL_MONTH, out->month_before));
    TRY(BILL_TAKE_ALL(in, BILL_CURSOR, out->cursors, &out->cursor_count));
    return BILL_TAKE_ALL(in, BILL_CUT, out->cuts, &out->cut_count);
}

enum status ledger_account_decode(struct bytes row, struct ledger_account *out)
{
    struct reader in = { row };

    return outcome(account_read(&in, out), &in);
}

static enum status hour_read(struct reader *in, struct ledger_hour *out)
{
    TRY(BILL_TAKE(in, BILL_HOUR, out->head));
    TRY(BILL_TAKE(in, BILL_MONTH, out->month));
    TRY(rate_prices_decode(in, &out->prices));
    if (out->head.end_ms <= out->head.start_ms ||
        out->head.end_ms - out->head.start_ms > BILL_HOUR_SECONDS * 1000u)
        return STATUS_INVALID;
    return BILL_TAKE_ALL(in, BILL_RANGE, out->ranges, &out->range_count);
}

enum status ledger_hour_decode(struct bytes row, struct ledger_hour *out)
{
    struct reader in = { row };

    return outcome(hour_read(&in, out), &in);
}

static enum status bill_read(struct reader *in, struct rate_bill *out)
{
    TRY(BILL_TAKE(in, BILL_USAGE, out->usage));
    TRY(BILL_TAKE_ALL(in, BILL_LINE, out->lines, &out->line_count));
    for (uint32_t i = 0; i < out->line_count; i++) {
        if (out->lines[i].item >= RATE_ITEM_COUNT)
            return STATUS_VERSION;
    }
    return STATUS_OK;
}

enum status ledger_bill_decode(struct bytes row, struct rate_bill *out)
{
    struct reader in = { row };

    return outcome(bill_read(&in, out), &in);
}
