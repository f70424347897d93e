/* See store_instance.h. The tables are ordered by id, so this file keeps the ids of each instance's
 * rows in memory. They are loaded at the first use of a table, and then follow store_put(). They
 * are derived from the tables, so they are no part of the state's hash. */
#define uthash_malloc(size)    mem_alloc(store->mem, size)
#define uthash_free(ptr, size) mem_free(store->mem, ptr)

#include "meta/state/store/store_instance.h"

#include "base/assert.h"
#include "base/hash.h"
#include "meta/state/store/store_private.h"

struct ids_key {
    uint64_t table, instance;
};

struct store_ids {
    struct ids_key key;
    uint64_t *ids; /* ascending; never empty */
    uint32_t count, capacity;
    UT_hash_handle hh;
};

/* Returns the first part of a row's key. That of a segment is its shard's id. */
static uint64_t id_of(const struct meta_row *row)
{
    switch (row->table) {
    case META_TABLE_INSTANCE:
        return row->instance.id.value;
    case META_TABLE_SHARD:
        return row->shard.id.value;
    case META_TABLE_SEGMENT:
        return row->segment.id.shard.value;
    case META_TABLE_TOPIC:
        return row->topic.id.value;
    case META_TABLE_GROUP:
        return row->group.id.value;
    case META_TABLE_USER:
        return row->user.id.value;
    case META_TABLE_CLUSTER:
    case META_TABLE_NODE:
        break;
    }
    ASSERT(false && "the table belongs to no instance");
    return 0;
}

static struct ids_key key_of(const struct meta_row *row)
{
    return (struct ids_key){ row->table, meta_row_instance(row).value };
}

static struct store_ids *ids_find(const struct store *store, struct ids_key key)
{
    struct store_ids *list;

    HASH_FIND(hh, store->cache.ids, &key, sizeof(key), list);
    return list;
}

