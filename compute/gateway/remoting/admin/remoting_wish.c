/* See remoting_wish.h. A wish that would change what happens to messages, and cannot be met, is
 * refused: none is dropped in silence. */
#include "compute/gateway/remoting/admin/remoting_wish.h"

#include "base/text.h"
#include "net/json.h"
#include "net/proto/group_defaults.h"
#include "net/proto/lite.h"

#define PERM_WRITE 2u
#define PERM_READ  4u

#define EXPIRATION "+lite.topic.expiration="

#define SAY(...)    ((void)text_format(why, REMOTING_WHY_BYTES, __VA_ARGS__), false)
#define TEXT(slice) (int)u64_min((slice).size_bytes, 64), (const char *)(slice).base

/* ---- topics ---------------------------------------------------------------------------------- */

static bool expiration_take(struct bytes value, struct meta_topic *topic, char *why)
{
    uint64_t minutes = 0;

    if (!bytes_equal_text(value, "-1") &&
        (text_parse_u64(value, &minutes) != STATUS_OK || minutes > UINT32_MAX))
        return SAY("lite.topic.expiration: give minutes, or -1 for never");
    topic->lite_ttl_ms = minutes == 0 ? META_LITE_TTL_NONE : minutes * 60000;
    return true;
}

static bool attribute_take(struct bytes attribute, struct meta_topic *topic, char *why)
{
    static const struct {
        const char *text;
        uint8_t type; /* 0: it changes nothing */
    } known[] = {
        { "+message.type=NORMAL", META_TOPIC_NORMAL },
        { "+message.type=FIFO", META_TOPIC_FIFO },
        { "+message.type=DELAY", META_TOPIC_DELAY },
        { "+message.type=TRANSACTION", META_TOPIC_TRANSACTION },
        { "+message.type=LITE", META_TOPIC_LITE },
        { "+message.type=PRIORITY", META_TOPIC_PRIORITY },
        { "+message.type=UNSPECIFIED", 0 },
        { "+queue.type=SimpleCQ", 0 },
        { "+cleanup.policy=DELETE", 0 },
        { "", 0 },
    };

    if (bytes_equal_text(attribute, "-lite.topic.expiration"))
        return expiration_take(BYTES_LITERAL("-1"), topic, why);
    if (attribute.size_bytes >= strlen(EXPIRATION) &&
        memcmp(attribute.base, EXPIRATION, strlen(EXPIRATION)) == 0)
        return expiration_take(bytes_after(attribute, strlen(EXPIRATION)), topic, why);
    for (unsigned i = 0; i < ARRAY_COUNT(known); i++) {
        if (bytes_equal_text(attribute, known[i].text)) {
            topic->type = known[i].type != 0 ? known[i].type : topic->type;
            return true;
        }
    }
    return SAY("the attribute \"%.*s\" is not supported: a topic takes +message.type= with NORMAL, "
               "FIFO, DELAY, TRANSACTION, LITE or PRIORITY, and " EXPIRATION,
        TEXT(attribute));
}

static bool attributes_take(struct bytes rest, struct meta_topic *topic, char *why)
{
    while (rest.size_bytes > 0) {
        const uint8_t *comma = (const uint8_t *)memchr(rest.base, ',', rest.size_bytes);
        size_t size_bytes = comma == NULL ? rest.size_bytes : (size_t)(comma - rest.base);

        if (!attribute_take(bytes_make(rest.base, size_bytes), topic, why))
            return false;
        rest = bytes_after(rest, size_bytes + (comma != NULL));
    }
    return true;
}

static bool number_of(const struct remoting_frame *request, const char *key, uint64_t *out)
{
    return text_parse_u64(remoting_frame_field(request, key), out) == STATUS_OK;
}

bool remoting_wish_topic(const struct remoting_frame *request, struct meta_topic *out, char *why)
{
    struct meta_topic topic = { .name = remoting_frame_field(request, "topic") };
    uint64_t read_count, write_count, perm;

    if (topic.name.size_bytes == 0 || topic.name.size_bytes > NAME_BYTES_MAX)
        return SAY("a topic's name has 1 to %d characters", TOPIC_NAME_BYTES_MAX);
    if (!number_of(request, "readQueueNums", &read_count) ||
        !number_of(request, "writeQueueNums", &write_count) ||
        u64_max(read_count, write_count) == 0 || u64_max(read_count, write_count) > QUEUES_MAX)
        return SAY("readQueueNums and writeQueueNums: a topic has 1 to %d queues", QUEUES_MAX);
    if (!number_of(request, "perm", &perm) || (perm & (PERM_READ | PERM_WRITE)) == 0)
        return SAY("perm: a topic may be read (4), written (2) or both (6)");
    topic.queue_count = (uint32_t)u64_max(read_count, write_count);
    topic.permission = (uint8_t)(((perm & PERM_READ) != 0 ? META_PERM_READ : 0) |
                                 ((perm & PERM_WRITE) != 0 ? META_PERM_WRITE : 0));
    if (!attributes_take(remoting_frame_field(request, "attributes"), &topic, why))
        return false;
    *out = topic;
    return true;
}

/* ---- groups ---------------------------------------------------------------------------------- */

