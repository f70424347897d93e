/* What owners ask while the power is on, and what they make of the answers. */
#include "base/assert.h"
#include "base/list.h"
#include "storage/tests/cut_private.h"

struct cut_op *cut_op_new(struct cut_run *run, enum op_kind kind)
{
    struct cut_op *op = (struct cut_op *)mem_alloc(&run->model.mem, sizeof(struct cut_op));

    op->run = run;
    op->kind = kind;
    DL_APPEND(run->ops, op);
    run->op_count++;
    return op;
}

void cut_op_free(struct cut_op *op)
{
    struct cut_run *run = op->run;

    DL_DELETE(run->ops, op);
    run->op_count--;
    for (unsigned i = 0; i < MODEL_SHARDS; i++)
        mem_free(&run->model.mem, op->buffers[i]);
    mem_free(&run->model.mem, op);
}

static struct model_shard *shard_of(struct cut_run *run, struct shard_id id)
{
    return &run->model.shards[id.value - 100];
}

static void take_append(struct cut_run *run, const struct storage_append_part *part,
    const struct storage_append_result *result)
{
    struct model_shard *shard = shard_of(run, part->segment.shard);
    struct model_segment *segment = model_current(shard);

    shard->outstanding--;
    if (segment == NULL || !segment_equal(segment->id, part->segment))
        return;
    if (result->status == STATUS_OK) {
        run->result->acks++;
        segment->is_created = true;
        if (result->durable_length > segment->made)
            cut_fail(run, "more durable than sent: %llu of %llu",
                (unsigned long long)result->durable_length, (unsigned long long)segment->made);
        if (part->count > 0 && result->durable_length < part->first + part->count)
            cut_fail(run, "OK below its end: %llu", (unsigned long long)result->durable_length);
        segment->acked = u64_max(segment->acked, result->durable_length);
        if (part->count == 0) /* an announcement: journaled, whatever was there */
            segment->lac_acked = u64_max(segment->lac_acked, part->lac);
        return;
    }
    if (result->status == STATUS_GAP && result->durable_length >= segment->acked) {
        if (shard->outstanding == 0)
            shard->next = result->durable_length;
        return;
    }
    if (result->status == STATUS_OVERLOAD || result->status == STATUS_FULL) {
        run->result->refused_full += result->status == STATUS_FULL;
        if (shard->outstanding == 0)
            shard->next = segment->acked;
        return;
    }
    if (result->status == STATUS_FENCED || result->status == STATUS_IO)
        return; /* a later epoch of ours; the power is going */
    cut_fail(run, "append of %llu+%u answered %s with %llu of %llu acknowledged",
        (unsigned long long)part->first, part->count, status_name(result->status),
        (unsigned long long)result->durable_length, (unsigned long long)segment->acked);
}

static void on_append(struct segment_store_append *append)
{
    struct cut_op *op = (struct cut_op *)append->context;

    for (uint32_t i = 0; i < append->part_count; i++)
        take_append(op->run, &op->parts[i], &op->results[i]);
    cut_op_free(op);
}

static void make_part(struct cut_run *run, struct cut_op *op, struct model_shard *shard)
{
    struct model_segment *segment = model_current(shard);
    uint32_t slot = op->append.part_count;
    struct storage_append_part *part = &op->parts[slot];
    uint32_t count = cut_chance(run, 150) ? 0 : (uint32_t)cut_draw(run, 1, 3);
    size_t used = 0;

    *part = (struct storage_append_part){
        .segment = segment->id,
        .owner = shard->owner,
        .epoch = shard->epoch,
        .first = shard->next,
        .lac = segment->acked,
        .base = segment->base,
        .replica_count = segment->replica_count,
    };
    op->buffers[slot] = (uint8_t *)mem_alloc(&run->model.mem, 0);
    for (uint32_t i = 0; i < count && shard->next < MODEL_BLOCKS - 1; i++) {
        struct model_block *block = model_block(&run->model, segment, shard->next);

        op->buffers[slot] =
            (uint8_t *)mem_realloc(&run->model.mem, op->buffers[slot], used + block->size_bytes);
        memcpy(op->buffers[slot] + used, block->bytes, block->size_bytes);
        used += block->size_bytes;
        part->count++;
        shard->next++;
    }
    part->chain_prev = part->first == 0 ? 0 : segment->blocks[part->first - 1].chain;
    part->blocks = bytes_make(op->buffers[slot], used);
    shard->outstanding++;
    op->append.part_count++;
}

void cut_op_append(struct cut_run *run)
{
    struct cut_op *op = cut_op_new(run, OP_APPEND);

    for (unsigned s = 0; s < MODEL_SHARDS; s++) {
        struct model_shard *shard = &run->model.shards[s];

        if (shard->state == MODEL_SERVING && shard->outstanding < 4 && cut_chance(run, 600))
            make_part(run, op, shard);
    }
    if (op->append.part_count == 0) {
        cut_op_free(op);
        return;
    }
    run->result->appends += op->append.part_count;
    op->append.parts = op->parts;
    op->append.results = op->results;
    op->append.done = on_append;
    op->append.context = op;
    segment_store_append(run->store, &op->append);
}

