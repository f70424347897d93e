/* An instance goes in steps, for it may have more rows than one command should change.
 *
 * The first step takes what makes it reachable: its row, its users and its shards. From then on the
 * name is free, and no command finds a way to what is left. That is garbage: topics and groups
 * whose instance is not there, segments whose shard is not. A sweep goes through these tables,
 * SWEEP_ROWS_MAX rows a command. Its place is in the cluster's row, so any leader goes on with it.
 * Ids are never given twice: nothing new can be taken for garbage.
 *
 * The cluster's row also keeps the highest id of a deleted shard. A storage node that was away gets
 * no tombstones, and tells by it a deleted shard from one that metadata has not come to yet. */
#include "meta/state/fsm_call.h"

#define SWEEP_ROWS_MAX 1024u
#define BATCH_ROWS_MAX 1024u

static_assert(SHARDS_PER_INSTANCE_MAX <= BATCH_ROWS_MAX, "the shards are one batch");
static_assert(SWEEP_ROWS_MAX <= BATCH_ROWS_MAX, "a step is one batch");
static_assert(META_TABLE_TOPIC == META_TABLE_SEGMENT + 1, "the sweep's order");
static_assert(META_TABLE_GROUP == META_TABLE_TOPIC + 1, "the sweep's order");

/* Rows are copied first and deleted afterwards: a visitor may not write. */
struct batch {
    struct fsm_call *call;
    struct instance_id instance;       /* of the rows that are wanted; 0: all are */
    struct bytes rows[BATCH_ROWS_MAX]; /* encoded, in the arena */
    uint32_t count, count_max;
    bool is_short; /* of memory */
};

/* The id of the row that this one cannot be without: a segment's shard, else the instance. */
static uint64_t parent_of(const struct meta_row *row)
{
    ASSERT(row->table > META_TABLE_INSTANCE); /* the others have no parent */
    return row->table == META_TABLE_SEGMENT ? row->segment.id.shard.value
                                            : meta_row_instance(row).value;
}

static bool batch_visit(void *context, const struct meta_row *row, struct bytes encoded)
{
    struct batch *batch = (struct batch *)context;

    if (batch->instance.value != 0 && parent_of(row) != batch->instance.value)
        return true;
    batch->rows[batch->count] = arena_copy(batch->call->arena, encoded);
    batch->is_short = batch->rows[batch->count++].base == NULL;
    return !batch->is_short && batch->count < batch->count_max;
}

/* From the id *a on; it is the id of the last row that was looked at afterwards. */
static MUST_USE enum status batch_load(
    struct batch *batch, enum meta_table table, uint64_t *a, bool *is_done)
{
    uint64_t b = 0;

    batch->count = 0;
    TRY(store_each(batch->call->store, table, a, &b, batch_visit, batch, is_done));
    return batch->is_short ? STATUS_NO_MEMORY : STATUS_OK;
}

static MUST_USE enum status batch_row(const struct batch *batch, uint32_t i, struct meta_row *out)
{
    struct reader in = { batch->rows[i] };

    return meta_row_decode(&in, out);
}

static MUST_USE enum status row_delete(struct fsm_call *call, struct meta_row *row)
{
    row->deleted = true;
    if (row->table == META_TABLE_SEGMENT)
        row->segment.state = META_SEGMENT_TRIMMED;
    if (row->table == META_TABLE_USER) /* watchers get all rows of a command in one message */
        row->user.networks = row->user.rules = BYTES_NONE;
    meta_row_hide_secrets(row);
    return store_put(call->store, row);
}

/* ---- the first step -------------------------------------------------------------------------- */

/* All rows of a table that belong to the batch's instance; there are few of them. */
static MUST_USE enum status delete_own(
    struct batch *batch, enum meta_table table, struct meta_cluster *cluster)
{
    uint64_t a = 0;

    batch->count_max = BATCH_ROWS_MAX;
    for (bool is_done = false; !is_done;) {
        TRY(batch_load(batch, table, &a, &is_done));
        for (uint32_t i = 0; i < batch->count; i++) {
            struct meta_row row;

            TRY(batch_row(batch, i, &row));
            TRY(row_delete(batch->call, &row));
            if (table == META_TABLE_SHARD)
                cluster->deleted_shard_max =
                    u64_max(cluster->deleted_shard_max, row.shard.id.value);
        }
    }
    return STATUS_OK;
}

