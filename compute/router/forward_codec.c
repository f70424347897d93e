/* See forward_codec.h. The sizes below fail to compile when an operation gets a field: it has to
 * travel too. */
#include "compute/router/forward_codec.h"

#include "base/assert.h"
#include "compute/router/forward_read_codec.h"

static_assert(sizeof(struct shard_op) == 136, "a new field has to travel");
static_assert(FORWARD_FIELDS_BYTES(shard_send) == 304, "a new field has to travel");
static_assert(FORWARD_FIELDS_BYTES(shard_receive) == 168, "a new field has to travel");
static_assert(FORWARD_FIELDS_BYTES(shard_ack) == 40, "a new field has to travel");
static_assert(FORWARD_FIELDS_BYTES(shard_invisible) == 56, "a new field has to travel");

/* ---- tags ------------------------------------------------------------------------------------ */

size_t forward_codec_tags_bytes(const struct bytes *tags, uint32_t count)
{
    size_t size_bytes = 2;

    for (uint32_t i = 0; i < count; i++)
        size_bytes += 2 + tags[i].size_bytes;
    return size_bytes;
}

void forward_codec_tags(struct writer *out, const struct bytes *tags, uint32_t count)
{
    ASSERT(count <= FORWARD_TAGS_MAX);
    writer_u16_le(out, (uint16_t)count);
    for (uint32_t i = 0; i < count; i++) {
        ASSERT(tags[i].size_bytes <= UINT16_MAX);
        writer_u16_le(out, (uint16_t)tags[i].size_bytes);
        writer_bytes(out, tags[i]);
    }
}

enum status forward_codec_tags_decode(
    struct reader *in, struct arena *arena, const struct bytes **tags, uint32_t *count)
{
    struct bytes *list = NULL;
    uint16_t found;

    TRY(reader_u16_le(in, &found));
    if (found > FORWARD_TAGS_MAX || found > reader_left(in))
        return STATUS_INVALID;
    if (found > 0)
        list = (struct bytes *)arena_alloc(arena, found * sizeof(*list));
    if (found > 0 && list == NULL)
        return STATUS_OVERLOAD;
    for (uint16_t i = 0; i < found; i++) {
        uint16_t size_bytes;

        TRY(reader_u16_le(in, &size_bytes));
        TRY(reader_bytes(in, size_bytes, &list[i]));
    }
    *tags = list;
    *count = found;
    return STATUS_OK;
}

static enum status at_end(const struct reader *in)
{
    return reader_left(in) == 0 ? STATUS_OK : STATUS_INVALID;
}

enum status forward_codec_message_decode(
    struct reader *in, struct arena *arena, struct record_message *message)
{
    struct record_frame frame;

    TRY(record_next(in, &frame));
    if (frame.type != RECORD_MESSAGE)
        return STATUS_INVALID;
    return record_message_decode(frame.body, arena, message);
}

/* ---- send ------------------------------------------------------------------------------------ */

size_t forward_codec_send_bytes(const struct shard_op *head)
{
    const struct shard_send *op = (const struct shard_send *)head;
    size_t size_bytes = FORWARD_SMALL_BYTES;

    for (uint32_t i = 0; i < op->message_count; i++)
        size_bytes += record_message_bytes(&op->messages[i]);
    return size_bytes;
}

void forward_codec_send_encode(
    struct writer *out, struct shard_id shard, const struct shard_op *head)
{
    const struct shard_send *op = (const struct shard_send *)head;

    writer_u64_le(out, shard.value);
    writer_u64_le(out, op->topic.value);
    writer_u32_le(out, op->queue);
    writer_u8(out, (uint8_t)op->message_count);
    for (uint32_t i = 0; i < op->message_count; i++) {
        struct record_message message = op->messages[i];

        message.topic = op->topic;
        record_message_encode(out, &message);
    }
}

enum status forward_codec_send_decode(
    struct bytes payload, struct arena *arena, struct shard_id *shard, struct shard_op *head)
{
    struct shard_send *op = (struct shard_send *)head;
    struct reader in = { payload };
    uint8_t count;

