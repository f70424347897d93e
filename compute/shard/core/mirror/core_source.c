/* Core. Answers the questions of net/proto/mirror_read.h. Like every question, they are answered
 * only after a barrier, so a mirror never sees a message that is not durable. */
#include "base/assert.h"
#include "compute/shard/core/ops/core_ask.h"
#include "compute/shard/core/ops/loads/core_find.h"
#include "compute/shard/core/state/timers/timer_page.h"
#include "net/proto/mirror_read.h"
#include "net/proto/mirror_retries.h"

#define LOADS_MAX       64u /* a slow backlog must not delay the other queues for long */
#define ITEMS_PER_COST  16u /* see core_ask_spend() */
#define BYTES_PER_COST  4096u
#define FACT_BYTES      (2u << 20) /* of an answer, plus the facts of one queue */
#define BLOB_HEAD_BYTES 5u

/* ---- messages -------------------------------------------------------------------------------- */

struct reading {
    uint32_t index; /* of the current wish */
    uint32_t load_count;
    uint64_t message_count; /* in the answer */
    bool has_slices, is_full;

    bool is_open; /* the current wish has a slice, which these fields describe */
    struct mirror_slice slice;
    size_t slice_at; /* in the answer */
    uint64_t slice_bytes, position;
};

static bool has_space(const struct reading *reading, const struct mirror_wish *wish,
    size_t answer_bytes, size_t more_bytes)
{
    if (reading->message_count > 0 && answer_bytes + more_bytes > MIRROR_READ_BYTES)
        return false;
    return reading->slice.message_count == 0 ||
           reading->slice_bytes + more_bytes <= wish->bytes_max;
}

/* Ends the slice at `offset`, which is not in the log. The next message is at `found`. */
static enum status end_at_gap(struct reading *reading, uint64_t found)
{
    if (reading->slice.message_count > 0)
        return STATUS_OK;
    reading->slice.min_offset = found;
    return STATUS_NOT_FOUND;
}

/* Returns AGAIN, or the status with which the slice ends. */
static enum status need_block(
    struct shard_core *core, struct ask_work *work, struct reading *reading, uint64_t position)
{
    enum status status = shard_core_unreadable(core, position);
    bool has_some = reading->slice.message_count > 0;

    reading->is_full = reading->load_count >= LOADS_MAX && has_some;
    if (status != STATUS_AGAIN || reading->is_full)
        return has_some ? STATUS_OK : status;
    reading->load_count++;
    return core_ask_load(core, work, position);
}

static bool wants_records(const struct mirror_wish *wish)
{
    return queue_is_resent(wish->queue) || mirror_queue_is_holding(wish->topic, wish->queue);
}

/* Returns the whole record under the cursor. A message is the last part of its record. */
static struct bytes record_at(const struct message_cursor *cursor)
{
    const uint8_t *begin = cursor->block->raw + cursor->block->messages[cursor->message].at;
    const struct bytes body = core_find_body(cursor);

    ASSERT(begin < body.base);
    return bytes_make(begin, (size_t)(body.base - begin) + body.size_bytes);
}

/* Returns AGAIN, or the status of the slice. */
static enum status fill_slice(struct shard_core *core, struct ask_work *work,
    struct reading *reading, const struct mirror_wish *wish)
{
    const struct shard_queue *queue = shard_state_queue(&core->state, wish->topic, wish->queue);
    struct mirror_slice *slice = &reading->slice;
    uint64_t offset = wish->offset + slice->message_count;

    slice->min_offset = queue == NULL ? 0 : queue->min_offset;
    slice->max_offset = queue == NULL ? 0 : queue->next_offset;
    if (offset < slice->min_offset || offset > slice->max_offset)
        return end_at_gap(reading, slice->min_offset);
    if (queue == NULL)
        return STATUS_OK;
    struct message_cursor cursor = core_find_from(queue, offset);
    cursor.position = u64_max(cursor.position, reading->position);
    for (; offset < queue->next_offset; offset++) {
        enum status status = core_find(core, queue, offset, &cursor);

        reading->position = cursor.position;
        if (status == STATUS_AGAIN)
            return need_block(core, work, reading, cursor.position);
        if (status != STATUS_OK || core_find_offset(&cursor) != offset)
            return end_at_gap(
                reading, status == STATUS_OK ? core_find_offset(&cursor) : queue->next_offset);
        struct bytes body = wants_records(wish) ? record_at(&cursor) : core_find_body(&cursor);
        if (slice->message_count == wish->message_max)
            break;
        if (!has_space(reading, wish, core_ask_answer(work, 0)->used_bytes, body.size_bytes)) {
            reading->is_full = slice->message_count == 0;
            break;
        }
        if (!core_ask_spend(work, 1 + body.size_bytes / BYTES_PER_COST))
            return STATUS_AGAIN;
        writer_blob(core_ask_answer(work, BLOB_HEAD_BYTES + body.size_bytes), body);
        reading->slice_bytes += body.size_bytes;
        reading->message_count++;
        slice->message_count++;
    }
    return STATUS_OK;
}

