/* Sends an answer with messages (remoting_deliver.h). If some of them are marked as gzip, their
 * bodies are replaced first. That happens after the encoding, because only then are the bytes the
 * op's own. */
#include "compute/broker/consume/unpack.h"
#include "compute/gateway/remoting/remoting_deliver.h"
#include "net/crc32.h"

/* Places in an encoded message. */
#define CHECKSUM_AT  8u
#define SYS_FLAG_AT  36u
#define BODY_SIZE_AT 84u
#define BODY_AT      88u

#define SYS_ZLIB (REMOTING_SYS_COMPRESSED | 0x300u)

struct pending_answer {
    struct unpack_op unpack; /* first, because it is freed as that */
    struct remoting_op *op;
    remoting_sink sink;
    struct remoting_out answer;
    struct remoting_body body;
    struct unpack_body bodies[];
};

static uint32_t u32_at(const uint8_t *at)
{
    return (uint32_t)at[0] << 24 | (uint32_t)at[1] << 16 | (uint32_t)at[2] << 8 | at[3];
}

static void set_u32_at(uint8_t *at, size_t value)
{
    struct writer out = writer_make(at, sizeof(uint32_t));

    writer_u32_be(&out, (uint32_t)value);
}

/* Writes one message with its new body. */
static void rewrite(struct writer *out, const uint8_t *message, const struct unpack_body *unpacked)
{
    size_t size_bytes = u32_at(message), stored_bytes = u32_at(message + BODY_SIZE_AT);
    struct bytes body = unpacked->result.base != NULL
                            ? bytes_make(unpacked->result.base, unpacked->result.size_bytes)
                            : bytes_make(message + BODY_AT, stored_bytes);
    uint32_t sys_flag = u32_at(message + SYS_FLAG_AT) & ~REMOTING_SYS_GZIP;
    uint8_t *first = out->base + out->used_bytes;

    writer_copy(out, message, BODY_AT);
    writer_bytes(out, body);
    writer_copy(out, message + BODY_AT + stored_bytes, size_bytes - BODY_AT - stored_bytes);
    ASSERT(!out->failed);
    set_u32_at(first, size_bytes - stored_bytes + body.size_bytes);
    set_u32_at(first + SYS_FLAG_AT, sys_flag | (unpacked->is_packed ? SYS_ZLIB : 0));
    set_u32_at(first + BODY_SIZE_AT, body.size_bytes);
    if (unpacked->result.base != NULL)
        set_u32_at(first + CHECKSUM_AT, crc32_ieee(body) & INT32_MAX);
}

static void send_body(
    struct remoting_op *op, struct remoting_out *answer, struct bytes body, remoting_sink sink)
{
    answer->body = body;
    if (body.size_bytes <= REMOTING_FRAME_BYTES_MAX - REMOTING_HEADER_BYTES_MAX)
        sink(op, answer);
    else
        remoting_op_refuse(op, REMOTING_SYSTEM_ERROR,
            "the messages do not fit one frame: ask for fewer messages at once");
}

static void on_unpacked(struct unpack_op *unpack)
{
    struct pending_answer *pending = CONTAINER_OF(unpack, struct pending_answer, unpack);
    struct mem *mem = pending->op->remoting->env->mem;
    const uint8_t *message = pending->body.base;
    size_t size_bytes = pending->body.size_bytes;

    remoting_peer_expect_output(pending->op->origin, size_bytes, false);
    if (request_resume(&pending->op->base)) {
        for (uint32_t i = 0; i < unpack->count; i++)
            size_bytes += unpack->bodies[i].result.size_bytes;
        struct writer out = writer_make(mem_realloc(mem, NULL, size_bytes), size_bytes);
        for (uint32_t i = 0; i < unpack->count; i++, message += u32_at(message))
            rewrite(&out, message, &unpack->bodies[i]);
        send_body(pending->op, &pending->answer, writer_slice(&out), pending->sink);
        mem_free(mem, out.base);
    }
    mem_free(mem, pending->body.base);
}

/* Returns false if the op's memory is used up. */
static bool keep_answer(
    struct remoting_op *op, const struct remoting_out *answer, struct remoting_out *out)
{
    remoting_out_init(out, answer->code);
    for (uint32_t i = 0; i < answer->field_count; i++) {
        out->fields[i].key = answer->fields[i].key;
        out->fields[i].value = arena_copy(&op->base.arena, answer->fields[i].value);
        if (out->fields[i].value.base == NULL)
            return false;
    }
    out->field_count = answer->field_count;
    return true;
}

static void refuse_congested(struct remoting_op *op)
{
    remoting_op_refuse(op, REMOTING_SYSTEM_BUSY, "this client has not read its earlier answers");
}

/* Many small bodies may have become large ones since remoting_deliver() has checked. */
static void answer_unless_congested(struct remoting_op *op, const struct remoting_out *answer)
{
    if (op->peer != NULL && remoting_peer_is_congested(op->peer))
        refuse_congested(op);
    else
        remoting_op_answer(op, answer);
}

void remoting_deliver(
    struct remoting_op *op, struct remoting_out *answer, struct remoting_body *body)
{
    if (op->peer != NULL && !remoting_peer_is_congested(op->peer)) {
        remoting_deliver_to(op, answer, body, answer_unless_congested);
        return;
    }
    mem_free(op->remoting->env->mem, body->base);
    refuse_congested(op);
}

void remoting_deliver_to(struct remoting_op *op, struct remoting_out *answer,
    struct remoting_body *body, remoting_sink sink)
{
    struct mem *mem = op->remoting->env->mem;
    const struct remoting_body taken = *body; /* it may lie in the op's memory */
    uint32_t count = 0;

    if (!taken.has_gzip) {
        send_body(op, answer, bytes_make(taken.base, taken.size_bytes), sink);
        mem_free(mem, taken.base);
        return;
    }
    for (size_t at = 0; at < taken.size_bytes; at += u32_at(taken.base + at))
        count++;
    struct pending_answer *pending = (struct pending_answer *)mem_alloc(
        mem, sizeof(*pending) + count * sizeof(pending->bodies[0]));
    if (!keep_answer(op, answer, &pending->answer)) {
        mem_free(mem, pending);
        mem_free(mem, taken.base);
        request_fail(&op->base, STATUS_OVERLOAD, ANSWER_RECEIVE);
        return;
    }
    const uint8_t *message = taken.base;
    for (uint32_t i = 0; i < count; i++, message += u32_at(message)) {
        if ((u32_at(message + SYS_FLAG_AT) & REMOTING_SYS_GZIP) != 0)
            pending->bodies[i].stored =
                bytes_make(message + BODY_AT, u32_at(message + BODY_SIZE_AT));
    }
    pending->op = op;
    pending->sink = sink;
    pending->body = taken;
    pending->unpack = (struct unpack_op){
        .bodies = pending->bodies, .count = count, .again = BODY_CODEC_ZLIB, .done = on_unpacked
    };
    remoting_peer_expect_output(op->origin, taken.size_bytes, true);
    op->hurry = op->cancel = NULL; /* whatever they would end has ended */
    request_hold(&op->base);
    unpack_submit(op->base.broker, &pending->unpack);
}
