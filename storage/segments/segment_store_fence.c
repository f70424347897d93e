/* FENCE: a barrier (fence holds). The journal keeps order, so what was queued before it is durable
 * or given back when its own record is, and only then it is answered. */
#include "base/assert.h"
#include "storage/segments/segment_store_private.h"

static void fence_result(struct segment_store_fence *op, uint32_t index, enum status status,
    const struct segment *segment, const struct fence *fence)
{
    struct storage_fence_result *result = &op->results[index];

    *result = (struct storage_fence_result){
        .status = status,
        .shard = op->parts[index].shard,
        .epoch = fence == NULL ? 0 : fence->epoch,
    };
    if (segment == NULL)
        return;
    uint64_t length = segment_effective_length(segment);
    result->durable_length = length;
    result->suspect_length = u64_max(length, segment->suspect_length);
    result->chain = length < segment->first ? 0 : segment_chain(segment, length);
    result->lac_hint = segment->lac;
    result->health = (uint8_t)segment->health;
    result->cut_at_boot = segment->is_cut;
}

static void fence_finish(struct segment_store_fence *op)
{
    mem_free(op->store->env->mem, op->items);
    op->done(op);
}

static void fence_on_item(struct journal_item *item);

static void fence_on_rows(struct segment_store_rows *rows)
{
    struct segment_store_part *part = CONTAINER_OF(rows, struct segment_store_part, rows);
    struct segment_store_fence *op = (struct segment_store_fence *)part->item.context;

    /* It may have been deleted while they were read. */
    part->item.segment = segment_table_find(&op->store->table, op->parts[part->index].segment);
    if (rows->status != STATUS_OK)
        part->item.status = rows->status; /* to be asked again: no chain is another chain */
    else if (part->item.segment == NULL)
        part->item.status = STATUS_NOT_FOUND;
    fence_on_item(&part->item);
}

static void fence_on_item(struct journal_item *item)
{
    struct segment_store_part *part = CONTAINER_OF(item, struct segment_store_part, item);
    struct segment_store_fence *op = (struct segment_store_fence *)item->context;
    const struct segment *segment = item->status == STATUS_OK ? item->segment : NULL;
    uint64_t length = segment == NULL ? 0 : segment_effective_length(segment);
    enum status found = STATUS_OK;
    uint32_t chain;

    if (segment != NULL && length >= segment->first)
        found = segment_find_chain(segment, length, &chain, &part->rows.volume);
    if (found == STATUS_AGAIN && part->rows.done == NULL) {
        /* A seal may end a segment far below what is here: that chain stands in an old volume. */
        part->rows.done = fence_on_rows;
        segment_store_rows_load(op->store, &part->rows);
        return;
    }
    /* That block is lost here. No chain would look like another one, and close the shard: the other
     * replicas have it, and this one is asked again. */
    if (found == STATUS_CORRUPT && segment->sealed_length != SEGMENT_OPEN &&
        length > segment->first)
        item->status = STATUS_CORRUPT;
    if (!BUG(op->store->env, fence_not_barrier))
        fence_result(op, part->index, item->status, item->segment, item->fence);
    if (--op->pending_count == 0)
        fence_finish(op);
}

static void fence_on_deferred(struct env_req *req)
{
    struct segment_store_fence *op = CONTAINER_OF(req, struct segment_store_fence, req);

    if (--op->pending_count == 0)
        fence_finish(op);
}

void segment_store_fence(struct segment_store *store, struct segment_store_fence *op)
{
    ASSERT(op->part_count > 0);
    ASSERT(op->part_count <= STORAGE_PARTS_MAX);
    op->store = store;
    op->items = (struct segment_store_part *)mem_alloc(
        store->env->mem, op->part_count * sizeof(struct segment_store_part));
    op->pending_count = 1;
    for (uint32_t i = 0; i < op->part_count; i++) {
        struct segment_store_part *own = &op->items[i];
        struct segment_accepted accepted = { 0 };

        store->stats.fences++;
        const struct segment_limits limits = segment_store_limits(store);
        enum status status =
            segment_store_shards_is_deleted(store, op->parts[i].shard)
                ? STATUS_FENCED
                : segment_rules_fence(&store->table, &op->parts[i], &limits, &accepted);
        if (status != STATUS_OK) {
            fence_result(op, i, status, NULL, accepted.fence);
            continue;
        }
        own->index = i;
        own->item = (struct journal_item){
            .type = BUG(store->env, fence_not_synced) ? JOURNAL_ITEM_WAIT : JOURNAL_ITEM_FENCE,
            .segment = accepted.segment,
            .fence = accepted.fence,
            .done = fence_on_item,
            .context = op,
        };
        if (BUG(store->env, fence_not_barrier)) /* what is queued still counts as not there */
            fence_result(op, i, STATUS_OK, accepted.segment, accepted.fence);
        op->pending_count++;
        journal_submit(&store->journal, &own->item);
    }
    env_defer(store->env, &op->req, fence_on_deferred);
    segment_store_move_begin(store); /* on a full disk fences fill volumes, and nothing else does */
}
