/* See core_priority.h. */
#include "compute/shard/core/receive/core_priority.h"

#include "compute/shard/core/ops/core_ready.h"
#include "compute/shard/core/receive/core_receive.h"
#include "compute/shard/core/state/resent_queue.h"

/* False: some of it still waits, behind a block that is loaded or beyond a limit of this call. */
static bool take_all(struct shard_core *core, struct receive_work *work, struct consumption *group)
{
    enum status failure = work->failure;

    work->failure = STATUS_OK;
    if (work->is_fresh_first)
        core_receive_take(core, work, group->queue, CONSUMPTION_FRESH);
    core_receive_take(core, work, group->queue, CONSUMPTION_DUE);
    core_receive_take(core, work, group->queue, CONSUMPTION_FRESH);
    if (work->failure != STATUS_OK)
        return work->failure == STATUS_CORRUPT;
    work->failure = failure;
    return !core_ready_queue(core, group, work->filter_id);
}

/* Takes from one queue of a level, or only looks at it if the receive did not ask for that level.
 * False: no lower level may follow. */
static bool visit(
    struct shard_core *core, struct receive_work *work, uint32_t queue, uint32_t level)
{
    struct shard_receive *op = work->op;
    struct consumption *group = shard_state_consumption(&core->state, op->group, op->topic, queue);

    /* A group that could not start here for want of a block may have a backlog. */
    if (group == NULL)
        return work->failure != STATUS_UNAVAILABLE || queue_is_resent(queue);
    if (level < op->filter.priority_min) {
        bool is_waiting = core_ready_queue(core, group, work->filter_id);

        op->level_end = is_waiting ? (uint16_t)(level + 1) : 0;
        return op->level_end == 0;
    }
    if (take_all(core, work, group))
        return true;
    work->has_more = true;
    return false;
}

void core_priority_take(struct shard_core *core, struct receive_work *work)
{
    const struct shard_state *state = &core->state;
    struct shard_receive *op = work->op;
    /* A number: dead letters may bring a new queue during the walk. */
    uint32_t end = RESENT_LEVELS_FIRST;

    op->has_level_end = true;
    op->level_end = 0;
    for (uint32_t i; (i = shard_state_queue_index(state, op->topic, end)) > 0;) {
        const struct shard_queue *queue = state->queues[i - 1];

        if (queue->topic.value != op->topic.value)
            return;
        end = queue->queue;
        const struct consumption *resent = resent_queue_of_level(state, op->topic, op->group, end);
        if (resent != NULL && !visit(core, work, resent->queue->queue, end))
            return;
        if (!visit(core, work, end, end))
            return;
    }
}
