/* What the metadata service knows, applied to the segment store: epochs, seals, trims, and what is
 * deleted. */
#include "base/assert.h"
#include "storage/segments/segment_store_private.h"

struct segment_store_shard {
    struct shard_id id;
    struct instance_id instance;
    uint64_t trim;
    UT_hash_handle hh;
};

static struct segment_store_shard *shard_find(
    const struct segment_store *store, struct shard_id id);

#undef uthash_malloc
#undef uthash_free
#define uthash_malloc(size)        mem_alloc(store->env->mem, size)
#define uthash_free(pointer, size) mem_free(store->env->mem, pointer)

void segment_store_raise_epoch(
    struct segment_store *store, struct shard_id shard, uint64_t epoch, struct owner_id owner)
{
    if (epoch == 0 ||
        (store->state != SEGMENT_STORE_RECOVERED && !segment_store_awaits_meta(store)))
        return;
    if (segment_table_fence(&store->table, shard) == NULL && store->table.fence_count >= FENCES_MAX)
        return;
    segment_table_raise(&store->table, shard, epoch, owner);
}

void segment_store_seal(
    struct segment_store *store, struct segment_id id, uint64_t length, uint64_t index)
{
    struct segment *segment = segment_table_find(&store->table, id);
    bool is_short;

    if (segment == NULL || segment->is_deleted || store->state >= SEGMENT_STORE_CLOSING)
        return;
    if (!segment_rules_seal(segment, length, index, &is_short)) {
        if (is_short) {
            store->stats.seals_ignored++;
            LOG_EVENT(store->env, LOG_ERROR, "seal.ignored",
                "shard=%llu epoch=%llu seq=%u length=%llu lac=%llu",
                (unsigned long long)id.shard.value, (unsigned long long)id.epoch, id.seq,
                (unsigned long long)length, (unsigned long long)segment->lac);
        }
        return;
    }
    /* The only replica, sealed at more than is here: it was here. */
    if (segment->replica_count == 1 && length > segment->durable && !segment->is_expected &&
        segment->made_for == 0 && segment->cold.upload.id == 0 &&
        segment->stored == segment->durable && segment->health == STORAGE_CLEAN) {
        segment_mark_damaged(segment, segment->durable);
        segment->suspect_length = u64_max(segment->suspect_length, length);
        segment->corrupt_at = SEGMENT_NOT_CORRUPT;
        store->tail.must_switch = true;
        LOG_EVENT(store->env, LOG_WARN, "segment.corrupt",
            "shard=%llu epoch=%llu seq=%u index=%llu", (unsigned long long)id.shard.value,
            (unsigned long long)id.epoch, id.seq, (unsigned long long)segment->durable);
        segment_store_mark(store, segment);
    }
    if (segment_store_can_write(store))
        segment_store_change(store, JOURNAL_ITEM_SEALED, segment, 0);
}

/* Deleted only by trim, and not before that is durable: a volume that was used again and a table
 * that still counts on its blocks would look like a loss. */
void segment_store_trim_segment(
    struct segment_store *store, struct segment *segment, uint64_t first)
{
    if (BUG(store->env, trim_not_durable) && first != JOURNAL_TRIM_ALL) {
        segment_trim(&store->table, segment, u64_min(first, segment->durable));
        return;
    }
    if (segment_store_can_write(store)) {
        segment_store_change(store, JOURNAL_ITEM_TRIM, segment, first);
    } else if (first != JOURNAL_TRIM_ALL) {
        segment->trim_wanted = u64_max(segment->trim_wanted, first);
    }
}

static void trim_to(struct segment_store *store, struct segment *segment, uint64_t position)
{
    segment->cold.trim = position - u64_min(position, segment->base);
    if (!segment->is_deleted && position > segment->base + segment->first &&
        segment->first < segment->durable)
        segment_store_trim_segment(
            store, segment, u64_min(position - segment->base, segment->durable));
}

