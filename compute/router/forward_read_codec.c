/* See forward_read_codec.h. */
#include "compute/router/forward_read_codec.h"

#include "base/assert.h"

static_assert(FORWARD_FIELDS_BYTES(shard_dead) == 128, "a new field has to travel");
static_assert(FORWARD_FIELDS_BYTES(shard_query) == 96, "a new field has to travel");
static_assert(FORWARD_FIELDS_BYTES(shard_offset_set) == 32, "a new field has to travel");
static_assert(FORWARD_FIELDS_BYTES(shard_pull) == 128, "a new field has to travel");

static enum status at_end(const struct reader *in)
{
    return reader_left(in) == 0 ? STATUS_OK : STATUS_INVALID;
}

void forward_read_codec_retry(struct writer *out, const struct shard_retry *retry)
{
    ASSERT(retry->topic_name.size_bytes <= NAME_BYTES_MAX);
    writer_u8(out, retry->kind);
    writer_u64_le(out, retry->fixed_ms);
    writer_u32_le(out, retry->attempt_max);
    writer_u32_le(out, retry->dead_queue);
    writer_u16_le(out, (uint16_t)retry->topic_name.size_bytes);
    writer_bytes(out, retry->topic_name);
}

enum status forward_read_codec_retry_decode(struct reader *in, struct shard_retry *retry)
{
    uint16_t size_bytes;

    TRY(reader_u8(in, &retry->kind));
    TRY(reader_u64_le(in, &retry->fixed_ms));
    TRY(reader_u32_le(in, &retry->attempt_max));
    TRY(reader_u32_le(in, &retry->dead_queue));
    TRY(reader_u16_le(in, &size_bytes));
    if (size_bytes > NAME_BYTES_MAX || retry->dead_queue >= SHARDS_PER_INSTANCE_MAX)
        return STATUS_INVALID;
    return reader_bytes(in, size_bytes, &retry->topic_name);
}

void forward_read_codec_dead(struct writer *out, struct shard_id shard, const struct shard_op *head)
{
    const struct shard_dead *op = (const struct shard_dead *)head;

    writer_u64_le(out, shard.value);
    writer_u64_le(out, op->group.value);
    writer_u64_le(out, op->topic.value);
    writer_u32_le(out, op->queue);
    writer_u64_le(out, op->offset);
    writer_u32_le(out, op->attempt);
    forward_read_codec_retry(out, &op->retry);
}

enum status forward_read_codec_dead_decode(
    struct bytes payload, struct arena *arena, struct shard_id *shard, struct shard_op *head)
{
    struct shard_dead *op = (struct shard_dead *)head;
    struct reader in = { payload };

    (void)arena;
    TRY(reader_u64_le(&in, &shard->value));
    TRY(reader_u64_le(&in, &op->group.value));
    TRY(reader_u64_le(&in, &op->topic.value));
    TRY(reader_u32_le(&in, &op->queue));
    TRY(reader_u64_le(&in, &op->offset));
    TRY(reader_u32_le(&in, &op->attempt));
    TRY(forward_read_codec_retry_decode(&in, &op->retry));
    return at_end(&in);
}

void forward_read_codec_query(
    struct writer *out, struct shard_id shard, const struct shard_op *head)
{
    const struct shard_query *op = (const struct shard_query *)head;

    writer_u64_le(out, shard.value);
    writer_u64_le(out, op->topic.value);
    writer_u32_le(out, op->queue);
    writer_u8(out, op->kind);
    writer_u64_le(out, op->time_ms);
    writer_u64_le(out, op->group.value);
}

enum status forward_read_codec_query_decode(
    struct bytes payload, struct arena *arena, struct shard_id *shard, struct shard_op *head)
{
    struct shard_query *op = (struct shard_query *)head;
    struct reader in = { payload };

    (void)arena;
    TRY(reader_u64_le(&in, &shard->value));
    TRY(reader_u64_le(&in, &op->topic.value));
    TRY(reader_u32_le(&in, &op->queue));
    TRY(reader_u8(&in, &op->kind));
    TRY(reader_u64_le(&in, &op->time_ms));
    TRY(reader_u64_le(&in, &op->group.value));
    if (op->kind > SHARD_OFFSET_GROUP)
        return STATUS_INVALID;
    return at_end(&in);
}

void forward_read_codec_queried(struct writer *out, const struct shard_op *head)
{
    writer_u64_le(out, ((const struct shard_query *)head)->offset);
}

enum status forward_read_codec_queried_decode(
    struct bytes payload, struct arena *arena, struct shard_op *head)
{
    struct reader in = { payload };

    (void)arena;
    return reader_u64_le(&in, &((struct shard_query *)head)->offset);
}

