/* See search.h. */
#include "net/proto/search.h"

#include "base/assert.h"

static_assert(QUEUE_RESENT_FIRST >= QUEUES_MAX, "no route names a queue of resent messages");

enum item_kind {
    ITEM_HIT = 1,
    ITEM_STANDING = 2,
    ITEM_END = 3,
    ITEM_ENDED_HIT = 4,
    ITEM_REACH = 5
};

uint32_t search_named(const struct record *record, struct search_place out[SEARCH_NAMED_MAX])
{
    const struct record_consume *consume = &record->consume;
    const struct record_receipt *move = &record->move;

    switch ((int)record->type) {
    case RECORD_DELIVERY:
    case RECORD_ACK:
    case RECORD_INVISIBLE:
    case RECORD_RENEW:
    case RECORD_CUSTODY:
        for (uint32_t i = 0; i < consume->count; i++)
            out[i] =
                (struct search_place){ consume->topic, consume->queue, consume->entries[i].offset };
        return consume->count;
    case RECORD_RESET:
    case RECORD_RESET_BUSY:
        out[0] =
            (struct search_place){ record->offset.topic, record->offset.queue, SEARCH_WHOLE_QUEUE };
        return 1;
    case RECORD_SKIP: /* the other kinds are frequent, or explain nothing */
        out[0] =
            (struct search_place){ record->skip.topic, record->skip.queue, SEARCH_WHOLE_QUEUE };
        return record->skip.kind <= RECORD_SKIP_EARLIER ? 1 : 0;
    case RECORD_RECALL:
        out[0] = (struct search_place){ topic_timers(record->timer_end.topic),
            record->timer_end.page, record->timer_end.number };
        return 1;
    case RECORD_CHECK:
    case RECORD_ROLLBACK:
        out[0] = (struct search_place){ topic_half(record->half.topic), record->half.queue,
            record->half.number };
        return 1;
    case RECORD_MOVE:
        out[0] = (struct search_place){ move->topic, move->queue, move->offset };
        return 1;
    case RECORD_RESEND:
        out[0] = (struct search_place){ topic_dead(move->group), move->queue, SEARCH_WHOLE_QUEUE };
        return 1;
    default:
        return 0;
    }
}

static struct bytes without_spaces(struct bytes text)
{
    while (text.size_bytes > 0 && text.base[0] == ' ')
        text = bytes_make(text.base + 1, text.size_bytes - 1);
    while (text.size_bytes > 0 && text.base[text.size_bytes - 1] == ' ')
        text.size_bytes--;
    return text;
}

bool search_has_tag(struct bytes tags, const struct record_message *message)
{
    size_t begin = 0;

    if (tags.size_bytes == 0 || bytes_equal_text(without_spaces(tags), "*"))
        return true;
    for (size_t i = 0; message->has_tag && i <= tags.size_bytes; i++) {
        if (i < tags.size_bytes &&
            (i + 1 == tags.size_bytes || tags.base[i] != '|' || tags.base[i + 1] != '|'))
            continue;
        if (bytes_equal(without_spaces(bytes_make(tags.base + begin, i - begin)), message->tag))
            return true;
        begin = ++i + 1;
    }
    return false;
}

/* ---- parts ----------------------------------------------------------------------------------- */

static enum status number_decode(struct reader *in, uint32_t limit, uint32_t *out)
{
    uint64_t value;

    TRY(reader_varint(in, &value));
    if (value > limit)
        return STATUS_INVALID;
    *out = (uint32_t)value;
    return STATUS_OK;
}

static enum status at_end(const struct reader *in)
{
    return reader_left(in) == 0 ? STATUS_OK : STATUS_INVALID;
}

static void place_encode(struct writer *out, struct search_place place)
{
    writer_varint(out, place.topic.value);
    writer_varint(out, place.queue);
    writer_varint(out, place.offset);
}

