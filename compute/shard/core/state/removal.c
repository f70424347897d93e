/* See removal.h. */
#include "compute/shard/core/state/removal.h"

#include "base/array.h"
#include "compute/shard/core/state/usage/footprint_fold.h"
#include "net/proto/purge.h"

/* ---- marks ----------------------------------------------------------------------------------- */

static uint32_t mark_index(const struct removal_marks *marks, struct topic_id topic)
{
    return BISECT(i, 0, marks->count, marks->at[i].topic.value < topic.value);
}

const struct removal_mark *removal_find(const struct removal_marks *marks, struct topic_id topic)
{
    uint32_t i = mark_index(marks, topic);

    return i < marks->count && marks->at[i].topic.value == topic.value ? &marks->at[i] : NULL;
}

static void mark_put(struct removal_marks *marks, struct mem *mem, struct removal_mark mark)
{
    uint32_t i = mark_index(marks, mark.topic);

    if (removal_find(marks, mark.topic) == NULL) {
        marks->at =
            (struct removal_mark *)mem_realloc(mem, marks->at, (marks->count + 1) * sizeof(mark));
        ARRAY_OPEN(marks->at, marks->count, i);
    }
    marks->at[i] = mark;
}

void removal_trim(struct removal_marks *marks, uint64_t position)
{
    uint32_t kept = 0;

    for (uint32_t i = 0; i < marks->count; i++) {
        if (marks->at[i].position >= position)
            marks->at[kept++] = marks->at[i];
    }
    marks->count = kept;
}

void removal_set_back(struct removal_marks *marks, uint64_t time_ms)
{
    for (uint32_t i = 0; i < marks->count; i++)
        marks->at[i].before_ms = u64_min(marks->at[i].before_ms, time_ms);
}

bool removal_covers(const struct shard_state *state, const struct record_message *message)
{
    const struct removal_mark *mark =
        removal_find(&state->removals, footprint_topic(message->topic));

    if (mark == NULL)
        return false;
    bool is_old = message->store_time_ms < mark->before_ms;
    const struct shard_queue *queue = shard_state_queue(state, message->topic, message->queue);
    if (queue == NULL || !purge_applies_to(message->topic))
        return is_old;
    /* A later lite topic may have got the number of the message's queue. */
    if (message->offset >= queue->next_offset || message->store_time_ms < queue->created_ms)
        return is_old;
    for (uint32_t i = 0; i < queue->group_count; i++) {
        if (consumption_find(queue->groups[i], message->offset) != NULL)
            return false;
    }
    return message->offset < queue->min_offset;
}

void removal_head_encode(
    struct writer *out, const struct removal_mark *mark, uint64_t free_below, uint64_t free_share)
{
    writer_varint(out, mark->topic.value);
    writer_varint(out, mark->before_ms);
    writer_varint(out, mark->position);
    writer_varint(out, free_below);
    writer_varint(out, free_share);
}

/* ---- the fold -------------------------------------------------------------------------------- */

static enum status fold_queue(struct shard_state *state, struct topic_id topic, struct reader *in)
{
    uint64_t number, offset, needed;

    TRY(reader_varint(in, &number));
    TRY(reader_varint(in, &offset));
    TRY(reader_varint(in, &needed));
    if (number > UINT32_MAX || needed > offset || offset > QUEUE_OFFSET_MAX)
        return STATUS_INVALID;
    struct shard_queue *queue = shard_state_queue(state, topic, (uint32_t)number);
    if (queue == NULL) /* it comes with a later part, or began in a gap */
        return STATUS_OK;
    if (offset > queue->next_offset && !state->has_gap)
        return STATUS_INVALID;
    queue->next_offset = u64_max(queue->next_offset, offset);
    queue->min_offset = u64_max(queue->min_offset, offset);
    if (needed == queue->next_offset)
        queue_index_deinit(&queue->index, state->mem);
    else
        queue_index_begin_at(&queue->index, needed);
    for (uint32_t i = 0; i < queue->group_count; i++)
        consumption_skip(queue->groups[i], offset);
    return STATUS_OK;
}

enum status removal_fold(struct shard_state *state, struct bytes content)
{
    struct reader in = { content };
    struct removal_mark mark;
    uint64_t free_below, free_share;

    TRY(reader_varint(&in, &mark.topic.value));
    TRY(reader_varint(&in, &mark.before_ms));
    TRY(reader_varint(&in, &mark.position));
    TRY(reader_varint(&in, &free_below));
    TRY(reader_varint(&in, &free_share));
    if (!purge_applies_to(mark.topic) || free_share > FOOTPRINT_WHOLE)
        return STATUS_INVALID;
    footprint_fold_estimate(state);
    mark_put(&state->removals, state->mem, mark);
    while (reader_left(&in) > 0)
        TRY(fold_queue(state, mark.topic, &in));
    footprint_free(&state->footprints, state->mem, mark.topic, free_below, free_share);
    return STATUS_OK;
}
