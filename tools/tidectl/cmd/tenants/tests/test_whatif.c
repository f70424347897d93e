/* A recorded load is read as it was written or refused with its place, and a replay follows the
 * rules of each policy. Method: small files, and loads whose outcome is worked out by hand. */
#include <criterion/criterion.h>

#include "base/env_uv/env_uv.h"
#include "base/text.h"
#include "net/json.h"
#include "tools/admin/tenants/capacity_text.h"
#include "tools/tidectl/cmd/tenants/whatif.h"

#define AT(time)     "{\"at\":\"1970-01-" time "Z\","
#define IDLE(time)   AT(time) "\"sent\":0,\"received\":0}"
#define SECONDS(all) "\"seconds\":[" all "]}"
#define ONE          SECONDS(IDLE("01T00:00:05"))

static struct env *env;

static void setup(void)
{
    const struct env_uv_options options = { .log_level = LOG_ERROR };

    cr_assert_eq(env_uv_create(&options, &env), STATUS_OK);
}

static void teardown(void)
{
    env_uv_destroy(env); /* asserts that no memory is left */
}

TestSuite(whatif, .init = setup, .fini = teardown);

Test(whatif, what_caps_refused_is_not_offered)
{
    static const char text[] =
        "\xEF\xBB\xBF{\"mode\":\"reserved\",\"reserved\":5000,\"seconds\":[\r\n"
        "{\"at\":\"1970-01-01T00:00:05.000Z\",\"sent\":10,\"received\":20,\"throttledSent\":7,"
        "\"throttledReceived\":9,\"overSent\":1,\"overReceived\":0},\r\n"
        "{\"at\":\"1970-01-01T00:00:09Z\",\"sent\":4294967295,\"received\":20,\"throttledSent\":7,"
        "\"throttledReceived\":9}]}";
    char error[WHATIF_ERROR_BYTES] = "";
    struct whatif_load load;

    cr_assert_eq(
        whatif_parse(env->mem, bytes_from_text(text), &load, error), STATUS_OK, "%s", error);
    cr_expect_eq(load.recorded.mode, CAPACITY_RESERVED);
    cr_expect_eq(load.recorded.reserved, 5000);
    cr_assert_eq(load.count, 2);
    cr_expect_eq(load.seconds[0].second, 5);
    cr_expect_eq(load.seconds[0].sends, 11);
    cr_expect_eq(load.seconds[0].receives, 20);
    cr_expect_eq(load.seconds[1].sends, UINT32_MAX);
    cr_expect_eq(load.seconds[1].receives, 29);
    mem_free(env->mem, load.seconds);
}

Test(whatif, each_specification_is_read_as_it_was_written)
{
    for (uint32_t ratio = CAPACITY_RATIO_MIN; ratio <= CAPACITY_RATIO_MAX; ratio++) {
        const struct capacity written = { CAPACITY_DEDICATED, CAPACITY_STANDARD, 7, ratio,
            .max_tps = 9 };
        struct json_value *object = json_make_object();
        struct capacity read;
        const char *bad;

        api_json_put_wanted(object, &written);
        cr_assert_eq(capacity_text_get(object, &read, &bad), STATUS_OK);
        cr_assert(elastic_is_same(&read, &written), "ratio %u", ratio);
        json_release(object);
    }
}

