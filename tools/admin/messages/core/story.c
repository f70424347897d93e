/* See story.h. */
#include "tools/admin/messages/core/story.h"

#include <stdlib.h>

#include "base/text.h"
#include "compute/shard/core/state/order.h"
#include "net/proto/mirror_retries.h"
#include "tools/admin/messages/core/sort_keys.h"
#include "net/proto/transaction.h"

#define EVENTS_FIRST 16u

const char *story_word(enum story_kind kind)
{
    static const char *const words[] = {
        [STORY_SENT] = "sent",
        [STORY_WAITING] = "waiting",
        [STORY_CARRIED] = "carried",
        [STORY_RECALLED] = "recalled",
        [STORY_DUE] = "due",
        [STORY_HALF] = "half",
        [STORY_CHECKED] = "checked",
        [STORY_COMMITTED] = "committed",
        [STORY_ROLLED_BACK] = "rolled-back",
        [STORY_DELIVERED] = "delivered",
        [STORY_RENEWED] = "renewed",
        [STORY_NACKED] = "nacked",
        [STORY_RETURNED] = "returned",
        [STORY_OVERDUE] = "overdue",
        [STORY_SUSPECTED] = "suspected",
        [STORY_ALONE] = "tried-alone",
        [STORY_ACKNOWLEDGED] = "acknowledged",
        [STORY_RETRIED] = "retried",
        [STORY_DEAD] = "dead-lettered",
        [STORY_RESENT] = "resent",
        [STORY_RESET] = "reset",
        [STORY_SKIPPED] = "skipped",
        [STORY_MOVED] = "moved",
        [STORY_REOPENED] = "reopened",
    };

    return words[kind];
}

void story_init(struct story *story, struct mem *mem, struct bytes id)
{
    *story = (struct story){ .id = id, .mem = mem };
    story->copies = (struct story_copy *)mem_alloc(mem, STORY_COPIES_MAX * sizeof(*story->copies));
}

void story_deinit(struct story *story)
{
    mem_free(story->mem, story->events);
    mem_free(story->mem, story->copies);
}

/* ---- records --------------------------------------------------------------------------------- */

/* Returns the event that a record tells, or STORY_SENT if its type has none of its own. */
static enum story_kind kind_of(const struct record *record)
{
    static const enum story_kind kinds[] = {
        [RECORD_TIMER] = STORY_WAITING,
        [RECORD_CARRY] = STORY_CARRIED,
        [RECORD_HALF] = STORY_CARRIED,
        [RECORD_DUE] = STORY_DUE,
        [RECORD_COMMIT] = STORY_COMMITTED,
        [RECORD_MOVE] = STORY_DEAD,
        [RECORD_RESEND] = STORY_RESENT,
        [RECORD_OWNER] = STORY_MOVED,
        [RECORD_RESET] = STORY_RESET,
        [RECORD_RESET_BUSY] = STORY_RESET,
        [RECORD_SKIP] = STORY_SKIPPED,
        [RECORD_RECALL] = STORY_RECALLED,
        [RECORD_CHECK] = STORY_CHECKED,
        [RECORD_ROLLBACK] = STORY_ROLLED_BACK,
        [RECORD_DELIVERY] = STORY_DELIVERED,
        [RECORD_RENEW] = STORY_RENEWED,
        [RECORD_INVISIBLE] = STORY_NACKED,
        [RECORD_ACK] = STORY_ACKNOWLEDGED,
    };
    static const enum story_kind custodies[CUSTODY_FINISHED + 1] = {
        [CUSTODY_RETURNED] = STORY_RETURNED,
        [CUSTODY_OVERDUE] = STORY_OVERDUE,
        [CUSTODY_SUSPECT] = STORY_SUSPECTED,
        [CUSTODY_ALONE] = STORY_ALONE,
        [CUSTODY_FAILED] = STORY_NACKED,
    };

    if (record->type == RECORD_CUSTODY)
        return custodies[record->consume.custody];
    return (size_t)record->type < ARRAY_COUNT(kinds) ? kinds[record->type] : STORY_SENT;
}

static void event_add(struct story *story, struct story_event event, enum story_kind kind)
{
    story->is_cut |= story->event_count == STORY_EVENTS_MAX;
    if (story->event_count == STORY_EVENTS_MAX)
        return;
    if (story->event_count == story->event_capacity) {
        story->event_capacity = u32_max(EVENTS_FIRST, 2 * story->event_capacity);
        story->events = (struct story_event *)mem_realloc(
            story->mem, story->events, story->event_capacity * sizeof(event));
    }
    event.kind = kind;
    story->events[story->event_count++] = event;
}

static struct story_copy *copy_find(
    const struct story *story, uint32_t shard, struct search_place place)
{
    for (uint32_t i = 0; i < story->copy_count; i++) {
        if (story->copies[i].shard == shard && search_place_equal(story->copies[i].place, place))
            return &story->copies[i];
    }
    return NULL;
}

