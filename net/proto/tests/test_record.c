/* Goal: records survive a round trip, keep their bytes for ever (golden), and no truncation, wild
 * count or unknown kind gets through. Method: each record encoded, compared, cut at every byte. */
#include <criterion/criterion.h>

#include "base/text.h"
#include "net/proto/record.h"

static struct bytes encode(uint8_t *out, size_t size_bytes, const struct record *record)
{
    struct writer writer = writer_make(out, size_bytes);

    record_encode(&writer, record);
    cr_assert(!writer.failed);
    cr_assert_leq(writer.used_bytes, record_bytes(record));
    return writer_slice(&writer);
}

/* `kind`: of a CHECKPOINT. */
static struct bytes encode_example(
    uint8_t *out, size_t size_bytes, enum record_type type, uint8_t kind)
{
    const struct record_consume consume = { .group = { 7 },
        .topic = { 300 },
        .queue = 2,
        .next = 129,
        .visible_at_ms = 61000,
        .count = 2,
        .entries = { { 5, 1 }, { 128, 3 } } };
    const struct record examples[] = {
        [RECORD_DELIVERY] = { .consume = consume },
        [RECORD_ACK] = { .consume = consume },
        [RECORD_INVISIBLE] = { .consume = consume },
        [RECORD_RENEW] = { .consume = consume },
        [RECORD_OFFSET] = { .offset = { { 7 }, { 300 }, 2, 128, false } },
        [RECORD_CHECKPOINT] = { .checkpoint = { .kind = kind,
                                    .id = 9,
                                    .time_ms = 1000,
                                    .raw_bytes = 70000,
                                    .trim = 64,
                                    .message_count = 3,
                                    .delivery_count = 2,
                                    .topic = { 300 },
                                    .queue = 2,
                                    .group = { 7 },
                                    .is_last = true,
                                    .content = BYTES_LITERAL("state"),
                                    .part_count = 4 } },
        [RECORD_TRIM] = { .trim_position = 4096 },
        [RECORD_MOVE] = { .move = { { 7 }, { 300 }, 2, 128, 3 },
            .message = { .topic = topic_dead((struct group_id){ 7 }),
                .queue = 1,
                .store_time_ms = 1000,
                .has_origin_topic = true,
                .message_id = BYTES_LITERAL("id"),
                .origin_topic = BYTES_LITERAL("orders"),
                .body = BYTES_LITERAL("b") } },
        [RECORD_TIME] = { .back_ms = 300 },
        [RECORD_AGE] = { .kept_ms = 300 },
        [RECORD_FORGET] = { .forget = { { 300 }, { 0 } } },
        [RECORD_METER] = { .meter = { { 4096, 5 }, 300, 7, { 2, 10 } } },
    };
    struct record record = examples[type];

    record.type = type;
    record.time_ms = 1000;
    return encode(out, size_bytes, &record);
}

static const struct {
    enum record_type type;
    uint8_t kind;
    const char *hex;
} golden[] = {
    { RECORD_DELIVERY, 0,
        "11000000020100"
        "00e80707ac02028101c8dc030205018001"
        "03" },
    { RECORD_ACK, 0,
        "0c000000030100"
        "00e80707ac02020205018001"
        "03" },
    { RECORD_INVISIBLE, 0,
        "0f000000040100"
        "00e80707ac0202c8dc030205018001"
        "03" },
    { RECORD_OFFSET, 0,
        "08000000050100"
        "00e80707ac02028001" },
    { RECORD_RENEW, 0,
        "0f000000090100"
        "00e80707ac0202c8dc030205018001"
        "03" },
    { RECORD_MOVE, 0,
        "28000000080100"
        "0007ac0202800103878080808080808080010100e807000800000269640000"
        "00066f72646572730162" },
    { RECORD_BARRIER, 0,
        "020000000a0100"
        "00e807" },
    { RECORD_TIME, 0,
        "040000000b0100"
        "00e807ac02" },
    { RECORD_AGE, 0,
        "040000000c0100"
        "00e807ac02" },
    { RECORD_FORGET, 0,
        "050000000d0100"
        "00e807ac0200" },
    { RECORD_METER, 0,
        "0a0000000e0100"
        "00e807802005ac0207020a" },
    { RECORD_TRIM, 0,
        "04000000070100"
        "00e8078020" },
    { RECORD_CHECKPOINT, RECORD_CHECKPOINT_BEGIN,
        "0a000000060100"
        "000109e807f0a204400302" },
    { RECORD_CHECKPOINT, RECORD_CHECKPOINT_PART,
        "0d000000060100"
        "000209ac02020701057374617465" },
    { RECORD_CHECKPOINT, RECORD_CHECKPOINT_END,
        "03000000060100"
        "00030904" },
};

