/* See load_reads.h. */
#include "compute/shard/core/ops/loads/load_reads.h"

#include "base/assert.h"
#include "compute/shard/core/ops/core_gate.h"
#include "compute/shard/core/ops/core_plan.h"
#include "compute/shard/core/ops/core_use.h"
#include "compute/shard/core/ops/loads/core_find.h"
#include "compute/shard/core/ops/loads/core_tags.h"

#define BATCH_MESSAGES      64u /* a stream gets so many, even if it asks for fewer at a time */
#define RETRIES_MAX         64u /* of one queue in a plan */
#define FILL_LOADS_MAX      4u  /* for one operation */
#define FILL_CACHE_SHARE    4u  /* a batch is not filled beyond this part of the loaded blocks */
#define BUSY_QUEUES         4u
#define BUSY_MESSAGES       3u    /* in each block, on average */
#define TOGETHER_BLOCKS     1024u /* readers that are at most so far apart share their loads */
#define TOGETHER_QUEUES_MAX 64u

/* Each queue of a busy topic may look sparse. However, its blocks also hold the other queues, and
 * those are read at the same time. A list for each queue would load every block several times. */
static bool is_busy(const struct shard_core *core, struct topic_id topic)
{
    uint64_t message_count = 0, low = UINT64_MAX, high = 0;
    uint32_t first = shard_state_queue_index(&core->state, topic, 0), i = first;

    for (const struct shard_queue *queue;
        (queue = shard_state_queue_at(&core->state, topic, i)) != NULL; i++) {
        if (queue->index.count == 0)
            continue;
        message_count += queue->next_offset - queue->min_offset;
        low = u64_min(low, queue_index_first(&queue->index)->position);
        high = u64_max(high, queue->last_position);
    }
    return i - first >= BUSY_QUEUES && low <= high && message_count / BUSY_MESSAGES > high - low;
}

/* Adds messages that a pull or a receive reads in the order of their offsets. All such reads pass
 * here, whether they plan a load or fill a batch. */
static void add_in_order(struct shard_core *core, struct load_plan *plan, const struct shard_op *op,
    const struct load_wish *wish)
{
    if (!core_tags_plan(core, plan, op, wish))
        load_plan_add(core, plan, wish);
}

/* ---- pulls ----------------------------------------------------------------------------------- */

/* At a low rate each block holds one message, so the queues of a topic take turns. If the group
 * reads them side by side and together they fill most blocks, one range serves them all. Their
 * lists would each make the storage node read the same part of its disk. */
static bool is_read_together(
    const struct shard_core *core, const struct shard_pull *op, uint64_t position)
{
    uint64_t message_count = 0, low = UINT64_MAX, high = 0;
    uint32_t first = shard_state_queue_index(&core->state, op->topic, 0), count = 0;
    const struct shard_queue *queue;

    for (uint32_t i = first; i < first + TOGETHER_QUEUES_MAX &&
                             (queue = shard_state_queue_at(&core->state, op->topic, i)) != NULL;
        i++) {
        const struct core_use *use = core_use_find(core, op->group, op->topic, queue->queue);

        if (use == NULL || queue->index.count == 0)
            continue;
        uint64_t begin = queue_index_first(&queue->index)->position;
        uint64_t at = u64_max(use->read_position, begin);
        if (u64_max(at, position) - u64_min(at, position) > TOGETHER_BLOCKS)
            continue;
        count++;
        message_count += queue->next_offset - queue->min_offset;
        low = u64_min(low, begin);
        high = u64_max(high, queue->last_position);
    }
    return count > 1 && message_count > (high - low) / 4 * 3;
}

static void plan_pull(struct shard_core *core, struct load_plan *plan, struct pull_work *work)
{
    const struct shard_pull *op = work->op;
    struct shard_queue *queue = shard_state_queue(&core->state, op->topic, op->queue);
    bool is_stream = shard_pull_has_group(op) || op->message_max > 1;

    /* It may also wait for a search by time, or for retries that are moved. */
    if (queue == NULL ||
        (plan->first != work->walk_position && plan->first + 1 != work->fill.end)) {
        plan->is_dense = true;
        return;
    }
    if (is_stream && filter_takes_all(&op->filter) &&
        (is_busy(core, op->topic) || is_read_together(core, op, plan->first)))
        plan->is_dense = true;
    else
        add_in_order(core, plan, &op->head,
            &(struct load_wish){ queue, work->at, work->walk_position,
                is_stream ? u32_max(op->message_max, BATCH_MESSAGES) : op->message_max,
                is_stream });
    load_plan_learn(plan, &queue->index);
    if (is_stream)
        queue->index.is_read_sparsely = !plan->is_dense;
}