    TRY(reader_u64_le(&in, &shard->value));
    TRY(reader_u64_le(&in, &op->topic.value));
    TRY(reader_u32_le(&in, &op->queue));
    TRY(reader_u8(&in, &count));
    if (count == 0 || count > SEND_MESSAGES_MAX)
        return STATUS_INVALID;
    struct record_message *messages =
        (struct record_message *)arena_alloc(arena, count * sizeof(*messages));
    if (messages == NULL)
        return STATUS_OVERLOAD;
    for (uint8_t i = 0; i < count; i++)
        TRY(forward_codec_message_decode(&in, arena, &messages[i]));
    op->messages = messages;
    op->message_count = count;
    return at_end(&in);
}

void forward_codec_send_result_encode(struct writer *out, const struct shard_op *head)
{
    const struct shard_send *op = (const struct shard_send *)head;

    writer_u32_le(out, op->queue);
    writer_u64_le(out, op->store_time_ms);
    for (uint32_t i = 0; i < op->message_count; i++)
        writer_u64_le(out, op->offsets[i]);
}

enum status forward_codec_send_result_decode(
    struct bytes payload, struct arena *arena, struct shard_op *head)
{
    struct shard_send *op = (struct shard_send *)head;
    struct reader in = { payload };

    (void)arena;
    TRY(reader_u32_le(&in, &op->queue));
    TRY(reader_u64_le(&in, &op->store_time_ms));
    for (uint32_t i = 0; i < op->message_count; i++)
        TRY(reader_u64_le(&in, &op->offsets[i]));
    op->first_offset = op->offsets[0];
    return at_end(&in);
}

/* ---- receive --------------------------------------------------------------------------------- */

size_t forward_codec_receive_bytes(const struct shard_op *head)
{
    const struct shard_receive *op = (const struct shard_receive *)head;

    return FORWARD_READ_BYTES + forward_codec_tags_bytes(op->tags, op->tag_count);
}

void forward_codec_receive_encode(
    struct writer *out, struct shard_id shard, const struct shard_op *head)
{
    const struct shard_receive *op = (const struct shard_receive *)head;

    writer_u64_le(out, shard.value);
    writer_u64_le(out, op->group.value);
    writer_u64_le(out, op->topic.value);
    writer_u32_le(out, op->queue_count);
    writer_u32_le(out, op->queue_first);
    writer_u32_le(out, op->queue_step);
    writer_u32_le(out, op->message_max);
    writer_u64_le(out, op->bytes_max);
    writer_u64_le(out, op->invisible_ms);
    writer_u64_le(out, op->group_created_ms);
    writer_u64_le(out, op->client);
    writer_u64_le(out, op->renew_ms_max);
    forward_read_codec_retry(out, &op->retry);
    forward_codec_tags(out, op->tags, op->tag_count);
    if (op->receive != 0) /* from format 4 on */
        writer_u64_le(out, op->receive);
}

enum status forward_codec_receive_decode(
    struct bytes payload, struct arena *arena, struct shard_id *shard, struct shard_op *head)
{
    struct shard_receive *op = (struct shard_receive *)head;
    struct reader in = { payload };

    TRY(reader_u64_le(&in, &shard->value));
    TRY(reader_u64_le(&in, &op->group.value));
    TRY(reader_u64_le(&in, &op->topic.value));
    TRY(reader_u32_le(&in, &op->queue_count));
    TRY(reader_u32_le(&in, &op->queue_first));
    TRY(reader_u32_le(&in, &op->queue_step));
    TRY(reader_u32_le(&in, &op->message_max));
    TRY(reader_u64_le(&in, &op->bytes_max));
    TRY(reader_u64_le(&in, &op->invisible_ms));
    TRY(reader_u64_le(&in, &op->group_created_ms));
    TRY(reader_u64_le(&in, &op->client));
    TRY(reader_u64_le(&in, &op->renew_ms_max));
    TRY(forward_read_codec_retry_decode(&in, &op->retry));
    TRY(forward_codec_tags_decode(&in, arena, &op->tags, &op->tag_count));
    if (reader_left(&in) > 0)
        TRY(reader_u64_le(&in, &op->receive));
    if (op->message_max == 0 || op->message_max > RECEIVE_MESSAGES_MAX || op->queue_step == 0 ||
        op->queue_count > QUEUES_MAX || op->queue_step > SHARDS_PER_INSTANCE_MAX)
        return STATUS_INVALID;
    return at_end(&in);
}

