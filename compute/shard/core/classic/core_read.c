/* See core_read.h. */
#include "compute/shard/core/classic/core_read.h"

#include "base/assert.h"
#include "compute/shard/core/classic/core_commit.h"
#include "compute/shard/core/classic/core_reader.h"
#include "compute/shard/core/classic/core_retries.h"
#include "compute/shard/core/ops/core_interest.h"
#include "compute/shard/core/ops/core_judge.h"
#include "compute/shard/core/ops/core_loss.h"
#include "compute/shard/core/ops/core_park.h"
#include "compute/shard/core/ops/core_use.h"
#include "compute/shard/core/ops/loads/core_tags.h"
#include "compute/shard/core/ops/loads/load_reads.h"

/* ---- offsets ------------------------------------------------------------------------- */

static enum status by_time(struct shard_core *core, const struct shard_queue *queue,
    struct shard_query *op, uint64_t time_ms)
{
    struct message_walk walk = { op->walk_offset, op->walk_position };
    enum status status = core_find_walk_to_time(core, queue, time_ms, &walk, &op->head.wait);

    op->offset = op->walk_offset = walk.offset;
    op->walk_position = walk.position;
    return status;
}

/* The group stands nowhere in this queue: it begins at the first message stored at or after
 * op->time_ms, in a young queue at the first of all. */
static enum status begin_group(
    struct shard_core *core, const struct shard_queue *queue, struct shard_query *op)
{
    if (core->restriction == SHARD_NO_GROWTH)
        return STATUS_OVERLOAD;
    op->offset = queue == NULL ? 0 : queue->min_offset;
    if (!core_find_is_young(core, queue))
        TRY(by_time(core, queue, op, op->time_ms));
    struct record record = { .type = RECORD_OFFSET,
        .offset = { op->group, op->topic, op->queue, op->offset, false } };
    (void)shard_core_write(core, &record);
    core_use_on_moved(core, &record.offset, false);
    core_loss_begin(core, shard_state_consumption(&core->state, op->group, op->topic, op->queue));
    return STATUS_OK;
}

static void tell_start(
    const struct shard_core *core, const struct shard_queue *queue, struct shard_query *op)
{
    const struct consumption *group = queue == NULL ? NULL : shard_state_group(queue, op->group);

    if (group != NULL) {
        op->start = SHARD_START_GROUP;
        op->offset = consumption_committed(group);
    } else if (core_find_is_young(core, queue)) {
        op->start = SHARD_START_YOUNG;
        op->offset = queue == NULL ? 0 : queue->min_offset;
    } else {
        op->start = SHARD_START_OLDEST;
        op->offset = queue->min_offset;
    }
}

/* The last message stored at or before op->time_ms, or where the queue begins. */
static enum status by_time_upper(
    struct shard_core *core, const struct shard_queue *queue, struct shard_query *op)
{
    TRY(by_time(core, queue, op, u64_min(op->time_ms, UINT64_MAX - 1) + 1));
    op->offset = u64_max(op->offset, queue->min_offset + 1) - 1;
    return STATUS_OK;
}

enum status core_read_query(struct shard_core *core, struct shard_query *op)
{
    const struct shard_queue *queue = shard_state_queue(&core->state, op->topic, op->queue);
    const struct consumption *group = NULL;
    enum status status = STATUS_OK;

    if (shard_core_is_overloaded(core, RECORD_SMALL_BYTES_MAX, false))
        return STATUS_OVERLOAD;
    op->offset = 0;
    switch ((enum shard_offset_kind)op->kind) {
    case SHARD_OFFSET_MIN:
        op->offset = queue == NULL ? 0 : queue->min_offset;
        break;
    case SHARD_OFFSET_MAX:
        op->offset = queue == NULL ? 0 : queue->next_offset;
        break;
    case SHARD_OFFSET_TIME:
        if (queue != NULL)
            TRY(by_time(core, queue, op, op->time_ms));
        break;
    case SHARD_OFFSET_TIME_UPPER:
        if (queue != NULL)
            TRY(by_time_upper(core, queue, op));
        break;
    case SHARD_OFFSET_FIRST_TIME:
        if (queue != NULL && queue->index.count > 0)
            op->offset = queue_index_first(&queue->index)->time_ms;
        break;
    case SHARD_OFFSET_START:
        tell_start(core, queue, op);
        break;
    case SHARD_OFFSET_GROUP:
        group = shard_state_consumption(&core->state, op->group, op->topic, op->queue);
        if (group != NULL)
            op->offset = consumption_committed(group);
        else if (op->time_ms != 0)
            TRY(begin_group(core, queue, op));
        else
            status = STATUS_NOT_FOUND;
        break;
    }
    op->head.wait.position = shard_core_barrier(core);
    return status;
}

