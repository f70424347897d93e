/* Copies the waiting delayed messages of a TideMQ source, and their recalls
 * (net/proto/mirror_timers.h). It keeps nothing about single timers: only a position for each topic
 * and source shard, which it loads from the target after a start or a failure.
 *
 * One question reads a shard's log for all topics. A topic that is far behind, such as a new one,
 * is asked for separately, so that it does not delay the others.
 *
 * A topic has cursors only in the target's shards that its layout needs. If it grows into another
 * one, that shard has no cursor, so the topic's waiting timers are read again. The other shards
 * ignore those that they have. Any other growth of either side causes no second read. */
#include "base/assert.h"
#include "base/checksum.h"
#include "net/proto/mirror_retries.h"
#include "net/proto/mirror_timers.h"
#include "tools/mirror/tidemq/tidemq_private.h"

#define SHARDS_AT_ONCE  8u /* of the source; this limits the memory of a step */
#define SAVE_NS         (10000 * MIRROR_NS_PER_MS) /* a cursor without events moves so often */
#define LISTS_BYTES_MAX (1u << 20)                 /* for the keys and properties of one message */

/* A topic, or the retries of a group. */
struct track {
    struct topic_id source, target;
    uint32_t queue_count; /* of a topic, at the target */
    uint32_t shard_end;   /* the target's shards below it have the track's cursors */
    uint64_t is_switched;
    /* Of a topic, at the target. It is borrowed for one step, and is not part of the hash. */
    const struct meta_topic *row;
};

/* How far a track is in the log of one source shard. */
struct place {
    uint64_t next;    /* the target has the timers of all earlier blocks */
    uint64_t recalls; /* and their recalls up to here; MIRROR_TIMERS_NONE: it has no timers */
    uint64_t saved;   /* all shards of the track have a cursor here or later */
    uint64_t saved_ns;
    uint64_t copied_ms; /* when the last question began whose answer reached the end of the log */
    uint32_t cursor_count;     /* while loading */
    bool is_current;           /* the last answer reached the end of the log */
    bool has_events, has_adds; /* in the answer that is being copied */
    bool must_wait; /* that answer has a timer whose queue or topic the target lacks yet */
    /* It had to wait, and is not asked for until the other places have caught up. An answer begins
     * at the earliest place of its question, so this one would hold the others back. */
    bool is_set_aside;
};

struct tidemq_timers {
    struct mirror_link link;      /* to the target */
    uint32_t initial_shard_count; /* of the target */
    uint32_t shard_end;           /* the highest of the tracks */
    uint32_t source_shard_count;  /* for which `places` is made */
    struct mirror_buffer tracks;  /* by source id */
    uint64_t tracks_hash;
    struct place *places; /* for each track and source shard; NULL: they have to be loaded */
    uint32_t turn;        /* the source shard with which the next step begins */
    uint64_t asked_ms;    /* when this step began */
    bool is_behind;       /* an answer of this round did not reach the end of its log */
};

static struct track *tracks_of(const struct tidemq *source, uint32_t *out_count)
{
    *out_count = (uint32_t)(source->timers->tracks.used_bytes / sizeof(struct track));
    return (struct track *)(void *)source->timers->tracks.base;
}

static const struct track *track_find(const struct tidemq *source, struct topic_id topic)
{
    return (const struct track *)mirror_buffer_find(
        &source->timers->tracks, sizeof(struct track), topic.value);
}

static struct place *place_of(
    const struct tidemq *source, const struct track *track, uint32_t shard)
{
    uint32_t count;
    size_t index = (size_t)(track - tracks_of(source, &count));

    return &source->timers->places[index * source->shard_count + shard];
}

static void places_drop(struct tidemq *source)
{
    mem_free(source->admin->mem, source->timers->places);
    source->timers->places = NULL;
}

static void places_take_up(struct tidemq *source)
{
    uint32_t track_count;

    (void)tracks_of(source, &track_count);
    for (size_t i = 0; i < (size_t)track_count * source->shard_count; i++)
        source->timers->places[i].is_set_aside = false;
}

