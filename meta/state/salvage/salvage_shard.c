/* Rebuilds one shard's list of segments from its stale rows and the copies on the storage nodes.
 *
 * Each segment begins where the one before it ends, so the base of the next segment gives the
 * length of a seal that no copy knows. The last segment stays open unless a copy knows its seal:
 * the next owner then fences and seals it as after any failover. */
#include "base/assert.h"
#include "base/bug.h"
#include "meta/state/salvage/salvage.h"

#define NOT_SEALED UINT64_MAX

struct piece { /* a segment, and its copies */
    struct meta_segment row;
    bool is_new;     /* the state does not have it */
    bool is_changed; /* its row has to be written */
    const struct salvage_copy *copies;
    size_t copy_count;
};

struct rebuild {
    struct salvage *salvage;
    struct meta_shard *shard;
    const char *name;
    struct piece *pieces; /* in the order of the log */
    size_t count, capacity;
    uint32_t new_count;
};

static struct piece *piece_add(struct rebuild *rebuild)
{
    if (rebuild->count == rebuild->capacity) {
        rebuild->capacity = 2 * rebuild->capacity + 16;
        rebuild->pieces = (struct piece *)mem_realloc(
            rebuild->salvage->mem, rebuild->pieces, rebuild->capacity * sizeof(struct piece));
    }
    ASSERT(rebuild->pieces != NULL);
    rebuild->pieces[rebuild->count] = (struct piece){ .is_new = false };
    return &rebuild->pieces[rebuild->count++];
}

static bool row_visit(void *context, const struct meta_row *row)
{
    piece_add((struct rebuild *)context)->row = row->segment;
    return true;
}

static MUST_USE enum status piece_put(
    struct rebuild *rebuild, const struct piece *piece, bool deletes)
{
    struct meta_row row = {
        .table = META_TABLE_SEGMENT, .deleted = deletes, .segment = piece->row
    };

    if (deletes)
        row.segment.state = META_SEGMENT_TRIMMED;
    return deletes && piece->is_new ? STATUS_OK : salvage_put(rebuild->salvage, &row);
}

/* ---- what the copies say --------------------------------------------------------------------- */

static uint64_t held_length(const struct piece *piece)
{
    uint64_t length = 0;

    for (size_t i = 0; i < piece->copy_count; i++)
        length = u64_max(length, piece->copies[i].copy.length);
    return length;
}

static uint64_t known_seal(const struct piece *piece)
{
    uint64_t length = piece->row.state == META_SEGMENT_SEALED ? piece->row.length : NOT_SEALED;

    for (size_t i = 0; i < piece->copy_count && length == NOT_SEALED; i++)
        length = piece->copies[i].copy.sealed_length;
    return length;
}

static bool has_committed_blocks(const struct piece *piece)
{
    uint64_t sealed = known_seal(piece);
    bool has_lac = false;

    for (size_t i = 0; i < piece->copy_count; i++)
        has_lac |= piece->copies[i].copy.lac > 0;
    return sealed == NOT_SEALED ? has_lac : sealed > 0;
}

/* All its replicas have answered, and none has a block of it. */
static bool is_nowhere(const struct rebuild *rebuild, const struct piece *piece)
{
    for (uint8_t i = 0; i < piece->row.replica_count; i++) {
        if (!salvage_has_answered(rebuild->salvage, piece->row.replicas[i]))
            return false;
    }
    return held_length(piece) == 0;
}

/* ---- which segments the log has -------------------------------------------------------------- */

static void say_fork(struct rebuild *rebuild, const struct piece *piece)
{
    if (has_committed_blocks(piece))
        salvage_say(rebuild->salvage, WITNESS_GONE, rebuild->name,
            "Two histories have written this shard. The %llu blocks of segment %u of epoch %llu"
            " are given up for the other history's.",
            (unsigned long long)held_length(piece), piece->row.id.seq,
            (unsigned long long)piece->row.id.epoch);
}

/* `found` has no row. It is later than all rows, or it is a leftover of a deleted segment. A later
 * epoch takes the number of an empty last segment, so two of them may have one number. */
static MUST_USE enum status adopt(struct rebuild *rebuild, const struct piece *found)
{
    struct piece *last = rebuild->count == 0 ? NULL : &rebuild->pieces[rebuild->count - 1];
    const struct segment_id id = found->row.id;

    if (last != NULL && id.seq == last->row.id.seq && id.seq + 1 >= rebuild->shard->next_seq) {
        bool wins = has_committed_blocks(found) != has_committed_blocks(last)
                        ? has_committed_blocks(found)
                        : id.epoch > last->row.id.epoch;

        say_fork(rebuild, wins ? last : found);
        if (!wins)
            return STATUS_OK;
        TRY(piece_put(rebuild, last, true));
        rebuild->new_count -= last->is_new;
        rebuild->count--;
    } else if (id.seq < rebuild->shard->next_seq) {
        return STATUS_OK;
    } else if (last != NULL &&
               (id.epoch < last->row.id.epoch || found->row.base < last->row.base)) {
        say_fork(rebuild, found);
        return STATUS_OK;
    }
    *piece_add(rebuild) = *found;
    rebuild->new_count++;
    return STATUS_OK;
}

