/* Writing walks all objects in key order, from where the part before ended. Loading is the fold of
 * a checkpoint's records. */
#include "compute/shard/core/state/checkpoint.h"

#include "base/assert.h"
#include "compute/shard/core/state/lane_set.h"
#include "compute/shard/core/state/reader_set.h"
#include "compute/shard/core/state/slice.h"
#include "compute/shard/core/state/timers/timer_fold.h"

/* A group's kind says the form of its deliveries. */
enum object_kind { OBJECT_QUEUE = 1, OBJECT_GROUP = 2, OBJECT_ORDERED = 8, OBJECT_TIMERS = 12 };
#define OBJECT_LAST (OBJECT_GROUP + (int)CONSUMPTION_RECEIVES)
#define OBJECT_RESET 24 /* with a group's reset_mark, before its kind */
#define OBJECT_MARKS   40 /* with a group's marks, before its reset_mark */
#define OBJECT_WAITING 9  /* a group, and the offsets that wait for a filter */
#define OBJECT_HALVES 16 /* a queue, and its transactions */

#define OBJECT_SLICE 80 /* some more transactions of that queue */

#define OBJECT_MIRRORED 48 /* before a queue, which is followed by its lanes */
#define OBJECT_READERS  56 /* before a queue and its lanes, which are followed by its readers */
#define OBJECT_HANDLED  64 /* before all of these, which are followed by the handled letters */
#define OBJECT_SETTLED  72 /* with the fields that SKIP records set, before all else of a group */
#define OBJECT_CUSTODY  88 /* before that, and the group is followed by its custody */
#define OBJECT_LARGE       96 /* before all else of a large position */
#define OBJECT_LARGE_SLICE 104

#define MARK_COPIED 4u /* among the marks of OBJECT_MARKS: consumption.is_copied */

#define HEAD_BYTES_MAX 120
#define SLICE_HEAD_BYTES 5u

static_assert((MARK_COPIED & RECORD_MARKS_ALL) == 0, "no MARKS record has this bit");
static_assert(CHECKPOINT_QUEUE_BYTES_MAX + LANE_SET_BYTES_MAX + READER_SET_BYTES_MAX +
                      OFFSET_SET_WORD_BYTES * (OFFSET_SET_WORDS_MAX + 1) <
                  RECORD_PART_BYTES_MAX,
    "a queue with lanes, readers and handled dead letters fits");
static_assert(
    SLICE_ITEM_BYTES * SLICE_ITEMS_MAX + CUSTODY_STALE_BYTES * CONSUMPTION_UNACKED_MAX + 128 <
        RECORD_PART_BYTES_MAX,
    "a slice of a large position fits");

size_t checkpoint_object_bytes(
    const struct shard_queue *queue, const struct consumption *consumption)
{
    size_t head_bytes = HEAD_BYTES_MAX;

    if (consumption == NULL)
        head_bytes += lane_set_bytes(queue->lanes) + reader_set_bytes(queue->readers);
    if (consumption == NULL && queue->handled != NULL)
        head_bytes += (size_t)OFFSET_SET_WORD_BYTES * (queue->handled->word_count + 1);
    if (consumption == NULL && queue->timers != NULL)
        return head_bytes + queue_index_bytes(&queue->index) + timer_page_bytes(queue->timers);
    if (consumption == NULL && queue->halves != NULL)
        return head_bytes + queue_index_bytes(&queue->index) + half_set_bytes(queue->halves);
    return head_bytes + (queue->lite_name != NULL ? lite_state_object_bytes(consumption) : 0) +
           (consumption == NULL ? queue_index_bytes(&queue->index)
                                : consumption_bytes(consumption) +
                                      custody_state_bytes(consumption));
}

static bool has_lanes(const struct consumption *consumption)
{
    return consumption->order != NULL && !consumption->is_large;
}

/* A group with lanes, or with offsets that wait for a filter. */
static void ordered_encode(struct writer *out, const struct consumption *consumption)
{
    writer_u8(out, has_lanes(consumption) ? OBJECT_ORDERED : OBJECT_WAITING);
    writer_varint(out, consumption->queue->topic.value);
    writer_varint(out, consumption->queue->queue);
    writer_varint(out, consumption->group.value);
    consumption_encode(out, consumption, CONSUMPTION_RECEIVES);
    if (has_lanes(consumption))
        order_encode(out, consumption->order);
    else
        offset_set_encode(out, &consumption->waiting);
}

