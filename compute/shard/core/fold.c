/* One function per type of record. Foreign bytes: refused, never asserted. */
#include "compute/shard/core/fold.h"

#include "base/assert.h"
#include "compute/shard/core/checkpoint.h"

/* ---- behind a gap ---------------------------------------------------------------------------- */

/* Offsets never fall: messages that were lost keep theirs. */
static void mend_queue(struct shard_queue *queue, const struct record_message *message)
{
    queue->next_offset = u64_max(queue->next_offset, message->offset);
    if (message->store_time_ms >= queue->last_time_ms)
        return;
    queue->last_time_ms = message->store_time_ms; /* the record that set time back is lost */
    queue_index_set_back(&queue->index, message->store_time_ms);
}

static const struct record_entry *entry_of(const struct record_consume *delivery, uint64_t offset)
{
    for (uint32_t i = 0; i < delivery->count; i++) {
        if (delivery->entries[i].offset == offset)
            return &delivery->entries[i];
    }
    return NULL;
}

/* Whom the messages below delivery->next went to may be lost: all that are not known to be done
 * become visible again with this delivery's. */
static void mend_group(struct consumption *group, const struct record_consume *delivery)
{
    uint64_t first = delivery->next;

    group->queue->next_offset = u64_max(group->queue->next_offset, delivery->next);
    for (uint32_t i = 0; i < delivery->count; i++) {
        if (consumption_find(group, delivery->entries[i].offset) == NULL)
            first = u64_min(first, delivery->entries[i].offset);
    }
    if (first < group->next) /* it was set back */
        consumption_reset(group, u64_min(first, consumption_committed(group)));
    while (group->next < delivery->next) {
        const struct record_entry *entry = entry_of(delivery, group->next);
        uint32_t attempt = entry == NULL ? 1 : entry->attempt;

        if (consumption_add(group, group->next, attempt, delivery->visible_at_ms) != STATUS_OK)
            return; /* so many are open: from here on they are delivered anew */
        group->next++;
    }
}

/* ---- records --------------------------------------------------------------------------------- */

/* One more message of its queue. */
static enum status add_message(
    struct shard_state *state, const struct record_message *message, uint64_t position)
{
    state->time_ms = u64_max(state->time_ms, message->store_time_ms);
    if (!shard_state_is_loaded(
            state, shard_state_key(message->topic, message->queue, (struct group_id){ 0 })))
        return STATUS_OK;
    struct shard_queue *queue = shard_state_queue_make(state, message->topic, message->queue);
    if (state->has_gap)
        mend_queue(queue, message);
    if (message->offset != queue->next_offset || message->store_time_ms < queue->last_time_ms ||
        position < queue->last_position || message->offset >= QUEUE_OFFSET_MAX)
        return STATUS_CORRUPT;
    struct queue_index_entry entry = { message->offset, position, message->store_time_ms };
    queue_index_add(&queue->index, state->mem, &entry, state->raw_bytes);
    if (queue->created_ms == 0)
        queue->created_ms = u64_max(message->store_time_ms, 1);
    queue->last_time_ms = message->store_time_ms;
    queue->last_position = position;
    queue->next_offset++;
    return STATUS_OK;
}

static enum status fold_message(struct shard_state *state, struct bytes body, uint64_t position)
{
    struct record_message message;

    TRY(record_message_peek(body, &message));
    TRY(add_message(state, &message, position));
    if (meter_has_block(&state->meter, position)) {
        struct record_units units = { 0 };

        record_units_add(&units, state->meter.rules, &message);
        meter_count(&state->meter, &state->meter.sent, units);
    }
    if (message.message_id.size_bytes == 0)
        return STATUS_OK;
    uint64_t key = state->sent_key != 0 ? state->sent_key : sent_ids_key(&message);
    ASSERT_SLOW(key == sent_ids_key(&message));
    struct sent_id id = { key, state->time_ms, message.offset, message.queue };
    sent_ids_add(&state->ids, state->mem, &id);
    return STATUS_OK;
}

/* The group's state in a queue, or NULL: it comes with a later part, or it began in a gap and
 * begins anew with its next receive. Group 0 is the queue itself. */
