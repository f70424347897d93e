/* See journal_scan.h. */
#include "storage/journal/journal_scan.h"

#include "base/assert.h"
#include "storage/journal/journal_salvage.h"

#define HOLE_BLOCKS_MAX (SEGMENT_BLOCKS_MAX / 2)

/* A valid commit at or behind `position` with a seq above `seq`, of a later version, too: its
 * position, or 0. */
static uint64_t find_commit(const struct volume *volume, struct bytes bytes, uint64_t position,
    uint64_t seq, uint64_t *found_seq)
{
    for (; position < bytes.size_bytes; position += JOURNAL_PAGE_BYTES) {
        struct journal_commit commit;
        struct bytes entries;
        enum status status = journal_format_commit_decode(bytes_after(bytes, position),
            volume->seed, volume->generation, position, &commit, &entries);

        if ((status == STATUS_OK || status == STATUS_VERSION) && commit.seq > seq) {
            *found_seq = commit.seq;
            return position;
        }
    }
    return 0;
}

bool journal_scan_begins_with(const struct volume *volume, struct bytes bytes, uint64_t position,
    enum journal_entry_type type, struct bytes *payload)
{
    struct journal_commit commit;
    struct journal_entry entry;
    struct reader entries;

    if (journal_format_commit_decode(bytes, volume->seed, volume->generation, position, &commit,
            &entries.rest) != STATUS_OK ||
        journal_format_entry_decode(&entries, volume->seed, &entry) != STATUS_OK)
        return false;
    *payload = entry.payload;
    return entry.type == type;
}

bool journal_scan_has_table(const struct volume *volume, struct bytes bytes)
{
    struct bytes rows;

    return journal_scan_begins_with(
        volume, bytes_after(bytes, JOURNAL_PAGE_BYTES), JOURNAL_PAGE_BYTES, JOURNAL_TABLE, &rows);
}

uint64_t journal_scan_any_seq(const struct volume *volume, struct bytes bytes)
{
    uint64_t seq = 0;

    (void)find_commit(volume, bytes, JOURNAL_PAGE_BYTES, 0, &seq);
    return seq;
}

bool journal_scan_seems_later(struct bytes bytes, uint64_t seq, uint64_t generation)
{
    struct journal_commit commit;

    for (uint64_t at = JOURNAL_PAGE_BYTES; at < bytes.size_bytes; at += JOURNAL_PAGE_BYTES) {
        if (journal_format_commit_guess(bytes_after(bytes, at), at, &commit) && commit.seq > seq &&
            commit.generation > generation)
            return true;
    }
    return false;
}

/* ---- entries --------------------------------------------------------------------------------- */

static void apply_volume_row(struct journal_scan *scan, const struct journal_volume_row *row)
{
    struct volume *volume = volumes_by_number(scan->volumes, row->number);

    if (volume == NULL) { /* it went back to the file system; if not, each lost block is said */
        LOG_EVENT(scan->volumes->env, LOG_INFO, "volume.missing", "volume=%u", row->number);
        return;
    }
    if (volume->has_head && volume->generation != row->generation)
        return; /* used again since: all in it had been trimmed */
    if (volume->entry != NULL &&
        (!uuid_equal(volume->uuid, row->volume) || volume->bytes != row->bytes))
        return; /* The entry is from another journal, or from before a restore of this one. */
    if (!volume->has_head) {
        LOG_EVENT(scan->volumes->env, LOG_WARN, "volume.head_lost", "volume=%u", row->number);
        volumes_identify(volume, row->volume, row->generation);
    }
    volume_set_state(volume, VOLUME_FULL);
    volume->footer_position = row->footer_position;
    volume->footer_bytes = row->footer_bytes;
}

