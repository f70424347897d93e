/* See row_rule.h. */
#include "meta/state/rules/row_rule.h"

#include "net/proto/access_tenant.h"
#include "net/proto/growth.h"

#define ATTEMPTS_MAX    1000u
#define RENEW_MS_MAX    (12ull * 3600 * 1000)
#define FIXED_RETRY_MAX (24ull * 3600 * 1000)

#define LITE_TTL_MS_MIN 1000u
#define LITE_TTL_MS_MAX (3650ull * 24 * 3600 * 1000)

const char *row_rule_lite_ttl(const struct meta_topic *topic)
{
    if (topic->lite_ttl_ms == 0)
        return NULL;
    if (topic->type != META_TOPIC_LITE)
        return "only a topic of type LITE has a TTL for lite topics";
    return topic->lite_ttl_ms < LITE_TTL_MS_MIN || topic->lite_ttl_ms > LITE_TTL_MS_MAX
               ? "the TTL of lite topics is 1 s to 3650 days"
               : NULL;
}

const char *row_rule_write_queues(const struct meta_topic *topic)
{
    if (topic->write_queue_count > topic->queue_count)
        return "a topic cannot have more write queues than queues";
    if (meta_topic_write_queues(topic) == topic->queue_count)
        return NULL;
    if (topic->type == META_TOPIC_FIFO)
        return "a FIFO topic cannot have fewer write queues, because each message group must stay "
               "in its queue";
    if (topic->type == META_TOPIC_LITE)
        return "a LITE topic cannot have fewer write queues, because each lite topic must stay in "
               "its place";
    if (topic->type == META_TOPIC_PRIORITY)
        return "a PRIORITY topic cannot have fewer write queues, because each queue is a priority "
               "level";
    return NULL;
}

const char *row_rule_topic(const struct meta_topic *topic)
{
    if (topic->type < META_TOPIC_NORMAL || topic->type > META_TOPIC_MIXED)
        return "a topic's type is NORMAL, FIFO, DELAY, TRANSACTION, LITE or PRIORITY";
    if (topic->permission < META_PERM_READ)
        return "a topic's permission is read, write or both";
    if (topic->queue_count < 1 || topic->queue_count > QUEUES_MAX)
        return "a topic has 1 to 4096 queues";
    if (topic->ordered_queue_count > topic->queue_count)
        return "a topic's message groups lie in no more queues than it has";
    if (row_rule_write_queues(topic) != NULL)
        return row_rule_write_queues(topic);
    if (growth_check_topic(topic) != NULL)
        return growth_check_topic(topic);
    if ((topic->mirror == META_MIRROR_NONE) != (topic->mirror_source.size_bytes == 0) ||
        (topic->mirror == META_MIRROR_NONE && topic->mirror_queues.size_bytes > 0))
        return "a mirrored topic names its source, and no other topic does";
    if (topic->mirror != META_MIRROR_NONE && topic->type == META_TOPIC_LITE)
        return "a topic of type LITE cannot be mirrored";
    if (!access_tenant_cap_is_valid(
            (struct access_tenant_cap){ topic->max_send_tps, topic->cap_ceiling }))
        return ROW_RULE_CEILING;
    return topic->max_send_tps > CAPACITY_TPS_MAX ? ROW_RULE_TOPIC_CAP : row_rule_lite_ttl(topic);
}

const char *row_rule_group(const struct meta_group *group)
{
    if (group->max_attempts < 1 || group->max_attempts > ATTEMPTS_MAX)
        return "a group's messages are delivered 1 to 1000 times";
    if (group->retry == META_RETRY_FIXED &&
        (group->retry_fixed_ms < 1 || group->retry_fixed_ms > FIXED_RETRY_MAX))
        return "a fixed retry comes after 1 ms to 24 h";
    if (group->max_renew_ms > RENEW_MS_MAX)
        return "a delivery is renewed for 12 h at most";
    if (group->max_receive_tps > CAPACITY_TPS_MAX)
        return "a group's cap is 1 to 100000000 TPS";
    if (!access_tenant_cap_is_valid(
            (struct access_tenant_cap){ group->max_receive_tps, group->cap_ceiling }))
        return ROW_RULE_CEILING;
    return NULL;
}