Test(whatif, bad_files)
{
    static const char *const cases[][2] = {
        { "", "invalid JSON" },
        { "AT  SENT  RECEIVED\n", "invalid JSON: line 1" },
        { "{\"seconds\":[" IDLE("01T00:00:05"), "invalid JSON" },
        { "[]", "is missing or empty" },
        { "{\"seconds\":7}", "is missing or empty" },
        { "{" SECONDS(""), "is missing or empty" },
        { "{\"mode\":\"shared\"," ONE, "\"mode\"" },
        { "{\"policy\":2," ONE, "\"policy\"" },
        { "{\"ratio\":1e300," ONE, "\"ratio\"" },
        { "{\"ratio\":\"half\"," ONE, "\"ratio\"" },
        { "{\"reserved\":4294967297," ONE, "\"reserved\"" },
        { "{\"maxTps\":-1," ONE, "\"maxTps\"" },
        { "{" SECONDS("7"), "seconds[0].at" },
        { "{" SECONDS("{\"at\":\"-15m\"}"), "seconds[0].at" },
        { "{" SECONDS("{\"at\":\"15\"}"), "seconds[0].at" },
        { "{" SECONDS(AT("01T00:00:05") "\"sent\":1}"), "seconds[0].received" },
        { "{" SECONDS(AT("01T00:00:05") "\"sent\":1.5,\"received\":0}"), "seconds[0].sent" },
        { "{" SECONDS(AT("01T00:00:05") "\"sent\":4294967296,\"received\":0}"), "[0].sent" },
        { "{" SECONDS(AT("01T00:00:05") "\"sent\":1,\"overSent\":-1}"), "[0].overSent" },
        { "{" SECONDS(IDLE("01T00:00:05") "," IDLE("01T00:00:05")), "[1].at is not later" },
        { "{" SECONDS(IDLE("01T00:00:05") "," IDLE("08T00:00:05")), "[1].at is a week" },
    };

    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        char error[WHATIF_ERROR_BYTES] = "";
        struct whatif_load load;

        cr_expect_eq(whatif_parse(env->mem, bytes_from_text(cases[i][0]), &load, error),
            STATUS_INVALID, "%s", cases[i][0]);
        cr_expect_not_null(strstr(error, cases[i][1]), "%s: %s", cases[i][0], error);
    }
}

/* Units throttled of 30,000 sends a second for 300 s. */
static uint64_t throttled(uint8_t mode, uint8_t policy, uint32_t *threshold)
{
    const struct capacity_rules rules = CAPACITY_RULES_PUBLISHED;
    struct capacity capacity = { 0 };
    struct capacity_change change;
    char why[ELASTIC_WHY_BYTES];
    uint64_t units = 0;

    cr_assert(elastic_specify(
        &rules, &(struct capacity){ .mode = mode, .policy = policy }, &capacity, why));
    for (uint64_t now = 1000; now < 1300; now++) {
        const struct whatif_second offered = { .second = now, .sends = 30000 };

        units += whatif_step(&capacity, &offered, &change).throttled_sent;
    }
    *threshold = capacity.threshold;
    return units;
}

/* 25,000 of them fit the lossless threshold: for one second, or for that and the 180 s after it. */
Test(whatif, policies_differ)
{
    uint32_t threshold;

    cr_expect_eq(throttled(CAPACITY_CUMULATIVE, CAPACITY_INSTANT, &threshold), 5000);
    cr_expect_eq(threshold, 75000);
    cr_expect_eq(throttled(CAPACITY_CUMULATIVE, CAPACITY_STANDARD, &threshold), 181 * 5000);
    cr_expect_eq(threshold, 75000);
    cr_expect_eq(throttled(CAPACITY_UNLIMITED, CAPACITY_INSTANT, &threshold), 0);
    cr_expect_eq(threshold, 0);
}

/* Three hours over a month's end, with 600 and 400 million units in one second of each. */
static uint64_t total_of(struct capacity capacity, struct whatif_bill *bill)
{
    const uint64_t february = 31 * 24;

    *bill = (struct whatif_bill){ 0 };
    rate_example(&bill->prices);
    for (uint64_t hour = february - 2; hour <= february; hour++) {
        struct quota_second busy = {
            .second = hour * 3600, .sent = 600000000, .received = 400000000
        };

        whatif_bill_add(bill, &capacity, &busy);
        whatif_bill_add(bill, &capacity, &(struct quota_second){ .second = hour * 3600 + 3599 });
    }
    struct json_value *object = whatif_bill_end(bill);
    cr_assert_eq(json_count(json_get(object, "hours")), 3);
    uint64_t total = json_get_u64(object, "total", 0);
    json_release(object);
    return total;
}

Test(whatif, the_bill_has_hours_tiers_and_months)
{
    struct whatif_bill bill;

    cr_assert_eq(total_of((struct capacity){ .mode = CAPACITY_CUMULATIVE }, &bill),
        (300 + 200 + 300) * RATE_MONEY + 3 * 20000000);
    cr_assert(!bill.has_item[RATE_RESERVED] && !bill.has_item[RATE_STORAGE]);
    cr_assert_eq(total_of((struct capacity){ .mode = CAPACITY_RESERVED, .reserved = 1000 }, &bill),
        3 * (1000 * UINT64_C(100000) + (1000000000 - 1000) * UINT64_C(930000)));
    cr_assert(!bill.has_item[RATE_MESSAGES] && bill.sums[RATE_RESERVED].quantity == 3000);
}