static bool has_news(const struct shard_core *core, const struct mirror_wish *wish)
{
    const struct shard_queue *queue = shard_state_queue(&core->state, wish->topic, wish->queue);

    return wish->offset != (queue == NULL ? 0 : queue->next_offset);
}

static enum status read_wish(struct shard_core *core, struct ask_work *work,
    struct reading *reading, const struct mirror_wish *wish)
{
    if (!reading->is_open) {
        struct writer *out = core_ask_answer(work, sizeof(reading->slice));

        reading->is_open = true;
        reading->slice = (struct mirror_slice){ .wish = reading->index };
        reading->slice_at = out->used_bytes;
        reading->slice_bytes = reading->position = 0;
        writer_copy(out, &reading->slice, sizeof(reading->slice));
    }
    enum status status = fill_slice(core, work, reading, wish);
    if (status == STATUS_AGAIN)
        return status;
    struct writer *out = core_ask_answer(work, 0);
    TRY(writer_done(out));
    reading->is_open = false;
    if (reading->is_full && reading->slice.message_count == 0) {
        out->used_bytes = reading->slice_at; /* the mirror will ask again */
        return STATUS_OK;
    }
    reading->has_slices = true;
    reading->slice.status = (uint32_t)status;
    memcpy(out->base + reading->slice_at, &reading->slice, sizeof(reading->slice));
    return STATUS_OK;
}

/* The queues of timers and of half messages have offsets of another meaning. */
static bool is_readable(const struct shard_core *core, const struct mirror_wish *wish)
{
    return wish->topic.value != 0 && !topic_is_timers(wish->topic) && !topic_is_half(wish->topic) &&
           (wants_records(wish) ? shard_core_format(core) >= FORMAT_SETTINGS
                                : wish->queue < QUEUES_MAX);
}

enum status core_ask_mirror_read(struct shard_core *core, struct ask_work *work)
{
    struct reading *reading = (struct reading *)core_ask_state(work, sizeof(*reading));
    struct mirror_wish wish;
    size_t count = work->request.size_bytes / sizeof(wish);

    if (shard_core_format(core) < FORMAT_MIRROR)
        return STATUS_VERSION;
    if (work->request.size_bytes % sizeof(wish) != 0 || count > MIRROR_READ_WISHES_MAX)
        return STATUS_INVALID;
    for (; reading->index < count && !reading->is_full; reading->index++) {
        memcpy(&wish, work->request.base + reading->index * sizeof(wish), sizeof(wish));
        if (!is_readable(core, &wish))
            return STATUS_INVALID;
        if (!core_ask_spend(work, reading->index % ITEMS_PER_COST == 0))
            return STATUS_AGAIN;
        if (reading->is_open || wish.may_wait == 0 || has_news(core, &wish))
            TRY(read_wish(core, work, reading, &wish));
    }
    return reading->has_slices ? STATUS_OK : STATUS_NOT_FOUND;
}

/* ---- queues and groups ----------------------------------------------------------------------- */

struct looking {
    bool is_begun;
    struct mirror_look look; /* the next queue is not before this one */
    struct topic_id lite;    /* the last topic for which MIRROR_FACT_LITE was told */
};

static void tell(struct ask_work *work, struct mirror_fact fact)
{
    writer_copy(core_ask_answer(work, sizeof(fact)), &fact, sizeof(fact));
}

static void tell_members(const struct member_set *set, struct ask_work *work)
{
    struct mirror_fact fact = { .kind = MIRROR_FACT_MEMBERS };

    for (uint32_t i = 0; i < set->count; i++) {
        fact.group = set->at[i]->group;
        fact.count += !member_set_is_lock(set->at[i]);
        if (i + 1 < set->count && set->at[i + 1]->group.value == fact.group.value)
            continue;
        tell(work, fact);
        fact.count = 0;
    }
}

