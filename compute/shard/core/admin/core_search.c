/* Core. One step of a search (net/proto/search.h), as the verb ASK_SEARCH. This file drives the
 * step, and the others have one job each:
 *
 *   core_search_chain.c     by id, key and place: chooses the runs to read, from the newest back
 *   core_search_time.c      by time, oldest first: leaps over the blocks of other topics
 *   core_search_back.c      the same, newest first
 *   core_search_scan.c      gets blocks, and reads a run forward
 *   core_search_newest.c    reads a run backward
 *   core_search_hit.c       matches records, and writes the hits
 *   core_search_standing.c  by place: tells where the groups stand
 *
 * Blocks are loaded as for a late consumer, so the tail stays in the cache. A turn looks at few
 * records, and a step at few blocks. The cursor may come from a client: whatever it says, only this
 * log is read, and each step shortens a run or goes back in the chain. */
#include "compute/shard/core/admin/core_search_private.h"

#define STEP_BLOCKS_MAX    4096u
#define STEP_LOADS_MAX     128u
#define STEP_BYTES_MAX     (32u << 20) /* raw, of the blocks that were looked at */
#define QUEUE_RECORDS_LIKE 4u /* a look at a queue costs a turn as much as so many records */

static_assert(SEARCH_STEP_ANSWER_BYTES + BLOCK_RAW_BYTES_MAX + KIB(256) <= ASK_ANSWER_BYTES_MAX,
    "the largest message fits behind it");
static_assert(STEP_LOADS_MAX > SEARCH_PLACES_MAX + 2 &&
                  STEP_BYTES_MAX > (SEARCH_PLACES_MAX + 2) * RECORD_HINT_BYTES_MAX,
    "a step gets through a summary and its pages");

/* ---- the first step -------------------------------------------------------------------------- */

/* Looks at every queue of the shard, for the oldest message and for where a time begins. */
static enum status survey(struct search *search)
{
    const struct shard_state *state = &search->core->state;
    uint64_t *oldest_ms = &search->effort.oldest_ms;

    for (uint32_t i =
             shard_state_queue_index(state, search->surveyed.topic, search->surveyed.queue);
        i < state->queue_count; i++) {
        const struct shard_queue *queue = state->queues[i];
        const struct queue_index_entry *first = queue_index_first(&queue->index);

        search->surveyed = (struct search_place){ queue->topic, queue->queue, 0 };
        if (search->turn_records >= SHARD_SCAN_MAX)
            return STATUS_AGAIN;
        search->turn_records += QUEUE_RECORDS_LIKE;
        if (first != NULL && (*oldest_ms == 0 || first->time_ms < *oldest_ms))
            *oldest_ms = first->time_ms;
        if (search_is_forward_by_time(search))
            core_search_time_survey(search, queue);
    }
    search->is_surveying = false;
    if (search_is_forward_by_time(search))
        core_search_time_begin(search);
    return STATUS_OK;
}

static enum status search_begin(struct search *search)
{
    const struct shard_core *core = search->core;
    struct search_query *query = &search->query;

    TRY(search_query_decode(search->work->request, query));
    search->is_begun = true;
    search->back.core = search->core;
    search->back.work = search->work;
    search->back.query = query;
    if (query->by != SEARCH_BY_PLACE)
        search->terms[search->term_count++] = log_index_text_term(query->text);
    for (uint32_t i = 0; query->by == SEARCH_BY_PLACE && i < query->place_count; i++)
        search->terms[search->term_count++] = log_index_place_term(query->places[i]);
    if (query->cursor.size_bytes > 0) {
        TRY(search_cursor_decode(query->cursor, &search->cursor));
        if (u64_max(search->cursor.end, search->cursor.previous) <= search_log_end(core))
            return STATUS_OK;
        return STATUS_INVALID; /* of another log: an owner that was replaced answers nothing */
    }
    search->is_surveying = query->by != SEARCH_BY_PLACE;
    if (query->by == SEARCH_BY_TIME) {
        search->cursor.position = query->is_backward ? 0 : search_log_end(core);
        search->cursor.end = query->is_backward ? search_log_end(core) : 0;
        return STATUS_OK;
    }
    if (query->by == SEARCH_BY_PLACE)
        core_search_standings_write(search);
    core_search_chain_begin(search);
    return STATUS_OK;
}

/* ---- the whole ------------------------------------------------------------------------------- */

/* Over what was trimmed or is not wanted. True: nothing is left. */
static bool cursor_settle(struct search *search)
{
    struct search_cursor *cursor = &search->cursor;
    uint64_t floor = search_floor(search);

    if (search->query.is_backward) {
        core_search_newest_settle(search);
    } else if (cursor->position < floor) {
        cursor->position = floor;
        cursor->number = 0;
        if (BUG(search->core, trimmed_run_skipped) && search->core->state.trim > 0)
            cursor->position = cursor->end;
    }
    if (search_is_forward_by_time(search))
        core_search_time_leap(search);
    return cursor->position >= cursor->end && cursor->previous <= floor + 1;
}

static bool is_step_over(const struct search *search)
{
    return search_is_page_full(search) || search->raw_bytes >= STEP_BYTES_MAX ||
           search->load_count > STEP_LOADS_MAX ||
           search->effort.block_count + search->effort.filter_count >= STEP_BLOCKS_MAX;
}

static void reach_write(struct search *search)
{
    struct search_reach reach = { search_log_end(search->core),
        { search->cursor.end, search->cursor.number }, search->reach_ms };

    if (reach.time_ms == 0 && search->query.by <= SEARCH_BY_KEY)
        reach.time_ms = core_search_chain_left_ms(search);
    search_reach_encode(core_ask_answer(search->work, SEARCH_ITEM_BYTES_MAX), &reach);
}

static enum status search_turn(struct shard_core *core, struct ask_work *work)
{
    struct search *search = (struct search *)core_ask_state(work, sizeof(*search));
    bool is_done;

    search->core = core;
    search->work = work;
    search->turn_records = 0;
    work->op->head.wait.is_one_block = false;
    if (!search->is_begun)
        TRY(search_begin(search));
    if (search->is_surveying)
        TRY(survey(search));
    while (!(is_done = cursor_settle(search)) && !is_step_over(search)) {
        if (search->turn_records >= SHARD_SCAN_MAX)
            return STATUS_AGAIN;
        if (search->cursor.position >= search->cursor.end)
            TRY(core_search_chain_step(search));
        else
            TRY(search->query.is_backward ? core_search_newest_step(search)
                                          : core_search_scan_step(search));
    }
    if (search->query.is_backward || (!is_done && shard_core_format(core) >= FORMAT_READS))
        reach_write(search);
    search_end_encode(core_ask_answer(work, SEARCH_ITEM_BYTES_MAX), &search->effort,
        is_done ? NULL : &search->cursor);
    return STATUS_OK;
}

/* A search of cached blocks rests after each turn, or a few would block the loop. */
enum status core_ask_search(struct shard_core *core, struct ask_work *work)
{
    struct shard_waiter *wait = &work->op->head.wait;
    enum status status = search_turn(core, work);

    wait->is_resting = status == STATUS_AGAIN && wait->load_position == SHARD_NO_POSITION;
    return status;
}
