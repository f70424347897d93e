/* See timer_fold.h. What the fold reads is foreign: refused, never asserted. */
#include "compute/shard/core/state/timers/timer_fold.h"

#define WEIGHT_BYTES 2048u /* of a body count as one more message in a spot */

static struct timer_page *page_of(
    const struct shard_state *state, struct topic_id topic, uint32_t number)
{
    const struct shard_queue *queue = shard_state_queue(state, topic_timers(topic), number);

    return queue == NULL ? NULL : queue->timers;
}

static struct timer_page *page_make(struct shard_state *state, struct shard_queue *queue)
{
    queue->timers = (struct timer_page *)mem_alloc(state->mem, sizeof(*queue->timers));
    queue->timers->queue = queue;
    state->timers.page_count++;
    return queue->timers;
}

void timer_fold_drop(struct shard_state *state, struct shard_queue *queue)
{
    if (queue->timers == NULL)
        return;
    if (heap_contains(&queue->timers->due))
        heap_remove(&state->timers.due, &queue->timers->due);
    timer_page_deinit(queue->timers, state->mem);
    mem_free(state->mem, queue->timers);
    queue->timers = NULL;
    state->timers.page_count--;
}

void timer_fold_schedule(struct shard_state *state, struct timer_page *page, uint64_t due_ms)
{
    if (page->is_dormant)
        due_ms = UINT64_MAX;
    if (heap_contains(&page->due)) {
        if (page->due.key == due_ms)
            return;
        heap_remove(&state->timers.due, &page->due);
    }
    page->due.key = due_ms;
    if (due_ms != UINT64_MAX)
        heap_insert(&state->timers.due, &page->due);
}

/* True: it was over, and is gone. */
static bool page_leaves(struct shard_state *state, struct timer_page *page)
{
    if (page->waiting_count > 0 || page->recalled_ms > state->time_ms)
        return false;
    shard_state_queue_drop(state, page->queue);
    return true;
}

/* ---- records --------------------------------------------------------------------------------- */

static enum status add_far(struct timer_page *page, uint64_t position, uint64_t due_ms)
{
    if (position + 1 < page->chain.end || position < page->walk.end)
        return STATUS_CORRUPT;
    if (page->chain.end == 0)
        page->chain = (struct timer_chain){ .first = position, .due_ms = due_ms };
    page->chain.end = position + 1;
    page->chain.due_ms = u64_min(page->chain.due_ms, due_ms);
    return STATUS_OK;
}

enum status timer_fold_copy(
    struct shard_state *state, const struct record *record, uint64_t position)
{
    const struct record_message *message = &record->message;
    const struct record_timer *timer = &record->timer;
    uint64_t first = message->offset - timer->index, due_ms = message->delivery_time_ms;
    struct shard_queue *queue = shard_state_queue_make(state, message->topic, message->queue);
    struct timer_page *page = queue->timers;

    if (page != NULL && page->first != first) {
        if (!state->has_gap)
            return STATUS_CORRUPT;
        timer_fold_drop(state, queue); /* it has ended in the gap */
    }
    if (queue->timers == NULL) {
        page = page_make(state, queue);
        page->first = first;
    }
    bool fits = record->type == RECORD_TIMER ? timer->index == page->count
                                             : timer_page_is_waiting(page, message->offset);
    if (!fits && !state->has_gap)
        return STATUS_CORRUPT;
    if (timer->index >= page->count) {
        page->waiting_count += timer->index + 1 - page->count;
        page->count = timer->index + 1;
    }
    if (!timer_page_is_waiting(page, message->offset))
        return STATUS_OK;
    if (timer->link != RECORD_LINK_NEAR) {
        if (page->chain.end == 0 || due_ms < page->chain.due_ms)
            state->timers.look_ms = 0;
        return add_far(page, position, due_ms);
    }
    const struct timer_spot copy = { .position = position,
        .due_ms = due_ms,
        .index = (uint16_t)timer->index,
        .weight = (uint8_t)u64_min(1 + message->body.size_bytes / WEIGHT_BYTES, TIMER_SPOT_DENSE) };
    TRY(timer_page_add(page, state->mem, copy));
    timer_fold_schedule(
        state, page, heap_contains(&page->due) ? u64_min(page->due.key, due_ms) : due_ms);
    return STATUS_OK;
}

enum status timer_fold_end(struct shard_state *state, const struct record *record)
{
    const struct record_timer_end *end = &record->timer_end;
    bool is_due = record->type == RECORD_DUE;
    struct timer_page *page =
        page_of(state, is_due ? record->message.topic : end->topic, end->page);

