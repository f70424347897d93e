/* Core. Gets the blocks of a search, and reads a run of them forward. */
#include "compute/shard/core/admin/core_search_private.h"
#include "compute/shard/core/ops/loads/core_run.h"

#define BLOCK_RECORDS_LIKE 8u /* a block costs a turn as much as so many records */

/* ---- getting blocks -------------------------------------------------------------------------- */

/* Returns AGAIN while the block is loaded, or the reason why it cannot be read. */
static enum status block_fetch(
    struct search *search, uint64_t position, const struct raw_block **out)
{
    *out = shard_core_block(search->core, position);
    if (*out != NULL) {
        search->raw_bytes += position + 1 == search->counted_block ? 0 : (*out)->raw_bytes;
        search->counted_block = position + 1;
        search->turn_records += BLOCK_RECORDS_LIKE;
        return STATUS_OK;
    }
    search->load_count++;
    return core_ask_load(search->core, search->work, position);
}

enum status core_search_hint_block(
    struct search *search, uint64_t position, const struct raw_block **out)
{
    if (block_fetch(search, position, out) != STATUS_AGAIN)
        return STATUS_OK;
    search->work->op->head.wait.is_one_block = true;
    return STATUS_AGAIN;
}

/* Finds out whether the block is a summary or a page of one, and so has no message. Summaries are
 * written one after the other, so a page belongs to the next summary in the log. */
static enum status is_of_summary(struct search *search, uint64_t position, bool *out)
{
    const struct run_directory *directory = &search->core->state.runs;
    const struct run *next = NULL;
    const struct raw_block *block;
    struct summary summary;

    for (uint32_t i = 0; i < directory->count; i++) {
        const struct run *entry = &directory->runs[i];

        if (entry->summary != 0 && entry->summary >= position &&
            (next == NULL || entry->summary < next->summary))
            next = entry;
    }
    *out = next != NULL && next->summary == position;
    if (next == NULL || *out)
        return STATUS_OK;
    TRY(core_search_hint_block(search, next->summary, &block));
    if (block == NULL || core_run_summary(next, block, &summary) != STATUS_OK)
        return STATUS_OK;
    for (uint32_t i = 0; i < summary.page_count; i++)
        *out |= summary.pages[i] == position;
    return STATUS_OK;
}

enum status core_search_block(
    struct search *search, uint64_t position, const struct raw_block **out)
{
    bool is_hint;

    if (search->lost_block != position + 1) {
        enum status status = block_fetch(search, position, out);

        if (status != STATUS_CORRUPT)
            return status;
        search->lost_block = position + 1;
    }
    *out = NULL;
    TRY(is_of_summary(search, position, &is_hint));
    search->effort.unread_count += !is_hint;
    return STATUS_OK;
}

/* ---- reading forward ------------------------------------------------------------------------- */

size_t core_search_cost_bytes(const struct record_frame *frame, const struct record *record)
{
    if (record_has_message(record->type))
        return frame->size_bytes - record->message.body.size_bytes;
    return u64_min(frame->size_bytes, RECORD_SMALL_BYTES_MAX);
}

/* From the cursor's record on, until the block ends, the page is full or the turn is over. */
static enum status block_scan(struct search *search, const struct raw_block *block)
{
    struct search_cursor *cursor = &search->cursor;
    struct reader in = { bytes_make(block->raw, block->raw_bytes) };
    struct record_frame frame;
    struct record record;
    bool has_begun = false;

    for (uint32_t number = 0; reader_left(&in) > 0; number++) {
        const uint8_t *begin = in.rest.base;

        TRY(record_next(&in, &frame));
        if (number < cursor->number)
            continue;
        cursor->number = number;
        if (search_is_page_full(search) || (has_begun && search->turn_records >= SHARD_SCAN_MAX))
            return STATUS_OK;
        has_begun = true;
        TRY(record_decode(&frame, &record));
        search->turn_records +=
            1 + core_search_cost_bytes(&frame, &record) / SEARCH_RECORD_BYTES_LIKE;
        if (record.type == RECORD_OWNER && record.owner.epoch != cursor->owner.epoch)
            core_search_owner_change(search, &record.owner); /* in a run that no INDEX tells of */
        if (search->query.by == SEARCH_BY_TIME && record_has_message(record.type))
            core_search_time_pass(search, &record.message);
        if (core_search_matches(search, &record))
            TRY(core_search_hit_add(search,
                (struct search_hit){ .position = cursor->position,
                    .number = number,
                    .record = bytes_make(begin, frame.size_bytes) },
                &record));
    }
    search->effort.block_count++;
    cursor->position++;
    cursor->number = 0;
    return STATUS_OK;
}

enum status core_search_scan_step(struct search *search)
{
    const struct raw_block *block;

    TRY(core_search_block(search, search->cursor.position, &block));
    if (block != NULL)
        return block_scan(search, block) == STATUS_OK ? STATUS_OK : STATUS_CORRUPT;
    search->cursor.position++;
    search->cursor.number = 0;
    return STATUS_OK;
}
