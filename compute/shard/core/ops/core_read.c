/* See core_read.h. */
#include "compute/shard/core/ops/core_read.h"

#include "base/assert.h"
#include "compute/shard/core/ops/core_interest.h"
#include "compute/shard/core/ops/core_judge.h"

/* ---- offsets ------------------------------------------------------------------------- */

/* The first message stored at or after op->time_ms, or where the queue ends. */
static enum status by_time(
    struct shard_core *core, const struct shard_queue *queue, struct shard_query *op)
{
    struct message_walk walk = { op->walk_offset, op->walk_position };
    uint32_t left = SHARD_SCAN_MAX;
    enum status status = core_find_time(core, queue, op->time_ms, &walk, &left);

    op->offset = op->walk_offset = walk.offset;
    op->walk_position = walk.position;
    core_find_wait(core, &op->head.wait, walk.position);
    if (status == STATUS_AGAIN && shard_core_block(core, walk.position) == NULL)
        return shard_core_unreadable(core, walk.position);
    op->head.wait.load_position = SHARD_NO_POSITION;
    return status;
}

/* The group stands nowhere in this queue: it begins at the first message stored at or after
 * op->time_ms, in a young queue at the first of all. */
static enum status begin_group(
    struct shard_core *core, const struct shard_queue *queue, struct shard_query *op)
{
    if (core->restriction == SHARD_NO_GROWTH)
        return STATUS_OVERLOAD;
    op->offset = 0;
    if (queue != NULL &&
        (queue->min_offset > 0 || queue->created_ms + SHARD_YOUNG_MS <= core->now_ms))
        TRY(by_time(core, queue, op));
    (void)shard_core_write(
        core, &(struct record){ .type = RECORD_OFFSET,
                  .offset = { op->group, op->topic, op->queue, op->offset, false } });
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
            TRY(by_time(core, queue, op));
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

    if (op->offset > next)
        return STATUS_INVALID;
    if (shard_core_is_overloaded(core, RECORD_SMALL_BYTES_MAX, false))
        return STATUS_OVERLOAD;
    if (core->restriction == SHARD_NO_GROWTH &&
        shard_state_consumption(&core->state, op->group, op->topic, op->queue) == NULL)
        return STATUS_OVERLOAD;
    op->head.wait.position = shard_core_write(
        core, &(struct record){ .type = RECORD_OFFSET,
                  .offset = { op->group, op->topic, op->queue, u64_max(op->offset, min), true } });
    core_interest_offer(core, op->topic, op->group);
    return STATUS_OK;
}

/* ---- pulls --------------------------------------------------------------------------- */

#define PULL_LOADS_MAX 8u

void core_read_pull_init(struct pull_work *work, struct shard_pull *op, struct mem *mem)
{
    *work = (struct pull_work){ .op = op, .at = op->offset };
    arena_init(&work->arena, mem, SHARD_ANSWER_BYTES_MAX);
}

void core_read_pull_deinit(struct pull_work *work)
{
    while (work->taken_count > 0)
        raw_block_unref(work->blocks[--work->taken_count]);
    arena_deinit(&work->arena);
}

static bool is_full(const struct pull_work *work, uint64_t bytes)
{
    return work->taken_count == work->op->message_max ||
           (work->taken_count > 0 && bytes > BODY_BYTES_MAX);
}

static enum filter_verdict judge(const struct shard_core *core, struct pull_work *work,
    const struct record_message *message, int64_t *budget)
{
    if (message->store_time_ms < shard_core_expired_ms(core))
        return FILTER_MISS;
    if (work->memo_end != message->offset + 1)
        filter_memo_clear(&work->memo, &work->op->filter);
    work->memo_end = message->offset + 1;
    return filter_test(&work->op->filter, message, budget, &work->memo);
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
    uint64_t bytes = 0;

    cursor.position = u64_max(cursor.position, work->walk_position);
    for (uint32_t left = SHARD_SCAN_MAX; left > 0 && work->at < queue->next_offset; left--) {
        struct record_message message;
        enum status status = core_find(core, queue, work->at, &cursor);

        work->walk_position = cursor.position;
        core_find_wait(core, &work->op->head.wait, cursor.position);
        if (status == STATUS_AGAIN)
            return shard_core_unreadable(core, cursor.position);
        if (status != STATUS_OK) { /* the last ones were lost, and given up */
            work->at = queue->next_offset;
            break;
        }
        struct bytes body = core_find_body(&cursor);
        TRY(record_message_peek(body, &message));
        bytes += body.size_bytes;
        if (is_full(work, bytes))
            return STATUS_OK;
        enum filter_verdict verdict =
            budget > 0 ? judge(core, work, &message, &budget) : FILTER_PAUSED;
        if (verdict == FILTER_PAUSED)
            return rest(work);
        bool is_wanted = verdict == FILTER_MATCH;
        if (is_wanted &&
            !shard_op_may_take(&work->op->head, message.message_type, message.body.size_bytes))
            return STATUS_THROTTLED;
        work->at = message.offset + 1;
        if (!is_wanted)
            continue;
        record_units_add(&work->units, core->rules, &message);
        work->blocks[work->taken_count] = raw_block_ref(cursor.block);
        work->indexes[work->taken_count++] = cursor.message;
    }
    return STATUS_OK;
}

enum status core_read_pull(struct shard_core *core, struct pull_work *work)
{
    struct shard_pull *op = work->op;
    const struct shard_queue *queue = shard_state_queue(&core->state, op->topic, op->queue);
    uint64_t min = queue == NULL ? 0 : queue->min_offset;
    uint64_t next = queue == NULL ? 0 : queue->next_offset;

    ASSERT(op->message_max >= 1);
    ASSERT(op->message_max <= RECEIVE_MESSAGES_MAX);
    if (shard_core_is_overloaded(core, RECORD_SMALL_BYTES_MAX, false))
        return STATUS_OVERLOAD;
    if (work->at < min || work->at > next) {
        work->at = work->at < min ? min : next;
        op->head.wait.position = shard_core_barrier(core);
        return STATUS_INVALID;
    }
    enum status status = STATUS_OK;
    if (queue != NULL)
        status = take_from(core, work, queue);
    if (status == STATUS_AGAIN && work->at > op->offset && ++work->load_count == PULL_LOADS_MAX)
        status = STATUS_OK; /* the client learns how far it came before its deadline */
    if (status != STATUS_OK && work->taken_count == 0)
        return status == STATUS_INVALID ? STATUS_CORRUPT : status;
    if (work->taken_count == 0)
        return STATUS_NOT_FOUND;
    op->head.wait.position = shard_core_pulled(core, work->units);
    return STATUS_OK;
}

bool core_read_pull_is_due(const struct shard_core *core, const struct pull_work *work)
{
    const struct shard_queue *queue =
        shard_state_queue(&core->state, work->op->topic, work->op->queue);

    return queue != NULL && (work->at < queue->next_offset || work->at < queue->min_offset);
}

enum status core_read_pull_answer(struct pull_work *work)
{
    for (uint32_t i = 0; i < work->taken_count; i++)
        TRY(record_message_decode(
            raw_block_body(work->blocks[i], work->indexes[i]), &work->arena, &work->messages[i]));
    work->op->messages = work->messages;
    work->op->message_count = work->taken_count;
    return STATUS_OK;
}