/* ---- what is copied -------------------------------------------------------------------------- */

static void tracks_make(struct tidemq *source, const struct mirror_pair *pairs, uint32_t pair_count)
{
    struct tidemq_timers *timers = source->timers;

    timers->tracks.used_bytes = timers->shard_end = 0;
    for (const struct mirror_pair *pair = pairs; pair_count > 0; pair++, pair_count--) {
        const struct meta_topic *from = &pair->source->settings, *to = pair->target;
        struct track track = { .source = from->id, .shard_end = timers->initial_shard_count };

        ASSERT((to == NULL) != (pair->group == NULL));
        if (to == NULL)
            track.target = topic_retry(pair->group->id);
        else if (from->type == META_TOPIC_DELAY || from->type == META_TOPIC_MIXED)
            track = (struct track){ from->id, to->id, to->queue_count,
                layout_shard_end(layout_of_topic(to, timers->initial_shard_count)),
                to->mirror == META_MIRROR_SWITCHED, to };
        else
            continue;
        timers->shard_end = u32_max(timers->shard_end, track.shard_end);
        mirror_buffer_add(&timers->tracks, source->admin->mem, &track, sizeof(track));
    }
    mirror_buffer_sort(&timers->tracks, sizeof(struct track));
    uint64_t hash = source->shard_count;
    for (size_t at = 0; at < timers->tracks.used_bytes; at += sizeof(struct track))
        hash = checksum_xxh3_seeded(
            bytes_make(timers->tracks.base + at, offsetof(struct track, row)), hash);
    if (hash != timers->tracks_hash)
        places_drop(source);
    timers->tracks_hash = hash;
    timers->source_shard_count = source->shard_count;
}

/* ---- loading the places ---------------------------------------------------------------------- */

struct target_entry {
    uint64_t id; /* at the target */
    const struct track *track;
};

static void cursors_take(
    struct tidemq *source, const struct mirror_buffer *by_target, const struct mirror_ask *ask)
{
    struct reader in = { mirror_buffer_bytes(&ask->answer) };
    struct mirror_timer_cursor cursor;

    while (reader_copy(&in, &cursor, sizeof(cursor)) == STATUS_OK) {
        const struct target_entry *entry = (const struct target_entry *)mirror_buffer_find(
            by_target, sizeof(*entry), cursor.topic.value);

        if (entry == NULL || cursor.shard >= source->shard_count ||
            ask->shard >= entry->track->shard_end)
            continue;
        struct place *place = place_of(source, entry->track, cursor.shard);
        place->saved =
            place->cursor_count++ == 0 ? cursor.position : u64_min(place->saved, cursor.position);
        if (cursor.has_timers != 0)
            place->recalls = u64_min(place->recalls, cursor.position);
    }
}

static bool places_load(struct tidemq *source, struct mirror_problem *problem)
{
    struct tidemq_timers *timers = source->timers;
    struct mem *mem = source->admin->mem;
    struct mirror_ask *asks = mirror_asks_create(mem, timers->shard_end);
    struct mirror_buffer by_target = { 0 };
    uint32_t track_count;
    const struct track *tracks = tracks_of(source, &track_count);
    size_t count = (size_t)track_count * source->shard_count;

    for (uint32_t i = 0; i < timers->shard_end; i++)
        asks[i] = (struct mirror_ask){ .verb = ASK_MIRROR_TIMER_CURSORS, .shard = i };
    bool is_fine = mirror_asks_run(&timers->link, "target", asks, timers->shard_end, problem);
    timers->places = (struct place *)mem_alloc(mem, (count + 1) * sizeof(*timers->places));
    for (size_t i = 0; i < count; i++)
        timers->places[i].recalls = MIRROR_TIMERS_NONE;
    for (uint32_t i = 0; i < track_count; i++)
        mirror_buffer_add(&by_target, mem,
            &(struct target_entry){ tracks[i].target.value, &tracks[i] },
            sizeof(struct target_entry));
    mirror_buffer_sort(&by_target, sizeof(struct target_entry));
    for (uint32_t i = 0; i < timers->shard_end; i++)
        cursors_take(source, &by_target, &asks[i]);
    for (size_t i = 0; i < count; i++) {
        struct place *place = &timers->places[i];

        if (place->cursor_count < tracks[i / source->shard_count].shard_end)
            place->saved = 0;
        place->next = place->saved;
        place->is_current = place->saved > 0;
    }
    mirror_buffer_free(&by_target, mem);
    mirror_asks_destroy(mem, asks, timers->shard_end);
    return is_fine;
}

