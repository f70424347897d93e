/* See name_rule.h. */
#include "meta/state/rules/name_rule.h"

#include "net/proto/format.h"
#include "net/proto/limits.h"

#define ACCESS_KEY_BYTES_MAX NAME_BYTES_MAX
#define AND_CLASSIC          ", and also '%' and '|' after its first character"

static const char *const topic_reserved[] = { "TBW102", "BenchmarkTest", "SELF_TEST_TOPIC",
    "OFFSET_MOVED_EVENT", "SCHEDULE_TOPIC_XXXX", "RMQ_SYS_TRANS_HALF_TOPIC", "RMQ_SYS_TRACE_TOPIC",
    "RMQ_SYS_TRANS_OP_HALF_TOPIC" };
static const char *const topic_reserved_prefixes[] = { "rmq_sys_", "rocketmq-broker-",
    "rocketmq-proxy-" };
static const char topic_reserved_suffix[] = "_REPLY_TOPIC";
static const char *const group_reserved[] = { "DEFAULT_CONSUMER", "DEFAULT_PRODUCER",
    "TOOLS_CONSUMER", "FILTERSRV_CONSUMER", "__MONITOR_CONSUMER", "CLIENT_INNER_PRODUCER",
    "SELF_TEST_P_GROUP", "SELF_TEST_C_GROUP", "CID_ONS-HTTP-PROXY", "CID_ONSAPI_PERMISSION",
    "CID_ONSAPI_OWNER", "CID_ONSAPI_PULL", "CID_RMQ_SYS_TRANS" };
static const char *const group_reserved_prefixes[] = { "CID_RMQ_SYS_", "CID_HOUSEKEEPING" };

/* Letters, digits, and those of `others`. */
static bool consists_of(struct bytes name, const char *others)
{
    for (size_t i = 0; i < name.size_bytes; i++) {
        uint8_t c = name.base[i];
        bool is_letter = (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z');

        if (!is_letter && (c < '0' || c > '9') && memchr(others, c, strlen(others)) == NULL)
            return false;
    }
    return true;
}

static bool is_one_of(struct bytes name, const char *const *list, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        if (bytes_equal_text(name, list[i]))
            return true;
    }
    return false;
}

static bool begins_with_one_of(struct bytes name, const char *const *list, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        struct bytes prefix = bytes_from_text(list[i]);

        if (name.size_bytes >= prefix.size_bytes &&
            memcmp(name.base, prefix.base, prefix.size_bytes) == 0)
            return true;
    }
    return false;
}

static bool ends_with(struct bytes name, struct bytes suffix)
{
    return name.size_bytes >= suffix.size_bytes &&
           memcmp(name.base + name.size_bytes - suffix.size_bytes, suffix.base,
               suffix.size_bytes) == 0;
}

const char *name_rule_instance(struct bytes name)
{
    if (name.size_bytes == 0 || name.size_bytes > NAME_RULE_INSTANCE_BYTES_MAX)
        return "an instance's name has 1 to 64 characters";
    if (!consists_of(name, "_-"))
        return "an instance's name has letters, digits, '_' and '-' only";
    return NULL;
}

const char *name_rule_broker(struct bytes name)
{
    if (name.size_bytes == 0 || name.size_bytes > NAME_RULE_INSTANCE_BYTES_MAX)
        return "a broker name has 1 to 64 characters";
    if (!consists_of(name, "_-."))
        return "a broker name has only letters, digits, '_', '-' and '.'";
    return NULL;
}

/* Names that begin with % belong to the system: dead letters and retries. */
static bool is_classic_name(struct bytes name)
{
    return consists_of(bytes_make(name.base, 1), "_-") && consists_of(name, "_-%|");
}

const char *name_rule_topic(struct bytes name, uint32_t format)
{
    if (name.size_bytes == 0 || name.size_bytes > TOPIC_NAME_BYTES_MAX)
        return "a topic's name has 1 to 128 characters";
    if (format < FORMAT_CLASSIC && !consists_of(name, "_-"))
        return "a topic's name has letters, digits, '_' and '-' only";
    if (!is_classic_name(name))
        return "a topic's name has letters, digits, '_' and '-' only" AND_CLASSIC;
    if (format >= FORMAT_CLASSIC && bytes_equal_text(name, "RMQ_SYS_TRACE_TOPIC"))
        return NULL;
    if (format >= FORMAT_SETTINGS && bytes_equal_text(name, "BenchmarkTest"))
        return NULL;
    if (is_one_of(name, topic_reserved, ARRAY_COUNT(topic_reserved)) ||
        begins_with_one_of(name, topic_reserved_prefixes, ARRAY_COUNT(topic_reserved_prefixes)) ||
        ends_with(name, bytes_make(topic_reserved_suffix, sizeof(topic_reserved_suffix) - 1)))
        return "this topic name is reserved for the system";
    return NULL;
}

const char *name_rule_group(struct bytes name, uint32_t format)
{
    if (name.size_bytes == 0 || name.size_bytes > GROUP_NAME_BYTES_MAX)
        return "a group's name has 1 to 120 characters";
    if (format < FORMAT_CLASSIC && !consists_of(name, "_-"))
        return "a group's name has letters, digits, '_' and '-' only";
    if (!is_classic_name(name))
        return "a group's name has letters, digits, '_' and '-' only" AND_CLASSIC;
    if (is_one_of(name, group_reserved, ARRAY_COUNT(group_reserved)) ||
        begins_with_one_of(name, group_reserved_prefixes, ARRAY_COUNT(group_reserved_prefixes)))
        return "this group name is reserved for the system";
    return NULL;
}

/* Applications that come from RocketMQ keep their keys, which often have these characters. A first
 * '-' would look like a flag, and a key of dots like a step in the console's paths. */
const char *name_rule_access_key(struct bytes name, uint32_t format)
{
    if (name.size_bytes == 0 || name.size_bytes > ACCESS_KEY_BYTES_MAX)
        return "an access key has 1 to 255 characters";
    if (format < FORMAT_MIRROR)
        return consists_of(name, "") ? NULL : "an access key has letters and digits only";
    if (!consists_of(bytes_make(name.base, 1), "_") || !consists_of(name, "_-."))
        return "an access key has letters, digits and '_', and also '-' and '.' after its first "
               "character";
    return NULL;
}
