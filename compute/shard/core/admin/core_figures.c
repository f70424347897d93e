/* See core_figures.h. */
#include "compute/shard/core/admin/core_figures.h"

#include "compute/shard/core/admin/core_group.h"
#include "compute/shard/core/ops/core_interest.h"
#include "compute/shard/core/state/usage/footprint.h"

static struct figures_row *row_at(
    struct figures_walk *walk, struct topic_id topic, enum figures_kind kind, uint64_t number)
{
    return walk->row_at((struct figures_key){ topic, kind, number }, walk->context);
}

static void add_queue(
    struct shard_core *core, struct figures_walk *walk, const struct shard_queue *queue)
{
    const struct group_queue stored = core_group_counts(core, queue, NULL);
    uint64_t count = stored.max_offset - stored.min_offset;
    uint64_t counted = queue->queue < QUEUES_MAX && !topic_is_retry(queue->topic) ? count : 0;
    struct figures_row *row;

    if (count > 0 && !queue_is_resent(queue->queue)) {
        row = row_at(walk, queue->topic, FIGURES_TOPIC, 0);
        row->topic.message_count += count;
        row->topic.counted += counted;
        if (counted > 0 && stored.first_time_ms != 0)
            row->topic.oldest_age_ms = u64_max(row->topic.oldest_age_ms,
                core->now_ms - u64_min(core->now_ms, stored.first_time_ms));
    }
    if (queue->handled != NULL)
        row_at(walk, queue->topic, FIGURES_HANDLED, 0)->handled_count += queue->handled->count;
    if (walk->only.value != 0 && queue->queue < QUEUES_MAX) {
        row = row_at(walk, queue->topic, FIGURES_QUEUE, queue->queue);
        row->queue.min_offset = stored.min_offset;
        row->queue.max_offset = stored.max_offset;
        row->queue.last_time_ms = count > 0 ? queue->last_time_ms : 0;
    }
    for (uint32_t i = 0; i < queue->group_count; i++) {
        const struct group_queue position = core_group_guess(core, queue->groups[i]);

        row = row_at(walk, queue->topic, FIGURES_GROUP, queue->groups[i]->group.value);
        row->group.position_count++;
        row->group.counted += counted;
        row->group.lag += group_queue_lag(&position);
        row->group.lag_ms = u64_max(row->group.lag_ms, position.lag_ms);
    }
}

static void add_bytes(struct footprint_key key, uint64_t size_bytes, void *context)
{
    struct figures_walk *walk = (struct figures_walk *)context;

    if (key.group.value == 0 && (walk->only.value == 0 || walk->only.value == key.topic.value))
        row_at(walk, key.topic, FIGURES_TOPIC, 0)->topic.stored_bytes += size_bytes;
}

bool core_figures_step(struct shard_core *core, struct figures_walk *walk)
{
    const struct shard_state *state = &core->state;

    core_interest_on_time(core);
    walk->topic.value = u64_max(walk->topic.value, walk->only.value);
    for (uint32_t i = shard_state_queue_index(state, walk->topic, walk->queue);
        i < state->queue_count; i++) {
        const struct shard_queue *queue = state->queues[i];

        if (walk->only.value != 0 && queue->topic.value != walk->only.value)
            break;
        if (walk->work_left == 0) {
            walk->topic = queue->topic;
            walk->queue = queue->queue;
            return false;
        }
        walk->work_left -= (uint32_t)u64_min(walk->work_left, 1 + (uint64_t)queue->group_count);
        if (!topic_is_timers(queue->topic) && !topic_is_half(queue->topic))
            add_queue(core, walk, queue);
    }
    footprint_each_size(&state->footprints, add_bytes, walk);
    walk->topic = (struct topic_id){ 0 };
    walk->queue = 0;
    return true;
}
