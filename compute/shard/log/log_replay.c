/* The reader whose turn it is has the next blocks; the other one is on its way meanwhile. */
#include "compute/shard/log/log_replay.h"

#include "compute/shard/log/log_sets.h"

#define READ_BYTES (1u << 20)
#define CONFIRM_MS 10u

/* The cache goes too: it may have blocks at positions that the log gives to others. */
static void drop_prefix(struct log_replay *op)
{
    struct shard_core *core = op->core;

    op->prefix.end = 0;
    shard_state_deinit(&core->state);
    shard_state_init(&core->state, core->mem, false);
    raw_cache_deinit(&core->cache);
    raw_cache_init(&core->cache, core->mem, core->limits.cache_bytes_max);
}

static uint64_t newest_set_index(const struct log_replay *op)
{
    uint64_t newest = 0;

    for (uint32_t i = 0; i < op->segments->count; i++) {
        struct meta_segment row = op->segments->segments[i].row;

        (void)log_sets_follow(op->link->sets, &row);
        newest = u64_max(newest, row.set_index);
    }
    return newest;
}

/* The result counts only if the readers asked the current replicas for the missing blocks. */
static void confirm_losses(struct env_timer *timer)
{
    struct log_replay *op = CONTAINER_OF(timer, struct log_replay, timer);

    if (op->is_cancelled) {
        op->status = STATUS_CANCELLED;
        op->done(op);
    } else if (!log_sets_confirm(op->link->sets, &op->ticket)) {
        env_timer_after_ms(op->env, timer, CONFIRM_MS, confirm_losses);
    } else if (newest_set_index(op) == op->set_index) {
        op->done(op);
    } else {
        drop_prefix(op);
        log_replay_submit(op);
        op->confirms_each_loss = true;
    }
}

static void finish(struct log_replay *op)
{
    log_reader_deinit(&op->readers[0]);
    log_reader_deinit(&op->readers[1]);
    if (op->has_unconfirmed_loss) {
        op->ticket = 0;
        confirm_losses(&op->timer);
        return;
    }
    if (op->status != STATUS_OK && op->resumed_at != 0 && !op->is_cancelled) {
        drop_prefix(op);
        log_replay_submit(op);
        return;
    }
    op->done(op);
}

/* The first failure counts; done comes when both readers are back. */
static void over(struct log_replay *op, enum status status)
{
    if (!op->is_over)
        op->status = status;
    op->is_over = true;
    for (int i = 0; i < 2; i++)
        log_reader_cancel(&op->readers[i]);
    if (log_reader_is_idle(&op->readers[0]) && log_reader_is_idle(&op->readers[1]))
        finish(op);
}

/* A node of the version before does not know what a later one wrote (simulation of upgrades). */
static enum status check_version(const struct shard_core *core, struct bytes raw)
{
    struct reader in = { raw };
    struct record_frame frame;

    while (FORMAT_READ(core) < FORMAT_LAST && record_next(&in, &frame) == STATUS_OK) {
        if (record_format(&frame) > FORMAT_READ(core))
            return STATUS_VERSION;
    }
    return STATUS_OK;
}

static void state_reset(struct log_replay *op, bool from_checkpoint)
{
    struct mem *mem = op->core->mem;

    shard_state_deinit(&op->core->state);
    shard_state_init(&op->core->state, mem, from_checkpoint);
}

static enum status fold_raw(struct log_replay *op, const struct raw_block *block)
{
    return shard_state_fold(&op->core->state, bytes_make(block->raw, block->raw_bytes),
        block->record_count, op->position);
}

/* Where the log is folded from its first block on, a checkpoint may begin that was never ended: the
 * one behind it is the one to load. Its BEGIN comes before everything that a later owner wrote. */
static enum status fold_whole(struct log_replay *op, const struct raw_block *block)
{
    struct shard_state *state = &op->core->state;
    bool is_waiting = state->is_loading && state->loading_id == 0;
    enum status status = fold_raw(op, block);

    if (status == STATUS_OK && state->is_loading && state->loading_id != state->begun_id) {
        state_reset(op, true);
        is_waiting = true;
        status = fold_raw(op, block);
    }
    if (is_waiting && state->loading_id != 0)
        op->checkpoint = 1 + op->position;
    return status;
}

static enum status fold_one(struct log_replay *op, struct block_unpacked *unpacked)
{
    struct raw_block *block;
    struct block_header *header = &unpacked->header;
    uint8_t *raw = unpacked->raw;

