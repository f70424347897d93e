/* See core_retries.h. */
#include "compute/shard/core/classic/core_retries.h"

#include "compute/shard/core/classic/core_sent_back.h"
#include "compute/shard/core/ops/core_interest.h"
#include "compute/shard/core/ops/core_loss.h"
#include "compute/shard/core/ops/core_ready.h"
#include "compute/shard/core/ops/core_use.h"
#include "compute/shard/core/send/core_send.h"
#include "compute/shard/core/state/order.h"
#include "net/proto/mirror_retries.h"

#define MOVED_MAX       64u        /* messages in one step of an operation */
#define MOVED_BYTES_MAX (1u << 20) /* the same; one message may be larger */
#define LISTS_BYTES_MAX (1u << 20) /* for the keys and properties of one message */

/* The topic's lowest queue in this shard, or NULL. */
static const struct shard_queue *first_queue(const struct shard_state *state, struct topic_id topic)
{
    return shard_state_queue_at(state, topic, shard_state_queue_index(state, topic, 0));
}

static uint64_t next_offset(const struct shard_state *state, struct topic_id topic, uint32_t number)
{
    const struct shard_queue *queue = shard_state_queue(state, topic, number);

    return queue == NULL ? 0 : queue->next_offset;
}

/* A queue of copies is read from its beginning, and counts as lag from its first message on. A
 * consumer may still have an offset in the retries of a deleted group with the same name. */
static void position_begin(
    struct shard_core *core, struct group_id group, struct topic_id topic, uint32_t number)
{
    const struct shard_queue *queue = shard_state_queue(&core->state, topic, number);
    struct record record = { .type = RECORD_OFFSET,
        .offset = { group, topic, number, queue == NULL ? 0 : queue->min_offset, false } };

    if (queue != NULL && shard_state_group(queue, group) != NULL)
        return;
    (void)shard_core_write(core, &record);
    core_use_on_moved(core, &record.offset, topic_is_retry(topic));
}

void core_retries_begin(struct shard_core *core, struct group_id group, uint32_t queue)
{
    core->has_classic = true;
    position_begin(core, group, topic_retry(group), queue);
}

/* ---- sending back ---------------------------------------------------------------------------- */

/* A dead letter is listed and resent as a message of the topic that it was first sent to. If it
 * died as a retry, its offset in that topic is not known. */
static struct record_receipt letter_source(
    const struct shard_core *core, const struct shard_send *op, const struct record_message *letter)
{
    struct record_receipt from = { .group = topic_owner_group(op->topic),
        .topic = letter->classic.origin,
        .queue = op->queue,
        .offset = RECORD_NO_OFFSET,
        .attempt = u32_max(letter->classic.reconsume_count, 1) };

    if (op->source != NULL)
        from.attempt = u32_max(from.attempt, op->source->attempt);
    if (op->source != NULL && op->source->topic.value == from.topic.value) {
        from.queue = op->source->queue;
        from.offset = op->source->offset;
    } else if (from.topic.value == 0) {
        from.topic = topic_retry(from.group);
    } else {
        const struct shard_queue *queue = first_queue(&core->state, from.topic);

        from.queue = queue == NULL ? 0 : queue->queue;
    }
    return from;
}

/* Metrics count dead letters at a position of the group: in the letter's topic, if it has one. */
static void letter_count(struct shard_core *core, const struct record_receipt *from)
{
    const struct shard_state *state = &core->state;
    const struct shard_queue *retries = first_queue(state, topic_retry(from->group));
    struct consumption *group = NULL;

    core->dead_count++;
    for (uint32_t i = shard_state_queue_index(state, from->topic, 0);
        group == NULL && i < state->queue_count &&
        state->queues[i]->topic.value == from->topic.value;
        i++)
        group = shard_state_group(state->queues[i], from->group);
    if (group == NULL && retries != NULL)
        group = shard_state_group(retries, from->group);
    if (group != NULL)
        group->buried_count++;
}

static void letter_write(
    struct shard_core *core, struct shard_send *op, const struct record_message *letter)
{
    struct record record = {
        .type = RECORD_MOVE, .message = *letter, .move = letter_source(core, op, letter)
    };
    struct record_message *message = &record.message;

    message->topic = op->topic;
    message->queue = op->queue;
    message->offset = next_offset(&core->state, op->topic, op->queue);
    message->store_time_ms = op->store_time_ms = u64_max(core->now_ms, core->state.time_ms);
    const struct sent_id *before =
        sent_ids_find(&core->state.ids, sent_ids_key(message), op->store_time_ms);
    op->first_offset = op->offsets[0] = before != NULL ? before->offset : message->offset;
    if (before != NULL) {
        core->duplicate_count++;
        op->head.wait.position = shard_core_barrier(core);
        return;
    }
    op->head.wait.position = shard_core_write(core, &record);
    letter_count(core, &record.move);
    core_interest_on_message(core, message);
}

