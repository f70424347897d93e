/* See router_kind.h. The byte layouts are in forward_codec.h and forward_read_codec.h. */
#include "compute/router/router_kind.h"

#include "base/assert.h"
#include "compute/router/forward_read_codec.h"

static enum status receive_cancel_status(const struct shard_op *op)
{
    (void)op;
    return STATUS_CANCELLED;
}

/* The answer of a pull that does not wait is on its way, and may be a message. */
static enum status pull_cancel_status(const struct shard_op *op)
{
    return ((const struct shard_pull *)op)->is_waiting ? STATUS_NOT_FOUND : STATUS_OK;
}

static void throttled_encode(struct writer *out, const struct shard_op *op)
{
    quota_refusal_encode(out, &op->refusal);
}

static enum status throttled_decode(struct bytes in, struct arena *arena, struct shard_op *op)
{
    (void)arena;
    return quota_refusal_decode(in, &op->refusal);
}

static const struct router_answer throttled = { NULL, throttled_encode, throttled_decode };
static const struct router_answer sent = { NULL, forward_codec_send_result_encode,
    forward_codec_send_result_decode };
static const struct router_answer received = { forward_codec_receive_result_bytes,
    forward_codec_receive_result_encode, forward_codec_receive_result_decode };
static const struct router_answer changed = { NULL, forward_codec_invisible_result_encode,
    forward_codec_invisible_result_decode };
static const struct router_answer queried = { NULL, forward_read_codec_queried,
    forward_read_codec_queried_decode };
static const struct router_answer pulled = { forward_read_codec_pulled_bytes,
    forward_read_codec_pulled, forward_read_codec_pulled_decode };

static const struct router_kind kinds[] = {
    [SHARD_OP_SEND] = { .method = FORWARD_SEND,
        .request = { forward_codec_send_bytes, forward_codec_send_encode,
            forward_codec_send_decode },
        .answer = &sent,
        .failures = { { STATUS_THROTTLED, &throttled } } },
    [SHARD_OP_RECEIVE] = { .method = FORWARD_RECEIVE,
        .request = { forward_codec_receive_bytes, forward_codec_receive_encode,
            forward_codec_receive_decode },
        .answer = &received,
        .failures = { { STATUS_THROTTLED, &throttled } },
        .cancel_status = receive_cancel_status },
    [SHARD_OP_ACK] = { .method = FORWARD_ACK,
        .request = { NULL, forward_codec_ack_encode, forward_codec_ack_decode } },
    [SHARD_OP_INVISIBLE] = { .method = FORWARD_ACK,
        .request = { NULL, forward_codec_invisible_encode, forward_codec_invisible_decode },
        .answer = &changed,
        .pads_failures = true },
    [SHARD_OP_DEAD] = { .method = FORWARD_DEAD,
        .request = { NULL, forward_read_codec_dead, forward_read_codec_dead_decode } },
    [SHARD_OP_QUERY] = { .method = FORWARD_QUERY,
        .request = { NULL, forward_read_codec_query, forward_read_codec_query_decode },
        .answer = &queried,
        .pads_failures = true },
    [SHARD_OP_OFFSET_SET] = { .method = FORWARD_SET,
        .request = { NULL, forward_read_codec_set, forward_read_codec_set_decode } },
    [SHARD_OP_PULL] = { .method = FORWARD_PULL,
        .request = { forward_read_codec_pull_bytes, forward_read_codec_pull,
            forward_read_codec_pull_decode },
        .answer = &pulled,
        .failures = { { STATUS_NOT_FOUND, &pulled }, { STATUS_INVALID, &pulled },
            { STATUS_THROTTLED, &throttled } },
        .pads_failures = true,
        .cancel_status = pull_cancel_status },
};

const struct router_kind *router_kind_of(const struct shard_op *op)
{
    ASSERT(op->kind >= SHARD_OP_SEND);
    ASSERT(op->kind < ARRAY_COUNT(kinds));
    return &kinds[op->kind];
}

const struct router_answer *router_kind_answer(const struct shard_op *op, enum status status)
{
    const struct router_kind *kind = router_kind_of(op);

    if (status == STATUS_OK)
        return kind->answer;
    for (unsigned i = 0; i < ROUTER_KIND_FAILURES_MAX; i++) {
        if (kind->failures[i].status == status)
            return kind->failures[i].answer;
    }
    return NULL;
}

uint16_t router_kind_next_method(uint16_t after)
{
    uint16_t next = 0;

    for (unsigned kind = SHARD_OP_SEND; kind < ARRAY_COUNT(kinds); kind++) {
        if (kinds[kind].method > after && (next == 0 || kinds[kind].method < next))
            next = kinds[kind].method;
    }
    return next;
}

enum status router_kind_decode(uint16_t method, struct bytes request, struct arena *arena,
    struct shard_id *shard, union router_any_op *op)
{
    unsigned kind = SHARD_OP_SEND;

    while (kind < ARRAY_COUNT(kinds) && kinds[kind].method != method)
        kind++;
    if (kind == ARRAY_COUNT(kinds))
        return STATUS_UNSUPPORTED;
    if (kind == SHARD_OP_ACK && forward_codec_receipt_is_invisible(request))
        kind = SHARD_OP_INVISIBLE; /* the two share a method */
    op->head.kind = (enum shard_op_kind)kind;
    return kinds[kind].request.decode(request, arena, shard, &op->head);
}
