/* Why each value: producers throw on any back-off but an exponential one, on max_body_size 0 they
 * refuse every message; consumers throw on none, and on an empty list; long_polling_timeout 0 makes
 * push consumers spin. The retry ladder is Apache's without its first two steps: 10 s first.
 * Node.js reads exponential policies only. */
#include "compute/gateway/grpc/grpc_settings.h"

#include <apache/rocketmq/v2/service.pb-c.h>

#include "base/text.h"
#include "compute/broker/consume/consume.h"
#include "net/proto/lite.h"
#include "compute/gateway/grpc/grpc_private.h"
#include "compute/shard/core/ops/retry.h"
#include "net/proto/group_defaults.h"
#include "net/proto/networks.h"

#define PRODUCER_ATTEMPTS 3
#define PRODUCER_WAIT_MS  10
#define THROTTLED_WAIT_MS 200 /* clients wait twice and four times that: over a quota's second */

static Google__Protobuf__Duration *settings_duration(struct arena *arena, uint64_t ms)
{
    Google__Protobuf__Duration *duration =
        (Google__Protobuf__Duration *)arena_alloc(arena, sizeof(*duration));

    if (duration == NULL)
        return NULL;
    *duration = (Google__Protobuf__Duration)GOOGLE__PROTOBUF__DURATION__INIT;
    duration->seconds = (int64_t)(ms / 1000);
    duration->nanos = (int32_t)(ms % 1000) * 1000000;
    return duration;
}

static PB(RetryPolicy) * settings_policy(struct arena *arena, int32_t max_attempts)
{
    PB(RetryPolicy) *policy = (PB(RetryPolicy) *)arena_alloc(arena, sizeof(*policy));

    if (policy == NULL)
        return NULL;
    *policy = (PB(RetryPolicy))PB_INIT(RETRY_POLICY);
    policy->max_attempts = max_attempts;
    return policy;
}

static bool settings_exponential(
    PB(RetryPolicy) * policy, struct arena *arena, uint64_t initial_ms, uint64_t max_ms)
{
    PB(ExponentialBackoff) *backoff =
        (PB(ExponentialBackoff) *)arena_alloc(arena, sizeof(*backoff));

    if (backoff == NULL)
        return false;
    *backoff = (PB(ExponentialBackoff))PB_INIT(EXPONENTIAL_BACKOFF);
    backoff->initial = settings_duration(arena, initial_ms);
    backoff->max = settings_duration(arena, max_ms);
    backoff->multiplier = 2;
    policy->strategy_case = PB_ENUM(RETRY_POLICY__STRATEGY_EXPONENTIAL_BACKOFF);
    policy->exponential_backoff = backoff;
    return backoff->initial != NULL && backoff->max != NULL;
}

static bool settings_customized(
    PB(RetryPolicy) * policy, struct arena *arena, const uint64_t *steps_ms, uint32_t step_count)
{
    PB(CustomizedBackoff) *backoff = (PB(CustomizedBackoff) *)arena_alloc(arena, sizeof(*backoff));
    Google__Protobuf__Duration **next =
        (Google__Protobuf__Duration **)arena_alloc(arena, step_count * sizeof(*next));

    if (backoff == NULL || next == NULL)
        return false;
    for (uint32_t i = 0; i < step_count; i++) {
        next[i] = settings_duration(arena, steps_ms[i]);
        if (next[i] == NULL)
            return false;
    }
    *backoff = (PB(CustomizedBackoff))PB_INIT(CUSTOMIZED_BACKOFF);
    backoff->n_next = step_count;
    backoff->next = next;
    policy->strategy_case = PB_ENUM(RETRY_POLICY__STRATEGY_CUSTOMIZED_BACKOFF);
    policy->customized_backoff = backoff;
    return true;
}