enum status core_retries_send(struct shard_core *core, struct shard_send *op)
{
    struct record_message copy = op->messages[0];
    size_t size_bytes = record_message_check(&copy);

    if (op->message_count != 1 || op->queue >= SHARDS_PER_INSTANCE_MAX)
        return STATUS_INVALID;
    if (size_bytes == 0)
        return STATUS_TOO_LARGE;
    if (core->is_full)
        return STATUS_FULL;
    if (shard_core_is_overloaded(core, size_bytes, topic_is_retry(op->topic)))
        return STATUS_OVERLOAD;
    if (copy.classic.origin.value == 0 && op->source != NULL)
        copy.classic.origin = op->source->topic;
    if (topic_is_retry(copy.classic.origin))
        copy.classic.origin.value = 0;
    if (core_sent_back_is_duplicate(core, op)) {
        core->duplicate_count++;
        op->first_offset = op->offsets[0] = 0; /* the answer to a send-back names no offset */
        op->head.wait.position = shard_core_barrier(core);
        return STATUS_OK;
    }
    if (topic_is_dead(op->topic)) {
        letter_write(core, op, &copy);
    } else if (core->restriction == SHARD_NO_GROWTH) {
        return STATUS_OVERLOAD; /* the consumer keeps the message, and tries it again itself */
    } else {
        core_retries_begin(core, topic_owner_group(op->topic), op->queue);
        TRY(core_send_copy(core, op, &copy));
    }
    core_sent_back_add(core, op);
    return STATUS_OK;
}

/* ---- moving copies --------------------------------------------------------------------------- */

struct moving {
    struct consumption *from;
    struct shard_waiter *waiter; /* of the operation that moves them */
    struct topic_id topic;       /* of that operation */
    uint32_t retry_queue;        /* the queue's number, if `topic` is that of the retries */
    uint64_t at;                 /* the next offset to look at */
    struct message_cursor cursor;
    uint32_t count;
    uint64_t size_bytes;
};

/* Gives the copy its new place, and what the consumers there expect of a message. */
static void copy_place(const struct moving *moving, struct record_message *message)
{
    struct record_classic *classic = &message->classic;
    bool is_held = mirror_queue_is_holding(message->topic, message->queue);

    message->delivery_time_ms = 0;
    if (topic_is_retry(moving->topic) && (!is_held || classic->origin.value == 0)) {
        classic->serial = u32_max(classic->serial, 1);
        if (!is_held)
            classic->origin = message->topic;
        message->topic = moving->topic;
        message->queue = moving->retry_queue;
        return;
    }
    message->topic = classic->origin.value != 0 ? classic->origin : moving->topic;
    message->queue = queue_resent(moving->from->group);
    message->has_origin_topic &= topic_is_dead(message->topic);
}

static enum status copy_append(
    struct shard_core *core, struct moving *moving, struct record *record)
{
    struct record_message *message = &record->message;

    copy_place(moving, message);
    size_t size_bytes = record_bytes(record);
    if (size_bytes > BLOCK_RAW_BYTES_MAX)
        return STATUS_CORRUPT; /* no send takes such a message */
    if (shard_core_is_overloaded(core, size_bytes, true))
        return STATUS_OVERLOAD;
    position_begin(core, record->move.group, message->topic, message->queue);
    message->offset = next_offset(&core->state, message->topic, message->queue);
    message->store_time_ms = u64_max(core->now_ms, core->state.time_ms);
    (void)shard_core_write(core, record);
    moving->count++;
    moving->size_bytes += size_bytes;
    core_interest_offer(core, message->topic, record->move.group);
    return STATUS_OK;
}

/* Moves the message under the cursor, unless it has expired or the group has finished it. */
static enum status copy_move(struct shard_core *core, struct moving *moving)
{
    struct record record = { .type = RECORD_RESEND,
        .move = { .group = moving->from->group, .queue = RECORD_NO_LETTER } };
    const struct record_message *message = &record.message;
    struct raw_block *block = raw_block_ref(moving->cursor.block);
    struct arena arena;

    if (block == core->open)
        shard_core_close(core); /* an append would move the bytes that are being copied */
    arena_init(&arena, core->mem, LISTS_BYTES_MAX);
    enum status status =
        record_message_decode(core_find_body(&moving->cursor), &arena, &record.message);
    if (status == STATUS_OK && message->store_time_ms >= core_loss_uncounted_ms(core) &&
        !core_ready_is_done(core, moving->from, message->offset, order_key(message)))
        status = copy_append(core, moving, &record);
    arena_deinit(&arena);
    raw_block_unref(block);
    moving->cursor.block = NULL; /* the cache may have dropped it */
    return status;
}