enum status core_read_set(struct shard_core *core, struct shard_offset_set *op)
{
    const struct shard_queue *queue = shard_state_queue(&core->state, op->topic, op->queue);
    uint64_t min = queue == NULL ? 0 : queue->min_offset;
    uint64_t next = queue == NULL ? 0 : queue->next_offset;

    if (op->offset > next && !op->is_commit)
        return STATUS_INVALID;
    if (shard_core_is_overloaded(core, RECORD_SMALL_BYTES_MAX, false))
        return STATUS_OVERLOAD;
    if (op->reader.key != 0 && shard_core_format(core) < FORMAT_CLIENTS)
        return STATUS_UNAVAILABLE;
    if (op->reader.key != 0 && !core_reader_check_commit(core, op)) {
        op->head.wait.position = SHARD_NO_POSITION;
        return STATUS_OK;
    }
    if (op->is_commit)
        return shard_core_format(core) < FORMAT_CLASSIC ? STATUS_UNAVAILABLE
                                                        : core_commit_set(core, op);
    if (core->restriction == SHARD_NO_GROWTH &&
        shard_state_consumption(&core->state, op->group, op->topic, op->queue) == NULL)
        return STATUS_OVERLOAD;
    struct record record = { .type = RECORD_OFFSET,
        .offset = { op->group, op->topic, op->queue, u64_max(op->offset, min), true } };
    core_loss_subscribe(core, op->topic, op->group, LOSS_COMMITS);
    core_loss_seek(core, shard_state_consumption(&core->state, op->group, op->topic, op->queue),
        record.offset.offset);
    (void)shard_core_write(core, &record);
    if (core_use_find(core, op->group, op->topic, op->queue) != NULL)
        core_use_on_moved(core, &record.offset, true); /* or the next commit would undo it */
    op->head.wait.position = shard_core_position(core);
    core_interest_offer(core, op->topic, op->group);
    return STATUS_OK;
}

/* ---- pulls --------------------------------------------------------------------------- */

#define PULL_LOADS_MAX 8u
#define ENCODING_GZIP  2u /* of record_message.body_encoding */
/* Decoded properties and keys take up to eight times their stored size. */
#define MORE_LIST_BYTES_MAX (SHARD_ANSWER_BYTES_MAX / 16)

void core_read_pull_init(struct pull_work *work, struct shard_pull *op, struct mem *mem)
{
    *work = (struct pull_work){ .op = op, .at = op->offset };
    arena_init(&work->arena, mem, SHARD_ANSWER_BYTES_MAX);
}

void core_read_pull_deinit(struct pull_work *work)
{
    while (work->taken_count > 0)
        raw_block_unref(core_read_pull_taken(work, --work->taken_count)->block);
    arena_deinit(&work->arena);
}

void core_read_pull_park(struct shard_core *core, struct pull_work *work, bool is_parked)
{
    if (is_parked)
        core_park_add(core, work);
    else
        core_park_remove(core, work);
    if (work->op->mode == SHARD_PULL_SHARED)
        core_use_park(core, work->op, is_parked);
}

/* Both sizes include the next message: of all that it has looked at, and of the answer. */
static bool is_full(const struct pull_work *work, uint64_t seen_bytes, uint64_t answer_bytes)
{
    const struct shard_pull *op = work->op;
    bool is_large =
        seen_bytes > BODY_BYTES_MAX || (op->bytes_max != 0 && answer_bytes > op->bytes_max);

    return work->taken_count == op->message_max || (work->taken_count > 0 && is_large);
}

/* Makes space for a message beyond the default number. Returns false if the answer would become too
 * large to decode, or if the gateway would need too long to decompress it. Such a pull would fail
 * each time that the client repeats it. */
static bool make_space(
    struct pull_work *work, const struct record_message *message, size_t stored_bytes)
{
    ASSERT(work->taken_count >= PULL_MESSAGES_DEFAULT);
    ASSERT(work->taken_count < work->op->message_max);
    work->list_bytes += (uint32_t)(stored_bytes - message->body.size_bytes);
    work->gzip_count += message->body_encoding == ENCODING_GZIP;
    if (work->list_bytes > MORE_LIST_BYTES_MAX || work->gzip_count > PULL_MESSAGES_DEFAULT)
        return false;
    if (work->more == NULL)
        work->more = (struct pull_taken *)arena_space(
            &work->arena, (work->op->message_max - PULL_MESSAGES_DEFAULT) * sizeof(*work->more));
    return work->more != NULL;
}

