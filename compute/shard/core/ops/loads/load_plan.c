/* See load_plan.h. */
#include "compute/shard/core/ops/loads/load_plan.h"

#include "base/assert.h"
#include "compute/shard/core/ops/loads/core_find.h"

/* A plan is dense if it wants DENSE_BLOCKS of its first DENSE_SPAN blocks. With DENSE_MESSAGES in
 * them, half of the blocks are enough: the others are mostly small, so a list would save little. */
#define DENSE_SPAN     24u
#define DENSE_BLOCKS   21u
#define DENSE_MESSAGES 36u
#define LOADED_BLOCKS  8u
#define REACH_MAX      512u
#define REACH_DECAY    8u   /* a guess that was long enough shrinks by this part */
#define RUNS_MAX       128u /* for one wish; pages that disagree with the index could cause more */

static bool list_add(struct load_list *list, uint64_t position)
{
    uint32_t at = list->count;

    while (at > 0 && list->positions[at - 1] > position)
        at--;
    if (at > 0 && list->positions[at - 1] == position)
        return true;
    if (at == LOAD_PLAN_BLOCKS_MAX)
        return false;
    list->count = (uint32_t)u64_min(list->count + 1, LOAD_PLAN_BLOCKS_MAX);
    memmove(&list->positions[at + 1], &list->positions[at],
        (list->count - 1 - at) * sizeof(list->positions[0]));
    list->positions[at] = position;
    return true;
}

void load_plan_begin(struct load_plan *plan, uint64_t first)
{
    plan->first = first;
    plan->blocks.count = plan->hints.count = plan->ready_count = plan->near_count = 0;
    plan->ready_bytes = 0;
    plan->may_hint = true;
    plan->has_miss = plan->is_dense = plan->is_too_short = false;
    if (first != SHARD_NO_POSITION)
        (void)list_add(&plan->blocks, first);
}

bool load_plan_add_block(struct shard_core *core, struct load_plan *plan, uint64_t position)
{
    const struct raw_block *block = shard_core_block(core, position);

    if (block != NULL) {
        plan->ready_bytes += plan->has_miss ? 0 : raw_block_memory_bytes(block);
        return true;
    }
    plan->has_miss = true;
    if (position < core->state.trim || shard_core_unreadable(core, position) != STATUS_AGAIN ||
        (plan->first != SHARD_NO_POSITION && position < plan->first))
        return true;
    return list_add(&plan->blocks, position);
}

void load_plan_add_hint(struct shard_core *core, struct load_plan *plan, uint64_t position)
{
    if (position >= core->state.trim && shard_core_block(core, position) == NULL &&
        shard_core_unreadable(core, position) == STATUS_AGAIN)
        (void)list_add(&plan->hints, position);
}

/* Returns how many blocks an entry's messages probably take for each offset. */
static uint64_t reach_of(const struct queue_index *index)
{
    return QUEUE_INDEX_FINE_BLOCKS + (uint64_t)index->extra_reach;
}

/* Returns in how many blocks the first `count` messages of an entry probably lie. If the next entry
 * is far away, the messages came in one burst, which takes few blocks. */
static uint64_t guess_blocks(
    const struct queue_index *index, const struct message_mark *mark, uint64_t count)
{
    uint64_t reach = reach_of(index), span = mark[1].position - mark->position;
    uint64_t guess = u64_max(1, reach * u64_min(count - 1, UINT32_MAX));

    if (span / reach > mark[1].offset - mark->offset)
        guess = u64_min(guess, 2 * reach);
    return u64_min(guess, span + 1);
}

/* Adds the blocks of an entry's messages below `end_offset`. Blocks that are in memory show where
 * those messages end, so only the rest is guessed. Returns false if the plan is full. */