static MUST_USE enum status apply_table(struct journal_scan *scan, struct bytes payload)
{
    struct reader in = { payload };
    struct journal_table counts;

    TRY(journal_rows_table_decode(&in, &counts));
    if (counts.segment_count > SEGMENTS_MAX || counts.fence_count > FENCES_MAX)
        return STATUS_TOO_LARGE;
    scan->table->is_unverified |= counts.is_unverified;
    for (uint32_t i = 0; i < counts.volume_count; i++) {
        struct journal_volume_row row;

        TRY(journal_rows_volume_decode(&in, &row));
        apply_volume_row(scan, &row);
    }
    for (uint32_t i = 0; i < counts.fence_count; i++) {
        struct journal_fence_row row;

        TRY(journal_rows_fence_decode(&in, &row));
        segment_table_raise(scan->table, row.shard, row.epoch, row.owner)->is_recorded = true;
    }
    for (uint32_t i = 0; i < counts.segment_count; i++) {
        struct journal_segment_row row;

        TRY(journal_rows_segment_decode(&in, &row));
        if (row.length - row.first > SEGMENT_BLOCKS_MAX)
            return STATUS_CORRUPT;
        if (segment_table_find(scan->table, row.segment) == NULL)
            segment_table_restore(scan->table, &row);
    }
    return STATUS_OK;
}

static struct segment *find_or_add(struct journal_scan *scan, struct segment_id id, uint64_t base)
{
    struct segment *segment = segment_table_find(scan->table, id);

    if (segment == NULL) {
        segment = segment_table_add(scan->table, id, base, 0, NULL);
        segment->is_cut = scan->has_lost_entries; /* a mark may have been all there was of it */
    }
    segment->is_recorded = true;
    return segment;
}

/* Blocks that were durable and are gone: their indexes stay, without a place. False: so many that
 * no journal of ours can have held them; what is said of them is not believed, the damage is. */
static bool make_hole(struct journal_scan *scan, struct segment *segment, uint64_t upto)
{
    uint64_t at = segment->stored;
    bool is_possible = upto - at <= HOLE_BLOCKS_MAX;

    segment->durable = at;
    segment_mark_damaged(segment, at);
    segment->suspect_length = u64_max(segment->suspect_length, upto);
    if (is_possible && upto > at) {
        segment_fold(scan->table, segment);
        segment_skip(segment, upto);
    }
    return is_possible;
}

/* Durable blocks that an old volume has, or had: where one of them is damaged, the old place counts
 * if it is still there. */
static void apply_moved(struct journal_scan *scan, struct segment *segment, struct volume *volume,
    uint64_t position, const struct journal_entry *entry, bool is_trusted)
{
    struct journal_blocks blocks = { entry, is_trusted, entry->blocks, entry->first };
    struct block_header header;
    struct bytes block;

    scan->block_count += entry->count;
    if (entry->first + entry->count > segment->tail_first) { /* it mends one of this volume */
        segment_fold(scan->table, segment);
        scan->run_count++;
    }
    while (journal_salvage_block(&blocks, &header, &block)) {
        uint64_t at = position + (uint64_t)(block.base - entry->blocks.base);

        scan->run_count++; /* at most: those that follow each other are one */
        segment_table_move(scan->table, segment, volume, (uint32_t)at, header.index, block, 0);
    }
}