static enum status place_decode(struct reader *in, struct search_place *out)
{
    TRY(reader_varint(in, &out->topic.value));
    TRY(number_decode(in, UINT32_MAX, &out->queue));
    return reader_varint(in, &out->offset);
}

static void places_encode(struct writer *out, const struct search_place *places, uint32_t count)
{
    ASSERT(count <= SEARCH_PLACES_MAX);
    writer_varint(out, count);
    for (uint32_t i = 0; i < count; i++)
        place_encode(out, places[i]);
}

static enum status places_decode(struct reader *in, struct search_place *places, uint32_t *count)
{
    TRY(number_decode(in, SEARCH_PLACES_MAX, count));
    for (uint32_t i = 0; i < *count; i++)
        TRY(place_decode(in, &places[i]));
    return STATUS_OK;
}

static void bound_encode(struct writer *out, struct search_bound bound)
{
    writer_varint(out, bound.end);
    writer_varint(out, bound.number);
}

static enum status bound_decode(struct reader *in, struct search_bound *out)
{
    TRY(reader_varint(in, &out->end));
    return number_decode(in, UINT32_MAX, &out->number);
}

/* ---- the request ----------------------------------------------------------------------------- */

size_t search_query_bytes(const struct search_query *query)
{
    return 116 + SEARCH_PLACES_MAX * 25 + query->text.size_bytes + query->tags.size_bytes +
           query->cursor.size_bytes;
}

void search_query_encode(struct writer *out, const struct search_query *query)
{
    writer_varint(out, query->by);
    writer_varint(out, query->topic.value);
    writer_blob(out, query->text);
    writer_varint(out, query->from_ms);
    writer_varint(out, query->to_ms);
    writer_varint(out, query->floor);
    writer_varint(out, query->lane);
    writer_varint(out, query->hit_max);
    writer_varint(out, query->body_bytes_max);
    places_encode(out, query->places, query->place_count);
    writer_blob(out, query->cursor);
    if (query->only_waiting || query->is_backward)
        writer_varint(out, query->only_waiting);
    if (query->is_backward) {
        writer_blob(out, query->tags);
        bound_encode(out, query->before);
    }
}

static bool is_complete(const struct search_query *query)
{
    if (query->is_backward && query->by != SEARCH_BY_KEY && query->by != SEARCH_BY_TIME)
        return false;
    switch (query->by) {
    case SEARCH_BY_ID:
    case SEARCH_BY_KEY:
        return query->text.size_bytes > 0;
    case SEARCH_BY_TIME:
        return query->topic.value != 0;
    case SEARCH_BY_PLACE:
        return query->place_count > 0;
    }
    return false;
}

enum status search_query_decode(struct bytes bytes, struct search_query *out)
{
    struct reader in = { bytes };
    struct search_query query = { .hit_max = 0 };
    uint32_t by, only_waiting = 0;

    TRY(number_decode(&in, SEARCH_BY_PLACE, &by));
    query.by = (enum search_by)by;
    TRY(reader_varint(&in, &query.topic.value));
    TRY(reader_blob(&in, RECORD_TEXT_BYTES_MAX, &query.text));
    TRY(reader_varint(&in, &query.from_ms));
    TRY(reader_varint(&in, &query.to_ms));
    TRY(reader_varint(&in, &query.floor));
    TRY(reader_varint(&in, &query.lane));
    TRY(number_decode(&in, SEARCH_HITS_MAX, &query.hit_max));
    TRY(number_decode(&in, UINT32_MAX, &query.body_bytes_max));
    TRY(places_decode(&in, query.places, &query.place_count));
    TRY(reader_blob(&in, SEARCH_CURSOR_BYTES_MAX, &query.cursor));
    if (reader_left(&in) > 0)
        TRY(number_decode(&in, 1, &only_waiting));
    query.only_waiting = only_waiting != 0;
    query.is_backward = reader_left(&in) > 0;
    if (query.is_backward) {
        TRY(reader_blob(&in, SEARCH_TAGS_BYTES_MAX, &query.tags));
        TRY(bound_decode(&in, &query.before));
    }
    TRY(at_end(&in));
    if (query.hit_max == 0 || !is_complete(&query))
        return STATUS_INVALID;
    *out = query;
    return STATUS_OK;
}

