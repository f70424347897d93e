/* Core. The verb ASK_MIRROR_APPEND (net/proto/mirror.h). It checks the whole request first. Then it
 * writes these records into one block, which becomes durable as a whole or not at all:
 *
 *   [START] [the group's position in its retries] the messages CURSOR
 *
 * A message is stored as it came, also if its producer had delayed it or if it repeats an id: the
 * source has decided all that. A dead letter is a MOVE, so that it can be listed and resent. */
#include "base/assert.h"
#include "compute/shard/core/classic/core_retries.h"
#include "compute/shard/core/mirror/core_dormant.h"
#include "compute/shard/core/mirror/core_mirror.h"
#include "compute/shard/core/ops/core_interest.h"
#include "compute/shard/core/ops/core_park.h"
#include "compute/shard/core/ops/core_use.h"
#include "net/proto/meta_rpc.h"

#define LISTS_BYTES_MAX (1u << 20) /* for the keys and properties of one message */
/* A record grows by less than this here: by its place, a classic part and the head of a MOVE. */
#define GROWTH_BYTES_MAX 96u
#define OTHER_RECORDS    4u /* START, OFFSET, MARKS and CURSOR */

struct appending {
    struct mirror_append head;
    bool joins; /* the request had MIRROR_JOINS, for which `head` has MIRROR_NO_OFFSET */
    struct bytes records;
    uint32_t count;
    uint64_t size_bytes; /* of all that is written, at most */
    struct arena lists;
};

/* ---- checking -------------------------------------------------------------------------------- */

/* Reads a MESSAGE, or a RESEND of a hidden lane. Its lists are valid until the next call. */
static enum status message_next(
    struct appending *appending, struct reader *in, struct record *out, size_t *size_bytes)
{
    const struct mirror_lane *lane = &appending->head.lane;
    struct record_frame frame;

    if (record_next(in, &frame) != STATUS_OK)
        return STATUS_INVALID;
    struct bytes body = frame.body;
    out->type = RECORD_MESSAGE;
    if (frame.type != RECORD_MESSAGE &&
        (frame.type != RECORD_RESEND || !mirror_queue_is_hidden(lane->topic, lane->queue) ||
            record_decode(&frame, out) != STATUS_OK ||
            record_message_body(&frame, &body) != STATUS_OK))
        return STATUS_INVALID;
    arena_reset(&appending->lists);
    *size_bytes = frame.size_bytes;
    enum status status = record_message_decode(body, &appending->lists, &out->message);
    return status == STATUS_OK ? STATUS_OK : STATUS_INVALID;
}

static enum status check_records(struct appending *appending)
{
    struct record record;
    const struct record_message *message = &record.message;
    size_t size_bytes, slack_bytes = 0;

    for (struct reader in = { appending->records }; reader_left(&in) > 0; appending->count++) {
        TRY(message_next(appending, &in, &record, &size_bytes));
        if (message->message_type > META_TOPIC_PRIORITY ||
            message->origin_topic.size_bytes > NAME_BYTES_MAX)
            return STATUS_INVALID;
        size_t bound_bytes = record_message_check(message);
        if (bound_bytes == 0)
            return STATUS_TOO_LARGE;
        appending->size_bytes += size_bytes + GROWTH_BYTES_MAX;
        if (message->delivery_time_ms != 0)
            appending->size_bytes += CORE_DORMANT_RECORD_BYTES;
        slack_bytes = u64_max(slack_bytes, bound_bytes - u64_min(bound_bytes, size_bytes));
    }
    /* Each record asks the block for its upper bound, which is higher than its size. */
    appending->size_bytes +=
        slack_bytes + RECORD_MOVE_BYTES_MAX + OTHER_RECORDS * RECORD_SMALL_BYTES_MAX;
    return appending->size_bytes + RECORD_METER_BYTES_MAX <= BLOCK_RAW_BYTES_MAX ? STATUS_OK
                                                                                 : STATUS_TOO_LARGE;
}

