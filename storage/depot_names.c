/* What metadata no longer needs, or no longer names. Tombstones delete, absence does not (I10);
 * but a node that was away for long gets a snapshot, and a snapshot has no tombstones. It has the
 * epoch of each shard and the number of its next segment, and what is opened later has an epoch
 * that is not lower, and in the same epoch at least the number of the last one, whose place it may
 * take when that is empty. So a segment before these that is not in the snapshot was there and is
 * deleted. Of an older state of metadata (a voter behind, a backup put back) the same is true:
 * nothing newer is touched. */
#include "storage/depot_private.h"

void depot_names_begin(struct depot *depot)
{
    depot->snapshot++;
    depot->is_naming = true;
    depot_shards_clear(depot);
}

void depot_names_shard(
    struct depot *depot, struct shard_id shard, uint64_t epoch, uint32_t next_seq)
{
    struct fence *fence = segment_table_fence(&depot->table, shard);

    depot_shards_add(depot, shard);
    if (fence == NULL)
        return;
    fence->snapshot = depot->snapshot;
    fence->named_epoch = epoch;
    fence->next_seq = next_seq;
}

static bool is_before(const struct segment_id *id, const struct fence *fence)
{
    return id->epoch < fence->named_epoch ||
           (id->epoch == fence->named_epoch && id->seq + 1 < fence->next_seq);
}

void depot_names_segment(struct depot *depot, struct segment_id id)
{
    struct segment *segment = segment_table_find(&depot->table, id);

    if (segment != NULL)
        segment->snapshot = depot->snapshot;
}

static void trim_to(struct depot *depot, struct segment *segment, uint64_t position)
{
    if (!segment->is_deleted && position > segment->base + segment->first &&
        segment->first < segment->durable)
        depot_trim_segment(depot, segment, u64_min(position - segment->base, segment->durable));
}

void depot_names_trim(struct depot *depot, struct shard_id shard, uint64_t position)
{
    if (depot->is_naming)
        return; /* a snapshot names all shards: depot_names_end() goes through the segments once */
    for (struct segment *segment = depot->table.segments, *next; segment != NULL; segment = next) {
        next = (struct segment *)segment->hh.next;
        if (segment->id.shard.value == shard.value)
            trim_to(depot, segment, position);
    }
}

void depot_names_end(struct depot *depot)
{
    struct segment *segment, *next;
    uint32_t count = 0;

    for (segment = depot->table.segments; segment != NULL; segment = next) {
        const struct fence *fence = segment_table_fence(&depot->table, segment->id.shard);

        next = (struct segment *)segment->hh.next;
        if (fence == NULL)
            continue;
        trim_to(depot, segment, fence->trim);
        if (segment->snapshot == depot->snapshot || segment->is_deleted ||
            fence->snapshot != depot->snapshot || !is_before(&segment->id, fence))
            continue;
        depot_delete(depot, segment->id);
        count++;
    }
    depot->is_naming = false;
    if (count > 0)
        LOG_EVENT(depot->env, LOG_INFO, "segments.forgotten", "count=%u", count);
}