/* The fence's answer is the recovery read: seal the last segment there, open the next. */
static void on_fence(struct segment_store_fence *fence)
{
    struct cut_op *op = (struct cut_op *)fence->context;
    struct cut_run *run = op->run;
    struct storage_fence_result *result = &op->fence_result;
    struct model_shard *shard = shard_of(run, op->fence_part.shard);
    struct model_segment *segment = model_current(shard);

    if (result->status != STATUS_OK) {
        if (result->status != STATUS_IO)
            cut_fail(run, "fence answered %s", status_name(result->status));
        cut_op_free(op);
        return;
    }
    shard->fence_acked = u64_max(shard->fence_acked, op->fence_part.epoch);
    uint64_t base = 0;
    if (segment != NULL) {
        if (result->durable_length < segment->acked)
            cut_fail(run, "fence found %llu of %llu", (unsigned long long)result->durable_length,
                (unsigned long long)segment->acked);
        if (result->durable_length > 0 &&
            result->chain != segment->blocks[result->durable_length - 1].chain)
            cut_fail(run, "another chain at %llu", (unsigned long long)result->durable_length);
        segment->is_created = true;
        segment->acked = segment->sealed_length = result->durable_length;
        segment->seal_index = ++run->model.meta_index;
        segment->was_cut = false;
        base = segment->base + segment->sealed_length;
        if (cut_chance(run, 800))
            segment_store_seal(
                run->store, segment->id, segment->sealed_length, segment->seal_index);
        run->result->seals++;
    }
    shard->state = MODEL_SERVING;
    shard->next = 0;
    shard->outstanding = 0;
    if (shard->segment_count < MODEL_SEGMENTS)
        model_segment_add(&run->model, shard, base);
    cut_op_free(op);
}

void cut_op_fence(struct cut_run *run, struct model_shard *shard)
{
    struct cut_op *op = cut_op_new(run, OP_FENCE);
    struct model_segment *segment = model_current(shard);

    shard->epoch++;
    prng_fill(&run->model.prng, shard->owner.node.bytes, sizeof(shard->owner.node.bytes));
    shard->owner.incarnation++;
    shard->state = MODEL_FENCING;
    op->fence_part = (struct storage_fence_part){
        .shard = shard->id,
        .epoch = shard->epoch,
        .owner = shard->owner,
        .has_segment = segment != NULL,
    };
    if (segment != NULL) {
        op->fence_part.segment = segment->id;
        op->fence_part.base = segment->base;
        op->fence_part.replica_count = segment->replica_count;
    }
    op->fence = (struct segment_store_fence){
        .parts = &op->fence_part,
        .part_count = 1,
        .results = &op->fence_result,
        .done = on_fence,
        .context = op,
    };
    run->result->fences++;
    segment_store_fence(run->store, &op->fence);
}

void cut_op_trim(struct cut_run *run, struct model_shard *shard)
{
    struct model_segment *segment = model_current(shard);

    if (segment == NULL)
        return;
    uint64_t end = segment->base + segment->acked;
    if (end <= shard->trim)
        return;
    shard->trim = cut_draw(run, shard->trim, end);
    for (uint32_t i = 0; i < shard->segment_count; i++) {
        segment = &shard->segments[i];
        if (shard->trim > segment->base)
            segment->trim = u64_min(shard->trim - segment->base, segment->acked);
    }
    run->result->trims++;
    segment_store_trim(run->store, shard->id, shard->trim);
    segment = &shard->segments[cut_draw(run, 0, shard->segment_count - 1)];
    if (segment->sealed_length != SEGMENT_OPEN && segment->trim == segment->sealed_length) {
        segment->is_deleted = true;
        run->result->deletes++;
        segment_store_delete(run->store, segment->id);
    }
}

static void check_blocks(struct cut_run *run, struct cut_op *op)
{
    struct segment_store_read *read = &op->read;
    struct model_shard *shard = shard_of(run, read->request.segment.shard);
    struct model_segment *segment = NULL;
    struct bytes rest = read->result.blocks;

    for (uint32_t i = 0; i < shard->segment_count; i++) {
        if (segment_equal(shard->segments[i].id, read->request.segment))
            segment = &shard->segments[i];
    }
    if (segment == NULL || read->result.count == 0) {
        cut_fail(run, "a read of nothing");
        return;
    }
    for (uint32_t i = 0; i < read->result.count; i++) {
        uint64_t index = read->request.index + i;

        if (index >= segment->made || rest.size_bytes < segment->blocks[index].size_bytes ||
            memcmp(rest.base, segment->blocks[index].bytes, segment->blocks[index].size_bytes) !=
                0) {
            cut_fail(run, "block %llu is not what was sent", (unsigned long long)index);
            return;
        }
        size_t size_bytes = segment->blocks[index].size_bytes;
        rest = bytes_make(rest.base + size_bytes, rest.size_bytes - size_bytes);
    }
    run->result->blocks_read += read->result.count;
}

void cut_op_on_read(struct segment_store_read *read)
{
    struct cut_op *op = (struct cut_op *)read->context;
    struct cut_run *run = op->run;

    run->is_done = true;
    run->status = read->status;
    if (read->status == STATUS_OK)
        check_blocks(run, op);
    else if (read->status == STATUS_CORRUPT && !run->has_rot)
        cut_fail(run, "corrupt without rot at %llu", (unsigned long long)read->request.index);
    /* the caller looks at status and count, then frees */
}
