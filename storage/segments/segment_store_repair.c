/* What this node lacks of sealed segments that were given to it, and how it takes that from another
 * replica: the end of a short one is appended as from its owner, in the place of a single bad block
 * a good one is written as one that moves. What does not hang on what is here is refused. */
#include "base/assert.h"
#include "storage/segments/segment_store_cold.h"
#include "storage/segments/segment_store_private.h"

#define OWNER_NS       10000000000u /* so long the segment's owner may still send it */
#define VAIN_MS        60000u
#define VAIN_DOUBLINGS 6u /* 64 minutes */
#define AWAY_DOUBLINGS 2u /* 4 minutes: a replica was not asked, and may have it */
#define VAIN_ROW       16u
#define VAIN_COPY_MS   500u /* somebody waits for it */
#define SKIP_FORMAT    9u

/* Of these nothing is here: they count as empty, and as short. */
void segment_store_repair_expect(
    struct segment_store *store, const struct segment_store_expected *what)
{
    const struct fence *fence = segment_table_fence(&store->table, what->id.shard);

    if (store->state != SEGMENT_STORE_SERVING || what->sealed_length == 0 ||
        what->replica_count < 2 || segment_table_find(&store->table, what->id) != NULL ||
        !segment_store_has_segment_space(store) ||
        (fence != NULL && what->base + what->sealed_length <= fence->trim))
        return;
    segment_store_shards_expect(store, what->id);
    segment_table_add(&store->table, what->id, what->base, what->replica_count, what->replicas);
}

/* Returns true if the blocks come from repair alone, and no owner may still send them. */
static bool is_fetched(const struct segment *segment)
{
    return segment->made_for != 0 || segment->cold.upload.version != 0;
}

static bool is_still(const struct segment *segment)
{
    return segment->sealed_length != SEGMENT_OPEN && !segment->is_deleted &&
           segment->replica_count >= (is_fetched(segment) ? 1 : 2) && segment->pending_count == 0;
}

static bool find_missing(const struct segment *segment, struct segment_store_missing *out)
{
    if (!is_still(segment))
        return false;
    out->index = segment->durable;
    out->end = segment->sealed_length;
    if (segment->has_bad) {
        uint64_t bad = segment_first_bad(segment, segment->repair_from);

        if (is_fetched(segment) && segment_is_given_up(segment, bad)) /* all were asked */
            bad = segment_first_bad(segment, segment->lost_end);
        if (bad != SEGMENT_NOT_CORRUPT) {
            out->index = bad;
            out->end = bad + 1;
        }
    }
    return out->index < out->end;
}

static void wait_longer(struct segment_store *store, struct segment *segment)
{
    bool is_copy = segment->made_for != 0 && segment->made_for == segment->set_index;
    uint64_t wait_ms = is_copy || segment->cold.upload.id != 0 ? VAIN_COPY_MS : VAIN_MS;

    if (is_copy && segment->repair_vain_count == AWAY_DOUBLINGS - 1)
        LOG_EVENT(store->env, LOG_WARN, "copy.stuck", "shard=%llu epoch=%llu seq=%u index=%llu",
            (unsigned long long)segment->id.shard.value, (unsigned long long)segment->id.epoch,
            segment->id.seq, (unsigned long long)segment->durable);
    segment->repair_from = 0;
    segment->repair_ns =
        env_now_ns(store->env) + (wait_ms << segment->repair_vain_count) * 1000000ull;
    if (segment->repair_vain_count < (segment->is_replica_away ? AWAY_DOUBLINGS : VAIN_DOUBLINGS))
        segment->repair_vain_count++;
    segment->is_replica_away = false;
}

static bool can_leave_out(const struct segment_store *store, const struct segment *segment)
{
    return (store->format >= SKIP_FORMAT || segment->made_for != 0) && is_still(segment) &&
           segment->stored == segment->durable && segment_store_can_write(store);
}

