/* Core. Gives dead letters to their group again, as the verb ASK_RESEND (net/proto/search.h).
 *
 * One RESEND record copies a dead letter into a queue of the topic that it came from
 * (resent_queue.h). The dead letter stays, so a crash loses nothing. The copy is a new message to
 * the group: its attempts begin at 1 and its retention begins now. An order that is repeated within
 * the minute of sent_ids.h makes no second copy, so records may be written before the last call.
 * From format 17 on, a HANDLED record follows the copy (core_handled.h). */
#include "compute/shard/core/admin/core_handled.h"
#include "compute/shard/core/admin/resent_trace.h"
#include "compute/shard/core/lite/core_lite.h"
#include "compute/shard/core/ops/core_interest.h"
#include "compute/shard/core/ops/core_park.h"
#include "compute/shard/core/ops/core_ready.h"
#include "compute/shard/core/ops/core_use.h"
#include "compute/shard/core/state/resent_queue.h"

#define LETTER_COST 8u /* see core_ask_spend(): parked polls are looked at for each letter */
/* After so many bytes without a wait for storage, the order ends as OVERLOAD. Its sender repeats it
 * after a pause, in which the node serves its other clients. */
#define BURST_BYTES_MAX (4u << 20)

struct resending {
    bool is_begun;
    struct search_resend order;
    uint32_t done_count;
    uint64_t burst_bytes;
    bool has_marked_trimmed;
    uint64_t trimmed_position; /* for core_handled_mark_trimmed() */

    /* of the next letter */
    struct resent_trace letter, origin;
    bool is_origin_checked;
};

static void letter_begin(struct resending *resending)
{
    const struct search_resend *order = &resending->order;

    if (resending->done_count == order->count)
        return;
    resending->letter = (struct resent_trace){ .at = { topic_dead(order->group), order->queue,
                                                   order->offsets[resending->done_count] },
        .is_letter = true };
    resending->origin = resending->letter;
    resending->is_origin_checked = false;
}

/* OK: a reset has put the original back, and the group will get it without a copy. */
static enum status original_is_pending(
    struct shard_core *core, struct ask_work *work, struct resending *resending)
{
    struct resent_trace *origin = &resending->origin;

    if (resending->is_origin_checked || shard_core_format(core) < FORMAT_MESSAGING)
        return STATUS_NOT_FOUND;
    TRY(resent_trace_origin(core, work, origin));
    const struct consumption *group = shard_state_consumption(
        &core->state, resending->order.group, origin->at.topic, origin->at.queue);
    if (group == NULL || core_ready_is_done(core, group, origin->at.offset, origin->lane))
        return STATUS_NOT_FOUND;
    const struct core_use *use =
        core_use_find(core, group->group, origin->at.topic, origin->at.queue);
    if (use != NULL && origin->at.offset < use->read_offset)
        return STATUS_NOT_FOUND; /* a classic consumer has had it, and its commit comes later */
    return resent_trace_check(core, work, origin);
}

/* `move` made the dead letter. With *outcome other than SEARCH_RESENT there is no queue for it. */
static enum status queue_choose(const struct shard_core *core, const struct record *move,
    enum search_resent *outcome, uint32_t *number)
{
    const struct record_receipt *from = &move->move;
    const struct record_message *message = &move->message;
    bool has_format = shard_core_format(core) >= FORMAT_MESSAGING;

    *outcome = SEARCH_RESENT;
    *number = queue_resent(from->group);
    if (from->topic.value == topic_retry(from->group).value) { /* its first topic is not known */
        *number = message->queue;
    } else if (from->queue >=
               LITE_QUEUE_FIRST) { /* the lite topic may have ended; its name still holds */
        if (!lite_is_name(message->lite_topic))
            return STATUS_CORRUPT;
        *outcome = has_format ? SEARCH_RESENT : SEARCH_OF_LITE;
        *number = core_lite_resent_number(&core->state, from, message->lite_topic);
    } else if (shard_state_queue(&core->state, from->topic, from->queue) == NULL) {
        *outcome = SEARCH_TOPIC_GONE;
    } else if (has_format && message->message_type == META_TOPIC_PRIORITY &&
               !topic_is_dead(from->topic)) {
        return resent_queue_for_priority(&core->state, from, message->priority, number);
    }
    return STATUS_OK;
}