static enum status fold_group(struct shard_state *state, struct group_id group,
    struct topic_id topic, uint32_t queue, bool is_begin, struct consumption **out)
{
    *out = NULL;
    if (group.value == 0)
        return STATUS_CORRUPT;
    if (state->has_gap && !is_begin)
        *out = shard_state_consumption(state, group, topic, queue);
    else if (shard_state_is_loaded(state, shard_state_key(topic, queue, group)))
        *out =
            shard_state_consumption_make(state, shard_state_queue_make(state, topic, queue), group);
    return STATUS_OK;
}

static enum status fold_delivery(
    struct shard_state *state, const struct record_frame *frame, uint64_t position)
{
    struct record_consume delivery;

    TRY(record_consume_decode(frame, &delivery));
    state->time_ms = u64_max(state->time_ms, delivery.time_ms);
    state->delivery_count += delivery.count;
    if (meter_has_block(&state->meter, position))
        meter_count(&state->meter, &state->meter.delivered, delivery.units);
    struct consumption *group;
    TRY(fold_group(state, delivery.group, delivery.topic, delivery.queue, false, &group));
    if (group == NULL)
        return STATUS_OK;
    if (state->has_gap)
        mend_group(group, &delivery);
    if (state->has_gap && group->next < delivery.next) {
        shard_state_schedule(state, group);
        return STATUS_OK;
    }
    if (delivery.next < group->next || delivery.next > group->queue->next_offset)
        return STATUS_CORRUPT;
    for (uint32_t i = 0; i < delivery.count; i++) {
        const struct record_entry *entry = &delivery.entries[i];
        struct unacked *unacked = consumption_find(group, entry->offset);

        if (entry->offset >= delivery.next)
            return STATUS_CORRUPT;
        if (unacked != NULL)
            consumption_move(group, unacked, entry->attempt, delivery.visible_at_ms);
        else if (entry->offset >= group->next)
            TRY(consumption_add(group, entry->offset, entry->attempt, delivery.visible_at_ms));
        else
            return STATUS_CORRUPT; /* what is done is not delivered again */
        unacked = consumption_find(group, entry->offset);
        consumption_set_client(
            group, unacked, delivery.client, delivery.renew_until_ms, delivery.receive);
    }
    group->next = delivery.next;
    shard_state_schedule(state, group);
    return STATUS_OK;
}

static enum status fold_ack(struct shard_state *state, const struct record_frame *frame)
{
    struct record_consume ack;

    TRY(record_consume_decode(frame, &ack));
    state->time_ms = u64_max(state->time_ms, ack.time_ms);
    struct consumption *group;
    TRY(fold_group(state, ack.group, ack.topic, ack.queue, false, &group));
    if (group == NULL)
        return STATUS_OK;
    for (uint32_t i = 0; i < ack.count; i++)
        consumption_remove(group, ack.entries[i].offset); /* again: it was acknowledged before */
    shard_state_schedule(state, group);
    return STATUS_OK;
}

/* INVISIBLE or RENEW. */
static enum status fold_invisible(struct shard_state *state, const struct record_frame *frame)
{
    struct record_consume change;

    TRY(record_consume_decode(frame, &change));
    state->time_ms = u64_max(state->time_ms, change.time_ms);
    struct consumption *group;
    TRY(fold_group(state, change.group, change.topic, change.queue, false, &group));
    if (group == NULL)
        return STATUS_OK;
    for (uint32_t i = 0; i < change.count; i++) {
        struct unacked *unacked = consumption_find(group, change.entries[i].offset);

        if (unacked == NULL || unacked->attempt != change.entries[i].attempt)
            continue;
        consumption_move(group, unacked, unacked->attempt, change.visible_at_ms);
        if (frame->type == RECORD_INVISIBLE)
            consumption_set_client(group, unacked, 0, 0, 0);
        else
            consumption_arrived(group, unacked); /* or nobody would have renewed it */
    }
    shard_state_schedule(state, group);
    return STATUS_OK;
}

static enum status fold_offset(struct shard_state *state, const struct record_frame *frame)
{
    struct record_offset offset;

    TRY(record_offset_decode(frame, &offset));
    state->time_ms = u64_max(state->time_ms, offset.time_ms);
    struct consumption *group;
    TRY(fold_group(state, offset.group, offset.topic, offset.queue, true, &group));
    if (group == NULL)
        return STATUS_OK;
    if (state->has_gap)
        group->queue->next_offset = u64_max(group->queue->next_offset, offset.offset);
    if (offset.offset > group->queue->next_offset)
        return STATUS_CORRUPT;
    if (offset.is_reset) {
        consumption_reset(group, offset.offset);
        shard_state_schedule(state, group);
        return STATUS_OK;
    }
    if (offset.offset < group->next)
        return state->has_gap ? STATUS_OK : STATUS_CORRUPT;
    group->next = offset.offset;
    return STATUS_OK;
}

