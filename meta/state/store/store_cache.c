/* Keeps two things of the state in memory, because a command would otherwise read a whole table for
 * them: the rows of all nodes, and the number of shards that are desired at each node.
 *
 * Each is loaded at its first use, and then follows store_put(). Both are derived from the tables,
 * so they change no result of a command and are no part of the state's hash. */
#define uthash_malloc(size)    mem_alloc(store->mem, size)
#define uthash_free(ptr, size) mem_free(store->mem, ptr)

#include "base/assert.h"
#include "base/hash.h"
#include "meta/state/store/store_private.h"

struct store_cached_node {
    struct meta_row row; /* its texts point into `encoded` */
    uint8_t encoded[];
};

struct store_desired {
    struct uuid node;
    uint32_t shard_count;
    UT_hash_handle hh;
};

/* ---- nodes ----------------------------------------------------------------------------------- */

static struct store_cached_node *node_create(struct store *store, struct bytes encoded)
{
    struct store_cached_node *node =
        (struct store_cached_node *)mem_alloc(store->mem, sizeof(*node) + encoded.size_bytes);
    struct reader in = { bytes_make(node->encoded, encoded.size_bytes) };

    memcpy(node->encoded, encoded.base, encoded.size_bytes);
    enum status status = meta_row_decode(&in, &node->row);
    ASSERT(status == STATUS_OK); /* the store has just decoded or encoded these bytes */
    return node;
}

static void node_put(struct store *store, const struct meta_row *row, struct bytes encoded)
{
    struct store_cache *cache = &store->cache;
    const size_t slot_bytes = sizeof(struct store_cached_node *);
    uint32_t at = cache->node_count;

    while (at > 0 && cache->nodes[at - 1]->row.node.id >= row->node.id)
        at--;
    if (at < cache->node_count && cache->nodes[at]->row.node.id == row->node.id) {
        mem_free(store->mem, cache->nodes[at]);
        cache->node_count--;
        memmove((void *)&cache->nodes[at], (const void *)&cache->nodes[at + 1],
            (cache->node_count - at) * slot_bytes);
    }
    if (row->deleted)
        return;
    if (cache->node_count == cache->node_capacity) {
        cache->node_capacity = u32_max(2 * cache->node_capacity, 16);
        cache->nodes = (struct store_cached_node **)mem_realloc(
            store->mem, (void *)cache->nodes, cache->node_capacity * slot_bytes);
    }
    memmove((void *)&cache->nodes[at + 1], (const void *)&cache->nodes[at],
        (cache->node_count - at) * slot_bytes);
    cache->nodes[at] = node_create(store, encoded);
    cache->node_count++;
}

static bool load_node(void *context, const struct meta_row *row, struct bytes encoded)
{
    node_put((struct store *)context, row, encoded);
    return true;
}

/* Fills the cache from one table. After a failure, the next use tries again. */
static MUST_USE enum status load(struct store *store, enum meta_table table, store_visit visit)
{
    uint64_t a = 0, b = 0;
    bool is_done;
    enum status status = store_each(store, table, &a, &b, visit, store, &is_done);

    if (status != STATUS_OK)
        store_cache_clear(store);
    return status;
}

enum status store_cache_nodes(struct store *store, store_row_visit visit, void *context)
{
    struct store_cache *cache = &store->cache;

    if (!cache->has_nodes)
        TRY(load(store, META_TABLE_NODE, load_node));
    cache->has_nodes = true;
    for (uint32_t i = 0; i < cache->node_count && visit(context, &cache->nodes[i]->row); i++)
        continue;
    return STATUS_OK;
}

/* ---- shards ---------------------------------------------------------------------------------- */

static struct store_desired *desired_find(const struct store *store, struct uuid node)
{
    struct store_desired *desired;

    HASH_FIND(hh, store->cache.desired, &node, sizeof(node), desired);
    return desired;
}

static void desired_add(struct store *store, struct uuid node)
{
    struct store_desired *desired = desired_find(store, node);

    if (desired == NULL) {
        desired = (struct store_desired *)mem_alloc(store->mem, sizeof(*desired));
        desired->node = node;
        HASH_ADD(hh, store->cache.desired, node, sizeof(desired->node), desired);
    }
    desired->shard_count++;
}

static void desired_drop(struct store *store, struct store_desired *desired)
{
    HASH_DELETE(hh, store->cache.desired, desired);
    mem_free(store->mem, desired);
}

static bool load_shard(void *context, const struct meta_row *row, UNUSED struct bytes encoded)
{
    desired_add((struct store *)context, row->shard.desired);
    return true;
}

enum status store_desired_count(struct store *store, struct uuid node, uint32_t *out)
{
    if (!store->cache.has_desired)
        TRY(load(store, META_TABLE_SHARD, load_shard));
    store->cache.has_desired = true;
    const struct store_desired *desired = desired_find(store, node);
    *out = desired == NULL ? 0 : desired->shard_count;
    return STATUS_OK;
}

/* ---- changes --------------------------------------------------------------------------------- */

enum status store_cache_take_out(struct store *store, enum meta_table table, struct bytes encoded)
{
    struct reader in = { encoded };
    struct meta_row row;

    TRY(store_instance_take_out(store, table, encoded));
    if (table != META_TABLE_SHARD || !store->cache.has_desired)
        return STATUS_OK;
    if (meta_row_decode(&in, &row) != STATUS_OK || row.table != table)
        return STATUS_CORRUPT;
    struct store_desired *desired = desired_find(store, row.shard.desired);
    if (desired == NULL) /* the row has changed on the disk since it was counted */
        return STATUS_CORRUPT;
    if (--desired->shard_count == 0)
        desired_drop(store, desired);
    return STATUS_OK;
}

void store_cache_put(struct store *store, const struct meta_row *row, struct bytes encoded)
{
    store_instance_put(store, row);
    if (row->table == META_TABLE_NODE && store->cache.has_nodes)
        node_put(store, row, encoded);
    if (row->table == META_TABLE_SHARD && store->cache.has_desired && !row->deleted)
        desired_add(store, row->shard.desired);
}

void store_cache_clear(struct store *store)
{
    struct store_cache *cache = &store->cache;

    for (uint32_t i = 0; i < cache->node_count; i++)
        mem_free(store->mem, cache->nodes[i]);
    mem_free(store->mem, (void *)cache->nodes);
    while (cache->desired != NULL)
        desired_drop(store, cache->desired);
    store_instance_clear(store);
    *cache = (struct store_cache){ 0 };
}
