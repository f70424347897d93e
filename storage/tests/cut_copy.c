/* Sealed segments of a further shard come to the node, go, and come again, while the power is cut.
 * Metadata is played here: each row has versions, and the node hears any of them at any time. What
 * must hold: while the last version has the node in the set, it has every block that is neither
 * trimmed nor given up. */
#include "base/assert.h"
#include "storage/tests/cut_private.h"

#define SEGMENTS     3u
#define VERSIONS_MAX 64u
#define LENGTH_MAX   12u

static const struct shard_id shard = { 200 };
static const struct uuid self = { { 7 } }, other = { { 8 } };

struct copy_segment {
    struct model_segment blocks;
    struct meta_segment rows[VERSIONS_MAX];
    uint32_t row_count;
    uint64_t reported; /* a set index, on its way; 0: none */
};

struct cut_copies {
    struct copy_segment segments[SEGMENTS];
    uint64_t trim, end;
    bool is_putting;
};

static struct meta_segment *last_row(struct copy_segment *segment)
{
    return &segment->rows[segment->row_count - 1];
}

static bool is_ours(struct copy_segment *segment)
{
    return uuid_equal(last_row(segment)->replicas[0], self);
}

static void make_segment(struct cut_run *run, struct copy_segment *segment, uint32_t seq)
{
    struct meta_segment *row = &segment->rows[segment->row_count++];

    *row = (struct meta_segment){ .id = { shard, 1, seq },
        .base = run->copies->end,
        .state = META_SEGMENT_SEALED,
        .length = cut_draw(run, 0, LENGTH_MAX),
        .seal_index = ++run->model.meta_index,
        .replica_count = cut_chance(run, 300) ? 1 : 3,
        .replicas = { other, { { 9 } }, { { 10 } } } };
    if (row->length > 0 && cut_chance(run, 300)) {
        row->lost_first = cut_draw(run, 0, row->length - 1);
        row->lost_end = cut_draw(run, row->lost_first + 1, row->length);
    }
    run->copies->end += row->length;
    segment->blocks = (struct model_segment){ .id = row->id,
        .base = row->base,
        .blocks = (struct model_block *)mem_alloc(
            &run->model.mem, LENGTH_MAX * sizeof(struct model_block)) };
    for (uint64_t i = 0; i < row->length; i++)
        (void)model_block(&run->model, &segment->blocks, i);
}

void cut_copy_free(struct cut_run *run)
{
    for (uint32_t i = 0; run->copies != NULL && i < SEGMENTS; i++) {
        struct model_segment *blocks = &run->copies->segments[i].blocks;

        for (uint64_t k = 0; k < blocks->made; k++)
            mem_free(&run->model.mem, blocks->blocks[k].bytes);
        mem_free(&run->model.mem, blocks->blocks);
    }
    mem_free(&run->model.mem, run->copies);
    run->copies = NULL;
}

/* ---- metadata -------------------------------------------------------------------------------- */

static void tell_row(struct cut_run *run, struct copy_segment *segment)
{
    uint64_t version =
        cut_chance(run, 700) ? segment->row_count - 1 : cut_draw(run, 0, segment->row_count - 1);
    const struct meta_segment *row = &segment->rows[version];

    segment_store_copy_row(run->store, row);
    segment_store_seal(run->store, row->id, row->length, row->seal_index);
}

void cut_copy_tell(struct cut_run *run)
{
    if (run->copies == NULL) {
        run->copies = (struct cut_copies *)mem_alloc(&run->model.mem, sizeof(*run->copies));
        for (uint32_t i = 0; i < SEGMENTS; i++)
            make_segment(run, &run->copies->segments[i], i + 1);
    }
    run->copies->is_putting = false;
    segment_store_names_shard(run->store, shard, 1, SEGMENTS + 1);
    segment_store_trim(run->store, shard, run->copies->trim);
    for (uint32_t i = 0; i < SEGMENTS; i++)
        tell_row(run, &run->copies->segments[i]);
}

static void add_version(
    struct cut_run *run, struct copy_segment *segment, struct uuid first, struct uuid incoming)
{
    if (segment->row_count == VERSIONS_MAX)
        return;
    struct meta_segment row = *last_row(segment);
    row.replicas[0] = first;
    row.incoming = incoming;
    row.outgoing = uuid_is_zero(incoming) ? incoming : first;
    row.set_index = ++run->model.meta_index;
    segment->rows[segment->row_count++] = row;
}

/* The node is asked to come or to go; a change is taken back, or the other node has ended it. */
static void change(struct cut_run *run, struct copy_segment *segment)
{
    const struct meta_segment *row = last_row(segment);
    const struct uuid nobody = { { 0 } };

    if (uuid_is_zero(row->incoming))
        add_version(run, segment, row->replicas[0], is_ours(segment) ? other : self);
    else if (cut_chance(run, 200))
        add_version(run, segment, row->replicas[0], nobody);
    else if (is_ours(segment))
        add_version(run, segment, other, nobody);
}

static void take_reports(struct cut_run *run)
{
    struct segment_id id;
    uint64_t set_index;

    while (segment_store_copy_take_whole(run->store, 1, &id, &set_index))
        run->copies->segments[id.seq - 1].reported = set_index;
    for (uint32_t i = 0; i < SEGMENTS; i++) {
        struct copy_segment *segment = &run->copies->segments[i];

        if (segment->reported == 0 || cut_chance(run, 200))
            continue;
        if (segment->reported == last_row(segment)->set_index) {
            add_version(run, segment, self, (struct uuid){ { 0 } });
            run->result->copies++;
        }
        segment->reported = 0;
    }
}

