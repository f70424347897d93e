/* For tests of searches and resends: an owner that indexes its log, and a search to its end. */
#pragma once

#include <criterion/criterion.h>

#include "base/text.h"
#include "compute/shard/core/core_dispatch.h"
#include "compute/shard/core/tests/shard_harness.h"

#define FOUND_MAX 4096u

struct found_hit {
    enum record_type type;
    struct search_place place; /* of its message */
    uint64_t position, body_bytes, kept_bytes;
    struct record_owner owner;
    uint32_t number;
};

struct found {
    uint32_t count, step_count, standing_count;
    struct found_hit hits[FOUND_MAX];
    struct search_standing standings[8];
    struct search_effort effort;
};

static inline void search_own(struct harness *harness, const uint32_t *format, uint64_t epoch)
{
    char name[16];

    (void)text_format(name, sizeof(name), "node-%llu", (unsigned long long)epoch);
    harness->core.format = format;
    shard_core_own(&harness->core, epoch, name);
    shard_core_time(&harness->core, harness->now_ms);
}

/* As a shard ends its turn. */
static inline void search_turn(struct harness *harness)
{
    shard_core_index(&harness->core);
    harness_flush(harness);
}

static inline void search_checkpoint(struct harness *harness)
{
    while (!core_dispatch_checkpoint_step(&harness->core))
        search_turn(harness);
    search_turn(harness);
    harness->checkpoint = 1 + harness->core.checkpoint_begin;
}

/* Its id is "id-<number>", and its keys are "key-<number>" and "tenth-<number % 10>". */
static inline void search_send(
    struct harness *harness, uint64_t topic, uint32_t queue, uint32_t number, size_t body_bytes)
{
    static uint8_t body[BODY_BYTES_MAX];
    char id[24], key[24], tenth[24];

    (void)text_format(id, sizeof(id), "id-%u", number);
    (void)text_format(key, sizeof(key), "key-%u", number);
    (void)text_format(tenth, sizeof(tenth), "tenth-%u", number % 10);
    const struct bytes keys[] = { bytes_from_text(key), bytes_from_text(tenth) };
    const struct record_message message = { .message_id = bytes_from_text(id),
        .keys = keys,
        .key_count = 2,
        .body = bytes_make(body, body_bytes),
        .message_type = 1 };
    struct shard_send op = {
        .topic = { topic }, .queue = queue, .messages = &message, .message_count = 1
    };

    shard_core_time(&harness->core, harness->now_ms);
    cr_assert_eq(core_send(&harness->core, &op), STATUS_OK);
}

static inline void found_add(struct found *found, const struct search_page *page)
{
    for (uint32_t i = 0; i < page->hit_count; i++) {
        const struct search_hit *hit = &page->hits[i];
        struct record record = { .type = RECORD_BARRIER };

        cr_assert_eq(search_hit_record(hit, NULL, &record), STATUS_OK);
        cr_assert_lt(found->count, FOUND_MAX);
        found->hits[found->count++] =
            (struct found_hit){ record.type, search_place_of(&record.message), hit->position,
                hit->body_bytes, record.message.body.size_bytes, hit->owner, hit->number };
    }
    for (uint32_t i = 0; i < page->standing_count; i++)
        found->standings[found->standing_count++] = page->standings[i];
    found->step_count++;
    found->effort.oldest_ms = u64_max(found->effort.oldest_ms, page->effort.oldest_ms);
    found->effort.filter_count += page->effort.filter_count;
    found->effort.block_count += page->effort.block_count;
    found->effort.unread_count += page->effort.unread_count;
}

/* `between` (may be NULL) is called between steps. What it returns lives until the next search. */
static inline const struct found *search_with(
    struct harness *harness, struct search_query query, void (*between)(void))
{
    static struct found found;
    uint8_t request[2048], cursor[SEARCH_CURSOR_BYTES_MAX];
    struct search_page page;
    struct bytes answer;
    struct arena arena;

    memset(&found, 0, sizeof(found));
    query.hit_max = query.hit_max == 0 ? SEARCH_HITS_MAX : query.hit_max;
    arena_init(&arena, &harness->mem, 1u << 24);
    do {
        struct writer out = writer_make(request, sizeof(request));

        search_query_encode(&out, &query);
        cr_assert_eq(harness_ask(harness, ASK_SEARCH, writer_slice(&out), &answer), STATUS_OK);
        cr_assert_eq(search_page_decode(answer, &arena, &page), STATUS_OK);
        found_add(&found, &page);
        memcpy(cursor, page.cursor.base, page.cursor.size_bytes);
        query.cursor = bytes_make(cursor, page.cursor.size_bytes);
        if (between != NULL)
            between();
    } while (query.cursor.size_bytes > 0);
    arena_deinit(&arena);
    return &found;
}

static inline const struct found *search_for(
    struct harness *harness, enum search_by by, const char *prefix, uint32_t number)
{
    char text[24];

    (void)text_format(text, sizeof(text), "%s-%u", prefix, number);
    return search_with(
        harness, (struct search_query){ .by = by, .text = bytes_from_text(text) }, NULL);
}
