/* The fold of shard_state.h: what each type of record does to the state. What it reads is foreign:
 * refused, never asserted. */
#include "base/assert.h"
#include "compute/shard/core/state/checkpoint.h"
#include "compute/shard/core/state/index_page.h"
#include "compute/shard/core/state/lane_set.h"
#include "compute/shard/core/state/reader_set.h"
#include "compute/shard/core/state/resent_queue.h"
#include "compute/shard/core/state/runs/summary.h"
#include "compute/shard/core/state/runs/tag_list.h"
#include "compute/shard/core/state/shard_state.h"
#include "compute/shard/core/state/slice.h"
#include "compute/shard/core/state/timers/timer_fold.h"
#include "compute/shard/core/state/usage/footprint_fold.h"
#include "net/proto/handled.h"

static bool is_loaded(const struct shard_state *state, struct state_key key)
{
    return !state->is_loading ||
           (state->loading_id != 0 && shard_state_key_compare(key, state->loaded) < 0);
}

/* ---- the fold behind a gap ------------------------------------------------------------------- */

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
    if (group->is_large &&
        delivery->next - u64_min(delivery->next, group->next) > CONSUMPTION_UNACKED_MAX)
        return; /* so many are uncertain: they are delivered anew */
    while (group->next < delivery->next) {
        const struct record_entry *entry = entry_of(delivery, group->next);
        uint32_t attempt = entry == NULL ? 1 : entry->attempt;

        if (consumption_add(group, group->next, attempt, delivery->visible_at_ms) == NULL)
            return; /* so many are open: from here on they are delivered anew */
        group->next++;
    }
}

/* ---- the fold: a function for each type ------------------------------------------------------ */

/* One more message of its queue. */
static enum status add_message(
    struct shard_state *state, const struct record_message *message, uint64_t position)
{
    state->time_ms = u64_max(state->time_ms, message->store_time_ms);
    if (!is_loaded(state, shard_state_key(message->topic, message->queue, (struct group_id){ 0 })))
        return STATUS_OK;
    struct shard_queue *queue = shard_state_queue_make(state, message->topic, message->queue);
    if (message->queue >= LITE_QUEUE_FIRST && message->lite_topic.size_bytes > 0)
        TRY(lite_state_name(state, queue, message->lite_topic));
    if (state->has_gap)
        mend_queue(queue, message);
    if (message->offset != queue->next_offset || message->store_time_ms < queue->last_time_ms ||
        position < queue->last_position || message->offset >= QUEUE_OFFSET_MAX)
        return STATUS_CORRUPT;
    struct queue_index_entry entry = {
        .offset = message->offset, .position = position, .time_ms = message->store_time_ms
    };
    if (queue_index_wants(&queue->index, &entry, state->raw_bytes)) {
        if (message->queue >= LITE_QUEUE_FIRST)
            queue_index_shorten(&queue->index);
        queue_index_add(&queue->index, state->mem, &entry, state->raw_bytes);
    }
    if (message->has_tag && state->tags.is_on)
        tag_list_add(state, queue, message, position);
    if (queue->created_ms == 0) {
        queue->created_ms = u64_max(message->store_time_ms, 1);
        if (message->queue < QUEUES_MAX && (!state->has_new_queue || state->new_queues != NULL)) {
            queue->next_new = state->new_queues;
            state->new_queues = queue;
            state->has_new_queue = true;
        }
    }
    queue->last_time_ms = message->store_time_ms;
    queue->last_position = position;
    queue->next_offset++;
    return STATUS_OK;
}

/* A transaction may come with a later part than its queue. `topic` is that of half messages. */
static bool is_half_loaded(
    const struct shard_state *state, struct topic_id topic, uint32_t queue, uint64_t number)
{
    return is_loaded(
        state, shard_state_key(topic, queue, (struct group_id){ half_slice_of(number) }));
}

/* One more message of a queue of half messages, which opens transaction `number` or carries it. */
static enum status add_half(struct shard_state *state, const struct record_message *message,
    uint64_t number, uint64_t position)
{
    struct shard_queue *queue = shard_state_queue(state, message->topic, message->queue);
    uint64_t expected = queue == NULL ? 0 : queue->next_offset;

    TRY(add_message(state, message, position));
    queue = shard_state_queue(state, message->topic, message->queue);
    if (queue == NULL)
        return STATUS_OK; /* it comes with a later part */
    if (queue->halves == NULL)
        queue->halves = half_set_create(state->mem);
    half_set_advance(queue->halves, expected, message->offset);
    if (!is_half_loaded(state, message->topic, message->queue, number))
        return STATUS_OK;
    enum status status = half_set_put(queue->halves, number, message, position);
    return state->has_gap ? STATUS_OK : status; /* it may have lost the ends of many */
}