    unpacked->raw = NULL;
    TRY(raw_block_load(
        op->core->mem, op->position, raw, header->raw_bytes, header->record_count, &block));
    block->first_time_ms = header->first_time_ms;
    block->last_time_ms = header->last_time_ms;
    enum status status = check_version(op->core, bytes_make(block->raw, block->raw_bytes));
    if (status == STATUS_OK)
        status = op->is_whole ? fold_whole(op, block) : fold_raw(op, block);
    if (status == STATUS_OK)
        raw_cache_add(&op->core->cache, block, false);
    raw_block_unref(block);
    op->position++;
    op->prefix = (struct log_prefix){ op->position, header->segment, header->checkpoint };
    op->block_count++;
    op->raw_bytes += header->raw_bytes;
    return status;
}

static void read_at(struct log_replay *op, uint8_t turn, uint64_t position)
{
    op->readers[turn].position = position;
    log_reader_read(&op->readers[turn]);
}

static uint64_t first_position(const struct log_replay *op)
{
    return op->segments->segments[0].row.base;
}

/* From the log's first block. from_checkpoint: what was trimmed before it is in the first
 * checkpoint that is whole. */
static void begin_whole(struct log_replay *op, bool from_checkpoint)
{
    op->is_whole = true;
    op->checkpoint = op->gap_count = 0;
    op->position = first_position(op);
    state_reset(op, from_checkpoint);
    read_at(op, op->turn, op->position);
}

/* The last block's header names the checkpoint to start from. */
static void looked(struct log_replay *op, const struct block_header *header)
{
    uint64_t first = first_position(op);
    /* Only the log's last block is sure to name a checkpoint that covers all that was trimmed. */
    bool is_last = op->look == op->end - 1 && !op->is_prefix;

    op->is_looking = false;
    op->checkpoint = header->checkpoint;
    op->position = header->checkpoint - 1;
    if (header->checkpoint == 0 || (op->position < first && !is_last)) {
        begin_whole(op, !is_last && first > 0); /* an earlier one may name what was trimmed since */
        return;
    }
    if (op->position >= op->end || op->position < first) {
        over(op, STATUS_CORRUPT); /* it names what was trimmed, or what does not exist */
        return;
    }
    state_reset(op, true);
    read_at(op, op->turn, op->position);
}

/* ---- losses ------------------------------------------------------------------------------------
 */

static void share_confirmation(struct log_replay *op, const struct log_reader *reader)
{
    if (reader->skips_confirmation) {
        op->has_unconfirmed_loss = true;
    } else if (!op->confirms_each_loss) {
        op->set_index = newest_set_index(op);
        op->readers[0].skips_confirmation = op->readers[1].skips_confirmation = true;
    }
}

static void note_loss(struct log_replay *op, uint64_t position)
{
    const struct log_segment *segment = segment_map_find(op->segments, position);

    for (uint32_t i = 0; i < op->loss_count; i++) {
        struct log_replay_loss *loss = &op->losses[i];

        if (position >= loss->first && position < loss->end)
            return;
        if (segment != segment_map_find(op->segments, loss->first))
            continue;
        if (position == loss->end || position + 1 == loss->first) {
            loss->first = u64_min(loss->first, position);
            loss->end = u64_max(loss->end, position + 1);
            return;
        }
    }
    op->has_more_losses |= op->loss_count == LOG_REPLAY_LOSSES_MAX;
    if (!op->has_more_losses)
        op->losses[op->loss_count++] = (struct log_replay_loss){ position, position + 1 };
}

/* The block at the end is lost: the one before it names a checkpoint, too. */
static void look_before(struct log_replay *op)
{
    if (op->look == first_position(op)) {
        op->is_looking = false;
        begin_whole(op, first_position(op) > 0);
        return;
    }
    op->look--;
    read_at(op, op->turn, op->look);
}

/* A block that was given up. False: the replay begins anew. */
static bool fold_gap(struct log_replay *op)
{
    op->gap_count++;
    op->position++;
    op->core->state.has_gap = true;
    if (!op->core->state.is_loading)
        return true;
    if (!op->is_whole) {
        begin_whole(op, first_position(op) > 0);
        return false;
    }
    state_reset(op, true); /* the next checkpoint, perhaps */
    return true;
}

/* The next block, and the end if there is none. */
static void go_on(struct log_replay *op)
{
    if (op->position < op->end) {
        read_at(op, op->turn, op->position);
        return;
    }
    if (op->resumed_at != 0) { /* what the prefix began with may have been trimmed since */
        op->checkpoint = op->prefix.checkpoint;
        bool is_in_log = op->checkpoint > first_position(op) && op->checkpoint <= op->end;
        over(op, op->checkpoint == 0 || is_in_log ? STATUS_OK : STATUS_CORRUPT);
        return;
    }
    bool has_none = op->loss_count == 0 && op->gap_count > 0 && op->core->state.is_loading;
    if (has_none) {
        /* The only checkpoint was in the gap. The records that are left tell the offsets of their
         * queues; groups begin anew. */
        begin_whole(op, false);
        op->core->state.has_gap = true;
        return;
    }
    if (op->loss_count > 0 || op->core->state.is_loading)
        over(op, STATUS_CORRUPT);
    else
        over(op, STATUS_OK);
}

