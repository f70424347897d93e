/* Core. Tells what a message is to each group of its queue now. */
#include "compute/shard/core/admin/core_search_private.h"
#include "compute/shard/core/ops/core_ready.h"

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
                core_ready_standing(search->core, queue->groups[k], place, search->query.lane);

            search_standing_encode(core_ask_answer(search->work, SEARCH_ITEM_BYTES_MAX), &standing);
        }
    }
}
