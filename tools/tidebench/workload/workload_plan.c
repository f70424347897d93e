/* Parses the lines of a plan. */
#include "tools/tidebench/workload/workload_plan.h"

#include "base/text.h"

#define WORDS_MAX 5

const struct workload_tag workload_tags[WORKLOAD_TAG_COUNT] = { { "created", 50 }, { "paid", 25 },
    { "shipped", 15 }, { "returned", 9 }, { "disputed", 1 } };

/* Returns the next word of `*text`, and moves `*text` past it. The word is empty at the end. */
static struct bytes take_word(const char **text, const char *separators)
{
    const char *start = *text + strspn(*text, separators);
    size_t size_bytes = strcspn(start, separators);

    *text = start + size_bytes;
    return bytes_make(start, size_bytes);
}

static enum status parse_number(struct bytes word, uint32_t min, uint32_t max, uint32_t *out)
{
    uint64_t value;

    if (text_parse_u64(word, &value) != STATUS_OK || value < min || value > max)
        return STATUS_INVALID;
    *out = (uint32_t)value;
    return STATUS_OK;
}

static enum status parse_choice(struct bytes word, const char *no, const char *yes, bool *out)
{
    if (!bytes_equal_text(word, no) && !bytes_equal_text(word, yes))
        return STATUS_INVALID;
    *out = bytes_equal_text(word, yes);
    return STATUS_OK;
}

static enum status parse_filter(const char *filter, uint8_t *out)
{
    unsigned tags = 0;

    if (strcmp(filter, "*") == 0) {
        *out = (1u << WORKLOAD_TAG_COUNT) - 1;
        return STATUS_OK;
    }
    while (*filter != 0) {
        struct bytes word = take_word(&filter, "|");
        unsigned index = 0;

        while (index < WORKLOAD_TAG_COUNT && !bytes_equal_text(word, workload_tags[index].name))
            index++;
        if (index == WORKLOAD_TAG_COUNT)
            return STATUS_INVALID;
        tags |= 1u << index;
    }
    *out = (uint8_t)tags;
    return STATUS_OK;
}

static enum status add_topic(struct workload_plan *plan, const struct bytes *words)
{
    struct workload_topic topic = { 0 };
    uint32_t weight;

    if (plan->topic_count == WORKLOAD_TOPICS_MAX ||
        !text_copy(topic.name, sizeof(topic.name), words[1]))
        return STATUS_INVALID;
    TRY(parse_number(words[2], 1, WORKLOAD_QUEUES_MAX, &topic.queue_count));
    TRY(parse_number(words[3], 1, UINT32_MAX, &weight));
    TRY(parse_choice(words[4], "normal", "delay", &topic.is_delayed));
    topic.weight_sum =
        weight + (plan->topic_count == 0 ? 0 : plan->topics[plan->topic_count - 1].weight_sum);
    plan->topics[plan->topic_count++] = topic;
    return STATUS_OK;
}

static enum status add_group(struct workload_plan *plan, const struct bytes *words)
{
    if (plan->group_count == WORKLOAD_GROUPS_MAX)
        return STATUS_INVALID;
    struct workload_group *group = &plan->groups[plan->group_count];
    if (!text_copy(group->name, sizeof(group->name), words[1]))
        return STATUS_INVALID;
    TRY(parse_number(words[2], 0, WORKLOAD_QUEUES_MAX, &group->retry_queue_count));
    TRY(parse_choice(words[3], "steady", "late", &group->is_late));
    plan->group_count++;
    return STATUS_OK;
}

static enum status add_subscription(struct workload_plan *plan, const struct bytes *words)
{
    struct workload_subscription added = { .queue = WORKLOAD_ALL_QUEUES };

    while (added.topic_index < plan->topic_count &&
           !bytes_equal_text(words[1], plan->topics[added.topic_index].name))
        added.topic_index++;
    if (added.topic_index == plan->topic_count || plan->group_count == 0)
        return STATUS_INVALID;
    struct workload_topic *topic = &plan->topics[added.topic_index];
    struct workload_group *group = &plan->groups[plan->group_count - 1];
    if (topic->reader_count == WORKLOAD_READERS_MAX ||
        group->subscription_count == WORKLOAD_SUBSCRIPTIONS_MAX ||
        workload_plan_subscription(group, added.topic_index) != NULL ||
        !text_copy(added.filter, sizeof(added.filter), words[2]))
        return STATUS_INVALID;
    TRY(parse_filter(added.filter, &added.tags));
    if (!bytes_equal_text(words[3], "all"))
        TRY(parse_number(words[3], 0, topic->queue_count - 1, &added.queue));
    added.reader_bit = (uint8_t)(1u << topic->reader_count);
    group->subscriptions[group->subscription_count] = added;
    topic->readers[topic->reader_count++] = &group->subscriptions[group->subscription_count++];
    return STATUS_OK;
}

enum status workload_plan_add(struct workload_plan *plan, const char *line)
{
    struct bytes words[WORDS_MAX + 1];
    unsigned count = 0;

    while (count < ARRAY_COUNT(words) && (words[count] = take_word(&line, " \n")).size_bytes > 0)
        count++;
    if (count == 5 && bytes_equal_text(words[0], "topic"))
        return add_topic(plan, words);
    if (count == 4 && bytes_equal_text(words[0], "group"))
        return add_group(plan, words);
    if (count == 4 && bytes_equal_text(words[0], "reads"))
        return add_subscription(plan, words);
    return STATUS_INVALID;
}

const struct workload_subscription *workload_plan_subscription(
    const struct workload_group *group, uint32_t topic_index)
{
    for (uint32_t i = 0; i < group->subscription_count; i++) {
        if (group->subscriptions[i].topic_index == topic_index)
            return &group->subscriptions[i];
    }
    return NULL;
}