static void copy_add(
    struct story *story, const struct story_event *event, const struct record *record)
{
    struct story_copy *known = copy_find(story, event->shard, event->place);

    if (known != NULL) {
        known->position = u64_min(known->position, event->position);
        return;
    }
    story->is_cut |= story->copy_count == STORY_COPIES_MAX;
    if (story->copy_count < STORY_COPIES_MAX)
        story->copies[story->copy_count++] = (struct story_copy){ .shard = event->shard,
            .place = event->place,
            .position = event->position,
            .lane = order_key(&record->message),
            .is_resent = record->type == RECORD_RESEND };
}

static void message_add(struct story *story, struct story_event event, const struct record *record)
{
    event.time_ms = record->message.store_time_ms;
    event.place = search_named_place(record);
    copy_add(story, &event, record);
    if (record->message.lite_topic.size_bytes > 0)
        (void)text_copy(story->lite_topic, sizeof(story->lite_topic), record->message.lite_topic);
    if (topic_is_retry(search_topic_of(event.place.topic)))
        event.group = topic_owner_group(search_topic_of(event.place.topic));
    if (event.group.value != 0 &&
        (record->type == RECORD_TIMER || record->type == RECORD_MESSAGE)) {
        event.count = record->message.classic.reconsume_count;
        event.until_ms = record->type == RECORD_TIMER ? record->message.delivery_time_ms : 0;
        event_add(story, event, STORY_RETRIED);
        return;
    }
    enum story_kind kind = kind_of(record);
    if (record->type == RECORD_TIMER || record->type == RECORD_CARRY)
        event.until_ms = record->message.delivery_time_ms;
    if (kind == STORY_COMMITTED)
        event.by = record->half.by;
    if (kind == STORY_DEAD || kind == STORY_RESENT)
        event.group = record->move.group;
    if (kind == STORY_DEAD) {
        event.attempt = record->move.attempt;
        event.from =
            (struct search_place){ record->move.topic, record->move.queue, record->move.offset };
    }
    event_add(
        story, event, kind == STORY_SENT && topic_is_half(event.place.topic) ? STORY_HALF : kind);
}

static void consume_add(struct story *story, struct story_event event,
    const struct record_consume *consume, enum story_kind kind)
{
    event.group = consume->group;
    event.until_ms = consume->visible_at_ms;
    for (uint32_t i = 0; i < consume->count; i++) {
        event.place =
            (struct search_place){ consume->topic, consume->queue, consume->entries[i].offset };
        event.attempt = consume->entries[i].attempt;
        struct story_copy *copy = copy_find(story, event.shard, event.place);
        if (copy == NULL)
            continue;
        copy->is_read = true;
        event_add(story, event, kind);
    }
}

/* A record that names one place, and no group. */
static void named_add(struct story *story, struct story_event event, const struct record *record,
    enum story_kind kind)
{
    struct search_place places[SEARCH_NAMED_MAX];

    if (search_named(record, places) != 1 || copy_find(story, event.shard, places[0]) == NULL)
        return;
    event.place = places[0];
    if (kind == STORY_ROLLED_BACK)
        event.by = record->half.by;
    if (kind == STORY_CHECKED) {
        event.count = record->half.check_count;
        event.by = record->half.parks ? TRANSACTION_BY_CHECKS : 0;
        event.until_ms = record->half.check_at_ms;
    }
    event_add(story, event, kind);
}

static void reset_add(struct story *story, struct story_event event, const struct record_offset *to)
{
    event.group = to->group;
    event.from = (struct search_place){ to->topic, to->queue, to->offset };
    for (uint32_t i = 0; i < story->copy_count; i++) {
        const struct story_copy *copy = &story->copies[i];

        event.place = copy->place;
        if (copy->shard == event.shard && copy->position <= event.position &&
            copy->place.topic.value == to->topic.value && copy->place.queue == to->queue)
            event_add(story, event, STORY_RESET);
    }
}

static void skip_add(struct story *story, struct story_event event, const struct record_skip *skip)
{
    event.group = skip->group;
    event.skip_kind = skip->kind;
    event.skip_flags = skip->flags;
    for (uint32_t i = 0; i < story->copy_count; i++) {
        const struct story_copy *copy = &story->copies[i];

        event.place = copy->place;
        if (copy->shard == event.shard && copy->position <= event.position &&
            copy->place.topic.value == skip->topic.value && copy->place.queue == skip->queue &&
            copy->place.offset >= skip->from && copy->place.offset < skip->end)
            event_add(story, event, STORY_SKIPPED);
    }
}

