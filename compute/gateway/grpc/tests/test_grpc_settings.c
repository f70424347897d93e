/* What each kind of client is told. Goal: no field that makes an SDK throw, spin
 * or refuse. Method: merge, look at every field; no memory at every point. */
#include "compute/gateway/grpc/grpc_settings.h"

#include <criterion/criterion.h>

#include <apache/rocketmq/v2/service.pb-c.h>

static struct mem mem;
static struct arena arena;
static PB(Settings) settings;
static PB(Publishing) publishing;
static PB(Subscription) subscription;
static PB(UA) agent;
static struct sdk sdk;
static struct view_group group;

static void make(void)
{
    mem_init(&mem, 0);
    arena_init(&arena, &mem, MIB(1));
    apache__rocketmq__v2__settings__init(&settings);
    publishing = (PB(Publishing))PB_INIT(PUBLISHING);
    subscription = (PB(Subscription))PB_INIT(SUBSCRIPTION);
    agent = (PB(UA))PB_INIT(UA);
    settings.user_agent = &agent;
    group = (struct view_group){ .max_attempts = 16 };
    settings.pub_sub_case = PB_ENUM(SETTINGS__PUB_SUB_SUBSCRIPTION);
    settings.subscription = &subscription;
    settings.has_client_type_case = PB_ENUM(SETTINGS__HAS_CLIENT_TYPE_CLIENT_TYPE);
    settings.client_type = PB_ENUM(CLIENT_TYPE__PUSH_CONSUMER);
}

static void done(void)
{
    arena_deinit(&arena);
    mem_deinit(&mem);
}

Test(grpc_settings, producer, .init = make, .fini = done)
{
    settings.pub_sub_case = PB_ENUM(SETTINGS__PUB_SUB_PUBLISHING);
    settings.publishing = &publishing;
    cr_assert(grpc_settings_merge(&settings, &sdk, NULL, false, &arena));
    cr_assert_eq(grpc_settings_kind(&settings), SESSION_PRODUCER);
    cr_assert_eq(publishing.max_body_size, 4194304);
    cr_assert_eq(publishing.validate_message_type, 1);
    cr_assert_eq(settings.backoff_policy->max_attempts, 3);
    cr_assert_eq((int)settings.backoff_policy->strategy_case,
        (int)PB_ENUM(RETRY_POLICY__STRATEGY_EXPONENTIAL_BACKOFF));
    PB(ExponentialBackoff) *backoff = settings.backoff_policy->exponential_backoff;
    cr_assert_eq(backoff->initial->nanos, 10000000);
    cr_assert_eq(backoff->max->seconds, 1);
    cr_assert_float_eq(backoff->multiplier, 2, 0.001);
    cr_assert_eq(settings.metric->on, 0);
    cr_assert_eq(settings.user_agent, &agent);
}

Test(grpc_settings, retries_outlast_the_second_of_a_quota, .init = make, .fini = done)
{
    PB(RetryPolicy) own = PB_INIT(RETRY_POLICY);

    own.max_attempts = 10;
    settings.backoff_policy = &own;
    settings.pub_sub_case = PB_ENUM(SETTINGS__PUB_SUB_PUBLISHING);
    settings.publishing = &publishing;
    cr_assert(grpc_settings_merge(&settings, &sdk, NULL, true, &arena));
    cr_assert_eq(settings.backoff_policy->max_attempts, 10);
    cr_assert_eq(settings.backoff_policy->exponential_backoff->initial->nanos, 200000000);
}

Test(grpc_settings, consumer, .init = make, .fini = done)
{
    cr_assert(grpc_settings_merge(&settings, &sdk, &group, false, &arena));
    cr_assert_eq(grpc_settings_kind(&settings), SESSION_PUSH);
    cr_assert_neq(subscription.has_fifo_case, 0);
    cr_assert_eq(subscription.fifo, 0);
    cr_assert_neq(subscription.has_receive_batch_size_case, 0);
    cr_assert_eq(subscription.receive_batch_size, 32);
    cr_assert_eq(subscription.long_polling_timeout->seconds, 20);
    cr_assert_eq(subscription.lite_subscription_quota, 2000);
    cr_assert_eq(settings.backoff_policy->max_attempts, 16);
    cr_assert_eq((int)settings.backoff_policy->strategy_case,
        (int)PB_ENUM(RETRY_POLICY__STRATEGY_CUSTOMIZED_BACKOFF));
    PB(CustomizedBackoff) *ladder = settings.backoff_policy->customized_backoff;
    cr_assert_eq(ladder->n_next, 16);
    cr_assert_eq(ladder->next[0]->seconds, 10);
    cr_assert_eq(ladder->next[1]->seconds, 30);
    cr_assert_eq(ladder->next[15]->seconds, 7200);
    cr_assert_eq(settings.metric->on, 0);
    group.fifo = true;
    settings.client_type = PB_ENUM(CLIENT_TYPE__SIMPLE_CONSUMER);
    cr_assert(grpc_settings_merge(&settings, &sdk, &group, false, &arena));
    cr_assert_eq(subscription.fifo, 1);
    cr_assert_eq(grpc_settings_kind(&settings), SESSION_SIMPLE);
}

Test(grpc_settings, ordered_retries_of_node_js_take_their_time, .init = make, .fini = done)
{
    static char versions[][8] = { "1.0.8", "1.0.9", "1.0.10", "" };

    group = (struct view_group){ .fifo = true, .retry = META_RETRY_FIXED, .retry_fixed_ms = 3000 };
    for (unsigned i = 0; i < ARRAY_COUNT(versions); i++) {
        sdk_identify(&sdk, BYTES_LITERAL("HTTP"), bytes_from_text(versions[i]));
        cr_assert(grpc_settings_merge(&settings, &sdk, &group, false, &arena));
        cr_assert_eq(
            settings.backoff_policy->exponential_backoff->initial->seconds, i == 0 ? 3000 : 3);
    }
}