void forward_read_codec_set(struct writer *out, struct shard_id shard, const struct shard_op *head)
{
    const struct shard_offset_set *op = (const struct shard_offset_set *)head;

    writer_u64_le(out, shard.value);
    writer_u64_le(out, op->group.value);
    writer_u64_le(out, op->topic.value);
    writer_u32_le(out, op->queue);
    writer_u64_le(out, op->offset);
}

enum status forward_read_codec_set_decode(
    struct bytes payload, struct arena *arena, struct shard_id *shard, struct shard_op *head)
{
    struct shard_offset_set *op = (struct shard_offset_set *)head;
    struct reader in = { payload };

    (void)arena;
    TRY(reader_u64_le(&in, &shard->value));
    TRY(reader_u64_le(&in, &op->group.value));
    TRY(reader_u64_le(&in, &op->topic.value));
    TRY(reader_u32_le(&in, &op->queue));
    TRY(reader_u64_le(&in, &op->offset));
    if (op->group.value == 0)
        return STATUS_INVALID;
    return at_end(&in);
}

size_t forward_read_codec_pull_bytes(const struct shard_op *head)
{
    const struct shard_pull *op = (const struct shard_pull *)head;

    return FORWARD_SMALL_BYTES + forward_codec_tags_bytes(op->tags, op->tag_count);
}

void forward_read_codec_pull(struct writer *out, struct shard_id shard, const struct shard_op *head)
{
    const struct shard_pull *op = (const struct shard_pull *)head;

    writer_u64_le(out, shard.value);
    writer_u64_le(out, op->topic.value);
    writer_u32_le(out, op->queue);
    writer_u64_le(out, op->offset);
    writer_u32_le(out, op->message_max);
    writer_u8(out, op->is_waiting);
    forward_codec_tags(out, op->tags, op->tag_count);
}

enum status forward_read_codec_pull_decode(
    struct bytes payload, struct arena *arena, struct shard_id *shard, struct shard_op *head)
{
    struct shard_pull *op = (struct shard_pull *)head;
    struct reader in = { payload };
    uint8_t is_waiting;

    TRY(reader_u64_le(&in, &shard->value));
    TRY(reader_u64_le(&in, &op->topic.value));
    TRY(reader_u32_le(&in, &op->queue));
    TRY(reader_u64_le(&in, &op->offset));
    TRY(reader_u32_le(&in, &op->message_max));
    TRY(reader_u8(&in, &is_waiting));
    TRY(forward_codec_tags_decode(&in, arena, &op->tags, &op->tag_count));
    if (op->message_max == 0 || op->message_max > RECEIVE_MESSAGES_MAX || is_waiting > 1)
        return STATUS_INVALID;
    op->is_waiting = is_waiting == 1;
    return at_end(&in);
}

size_t forward_read_codec_pulled_bytes(const struct shard_op *head)
{
    const struct shard_pull *op = (const struct shard_pull *)head;
    size_t size_bytes = FORWARD_SMALL_BYTES;

    for (uint32_t i = 0; i < op->message_count; i++)
        size_bytes += record_message_bytes(&op->messages[i]);
    return size_bytes;
}

void forward_read_codec_pulled(struct writer *out, const struct shard_op *head)
{
    const struct shard_pull *op = (const struct shard_pull *)head;

    writer_u64_le(out, op->next_offset);
    writer_u8(out, (uint8_t)op->message_count);
    for (uint32_t i = 0; i < op->message_count; i++)
        record_message_encode(out, &op->messages[i]);
}

enum status forward_read_codec_pulled_decode(
    struct bytes payload, struct arena *arena, struct shard_op *head)
{
    struct shard_pull *op = (struct shard_pull *)head;
    struct reader in = { payload };
    uint8_t count;

    TRY(reader_u64_le(&in, &op->next_offset));
    TRY(reader_u8(&in, &count));
    if (count > op->message_max)
        return STATUS_INVALID;
    struct record_message *messages =
        (struct record_message *)arena_alloc(arena, (count + 1u) * sizeof(*messages));
    if (messages == NULL)
        return STATUS_OVERLOAD;
    for (uint8_t i = 0; i < count; i++)
        TRY(forward_codec_message_decode(&in, arena, &messages[i]));
    TRY(at_end(&in));
    op->messages = messages;
    op->message_count = count;
    return STATUS_OK;
}

/* ---- clients --------------------------------------------------------------------------------- */

enum clients_kind { CLIENTS_LIVE, CLIENTS_GONE, CLIENTS_AND_RECEIVES };

#define CLIENTS_AND_INSTANCES 0x80u /* in the kind */
#define INSTANCE_BYTES        (8u + 2u)

