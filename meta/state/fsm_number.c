/* Gives topics and groups their numbers. The id of a classic client's message contains the number,
 * so a stale id could find a message of another topic once the number is reused. Therefore unused
 * numbers are given out first, and then the one that has been free for the longest time.
 *
 * Each instance has one pool for topics and one for groups. A pool is an item:
 *
 *   issued_max u16, then each freed number u16, oldest first
 *
 * Invariant: each number from 1 to issued_max belongs to exactly one row, or is in the freed list.
 *
 * A row has no number if it is older than FORMAT_CLASSIC, or if its pool was empty. The leader then
 * sends NUMBER_ASSIGN until a search has passed through both tables. The position of the search is
 * in the cluster's row, so the next leader continues it. */
#include "meta/state/fsm_call.h"

#define STEP_VISITS_MAX 2048u
#define STEP_ROWS_MAX   256u

struct number_pool {
    uint64_t key;
    uint32_t freed_count;
    uint16_t issued_max;
    uint16_t freed[META_NUMBER_MAX];
};

/* ---- pools ----------------------------------------------------------------------------------- */

static uint64_t pool_key(struct instance_id instance, enum meta_table table)
{
    return 2 * instance.value + (table == META_TABLE_GROUP);
}

static uint32_t *number_of(struct meta_row *row)
{
    return row->table == META_TABLE_TOPIC ? &row->topic.number : &row->group.number;
}

static MUST_USE enum status pool_load(
    struct fsm_call *call, const struct meta_row *row, struct number_pool *pool)
{
    struct reader in;

    pool->key = pool_key(meta_row_instance(row), row->table);
    pool->freed_count = 0;
    pool->issued_max = 0;
    enum status status =
        store_item_get(call->store, call->arena, STORE_KIND_NUMBERS, pool->key, &in.rest);
    if (status != STATUS_OK)
        return status == STATUS_NOT_FOUND ? STATUS_OK : status;
    if (reader_u16_le(&in, &pool->issued_max) != STATUS_OK || pool->issued_max > META_NUMBER_MAX)
        return STATUS_CORRUPT;
    while (reader_left(&in) > 0) {
        if (pool->freed_count == pool->issued_max ||
            reader_u16_le(&in, &pool->freed[pool->freed_count++]) != STATUS_OK)
            return STATUS_CORRUPT;
    }
    return STATUS_OK;
}

static MUST_USE enum status pool_save(struct fsm_call *call, const struct number_pool *pool)
{
    size_t size_bytes = sizeof(uint16_t) * (1 + pool->freed_count);
    void *bytes = arena_alloc(call->arena, size_bytes);

    if (bytes == NULL)
        return STATUS_NO_MEMORY;
    struct writer out = writer_make(bytes, size_bytes);
    writer_u16_le(&out, pool->issued_max);
    for (uint32_t i = 0; i < pool->freed_count; i++)
        writer_u16_le(&out, pool->freed[i]);
    return store_item_put(call->store, STORE_KIND_NUMBERS, pool->key, writer_slice(&out));
}

static bool pool_is_empty(const struct number_pool *pool)
{
    return pool->issued_max == META_NUMBER_MAX && pool->freed_count == 0;
}

/* Takes `number` out of the pool. Returns false if a row has it, or if it is out of range. */
static bool pool_take(struct number_pool *pool, uint32_t number)
{
    if (number > META_NUMBER_MAX)
        return false;
    while (pool->issued_max < number)
        pool->freed[pool->freed_count++] = ++pool->issued_max;
    for (uint32_t i = 0; i < pool->freed_count; i++) {
        if (pool->freed[i] != number)
            continue;
        pool->freed_count--;
        memmove(pool->freed + i, pool->freed + i + 1, (pool->freed_count - i) * sizeof(uint16_t));
        return true;
    }
    return false;
}

/* ---- rows that come and go ------------------------------------------------------------------- */

enum status fsm_number_give(struct fsm_call *call, struct meta_row *row)
{
    struct number_pool pool;

    *number_of(row) = 0;
    if (call->format < FORMAT_CLASSIC)
        return STATUS_OK;
    TRY(pool_load(call, row, &pool));
    if (pool_is_empty(&pool))
        return STATUS_OK;
    uint32_t number = pool.issued_max < META_NUMBER_MAX ? pool.issued_max + 1u : pool.freed[0];
    if (!pool_take(&pool, number))
        return STATUS_CORRUPT;
    *number_of(row) = number;
    return pool_save(call, &pool);
}

enum status fsm_number_keep(struct fsm_call *call, struct meta_row *row)
{
    struct number_pool pool;

    if (call->format < FORMAT_CLASSIC) /* a recovery may have lost the finalization */
        *number_of(row) = 0;
    if (*number_of(row) == 0)
        return STATUS_OK;
    TRY(pool_load(call, row, &pool));
    if (pool_take(&pool, *number_of(row)))
        return pool_save(call, &pool);
    *number_of(row) = 0;
    return STATUS_OK;
}

