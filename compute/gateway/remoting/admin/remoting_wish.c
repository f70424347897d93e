/* See remoting_wish.h. A wish that would change what happens to messages, and cannot be met, is
 * refused: none is dropped in silence. */
#include "compute/gateway/remoting/admin/remoting_wish.h"

#include <strings.h>

#include "base/text.h"
#include "compute/gateway/remoting/message/remoting_json.h"
#include "net/proto/group_defaults.h"
#include "net/proto/lite.h"

#define PERM_WRITE 2u
#define PERM_READ  4u

#define BODY_BYTES_LIMIT (1u << 20) /* parsed JSON takes many times its size */

#define EXPIRATION "+lite.topic.expiration="
#define RETENTION  "+reserve.time="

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

static bool retention_take(struct bytes value, struct meta_topic *topic, char *why)
{
    uint64_t hours = 0;

    if (!bytes_equal_text(value, "-1") &&
        (text_parse_u64(value, &hours) != STATUS_OK || hours == 0 || hours > UINT32_MAX))
        return SAY("reserve.time: give 1 or more hours, or -1 for the instance's retention");
    topic->retention_ms = hours == 0 ? META_RETENTION_NONE : hours * 3600000;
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
        { "+message.type=MIXED", META_TOPIC_MIXED },
        { "+message.type=UNSPECIFIED", 0 },
        /* The queue type only selects the format of Apache's index files. */
        { "+queue.type=SimpleCQ", 0 },
        { "+queue.type=BatchCQ", 0 },
        { "-queue.type", 0 },
        { "+cleanup.policy=DELETE", 0 },
        { "-cleanup.policy", 0 },
        { "", 0 },
    };

    if (bytes_equal_text(attribute, "-reserve.time"))
        return retention_take(BYTES_LITERAL("-1"), topic, why);
    if (attribute.size_bytes >= strlen(RETENTION) &&
        memcmp(attribute.base, RETENTION, strlen(RETENTION)) == 0)
        return retention_take(bytes_after(attribute, strlen(RETENTION)), topic, why);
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
               "FIFO, DELAY, TRANSACTION, LITE, PRIORITY or MIXED, " RETENTION " and " EXPIRATION,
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

static bool name_take(struct bytes name, struct meta_topic *topic, char *why)
{
    topic->name = name;
    return (name.size_bytes > 0 && name.size_bytes <= NAME_BYTES_MAX) ||
           SAY("a topic's name has 1 to %d characters", TOPIC_NAME_BYTES_MAX);
}

/* A number that is missing is -1. */
static bool numbers_take(
    int64_t read_count, int64_t write_count, int64_t perm, struct meta_topic *topic, char *why)
{
    uint64_t count = u64_max((uint64_t)read_count, (uint64_t)write_count);

    if (count == 0 || count > QUEUES_MAX)
        return SAY("readQueueNums and writeQueueNums: a topic has 1 to %d queues", QUEUES_MAX);
    if (write_count == 0)
        return SAY(
            "writeQueueNums: a topic has at least 1 write queue; to stop all sends, set perm "
            "to 4");
    if (perm < 0 || (perm & (PERM_READ | PERM_WRITE)) == 0)
        return SAY("perm: a topic may be read (4), written (2) or both (6)");
    topic->queue_count = (uint32_t)count;
    topic->write_queue_count = (uint32_t)write_count;
    topic->permission = (uint8_t)(((perm & PERM_READ) != 0 ? META_PERM_READ : 0) |
                                  ((perm & PERM_WRITE) != 0 ? META_PERM_WRITE : 0));
    return true;
}

bool remoting_wish_topic(const struct remoting_frame *frame, struct meta_topic *out, char *why)
{
    struct meta_topic topic = { .type = 0 };

    if (!name_take(remoting_frame_field(frame, "topic"), &topic, why) ||
        !numbers_take(remoting_frame_number(frame, "readQueueNums", -1),
            remoting_frame_number(frame, "writeQueueNums", -1),
            remoting_frame_number(frame, "perm", -1), &topic, why) ||
        !attributes_take(remoting_frame_field(frame, "attributes"), &topic, why))
        return false;
    *out = topic;
    return true;
}

struct topic_attributes {
    struct meta_topic *topic;
    bool is_refused;
    char *why;
};