static enum status letter_copy(struct shard_core *core, struct ask_work *work,
    struct resending *resending, enum search_resent *out)
{
    struct message_cursor cursor = { 0 };
    struct record move = { .type = RECORD_BARRIER };
    uint32_t number;

    TRY(resent_trace_read(core, work, &resending->letter, &cursor, &move));
    if (move.type != RECORD_MOVE)
        return STATUS_CORRUPT;
    TRY(queue_choose(core, &move, out, &number));
    if (*out != SEARCH_RESENT)
        return STATUS_OK;
    if (resending->burst_bytes >= BURST_BYTES_MAX)
        return STATUS_OVERLOAD;
    resending->burst_bytes += core_find_body(&cursor).size_bytes;
    TRY(resent_trace_copy(core, work, &cursor, number));
    if (number >= LITE_QUEUE_FIRST)
        core_interest_on_lite(
            core, shard_state_consumption(&core->state, move.move.group, move.move.topic, number));
    else
        core_interest_offer(core, move.move.topic, move.move.group);
    core_park_wake(core, topic_retry(move.move.group), 0); /* see core_retries_to_pulls() */
    return STATUS_OK;
}

static enum status letter_resend(struct shard_core *core, struct ask_work *work,
    struct resending *resending, enum search_resent *out)
{
    uint64_t key = sent_ids_resend_key(resending->order.group, resending->letter.at.offset);

    *out = SEARCH_RESENT;
    if (sent_ids_find(&core->state.ids, key, core->now_ms) != NULL)
        return STATUS_OK;
    *out = SEARCH_PENDING;
    enum status status = original_is_pending(core, work, resending);
    if (status != STATUS_NOT_FOUND && status != STATUS_CORRUPT)
        return status;
    resending->is_origin_checked = true;
    status = letter_copy(core, work, resending, out);
    if (status != STATUS_NOT_FOUND)
        return status;
    *out = SEARCH_LETTER_GONE;
    return STATUS_OK;
}

/* Returns the order's queue of dead letters, or NULL if the letters cannot be marked. */
static const struct shard_queue *markable(
    const struct shard_core *core, const struct search_resend *order)
{
    if (shard_core_format(core) < HANDLED_FORMAT)
        return NULL;
    return shard_state_queue(&core->state, topic_dead(order->group), order->queue);
}

enum status core_ask_resend(struct shard_core *core, struct ask_work *work)
{
    struct resending *resending = (struct resending *)core_ask_state(work, sizeof(*resending));

    if (!resending->is_begun) {
        TRY(search_resend_decode(work->request, &resending->order));
        if (queue_resent(resending->order.group) >= RESENT_LEVELS_FIRST)
            return STATUS_INVALID;
        letter_begin(resending);
        resending->is_begun = true;
    }
    const struct shard_queue *letters = markable(core, &resending->order);
    if (letters != NULL && !resending->has_marked_trimmed)
        TRY(core_handled_mark_trimmed(core, work, letters, &resending->trimmed_position));
    resending->has_marked_trimmed = true;
    while (resending->done_count < resending->order.count) {
        uint64_t offset = resending->letter.at.offset;
        enum search_resent outcome;
        enum status status = letter_resend(core, work, resending, &outcome);

        if (work->op->head.wait.load_position != SHARD_NO_POSITION)
            resending->burst_bytes = 0;
        TRY(status);
        if (letters != NULL && outcome == SEARCH_RESENT) /* a full bitmap must not stop a resend */
            (void)core_handled_mark(core, letters,
                (struct handled_word){ offset_set_word(offset), offset_set_bit(offset) });
        writer_u8(core_ask_answer(work, 1), (uint8_t)outcome);
        resending->done_count++;
        letter_begin(resending);
        if (!core_ask_spend(work, LETTER_COST))
            return STATUS_AGAIN;
    }
    return STATUS_OK;
}