/* Apache's own list, which a program sends that has made a policy and left it as it is. */
static bool is_default_ladder(const struct json_value *list)
{
    static const uint32_t ladder_s[] = { 1, 5, 10, 30, 60, 120, 180, 240, 300, 360, 420, 480, 540,
        600, 1200, 1800, 3600, 7200 };
    bool is_equal = json_count(list) == ARRAY_COUNT(ladder_s);

    for (unsigned i = 0; is_equal && i < ARRAY_COUNT(ladder_s); i++)
        is_equal = json_at_u64(list, i, 0) == ladder_s[i] * UINT64_C(1000);
    return is_equal;
}

static bool retry_take(const struct json_value *policy, struct meta_group *group, char *why)
{
    const struct json_value *list = json_get(json_get(policy, "customizedRetryPolicy"), "next");
    const struct json_value *growth = json_get(policy, "exponentialRetryPolicy");
    bool is_known = true;

    if (strcmp(json_get_text(policy, "type", ""), "EXPONENTIAL") == 0) {
        group->retry = META_RETRY_EXPONENTIAL;
        is_known = json_get_u64(growth, "initial", 5000) == 5000 &&
                   json_get_u64(growth, "max", 7200000) == 7200000 &&
                   json_get_u64(growth, "multiplier", 2) == 2;
    } else if (json_count(list) > 0 && !is_default_ladder(list)) {
        group->retry = META_RETRY_FIXED;
        group->retry_fixed_ms = json_at_u64(list, 0, 0);
        for (size_t i = 1; i < json_count(list); i++)
            is_known = is_known && json_at_u64(list, i, 0) == group->retry_fixed_ms;
    }
    return is_known || SAY("groupRetryPolicy: take CUSTOMIZED or EXPONENTIAL with their defaults, "
                           "or CUSTOMIZED with one interval for all retries");
}

struct group_attributes {
    bool has_lite_model, is_lite_exclusive, is_refused;
    char *why;
};

/* A key with "-" before it goes back to its default. */
static void group_attribute_visit(const char *key, const char *value, void *context)
{
    static const struct {
        const char *key, *value; /* the one that holds here; NULL: none changes anything */
    } known[] = {
        { "lite.bind.topic", NULL },
        { "lite.sub.client.max.event.cnt", NULL },
        { "lite.sub.client.quota", "2000" },
        { "lite.sub.reset.offset.exclusive", "false" },
        { "lite.sub.reset.offset.unsubscribe", "false" },
        { "priority.factor", "100" },
    };
    static_assert(LITE_CLIENT_MAX == 2000, "as in the table");
    struct group_attributes *attributes = (struct group_attributes *)context;
    bool is_default = key[0] == '-';
    const char *name = key + (is_default || key[0] == '+');

    if (strcmp(name, "lite.sub.model") == 0) {
        attributes->has_lite_model = true;
        attributes->is_lite_exclusive = !is_default && strcmp(value, "Exclusive") == 0;
        if (is_default || attributes->is_lite_exclusive || strcmp(value, "Shared") == 0)
            return;
    }
    for (unsigned i = 0; i < ARRAY_COUNT(known); i++) {
        if (strcmp(name, known[i].key) == 0 &&
            (is_default || known[i].value == NULL || strcmp(value, known[i].value) == 0))
            return;
    }
    attributes->is_refused = true;
    (void)text_format(attributes->why, REMOTING_WHY_BYTES,
        "the attribute \"%.64s=%.64s\" is not supported: a group takes +lite.sub.model with Shared "
        "or Exclusive, +lite.bind.topic, and the others with their defaults",
        key, value);
}

static bool group_take(
    const struct json_value *config, struct arena *arena, struct meta_group *group, char *why)
{
    int64_t retry_count = json_get_i64(config, "retryMaxTimes", GROUP_ATTEMPTS_DEFAULT - 1);

    group->name = arena_copy(arena, bytes_from_text(json_get_text(config, "groupName", "")));
    if (group->name.base == NULL || group->name.size_bytes == 0 ||
        group->name.size_bytes > NAME_BYTES_MAX)
        return SAY("groupName: a group's name has 1 to %d characters", GROUP_NAME_BYTES_MAX);
    if (!json_get_bool(config, "consumeEnable", true))
        return SAY("consumeEnable: a group cannot be disabled; stop its consumers, or delete it");
    if (retry_count < 0 || retry_count >= UINT32_MAX)
        return SAY("retryMaxTimes: a message is delivered again 0 to 999 times");
    group->fifo = json_get_bool(config, "consumeMessageOrderly", false);
    group->max_attempts = (uint32_t)retry_count + 1;
    return retry_take(json_get(config, "groupRetryPolicy"), group, why);
}

bool remoting_wish_group(const struct remoting_frame *request, struct arena *arena,
    struct meta_group *out, uint64_t *named, char *why)
{
    struct group_attributes attributes = { .why = why };
    struct meta_group group = { .retry = META_RETRY_LADDER };
    char error[JSON_ERROR_BYTES];
    struct json_value *config;

    if (json_parse(request->body, &config, error) != STATUS_OK)
        return SAY("the body is no SubscriptionGroupConfig: %s", error);
    json_each_scalar(json_get(config, "attributes"), group_attribute_visit, &attributes);
    bool is_good = !attributes.is_refused && group_take(config, arena, &group, why);
    json_release(config);
    if (!is_good)
        return false;
    group.is_lite_exclusive = attributes.is_lite_exclusive;
    *out = group;
    *named = attributes.has_lite_model ? GROUP_NAMES_LITE_MODEL : 0;
    return true;
}
