/* tidectl bill: an instance's hours as the ledger has them, and as the logs give them again;
 * and the prices. */
#include "tools/tidectl/cmd/tenants/cmd_bill.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/text.h"
#include "meta/billing/price_file.h"
#include "tools/admin/cluster/admin_shard.h"
#include "tools/admin/messages/message_from.h"
#include "tools/tidectl/cmd/cmd.h"

/* ---- which hour ------------------------------------------------------------------------------ */

/* "2026-12-18T04" and "2026-12-18T12:00+08:00" are filled up to a whole time, by default in UTC. */
static bool time_parse(struct admin *admin, const char *text, uint64_t *out)
{
    static const char whole[] = "0000-00-00T00:00:00";
    const size_t date_bytes = strlen("0000-00-00T");
    size_t stem_bytes =
        strlen(text) > date_bytes ? date_bytes + strspn(text + date_bytes, "0123456789:") : 0;
    struct message_from from;
    char filled[64];

    if (text[0] != '-' && (stem_bytes == 13 || stem_bytes == 16 || stem_bytes == 19) &&
        text_format(filled, sizeof(filled), "%.*s%s%s", (int)stem_bytes, text, whole + stem_bytes,
            text[stem_bytes] == 0 ? "Z" : text + stem_bytes))
        text = filled;
    if (message_from_parse(text, env_wall_ms(admin->env), &from) != STATUS_OK ||
        from.kind != MESSAGE_FROM_TIME)
        return false;
    *out = from.value;
    return true;
}

/* Opens the books and says which hour is meant. Without --hour the last one. A
 * time that was set back may be in several: the latest is meant. */
static int choose(
    struct admin *admin, const struct admin_args *args, struct admin_bill **out, uint32_t *index)
{
    const char *text = admin_args_text(args, "hour", NULL);
    bool is_last = text != NULL && strcmp(text, "last") == 0;
    uint64_t time_ms = 0;

    if (text != NULL && !is_last && !time_parse(admin, text, &time_ms))
        return tool_fail(ADMIN_USAGE, "--hour",
            "use a time such as 2026-12-18T04:00:00Z or -2h, or the word last",
            "\"%s\" is not a time", text);
    ADMIN_TRY(admin_bill_open(admin, args, out));
    struct admin_bill *bill = *out;
    const struct ledger_hour *hour = &bill->hour;
    for (*index = bill->hour_count; (*index)-- > 0;) {
        ADMIN_TRY(admin_bill_decode(bill, *index));
        if (text == NULL ||
            (is_last ? hour->head.seq < bill->account.head.unsettled_seq
                     : time_ms >= hour->head.start_ms && time_ms < hour->head.end_ms))
            return ADMIN_DONE;
    }
    char first[TEXT_TIME_BYTES];
    text_time(hour->head.start_ms, first);
    return tool_fail(ADMIN_NOT_FOUND, "bill", "omit --hour to select the current hour",
        "there is no %s%s; the oldest available hour began at %s",
        is_last ? "closed hour yet" : "billed hour at ", is_last ? "" : text, first);
}

/* ---- printing -------------------------------------------------------------------------------- */

static struct json_value *ranges_json(const struct admin_bill *bill, const struct rate_line *line)
{
    struct json_value *array = json_make_array();
    bool is_from_log = line->item == RATE_MESSAGES || line->item == RATE_ELASTIC;

    for (uint32_t i = 0; i < bill->hour.range_count && is_from_log; i++) {
        const struct ledger_range *range = &bill->hour.ranges[i];
        struct json_value *object = json_make_object();
        char name[SHARD_NAME_BYTES];

        (void)text_format(name, sizeof(name), "%" PRIu64, range->shard);
        const struct meta_row *row = admin_shard_find(&bill->meta->view, name);
        if (row != NULL)
            admin_shard_name(&bill->meta->view, row, name);
        json_put_text(object, "shard", name);
        json_put_u64(object, "epoch", range->epoch);
        json_put_u64(object, "from", line->item == RATE_ELASTIC ? range->peak_from : range->from);
        json_put_u64(object, "to", range->to);
        json_append(array, object);
    }
    return array;
}

