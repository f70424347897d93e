/* Core. Gives dead letters to their group again, as the verb ASK_RESEND (net/proto/search.h).
 *
 * One RESEND record copies a dead letter into queue_resent() of the topic that it came from. The
 * dead letter stays, so a crash loses nothing. The copy is a new message to the group: its attempts
 * begin at 1 and its retention begins now. An order that is repeated within the minute of
 * sent_ids.h makes no second copy, so records may be written before the last call. */
#include "compute/shard/core/core_ask.h"
#include "compute/shard/core/core_interest.h"

#define TURN_LETTERS_MAX 32u

struct resending {
    bool is_begun;
    struct search_resend order;
    uint32_t done_count;
    uint64_t walk_position; /* where the walk to the next one has come to */
};

/* `record` is the MOVE that made the dead letter, with its message whole. */
static enum status letter_write(
    struct shard_core *core, struct record *record, enum search_resent *out)
{
    struct record_message *message = &record->message;
    const struct record_receipt from = record->move;
    uint32_t number = queue_resent(from.group);

    *out = SEARCH_OF_LITE;
    if (from.queue >= QUEUE_RESENT_END)
        return STATUS_OK;
    *out = SEARCH_TOPIC_GONE;
    if (shard_state_queue(&core->state, from.topic, from.queue) == NULL)
        return STATUS_OK;
    if (core->is_full || core->restriction == SHARD_NO_GROWTH)
        return STATUS_FULL;
    if (shard_core_is_overloaded(core, record_bytes(record), true))
        return STATUS_OVERLOAD;
    const struct shard_queue *queue = shard_state_queue(&core->state, from.topic, number);
    record->type = RECORD_RESEND;
    record->move = (struct record_receipt){
        .group = from.group, .queue = message->queue, .offset = message->offset
    };
    message->topic = from.topic;
    message->queue = number;
    message->offset = queue == NULL ? 0 : queue->next_offset;
    message->store_time_ms = u64_max(core->now_ms, core->state.time_ms);
    message->has_origin_topic = topic_is_dead(from.topic);
    if (queue == NULL) /* its lag counts from now on */
        (void)shard_core_write(core, &(struct record){ .type = RECORD_OFFSET,
                                         .offset = { from.group, from.topic, number, 0, false } });
    (void)shard_core_write(core, record);
    core_interest_offer(core, from.topic, from.group);
    *out = SEARCH_RESENT;
    return STATUS_OK;
}

static enum status letter_copy(struct shard_core *core, struct arena *arena,
    const struct message_cursor *cursor, enum search_resent *out)
{
    struct raw_block *block = raw_block_ref(cursor->block); /* its bytes stay where they are */
    uint32_t at = block->messages[cursor->message].at;
    struct record record;

    if (block == core->open)
        shard_core_close(core); /* what is written below moves an open block's bytes */
    const struct search_hit hit = { .record = bytes_make(block->raw + at, block->raw_bytes - at) };
    arena_reset(arena);
    enum status status = search_hit_record(&hit, arena, &record);
    if (status != STATUS_OK || record.type != RECORD_MOVE ||
        record_bytes(&record) > BLOCK_RAW_BYTES_MAX)
        status = STATUS_CORRUPT;
    else
        status = letter_write(core, &record, out);
    raw_block_unref(block);
    return status;
}

static enum status letter_resend(struct shard_core *core, struct ask_work *work,
    struct resending *resending, enum search_resent *out)
{
    const struct search_resend *order = &resending->order;
    uint64_t offset = order->offsets[resending->done_count];
    const struct shard_queue *dead =
        shard_state_queue(&core->state, topic_dead(order->group), order->queue);

    *out = SEARCH_RESENT;
    if (sent_ids_find(&core->state.ids, sent_ids_resend_key(order->group, offset), core->now_ms) !=
        NULL)
        return STATUS_OK;
    *out = SEARCH_LETTER_GONE;
    if (dead == NULL || offset < dead->min_offset || offset >= dead->next_offset)
        return STATUS_OK;
    struct message_cursor cursor = core_find_from(dead, offset);
    cursor.position = u64_max(cursor.position, resending->walk_position);
    enum status status = core_find(core, dead, offset, &cursor);
    resending->walk_position = cursor.position;
    if (status == STATUS_AGAIN)
        return core_ask_load(core, work, cursor.position);
    if (status != STATUS_OK || core_find_offset(&cursor) != offset)
        return STATUS_OK;
    return letter_copy(core, &work->arena, &cursor, out);
}

enum status core_ask_resend(struct shard_core *core, struct ask_work *work)
{
    struct resending *resending = (struct resending *)core_ask_state(work, sizeof(*resending));

    if (!resending->is_begun)
        TRY(search_resend_decode(work->request, &resending->order));
    resending->is_begun = true;
    for (uint32_t i = 0; resending->done_count < resending->order.count; i++) {
        enum search_resent outcome;

        if (i == TURN_LETTERS_MAX)
            return STATUS_AGAIN;
        TRY(letter_resend(core, work, resending, &outcome));
        writer_u8(core_ask_answer(work, 1), (uint8_t)outcome);
        resending->done_count++;
        resending->walk_position = 0;
    }
    return STATUS_OK;
}
