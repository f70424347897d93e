/* Turns the settings of several brokers into those of one instance and its topics. What has no
 * exact equivalent here becomes a note. See apache_build.h. */
#include "base/text.h"
#include "meta/state/rules/row_rule.h"
#include "tools/mirror/apache/apache_build.h"
#include "tools/mirror/apache/apache_names.h"

void apache_settings_read(struct apache_answers *answers, struct bytes lines)
{
    struct bytes table = apache_tables_setting(lines, "messageDelayLevel");
    struct bytes limit = apache_tables_setting(lines, "maxTransferCountOnMessageInMemory");
    char why[DELAY_LEVELS_WHY_BYTES];
    struct delay_levels levels;
    int64_t count;

    answers->has_settings = true;
    answers->max_pull_messages = PULL_MESSAGES_DEFAULT;
    if (remoting_parse_i64(limit, &count) && count > 0)
        answers->max_pull_messages = (uint32_t)u64_min((uint64_t)count, UINT32_MAX);
    if (table.size_bytes == 0)
        table = BYTES_LITERAL(DELAY_LEVELS_DEFAULT);
    if (delay_levels_parse(table, &levels, why))
        delay_levels_format(&levels, ',', answers->delay_levels);
    else
        mirror_catalog_note(answers->build->catalog, "delay_levels", "broker",
            answers->broker->name,
            "Its delay levels (messageDelayLevel) are not copied: %s. Set the levels that your "
            "producers need with `tidectl instance update --delay-levels`.",
            why);
}

static void levels_merge(struct apache_build *build)
{
    const struct apache_answers *first = &build->answers[0];

    for (const struct apache_answers *other = first; other < first + build->broker_count; other++) {
        if (other->delay_levels[0] == 0)
            return;
        if (strcmp(other->delay_levels, first->delay_levels) == 0)
            continue;
        mirror_catalog_note(build->catalog, "delay_levels", "delay levels", BYTES_NONE,
            "They are not copied, because the brokers disagree about messageDelayLevel: %s has %s, "
            "and %s has %s. Choose one table with `tidectl instance update --delay-levels`.",
            first->broker->name_text, first->delay_levels, other->broker->name_text,
            other->delay_levels);
        return;
    }
    memcpy(build->catalog->delay_levels, first->delay_levels, sizeof(first->delay_levels));
}

/* A consumer still gets no more messages than it asks for, so the highest limit is safe. */
static void pull_limit_merge(struct apache_build *build)
{
    uint32_t lowest = UINT32_MAX, highest = 0;

    for (uint32_t i = 0; i < build->broker_count; i++) {
        lowest = (uint32_t)u64_min(lowest, build->answers[i].max_pull_messages);
        highest = u32_max(highest, build->answers[i].max_pull_messages);
    }
    build->catalog->max_pull_messages = (uint32_t)u64_min(highest, PULL_MESSAGES_MAX);
    if (highest > PULL_MESSAGES_MAX)
        mirror_catalog_note(build->catalog, "pull_limit", "pull limit", BYTES_NONE,
            "A broker allows %u messages in a pull (maxTransferCountOnMessageInMemory). The "
            "instance gets the highest limit that it can have, which is %u.",
            highest, PULL_MESSAGES_MAX);
    else if (lowest != highest)
        mirror_catalog_note(build->catalog, "pull_limit", "pull limit", BYTES_NONE,
            "The brokers allow between %u and %u messages in a pull "
            "(maxTransferCountOnMessageInMemory). The instance gets the highest of these limits.",
            lowest, highest);
}

void apache_settings_merge(struct apache_build *build)
{
    for (uint32_t i = 0; i < build->broker_count; i++) {
        if (!build->answers[i].has_settings)
            return;
    }
    levels_merge(build);
    pull_limit_merge(build);
}

/* A broker's permission is left out on purpose: operators close brokers one by one to stop the
 * producers before a switch, and that must not close queues here. */
void apache_settings_write_queues(struct apache_build *build, struct mirror_topic *topic)
{
    struct meta_topic wanted = { .type = topic->settings.type, .queue_count = topic->queue_count };
    const char *why = NULL;

    for (uint32_t i = 0; i < topic->queue_count; i++) {
        const struct mirror_queue *queue = &topic->queues[i];
        const struct apache_topic_row *row =
            apache_cluster_topic(apache_cluster_broker(build->cluster, queue->broker), topic->name);

        if (queue->id < row->write_count && wanted.write_queue_count++ != i)
            why = "only a topic's last queues can be closed for writing, and the queues are sorted "
                  "by broker";
    }
    if (wanted.write_queue_count == topic->queue_count)
        return;
    if (wanted.write_queue_count == 0)
        why = "a topic needs at least one write queue";
    else if (why == NULL)
        why = row_rule_write_queues(&wanted);
    if (why == NULL)
        topic->settings.write_queue_count = wanted.write_queue_count;
    else
        mirror_catalog_note(build->catalog, "write_queues", "topic", topic->name,
            "Producers write to %u of its %u queues at the source, but will write to all of them "
            "here: %s.",
            wanted.write_queue_count, topic->queue_count, why);
}
