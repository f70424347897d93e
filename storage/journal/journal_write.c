/* A commit: the TABLE if the volume begins, then items in their order. An append may be split
 * between blocks; everything else is whole. */
#include "base/assert.h"
#include "base/list.h"
#include "storage/journal/journal_space.h"

/* Would a commit with that much body, and so many placements and blocks, leave space for the
 * footer? */
static bool journal_fits(const struct journal *journal, uint64_t body_bytes, uint32_t runs,
    uint32_t blocks, bool is_append)
{
    uint64_t end = journal->position + journal_format_commit_bytes(body_bytes) +
                   journal_space_footer_bytes(journal, runs, blocks);

    if (is_append && volumes_spare(journal->volumes) == NULL)
        end += journal_space_control_bytes(journal);
    return end <= journal->current->bytes;
}

static void journal_reserve(struct journal *journal, uint64_t size_bytes)
{
    uint64_t wanted = journal_format_commit_bytes(size_bytes);

    if (journal->current->is_dirty)
        wanted = u64_max(wanted, JOURNAL_WIPE_BYTES);
    if (wanted <= journal->buffer_bytes && journal->buffer_bytes <= 2 * MIB(1))
        return;
    wanted = u64_max(wanted, journal_format_commit_bytes(COMMIT_BYTES_TARGET + KIB(64)));
    if (wanted == journal->buffer_bytes)
        return;
    mem_free(journal->env->mem, journal->buffer);
    journal->buffer = (uint8_t *)mem_alloc_aligned(journal->env->mem, wanted, JOURNAL_PAGE_BYTES);
    journal->buffer_bytes = wanted;
}

/* A commit begins. */
static struct writer journal_body(struct journal *journal)
{
    journal->entry_count = journal->move_count = 0;
    return writer_make(journal->buffer + JOURNAL_COMMIT_HEADER_BYTES,
        journal->buffer_bytes - JOURNAL_COMMIT_HEADER_BYTES);
}

static void encode_entry(
    struct journal *journal, struct writer *out, const struct journal_entry *entry)
{
    journal_format_entry_encode(out, journal->current->seed, entry);
    journal->entry_count++;
}

static void encode_volume_rows(const struct journal *journal, struct writer *out)
{
    struct volume *volume;

    DL_FOREACH(journal->volumes->set.list, volume)
    {
        const struct journal_volume_row row = volume_table_row(volume);

        if (volume->state == VOLUME_FULL)
            journal_rows_volume_encode(out, &row);
    }
}

static void encode_set(struct journal *journal, struct writer *out, const struct segment *segment)
{
    const struct journal_entry entry = {
        .type = JOURNAL_SET, .segment = segment->id, .set_index = segment->made_for
    };

    if (segment->made_for != 0 && !BUG(journal->env, set_index_not_kept))
        encode_entry(journal, out, &entry);
}

static void encode_locator(
    struct journal *journal, struct writer *out, const struct segment *segment)
{
    const struct journal_entry entry = {
        .type = JOURNAL_LOCATOR, .segment = segment->id, .upload = segment->cold.upload
    };

    if (segment->cold.has_locator && !BUG(journal->env, locator_not_kept))
        encode_entry(journal, out, &entry);
}

