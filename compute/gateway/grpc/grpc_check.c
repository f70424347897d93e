/* See grpc_check.h. */
#include "compute/gateway/grpc/grpc_check.h"

#include <apache/rocketmq/v2/service.pb-c.h>

#include "base/bytes.h"
#include "base/text.h"
#include "compute/broker/validate.h"
#include "net/proto/limits.h"

#define CLIENT_PROPERTIES_MAX     32
#define CLIENT_PROPERTY_KEY_MAX   64
#define CLIENT_PROPERTY_VALUE_MAX 256
#define CLIENT_PROPERTY_BYTES_MAX 4096

#define CODE(name, number) static_assert(APACHE__ROCKETMQ__V2__CODE__##name == (number), #name);
#include "compute/broker/codes.def"
#undef CODE

uint32_t grpc_check_shard_number(const PB(MessageQueue) * queue)
{
    const char *name = queue->broker == NULL ? NULL : strrchr(queue->broker->name, '-');
    uint64_t number;

    if (name == NULL || name[1] != 's' ||
        text_parse_u64(bytes_from_text(name + 2), &number) != STATUS_OK ||
        number >= SHARDS_PER_INSTANCE_MAX)
        return UINT32_MAX;
    return (uint32_t)number;
}

/* ---- filters --------------------------------------------------------------------------------- */

bool grpc_check_filter(const PB(FilterExpression) * filter, struct arena *arena,
    struct filter *wanted, struct refusal *out)
{
    *wanted = (struct filter){ 0 };
    if (filter == NULL)
        return true;
    if (filter->type == PB_ENUM(FILTER_TYPE__SQL))
        return validate_sql_filter(bytes_from_text(filter->expression), arena, wanted, out);
    if (filter->type != PB_ENUM(FILTER_TYPE__TAG) &&
        filter->type != PB_ENUM(FILTER_TYPE__FILTER_TYPE_UNSPECIFIED))
        return refusal_set(out, CODE_ILLEGAL_FILTER_EXPRESSION, "the filter is of an unknown type");
    return validate_tag_filter(bytes_from_text(filter->expression), arena, wanted, out);
}

bool grpc_check_served_filter(struct request *request, const PB(FilterExpression) * filter,
    struct filter *wanted, struct refusal *out)
{
    if (!grpc_check_filter(filter, &request->arena, wanted, out))
        return false;
    if (wanted->sql != NULL && !broker_has_format(request->broker, FORMAT_TYPES))
        return refusal_set(out, CODE_UNSUPPORTED,
            "SQL92 filters need the cluster's newest format: run `tidectl cluster upgrade "
            "finalize`");
    return true;
}

/* ---- times ----------------------------------------------------------------------------------- */

uint64_t grpc_check_given_ms(const Google__Protobuf__Duration *duration)
{
    if (duration->seconds < 0 || duration->nanos < 0)
        return 0;
    if (duration->seconds > INT64_MAX / 1000000)
        return INT64_MAX / 1000;
    return (uint64_t)duration->seconds * 1000u + ((uint64_t)duration->nanos + 999999u) / 1000000u;
}

bool grpc_check_invisible(const Google__Protobuf__Duration *duration, uint64_t low_ms,
    uint64_t *out_ms, struct refusal *out)
{
    uint64_t ms = grpc_duration_ms(duration);

    if (duration == NULL)
        return refusal_set(out, CODE_ILLEGAL_INVISIBLE_TIME,
            "the invisible duration is missing (the invisibleTime is too small. min is %llu)",
            (unsigned long long)low_ms);
    if (!validate_invisible(
            duration->seconds < 0 || duration->nanos < 0 ? -1 : (int64_t)ms, low_ms, out))
        return false;
    *out_ms = ms;
    return true;
}

/* ---- settings -------------------------------------------------------------------------------- */