static enum status check_request(const struct ask_work *work, struct appending *appending)
{
    const struct mirror_append *head = &appending->head;
    struct reader in = { work->request };

    TRY(reader_copy(&in, &appending->head, sizeof(appending->head)));
    appending->records = in.rest;
    appending->joins = head->expected == MIRROR_JOINS;
    if (appending->joins)
        appending->head.expected = MIRROR_NO_OFFSET;
    if (!lane_set_may_end_in(head->lane.topic, head->lane.queue) ||
        head->lane.shard != work->shard_number ||
        (topic_owner_group(head->lane.topic).value != 0 && head->lane.queue != head->lane.shard &&
            !mirror_queue_is_holding(head->lane.topic, head->lane.queue)))
        return STATUS_INVALID;
    if (head->expected != MIRROR_NO_OFFSET && head->first < head->expected)
        return STATUS_INVALID;
    TRY(check_records(appending));
    return head->first <= RECORD_START_OFFSET_MAX - appending->count ? STATUS_OK : STATUS_INVALID;
}

static bool is_untouched(const struct shard_queue *queue)
{
    return queue == NULL || (queue->next_offset == 0 && queue->lanes == NULL);
}

static enum status check_cursor(const struct shard_core *core, const struct appending *appending)
{
    const struct mirror_append *head = &appending->head;
    const struct shard_queue *queue =
        shard_state_queue(&core->state, head->lane.topic, head->lane.queue);
    struct lane *lane = core_mirror_lane(core, &head->lane);

    if (lane != NULL && core_mirror_is_leased(core, lane, &head->runner))
        return STATUS_IN_USE;
    if (lane != NULL && BUG(core, mirror_cursor_not_compared) && head->expected != MIRROR_NO_OFFSET)
        return STATUS_OK;
    if (head->expected != (lane == NULL ? MIRROR_NO_OFFSET : lane->cursor.next))
        return STATUS_CONFLICT;
    if (lane != NULL || is_untouched(queue))
        return STATUS_OK;
    if (topic_owner_group(head->lane.topic).value == 0)
        return appending->joins && queue->lanes == NULL ? STATUS_OK : STATUS_CONFLICT;
    return queue->lanes != NULL && queue->lanes->count == LANE_SET_LANES_MAX ? STATUS_TOO_LARGE
                                                                             : STATUS_OK;
}

/* ---- writing --------------------------------------------------------------------------------- */

static uint64_t queue_end(const struct shard_core *core, const struct mirror_lane *name)
{
    const struct shard_queue *queue = shard_state_queue(&core->state, name->topic, name->queue);

    return queue == NULL ? 0 : queue->next_offset;
}

/* The position counts as copied unless the group is here. */
void core_mirror_begin_retries(struct shard_core *core, struct topic_id retries, uint32_t number)
{
    const struct group_id group = topic_owner_group(retries);
    const struct shard_queue *queue = shard_state_queue(&core->state, retries, number);
    uint64_t first = queue == NULL ? 0 : queue->min_offset;

    ASSERT(topic_is_retry(retries));
    if ((queue == NULL ||
            (queue->next_offset == first && shard_state_group(queue, group) == NULL)) &&
        core_use_find(core, group, retries, number) == NULL)
        (void)shard_core_write(core, &(struct record){ .type = RECORD_POSITION,
                                         .offset = { group, retries, number, first, true } });
    core_retries_begin(core, group, number);
}

static struct record_cursor begin_lane(struct shard_core *core, const struct mirror_append *head)
{
    const struct mirror_lane *name = &head->lane;
    bool is_founder = is_untouched(shard_state_queue(&core->state, name->topic, name->queue));

    if (is_founder && head->first > 0) {
        (void)shard_core_write(
            core, &(struct record){ .type = RECORD_START,
                      .offset = { { 0 }, name->topic, name->queue, head->first, false } });
        core_park_wake(core, name->topic, name->queue); /* those pulls are outside the queue now */
    }
    const struct record_cursor cursor = { .topic = name->topic,
        .queue = name->queue,
        .is_founder = is_founder,
        .key = name->key,
        .next = head->first,
        .run_first = head->first,
        .run_end = head->first,
        .run_target = queue_end(core, name) };
    if (topic_is_retry(name->topic))
        core_mirror_begin_retries(core, name->topic, name->queue);
    return cursor;
}