static void encode_table(struct journal *journal, struct writer *out)
{
    struct segment_table *table = journal->table;
    struct journal_table counts = {
        .is_unverified = table->is_unverified,
        .fence_count = table->fence_count,
        .segment_count = table->segment_count,
    };
    size_t start = journal_format_big_begin(out, JOURNAL_TABLE);
    struct volume *volume;

    DL_FOREACH(journal->volumes->set.list, volume)
    {
        if (volume->state == VOLUME_FULL)
            counts.volume_count++;
    }
    /* Fence holds: the volumes with the FENCE entries may be used again. */
    if (BUG(journal->env, table_forgotten))
        counts.fence_count = 0;
    journal_rows_table_encode(out, &counts);
    encode_volume_rows(journal, out);
    for (struct fence *fence = table->fences; fence != NULL && counts.fence_count > 0;
         fence = (struct fence *)fence->hh.next) {
        struct journal_fence_row row = { fence->shard, fence->epoch, fence->owner };

        journal_rows_fence_encode(out, &row);
        fence->is_recorded = true;
    }
    for (struct segment *segment = table->segments; segment != NULL;
         segment = (struct segment *)segment->hh.next) {
        struct journal_segment_row row;

        segment_row(segment, &row);
        journal_rows_segment_encode(out, &row);
        segment->is_recorded = true;
        segment->is_seal_recorded = true;
    }
    journal_format_big_end(out, journal->current->seed, start);
    journal->entry_count++;
    for (const struct segment *segment = table->segments; segment != NULL;
        segment = (const struct segment *)segment->hh.next) {
        encode_set(journal, out, segment);
        encode_locator(journal, out, segment);
    }
}

static void encode_fence(struct journal *journal, struct writer *out, struct fence *fence)
{
    struct journal_entry entry = {
        .type = JOURNAL_FENCE,
        .fence = { fence->shard, fence->epoch, fence->owner },
    };

    if (fence->is_recorded)
        return;
    encode_entry(journal, out, &entry);
    fence->is_recorded = true;
}

/* `segment` NULL: the whole node. */
static void encode_mark(struct journal *journal, struct writer *out, const struct segment *segment)
{
    struct journal_entry entry = { .type = JOURNAL_MARK };

    if (segment != NULL) {
        entry.segment = segment->id;
        entry.length = segment->durable;
        for (uint32_t i = journal->placement_count; i > 0; i--) { /* durable with this commit */
            const struct journal_placement *placed = &journal->placements[i - 1];

            if (placed->segment != segment)
                continue;
            entry.length = placed->first + placed->count;
            break;
        }
        entry.suspect_length = segment->suspect_length;
        entry.health = (uint8_t)segment->health;
        entry.is_cut = segment->is_cut;
    }
    encode_entry(journal, out, &entry);
}

/* One that does not begin clean has its MARK behind it. */
static void encode_segment(struct journal *journal, struct writer *out, struct segment *segment)
{
    struct journal_entry entry = {
        .type = JOURNAL_SEGMENT,
        .segment = segment->id,
        .base = segment->base,
        .replica_count = segment->replica_count,
    };

    if (segment->is_recorded)
        return;
    memcpy(entry.replicas, segment->replicas, sizeof(entry.replicas));
    encode_entry(journal, out, &entry);
    segment->is_recorded = true;
    if (segment->health != STORAGE_CLEAN || segment->is_cut)
        encode_mark(journal, out, segment);
}

static void journal_place(struct journal *journal, const struct journal_placement *placement)
{
    if (journal->placement_count == journal->placement_capacity) {
        uint32_t capacity = journal->placement_capacity == 0 ? 64 : journal->placement_capacity * 2;

        journal->placements = (struct journal_placement *)mem_realloc(
            journal->env->mem, journal->placements, capacity * sizeof(struct journal_placement));
        journal->placement_capacity = capacity;
    }
    journal->placements[journal->placement_count++] = *placement;
}

/* As many whole blocks of the item as this commit takes; 0 if not one. *bytes: theirs. */
static uint32_t chunk_count(const struct journal *journal, const struct journal_item *item,
    uint64_t body_bytes, bool is_first, uint64_t *bytes)
{
    uint32_t count = 0;
    uint64_t size_bytes = 0;
    uint64_t fixed = body_bytes + JOURNAL_APPEND_BYTES + 3 * JOURNAL_SMALL_ENTRY_BYTES;

    if (journal->is_control_only && !(item->is_copy && journal_space_takes_copies(journal)))
        return 0; /* else it would not be empty when it is needed again */

    while (item->written_count + count < item->count) {
        uint64_t index = item->first + item->written_count + count;
        uint64_t next = size_bytes + segment_tail_bytes(item->segment, index);

        if ((count > 0 || !is_first) && fixed + next > COMMIT_BYTES_TARGET)
            break;
        if (!journal_fits(journal, fixed + next, journal->placement_count + 1, count + 1, true))
            break;
        size_bytes = next;
        count++;
    }
    *bytes = size_bytes;
    return count;
}