void segment_store_trim(struct segment_store *store, struct shard_id shard, uint64_t position)
{
    struct fence *fence = segment_table_fence(&store->table, shard);
    struct segment_store_shard *named = shard_find(store, shard);

    if (named != NULL) /* a segment of it may be copied here later */
        named->trim = u64_max(named->trim, position);
    if (store->state >= SEGMENT_STORE_CLOSING || fence == NULL || position <= fence->trim)
        return;
    fence->trim = position;
    if (store->is_naming)
        return; /* a snapshot names all shards: its end goes through the segments once */
    for (struct segment *segment = store->table.segments, *next; segment != NULL; segment = next) {
        next = (struct segment *)segment->hh.next;
        if (segment->id.shard.value == shard.value)
            trim_to(store, segment, position);
    }
}

void segment_store_delete(struct segment_store *store, struct segment_id id)
{
    struct segment *segment = segment_table_find(&store->table, id);

    segment_store_copy_forget(store, id);
    if (segment != NULL)
        segment_store_delete_segment(store, segment);
}

void segment_store_delete_segment(struct segment_store *store, struct segment *segment)
{
    segment->cold.is_renewing = false;
    if (segment->is_deleted || store->state >= SEGMENT_STORE_CLOSING)
        return;
    segment->is_deleted = true;
    segment_store_trim_segment(store, segment, JOURNAL_TRIM_ALL);
}

/* ---- shards that were deleted with their instance -----------------------------------------------
 * Metadata names the shards that are there, and the highest id of one that it has deleted. Ids rise
 * and are never given twice, so a shard up to that id which it does not name is deleted. That holds
 * for an older state of metadata, too: what is newer than that state has a higher id. It needs no
 * tombstone, which a node that was away has missed. Nothing of this is stored: a node hears it
 * again before it serves. */

static struct segment_store_shard *shard_find(const struct segment_store *store, struct shard_id id)
{
    struct segment_store_shard *shard;

    HASH_FIND(hh, store->shards, &id, sizeof(id), shard);
    return shard;
}

static void shard_drop(struct segment_store *store, struct segment_store_shard *shard)
{
    HASH_DELETE(hh, store->shards, shard);
    mem_free(store->env->mem, shard);
}

void segment_store_shards_clear(struct segment_store *store)
{
    struct segment_store_shard *shard, *next;

    HASH_ITER(hh, store->shards, shard, next)
    {
        shard_drop(store, shard);
    }
    store->deleted_shard_max = 0;
}

static void shard_add(struct segment_store *store, struct shard_id id)
{
    if (shard_find(store, id) != NULL)
        return;
    struct segment_store_shard *shard =
        (struct segment_store_shard *)mem_alloc(store->env->mem, sizeof(*shard));
    shard->id = id;
    HASH_ADD(hh, store->shards, id, sizeof(shard->id), shard);
}

void segment_store_names_instance(
    struct segment_store *store, struct shard_id shard, struct instance_id instance)
{
    struct segment_store_shard *named = shard_find(store, shard);

    if (named != NULL)
        named->instance = instance;
}

struct instance_id segment_store_shards_instance(
    const struct segment_store *store, struct shard_id shard)
{
    const struct segment_store_shard *named = shard_find(store, shard);

    return named != NULL ? named->instance : (struct instance_id){ 0 };
}

void segment_store_shards_expect(struct segment_store *store, struct segment_id id)
{
    const struct fence *fence = segment_table_fence(&store->table, id.shard);
    const struct segment_store_shard *named = shard_find(store, id.shard);

    if (fence == NULL || fence->epoch < id.epoch)
        segment_table_raise(&store->table, id.shard, id.epoch, (struct owner_id){ { { 0 } }, 0 });
    if (named != NULL)
        segment_store_trim(store, id.shard, named->trim);
}

void segment_store_shards_remove(struct segment_store *store, struct shard_id id)
{
    struct segment_store_shard *shard = shard_find(store, id);

    if (shard != NULL)
        shard_drop(store, shard);
    store->are_shards_changed = true;
}

void segment_store_shards_deleted_max(struct segment_store *store, uint64_t id)
{
    store->are_shards_changed |= id != store->deleted_shard_max;
    store->deleted_shard_max = id;
}

bool segment_store_shards_is_named(const struct segment_store *store, struct shard_id id)
{
    return shard_find(store, id) != NULL;
}