/* Call it before the messages are written. A run that somebody else has ended never begins again:
 * a position in a later run would skip that writer's messages. */
static void advance(
    const struct shard_core *core, const struct appending *appending, struct record_cursor *cursor)
{
    const struct mirror_append *head = &appending->head;
    uint64_t end = queue_end(core, &head->lane);
    bool is_running = cursor->run_end == cursor->next && lane_run_target_end(cursor) == end;

    if (is_running && head->first != cursor->next) {
        cursor->run_first = head->first;
        cursor->run_target = end;
    }
    cursor->skipped_count += head->first - u64_min(head->first, cursor->next);
    cursor->copied_count += appending->count;
    cursor->next = head->first + appending->count;
    if (is_running)
        cursor->run_end = cursor->next;
    /* After a loss without a message, no message stands right before the cursor. */
    cursor->last_digest = appending->count > 0 ? head->last_digest : 0;
    if (appending->count > 0)
        cursor->last_time_ms = head->last_time_ms;
}

/* A dead letter is resent into its first topic. If this shard has no queue of that topic, the
 * letter is resent as a retry, like one whose first topic is not known. */
static struct record_receipt letter_source(
    const struct shard_state *state, const struct record_message *letter, struct topic_id origin)
{
    const struct group_id group = topic_owner_group(letter->topic);
    struct record_receipt from = { group, topic_retry(group), letter->queue, RECORD_NO_OFFSET,
        u32_max(letter->classic.reconsume_count, 1) };
    uint32_t i = shard_state_queue_index(state, origin, 0);

    if (origin.value != 0 && i < state->queue_count &&
        state->queues[i]->topic.value == origin.value && state->queues[i]->queue < QUEUES_MAX) {
        from.topic = origin;
        from.queue = state->queues[i]->queue;
    }
    return from;
}

/* Returns how a RESEND here names the dead letter that `there` names at the source. The letter's
 * offset is preferred, because letters that were copied before format 17 have no name. */
static struct record_receipt letter_here(
    const struct shard_core *core, const struct mirror_lane *name, struct record_receipt there)
{
    const struct group_id group = topic_owner_group(name->topic);
    const struct mirror_lane letters = { topic_dead(group), (uint64_t)there.queue + 1, name->shard,
        name->shard };
    const struct lane *lane = core_mirror_lane(core, &letters);
    struct record_receipt here = { .group = group,
        .queue = name->shard,
        .offset = mirror_letter_name((uint32_t)there.group.value, letters.key, there.offset) };

    if (lane != NULL && there.offset >= lane->cursor.run_first &&
        there.offset < lane->cursor.run_end)
        here.offset = lane->cursor.run_target + (there.offset - lane->cursor.run_first);
    return here;
}

/* `record` has the message of `source_offset` as it came, in `size_bytes`. Returns false if the
 * message is here already, because its copied timer has fired (core_dormant.h). */
static bool write_message(struct shard_core *core, const struct mirror_lane *name,
    struct record *record, uint64_t source_offset, size_t size_bytes)
{
    struct record_message *message = &record->message;
    uint32_t source_group = message->queue;
    bool has_origin =
        topic_owner_group(name->topic).value != 0 &&
        (message->topic.value < TOPIC_RETRY_BIT ||
            (topic_is_dead(message->topic) && mirror_queue_is_hidden(name->topic, name->queue)));
    const struct topic_id origin = { has_origin ? message->topic.value : 0 };

