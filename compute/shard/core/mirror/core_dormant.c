/* See core_dormant.h. */
#include "compute/shard/core/mirror/core_dormant.h"

#include "base/assert.h"
#include "base/checksum.h"
#include "compute/shard/core/mirror/core_mirror.h"
#include "compute/shard/core/ops/core_ask.h"
#include "compute/shard/core/ops/core_use.h"
#include "compute/shard/core/state/timers/timer_fold.h"
#include "compute/shard/core/timers/core_timer.h"
#include "net/proto/mirror_timers.h"

#define DUE_MS_MAX ((uint64_t)(UINT32_MAX / TIMER_PAGE_OF_HOUR) * TIMER_PAGE_HOUR_MS)

/* ---- finding and ending ---------------------------------------------------------------------- */

/* Uses only what a timer has in common with its message, in both clusters. */
static uint64_t key_of(const struct record_message *message)
{
    const uint64_t parts[] = { checksum_xxh3(message->message_id), checksum_xxh3(message->body),
        message->delivery_time_ms, message->born_time_ms, message->queue };

    return checksum_xxh3(bytes_make(parts, sizeof(parts))) | 1ull << 63;
}

/* Returns the page of the timer with this name, or NULL. */
static const struct timer_page *find(const struct shard_state *state, struct topic_id topic,
    uint64_t due_ms, enum timer_name kind, uint64_t name, uint64_t *out_number)
{
    const struct topic_id timers = topic_timers(topic);
    uint32_t hour = timer_page_number(due_ms);

    for (uint32_t i = shard_state_queue_index(state, timers, hour);
        i < state->queue_count && state->queues[i]->topic.value == timers.value &&
        state->queues[i]->queue - hour < TIMER_PAGE_OF_HOUR;
        i++) {
        const struct timer_page *page = state->queues[i]->timers;
        uint32_t index =
            page == NULL ? TIMER_ORIGINS_NONE : timer_origins_find(&page->origins, kind, name);

        if (index != TIMER_ORIGINS_NONE) {
            *out_number = page->first + index;
            return page;
        }
    }
    return NULL;
}

static void write_dormant(struct shard_core *core, struct record_dormant dormant)
{
    (void)shard_core_write(core, &(struct record){ .type = RECORD_DORMANT, .dormant = dormant });
}

static void write_end(struct shard_core *core, const struct timer_page *page, uint64_t number)
{
    write_dormant(core, (struct record_dormant){ .kind = RECORD_DORMANT_END,
                            .topic = topic_of_timers(page->queue->topic),
                            .page = page->queue->queue,
                            .number = number });
}

bool core_dormant_take(struct shard_core *core, const struct record_message *message)
{
    uint64_t number;

    if (message->delivery_time_ms == 0 || core->state.timers.page_count == 0 ||
        BUG(core, dormant_timer_outlives_copy))
        return false;
    const struct timer_page *page = find(&core->state, message->topic, message->delivery_time_ms,
        TIMER_KEY, key_of(message), &number);
    if (page == NULL)
        return false;
    bool has_fired = !timer_page_is_waiting(page, number);
    write_end(core, page, number);
    return has_fired;
}

/* ---- waking ---------------------------------------------------------------------------------- */

static bool consumes_retries(const struct shard_core *core, struct topic_id retries)
{
    const struct shard_state *state = &core->state;
    const struct group_id group = topic_owner_group(retries);

    SHARD_EACH_QUEUE (i, state, retries) {
        if (core_use_find(core, group, retries, state->queues[i]->queue) != NULL)
            return true;
    }
    for (uint32_t i = 0; i < core->interest_count; i++) {
        if (core->interests[i]->group.value == group.value)
            return true;
    }
    return false;
}

