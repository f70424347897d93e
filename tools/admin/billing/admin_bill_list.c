/* Lists the hours of a day or a month in UTC, and their sums. An hour belongs to the period in
 * which it begins. Amounts in different currencies are never added. */
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>

#include "base/assert.h"
#include "base/text.h"
#include "tools/admin/billing/admin_bill.h"
#include "tools/admin/messages/message_from.h"

#define DAY_MS         UINT64_C(86400000)
#define DAY_BYTES      10u /* 2026-12-18 */
#define MONTH_BYTES    7u
#define MONTH_DAYS_MAX 31u
#define PIECE_BYTES    256u /* of what is added to a CSV text at once */

struct period {
    char name[DAY_BYTES + 1];
    uint64_t from_ms, to_ms;
};

static bool is_in(const struct period *period, uint64_t time_ms)
{
    char text[TEXT_TIME_BYTES];

    text_time(time_ms, text);
    return strncmp(text, period->name, strlen(period->name)) == 0;
}

static int period_parse(struct admin *admin, const struct admin_args *args, struct period *out)
{
    bool is_month = admin_args_has(args, "month");
    char today[TEXT_TIME_BYTES], start[TEXT_TIME_BYTES];
    struct message_from from;

    if (is_month && admin_args_has(args, "day"))
        return admin_fail(admin, ADMIN_USAGE, "bill list", NULL, "give either --day or --month");
    text_time(env_wall_ms(admin->env), today);
    today[DAY_BYTES] = 0;
    const char *text = admin_args_text(args, is_month ? "month" : "day", today);
    (void)text_copy(out->name, sizeof(out->name), bytes_from_text(text));
    (void)text_format(start, sizeof(start), "%s%sT00:00:00Z", out->name, is_month ? "-01" : "");
    if (strlen(text) != (is_month ? MONTH_BYTES : DAY_BYTES) ||
        message_from_parse(start, 0, &from) != STATUS_OK || from.kind != MESSAGE_FROM_TIME ||
        !is_in(out, from.value))
        return admin_fail(admin, ADMIN_USAGE, is_month ? "--month" : "--day",
            is_month ? "write it as 2026-12" : "write it as 2026-12-18", "\"%s\" is not a %s", text,
            is_month ? "month" : "day");
    out->from_ms = out->to_ms = from.value;
    for (unsigned i = 0; i < MONTH_DAYS_MAX && is_in(out, out->to_ms); i++)
        out->to_ms += DAY_MS;
    return ADMIN_DONE;
}

static int hours_read(
    struct admin_bill *bill, const struct period *period, struct json_value *hours)
{
    for (uint32_t i = 0; i < bill->hour_count; i++) {
        struct rate_bill lines;

        ADMIN_TRY(admin_bill_decode(bill, i));
        if (!is_in(period, bill->hour.head.start_ms))
            continue;
        ADMIN_TRY(admin_bill_look(bill, i));
        ADMIN_TRY(admin_bill_booked(bill, &lines));
        json_append(hours, api_json_bill(&bill->account, &bill->hour, &lines, bill->is_closed,
                               bill->silent_count));
    }
    return ADMIN_DONE;
}

/* ---- sums ------------------------------------------------------------------------------------ */

/* Returns the row for this currency and item, which is added if it is new. `item` may be NULL. */
static struct json_value *row_for(struct json_value *rows, const char *currency, const char *item)
{
    for (size_t i = 0; i < json_count(rows); i++) {
        struct json_value *row = json_at(rows, i);

        if (strcmp(json_get_text(row, "currency", ""), currency) == 0 &&
            (item == NULL || strcmp(json_get_text(row, "item", ""), item) == 0))
            return row;
    }
    struct json_value *row = json_make_object();
    if (item != NULL)
        json_put_text(row, "item", item);
    json_put_text(row, "currency", currency);
    json_append(rows, row);
    return row;
}

static void add(struct json_value *sum, const struct json_value *part, const char *key)
{
    json_put_u64(
        sum, key, u64_min(json_get_u64(sum, key, 0) + json_get_u64(part, key, 0), INT64_MAX));
}

static void put_sums(struct json_value *object, const struct json_value *hours, bool is_over)
{
    struct json_value *totals = json_make_array(), *items = json_make_array();
    bool is_closed = is_over, is_example = false;

    for (size_t i = 0; i < json_count(hours); i++) {
        const struct json_value *hour = json_at(hours, i), *lines = json_get(hour, "lines");
        const char *currency = json_get_text(hour, "currency", "");

        is_closed = is_closed && json_get_bool(hour, "closed", false);
        is_example = is_example || json_get_bool(hour, "examplePrices", false);
        add(row_for(totals, currency, NULL), hour, "total");
        for (size_t k = 0; k < json_count(lines); k++) {
            const struct json_value *line = json_at(lines, k);
            struct json_value *item = row_for(items, currency, json_get_text(line, "item", ""));

            json_put_text(item, "unit", json_get_text(line, "unit", ""));
            add(item, line, "quantity");
            add(item, line, "amount");
        }
    }
    const struct json_value *only = json_count(totals) == 1 ? json_at(totals, 0) : NULL;
    if (json_count(totals) > 1)
        json_put_text(object, "total", NULL);
    else
        json_put_u64(object, "total", json_get_u64(only, "total", 0));
    json_put_text(object, "currency", json_get_text(only, "currency", NULL));
    json_put(object, "totals", totals);
    json_put_bool(object, "closed", is_closed);
    json_put_bool(object, "examplePrices", is_example);
    json_put(object, "items", items);
}