void story_add(
    struct story *story, uint32_t shard, const struct search_hit *hit, const struct record *record)
{
    const struct story_event event = { .time_ms = record->time_ms,
        .shard = shard,
        .number = hit->number,
        .position = hit->position,
        .owner = hit->owner,
        .count = 1 };
    enum story_kind kind = kind_of(record);

    if (record_has_message(record->type)) {
        if (bytes_equal(record->message.message_id, story->id))
            message_add(story, event, record);
    } else if (kind == STORY_MOVED) {
        event_add(story, event, kind);
    } else if (kind == STORY_RESET) {
        reset_add(story, event, &record->offset);
    } else if (kind == STORY_SKIPPED) {
        skip_add(story, event, &record->skip);
    } else if (kind == STORY_RECALLED || kind == STORY_CHECKED || kind == STORY_ROLLED_BACK) {
        named_add(story, event, record, kind);
    } else if (kind != STORY_SENT) {
        consume_add(story, event, &record->consume, kind);
    }
}

bool story_next(struct story *story, uint32_t *shard, struct search_query *out)
{
    *out = (struct search_query){
        .by = SEARCH_BY_PLACE, .floor = UINT64_MAX, .hit_max = SEARCH_HITS_MAX
    };
    for (uint32_t i = 0; i < story->copy_count && out->place_count + 2 <= SEARCH_PLACES_MAX; i++) {
        struct story_copy *copy = &story->copies[i];
        bool wants_resets = !copy->has_resets && search_is_readable(copy->place.topic) &&
                            (!topic_is_dead(copy->place.topic) || copy->is_read);

        if ((copy->is_followed && !wants_resets) ||
            (out->place_count > 0 && (copy->shard != *shard || copy->lane != out->lane)))
            continue;
        *shard = copy->shard;
        out->lane = copy->lane;
        out->floor = u64_min(out->floor, copy->position);
        if (!copy->is_followed)
            out->places[out->place_count++] = copy->place;
        if (wants_resets)
            out->places[out->place_count++] =
                (struct search_place){ copy->place.topic, copy->place.queue, SEARCH_WHOLE_QUEUE };
        copy->is_followed = true;
        copy->has_resets |= wants_resets;
    }
    return out->place_count > 0;
}

/* ---- order ----------------------------------------------------------------------------------- */

static int event_compare(const void *left, const void *right)
{
    const struct story_event *a = (const struct story_event *)left;
    const struct story_event *b = (const struct story_event *)right;

    return SORT_KEYS({ a->shard, b->shard }, { a->position, b->position }, { a->number, b->number },
        { a->place.offset, b->place.offset });
}

static bool is_owner(const struct story_event *event)
{
    return event->kind == STORY_MOVED || event->kind == STORY_REOPENED;
}

static bool is_same_delivery(const struct story_event *a, const struct story_event *b)
{
    return a->shard == b->shard && a->group.value == b->group.value &&
           search_place_equal(a->place, b->place);
}

/* A renewal takes the place of the one before it, if nothing but renewals lies between. */
static void renewal_join(struct story_event *events, uint32_t *count, struct story_event *renewal)
{
    for (uint32_t i = *count; i-- > 0 && events[i].kind == STORY_RENEWED;) {
        if (!is_same_delivery(&events[i], renewal))
            continue;
        renewal->count += events[i].count;
        memmove(events + i, events + i + 1, (--*count - i) * sizeof(*events));
        return;
    }
}

/* A check has a record when it leaves, and one when it has arrived: the second takes its place. */
static void check_join(const struct story_event *events, uint32_t *count, struct story_event *check)
{
    const struct story_event *before = *count == 0 ? NULL : &events[*count - 1];

    if (before != NULL && before->kind == STORY_CHECKED && is_same_delivery(before, check) &&
        before->count + 1 == check->count)
        --*count;
}

/* A resent copy that has ended never comes again, so a later reset of its queue does not concern
 * it. `count`: the events before the reset. */
static bool is_reset_of_ended_copy(
    const struct story *story, uint32_t count, const struct story_event *reset)
{
    if (reset->kind != STORY_RESET || reset->from.offset <= reset->place.offset ||
        !story_is_resent(story, reset->shard, reset->place))
        return false;
    for (uint32_t i = count; i-- > 0 && story->events[i].shard == reset->shard;) {
        const struct story_event *event = &story->events[i];

        if (event->kind == STORY_DEAD && search_place_equal(event->from, reset->place))
            return true;
        if (is_same_delivery(event, reset))
            return event->kind == STORY_ACKNOWLEDGED ||
                   (event->kind == STORY_RESET && event->from.offset > event->place.offset);
    }
    return false;
}

/* A SKIP record covers a range, in which the group may have finished this message or may still have
 * a delivery of it. `count`: the events before that record. */