/* Blocks, or an announcement. True: the item is in it as a whole. */
static bool encode_append(
    struct journal *journal, struct writer *out, struct journal_item *item, bool is_first)
{
    uint64_t bytes = 0;
    uint32_t count = 0;

    if (item->count > 0) {
        count = chunk_count(journal, item, out->used_bytes, is_first, &bytes);
        if (count == 0)
            return false;
    }
    encode_fence(journal, out, item->fence);
    encode_segment(journal, out, item->segment);
    struct journal_entry entry = {
        .type = JOURNAL_APPEND,
        .segment = item->segment->id,
        .durable_upto = item->segment->durable,
        .lac = item->lac,
        .first = item->first + item->written_count,
        .base = item->segment->base,
        .count = count,
        .blocks = bytes_make(bytes_after(item->blocks, item->written_bytes).base, bytes),
    };
    encode_entry(journal, out, &entry);
    if (count == 0)
        return true;
    struct journal_placement placement = {
        .segment = item->segment,
        .first = entry.first,
        .count = count,
        .position =
            (uint32_t)(journal->position + JOURNAL_COMMIT_HEADER_BYTES + out->used_bytes - bytes),
    };
    journal_place(journal, &placement);
    journal->block_count += count;
    journal->stats.blocks += count;
    journal->stats.block_bytes += bytes;
    item->written_count += count;
    item->written_bytes += bytes;
    return item->written_count == item->count;
}

/* What is written again says that it was durable before: `durable upto` is not below its end. Each
 * block has an entry of its own, so that damage to one costs no other: the old place may be gone
 * soon. One that was deleted meanwhile stays deleted, and what was cut is not brought back. */
static void encode_move(struct journal *journal, struct writer *out, struct journal_item *item)
{
    const struct segment *segment = item->segment;
    struct journal_entry entry = {
        .type = JOURNAL_APPEND,
        .segment = segment->id,
        .durable_upto = segment_valid_length(segment), /* nothing behind damage */
        .lac = segment->lac,
        .first = item->first,
        .base = segment->base,
        .count = 1,
    };
    struct bytes rest = item->blocks;

    if (segment->is_deleted || segment_valid_length(segment) < item->first + item->count)
        return;
    item->position = (uint32_t)(journal->position + JOURNAL_COMMIT_HEADER_BYTES + out->used_bytes +
                                JOURNAL_APPEND_BYTES);
    for (uint32_t i = 0; i < item->count; i++, entry.first++) {
        struct block_header header;
        enum status status = block_header_decode(rest, &header);

        ASSERT(status == STATUS_OK); /* it was read and proven a moment ago */
        entry.blocks = bytes_make(rest.base, BLOCK_HEADER_BYTES + (size_t)header.payload_bytes);
        rest = bytes_after(rest, entry.blocks.size_bytes);
        encode_entry(journal, out, &entry);
    }
    journal->block_count += item->count;
    journal->run_count += JOURNAL_MOVE_RUNS;
    journal->move_count++;
}