void core_dormant_wake(struct shard_core *core,
    bool (*is_switched)(struct topic_id topic, void *context), void *context)
{
    const struct timer_page *page;
    struct topic_id asleep = { 0 }; /* the last topic that stays dormant */

    for (uint32_t at = 0; (page = timer_fold_next(&core->state, &at)) != NULL;) {
        const struct topic_id topic = topic_of_timers(page->queue->topic);

        if (!page->is_dormant || topic.value == asleep.value)
            continue;
        bool wakes = topic_is_retry(topic) ? consumes_retries(core, topic)
                                           : is_switched != NULL && is_switched(topic, context);
        wakes |= BUG(core, dormant_timer_fires);
        if (wakes && !shard_core_is_overloaded(core, RECORD_SMALL_BYTES_MAX, false))
            write_dormant(
                core, (struct record_dormant){ .kind = RECORD_DORMANT_WAKE, .topic = topic });
        else
            asleep = topic;
    }
}

bool core_dormant_wake_retries(struct shard_core *core, struct group_id group)
{
    const struct shard_state *state = &core->state;
    const struct topic_id timers = topic_timers(topic_retry(group));

    SHARD_EACH_QUEUE (i, state, timers) {
        if (state->queues[i]->timers == NULL || !state->queues[i]->timers->is_dormant)
            continue;
        write_dormant(core,
            (struct record_dormant){ .kind = RECORD_DORMANT_WAKE, .topic = topic_retry(group) });
        return true;
    }
    return false;
}

bool core_dormant_has_any(const struct shard_core *core)
{
    const struct timer_page *page;

    for (uint32_t at = 0; (page = timer_fold_next(&core->state, &at)) != NULL;) {
        if (page->is_dormant)
            return true;
    }
    return false;
}

/* ---- cursors --------------------------------------------------------------------------------- */

/* Returns 1 + the cursor's position, or 0 if there is none. */
static uint64_t cursor_of(const struct shard_state *state, struct topic_id topic, uint32_t shard)
{
    const struct shard_queue *queue = shard_state_queue(state, topic_timers(topic), shard);

    return queue == NULL ? 0 : queue->next_offset;
}

static void cursor_raise(
    struct shard_core *core, struct topic_id topic, uint32_t shard, uint64_t position)
{
    if (cursor_of(&core->state, topic, shard) <= position)
        write_dormant(core,
            (struct record_dormant){
                .kind = RECORD_DORMANT_CURSOR, .topic = topic, .page = shard, .number = position });
}

static bool has_copied_timers(const struct shard_state *state, uint32_t first)
{
    for (uint32_t i = first; i < state->queue_count &&
                             state->queues[i]->topic.value == state->queues[first]->topic.value;
        i++) {
        const struct timer_page *page = state->queues[i]->timers;

        if (page != NULL && page->origins.capacity > 0 && page->waiting_count > 0)
            return true;
    }
    return false;
}

enum status core_ask_mirror_timer_cursors(struct shard_core *core, struct ask_work *work)
{
    const struct shard_state *state = &core->state;

    if (shard_core_format(core) < FORMAT_MIRROR)
        return STATUS_VERSION;
    for (uint32_t i = shard_state_queue_index(state, (struct topic_id){ TOPIC_TIMER_BIT }, 0);
        i < state->queue_count && topic_is_timers(state->queues[i]->topic); i++) {
        const struct shard_queue *queue = state->queues[i];

        if (queue->queue >= SHARDS_PER_INSTANCE_MAX || queue->next_offset == 0)
            continue;
        const struct mirror_timer_cursor cursor = { topic_of_timers(queue->topic),
            queue->next_offset - 1, queue->queue, has_copied_timers(state, i) };
        writer_copy(core_ask_answer(work, sizeof(cursor)), &cursor, sizeof(cursor));
    }
    return STATUS_OK;
}

/* ---- copying --------------------------------------------------------------------------------- */

struct copying {
    struct mirror_timer_span span;
    struct mirror_timer_wish *wishes; /* by rising topic */
    struct bytes events;
};

static const struct mirror_timer_wish *wish_of(const struct copying *copying, struct topic_id topic)
{
    for (uint32_t low = 0, high = copying->span.topic_count; low < high;) {
        uint32_t middle = low + (high - low) / 2;

        if (copying->wishes[middle].topic.value == topic.value)
            return &copying->wishes[middle];
        if (copying->wishes[middle].topic.value < topic.value)
            low = middle + 1;
        else
            high = middle;
    }
    return NULL;
}

