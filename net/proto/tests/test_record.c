/* Goal: records survive a round trip, keep their bytes for ever (golden), and no truncation, wild
 * count or unknown kind gets through. Method: each record encoded, compared, cut at every byte. */
#include <criterion/criterion.h>

#include "base/text.h"
#include "net/proto/record.h"

static struct bytes encode_consume(uint8_t *out, size_t fixture, enum record_type type)
{
    struct writer writer = writer_make(out, fixture);
    struct record_consume consume = { .time_ms = 1000,
        .group = { 7 },
        .topic = { 300 },
        .queue = 2,
        .next = 129,
        .visible_at_ms = 61000,
        .count = 2,
        .entries = { { 5, 1 }, { 128, 3 } } };

    record_consume_encode(&writer, type, &consume);
    cr_assert(!writer.failed);
    return writer_slice(&writer);
}

static struct bytes encode_checkpoint(uint8_t *out, size_t fixture, uint8_t kind)
{
    struct writer writer = writer_make(out, fixture);
    struct record_checkpoint checkpoint = { .kind = kind,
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
        .part_count = 4 };

    record_checkpoint_encode(&writer, &checkpoint);
    cr_assert(!writer.failed);
    return writer_slice(&writer);
}

static struct bytes encode_other(uint8_t *out, size_t fixture, enum record_type type)
{
    struct writer writer = writer_make(out, fixture);
    struct record_offset offset = { 1000, { 7 }, { 300 }, 2, 128, false };
    struct record_trim trim = { 1000, 4096 };

    struct record_move move = { { 7 }, { 300 }, 2, 128, 3, BYTES_NONE };
    struct record_message message = { .topic = topic_dead((struct group_id){ 7 }),
        .queue = 1,
        .store_time_ms = 1000,
        .has_origin_topic = true,
        .message_id = BYTES_LITERAL("id"),
        .origin_topic = BYTES_LITERAL("orders"),
        .body = BYTES_LITERAL("b") };

    if (type == RECORD_OFFSET)
        record_offset_encode(&writer, &offset);
    else if (type == RECORD_BARRIER)
        record_barrier_encode(&writer, FORMAT_FIRST, 1000);
    else if (type == RECORD_TIME)
        record_time_encode(&writer, &(struct record_time){ 1000, 300 });
    else if (type == RECORD_AGE)
        record_age_encode(&writer, &(struct record_age){ 1000, 300 });
    else if (type == RECORD_FORGET)
        record_forget_encode(&writer, &(struct record_forget){ 1000, { 300 }, { 0 } });
    else if (type == RECORD_METER)
        record_meter_encode(
            &writer, &(struct record_meter){ 1000, { 4096, 5 }, 300, 7, { 2, 10 } });
    else if (type == RECORD_MOVE)
        record_move_encode(&writer, &move, &message);
    else
        record_trim_encode(&writer, &trim);
    cr_assert(!writer.failed);
    return writer_slice(&writer);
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

static struct bytes encode_case(size_t i, uint8_t *out, size_t fixture)
{
    switch (golden[i].type) {
    case RECORD_DELIVERY:
    case RECORD_ACK:
    case RECORD_INVISIBLE:
    case RECORD_RENEW:
        return encode_consume(out, fixture, golden[i].type);
    case RECORD_CHECKPOINT:
        return encode_checkpoint(out, fixture, golden[i].kind);
    case RECORD_OFFSET:
    case RECORD_TRIM:
    case RECORD_MOVE:
    case RECORD_BARRIER:
    case RECORD_TIME:
    case RECORD_AGE:
    case RECORD_FORGET:
    case RECORD_METER:
    case RECORD_MESSAGE:
        break;
    }
    return encode_other(out, fixture, golden[i].type);
}

static enum status decode_any(const struct record_frame *frame)
{
    struct record_consume consume;
    struct record_offset offset;
    struct record_trim trim;
    struct record_time time;
    struct record_age age;
    struct record_forget forget;
    struct record_meter meter;
    struct record_checkpoint checkpoint;
    struct record_message message;
    struct record_move move;
    uint64_t time_ms;

