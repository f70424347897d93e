/* Goal: the table gives each kind the method and the bytes that nodes of version 0.6.5 speak, and
 * knows which outcomes have a payload. Method: requests are compared with bytes written out
 * here. */
#include "compute/router/forward_codec.h"

#include <criterion/criterion.h>
#include <stdio.h>

#define U32(x) x "000000"
#define U64(x) x "00000000000000"
#define RETRY  "00" U64("00") U32("00") U32("00") "0000"
/* Shard, group, topic, queue, offset. */
#define PLACE U64("01") U64("02") U64("03") U32("04") U64("05")

static const struct {
    union forward_any_op op;
    uint16_t method;
    const char *hex;
} requests[] = {
    { { .receive = { .head.kind = SHARD_OP_RECEIVE,
            .group = { 2 },
            .topic = { 3 },
            .queue_count = 4,
            .queue_first = 5,
            .queue_step = 6,
            .message_max = 7,
            .bytes_max = 8,
            .invisible_ms = 9,
            .group_created_ms = 10,
            .client = 11,
            .renew_ms_max = 12,
            .receive = 13 } },
        0x0302,
        U64("01") U64("02") U64("03") U32("04") U32("05") U32("06") U32("07") U64("08") U64("09")
            U64("0a") U64("0b") U64("0c") RETRY "0000" U64("0d") },
    { { .ack = { { .kind = SHARD_OP_ACK }, { 2 }, { 3 }, 4, 5, 6 } }, 0x0303,
        PLACE U32("06") "00" U64("00") },
    { { .invisible = { { .kind = SHARD_OP_INVISIBLE }, { 2 }, { 3 }, 4, 5, 6, .invisible_ms = 7 } },
        0x0303, PLACE U32("06") "01" U64("07") },
    { { .invisible = { { .kind = SHARD_OP_INVISIBLE }, { 2 }, { 3 }, 4, 5, 6, false, true, 7, 0 } },
        0x0303, PLACE U32("06") "03" U64("07") },
    { { .dead = { .head.kind = SHARD_OP_DEAD,
            .group = { 2 },
            .topic = { 3 },
            .queue = 4,
            .offset = 5,
            .attempt = 6 } },
        0x0305, PLACE U32("06") RETRY },
    { { .query = { .head.kind = SHARD_OP_QUERY,
            .topic = { 3 },
            .queue = 4,
            .kind = SHARD_OFFSET_GROUP,
            .time_ms = 7,
            .group = { 2 } } },
        0x0306, U64("01") U64("03") U32("04") "03" U64("07") U64("02") },
    { { .offset_set = { { .kind = SHARD_OP_OFFSET_SET }, { 2 }, { 3 }, 4, .offset = 5 } }, 0x0307,
        PLACE },
    { { .pull = { .head.kind = SHARD_OP_PULL,
            .topic = { 3 },
            .queue = 4,
            .offset = 5,
            .message_max = 6,
            .is_waiting = true } },
        0x0308, U64("01") U64("03") U32("04") U64("05") U32("06") "010000" },
};

static void check_hex(const struct writer *out, const char *hex)
{
    char found[2 * FORWARD_HEAD_BYTES + 1] = "";

    for (size_t i = 0; i < out->used_bytes; i++)
        (void)snprintf(found + 2 * i, 3, "%02x", writer_slice(out).base[i]);
    cr_assert_str_eq(found, hex);
}

static void check_request(const struct shard_op *op, const char *hex, struct writer *out)
{
    forward_codec_request_encode(out, (struct shard_id){ 1 }, op);
    check_hex(out, hex);
}

Test(forward_kinds, requests_keep_their_bytes)
{
    for (unsigned i = 0; i < ARRAY_COUNT(requests); i++) {
        const struct shard_op *op = &requests[i].op.head;
        uint8_t wire[FORWARD_HEAD_BYTES], again[FORWARD_HEAD_BYTES];
        struct writer out = writer_make(wire, sizeof(wire));
        struct writer out_again = writer_make(again, sizeof(again));
        uint16_t method = requests[i].method;
        union forward_any_op taken;
        struct shard_id shard;

        cr_assert_eq(forward_codec_method(op), method);
        check_request(op, requests[i].hex, &out);
        memset(&taken, 0, sizeof(taken));
        cr_assert_eq(forward_codec_request_decode(
                         method, bytes_make(wire, out.used_bytes - 1), NULL, &shard, &taken),
            STATUS_INVALID);
        cr_assert_eq(forward_codec_request_decode(method, writer_slice(&out), NULL, &shard, &taken),
            STATUS_OK);
        cr_assert_eq(shard.value, 1);
        cr_assert_eq(taken.head.kind, op->kind);
        check_request(&taken.head, requests[i].hex, &out_again);
    }
    cr_assert_eq(forward_codec_method(&(struct shard_op){ .kind = SHARD_OP_SEND }), 0x0301);
    cr_assert_eq(forward_codec_method(&(struct shard_op){ .kind = SHARD_OP_RECEIVE }), 0x0302);
}

