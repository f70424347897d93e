/* Shards that were deleted with their instance. Metadata names the shards that are there, and the
 * highest id of one that it has deleted. Ids rise and are never given twice, so a shard up to that
 * id which it does not name is deleted. That holds for an older state of metadata, too: what is
 * newer than that state has a higher id. It needs no tombstone, which a node that was away has
 * missed.
 *
 * Nothing of this is stored: a node hears it again before it serves. */
#include "base/assert.h"
#include "storage/depot_private.h"

#undef uthash_malloc
#undef uthash_free
#define uthash_malloc(size)        mem_alloc(depot->env->mem, size)
#define uthash_free(pointer, size) mem_free(depot->env->mem, pointer)

struct depot_shard {
    struct shard_id id;
    UT_hash_handle hh;
};

static struct depot_shard *shard_find(const struct depot *depot, struct shard_id id)
{
    struct depot_shard *shard;

    HASH_FIND(hh, depot->shards, &id, sizeof(id), shard);
    return shard;
}

static void shard_drop(struct depot *depot, struct depot_shard *shard)
{
    HASH_DELETE(hh, depot->shards, shard);
    mem_free(depot->env->mem, shard);
}

void depot_shards_clear(struct depot *depot)
{
    struct depot_shard *shard, *next;

    HASH_ITER(hh, depot->shards, shard, next)
    {
        shard_drop(depot, shard);
    }
    depot->deleted_shard_max = 0;
}

void depot_shards_add(struct depot *depot, struct shard_id id)
{
    if (shard_find(depot, id) != NULL)
        return;
    struct depot_shard *shard = (struct depot_shard *)mem_alloc(depot->env->mem, sizeof(*shard));
    shard->id = id;
    HASH_ADD(hh, depot->shards, id, sizeof(shard->id), shard);
}

void depot_shards_remove(struct depot *depot, struct shard_id id)
{
    struct depot_shard *shard = shard_find(depot, id);

    if (shard != NULL)
        shard_drop(depot, shard);
    depot->are_shards_changed = true;
}

void depot_shards_deleted_max(struct depot *depot, uint64_t id)
{
    depot->are_shards_changed |= id != depot->deleted_shard_max;
    depot->deleted_shard_max = id;
}

bool depot_shards_is_deleted(const struct depot *depot, struct shard_id id)
{
    return id.value <= depot->deleted_shard_max && !depot->is_naming &&
           (shard_find(depot, id) == NULL || BUG(depot->env, deletion_crossed));
}

/* Only before it serves, when nothing in the journal points at a fence, and when no segment of such
 * a shard is left. The next volume begins without them. */
static void drop_fences(struct depot *depot)
{
    struct fence *fence, *next;

    ASSERT(depot->state == DEPOT_RECOVERED);
    HASH_ITER(hh, depot->table.fences, fence, next)
    {
        if (depot_shards_is_deleted(depot, fence->shard))
            segment_table_remove_fence(&depot->table, fence);
    }
}

void depot_shards_settle(struct depot *depot)
{
    uint32_t count = 0;

    if (!depot->are_shards_changed || depot->is_naming)
        return;
    depot->are_shards_changed = false;
    for (struct segment *segment = depot->table.segments, *next; segment != NULL; segment = next) {
        next = (struct segment *)segment->hh.next;
        if (!depot_shards_is_deleted(depot, segment->id.shard))
            continue;
        depot_delete(depot, segment->id);
        count++;
    }
    if (count > 0)
        LOG_EVENT(depot->env, LOG_INFO, "shards.deleted", "segments=%u", count);
    else if (depot->state == DEPOT_RECOVERED)
        drop_fences(depot);
}