static void leave_out(
    struct segment_store *store, struct segment *segment, uint64_t first, uint64_t length)
{
    segment_leave_out(&store->table, segment, first, length);
    segment_settle_seal(segment);
    segment_store_change(store, JOURNAL_ITEM_SKIP, segment, length);
}

/* Nobody has what was trimmed: the copy goes on behind it. What is here is trimmed first, as ever:
 * in the journal, before its space is used again. */
static void leave_out_trimmed(struct segment_store *store, struct segment *segment, uint64_t trim)
{
    uint64_t first = u64_min(trim - segment->base, segment->sealed_length);

    if (!can_leave_out(store, segment))
        return;
    if (segment->first < segment->durable)
        segment_store_trim_segment(store, segment, u64_min(first, segment->durable));
    else
        leave_out(store, segment, first, first);
}

/* A short replica first gets a hole up to the seal, so that `first` moves there in one step. Any
 * value in between would look like a trim: after an interruption, repair would fetch only the rest,
 * and the replica would count as whole. */
void segment_store_repair_drop_all(struct segment_store *store, struct segment *segment)
{
    uint64_t length = segment->sealed_length;

    if (!can_leave_out(store, segment))
        return;
    if (segment->first == segment->durable) {
        leave_out(store, segment, length, length);
        return;
    }
    if (BUG(store->env, dropped_in_two_steps))
        length = u64_min(length, segment->durable);
    if (segment->durable < length)
        leave_out(store, segment, segment->first, length);
    segment_store_trim_segment(store, segment, length);
}

static bool is_due(
    struct segment_store *store, struct segment *segment, struct segment_store_missing *out)
{
    if (!find_missing(segment, out)) {
        if (segment->repair_from > 0 && is_still(segment))
            wait_longer(store, segment);
        return false;
    }
    enum cold_verdict verdict = segment_store_cold_judge(store, segment, false);
    if (verdict == COLD_MAY_GO || (verdict != COLD_KEEP && segment_store_cold_is_empty(segment)))
        return false;
    uint64_t now_ns = env_now_ns(store->env);
    if (segment->repair_ns == 0)
        segment->repair_ns = now_ns + (is_fetched(segment) ? 0 : OWNER_NS);
    const struct fence *fence = segment_table_fence(&store->table, segment->id.shard);
    if (now_ns < segment->repair_ns || fence == NULL || fence->epoch < segment->id.epoch)
        return false; /* its owner was never here */
    if (segment->base + out->index < fence->trim) {
        leave_out_trimmed(store, segment, fence->trim);
        return false;
    }
    out->given_up = segment_is_given_up(segment, out->index) ? segment->lost_without : 0;
    out->id = segment->id;
    out->is_uploaded = segment->cold.upload.id != 0;
    out->replica_count = segment->replica_count;
    memcpy(out->replicas, segment->replicas, sizeof(out->replicas));
    return true;
}

bool segment_store_repair_next(struct segment_store *store, struct segment_store_missing *missing)
{
    struct segment *segment = segment_table_find(&store->table, missing->id);

    if (!segment_store_can_write(store) || segment_store_is_nearly_full(store))
        return false;
    if (segment != NULL && is_due(store, segment, missing))
        return true;
    /* From there on in a circle: those that wait for a replica keep no others waiting. */
    for (uint32_t i = 0; i < store->table.segment_count; i++) {
        segment = segment == NULL ? NULL : (struct segment *)segment->hh.next;
        if (segment == NULL)
            segment = store->table.segments;
        if (is_due(store, segment, missing))
            return true;
    }
    return false;
}

void segment_store_repair_later(struct segment_store *store, struct segment_id id, uint64_t wait_ms)
{
    struct segment *segment = segment_table_find(&store->table, id);

    if (segment != NULL)
        segment->repair_ns = env_now_ns(store->env) + wait_ms * 1000000u;
}

void segment_store_repair_in_vain(
    struct segment_store *store, const struct segment_store_missing *missing)
{
    struct segment *segment = segment_table_find(&store->table, missing->id);