/* The source is done, the dead letter is there: at once. */
static enum status fold_move(struct shard_state *state, struct bytes body, uint64_t position)
{
    struct record_move move;
    struct record_message message;
    struct consumption *group;

    TRY(record_move_decode(body, &move));
    TRY(record_message_peek(move.message, &message));
    if (message.topic.value != topic_dead(move.group).value)
        return STATUS_CORRUPT;
    TRY(add_message(state, &message, position));
    TRY(fold_group(state, move.group, move.topic, move.queue, false, &group));
    if (group == NULL)
        return STATUS_OK;
    consumption_remove(group, move.offset);
    shard_state_schedule(state, group);
    return STATUS_OK;
}

static enum status fold_barrier(struct shard_state *state, struct bytes body)
{
    uint64_t time_ms;

    TRY(record_barrier_decode(body, &time_ms));
    state->time_ms = u64_max(state->time_ms, time_ms);
    return STATUS_OK;
}

/* Messages keep the store time that they were answered with; searches find them by one that never
 * falls within a queue. */
static enum status fold_time(struct shard_state *state, struct bytes body)
{
    struct record_time time;

    TRY(record_time_decode(body, &time));
    state->time_ms = time.time_ms;
    state->kept_ms = u64_min(state->kept_ms, time.time_ms);
    state->kept_at_ms = u64_min(state->kept_at_ms, time.time_ms);
    sent_ids_set_back(&state->ids, time.back_ms);
    for (uint32_t i = 0; i < state->queue_count; i++) {
        struct shard_queue *queue = state->queues[i];

        queue->created_ms = u64_min(queue->created_ms, time.time_ms);
        queue->last_time_ms = u64_min(queue->last_time_ms, time.time_ms);
        queue_index_set_back(&queue->index, time.time_ms);
        for (uint32_t j = 0; j < queue->group_count; j++) {
            consumption_set_back(queue->groups[j], time.back_ms);
            shard_state_schedule(state, queue->groups[j]);
        }
    }
    return STATUS_OK;
}

static enum status fold_age(struct shard_state *state, struct bytes body)
{
    struct record_age age;

    TRY(record_age_decode(body, &age));
    state->time_ms = u64_max(state->time_ms, age.time_ms);
    state->kept_ms = age.kept_ms;
    state->kept_at_ms = age.time_ms;
    return STATUS_OK;
}

/* While a checkpoint is loaded: its parts behind this record do not have it either. */
static enum status fold_forget(struct shard_state *state, struct bytes body)
{
    struct record_forget forget;

    TRY(record_forget_decode(body, &forget));
    state->time_ms = u64_max(state->time_ms, forget.time_ms);
    shard_state_forget(state, forget.topic, forget.group);
    return STATUS_OK;
}

/* Other counts than the fold's are told, and stop nothing. They are expected behind a gap, and
 * before the checkpoint that is waited for. */
static enum status fold_meter(struct shard_state *state, struct bytes body, uint64_t position)
{
    struct record_meter record;

    TRY(record_meter_decode(body, &record));
    state->time_ms = u64_max(state->time_ms, record.time_ms);
    if (!meter_fold(&state->meter, state->mem, &record, position) && !state->has_gap &&
        !(state->is_loading && state->loading_id == 0))
        state->meter.mismatch_count++;
    return STATUS_OK;
}

static void trim_queue(struct shard_state *state, struct shard_queue *queue, uint64_t position)
{
    uint64_t min_offset = queue->min_offset;

    if (!shard_state_is_loaded(
            state, shard_state_key(queue->topic, queue->queue, (struct group_id){ 0 })))
        return;
    queue_index_trim(&queue->index, position);
    if (queue->next_offset > 0 && queue->last_position < position) {
        queue_index_deinit(&queue->index, state->mem);
        min_offset = queue->next_offset;
    } else if (queue->index.count > 0) {
        min_offset = queue_index_first(&queue->index)->offset;
    }
    queue->min_offset = u64_max(queue->min_offset, min_offset);
    for (uint32_t i = 0; i < queue->group_count; i++) {
        struct consumption *group = queue->groups[i];

        if (!shard_state_is_loaded(
                state, shard_state_key(queue->topic, queue->queue, group->group)))
            return;
        consumption_trim(group, queue->min_offset);
        shard_state_schedule(state, group);
    }
}