/* ---- copying one answer ---------------------------------------------------------------------- */

struct copying {
    struct tidemq *source;
    struct admin_meta *target;
    struct mirror_timer_span span;
    struct bytes wishes, events; /* of the source's question and its answer */
    struct mirror_ask *asks;     /* one for each shard of the target */
    struct topic_id lost;        /* a topic of the event LOST, or 0 */
};

static void event_add(
    struct copying *copying, uint32_t shard, const struct mirror_timer *event, struct bytes body)
{
    struct mirror_buffer *request = &copying->asks[shard].request;
    struct mem *mem = copying->source->admin->mem;
    uint8_t length[10];
    struct writer out = writer_make(length, sizeof(length));

    writer_varint(&out, body.size_bytes);
    mirror_buffer_add(request, mem, event, sizeof(*event));
    mirror_buffer_add(request, mem, length, out.used_bytes);
    mirror_buffer_add(request, mem, body.base, body.size_bytes);
}

/* Returns the name of the topic that a retry was first sent to. It is empty if it is not known. */
static struct bytes origin_name(const struct tidemq *source, const struct record_message *retry)
{
    if (retry->origin_topic.size_bytes > 0)
        return retry->origin_topic;
    const struct meta_row *row =
        admin_view_by_id(&source->meta->view, META_TABLE_TOPIC, retry->classic.origin.value);
    return row == NULL ? BYTES_NONE : row->topic.name;
}

/* A retry names the topic that it was first sent to by an id, which is another one here. */
static enum status retry_add(struct copying *copying, uint32_t shard,
    const struct mirror_timer *event, struct bytes body, struct arena *arena)
{
    const struct admin_meta *target = copying->target;
    const struct meta_row *row = NULL;
    struct record_message message;

    arena_reset(arena);
    TRY(record_message_decode(body, arena, &message));
    const struct bytes name = origin_name(copying->source, &message);
    do
        row = admin_view_next_of(&target->view, META_TABLE_TOPIC, target->instance.id, row);
    while (row != NULL && !bytes_equal(row->topic.name, name));
    message.classic.origin = row == NULL ? (struct topic_id){ 0 } : row->topic.id;
    size_t size_bytes = record_message_bytes(&message);
    struct writer out = writer_make(mem_realloc(target->admin->mem, NULL, size_bytes), size_bytes);
    record_message_encode(&out, &message);
    event_add(copying, shard, event, bytes_after(writer_slice(&out), RECORD_HEADER_BYTES));
    mem_free(target->admin->mem, out.base);
    return STATUS_OK;
}

/* Returns true if the target lacks the timer's queue, or the first topic of a retry. */
static bool must_wait(const struct copying *copying, const struct track *track,
    const struct mirror_timer *event, struct bytes body)
{
    struct tidemq *source = copying->source;
    const struct mirror_source *base = &source->base;
    struct record_message message;

    if (!topic_is_retry(event->topic))
        return event->queue >= track->queue_count;
    if (base->awaits_origin == NULL || record_message_peek(body, &message) != STATUS_OK)
        return false;
    const struct topic_id origin = message.classic.origin;
    /* No look tells the id of a deleted topic. Without this, every catalog would take it as new. */
    if (origin.value < TOPIC_RETRY_BIT)
        source->newest_ids[0] = u64_max(source->newest_ids[0], origin.value);
    return base->awaits_origin(base->origin_context, origin_name(source, &message), origin);
}