static void object_encode(
    struct writer *out, const struct shard_queue *queue, const struct consumption *consumption)
{
    enum consumption_form form =
        consumption == NULL ? CONSUMPTION_PLAIN : consumption_form(consumption);
    unsigned queue_kind = queue->timers == NULL ? OBJECT_QUEUE : OBJECT_TIMERS;

    if (consumption != NULL && (consumption->settled != 0 || consumption->filtered_from != 0)) {
        writer_u8(out, OBJECT_SETTLED);
        writer_varint(out, consumption->settled);
        writer_varint(out, consumption->filtered_from);
    }
    if (consumption == NULL && queue->handled != NULL)
        writer_u8(out, OBJECT_HANDLED);
    if (consumption == NULL && queue->readers != NULL)
        writer_u8(out, OBJECT_READERS);
    if (consumption == NULL && queue->lanes != NULL)
        writer_u8(out, OBJECT_MIRRORED);
    if (queue->lite_name != NULL)
        lite_state_object_encode(out, queue, consumption);
    if (consumption != NULL && (consumption->marks != 0 || consumption->is_copied)) {
        writer_u8(out, OBJECT_MARKS);
        writer_u8(out, (uint8_t)(consumption->marks | (consumption->is_copied ? MARK_COPIED : 0)));
    }
    if (consumption != NULL && consumption->reset_mark != 0) {
        writer_u8(out, OBJECT_RESET);
        writer_varint(out, consumption->reset_mark);
    }
    if (consumption != NULL && (has_lanes(consumption) || consumption->waiting.count > 0)) {
        ordered_encode(out, consumption);
        return;
    }
    if (queue->halves != NULL)
        queue_kind = OBJECT_HALVES;
    writer_u8(out, (uint8_t)(consumption == NULL ? queue_kind : OBJECT_GROUP + (unsigned)form));
    writer_varint(out, queue->topic.value);
    writer_varint(out, queue->queue);
    if (consumption != NULL) {
        writer_varint(out, consumption->group.value);
        consumption_encode(out, consumption, form);
        return;
    }
    writer_varint(out, queue->next_offset);
    writer_varint(out, queue->min_offset);
    writer_varint(out, queue->created_ms);
    writer_varint(out, queue->last_time_ms);
    writer_varint(out, queue->last_position);
    queue_index_encode(out, &queue->index);
    if (queue->timers != NULL)
        timer_page_encode(out, queue->timers);
    if (queue->halves != NULL)
        half_set_encode(out, queue->halves);
    if (queue->lanes != NULL)
        lane_set_encode(out, queue->lanes);
    if (queue->readers != NULL)
        reader_set_encode(out, queue->readers);
    if (queue->handled != NULL)
        offset_set_encode(out, queue->handled);
}

void checkpoint_object_encode(
    struct writer *out, const struct shard_queue *queue, const struct consumption *consumption)
{
    bool has_custody = consumption != NULL && !custody_state_is_empty(consumption);

    if (consumption != NULL && consumption->is_large)
        writer_u8(out, OBJECT_LARGE);
    if (has_custody)
        writer_u8(out, OBJECT_CUSTODY);
    object_encode(out, queue, consumption);
    if (has_custody)
        custody_state_encode(out, consumption);
}

size_t checkpoint_slice_bytes(const struct shard_queue *queue, uint64_t slice)
{
    return HEAD_BYTES_MAX + half_slice_bytes(queue->halves, slice);
}

void checkpoint_slice_encode(
    struct writer *out, const struct shard_queue *queue, uint64_t slice, bool has_senders)
{
    writer_u8(out, OBJECT_SLICE);
    writer_varint(out, queue->topic.value);
    writer_varint(out, queue->queue);
    writer_varint(out, slice);
    half_slice_encode(out, queue->halves, slice, has_senders);
}

