/* See resent_queue.h. */
#include "compute/shard/core/state/resent_queue.h"

static uint32_t first_of_level(uint32_t level)
{
    return RESENT_LEVELS_FIRST + level * RESENT_LEVEL_SLOTS;
}

/* The queue at that index of the state, if it belongs to the topic and the level. */
static const struct shard_queue *level_queue_at(
    const struct shard_state *state, uint32_t index, struct topic_id topic, uint32_t level)
{
    const struct shard_queue *queue = index < state->queue_count ? state->queues[index] : NULL;

    if (queue == NULL || queue->topic.value != topic.value)
        return NULL;
    return queue->queue < first_of_level(level + 1) ? queue : NULL;
}

struct consumption *resent_queue_of_level(
    const struct shard_state *state, struct topic_id topic, struct group_id group, uint32_t level)
{
    const struct shard_queue *queue;

    if (level >= QUEUES_MAX)
        return NULL;
    for (uint32_t i = shard_state_queue_index(state, topic, first_of_level(level));
        (queue = level_queue_at(state, i, topic, level)) != NULL; i++) {
        struct consumption *found = shard_state_group(queue, group);

        if (found != NULL)
            return found;
    }
    return NULL;
}

/* A copy that died again does not name the queue of its send. That is the topic's highest queue in
 * this shard that is not above the priority. */
static uint32_t level_of(
    const struct shard_state *state, const struct record_receipt *from, uint32_t priority)
{
    if (from->queue < QUEUES_MAX)
        return from->queue;
    uint32_t end = shard_state_queue_index(
        state, from->topic, (uint32_t)u64_min((uint64_t)priority + 1, QUEUES_MAX));
    if (end == shard_state_queue_index(state, from->topic, 0))
        return QUEUES_MAX;
    return state->queues[end - 1]->queue;
}

enum status resent_queue_for_priority(const struct shard_state *state,
    const struct record_receipt *from, uint32_t priority, uint32_t *out)
{
    uint32_t level = level_of(state, from, priority);
    const struct consumption *own = resent_queue_of_level(state, from->topic, from->group, level);
    const struct shard_queue *queue;

    if (own != NULL || level == QUEUES_MAX) {
        *out = own != NULL ? own->queue->queue : queue_resent(from->group);
        return STATUS_OK;
    }
    uint32_t number = first_of_level(level);
    for (uint32_t i = shard_state_queue_index(state, from->topic, number);
        (queue = level_queue_at(state, i, from->topic, level)) != NULL && queue->queue == number &&
        queue->group_count > 0;
        i++)
        number++;
    if (number == first_of_level(level + 1))
        return STATUS_FULL;
    *out = number;
    return STATUS_OK;
}

enum status resent_queue_fold(
    struct shard_state *state, const struct record *record, bool has_queue, bool has_group)
{
    const struct record_message *message = &record->message;
    struct group_id id = record->move.group;

    if (queue_is_resent(message->queue) && queue_is_for(message->queue, id))
        return STATUS_OK;
    if (id.value != 0 && message->topic.value == topic_retry(id).value)
        return STATUS_OK;
    if (message->queue < RESENT_LEVELS_FIRST || id.value == 0)
        return STATUS_CORRUPT;
    if (!has_queue)
        return STATUS_OK;
    struct shard_queue *queue = shard_state_queue_make(state, message->topic, message->queue);
    if (message->queue >= LITE_QUEUE_FIRST)
        TRY(lite_state_name_resent(state, queue, message->lite_topic, id));
    if (has_group && shard_state_group(queue, id) == NULL)
        shard_state_consumption_make(state, queue, id)->next = message->offset;
    return STATUS_OK;
}