/* Returns the index of the first id that is not below `id`, or the count. */
static uint32_t ids_search(const struct store_ids *list, uint64_t id)
{
    uint32_t low = 0, high = list->count;

    while (low < high) {
        uint32_t middle = low + (high - low) / 2;

        if (list->ids[middle] < id)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

static void ids_add(struct store *store, const struct meta_row *row)
{
    struct store_ids *list = ids_find(store, key_of(row));

    if (list == NULL) {
        list = (struct store_ids *)mem_alloc(store->mem, sizeof(*list));
        list->key = key_of(row);
        HASH_ADD(hh, store->cache.ids, key, sizeof(list->key), list);
    }
    if (list->count == list->capacity) {
        list->capacity = u32_max(2 * list->capacity, 4);
        list->ids =
            (uint64_t *)mem_realloc(store->mem, list->ids, list->capacity * sizeof(list->ids[0]));
    }
    uint32_t at = ids_search(list, id_of(row));
    memmove(&list->ids[at + 1], &list->ids[at], (list->count - at) * sizeof(list->ids[0]));
    list->ids[at] = id_of(row);
    list->count++;
}

static void ids_drop(struct store *store, struct store_ids *list)
{
    ASSERT(store->cache.ids != NULL);
    HASH_DELETE(hh, store->cache.ids, list);
    mem_free(store->mem, list->ids);
    mem_free(store->mem, list);
}

void store_instance_put(struct store *store, const struct meta_row *row)
{
    if (store->cache.has_ids[row->table] && !row->deleted)
        ids_add(store, row);
}

enum status store_instance_take_out(
    struct store *store, enum meta_table table, struct bytes encoded)
{
    struct reader in = { encoded };
    struct meta_row row;

    if (!store->cache.has_ids[table])
        return STATUS_OK;
    if (meta_row_decode(&in, &row) != STATUS_OK || row.table != table)
        return STATUS_CORRUPT;
    struct store_ids *list = ids_find(store, key_of(&row));
    uint32_t at = list == NULL ? 0 : ids_search(list, id_of(&row));
    if (list == NULL || at == list->count || list->ids[at] != id_of(&row))
        return STATUS_CORRUPT; /* the row has changed on the disk since it was listed */
    list->count--;
    memmove(&list->ids[at], &list->ids[at + 1], (list->count - at) * sizeof(list->ids[0]));
    if (list->count == 0)
        ids_drop(store, list);
    return STATUS_OK;
}

void store_instance_clear(struct store *store)
{
    while (store->cache.ids != NULL)
        ids_drop(store, store->cache.ids);
}

static bool load_visit(void *context, const struct meta_row *row)
{
    ids_add((struct store *)context, row);
    return true;
}

/* After a failure, the next use tries again. */
static MUST_USE enum status ids_load(struct store *store, enum meta_table table)
{
    enum status status =
        store->cache.has_ids[table] ? STATUS_OK : store_all(store, table, load_visit, store);

    if (status != STATUS_OK)
        store_cache_clear(store);
    store->cache.has_ids[table] = status == STATUS_OK;
    return status;
}

/* ---- reading --------------------------------------------------------------------------------- */

struct reading {
    const uint64_t *id, *end; /* the ids whose rows may still come */
    store_visit visit;
    void *context;
    bool is_stopped; /* by the visitor */
};

/* Stops at the first row of another instance. */
static bool run_visit(void *context, const struct meta_row *row, struct bytes encoded)
{
    struct reading *reading = (struct reading *)context;

    while (reading->id < reading->end && *reading->id < id_of(row))
        reading->id++;
    if (reading->id == reading->end || *reading->id != id_of(row))
        return false;
    reading->is_stopped = !reading->visit(reading->context, row, encoded);
    return !reading->is_stopped;
}

enum status store_instance_each(struct store *store, enum meta_table table,
    struct instance_id instance, uint64_t *a, uint64_t *b, store_visit visit, void *context,
    bool *is_done)
{
    enum meta_table listed = table == META_TABLE_SEGMENT ? META_TABLE_SHARD : table;
    struct reading reading = { &instance.value, &instance.value + 1, visit, context, false };
    bool is_table_done = false;

    if (instance.value == 0 || table == META_TABLE_CLUSTER || table == META_TABLE_NODE)
        return store_each(store, table, a, b, visit, context, is_done);
    if (table != META_TABLE_INSTANCE) {
        TRY(ids_load(store, listed));
        const struct store_ids *list = ids_find(store, (struct ids_key){ listed, instance.value });

        reading.id = list == NULL ? reading.end : list->ids + ids_search(list, *a);
        reading.end = list == NULL ? reading.end : list->ids + list->count;
    }
    while (reading.id < reading.end && !reading.is_stopped && !is_table_done) {
        if (*a < *reading.id) {
            *a = *reading.id;
            *b = 0;
        }
        TRY(store_each(store, table, a, b, run_visit, &reading, &is_table_done));
    }
    *is_done = !reading.is_stopped;
    return STATUS_OK;
}

struct whole {
    store_row_visit visit;
    void *context;
};

static bool whole_visit(void *context, const struct meta_row *row, UNUSED struct bytes encoded)
{
    const struct whole *whole = (const struct whole *)context;

    return whole->visit(whole->context, row);
}

enum status store_instance_all(struct store *store, enum meta_table table,
    struct instance_id instance, store_row_visit visit, void *context)
{
    struct whole whole = { visit, context };
    uint64_t a = 0, b = 0;
    bool is_done;

    return store_instance_each(store, table, instance, &a, &b, whole_visit, &whole, &is_done);
}

enum status store_instance_shard(struct store *store, struct arena *arena,
    struct instance_id instance, uint32_t number, struct meta_row *out)
{
    TRY(ids_load(store, META_TABLE_SHARD));
    const struct store_ids *list =
        ids_find(store, (struct ids_key){ META_TABLE_SHARD, instance.value });
    if (list == NULL || number >= list->count)
        return STATUS_NOT_FOUND;
    return store_get(store, arena, META_TABLE_SHARD, list->ids[number], 0, out);
}
