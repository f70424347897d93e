/* See session_filters.h. */
#include "compute/broker/clients/session_filters.h"

#include "base/assert.h"

#define ARENA_BYTES (1u << 20)

struct session_filter {
    struct group_id group;
    struct topic_id topic;
    uint64_t id; /* filter_id() */
    uint64_t polled_ms;
    struct session_filter *next;
    size_t size_bytes;
    uint8_t encoded[];
};

static void drop(struct session_filters *filters, struct mem *mem, struct session_filter **link)
{
    struct session_filter *entry = *link;

    *link = entry->next;
    filters->count--;
    mem_free(mem, entry);
}

static struct session_filter *entry_create(
    struct mem *mem, struct group_id group, struct topic_id topic, const struct filter *filter)
{
    size_t size_bytes = filter_bytes(filter);
    struct session_filter *entry =
        (struct session_filter *)mem_alloc(mem, sizeof(*entry) + size_bytes);
    struct writer out = writer_make(entry->encoded, size_bytes);

    filter_encode(&out, filter);
    ASSERT(!out.failed);
    entry->group = group;
    entry->topic = topic;
    entry->id = filter_id(filter);
    entry->size_bytes = out.used_bytes;
    return entry;
}

/* Keeps the newest entries that fit the limits. */
static void trim(struct session_filters *filters, struct mem *mem)
{
    struct session_filter **link = &filters->list;
    size_t size_bytes = 0;

    for (uint32_t count = 0; *link != NULL && count < SESSION_FILTERS_MAX; count++) {
        size_bytes += (*link)->size_bytes;
        if (size_bytes > SESSION_FILTERS_BYTES_MAX)
            break;
        link = &(*link)->next;
    }
    while (*link != NULL)
        drop(filters, mem, link);
}

void session_filters_polled(struct session_filters *filters, struct mem *mem, struct group_id group,
    struct topic_id topic, const struct filter *filter, uint64_t now_ms)
{
    struct session_filter **link = &filters->list;

    while (*link != NULL && (*link)->topic.value != topic.value)
        link = &(*link)->next;
    struct session_filter *entry = *link;
    bool is_known =
        entry != NULL && entry->group.value == group.value && entry->id == filter_id(filter);
    if (is_known) {
        *link = entry->next;
    } else {
        if (entry != NULL)
            drop(filters, mem, link);
        entry = entry_create(mem, group, topic, filter);
        filters->count++;
    }
    entry->polled_ms = now_ms;
    entry->next = filters->list;
    filters->list = entry;
    if (!is_known)
        trim(filters, mem);
}

void session_filters_each_paused(const struct session_filters *filters, struct mem *mem,
    uint64_t now_ms, session_filters_visit visit, void *context)
{
    struct arena arena;

    arena_init(&arena, mem, ARENA_BYTES);
    for (const struct session_filter *entry = filters->list; entry != NULL; entry = entry->next) {
        struct reader in = { bytes_make(entry->encoded, entry->size_bytes) };
        struct filter filter;

        if (now_ms >= entry->polled_ms + SESSION_FILTERS_FRESH_MS &&
            now_ms < entry->polled_ms + SESSION_FILTERS_RENEW_MS &&
            filter_decode(&in, &arena, &filter) == STATUS_OK)
            visit(entry->group, entry->topic, &filter, context);
        arena_reset(&arena);
    }
    arena_deinit(&arena);
}

void session_filters_clear(struct session_filters *filters, struct mem *mem)
{
    while (filters->list != NULL)
        drop(filters, mem, &filters->list);
}
