/* See core_ready.h. */
#include "compute/shard/core/ops/core_ready.h"

#include "compute/shard/core/ops/core_gate.h"
#include "compute/shard/core/ops/core_use.h"
#include "compute/shard/core/state/aside.h"
#include "compute/shard/core/state/resent_queue.h"

bool core_ready_in_order(const struct shard_core *core, const struct consumption *group)
{
    const struct heap_node *first = heap_first(&group->order->busy);

    if (first != NULL && first->key <= core->now_ms)
        return true;
    return core_gate_space(core, group) > 0 &&
           (group->order->free != NULL ||
               (group->next < group->queue->next_offset &&
                   core_gate_lanes(core, group) < shard_core_unacked_max(core)));
}

bool core_ready_finds_unseen(
    const struct shard_core *core, const struct consumption *group, uint64_t filter_id)
{
    const struct live_filter *live = filter_set_find(
        filter_sets_find(&core->state.filters, group->queue->topic, group->group), filter_id);
    struct aside_cursor cursor = { 0 };

    if (live == NULL)
        return false;
    if (group->aside != NULL) {
        cursor = *aside_cursor(group->aside, live);
        if (aside_next(group->aside, &cursor) != NULL)
            return true;
    }
    return core_gate_space(core, group) > 0 &&
           offset_set_next(&group->waiting, cursor.offset) != OFFSET_SET_NONE;
}

bool core_ready_has_fresh(const struct shard_core *core, const struct consumption *consumption)
{
    if (consumption->order != NULL)
        return core_ready_in_order(core, consumption);
    return consumption->next < consumption->queue->next_offset &&
           core_gate_space(core, consumption) > 0 && core_ready_may_leave(core, consumption);
}

bool core_ready_queue(
    const struct shard_core *core, const struct consumption *group, uint64_t filter_id)
{
    const struct unacked *due =
        order_laneless_count(group) > 0 ? consumption_first_due(group) : NULL;

    if (core_use_holds(core, group))
        return false;
    return (due != NULL && due->by_time.key <= core->now_ms) || core_ready_has_fresh(core, group) ||
           core_ready_has_unseen(core, group, filter_id);
}

/* ---- lite topics ----------------------------------------------------------------------------- */

bool core_ready_has_batch_out(const struct shard_core *core, const struct consumption *group)
{
    struct unacked *open[RECEIVE_MESSAGES_MAX];
    uint32_t count = consumption_oldest(group, open, ARRAY_COUNT(open));

    for (uint32_t i = 0; i < count; i++) {
        if (open[i]->by_time.key > core->now_ms)
            return true;
    }
    return order_stale_count(group) > 0;
}

bool core_ready_lite(const struct shard_core *core, const struct consumption *group)
{
    if (core_ready_is_start_due(core, group))
        return true;
    if (group->subscriptions != NULL)
        group = lite_state_turn(group->subscriptions);
    if (group->order != NULL)
        return core_ready_in_order(core, group);
    const struct unacked *due = consumption_first_due(group); /* only behind a gap */
    return group->next < group->queue->next_offset ||
           (due != NULL && due->by_time.key <= core->now_ms);
}

static bool has_lite_topic(const struct shard_core *core, const struct shard_interest *interest)
{
    const struct lite_subscriber *subscriber = lite_state_subscriber(
        &core->state, interest->topic, interest->group, interest->filter.lite_client);
    const struct lite_subscription *at = subscriber == NULL ? NULL : subscriber->subscriptions;

    while (at != NULL && !core_ready_lite(core, at->consumption) &&
           !core_ready_has_unseen(core, lite_state_turn(at), interest->filter_id))
        at = at->next;
    return at != NULL;
}

/* ---- retries of classic consumers ------------------------------------------------------------ */

struct consumption *core_ready_retries(
    const struct shard_core *core, struct group_id id, uint32_t first)
{
    const struct shard_state *state = &core->state;

    if (!core_ready_may_move(core) || queue_resent(id) >= RESENT_LEVELS_FIRST)
        return NULL;
    for (uint32_t i = shard_state_queue_index(state, topic_retry(id), first);
        i < state->queue_count && state->queues[i]->topic.value == topic_retry(id).value &&
        state->queues[i]->queue < QUEUES_MAX;
        i++) {
        struct consumption *group = shard_state_group(state->queues[i], id);

        if (core_ready_has_open(group) && (group->marks & RECORD_MARK_USED) == 0)
            return group;
    }
    return NULL;
}

/* ---- polls and single messages --------------------------------------------------------------- */

/* Something that this poll could get now. Messages that no receive has looked at count whatever its
 * filter will say. */
static bool is_available(const struct shard_core *core, const struct shard_interest *interest)
{
    const struct shard_state *state = &core->state;

    SHARD_EACH_QUEUE (i, state, interest->topic) {
        const struct shard_queue *queue = state->queues[i];
        const struct consumption *consumption = shard_state_group(queue, interest->group);

        if (consumption == NULL &&
            (!queue_is_for(queue->queue, interest->group) ||
                core_use_find(core, interest->group, queue->topic, queue->queue) != NULL))
            continue;
        if (consumption == NULL
                ? queue->next_offset > queue->min_offset && core->restriction != SHARD_NO_GROWTH
                : core_ready_queue(core, consumption, interest->filter_id))
            return true;
    }
    return core->has_classic && !topic_is_retry(interest->topic) &&
           core_ready_retries(core, interest->group, 0) != NULL;
}

/* Polls of lite topics differ in what they subscribe to: each is asked. */
bool core_ready_poll(const struct shard_core *core, const struct shard_interest *interest)
{
    return interest->filter.lite_client != 0 ? has_lite_topic(core, interest)
                                             : is_available(core, interest);
}

struct search_standing core_ready_standing(const struct shard_core *core,
    const struct consumption *group, struct search_place place, uint64_t key)
{
    const struct order_lane *lane = group->order == NULL ? NULL : order_find(group->order, key);
    const struct unacked *unacked = consumption_find(group, place.offset);
    struct search_standing standing = { .place = place, .group = group->group };

    standing.state = place.offset >= group->next ? SEARCH_READY : SEARCH_DONE;
    if (offset_set_next(&group->waiting, place.offset) == place.offset)
        standing.state = SEARCH_READY; /* it waits for its filter */
    if (lane != NULL && lane->waiting_count > 0 && place.offset >= lane->from &&
        place.offset <= lane->last)
        standing.state = lane->out_count > 0 ? SEARCH_HELD : SEARCH_READY;
    if (unacked == NULL)
        return standing;
    standing.state = unacked->by_time.key > core->now_ms ? SEARCH_IN_FLIGHT : SEARCH_DUE;
    standing.attempt = unacked->attempt;
    standing.visible_at_ms = unacked->by_time.key;
    return standing;
}

bool core_ready_is_done(
    const struct shard_core *core, const struct consumption *group, uint64_t offset, uint64_t lane)
{
    const struct search_place place = { group->queue->topic, group->queue->queue, offset };

    return core_ready_standing(core, group, place, lane).state == SEARCH_DONE;
}