/* By id and name: what a person has confirmed is not a later instance of that name. */
static MUST_USE enum status delete_first(struct batch *batch, struct meta_cluster *cluster)
{
    struct fsm_call *call = batch->call;
    const struct meta_instance *asked = &call->command->row.instance;
    struct meta_row row;

    enum status status =
        store_get(call->store, call->arena, META_TABLE_INSTANCE, asked->id.value, 0, &row);
    if (status == STATUS_NOT_FOUND ||
        (status == STATUS_OK && !bytes_equal(row.instance.name, asked->name)))
        return fsm_call_refuse(call, STATUS_NOT_FOUND,
            "there is no instance %.*s with the id %llu; `tidectl instance list` shows all",
            FSM_NAME(asked->name), (unsigned long long)asked->id.value);
    TRY(status);
    TRY(row_delete(call, &row));
    fsm_call_add(call, &row);
    TRY(fsm_call_forget_counts(call, asked->id));
    TRY(fsm_mirror_states_remove(call, asked->id));
    batch->instance = asked->id;
    TRY(delete_own(batch, META_TABLE_USER, cluster));
    TRY(delete_own(batch, META_TABLE_SHARD, cluster));
    batch->instance.value = 0;
    cluster->sweep_table = META_TABLE_SEGMENT; /* one that was under way begins again */
    cluster->sweep_id = 0;
    return STATUS_OK;
}

/* ---- the sweep ------------------------------------------------------------------------------- */

/* *is_garbage: of the batch's last row. */
static MUST_USE enum status sweep_batch(struct batch *batch, bool *is_garbage)
{
    struct fsm_call *call = batch->call;
    uint64_t known = 0; /* rows of one parent mostly stand together */

    *is_garbage = false;
    for (uint32_t i = 0; i < batch->count; i++) {
        struct meta_row row, parent;

        TRY(batch_row(batch, i, &row));
        if (parent_of(&row) != known) {
            known = parent_of(&row);
            enum status status = store_get(call->store, call->arena,
                row.table == META_TABLE_SEGMENT ? META_TABLE_SHARD : META_TABLE_INSTANCE, known, 0,
                &parent);
            if (status != STATUS_OK && status != STATUS_NOT_FOUND)
                return status;
            *is_garbage = status == STATUS_NOT_FOUND;
        }
        if (*is_garbage)
            TRY(row_delete(call, &row));
    }
    return STATUS_OK;
}

static MUST_USE enum status sweep(struct batch *batch, struct meta_cluster *cluster)
{
    batch->count_max = SWEEP_ROWS_MAX;
    while (cluster->sweep_table != 0 && batch->count_max > 0) {
        enum meta_table table = (enum meta_table)u32_max(cluster->sweep_table, META_TABLE_SEGMENT);
        bool is_done, is_garbage;

        TRY(batch_load(batch, table, &cluster->sweep_id, &is_done));
        TRY(sweep_batch(batch, &is_garbage));
        batch->count_max -= batch->count;
        if (is_done) {
            cluster->sweep_table = table == META_TABLE_GROUP ? 0 : (uint8_t)(table + 1);
            cluster->sweep_id = 0;
        } else if (!is_garbage) {
            cluster->sweep_id++; /* past all segments of a shard that is there */
        }
    }
    return STATUS_OK;
}

enum status fsm_instance_delete(struct fsm_call *call)
{
    const struct meta_row *asked = &call->command->row;
    struct meta_row cluster;

    if (asked->table != META_TABLE_INSTANCE)
        return fsm_call_refuse(call, STATUS_INVALID, "the instance is not named");
    TRY(fsm_restore_check_none(call));
    TRY(fsm_call_get(call, META_TABLE_CLUSTER, 1, &cluster));
    struct batch *batch = (struct batch *)arena_alloc(call->arena, sizeof(*batch));
    if (batch == NULL)
        return STATUS_NO_MEMORY;
    batch->call = call;
    if (asked->instance.id.value != 0 || asked->instance.name.size_bytes > 0)
        TRY(delete_first(batch, &cluster.cluster));
    else if (cluster.cluster.sweep_table == 0)
        return fsm_call_unchanged(call, NULL);
    TRY(sweep(batch, &cluster.cluster));
    return fsm_call_put(call, &cluster);
}