static enum status events_mark(struct copying *copying)
{
    struct reader in = { copying->events };
    struct mirror_timer event;
    struct bytes body;
    enum status status;

    while ((status = mirror_timer_next(&in, &event, &body)) == STATUS_OK) {
        const struct track *track = track_find(copying->source, event.topic);

        if (track == NULL)
            return STATUS_INVALID;
        struct place *place = place_of(copying->source, track, copying->span.shard);
        if (event.kind == MIRROR_TIMER_LOST)
            copying->lost = event.topic;
        else if (event.kind == MIRROR_TIMER_WAITS && must_wait(copying, track, &event, body))
            place->must_wait = true;
        else if (event.kind == MIRROR_TIMER_WAITS)
            place->has_events = place->has_adds = true;
        else if (place->recalls != MIRROR_TIMERS_NONE)
            place->has_events = true;
    }
    return status == STATUS_END ? STATUS_OK : status;
}

/* A recall does not say which queue its timer had, so it goes to all shards of its track. */
static enum status events_add(struct copying *copying, struct arena *arena)
{
    uint32_t shard_count = copying->source->timers->initial_shard_count;
    struct reader in = { copying->events };
    struct mirror_timer event;
    struct bytes body;

    while (mirror_timer_next(&in, &event, &body) == STATUS_OK) {
        const struct track *track = track_find(copying->source, event.topic);

        if (track == NULL || !place_of(copying->source, track, copying->span.shard)->has_events)
            continue;
        event.topic = track->target;
        for (uint32_t i = 0; event.kind == MIRROR_TIMER_RECALLED && i < track->shard_end; i++)
            event_add(copying, i, &event, BYTES_NONE);
        if (event.kind != MIRROR_TIMER_WAITS)
            continue;
        if (track->row != NULL) {
            const struct layout layout = layout_of_topic(track->row, shard_count);

            event_add(copying, layout_shard(layout, event.queue), &event, body);
            continue;
        }
        event.queue = mirror_retries_queue(copying->span.shard, shard_count);
        TRY(retry_add(
            copying, layout_spread(copying->span.shard, shard_count), &event, body, arena));
    }
    return STATUS_OK;
}

static void wish_add(struct copying *copying, const struct track *track, uint64_t from)
{
    const struct mirror_timer_wish wish = {
        .topic = track->target, .from = from, .is_switched = track->is_switched
    };

    for (uint32_t i = 0; i < track->shard_end; i++)
        mirror_buffer_add(
            &copying->asks[i].request, copying->source->admin->mem, &wish, sizeof(wish));
}

/* Sorts the wishes of each request that has any, and puts the span before them. */
static void heads_add(struct copying *copying)
{
    struct mem *mem = copying->source->admin->mem;

    for (uint32_t i = 0; i < copying->source->timers->shard_end; i++) {
        struct mirror_ask *ask = &copying->asks[i];
        struct mirror_buffer wishes = ask->request;

        if (wishes.used_bytes == 0)
            continue;
        mirror_buffer_sort(&wishes, sizeof(struct mirror_timer_wish));
        copying->span.topic_count =
            (uint16_t)(wishes.used_bytes / sizeof(struct mirror_timer_wish));
        *ask = (struct mirror_ask){ .verb = ASK_MIRROR_TIMERS_COPY, .shard = i };
        mirror_buffer_add(&ask->request, mem, &copying->span, sizeof(copying->span));
        mirror_buffer_add(&ask->request, mem, wishes.base, wishes.used_bytes);
        mirror_buffer_free(&wishes, mem);
    }
}

/* The target may have timers whose recalls can no longer be read, so it starts that topic anew. */
static void prepare_clearing(struct copying *copying, const struct track *track)
{
    const struct mirror_timer event = { .topic = track->target, .kind = MIRROR_TIMER_LOST };

    copying->span.begin = copying->span.end = 0;
    wish_add(copying, track, 0);
    heads_add(copying);
    for (uint32_t i = 0; i < track->shard_end; i++)
        event_add(copying, i, &event, BYTES_NONE);
}