/* `need` bytes behind the first `used` ones, which stay. */
static struct writer writer_behind(const struct shard_state *state, size_t used, size_t need,
    size_t spare, uint8_t **buffer, size_t *buffer_bytes)
{
    if (used + need > *buffer_bytes) {
        *buffer_bytes = used + need + spare;
        *buffer = (uint8_t *)mem_realloc(state->mem, *buffer, *buffer_bytes);
    }
    return writer_make(*buffer + used, *buffer_bytes - used);
}

void checkpoint_begin(struct checkpoint_writer *writer, const struct shard_state *state,
    uint64_t id, uint32_t part_bytes, uint8_t **buffer, size_t *buffer_bytes,
    struct record_checkpoint *out)
{
    ASSERT(!writer->is_open);
    ASSERT(!state->is_loading);
    ASSERT(id != 0);
    *writer = (struct checkpoint_writer){ .is_open = true, .id = id, .part_bytes = part_bytes };
    *out = (struct record_checkpoint){ .kind = RECORD_CHECKPOINT_BEGIN,
        .id = id,
        .time_ms = state->time_ms,
        .raw_bytes = state->raw_bytes,
        .trim = state->trim,
        .message_count = state->message_count,
        .delivery_count = state->delivery_count };
    struct writer both = writer_behind(state, 0,
        sent_ids_bytes(&state->ids) + meter_bytes(&state->meter), 0, buffer, buffer_bytes);
    if (state->ids.count > 0)
        sent_ids_encode(&both, &state->ids);
    out->ids = writer_slice(&both);
    if (state->meter.block != 0)
        meter_encode(&both, &state->meter);
    ASSERT(!both.failed);
    out->meter = bytes_make(both.base + out->ids.size_bytes, both.used_bytes - out->ids.size_bytes);
}

/* Steps through all objects in key order. */
struct object_cursor {
    const struct shard_state *state;
    uint32_t queue;
    uint32_t group; /* 0: the queue itself, else groups[group - 1] */
    uint64_t slice; /* not 0: that slice of the queue's transactions, which has no groups */
};

static bool cursor_get(const struct object_cursor *cursor, const struct shard_queue **queue,
    const struct consumption **consumption)
{
    if (cursor->queue == cursor->state->queue_count)
        return false;
    *queue = cursor->state->queues[cursor->queue];
    *consumption = cursor->group == 0 ? NULL : (*queue)->groups[cursor->group - 1];
    return true;
}

static struct state_key cursor_key(const struct object_cursor *cursor)
{
    const struct shard_queue *queue = cursor->state->queues[cursor->queue];
    struct group_id group = { cursor->slice };

    if (cursor->group > 0)
        group = queue->groups[cursor->group - 1]->group;
    return shard_state_key(queue->topic, queue->queue, group);
}

static void cursor_next(struct object_cursor *cursor)
{
    const struct shard_queue *queue = cursor->state->queues[cursor->queue];

    if (cursor->slice != 0 || (queue->halves != NULL && half_set_is_sliced(queue->halves)))
        cursor->slice = half_slice_from(queue->halves, cursor->slice + 1);
    if (cursor->slice == 0 && ++cursor->group > queue->group_count) {
        shard_state_prefetch_behind(cursor->state, ++cursor->queue);
        cursor->group = 0;
    }
}

static struct object_cursor cursor_from(const struct shard_state *state, struct state_key key)
{
    struct object_cursor cursor = { .state = state };
    const struct topic_id topic = { key.topic };
    const struct shard_queue *queue = shard_state_queue(state, topic, key.queue);

    cursor.queue = shard_state_queue_index(state, topic, key.queue);
    /* A queue that was begun in slices goes on in slices, however few transactions are left. */
    if (key.group != 0 && queue != NULL && queue->halves != NULL)
        cursor.slice = half_slice_from(queue->halves, key.group);
    while (
        cursor.queue < state->queue_count && shard_state_key_compare(cursor_key(&cursor), key) < 0)
        cursor_next(&cursor);
    return cursor;
}

static struct consumption *group_at(const struct shard_state *state, struct state_key key)
{
    return shard_state_consumption(
        state, (struct group_id){ key.group }, (struct topic_id){ key.topic }, key.queue);
}

/* Adds the open position's next slices to a part of *used bytes. Returns false if some have to wait
 * for the next part. A position that was deleted needs no more, even if it has begun again. */
