/* See remoting_heartbeat.h. */
#include "compute/gateway/remoting/remoting_heartbeat.h"

#include <stdlib.h>
#include <strings.h>

#include "base/assert.h"
#include "base/text.h"
#include "compute/gateway/remoting/message/remoting_json.h"

static_assert(REMOTING_HEARTBEAT_GROUPS_MAX == 1024, "the sentences below name the limit");
static_assert(REMOTING_HEARTBEAT_SUBSCRIPTIONS_MAX == 1024, "the sentences below name the limit");
static_assert(MEMBER_DESCRIPTION_BYTES_MAX == 96 * 1024, "the sentences below name the limit");
static_assert(NAME_BYTES_MAX == 255, "the sentences below name the limit");

struct subscription {
    struct member_subscription base;
    int64_t version;
    uint32_t index; /* in the client's list */
};

static struct bytes text_of(const struct json_value *object, const char *key)
{
    return bytes_from_text(remoting_json_text(object, key));
}

static bool is_name(struct bytes name)
{
    for (size_t i = 0; i < name.size_bytes; i++) {
        if (name.base[i] < ' ' || name.base[i] == 0x7F)
            return false;
    }
    return name.size_bytes > 0 && name.size_bytes <= NAME_BYTES_MAX && text_is_utf8(name);
}

const char *remoting_heartbeat_client_fault(struct bytes client)
{
    return is_name(client) ? NULL : "a client id must have 1 to 255 bytes and no control character";
}

const char *remoting_heartbeat_filter(
    const struct json_value *json, struct member_subscription *out)
{
    const char *type = remoting_json_text(json, "expressionType");

    out->is_sql = strcmp(type, "SQL92") == 0;
    out->expression = text_of(json, "subString");
    if (!out->is_sql && out->expression.size_bytes == 0)
        out->expression = BYTES_LITERAL("*");
    return out->is_sql || type[0] == 0 || strcmp(type, "TAG") == 0
               ? NULL
               : "the type of a subscription must be TAG or SQL92";
}

static const char *model_name(uint8_t ordinal)
{
    return ordinal == 0 ? "BROADCASTING" : "CLUSTERING";
}

/* Returns the ordinal, or `fallback` for a value that is missing or unknown. */
static uint8_t enum_of(const struct json_value *object, const char *key,
    const char *(*name_of)(uint8_t ordinal), uint8_t count, uint8_t fallback)
{
    const char *name = remoting_json_text(object, key);
    int64_t ordinal = remoting_json_i64(object, key, count);

    for (uint8_t i = 0; i < count; i++) {
        if (ordinal == i || strcasecmp(name, name_of(i)) == 0)
            return i;
    }
    return fallback;
}

static int64_t version_of(const struct json_value *json)
{
    int64_t version = remoting_json_i64(json, "subVersion", 0);

    return version > 0 ? version : 0;
}

static int compare_subscriptions(const void *left, const void *right)
{
    const struct subscription *a = (const struct subscription *)left;
    const struct subscription *b = (const struct subscription *)right;
    int order = member_compare(a->base.topic, b->base.topic);

    return order != 0 ? order : (a->index > b->index) - (a->index < b->index);
}

static int compare_longest_first(const void *left, const void *right)
{
    size_t a = ((const struct subscription *)left)->base.expression.size_bytes;
    size_t b = ((const struct subscription *)right)->base.expression.size_bytes;

    return a != b ? (a < b) - (a > b) : compare_subscriptions(left, right);
}

/* Returns the number of subscriptions in `list`. One without a valid name is left out. */
static size_t read_subscriptions(
    const struct json_value *set, struct subscription *list, const char **refusal)
{
    size_t count = 0;

    for (uint32_t i = 0; i < json_count(set); i++) {
        const struct json_value *json = json_at(set, i);
        struct member_subscription base = { .topic = text_of(json, "topic") };
        const char *fault = remoting_heartbeat_filter(json, &base);

        if (fault != NULL) {
            *refusal = fault;
            base.is_sql = true;
            base.expression = REMOTING_HEARTBEAT_REFUSED("unknown type");
        }
        if (is_name(base.topic))
            list[count++] = (struct subscription){ base, version_of(json), i };
        else
            *refusal =
                "a subscribed topic's name must have 1 to 255 bytes and no control character";
    }
    return count;
}

/* Refuses the longest expressions until the description fits. Returns a bound of its size. */
static size_t fit_subscriptions(
    struct subscription *list, size_t count, size_t head_bytes, const char **refusal)
{
    const struct bytes mark = REMOTING_HEARTBEAT_REFUSED("too long");
    size_t size_bytes = head_bytes;

    for (size_t i = 0; i < count; i++)
        size_bytes += MEMBER_SUBSCRIPTION_EXTRA_BYTES + list[i].base.topic.size_bytes +
                      list[i].base.expression.size_bytes;
    if (size_bytes <= MEMBER_DESCRIPTION_BYTES_MAX)
        return size_bytes;
    *refusal = "a consumer's topics and expressions may have 96 KiB together";
    qsort(list, count, sizeof(*list), compare_longest_first);
    for (size_t i = 0; i < count && size_bytes > MEMBER_DESCRIPTION_BYTES_MAX; i++) {
        size_bytes = size_bytes - list[i].base.expression.size_bytes + mark.size_bytes;
        list[i].base.is_sql = true;
        list[i].base.expression = mark;
    }
    return size_bytes;
}