Test(grpc_settings, retry_by_group_and_language, .init = make, .fini = done)
{
    static const struct {
        uint8_t retry;
        uint64_t fixed_ms;
        const char *language;
        bool is_exponential;
        uint64_t first_ms, steps_or_max_s;
    } cases[] = {
        { META_RETRY_LADDER, 0, "JAVA", false, 10000, 16 },
        { META_RETRY_LADDER, 0, "HTTP", true, 10000, 7200 },
        { META_RETRY_EXPONENTIAL, 0, "JAVA", true, 10000, 7200 },
        { META_RETRY_FIXED, 2500, "GO", false, 2500, 1 },
        { META_RETRY_FIXED, 10000, "HTTP", true, 10000, 10 },
        { META_RETRY_FIXED, 0, "JAVA", false, 10000, 16 },
    };

    for (unsigned i = 0; i < ARRAY_COUNT(cases); i++) {
        group.retry = cases[i].retry;
        group.retry_fixed_ms = cases[i].fixed_ms;
        sdk_identify(&sdk, bytes_from_text(cases[i].language), BYTES_NONE);
        cr_assert(grpc_settings_merge(&settings, &sdk, &group, false, &arena));
        const PB(RetryPolicy) *policy = settings.backoff_policy;
        bool is_exponential =
            policy->strategy_case == PB_ENUM(RETRY_POLICY__STRATEGY_EXPONENTIAL_BACKOFF);
        cr_assert_eq(is_exponential, cases[i].is_exponential, "case %u", i);
        const Google__Protobuf__Duration *first = is_exponential
                                                      ? policy->exponential_backoff->initial
                                                      : policy->customized_backoff->next[0];
        cr_assert_eq((uint64_t)first->seconds * 1000 + (uint64_t)first->nanos / 1000000,
            cases[i].first_ms, "case %u", i);
        if (is_exponential)
            cr_assert_eq((uint64_t)policy->exponential_backoff->max->seconds,
                cases[i].steps_or_max_s, "case %u", i);
        else
            cr_assert_eq(policy->customized_backoff->n_next, cases[i].steps_or_max_s);
    }
    settings.user_agent = NULL;
    cr_assert(grpc_settings_merge(&settings, &sdk, &group, false, &arena));
}

Test(grpc_settings, no_memory, .init = make, .fini = done)
{
    unsigned refused = 0;

    for (size_t limit = 0; limit < 4000; limit += 16) {
        struct arena small;

        arena_init(&small, &mem, limit);
        refused += !grpc_settings_merge(&settings, &sdk, &group, false, &small);
        arena_deinit(&small);
    }
    cr_assert_gt(refused, 10);
    cr_assert_lt(refused, 250);
}

/* Go 5.1.3, which calls itself 5.0.1-rc1, would acknowledge after a failed dead letter. */
Test(grpc_settings, old_go_leaves_ordered_retries_to_the_server, .init = make, .fini = done)
{
    group.fifo = true;
    sdk_identify(&sdk, BYTES_LITERAL("GO"), BYTES_LITERAL("5.0.1-rc1"));
    cr_assert(grpc_settings_merge(&settings, &sdk, &group, false, &arena));
    cr_expect_not(subscription.fifo);
    sdk_identify(&sdk, BYTES_LITERAL("GO"), BYTES_LITERAL("5.1.4"));
    cr_assert(grpc_settings_merge(&settings, &sdk, &group, false, &arena));
    cr_expect(subscription.fifo);
}

Test(grpc_settings, names_the_collector_with_its_scheme, .init = make, .fini = done)
{
    static const struct {
        const char *text, *host;
        int scheme;
    } cases[] = { { "otel.example:4317", "otel.example", PB_ENUM(ADDRESS_SCHEME__DOMAIN_NAME) },
        { "192.0.2.7:4317", "192.0.2.7", PB_ENUM(ADDRESS_SCHEME__IPv4) },
        { "[2001:db8::7]:4317", "2001:db8::7", PB_ENUM(ADDRESS_SCHEME__IPv6) } };

    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        cr_assert(grpc_settings_is_collector(cases[i].text));
        cr_assert(grpc_settings_merge(&settings, &sdk, &group, false, &arena));
        cr_assert(grpc_settings_name_collector(&settings, cases[i].text, &arena));
        cr_assert(settings.metric->on);
        cr_assert_eq((int)settings.metric->endpoints->scheme, cases[i].scheme);
        cr_assert_eq(settings.metric->endpoints->n_addresses, 1);
        cr_assert_str_eq(settings.metric->endpoints->addresses[0]->host, cases[i].host);
        cr_assert_eq(settings.metric->endpoints->addresses[0]->port, 4317);
    }
}

Test(grpc_settings, metrics_stay_off_without_a_valid_collector, .init = make, .fini = done)
{
    static const char *const texts[] = { "", "otel", "otel:", ":4317", "otel:0", "otel:65536",
        "http://otel:4317", "a:4317,b:4317", "0.0.0.0:4317", "[::]:4317", "192.0.2:4317",
        "2001:db8::7:4317" };

    for (size_t i = 0; i < ARRAY_COUNT(texts); i++) {
        cr_assert(!grpc_settings_is_collector(texts[i]), "%s", texts[i]);
        cr_assert(grpc_settings_merge(&settings, &sdk, &group, false, &arena));
        cr_assert(grpc_settings_name_collector(&settings, texts[i], &arena));
        cr_assert(!settings.metric->on);
        cr_assert_null(settings.metric->endpoints);
    }
}