/* A client has sent it. `key`: its sent_ids_key(). A retry is not billed. */
static inline void count_sent(struct shard_state *state, const struct record_message *message,
    uint64_t key, uint64_t position)
{
    state->message_count++;
    if (meter_has_block(&state->meter, position) && !topic_is_retry(message->topic)) {
        struct record_units units = { 0 };

        record_units_add(&units, state->meter.rules, message);
        meter_count(&state->meter, &state->meter.sent, units);
    }
    if (message->message_id.size_bytes > 0)
        sent_ids_add(&state->ids, state->mem,
            &(struct sent_id){ key, state->time_ms, message->offset, message->queue });
}

static enum status add_sent(struct shard_state *state, const struct record_message *message,
    uint64_t key, uint64_t position)
{
    TRY(topic_is_half(message->topic) ? add_half(state, message, message->offset, position)
                                      : add_message(state, message, position));
    count_sent(state, message, key, position);
    return STATUS_OK;
}

static enum status fold_message(
    struct shard_state *state, const struct record *record, uint64_t position)
{
    return add_sent(state, &record->message, sent_ids_key(&record->message), position);
}

/* The group's state in a queue, or NULL: it comes with a later part, or it began in a gap and
 * begins anew with its next receive. Group 0 is the queue itself. The group has done something
 * here, so its position is no longer one that a mirror has copied. */
static enum status fold_group(struct shard_state *state, struct group_id group,
    struct topic_id topic, uint32_t queue, bool is_begin, struct consumption **out)
{
    *out = NULL;
    if (group.value == 0)
        return STATUS_CORRUPT;
    if (state->has_gap && !is_begin)
        *out = shard_state_consumption(state, group, topic, queue);
    else if (is_loaded(state, shard_state_key(topic, queue, group)))
        *out =
            shard_state_consumption_make(state, shard_state_queue_make(state, topic, queue), group);
    if (*out == NULL)
        return STATUS_OK;
    (*out)->is_copied = false;
    if (state->has_gap && consumption_is_partial(*out))
        slice_give_up(*out);
    return STATUS_OK;
}

static enum status fold_large(
    struct shard_state *state, const struct record *record, UNUSED uint64_t position)
{
    const struct record_batch *place = &record->batch;
    struct consumption *group;

    if (place->queue >= LITE_QUEUE_FIRST)
        return STATUS_CORRUPT;
    TRY(fold_group(state, place->group, place->topic, place->queue, false, &group));
    if (group != NULL)
        consumption_make_large(group);
    return STATUS_OK;
}

/* LINE, BATCH, AGAIN, ADOPT or RELEASE. */
static enum status fold_order(
    struct shard_state *state, const struct record *record, UNUSED uint64_t position)
{
    const struct record_line *line = &record->line;
    const struct record_batch *batch = &record->batch;
    struct consumption *group;

    if (record->type == RECORD_LINE || record->type == RECORD_ADOPT)
        TRY(fold_group(state, line->group, line->topic, line->queue, false, &group));
    else
        TRY(fold_group(state, batch->group, batch->topic, batch->queue, false, &group));
    if (group == NULL)
        return STATUS_OK;
    enum status status = order_fold(group, record, state->has_gap);
    shard_state_schedule(state, group);
    return status;
}

static enum status fold_wait(
    struct shard_state *state, const struct record *record, UNUSED uint64_t position)
{
    const struct record_wait *wait = &record->wait;
    struct consumption *group;

    TRY(fold_group(state, wait->group, wait->topic, wait->queue, false, &group));
    if (group == NULL)
        return STATUS_OK;
    enum status status = consumption_fold_wait(group, wait, state->has_gap);
    shard_state_schedule(state, group);
    return status;
}

/* Each checkpoint repeats these records, so they count toward its size. */
static enum status fold_filter(
    struct shard_state *state, const struct record *record, UNUSED uint64_t position)
{
    enum status status = filter_sets_fold(&state->filters, state->mem, &record->filter);

    state->begun_part_bytes += sizeof(record->filter) + record->filter.encoded.size_bytes;
    return state->has_gap ? STATUS_OK : status;
}

/* MEMBER or LOCK. Each checkpoint repeats these records too. */
static enum status fold_claim(
    struct shard_state *state, const struct record *record, UNUSED uint64_t position)
{
    const struct record_claim *claim = &record->claim;

    state->begun_part_bytes +=
        RECORD_HEADER_BYTES + claim->client.size_bytes + claim->description.size_bytes;
    return member_set_fold(&state->members, state->mem, claim);
}