bool segment_store_shards_is_deleted(const struct segment_store *store, struct shard_id id)
{
    return id.value <= store->deleted_shard_max && !store->is_naming &&
           (shard_find(store, id) == NULL || BUG(store->env, deletion_crossed));
}

/* Only before it serves, when nothing in the journal points at a fence, and when no segment of such
 * a shard is left. The next volume begins without them. */
static void drop_fences(struct segment_store *store)
{
    struct fence *fence, *next;

    ASSERT(store->state == SEGMENT_STORE_RECOVERED);
    HASH_ITER(hh, store->table.fences, fence, next)
    {
        if (segment_store_shards_is_deleted(store, fence->shard))
            segment_table_remove_fence(&store->table, fence);
    }
}

void segment_store_shards_settle(struct segment_store *store)
{
    uint32_t count = 0;

    if (!store->are_shards_changed || store->is_naming)
        return;
    store->are_shards_changed = false;
    for (struct segment *segment = store->table.segments, *next; segment != NULL; segment = next) {
        next = (struct segment *)segment->hh.next;
        if (!segment_store_shards_is_deleted(store, segment->id.shard))
            continue;
        segment_store_delete(store, segment->id);
        count++;
    }
    if (count > 0)
        LOG_EVENT(store->env, LOG_INFO, "shards.deleted", "segments=%u", count);
    else if (store->state == SEGMENT_STORE_RECOVERED)
        drop_fences(store);
}

/* ---- snapshots ----------------------------------------------------------------------------------
 * Deleted only by trim: tombstones delete, absence does not. But a node that was away for long gets
 * a snapshot, and a snapshot has no tombstones. It has the epoch of each shard and the number of
 * its next segment. What is opened later has an epoch that is not lower, and in the same epoch at
 * least the number of the last one, whose place it may take when that is empty. So a segment before
 * these that is not in the snapshot was there and is deleted. Of an older state of metadata (a
 * voter behind, a backup put back) the same is true: nothing newer is touched. */

void segment_store_names_begin(struct segment_store *store)
{
    store->snapshot++;
    store->is_naming = true;
    segment_store_copy_forget_all(store); /* it names those that are still wanted */
    segment_store_shards_clear(store);
}

void segment_store_names_shard(
    struct segment_store *store, struct shard_id shard, uint64_t epoch, uint32_t next_seq)
{
    struct fence *fence = segment_table_fence(&store->table, shard);

    shard_add(store, shard);
    if (fence == NULL)
        return;
    fence->snapshot = store->snapshot;
    fence->named_epoch = epoch;
    fence->next_seq = next_seq;
}

/* Stale metadata can issue an epoch again. So a lower epoch alone deletes no block above the trim:
 * the metadata must have gone on to a later number as well. */
static bool is_before(const struct segment *segment, const struct fence *fence)
{
    const struct segment_id *id = &segment->id;
    bool has_blocks = segment->durable > 0 && segment->base + segment->durable > fence->trim;

    if (id->seq + 1 < fence->next_seq)
        return id->epoch <= fence->named_epoch;
    return id->epoch < fence->named_epoch && !has_blocks;
}

void segment_store_names_segment(struct segment_store *store, struct segment_id id)
{
    struct segment *segment = segment_table_find(&store->table, id);

    if (segment != NULL)
        segment->snapshot = store->snapshot;
}

void segment_store_names_end(struct segment_store *store)
{
    struct segment *segment, *next;
    uint32_t count = 0;

    for (segment = store->table.segments; segment != NULL; segment = next) {
        const struct fence *fence = segment_table_fence(&store->table, segment->id.shard);

        next = (struct segment *)segment->hh.next;
        if (fence == NULL)
            continue;
        trim_to(store, segment, fence->trim);
        if (segment->snapshot == store->snapshot || segment->is_deleted ||
            fence->snapshot != store->snapshot || !is_before(segment, fence))
            continue;
        segment_store_delete(store, segment->id);
        count++;
    }
    store->is_naming = false;
    if (count > 0)
        LOG_EVENT(store->env, LOG_INFO, "segments.forgotten", "count=%u", count);
}