static enum status read_consumer(const struct json_value *json,
    struct member_description description, struct arena *arena,
    struct remoting_heartbeat_consumer *out)
{
    const struct json_value *set = remoting_json_get(json, "subscriptionDataSet");
    size_t count = json_count(set);

    if (count > REMOTING_HEARTBEAT_SUBSCRIPTIONS_MAX) {
        out->fault = "a consumer may subscribe to 1024 topics";
        return STATUS_OK;
    }
    struct subscription *list =
        (struct subscription *)arena_alloc(arena, (count + 1) * sizeof(*list));
    int64_t *versions = (int64_t *)arena_alloc(arena, (count + 1) * sizeof(*versions));
    if (list == NULL || versions == NULL)
        return STATUS_OVERLOAD;
    count = read_subscriptions(set, list, &out->refusal);
    size_t size_bytes =
        fit_subscriptions(list, count, member_description_bytes(&description), &out->refusal);
    if (size_bytes > MEMBER_DESCRIPTION_BYTES_MAX) {
        out->fault = out->refusal;
        return STATUS_OK;
    }
    qsort(list, count, sizeof(*list), compare_subscriptions);
    struct writer writer = writer_make(arena_space(arena, size_bytes), size_bytes);
    if (writer.base == NULL)
        return STATUS_OVERLOAD;
    description.is_broadcast = enum_of(json, "messageModel", model_name, 2, 1) == 0;
    description.type =
        enum_of(json, "consumeType", member_type_name, MEMBER_TYPE_COUNT, MEMBER_PUSHED);
    description.start =
        enum_of(json, "consumeFromWhere", member_start_name, MEMBER_START_COUNT, MEMBER_START_LAST);
    member_description_encode(&writer, &description);
    for (size_t i = 0; i < count; i++) {
        if (i + 1 < count && bytes_equal(list[i].base.topic, list[i + 1].base.topic))
            continue; /* the last subscription of a topic counts */
        member_subscription_encode(&writer, &list[i].base);
        versions[out->version_count++] = list[i].version;
    }
    ASSERT(!writer.failed);
    out->description = writer_slice(&writer);
    out->versions = versions;
    return STATUS_OK;
}

static enum status copy_text(struct arena *arena, struct bytes text, struct bytes *out)
{
    *out = arena_copy(arena, text);
    return out->base != NULL ? STATUS_OK : STATUS_OVERLOAD;
}

static enum status read_producers(
    const struct json_value *set, struct arena *arena, struct remoting_heartbeat *out)
{
    struct bytes *names =
        (struct bytes *)arena_alloc(arena, (json_count(set) + 1) * sizeof(*names));

    if (names == NULL)
        return STATUS_OVERLOAD;
    for (size_t i = 0; i < json_count(set); i++) {
        struct bytes name = text_of(json_at(set, i), "groupName");

        if (is_name(name)) /* no transaction can belong to another name */
            TRY(copy_text(arena, name, &names[out->producer_count++]));
    }
    out->producers = names;
    return STATUS_OK;
}

enum status remoting_heartbeat_decode(const struct json_value *json,
    struct member_description sender, struct arena *arena, struct remoting_heartbeat *out,
    const char **why)
{
    const struct json_value *producers = remoting_json_get(json, "producerDataSet");
    const struct json_value *set = remoting_json_get(json, "consumerDataSet");
    struct remoting_heartbeat heartbeat = { .is_partial =
                                                remoting_json_bool(json, "withoutSub", false) };

    *why = remoting_heartbeat_client_fault(text_of(json, "clientID"));
    if (u64_max(json_count(producers), json_count(set)) > REMOTING_HEARTBEAT_GROUPS_MAX)
        *why = "a client may have 1024 consumer groups and 1024 producer groups";
    if (*why != NULL)
        return STATUS_INVALID;
    TRY(copy_text(arena, text_of(json, "clientID"), &heartbeat.client));
    TRY(read_producers(producers, arena, &heartbeat));
    /* A namespace only causes a warning, so a strange one must not keep its client out. */
    if (sender.namespace_v2.size_bytes > 0 && !is_name(sender.namespace_v2))
        sender.namespace_v2 = BYTES_LITERAL("<invalid>");
    heartbeat.consumer_count = (uint32_t)json_count(set);
    struct remoting_heartbeat_consumer *consumers =
        (struct remoting_heartbeat_consumer *)arena_alloc(
            arena, (heartbeat.consumer_count + 1) * sizeof(*consumers));
    if (consumers == NULL)
        return STATUS_OVERLOAD;
    for (uint32_t i = 0; i < heartbeat.consumer_count; i++) {
        TRY(copy_text(arena, text_of(json_at(set, i), "groupName"), &consumers[i].group));
        TRY(read_consumer(json_at(set, i), sender, arena, &consumers[i]));
    }
    heartbeat.consumers = consumers;
    *out = heartbeat;
    return STATUS_OK;
}