/* Of an ordered group it gives what a lane has out, and nothing else. */
static enum status fold_lane_delivery(
    struct shard_state *state, struct consumption *group, const struct record_consume *delivery)
{
    for (uint32_t i = 0; i < delivery->count; i++) {
        struct unacked *unacked = consumption_find(group, delivery->entries[i].offset);

        if (unacked == NULL && !state->has_gap)
            return STATUS_CORRUPT;
        if (unacked == NULL)
            continue;
        consumption_move(group, unacked, delivery->entries[i].attempt, delivery->visible_at_ms);
        consumption_set_client(
            group, unacked, delivery->client, delivery->renew_until_ms, delivery->receive);
    }
    shard_state_schedule(state, group);
    return STATUS_OK;
}

static enum status fold_delivery(
    struct shard_state *state, const struct record *record, uint64_t position)
{
    const struct record_consume *delivery = &record->consume;
    struct consumption *group;

    state->delivery_count += delivery->count;
    if (meter_has_block(&state->meter, position))
        meter_count(&state->meter, &state->meter.delivered, delivery->units);
    TRY(fold_group(state, delivery->group, delivery->topic, delivery->queue, false, &group));
    if (group == NULL)
        return STATUS_OK;
    group->marks &= (uint8_t)~RECORD_MARK_RESET;
    if (group->order != NULL && !consumption_is_partial(group))
        return fold_lane_delivery(state, group, delivery);
    if (state->has_gap)
        mend_group(group, delivery);
    if (state->has_gap && group->next < delivery->next) {
        shard_state_schedule(state, group);
        return STATUS_OK;
    }
    if (delivery->next < group->next || delivery->next > group->queue->next_offset)
        return STATUS_CORRUPT;
    for (uint32_t i = 0; i < delivery->count; i++) {
        const struct record_entry *entry = &delivery->entries[i];
        bool is_fresh = entry->offset >= group->next;

        if (entry->offset >= delivery->next)
            return STATUS_CORRUPT;
        if (!consumption_knows_offset(group, entry->offset))
            continue;
        struct unacked *unacked = is_fresh ? consumption_add(group, entry->offset, entry->attempt,
                                                 delivery->visible_at_ms)
                                           : consumption_find(group, entry->offset);
        if (unacked == NULL)
            return STATUS_CORRUPT; /* what is done is not delivered again */
        if (!is_fresh)
            consumption_move(group, unacked, entry->attempt, delivery->visible_at_ms);
        consumption_set_client(
            group, unacked, delivery->client, delivery->renew_until_ms, delivery->receive);
    }
    group->next = delivery->next;
    shard_state_schedule(state, group);
    return STATUS_OK;
}

static enum status fold_ack(
    struct shard_state *state, const struct record *record, UNUSED uint64_t position)
{
    const struct record_consume *ack = &record->consume;
    struct consumption *group;

    TRY(fold_group(state, ack->group, ack->topic, ack->queue, false, &group));
    if (group == NULL)
        return STATUS_OK;
    for (uint32_t i = 0; i < ack->count; i++)
        consumption_remove(group, ack->entries[i].offset); /* again: it was acknowledged before */
    shard_state_schedule(state, group);
    return STATUS_OK;
}

/* INVISIBLE or RENEW. */
static enum status fold_invisible(
    struct shard_state *state, const struct record *record, UNUSED uint64_t position)
{
    const struct record_consume *change = &record->consume;
    struct consumption *group;

    TRY(fold_group(state, change->group, change->topic, change->queue, false, &group));
    if (group == NULL)
        return STATUS_OK;
    for (uint32_t i = 0; i < change->count; i++) {
        struct unacked *unacked = consumption_find(group, change->entries[i].offset);

        if (unacked == NULL || unacked->attempt != change->entries[i].attempt)
            continue;
        consumption_move(group, unacked, unacked->attempt, change->visible_at_ms);
        if (record->type == RECORD_INVISIBLE)
            consumption_set_client(group, unacked, 0, 0, 0);
        else
            consumption_arrived(group, unacked); /* or nobody would have renewed it */
    }
    if (record->type == RECORD_RENEW && order_stale_count(group) > 0)
        custody_state_renew(group, change);
    shard_state_schedule(state, group);
    return STATUS_OK;
}

static enum status fold_custody(
    struct shard_state *state, const struct record *record, UNUSED uint64_t position)
{
    const struct record_consume *change = &record->consume;
    struct consumption *group;

    TRY(fold_group(state, change->group, change->topic, change->queue, false, &group));
    if (group == NULL)
        return STATUS_OK;
    custody_state_fold(group, change);
    shard_state_schedule(state, group);
    return STATUS_OK;
}

static enum status fold_offset(
    struct shard_state *state, const struct record *record, UNUSED uint64_t position)
{
    const struct record_offset *offset = &record->offset;
    struct consumption *group;