static int list(struct admin *admin, const struct admin_args *args, struct json_value **out)
{
    struct period period = { .name = "" };
    struct admin_bill *bill;

    ADMIN_TRY(period_parse(admin, args, &period));
    struct json_value *hours = json_make_array();
    int code = admin_bill_open(admin, args, &bill);
    if (code == ADMIN_DONE)
        code = hours_read(bill, &period, hours);
    if (code == ADMIN_DONE) {
        *out = json_make_object();
        json_put_bytes(*out, "instance", bill->account.name);
        json_put_text(*out, "period", period.name);
        api_json_put_time(*out, "from", period.from_ms);
        api_json_put_time(*out, "to", period.to_ms);
        put_sums(*out, hours, period.to_ms <= env_wall_ms(admin->env));
        json_put(*out, "hours", json_share(hours));
    }
    json_release(hours);
    mem_free(admin->mem, bill);
    return code;
}

static const struct admin_flag period_flags[] = {
    ADMIN_FLAG_INSTANCE,
    ADMIN_FLAG(
        TEXT, "day", "DAY", "a day in UTC, such as 2026-12-18 (default: today)", .is_http = true),
    ADMIN_FLAG(TEXT, "month", "MONTH", "a month in UTC, such as 2026-12", .is_http = true),
    ADMIN_FLAG(BOOL, "csv", "", "print every line of every hour, and the total, as CSV"),
    { 0 },
};

const struct admin_command admin_bill_list = ADMIN_COMMAND("bill", "list",
    "[--instance NAME] [--day DAY|--month MONTH] [--csv]",
    "List the hours of a day or a month with their total",
    "tidectl bill list --month 2026-12 --csv", period_flags, 0, 0, .is_view = true, .run = list);

/* ---- CSV ------------------------------------------------------------------------------------- */

const char *admin_bill_money(uint64_t billionths, char *out)
{
    (void)text_format(out, ADMIN_BILL_MONEY_BYTES, "%" PRIu64 ".%09" PRIu64,
        billionths / RATE_MONEY, billionths % RATE_MONEY);
    size_t end = strlen(out);
    while (out[end - 1] == '0' && out[end - 3] != '.')
        out[--end] = 0;
    return out;
}

struct csv {
    struct mem *mem;
    char *text;
    size_t used_bytes, space_bytes;
};

static PRINTF_LIKE(2, 3) void csv_add(struct csv *csv, const char *format, ...)
{
    va_list values;

    if (csv->space_bytes - csv->used_bytes < PIECE_BYTES) {
        csv->space_bytes = 2 * csv->space_bytes + PIECE_BYTES;
        csv->text = (char *)mem_realloc(csv->mem, csv->text, csv->space_bytes);
    }
    va_start(values, format);
    size_t size_bytes = (size_t)vsnprintf(csv->text + csv->used_bytes, PIECE_BYTES, format, values);
    va_end(values);
    ASSERT(size_bytes < PIECE_BYTES);
    csv->used_bytes += size_bytes;
}

/* A spreadsheet takes a cell that begins with one of these characters for a formula, even in
 * quotes. An apostrophe before it makes it a text. */
static void csv_text(struct csv *csv, const struct json_value *object, const char *key)
{
    const char *text = json_get_text(object, key, "");

    csv_add(csv, "\"%s", text[0] != 0 && strchr("=+-@\t\r", text[0]) != NULL ? "'" : "");
    for (; *text != 0; text++)
        csv_add(csv, "%s%c", *text == '"' ? "\"" : "", *text);
    csv_add(csv, "\",");
}

static void csv_write(struct csv *csv, const struct json_value *object)
{
    const struct json_value *hours = json_get(object, "hours");
    const struct json_value *totals = json_get(object, "totals");
    char price[ADMIN_BILL_MONEY_BYTES], amount[ADMIN_BILL_MONEY_BYTES];

    csv_add(csv, "instance,hour,item,unit,currency,quantity,unit_price,per,amount,closed\r\n");
    for (size_t i = 0; i < json_count(hours); i++) {
        const struct json_value *hour = json_at(hours, i), *lines = json_get(hour, "lines");

        for (size_t k = 0; k < json_count(lines); k++) {
            const struct json_value *line = json_at(lines, k);

            csv_text(csv, object, "instance");
            csv_text(csv, hour, "hour");
            csv_text(csv, line, "item");
            csv_text(csv, line, "unit");
            csv_text(csv, hour, "currency");
            csv_add(csv, "%" PRIu64 ",%s,%" PRIu64 ",%s,%s\r\n", json_get_u64(line, "quantity", 0),
                admin_bill_money(json_get_u64(line, "unitPrice", 0), price),
                json_get_u64(line, "per", 0),
                admin_bill_money(json_get_u64(line, "amount", 0), amount),
                json_get_bool(hour, "closed", false) ? "true" : "false");
        }
    }
    for (size_t i = 0; i < json_count(totals); i++) {
        csv_text(csv, object, "instance");
        csv_text(csv, object, "period");
        csv_add(csv, "\"total\",,");
        csv_text(csv, json_at(totals, i), "currency");
        csv_add(csv, ",,,%s,%s\r\n",
            admin_bill_money(json_get_u64(json_at(totals, i), "total", 0), amount),
            json_get_bool(object, "closed", false) ? "true" : "false");
    }
}

int admin_bill_csv(struct admin *admin, const struct admin_args *args, struct bytes *out)
{
    struct csv csv = { .mem = admin->mem };
    struct json_value *result;

    ADMIN_TRY(admin_command_run(admin, &admin_bill_list, args, &result));
    csv_write(&csv, result);
    json_release(result);
    *out = bytes_make(csv.text, csv.used_bytes);
    return ADMIN_DONE;
}