static void cursor_encode(struct writer *out, const struct search_cursor *cursor)
{
    writer_varint(out, cursor->position);
    writer_varint(out, cursor->end);
    writer_varint(out, cursor->number);
    writer_varint(out, cursor->previous);
    record_owner_encode(out, &cursor->owner);
    places_encode(out, cursor->marks, cursor->mark_count);
}

enum status search_cursor_decode(struct bytes bytes, struct search_cursor *out)
{
    struct reader in = { bytes };
    struct search_cursor cursor = { 0 };

    TRY(reader_varint(&in, &cursor.position));
    TRY(reader_varint(&in, &cursor.end));
    TRY(number_decode(&in, UINT32_MAX, &cursor.number));
    TRY(reader_varint(&in, &cursor.previous));
    TRY(record_owner_decode(&in, &cursor.owner));
    TRY(places_decode(&in, cursor.marks, &cursor.mark_count));
    TRY(at_end(&in));
    *out = cursor;
    return STATUS_OK;
}

/* ---- the answer ------------------------------------------------------------------------------ */

void search_hit_encode(struct writer *out, const struct search_hit *hit)
{
    writer_u8(out, hit->has_ended ? ITEM_ENDED_HIT : ITEM_HIT);
    writer_varint(out, hit->position);
    writer_varint(out, hit->number);
    writer_varint(out, hit->body_bytes);
    record_owner_encode(out, &hit->owner);
    writer_blob(out, hit->record);
}

static enum status hit_decode(struct reader *in, bool has_ended, struct search_hit *out)
{
    out->has_ended = has_ended;
    TRY(reader_varint(in, &out->position));
    TRY(number_decode(in, UINT32_MAX, &out->number));
    TRY(reader_varint(in, &out->body_bytes));
    TRY(record_owner_decode(in, &out->owner));
    return reader_blob(in, BLOCK_RAW_BYTES_MAX, &out->record);
}

void search_standing_encode(struct writer *out, const struct search_standing *standing)
{
    writer_u8(out, ITEM_STANDING);
    place_encode(out, standing->place);
    writer_varint(out, standing->group.value);
    writer_varint(out, standing->state);
    writer_varint(out, standing->attempt);
    writer_varint(out, standing->visible_at_ms);
}

static enum status standing_decode(struct reader *in, struct search_standing *out)
{
    uint32_t state;

    TRY(place_decode(in, &out->place));
    TRY(reader_varint(in, &out->group.value));
    TRY(number_decode(in, SEARCH_DONE, &state));
    out->state = (enum search_state)state;
    TRY(number_decode(in, UINT32_MAX, &out->attempt));
    return reader_varint(in, &out->visible_at_ms);
}

void search_reach_encode(struct writer *out, const struct search_reach *reach)
{
    writer_u8(out, ITEM_REACH);
    writer_varint(out, reach->log_end);
    bound_encode(out, reach->left);
    writer_varint(out, reach->time_ms);
}

static enum status reach_decode(struct reader *in, struct search_reach *out)
{
    TRY(reader_varint(in, &out->log_end));
    TRY(bound_decode(in, &out->left));
    return reader_varint(in, &out->time_ms);
}

void search_end_encode(
    struct writer *out, const struct search_effort *effort, const struct search_cursor *cursor)
{
    uint8_t bytes[SEARCH_CURSOR_BYTES_MAX];
    struct writer next = writer_make(bytes, sizeof(bytes));

    if (cursor != NULL)
        cursor_encode(&next, cursor);
    ASSERT(!next.failed);
    writer_u8(out, ITEM_END);
    writer_varint(out, effort->oldest_ms);
    writer_varint(out, effort->filter_count);
    writer_varint(out, effort->block_count);
    writer_varint(out, effort->unread_count);
    writer_blob(out, writer_slice(&next));
}