    TRY(fold_group(state, offset->group, offset->topic, offset->queue, true, &group));
    if (group == NULL)
        return STATUS_OK;
    if (state->has_gap)
        group->queue->next_offset = u64_max(group->queue->next_offset, offset->offset);
    if (offset->offset > group->queue->next_offset)
        return STATUS_CORRUPT;
    if (offset->is_reset) {
        if (record->type == RECORD_RESET_BUSY)
            custody_state_reset(group, offset->offset, record->time_ms);
        else
            consumption_reset(group, offset->offset);
        shard_state_schedule(state, group);
        return STATUS_OK;
    }
    if (offset->offset < group->next)
        return state->has_gap ? STATUS_OK : STATUS_CORRUPT;
    group->next = offset->offset;
    return STATUS_OK;
}

static enum status fold_reset(
    struct shard_state *state, const struct record *record, uint64_t position)
{
    const struct record_offset *offset = &record->offset;

    TRY(fold_offset(state, record, position));
    struct consumption *group =
        shard_state_consumption(state, offset->group, offset->topic, offset->queue);
    if (group != NULL)
        state->reset_mark = group->reset_mark = position + 1;
    return STATUS_OK;
}

static enum status fold_marks(
    struct shard_state *state, const struct record *record, UNUSED uint64_t position)
{
    const struct record_marks *marks = &record->marks;
    struct consumption *group =
        shard_state_consumption(state, marks->group, marks->topic, marks->queue);

    for (uint32_t i = 0; marks->group.value == 0 && i < state->queue_count; i++) {
        for (uint32_t k = 0; k < state->queues[i]->group_count; k++)
            state->queues[i]->groups[k]->marks |= (uint8_t)marks->marks;
    }
    if (group == NULL) /* it comes with a later part, or began in a gap */
        return STATUS_OK;
    group->marks = (uint8_t)marks->marks;
    group->is_copied = false;
    return STATUS_OK;
}

static enum status fold_reader(
    struct shard_state *state, const struct record *record, UNUSED uint64_t position)
{
    const struct record_reader *reader = &record->reader;

    if (!is_loaded(state, shard_state_key(reader->topic, reader->queue, (struct group_id){ 0 })))
        return STATUS_OK;
    struct shard_queue *queue = shard_state_queue_make(state, reader->topic, reader->queue);
    return reader_set_put(&queue->readers, state->mem, &reader->entry);
}

static enum status fold_position(
    struct shard_state *state, const struct record *record, uint64_t position)
{
    const struct record_offset *offset = &record->offset;

    TRY(fold_offset(state, record, position));
    struct consumption *group =
        shard_state_consumption(state, offset->group, offset->topic, offset->queue);
    if (group != NULL)
        group->is_copied = true;
    return STATUS_OK;
}

/* The queue of a mirror's lane, or NULL: it comes with a later part. */
static enum status fold_mirrored(
    struct shard_state *state, struct topic_id topic, uint32_t number, struct shard_queue **out)
{
    *out = NULL;
    if (!lane_set_may_end_in(topic, number))
        return STATUS_CORRUPT;
    if (is_loaded(state, shard_state_key(topic, number, (struct group_id){ 0 })))
        *out = shard_state_queue_make(state, topic, number);
    return STATUS_OK;
}

static enum status fold_start(
    struct shard_state *state, const struct record *record, UNUSED uint64_t position)
{
    const struct record_offset *start = &record->offset;
    struct shard_queue *queue;

    TRY(fold_mirrored(state, start->topic, start->queue, &queue));
    if (queue == NULL)
        return STATUS_OK;
    if (queue->next_offset != 0)
        return state->has_gap ? STATUS_OK : STATUS_CORRUPT;
    queue->min_offset = queue->next_offset = start->offset;
    for (uint32_t i = 0; i < queue->group_count; i++) {
        consumption_trim(queue->groups[i], start->offset);
        shard_state_schedule(state, queue->groups[i]);
    }
    return STATUS_OK;
}

static enum status fold_cursor(
    struct shard_state *state, const struct record *record, UNUSED uint64_t position)
{
    const struct record_cursor *cursor = &record->cursor;
    struct shard_queue *queue;

    TRY(fold_mirrored(state, cursor->topic, cursor->queue, &queue));
    if (queue == NULL)
        return STATUS_OK;
    if (state->has_gap)
        queue->next_offset = u64_max(queue->next_offset, lane_run_target_end(cursor));
    if (lane_run_target_end(cursor) > queue->next_offset)
        return STATUS_CORRUPT;
    return lane_set_put(&queue->lanes, state->mem, cursor);
}

/* A classic consumer sends its dead letters like messages, so it may repeat one. It needs no
 * position for that. */
static struct consumption *fold_classic_move(struct shard_state *state, const struct record *record)
{
    const struct record_message *message = &record->message;
    const struct record_receipt *move = &record->move;