/* Returns an upper bound of how long a timer of the page has been due without firing. */
static uint64_t overdue_ms(const struct shard_core *core, const struct timer_page *page)
{
    if (page == NULL || page->is_dormant || page->waiting_count == 0 ||
        page->queue->queue >= timer_page_number(core->cluster_ms) + TIMER_PAGE_OF_HOUR ||
        shard_core_format(core) < FORMAT_SETTINGS)
        return 0;
    uint64_t due_ms = u64_min(timer_page_due_ms(page), timer_page_far_ms(page));
    /* That leaves out the spots whose timers are being fired. */
    for (const struct timer_spot *spot = core->due.phase == DUE_IDLE ? NULL
                                                                     : timer_page_find(page, 0);
        spot != NULL; spot = timer_page_find(page, spot->position + 1))
        due_ms = u64_min(due_ms, spot->due_ms);
    return core->cluster_ms - u64_min(due_ms, core->cluster_ms);
}

static struct mirror_fact queue_fact(const struct shard_core *core, const struct shard_queue *queue)
{
    const struct shard_state *state = &core->state;
    const struct queue_index_entry *first = queue_index_first(&queue->index);
    bool is_cut = first != NULL && state->trim > 0 && first->position <= state->trim;

    if (topic_is_timers(queue->topic))
        return (struct mirror_fact){ .topic = topic_of_timers(queue->topic),
            .kind = MIRROR_FACT_TIMERS,
            .offset = overdue_ms(core, queue->timers),
            .count = queue->timers == NULL ? 0 : queue->timers->waiting_count };
    if (topic_is_half(queue->topic))
        return (struct mirror_fact){ .topic = topic_of_half(queue->topic),
            .kind = MIRROR_FACT_HALVES,
            .count = queue->halves == NULL ? 0 : half_set_count(queue->halves) };
    return (struct mirror_fact){ .topic = queue->topic,
        .queue = queue->queue,
        .kind = is_cut ? MIRROR_FACT_CUT_QUEUE : MIRROR_FACT_QUEUE,
        .offset = queue->min_offset,
        .count = queue->next_offset - queue->min_offset,
        .last_time_ms = queue->min_offset < queue->next_offset ? queue->last_time_ms : 0 };
}

static void tell_positions(const struct shard_queue *queue, struct ask_work *work)
{
    for (uint32_t i = 0; i < queue->group_count; i++)
        tell(work,
            (struct mirror_fact){ .topic = queue->topic,
                .group = queue->groups[i]->group,
                .queue = queue->queue,
                .kind = MIRROR_FACT_POSITION,
                .offset = consumption_committed(queue->groups[i]),
                .count = queue->groups[i]->unacked_count,
                .spared_count = consumption_count_below(queue->groups[i], queue->min_offset) });
}

/* A topic may have a million lite topics, so only its first with messages is told. */
static void tell_lite(
    struct looking *looking, const struct shard_queue *queue, struct ask_work *work)
{
    if (queue->next_offset == queue->min_offset || looking->lite.value == queue->topic.value)
        return;
    looking->lite = queue->topic;
    tell(work, (struct mirror_fact){ .topic = queue->topic,
                   .kind = MIRROR_FACT_LITE,
                   .count = queue->next_offset - queue->min_offset });
}

enum status core_ask_mirror_look(struct shard_core *core, struct ask_work *work)
{
    struct looking *looking = (struct looking *)core_ask_state(work, sizeof(*looking));
    struct mirror_look *look = &looking->look;
    const struct shard_state *state = &core->state;

    if (shard_core_format(core) < FORMAT_MIRROR)
        return STATUS_VERSION;
    if (!looking->is_begun) {
        TRY(reader_copy(&(struct reader){ work->request }, look, sizeof(*look)));
        looking->is_begun = true;
        if (look->with_groups != 0 && look->topic.value == 0)
            tell_members(&state->members, work);
    }
    for (uint32_t i = shard_state_queue_index(state, look->topic, look->queue);
        i < state->queue_count; i++) {
        const struct shard_queue *queue = state->queues[i];

        look->topic = queue->topic;
        look->queue = queue->queue;
        if (!core_ask_spend(work, i % ITEMS_PER_COST == 0))
            return STATUS_AGAIN;
        if (core_ask_answer(work, 0)->used_bytes >= FACT_BYTES) {
            tell(work, (struct mirror_fact){
                           .topic = look->topic, .queue = look->queue, .kind = MIRROR_FACT_MORE });
            break;
        }
        if (queue->lite_name != NULL && shard_core_format(core) >= FORMAT_SETTINGS)
            tell_lite(looking, queue, work);
        if (queue->lite_name != NULL)
            continue;
        tell(work, queue_fact(core, queue));
        if (look->with_groups != 0)
            tell_positions(queue, work);
        if (queue->handled != NULL)
            tell(work, (struct mirror_fact){ .topic = queue->topic,
                           .queue = queue->queue,
                           .kind = MIRROR_FACT_HANDLED,
                           .offset = queue->min_offset,
                           .count = queue->handled->count });
    }
    return STATUS_OK;
}
