/* See growth.h. The state machine applies these rules, so they are part of the format. */
#include "net/proto/growth.h"

#include "net/proto/layout.h"

static const struct {
    const char *name, *text;
} bars[] = { { NULL, NULL },
#define GROWTH_ROW(NAME, name, text) { name, text },
    GROWTH_BARS(GROWTH_ROW)
#undef GROWTH_ROW
};

const char *growth_bar_name(enum growth_bar bar)
{
    return bars[bar].name;
}

const char *growth_bar_text(enum growth_bar bar)
{
    return bars[bar].text;
}

bool growth_bar_yields_to_consent(enum growth_bar bar)
{
    return bar >= GROWTH_BAR_NEVER;
}

bool growth_type_can_grow(uint8_t type)
{
    return type != META_TOPIC_FIFO && type != META_TOPIC_LITE && type != META_TOPIC_PRIORITY;
}

/* Returns the use that leaves a topic out of its instance's consent. */
static enum growth_bar bar_of_uses(uint8_t uses)
{
    if ((uses & META_USE_ORDERLY) != 0)
        return GROWTH_BAR_ORDERLY;
    if ((uses & META_USE_BROADCAST) != 0)
        return GROWTH_BAR_BROADCAST;
    if ((uses & META_USE_ASSIGNED) != 0)
        return GROWTH_BAR_ASSIGNED;
    return (uses & META_USE_ORDERED) != 0 ? GROWTH_BAR_ORDERED : GROWTH_FREE;
}

/* Returns what keeps the server from sending to added queues. */
static enum growth_bar bar_of_sends(
    const struct meta_topic *topic, const struct meta_instance *instance)
{
    if (!growth_type_can_grow(topic->type))
        return GROWTH_BAR_TYPE;
    if (topic->mirror == META_MIRROR_FOLLOWING)
        return GROWTH_BAR_MIRROR;
    if (topic->write_queue_count != 0)
        return GROWTH_BAR_DRAINING;
    if (topic->growth == META_GROWTH_AUTO)
        return GROWTH_FREE;
    if (topic->growth == META_GROWTH_NEVER)
        return GROWTH_BAR_NEVER;
    if (meta_topic_open_queues(topic) == 1)
        return GROWTH_BAR_SINGLE;
    /* The server keeps message groups in their queues, so an ordered group alone is no bar. */
    if (topic->growth == META_GROWTH_DEFAULT && (topic->uses & ~META_USE_ORDERED) == 0)
        return GROWTH_FREE;
    if (instance->auto_queues == META_SWITCH_ON || bar_of_uses(topic->uses) != GROWTH_FREE)
        return bar_of_uses(topic->uses);
    return topic->growth == META_GROWTH_DEFAULT ? GROWTH_BAR_PULLED : GROWTH_BAR_FIXED;
}

enum growth_bar growth_bar_of(const struct meta_topic *topic, const struct meta_instance *instance)
{
    enum growth_bar bar = bar_of_sends(topic, instance);
    bool is_at_limit = topic->queue_count >= QUEUES_MAX ||
                       topic->placed_shards.size_bytes >= META_PLACED_QUEUES_MAX;

    return is_at_limit && (bar == GROWTH_FREE || bar > GROWTH_BAR_LIMIT) ? GROWTH_BAR_LIMIT : bar;
}

bool growth_has_consent(const struct meta_topic *topic, const struct meta_instance *instance)
{
    return bar_of_sends(topic, instance) == GROWTH_FREE &&
           (topic->growth == META_GROWTH_AUTO || (instance->auto_queues == META_SWITCH_ON &&
                                                     bar_of_uses(topic->uses) == GROWTH_FREE));
}

bool growth_can_open(const struct meta_topic *topic, const struct meta_instance *instance)
{
    if (topic->mirror == META_MIRROR_FOLLOWING)
        return false;
    if (topic->open_queue_count == 0)
        return topic->classic_queue_count != 0 && growth_has_consent(topic, instance);
    /* Without a limit for classic producers, it was a user who asked for the closed queues. */
    return topic->classic_queue_count == 0 || bar_of_sends(topic, instance) == GROWTH_FREE;
}

const char *growth_check_topic(const struct meta_topic *topic)
{
    uint32_t count_max = u32_max(u32_max(topic->initial_queue_count, topic->asked_queue_count),
        u32_max(topic->open_queue_count, topic->classic_queue_count));

    if (topic->growth == META_GROWTH_AUTO && !growth_type_can_grow(topic->type))
        return "a FIFO, LITE or PRIORITY topic cannot grow by itself, because its messages are "
               "tied to their queues: give a number of queues";
    if (count_max != 0 && count_max >= topic->queue_count)
        return "a topic that has grown has more queues than before";
    if (topic->retention_ms != 0 && topic->retention_ms < META_RETENTION_MS_MIN)
        return "a retention is one minute or more";
    return NULL;
}

const char *growth_check_layout(
    const struct meta_topic *topic, const struct meta_instance *instance)
{
    uint32_t shard_count = instance != NULL ? instance->shard_count : SHARDS_PER_INSTANCE_MAX;
    const struct layout layout = layout_of_topic(
        topic, instance != NULL ? meta_instance_initial_shards(instance) : shard_count);
    size_t table_count = layout.placed.size_bytes;

    if (layout_shard_end(layout) > shard_count || topic->shard_base >= layout.span)
        return "a topic's queues are in shards that its instance has";
    if (topic->grown_ms > INT64_MAX)
        return "a topic's time of growth is out of range";
    if (table_count == 0)
        return NULL;
    /* A table that is too short would repeat, and the next growth would move those queues. */
    if (layout.placed_first >= layout.queue_count ||
        table_count != u64_min(layout.queue_count - layout.placed_first, META_PLACED_QUEUES_MAX))
        return "a topic's table has one shard for each placed queue";
    if (topic->type == META_TOPIC_LITE || topic->type == META_TOPIC_PRIORITY)
        return "a LITE or PRIORITY topic has no placed queues";
    return NULL;
}

const char *growth_check_shards(const struct meta_instance *instance)
{
    if (instance->initial_shard_count != 0 &&
        (instance->initial_shard_count >= instance->shard_count ||
            instance->shard_count > SHARDS_PER_INSTANCE_MAX))
        return "an instance that has grown has more shards than before, and at most 256";
    return instance->grown_ms > INT64_MAX ? "an instance's time of growth is out of range" : NULL;
}