    if (message->message_id.size_bytes > 0)
        sent_ids_add(&state->ids, state->mem,
            &(struct sent_id){
                sent_ids_key(message), state->time_ms, message->offset, message->queue });
    return shard_state_consumption(state, move->group, move->topic, move->queue);
}

/* The source is done, the dead letter is there: at once. */
static enum status fold_move(
    struct shard_state *state, const struct record *record, uint64_t position)
{
    const struct record_receipt *move = &record->move;
    struct consumption *group;

    if (record->message.topic.value != topic_dead(move->group).value)
        return STATUS_CORRUPT;
    TRY(add_message(state, &record->message, position));
    if (record->message.classic.serial != 0)
        group = fold_classic_move(state, record);
    else if (!mirror_letter_has_original(move->offset)) /* a mirror's copy ends no delivery */
        return STATUS_OK;
    else
        TRY(fold_group(state, move->group, move->topic, move->queue, false, &group));
    if (group == NULL)
        return STATUS_OK;
    consumption_remove(group, move->offset);
    shard_state_schedule(state, group);
    return STATUS_OK;
}

static bool is_page_loaded(const struct shard_state *state, struct topic_id topic, uint32_t page)
{
    return is_loaded(state, shard_state_key(topic_timers(topic), page, (struct group_id){ 0 }));
}

/* TIMER or CARRY. */
static enum status fold_timer(
    struct shard_state *state, const struct record *record, uint64_t position)
{
    struct record_message sent = record->message;

    if (!topic_is_timers(sent.topic) || sent.offset < record->timer.index ||
        sent.offset > RECORD_TIMER_NUMBER_MAX)
        return STATUS_CORRUPT;
    state->time_ms = u64_max(state->time_ms, sent.store_time_ms);
    if (is_page_loaded(state, sent.topic, sent.queue))
        TRY(timer_fold_copy(state, record, position));
    sent.topic = topic_of_timers(sent.topic);
    sent.queue = record->timer.queue;
    sent.offset |= SENT_IDS_TIMER_BIT;
    if (record->type == RECORD_TIMER)
        count_sent(state, &sent, sent_ids_key(&sent), position);
    return STATUS_OK;
}

static enum status fold_due(
    struct shard_state *state, const struct record *record, uint64_t position)
{
    TRY(add_message(state, &record->message, position));
    if (!is_page_loaded(state, record->message.topic, record->timer_end.page))
        return STATUS_OK;
    return timer_fold_end(state, record);
}

static enum status fold_recall(
    struct shard_state *state, const struct record *record, UNUSED uint64_t position)
{
    const struct record_timer_end *recall = &record->timer_end;
    const struct sent_id *sent = sent_ids_find(&state->ids, recall->key, state->time_ms);

    if (sent != NULL && sent->offset == (recall->number | SENT_IDS_TIMER_BIT))
        sent_ids_void(&state->ids, sent);
    return is_page_loaded(state, recall->topic, recall->page) ? timer_fold_end(state, record)
                                                              : STATUS_OK;
}

static enum status fold_dormant(
    struct shard_state *state, const struct record *record, UNUSED uint64_t position)
{
    const struct record_dormant *dormant = &record->dormant;

    return timer_fold_dormant(state, dormant, is_page_loaded(state, dormant->topic, dormant->page));
}

static enum status fold_step(
    struct shard_state *state, const struct record *record, UNUSED uint64_t position)
{
    return is_page_loaded(state, record->step.topic, record->step.page)
               ? timer_fold_step(state, record)
               : STATUS_OK;
}

/* The queue of a transaction that has not ended, or NULL: the queue comes with a later part, or the
 * transaction began in a gap. */
static enum status fold_transaction(struct shard_state *state, struct topic_id topic,
    uint32_t number, const struct record *record, struct shard_queue **out)
{
    struct shard_queue *queue = shard_state_queue(state, topic_half(topic), number);
    bool is_known = is_half_loaded(state, topic_half(topic), number, record->half.number);
    bool is_open = queue != NULL && queue->halves != NULL &&
                   (is_known ? half_set_find(queue->halves, record->half.number) != NULL
                             : record->half.number < queue->next_offset);

    *out = is_open ? queue : NULL;
    if (topic.value >= TOPIC_HALF_BIT)
        return STATUS_CORRUPT;
    return is_open || !is_known || state->has_gap ? STATUS_OK : STATUS_CORRUPT;
}

static enum status fold_commit(
    struct shard_state *state, const struct record *record, uint64_t position)
{
    struct shard_queue *queue;

    TRY(fold_transaction(state, record->message.topic, record->message.queue, record, &queue));
    if (queue != NULL)
        half_set_end(queue->halves, state->mem, record->half.number, true, queue->next_offset);
    return add_message(state, &record->message, position);
}