size_t forward_read_codec_clients_bytes(const struct forward_clients *clients)
{
    return FORWARD_SMALL_BYTES + clients->instance_count * INSTANCE_BYTES +
           (clients->told.count + clients->told.lost_count) * sizeof(clients->told.ids[0]);
}

static void write_numbers(struct writer *out, const uint64_t *numbers, uint32_t count)
{
    writer_u16_le(out, (uint16_t)count);
    for (uint32_t i = 0; i < count; i++)
        writer_u64_le(out, numbers[i]);
}

void forward_read_codec_clients(struct writer *out, const struct forward_clients *clients)
{
    const struct shard_clients *told = &clients->told;

    ASSERT(told->count <= FORWARD_CLIENTS_MAX);
    ASSERT(told->lost_count <= FORWARD_CLIENTS_MAX);
    uint8_t kind = clients->is_gone        ? CLIENTS_GONE
                   : clients->has_receives ? CLIENTS_AND_RECEIVES
                                           : CLIENTS_LIVE;
    writer_u8(out, (uint8_t)(kind | (clients->has_instances ? CLIENTS_AND_INSTANCES : 0)));
    writer_u64_le(out, told->period_ms);
    write_numbers(out, told->ids, told->count);
    if (kind == CLIENTS_AND_RECEIVES) {
        writer_u64_le(out, told->first);
        writer_u64_le(out, told->next);
        write_numbers(out, told->lost, told->lost_count);
    }
    if (!clients->has_instances)
        return;
    ASSERT(clients->instance_count <= told->count);
    writer_u16_le(out, (uint16_t)clients->instance_count);
    for (uint32_t i = 0; i < clients->instance_count; i++) {
        writer_u64_le(out, clients->instances[i].instance.value);
        writer_u16_le(out, (uint16_t)clients->instances[i].count);
    }
}

static enum status read_numbers(
    struct reader *in, struct arena *arena, const uint64_t **numbers, uint32_t *count)
{
    uint16_t found;

    TRY(reader_u16_le(in, &found));
    if (reader_left(in) < found * sizeof(uint64_t))
        return STATUS_INVALID;
    uint64_t *list = (uint64_t *)arena_alloc(arena, (found + 1u) * sizeof(*list));
    if (list == NULL)
        return STATUS_OVERLOAD;
    for (uint16_t i = 0; i < found; i++)
        TRY(reader_u64_le(in, &list[i]));
    *numbers = list;
    *count = found;
    return STATUS_OK;
}

/* Ids rise, each has a client, and together they have all. */
static enum status read_instances(
    struct reader *in, struct arena *arena, struct forward_clients *clients)
{
    uint64_t before = 0, sum = 0;
    uint16_t found, count;

    TRY(reader_u16_le(in, &found));
    if (reader_left(in) < found * INSTANCE_BYTES)
        return STATUS_INVALID;
    struct forward_clients_of *list =
        (struct forward_clients_of *)arena_alloc(arena, (found + 1u) * sizeof(*list));
    if (list == NULL)
        return STATUS_OVERLOAD;
    for (uint16_t i = 0; i < found; i++) {
        TRY(reader_u64_le(in, &list[i].instance.value));
        TRY(reader_u16_le(in, &count));
        if (list[i].instance.value <= before || count == 0)
            return STATUS_INVALID;
        before = list[i].instance.value;
        list[i].count = count;
        sum += count;
    }
    clients->instances = list;
    clients->instance_count = found;
    return sum == clients->told.count ? STATUS_OK : STATUS_INVALID;
}

enum status forward_read_codec_clients_decode(
    struct bytes payload, struct arena *arena, struct forward_clients *clients)
{
    struct forward_clients found = { 0 };
    struct reader in = { payload };
    uint8_t kind;

    TRY(reader_u8(&in, &kind));
    found.has_instances = (kind & CLIENTS_AND_INSTANCES) != 0;
    kind &= (uint8_t)~CLIENTS_AND_INSTANCES;
    if (kind > CLIENTS_AND_RECEIVES)
        return STATUS_INVALID;
    found.is_gone = kind == CLIENTS_GONE;
    found.has_receives = kind == CLIENTS_AND_RECEIVES;
    TRY(reader_u64_le(&in, &found.told.period_ms));
    TRY(read_numbers(&in, arena, &found.told.ids, &found.told.count));
    if (found.has_receives) {
        TRY(reader_u64_le(&in, &found.told.first));
        TRY(reader_u64_le(&in, &found.told.next));
        TRY(read_numbers(&in, arena, &found.told.lost, &found.told.lost_count));
    }
    if (found.has_instances)
        TRY(read_instances(&in, arena, &found));
    TRY(at_end(&in));
    *clients = found;
    return STATUS_OK;
}