static bool settings_consumer_backoff(PB(Settings) * settings, const struct sdk *sdk,
    const struct view_group *group, struct arena *arena)
{
    PB(RetryPolicy) *policy = settings->backoff_policy;
    bool is_exponential = sdk_has(sdk, SDK_NEEDS_EXPONENTIAL_RETRY);
    uint64_t steps_ms[RETRY_LADDER_STEPS];

    if (group->retry == META_RETRY_FIXED && group->retry_fixed_ms > 0) {
        steps_ms[0] = group->retry_fixed_ms;
        /* An ordered consumer waits by itself, so no call of it can be corrected. */
        if (group->fifo && sdk_has(sdk, SDK_MISREADS_SECONDS))
            steps_ms[0] *= 1000;
        return is_exponential ? settings_exponential(policy, arena, steps_ms[0], steps_ms[0])
                              : settings_customized(policy, arena, steps_ms, 1);
    }
    if (is_exponential || group->retry == META_RETRY_EXPONENTIAL)
        return settings_exponential(policy, arena, RETRY_EXPONENTIAL_MS, RETRY_EXPONENTIAL_MS_MAX);
    for (uint32_t i = 0; i < RETRY_LADDER_STEPS; i++)
        steps_ms[i] = retry_ladder_ms(i);
    return settings_customized(policy, arena, steps_ms, RETRY_LADDER_STEPS);
}

/* A consumer that is told that its group is ordered retries a message by itself, and then moves it
 * to the dead letters. Any other consumer gives each failed message back, and the shard makes the
 * dead letter. That keeps the order too, if the consumer gets one message at a time. */
static bool may_retry_locally(const struct sdk *sdk)
{
    if (!sdk_has(sdk, SDK_ACKS_FAILED_DEAD_LETTER))
        return true;
    ASSERT(sdk_has(sdk, SDK_NEEDS_SINGLE_ORDERED));
    return false;
}

static bool settings_merge_subscription(PB(Settings) * settings, const struct sdk *sdk,
    const struct view_group *group, struct arena *arena)
{
    PB(Subscription) *subscription = settings->subscription;
    const struct view_group ordered = consume_lite_group(group);

    if (settings->has_client_type_case != 0 && grpc_settings_is_lite(settings->client_type))
        group = &ordered;
    subscription->has_fifo_case = PB_ENUM(SUBSCRIPTION__HAS_FIFO_FIFO);
    subscription->fifo = group->fifo && may_retry_locally(sdk);
    subscription->has_receive_batch_size_case =
        PB_ENUM(SUBSCRIPTION__HAS_RECEIVE_BATCH_SIZE_RECEIVE_BATCH_SIZE);
    subscription->receive_batch_size = RECEIVE_MESSAGES_MAX;
    subscription->long_polling_timeout = settings_duration(arena, SETTINGS_POLL_MS);
    subscription->has_lite_subscription_quota_case =
        PB_ENUM(SUBSCRIPTION__HAS_LITE_SUBSCRIPTION_QUOTA_LITE_SUBSCRIPTION_QUOTA);
    subscription->lite_subscription_quota = LITE_CLIENT_MAX;
    subscription->has_max_lite_topic_size_case =
        PB_ENUM(SUBSCRIPTION__HAS_MAX_LITE_TOPIC_SIZE_MAX_LITE_TOPIC_SIZE);
    subscription->max_lite_topic_size = LITE_NAME_BYTES_MAX;
    settings->backoff_policy = settings_policy(arena, (int32_t)group->max_attempts);
    return subscription->long_polling_timeout != NULL && settings->backoff_policy != NULL &&
           settings_consumer_backoff(settings, sdk, group, arena);
}

