/* Core. Decides which records a search wants, and writes them into its answer. */
#include "base/assert.h"
#include "compute/shard/core/admin/core_search_private.h"
#include "compute/shard/core/state/timers/timer_page.h"

/* ---- hits ------------------------------------------------------------------------------------ */

static void hit_write(struct search *search, struct search_hit hit)
{
    hit.owner = search->cursor.owner;
    search_hit_encode(
        core_ask_answer(search->work, SEARCH_ITEM_BYTES_MAX + hit.record.size_bytes), &hit);
    search->hit_count++;
}

static void hit_write_record(
    struct search *search, struct search_hit hit, const struct record *record)
{
    size_t size_bytes = record_bytes(record);
    struct writer out = writer_make(mem_realloc(search->core->mem, NULL, size_bytes), size_bytes);

    record_encode(&out, record);
    ASSERT(!out.failed);
    hit.record = writer_slice(&out);
    hit_write(search, hit);
    mem_free(search->core->mem, out.base);
}

enum status core_search_hit_add(
    struct search *search, struct search_hit hit, const struct record *record)
{
    struct record cut;

    if (record_has_message(record->type))
        hit.body_bytes = record->message.body.size_bytes;
    if (hit.body_bytes <= search->query.body_bytes_max) {
        hit_write(search, hit);
        return STATUS_OK;
    }
    arena_reset(&search->work->arena);
    TRY(search_hit_record(&hit, &search->work->arena, &cut));
    cut.message.body.size_bytes = search->query.body_bytes_max;
    hit_write_record(search, hit, &cut);
    return STATUS_OK;
}

void core_search_owner_change(struct search *search, const struct record_owner *owner)
{
    search->cursor.owner = *owner;
    if (search->query.by == SEARCH_BY_PLACE && owner->position > search_floor(search))
        hit_write_record(search, (struct search_hit){ .position = owner->position },
            &(struct record){ .type = RECORD_OWNER, .time_ms = owner->time_ms, .owner = *owner });
}

/* ---- what matches ---------------------------------------------------------------------------- */

static bool is_in_time(const struct search_query *query, const struct record_message *message)
{
    return message->store_time_ms >= query->from_ms &&
           (query->to_ms == 0 || message->store_time_ms <= query->to_ms);
}

static bool has_key(const struct record_message *message, struct bytes wanted)
{
    struct reader keys = search_keys(message);
    struct bytes key;

    for (uint32_t i = 0; i < message->key_count; i++) {
        if (reader_blob(&keys, RECORD_TEXT_BYTES_MAX, &key) == STATUS_OK &&
            bytes_equal(key, wanted))
            return true;
    }
    return false;
}

static bool names_place(const struct search_query *query, const struct record *record)
{
    struct search_place named[SEARCH_NAMED_MAX];
    uint32_t count = search_named(record, named);

    for (uint32_t i = 0; i < count; i++) {
        for (uint32_t k = 0; k < query->place_count; k++) {
            if (search_place_equal(named[i], query->places[k]))
                return true;
        }
    }
    return false;
}

bool core_search_is_waiting(const struct shard_state *state, const struct record *record)
{
    const struct record_message *message = &record->message;
    const struct shard_queue *queue = shard_state_queue(state, message->topic, message->queue);
    uint64_t number = record->type == RECORD_HALF ? record->half.number : message->offset;

    if (queue != NULL && queue->timers != NULL)
        return timer_page_is_waiting(queue->timers, number);
    return queue != NULL && queue->halves != NULL && half_set_find(queue->halves, number) != NULL;
}

bool core_search_matches(const struct search *search, const struct record *record)
{
    const struct search_query *query = &search->query;
    const struct record_message *message = &record->message;

    if (query->by == SEARCH_BY_PLACE)
        return names_place(query, record);
    if (!record_has_message(record->type) || !is_in_time(query, message))
        return false;
    if (query->topic.value != 0 && search_topic_of(message->topic).value != query->topic.value)
        return false;
    if ((query->only_waiting || query->by == SEARCH_BY_TIME) &&
        !search_is_readable(message->topic) &&
        !core_search_is_waiting(&search->core->state, record))
        return false;
    if (removal_covers(&search->core->state, message) &&
        !core_search_is_waiting(&search->core->state, record))
        return false;
    if (query->by == SEARCH_BY_TIME)
        return record->type != RECORD_RESEND;
    return query->by == SEARCH_BY_ID ? bytes_equal(message->message_id, query->text)
                                     : has_key(message, query->text);
}