static size_t group_end(const struct salvage_copy *copies, size_t count, size_t first)
{
    size_t end = first;

    while (end < count && segment_equal(copies[end].copy.id, copies[first].copy.id))
        end++;
    return end;
}

static struct piece *piece_find(struct rebuild *rebuild, struct segment_id id)
{
    for (size_t i = rebuild->count; i > 0 && rebuild->pieces[i - 1].row.id.seq >= id.seq; i--) {
        if (segment_equal(rebuild->pieces[i - 1].row.id, id))
            return &rebuild->pieces[i - 1];
    }
    return NULL;
}

/* The rows get their copies first, because a contest for a number compares the copies of both. */
static MUST_USE enum status collect(
    struct rebuild *rebuild, const struct salvage_copy *copies, size_t count)
{
    for (size_t at = 0; at < count; at = group_end(copies, count, at)) {
        struct piece *piece = piece_find(rebuild, copies[at].copy.id);

        if (piece != NULL) {
            piece->copies = &copies[at];
            piece->copy_count = group_end(copies, count, at) - at;
        }
    }
    for (size_t at = 0; at < count; at = group_end(copies, count, at)) {
        const struct witness_copy *copy = &copies[at].copy;
        struct piece found = { .row = { .id = copy->id,
                                   .base = copy->base,
                                   .state = META_SEGMENT_OPEN,
                                   .replica_count = copy->replica_count },
            .is_new = true,
            .is_changed = true,
            .copies = &copies[at],
            .copy_count = group_end(copies, count, at) - at };

        memcpy(found.row.replicas, copy->replicas, sizeof(found.row.replicas));
        rebuild->shard->epoch = u64_max(rebuild->shard->epoch, copy->id.epoch);
        if (piece_find(rebuild, copy->id) == NULL && copy->replica_count > 0 &&
            !BUG(rebuild->salvage, held_segments_ignored))
            TRY(adopt(rebuild, &found));
    }
    return STATUS_OK;
}

/* Retention may have trimmed the log in the forgotten commands. The copies show how far. */
static void find_trim(struct rebuild *rebuild)
{
    uint64_t *trim = &rebuild->shard->trim;
    size_t first = 0;

    for (size_t i = 0; i < rebuild->count; i++) {
        const struct piece *piece = &rebuild->pieces[i];

        for (size_t k = 0; k < piece->copy_count; k++) {
            if (piece->copies[k].copy.first > 0)
                *trim = u64_max(*trim, piece->row.base + piece->copies[k].copy.first);
        }
    }
    while (first < rebuild->count && is_nowhere(rebuild, &rebuild->pieces[first]))
        first++;
    if (first > 0 && first == rebuild->count &&
        rebuild->pieces[first - 1].row.base + rebuild->pieces[first - 1].row.length > *trim)
        salvage_say(rebuild->salvage, WITNESS_GONE, rebuild->name,
            "No storage node has any of its blocks. If its instance was deleted in the forgotten"
            " commands, delete it again.");
    if (first == rebuild->count || rebuild->pieces[first].row.base <= *trim)
        return;
    salvage_say(rebuild->salvage, WITNESS_GONE, rebuild->name,
        "No storage node has its oldest %llu blocks. Retention has deleted them, unless disks were"
        " lost as well.",
        (unsigned long long)(rebuild->pieces[first].row.base - *trim));
    *trim = rebuild->pieces[first].row.base;
}

/* ---- seals and replicas ---------------------------------------------------------------------- */

static bool holds_all(const struct piece *piece, struct uuid node)
{
    for (size_t i = 0; i < piece->copy_count; i++) {
        if (uuid_equal(piece->copies[i].node, node))
            return piece->copies[i].copy.length >= piece->row.length;
    }
    return false;
}

/* Repair or a drain may have moved the copies of a sealed segment. */
static void follow_copies(struct piece *piece)
{
    struct meta_segment *row = &piece->row;

    for (size_t i = 0; i < piece->copy_count && row->length > 0; i++) {
        struct uuid node = piece->copies[i].node;
        uint8_t place = 0;

        if (meta_segment_place(row, node) >= 0 || !holds_all(piece, node))
            continue;
        while (place < row->replica_count && holds_all(piece, row->replicas[place]))
            place++;
        if (place == row->replica_count)
            return;
        row->replicas[place] = node;
        piece->is_changed = true;
    }
}

/* The row may come from a command that a deposed leader never got committed. The majority then
 * opened the same segment on other nodes, and the next owner has to fence those. */
static void follow_owner(struct piece *piece)
{
    struct meta_segment *row = &piece->row;

    for (size_t i = 0; i < piece->copy_count; i++) {
        const struct witness_copy *copy = &piece->copies[i].copy;

        if (copy->length == 0 || copy->replica_count != row->replica_count)
            continue;
        piece->is_changed |= memcmp(row->replicas, copy->replicas, sizeof(row->replicas)) != 0;
        memcpy(row->replicas, copy->replicas, sizeof(row->replicas));
        return;
    }
}

