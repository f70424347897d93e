/* See whatif_bill.h. */
#include "tools/tidectl/whatif_bill.h"

#include "base/text.h"
#include "net/json.h"
#include "tools/tidectl/cmd_bill.h"

static bool is_known(uint64_t item)
{
    return item == RATE_MESSAGES || item == RATE_INSTANCE || item == RATE_RESERVED ||
           item == RATE_ELASTIC;
}

static void hour_close(struct whatif_bill *bill)
{
    struct json_value *object = json_make_object(), *lines = json_make_array();
    uint64_t start_ms = bill->hour * BILL_HOUR_SECONDS * 1000;
    struct rate_bill rated = { .usage = bill->usage };
    char start[TEXT_TIME_BYTES];

    if (bill->month.month != rate_month_of(start_ms))
        bill->month = (struct rate_month){ .month = rate_month_of(start_ms) };
    rate_hour(&bill->prices, &bill->samples, &bill->month, &rated);
    for (const struct rate_line *line = rated.lines; line < rated.lines + rated.line_count;
         line++) {
        struct rate_line *sum = &bill->sums[line->item];

        if (!is_known(line->item))
            continue;
        json_append(lines, cmd_bill_line_json(line));
        bill->has_item[line->item] = true;
        sum->quantity = rate_add(sum->quantity, line->quantity);
        sum->amount = rate_add(sum->amount, line->amount);
    }
    text_time(start_ms, start);
    json_put_text(object, "hour", start);
    json_put(object, "lines", lines);
    json_put_u64(object, "total", rate_total(&rated));
    if (bill->hours == NULL)
        bill->hours = json_make_array();
    json_append(bill->hours, object);
    bill->total = rate_add(bill->total, rate_total(&rated));
    bill->hour_count++;
    bill->usage = (struct rate_usage){ 0 };
}

void whatif_bill_add(
    struct whatif_bill *bill, const struct capacity *capacity, const struct quota_second *second)
{
    uint64_t hour = second->second / BILL_HOUR_SECONDS;

    if (bill->is_open && hour != bill->hour)
        hour_close(bill);
    bill->is_open = true;
    bill->hour = hour;
    bill->samples.reserved = ledger_reservation(capacity);
    bill->usage.sent += second->sent;
    bill->usage.delivered += second->received;
    bill->usage.peak = u64_max(bill->usage.peak, (uint64_t)second->sent + second->received);
}

struct json_value *whatif_bill_end(struct whatif_bill *bill)
{
    struct json_value *object = json_make_object();
    char currency[4];

    hour_close(bill);
    rate_currency(&bill->prices, currency);
    json_put_u64(object, "total", bill->total);
    json_put_text(object, "currency", currency);
    json_put_bool(object, "examplePrices", bill->prices.head.is_example != 0);
    json_put(object, "hours", bill->hours);
    return object;
}