Test(forward_kinds, methods)
{
    static const uint16_t methods[] = { 0, FORWARD_INTEREST, FORWARD_CLIENTS, UINT16_MAX };
    union forward_any_op op;
    struct shard_id shard;

    for (uint16_t method = FORWARD_SEND; method < FORWARD_CLIENTS; method++) {
        if (method != FORWARD_INTEREST)
            cr_assert_eq(forward_codec_request_decode(method, BYTES_NONE, NULL, &shard, &op),
                STATUS_INVALID, "method %x is known", method);
    }
    for (unsigned i = 0; i < ARRAY_COUNT(methods); i++) {
        cr_assert_eq(forward_codec_request_decode(methods[i], BYTES_NONE, NULL, &shard, &op),
            STATUS_UNSUPPORTED);
    }
}

/* An empty payload is refused exactly where one is read. */
static bool has_payload(unsigned kind, enum status status)
{
    union forward_any_op op = { .head = { .kind = (enum shard_op_kind)kind, .status = status } };

    return forward_codec_answer_decode(BYTES_NONE, NULL, &op.head) != STATUS_OK;
}

Test(forward_kinds, failures_with_a_payload)
{
    for (unsigned kind = SHARD_OP_SEND; kind <= SHARD_OP_PULL; kind++) {
        bool is_pull = kind == SHARD_OP_PULL;

        cr_assert_eq(has_payload(kind, STATUS_OK),
            kind != SHARD_OP_ACK && kind != SHARD_OP_DEAD && kind != SHARD_OP_OFFSET_SET);
        cr_assert_eq(has_payload(kind, STATUS_NOT_FOUND), is_pull);
        cr_assert_eq(has_payload(kind, STATUS_INVALID), is_pull);
        cr_assert_eq(has_payload(kind, STATUS_THROTTLED),
            is_pull || kind == SHARD_OP_SEND || kind == SHARD_OP_RECEIVE);
        cr_assert(!has_payload(kind, STATUS_NOT_OWNER));
    }
}

/* Fields travel with the size that they have in their struct: a change of one shows here. */
Test(forward_kinds, answers_and_heads_keep_their_bytes)
{
    static const struct {
        union forward_any_op op;
        const char *hex;
    } answers[] = {
        { { .send = { .head.kind = SHARD_OP_SEND,
                .queue = 4,
                .message_count = 1,
                .offsets = { 5 },
                .store_time_ms = 6 } },
            U32("04") U64("06") U64("05") },
        { { .receive = { .head.kind = SHARD_OP_RECEIVE, .epoch = 7 } }, U64("07") "00" },
        { { .receive = { .head = { .kind = SHARD_OP_RECEIVE, .status = STATUS_NOT_FOUND } } }, "" },
        { { .receive = { .head = { .kind = SHARD_OP_RECEIVE, .status = STATUS_NOT_FOUND },
                .has_level_end = true,
                .level_end = 9 } },
            "0900" },
        { { .invisible = { .head.kind = SHARD_OP_INVISIBLE, .invisible_until_ms = 7 } },
            U64("07") },
        { { .query = { .head = { .kind = SHARD_OP_QUERY, .status = STATUS_NOT_FOUND } } },
            U64("00") },
        { { .pull = { .head.kind = SHARD_OP_PULL, .next_offset = 5 } }, U64("05") "00" },
    };
    const struct shard_send send = { .head.kind = SHARD_OP_SEND, .topic = { 3 }, .queue = 4 };
    uint8_t wire[FORWARD_HEAD_BYTES];
    struct writer out = writer_make(wire, sizeof(wire));

    check_request(&send.head, U64("01") U64("03") U32("04") "00", &out);
    for (unsigned i = 0; i < ARRAY_COUNT(answers); i++) {
        out = writer_make(wire, sizeof(wire));
        forward_codec_answer_encode(&out, &answers[i].op.head);
        check_hex(&out, answers[i].hex);
    }
}