static enum filter_verdict judge(const struct shard_core *core, struct pull_work *work,
    const struct record_message *message, int64_t *budget)
{
    if (message->store_time_ms < shard_core_expired_ms(core) && work->op->mode != SHARD_PULL_LOOKUP)
        return FILTER_MISS;
    if (filter_takes_all(&work->op->filter))
        return FILTER_MATCH;
    if (work->memo == NULL)
        work->memo = (struct filter_memo *)arena_space(&work->arena, sizeof(*work->memo));
    ASSERT(work->memo != NULL); /* the arena is nearly empty until the answer */
    if (work->memo_end != message->offset + 1)
        filter_memo_clear(work->memo, &work->op->filter);
    work->memo_end = message->offset + 1;
    return filter_test(&work->op->filter, message, budget, work->memo);
}

/* The filter's budget is used up. A pull that has come further answers; any other goes on later. */
static enum status rest(struct pull_work *work)
{
    struct shard_waiter *wait = &work->op->head.wait;

    if (work->at > work->op->offset)
        return STATUS_OK;
    wait->load_position = SHARD_NO_POSITION;
    wait->is_resting = true;
    return STATUS_AGAIN;
}

static enum status take_from(
    struct shard_core *core, struct pull_work *work, const struct shard_queue *queue)
{
    struct message_cursor cursor = core_find_from(queue, work->at);
    int64_t budget = CORE_JUDGE_BUDGET;
    bool is_free = work->op->mode == SHARD_PULL_LOOKUP;
    uint64_t seen_bytes = 0, taken_bytes = 0;

    if (queue->index.is_read_sparsely && load_reads_fill_pull(core, work, queue))
        return STATUS_AGAIN;
    cursor.position = u64_max(cursor.position, work->walk_position);
    for (uint32_t left = SHARD_SCAN_MAX; left > 0 && work->at < queue->next_offset; left--) {
        struct record_message message;
        enum status status = core_find(core, queue, work->at, &cursor);
        bool has_skipped = status == STATUS_AGAIN &&
                           core_tags_skip(core, &work->op->head, queue, &work->at, &cursor);

        work->walk_position = cursor.position;
        if (has_skipped)
            continue;
        if (status == STATUS_AGAIN) {
            status = shard_core_unreadable(core, cursor.position);
            if (status == STATUS_AGAIN)
                core_find_wait(core, &work->op->head.wait, cursor.position);
            return status;
        }
        if (status != STATUS_OK) { /* the last ones were lost, and given up */
            work->at = queue->next_offset;
            break;
        }
        struct bytes body = core_find_body(&cursor);
        TRY(record_message_peek(body, &message));
        seen_bytes += body.size_bytes;
        if (is_full(work, seen_bytes, taken_bytes + body.size_bytes))
            return STATUS_OK;
        enum filter_verdict verdict =
            budget > 0 ? judge(core, work, &message, &budget) : FILTER_PAUSED;
        if (verdict == FILTER_PAUSED)
            return rest(work);
        bool is_wanted = verdict == FILTER_MATCH;
        if (is_wanted && work->taken_count >= PULL_MESSAGES_DEFAULT &&
            !make_space(work, &message, body.size_bytes))
            return STATUS_OK;
        if (is_wanted && !is_free &&
            !shard_op_may_take(&work->op->head, message.message_type, message.body.size_bytes))
            return STATUS_THROTTLED;
        work->at = message.offset + 1;
        if (!is_wanted)
            continue;
        taken_bytes += body.size_bytes;
        if (!is_free)
            record_units_add(&work->units, core->rules, &message);
        *core_read_pull_taken(work, work->taken_count++) =
            (struct pull_taken){ raw_block_ref(cursor.block), cursor.message };
    }
    return STATUS_OK;
}

/* What comes before each step of a pull. INVALID: work->at is where to go on. */
static enum status enter(struct shard_core *core, struct pull_work *work)
{
    bool is_first = !work->is_begun;

    if (work->op->reader.key != 0 && !work->is_checked) {
        if (shard_core_format(core) < FORMAT_CLIENTS)
            return STATUS_UNAVAILABLE;
        TRY(core_reader_check_pull(core, work));
        work->is_checked = true;
    }
    if (work->op->mode != SHARD_PULL_SHARED)
        return STATUS_OK;
    work->is_begun = true;
    TRY(core_commit_pull(core, work->op, is_first, &work->at));
    return core_retries_to_pulls(core, work->op);
}

/* Moves the pull past expired messages. END: it has come far enough for one step. */
static enum status pass_expired(struct shard_core *core, struct pull_work *work,
    const struct shard_queue *queue, struct core_use *use)
{
    struct consumption *group = shard_state_group(queue, work->op->group);
    struct message_walk walk = { work->at, work->walk_position };

    if (group == NULL)
        return STATUS_OK;
    enum status status = core_loss_pull(core, group, &walk, &use->counted_end);
    work->at = walk.offset;
    work->walk_position = walk.position;
    if (status == STATUS_OK || shard_core_block(core, walk.position) != NULL)
        return status == STATUS_OK ? STATUS_OK : STATUS_END;
    status = shard_core_unreadable(core, walk.position);
    if (status == STATUS_AGAIN)
        core_find_wait(core, &work->op->head.wait, walk.position);
    return status;
}