/* The rows of a deleted instance outlive its pools until the sweep, and a delayed command may still
 * name them. For any other row, a number that its pool has not issued means damage. */
static MUST_USE enum status check_is_garbage(struct fsm_call *call, const struct meta_row *row)
{
    struct meta_row instance;
    enum status status = store_get(
        call->store, call->arena, META_TABLE_INSTANCE, meta_row_instance(row).value, 0, &instance);

    if (status == STATUS_NOT_FOUND)
        return STATUS_OK;
    return status == STATUS_OK ? STATUS_CORRUPT : status;
}

enum status fsm_number_release(struct fsm_call *call, struct meta_row *row)
{
    struct number_pool pool;

    if (*number_of(row) == 0)
        return STATUS_OK;
    TRY(pool_load(call, row, &pool));
    if (pool.freed_count == pool.issued_max)
        return check_is_garbage(call, row);
    if (pool_is_empty(&pool)) /* another row may be waiting for this number */
        TRY(fsm_number_start_search(call));
    pool.freed[pool.freed_count++] = (uint16_t)*number_of(row);
    return pool_save(call, &pool);
}

enum status fsm_number_forget(struct fsm_call *call, struct instance_id instance)
{
    if (call->format < FORMAT_CLASSIC)
        return STATUS_OK;
    TRY(store_item_put(
        call->store, STORE_KIND_NUMBERS, pool_key(instance, META_TABLE_TOPIC), BYTES_NONE));
    return store_item_put(
        call->store, STORE_KIND_NUMBERS, pool_key(instance, META_TABLE_GROUP), BYTES_NONE);
}

/* ---- the search for rows without a number ---------------------------------------------------- */

static MUST_USE enum status move_search(struct fsm_call *call, uint8_t table, uint64_t id)
{
    struct meta_row row;

    TRY(store_get(call->store, call->arena, META_TABLE_CLUSTER, 1, 0, &row));
    row.cluster.numbering_table = table;
    row.cluster.numbering_id = id;
    return store_put(call->store, &row);
}

enum status fsm_number_start_search(struct fsm_call *call)
{
    return call->format < FORMAT_CLASSIC ? STATUS_OK : move_search(call, META_TABLE_TOPIC, 0);
}

/* The ids are collected first, because a visitor may not write. */
struct search_step {
    uint64_t ids[STEP_ROWS_MAX];
    uint32_t id_count, visit_count;
};

static bool search_visit(void *context, const struct meta_row *row, UNUSED struct bytes encoded)
{
    struct search_step *step = (struct search_step *)context;
    bool is_topic = row->table == META_TABLE_TOPIC;

    if ((is_topic ? row->topic.number : row->group.number) == 0)
        step->ids[step->id_count++] = is_topic ? row->topic.id.value : row->group.id.value;
    step->visit_count++;
    return step->id_count < STEP_ROWS_MAX && step->visit_count < STEP_VISITS_MAX;
}

/* Skips a row without an instance. Its instance was deleted, or is still being restored; in the
 * second case, the search starts again when the instance is complete. */
static MUST_USE enum status number_row(struct fsm_call *call, enum meta_table table, uint64_t id)
{
    struct meta_row row, instance;

    TRY(store_get(call->store, call->arena, table, id, 0, &row));
    enum status status = store_get(
        call->store, call->arena, META_TABLE_INSTANCE, meta_row_instance(&row).value, 0, &instance);
    if (status != STATUS_OK)
        return status == STATUS_NOT_FOUND ? STATUS_OK : status;
    TRY(fsm_number_give(call, &row));
    return *number_of(&row) == 0 ? STATUS_OK : store_put(call->store, &row);
}

enum status fsm_number_assign(struct fsm_call *call)
{
    struct search_step step = { .id_count = 0 };
    struct meta_row cluster;
    uint64_t unused_key = 0;
    bool is_done;

    TRY(fsm_call_get(call, META_TABLE_CLUSTER, 1, &cluster));
    if (cluster.cluster.numbering_table == 0)
        return fsm_call_unchanged(call, NULL);
    enum meta_table table =
        cluster.cluster.numbering_table == META_TABLE_GROUP ? META_TABLE_GROUP : META_TABLE_TOPIC;
    uint64_t id = cluster.cluster.numbering_id;
    TRY(store_each(call->store, table, &id, &unused_key, search_visit, &step, &is_done));
    for (uint32_t i = 0; i < step.id_count; i++) {
        arena_reset(call->arena); /* each row copies its pool */
        TRY(number_row(call, table, step.ids[i]));
    }
    if (!is_done)
        return move_search(call, (uint8_t)table, id + 1);
    return move_search(call, table == META_TABLE_TOPIC ? META_TABLE_GROUP : 0, 0);
}
