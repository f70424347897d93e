/* See core_backlog.h. */
#include "compute/shard/core/receive/core_backlog.h"

#include "compute/shard/core/ops/core_gate.h"
#include "compute/shard/core/ops/core_plan.h"
#include "compute/shard/core/ops/core_use.h"

struct backlog_hindmost core_backlog_hindmost(
    struct shard_core *core, const struct receive_work *work, uint64_t position)
{
    const struct shard_state *state = &core->state;
    struct backlog_hindmost found = { .position = position };

    SHARD_EACH_QUEUE (i, state, work->op->topic) {
        const struct shard_queue *queue = state->queues[i];
        struct consumption *group = shard_state_group(queue, work->op->group);

        if (group == NULL || group->next >= queue->next_offset ||
            core_gate_space(core, group) == 0 || core_use_holds(core, group))
            continue;
        uint64_t own = u64_max(core_plan_fresh(queue, group).position, state->trim);
        if (own >= found.position || position - own > BACKLOG_NEAR_BLOCKS)
            continue;
        const struct raw_block *block = shard_core_block(core, own);
        if (block != NULL ? block->is_cold : shard_core_unreadable(core, own) == STATUS_AGAIN)
            found = (struct backlog_hindmost){ group, own, block != NULL };
    }
    return found;
}

/* A load ahead of need goes on where the loaded blocks behind `from` end: the queues that are still
 * in those will want that. There is none while they take a quarter of the cache, or if nobody is
 * known to want a block near their end. */
static void load_ahead(struct shard_core *core, struct shard_waiter *waiter, uint64_t from)
{
    uint64_t size_bytes = 0, bytes_max = raw_cache_cold_bytes_max(&core->cache) / 4, end = from;
    const struct raw_block *block;

    for (; size_bytes <= bytes_max && (block = shard_core_block(core, end)) != NULL; end++)
        size_bytes += raw_block_memory_bytes(block);
    if (size_bytes > bytes_max || waiter->load_position - end > end - from ||
        shard_core_unreadable(core, end) != STATUS_AGAIN)
        waiter->load_position = SHARD_NO_POSITION;
    else if (end < waiter->load_position)
        core_find_wait(core, waiter, end);
}

bool core_backlog_steer(struct shard_core *core, struct receive_work *work)
{
    struct shard_waiter *waiter = &work->op->head.wait;

    if (core->now_ms < core->unreadable_until_ms)
        return false; /* only one such block is remembered: two would be the hindmost in turns */
    struct backlog_hindmost last = core_backlog_hindmost(core, work, waiter->load_position);
    if (last.group == NULL)
        return false;
    if (last.is_loaded) {
        if (work->taken_count > 0)
            load_ahead(core, waiter, last.position);
        return true;
    }
    struct message_cursor cursor = { .position = last.position };
    enum status status = core_find(core, last.group->queue, last.group->next, &cursor);
    last.group->read_offset = last.group->next;
    last.group->read_position = cursor.position;
    if (status == STATUS_AGAIN && cursor.position < waiter->load_position &&
        shard_core_unreadable(core, cursor.position) == STATUS_AGAIN)
        core_find_wait(core, waiter, cursor.position);
    return status == STATUS_OK || cursor.position > last.position;
}