static enum status move_some(struct shard_core *core, struct moving *moving)
{
    const struct shard_queue *queue = moving->from->queue;

    for (uint32_t left = MOVED_MAX; moving->at < queue->next_offset; left--) {
        if (left == 0 || moving->size_bytes >= MOVED_BYTES_MAX)
            return STATUS_AGAIN;
        enum status status = core_find(core, queue, moving->at, &moving->cursor);
        if (status == STATUS_AGAIN) {
            core_find_wait(core, moving->waiter, moving->cursor.position);
            stall_wish(&core->stall, moving->cursor.position);
            return shard_core_unreadable(core, moving->cursor.position);
        }
        if (status != STATUS_OK) { /* the last ones were lost, and given up */
            moving->at = queue->next_offset;
            break;
        }
        uint64_t offset = core_find_offset(&moving->cursor);
        TRY(copy_move(core, moving));
        moving->at = offset + 1;
    }
    return STATUS_OK;
}

static enum status move(struct shard_core *core, struct moving *moving)
{
    struct consumption *from = moving->from;
    const struct shard_queue *queue = from->queue;
    struct message_walk walk = { 0 };

    /* If this needs a block, so does the move below. An expired copy that is moved does no harm. */
    (void)core_loss_expire(core, from, &walk);
    uint64_t first = consumption_committed(from);
    moving->at = first;
    moving->cursor = core_find_from(queue, first);
    if (first >= from->read_offset)
        moving->cursor.position = u64_max(moving->cursor.position, from->read_position);
    moving->waiter->load_position = SHARD_NO_POSITION;
    enum status status = move_some(core, moving);
    if (moving->at > first)
        (void)shard_core_write(
            core, &(struct record){ .type = RECORD_OFFSET,
                      .offset = { from->group, queue->topic, queue->queue, moving->at, true } });
    from->read_offset = moving->at;
    from->read_position = u64_min(moving->cursor.position, queue->last_position);
    if (status == STATUS_AGAIN && moving->count == 0)
        return STATUS_AGAIN;
    if (status != STATUS_AGAIN && status != STATUS_OK)
        core->unmovable_until_ms = core->now_ms + SHARD_UNREADABLE_MS;
    moving->waiter->load_position = SHARD_NO_POSITION;
    return STATUS_OK;
}

enum status core_retries_to_receives(struct shard_core *core, struct shard_receive *op)
{
    struct moving moving = {
        .from = core_ready_retries(core, op->group, 0), .waiter = &op->head.wait, .topic = op->topic
    };

    return moving.from == NULL || topic_is_retry(op->topic) ? STATUS_OK : move(core, &moving);
}

/* Whether the group consumes that topic by the classic protocol, and no consumer of the other
 * protocol still works on one of the copies. A mirror may have stored copies in a shard without a
 * queue of their topic. That shard cannot tell the protocol, so any consumer may take them. */
static bool is_left_to_pulls(const struct shard_core *core, const struct consumption *copies)
{
    const struct shard_state *state = &core->state;
    const struct topic_id topic = copies->queue->topic;
    uint64_t since_ms;

    if (copies->unacked_count > consumption_visible(copies, &since_ms))
        return false;
    uint32_t first = shard_state_queue_index(state, topic, 0);
    if (state->queues[first]->queue >= QUEUES_MAX)
        return true;
    for (uint32_t i = first; state->queues[i] != copies->queue; i++) {
        if (core_use_find(core, copies->group, topic, state->queues[i]->queue) != NULL)
            return true;
    }
    return false;
}

enum status core_retries_to_pulls(struct shard_core *core, struct shard_pull *op)
{
    const struct shard_state *state = &core->state;
    struct moving moving = {
        .waiter = &op->head.wait, .topic = op->topic, .retry_queue = op->queue
    };

    if (op->topic.value != topic_retry(op->group).value)
        return STATUS_OK;
    struct moving held = moving;
    held.from = core_ready_retries(core, op->group, MIRROR_SURPLUS_FIRST);
    if (held.from != NULL)
        TRY(move(core, &held));
    core_interest_on_time(core); /* deliveries whose time ran out count as visible */
    for (uint32_t i = 0;
        i < state->queue_count && moving.count == 0 && core_ready_may_move(core);) {
        const struct topic_id topic = state->queues[i]->topic;

        moving.from = shard_state_consumption(state, op->group, topic, queue_resent(op->group));
        if (core_ready_has_open(moving.from) && is_left_to_pulls(core, moving.from))
            TRY(move(core, &moving));
        i = topic.value == UINT64_MAX
                ? state->queue_count
                : shard_state_queue_index(state, (struct topic_id){ topic.value + 1 }, 0);
    }
    return STATUS_OK;
}