/* A group's next pull begins where this one stops, so it need not walk from the index again. */
static enum status take_shared(
    struct shard_core *core, struct pull_work *work, const struct shard_queue *queue)
{
    const struct shard_pull *op = work->op;
    struct core_use *use = core_use_find(core, op->group, op->topic, op->queue);

    ASSERT(use != NULL);
    if (work->at >= use->read_offset)
        work->walk_position = u64_max(work->walk_position, use->read_position);
    if (work->at != use->read_offset)
        use->empty_from = work->at;
    enum status status = pass_expired(core, work, queue, use);
    if (status == STATUS_OK)
        status = take_from(core, work, queue);
    use->read_offset = work->at;
    use->read_position = u64_min(work->walk_position, queue->last_position);
    if (work->taken_count > 0) {
        const struct pull_taken *last = core_read_pull_taken(work, work->taken_count - 1);

        use->empty_from = last->block->messages[last->index].offset + 1;
    } else {
        core_commit_pass_filtered(core, use);
    }
    return status == STATUS_END ? STATUS_OK : status;
}

/* Tells the queue's bounds. INVALID: the pull is outside of them, and work->at is inside now. */
static enum status check_bounds(
    const struct shard_core *core, struct pull_work *work, const struct shard_queue *queue)
{
    struct shard_pull *op = work->op;
    uint64_t wanted = work->at;

    op->min_offset = queue == NULL ? 0 : queue->min_offset;
    op->max_offset = queue == NULL ? 0 : queue->next_offset;
    work->at = u64_min(u64_max(wanted, op->min_offset), op->max_offset);
    /* That offset is from an earlier topic with the same name, so the consumer has missed all. */
    if (wanted > op->max_offset && shard_pull_has_group(op) && core_find_is_young(core, queue))
        work->at = op->min_offset;
    return work->at == wanted ? STATUS_OK : STATUS_INVALID;
}

enum status core_read_pull(struct shard_core *core, struct pull_work *work)
{
    struct shard_pull *op = work->op;
    bool is_shared = op->mode == SHARD_PULL_SHARED;

    ASSERT(op->message_max >= 1);
    ASSERT(op->message_max <= PULL_MESSAGES_MAX);
    if (shard_core_is_overloaded(core, RECORD_SMALL_BYTES_MAX, false))
        return STATUS_OVERLOAD;
    if (is_shared && shard_core_format(core) < FORMAT_CLASSIC)
        return STATUS_UNAVAILABLE; /* the gateway's view is a moment ahead of this node's */
    op->head.wait.load_position = SHARD_NO_POSITION;
    enum status status = enter(core, work);
    if (status != STATUS_OK && status != STATUS_INVALID)
        return status;
    const struct shard_queue *queue = shard_state_queue(&core->state, op->topic, op->queue);
    if (check_bounds(core, work, queue) != STATUS_OK || status == STATUS_INVALID) {
        op->head.wait.position = shard_core_barrier(core);
        return STATUS_INVALID;
    }
    if (queue != NULL)
        status = is_shared ? take_shared(core, work, queue) : take_from(core, work, queue);
    if (status == STATUS_AGAIN && work->at > op->offset && ++work->load_count == PULL_LOADS_MAX)
        status = STATUS_OK; /* the client learns how far it came before its deadline */
    if (status != STATUS_OK && work->taken_count == 0)
        return status == STATUS_INVALID ? STATUS_CORRUPT : status;
    if (work->taken_count == 0)
        return STATUS_NOT_FOUND;
    if (shard_pull_has_group(op))
        core->delivery_count += work->taken_count;
    op->head.wait.position = shard_core_pulled(core, work->units);
    core->lingering_count++;
    return STATUS_OK;
}

enum status core_read_pull_answer(struct pull_work *work)
{
    struct record_message *messages =
        (struct record_message *)arena_space(&work->arena, work->taken_count * sizeof(*messages));

    if (messages == NULL)
        return STATUS_OVERLOAD;
    /* The records have left the CPU's cache while the pull waited for its commit. */
    for (uint32_t i = 0; i < work->taken_count; i++) {
        const struct pull_taken *taken = core_read_pull_taken(work, i);

        raw_block_prefetch(taken->block, taken->index);
    }
    for (uint32_t i = 0; i < work->taken_count; i++) {
        const struct pull_taken *taken = core_read_pull_taken(work, i);

        TRY(record_message_decode(
            raw_block_body(taken->block, taken->index), &work->arena, &messages[i]));
    }
    work->op->messages = messages;
    work->op->message_count = work->taken_count;
    return STATUS_OK;
}
