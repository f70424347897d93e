/* See narrowing.h. */
#include "compute/broker/produce/narrowing.h"

#include "compute/ownership.h"

#define SLOTS         256u
#define CHOSEN_MAX    16u
#define CHOICE_AGE_NS UINT64_C(100000000)

struct choice {
    struct topic_id topic;
    uint64_t until_ns;
    uint32_t count; /* 0: all queues are used */
    uint16_t queues[CHOSEN_MAX];
};

struct narrowing {
    struct choice slots[SLOTS];
};

static bool are_local(
    struct broker *broker, struct instance_id instance, const struct layout_shards *shards)
{
    for (uint32_t i = 0; i < shards->count; i++) {
        const struct view_shard *row =
            cluster_view_shard_by_number(broker->view, instance, shards->numbers[i]);

        if (row == NULL || ownership_serving(broker->ownership, row->row.id) == NULL)
            return false;
    }
    return true;
}

static void choose(
    struct broker *broker, const struct view_topic *topic, struct layout layout, struct choice *out)
{
    uint64_t period = cluster_view_time_ms(broker->view) / NARROWING_PERIOD_MS;
    struct layout_shards used;

    *out =
        (struct choice){ .topic = topic->id, .until_ns = env_turn_ns(broker->env) + CHOICE_AGE_NS };
    layout.queue_count = view_topic_write_queues(topic);
    layout_used_shards(layout, &used);
    /* A user who has asked for queues expects them to be used, so a small cost is accepted. */
    if (used.count <= (topic->asked_queue_count != 0 ? 1 : 2) * NARROWING_SHARDS ||
        !are_local(broker, topic->instance, &used))
        return;
    for (uint32_t i = 0; i < NARROWING_SHARDS; i++) {
        uint32_t shard = used.numbers[layout_spread(period * NARROWING_SHARDS + i, used.count)];
        uint32_t queue = layout_queue(layout, shard, 0);

        for (uint32_t k = 0; k < CHOSEN_MAX / NARROWING_SHARDS && queue < layout.queue_count; k++) {
            out->queues[out->count++] = (uint16_t)queue;
            queue = layout_next_queue(layout, queue);
        }
    }
}

uint32_t narrowing_choose(struct broker *broker, const struct view_topic *topic,
    const struct layout *layout, uint32_t hash)
{
    if (broker->narrowing == NULL)
        broker->narrowing =
            (struct narrowing *)mem_alloc(broker->env->mem, sizeof(struct narrowing));
    struct choice *choice = &broker->narrowing->slots[topic->id.value % SLOTS];

    if (choice->topic.value != topic->id.value || env_turn_ns(broker->env) >= choice->until_ns)
        choose(broker, topic, *layout, choice);
    return choice->count == 0 ? hash : choice->queues[hash % choice->count];
}
