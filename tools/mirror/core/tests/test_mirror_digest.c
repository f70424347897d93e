/* The digest is the same for a message and for its stored copy, and differs for other contents. */
#include <criterion/criterion.h>

#include "tools/mirror/core/mirror_digest.h"

static const struct bytes keys[] = { { (const uint8_t *)"k", 1 } };
static const struct record_property properties[] = {
    { { (const uint8_t *)"ab", 2 }, { (const uint8_t *)"c", 1 } },
    { { (const uint8_t *)"a", 1 }, { (const uint8_t *)"bc", 2 } },
};

static struct record_message sample(void)
{
    return (struct record_message){ .born_time_ms = 5,
        .message_id = BYTES_LITERAL("id"),
        .has_tag = true,
        .tag = BYTES_LITERAL("paid"),
        .key_count = 1,
        .keys = keys,
        .property_count = 1,
        .properties = properties,
        .body = BYTES_LITERAL("body"),
        .classic = { .serial = 1, .flag = 3 } };
}

Test(mirror_digest, a_stored_copy_has_the_same_digest)
{
    struct record_message source = sample(), copy = source;
    uint8_t bytes[512];
    struct writer out = writer_make(bytes, sizeof(bytes));
    struct record_frame frame;
    struct arena arena;
    struct mem mem;

    copy.topic.value = copy.classic.origin.value = 9;
    copy.queue = 2;
    copy.offset = copy.store_time_ms = 77;
    record_message_encode(&out, &copy);
    mem_init(&mem, 0);
    arena_init(&arena, &mem, sizeof(bytes));
    cr_assert_eq(record_next(&(struct reader){ writer_slice(&out) }, &frame), STATUS_OK);
    cr_assert_eq(record_message_decode(frame.body, &arena, &copy), STATUS_OK);
    cr_assert_eq(mirror_digest(&copy), mirror_digest(&source));
    arena_deinit(&arena);
    mem_deinit(&mem);
}

/* Cursors store digests, so a later version that computed another value would refuse to resume. */
Test(mirror_digest, its_value_is_fixed)
{
    const struct record_message message = sample();

    cr_assert_eq(mirror_digest(&message), UINT64_C(0x452a481619a82bc3));
}

Test(mirror_digest, each_part_of_the_contents_counts)
{
    struct record_message messages[8];

    for (size_t i = 0; i < ARRAY_COUNT(messages); i++)
        messages[i] = sample();
    messages[1].body = BYTES_LITERAL("bodY");
    messages[2].message_id = BYTES_LITERAL("other");
    messages[3].has_tag = false;
    messages[4].key_count = 0;
    messages[5].properties = properties + 1;
    messages[6].born_time_ms++;
    messages[7].classic.flag++;
    for (size_t i = 1; i < ARRAY_COUNT(messages); i++)
        cr_assert_neq(mirror_digest(&messages[i]), mirror_digest(&messages[0]), "%zu", i);
}