static void apply_append(struct journal_scan *scan, struct volume *volume, uint64_t position,
    const struct journal_entry *entry, bool is_trusted)
{
    struct segment *segment = find_or_add(scan, entry->segment, entry->base);
    struct journal_blocks blocks = { entry, is_trusted, entry->blocks, entry->first };
    uint64_t end = entry->first + entry->count;
    struct block_header header;
    struct bytes block;

    segment->lac = u64_max(segment->lac, entry->lac);
    segment->durable_upto = u64_max(segment->durable_upto, entry->durable_upto);
    if (segment->is_unsure && entry->durable_upto == segment->stored)
        segment->is_unsure = false; /* it had no more then: the gap did not hit it */
    if (entry->count == 0)
        return;
    if (entry->durable_upto >= end) {
        apply_moved(scan, segment, volume, position, entry, is_trusted);
        return;
    }
    scan->run_count++;
    if (entry->first < segment->stored) {
        if (entry->first < segment->first)
            return; /* trimmed since */
        /* Written again after damage: what it said of these indexes is over. */
        segment_cut(segment, entry->first, segment_chain(segment, entry->first));
        if (entry->first <= segment->corrupt_at)
            segment->corrupt_at = SEGMENT_NOT_CORRUPT;
    }
    if (entry->first > segment->stored && !BUG(scan->volumes->env, rot_is_torn)) {
        segment->is_unsure = false;
        if (!make_hole(scan, segment, entry->first))
            return;
    }
    while (journal_salvage_block(&blocks, &header, &block)) {
        if (header.index > segment->stored) { /* those before it are damaged */
            scan->run_count++;
            if (!make_hole(scan, segment, header.index))
                return;
        }
        segment_push(scan->table, segment, (uint32_t)block.size_bytes, header.chain);
        segment->durable = segment->stored;
        segment_place(segment, header.index, volume,
            (uint32_t)(position + (uint64_t)(block.base - entry->blocks.base)));
        scan->block_count++;
    }
    if (segment->stored < end)
        (void)make_hole(scan, segment, end);
}

static void apply_mark(struct journal_scan *scan, const struct journal_entry *entry)
{
    struct segment *segment;

    if (entry->segment.epoch == 0) {
        scan->table->is_unverified = true;
        return;
    }
    segment = segment_table_find(scan->table, entry->segment);
    if (segment == NULL)
        return;
    segment->durable_upto = u64_min(segment->durable_upto, entry->length);
    segment->is_cut |= entry->is_cut;
    segment->health = (enum storage_health)entry->health;
    segment->suspect_length = u64_max(segment->suspect_length, entry->suspect_length);
    if (entry->length < segment->stored && entry->length >= segment->first) {
        segment_cut(segment, entry->length, segment_chain(segment, entry->length));
        segment->corrupt_at = SEGMENT_NOT_CORRUPT;
    }
    if (segment->corrupt_at != SEGMENT_NOT_CORRUPT) /* who wrote the mark did not miss these */
        segment->health = STORAGE_CORRUPT;
}

static void apply_trim(struct journal_scan *scan, struct segment *segment, uint64_t first)
{
    /* A drop stays complete even if corruption has cost the segment its last blocks. */
    bool is_drop = segment->cold.has_locator && first == segment->cold.upload.length;

    if (first == JOURNAL_TRIM_ALL)
        segment_table_remove(scan->table, segment);
    else if (is_drop)
        segment_leave_out(scan->table, segment, first, first);
    else
        segment_trim(scan->table, segment, u64_min(first, segment->durable));
}

static MUST_USE enum status apply_skip(
    struct journal_scan *scan, struct segment *segment, const struct journal_entry *entry)
{
    if (entry->length - u64_min(entry->length, u64_max(entry->first, segment->first)) >
        SEGMENT_BLOCKS_MAX)
        return STATUS_CORRUPT;
    segment_leave_out(scan->table, segment, entry->first, entry->length);
    return STATUS_OK;
}

