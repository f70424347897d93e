/* Core. A backward search reads each run from its last record to its first. By time, its one run
 * is the whole log, and it leaps over the blocks of other topics (core_search_back.h). */
#include "base/assert.h"
#include "compute/shard/core/admin/core_search_private.h"

#define LEAP_GAIN_MIN  8u           /* blocks; after a shorter leap, the next try comes later */
#define LEAP_PAUSE_MAX 64u          /* blocks */
#define BEHIND_BYTES   (512u << 10) /* a backward search loads up to so much early */

static bool is_at_place(const struct search_query *query, const struct record_message *message)
{
    struct search_place place = search_place_of(message);

    if (query->place_count > 0 && query->places[0].offset == SEARCH_WHOLE_QUEUE)
        place.offset = SEARCH_WHOLE_QUEUE;
    return query->place_count == 0 || search_place_equal(place, query->places[0]);
}

static enum status back_take(struct search *search, struct reader in, uint32_t number)
{
    struct search_hit hit = { .position = search->cursor.end - 1, .number = number };
    struct record_frame frame;
    struct record record;

    hit.record = in.rest;
    TRY(record_next(&in, &frame));
    hit.record.size_bytes = frame.size_bytes;
    TRY(record_decode(&frame, &record));
    search->turn_records += 1 + core_search_cost_bytes(&frame, &record) / SEARCH_RECORD_BYTES_LIKE;
    if (!record_has_message(record.type))
        return STATUS_OK;
    search->reach_ms = record.message.store_time_ms;
    if (!core_search_matches(search, &record) || !is_at_place(&search->query, &record.message))
        return STATUS_OK;
    search->miss_count = 0;
    if (!search_has_tag(search->query.tags, &record.message))
        return STATUS_OK;
    hit.has_ended = !search_is_readable(record.message.topic) &&
                    !core_search_is_waiting(&search->core->state, &record);
    return core_search_hit_add(search, hit, &record);
}

/* Reads the last block of the run backward, until its first record, a full page or the turn's end.
 * `starts` has space for each record of the block. */
static enum status back_scan(struct search *search, const struct raw_block *block, uint32_t *starts)
{
    struct search_cursor *cursor = &search->cursor;
    struct reader in = { bytes_make(block->raw, block->raw_bytes) };
    struct record_frame frame;
    uint32_t count = 0;

    while (reader_left(&in) > 0 && (cursor->number == 0 || count < cursor->number)) {
        if (count == block->record_count)
            return STATUS_CORRUPT;
        starts[count++] = (uint32_t)(in.rest.base - block->raw);
        TRY(record_next(&in, &frame));
    }
    search->miss_count += cursor->number == 0;
    while (count > 0) {
        count--;
        in.rest = bytes_make(block->raw + starts[count], block->raw_bytes - starts[count]);
        TRY(back_take(search, in, count));
        if (search_is_page_full(search) || search->turn_records >= SHARD_SCAN_MAX)
            break;
    }
    cursor->number = count;
    return STATUS_OK;
}

/* A load brings the blocks that follow its position. So the longer the search has read without a
 * leap, the earlier it begins a load. Returns AGAIN if it has begun such a load. */
static enum status back_load_early(struct search *search, uint64_t position)
{
    struct shard_core *core = search->core;

    while (shard_core_block(core, position) == NULL && search->behind_count > 0) {
        uint64_t first = position - u64_min(search->behind_count, position - search_floor(search));

        search->behind_count /= 2;
        if (shard_core_block(core, first) == NULL &&
            core_ask_load(core, search->work, first) == STATUS_AGAIN) {
            search->load_count++;
            return STATUS_AGAIN;
        }
    }
    return STATUS_OK;
}

static enum status back_read(struct search *search)
{
    struct shard_core *core = search->core;
    struct search_cursor *cursor = &search->cursor;
    const struct raw_block *block;

    ASSERT(cursor->end > search_floor(search));
    TRY(back_load_early(search, cursor->end - 1));
    enum status status = core_search_block(search, cursor->end - 1, &block);
    search->work->op->head.wait.is_one_block = status == STATUS_AGAIN;
    TRY(status);
    if (block != NULL) {
        uint32_t *starts = (uint32_t *)mem_realloc(
            core->mem, NULL, (1 + (size_t)block->record_count) * sizeof(*starts));

        status = back_scan(search, block, starts);
        mem_free(core->mem, starts);
        if (status != STATUS_OK)
            return STATUS_CORRUPT;
        if (cursor->number > 0)
            return STATUS_OK;
        search->effort.block_count++;
    }
    cursor->end--;
    cursor->number = 0;
    search->streak_count++;
    uint64_t usual_bytes = 1 + core->state.raw_bytes / search_log_end(core);
    search->behind_count = u64_min(search->streak_count - 1, BEHIND_BYTES / usual_bytes);
    return STATUS_OK;
}

enum status core_search_newest_step(struct search *search)
{
    struct search_cursor *cursor = &search->cursor;
    uint64_t end;

    if (search->query.by != SEARCH_BY_TIME || search->miss_count < search->pause_count ||
        cursor->number > 0)
        return back_read(search);
    TRY(core_search_back_leap(&search->back, cursor->end, &search->turn_records, &end));
    search->miss_count = 0;
    if (cursor->end - end >= LEAP_GAIN_MIN) {
        search->pause_count = 1;
        search->streak_count = search->behind_count = 0;
    } else {
        search->pause_count =
            (uint32_t)u64_min(2 * (uint64_t)search->pause_count + 1, LEAP_PAUSE_MAX);
    }
    cursor->end = end;
    return STATUS_OK;
}

void core_search_newest_settle(struct search *search)
{
    const struct search_bound *before = &search->query.before;
    struct search_cursor *cursor = &search->cursor;

    cursor->position = u64_max(cursor->position, search_floor(search));
    if (search->reach_ms != 0 && search->reach_ms < search->query.from_ms &&
        (search->query.by == SEARCH_BY_TIME || !search->core->state.runs.is_on))
        *cursor = (struct search_cursor){ 0 };
    if (before->end == 0 || cursor->end < before->end)
        return;
    if (cursor->end > before->end || cursor->number == 0)
        cursor->number = before->number;
    cursor->end = before->end;
}
