/* See shard_checkpoint.h. */
#include "compute/shard/shard_checkpoint.h"

#include "base/assert.h"
#include "compute/shard/core/core_dispatch.h"
#include "compute/shard/core/retention/hold.h"

void shard_checkpoint_write(
    struct shard_checkpoint *checkpoint, struct shard_core *core, struct shard_log *log)
{
    ASSERT_IF(checkpoint->is_pending, !core->checkpoint.is_open);
    if ((!shard_core_wants_checkpoint(core) && !checkpoint->is_wanted) || checkpoint->is_pending)
        return;
    if (!core->checkpoint.is_open && core->open == NULL && !checkpoint->is_wanted)
        return; /* never begun on an idle shard by itself */
    bool is_whole = core_dispatch_checkpoint_step(core);
    if (BUG(core, checkpoint_named_early))
        log->checkpoint = 1 + core->checkpoint_begin;
    if (!is_whole)
        return;
    ASSERT(core->checkpoint_begin >= checkpoint->end);
    checkpoint->is_pending = true;
    checkpoint->is_wanted = false; /* if it began too early, retention wants another one */
    checkpoint->begin = core->checkpoint_begin;
    checkpoint->end = shard_core_position(core);
    checkpoint->held_next = hold_lowest(&core->state);
    ASSERT(checkpoint->begin <= checkpoint->end);
    ASSERT(checkpoint->end >= log->durable);
}

bool shard_checkpoint_has_next(const struct shard_checkpoint *checkpoint,
    const struct shard_core *core, const struct shard_log *log)
{
    return core->checkpoint.is_open && core->open == NULL && !log->is_over &&
           append_rounds_has_place(&log->member) && !checkpoint->is_pending;
}

bool shard_checkpoint_on_durable(
    struct shard_checkpoint *checkpoint, const struct shard_core *core, struct shard_log *log)
{
    bool has_ended = checkpoint->is_pending && log->durable > checkpoint->end;

    if (has_ended) {
        checkpoint->is_pending = false;
        log->checkpoint = 1 + checkpoint->begin;
        checkpoint->held = checkpoint->held_next;
        checkpoint->announced_by = log->next_position;
        ASSERT(checkpoint->announced_by > checkpoint->end);
        LOG_EVENT(log->options.env, LOG_INFO, "checkpoint.durable",
            "shard=%llu begin=%llu end=%llu index_pages=%llu",
            (unsigned long long)log->segment.id.shard.value, (unsigned long long)checkpoint->begin,
            (unsigned long long)checkpoint->end, (unsigned long long)core->paging.page_count);
    }
    if (log->checkpoint != 0 && log->durable > checkpoint->announced_by)
        checkpoint->trim_limit = log->checkpoint - 1; /* a later owner starts there, not before */
    return has_ended;
}
