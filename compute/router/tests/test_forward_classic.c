/* Goal: what classic clients add to the operations of a shard travels between nodes. Method: each
 * request and answer is encoded and decoded. */
#include <criterion/criterion.h>

#include "compute/router/forward_codec.h"

#define BATCH_COUNT 300u

struct wire {
    struct mem mem;
    struct arena arena;
    uint8_t bytes[64u << 10];
    union forward_any_op arrived;
};

static void wire_open(struct wire *wire)
{
    mem_init(&wire->mem, 0);
    arena_init(&wire->arena, &wire->mem, 1u << 20);
}

static void wire_close(struct wire *wire)
{
    arena_deinit(&wire->arena);
    mem_deinit(&wire->mem);
}

static enum status request(struct wire *wire, const struct shard_op *op)
{
    struct writer out = writer_make(wire->bytes, sizeof(wire->bytes));
    struct shard_id shard;

    forward_codec_request_encode(&out, (struct shard_id){ 1 }, op);
    cr_assert(!out.failed && out.used_bytes <= forward_codec_request_bytes(op));
    memset(&wire->arrived, 0, sizeof(wire->arrived));
    return forward_codec_request_decode((uint16_t)forward_codec_method(op), writer_slice(&out),
        &wire->arena, &shard, &wire->arrived);
}

static void answer(struct wire *wire, struct shard_op *op)
{
    uint8_t bytes[FORWARD_HEAD_BYTES];
    struct writer out = writer_make(bytes, sizeof(bytes));

    forward_codec_answer_encode(&out, &wire->arrived.head);
    op->status = wire->arrived.head.status;
    cr_assert_eq(forward_codec_answer_decode(writer_slice(&out), &wire->arena, op), STATUS_OK);
}

Test(forward_classic, a_batch_and_a_source)
{
    static struct record_message messages[BATCH_COUNT];
    static struct wire wire;
    const struct record_receipt source = { { 2 }, { 3 }, 4, 5, 6 };
    struct shard_send op = { .head.kind = SHARD_OP_SEND,
        .messages = messages,
        .message_count = BATCH_COUNT,
        .source = &source };

    wire_open(&wire);
    cr_expect_eq(request(&wire, &op.head), STATUS_INVALID, "only a classic send may be so large");
    for (uint32_t i = 0; i < BATCH_COUNT; i++)
        messages[i].classic.serial = i + 1;
    cr_assert_eq(request(&wire, &op.head), STATUS_OK);
    cr_expect_eq(wire.arrived.send.messages[BATCH_COUNT - 1].classic.serial, BATCH_COUNT);
    cr_expect(wire.arrived.send.source->offset == 5 && wire.arrived.send.source->attempt == 6);
    wire.arrived.send.first_offset = 77;
    answer(&wire, &op.head);
    cr_expect_eq(op.first_offset, 77);
    wire_close(&wire);
}

Test(forward_classic, a_pull_a_commit_and_a_start)
{
    static struct wire wire;
    struct shard_pull pull = { .head.kind = SHARD_OP_PULL,
        .message_max = 1,
        .mode = SHARD_PULL_SHARED,
        .group = { 2 },
        .bytes_max = 3,
        .has_commit = true,
        .commit_offset = 4 };
    struct shard_offset_set set = {
        .head.kind = SHARD_OP_OFFSET_SET, .group = { 2 }, .is_commit = true
    };
    struct shard_query query = { .head.kind = SHARD_OP_QUERY, .kind = SHARD_OFFSET_START };
    struct shard_pull *got = &wire.arrived.pull;

    wire_open(&wire);
    cr_assert_eq(request(&wire, &pull.head), STATUS_OK);
    cr_expect(got->mode == SHARD_PULL_SHARED && got->group.value == 2 && got->bytes_max == 3);
    cr_expect(got->has_commit && got->commit_offset == 4 && !got->begins_group);
    got->head.status = STATUS_INVALID;
    got->min_offset = 5;
    got->max_offset = 6;
    answer(&wire, &pull.head);
    cr_expect(pull.min_offset == 5 && pull.max_offset == 6);
    cr_assert_eq(request(&wire, &set.head), STATUS_OK);
    cr_expect(wire.arrived.offset_set.is_commit);
    set.reader = pull.reader = (struct shard_reader){ 7, 8, SHARD_ORIGIN_STALE };
    cr_assert_eq(request(&wire, &pull.head), STATUS_OK);
    cr_expect(got->reader.key == 7 && got->reader.restored_ms == 8);
    cr_assert_eq(request(&wire, &set.head), STATUS_OK);
    cr_expect_eq(wire.arrived.offset_set.reader.origin, SHARD_ORIGIN_STALE);
    set.reader.origin++;
    cr_expect_eq(request(&wire, &set.head), STATUS_INVALID);
    cr_assert_eq(request(&wire, &query.head), STATUS_OK);
    wire.arrived.query.start = SHARD_START_OLDEST;
    answer(&wire, &query.head);
    cr_expect_eq(query.start, SHARD_START_OLDEST);
    wire_close(&wire);
}
