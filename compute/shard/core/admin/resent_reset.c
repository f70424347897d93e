/* See resent_reset.h. */
#include "compute/shard/core/admin/resent_reset.h"

#include "compute/shard/core/ops/core_loss.h"
#include "compute/shard/core/ops/core_ready.h"
#include "compute/shard/core/state/order.h"

struct resent_reset *resent_reset_create(
    struct ask_work *work, const struct consumption *group, uint64_t from)
{
    uint64_t end = group->queue->next_offset;
    uint64_t first = u64_min(u64_max(from, consumption_committed(group)), end);
    struct resent_reset *reset = (struct resent_reset *)arena_alloc(&work->arena, sizeof(*reset));
    uint8_t *kept = (uint8_t *)arena_alloc(&work->arena, (end - first) / 8 + 1);

    if (reset == NULL || kept == NULL)
        return NULL;
    *reset = (struct resent_reset){ .topic = group->queue->topic,
        .queue = group->queue->queue,
        .group = group->group,
        .first = first,
        .end = end,
        .first_kept = end,
        .kept = kept,
        .planned_to = first,
        .copied_to = first,
        .trace.at = { group->queue->topic, group->queue->queue, first } };
    return reset;
}

static const struct consumption *group_of(
    const struct shard_core *core, const struct resent_reset *reset)
{
    return shard_state_consumption(&core->state, reset->group, reset->topic, reset->queue);
}

static void trace_from(struct resent_reset *reset, uint64_t offset)
{
    reset->trace = (struct resent_trace){ .at = { reset->topic, reset->queue, offset } };
    reset->is_tracing = false;
}

/* OK: the group still has to get the copy at trace.at, or to finish it. NOT_FOUND: it does not. */
static enum status check_open(
    struct shard_core *core, struct ask_work *work, struct resent_reset *reset)
{
    const struct consumption *group = group_of(core, reset);
    struct message_cursor cursor = { 0 };
    struct record record = { .type = RECORD_BARRIER };

    TRY(resent_trace_read(core, work, &reset->trace, &cursor, &record));
    if (group == NULL || record.message.store_time_ms < core_loss_uncounted_ms(core))
        return STATUS_NOT_FOUND;
    return core_ready_is_done(core, group, record.message.offset, order_key(&record.message))
               ? STATUS_NOT_FOUND
               : STATUS_OK;
}

/* OK: the next copy stays. NOT_FOUND: it ends. If a corrupt block hides the answer, the copy stays:
 * a duplicate is better than a loss. */
static enum status judge(struct shard_core *core, struct ask_work *work, struct resent_reset *reset,
    resent_reset_replays replays, const void *context)
{
    enum status status = reset->is_tracing ? STATUS_OK : check_open(core, work, reset);

    if (status != STATUS_OK)
        return status == STATUS_CORRUPT ? STATUS_OK : status;
    reset->is_tracing = true;
    status = resent_trace_origin(core, work, &reset->trace);
    if (status == STATUS_OK && !replays(reset->trace.at, context))
        return STATUS_OK;
    if (status == STATUS_OK)
        status = resent_trace_check(core, work, &reset->trace);
    if (status == STATUS_OK)
        return STATUS_NOT_FOUND;
    return status == STATUS_NOT_FOUND || status == STATUS_CORRUPT ? STATUS_OK : status;
}

enum status resent_reset_plan(struct shard_core *core, struct ask_work *work,
    struct resent_reset *reset, resent_reset_replays replays, const void *context)
{
    while (reset->planned_to < reset->end) {
        uint64_t index = reset->planned_to - reset->first;
        enum status status = judge(core, work, reset, replays, context);

        if (status != STATUS_OK && status != STATUS_NOT_FOUND)
            return status;
        if (status == STATUS_OK) {
            reset->kept[index / 8] |= (uint8_t)(1u << index % 8);
            reset->first_kept = u64_min(reset->first_kept, reset->planned_to);
            reset->kept_count++;
        }
        reset->planned_to++;
        trace_from(reset, reset->planned_to < reset->end ? reset->planned_to : reset->first);
        if (!core_ask_spend(work, 1))
            return STATUS_AGAIN;
    }
    return STATUS_OK;
}

bool resent_reset_needs_space(const struct resent_reset *reset)
{
    return reset->kept_count < reset->end - reset->first_kept;
}

/* A consumer or another reset may have finished the copy since the plan. */
static enum status copy_next(
    struct shard_core *core, struct ask_work *work, struct resent_reset *reset)
{
    const struct consumption *group = group_of(core, reset);
    uint64_t index = reset->copied_to - reset->first;
    struct message_cursor cursor = { 0 };
    struct record record;

    if ((reset->kept[index / 8] >> index % 8 & 1) == 0 || group == NULL ||
        reset->copied_to < consumption_committed(group))
        return STATUS_OK;
    enum status status = resent_trace_read(core, work, &reset->trace, &cursor, &record);
    if (status != STATUS_OK)
        return status == STATUS_NOT_FOUND ? STATUS_OK : status;
    return resent_trace_copy(core, work, &cursor, reset->queue);
}

enum status resent_reset_apply(
    struct shard_core *core, struct ask_work *work, struct resent_reset *reset, uint64_t *position)
{
    *position = reset->first_kept;
    if (!resent_reset_needs_space(reset))
        return STATUS_OK;
    while (reset->copied_to < reset->end) {
        enum status status = copy_next(core, work, reset);

        *position = reset->copied_to;
        if (status == STATUS_CORRUPT)
            return STATUS_OK; /* the rest stays where it is */
        TRY(status);
        trace_from(reset, ++reset->copied_to);
        if (!core_ask_spend(work, 1))
            return STATUS_AGAIN;
    }
    *position = reset->end;
    return STATUS_OK;
}