static void folded(struct log_replay *op, struct log_reader *reader)
{
    uint64_t next = op->position + reader->count;

    if (next < op->end) { /* on its way while this one is folded */
        op->turn = (uint8_t)(1 - op->turn);
        read_at(op, op->turn, next);
    }
    for (uint32_t i = 0; i < reader->count && op->position < op->end; i++) {
        enum status status = fold_one(op, &reader->blocks[i]);

        if (status != STATUS_OK) {
            over(op, status);
            return;
        }
    }
    if (op->position >= op->end)
        go_on(op);
}

static void on_read(struct log_reader *reader)
{
    struct log_replay *op = (struct log_replay *)reader->context;
    bool is_unknown = reader->status == STATUS_CORRUPT; /* to a person */

    if (op->is_over || (reader->status != STATUS_OK && !is_unknown)) {
        over(op, reader->status == STATUS_NOT_FOUND ? STATUS_CORRUPT : reader->status);
        return;
    }
    if (op->resumed_at != 0 && (is_unknown || reader->is_lost)) {
        over(op, STATUS_CORRUPT);
        return;
    }
    if (is_unknown || reader->is_lost)
        share_confirmation(op, reader);
    if (is_unknown)
        note_loss(op, reader->position);
    if (op->is_looking && (is_unknown || reader->is_lost)) {
        look_before(op);
    } else if (op->is_looking) {
        looked(op, &reader->blocks[0].header);
    } else if (is_unknown || op->loss_count > 0) { /* only looked at from here on */
        op->position += is_unknown ? 1 : reader->count;
        go_on(op);
    } else if (reader->is_lost) {
        if (fold_gap(op))
            go_on(op);
    } else {
        folded(op, reader);
    }
}

static void on_empty(struct env_req *req)
{
    struct log_replay *op = CONTAINER_OF(req, struct log_replay, deferred);

    over(op, STATUS_OK);
}

/* A segment has one writer, and what it wrote at an index never changes. So a prefix is of this log
 * if its last block lies below the end, in the segment that it was read from. Where blocks were
 * given up, all owners have to do without them alike. */
static bool prefix_fits(const struct log_replay *op)
{
    const struct log_segment *segment = segment_map_find(op->segments, op->prefix.end - 1);
    const struct log_segment *next = segment_map_find(op->segments, op->prefix.end);

    if (next != NULL && next->row.is_released)
        return false; /* It may be only in the bucket, whereas the newest checkpoint is on disks. */
    for (uint32_t i = 0; i < op->segments->count; i++) {
        if (op->segments->segments[i].row.lost_end != 0)
            return false;
    }
    return op->prefix.end <= op->end && segment != NULL &&
           segment_equal(segment->row.id, op->prefix.segment);
}

static void on_resume(struct env_req *req)
{
    struct log_replay *op = CONTAINER_OF(req, struct log_replay, deferred);

    op->is_looking = false;
    op->position = BUG(op->env, standby_skips_rest) ? op->end : op->resumed_at;
    if (op->is_cancelled)
        over(op, STATUS_CANCELLED);
    else
        go_on(op);
}

void log_replay_submit(struct log_replay *op)
{
    if (op->prefix.end != 0 && !prefix_fits(op))
        drop_prefix(op);
    op->resumed_at = op->prefix.end;
    op->is_over = op->is_cancelled = false;
    op->status = STATUS_OK;
    op->checkpoint = 0;
    op->turn = 0;
    op->block_count = 0;
    op->raw_bytes = 0;
    op->is_looking = true;
    op->is_whole = op->has_more_losses = false;
    op->has_unconfirmed_loss = op->confirms_each_loss = false;
    op->gap_count = 0;
    op->loss_count = 0;
    for (int i = 0; i < 2; i++) {
        op->readers[i] = (struct log_reader){ .env = op->env,
            .link = op->link,
            .segments = op->segments,
            .inline_bytes = op->inline_bytes,
            .bytes_max = READ_BYTES,
            .is_quiet = op->is_quiet,
            .done = on_read,
            .context = op };
        log_reader_init(&op->readers[i]);
    }
    if (op->resumed_at != 0) {
        env_defer(op->env, &op->deferred, on_resume);
        return;
    }
    if (op->segments->count == 0 || op->segments->segments[0].row.base >= op->end) {
        env_defer(op->env, &op->deferred, on_empty);
        return;
    }
    op->readers[0].bytes_max = 1; /* one block is answered all the same */
    op->look = op->end - 1;
    read_at(op, 0, op->look);
    op->readers[0].bytes_max = READ_BYTES;
}

void log_replay_cancel(struct log_replay *op)
{
    op->is_cancelled = true;
    if (!op->is_over && !log_reader_is_idle(&op->readers[op->turn]))
        over(op, STATUS_CANCELLED);
}