static enum status fold_rollback(
    struct shard_state *state, const struct record *record, UNUSED uint64_t position)
{
    struct shard_queue *queue;

    TRY(fold_transaction(state, record->half.topic, record->half.queue, record, &queue));
    if (queue != NULL)
        half_set_end(queue->halves, state->mem, record->half.number, false, queue->next_offset);
    return STATUS_OK;
}

static enum status fold_check(
    struct shard_state *state, const struct record *record, UNUSED uint64_t position)
{
    struct shard_queue *queue;

    TRY(fold_transaction(state, record->half.topic, record->half.queue, record, &queue));
    struct half *half = queue == NULL ? NULL : half_set_find(queue->halves, record->half.number);
    if (half == NULL)
        return STATUS_OK;
    half->check_at_ms = record->half.check_at_ms;
    half->check_count = record->half.check_count;
    if (record->half.parks && half->parked_ms == 0)
        half_set_park(queue->halves, half, record->time_ms);
    return STATUS_OK;
}

static enum status fold_half(
    struct shard_state *state, const struct record *record, uint64_t position)
{
    const struct record_message *message = &record->message;
    struct shard_queue *queue;

    if (!topic_is_half(message->topic) || record->half.number >= message->offset)
        return STATUS_CORRUPT;
    TRY(fold_transaction(state, topic_of_half(message->topic), message->queue, record, &queue));
    return add_half(state, message, record->half.number, position);
}

static enum status fold_lite(
    struct shard_state *state, const struct record *record, UNUSED uint64_t position)
{
    const struct record_lite *lite = &record->lite;

    return lite_state_fold(state, lite,
        is_loaded(state, shard_state_key(lite->topic, lite->queue, (struct group_id){ 0 })),
        is_loaded(state, shard_state_key(lite->topic, lite->queue, lite->group)));
}

/* The same order again is told by the ids of the last minute, as a send is. */
static enum status fold_resend(
    struct shard_state *state, const struct record *record, uint64_t position)
{
    const struct record_message *message = &record->message;

    TRY(resent_queue_fold(state, record,
        is_loaded(state, shard_state_key(message->topic, message->queue, (struct group_id){ 0 })),
        is_loaded(state, shard_state_key(message->topic, message->queue, record->move.group))));
    TRY(add_message(state, message, position));
    if (record->move.queue == RECORD_NO_LETTER)
        return STATUS_OK;
    sent_ids_add(&state->ids, state->mem,
        &(struct sent_id){ sent_ids_resend_key(record->move.group, record->move.offset),
            state->time_ms, message->offset, message->queue });
    return STATUS_OK;
}

static enum status fold_handled(
    struct shard_state *state, const struct record *record, UNUSED uint64_t position)
{
    const struct record_handled *mark = &record->handled;
    struct shard_queue *queue = shard_state_queue(state, mark->topic, mark->queue);

    if (queue == NULL) /* it comes with a later part, or began in a gap */
        return STATUS_OK;
    uint64_t bits =
        mark->bits & handled_bits_between(mark->word, queue->min_offset, queue->next_offset);
    if (bits == 0)
        return STATUS_OK;
    if (queue->handled == NULL)
        queue->handled = (struct offset_set *)mem_alloc(state->mem, sizeof(*queue->handled));
    return offset_set_add(queue->handled, state->mem, mark->word, bits) || state->has_gap
               ? STATUS_OK
               : STATUS_CORRUPT;
}

static enum status fold_index(
    struct shard_state *state, const struct record *record, uint64_t position)
{
    if (record->type == RECORD_INDEX)
        run_directory_end_run(&state->runs, state->mem, &state->index, &record->index, position);
    return log_index_fold(&state->index, state->mem, record, position, state->raw_bytes);
}

static enum status fold_runs(
    struct shard_state *state, const struct record *record, UNUSED uint64_t position)
{
    run_directory_fold(&state->runs, state->mem, record->pages);
    return STATUS_OK;
}

static enum status fold_summary(
    struct shard_state *state, const struct record *record, uint64_t position)
{
    summary_fold(&state->runs, state->mem, record->pages, position, state->trim);
    return STATUS_OK;
}

static enum status fold_tags(
    struct shard_state *state, const struct record *record, uint64_t position)
{
    state->runs.tags_end = position + 1;
    if (state->has_gap)
        tag_list_mend(state, record->pages);
    return STATUS_OK;
}

static enum status fold_pages(
    struct shard_state *state, const struct record *record, uint64_t position)
{
    struct index_page page;
    uint32_t count;