/* ---- receives -------------------------------------------------------------------------------- */

/* Adds the messages that the group never got, from each queue that may give some. */
static void add_fresh(
    struct shard_core *core, struct load_plan *plan, const struct receive_work *work)
{
    const struct shard_receive *op = work->op;
    bool is_load = plan->first != SHARD_NO_POSITION;
    const struct shard_queue *queue;

    for (uint32_t i = shard_state_queue_index(&core->state, op->topic, 0);
        (queue = shard_state_queue_at(&core->state, op->topic, i)) != NULL; i++) {
        const struct consumption *group = shard_state_group(queue, op->group);

        if (is_load ? plan->is_dense : plan->ready_count >= op->message_max)
            return;
        if (group == NULL || group->next >= queue->next_offset || core_use_holds(core, group) ||
            core_gate_space(core, group) == 0)
            continue;
        add_in_order(core, plan, &op->head,
            &(struct load_wish){ queue, group->next, core_plan_fresh(queue, group).position,
                is_load ? BATCH_MESSAGES : op->message_max, is_load });
    }
}

static void add_retries(struct shard_core *core, struct load_plan *plan,
    const struct receive_work *work, struct consumption *group)
{
    struct unacked *due[RETRIES_MAX];
    uint32_t count = consumption_due(group, core->now_ms, due, RETRIES_MAX);

    for (uint32_t i = 0; i < count; i++)
        load_plan_add(core, plan,
            &(struct load_wish){ group->queue, due[i]->offset,
                core_plan_cursor(work, group->queue, due[i]->offset).position, 1, false });
}

/* The walk that stopped is for a delivery whose time ran out. The others that are due come next. */
static void plan_retries(struct shard_core *core, struct load_plan *plan,
    const struct receive_work *work, struct consumption *first)
{
    const struct shard_receive *op = work->op;
    const struct shard_queue *queue;

    load_plan_add(core, plan,
        &(struct load_wish){ first->queue, work->walk.offset, work->walk.position, 1, false });
    add_retries(core, plan, work, first);
    for (uint32_t i = shard_state_queue_index(&core->state, op->topic, 0);
        op->filter.lite_client == 0 && plan->blocks.count < LOAD_PLAN_BLOCKS_MAX / 2 &&
        (queue = shard_state_queue_at(&core->state, op->topic, i)) != NULL;
        i++) {
        struct consumption *group = shard_state_group(queue, op->group);

        if (group != NULL && group != first && !core_use_holds(core, group))
            add_retries(core, plan, work, group);
    }
}

/* The queues of a lite topic have other readers, and lower priorities may have to wait for long. */
static bool reads_all_queues(const struct shard_receive *op)
{
    return op->filter.lite_client == 0 && !op->filter.is_by_priority;
}

static void plan_receive(struct shard_core *core, struct load_plan *plan, struct receive_work *work)
{
    const struct shard_receive *op = work->op;
    struct shard_queue *queue =
        work->has_walk ? shard_state_queue(&core->state, op->topic, work->walk_queue) : NULL;
    struct consumption *group = queue == NULL ? NULL : shard_state_group(queue, op->group);
    bool is_walk = queue != NULL && work->walk.position == plan->first;

    if (!is_walk && !work->waits_for_fresh) { /* retries of a classic group are moved */
        plan->is_dense = true;
        return;
    }
    if (!work->waits_for_fresh && group != NULL &&
        consumption_find(group, work->walk.offset) != NULL) {
        plan_retries(core, plan, work, group);
        load_plan_learn(plan, &queue->index);
        return;
    }
    if (reads_all_queues(op) && filter_takes_all(&op->filter) && is_busy(core, op->topic))
        plan->is_dense = true;
    else if (is_walk)
        add_in_order(core, plan, &op->head,
            &(struct load_wish){ queue, work->walk.offset, plan->first, BATCH_MESSAGES, true });
    if (reads_all_queues(op))
        add_fresh(core, plan, work);
    if (queue != NULL)
        load_plan_learn(plan, &queue->index);
    queue = shard_state_queue_at(
        &core->state, op->topic, shard_state_queue_index(&core->state, op->topic, 0));
    if (queue != NULL) /* the first queue stands for the topic */
        queue->index.is_read_sparsely = !plan->is_dense;
}