/* ---- the other replicas, and an owner that is late ------------------------------------------- */

static struct bytes join_blocks(
    struct cut_op *op, const struct copy_segment *segment, uint64_t first, uint64_t end)
{
    size_t used = 0;

    for (uint64_t i = first; i < end; i++) {
        const struct model_block *block = &segment->blocks.blocks[i];

        op->buffers[0] =
            (uint8_t *)mem_realloc(&op->run->model.mem, op->buffers[0], used + block->size_bytes);
        memcpy(op->buffers[0] + used, block->bytes, block->size_bytes);
        used += block->size_bytes;
    }
    return bytes_make(op->buffers[0], used);
}

static void on_put(struct segment_store_repair *repair)
{
    struct cut_op *op = (struct cut_op *)repair->context;

    if (repair->status == STATUS_CORRUPT || repair->status == STATUS_INVALID ||
        repair->status == STATUS_GAP)
        cut_fail(op->run, "good blocks are refused: %s", status_name(repair->status));
    op->run->copies->is_putting = false;
    cut_op_free(op);
}

static void pull(struct cut_run *run)
{
    struct segment_store_missing missing = { .index = 0 };

    segment_store_copy_begin(run->store);
    if (run->copies->is_putting || !segment_store_repair_next(run->store, &missing))
        return;
    if (missing.id.shard.value != shard.value) {
        segment_store_repair_later(run->store, missing.id, 1000000);
        return;
    }
    struct copy_segment *segment = &run->copies->segments[missing.id.seq - 1];
    const struct meta_segment *row = last_row(segment);
    uint64_t end = u64_min(missing.index + cut_draw(run, 1, 5), row->length);
    if (missing.index < row->lost_end && end > row->lost_first)
        end = u64_max(missing.index, row->lost_first);
    if (end == missing.index || cut_chance(run, 30)) { /* those that answer are short */
        missing.is_hole = cut_chance(run, 500);
        segment_store_repair_in_vain(run->store, &missing);
        segment_store_repair_later(run->store, missing.id, 0);
        return;
    }
    struct cut_op *op = cut_op_new(run, OP_APPEND);
    op->repair = (struct segment_store_repair){ .what = missing,
        .blocks = join_blocks(op, segment, missing.index, end),
        .done = on_put,
        .context = op };
    run->copies->is_putting = true;
    segment_store_repair(run->store, &op->repair);
}

static void on_late(struct segment_store_append *append)
{
    cut_op_free((struct cut_op *)append->context);
}

static void append_late(struct cut_run *run, struct copy_segment *segment)
{
    const struct meta_segment *row = &segment->rows[0];

    if (row->length == 0 || row->replica_count == 1)
        return;
    struct cut_op *op = cut_op_new(run, OP_APPEND);
    op->parts[0] = (struct storage_append_part){ .segment = row->id,
        .owner = { other, 1 },
        .epoch = 1,
        .count = 1,
        .base = row->base,
        .replica_count = row->replica_count,
        .blocks = join_blocks(op, segment, 0, 1) };
    op->append = (struct segment_store_append){
        .parts = op->parts, .part_count = 1, .results = op->results, .done = on_late, .context = op
    };
    segment_store_append(run->store, &op->append);
}

void cut_copy_act(struct cut_run *run)
{
    struct cut_copies *copies = run->copies;
    struct copy_segment *segment = &copies->segments[cut_draw(run, 0, SEGMENTS - 1)];

    if (cut_chance(run, 150))
        change(run, segment);
    if (cut_chance(run, 500))
        tell_row(run, segment);
    if (cut_chance(run, 30))
        append_late(run, segment);
    if (cut_chance(run, 5)) {
        copies->trim = u64_min(copies->trim + cut_draw(run, 1, 6), copies->end);
        segment_store_trim(run->store, shard, copies->trim);
    }
    pull(run);
    take_reports(run);
}

/* ---- what must hold -------------------------------------------------------------------------- */

static void on_read(struct segment_store_read *read)
{
    struct cut_op *op = (struct cut_op *)read->context;
    const struct model_segment *blocks =
        &op->run->copies->segments[read->request.segment.seq - 1].blocks;
    const struct model_block *block = &blocks->blocks[read->request.index];

    op->run->is_done = true;
    if (read->status != STATUS_OK ||
        !bytes_equal(read->result.blocks, bytes_make(block->bytes, block->size_bytes)))
        cut_fail(op->run, "block %llu of segment %u, which was reported whole: %s",
            (unsigned long long)read->request.index, read->request.segment.seq,
            status_name(read->status));
    cut_op_free(op);
}

void cut_copy_check(struct cut_run *run)
{
    for (uint32_t i = 0; i < SEGMENTS && !run->has_rot; i++) {
        struct copy_segment *segment = &run->copies->segments[i];
        const struct meta_segment *row = last_row(segment);

        for (uint64_t k = 0; k < row->length && is_ours(segment) && !cut_has_failed(run); k++) {
            if (row->base + k < run->copies->trim || (k >= row->lost_first && k < row->lost_end))
                continue;
            struct cut_op *op = cut_op_new(run, OP_READ);
            op->read = (struct segment_store_read){
                .request = { row->id, k, 1 }, .done = on_read, .context = op
            };
            run->is_done = false;
            segment_store_read(run->store, &op->read);
            if (!cut_wait_done(run))
                return;
        }
    }
}