    if (segment == NULL)
        return;
    /* Unknown is not absent: only a person's word lets a copy go on without a block. */
    bool is_lost = segment_is_given_up(segment, missing->index) && !missing->is_away;
    if ((is_lost || BUG(store->env, copy_ends_with_source)) && is_fetched(segment) &&
        missing->index == segment->durable && missing->index < segment->sealed_length &&
        can_leave_out(store, segment)) {
        uint64_t end =
            is_lost ? u64_min(segment->lost_end, segment->sealed_length) : segment->sealed_length;

        if (missing->is_hole)
            end = u64_max(missing->index + 1, u64_min(missing->bad_end, end));
        leave_out(store, segment, segment->first, end);
        return;
    }
    segment->is_replica_away |= missing->is_away;
    if (missing->index >= segment->durable) {
        wait_longer(store, segment);
        return;
    }
    segment->repair_from = missing->index + 1;
    if (++segment->repair_vain_row % VAIN_ROW == 0) /* a large hole: others' turn */
        segment_store_repair_later(store, missing->id, VAIN_MS);
}

static void repair_finish(struct segment_store_repair *op, enum status status)
{
    struct segment *segment = segment_table_find(&op->store->table, op->what.id);
    struct segment_store_missing left;

    op->status = status;
    if (status == STATUS_OK && segment != NULL)
        segment->repair_vain_count = 0;
    if (status == STATUS_OK && segment != NULL && segment->repair_from == 0 && !op->what.is_mend &&
        !find_missing(segment, &left))
        LOG_EVENT(op->store->env, LOG_INFO, "segment.repaired",
            "shard=%llu epoch=%llu seq=%u length=%llu", (unsigned long long)segment->id.shard.value,
            (unsigned long long)segment->id.epoch, segment->id.seq,
            (unsigned long long)segment->sealed_length);
    op->done(op);
}

static void repair_on_refused(struct env_req *req)
{
    struct segment_store_repair *op = CONTAINER_OF(req, struct segment_store_repair, req);

    repair_finish(op, op->status);
}

static void repair_refuse(struct segment_store_repair *op, enum status status)
{
    op->status = status;
    env_defer(op->store->env, &op->req, repair_on_refused);
}

/* ---- the end --------------------------------------------------------------------------------- */

static void repair_on_appended(struct segment_store_append *append)
{
    struct segment_store_repair *op = (struct segment_store_repair *)append->context;

    repair_finish(op, op->result.status);
}

static void repair_end(struct segment_store_repair *op, const struct segment *segment)
{
    const struct fence *fence = segment_table_fence(&op->store->table, segment->id.shard);

    if (fence == NULL || op->what.index != segment->stored) {
        repair_refuse(op, STATUS_AGAIN);
        return;
    }
    op->part = (struct storage_append_part){ .segment = segment->id,
        .owner = fence->owner,
        .epoch = fence->epoch,
        .first = op->what.index,
        .count = op->count,
        .base = segment->base,
        .chain_prev = segment_chain(segment, segment->stored),
        .replica_count = segment->replica_count,
        .blocks = op->blocks };
    memcpy(op->part.replicas, segment->replicas, sizeof(op->part.replicas));
    op->append = (struct segment_store_append){ .parts = &op->part,
        .part_count = 1,
        .results = &op->result,
        .is_repair = true,
        .done = repair_on_appended,
        .context = op };
    segment_store_append(op->store, &op->append);
}

/* ---- one bad block --------------------------------------------------------------------------- */

static void repair_on_moved(struct journal_item *item)
{
    struct segment_store_repair *op = (struct segment_store_repair *)item->context;
    struct segment_store *store = op->store;
    struct segment *segment = segment_table_find(&store->table, op->what.id);

    if (item->status != STATUS_OK || item->position == 0 || segment == NULL) {
        repair_finish(op, item->status == STATUS_OK ? STATUS_AGAIN : item->status);
        return;
    }
    store->stats.moved_bytes += item->blocks.size_bytes;
    if (segment->bad_at == op->what.index)
        segment->bad_at = SEGMENT_NOT_CORRUPT;
    segment->has_bad = segment->has_bad && segment_first_bad(segment, 0) != SEGMENT_NOT_CORRUPT;
    /* A start reads all of the volume that is written, and would find the bad one again. */
    if (op->damaged_generation == store->journal.current->generation &&
        !journal_space_is_low(&store->journal))
        store->journal.wants_next = true;
    repair_finish(op, STATUS_OK);
}