size_t forward_codec_receive_result_bytes(const struct shard_op *head)
{
    const struct shard_receive *op = (const struct shard_receive *)head;
    size_t size_bytes = FORWARD_SMALL_BYTES;

    for (uint32_t i = 0; i < op->message_count; i++)
        size_bytes += FORWARD_RECORD_BYTES_MAX + record_message_bytes(&op->messages[i]);
    return size_bytes;
}

void forward_codec_receive_result_encode(struct writer *out, const struct shard_op *head)
{
    const struct shard_receive *op = (const struct shard_receive *)head;

    ASSERT(op->message_count <= RECEIVE_MESSAGES_MAX);
    writer_u64_le(out, op->epoch);
    writer_u8(out, (uint8_t)op->message_count);
    for (uint32_t i = 0; i < op->message_count; i++) {
        const struct record_message *message = &op->messages[i];

        writer_u32_le(out, message->attempt);
        writer_u64_le(out, message->invisible_until_ms);
        record_message_encode(out, message);
    }
}

enum status forward_codec_receive_result_decode(
    struct bytes payload, struct arena *arena, struct shard_op *head)
{
    struct shard_receive *op = (struct shard_receive *)head;
    struct reader in = { payload };
    uint64_t epoch;
    uint8_t count;

    TRY(reader_u64_le(&in, &epoch));
    TRY(reader_u8(&in, &count));
    if (count == 0 || count > op->message_max)
        return STATUS_INVALID;
    struct record_message *messages =
        (struct record_message *)arena_alloc(arena, count * sizeof(*messages));
    if (messages == NULL)
        return STATUS_OVERLOAD;
    for (uint8_t i = 0; i < count; i++) {
        uint64_t invisible_until_ms;
        uint32_t attempt;

        TRY(reader_u32_le(&in, &attempt));
        TRY(reader_u64_le(&in, &invisible_until_ms));
        TRY(forward_codec_message_decode(&in, arena, &messages[i]));
        messages[i].attempt = attempt;
        messages[i].invisible_until_ms = invisible_until_ms;
    }
    TRY(at_end(&in));
    op->epoch = epoch;
    op->messages = messages;
    op->message_count = count;
    return STATUS_OK;
}

/* ---- receipts -------------------------------------------------------------------------------- */

void forward_codec_receipt_encode(struct writer *out, const struct forward_receipt *receipt)
{
    writer_u64_le(out, receipt->shard.value);
    writer_u64_le(out, receipt->group.value);
    writer_u64_le(out, receipt->topic.value);
    writer_u32_le(out, receipt->queue);
    writer_u64_le(out, receipt->offset);
    writer_u32_le(out, receipt->attempt);
    writer_u8(out, receipt->is_invisible);
    writer_u64_le(out, receipt->invisible_ms);
}

enum status forward_codec_receipt_decode(struct bytes payload, struct forward_receipt *receipt)
{
    struct reader in = { payload };
    uint8_t is_invisible;

    TRY(reader_u64_le(&in, &receipt->shard.value));
    TRY(reader_u64_le(&in, &receipt->group.value));
    TRY(reader_u64_le(&in, &receipt->topic.value));
    TRY(reader_u32_le(&in, &receipt->queue));
    TRY(reader_u64_le(&in, &receipt->offset));
    TRY(reader_u32_le(&in, &receipt->attempt));
    TRY(reader_u8(&in, &is_invisible));
    TRY(reader_u64_le(&in, &receipt->invisible_ms));
    if (is_invisible > 1)
        return STATUS_INVALID;
    receipt->is_invisible = is_invisible == 1;
    return at_end(&in);
}

