/* Core. See core_search_back.h. The result is the highest of the results of the topic's queues.
 *
 * A queue knows the block of its last message, so the first leap loads nothing. Later leaps use the
 * queue's sparse index, and walk forward from one entry to the last message before the next entry.
 * The state may change between turns, so only numbers are kept. */
#include "compute/shard/core/admin/core_search_back.h"

#include "base/assert.h"
#include "compute/shard/core/ops/loads/core_find.h"
#include "compute/shard/core/state/resent_queue.h"
#include "compute/shard/core/state/timers/timer_page.h"

#define STEP_LOADS_MAX      256u
#define STEP_LOOKS_MAX      (1u << 19) /* at queues and blocks */
#define LOOK_RECORDS_LIKE   4u         /* a look costs a turn as much as so many records */
#define BISECT_RECORDS_LIKE 64u

static bool is_spent(const struct core_search_back *back)
{
    return back->load_count >= STEP_LOADS_MAX || back->look_count >= STEP_LOOKS_MAX;
}

/* Returns AGAIN while the index page of `spot` is loaded. Without its page a spot is still right,
 * but less exact. */
static enum status page_load(struct core_search_back *back, const struct message_spot *spot)
{
    if (spot->page == SHARD_NO_POSITION ||
        core_ask_load(back->core, back->work, spot->page) != STATUS_AGAIN)
        return STATUS_OK;
    back->load_count++;
    back->work->op->head.wait.is_one_block = true;
    return STATUS_AGAIN;
}

/* ---- timers ---------------------------------------------------------------------------------- */

static uint64_t chain_end(const struct timer_chain *chain, uint64_t end)
{
    return chain->first < end ? u64_min(chain->end, end) : 0;
}

static uint64_t timers_end(const struct timer_page *page, uint64_t end)
{
    uint64_t low = 0, high = end;

    if (page->waiting_count == 0)
        return 0;
    while (low < high) { /* for the first position from which no spot lies before `end` */
        uint64_t middle = low + (high - low) / 2;
        const struct timer_spot *spot = timer_page_find(page, middle);

        if (spot != NULL && spot->position < end)
            low = spot->position + 1;
        else
            high = middle;
    }
    return u64_max(u64_max(low, chain_end(&page->chain, end)),
        u64_max(chain_end(&page->walk, end), chain_end(&page->unread, end)));
}

/* ---- queues with an index -------------------------------------------------------------------- */

/* Lowers *end by the query's offset or time, or to 0 if the queue has nothing for the query. */
static enum status end_narrow(
    struct core_search_back *back, const struct shard_queue *queue, uint64_t *end)
{
    const struct search_query *query = back->query;
    struct message_spot spot;

    if (query->place_count > 0 && query->places[0].offset != SEARCH_WHOLE_QUEUE) {
        spot = core_find_spot(back->core, queue, query->places[0].offset);
        if (spot.position >= *end)
            *end = 0;
    } else if (query->to_ms != 0 && query->to_ms < queue->last_time_ms) {
        spot = core_find_spot_before(back->core, queue, query->to_ms + 1);
    } else {
        return STATUS_OK;
    }
    TRY(page_load(back, &spot));
    *end = u64_min(*end, spot.end + 1);
    return STATUS_OK;
}

/* Returns the last offset whose index entry lies before `end`. */
static uint64_t offset_before(
    struct shard_core *core, const struct shard_queue *queue, uint64_t end)
{
    uint64_t low = queue_index_first(&queue->index)->offset, high = queue->next_offset - 1;

    while (low < high) {
        uint64_t middle = high - (high - low) / 2;

        if (core_find_spot(core, queue, middle).position < end)
            low = middle;
        else
            high = middle - 1;
    }
    return low;
}

static enum status walk_begin(
    struct core_search_back *back, const struct shard_queue *queue, uint64_t end)
{
    uint64_t offset = offset_before(back->core, queue, end);
    struct message_spot spot = core_find_spot(back->core, queue, offset);

    TRY(page_load(back, &spot));
    back->is_walking = true;
    back->walk_offset = offset;
    back->walk_position = spot.position;
    back->walk_best = 0;
    /* An entry has the block of its own message, unless a trim has moved the entry. */
    if (spot.offset == offset && spot.position > back->core->state.trim) {
        back->walk_best = spot.position + 1;
        back->walk_position = end;
    }
    return STATUS_OK;
}

/* Looks at the next block of the walk. A block that cannot be read may have a message. */
static enum status walk_step(
    struct core_search_back *back, const struct shard_queue *queue, uint64_t *turn_records)
{
    uint64_t position = back->walk_position;
    const struct raw_block *block = shard_core_block(back->core, position);