static enum status decode_any(const struct record_frame *frame)
{
    struct record record;

    return record_decode(frame, &record);
}

Test(record, golden_bytes_and_truncations)
{
    for (size_t i = 0; i < ARRAY_COUNT(golden); i++) {
        uint8_t buffer[RECORD_SMALL_BYTES_MAX];
        char hex[2 * sizeof(buffer) + 1];
        struct bytes bytes = encode_example(buffer, sizeof(buffer), golden[i].type, golden[i].kind);
        struct reader in = { bytes };
        struct record_frame frame;

        text_hex(bytes.base, bytes.size_bytes, false, hex);
        cr_expect_str_eq(hex, golden[i].hex, "case %zu: %s", i, hex);
        cr_assert_eq(record_next(&in, &frame), STATUS_OK);
        cr_expect_eq(frame.type, golden[i].type);
        cr_expect_eq(frame.size_bytes, bytes.size_bytes);
        struct record record;
        uint8_t again[RECORD_SMALL_BYTES_MAX];
        cr_assert_eq(record_decode(&frame, &record), STATUS_OK);
        cr_expect(bytes_equal(encode(again, sizeof(again), &record), bytes), "case %zu", i);
        cr_expect_eq(record_next(&in, &frame), STATUS_END);

        for (size_t cut = 1; cut < bytes.size_bytes; cut++) {
            in = (struct reader){ bytes_make(bytes.base, cut) };
            cr_expect_eq(record_next(&in, &frame), STATUS_INVALID, "case %zu cut %zu", i, cut);
        }
        struct record_frame longer = { (uint8_t)golden[i].type, RECORD_VERSION,
            { bytes.base + RECORD_HEADER_BYTES, 0 }, 0 };
        for (size_t cut = 0; cut < bytes.size_bytes - RECORD_HEADER_BYTES; cut++) {
            longer.body.size_bytes = cut;
            cr_expect_neq(decode_any(&longer), STATUS_OK, "case %zu body %zu", i, cut);
        }
    }
}

static struct record_frame frame_of(struct bytes bytes)
{
    struct reader in = { bytes };
    struct record_frame frame;

    cr_assert_eq(record_next(&in, &frame), STATUS_OK);
    return frame;
}

/* With and without a client; the largest one fits what callers reserve. */
Test(record, metered_deliveries)
{
    static const char *const golden_hex[] = { "1100000002040000010000000000020a000000000000000000",
        "1a00000002040000010000000000020a090000000000000000000000000000000000" };
    struct record_consume delivery = { .units = { 2, 10 } };
    struct record out;
    uint64_t time_ms = 1;
    uint8_t buffer[RECORD_SMALL_BYTES_MAX];
    char hex[2 * sizeof(buffer) + 1];

    for (size_t i = 0; i < ARRAY_COUNT(golden_hex); i++) {
        struct writer writer = writer_make(buffer, sizeof(buffer));

        delivery.client = 9 * i;
        record_encode(&writer,
            &(struct record){ .type = RECORD_DELIVERY, .time_ms = time_ms, .consume = delivery });
        text_hex(buffer, writer.used_bytes, false, hex);
        cr_expect_str_eq(hex, golden_hex[i], "%s", hex);
        struct record_frame frame = frame_of(writer_slice(&writer));
        cr_assert_eq(record_format(&frame), 7);
        cr_assert_eq(record_decode(&frame, &out), STATUS_OK);
        cr_assert(out.consume.units.plain == 2 && out.consume.units.weighted == 10 &&
                  out.consume.client == 9 * i);
        while (frame.body.size_bytes-- > 0)
            cr_assert_eq(record_decode(&frame, &out), STATUS_INVALID);
    }
    struct writer writer = writer_make(buffer, sizeof(buffer));
    memset(&delivery, 0xFF, sizeof(delivery));
    time_ms = UINT64_MAX;
    delivery.count = RECORD_ENTRIES_MAX;
    record_encode(&writer,
        &(struct record){ .type = RECORD_DELIVERY, .time_ms = time_ms, .consume = delivery });
    cr_assert_not(writer.failed);
}