static bool add_slices(struct checkpoint_writer *writer, const struct shard_state *state,
    size_t *used, uint8_t **buffer, size_t *buffer_bytes)
{
    uint32_t item_max =
        (uint32_t)u64_min(1 + writer->part_bytes / 4 / SLICE_ITEM_BYTES, SLICE_ITEMS_MAX);

    while (writer->slice.kind != CONSUMPTION_NO_SLICE) {
        struct consumption *group = group_at(state, writer->sliced);

        if (group == NULL || !group->is_being_sliced)
            break;
        size_t need = SLICE_HEAD_BYTES + slice_bytes(group, item_max);
        if (*used > 0 && *used + need > writer->part_bytes)
            return false;
        struct writer part =
            writer_behind(state, *used, need, writer->part_bytes / 4, buffer, buffer_bytes);
        struct writer body = writer_make(part.base + SLICE_HEAD_BYTES, need - SLICE_HEAD_BYTES);
        slice_encode(&body, group, item_max, &writer->slice);
        ASSERT(!body.failed);
        writer_u8(&part, OBJECT_LARGE_SLICE);
        writer_u32_le(&part, (uint32_t)body.used_bytes);
        *used += part.used_bytes + body.used_bytes;
        group->is_being_sliced = writer->slice.kind != CONSUMPTION_NO_SLICE;
    }
    writer->slice.kind = CONSUMPTION_NO_SLICE;
    return true;
}

void checkpoint_next(struct checkpoint_writer *writer, const struct shard_state *state,
    uint8_t **buffer, size_t *buffer_bytes, struct record_checkpoint *out)
{
    const struct shard_queue *queue = NULL;
    const struct consumption *consumption = NULL;
    size_t used = 0;

    ASSERT(writer->is_open);
    *out = (struct record_checkpoint){ .id = writer->id };
    if (writer->is_done) {
        out->kind = RECORD_CHECKPOINT_END;
        out->part_count = writer->part_count;
        writer->is_open = false;
        return;
    }
    struct object_cursor cursor = cursor_from(state, writer->at);
    while (add_slices(writer, state, &used, buffer, buffer_bytes) && used < writer->part_bytes &&
           cursor_get(&cursor, &queue, &consumption)) {
        size_t need = cursor.slice != 0 ? checkpoint_slice_bytes(queue, cursor.slice)
                                        : checkpoint_object_bytes(queue, consumption);

        if (used > 0 && used + need > writer->part_bytes)
            break;
        struct writer part =
            writer_behind(state, used, need, writer->part_bytes / 4, buffer, buffer_bytes);
        if (cursor.slice != 0)
            checkpoint_slice_encode(&part, queue, cursor.slice, true);
        else
            checkpoint_object_encode(&part, queue, consumption);
        ASSERT(!part.failed);
        used += part.used_bytes;
        if (consumption != NULL && consumption->is_large) {
            writer->at = writer->sliced = cursor_key(&cursor);
            writer->at.group++;
            writer->slice = (struct consumption_slice){ CONSUMPTION_DELIVERIES, 0 };
            group_at(state, writer->sliced)->is_being_sliced = true;
        }
        cursor_next(&cursor);
    }
    out->kind = RECORD_CHECKPOINT_PART;
    out->content = bytes_make(*buffer, used);
    bool has_object = cursor_get(&cursor, &queue, &consumption);
    out->is_last = !has_object && writer->slice.kind == CONSUMPTION_NO_SLICE;
    if (has_object)
        writer->at = cursor_key(&cursor);
    out->topic = (struct topic_id){ writer->at.topic };
    out->queue = writer->at.queue;
    out->group = (struct group_id){ writer->at.group };
    writer->is_done = out->is_last;
    writer->part_count++;
}

static enum status queue_head_decode(struct reader *in, struct shard_queue *out)
{
    TRY(reader_varint(in, &out->next_offset));
    TRY(reader_varint(in, &out->min_offset));
    TRY(reader_varint(in, &out->created_ms));
    TRY(reader_varint(in, &out->last_time_ms));
    TRY(reader_varint(in, &out->last_position));
    if (out->next_offset > QUEUE_OFFSET_MAX || out->min_offset > out->next_offset)
        return STATUS_INVALID;
    return STATUS_OK;
}