static enum status end_decode(struct reader *in, struct search_page *out)
{
    TRY(reader_varint(in, &out->effort.oldest_ms));
    TRY(reader_varint(in, &out->effort.filter_count));
    TRY(reader_varint(in, &out->effort.block_count));
    TRY(reader_varint(in, &out->effort.unread_count));
    TRY(reader_blob(in, SEARCH_CURSOR_BYTES_MAX, &out->cursor));
    return at_end(in);
}

/* Without arrays it only counts. */
static enum status items_decode(struct reader in, struct search_page *page)
{
    struct search_hit hit;
    struct search_standing standing;
    uint8_t kind;

    page->hit_count = page->standing_count = 0;
    for (;;) {
        TRY(reader_u8(&in, &kind));
        if (kind == ITEM_END)
            return end_decode(&in, page);
        bool is_hit = kind == ITEM_HIT || kind == ITEM_ENDED_HIT;
        if (is_hit)
            TRY(hit_decode(&in, kind == ITEM_ENDED_HIT,
                page->hits == NULL ? &hit : &page->hits[page->hit_count]));
        else if (kind == ITEM_REACH)
            TRY(reach_decode(&in, &page->reach));
        else if (kind == ITEM_STANDING)
            TRY(standing_decode(
                &in, page->standings == NULL ? &standing : &page->standings[page->standing_count]));
        else
            return STATUS_INVALID;
        page->hit_count += is_hit;
        page->standing_count += kind == ITEM_STANDING;
    }
}

enum status search_page_decode(struct bytes bytes, struct arena *arena, struct search_page *out)
{
    struct search_page page = { 0 };

    TRY(items_decode((struct reader){ bytes }, &page));
    page.hits = (struct search_hit *)arena_alloc(arena, 1 + page.hit_count * sizeof(*page.hits));
    page.standings = (struct search_standing *)arena_alloc(
        arena, 1 + page.standing_count * sizeof(*page.standings));
    if (page.hits == NULL || page.standings == NULL)
        return STATUS_OVERLOAD;
    TRY(items_decode((struct reader){ bytes }, &page));
    *out = page;
    return STATUS_OK;
}

enum status search_hit_record(const struct search_hit *hit, struct arena *arena, struct record *out)
{
    struct reader in = { hit->record };
    struct record_frame frame;
    struct bytes body;

    if (record_next(&in, &frame) != STATUS_OK)
        return STATUS_INVALID;
    TRY(record_decode(&frame, out));
    if (arena == NULL || !record_has_message(out->type))
        return STATUS_OK;
    TRY(record_message_body(&frame, &body));
    return record_message_decode(body, arena, &out->message);
}

/* ---- resends --------------------------------------------------------------------------------- */

void search_resend_encode(struct writer *out, const struct search_resend *resend)
{
    ASSERT(resend->count <= SEARCH_RESEND_MAX);
    writer_varint(out, resend->group.value);
    writer_varint(out, resend->queue);
    writer_varint(out, resend->count);
    for (uint32_t i = 0; i < resend->count; i++)
        writer_varint(out, resend->offsets[i]);
}

enum status search_resend_decode(struct bytes bytes, struct search_resend *out)
{
    struct reader in = { bytes };

    TRY(reader_varint(&in, &out->group.value));
    TRY(number_decode(&in, UINT32_MAX, &out->queue));
    TRY(number_decode(&in, SEARCH_RESEND_MAX, &out->count));
    for (uint32_t i = 0; i < out->count; i++)
        TRY(reader_varint(&in, &out->offsets[i]));
    if (out->group.value == 0 || out->group.value >= QUEUE_RESENT_END - QUEUE_RESENT_FIRST)
        return STATUS_INVALID;
    return at_end(&in);
}