/* What the console shows, and what it was counted from. */
static struct json_value *bill_json(const struct admin_bill *bill, const struct rate_bill *lines)
{
    const struct rate_samples *samples = &bill->hour.head.samples;
    struct json_value *object =
        api_json_bill(&bill->account, &bill->hour, lines, bill->is_closed, bill->silent_count);
    struct json_value *usage = json_get(object, "usage");

    for (uint32_t i = 0; i < lines->line_count; i++)
        json_put(
            json_at(json_get(object, "lines"), i), "ranges", ranges_json(bill, &lines->lines[i]));
    json_put_u64(usage, "reserved", samples->reserved);
    json_put_u64(usage, "topicsAndGroups", samples->resources);
    json_put_u64(usage, "clients", samples->clients);
    json_put_u64(usage, "outboundBytes", samples->outbound_bytes);
    json_put_u64(usage, "storedBytes", samples->stored_bytes);
    return object;
}

/* The tiers of an item have the same ranges, so only its first line is shown. */
static void ranges_print(struct admin *admin, const struct json_value *lines)
{
    static const struct tool_column columns[] = { { "ITEM", "item", NULL },
        { "SHARD", "shard", NULL }, { "EPOCH", "epoch", NULL }, { "FROM", "from", NULL },
        { "TO", "to", NULL }, { 0 } };
    struct json_value *rows = json_make_array();
    const char *before = "";

    for (size_t i = 0; i < json_count(lines); i++) {
        const char *item = json_get_text(json_at(lines, i), "item", "");
        const struct json_value *ranges = json_get(json_at(lines, i), "ranges");

        for (size_t k = 0; k < json_count(ranges) && strcmp(item, before) != 0; k++) {
            json_put_text(json_at(ranges, k), "item", item);
            json_append(rows, json_share(json_at(ranges, k)));
        }
        before = item;
    }
    printf("\n");
    (void)tool_print(admin, columns, rows, NULL);
}

static void total_print(uint64_t total, const struct json_value *sum, bool is_example)
{
    char money[ADMIN_BILL_MONEY_BYTES];

    printf("\ntotal %s %s%s\n", admin_bill_money(total, money), json_get_text(sum, "currency", ""),
        is_example ? ", using example prices (see `tidectl bill prices`)" : "");
}

void cmd_bill_money_cell(struct tool_table *table, const struct json_value *row, const char *key)
{
    char money[ADMIN_BILL_MONEY_BYTES];

    tool_table_cell(table, "%s", admin_bill_money(json_get_u64(row, key, 0), money));
}

static const struct tool_column columns[] = {
    { "ITEM", "item", NULL },
    { "QUANTITY", "quantity", NULL },
    { "UNIT", "unit", NULL },
    { "PRICE", "unitPrice", cmd_bill_money_cell },
    { "PER", "per", NULL },
    { "AMOUNT", "amount", cmd_bill_money_cell },
    { 0 },
};

static int bill_print(struct admin_bill *bill, const struct rate_bill *lines, bool with_ranges)
{
    struct json_value *object = bill_json(bill, lines);
    struct admin *admin = bill->meta->admin;

    if (bill->silent_count > 0)
        tool_say(
            "note: %u shards did not respond; their usage is missing here and will be billed later",
            bill->silent_count);
    if (tool_is_json())
        return tool_print_json(admin, object);
    printf("instance %s, hour from %s, %s\n", json_get_text(object, "instance", ""),
        json_get_text(object, "hour", ""), bill->is_closed ? "closed" : "not closed yet");
    printf("%" PRIu64 " units sent, %" PRIu64 " received, peak %" PRIu64 " TPS\n\n",
        lines->usage.sent, lines->usage.delivered, lines->usage.peak);
    tool_print_table(admin, columns, json_get(object, "lines"));
    total_print(rate_total(lines), object, bill->hour.prices.head.is_example != 0);
    if (with_ranges)
        ranges_print(admin, json_get(object, "lines"));
    json_release(object);
    return ADMIN_DONE;
}

static void list_print(
    struct admin *admin, UNUSED const struct admin_args *args, const struct json_value *object)
{
    static const struct tool_column hour_columns[] = { { "HOUR", "hour", NULL },
        { "AMOUNT", "total", cmd_bill_money_cell }, { "CURRENCY", "currency", NULL },
        { "CLOSED", "closed", NULL }, { 0 } };
    const struct json_value *totals = json_get(object, "totals");

