/* Goal: an id is found while it is among the newest ones and younger than a minute, and never
 * again; the encoded form gives the same table, and bent ones are refused. Method: random adds
 * against a plain list, keys of few values so that they repeat. */
#include <criterion/criterion.h>

#include "base/prng.h"
#include "compute/shard/core/sent_ids.h"

#define STEPS 20000u
#define KEYS  600u

struct plain {
    uint64_t time_ms, offset;
    uint64_t number; /* of its add; 0: never */
};

static struct sent_id make(uint64_t key, uint64_t time_ms, uint64_t offset)
{
    return (struct sent_id){ key * 0x9E3779B97F4A7C15u, time_ms, offset, (uint32_t)(key % 7) };
}

Test(sent_ids, the_newest_of_a_minute)
{
    static struct plain plain[KEYS];
    struct sent_ids ids = { 0 };
    struct prng prng;
    struct mem mem;
    uint64_t now_ms = 1000;

    mem_init(&mem, 0);
    prng_init(&prng, 7);
    for (uint64_t i = 1; i <= STEPS; i++) {
        uint64_t key = prng_below(&prng, KEYS);
        struct sent_id id;

        now_ms += prng_chance(&prng, 10) ? prng_below(&prng, 90000) : prng_below(&prng, 100);
        id = make(key, now_ms, i);
        sent_ids_add(&ids, &mem, &id);
        plain[key] = (struct plain){ now_ms, i, i };
        key = prng_below(&prng, KEYS);
        id = make(key, 0, 0);
        const struct sent_id *found = sent_ids_find(&ids, id.key, now_ms);
        bool is_there = plain[key].number > 0 && now_ms - plain[key].time_ms < SENT_IDS_MS;
        cr_assert_eq(found != NULL, is_there, "step %llu", (unsigned long long)i);
        if (is_there)
            cr_assert_eq(found->offset, plain[key].offset, "the last of its key");
    }
    sent_ids_deinit(&ids, &mem);
    cr_expect_eq(mem.used_bytes, 0);
    mem_deinit(&mem);
}

Test(sent_ids, their_number_is_bounded)
{
    struct sent_ids ids = { 0 };
    struct mem mem;

    mem_init(&mem, 0);
    for (uint64_t i = 0; i < 2 * SENT_IDS_MAX + 5; i++) {
        struct sent_id id = make(i, 1000, i);

        sent_ids_add(&ids, &mem, &id);
    }
    cr_expect_eq(ids.count, SENT_IDS_MAX);
    cr_expect_eq(sent_ids_find(&ids, make(SENT_IDS_MAX + 4, 0, 0).key, 1000), NULL);
    cr_expect_neq(sent_ids_find(&ids, make(SENT_IDS_MAX + 5, 0, 0).key, 1000), NULL);
    cr_expect_neq(sent_ids_find(&ids, make(SENT_IDS_MAX + 5, 0, 0).key, 60999), NULL);
    cr_expect_eq(sent_ids_find(&ids, make(SENT_IDS_MAX + 5, 0, 0).key, 61000), NULL);
    sent_ids_deinit(&ids, &mem);
    mem_deinit(&mem);
}

Test(sent_ids, encoded_forms)
{
    struct sent_ids ids = { 0 };
    struct mem mem;
    uint8_t buffer[4096];

    mem_init(&mem, 0);
    for (uint64_t i = 0; i < 70; i++) {
        struct sent_id id = make(i % 50, 5000 + i, i);

        sent_ids_add(&ids, &mem, &id);
    }
    struct writer out = writer_make(buffer, sizeof(buffer));
    sent_ids_encode(&out, &ids);
    cr_assert(!out.failed);
    cr_expect_leq(out.used_bytes, sent_ids_bytes(&ids));
    for (size_t cut = 0; cut <= out.used_bytes; cut++) {
        struct sent_ids again = { 0 };
        bool is_whole = cut == out.used_bytes;

        cr_expect_eq(sent_ids_decode(bytes_make(buffer, cut), &mem, 9000, &again) == STATUS_OK,
            is_whole, "cut %zu", cut);
        if (is_whole)
            cr_expect_eq(sent_ids_find(&again, make(3, 0, 0).key, 6000)->offset, 53);
        sent_ids_deinit(&again, &mem);
    }
    struct sent_ids again = { 0 };
    cr_expect_neq(
        sent_ids_decode(writer_slice(&out), &mem, 5010, &again), STATUS_OK, "of the future");
    sent_ids_deinit(&again, &mem);
    sent_ids_deinit(&ids, &mem);
    mem_deinit(&mem);
}

Test(sent_ids, what_makes_two_sends_one)
{
    struct record_message a = {
        .topic = { 1 }, .message_id = BYTES_LITERAL("id"), .body = BYTES_LITERAL("body")
    };
    struct record_message b = a;

    b.queue = 3;
    b.offset = 9;
    b.tag = BYTES_LITERAL("t");
    b.born_time_ms = 5;
    a.born_host = BYTES_LITERAL("10.0.0.7:41000"); /* over another connection */
    b.born_host = BYTES_LITERAL("10.0.0.7:41002");
    cr_expect_eq(sent_ids_key(&a), sent_ids_key(&b), "what a resend may change");
    b = a;
    b.topic.value = 2;
    cr_expect_neq(sent_ids_key(&a), sent_ids_key(&b));
    b = a;
    b.message_id = BYTES_LITERAL("ie");
    cr_expect_neq(sent_ids_key(&a), sent_ids_key(&b));
    b = a;
    b.body = BYTES_LITERAL("bodx");
    cr_expect_neq(sent_ids_key(&a), sent_ids_key(&b));
    a.born_host = BYTES_LITERAL("pod-1"); /* containers count their ids from the same number */
    b = a;
    b.born_host = BYTES_LITERAL("pod-2");
    cr_expect_neq(sent_ids_key(&a), sent_ids_key(&b));
    a.client = 1;
    b.client = 1;
    cr_expect_eq(sent_ids_key(&a), sent_ids_key(&b), "one client, wherever it says it is");
    b = a;
    b.client = 2; /* two processes of one host */
    cr_expect_neq(sent_ids_key(&a), sent_ids_key(&b));
}