static enum status fold_trim(struct shard_state *state, struct bytes body, uint64_t position)
{
    struct record_trim trim;

    TRY(record_trim_decode(body, &trim));
    if (trim.position > position)
        return STATUS_CORRUPT; /* what is to come was not there to be trimmed */
    state->time_ms = u64_max(state->time_ms, trim.time_ms);
    state->trim = u64_max(state->trim, trim.position);
    for (uint32_t i = 0; i < state->queue_count; i++)
        trim_queue(state, state->queues[i], trim.position);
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
        TRY(checkpoint_object_decode(&in, state, &key));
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
    return STATUS_OK;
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
static enum status fold_checkpoint(
    struct shard_state *state, const struct record_frame *frame, uint64_t position)
{
    struct record_checkpoint record;

    TRY(record_checkpoint_decode(frame, &record));
    if (record.kind == RECORD_CHECKPOINT_BEGIN)
        return fold_begin(state, &record, position);
    if (record.id != state->begun_id)
        return STATUS_OK; /* of one whose BEGIN lies before what is folded */
    if (record.kind == RECORD_CHECKPOINT_PART) {
        state->begun_part_bytes += record.content.size_bytes;
        state->begun_part_count++;
        return state->loading_id == record.id ? load_part(state, &record) : STATUS_OK;
    }
    if (state->is_loading || record.part_count != state->begun_part_count)
        return state->has_gap ? STATUS_OK : STATUS_CORRUPT; /* it has lost a part */
    state->checkpoint_position = position;
    state->checkpoint_raw_bytes = state->begun_raw_bytes;
    state->checkpoint_bytes = state->begun_part_bytes;
    state->checkpoint_ids_bytes = state->begun_ids_bytes;
    return STATUS_OK;
}

static enum status fold_record(
    struct shard_state *state, const struct record_frame *frame, uint64_t position)
{
    switch ((enum record_type)frame->type) {
    case RECORD_MESSAGE:
        state->message_count++;
        return fold_message(state, frame->body, position);
    case RECORD_DELIVERY:
        return fold_delivery(state, frame, position);
    case RECORD_ACK:
        return fold_ack(state, frame);
    case RECORD_INVISIBLE:
    case RECORD_RENEW:
        return fold_invisible(state, frame);
    case RECORD_OFFSET:
        return fold_offset(state, frame);
    case RECORD_CHECKPOINT:
        return fold_checkpoint(state, frame, position);
    case RECORD_TRIM:
        return fold_trim(state, frame->body, position);
    case RECORD_TIME:
        return fold_time(state, frame->body);
    case RECORD_AGE:
        return fold_age(state, frame->body);
    case RECORD_FORGET:
        return fold_forget(state, frame->body);
    case RECORD_METER:
        return fold_meter(state, frame->body, position);
    case RECORD_MOVE:
        return fold_move(state, frame->body, position);
#ifdef TIDE_BUGS
    case RECORD_MARK:
#endif
    case RECORD_BARRIER:
        return fold_barrier(state, frame->body);
    }
    return STATUS_VERSION;
}

enum status fold_apply(
    struct shard_state *state, const struct record_frame *frame, uint64_t position)
{
    enum status status = fold_record(state, frame, position);

    if (status != STATUS_OK)
        return status == STATUS_INVALID ? STATUS_CORRUPT : status;
    state->raw_bytes += frame->size_bytes;
    return STATUS_OK;
}

enum status fold_block(
    struct shard_state *state, struct bytes raw, uint32_t record_count, uint64_t position)
{
    struct reader in = { raw };
    struct record_frame frame;
    uint32_t count = 0;
    enum status status;

    while ((status = record_next(&in, &frame)) == STATUS_OK) {
        TRY(fold_apply(state, &frame, position));
        count++;
    }
    if (status != STATUS_END)
        return status == STATUS_INVALID ? STATUS_CORRUPT : status;
    return count == record_count ? STATUS_OK : STATUS_CORRUPT;
}