/* The next message can follow. */
static bool is_index_of(const struct shard_queue *head, uint64_t raw_bytes)
{
    const struct queue_index_entry *last = queue_index_last(&head->index);

    return last == NULL ||
           (last->offset < head->next_offset && last->position <= head->last_position &&
               last->time_ms <= head->last_time_ms && head->index.last_raw_bytes <= raw_bytes);
}

static enum status queue_decode(
    struct reader *in, struct shard_state *state, struct topic_id topic, uint32_t number)
{
    struct shard_queue head = { 0 };

    if (shard_state_queue(state, topic, number) != NULL)
        return STATUS_INVALID;
    TRY(queue_head_decode(in, &head));
    TRY(queue_index_decode(in, state->mem, &head.index));
    if (!is_index_of(&head, state->raw_bytes)) {
        queue_index_deinit(&head.index, state->mem);
        return STATUS_INVALID;
    }
    struct shard_queue *queue = shard_state_queue_make(state, topic, number);
    queue->next_offset = head.next_offset;
    queue->min_offset = head.min_offset;
    queue->created_ms = head.created_ms;
    queue->last_time_ms = head.last_time_ms;
    queue->last_position = head.last_position;
    queue->index = head.index;
    return STATUS_OK;
}

static enum status halves_decode(
    struct reader *in, struct shard_state *state, struct topic_id topic, uint32_t number)
{
    TRY(topic_is_half(topic) ? queue_decode(in, state, topic, number) : STATUS_INVALID);
    struct shard_queue *queue = shard_state_queue(state, topic, number);
    queue->halves = half_set_create(state->mem);
    return half_set_decode(in, state->mem, queue->next_offset, queue->halves);
}

static enum status halves_slice_decode(struct reader *in, struct shard_state *state,
    struct topic_id topic, uint32_t number, uint64_t *slice)
{
    const struct shard_queue *queue = shard_state_queue(state, topic, number);

    TRY(reader_varint(in, slice));
    if (queue == NULL || queue->halves == NULL || *slice == 0)
        return STATUS_INVALID;
    return half_slice_decode(in, *slice, queue->next_offset, queue->halves);
}

static enum status group_decode(struct reader *in, struct shard_state *state, struct topic_id topic,
    uint32_t number, enum consumption_form form, struct group_id *group)
{
    TRY(reader_varint(in, &group->value));
    if (group->value == 0 || shard_state_consumption(state, *group, topic, number) != NULL)
        return STATUS_INVALID;
    struct shard_queue *queue = shard_state_queue(state, topic, number);
    if (queue == NULL)
        return STATUS_INVALID;
    struct consumption *consumption = shard_state_consumption_make(state, queue, *group);
    enum status status = consumption_decode(in, consumption, form);
    shard_state_schedule(state, consumption);
    if (status == STATUS_OK && consumption->next > queue->next_offset)
        status = STATUS_INVALID;
    return status;
}

static enum status ordered_decode(struct reader *in, struct shard_state *state,
    struct topic_id topic, uint32_t number, struct group_id *group)
{
    TRY(group_decode(in, state, topic, number, CONSUMPTION_RECEIVES, group));
    return order_decode(in, shard_state_consumption(state, *group, topic, number));
}

static enum status waiting_decode(struct reader *in, struct shard_state *state,
    struct topic_id topic, uint32_t number, struct group_id *group)
{
    TRY(group_decode(in, state, topic, number, CONSUMPTION_RECEIVES, group));
    struct consumption *loaded = shard_state_consumption(state, *group, topic, number);
    return offset_set_decode(in, state->mem, loaded->next, &loaded->waiting);
}

static enum status object_decode(
    struct reader *in, struct shard_state *state, struct state_key *key)
{
    struct topic_id topic;
    struct group_id group = { 0 };
    uint64_t number;
    uint8_t kind;