    printf("instance %s, %s (UTC)\n\n", json_get_text(object, "instance", ""),
        json_get_text(object, "period", ""));
    if (json_count(totals) == 0) {
        printf("The ledger has no hour of this period.\n");
        return;
    }
    tool_print_table(admin, hour_columns, json_get(object, "hours"));
    for (size_t i = 0; i < json_count(totals); i++)
        total_print(json_get_u64(json_at(totals, i), "total", 0), json_at(totals, i),
            json_get_bool(object, "examplePrices", false));
}

/* ---- verbs ----------------------------------------------------------------------------------- */

static int list(struct admin *admin, const struct admin_args *args)
{
    struct json_value *result;
    struct bytes csv;

    if (!admin_args_has(args, "csv")) {
        ADMIN_TRY(admin_command_run(admin, admin->command, args, &result));
        return tool_print_result(admin, args, ADMIN_DONE, result, list_print);
    }
    ADMIN_TRY(admin_bill_csv(admin, args, &csv));
    (void)fwrite(csv.base, 1, csv.size_bytes, stdout);
    mem_free(admin->mem, (void *)(uintptr_t)csv.base);
    return ADMIN_DONE;
}

static int not_retained(void)
{
    return tool_fail(ADMIN_NOT_FOUND, "bill",
        "`tidectl bill show` reads the bill from the ledger instead",
        "cannot recompute this hour: its logs are no longer retained");
}

static int show(struct admin *admin, const struct admin_args *args)
{
    bool is_replay = strcmp(admin->command->verb, "replay") == 0;
    struct admin_bill *bill = NULL;
    struct rate_bill lines;
    uint32_t index = 0;

    ADMIN_TRY(choose(admin, args, &bill, &index));
    ADMIN_TRY(admin_bill_look(bill, index));
    if (is_replay && !admin_bill_is_retained(bill))
        return not_retained();
    ADMIN_TRY(is_replay ? admin_bill_replay(bill, &lines) : admin_bill_booked(bill, &lines));
    return bill_print(bill, &lines, strcmp(admin->command->verb, "lines") == 0);
}

/* Adds the hour to `differences` if the logs give something else. */
static int compare(struct admin_bill *bill, struct json_value *differences)
{
    struct rate_bill booked, again;
    char start[TEXT_TIME_BYTES];

    ADMIN_TRY(admin_bill_booked(bill, &booked));
    ADMIN_TRY(admin_bill_replay(bill, &again));
    if (rate_is_same(&booked, &again))
        return ADMIN_DONE;
    struct json_value *object = json_make_object();
    json_put(object, "ledger", bill_json(bill, &booked));
    json_put(object, "replay", bill_json(bill, &again));
    json_append(differences, object);
    text_time(bill->hour.head.start_ms, start);
    tool_say("the hour from %s differs (ledger/logs): sent %" PRIu64 "/%" PRIu64
             ", received %" PRIu64 "/%" PRIu64 ", peak %" PRIu64 "/%" PRIu64
             ", total in billionths %" PRIu64 "/%" PRIu64,
        start, booked.usage.sent, again.usage.sent, booked.usage.delivered, again.usage.delivered,
        booked.usage.peak, again.usage.peak, rate_total(&booked), rate_total(&again));
    return ADMIN_DONE;
}