/* Moves the places on. If the target then fails, they are loaded again. */
static enum status prepare_copying(struct copying *copying)
{
    struct tidemq *source = copying->source;
    uint64_t now_ns = env_now_ns(source->admin->env), end = copying->span.end;
    struct mirror_timer_wish wish;
    struct arena arena;

    for (struct reader in = { copying->wishes };
        reader_copy(&in, &wish, sizeof(wish)) == STATUS_OK;) {
        const struct track *track = track_find(source, wish.topic);
        struct place *place = place_of(source, track, copying->span.shard);
        bool has_timers = place->recalls != MIRROR_TIMERS_NONE;

        place->is_current = copying->span.has_more == 0 && !place->must_wait;
        if (place->must_wait) { /* the same blocks are read again once the target has it */
            place->has_events = false;
            place->is_set_aside = true;
            continue;
        }
        if (place->is_current)
            place->copied_ms = source->timers->asked_ms;
        place->next = u64_max(place->next, end);
        if (place->has_adds || has_timers)
            place->recalls = place->has_adds ? end : u64_max(place->recalls, end);
        if (!place->has_events &&
            (!has_timers || end <= place->saved || now_ns - place->saved_ns < SAVE_NS))
            continue;
        wish_add(copying, track, place->saved);
        place->saved = u64_max(place->saved, end);
        place->saved_ns = now_ns;
    }
    heads_add(copying);
    arena_init(&arena, source->admin->mem, LISTS_BYTES_MAX);
    enum status status = events_add(copying, &arena);
    arena_deinit(&arena);
    for (struct reader in = { copying->wishes };
        reader_copy(&in, &wish, sizeof(wish)) == STATUS_OK;) {
        struct place *place = place_of(source, track_find(source, wish.topic), copying->span.shard);

        place->has_events = place->has_adds = place->must_wait = false;
    }
    return status;
}

static bool answer_copy(struct tidemq *source, struct admin_meta *target,
    const struct mirror_ask *ask, struct mirror_problem *problem)
{
    struct tidemq_timers *timers = source->timers;
    struct reader in = { mirror_buffer_bytes(&ask->answer) };
    struct copying copying = { source, target, .wishes = mirror_buffer_bytes(&ask->request) };

    if (reader_copy(&in, &copying.span, sizeof(copying.span)) != STATUS_OK ||
        copying.span.shard != ask->shard)
        return mirror_ask_explain_answer("source", ask->shard, problem);
    copying.events = in.rest;
    copying.asks = mirror_asks_create(source->admin->mem, timers->shard_end);
    enum status status = events_mark(&copying);
    const struct track *lost = track_find(source, copying.lost);
    if (status == STATUS_OK && lost != NULL)
        prepare_clearing(&copying, lost);
    else if (status == STATUS_OK)
        status = prepare_copying(&copying);
    bool is_fine = status == STATUS_OK ? mirror_asks_run(&timers->link, "target", copying.asks,
                                             timers->shard_end, problem)
                                       : mirror_ask_explain_answer("source", ask->shard, problem);
    mirror_asks_destroy(source->admin->mem, copying.asks, timers->shard_end);
    timers->is_behind = timers->is_behind || copying.span.has_more != 0 || lost != NULL;
    if (is_fine && lost != NULL) {
        admin_note(source->admin,
            "note: shard %u of the source no longer has the log that its delayed messages were "
            "copied from, so they are copied again",
            ask->shard);
        places_drop(source);
    }
    return is_fine;
}

/* ---- the step -------------------------------------------------------------------------------- */

/* Adds the questions for those tracks of a shard that are current, or for the others. */
static void questions_add(struct tidemq *source, uint32_t shard, bool is_current,
    struct mirror_ask *asks, uint32_t *ask_count)
{
    uint32_t track_count, count = 0;
    const struct track *tracks = tracks_of(source, &track_count);