    if (page == NULL || !timer_page_is_waiting(page, end->number))
        return state->has_gap ? STATUS_OK : STATUS_CORRUPT;
    timer_page_end(page, state->mem, end->number);
    if (is_due)
        page->fired_ms = u64_max(page->fired_ms, record->message.delivery_time_ms);
    else
        page->recalled_ms = u64_max(page->recalled_ms, end->due_ms);
    /* The source of a copied timer will still fire it, and the page has to recognize that copy. */
    if (timer_origins_has_key(&page->origins, end->number - page->first))
        page->recalled_ms = u64_max(page->recalled_ms,
            (is_due ? state->time_ms : u64_min(end->due_ms, INT64_MAX)) + TIMER_FIRED_KEEP_MS);
    if (page->waiting_count == 0 && !page_leaves(state, page))
        timer_fold_schedule(state, page, UINT64_MAX);
    return STATUS_OK;
}

/* A walk that has not ended did so in a gap: the new one goes on through it. */
static void walk_begin(struct timer_page *page)
{
    struct timer_chain before = page->walk;

    if (page->chain.end == 0)
        return;
    page->is_walk_stuck = false;
    page->walk = page->chain;
    page->chain = (struct timer_chain){ 0 };
    if (before.end != 0) {
        page->walk.first = u64_min(page->walk.first, before.first);
        page->walk.due_ms = u64_min(page->walk.due_ms, before.due_ms);
    }
}

/* Only its blocks in [first, end) are left. */
static void chain_cut(struct timer_chain *chain, uint64_t first, uint64_t end)
{
    chain->first = u64_max(chain->first, first);
    chain->end = u64_min(chain->end, end);
    if (chain->end <= chain->first)
        *chain = (struct timer_chain){ 0 };
}

static void walk_pass(struct timer_page *page, uint64_t position)
{
    struct timer_chain *unread = &page->unread;

    if (position < page->walk.first || position >= page->walk.end)
        return; /* the walk began in a gap */
    if (unread->end == 0)
        *unread = (struct timer_chain){ .first = position, .due_ms = UINT64_MAX };
    unread->first = u64_min(unread->first, position);
    unread->end = u64_max(unread->end, position + 1);
    unread->due_ms = u64_min(unread->due_ms, page->walk.due_ms);
    chain_cut(&page->walk, 0, position);
}

enum status timer_fold_step(struct shard_state *state, const struct record *record)
{
    const struct record_step *step = &record->step;
    struct timer_page *page = page_of(state, step->topic, step->page);

    if (page == NULL)
        return state->has_gap ? STATUS_OK : STATUS_CORRUPT;
    if (step->kind == RECORD_STEP_SPOT) {
        timer_page_move(page, state->mem, step->position, step->next_ms - 1);
    } else if (step->kind == RECORD_STEP_BEGIN) {
        walk_begin(page);
        state->timers.look_ms = 0;
    } else if (step->kind == RECORD_STEP_FIRST) {
        chain_cut(&page->chain, step->position, UINT64_MAX);
        chain_cut(&page->walk, step->position, UINT64_MAX);
        chain_cut(&page->unread, step->position, UINT64_MAX);
    } else if (step->kind == RECORD_STEP_PASS) {
        walk_pass(page, step->position);
    } else {
        chain_cut(step->kind == RECORD_STEP_WALK ? &page->walk : &page->unread, 0, step->position);
    }
    if (timer_page_lowest(page) == UINT64_MAX && page->waiting_count > 0) {
        shard_state_lost_add(&state->timers.lost, step->topic, page->waiting_count);
        timer_page_end_all(page, state->mem);
    }
    if (!page_leaves(state, page))
        timer_fold_schedule(state, page, timer_page_due_ms(page));
    return STATUS_OK;
}

static enum status dormant_add(struct shard_state *state, const struct record_dormant *dormant)
{
    struct shard_queue *queue =
        shard_state_queue_make(state, topic_timers(dormant->topic), dormant->page);
    struct timer_page *page = queue->timers;

    if (page == NULL) {
        page = page_make(state, queue);
        page->first = dormant->number;
        page->is_dormant = dormant->kind == RECORD_DORMANT_ADD;
    }
    if (dormant->number != page->first + page->count || page->count == TIMER_PAGE_COUNT)
        return state->has_gap ? STATUS_OK : STATUS_CORRUPT;
    timer_origins_add(&page->origins, state->mem, page->count, dormant->origin, dormant->key);
    page->count++;
    page->waiting_count++;
    return STATUS_OK;
}

static enum status dormant_end(struct shard_state *state, const struct record_dormant *dormant)
{
    struct timer_page *page = page_of(state, dormant->topic, dormant->page);

    if (page == NULL)
        return state->has_gap ? STATUS_OK : STATUS_CORRUPT;
    timer_origins_drop_key(&page->origins, dormant->number - page->first);
    if (!timer_page_is_waiting(page, dormant->number))
        return STATUS_OK;
    timer_page_end(page, state->mem, dormant->number);
    if (page->waiting_count == 0 && !page_leaves(state, page))
        timer_fold_schedule(state, page, UINT64_MAX);
    return STATUS_OK;
}