static bool is_property_key(const char *key)
{
    bool is_letter = (key[0] >= 'a' && key[0] <= 'z') || (key[0] >= 'A' && key[0] <= 'Z');

    if (key[strspn(key, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-.")] != 0)
        return false;
    return is_letter && strlen(key) <= CLIENT_PROPERTY_KEY_MAX && strncmp(key, "rocketmq.", 9) != 0;
}

static bool check_client_properties(const PB(Settings) * settings, struct refusal *out)
{
    size_t total_bytes = 0;

    if (settings->n_client_properties > CLIENT_PROPERTIES_MAX)
        return refusal_set(out, CODE_INVALID_CLIENT_PROPERTIES, "a client may have %u properties",
            CLIENT_PROPERTIES_MAX);
    for (size_t i = 0; i < settings->n_client_properties; i++) {
        const PB(Settings__ClientPropertiesEntry) *entry = settings->client_properties[i];
        size_t value_bytes = strlen(entry->value);

        total_bytes += strlen(entry->key) + value_bytes;
        if (!is_property_key(entry->key) || value_bytes > CLIENT_PROPERTY_VALUE_MAX ||
            total_bytes > CLIENT_PROPERTY_BYTES_MAX)
            return refusal_set(out, CODE_INVALID_CLIENT_PROPERTIES,
                "client property %zu is not valid: a letter, then letters, digits, _ . -, 64 in "
                "all, "
                "not beginning with rocketmq.; values of 256 bytes, 4 KiB together",
                i + 1);
    }
    return true;
}

bool grpc_check_client(const PB(Settings) * settings, struct refusal *out)
{
    if (settings->pub_sub_case != PB_ENUM(SETTINGS__PUB_SUB_PUBLISHING) &&
        settings->pub_sub_case != PB_ENUM(SETTINGS__PUB_SUB_SUBSCRIPTION))
        return refusal_set(out, CODE_UNRECOGNIZED_CLIENT_TYPE,
            "the settings carry neither publishing nor subscription");
    if (settings->has_client_type_case == PB_ENUM(SETTINGS__HAS_CLIENT_TYPE__NOT_SET))
        return true;
    bool is_publishing = settings->pub_sub_case == PB_ENUM(SETTINGS__PUB_SUB_PUBLISHING);
    if (settings->client_type == PB_ENUM(CLIENT_TYPE__PRODUCER))
        return is_publishing || refusal_set(out, CODE_UNRECOGNIZED_CLIENT_TYPE,
                                    "a producer's settings must be publishing settings");
    if (settings->client_type == PB_ENUM(CLIENT_TYPE__PUSH_CONSUMER) ||
        settings->client_type == PB_ENUM(CLIENT_TYPE__SIMPLE_CONSUMER) ||
        settings->client_type == PB_ENUM(CLIENT_TYPE__LITE_PUSH_CONSUMER) ||
        settings->client_type == PB_ENUM(CLIENT_TYPE__LITE_SIMPLE_CONSUMER))
        return !is_publishing || refusal_set(out, CODE_UNRECOGNIZED_CLIENT_TYPE,
                                     "a consumer's settings must be subscription settings");
    return refusal_set(out, CODE_UNRECOGNIZED_CLIENT_TYPE,
        "client type %d is not known: producer, or push, simple or lite consumer",
        (int)settings->client_type);
}

/* One valid subscription is enough, and the others are refused in their own receives. A running
 * consumer can add an invalid filter, and Java drops a route if a node refuses its settings. */
static bool check_subscriptions(
    const PB(Subscription) * all, struct arena *arena, struct refusal *out)
{
    struct filter filter;

    if (all->n_subscriptions == 0)
        return true;
    for (size_t i = 0; i < all->n_subscriptions; i++) {
        if (validate_topic(GRPC_NAME(all->subscriptions[i]->topic), out) &&
            grpc_check_filter(all->subscriptions[i]->expression, arena, &filter, out))
            return true;
    }
    const struct refusal why = *out;
    return why.code == CODE_ILLEGAL_FILTER_EXPRESSION &&
           refusal_set(out, why.code, "%s (expression format is not correct)", why.text);
}

bool grpc_check_settings(const PB(Settings) * settings, struct arena *arena, struct refusal *out)
{
    if (settings->pub_sub_case == PB_ENUM(SETTINGS__PUB_SUB_PUBLISHING)) {
        for (size_t i = 0; i < settings->publishing->n_topics; i++) {
            if (!validate_send_topic(GRPC_NAME(settings->publishing->topics[i]), out))
                return false;
        }
    } else if (!validate_group(GRPC_NAME(settings->subscription->group), out) ||
               !check_subscriptions(settings->subscription, arena, out)) {
        return false;
    }
    return check_client_properties(settings, out);
}