    for (uint32_t i = 0; i < track_count; i++) {
        const struct place *place = place_of(source, &tracks[i], shard);
        const struct mirror_timer_wish wish = {
            .topic = tracks[i].source, .from = place->next, .recalls_from = place->recalls
        };

        if (place->is_current != is_current || place->is_set_aside)
            continue;
        if (count++ % MIRROR_TIMERS_TOPICS_MAX == 0)
            asks[(*ask_count)++] = (struct mirror_ask){ .verb = ASK_MIRROR_TIMERS, .shard = shard };
        mirror_buffer_add(&asks[*ask_count - 1].request, source->admin->mem, &wish, sizeof(wish));
    }
}

static bool step(struct tidemq *source, struct admin_meta *target, struct mirror_problem *problem)
{
    struct tidemq_timers *timers = source->timers;
    uint32_t end = (uint32_t)u64_min(timers->turn + SHARDS_AT_ONCE, source->shard_count);
    uint32_t track_count, count = 0;

    (void)tracks_of(source, &track_count);
    struct mirror_ask *asks = mirror_asks_create(
        source->admin->mem, SHARDS_AT_ONCE * (2 + track_count / MIRROR_TIMERS_TOPICS_MAX));
    for (uint32_t shard = timers->turn; shard < end; shard++) {
        questions_add(source, shard, true, asks, &count);
        questions_add(source, shard, false, asks, &count);
    }
    timers->asked_ms = env_now_ns(source->admin->env) / MIRROR_NS_PER_MS + 1;
    timers->turn = end == source->shard_count ? 0 : end;
    bool is_fine = mirror_asks_run(&source->link, "source", asks, count, problem);
    for (uint32_t i = 0; i < count && timers->places != NULL; i++) {
        /* One shard that is down does not hold up the timers of the others. */
        if (asks[i].answer.used_bytes > 0 && !answer_copy(source, target, &asks[i], problem)) {
            is_fine = false;
            places_drop(source);
        }
    }
    mirror_asks_destroy(source->admin->mem, asks, count);
    return is_fine;
}

bool tidemq_timers_copy(struct tidemq *source, struct admin_meta *target,
    const struct mirror_pair *pairs, uint32_t pair_count, bool *has_more,
    struct mirror_problem *problem)
{
    if (source->timers == NULL) {
        source->timers =
            (struct tidemq_timers *)mem_alloc(source->admin->mem, sizeof(*source->timers));
        source->timers->initial_shard_count = meta_instance_initial_shards(&target->instance);
        mirror_link_init(&source->timers->link, target, target->instance.id);
    }
    struct tidemq_timers *timers = source->timers;
    tracks_make(source, pairs, pair_count);
    if (timers->tracks.used_bytes == 0)
        return true;
    if (timers->places == NULL && !places_load(source, problem)) {
        places_drop(source);
        return false;
    }
    if (timers->turn == 0 && !timers->is_behind)
        places_take_up(source);
    if (timers->turn == 0)
        timers->is_behind = false;
    if (!step(source, target, problem))
        return false;
    *has_more = *has_more || timers->is_behind || timers->turn != 0;
    return true;
}

uint64_t tidemq_timers_copied_ms(struct mirror_source *base, const struct mirror_topic *topic)
{
    const struct tidemq *source = tidemq_of(base);
    bool has_places = source->timers != NULL && source->timers->places != NULL &&
                      source->timers->source_shard_count == source->shard_count;
    const struct track *track = has_places ? track_find(source, topic->settings.id) : NULL;
    uint64_t copied_ms = track == NULL ? 0 : UINT64_MAX;

    for (uint32_t shard = 0; track != NULL && shard < source->shard_count; shard++)
        copied_ms = u64_min(copied_ms, place_of(source, track, shard)->copied_ms);
    return copied_ms;
}

void tidemq_timers_close(struct tidemq *source)
{
    if (source->timers == NULL)
        return;
    places_drop(source);
    mirror_buffer_free(&source->timers->tracks, source->admin->mem);
    mem_free(source->admin->mem, source->timers);
}