/* It hangs on the block before it. Where that is gone, it has the chain that was known of it. Where
 * that is gone, too, and nobody can give the one before, its own checksums have to do. */
static enum status check_chain(
    struct segment_store *store, const struct segment *segment, const struct block_header *header)
{
    struct volume *volume;
    uint32_t chain;
    enum status status = segment_find_chain(segment, header->index, &chain, &volume);
    uint32_t expected = block_chain(chain, header);

    if (status == STATUS_CORRUPT)
        status = segment_find_chain(segment, header->index + 1, &expected, &volume);
    if (status == STATUS_AGAIN)
        segment_store_rows_want(store, volume);
    if (status == STATUS_CORRUPT &&
        (header->index == segment->first || segment_is_given_up(segment, header->index - 1)))
        return STATUS_OK;
    return status == STATUS_OK && header->chain != expected ? STATUS_CORRUPT : status;
}

static void repair_block(
    struct segment_store_repair *op, struct segment *segment, const struct block_header *header)
{
    struct segment_store *store = op->store;
    enum status status = check_chain(store, segment, header);

    if (status != STATUS_OK) {
        repair_refuse(op, status);
        return;
    }
    struct segment_place place = { 0 };
    bool has_place = segment_find(segment, header->index, &place) == STATUS_OK;
    op->damaged_generation = has_place ? place.volume->generation : 0;
    if (header->index >= segment->tail_first) /* only blocks of runs can change their place */
        segment_fold(&store->table, segment);
    op->item = (struct journal_item){ .type = JOURNAL_ITEM_MOVE,
        .segment = segment,
        .first = header->index,
        .count = 1,
        .blocks = op->blocks,
        .done = repair_on_moved,
        .context = op };
    journal_submit(&store->journal, &op->item);
}

/* As many of the blocks as are wanted, each whole and in its place. */
static void take_wanted(struct segment_store_repair *op, struct block_header *first)
{
    struct bytes rest = op->blocks;

    op->count = 0;
    while (rest.size_bytes > 0 && op->what.index + op->count < op->what.end &&
           (op->bytes_max == 0 || op->blocks.size_bytes - rest.size_bytes < op->bytes_max)) {
        struct block_header header;
        size_t block_bytes;

        if (block_verify(rest, &header, &block_bytes) != STATUS_OK ||
            header.index != op->what.index + op->count ||
            !segment_equal(header.segment, op->what.id))
            break;
        if (op->count++ == 0)
            *first = header;
        rest = bytes_after(rest, block_bytes);
    }
    op->blocks.size_bytes -= rest.size_bytes;
}

static bool is_wanted(const struct segment *segment, const struct segment_store_missing *what)
{
    struct segment_store_missing now;

    if (what->is_mend)
        return !segment->is_deleted && what->index >= segment->first &&
               what->index < segment_valid_length(segment);
    return find_missing(segment, &now) && now.index == what->index;
}

void segment_store_repair(struct segment_store *store, struct segment_store_repair *op)
{
    struct segment *segment = segment_table_find(&store->table, op->what.id);
    struct block_header first;

    op->store = store;
    take_wanted(op, &first);
    if (op->count == 0)
        repair_refuse(op, STATUS_CORRUPT);
    else if (!segment_store_can_write(store) || segment == NULL || !is_wanted(segment, &op->what))
        repair_refuse(op, STATUS_AGAIN); /* it has changed meanwhile */
    else if (op->what.index < segment->durable)
        repair_block(op, segment, &first);
    else
        repair_end(op, segment);
}