bool forward_codec_receipt_is_invisible(struct bytes payload)
{
    struct forward_receipt receipt;

    return forward_codec_receipt_decode(payload, &receipt) == STATUS_OK && receipt.is_invisible;
}

/* What names a delivery: a receipt, an ack and a change of the invisible time have it alike. */
#define COPY_DELIVERY(to, from)                                                                    \
    do {                                                                                           \
        (to)->group = (from)->group;                                                               \
        (to)->topic = (from)->topic;                                                               \
        (to)->queue = (from)->queue;                                                               \
        (to)->offset = (from)->offset;                                                             \
        (to)->attempt = (from)->attempt;                                                           \
    } while (0)

void forward_codec_ack_encode(
    struct writer *out, struct shard_id shard, const struct shard_op *head)
{
    struct forward_receipt receipt = { .shard = shard };

    COPY_DELIVERY(&receipt, (const struct shard_ack *)head);
    forward_codec_receipt_encode(out, &receipt);
}

enum status forward_codec_ack_decode(
    struct bytes payload, struct arena *arena, struct shard_id *shard, struct shard_op *head)
{
    struct forward_receipt receipt;

    (void)arena;
    TRY(forward_codec_receipt_decode(payload, &receipt));
    *shard = receipt.shard;
    COPY_DELIVERY((struct shard_ack *)head, &receipt);
    return STATUS_OK;
}

void forward_codec_invisible_encode(
    struct writer *out, struct shard_id shard, const struct shard_op *head)
{
    const struct shard_invisible *op = (const struct shard_invisible *)head;
    struct forward_receipt receipt = {
        .shard = shard, .is_invisible = true, .invisible_ms = op->invisible_ms
    };

    COPY_DELIVERY(&receipt, op);
    forward_codec_receipt_encode(out, &receipt);
}

enum status forward_codec_invisible_decode(
    struct bytes payload, struct arena *arena, struct shard_id *shard, struct shard_op *head)
{
    struct shard_invisible *op = (struct shard_invisible *)head;
    struct forward_receipt receipt;

    (void)arena;
    TRY(forward_codec_receipt_decode(payload, &receipt));
    *shard = receipt.shard;
    COPY_DELIVERY(op, &receipt);
    op->invisible_ms = receipt.invisible_ms;
    return STATUS_OK;
}

void forward_codec_invisible_result_encode(struct writer *out, const struct shard_op *head)
{
    writer_u64_le(out, ((const struct shard_invisible *)head)->invisible_until_ms);
}

enum status forward_codec_invisible_result_decode(
    struct bytes payload, struct arena *arena, struct shard_op *head)
{
    struct reader in = { payload };

    (void)arena;
    return reader_u64_le(&in, &((struct shard_invisible *)head)->invisible_until_ms);
}

/* ---- interest -------------------------------------------------------------------------------- */

size_t forward_codec_interest_bytes(const struct shard_interest *interest)
{
    return FORWARD_SMALL_BYTES + forward_codec_tags_bytes(interest->tags, interest->tag_count);
}

void forward_codec_interest_encode(
    struct writer *out, struct shard_id shard, const struct shard_interest *interest)
{
    writer_u64_le(out, shard.value);
    writer_u64_le(out, interest->group.value);
    writer_u64_le(out, interest->topic.value);
    forward_codec_tags(out, interest->tags, interest->tag_count);
}

enum status forward_codec_interest_decode(struct bytes payload, struct arena *arena,
    struct shard_id *shard, struct shard_interest *interest)
{
    struct reader in = { payload };

    TRY(reader_u64_le(&in, &shard->value));
    TRY(reader_u64_le(&in, &interest->group.value));
    TRY(reader_u64_le(&in, &interest->topic.value));
    TRY(forward_codec_tags_decode(&in, arena, &interest->tags, &interest->tag_count));
    return at_end(&in);
}
