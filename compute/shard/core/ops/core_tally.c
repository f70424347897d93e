/* See core_tally.h. */
#include "compute/shard/core/ops/core_tally.h"

#include "base/assert.h"
#include "compute/shard/core/ops/shard_core.h"
#include "compute/shard/core/state/timers/timer_fold.h"

struct core_tally {
    struct topic_id topic;
    uint64_t counts[TALLY_HALVES];
};

void core_tally_add(struct shard_core *core, struct topic_id topic, enum tally_figure figure)
{
    uint32_t at = 0, count = core->tally_count;

    ASSERT(figure < TALLY_HALVES);
    for (uint32_t end = count; at < end;) {
        uint32_t middle = (at + end) / 2;

        if (core->tallies[middle].topic.value < topic.value)
            at = middle + 1;
        else
            end = middle;
    }
    if (at == count || core->tallies[at].topic.value != topic.value) {
        if (count == CORE_TALLY_TOPICS_MAX)
            return;
        core->tallies = (struct core_tally *)mem_realloc(
            core->mem, core->tallies, (count + 1) * sizeof(*core->tallies));
        memmove(&core->tallies[at + 1], &core->tallies[at], (count - at) * sizeof(*core->tallies));
        core->tallies[at] = (struct core_tally){ .topic = topic };
        core->tally_count++;
    }
    core->tallies[at].counts[figure]++;
}

void core_tally_each(struct shard_core *core, core_tally_visit visit, void *context)
{
    const struct shard_state *state = &core->state;
    const struct timer_page *page;

    for (uint32_t i = 0; i < core->tally_count; i++) {
        for (unsigned figure = 0; figure < TALLY_HALVES; figure++)
            visit(core->tallies[i].topic, (enum tally_figure)figure,
                core->tallies[i].counts[figure], context);
    }
    core->tally_count = 0;
    for (uint32_t i = shard_state_queue_index(state, topic_half((struct topic_id){ 0 }), 0);
        i < state->queue_count && topic_is_half(state->queues[i]->topic); i++) {
        const struct shard_queue *queue = state->queues[i];

        if (queue->halves != NULL)
            visit(
                topic_of_half(queue->topic), TALLY_HALVES, half_set_count(queue->halves), context);
    }
    for (uint32_t at = 0; (page = timer_fold_next(state, &at)) != NULL;)
        visit(topic_of_timers(page->queue->topic), TALLY_TIMERS, page->waiting_count, context);
}