/* WAKE or CLEAR. Pages that are not loaded yet will come with the record's effect. */
static void dormant_change_all(struct shard_state *state, const struct record_dormant *dormant)
{
    const struct topic_id timers = topic_timers(dormant->topic);

    for (uint32_t i = shard_state_queue_index(state, timers, 0);
        i < state->queue_count && state->queues[i]->topic.value == timers.value;) {
        struct timer_page *page = state->queues[i]->timers;

        if (dormant->kind == RECORD_DORMANT_CLEAR && (page == NULL || page->is_dormant)) {
            shard_state_queue_drop(state, state->queues[i]);
            continue;
        }
        if (page != NULL && page->is_dormant) {
            page->is_dormant = false;
            timer_fold_schedule(state, page, timer_page_due_ms(page));
        }
        i++;
    }
}

enum status timer_fold_dormant(
    struct shard_state *state, const struct record_dormant *dormant, bool is_loaded)
{
    switch ((enum record_dormant_kind)dormant->kind) {
    case RECORD_DORMANT_ADD:
    case RECORD_DORMANT_LIVE:
        state->message_count++; /* it keeps the numbers of timers unique: core_timer_place() */
        return is_loaded ? dormant_add(state, dormant) : STATUS_OK;
    case RECORD_DORMANT_END:
        return is_loaded ? dormant_end(state, dormant) : STATUS_OK;
    case RECORD_DORMANT_CURSOR:
        if (is_loaded)
            shard_state_queue_make(state, topic_timers(dormant->topic), dormant->page)
                ->next_offset = dormant->number + 1;
        break;
    case RECORD_DORMANT_WAKE:
    case RECORD_DORMANT_CLEAR:
        dormant_change_all(state, dormant);
        break;
    }
    return STATUS_OK;
}

/* Due times stay what their senders said. A spot that could not be read has a time of the clock
 * that was wrong, so all are read again. */
void timer_fold_set_back(struct shard_state *state)
{
    struct timer_page *page;

    state->timers.look_ms = 0;
    for (uint32_t at = 0; (page = timer_fold_next(state, &at)) != NULL;) {
        timer_page_set_back(page, state->time_ms);
        page->retry_ms = page->unread_ms = page->put_off.due_ms = 0;
        timer_fold_schedule(state, page, timer_page_due_ms(page));
    }
}

void timer_fold_trim(struct shard_state *state)
{
    struct timer_page *page;

    for (uint32_t at = 0; (page = timer_fold_next(state, &at)) != NULL;)
        at -= page_leaves(state, page);
}

enum status timer_fold_decode(
    struct reader *in, struct shard_state *state, struct shard_queue *queue)
{
    if (!topic_is_timers(queue->topic))
        return STATUS_INVALID;
    struct timer_page *page = page_make(state, queue);
    TRY(timer_page_decode(in, state->mem, page));
    timer_fold_schedule(state, page, timer_page_due_ms(page));
    state->timers.look_ms = 0;
    return STATUS_OK;
}

/* ---- looking --------------------------------------------------------------------------------- */

struct timer_page *timer_fold_next(const struct shard_state *state, uint32_t *at)
{
    if (*at == 0)
        *at = shard_state_queue_index(state, (struct topic_id){ TOPIC_TIMER_BIT }, 0);
    while (*at < state->queue_count && topic_is_timers(state->queues[*at]->topic)) {
        struct timer_page *page = state->queues[(*at)++]->timers;

        if (page != NULL)
            return page;
    }
    return NULL;
}

struct timer_page *timer_fold_page(
    const struct shard_state *state, struct topic_id topic, uint64_t due_ms, uint64_t number)
{
    struct topic_id timers = topic_timers(topic);
    uint32_t hour = timer_page_number(due_ms);
    uint32_t at = shard_state_queue_index(state, timers, hour + (TIMER_PAGE_OF_HOUR - 1));

    for (at += at < state->queue_count; at > 0; at--) {
        const struct shard_queue *queue = state->queues[at - 1];

        if (queue->topic.value < timers.value ||
            (queue->topic.value == timers.value && queue->queue < hour))
            break;
        if (queue->topic.value == timers.value && queue->queue - hour < TIMER_PAGE_OF_HOUR &&
            queue->timers != NULL && queue->timers->first <= number)
            return queue->timers;
    }
    return NULL;
}

uint64_t timer_fold_lowest(const struct shard_state *state)
{
    const struct timer_page *page;
    uint64_t lowest = UINT64_MAX;

    for (uint32_t at = 0; (page = timer_fold_next(state, &at)) != NULL;)
        lowest = u64_min(lowest, timer_page_lowest(page));
    return lowest;
}

uint64_t timer_fold_waiting(const struct shard_state *state)
{
    const struct timer_page *page;
    uint64_t count = 0;

    for (uint32_t at = 0; (page = timer_fold_next(state, &at)) != NULL;)
        count += page->waiting_count;
    return count;
}