    TRY(reader_u8(in, &kind));
    if (lite_state_is_object(kind))
        return lite_state_object_decode(in, kind, state, key);
    TRY(reader_varint(in, &topic.value));
    TRY(reader_varint(in, &number));
    if (number > UINT32_MAX)
        return STATUS_INVALID;
    if (kind == OBJECT_QUEUE || kind == OBJECT_TIMERS)
        TRY(queue_decode(in, state, topic, (uint32_t)number));
    else if (kind == OBJECT_HALVES)
        TRY(halves_decode(in, state, topic, (uint32_t)number));
    else if (kind == OBJECT_SLICE)
        TRY(halves_slice_decode(in, state, topic, (uint32_t)number, &group.value));
    else if (kind >= OBJECT_GROUP && kind <= OBJECT_LAST)
        TRY(group_decode(in, state, topic, (uint32_t)number,
            (enum consumption_form)(kind - OBJECT_GROUP), &group));
    else if (kind == OBJECT_ORDERED)
        TRY(ordered_decode(in, state, topic, (uint32_t)number, &group));
    else if (kind == OBJECT_WAITING)
        TRY(waiting_decode(in, state, topic, (uint32_t)number, &group));
    else
        return STATUS_VERSION;
    if (kind == OBJECT_TIMERS)
        TRY(timer_fold_decode(in, state, shard_state_queue(state, topic, (uint32_t)number)));
    *key = shard_state_key(topic, (uint32_t)number, group);
    return STATUS_OK;
}

static enum status reset_object_decode(
    struct reader *in, struct shard_state *state, struct state_key *key)
{
    uint64_t mark;
    uint8_t kind;

    if (reader_left(in) == 0 || in->rest.base[0] != OBJECT_RESET)
        return object_decode(in, state, key);
    TRY(reader_u8(in, &kind));
    TRY(reader_varint(in, &mark));
    TRY(object_decode(in, state, key));
    struct consumption *group = shard_state_consumption(
        state, (struct group_id){ key->group }, (struct topic_id){ key->topic }, key->queue);
    if (group == NULL || mark == 0)
        return STATUS_INVALID;
    group->reset_mark = mark;
    state->reset_mark = u64_max(state->reset_mark, mark);
    return STATUS_OK;
}

static enum status mirrored_object_decode(
    struct reader *in, struct shard_state *state, struct state_key *key)
{
    uint8_t kind;

    TRY(reader_u8(in, &kind));
    TRY(object_decode(in, state, key));
    struct shard_queue *queue =
        shard_state_queue(state, (struct topic_id){ key->topic }, key->queue);
    if (queue == NULL || key->group != 0 || !lane_set_may_end_in(queue->topic, queue->queue))
        return STATUS_INVALID;
    return lane_set_decode(
        in, state->mem, queue->topic, queue->queue, queue->next_offset, &queue->lanes);
}

static enum status marked_object_decode(
    struct reader *in, struct shard_state *state, struct state_key *key)
{
    uint8_t kind, marks;

    if (reader_left(in) > 0 && in->rest.base[0] == OBJECT_MIRRORED)
        return mirrored_object_decode(in, state, key);
    if (reader_left(in) == 0 || in->rest.base[0] != OBJECT_MARKS)
        return reset_object_decode(in, state, key);
    TRY(reader_u8(in, &kind));
    TRY(reader_u8(in, &marks));
    TRY(reset_object_decode(in, state, key));
    struct consumption *group = shard_state_consumption(
        state, (struct group_id){ key->group }, (struct topic_id){ key->topic }, key->queue);
    if (group == NULL || marks == 0 || marks > (RECORD_MARKS_ALL | MARK_COPIED))
        return STATUS_INVALID;
    group->marks = marks & RECORD_MARKS_ALL;
    group->is_copied = (marks & MARK_COPIED) != 0;
    return STATUS_OK;
}

static enum status readers_object_decode(
    struct reader *in, struct shard_state *state, struct state_key *key)
{
    uint8_t kind;

    if (reader_left(in) == 0 || in->rest.base[0] != OBJECT_READERS)
        return marked_object_decode(in, state, key);
    TRY(reader_u8(in, &kind));
    TRY(marked_object_decode(in, state, key));
    struct shard_queue *queue =
        shard_state_queue(state, (struct topic_id){ key->topic }, key->queue);
    if (queue == NULL || key->group != 0 || key->queue >= QUEUES_MAX)
        return STATUS_INVALID;
    return reader_set_decode(in, state->mem, &queue->readers);
}

