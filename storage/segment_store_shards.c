/* Shards that were deleted with their instance. Metadata names the shards that are there, and the
 * highest id of one that it has deleted. Ids rise and are never given twice, so a shard up to that
 * id which it does not name is deleted. That holds for an older state of metadata, too: what is
 * newer than that state has a higher id. It needs no tombstone, which a node that was away has
 * missed.
 *
 * Nothing of this is stored: a node hears it again before it serves. */
#include "base/assert.h"
#include "storage/segment_store_private.h"

#undef uthash_malloc
#undef uthash_free
#define uthash_malloc(size)        mem_alloc(store->env->mem, size)
#define uthash_free(pointer, size) mem_free(store->env->mem, pointer)

struct segment_store_shard {
    struct shard_id id;
    UT_hash_handle hh;
};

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

void segment_store_shards_add(struct segment_store *store, struct shard_id id)
{
    if (shard_find(store, id) != NULL)
        return;
    struct segment_store_shard *shard =
        (struct segment_store_shard *)mem_alloc(store->env->mem, sizeof(*shard));
    shard->id = id;
    HASH_ADD(hh, store->shards, id, sizeof(shard->id), shard);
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