static enum status check_head(
    const struct shard_core *core, struct ask_work *work, struct copying *copying)
{
    struct reader in = { work->request };
    struct mirror_timer_span *span = &copying->span;

    TRY(reader_copy(&in, span, sizeof(*span)));
    if (span->shard >= SHARDS_PER_INSTANCE_MAX || span->topic_count > MIRROR_TIMERS_TOPICS_MAX ||
        span->begin > span->end || span->end > RECORD_TIMER_NUMBER_MAX)
        return STATUS_INVALID;
    copying->wishes = (struct mirror_timer_wish *)core_ask_state(
        work, (span->topic_count + 1u) * sizeof(*copying->wishes));
    TRY(reader_copy(&in, copying->wishes, span->topic_count * sizeof(*copying->wishes)));
    copying->events = in.rest;
    for (uint32_t i = 0; i < span->topic_count; i++) {
        const struct mirror_timer_wish *wish = &copying->wishes[i];

        if (wish->topic.value >= TOPIC_HALF_BIT ||
            wish->topic.value <= (i == 0 ? 0 : wish[-1].topic.value))
            return STATUS_INVALID;
        if (wish->from > 0 && cursor_of(&core->state, wish->topic, span->shard) <= wish->from)
            return STATUS_CONFLICT;
    }
    return STATUS_OK;
}

static enum status check_timer(
    struct ask_work *work, const struct mirror_timer *event, struct bytes body)
{
    struct record_message message;

    arena_reset(&work->arena);
    TRY(record_message_decode(body, &work->arena, &message));
    if (event->origin == 0 || event->queue >= QUEUES_MAX || event->due_ms < TIMER_PAGE_HOUR_MS ||
        event->due_ms >= DUE_MS_MAX || message.delivery_time_ms != event->due_ms ||
        message.lite_topic.size_bytes > 0)
        return STATUS_INVALID;
    size_t size_bytes = record_message_check(&message);
    return size_bytes == 0 || size_bytes > BLOCK_RAW_BYTES_MAX - 2 * RECORD_SMALL_BYTES_MAX
               ? STATUS_TOO_LARGE
               : STATUS_OK;
}

static enum status check_events(
    const struct shard_core *core, struct ask_work *work, const struct copying *copying)
{
    struct reader in = { copying->events };
    struct mirror_timer event;
    struct bytes body;
    enum status status;

    while ((status = mirror_timer_next(&in, &event, &body)) == STATUS_OK) {
        if (wish_of(copying, event.topic) == NULL)
            return STATUS_INVALID;
        if (event.kind != MIRROR_TIMER_WAITS)
            continue;
        TRY(check_timer(work, &event, body));
        if (mirror_queue_is_holding(event.topic, event.queue) &&
            shard_core_format(core) < FORMAT_SETTINGS)
            return STATUS_VERSION;
        if (core->is_full)
            return STATUS_FULL;
        if (core->restriction == SHARD_NO_GROWTH)
            return STATUS_OVERLOAD;
    }
    return status == STATUS_END ? STATUS_OK : status;
}

/* The timer may have fired at the source since the mirror read it, and its message may be here
 * already. Such a timer is left out. If it has not fired yet, it is overdue, and its message is
 * about to be copied. A retry is never left out: it may come twice, but must not be missing. */
static bool may_be_copied(const struct shard_core *core, const struct mirror_timer *event)
{
    const struct shard_queue *queue = shard_state_queue(&core->state, event->topic, event->queue);

    if (topic_is_retry(event->topic))
        return false;
    for (uint32_t i = 0; queue != NULL && queue->lanes != NULL && i < queue->lanes->count; i++) {
        const struct record_cursor *cursor = &queue->lanes->at[i].cursor;

        if (cursor->next > event->queue_end && cursor->last_time_ms >= event->due_ms)
            return !BUG(core, dormant_timer_after_copy);
    }
    return false;
}

