/* tidectl whatif: run. It needs no cluster. */
#include <inttypes.h>
#include <stdio.h>

#include "tools/admin/tenants/capacity_text.h"
#include "tools/tidectl/cmd/tenants/cmd_bill.h"
#include "tools/tidectl/cmd/tenants/whatif.h"

#define FILE_BYTES_MAX (64u << 20)
#define FILE_HINT      "create the file with `tidectl instance usage NAME -o json >usage.json`"

struct outcome {
    uint64_t sent, received, throttled_sent, throttled_received;
    uint64_t second_count, throttled_count; /* of seconds */
    uint32_t highest;
    struct json_value *seconds, *history, *bill_json;
    struct whatif_bill bill;
};

static void outcome_add(
    struct outcome *outcome, const struct quota_second *second, uint32_t threshold)
{
    struct json_value *object = json_make_object();

    outcome->sent += second->sent;
    outcome->received += second->received;
    outcome->throttled_sent += second->throttled_sent;
    outcome->throttled_received += second->throttled_received;
    outcome->throttled_count += second->throttled_sent > 0 || second->throttled_received > 0;
    api_json_put_time(object, "at", second->second * 1000);
    json_put_u64(object, "threshold", threshold);
    json_put_u64(object, "sent", second->sent);
    json_put_u64(object, "received", second->received);
    json_put_u64(object, "throttledSent", second->throttled_sent);
    json_put_u64(object, "throttledReceived", second->throttled_received);
    json_append(outcome->seconds, object);
}

/* Seconds that the file leaves out had no traffic: windows pass in them too. */
static void replay(const struct whatif_load *load, struct capacity *capacity, struct outcome *out)
{
    uint64_t now = load->seconds[0].second;

    out->highest = capacity->threshold;
    for (size_t next = 0; next < load->count; now++) {
        const struct whatif_second idle = { .second = now };
        bool is_recorded = load->seconds[next].second == now;
        uint32_t threshold = capacity->threshold;
        struct capacity_change change;
        struct quota_second second =
            whatif_step(capacity, is_recorded ? &load->seconds[next++] : &idle, &change);

        if (is_recorded)
            outcome_add(out, &second, threshold);
        whatif_bill_add(&out->bill, capacity, &second);
        if (change.reason != 0)
            json_append(out->history, api_json_change(&change));
        out->highest = u32_max(out->highest, capacity->threshold);
        out->second_count++;
    }
    out->bill_json = whatif_bill_end(&out->bill);
}

static struct json_value *outcome_json(
    const struct capacity *capacity, const struct outcome *outcome)
{
    struct json_value *object = json_make_object();

    api_json_put_wanted(object, capacity);
    json_put_u64(object, "lossless", capacity->lossless);
    json_put_u64(object, "maximum", capacity->maximum);
    json_put_u64(object, "highest", outcome->highest);
    json_put_u64(object, "last", capacity->threshold);
    json_put_u64(object, "sent", outcome->sent);
    json_put_u64(object, "received", outcome->received);
    json_put_u64(object, "throttledSent", outcome->throttled_sent);
    json_put_u64(object, "throttledReceived", outcome->throttled_received);
    json_put_u64(object, "throttledSeconds", outcome->throttled_count);
    json_put(object, "bill", outcome->bill_json);
    json_put(object, "history", outcome->history);
    json_put(object, "seconds", outcome->seconds);
    return object;
}

static const struct tool_column columns[] = {
    { "MODE", "mode", NULL },
    { "POLICY", "policy", NULL },
    { "RESERVED", "reserved", tool_cell_limit },
    { "LOSSLESS", "lossless", tool_cell_limit },
    { "MAXIMUM", "maximum", tool_cell_limit },
    { "HIGHEST", "highest", tool_cell_limit },
    { "LAST", "last", tool_cell_limit },
    { 0 },
};

static const struct tool_column sum_columns[] = {
    { "ITEM", "item", NULL },
    { "QUANTITY", "quantity", NULL },
    { "UNIT", "unit", NULL },
    { "AMOUNT", "amount", cmd_bill_money_cell },
    { 0 },
};