    TRY(index_page_count(record->pages, &count));
    for (uint32_t i = 0; count == 0 && i < state->queue_count; i++) {
        if (index_page_refines(state->queues[i]->queue, &state->queues[i]->index))
            queue_index_refine(&state->queues[i]->index);
    }
    for (uint32_t i = 0; i < count; i++) {
        TRY(index_page_decode(record->pages, i, &page));
        struct shard_queue *queue = shard_state_queue(state, page.topic, page.queue);
        if (queue != NULL) /* else it comes with a later part */
            queue_index_page_out(&queue->index, state->mem, page.entries, page.count, position);
    }
    return STATUS_OK;
}

static enum status fold_nothing(
    UNUSED struct shard_state *state, UNUSED const struct record *record, UNUSED uint64_t position)
{
    return STATUS_OK;
}

/* Messages keep the store time that they were answered with; searches find them by one that never
 * falls within a queue. */
static enum status fold_time(
    struct shard_state *state, const struct record *record, UNUSED uint64_t position)
{
    state->time_ms = record->time_ms;
    state->kept_ms = u64_min(state->kept_ms, record->time_ms);
    state->kept_at_ms = u64_min(state->kept_at_ms, record->time_ms);
    sent_ids_set_back(&state->ids, record->back_ms);
    timer_fold_set_back(state);
    removal_set_back(&state->removals, record->time_ms);
    account_set_back(&state->accounts, record->time_ms);
    for (uint32_t i = 0; i < state->queue_count; i++) {
        struct shard_queue *queue = state->queues[i];

        queue->created_ms = u64_min(queue->created_ms, record->time_ms);
        queue->last_time_ms = u64_min(queue->last_time_ms, record->time_ms);
        queue->oldest_ms = 0;
        queue_index_set_back(&queue->index, record->time_ms);
        if (queue->halves != NULL)
            half_set_back(queue->halves, record->back_ms);
        for (uint32_t j = 0; j < queue->group_count; j++) {
            consumption_set_back(queue->groups[j], record->back_ms);
            shard_state_schedule(state, queue->groups[j]);
        }
    }
    return STATUS_OK;
}

static enum status fold_age(
    struct shard_state *state, const struct record *record, UNUSED uint64_t position)
{
    state->kept_ms = record->kept_ms;
    state->kept_at_ms = record->time_ms;
    return STATUS_OK;
}

/* The group's dead letters stay, but their lanes end. */
static void forget_mirrored_group(struct shard_state *state, struct group_id group)
{
    const struct topic_id dead = topic_dead(group);

    footprint_forget(&state->footprints, state->mem, topic_retry(group), (struct group_id){ 0 });
    shard_state_forget(state, topic_retry(group), (struct group_id){ 0 });
    shard_state_forget(state, (struct topic_id){ 0 }, group);
    SHARD_EACH_QUEUE (i, state, dead) {
        mem_free(state->mem, state->queues[i]->lanes);
        state->queues[i]->lanes = NULL;
    }
}

/* While a checkpoint is loaded: its parts behind this record do not have it either. */
static enum status fold_forget(
    struct shard_state *state, const struct record *record, UNUSED uint64_t position)
{
    footprint_fold_estimate(state);
    if (record->forget.topic.value != 0 && record->forget.group.value != 0) {
        if (record->forget.topic.value == topic_retry(record->forget.group).value)
            forget_mirrored_group(state, record->forget.group);
        else
            shard_state_unsubscribe(state, record->forget.topic, record->forget.group);
        return STATUS_OK;
    }
    footprint_forget(&state->footprints, state->mem, record->forget.topic, record->forget.group);
    shard_state_forget(state, record->forget.topic, record->forget.group);
    return STATUS_OK;
}

static enum status fold_footprint(
    struct shard_state *state, const struct record *record, UNUSED uint64_t position)
{
    return footprint_fold(&state->footprints, state->mem, record->pages);
}

static enum status fold_remove(
    struct shard_state *state, const struct record *record, UNUSED uint64_t position)
{
    return removal_fold(state, record->pages);
}

/* Each checkpoint repeats these records, so they count toward its size. */
static enum status fold_accounts(
    struct shard_state *state, const struct record *record, UNUSED uint64_t position)
{
    state->begun_part_bytes += record->pages.size_bytes;
    return account_fold(&state->accounts, state->mem, record->pages);
}

static enum status fold_skip(
    struct shard_state *state, const struct record *record, UNUSED uint64_t position)
{
    const struct record_skip *skip = &record->skip;
    struct consumption *group =
        shard_state_consumption(state, skip->group, skip->topic, skip->queue);

    account_add_loss(&state->accounts, state->mem, skip, record->time_ms);
    if (group == NULL) /* it comes with a later part, or began in a gap */
        return STATUS_OK;
    if (skip->end > group->queue->next_offset)
        return state->has_gap ? STATUS_OK : STATUS_CORRUPT;
    consumption_fold_skip(group, skip);
    shard_state_schedule(state, group);
    return STATUS_OK;
}

