/* Core. The leaps of a search by time, oldest first. The search leaps as far as the queues' own
 * indexes allow. Timers are in no index, so it does not leap in a topic that has some. */
#include "compute/shard/core/admin/core_search_private.h"
#include "compute/shard/core/ops/loads/core_find.h"
#include "compute/shard/core/state/resent_queue.h"

/* Whether the queue's index leads to messages that are wanted. */
static bool has_time(const struct search *search, const struct shard_queue *queue)
{
    return search_topic_of(queue->topic).value == search->query.topic.value &&
           queue->index.count > 0 && queue->last_time_ms >= search->query.from_ms &&
           !resent_queue_holds_copies(queue) &&
           (queue->halves == NULL || half_set_count(queue->halves) > 0);
}

static bool has_queue_from(const struct shard_state *state, struct topic_id topic, uint32_t number)
{
    uint32_t i = shard_state_queue_index(state, topic, number);

    return i < state->queue_count && state->queues[i]->topic.value == topic.value;
}

static bool has_timers(const struct search *search)
{
    return has_queue_from(&search->core->state, topic_timers(search->query.topic), 0);
}

void core_search_time_survey(struct search *search, const struct shard_queue *queue)
{
    const struct queue_index_entry *entry =
        queue_index_find_time(&queue->index, search->query.from_ms);
    struct search_cursor *cursor = &search->cursor;

    if (entry != NULL)
        search->time_floor = u64_max(search->time_floor, entry->position);
    if (!has_time(search, queue))
        return;
    if (entry == NULL)
        entry = queue_index_first(&queue->index);
    cursor->position = u64_min(cursor->position, entry->position);
    cursor->end = u64_max(cursor->end, queue->last_position + 1);
    if (cursor->mark_count < SEARCH_PLACES_MAX)
        cursor->marks[cursor->mark_count] =
            (struct search_place){ queue->topic, queue->queue, entry->offset };
    cursor->mark_count++;
}

void core_search_time_begin(struct search *search)
{
    struct search_cursor *cursor = &search->cursor;

    if (cursor->mark_count > SEARCH_PLACES_MAX)
        cursor->mark_count = 0;
    if (!has_timers(search))
        return;
    cursor->position = u64_min(cursor->position, search->time_floor);
    cursor->end = search_log_end(search->core);
    cursor->mark_count = 0;
}

/* Nothing before that place is wanted of its queue. */
static void mark_raise(struct search_cursor *cursor, struct search_place place)
{
    for (uint32_t i = 0; i < cursor->mark_count; i++) {
        struct search_place *mark = &cursor->marks[i];

        if (mark->topic.value == place.topic.value && mark->queue == place.queue)
            mark->offset = u64_max(mark->offset, place.offset);
    }
}

static void leap_to(struct search *search, const struct message_spot *spot)
{
    struct search_cursor *cursor = &search->cursor;

    if (spot->position > cursor->position) {
        cursor->position = spot->position;
        cursor->number = 0;
    }
    core_find_want_page(search->core, cursor->position, spot);
}

/* Lowers *next to where the time begins in the topic's queues. False: an index page that is not in
 * memory may say more. */
static bool time_find_begin(struct search *search, struct topic_id topic, struct message_spot *next)
{
    const struct shard_state *state = &search->core->state;
    bool is_known = true;

    SHARD_EACH_QUEUE (i, state, topic) {
        if (!has_time(search, state->queues[i]))
            continue;
        struct message_spot spot =
            core_find_spot_before(search->core, state->queues[i], search->query.from_ms);
        if (spot.position < next->position)
            *next = spot;
        is_known &= spot.page == SHARD_NO_POSITION || spot.end <= search->cursor.position;
        mark_raise(
            &search->cursor, (struct search_place){ topic, state->queues[i]->queue, spot.offset });
    }
    return is_known;
}

/* Index pages may say that the time begins later than the entries in memory do. Lite topics have no
 * such pages, and there may be too many of them to look at in one turn. */
static void time_leap_to_begin(struct search *search)
{
    struct message_spot next = { .position = search->cursor.end, .page = SHARD_NO_POSITION };
    struct topic_id topic = search->query.topic;

    if (search->is_past_begin || shard_core_block(search->core, search->cursor.position) != NULL)
        return;
    search->is_past_begin = true;
    if (has_timers(search) || has_queue_from(&search->core->state, topic, LITE_QUEUE_FIRST))
        return;
    search->is_past_begin &= time_find_begin(search, topic, &next);
    search->is_past_begin &= time_find_begin(search, topic_half(topic), &next);
    leap_to(search, &next);
}

void core_search_time_leap(struct search *search)
{
    struct search_cursor *cursor = &search->cursor;
    struct message_spot next = { .position = cursor->end, .page = SHARD_NO_POSITION };

    for (uint32_t i = 0; i < cursor->mark_count; i++) {
        const struct search_place *mark = &cursor->marks[i];
        const struct shard_queue *queue =
            shard_state_queue(&search->core->state, mark->topic, mark->queue);

        if (queue == NULL || mark->offset >= queue->next_offset)
            continue;
        struct message_spot spot = core_find_spot(search->core, queue, mark->offset);
        if (spot.position < next.position)
            next = spot;
    }
    if (cursor->mark_count > 0)
        leap_to(search, &next);
    time_leap_to_begin(search);
}

/* A message of a time that was set back since says nothing about those behind it. */
void core_search_time_pass(struct search *search, const struct record_message *message)
{
    struct search_cursor *cursor = &search->cursor;

    search->reach_ms = message->store_time_ms;
    mark_raise(
        cursor, (struct search_place){ message->topic, message->queue, message->offset + 1 });
    if (search->query.to_ms != 0 && message->store_time_ms > search->query.to_ms &&
        message->store_time_ms <= search->core->state.time_ms)
        cursor->end = cursor->position + 1;
}
