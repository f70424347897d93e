/* Core. Tells what a message is to each group of its queue now. */
#include "compute/shard/core/admin/core_search.h"
#include "compute/shard/core/admin/core_search_private.h"
#include "compute/shard/core/state/order.h"

static struct search_standing standing_of(const struct shard_core *core,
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

bool core_search_is_done(
    const struct shard_core *core, const struct consumption *group, uint64_t offset, uint64_t lane)
{
    const struct search_place place = { group->queue->topic, group->queue->queue, offset };

    return standing_of(core, group, place, lane).state == SEARCH_DONE;
}

void core_search_standings_write(struct search *search)
{
    uint32_t left = SEARCH_STANDINGS_MAX;

    for (uint32_t i = 0; i < search->query.place_count; i++) {
        struct search_place place = search->query.places[i];
        const struct shard_queue *queue =
            shard_state_queue(&search->core->state, place.topic, place.queue);

        if (queue == NULL || place.offset >= queue->next_offset)
            continue;
        for (uint32_t k = 0; k < queue->group_count && left > 0; k++, left--) {
            if (place.offset < queue->min_offset &&
                consumption_find(queue->groups[k], place.offset) == NULL)
                continue;
            struct search_standing standing =
                standing_of(search->core, queue->groups[k], place, search->query.lane);

            search_standing_encode(core_ask_answer(search->work, SEARCH_ITEM_BYTES_MAX), &standing);
        }
    }
}