    message->topic = name->topic;
    message->queue = name->queue;
    if (core_dormant_take(core, message))
        return false;
    message->offset = queue_end(core, name);
    message->store_time_ms = record->time_ms = u64_max(core->now_ms, core->state.time_ms);
    message->classic.origin = origin;
    if (record->type == RECORD_RESEND) {
        record->move = letter_here(core, name, record->move);
    } else if (topic_is_dead(name->topic)) {
        record->type = RECORD_MOVE;
        record->move = letter_source(&core->state, message, origin);
        if (shard_core_format(core) >= FORMAT_SETTINGS)
            record->move.offset = mirror_letter_name(source_group, name->key, source_offset);
    }
    /* Only the classic part can tell a retry's way back to its first topic. */
    if (topic_is_retry(record->type == RECORD_MOVE ? record->move.topic : name->topic))
        message->classic.serial = u32_max(message->classic.serial, 1);
    if (record->type != RECORD_MESSAGE)
        (void)shard_core_write(core, record);
    else
        shard_core_write_sent(core, record, size_bytes + GROWTH_BYTES_MAX, sent_ids_key(message));
    if (core->interest_count > 0)
        core_interest_on_message(core, message);
    return true;
}

static void write_all(struct shard_core *core, struct appending *appending)
{
    const struct mirror_append *head = &appending->head;
    const struct lane *lane = core_mirror_lane(core, &head->lane);
    struct record record; /* not zeroed: most of it is other types' */
    size_t size_bytes = 0;

    shard_core_batch(core, appending->size_bytes);
    struct record_cursor cursor = lane != NULL ? lane->cursor : begin_lane(core, head);
    const struct record_cursor before = cursor;
    uint64_t source_offset = head->first;
    advance(core, appending, &cursor);
    for (struct reader in = { appending->records }; reader_left(&in) > 0;) {
        enum status status = message_next(appending, &in, &record, &size_bytes);

        ASSERT(status == STATUS_OK); /* check_records() has read the same bytes */
        if (!write_message(core, &head->lane, &record, source_offset++, size_bytes)) {
            cursor.run_first = before.run_first; /* the run ends before this append */
            cursor.run_end = before.run_end;
            cursor.run_target = before.run_target;
        }
    }
    if (BUG(core, mirror_cursor_in_next_block))
        shard_core_close(core);
    (void)shard_core_write(core, &(struct record){ .type = RECORD_CURSOR, .cursor = cursor });
    if (topic_owner_group(head->lane.topic).value == 0)
        core->message_count += appending->count;
}

static enum status append(
    struct shard_core *core, struct ask_work *work, struct appending *appending)
{
    const struct mirror_append *head = &appending->head;

    TRY(check_request(work, appending));
    if (mirror_queue_is_holding(head->lane.topic, head->lane.queue) &&
        shard_core_format(core) < FORMAT_SETTINGS)
        return STATUS_VERSION;
    if (appending->joins && shard_core_format(core) < FORMAT_GROWTH)
        return STATUS_VERSION;
    enum status status = check_cursor(core, appending);
    if (status != STATUS_OK) {
        core_mirror_answer(core, work, &head->lane);
        return status;
    }
    if (appending->count > 0 || head->first != head->expected) {
        if (core->is_full || core->restriction == SHARD_NO_GROWTH)
            return STATUS_FULL;
        if (shard_core_is_overloaded(core, appending->size_bytes, true))
            return STATUS_OVERLOAD;
        write_all(core, appending);
    }
    struct lane *lane = core_mirror_lane(core, &head->lane);
    ASSERT(lane != NULL);
    core_mirror_lease(core, lane, &head->runner);
    if (head->expected == MIRROR_NO_OFFSET)
        lane->reported_ms = core->now_ms; /* a new lane has not been silent since the owner began */
    core_mirror_answer(core, work, &head->lane);
    return STATUS_OK;
}

enum status core_ask_mirror_append(struct shard_core *core, struct ask_work *work)
{
    struct appending appending = { 0 };

    if (shard_core_format(core) < FORMAT_MIRROR)
        return STATUS_VERSION;
    arena_init(&appending.lists, core->mem, LISTS_BYTES_MAX);
    enum status status = append(core, work, &appending);
    arena_deinit(&appending.lists);
    return status;
}
