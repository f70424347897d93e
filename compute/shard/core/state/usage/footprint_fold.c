/* See footprint_fold.h. */
#include "compute/shard/core/state/usage/footprint_fold.h"

#include "compute/shard/core/state/timers/timer_page.h"

#define MESSAGE_BYTES_MIN 64u /* no estimate for a message is lower */

void footprint_fold_count(
    struct shard_state *state, const struct record *record, size_t size_bytes, uint64_t position)
{
    struct footprint_key key = { .topic = footprint_topic(record->message.topic) };

    if (record->type == RECORD_MOVE)
        key.topic = record->move.topic;
    if (record->type == RECORD_MOVE || record->type == RECORD_RESEND)
        key.group = record->move.group;
    if (key.topic.value != 0)
        footprint_add(&state->footprints, state->mem, key, size_bytes, position, state->trim);
}

/* ---- data from before format 13 -------------------------------------------------------------- */

static struct footprint_key key_of(const struct shard_queue *queue)
{
    return (struct footprint_key){ .topic = footprint_topic(queue->topic) };
}

/* Where the queue's messages lie. Its `bytes` is their number. */
static struct footprint_run messages_of(const struct shard_state *state, uint32_t i)
{
    const struct shard_queue *queue = state->queues[i];
    const struct queue_index_entry *first = queue_index_first(&queue->index);

    if (queue->timers != NULL) {
        uint64_t lowest = timer_page_lowest(queue->timers);

        return lowest == UINT64_MAX
                   ? (struct footprint_run){ 0 }
                   : (struct footprint_run){ lowest, lowest, queue->timers->waiting_count };
    }
    if (first == NULL || queue->last_position == UINT64_MAX)
        return (struct footprint_run){ 0 };
    return (struct footprint_run){ u64_min(first->position, queue->last_position),
        queue->last_position, queue->next_offset - queue->min_offset };
}

/* The records behind the checkpoint give the mean size of their topics. The other topics share
 * what is left of the mean of the whole log. */
void footprint_fold_estimate(struct shard_state *state)
{
    struct footprints *table = &state->footprints;
    uint64_t known_bytes = 0, known_count = 0, other_count = 0;

    if (!table->is_partial || state->is_loading)
        return;
    uint64_t *means = (uint64_t *)mem_alloc(state->mem, (state->queue_count + 1) * sizeof(*means));
    for (uint32_t i = 0; i < state->queue_count; i++) {
        uint64_t count = messages_of(state, i).bytes;

        means[i] = footprint_mean_bytes(table, key_of(state->queues[i]));
        known_bytes += means[i] * count;
        known_count += means[i] != 0 ? count : 0;
        other_count += means[i] == 0 ? count : 0;
    }
    uint64_t all_bytes =
        state->raw_bytes / u64_max(state->message_count, 1) * (known_count + other_count);
    uint64_t other_bytes = all_bytes - u64_min(all_bytes, known_bytes);
    uint64_t other_mean = u64_max(other_bytes / u64_max(other_count, 1), MESSAGE_BYTES_MIN);
    footprint_drop_live(table, state->mem);
    for (uint32_t i = 0; i < state->queue_count; i++) {
        struct footprint_run run = messages_of(state, i);

        run.bytes *= means[i] != 0 ? means[i] : other_mean;
        if (run.bytes > 0)
            footprint_add_run(table, state->mem, key_of(state->queues[i]), run);
    }
    mem_free(state->mem, means);
    table->is_partial = false;
}