    switch ((enum record_type)frame->type) {
    case RECORD_MESSAGE:
        return record_message_peek(frame->body, &message);
    case RECORD_DELIVERY:
    case RECORD_ACK:
    case RECORD_INVISIBLE:
    case RECORD_RENEW:
        return record_consume_decode(frame, &consume);
    case RECORD_OFFSET:
        return record_offset_decode(frame, &offset);
    case RECORD_TRIM:
        return record_trim_decode(frame->body, &trim);
    case RECORD_CHECKPOINT:
        return record_checkpoint_decode(frame, &checkpoint);
    case RECORD_MOVE:
        TRY(record_move_decode(frame->body, &move));
        return record_message_peek(move.message, &message);
    case RECORD_BARRIER:
        return record_barrier_decode(frame->body, &time_ms);
    case RECORD_TIME:
        return record_time_decode(frame->body, &time);
    case RECORD_AGE:
        return record_age_decode(frame->body, &age);
    case RECORD_FORGET:
        return record_forget_decode(frame->body, &forget);
    case RECORD_METER:
        return record_meter_decode(frame->body, &meter);
    }
    return STATUS_VERSION;
}

Test(record, golden_bytes_and_truncations)
{
    for (size_t i = 0; i < ARRAY_COUNT(golden); i++) {
        uint8_t buffer[RECORD_SMALL_BYTES_MAX];
        char hex[2 * sizeof(buffer) + 1];
        struct bytes bytes = encode_case(i, buffer, sizeof(buffer));
        struct reader in = { bytes };
        struct record_frame frame;

        text_hex(bytes.base, bytes.size_bytes, false, hex);
        cr_expect_str_eq(hex, golden[i].hex, "case %zu: %s", i, hex);
        cr_assert_eq(record_next(&in, &frame), STATUS_OK);
        cr_expect_eq(frame.type, golden[i].type);
        cr_expect_eq(frame.size_bytes, bytes.size_bytes);
        cr_expect_eq(decode_any(&frame), STATUS_OK);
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
    struct record_consume delivery = { .time_ms = 1, .units = { 2, 10 } }, out;
    uint8_t buffer[RECORD_SMALL_BYTES_MAX];
    char hex[2 * sizeof(buffer) + 1];

    for (size_t i = 0; i < ARRAY_COUNT(golden_hex); i++) {
        struct writer writer = writer_make(buffer, sizeof(buffer));

        delivery.client = 9 * i;
        record_consume_encode(&writer, RECORD_DELIVERY, &delivery);
        text_hex(buffer, writer.used_bytes, false, hex);
        cr_expect_str_eq(hex, golden_hex[i], "%s", hex);
        struct record_frame frame = frame_of(writer_slice(&writer));
        cr_assert_eq(record_format(&frame), 7);
        cr_assert_eq(record_consume_decode(&frame, &out), STATUS_OK);
        cr_assert(out.units.plain == 2 && out.units.weighted == 10 && out.client == 9 * i);
        while (frame.body.size_bytes-- > 0)
            cr_assert_eq(record_consume_decode(&frame, &out), STATUS_INVALID);
    }
    struct writer writer = writer_make(buffer, sizeof(buffer));
    memset(&delivery, 0xFF, sizeof(delivery));
    delivery.count = RECORD_ENTRIES_MAX;
    record_consume_encode(&writer, RECORD_DELIVERY, &delivery);
    cr_assert_not(writer.failed);
}

Test(record, consume_round_trip_and_wild_counts)
{
    uint8_t buffer[RECORD_SMALL_BYTES_MAX];
    struct record_consume out;
    struct bytes bytes = encode_consume(buffer, sizeof(buffer), RECORD_DELIVERY);
    struct record_frame frame = frame_of(bytes);

    cr_assert_eq(record_consume_decode(&frame, &out), STATUS_OK);
    cr_expect_eq(out.group.value, 7);
    cr_expect_eq(out.topic.value, 300);
    cr_expect_eq(out.next, 129);
    cr_expect_eq(out.visible_at_ms, 61000);
    cr_expect_eq(out.client, 0);
    cr_expect_eq(out.entries[1].offset, 128);
    cr_expect_eq(out.entries[1].attempt, 3);

    buffer[RECORD_HEADER_BYTES + 11] = 65; /* count */
    cr_expect_eq(record_consume_decode(&frame, &out), STATUS_INVALID);
    buffer[RECORD_HEADER_BYTES + 11] = 2;
    buffer[bytes.size_bytes - 1] = 0; /* attempt 0 was never given */
    cr_expect_eq(record_consume_decode(&frame, &out), STATUS_INVALID);

    /* The largest one fits what callers reserve. */
    struct record_consume large = { .time_ms = UINT64_MAX,
        .group = { UINT64_MAX },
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
    record_consume_encode(&writer, RECORD_DELIVERY, &large);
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
    struct record_offset offset = { 1, { 7 }, { 3 }, 0, 9, true }, offset_out;
    struct record_checkpoint begin = {
        .kind = RECORD_CHECKPOINT_BEGIN, .id = 1, .ids = BYTES_LITERAL("ids")
    };
    struct record_checkpoint begin_out;
    struct record_consume out;

    struct writer writer = writer_make(buffer, sizeof(buffer));
    record_consume_encode(&writer, RECORD_DELIVERY, &consume);
    struct record_frame frame = frame_of(writer_slice(&writer));
    cr_expect_eq(frame.version, 2);
    cr_assert_eq(record_consume_decode(&frame, &out), STATUS_OK);
    cr_expect_eq(out.client, consume.client);
    cr_expect_eq(out.renew_until_ms, 900);
    memset(buffer + RECORD_HEADER_BYTES + 6, 0, 8); /* renewed for nobody */
    cr_expect_eq(record_consume_decode(&frame, &out), STATUS_INVALID);

    writer = writer_make(buffer, sizeof(buffer));
    record_offset_encode(&writer, &offset);
    frame = frame_of(writer_slice(&writer));
    cr_expect_eq(frame.version, 2);
    cr_assert_eq(record_offset_decode(&frame, &offset_out), STATUS_OK);
    cr_expect(offset_out.is_reset && offset_out.offset == 9);

    writer = writer_make(buffer, sizeof(buffer));
    record_checkpoint_encode(&writer, &begin);
    frame = frame_of(writer_slice(&writer));
    cr_expect_eq(frame.version, 2);
    cr_assert_eq(record_checkpoint_decode(&frame, &begin_out), STATUS_OK);
    cr_expect(bytes_equal_text(begin_out.ids, "ids"));
}

Test(record, a_move_has_its_message)
{
    uint8_t buffer[RECORD_SMALL_BYTES_MAX];
    struct record_message message;
    struct record_move move;
    struct bytes body;
    struct record_frame frame = frame_of(encode_other(buffer, sizeof(buffer), RECORD_MOVE));

    cr_assert_eq(record_move_decode(frame.body, &move), STATUS_OK);
    cr_expect_eq(move.offset, 128);
    cr_expect_eq(move.attempt, 3);
    cr_assert_eq(record_move_message(&frame, &body), STATUS_OK);
    cr_expect(body.base == move.message.base);
    cr_assert_eq(record_message_peek(body, &message), STATUS_OK);
    cr_expect(topic_is_dead(message.topic));
    cr_expect(message.has_origin_topic && bytes_equal_text(message.origin_topic, "orders"));
    frame = frame_of(encode_other(buffer, sizeof(buffer), RECORD_BARRIER));
    cr_expect_eq(record_move_message(&frame, &body), STATUS_INVALID);
}

Test(record, unknown_type_version_or_reserved_refuses)
{
    static const struct {
        size_t at;
        uint8_t value;
        enum status want;
    } cases[] = { { 4, 0, STATUS_VERSION }, { 4, RECORD_TYPE_LAST + 1, STATUS_VERSION },
        { 5, 2, STATUS_VERSION }, { 6, 1, STATUS_VERSION }, { 3, 1, STATUS_INVALID } };

    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        uint8_t buffer[64];
        struct record_frame frame;
        struct bytes bytes = encode_other(buffer, sizeof(buffer), RECORD_TRIM);
        struct reader in = { bytes };

        buffer[cases[i].at] = cases[i].value;
        cr_expect_eq(record_next(&in, &frame), cases[i].want, "case %zu", i);
        cr_expect_eq(in.rest.size_bytes, bytes.size_bytes, "untouched on failure");
    }
}
