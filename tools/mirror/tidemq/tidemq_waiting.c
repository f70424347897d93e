/* Asks each shard for its timers as a new mirror would. See tidemq_waiting.h. */
#include "tools/mirror/tidemq/tidemq_waiting.h"

#include "base/assert.h"
#include "base/checksum.h"
#include "net/proto/mirror_timers.h"
#include "tools/mirror/tidemq/tidemq_private.h"

struct listing {
    struct tidemq *source;
    const struct mirror_catalog *catalog;
    struct tidemq_index index;
    struct arena lists; /* of one message */
    struct mirror_buffer *out;
};

static enum status events_take(struct listing *listing, struct reader in)
{
    struct record_message message;
    struct mirror_timer event;
    struct bytes body;
    enum status status;

    while ((status = mirror_timer_next(&in, &event, &body)) == STATUS_OK) {
        uint32_t found = tidemq_index_find(&listing->index.topics, event.topic.value);

        if (found == UINT32_MAX || event.kind == MIRROR_TIMER_LOST)
            return STATUS_INVALID;
        if (event.kind != MIRROR_TIMER_WAITS)
            continue;
        arena_reset(&listing->lists);
        TRY(record_message_decode(body, &listing->lists, &message));
        const uint64_t parts[] = { checksum_xxh3(listing->catalog->topics[found].name),
            checksum_xxh3(message.message_id), checksum_xxh3(message.body), event.due_ms };
        const struct tidemq_waiting waiting = { checksum_xxh3(bytes_make(parts, sizeof(parts))),
            event.due_ms, found };

        mirror_buffer_add(listing->out, listing->source->admin->mem, &waiting, sizeof(waiting));
    }
    return status == STATUS_END ? STATUS_OK : status;
}

/* `ids` are the topics, in rising order. */
static bool shard_list(struct listing *listing, uint32_t shard, const uint64_t *ids, size_t count,
    struct mirror_problem *problem)
{
    struct mem *mem = listing->source->admin->mem;
    struct mirror_timer_span span = { .has_more = 1 };
    bool is_fine = true;

    ASSERT(count <= MIRROR_TIMERS_TOPICS_MAX);
    while (is_fine && span.has_more != 0) {
        struct mirror_ask *ask = mirror_asks_create(mem, 1);
        uint64_t from = span.end;

        *ask = (struct mirror_ask){ .verb = ASK_MIRROR_TIMERS, .shard = shard };
        for (size_t i = 0; i < count; i++) {
            const struct mirror_timer_wish wish = {
                .topic = { ids[i] }, .from = from, .recalls_from = MIRROR_TIMERS_NONE
            };

            mirror_buffer_add(&ask->request, mem, &wish, sizeof(wish));
        }
        is_fine = mirror_asks_run(&listing->source->link, "instance", ask, 1, problem);
        struct reader in = { mirror_buffer_bytes(&ask->answer) };
        if (is_fine &&
            (reader_copy(&in, &span, sizeof(span)) != STATUS_OK ||
                (span.has_more != 0 && span.end <= from) || events_take(listing, in) != STATUS_OK))
            is_fine = mirror_ask_explain_answer("instance", shard, problem);
        mirror_asks_destroy(mem, ask, 1);
    }
    return is_fine;
}

bool tidemq_waiting_list(struct mirror_source *source, const struct mirror_catalog *catalog,
    struct mirror_buffer *out, struct mirror_problem *problem)
{
    ASSERT(source->is_tidemq);
    struct listing listing = { .source = tidemq_of(source), .catalog = catalog, .out = out };
    struct mem *mem = listing.source->admin->mem;
    struct mirror_buffer buffer = { 0 };
    bool is_fine = true;

    for (uint32_t i = 0; i < catalog->topic_count; i++) {
        if (catalog->topics[i].kind != MIRROR_DEAD)
            mirror_buffer_add(&buffer, mem, &catalog->topics[i].settings.id, sizeof(uint64_t));
    }
    mirror_buffer_sort(&buffer, sizeof(uint64_t));
    const uint64_t *ids = (const uint64_t *)(const void *)buffer.base;
    size_t count = buffer.used_bytes / sizeof(uint64_t);

    tidemq_index_init(&listing.index, mem, catalog);
    arena_init(&listing.lists, mem, BLOCK_RAW_BYTES_MAX);
    for (uint32_t shard = 0; shard < listing.source->shard_count; shard++) {
        for (size_t at = 0; is_fine && at < count; at += MIRROR_TIMERS_TOPICS_MAX)
            is_fine = shard_list(
                &listing, shard, ids + at, u64_min(count - at, MIRROR_TIMERS_TOPICS_MAX), problem);
    }
    arena_deinit(&listing.lists);
    tidemq_index_deinit(&listing.index, mem);
    mirror_buffer_free(&buffer, mem);
    return is_fine;
}