/* No storage node has the segments between `before` and the next one. One row stands for them, as
 * an accepted loss, so that the positions behind them stay as they are. */
static MUST_USE enum status put_gap(
    struct rebuild *rebuild, const struct piece *before, uint64_t end)
{
    struct piece gap = { .row = before->row, .is_new = true };

    gap.row.id.seq++;
    gap.row.base += before->row.length;
    gap.row.length = gap.row.lost_end = end - gap.row.base;
    gap.row.lost_first = gap.row.damaged_first = gap.row.damaged_end = 0;
    gap.row.damaged_object = 0;
    gap.row.upload = (struct upload){ 0 };
    gap.row.seal_index = gap.row.set_index = rebuild->salvage->index;
    if (end <= rebuild->shard->trim)
        return STATUS_OK;
    salvage_say(rebuild->salvage, WITNESS_GONE, rebuild->name,
        "No storage node has the %llu blocks from position %llu on. Each held one send or many.",
        (unsigned long long)gap.row.length, (unsigned long long)gap.row.base);
    return piece_put(rebuild, &gap, false);
}

static void seal(struct rebuild *rebuild, struct piece *piece, const struct piece *next)
{
    struct meta_segment *row = &piece->row;
    uint64_t length = known_seal(piece);

    if (next != NULL) {
        uint64_t space = next->row.base - u64_min(next->row.base, row->base);
        bool may_have_gap = next->is_new && next->row.id.seq > row->id.seq + 1;

        if (length == NOT_SEALED)
            length =
                is_nowhere(rebuild, piece) || held_length(piece) > 0 ? held_length(piece) : space;
        length = may_have_gap ? u64_min(length, space) : space;
    }
    if (length == NOT_SEALED || (row->state == META_SEGMENT_SEALED && row->length == length))
        return;
    row->state = META_SEGMENT_SEALED;
    row->length = length;
    row->seal_index = rebuild->salvage->index;
    row->lost_end = u64_min(row->lost_end, length);
    if (row->lost_first >= row->lost_end)
        row->lost_first = row->lost_end = row->lost_without = 0;
    piece->is_changed = true;
    if (held_length(piece) < length && row->base + length > rebuild->shard->trim)
        salvage_say(rebuild->salvage, WITNESS_GONE, rebuild->name,
            "No storage node that answered has the last %llu blocks of segment %u. Run `tidectl"
            " shard accept-loss %s --dry-run` afterwards.",
            (unsigned long long)(length - held_length(piece)), row->id.seq, rebuild->name);
}

static MUST_USE enum status piece_finish(
    struct rebuild *rebuild, struct piece *piece, const struct piece *next)
{
    struct meta_segment *row = &piece->row;

    seal(rebuild, piece, next);
    bool is_sealed = row->state == META_SEGMENT_SEALED;
    if (is_sealed)
        follow_copies(piece);
    else
        follow_owner(piece);
    piece->is_changed |= !uuid_is_zero(row->incoming);
    row->incoming = row->outgoing = (struct uuid){ { 0 } };
    if (piece->is_changed && is_sealed)
        row->set_index = rebuild->salvage->index;
    if (next != NULL && row->base + row->length < next->row.base)
        TRY(put_gap(rebuild, piece, next->row.base));
    if (next != NULL &&
        (row->base + row->length <= rebuild->shard->trim || (piece->is_new && row->length == 0)))
        return piece_put(rebuild, piece, true);
    for (uint8_t i = 0; i < row->replica_count && piece->is_new; i++)
        TRY(salvage_note_replica(rebuild->salvage, row->replicas[i]));
    return piece->is_changed ? piece_put(rebuild, piece, false) : STATUS_OK;
}

static MUST_USE enum status rebuild_run(
    struct rebuild *rebuild, const struct salvage_copy *copies, size_t count)
{
    struct meta_shard *shard = rebuild->shard;

    TRY(store_segments(rebuild->salvage->store, shard->id, row_visit, rebuild));
    TRY(collect(rebuild, copies, count));
    find_trim(rebuild);
    for (size_t i = 0; i < rebuild->count; i++) {
        struct piece *piece = &rebuild->pieces[i];

        TRY(piece_finish(rebuild, piece, i + 1 < rebuild->count ? piece + 1 : NULL));
        shard->next_seq = u32_max(shard->next_seq, piece->row.id.seq + 1);
    }
    rebuild->salvage->outcome.missing_count += rebuild->new_count;
    if (rebuild->new_count > 0) {
        const struct piece *last = &rebuild->pieces[rebuild->count - 1];

        salvage_say(rebuild->salvage, WITNESS_RECOVERED, rebuild->name,
            "Segments that are back: %u. Its log ends at position %llu or later.",
            rebuild->new_count, (unsigned long long)last->row.base + held_length(last));
    }
    return STATUS_OK;
}

enum status salvage_shard(struct salvage *salvage, struct meta_shard *shard, const char *name,
    const struct salvage_copy *copies, size_t copy_count)
{
    struct rebuild rebuild = { .salvage = salvage, .shard = shard, .name = name };
    enum status status = rebuild_run(&rebuild, copies, copy_count);

    mem_free(salvage->mem, rebuild.pieces);
    return status;
}
