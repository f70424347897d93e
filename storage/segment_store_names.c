/* What metadata no longer needs, or no longer names. Tombstones delete, absence does not (I10);
 * but a node that was away for long gets a snapshot, and a snapshot has no tombstones. It has the
 * epoch of each shard and the number of its next segment, and what is opened later has an epoch
 * that is not lower, and in the same epoch at least the number of the last one, whose place it may
 * take when that is empty. So a segment before these that is not in the snapshot was there and is
 * deleted. Of an older state of metadata (a voter behind, a backup put back) the same is true:
 * nothing newer is touched. */
#include "storage/segment_store_private.h"

void segment_store_names_begin(struct segment_store *store)
{
    store->snapshot++;
    store->is_naming = true;
    segment_store_shards_clear(store);
}

void segment_store_names_shard(
    struct segment_store *store, struct shard_id shard, uint64_t epoch, uint32_t next_seq)
{
    struct fence *fence = segment_table_fence(&store->table, shard);

    segment_store_shards_add(store, shard);
    if (fence == NULL)
        return;
    fence->snapshot = store->snapshot;
    fence->named_epoch = epoch;
    fence->next_seq = next_seq;
}

static bool is_before(const struct segment_id *id, const struct fence *fence)
{
    return id->epoch < fence->named_epoch ||
           (id->epoch == fence->named_epoch && id->seq + 1 < fence->next_seq);
}

void segment_store_names_segment(struct segment_store *store, struct segment_id id)
{
    struct segment *segment = segment_table_find(&store->table, id);

    if (segment != NULL)
        segment->snapshot = store->snapshot;
}

static void trim_to(struct segment_store *store, struct segment *segment, uint64_t position)
{
    if (!segment->is_deleted && position > segment->base + segment->first &&
        segment->first < segment->durable)
        segment_store_trim_segment(
            store, segment, u64_min(position - segment->base, segment->durable));
}

void segment_store_names_trim(struct segment_store *store, struct shard_id shard, uint64_t position)
{
    if (store->is_naming)
        return; /* a snapshot names all shards: its end goes through the segments once */
    for (struct segment *segment = store->table.segments, *next; segment != NULL; segment = next) {
        next = (struct segment *)segment->hh.next;
        if (segment->id.shard.value == shard.value)
            trim_to(store, segment, position);
    }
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
            fence->snapshot != store->snapshot || !is_before(&segment->id, fence))
            continue;
        segment_store_delete(store, segment->id);
        count++;
    }
    store->is_naming = false;
    if (count > 0)
        LOG_EVENT(store->env, LOG_INFO, "segments.forgotten", "count=%u", count);
}