bool grpc_settings_merge(PB(Settings) * settings, const struct sdk *sdk,
    const struct view_group *group, bool has_quota, struct arena *arena)
{
    static const struct view_group fresh = { .max_attempts = GROUP_ATTEMPTS_DEFAULT,
        .retry = META_RETRY_LADDER };
    PB(Metric) *metric = (PB(Metric) *)arena_alloc(arena, sizeof(*metric));

    if (metric == NULL)
        return false;
    *metric = (PB(Metric))PB_INIT(METRIC);
    settings->metric = metric; /* off, until grpc_settings_name_collector() */
    if (settings->pub_sub_case == PB_ENUM(SETTINGS__PUB_SUB_SUBSCRIPTION))
        return settings_merge_subscription(settings, sdk, group == NULL ? &fresh : group, arena);
    settings->publishing->max_body_size = BODY_BYTES_MAX;
    settings->publishing->validate_message_type = true;
    /* Go replaces what its user has set by what it hears. */
    int32_t attempts =
        settings->backoff_policy == NULL ? 0 : settings->backoff_policy->max_attempts;
    settings->backoff_policy = settings_policy(arena, attempts > 0 ? attempts : PRODUCER_ATTEMPTS);
    return settings->backoff_policy != NULL &&
           settings_exponential(settings->backoff_policy, arena,
               has_quota ? THROTTLED_WAIT_MS : PRODUCER_WAIT_MS, 1000);
}

unsigned grpc_settings_scheme(const char *host)
{
    if (strchr(host, ':') != NULL)
        return PB_ENUM(ADDRESS_SCHEME__IPv6);
    return host[0] != 0 && host[strspn(host, "0123456789.")] == 0
               ? PB_ENUM(ADDRESS_SCHEME__IPv4)
               : PB_ENUM(ADDRESS_SCHEME__DOMAIN_NAME);
}

static bool collector_parse(const char *text, struct env_address *out)
{
    uint8_t ip[16];

    if (text_parse_address(bytes_from_text(text), out->host, sizeof(out->host), &out->port) !=
            STATUS_OK ||
        out->port == 0)
        return false;
    if (grpc_settings_scheme(out->host) == PB_ENUM(ADDRESS_SCHEME__DOMAIN_NAME))
        return true;
    /* A collector's own configuration has a wildcard address, which is easily copied. */
    return networks_parse_address(bytes_from_text(out->host), ip) == STATUS_OK &&
           out->host[strspn(out->host, "0.:")] != 0;
}

bool grpc_settings_is_collector(const char *address)
{
    struct env_address parsed;

    return collector_parse(address, &parsed);
}

bool grpc_settings_name_collector(PB(Settings) * settings, const char *address, struct arena *arena)
{
    struct collector {
        struct env_address parsed;
        PB(Endpoints) endpoints;
        PB(Address) address;
        PB(Address) * list[1];
    };
    struct env_address parsed = { 0 };

    if (!collector_parse(address, &parsed))
        return true;
    struct collector *collector = (struct collector *)arena_alloc(arena, sizeof(*collector));
    if (collector == NULL)
        return false;
    *collector =
        (struct collector){ parsed, PB_INIT(ENDPOINTS), PB_INIT(ADDRESS), { &collector->address } };
    collector->address.host = collector->parsed.host;
    collector->address.port = parsed.port;
    collector->endpoints.scheme =
        (Apache__Rocketmq__V2__AddressScheme)grpc_settings_scheme(parsed.host);
    collector->endpoints.n_addresses = 1;
    collector->endpoints.addresses = collector->list;
    settings->metric->on = true;
    settings->metric->endpoints = &collector->endpoints;
    return true;
}

enum session_kind grpc_settings_kind(const PB(Settings) * settings)
{
    if (settings->pub_sub_case == PB_ENUM(SETTINGS__PUB_SUB_PUBLISHING))
        return SESSION_PRODUCER;
    return settings->has_client_type_case != 0 &&
                   (settings->client_type == PB_ENUM(CLIENT_TYPE__SIMPLE_CONSUMER) ||
                       settings->client_type == PB_ENUM(CLIENT_TYPE__LITE_SIMPLE_CONSUMER))
               ? SESSION_SIMPLE
               : SESSION_PUSH;
}

bool grpc_settings_is_lite(unsigned type)
{
    return type == PB_ENUM(CLIENT_TYPE__LITE_PUSH_CONSUMER) ||
           type == PB_ENUM(CLIENT_TYPE__LITE_SIMPLE_CONSUMER);
}
