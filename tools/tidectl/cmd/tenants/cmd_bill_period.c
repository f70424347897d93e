/* tidectl bill list: the hours of a day or a month in UTC, and their sums. An hour belongs to the
 * period in which it begins. Amounts in different currencies are never added. */
#include <inttypes.h>
#include <stdio.h>

#include "base/text.h"
#include "tools/admin/messages/message_from.h"
#include "tools/tidectl/cmd/tenants/cmd_bill.h"

#define DAY_MS         UINT64_C(86400000)
#define DAY_BYTES      10u /* 2026-12-18 */
#define MONTH_BYTES    7u
#define MONTH_DAYS_MAX 31u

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
        return tool_fail(ADMIN_USAGE, "bill list", NULL, "give either --day or --month");
    text_time(env_wall_ms(admin->env), today);
    today[DAY_BYTES] = 0;
    const char *text = admin_args_text(args, is_month ? "month" : "day", today);
    (void)text_copy(out->name, sizeof(out->name), bytes_from_text(text));
    (void)text_format(start, sizeof(start), "%s%sT00:00:00Z", out->name, is_month ? "-01" : "");
    if (strlen(text) != (is_month ? MONTH_BYTES : DAY_BYTES) ||
        message_from_parse(start, 0, &from) != STATUS_OK || from.kind != MESSAGE_FROM_TIME ||
        !is_in(out, from.value))
        return tool_fail(ADMIN_USAGE, is_month ? "--month" : "--day",
            is_month ? "write it as 2026-12" : "write it as 2026-12-18", "\"%s\" is not a %s", text,
            is_month ? "month" : "day");
    out->from_ms = out->to_ms = from.value;
    for (unsigned i = 0; i < MONTH_DAYS_MAX && is_in(out, out->to_ms); i++)
        out->to_ms += DAY_MS;
    return ADMIN_DONE;
}

/* ---- reading --------------------------------------------------------------------------------- */

/* The bills of closed hours, read with one request instead of one for each hour. */
struct booked {
    uint64_t first_key;
    struct bytes rows[LEDGER_HOURS_MAX * 2];
};

static void booked_visit(void *context, uint64_t key, struct bytes row)
{
    struct booked *booked = (struct booked *)context;

    booked->rows[key - booked->first_key] = row;
}

static int hour_append(
    struct cmd_bill *bill, uint32_t index, struct booked *booked, struct json_value *hours)
{
    uint64_t key = ledger_key(bill->instance, bill->hour.head.seq);
    int code = cmd_bill_look(bill, index);
    struct rate_bill lines = bill->draft;

    if (code == ADMIN_DONE && json_count(hours) == 0) {
        booked->first_key = key;
        code = cmd_bill_rows(bill->meta,
            (struct bill_keys){ LEDGER_BILL, key, key + bill->hour_count - index }, booked_visit,
            booked);
    }
    if (code != ADMIN_DONE)
        return code;
    if (bill->is_closed) {
        enum status status = key - booked->first_key < ARRAY_COUNT(booked->rows)
                                 ? ledger_bill_decode(booked->rows[key - booked->first_key], &lines)
                                 : STATUS_INVALID;

        if (status != STATUS_OK)
            return cmd_bill_unreadable(status);
    }
    json_append(hours,
        api_json_bill(&bill->account, &bill->hour, &lines, bill->is_closed, bill->silent_count));
    return ADMIN_DONE;
}