Test(record, consume_round_trip_and_wild_counts)
{
    uint8_t buffer[RECORD_SMALL_BYTES_MAX];
    struct record out;
    struct bytes bytes = encode_example(buffer, sizeof(buffer), RECORD_DELIVERY, 0);
    struct record_frame frame = frame_of(bytes);

    cr_assert_eq(record_decode(&frame, &out), STATUS_OK);
    cr_expect_eq(out.consume.group.value, 7);
    cr_expect_eq(out.consume.topic.value, 300);
    cr_expect_eq(out.consume.next, 129);
    cr_expect_eq(out.consume.visible_at_ms, 61000);
    cr_expect_eq(out.consume.client, 0);
    cr_expect_eq(out.consume.entries[1].offset, 128);
    cr_expect_eq(out.consume.entries[1].attempt, 3);

    buffer[RECORD_HEADER_BYTES + 11] = 65; /* count */
    cr_expect_eq(record_decode(&frame, &out), STATUS_INVALID);
    buffer[RECORD_HEADER_BYTES + 11] = 2;
    buffer[bytes.size_bytes - 1] = 0; /* attempt 0 was never given */
    cr_expect_eq(record_decode(&frame, &out), STATUS_INVALID);

    /* The largest one fits what callers reserve. */
    struct record_consume large = { .group = { UINT64_MAX },
        .topic = { UINT64_MAX },
        .queue = UINT32_MAX,
        .next = UINT64_MAX,
        .visible_at_ms = UINT64_MAX,
        .client = UINT64_MAX,
        .renew_until_ms = UINT64_MAX,
        .count = RECORD_ENTRIES_MAX };
    for (uint32_t i = 0; i < RECORD_ENTRIES_MAX; i++)
        large.entries[i] = (struct record_entry){ UINT64_MAX, UINT32_MAX };
    struct writer writer = writer_make(buffer, sizeof(buffer));
    record_encode(&writer,
        &(struct record){ .type = RECORD_DELIVERY, .time_ms = UINT64_MAX, .consume = large });
    cr_expect_eq(writer_done(&writer), STATUS_OK);
}

/* What was added to a record is in a later version of it, which is written only where it is needed:
 * older logs are read as before. */
Test(record, later_versions_round_trip)
{
    uint8_t buffer[RECORD_SMALL_BYTES_MAX];
    struct record_consume consume = { .group = { 7 },
        .visible_at_ms = 5,
        .client = 0x1122334455667788,
        .renew_until_ms = 900,
        .count = 1,
        .entries = { { 5, 1 } } };
    struct record_offset offset = { { 7 }, { 3 }, 0, 9, true };
    struct record_checkpoint begin = {
        .kind = RECORD_CHECKPOINT_BEGIN, .id = 1, .ids = BYTES_LITERAL("ids")
    };
    struct record out;

    struct writer writer = writer_make(buffer, sizeof(buffer));
    record_encode(
        &writer, &(struct record){ .type = RECORD_DELIVERY, .time_ms = 0, .consume = consume });
    struct record_frame frame = frame_of(writer_slice(&writer));
    cr_expect_eq(frame.version, 2);
    cr_assert_eq(record_decode(&frame, &out), STATUS_OK);
    cr_expect_eq(out.consume.client, consume.client);
    cr_expect_eq(out.consume.renew_until_ms, 900);
    memset(buffer + RECORD_HEADER_BYTES + 6, 0, 8); /* renewed for nobody */
    cr_expect_eq(record_decode(&frame, &out), STATUS_INVALID);

    writer = writer_make(buffer, sizeof(buffer));
    record_encode(
        &writer, &(struct record){ .type = RECORD_OFFSET, .time_ms = 1, .offset = offset });
    frame = frame_of(writer_slice(&writer));
    cr_expect_eq(frame.version, 2);
    cr_assert_eq(record_decode(&frame, &out), STATUS_OK);
    cr_expect(out.offset.is_reset && out.offset.offset == 9);

    writer = writer_make(buffer, sizeof(buffer));
    record_encode(&writer, &(struct record){ .type = RECORD_CHECKPOINT, .checkpoint = begin });
    frame = frame_of(writer_slice(&writer));
    cr_expect_eq(frame.version, 2);
    cr_assert_eq(record_decode(&frame, &out), STATUS_OK);
    cr_expect(bytes_equal_text(out.checkpoint.ids, "ids"));
}