/* An exported topic has its attributes without a sign. */
static void topic_attribute_visit(const char *key, const char *value, void *context)
{
    struct topic_attributes *attributes = (struct topic_attributes *)context;
    char text[160];

    if (key[0] == '-')
        (void)text_format(text, sizeof(text), "%.64s", key);
    else
        (void)text_format(text, sizeof(text), "+%.64s=%.64s", key + (key[0] == '+'), value);
    if (!attributes->is_refused)
        attributes->is_refused =
            !attribute_take(bytes_from_text(text), attributes->topic, attributes->why);
}

/* Members that are missing have Apache's defaults. */
static bool topic_config_take(
    const struct json_value *config, struct arena *arena, struct remoting_wish *wish, char *why)
{
    struct meta_topic *topic = &wish->row.topic;
    struct topic_attributes attributes = { topic, false, why };
    struct bytes name = arena_copy(arena, bytes_from_text(remoting_json_text(config, "topicName")));

    wish->row.table = META_TABLE_TOPIC;
    if (!name_take(name.base == NULL ? BYTES_NONE : name, topic, why) ||
        !numbers_take(remoting_json_i64(config, "readQueueNums", 16),
            remoting_json_i64(config, "writeQueueNums", 16), remoting_json_i64(config, "perm", 6),
            topic, why))
        return false;
    json_each_scalar(remoting_json_get(config, "attributes"), topic_attribute_visit, &attributes);
    return !attributes.is_refused;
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
    const struct json_value *list =
        remoting_json_get(remoting_json_get(policy, "customizedRetryPolicy"), "next");
    const struct json_value *growth = remoting_json_get(policy, "exponentialRetryPolicy");
    bool is_known = true;

    if (strcasecmp(remoting_json_text(policy, "type"), "EXPONENTIAL") == 0) {
        group->retry = META_RETRY_EXPONENTIAL;
        is_known = remoting_json_i64(growth, "initial", 5000) == 5000 &&
                   remoting_json_i64(growth, "max", 7200000) == 7200000 &&
                   remoting_json_i64(growth, "multiplier", 2) == 2;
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
    int64_t retry_count = remoting_json_i64(config, "retryMaxTimes", GROUP_ATTEMPTS_DEFAULT - 1);

    group->name = arena_copy(arena, bytes_from_text(remoting_json_text(config, "groupName")));
    if (group->name.base == NULL || group->name.size_bytes == 0 ||
        group->name.size_bytes > NAME_BYTES_MAX)
        return SAY("groupName: a group's name has 1 to %d characters", GROUP_NAME_BYTES_MAX);
    if (retry_count < 0 || retry_count >= UINT32_MAX)
        return SAY("retryMaxTimes: a message is delivered again 0 to 999 times");
    if (remoting_json_i64(config, "retryQueueNums", 1) < 1)
        return SAY("retryQueueNums: TideMQ does not drop failed messages; give 1, and limit the "
                   "retries with retryMaxTimes or the consumer's maxReconsumeTimes");
    group->is_paused = !remoting_json_bool(config, "consumeEnable", true);
    group->fifo = remoting_json_bool(config, "consumeMessageOrderly", false);
    group->max_attempts = (uint32_t)retry_count + 1;
    return retry_take(remoting_json_get(config, "groupRetryPolicy"), group, why);
}

static bool group_config_take(
    const struct json_value *config, struct arena *arena, struct remoting_wish *wish, char *why)
{
    struct group_attributes attributes = { .why = why };

    wish->row.table = META_TABLE_GROUP;
    wish->row.group.retry = META_RETRY_LADDER;
    json_each_scalar(remoting_json_get(config, "attributes"), group_attribute_visit, &attributes);
    wish->row.group.is_lite_exclusive = attributes.is_lite_exclusive;
    wish->named = attributes.has_lite_model ? GROUP_NAMES_LITE_MODEL : 0;
    return !attributes.is_refused && group_take(config, arena, &wish->row.group, why);
}

static bool body_parse(
    const struct remoting_frame *frame, const char *what, struct json_value **out, char *why)
{
    char error[JSON_ERROR_BYTES];

    if (frame->body.size_bytes > BODY_BYTES_LIMIT)
        return SAY("the body has more than %u bytes: send a shorter list", BODY_BYTES_LIMIT);
    return json_parse(frame->body, out, error) == STATUS_OK ||
           SAY("the body is no %s: %s", what, error);
}

bool remoting_wish_group(const struct remoting_frame *frame, struct arena *arena,
    struct meta_group *out, uint64_t *named, char *why)
{
    struct remoting_wish wish;
    struct json_value *config = NULL;

    if (!body_parse(frame, "SubscriptionGroupConfig", &config, why))
        return false;
    memset(&wish, 0, sizeof(wish));
    bool is_good = group_config_take(config, arena, &wish, why);
    json_release(config);
    if (!is_good)
        return false;
    *out = wish.row.group;
    *named = wish.named;
    return true;
}

/* ---- whole requests -------------------------------------------------------------------------- */

static bool wishes_make(struct arena *arena, size_t count, struct remoting_wishes *out, char *why)
{
    if (count == 0 || count > REMOTING_WISHES_MAX)
        return SAY("a list has 1 to %u entries", REMOTING_WISHES_MAX);
    out->count = (uint32_t)count;
    out->at = (struct remoting_wish *)arena_alloc(arena, count * sizeof(*out->at));
    return out->at != NULL || SAY("out of memory for this request");
}

static bool list_take(
    const struct remoting_frame *frame, struct arena *arena, struct remoting_wishes *out, char *why)
{
    bool has_topics = out->type == META_TOPIC_ENSURE;
    struct json_value *body = NULL;
    char reason[REMOTING_WHY_BYTES];

    if (!body_parse(frame, "list", &body, why))
        return false;
    const struct json_value *list =
        remoting_json_get(body, has_topics ? "topicConfigList" : "groupConfigList");
    bool is_good = wishes_make(arena, json_count(list), out, why);
    for (uint32_t i = 0; is_good && i < out->count; i++) {
        const struct json_value *config = json_at(list, i);

        is_good = (has_topics ? topic_config_take(config, arena, &out->at[i], reason)
                              : group_config_take(config, arena, &out->at[i], reason)) ||
                  SAY("entry %u: %.320s; nothing was changed", i + 1, reason);
    }
    json_release(body);
    return is_good;
}

static bool one_take(const struct remoting_frame *frame, struct arena *arena,
    enum meta_command_type type, struct remoting_wish *wish, char *why)
{
    struct meta_row *row = &wish->row;

    row->table =
        type == META_TOPIC_ENSURE || type == META_TOPIC_DROP ? META_TABLE_TOPIC : META_TABLE_GROUP;
    if (type == META_TOPIC_ENSURE)
        return remoting_wish_topic(frame, &row->topic, why);
    if (type == META_GROUP_ENSURE)
        return remoting_wish_group(frame, arena, &row->group, &wish->named, why);
    if (type == META_TOPIC_DROP)
        return name_take(remoting_frame_field(frame, "topic"), &row->topic, why);
    row->group.name = remoting_frame_field(frame, "groupName");
    return (row->group.name.size_bytes > 0 && row->group.name.size_bytes <= NAME_BYTES_MAX) ||
           SAY("groupName: a group's name has 1 to %d characters", GROUP_NAME_BYTES_MAX);
}

bool remoting_wish_all(
    const struct remoting_frame *frame, struct arena *arena, struct remoting_wishes *out, char *why)
{
    static const struct {
        int32_t code;
        enum meta_command_type type;
        bool is_list;
    } calls[] = {
        { 17, META_TOPIC_ENSURE, false },
        { 18, META_TOPIC_ENSURE, true },
        { 200, META_GROUP_ENSURE, false },
        { 225, META_GROUP_ENSURE, true },
        { 215, META_TOPIC_DROP, false },
        { 207, META_GROUP_DROP, false },
    };

    for (size_t i = 0; i < ARRAY_COUNT(calls); i++) {
        if (calls[i].code != frame->code)
            continue;
        out->type = calls[i].type;
        if (calls[i].is_list)
            return list_take(frame, arena, out, why);
        return wishes_make(arena, 1, out, why) && one_take(frame, arena, out->type, out->at, why);
    }
    return SAY("request code %d changes no topic and no group", frame->code);
}