static int hours_read(struct cmd_bill *bill, const struct period *period, struct json_value *hours)
{
    struct booked *booked = (struct booked *)mem_alloc(bill->meta->admin->mem, sizeof(*booked));
    int code = ADMIN_DONE;

    for (uint32_t i = 0; i < bill->hour_count && code == ADMIN_DONE; i++) {
        enum status status = ledger_hour_decode(bill->hours[i], &bill->hour);

        if (status != STATUS_OK)
            code = cmd_bill_unreadable(status);
        else if (is_in(period, bill->hour.head.start_ms))
            code = hour_append(bill, i, booked, hours);
    }
    mem_free(bill->meta->admin->mem, booked);
    return code;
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

/* ---- printing -------------------------------------------------------------------------------- */

/* A spreadsheet takes a cell that begins with one of these characters for a formula, even in
 * quotes. An apostrophe before it makes it a text. */
static void csv_text(const struct json_value *object, const char *key)
{
    const char *text = json_get_text(object, key, "");

    printf("\"%s", text[0] != 0 && strchr("=+-@\t\r", text[0]) != NULL ? "'" : "");
    for (; *text != 0; text++)
        printf("%s%c", *text == '"' ? "\"" : "", *text);
    printf("\",");
}

static void csv_print(const struct json_value *object)
{
    const struct json_value *hours = json_get(object, "hours");
    const struct json_value *totals = json_get(object, "totals");
    char price[BILL_MONEY_BYTES], amount[BILL_MONEY_BYTES];

    printf("instance,hour,item,unit,currency,quantity,unit_price,per,amount,closed\r\n");
    for (size_t i = 0; i < json_count(hours); i++) {
        const struct json_value *hour = json_at(hours, i), *lines = json_get(hour, "lines");

        for (size_t k = 0; k < json_count(lines); k++) {
            const struct json_value *line = json_at(lines, k);

            csv_text(object, "instance");
            csv_text(hour, "hour");
            csv_text(line, "item");
            csv_text(line, "unit");
            csv_text(hour, "currency");
            printf("%" PRIu64 ",%s,%" PRIu64 ",%s,%s\r\n", json_get_u64(line, "quantity", 0),
                cmd_bill_money(json_get_u64(line, "unitPrice", 0), price),
                json_get_u64(line, "per", 0),
                cmd_bill_money(json_get_u64(line, "amount", 0), amount),
                json_get_bool(hour, "closed", false) ? "true" : "false");
        }
    }
    for (size_t i = 0; i < json_count(totals); i++) {
        csv_text(object, "instance");
        csv_text(object, "period");
        printf("\"total\",,");
        csv_text(json_at(totals, i), "currency");
        printf(",,,%s,%s\r\n", cmd_bill_money(json_get_u64(json_at(totals, i), "total", 0), amount),
            json_get_bool(object, "closed", false) ? "true" : "false");
    }
}

static void table_print(struct admin *admin, const struct json_value *object)
{
    static const struct tool_column columns[] = { { "HOUR", "hour", NULL },
        { "AMOUNT", "total", cmd_bill_money_cell }, { "CURRENCY", "currency", NULL },
        { "CLOSED", "closed", NULL }, { 0 } };
    const struct json_value *totals = json_get(object, "totals");
    char money[BILL_MONEY_BYTES];

    printf("instance %s, %s (UTC)\n\n", json_get_text(object, "instance", ""),
        json_get_text(object, "period", ""));
    if (json_count(totals) == 0) {
        printf("The ledger has no hour of this period.\n");
        return;
    }
    tool_print_table(admin, columns, json_get(object, "hours"));
    for (size_t i = 0; i < json_count(totals); i++)
        printf("\ntotal %s %s%s\n",
            cmd_bill_money(json_get_u64(json_at(totals, i), "total", 0), money),
            json_get_text(json_at(totals, i), "currency", ""),
            json_get_bool(object, "examplePrices", false)
                ? ", using example prices (see `tidectl bill prices`)"
                : "");
}

int cmd_bill_list(struct admin *admin, const struct admin_args *args)
{
    struct period period = { .name = "" };
    struct cmd_bill *bill = NULL;

    ADMIN_TRY(period_parse(admin, args, &period));
    ADMIN_TRY(cmd_bill_open(admin, args, &bill));
    struct json_value *object = json_make_object(), *hours = json_make_array();
    int code = hours_read(bill, &period, hours);
    json_put_bytes(object, "instance", bill->account.name);
    json_put_text(object, "period", period.name);
    api_json_put_time(object, "from", period.from_ms);
    api_json_put_time(object, "to", period.to_ms);
    put_sums(object, hours, period.to_ms <= env_wall_ms(admin->env));
    json_put(object, "hours", hours);
    if (code == ADMIN_DONE && admin_args_has(args, "csv"))
        csv_print(object);
    else if (code == ADMIN_DONE && tool_is_json())
        return tool_print_json(admin, object);
    else if (code == ADMIN_DONE)
        table_print(admin, object);
    json_release(object);
    return code;
}