Test(record, what_no_owner_writes_is_refused)
{
    static const struct record bad[] = { { .type = RECORD_AGE, .time_ms = 5, .kept_ms = 6 },
        { .type = RECORD_FORGET }, { .type = RECORD_SKIP },
        { .type = RECORD_SKIP, .skip = { { 1 }, { 1 }, .from = 4, .end = 6, .count = 3 } },
        { .type = RECORD_SKIP, .skip = { { 1 }, { 1 }, .kind = 3, .end = 6, .count = 1 } },
        { .type = RECORD_MOVE }, { .type = RECORD_METER, .meter.rules = { 0, 5 } },
        { .type = RECORD_METER, .meter.rules = { 4096, 0 } } };

    for (size_t i = 0; i < ARRAY_COUNT(bad); i++) {
        uint8_t buffer[RECORD_SMALL_BYTES_MAX];
        struct record_frame frame = frame_of(encode(buffer, sizeof(buffer), &bad[i]));

        cr_expect_eq(decode_any(&frame), STATUS_INVALID, "case %zu", i);
    }
}

Test(record, a_move_has_its_message)
{
    uint8_t buffer[RECORD_SMALL_BYTES_MAX];
    struct record_message message;
    struct record record;
    struct bytes body;
    struct record_frame frame = frame_of(encode_example(buffer, sizeof(buffer), RECORD_MOVE, 0));

    cr_assert_eq(record_decode(&frame, &record), STATUS_OK);
    cr_expect_eq(record.move.offset, 128);
    cr_expect_eq(record.move.attempt, 3);
    cr_assert_eq(record_message_body(&frame, &body), STATUS_OK);
    cr_assert_eq(record_message_peek(body, &message), STATUS_OK);
    cr_expect(message.body.base == record.message.body.base);
    cr_expect(topic_is_dead(message.topic));
    cr_expect(message.has_origin_topic && bytes_equal_text(message.origin_topic, "orders"));
    frame = frame_of(encode_example(buffer, sizeof(buffer), RECORD_BARRIER, 0));
    cr_expect_eq(record_message_body(&frame, &body), STATUS_INVALID);
}

Test(record, unknown_type_version_or_reserved_refuses)
{
    static const struct {
        size_t at;
        uint8_t value;
        enum status want;
    } cases[] = { { 4, 0, STATUS_VERSION }, { 4, 200, STATUS_VERSION }, { 5, 2, STATUS_VERSION },
        { 6, 1, STATUS_VERSION }, { 3, 1, STATUS_INVALID } };

    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        uint8_t buffer[64];
        struct record_frame frame;
        struct bytes bytes = encode_example(buffer, sizeof(buffer), RECORD_TRIM, 0);
        struct reader in = { bytes };

        buffer[cases[i].at] = cases[i].value;
        cr_expect_eq(record_next(&in, &frame), cases[i].want, "case %zu", i);
        cr_expect_eq(in.rest.size_bytes, bytes.size_bytes, "untouched on failure");
    }
}
