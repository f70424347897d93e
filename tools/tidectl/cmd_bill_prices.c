/* tidectl bill prices: the table that holds, the next hour's, and a new one. */
#include <inttypes.h>
#include <stdio.h>

#include "base/text.h"
#include "meta/billing/price_file.h"
#include "tools/tidectl/cmd_bill.h"

const char *cmd_bill_money(uint64_t billionths, char *out)
{
    (void)text_format(out, BILL_MONEY_BYTES, "%" PRIu64 ".%09" PRIu64, billionths / RATE_MONEY,
        billionths % RATE_MONEY);
    size_t end = strlen(out);
    while (out[end - 1] == '0' && out[end - 3] != '.')
        out[--end] = 0;
    return out;
}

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
    char currency[4], money[BILL_MONEY_BYTES];

    rate_currency(prices, currency);
    printf("item,from,to,price,free,currency,per\n");
    for (uint32_t i = 0; i < prices->tier_count; i++) {
        const struct rate_tier *tier = &prices->tiers[i];
        const struct rate_kind *kind = rate_kind(tier->item);

        printf("%s,%" PRIu64 ",", kind->name, tier->from);
        if (tier_end(prices, i) != 0)
            printf("%" PRIu64, tier_end(prices, i));
        printf(",%s,%" PRIu64 ",%s,%" PRIu64 " %s\n", cmd_bill_money(tier->price, money),
            tier->free, currency, kind->per, kind->unit);
    }
}

int cmd_bill_prices_read(struct tool *tool, const char *path, struct rate_prices *out)
{
    char why[PRICE_FILE_WHY_BYTES], *text;
    size_t size_bytes;
    enum status status = tool_file_load(tool, path, &text, &size_bytes);

    if (status != STATUS_OK)
        return tool_fail(TOOL_USAGE, path, NULL, "it cannot be read: %s", status_text(status));
    bool is_read = price_file_read(tool->mem, bytes_make(text, size_bytes), out, why);
    mem_free(tool->mem, text);
    return is_read ? TOOL_DONE
                   : tool_fail(TOOL_USAGE, path,
                         "`tidectl bill prices` prints a file to begin with", "%s", why);
}

static int set(struct tool *tool, const char *path, struct tool_meta *meta)
{
    struct bill_buffer groups = { .mem = tool->mem };
    struct rate_prices prices = { 0 };
    int code = cmd_bill_prices_read(tool, path, &prices);

    if (code == TOOL_DONE && !tool->is_dry_run)
        code = tool_meta_open(tool, meta);
    if (code == TOOL_DONE && !tool->is_dry_run) {
        rate_prices_encode(&groups, &prices);
        struct meta_command command = { .type = META_BILL_PRICES,
            .bill = bill_buffer_bytes(&groups) };
        code = tool_meta_submit(meta, &command, tool_deadline_ns(tool), "prices");
        bill_buffer_free(&groups);
    }
    if (code != TOOL_DONE)
        return code;
    if (tool->output == TOOL_JSON)
        return tool_print_json(tool, prices_json(&prices));
    printf("# %svalid from the next hour\n", tool->is_dry_run ? "would be: " : "");
    prices_print(&prices);
    return TOOL_DONE;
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

int cmd_bill_prices(struct tool *tool, const struct tool_args *args)
{
    struct tables tables = { .status = STATUS_OK };
    struct rate_prices *now = &tables.prices[LEDGER_PRICES_NOW],
                       *next = &tables.prices[LEDGER_PRICES_NEXT];
    struct tool_meta meta;

    if (tool_args_has(args, "set"))
        return set(tool, tool_args_text(args, "set", ""), &meta);
    rate_example(now);
    int code = tool_meta_open(tool, &meta);
    if (code == TOOL_DONE)
        code = tool_meta_look(&meta, "prices");
    if (code == TOOL_DONE)
        code =
            cmd_bill_rows(&meta, (struct bill_keys){ LEDGER_PRICES, 0, ARRAY_COUNT(tables.prices) },
                table_visit, &tables);
    if (code != TOOL_DONE || tables.status != STATUS_OK)
        return code != TOOL_DONE ? code : cmd_bill_unreadable(tables.status);
    if (tool->output == TOOL_JSON) {
        struct json_value *object = prices_json(now);

        if (next->tier_count > 0)
            json_put(object, "next", prices_json(next));
        return tool_print_json(tool, object);
    }
    if (now->head.is_example != 0)
        printf("# an example, nobody's real prices: set yours with --set FILE.csv\n");
    prices_print(now);
    if (next->tier_count > 0)
        tool_say("another table is valid from the next hour: -o json shows it as \"next\"");
    return TOOL_DONE;
}
