/* Goal: a MESSAGE record gives back every byte a producer sent, and nothing that was cut or bent is
 * taken. Method: full and minimal messages, golden bytes, every truncation, wild counts. */
#include <criterion/criterion.h>

#include "base/text.h"
#include "net/proto/record.h"

static const struct bytes keys[] = { BYTES_LITERAL("k1"), BYTES_LITERAL("") };
static const struct record_property properties[] = { { BYTES_LITERAL("a"), BYTES_LITERAL("1") },
    { BYTES_LITERAL("b"), BYTES_LITERAL("") } };

static struct record_message full(void)
{
    return (struct record_message){ .topic = { 300 },
        .queue = 2,
        .offset = 5,
        .store_time_ms = 1000,
        .born_time_ms = 999,
        .message_type = 1,
        .body_encoding = 1,
        .has_tag = true,
        .has_trace_context = true,
        .has_message_group = true,
        .message_id = BYTES_LITERAL("id"),
        .tag = BYTES_LITERAL("t"),
        .key_count = 2,
        .keys = keys,
        .property_count = 2,
        .properties = properties,
        .born_host = BYTES_LITERAL("h"),
        .trace_context = BYTES_LITERAL("tr"),
        .message_group = BYTES_LITERAL("g"),
        .body = BYTES_LITERAL("body") };
}

static struct bytes encode(uint8_t *out, size_t size_bytes, const struct record_message *message)
{
    struct writer writer = writer_make(out, size_bytes);

    record_message_encode(&writer, message);
    cr_assert(!writer.failed);
    cr_assert(writer.used_bytes <= record_message_bytes(message));
    return writer_slice(&writer);
}

Test(record_message, golden_and_round_trip)
{
    uint8_t buffer[256];
    char hex[2 * sizeof(buffer) + 1];
    struct mem mem;
    struct arena arena;
    struct record_frame frame;
    struct record_message in = full(), out;
    struct bytes bytes = encode(buffer, sizeof(buffer), &in);
    struct reader reader = { bytes };

    text_hex(bytes.base, bytes.size_bytes, false, hex);
    cr_expect_str_eq(hex, "2900000001010000ac020205e807e70707010102696401740202"
                          "6b310002016101310162000168027472016704626f6479");
    mem_init(&mem, 0);
    arena_init(&arena, &mem, 4096);
    cr_assert_eq(record_next(&reader, &frame), STATUS_OK);
    cr_assert_eq(record_message_decode(frame.body, &arena, &out), STATUS_OK);
    cr_expect_eq(out.topic.value, 300);
    cr_expect_eq(out.offset, 5);
    cr_expect_eq(out.born_time_ms, 999);
    cr_expect(out.queue == 2 && out.store_time_ms == 1000);
    cr_expect(out.message_type == 1 && out.body_encoding == 1);
    cr_expect(bytes_equal_text(out.message_id, "id"));
    cr_expect(out.has_tag && bytes_equal_text(out.tag, "t"));
    cr_expect_eq(out.key_count, 2);
    cr_expect(bytes_equal_text(out.keys[0], "k1"));
    cr_expect(bytes_equal_text(out.properties[1].key, "b"));
    cr_expect_eq(out.properties[1].value.size_bytes, 0);
    cr_expect(out.has_trace_context && bytes_equal_text(out.trace_context, "tr"));
    cr_expect(out.has_message_group && bytes_equal_text(out.message_group, "g"));
    cr_expect(bytes_equal_text(out.body, "body"));
    arena_deinit(&arena);
    arena_init(&arena, &mem, 16);
    cr_expect_eq(record_message_decode(frame.body, &arena, &out), STATUS_OVERLOAD);
    arena_deinit(&arena);
    mem_deinit(&mem);
}

/* Goal: who sent it comes back, and a message without it has the bytes of the first format. */
Test(record_message, the_client_came_with_format_2)
{
    uint8_t buffer[256];
    struct record_frame frame;
    struct record_message in = full(), out;

    in.client = 0x0102030405060708;
    struct reader reader = { encode(buffer, sizeof(buffer), &in) };
    cr_assert_eq(record_next(&reader, &frame), STATUS_OK);
    cr_assert_eq(record_message_peek(frame.body, &out), STATUS_OK);
    cr_expect_eq(out.client, in.client);
    cr_expect(bytes_equal_text(out.message_id, "id"));
    cr_expect(bytes_equal_text(out.body, "body"));
    in.client = 0;
    encode(buffer, sizeof(buffer), &in);
    reader.rest = bytes_make(buffer, sizeof(buffer));
    cr_assert_eq(record_next(&reader, &frame), STATUS_OK);
    cr_assert_eq(record_message_peek(frame.body, &out), STATUS_OK);
    cr_expect_eq(out.client, 0);
}

Test(record_message, nothing_is_not_an_empty_text)
{
    uint8_t buffer[256];
    struct record_frame frame;
    struct record_message in = { .topic = { 1 } }, out;
    struct reader reader = { encode(buffer, sizeof(buffer), &in) };

    cr_assert_eq(record_next(&reader, &frame), STATUS_OK);
    cr_assert_eq(record_message_peek(frame.body, &out), STATUS_OK);
    cr_expect(!out.has_tag && !out.has_trace_context && !out.has_message_group);
    in.has_tag = true;
    reader.rest = encode(buffer, sizeof(buffer), &in);
    cr_assert_eq(record_next(&reader, &frame), STATUS_OK);
    cr_assert_eq(record_message_peek(frame.body, &out), STATUS_OK);
    cr_expect(out.has_tag && out.tag.size_bytes == 0);
}

Test(record_message, truncated_bent_or_longer_is_refused)
{
    uint8_t buffer[256];
    struct record_message in = full(), out;
    struct bytes bytes = encode(buffer, sizeof(buffer), &in);
    struct bytes body = { bytes.base + RECORD_HEADER_BYTES,
        bytes.size_bytes - RECORD_HEADER_BYTES };

    for (size_t cut = 0; cut < body.size_bytes; cut++)
        cr_expect_neq(record_message_peek(bytes_make(body.base, cut), &out), STATUS_OK, "%zu", cut);
    cr_expect_eq(
        record_message_peek(bytes_make(body.base, body.size_bytes + 1), &out), STATUS_INVALID);
    buffer[RECORD_HEADER_BYTES + 8] = 0xFF; /* flags of parts that are not there */
    cr_expect_eq(record_message_peek(body, &out), STATUS_INVALID);
    buffer[RECORD_HEADER_BYTES + 8] = 7;
    buffer[RECORD_HEADER_BYTES + 16] = 0x7F; /* more keys than bytes */
    cr_expect_eq(record_message_peek(body, &out), STATUS_INVALID);
}

/* Times of six bytes have a decoder of their own. */
Test(record_message, times_of_every_length)
{
    static const uint64_t patterns[] = { UINT64_MAX, 1ull << 63, 0x9E3779B97F4A7C15u };
    uint8_t buffer[256];

    for (unsigned i = 0; i < 64 * ARRAY_COUNT(patterns); i++) {
        struct record_message in = full(), out;
        struct record_frame frame;

        in.store_time_ms = patterns[i / 64] >> i % 64;
        in.born_time_ms = patterns[i / 64] >> (63 - i % 64);
        struct reader reader = { encode(buffer, sizeof(buffer), &in) };
        cr_assert_eq(record_next(&reader, &frame), STATUS_OK);
        cr_assert_eq(record_message_peek(frame.body, &out), STATUS_OK);
        cr_expect_eq(out.store_time_ms, in.store_time_ms);
        cr_expect_eq(out.born_time_ms, in.born_time_ms);
    }
}