static enum status settled_object_decode(
    struct reader *in, struct shard_state *state, struct state_key *key)
{
    uint64_t settled, filtered_from;
    uint8_t kind;

    TRY(reader_u8(in, &kind));
    TRY(reader_varint(in, &settled));
    TRY(reader_varint(in, &filtered_from));
    TRY(marked_object_decode(in, state, key));
    struct consumption *group = shard_state_consumption(
        state, (struct group_id){ key->group }, (struct topic_id){ key->topic }, key->queue);
    if (group == NULL || (settled == 0 && filtered_from == 0) ||
        settled > group->queue->next_offset)
        return STATUS_INVALID;
    group->settled = settled;
    group->filtered_from = filtered_from;
    return STATUS_OK;
}

static enum status custody_object_decode(
    struct reader *in, struct shard_state *state, struct state_key *key)
{
    uint8_t kind;

    TRY(reader_u8(in, &kind));
    bool is_settled = reader_left(in) > 0 && in->rest.base[0] == OBJECT_SETTLED;
    TRY(is_settled ? settled_object_decode(in, state, key) : marked_object_decode(in, state, key));
    struct consumption *group = shard_state_consumption(
        state, (struct group_id){ key->group }, (struct topic_id){ key->topic }, key->queue);
    if (group == NULL)
        return STATUS_INVALID;
    enum status status = custody_state_decode(in, group);
    shard_state_schedule(state, group);
    return status;
}

static enum status large_object_decode(
    struct reader *in, struct shard_state *state, struct state_key *key)
{
    uint8_t kind;

    TRY(reader_u8(in, &kind));
    bool is_settled = reader_left(in) > 0 && in->rest.base[0] == OBJECT_SETTLED;
    TRY(is_settled ? settled_object_decode(in, state, key) : marked_object_decode(in, state, key));
    struct consumption *group = group_at(state, *key);
    if (group == NULL || group->unacked_count > 0 || group->order != NULL ||
        key->queue >= LITE_QUEUE_FIRST)
        return STATUS_INVALID;
    consumption_make_large(group);
    group->missing = (struct consumption_slice){ CONSUMPTION_DELIVERIES, 0 };
    return STATUS_OK;
}

enum status checkpoint_object_decode(
    struct reader *in, struct shard_state *state, struct state_key *key)
{
    uint8_t kind;

    if (reader_left(in) > 0 && in->rest.base[0] == OBJECT_LARGE)
        return large_object_decode(in, state, key);
    if (reader_left(in) > 0 && in->rest.base[0] == OBJECT_CUSTODY)
        return custody_object_decode(in, state, key);
    if (reader_left(in) > 0 && in->rest.base[0] == OBJECT_SETTLED)
        return settled_object_decode(in, state, key);
    if (reader_left(in) == 0 || in->rest.base[0] != OBJECT_HANDLED)
        return readers_object_decode(in, state, key);
    TRY(reader_u8(in, &kind));
    TRY(readers_object_decode(in, state, key));
    struct shard_queue *queue =
        shard_state_queue(state, (struct topic_id){ key->topic }, key->queue);
    if (queue == NULL || key->group != 0 || !topic_is_dead(queue->topic))
        return STATUS_INVALID;
    queue->handled = (struct offset_set *)mem_alloc(state->mem, sizeof(*queue->handled));
    TRY(offset_set_decode(in, state->mem, queue->next_offset, queue->handled));
    return queue->handled->count > 0 && offset_set_next(queue->handled, 0) >= queue->min_offset
               ? STATUS_OK
               : STATUS_INVALID;
}

/* Behind a gap, records about the position may be missing between the parts. So its slices count
 * only if they come in the same part as its object. */
static enum status load_slice(struct reader *in, struct shard_state *state, bool is_with_object)
{
    struct consumption *group = group_at(state, state->sliced);
    struct reader slice;
    uint32_t size_bytes;
    uint8_t kind;

    TRY(reader_u8(in, &kind));
    TRY(reader_u32_le(in, &size_bytes));
    TRY(reader_bytes(in, size_bytes, &slice.rest));
    if (state->has_gap && !is_with_object)
        return STATUS_OK;
    if (group == NULL)
        return STATUS_CORRUPT;
    enum status status = slice_decode(&slice, group);
    shard_state_schedule(state, group);
    return status == STATUS_OK && reader_left(&slice) > 0 ? STATUS_INVALID : status;
}

