/* See whatif.h. */
#include "tools/tidectl/cmd/tenants/whatif.h"

#include "base/text.h"
#include "tools/admin/messages/message_from.h"
#include "tools/admin/tenants/capacity_text.h"

static MUST_USE enum status units_get(
    const struct json_value *object, const char *key, uint64_t *out, const char **bad)
{
    *out = json_get_u64(object, key, UINT64_MAX);
    *bad = key;
    return *out <= UINT32_MAX ? STATUS_OK : STATUS_INVALID;
}

/* What a cap of a topic or group refused would be refused under any specification, so `over` counts
 * where the file has it. */
static MUST_USE enum status offered_get(const struct json_value *object, const char *admitted,
    const char *over, const char *throttled, uint32_t *out, const char **bad)
{
    const char *refused = json_get(object, over) != NULL ? over : throttled;
    uint64_t admitted_units, refused_units = 0;

    TRY(units_get(object, admitted, &admitted_units, bad));
    if (json_get(object, refused) != NULL)
        TRY(units_get(object, refused, &refused_units, bad));
    *out = (uint32_t)u64_min(admitted_units + refused_units, UINT32_MAX);
    return STATUS_OK;
}

/* NULL, or what is wrong with member *bad. */
static const char *second_parse(
    const struct json_value *object, struct whatif_second *out, const char **bad)
{
    const char *at = json_get_text(object, "at", "");
    struct message_from time;

    *bad = "at";
    if (at[0] == '-' || message_from_parse(at, 0, &time) != STATUS_OK ||
        time.kind != MESSAGE_FROM_TIME)
        return "is not a time like 2026-12-18T04:42:00.000Z";
    out->second = time.value / 1000;
    if (offered_get(object, "sent", "overSent", "throttledSent", &out->sends, bad) != STATUS_OK ||
        offered_get(object, "received", "overReceived", "throttledReceived", &out->receives, bad) !=
            STATUS_OK)
        return "is not a whole number from 0 to 4294967295";
    return NULL;
}

static MUST_USE enum status seconds_parse(
    const struct json_value *array, struct whatif_second *seconds, char *error)
{
    for (size_t i = 0; i < json_count(array); i++) {
        const char *bad;
        const char *why = second_parse(json_at(array, i), &seconds[i], &bad);

        if (why == NULL) {
            bad = "at";
            if (i > 0 && seconds[i].second <= seconds[i - 1].second)
                why = "is not later than the previous entry";
            else if (seconds[i].second - seconds[0].second >= WHATIF_SPAN_SECONDS_MAX)
                why = "is a week or more after the first entry";
        }
        if (why != NULL) {
            (void)text_format(error, WHATIF_ERROR_BYTES, "seconds[%zu].%s %s", i, bad, why);
            return STATUS_INVALID;
        }
    }
    return STATUS_OK;
}

static MUST_USE enum status load_parse(
    struct mem *mem, const struct json_value *root, struct whatif_load *out, char *error)
{
    const struct json_value *array = json_get(root, "seconds");
    struct whatif_load load = { .count = json_count(array) };
    const char *bad;

    if (load.count == 0) {
        (void)text_format(error, WHATIF_ERROR_BYTES, "the list \"seconds\" is missing or empty");
        return STATUS_INVALID;
    }
    if (capacity_text_get(root, &load.recorded, &bad) != STATUS_OK) {
        (void)text_format(error, WHATIF_ERROR_BYTES, "the field \"%s\" has an invalid value", bad);
        return STATUS_INVALID;
    }
    load.seconds = (struct whatif_second *)mem_alloc(mem, load.count * sizeof(*load.seconds));
    if (seconds_parse(array, load.seconds, error) != STATUS_OK) {
        mem_free(mem, load.seconds);
        return STATUS_INVALID;
    }
    *out = load;
    return STATUS_OK;
}

enum status whatif_parse(struct mem *mem, struct bytes text, struct whatif_load *out, char *error)
{
    char *decoded = (char *)mem_alloc(mem, TEXT_DECODED_BYTES(text.size_bytes));
    char why[JSON_ERROR_BYTES] = "the file is not text";
    struct json_value *root = NULL;
    size_t decoded_bytes;
    enum status status = text_decode(text, decoded, &decoded_bytes);

    if (status == STATUS_OK)
        status = json_parse(bytes_make(decoded, decoded_bytes), &root, why);
    mem_free(mem, decoded);
    if (status != STATUS_OK) {
        (void)text_format(error, WHATIF_ERROR_BYTES, "invalid JSON: %s", why);
        return STATUS_INVALID;
    }
    status = load_parse(mem, root, out, error);
    json_release(root);
    return status;
}

static uint32_t admitted(uint32_t offered, uint32_t limit)
{
    return limit == 0 || offered < limit ? offered : limit;
}

struct quota_second whatif_step(
    struct capacity *capacity, const struct whatif_second *offered, struct capacity_change *change)
{
    struct quota_second second = { .second = offered->second,
        .sent = admitted(offered->sends, capacity_send_tps(capacity)),
        .received = admitted(offered->receives, capacity_receive_tps(capacity)) };

    second.throttled_sent = second.over_sent = offered->sends - second.sent;
    second.throttled_received = second.over_received = offered->receives - second.received;
    if (!elastic_step(&ELASTIC_TIMES_PUBLISHED, capacity, elastic_need(capacity, &second),
            (second.second + 1) * 1000, change))
        change->reason = 0;
    return second;
}

/* ---- the bill -------------------------------------------------------------------------------- */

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

    if (bill->month.month != rate_month_of(start_ms))
        bill->month = (struct rate_month){ .month = rate_month_of(start_ms) };
    rate_hour(&bill->prices, &bill->samples, &bill->month, &rated);
    for (const struct rate_line *line = rated.lines; line < rated.lines + rated.line_count;
         line++) {
        struct rate_line *sum = &bill->sums[line->item];

        if (!is_known(line->item))
            continue;
        json_append(lines, api_json_line(line));
        bill->has_item[line->item] = true;
        sum->item = line->item;
        sum->quantity = rate_add(sum->quantity, line->quantity);
        sum->amount = rate_add(sum->amount, line->amount);
    }
    api_json_put_time(object, "hour", start_ms);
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
