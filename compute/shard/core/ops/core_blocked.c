/* See core_blocked.h. The notes say only which pairs have live consumers. Causes are derived from
 * the state at each look, so no change of the state has to update a note. */
#include "compute/shard/core/ops/core_blocked.h"

#include "compute/shard/core/ops/core_gate.h"
#include "compute/shard/core/ops/core_ready.h"
#include "compute/shard/core/ops/core_use.h"

struct blocked_note {
    struct group_id group;
    struct topic_id topic;
    uint64_t first_ms, last_ms; /* when its consumers were first and last seen to be denied */
};

/* ---- causes ---------------------------------------------------------------------------------- */

/* Names the cause for a limit that `count` has reached. */
static enum blocked_cause limit_cause(
    const struct shard_core *core, uint32_t count, enum blocked_cause usual)
{
    return count < core->limits.unacked_max ? BLOCKED_MEMORY : usual;
}

static enum blocked_cause deliveries_cause(
    const struct shard_core *core, const struct consumption *group)
{
    uint32_t held_count = group->renewed_count + order_stale_count(group);

    if (group->is_draining && group->waiting.count > 0)
        return BLOCKED_REORDER;
    if (held_count >= core->limits.unacked_max)
        return BLOCKED_HELD;
    if (core->restriction >= SHARD_FEW_RETRIES)
        return BLOCKED_MEMORY;
    return limit_cause(
        core, core_gate_held(core, group) + order_stale_count(group), BLOCKED_RETRIES);
}

/* No lane is free, so those that have nothing out wait for a filter. */
static enum blocked_cause lanes_cause(
    const struct shard_core *core, const struct consumption *group)
{
    const struct order *order = group->order;
    uint32_t count = core_gate_lanes(core, group);
    uint32_t aside_count = order->lanes.count - order->out_lane_count - order->stale.count;

    if (order->free != NULL || count < shard_core_unacked_max(core))
        return BLOCKED_NONE;
    if (2 * aside_count >= count)
        return limit_cause(core, count, BLOCKED_FILTER);
    return limit_cause(core, count,
        2 * (group->renewed_count + order->stale.count) >= count ? BLOCKED_HELD : BLOCKED_RETRIES);
}

static enum blocked_cause position_cause(
    const struct shard_core *core, const struct consumption *group)
{
    const struct order *order = group->order;

    if (group->next >= group->queue->next_offset && (order == NULL || order->free == NULL))
        return BLOCKED_NONE;
    if (core_use_holds(core, group))
        return BLOCKED_CLASSIC;
    if (core_gate_space(core, group) == 0)
        return deliveries_cause(core, group);
    if (order != NULL)
        return lanes_cause(core, group);
    if (core_ready_may_leave(core, group))
        return BLOCKED_NONE;
    return group->is_draining || group->waiting.word_count >= OFFSET_SET_WORDS_MAX ? BLOCKED_FILTER
                                                                                   : BLOCKED_MEMORY;
}

/* Returns the cause, and keeps the position's time up to date. A lite topic is a single message
 * group, so only its own order can hold it up. */
static enum blocked_cause examine(const struct shard_core *core, const struct shard_queue *queue,
    struct group_id id, uint64_t *since_ms)
{
    struct consumption *group = shard_state_group(queue, id);

    *since_ms = 0;
    if (queue->lite_name != NULL)
        return BLOCKED_NONE;
    if (group == NULL)
        return core->restriction == SHARD_NO_GROWTH && queue->next_offset > queue->min_offset &&
                       queue_is_for(queue->queue, id)
                   ? BLOCKED_MEMORY
                   : BLOCKED_NONE;
    enum blocked_cause cause = position_cause(core, group);
    if (cause == BLOCKED_NONE)
        group->blocked_ms = 0;
    else if (group->blocked_ms == 0 || group->blocked_ms > core->now_ms)
        group->blocked_ms = core->now_ms;
    *since_ms = group->blocked_ms;
    return cause;
}

/* Finds the queue that has been blocked longest. No time before `first_ms` counts. */
static struct blocked_group examine_topic(
    const struct shard_core *core, struct topic_id topic, struct group_id group, uint64_t first_ms)
{
    const struct shard_state *state = &core->state;
    struct blocked_group worst = { .group = group, .topic = topic };

    for (uint32_t i = shard_state_queue_index(state, topic, 0);
        i < state->queue_count && state->queues[i]->topic.value == topic.value &&
        state->queues[i]->lite_name == NULL;
        i++) {
        uint64_t since_ms;
        enum blocked_cause cause = examine(core, state->queues[i], group, &since_ms);
        uint64_t for_ms = core->now_ms - u64_max(since_ms, first_ms);

        if (cause != BLOCKED_NONE && (worst.cause == BLOCKED_NONE || for_ms > worst.for_ms))
            worst = (struct blocked_group){ group, topic, state->queues[i]->queue, cause, for_ms };
    }
    return worst;
}

/* ---- notes ----------------------------------------------------------------------------------- */

/* This is also false after the time was set back. */
static bool is_live(const struct shard_core *core, const struct blocked_note *note)
{
    return core->now_ms - note->last_ms <= CORE_BLOCKED_LIVE_MS;
}

static void note_denied(struct shard_core *core, struct topic_id topic, struct group_id group)
{
    uint32_t at = sorted_table_seek(&core->blocked, group.value);
    struct blocked_note *note;

    do
        note = (struct blocked_note *)sorted_table_next_item(&core->blocked, &at);
    while (note != NULL && note->group.value == group.value && note->topic.value != topic.value);
    if (note == NULL || note->group.value != group.value) {
        if (core->blocked.count == CORE_BLOCKED_PAIRS_MAX)
            return;
        note = (struct blocked_note *)mem_alloc(core->mem, sizeof(*note));
        *note = (struct blocked_note){ group, topic, core->now_ms, core->now_ms };
        sorted_table_add(&core->blocked, core->mem, group.value, note);
    }
    if (!is_live(core, note))
        note->first_ms = core->now_ms;
    note->last_ms = core->now_ms;
}

void core_blocked_look(
    struct shard_core *core, const struct shard_queue *queue, struct group_id group)
{
    uint64_t since_ms;

    if (examine(core, queue, group, &since_ms) != BLOCKED_NONE)
        note_denied(core, queue->topic, group);
}

void core_blocked_each(struct shard_core *core, blocked_visit visit, void *context)
{
    struct sorted_table kept = { 0 };
    struct blocked_note *note;

    for (uint32_t i = 0; i < core->interest_count; i++) {
        const struct interest_set *set = core->interests[i];

        if (examine_topic(core, set->topic, set->group, 0).cause != BLOCKED_NONE)
            note_denied(core, set->topic, set->group);
    }
    for (uint32_t at = 0;
        (note = (struct blocked_note *)sorted_table_next_item(&core->blocked, &at)) != NULL;) {
        struct blocked_group blocked = { .cause = BLOCKED_NONE };

        if (is_live(core, note))
            blocked = examine_topic(core, note->topic, note->group, note->first_ms);
        if (blocked.cause == BLOCKED_NONE) {
            mem_free(core->mem, note);
            continue;
        }
        sorted_table_add(&kept, core->mem, note->group.value, note);
        visit(&blocked, context);
    }
    sorted_table_clear(&core->blocked, core->mem);
    core->blocked = kept;
}

void core_blocked_deinit(struct shard_core *core)
{
    void *note;

    for (uint32_t at = 0; (note = sorted_table_next_item(&core->blocked, &at)) != NULL;)
        mem_free(core->mem, note);
    sorted_table_clear(&core->blocked, core->mem);
}