/* No further slice of the last large position will come. */
static enum status end_slices(struct shard_state *state)
{
    struct consumption *group = group_at(state, state->sliced);

    if (group == NULL || !consumption_is_partial(group))
        return STATUS_OK;
    if (!state->has_gap)
        return STATUS_CORRUPT;
    slice_give_up(group);
    shard_state_schedule(state, group);
    return STATUS_OK;
}

/* All objects of [loaded, end), in key order. */
static enum status load_part(struct shard_state *state, const struct record_checkpoint *part)
{
    struct reader in = { part->content };
    struct state_key end = shard_state_key(part->topic, part->queue, part->group);
    struct state_key at = state->loaded, key;
    bool is_first = true;

    if (!state->is_loading || shard_state_key_compare(end, state->loaded) < 0)
        return STATUS_CORRUPT;
    while (reader_left(&in) > 0) {
        if (in.rest.base[0] == OBJECT_LARGE_SLICE) {
            TRY(load_slice(&in, state, !is_first));
            continue;
        }
        TRY(end_slices(state));
        TRY(checkpoint_object_decode(&in, state, &key));
        state->sliced = key;
        int order = shard_state_key_compare(key, at);
        if (order < 0 || (order == 0 && !is_first))
            return STATUS_CORRUPT;
        if (!part->is_last && shard_state_key_compare(key, end) >= 0)
            return STATUS_CORRUPT;
        at = key;
        is_first = false;
    }
    state->loaded = end;
    state->is_loading = !part->is_last;
    return part->is_last ? end_slices(state) : STATUS_OK;
}

static enum status fold_begin(
    struct shard_state *state, const struct record_checkpoint *begin, uint64_t position)
{
    if (begin->id == 0 || begin->trim > position)
        return STATUS_CORRUPT;
    if (state->is_loading && state->loading_id == 0) {
        state->loading_id = begin->id;
        state->time_ms = begin->time_ms;
        state->raw_bytes = begin->raw_bytes;
        state->trim = begin->trim;
        state->message_count = begin->message_count;
        state->delivery_count = begin->delivery_count;
        sent_ids_deinit(&state->ids, state->mem);
        if (begin->ids.size_bytes > 0)
            TRY(sent_ids_decode(begin->ids, state->mem, begin->time_ms, &state->ids));
        meter_deinit(&state->meter, state->mem);
        if (begin->meter.size_bytes > 0 &&
            meter_decode(begin->meter, state->mem, &state->meter) != STATUS_OK) {
            meter_deinit(&state->meter, state->mem); /* no message depends on it */
            state->meter.mismatch_count = 1;
        }
    }
    state->kept_ms = state->kept_at_ms = 0; /* behind it comes an AGE, if there is a need */
    state->begun_id = begin->id;
    state->begun_raw_bytes = state->raw_bytes;
    state->begun_part_bytes = 0;
    state->begun_ids_bytes = begin->ids.size_bytes;
    state->begun_part_count = 0;
    return STATUS_OK;
}

/* What is known already is not read again, only measured. */
enum status checkpoint_fold(
    struct shard_state *state, const struct record_checkpoint *record, uint64_t position)
{
    if (record->kind == RECORD_CHECKPOINT_BEGIN)
        return fold_begin(state, record, position);
    if (record->id != state->begun_id)
        return STATUS_OK; /* of one whose BEGIN lies before what is folded */
    if (record->kind == RECORD_CHECKPOINT_PART) {
        state->begun_part_bytes += record->content.size_bytes;
        state->begun_part_count++;
        return state->loading_id == record->id ? load_part(state, record) : STATUS_OK;
    }
    if (state->is_loading || record->part_count != state->begun_part_count)
        return state->has_gap ? STATUS_OK : STATUS_CORRUPT; /* it has lost a part */
    state->checkpoint_position = position;
    state->checkpoint_raw_bytes = state->begun_raw_bytes;
    state->checkpoint_bytes = state->begun_part_bytes;
    state->checkpoint_ids_bytes = state->begun_ids_bytes;
    return STATUS_OK;
}