static enum status copy_timer(struct shard_core *core, struct ask_work *work,
    const struct mirror_timer *event, struct bytes body, bool is_switched)
{
    struct record record; /* not zeroed: most of it belongs to other types */
    struct record_message *message = &record.message;
    bool is_live =
        topic_is_retry(event->topic) ? consumes_retries(core, event->topic) : is_switched;
    uint64_t number;

    if (find(&core->state, event->topic, event->due_ms, TIMER_ORIGIN, event->origin, &number) !=
            NULL ||
        may_be_copied(core, event))
        return STATUS_OK;
    TRY(core_timer_check(core, event->topic, event->due_ms, !is_live));
    arena_reset(&work->arena);
    TRY(record_message_decode(body, &work->arena, message));
    message->topic = event->topic;
    message->queue = event->queue;
    message->store_time_ms = u64_max(core->now_ms, core->state.time_ms);
    uint64_t key = key_of(message);
    if (topic_is_retry(event->topic))
        core_mirror_begin_retries(core, event->topic, event->queue);
    core_timer_place(core, &record, !is_live);
    record.type = RECORD_CARRY; /* a copy is no send, and is not billed */
    shard_core_batch(core, RECORD_SMALL_BYTES_MAX + record_bytes(&record));
    write_dormant(
        core, (struct record_dormant){ .kind = is_live ? RECORD_DORMANT_LIVE : RECORD_DORMANT_ADD,
                  .topic = event->topic,
                  .page = message->queue,
                  .number = message->offset,
                  .origin = event->origin,
                  .key = key });
    (void)shard_core_write(core, &record);
    return STATUS_OK;
}

static void copy_recall(struct shard_core *core, const struct mirror_timer *event)
{
    uint64_t number;
    const struct timer_page *page =
        find(&core->state, event->topic, event->due_ms, TIMER_ORIGIN, event->origin, &number);

    if (page != NULL && timer_page_is_waiting(page, number) &&
        !BUG(core, dormant_timer_not_recalled))
        write_end(core, page, number);
}

static enum status copy_events(
    struct shard_core *core, struct ask_work *work, const struct copying *copying)
{
    const struct mirror_timer_span *span = &copying->span;
    struct reader in = { copying->events };
    struct mirror_timer event;
    struct bytes body;

    while (mirror_timer_next(&in, &event, &body) == STATUS_OK) {
        uint64_t cursor = cursor_of(&core->state, event.topic, span->shard);
        const struct mirror_timer_wish *wish = wish_of(copying, event.topic);

        ASSERT(wish != NULL);
        if (event.kind == MIRROR_TIMER_LOST) {
            write_dormant(core,
                (struct record_dormant){ .kind = RECORD_DORMANT_CLEAR, .topic = event.topic });
        } else if (cursor > span->end + 1) {
            continue; /* the request is stale, and its timers may have been recalled since */
        } else if (event.kind == MIRROR_TIMER_RECALLED) {
            copy_recall(core, &event);
        } else {
            /* A crash may keep only some blocks, and a timer needs a cursor for its recall. */
            cursor_raise(core, event.topic, span->shard, span->begin);
            TRY(copy_timer(core, work, &event, body, wish->is_switched != 0));
        }
    }
    return STATUS_OK;
}

enum status core_ask_mirror_timers_copy(struct shard_core *core, struct ask_work *work)
{
    struct copying copying;

    if (shard_core_format(core) < FORMAT_MIRROR)
        return STATUS_VERSION;
    TRY(check_head(core, work, &copying));
    TRY(check_events(core, work, &copying));
    if (shard_core_is_overloaded(core, work->request.size_bytes, true))
        return STATUS_OVERLOAD;
    TRY(copy_events(core, work, &copying));
    for (uint32_t i = 0; copying.span.end > 0 && i < copying.span.topic_count; i++)
        cursor_raise(core, copying.wishes[i].topic, copying.span.shard, copying.span.end);
    return STATUS_OK;
}