static int verify(struct admin *admin, const struct admin_args *args)
{
    bool is_one = admin_args_has(args, "hour");
    uint32_t last = 0, compared_count = 0, gone_count = 0;
    struct admin_bill *bill = NULL;
    int code = ADMIN_DONE;

    ADMIN_TRY(choose(admin, args, &bill, &last));
    struct json_value *object = json_make_object(), *differences = json_make_array();
    json_put_bytes(object, "instance", bill->account.name);
    json_put(object, "differences", differences);
    for (uint32_t i = is_one ? last : 0; i <= last && code == ADMIN_DONE; i++) {
        code = admin_bill_look(bill, i);
        if (code == ADMIN_DONE && !admin_bill_is_retained(bill)) {
            gone_count++;
            code = is_one ? not_retained() : ADMIN_DONE;
        } else if (code == ADMIN_DONE) {
            compared_count++;
            code = compare(bill, differences);
        }
    }
    size_t different_count = json_count(differences);
    json_put_u64(object, "compared", compared_count);
    json_put_u64(object, "beyondRetention", gone_count);
    if (code == ADMIN_DONE && tool_is_json())
        code = tool_print_json(admin, object);
    else if (code == ADMIN_DONE && different_count == 0)
        printf("%s: hours compared %u, beyond retention %u\n",
            compared_count == 0 && gone_count > 0 ? "no hour could be verified"
                                                  : "ledger and logs agree",
            compared_count, gone_count);
    if (code != ADMIN_DONE || different_count == 0)
        return code;
    return tool_fail(ADMIN_CHECK_FAILED, "bill",
        "compare `tidectl bill show --hour T` with `tidectl bill replay --hour T`",
        "ledger and logs differ in %zu of %u hours", different_count, compared_count);
}

/* ---- prices ---------------------------------------------------------------------------------- */

/* 0: it is the item's last. */
static uint64_t tier_end(const struct rate_prices *prices, uint32_t index)
{
    return index + 1 < prices->tier_count ? prices->tiers[index + 1].from : 0;
}

static struct json_value *prices_json(const struct rate_prices *prices)
{
    struct json_value *object = json_make_object(), *tiers = json_make_array();
    char currency[4], time[TEXT_TIME_BYTES];

    rate_currency(prices, currency);
    text_time(prices->head.set_ms, time);
    json_put_text(object, "currency", currency);
    json_put_bool(object, "example", prices->head.is_example != 0);
    json_put_text(object, "setAt", prices->head.set_ms == 0 ? NULL : time);
    for (uint32_t i = 0; i < prices->tier_count; i++) {
        const struct rate_tier *tier = &prices->tiers[i];
        struct json_value *entry = json_make_object();

        json_put_text(entry, "item", rate_kind(tier->item)->name);
        json_put_u64(entry, "from", tier->from);
        if (tier_end(prices, i) != 0)
            json_put_u64(entry, "to", tier_end(prices, i));
        json_put_u64(entry, "unitPrice", tier->price);
        json_put_u64(entry, "per", rate_kind(tier->item)->per);
        json_put_text(entry, "unit", rate_kind(tier->item)->unit);
        json_put_u64(entry, "free", tier->free);
        json_append(tiers, entry);
    }
    json_put(object, "prices", tiers);
    return object;
}

/* As a file that --set reads. */
static void prices_print(const struct rate_prices *prices)
{
    char currency[4], money[ADMIN_BILL_MONEY_BYTES];

    rate_currency(prices, currency);
    printf("item,from,to,price,free,currency,per\n");
    for (uint32_t i = 0; i < prices->tier_count; i++) {
        const struct rate_tier *tier = &prices->tiers[i];
        const struct rate_kind *kind = rate_kind(tier->item);

        printf("%s,%" PRIu64 ",%.0" PRIu64, kind->name, tier->from, tier_end(prices, i));
        printf(",%s,%" PRIu64 ",%s,%" PRIu64 " %s\n", admin_bill_money(tier->price, money),
            tier->free, currency, kind->per, kind->unit);
    }
}

int cmd_bill_prices_read(struct admin *admin, const char *path, struct rate_prices *out)
{
    char why[PRICE_FILE_WHY_BYTES], *text;
    size_t size_bytes;
    enum status status = admin_file_load(admin, path, &text, &size_bytes);

    if (status != STATUS_OK)
        return tool_fail(ADMIN_USAGE, path, NULL, "cannot read the file: %s", status_text(status));
    bool is_read = price_file_read(admin->mem, bytes_make(text, size_bytes), out, why);
    mem_free(admin->mem, text);
    return is_read ? ADMIN_DONE
                   : tool_fail(ADMIN_USAGE, path,
                         "`tidectl bill prices` prints a valid file that you can edit", "%s", why);
}