static bool add_entry(struct shard_core *core, struct load_plan *plan, const struct load_wish *wish,
    const struct message_mark *mark, uint64_t end_offset)
{
    const struct shard_queue *queue = wish->queue;
    uint64_t guess = guess_blocks(&queue->index, mark, end_offset - mark->offset);
    uint64_t from = u64_max(u64_max(mark->position, wish->position), core->state.trim);
    uint64_t end = u64_min(mark[1].position + 1, from + REACH_MAX);
    bool is_guessing = false;

    for (uint64_t position = from; position < end; position++) {
        const struct raw_block *block = shard_core_block(core, position);

        if (block == NULL && !is_guessing) {
            uint64_t passed = position - mark->position;

            plan->is_too_short |= passed >= guess && position == plan->first;
            end = u64_min(end, mark->position + (passed < guess ? guess : 2 * passed));
            is_guessing = true;
        }
        if (!load_plan_add_block(core, plan, position))
            return false;
        if (block != NULL &&
            raw_block_find(block, 0, queue->topic, queue->queue, end_offset - 1) >= 0)
            break;
    }
    return true;
}

/* A stream is followed for a few blocks more than it needs now, to see whether it is dense. */
static bool is_probed(
    const struct load_plan *plan, const struct load_wish *wish, const struct message_mark *mark)
{
    return wish->is_stream && mark->position < plan->first + DENSE_SPAN &&
           mark[1].position >= plan->first;
}

bool load_plan_is_dense(const struct load_plan *plan)
{
    uint32_t count = plan->near_count >= DENSE_MESSAGES ? DENSE_SPAN / 2 : DENSE_BLOCKS;

    return plan->blocks.count >= count &&
           plan->blocks.positions[count - 1] - plan->first < DENSE_SPAN;
}

/* Adds a run's entries, and moves *offset behind them. Returns false if no more are needed. */
static bool add_run(struct shard_core *core, struct load_plan *plan, const struct load_wish *wish,
    const struct message_run *run, uint64_t *offset)
{
    uint64_t wanted_end = wish->offset + wish->count;

    for (uint32_t i = 0; i < run->count; i++) {
        const struct message_mark *mark = &run->marks[i];
        bool is_probe = is_probed(plan, wish, mark);
        uint64_t end = is_probe ? mark[1].offset : u64_min(mark[1].offset, wanted_end);

        if (end <= *offset)
            return false;
        if (run->page != SHARD_NO_POSITION && end - mark->offset > 1)
            load_plan_add_hint(core, plan, run->page);
        bool has_space = add_entry(core, plan, wish, mark, end);
        if (!plan->has_miss)
            plan->ready_count += (uint32_t)u64_min(end - *offset, wish->count);
        if (is_probe && mark->position >= plan->first)
            plan->near_count += (uint32_t)u64_min(end - *offset, DENSE_MESSAGES);
        *offset = end;
        plan->is_dense |= wish->is_stream && load_plan_is_dense(plan);
        if (!has_space || plan->is_dense)
            return false;
    }
    return true;
}

void load_plan_add(struct shard_core *core, struct load_plan *plan, const struct load_wish *wish)
{
    uint64_t offset = wish->offset;
    struct message_run run;

    plan->has_miss = false;
    for (uint32_t i = 0; i < RUNS_MAX && offset < wish->queue->next_offset; i++) {
        core_find_run(core, wish->queue, offset, &run);
        if (run.count == 0 || !add_run(core, plan, wish, &run, &offset))
            return;
    }
}

/* Single blocks are in memory for other reasons, such as index pages. They end no gap. */
static bool begins_loaded_range(struct shard_core *core, uint64_t position)
{
    for (uint32_t i = 0; i < LOADED_BLOCKS; i++) {
        if (shard_core_block(core, position + i) == NULL)
            return false;
    }
    return true;
}

void load_plan_fit_gap(struct shard_core *core, struct load_plan *plan)
{
    uint32_t count = 1;

    ASSERT(plan->is_dense);
    while (count <= LOAD_PLAN_BLOCKS_MAX && !begins_loaded_range(core, plan->first + count))
        count++;
    if (count > LOAD_PLAN_BLOCKS_MAX)
        return;
    load_plan_begin(plan, plan->first);
    for (uint32_t i = 1; i < count; i++)
        (void)load_plan_add_block(core, plan, plan->first + i);
}

void load_plan_learn(const struct load_plan *plan, struct queue_index *index)
{
    if (plan->is_too_short)
        index->extra_reach =
            (uint16_t)(u64_min(2 * reach_of(index), REACH_MAX) - QUEUE_INDEX_FINE_BLOCKS);
    else if (!plan->is_dense)
        index->extra_reach -= (uint16_t)((index->extra_reach + REACH_DECAY - 1) / REACH_DECAY);
}
