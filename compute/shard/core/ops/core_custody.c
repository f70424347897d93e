/* See core_custody.h. */
#include "compute/shard/core/ops/core_custody.h"

#include "base/assert.h"

void core_custody_begin(struct custody_batch *batch, struct shard_core *core,
    const struct consumption *group, enum custody custody)
{
    struct record_consume *record = &batch->record.consume;
    bool is_stored = core_custody_is_stored(core);

    ASSERT(is_stored || custody == CUSTODY_PLAIN || custody == CUSTODY_RETURNED);
    batch->core = core;
    batch->group = group;
    batch->record.type = custody == CUSTODY_PLAIN ? RECORD_RENEW
                         : is_stored              ? RECORD_CUSTODY
                                                  : RECORD_INVISIBLE;
    memset(record, 0, offsetof(struct record_consume, entries));
    record->group = group->group;
    record->topic = group->queue->topic;
    record->queue = group->queue->queue;
    record->custody = (uint8_t)custody;
}

void core_custody_flush(struct custody_batch *batch)
{
    struct record_consume *record = &batch->record.consume;

    if (record->count == 0)
        return;
    (void)shard_core_write(batch->core, &batch->record);
    batch->core->renew_count += batch->record.type == RECORD_RENEW ? record->count : 0;
    record->count = 0;
}

void core_custody_add(
    struct custody_batch *batch, const struct unacked *entry, uint64_t visible_at_ms)
{
    struct record_consume *record = &batch->record.consume;

    if (record->count == RECORD_ENTRIES_MAX || record->visible_at_ms != visible_at_ms)
        core_custody_flush(batch);
    record->visible_at_ms = visible_at_ms;
    record->entries[record->count++] = (struct record_entry){ entry->offset, entry->attempt };
}

void core_custody_write(struct shard_core *core, const struct consumption *group,
    const struct unacked *entry, enum custody custody, uint64_t visible_at_ms)
{
    struct custody_batch batch;

    core_custody_begin(&batch, core, group, custody);
    core_custody_add(&batch, entry, visible_at_ms);
    core_custody_flush(&batch);
}

struct record core_custody_reset(const struct shard_core *core, struct group_id group,
    struct topic_id topic, uint32_t queue, uint64_t offset)
{
    const struct consumption *found = shard_state_consumption(&core->state, group, topic, queue);
    bool is_busy = found != NULL && found->order != NULL && found->order->busy.count > 0 &&
                   core_custody_is_stored(core) && !BUG(core, reset_overtakes_held);

    return (struct record){ .type = is_busy ? RECORD_RESET_BUSY : RECORD_RESET,
        .offset = { group, topic, queue, offset, true } };
}

void core_custody_hide(
    struct shard_core *core, const struct record_receipt *delivery, uint64_t visible_at_ms)
{
    struct record record = { .type = RECORD_INVISIBLE,
        .consume = { .group = delivery->group,
            .topic = delivery->topic,
            .queue = delivery->queue,
            .visible_at_ms = visible_at_ms,
            .count = 1,
            .entries = { { delivery->offset, delivery->attempt } } } };

    (void)shard_core_write(core, &record);
}

bool core_custody_owes_trial(const struct shard_core *core, const struct unacked *entry)
{
    bool has_failed = entry->custody == CUSTODY_OVERDUE || entry->custody == CUSTODY_FAILED;
    bool is_unanswered = entry->custody == CUSTODY_PLAIN   ? entry->client != 0
                         : entry->custody == CUSTODY_ALONE ? !entry->is_undisturbed
                                                           : !has_failed;

    return is_unanswered && entry->trial_count < CUSTODY_TRIALS_MAX &&
           core_custody_is_stored(core) && !BUG(core, buried_without_trial);
}

bool core_custody_was_reset(const struct shard_core *core, struct group_id group,
    struct topic_id topic, uint32_t queue, uint64_t given)
{
    if (given >= core->state.reset_mark || BUG(core, receipt_outlives_reset))
        return false;
    const struct consumption *found = shard_state_consumption(&core->state, group, topic, queue);
    return found != NULL && given < found->reset_mark;
}