    if (block == NULL && core_ask_load(back->core, back->work, position) == STATUS_AGAIN) {
        back->load_count++;
        return STATUS_AGAIN;
    }
    back->walk_position++;
    if (block == NULL) {
        back->walk_best = position + 1;
        return STATUS_OK;
    }
    *turn_records += block->message_count / BISECT_RECORDS_LIKE;
    for (uint32_t i = 0; i < block->message_count; i++) {
        const struct raw_message *message = &block->messages[i];

        if (message->topic != queue->topic.value || message->queue != queue->queue)
            continue;
        back->walk_best = position + 1;
        if (message->offset >= back->walk_offset)
            back->walk_position = UINT64_MAX;
    }
    return STATUS_OK;
}

/* Does a part of the work for one queue. Returns END with the queue's result in *out. */
static enum status queue_step(struct core_search_back *back, const struct shard_queue *queue,
    uint64_t *turn_records, uint64_t *out)
{
    bool is_kept = search_is_readable(queue->topic) && queue->queue < QUEUES_MAX;
    uint64_t end = back->end;

    *out = 0;
    if (queue->timers != NULL) {
        *out = timers_end(queue->timers, end);
        return STATUS_END;
    }
    if (queue->index.count == 0 || queue->last_time_ms < back->query->from_ms ||
        resent_queue_holds_copies(queue) ||
        (queue->halves != NULL && half_set_count(queue->halves) == 0))
        return STATUS_END;
    if (is_kept && back->walked[queue->queue] != 0 && back->walked[queue->queue] - 1 <= end) {
        *out = back->walked[queue->queue] - 1;
        return STATUS_END;
    }
    TRY(end_narrow(back, queue, &end));
    if (queue_index_first(&queue->index)->position >= end)
        return STATUS_END;
    if (queue->last_position < end) {
        *out = queue->last_position + 1;
        return STATUS_END;
    }
    if (!back->is_walking) {
        *turn_records += BISECT_RECORDS_LIKE;
        return walk_begin(back, queue, end);
    }
    back->walk_position = u64_max(back->walk_position, back->core->state.trim);
    if (back->walk_position < end)
        return walk_step(back, queue, turn_records);
    *out = u64_min(back->walk_best, end);
    if (is_kept)
        back->walked[queue->queue] = 1 + *out;
    return STATUS_END;
}

/* ---- all queues ------------------------------------------------------------------------------ */

/* Returns the next queue that may have wanted messages, or NULL. */
static const struct shard_queue *queue_next(struct core_search_back *back)
{
    const struct shard_state *state = &back->core->state;
    const struct search_query *query = back->query;
    const struct topic_id topics[] = { query->topic, topic_half(query->topic),
        topic_timers(query->topic) };

    if (query->place_count > 0)
        return back->kind == 0 && back->queue <= query->places[0].queue
                   ? shard_state_queue(state, query->topic, query->places[0].queue)
                   : NULL;
    for (; back->kind < ARRAY_COUNT(topics); back->kind++, back->queue = 0) {
        uint32_t i = shard_state_queue_index(state, topics[back->kind], back->queue);

        if (i < state->queue_count && state->queues[i]->topic.value == topics[back->kind].value)
            return state->queues[i];
        back->is_walking = false;
    }
    return NULL;
}

enum status core_search_back_leap(
    struct core_search_back *back, uint64_t end, uint64_t *turn_records, uint64_t *out)
{
    const struct shard_queue *queue;

    ASSERT(end > 0);
    if (back->end != end) {
        back->end = end;
        back->best = back->kind = back->queue = 0;
        back->is_walking = false;
    }
    while (back->best < end && (queue = queue_next(back)) != NULL) {
        uint64_t found;

        if (is_spent(back)) {
            back->best = end;
            break;
        }
        if (*turn_records >= SHARD_SCAN_MAX)
            return STATUS_AGAIN;
        *turn_records += LOOK_RECORDS_LIKE;
        back->look_count++;
        back->is_walking &= back->queue == queue->queue; /* else the walk's queue is gone */
        back->queue = queue->queue;
        enum status status = queue_step(back, queue, turn_records, &found);
        if (status != STATUS_END) {
            TRY(status);
            continue;
        }
        back->best = u64_max(back->best, found);
        back->is_walking = false;
        back->kind += ++back->queue == 0;
    }
    ASSERT(back->best <= end);
    *out = back->best;
    back->end = 0;
    return STATUS_OK;
}