static void encode_small(struct journal *journal, struct writer *out, struct journal_item *item)
{
    struct segment *segment = item->segment;
    struct journal_entry entry = { .type = JOURNAL_SEALED };

    if (segment != NULL)
        entry.segment = segment->id;
    switch (item->type) {
    case JOURNAL_ITEM_FENCE:
        encode_fence(journal, out, item->fence);
        if (segment != NULL)
            encode_segment(journal, out, segment);
        return;
    case JOURNAL_ITEM_SEALED:
        entry.length = segment->sealed_length;
        entry.seal_index = segment->seal_index;
        segment->is_seal_recorded = true;
        break;
    case JOURNAL_ITEM_TRIM:
        entry.type = JOURNAL_TRIM;
        entry.first = item->first;
        break;
    case JOURNAL_ITEM_MARK:
        if (segment != NULL)
            encode_segment(journal, out, segment);
        encode_mark(journal, out, segment);
        return;
    case JOURNAL_ITEM_SET:
        encode_segment(journal, out, segment);
        encode_set(journal, out, segment);
        return;
    case JOURNAL_ITEM_LOCATOR:
        encode_segment(journal, out, segment);
        encode_locator(journal, out, segment);
        return;
    case JOURNAL_ITEM_SKIP:
        encode_segment(journal, out, segment);
        entry.type = JOURNAL_SKIP;
        entry.first = u64_min(segment->first, item->first);
        entry.length = item->first;
        break;
    case JOURNAL_ITEM_MOVE:
        encode_move(journal, out, item);
        return;
    case JOURNAL_ITEM_WAIT:
        return;
    case JOURNAL_ITEM_APPEND:
        ASSERT(false && "not small");
    }
    encode_entry(journal, out, &entry);
}

static void journal_seal(struct journal *journal, size_t body_bytes)
{
    struct journal_commit commit = {
        .seq = journal->seq + 1,
        .previous_seq = journal->seq,
        .last_durable_seq = journal->last_durable_seq,
        .generation = journal->current->generation,
        .incarnation = journal->incarnation,
        .position = journal->position,
        .entry_count = journal->entry_count,
        .body_bytes = (uint32_t)body_bytes,
    };

    journal->seq++;
    journal->commit_bytes = journal_format_commit_bytes(body_bytes);
    journal_format_commit_seal(journal->buffer, journal->current->seed, &commit);
}

static uint64_t move_bytes(const struct journal_item *item)
{
    return item->blocks.size_bytes + (uint64_t)item->count * JOURNAL_APPEND_BYTES;
}

/* True: the item went in as a whole. */
static bool journal_take(
    struct journal *journal, struct writer *out, struct journal_item *item, bool is_first)
{
    if (item->type == JOURNAL_ITEM_APPEND && item->count > 0)
        return encode_append(journal, out, item, is_first);
    bool is_move = item->type == JOURNAL_ITEM_MOVE;
    /* A volume counts the blocks of a move only when its commit is durable. */
    if (is_move && journal->is_control_only &&
        (journal_space_has_next(journal) || journal->move_count > 0 ||
            !journal_space_takes_moved(journal, item->blocks.size_bytes)))
        return false; /* as an append: see chunk_count() */
    uint64_t body_bytes =
        out->used_bytes + 4 * JOURNAL_SMALL_ENTRY_BYTES + (is_move ? move_bytes(item) : 0);
    if (!is_first && body_bytes > COMMIT_BYTES_TARGET)
        return false;
    if (!journal_fits(journal, body_bytes,
            journal->placement_count + (is_move ? JOURNAL_MOVE_RUNS : 0), is_move ? item->count : 0,
            false))
        return false;
    if (item->type == JOURNAL_ITEM_APPEND)
        return encode_append(journal, out, item, is_first);
    encode_small(journal, out, item);
    return true;
}

bool journal_write_commit(struct journal *journal)
{
    struct journal_item *item;
    uint64_t bytes = COMMIT_BYTES_TARGET;

    ASSERT(journal->placement_count == 0);
    if (journal->items != NULL && journal->items->type == JOURNAL_ITEM_MOVE)
        bytes += move_bytes(journal->items);
    if (journal->items != NULL && journal->items->type == JOURNAL_ITEM_APPEND &&
        journal->items->count > 0) {
        item = journal->items;
        bytes += segment_tail_bytes(item->segment, item->first + item->written_count);
    }
    if (journal->needs_table)
        bytes += journal_space_table_bytes(journal);
    journal_reserve(journal, bytes + 4 * JOURNAL_SMALL_ENTRY_BYTES);
    struct writer out = journal_body(journal);
    if (journal->needs_table)
        encode_table(journal, &out);
    bool is_first = true;
    while ((item = journal->items) != NULL) {
        uint32_t before = journal->placement_count;
        bool is_whole = journal_take(journal, &out, item, is_first);

        if (!is_whole) {
            if (journal->placement_count > before)
                is_first = false;
            break;
        }
        DL_DELETE(journal->items, item);
        DL_APPEND(journal->inflight, item);
        is_first = false;
    }
    ASSERT(!out.failed);
    if (is_first && !journal->needs_table)
        return false;
    journal->needs_table = false;
    journal_seal(journal, out.used_bytes);
    return true;
}