/* Other counts than the fold's are told, and stop nothing. They are expected behind a gap, and
 * before the checkpoint that is waited for. */
static enum status fold_meter(
    struct shard_state *state, const struct record *record, uint64_t position)
{
    if (!meter_fold(&state->meter, state->mem, &record->meter, record->time_ms, position) &&
        !state->has_gap && !(state->is_loading && state->loading_id == 0))
        state->meter.mismatch_count++;
    return STATUS_OK;
}

static void trim_queue(struct shard_state *state, struct shard_queue *queue, uint64_t position)
{
    if (!is_loaded(state, shard_state_key(queue->topic, queue->queue, (struct group_id){ 0 })))
        return;
    uint64_t min_offset = shard_state_trimmed_offset(queue, position);
    queue_index_trim(&queue->index, position);
    if (queue->next_offset > 0 && queue->last_position < position)
        queue_index_deinit(&queue->index, state->mem);
    queue->min_offset = u64_max(queue->min_offset, min_offset);
    shard_state_handled_trim(state, queue, queue->min_offset);
    for (uint32_t i = 0; i < queue->group_count; i++) {
        struct consumption *group = queue->groups[i];

        if (!is_loaded(state, shard_state_key(queue->topic, queue->queue, group->group)))
            return;
        consumption_trim(group, min_offset); /* spared deliveries stay while their blocks do */
        shard_state_schedule(state, group);
    }
}

static enum status fold_trim(
    struct shard_state *state, const struct record *record, uint64_t position)
{
    if (record->trim_position > position)
        return STATUS_CORRUPT; /* what is to come was not there to be trimmed */
    state->trim = u64_max(state->trim, record->trim_position);
    state->trim_ms = state->time_ms;
    for (uint32_t i = 0; i < state->queue_count; i++)
        trim_queue(state, state->queues[i], record->trim_position);
    timer_fold_trim(state);
    removal_trim(&state->removals, state->trim);
    run_directory_trim(&state->runs, state->trim);
    footprint_trim(&state->footprints, state->mem, record->trim_position);
    return STATUS_OK;
}

static enum status fold_checkpoint(
    struct shard_state *state, const struct record *record, uint64_t position)
{
    return checkpoint_fold(state, &record->checkpoint, position);
}

typedef enum status (*fold_fn)(
    struct shard_state *state, const struct record *record, uint64_t position);

static const fold_fn folds[] = {
#define RECORD(number, NAME, codec, fold, ...) [number] = fold_##fold,
#include "net/proto/record.def"
#undef RECORD
};

static enum status fold_record(
    struct shard_state *state, const struct record *record, size_t size_bytes, uint64_t position)
{
    state->time_ms = u64_max(state->time_ms, record->time_ms);
    TRY(folds[record->type](state, record, position));
    if (state->index.last != 0)
        TRY(log_index_add(&state->index, state->mem, record));
    state->raw_bytes += size_bytes;
    return STATUS_OK;
}

static enum status fold_records(
    struct shard_state *state, struct reader in, uint32_t record_count, uint64_t position)
{
    struct record_frame frame;
    struct record record;
    uint32_t count = 0;

    for (; reader_left(&in) > 0; count++) {
        TRY(record_next(&in, &frame));
        TRY(record_decode(&frame, &record));
        TRY(fold_record(state, &record, frame.size_bytes, position));
        if (record_has_message(record.type))
            footprint_fold_count(state, &record, frame.size_bytes, position);
    }
    return count == record_count ? STATUS_OK : STATUS_CORRUPT;
}

enum status shard_state_fold(
    struct shard_state *state, struct bytes raw, uint32_t record_count, uint64_t position)
{
    enum status status = fold_records(state, (struct reader){ raw }, record_count, position);

    return status == STATUS_INVALID ? STATUS_CORRUPT : status;
}

enum status shard_state_fold_ack(
    struct shard_state *state, const struct record *ack, size_t size_bytes, uint64_t position)
{
    return fold_record(state, ack, size_bytes, position);
}

enum status shard_state_fold_sent(struct shard_state *state, const struct record_message *message,
    uint64_t key, size_t size_bytes, uint64_t position)
{
    ASSERT_SLOW(key == sent_ids_key(message));
    TRY(add_sent(state, message, key, position));
    footprint_add(&state->footprints, state->mem,
        (struct footprint_key){ .topic = footprint_topic(message->topic) }, size_bytes, position,
        state->trim);
    if (state->index.last != 0)
        log_index_add_sent(&state->index, state->mem, message);
    state->raw_bytes += size_bytes;
    return STATUS_OK;
}
