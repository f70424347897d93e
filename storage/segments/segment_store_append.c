/* APPEND: each part is judged at once, and journaled if it is accepted. The answer waits for the
 * journal (durable before answered). */
#include "base/assert.h"
#include "storage/segments/segment_store_private.h"

static void append_result(struct segment_store_append *op, uint32_t index, enum status status,
    const struct segment *segment, const struct fence *fence)
{
    struct storage_append_result *result = &op->results[index];

    *result = (struct storage_append_result){
        .status = status,
        .segment = op->parts[index].segment,
        .durable_length = segment == NULL ? 0 : segment_effective_length(segment),
        .epoch = fence == NULL ? 0 : fence->epoch,
        .health = (uint8_t)(segment == NULL ? STORAGE_CLEAN : segment->health),
        .is_nearly_full = segment_store_is_nearly_full(op->store),
    };
    if (status != STATUS_OK)
        op->store->stats.appends_refused++;
}

/* A refusal was judged when the request came: an answer that overtook this one may have said more
 * since, and an owner that hears less than it heard takes the disk for lost. */
static void append_refresh(struct segment_store_append *op)
{
    for (uint32_t i = 0; i < op->part_count; i++) {
        struct segment *segment = segment_table_find(&op->store->table, op->parts[i].segment);

        if (op->results[i].status != STATUS_OK && segment != NULL)
            op->results[i].durable_length = segment_effective_length(segment);
    }
}

static void append_finish(struct segment_store_append *op)
{
    append_refresh(op);
    metrics_histogram_add(&op->store->stats.append_ns, env_now_ns(op->store->env) - op->start_ns);
    mem_free(op->store->env->mem, op->items);
    op->done(op);
}

/* Blocks of a replica that was behind: perhaps no other trim comes. */
static void append_trim_late(struct segment_store *store, const struct journal_item *item)
{
    struct segment *segment = item->segment;

    if (item->status == STATUS_OK && item->count > 0 && !segment->is_deleted &&
        segment->base + item->first < item->fence->trim)
        segment_store_trim_segment(
            store, segment, u64_min(item->fence->trim - segment->base, segment->durable));
}

/* What is sent twice is written, and counted, once. */
static void append_count_copy(
    const struct segment_store_append *op, const struct journal_item *item)
{
    if (item->status != STATUS_OK || item->count == 0)
        return;
    if (op->is_repair)
        op->store->stats.moved_bytes += item->blocks.size_bytes;
    else if (item->is_copy)
        op->store->stats.recovered_bytes += item->blocks.size_bytes;
}

static void append_on_item(struct journal_item *item)
{
    struct segment_store_part *part = CONTAINER_OF(item, struct segment_store_part, item);
    struct segment_store_append *op = (struct segment_store_append *)item->context;
    enum status status = item->status;

    if (part->charge.size_bytes > 0)
        fair_ledger_remove(&op->store->queued, op->store->env->mem, part->charge.instance.value,
            part->charge.size_bytes);
    /* A resend's original may have been given back. */
    if (status == STATUS_OK && item->segment->durable < part->needed &&
        item->segment->health == STORAGE_CLEAN)
        status = STATUS_FULL;
    /* Seal covers acks: a later owner has ended the segment below it meanwhile. */
    if (status == STATUS_OK && item->segment->sealed_length < part->needed)
        status = STATUS_SEALED;
    append_result(op, part->index, status, item->segment, item->fence);
    append_count_copy(op, item);
    append_trim_late(op->store, item);
    if (--op->pending_count == 0)
        append_finish(op);
}

static void append_on_deferred(struct env_req *req)
{
    struct segment_store_append *op = CONTAINER_OF(req, struct segment_store_append, req);

    if (--op->pending_count == 0)
        append_finish(op);
}

void segment_store_append(struct segment_store *store, struct segment_store_append *op)
{
    ASSERT(op->part_count > 0);
    ASSERT(op->part_count <= STORAGE_PARTS_MAX);
    op->store = store;
    op->start_ns = env_now_ns(store->env);
    op->items = (struct segment_store_part *)mem_alloc(
        store->env->mem, op->part_count * sizeof(struct segment_store_part));
    op->pending_count = 1; /* the deferred end: never from inside submit */
    for (uint32_t i = 0; i < op->part_count; i++) {
        const struct storage_append_part *part = &op->parts[i];
        struct segment_store_part *own = &op->items[i];
        struct segment_accepted accepted = { 0 };
        /* It says nothing new: an owner asks whether there is space again. */
        bool is_question = part->count == 0 && part->lac == 0 &&
                           segment_table_find(&store->table, part->segment) != NULL;

        store->stats.appends++;
        struct segment_limits limits = segment_store_limits(store);
        limits.is_repair = op->is_repair;
        if (!op->is_repair && !segment_store_share_admit_append(store, part, &own->charge))
            limits.has_queue_space = false;
        enum status status = segment_store_shards_is_deleted(store, part->segment.shard)
                                 ? STATUS_FENCED
                                 : segment_rules_append(&store->table, part, &limits, &accepted);
        if (status != STATUS_OK) {
            if (accepted.wanted != NULL) /* the owner sends it again */
                segment_store_rows_want(store, accepted.wanted);
            append_result(op, i, status, accepted.segment, accepted.fence);
            continue;
        }
        own->index = i;
        own->needed = part->first + part->count;
        own->item = (struct journal_item){
            .type = is_question || (accepted.count == 0 && part->count > 0) ? JOURNAL_ITEM_WAIT
                                                                            : JOURNAL_ITEM_APPEND,
            .segment = accepted.segment,
            .fence = accepted.fence,
            .first = accepted.first,
            .count = accepted.count,
            .lac = part->lac,
            .blocks = accepted.count == 0 ? BYTES_NONE : accepted.blocks,
            .is_copy = segment_rules_is_copy(part),
            .done = append_on_item,
            .context = op,
        };
        if (own->charge.size_bytes > 0)
            fair_ledger_add(&store->queued, store->env->mem, own->charge.instance.value,
                own->charge.size_bytes);
        op->pending_count++;
        journal_submit(&store->journal, &own->item);
    }
    env_defer(store->env, &op->req, append_on_deferred);
    segment_store_move_on_append(store);
}