/* Writes a run together with those that continue it in the same volume. Moved blocks come in many
 * pieces, and each run would cost memory until its retention ends. */
static void encode_run(
    struct journal *journal, struct writer *out, struct segment *segment, uint32_t at)
{
    struct segment_run *runs = segment->runs.items;
    uint32_t end = at + 1;

    while (end < segment->runs.count && runs[end].volume == journal->current &&
           runs[end].first == segment_run_end(&runs[end - 1]))
        end++;
    uint32_t count = (uint32_t)(segment_run_end(&runs[end - 1]) - runs[at].first);
    journal_rows_run_encode(out, &(struct journal_run){ segment->id, runs[at].first, count });
    uint32_t rows_at = (uint32_t)(JOURNAL_COMMIT_HEADER_BYTES + out->used_bytes);
    for (uint32_t i = at; i < end; i++) {
        uint32_t from = runs[BUG(journal->env, joined_rows_repeated) ? at : i].rows_at;

        writer_copy(out, journal->current->rows + from, (size_t)runs[i].count * VOLUME_ROW_BYTES);
    }
    segment_runs_join(&segment->runs, at, end, rows_at);
}

/* The runs of the footer: their rows are found there from now on. */
static uint32_t encode_runs(struct journal *journal, struct writer *out)
{
    uint32_t count = 0;

    for (struct segment *segment = journal->table->segments; segment != NULL;
         segment = (struct segment *)segment->hh.next) {
        uint32_t before = segment->runs.count;

        for (uint32_t i = 0; i < segment->runs.count; i++) {
            if (segment->runs.items[i].volume != journal->current)
                continue;
            encode_run(journal, out, segment, i);
            count++;
        }
        if (segment->runs.count < before)
            segment_table_shrink(journal->table, segment);
    }
    return count;
}

/* The rows of the volume stay in memory until the footer is durable. */
static void keep_footer(struct journal *journal)
{
    uint32_t size_bytes = (uint32_t)journal->commit_bytes;
    uint8_t *rows = (uint8_t *)mem_realloc(journal->env->mem, NULL, size_bytes);

    memcpy(rows, journal->buffer, size_bytes);
    volume_rows_put(journal->current, rows, size_bytes, true);
}

void journal_write_footer(struct journal *journal, const struct volume *next)
{
    struct journal_footer footer = {
        .next_number = next->number,
        .next_generation = next->generation,
        .next_volume = next->uuid,
    };

    journal_reserve(journal, journal_space_footer_bytes(journal, 0, 0));
    segment_table_fold(journal->table);
    struct writer out = journal_body(journal);
    size_t start = journal_format_big_begin(&out, JOURNAL_FOOTER);
    struct writer head = out;
    journal_rows_footer_encode(&out, &footer);
    footer.run_count = encode_runs(journal, &out);
    if (BUG(journal->env, footer_forgotten))
        footer.run_count = 0;
    journal_rows_footer_encode(&head, &footer); /* now with the count */
    journal_format_big_end(&out, journal->current->seed, start);
    journal->entry_count++;
    ASSERT(!out.failed);
    journal->is_writing_footer = true;
    journal_seal(journal, out.used_bytes);
    keep_footer(journal);
    ASSERT(journal->position + journal->commit_bytes <= journal->current->bytes);
}