/* What follows the tables of the threshold. */
static void print_sums(struct admin *admin, const struct outcome *outcome)
{
    const struct whatif_bill *bill = &outcome->bill;
    struct json_value *sums = json_make_array();
    char money[ADMIN_BILL_MONEY_BYTES], currency[4];

    printf("\nsends: %" PRIu64 " units admitted, %" PRIu64 " throttled\n", outcome->sent,
        outcome->throttled_sent);
    printf("receives: %" PRIu64 " units admitted, %" PRIu64 " throttled\n", outcome->received,
        outcome->throttled_received);
    printf("throttled in %" PRIu64 " of %" PRIu64 " seconds\n\n", outcome->throttled_count,
        outcome->second_count);
    for (uint64_t item = 0; item < RATE_ITEM_COUNT; item++) {
        if (bill->has_item[item])
            json_append(sums, api_json_line(&bill->sums[item]));
    }
    (void)tool_print(admin, sum_columns, sums, NULL);
    rate_currency(&bill->prices, currency);
    printf("\nestimated bill for this traffic: %s %s for %" PRIu64 " h%s\n",
        admin_bill_money(bill->total, money), currency, bill->hour_count,
        bill->prices.head.is_example != 0
            ? ", using example prices (set your own with --prices FILE.csv)"
            : "");
}

static int load_file(struct admin *admin, const char *path, struct whatif_load *out)
{
    char error[WHATIF_ERROR_BYTES];
    char *text;
    size_t text_bytes;
    enum status status = env_uv_load_file(admin->env, path, FILE_BYTES_MAX, &text, &text_bytes);

    if (status == STATUS_NOT_FOUND)
        return tool_fail(ADMIN_NOT_FOUND, path, FILE_HINT, "there is no such file");
    if (status == STATUS_TOO_LARGE)
        return tool_fail(
            ADMIN_USAGE, path, NULL, "the file is larger than %u MiB", FILE_BYTES_MAX >> 20);
    if (status != STATUS_OK)
        return tool_fail(admin_code_of(status), path, FILE_HINT, "cannot read the file: %s",
            status_text(status));
    status = whatif_parse(admin->mem, bytes_make(text, text_bytes), out, error);
    mem_free(admin->mem, text);
    if (status != STATUS_OK)
        return tool_fail(ADMIN_USAGE, path, FILE_HINT, "%s", error);
    return ADMIN_DONE;
}

static int run(struct admin *admin, const struct admin_args *args)
{
    static const struct capacity_rules rules = CAPACITY_RULES_PUBLISHED;
    struct whatif_load load = { 0 };
    struct rate_prices prices;
    struct capacity wanted;
    char why[ELASTIC_WHY_BYTES];

    ADMIN_TRY(capacity_text_wanted(admin, args, CAPACITY_TPS_NONE, &wanted));
    rate_example(&prices);
    if (admin_args_has(args, "prices"))
        ADMIN_TRY(cmd_bill_prices_read(admin, admin_args_text(args, "prices", ""), &prices));
    ADMIN_TRY(load_file(admin, args->words[0], &load));
    struct capacity capacity = load.recorded; /* no threshold yet: it begins at the lossless one */
    if (!elastic_specify(&rules, &wanted, &capacity, why))
        return tool_fail(ADMIN_USAGE, "whatif run", NULL, "%s", why);
    if (capacity.threshold == 0)
        tool_say("note: mode unlimited never throttles; use --mode to try a quota");
    struct outcome outcome = {
        .seconds = json_make_array(), .history = json_make_array(), .bill.prices = prices
    };
    replay(&load, &capacity, &outcome);
    int code = tool_print_with_history(admin, columns, outcome_json(&capacity, &outcome));
    if (!tool_is_json())
        print_sums(admin, &outcome);
    return code;
}

static const struct admin_flag flags[] = {
    CAPACITY_TEXT_FLAGS,
    ADMIN_FLAG(TEXT, "prices", "FILE.csv",
        "price table in the format of `bill prices` (default: example prices)"),
    { 0 },
};

const struct tool_command tool_cmd_whatif[] = {
    TOOL_COMMAND(run, "whatif", "run",
        "USAGE.json [--policy P] [--mode M] [--reserved TPS] [--ratio R]",
        "Estimate the throttling and the bill of recorded traffic under another quota",
        "tidectl whatif run usage.json --mode reserved --reserved 5000 --policy standard", flags, 1,
        1),
    { 0 },
};