static bool is_skip_of_other(
    const struct story *story, uint32_t count, const struct story_event *skip)
{
    for (uint32_t i = count; skip->kind == STORY_SKIPPED && i-- > 0;) {
        const struct story_event *event = &story->events[i];

        if (event->kind == STORY_DEAD && event->group.value == skip->group.value &&
            event->shard == skip->shard && search_place_equal(event->from, skip->place))
            return true;
        if (!is_same_delivery(event, skip) || event->kind == STORY_RESENT)
            continue;
        if (event->kind == STORY_RESET)
            return event->from.offset > event->place.offset;
        return event->kind == STORY_ACKNOWLEDGED || event->kind == STORY_SKIPPED ||
               (skip->skip_kind != RECORD_SKIP_RESET && (skip->skip_flags & RECORD_SKIP_ENDS) == 0);
    }
    return false;
}

/* A suspect is postponed again and again, and a delivery from before a reset may still be renewed
 * or returned. Neither changes the message's state. `count`: the events before this one. */
static bool is_no_news(const struct story *story, uint32_t count, const struct story_event *event)
{
    if (event->kind != STORY_SUSPECTED && event->kind != STORY_RENEWED &&
        event->kind != STORY_RETURNED)
        return false;
    for (uint32_t i = count; i-- > 0;) {
        enum story_kind kind = story->events[i].kind;

        if (is_same_delivery(&story->events[i], event))
            return kind == STORY_RESET || kind == STORY_SUSPECTED;
    }
    return false;
}

static void owners_cut(const struct story_event *events, uint32_t *count)
{
    while (*count > 0 && is_owner(&events[*count - 1]))
        --*count;
}

void story_finish(struct story *story)
{
    struct story_event *events = story->events;
    uint32_t count = 0;

    if (story->event_count > 0)
        qsort(events, story->event_count, sizeof(*events), event_compare);
    for (uint32_t i = 0; i < story->event_count; i++) {
        struct story_event event = events[i];
        bool is_first = count == 0 || events[count - 1].shard != event.shard;

        if (is_first)
            owners_cut(events, &count);
        if (is_first ? is_owner(&event) : event_compare(&events[count - 1], &event) == 0)
            continue;
        if (is_reset_of_ended_copy(story, count, &event) ||
            is_skip_of_other(story, count, &event) || is_no_news(story, count, &event))
            continue;
        if (is_owner(&event)) {
            memcpy(event.before, events[count - 1].owner.name, sizeof(event.before));
            event.kind = strcmp(event.before, event.owner.name) == 0 ? STORY_REOPENED : STORY_MOVED;
        }
        if (event.kind == STORY_RENEWED)
            renewal_join(events, &count, &event);
        if (event.kind == STORY_CHECKED)
            check_join(events, &count, &event);
        events[count++] = event;
    }
    owners_cut(events, &count);
    story->event_count = count;
}

const struct story_event *story_end_of(
    const struct story *story, uint32_t shard, const struct search_standing *standing)
{
    const struct story_event wanted = {
        .shard = shard, .group = standing->group, .place = standing->place
    };
    const struct story_event *last = NULL;

    for (uint32_t i = 0; i < story->event_count; i++) {
        const struct story_event *event = &story->events[i];

        if (event->kind == STORY_RESET && event->from.offset > event->place.offset)
            continue; /* behind it: what it had done with it stays so */
        if (event->kind == STORY_DEAD
                ? event->shard == shard && event->group.value == standing->group.value &&
                      (search_place_equal(event->from, standing->place) ||
                          !mirror_letter_has_original(event->from.offset)) /* a retry, or a copy */
                : event->kind != STORY_RESENT && is_same_delivery(event, &wanted))
            last = event;
    }
    bool is_end = last != NULL && (last->kind == STORY_ACKNOWLEDGED || last->kind == STORY_DEAD ||
                                      last->kind == STORY_SKIPPED);
    return is_end ? last : NULL;
}

bool story_is_resent(const struct story *story, uint32_t shard, struct search_place place)
{
    const struct story_copy *copy = copy_find(story, shard, place);

    return copy != NULL && copy->is_resent;
}

bool story_is_superseded(const struct story *story, uint32_t shard,
    const struct search_standing *standing, const struct search_standing *other)
{
    if (standing->state != SEARCH_DONE || standing->group.value != other->group.value ||
        standing->place.topic.value != other->place.topic.value)
        return false;
    bool is_copy = story_is_resent(story, shard, standing->place);
    bool is_other_copy = story_is_resent(story, shard, other->place);
    if (!is_copy && !is_other_copy)
        return false; /* two sends with one id */
    if (other->state != SEARCH_DONE)
        return true;
    const struct story_event *end = story_end_of(story, shard, standing);
    const struct story_event *other_end = story_end_of(story, shard, other);
    if (end != NULL || other_end != NULL)
        return end == NULL || (other_end != NULL && other_end > end);
    return is_copy && (!is_other_copy || standing->place.offset < other->place.offset);
}