static MUST_USE enum status apply_entry(struct journal_scan *scan, struct volume *volume,
    uint64_t body_position, const uint8_t *base, const struct journal_entry *entry, bool is_trusted)
{
    struct segment *segment = segment_table_find(scan->table, entry->segment);
    struct reader payload = { entry->payload };

    switch (entry->type) {
    case JOURNAL_APPEND:
        apply_append(scan, volume,
            body_position + (entry->count == 0 ? 0 : (uint64_t)(entry->blocks.base - base)), entry,
            is_trusted);
        return STATUS_OK;
    case JOURNAL_TABLE:
        if (scan->has_table)
            return STATUS_OK;
        scan->has_table = true;
        return apply_table(scan, entry->payload);
    case JOURNAL_FOOTER:
        TRY(journal_rows_footer_decode(&payload, &scan->footer));
        scan->has_footer = true;
        return STATUS_OK;
    case JOURNAL_SEGMENT:
        segment = find_or_add(scan, entry->segment, entry->base);
        segment->replica_count = entry->replica_count;
        memcpy(segment->replicas, entry->replicas, sizeof(segment->replicas));
        return STATUS_OK;
    case JOURNAL_FENCE:
        segment_table_raise(scan->table, entry->fence.shard, entry->fence.epoch, entry->fence.owner)
            ->is_recorded = true;
        return STATUS_OK;
    case JOURNAL_SEALED:
        if (segment == NULL ||
            (segment->sealed_length != SEGMENT_OPEN && entry->seal_index <= segment->seal_index))
            return STATUS_OK;
        segment->sealed_length = entry->length;
        segment->seal_index = entry->seal_index;
        segment->is_seal_recorded = true;
        segment->is_cut = false;
        return STATUS_OK;
    case JOURNAL_TRIM:
        if (segment != NULL)
            apply_trim(scan, segment, entry->first);
        return STATUS_OK;
    case JOURNAL_MARK:
        apply_mark(scan, entry);
        return STATUS_OK;
    case JOURNAL_SET:
        if (segment != NULL)
            segment_table_made_for(scan->table, segment, entry->set_index);
        return STATUS_OK;
    case JOURNAL_LOCATOR:
        if (segment != NULL)
            segment_table_locator(scan->table, segment, &entry->upload);
        return STATUS_OK;
    case JOURNAL_SKIP:
        return segment == NULL ? STATUS_OK : apply_skip(scan, segment, entry);
    }
    return STATUS_INVALID;
}

/* All entries that can be read; their count, and what is left behind them in `entries`. */
static uint32_t apply_entries(struct journal_scan *scan, struct volume *volume, uint64_t position,
    struct reader *entries, bool is_trusted, bool *has_gap)
{
    const uint8_t *base = entries->rest.base;
    struct journal_entry entry;
    enum status status = STATUS_OK;
    uint32_t count = 0;

    while (is_trusted
               ? (status = journal_format_entry_decode(entries, volume->seed, &entry)) == STATUS_OK
               : journal_salvage_entry(entries, volume->seed, &entry, has_gap)) {
        if (apply_entry(scan, volume, position + JOURNAL_COMMIT_HEADER_BYTES, base, &entry,
                is_trusted) != STATUS_OK) {
            *has_gap = true;
            break;
        }
        count++;
    }
    scan->is_later |= status == STATUS_VERSION;
    return count;
}

static bool is_zero(struct bytes bytes)
{
    return bytes.size_bytes == 0 ||
           (bytes.base[0] == 0 && memcmp(bytes.base, bytes.base + 1, bytes.size_bytes - 1) == 0);
}

bool journal_scan_begins_with_garbage(struct bytes bytes)
{
    struct bytes page = bytes_make(bytes.base + JOURNAL_PAGE_BYTES, JOURNAL_PAGE_BYTES);
    struct journal_commit commit;

    return !is_zero(bytes_make(page.base, JOURNAL_COMMIT_HEADER_BYTES)) &&
           !journal_format_commit_guess(page, JOURNAL_PAGE_BYTES, &commit);
}

bool journal_scan_is_dirty(struct bytes bytes, uint64_t position)
{
    uint64_t size_bytes = u64_min(bytes.size_bytes - position, JOURNAL_WIPE_BYTES);

    return !is_zero(bytes_make(bytes.base + position, size_bytes));
}

/* Every open segment may have lost something, until a later entry says that it had no more. */
static void suspect_all(struct journal_scan *scan)
{
    scan->table->is_unverified = scan->has_lost_entries = true;
    for (struct segment *segment = scan->table->segments; segment != NULL;
         segment = (struct segment *)segment->hh.next) {
        segment->is_unsure = segment->sealed_length > segment->stored;
        segment->is_cut |= segment->sealed_length == SEGMENT_OPEN; /* its mark may be lost, too */
    }
}