/* ---- any operation --------------------------------------------------------------------------- */

static void plan_dead(struct shard_core *core, struct load_plan *plan, const struct shard_dead *op)
{
    const struct shard_queue *queue = shard_state_queue(&core->state, op->topic, op->queue);

    if (queue != NULL)
        load_plan_add(core, plan, &(struct load_wish){ queue, op->offset, plan->first, 1, false });
}

void load_reads_plan(struct shard_core *core, struct shard_waiter *waiter, struct load_plan *out)
{
    uint8_t hint_load_count = waiter->page_load_count;
    uint64_t page = core_find_next_load(core, waiter);

    ASSERT(waiter->load_position != SHARD_NO_POSITION);
    load_plan_begin(out, waiter->load_position);
    if (page != waiter->load_position) { /* the walk itself may leap with this one */
        load_plan_add_hint(core, out, page);
        return;
    }
    out->may_hint = hint_load_count < CORE_FIND_HINT_LOADS_MAX / 2;
    if (waiter->kind == SHARD_OP_PULL)
        plan_pull(core, out, ((struct shard_pull *)shard_op_of(waiter))->work);
    else if (waiter->kind == SHARD_OP_RECEIVE)
        plan_receive(core, out, ((struct shard_receive *)shard_op_of(waiter))->work);
    else if (waiter->kind == SHARD_OP_DEAD)
        plan_dead(core, out, (struct shard_dead *)shard_op_of(waiter));
    else
        out->is_dense = !waiter->is_one_block;
    if (out->is_dense || !out->may_hint)
        out->hints.count = 0;
    if (out->is_dense)
        load_plan_fit_gap(core, out);
    if (out->hints.count > 0)
        waiter->page_load_count = (uint8_t)(hint_load_count + 1);
}

/* ---- full batches ---------------------------------------------------------------------------- */

/* A reader that has nothing in memory waits anyway. The first missing block has to move forward:
 * otherwise it cannot be read, or the cache is too small for the batch. */
static bool wait_to_fill(struct shard_core *core, const struct load_plan *plan,
    uint32_t message_max, struct batch_fill *fill, struct shard_waiter *waiter)
{
    if (plan->ready_count == 0 || plan->ready_count >= message_max - message_max / 4 ||
        plan->blocks.count == 0 || plan->blocks.positions[0] < fill->end ||
        plan->ready_bytes > raw_cache_cold_bytes_max(&core->cache) / FILL_CACHE_SHARE)
        return false;
    ASSERT(fill->load_count < FILL_LOADS_MAX);
    fill->load_count++;
    fill->end = plan->blocks.positions[0] + 1;
    core_find_wait(core, waiter, plan->blocks.positions[0]);
    return true;
}

bool load_reads_fill_pull(
    struct shard_core *core, struct pull_work *work, const struct shard_queue *queue)
{
    struct shard_pull *op = work->op;
    struct load_plan plan;

    if (work->fill.load_count == FILL_LOADS_MAX)
        return false;
    load_plan_begin(&plan, SHARD_NO_POSITION);
    add_in_order(core, &plan, &op->head,
        &(struct load_wish){ queue, work->at, work->walk_position, op->message_max, false });
    bool is_waiting = wait_to_fill(core, &plan, op->message_max, &work->fill, &op->head.wait);
    if (is_waiting && BUG(core, fill_moves_the_walk))
        work->walk_position = op->head.wait.load_position;
    return is_waiting;
}

bool load_reads_fill_receive(struct shard_core *core, struct receive_work *work)
{
    struct load_plan plan;

    if (work->fill.load_count == FILL_LOADS_MAX || work->op->order != 0)
        return false;
    load_plan_begin(&plan, SHARD_NO_POSITION);
    add_fresh(core, &plan, work);
    work->waits_for_fresh =
        wait_to_fill(core, &plan, work->op->message_max, &work->fill, &work->op->head.wait);
    return work->waits_for_fresh;
}
