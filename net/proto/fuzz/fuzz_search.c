/* Any bytes as a search's request, cursor and answer, and as a resend: no crash, no read beyond the
 * end, and a query that decodes encodes within its bound. */
#include "base/assert.h"
#include "net/proto/search.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes);

static void try_query(struct bytes in, struct arena *arena)
{
    struct search_query query;

    if (search_query_decode(in, &query) != STATUS_OK)
        return;
    size_t size_bytes = search_query_bytes(&query);
    struct writer out = writer_make(arena_space(arena, size_bytes), size_bytes);
    search_query_encode(&out, &query);
    ASSERT(!out.failed);
    ASSERT(search_query_decode(writer_slice(&out), &query) == STATUS_OK);
}

static void try_page(struct bytes in, struct arena *arena)
{
    struct search_place places[SEARCH_NAMED_MAX];
    struct search_cursor cursor;
    struct search_page page;
    struct record record;

    if (search_page_decode(in, arena, &page) != STATUS_OK)
        return;
    if (search_cursor_decode(page.cursor, &cursor) == STATUS_OK)
        ASSERT(cursor.mark_count <= SEARCH_PLACES_MAX);
    for (uint32_t i = 0; i < page.hit_count; i++) {
        if (search_hit_record(&page.hits[i], arena, &record) == STATUS_OK)
            ASSERT(search_named(&record, places) <= SEARCH_NAMED_MAX);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes)
{
    struct search_resend resend;
    struct arena arena;
    struct mem mem;

    mem_init(&mem, 0);
    arena_init(&arena, &mem, 64u << 20);
    try_query(bytes_make(data, size_bytes), &arena);
    try_page(bytes_make(data, size_bytes), &arena);
    if (search_resend_decode(bytes_make(data, size_bytes), &resend) == STATUS_OK)
        ASSERT(resend.count <= SEARCH_RESEND_MAX);
    arena_deinit(&arena);
    mem_deinit(&mem);
    return 0;
}
