/* Goal: what is encoded is decoded, and what is cut or incomplete is refused. Method: one of each,
 * and all of its prefixes. */
#include "net/proto/search.h"

#include <criterion/criterion.h>

static uint8_t buffer[4096];

Test(search, a_query_travels)
{
    const struct search_query query = { .by = SEARCH_BY_KEY,
        .topic = { 300 },
        .text = BYTES_LITERAL("k"),
        .from_ms = 5,
        .to_ms = 6,
        .floor = 7,
        .hit_max = 8,
        .body_bytes_max = 9,
        .place_count = 1,
        .places = { { { 1 }, 2, SEARCH_WHOLE_QUEUE } },
        .cursor = BYTES_LITERAL("c") };
    struct writer out = writer_make(buffer, search_query_bytes(&query));
    struct search_query got;

    search_query_encode(&out, &query);
    cr_assert_eq(search_query_decode(writer_slice(&out), &got), STATUS_OK);
    cr_expect(got.topic.value == 300 && got.from_ms == 5 && got.to_ms == 6 && got.floor == 7);
    cr_expect(got.hit_max == 8 && got.body_bytes_max == 9 && bytes_equal_text(got.cursor, "c"));
    cr_expect(search_place_equal(got.places[0], query.places[0]));
    for (size_t i = 0; i < out.used_bytes; i++)
        cr_expect_eq(search_query_decode(bytes_make(buffer, i), &got), STATUS_INVALID);
    for (int by = 0; by <= SEARCH_BY_PLACE + 1; by++) {
        out = writer_make(buffer, sizeof(buffer));
        search_query_encode(&out, &(struct search_query){ .by = (enum search_by)by, .hit_max = 1 });
        cr_expect_eq(search_query_decode(writer_slice(&out), &got), STATUS_INVALID);
    }
}

Test(search, a_page_travels_with_the_longest_cursor)
{
    struct search_cursor cursor = { UINT64_MAX, UINT64_MAX, UINT32_MAX, UINT64_MAX,
        { UINT64_MAX, UINT64_MAX, UINT64_MAX, "" }, SEARCH_PLACES_MAX, { { { 0 }, 0, 0 } } };
    struct writer out = writer_make(buffer, sizeof(buffer));
    struct search_page page;
    struct arena arena;
    struct mem mem;

    memset(cursor.owner.name, 'n', sizeof(cursor.owner.name) - 1);
    for (uint32_t i = 0; i < SEARCH_PLACES_MAX; i++)
        cursor.marks[i] = (struct search_place){ { UINT64_MAX }, UINT32_MAX, UINT64_MAX };
    search_standing_encode(&out, &(struct search_standing){ .group = { 7 }, .state = SEARCH_DUE });
    search_hit_encode(
        &out, &(struct search_hit){ 1, 2, 3, cursor.owner, BYTES_LITERAL("r"), false });
    search_end_encode(&out, &(struct search_effort){ 4, 5, 6, 7 }, &cursor);
    mem_init(&mem, 0);
    arena_init(&arena, &mem, 1u << 20);
    cr_assert_eq(search_page_decode(writer_slice(&out), &arena, &page), STATUS_OK);
    cr_assert(page.hit_count == 1 && page.standing_count == 1);
    cr_expect(page.hits[0].body_bytes == 3 && page.standings[0].state == SEARCH_DUE);
    cr_expect_eq(page.effort.unread_count, 7);
    cr_expect_eq(
        search_hit_record(&page.hits[0], NULL, &(struct record){ .time_ms = 0 }), STATUS_INVALID);
    cr_assert_eq(search_cursor_decode(page.cursor, &cursor), STATUS_OK);
    cr_expect_eq(strlen(cursor.owner.name), RECORD_OWNER_NAME_BYTES - 1);
    for (size_t i = 0; i < out.used_bytes; i++)
        cr_expect_eq(search_page_decode(bytes_make(buffer, i), &arena, &page), STATUS_INVALID);
    arena_deinit(&arena);
    mem_deinit(&mem);
}

static void expect_bytes(const struct record *record, struct bytes golden)
{
    struct writer out = writer_make(buffer, record_bytes(record));
    struct record_frame frame;
    struct record got;

    record_encode(&out, record);
    cr_assert(bytes_equal(writer_slice(&out), golden), "type %d", record->type);
    cr_assert_eq(record_next(&(struct reader){ golden }, &frame), STATUS_OK);
    cr_expect_eq(record_format(&frame), FORMAT_TYPES);
    cr_expect_eq(record_decode(&frame, &got), STATUS_OK);
    for (frame.body.size_bytes--; frame.body.size_bytes > 0; frame.body.size_bytes--)
        cr_expect_eq(record_decode(&frame, &got), STATUS_INVALID);
}

Test(search, its_records_have_these_bytes)
{
    struct record index = {
        .type = RECORD_INDEX, .time_ms = 9, .index = { 5, { 1, 2, 3, "c1" }, BYTES_NONE }
    };
    struct writer out = writer_make(buffer, sizeof(buffer));

    expect_bytes(&(struct record){ .type = RECORD_OWNER, .time_ms = 9, .owner = { 1, 2, 3, "c1" } },
        BYTES_LITERAL("\x07\0\0\0\x23\x01\0\0\x09\x01\x02\x03\x02\x63\x31"));
    expect_bytes(&index, BYTES_LITERAL("\x09\0\0\0\x24\x01\0\0\x09\x05\x01\x02\x03\x02\x63\x31\0"));
    expect_bytes(&(struct record){ .type = RECORD_RESEND,
                     .move = { .group = { 7 }, .queue = 2, .offset = 4 },
                     .message = { .topic = { 1 } } },
        BYTES_LITERAL("\x10\0\0\0\x25\x01\0\0\x07\x02\x04\x01\0\0\0\0\0\0\0\0\0\0\0\0"));
    index.index.filter = BYTES_LITERAL("no line");
    record_encode(&out, &index);
    cr_expect_eq(
        search_hit_record(&(struct search_hit){ .record = writer_slice(&out) }, NULL, &index),
        STATUS_INVALID);
}
