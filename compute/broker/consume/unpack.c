/* See unpack.h. */
#include "compute/broker/consume/unpack.h"

#include "base/assert.h"

#define ENCODING_GZIP 2u /* of record_message.body_encoding */

static_assert((int)BODY_CODEC_ZSTD == (int)RECORD_CODEC_ZSTD, "both lists begin alike");

/* ---- bodies ---------------------------------------------------------------------------------- */

/* Runs in a worker thread. */
static void unpack_all(void *argument)
{
    struct unpack_op *op = (struct unpack_op *)argument;
    struct mem *mem = op->broker->env->mem;
    size_t plain_bytes = 0;

    for (uint32_t i = 0; i < op->count; i++) {
        struct unpack_body *body = &op->bodies[i];
        struct body_buffer packed;

        if (body->stored.size_bytes == 0 ||
            body_codec_unpack(mem, body->stored, BODY_BYTES_MAX, &body->result) != STATUS_OK)
            continue;
        plain_bytes += body->result.size_bytes;
        if (plain_bytes <= UNPACK_PLAIN_BYTES || op->again == BODY_CODEC_NONE ||
            body_codec_pack(mem, op->again, bytes_make(body->result.base, body->result.size_bytes),
                &packed) != STATUS_OK)
            continue;
        mem_free(mem, body->result.base);
        body->result = packed;
        body->is_packed = true;
    }
}

static void on_unpacked(struct env_req *req)
{
    struct unpack_op *op = CONTAINER_OF(req, struct unpack_op, work);
    struct broker *broker = op->broker;

    for (uint32_t i = 0; i < op->count; i++)
        broker->metrics->unpack_failed_count +=
            op->bodies[i].stored.size_bytes > 0 && op->bodies[i].result.base == NULL;
    op->done(op);
    for (uint32_t i = 0; i < op->count; i++)
        mem_free(broker->env->mem, op->bodies[i].result.base);
    mem_free(broker->env->mem, op);
    broker_task_end(broker);
}

void unpack_submit(struct broker *broker, struct unpack_op *op)
{
    op->broker = broker;
    broker_task_begin(broker);
    env_work(broker->env, &op->work, unpack_all, op, on_unpacked);
}

/* ---- messages for a gRPC consumer ------------------------------------------------------------ */

struct message_copies {
    struct unpack_op op; /* first, because it is freed as that */
    unpack_done done;
    void *context;
    struct arena arena;
    struct unpack_body bodies[RECEIVE_MESSAGES_MAX];
    struct record_message messages[RECEIVE_MESSAGES_MAX];
};

/* The arena has no limit, and the bytes come from our own encoder, so this cannot fail. */
static void copy_message(
    struct arena *arena, const struct record_message *message, struct record_message *out)
{
    size_t size_bytes = record_message_bytes(message);
    struct writer encoded = writer_make(arena_space(arena, size_bytes), size_bytes);

    ASSERT(encoded.base != NULL);
    record_message_encode(&encoded, message);
    enum status status =
        record_message_decode(bytes_after(writer_slice(&encoded), RECORD_HEADER_BYTES), arena, out);
    ASSERT(status == STATUS_OK);
    out->attempt = message->attempt;
    out->invisible_until_ms = message->invisible_until_ms;
}

static void on_copies_unpacked(struct unpack_op *op)
{
    struct message_copies *copies = CONTAINER_OF(op, struct message_copies, op);

    for (uint32_t i = 0; i < op->count; i++) {
        const struct unpack_body *body = &op->bodies[i];
        struct record_message *message = &copies->messages[i];

        message->classic.codec = RECORD_CODEC_NONE;
        if (body->result.base != NULL)
            message->body = bytes_make(body->result.base, body->result.size_bytes);
        if (body->is_packed)
            message->body_encoding = ENCODING_GZIP;
    }
    copies->done(copies->context, copies->messages);
    arena_deinit(&copies->arena);
}

void unpack_messages(struct broker *broker, const struct record_message *messages, uint32_t count,
    bool reads_gzip, unpack_done done, void *context)
{
    struct message_copies *copies =
        (struct message_copies *)mem_alloc(broker->env->mem, sizeof(*copies));

    ASSERT(count <= RECEIVE_MESSAGES_MAX);
    copies->op = (struct unpack_op){ .bodies = copies->bodies,
        .count = count,
        .again = reads_gzip ? BODY_CODEC_GZIP : BODY_CODEC_NONE,
        .done = on_copies_unpacked };
    copies->done = done;
    copies->context = context;
    arena_init(&copies->arena, broker->env->mem, SIZE_MAX / 2);
    for (uint32_t i = 0; i < count; i++) {
        copy_message(&copies->arena, &messages[i], &copies->messages[i]);
        if (messages[i].classic.codec != RECORD_CODEC_NONE)
            copies->bodies[i].stored = copies->messages[i].body;
    }
    unpack_submit(broker, &copies->op);
}

void unpack_now(struct broker *broker, struct arena *arena, struct record_message *message)
{
    struct body_buffer plain;

    if (message->classic.codec == RECORD_CODEC_NONE)
        return;
    struct bytes copy = BYTES_NONE;
    if (body_codec_unpack(broker->env->mem, message->body, BODY_BYTES_MAX, &plain) == STATUS_OK) {
        copy = arena_copy(arena, bytes_make(plain.base, plain.size_bytes));
        mem_free(broker->env->mem, plain.base);
    }
    if (copy.base != NULL)
        message->body = copy;
    else
        broker->metrics->unpack_failed_count++;
}
