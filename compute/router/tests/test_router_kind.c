/* Goal: the table gives each kind the method and the bytes that nodes of version 0.6.5 speak, and
 * knows which outcomes have a payload. Method: requests are compared with bytes written out
 * here. */
#include "compute/router/router_kind.h"

#include <criterion/criterion.h>
#include <stdio.h>

#include "compute/router/forward_read_codec.h"

#define U32(x) x "000000"
#define U64(x) x "00000000000000"
#define RETRY  "00" U64("00") U32("00") U32("00") "0000"
/* Shard, group, topic, queue, offset. */
#define PLACE U64("01") U64("02") U64("03") U32("04") U64("05")

static const struct {
    union router_any_op op;
    uint16_t method;
    const char *hex;
} requests[] = {
    { { .ack = { { .kind = SHARD_OP_ACK }, { 2 }, { 3 }, 4, 5, 6 } }, 0x0303,
        PLACE U32("06") "00" U64("00") },
    { { .invisible = { { .kind = SHARD_OP_INVISIBLE }, { 2 }, { 3 }, 4, 5, 6, 7, 0 } }, 0x0303,
        PLACE U32("06") "01" U64("07") },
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
    { { .offset_set = { { .kind = SHARD_OP_OFFSET_SET }, { 2 }, { 3 }, 4, 5 } }, 0x0307, PLACE },
    { { .pull = { .head.kind = SHARD_OP_PULL,
            .topic = { 3 },
            .queue = 4,
            .offset = 5,
            .message_max = 6,
            .is_waiting = true } },
        0x0308, U64("01") U64("03") U32("04") U64("05") U32("06") "010000" },
};

static void check_request(const struct shard_op *op, const char *hex, struct writer *out)
{
    char found[2 * FORWARD_READ_BYTES + 1] = "";

    router_kind_of(op)->request.encode(out, (struct shard_id){ 1 }, op);
    for (size_t i = 0; i < out->used_bytes; i++)
        (void)snprintf(found + 2 * i, 3, "%02x", writer_slice(out).base[i]);
    cr_assert_str_eq(found, hex);
}

Test(router_kind, requests_keep_their_bytes)
{
    for (unsigned i = 0; i < ARRAY_COUNT(requests); i++) {
        const struct shard_op *op = &requests[i].op.head;
        uint8_t wire[FORWARD_READ_BYTES], again[FORWARD_READ_BYTES];
        struct writer out = writer_make(wire, sizeof(wire));
        struct writer out_again = writer_make(again, sizeof(again));
        uint16_t method = requests[i].method;
        union router_any_op taken;
        struct shard_id shard;

        cr_assert_eq(router_kind_of(op)->method, method);
        check_request(op, requests[i].hex, &out);
        memset(&taken, 0, sizeof(taken));
        cr_assert_eq(
            router_kind_decode(method, bytes_make(wire, out.used_bytes - 1), NULL, &shard, &taken),
            STATUS_INVALID);
        cr_assert_eq(
            router_kind_decode(method, writer_slice(&out), NULL, &shard, &taken), STATUS_OK);
        cr_assert_eq(shard.value, 1);
        cr_assert_eq(taken.head.kind, op->kind);
        check_request(&taken.head, requests[i].hex, &out_again);
    }
    cr_assert_eq(router_kind_of(&(struct shard_op){ .kind = SHARD_OP_SEND })->method, 0x0301);
    cr_assert_eq(router_kind_of(&(struct shard_op){ .kind = SHARD_OP_RECEIVE })->method, 0x0302);
}

Test(router_kind, methods)
{
    static const uint16_t ours[] = { 0x0301, 0x0302, 0x0303, 0x0305, 0x0306, 0x0307, 0x0308, 0 };
    static const uint16_t methods[] = { 0, FORWARD_INTEREST, FORWARD_CLIENTS, UINT16_MAX };
    union router_any_op op;
    struct shard_id shard;

    for (unsigned i = 0; i < ARRAY_COUNT(ours); i++)
        cr_assert_eq(router_kind_next_method(i == 0 ? 0 : ours[i - 1]), ours[i]);
    for (unsigned i = 0; i < ARRAY_COUNT(methods); i++) {
        cr_assert_eq(
            router_kind_decode(methods[i], BYTES_NONE, NULL, &shard, &op), STATUS_UNSUPPORTED);
    }
}

Test(router_kind, failures_with_a_payload)
{
    for (unsigned kind = SHARD_OP_SEND; kind <= SHARD_OP_PULL; kind++) {
        const struct shard_op op = { .kind = (enum shard_op_kind)kind };
        bool is_pull = kind == SHARD_OP_PULL;

        cr_assert_eq(router_kind_answer(&op, STATUS_OK), router_kind_of(&op)->answer);
        cr_assert_eq(router_kind_answer(&op, STATUS_NOT_FOUND) != NULL, is_pull);
        cr_assert_eq(router_kind_answer(&op, STATUS_INVALID) != NULL, is_pull);
        cr_assert_null(router_kind_answer(&op, STATUS_NOT_OWNER));
    }
}