/* [position, next) was acknowledged and is damaged. What can be read of it counts; the rest is
 * never cut away (unknown is not absent). */
static void apply_gap(struct journal_scan *scan, struct volume *volume, struct bytes bytes,
    uint64_t position, uint64_t next)
{
    struct bytes damaged = bytes_make(bytes.base + position, next - position);
    struct reader entries = { bytes_after(damaged, JOURNAL_COMMIT_HEADER_BYTES) };
    struct journal_commit wanted;
    bool has_gap = false;

    scan->gap_count++;
    LOG_EVENT(scan->volumes->env, LOG_ERROR, "commit.corrupt", "volume=%u position=%llu bytes=%llu",
        volume->number, (unsigned long long)position, (unsigned long long)(next - position));
    uint32_t count = apply_entries(scan, volume, position, &entries, false, &has_gap);
    size_t read_bytes = damaged.size_bytes - JOURNAL_COMMIT_HEADER_BYTES - reader_left(&entries);
    journal_format_commit_peek(damaged, &wanted);
    bool is_all = count == wanted.entry_count && read_bytes == wanted.body_bytes &&
                  journal_format_commit_bytes(read_bytes) == damaged.size_bytes;
    if (count > 0 && reader_left(&entries) < JOURNAL_PAGE_BYTES)
        is_all = true; /* only padding is left: the header was hit */
    if (!is_all || has_gap)
        suspect_all(scan);
}

/* Did this life write at `position`? A volume that is used again has bytes of earlier lives behind
 * its tail, which are no loss. One field of the header is enough, since any may be hit; without a
 * header an entry that is seeded with this life. */
static bool is_ours(const struct journal_scan *scan, const struct volume *volume,
    struct bytes bytes, uint64_t position)
{
    struct bytes rest = bytes_after(bytes, position);
    struct journal_commit commit;

    if (is_zero(bytes_make(rest.base, JOURNAL_PAGE_BYTES)))
        return false;
    journal_format_commit_peek(rest, &commit);
    if (commit.generation == volume->generation || commit.seq == scan->last_seq + 1 ||
        commit.previous_seq == scan->last_seq)
        return true;
    for (uint64_t at = 0; at < JOURNAL_PAGE_BYTES; at++) {
        struct reader reader = { bytes_after(rest, at) };
        struct journal_entry entry;

        if (journal_format_entry_decode(&reader, volume->seed, &entry) == STATUS_OK)
            return true;
    }
    return false;
}

/* ---- volumes --------------------------------------------------------------------------------- */

/* One commit at *position: true if it is the next one, applied and stepped over. */
static bool apply_commit(
    struct journal_scan *scan, struct volume *volume, struct bytes bytes, uint64_t *position)
{
    struct journal_commit commit;
    struct reader entries;
    bool has_gap = false;

    if (*position >= bytes.size_bytes)
        return false;
    enum status status = journal_format_commit_decode(bytes_after(bytes, *position), volume->seed,
        volume->generation, *position, &commit, &entries.rest);
    scan->is_later |= status == STATUS_VERSION && commit.seq > scan->last_seq;
    if (status != STATUS_OK || commit.seq <= scan->last_seq)
        return false;
    (void)apply_entries(scan, volume, *position, &entries, true, &has_gap);
    if (scan->is_later)
        return false;
    if (reader_left(&entries) > 0 || has_gap) {
        LOG_EVENT(scan->volumes->env, LOG_ERROR, "commit.unreadable", "volume=%u position=%llu",
            volume->number, (unsigned long long)*position);
        scan->table->is_unverified = true;
    }
    if (scan->has_footer && volume->footer_position == 0) {
        volume->footer_position = *position;
        volume->footer_bytes = (uint32_t)journal_format_commit_bytes(commit.body_bytes);
    }
    scan->last_seq = commit.seq;
    scan->last_commit_position = *position;
    scan->last_commit_bytes = journal_format_commit_bytes(commit.body_bytes);
    *position += scan->last_commit_bytes;
    return true;
}