static int prices_set(struct admin *admin, const char *path, struct admin_meta *meta)
{
    struct bill_buffer groups = { .mem = admin->mem };
    struct rate_prices prices = { 0 };

    ADMIN_TRY(cmd_bill_prices_read(admin, path, &prices));
    if (!admin->is_dry_run) {
        ADMIN_TRY(admin_meta_open(admin, meta));
        rate_prices_encode(&groups, &prices);
        struct meta_command command = { .type = META_BILL_PRICES,
            .payload = bill_buffer_bytes(&groups) };
        int code = admin_meta_submit(meta, &command, admin_deadline_ns(admin), "prices");
        bill_buffer_free(&groups);
        ADMIN_TRY(code);
    }
    if (tool_is_json())
        return tool_print_json(admin, prices_json(&prices));
    printf("# %svalid from the next hour\n", admin->is_dry_run ? "would be: " : "");
    prices_print(&prices);
    return ADMIN_DONE;
}

struct tables {
    struct rate_prices prices[2]; /* by key; no tier: there is none */
    enum status status;
};

static void table_visit(void *context, uint64_t key, struct bytes row)
{
    struct tables *tables = (struct tables *)context;

    if (tables->status == STATUS_OK)
        tables->status = rate_prices_decode(&(struct reader){ row }, &tables->prices[key]);
}

static int prices_show(struct admin *admin, const struct admin_args *args)
{
    struct tables tables = { .status = STATUS_OK };
    struct rate_prices *now = &tables.prices[LEDGER_PRICES_NOW],
                       *next = &tables.prices[LEDGER_PRICES_NEXT];
    struct admin_meta meta;

    if (admin_args_has(args, "set"))
        return prices_set(admin, admin_args_text(args, "set", ""), &meta);
    rate_example(now);
    ADMIN_TRY(admin_meta_open(admin, &meta));
    ADMIN_TRY(admin_meta_look(&meta, "prices"));
    ADMIN_TRY(admin_bill_rows(&meta,
        (struct bill_keys){ LEDGER_PRICES, 0, ARRAY_COUNT(tables.prices) }, table_visit, &tables));
    ADMIN_TRY(admin_bill_report(admin, tables.status));
    if (tool_is_json()) {
        struct json_value *object = prices_json(now);

        if (next->tier_count > 0)
            json_put(object, "next", prices_json(next));
        return tool_print_json(admin, object);
    }
    if (now->head.is_example != 0)
        printf("# these are example prices; set your own with --set FILE.csv\n");
    prices_print(now);
    if (next->tier_count > 0)
        tool_say(
            "note: a new price table is valid from the next hour; -o json shows it as \"next\"");
    return ADMIN_DONE;
}

/* ---- commands -------------------------------------------------------------------------------- */

static const struct admin_flag hour_flags[] = {
    ADMIN_FLAG_INSTANCE,
    ADMIN_FLAG(TEXT, "hour", "T",
        "any time in the hour, such as 2026-12-18T04:00:00Z or -2h; or last, for the last closed "
        "hour"),
    { 0 },
};

static const struct admin_flag price_flags[] = {
    ADMIN_FLAG(
        TEXT, "set", "FILE.csv", "set the price table from this file, valid from the next hour"),
    { 0 },
};

const struct tool_command tool_cmd_bill[] = {
    TOOL_COMMAND(show, "bill", "show", "[--instance NAME] [--hour T]",
        "Show the bill for one hour (default: the current hour)", "tidectl bill show --hour last",
        hour_flags, 0, 0, .is_view = true),
    { &admin_bill_list, .run = list },
    TOOL_COMMAND(show, "bill", "lines", "[--instance NAME] [--hour T]",
        "Show an hour's bill and the log positions from which it was counted",
        "tidectl bill lines --hour -2h", hour_flags, 0, 0),
    TOOL_COMMAND(show, "bill", "replay", "[--instance NAME] [--hour T]",
        "Recompute an hour's bill from the logs and the recorded samples",
        "tidectl bill replay --hour last", hour_flags, 0, 0),
    TOOL_COMMAND(verify, "bill", "verify", "[--instance NAME] [--hour T]",
        "Check the bills against the logs (default: all retained hours); exit with 9 if they "
        "differ",
        "tidectl bill verify", hour_flags, 0, 0),
    TOOL_COMMAND(prices_show, "bill", "prices", "[--set FILE.csv]",
        "Show the price table as CSV, or set a new one", "tidectl bill prices --set prices.csv",
        price_flags, 0, 0),
    { 0 },
};