/* Nothing valid stands behind `position`: the end, a torn tail, or nobody knows. */
static void apply_end(
    struct journal_scan *scan, struct volume *volume, struct bytes bytes, uint64_t position)
{
    struct bytes rest = bytes_after(bytes, position);

    rest.size_bytes = u64_min(rest.size_bytes, JOURNAL_WIPE_BYTES); /* as far as it can reach */
    bool is_page_lost =
        journal_format_has_lost(bytes_make(rest.base, JOURNAL_PAGE_BYTES), volume->seed);

    scan->is_torn = !is_page_lost && is_ours(scan, volume, bytes, position);
    if (!is_page_lost && !(scan->is_torn && journal_format_has_lost(rest, volume->seed)))
        return;
    scan->is_torn = false;
    scan->is_end_lost = true;
    scan->gap_count++;
    LOG_EVENT(scan->volumes->env, LOG_WARN, "commit.unreadable_end", "volume=%u position=%llu",
        volume->number, (unsigned long long)position);
    suspect_all(scan);
}

void journal_scan_apply(
    struct journal_scan *scan, struct volume *volume, struct bytes bytes, uint64_t later_seq)
{
    uint64_t position = JOURNAL_PAGE_BYTES;

    scan->has_footer = false;
    scan->is_torn = false;
    scan->run_count = scan->block_count = 0;
    volume->footer_position = 0;
    while (!scan->has_footer) {
        if (apply_commit(scan, volume, bytes, &position))
            continue;
        if (position >= bytes.size_bytes || scan->is_later)
            break;
        uint64_t next = 0, seq = 0;
        if (!BUG(scan->volumes->env, rot_is_torn))
            next = find_commit(volume, bytes, position + JOURNAL_PAGE_BYTES, scan->last_seq, &seq);
        if (next == 0 && later_seq > scan->last_seq + 1 && !BUG(scan->volumes->env, rot_is_torn))
            next = bytes.size_bytes; /* the log went on in another volume */
        if (next == 0) {
            apply_end(scan, volume, bytes, position);
            break;
        }
        apply_gap(scan, volume, bytes, position, next);
        if (seq > scan->last_seq + 2) /* a volume before this one may have been used again */
            suspect_all(scan);
        position = next;
    }
    scan->end_position = position;
}

/* ---- the end --------------------------------------------------------------------------------- */

/* What is proven to have been durable here: by our own word, and where this node is the only
 * replica by the owner's (its LAC counts nobody else). */
static uint64_t proven_length(const struct segment *segment)
{
    uint64_t length = segment->durable_upto;
    bool is_only = segment->replica_count == 1 && segment->health == STORAGE_CLEAN;

    return is_only ? u64_max(length, segment->lac) : length;
}

static void find_lost(struct segment *segment)
{
    uint64_t lost = segment_first_lost(segment, 0);

    if (lost < u64_min(segment->tail_first, segment->sealed_length))
        segment_mark_damaged(segment, lost);
    if (segment->durable >= segment->sealed_length)
        segment_settle_seal(segment);
    segment_settle_damage(segment);
}

bool journal_scan_finish(struct journal_scan *scan)
{
    bool is_proven = false;

    if (BUG(scan->volumes->env, rot_is_torn))
        return false;
    for (struct segment *segment = scan->table->segments; segment != NULL;
         segment = (struct segment *)segment->hh.next) {
        uint64_t proven = proven_length(segment);
        uint64_t perhaps = segment->is_unsure ? segment->stored + 1 : 0;

        find_lost(segment);
        if (proven > segment->stored) {
            (void)make_hole(scan, segment, proven);
            is_proven = true;
        }
        if (perhaps > segment->suspect_length) /* also one whose earlier damage was trimmed */
            (void)make_hole(scan, segment, perhaps);
        segment->is_unsure = false;
        segment_settle_damage(segment);
        segment_settle_seal(segment);
        segment_invariants(segment);
        segment_runs_invariants(&segment->runs);
    }
    return is_proven;
}
