/* See forward_codec.h. A payload is its fields of fixed size, from a table, and then what is left,
 * by functions. */
#include "compute/router/forward_codec.h"

#include "base/assert.h"
#include "base/reader.h"
#include "net/proto/access_rule.h"
#include "net/proto/ask.h"
#include "net/proto/lite.h"

#define FIELDS_MAX     11
#define DELIVERY_BYTES 12 /* what the answer to a receive adds to a record */

#define COUNT_LONG UINT8_MAX /* as a count of messages: the count follows as a u32 */

#define FIELD(type, name)                                                                          \
    {                                                                                              \
        offsetof(struct type, name), sizeof(((struct type *)0)->name)                              \
    }
#define FIELDS_BYTES(type) (sizeof(struct type) - sizeof(struct shard_op))

static_assert(__BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__, "fields travel as they are in memory");
static_assert(sizeof(struct shard_op) == 184, "a new field has to travel");
static_assert(FIELDS_BYTES(shard_send) == 312, "a new field has to travel");
static_assert(
    FIELDS_BYTES(shard_receive) == 184 + sizeof(struct filter), "a new field has to travel");
static_assert(FIELDS_BYTES(shard_ack) == 40, "a new field has to travel");
static_assert(FIELDS_BYTES(shard_invisible) == 56, "a new field has to travel");
static_assert(FIELDS_BYTES(shard_dead) == 80, "a new field has to travel");
static_assert(FIELDS_BYTES(shard_recall) == 32, "a new field has to travel");
static_assert(FIELDS_BYTES(shard_query) == 56, "a new field has to travel");
static_assert(FIELDS_BYTES(shard_offset_set) == 56, "a new field has to travel");
static_assert(FIELDS_BYTES(shard_pull) == 144 + sizeof(struct filter), "a new field has to travel");
static_assert(FIELDS_BYTES(shard_ask) == 48, "a new field has to travel");

/* A request behind its shard, or an answer. */
struct layout {
    struct {
        size_t at, size_bytes;
    } fields[FIELDS_MAX + 1]; /* numbers and ids of the operation; the last has no size */
    /* Of what follows them; each may be NULL. `bytes`: beyond FORWARD_HEAD_BYTES. `decode` also
     * checks the fields. */
    size_t (*bytes)(const struct shard_op *op);
    void (*encode)(struct writer *out, const struct shard_op *op);
    enum status (*decode)(struct reader *in, struct arena *arena, struct shard_op *op);
    bool has_given; /* it ends with shard_op.given, unless that is 0 */
    bool is_open; /* more may follow, and is not read */
};

/* ---- parts ----------------------------------------------------------------------------------- */

static enum status at_end(const struct reader *in)
{
    return reader_left(in) == 0 ? STATUS_OK : STATUS_INVALID;
}

static void retry_encode(struct writer *out, const struct shard_retry *retry)
{
    ASSERT(retry->topic_name.size_bytes <= NAME_BYTES_MAX);
    writer_u8(out, retry->kind);
    writer_u64_le(out, retry->fixed_ms);
    writer_u32_le(out, retry->attempt_max);
    writer_u32_le(out, retry->dead_queue);
    writer_u16_le(out, (uint16_t)retry->topic_name.size_bytes);
    writer_bytes(out, retry->topic_name);
}

static enum status retry_decode(struct reader *in, struct shard_retry *retry)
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

static size_t messages_bytes(const struct record_message *messages, uint32_t count)
{
    size_t size_bytes = 0;

    for (uint32_t i = 0; i < count; i++)
        size_bytes += DELIVERY_BYTES + record_message_bytes(&messages[i]);
    return size_bytes;
}

static void count_encode(struct writer *out, uint32_t count)
{
    writer_u8(out, count > SEND_MESSAGES_MAX ? COUNT_LONG : (uint8_t)count);
    if (count > SEND_MESSAGES_MAX)
        writer_u32_le(out, count);
}

/* A count of at most `count_max`, then MESSAGE records, each behind what its delivery adds. */
static enum status messages_decode(struct reader *in, struct arena *arena, uint32_t count_max,
    bool is_delivery, const struct record_message **out, uint32_t *out_count)
{
    uint8_t short_count;

    TRY(reader_u8(in, &short_count));
    uint32_t count = short_count;
    if (short_count == COUNT_LONG)
        TRY(reader_u32_le(in, &count));
    if (count > count_max || count > reader_left(in) / RECORD_HEADER_BYTES ||
        (short_count == COUNT_LONG) != (count > SEND_MESSAGES_MAX))
        return STATUS_INVALID;
    struct record_message *messages =
        (struct record_message *)arena_alloc(arena, u32_max(count, 1) * sizeof(*messages));
    if (messages == NULL)
        return STATUS_OVERLOAD;
    for (uint32_t i = 0; i < count; i++) {
        struct record_frame frame;
        uint64_t invisible_until_ms = 0;
        uint32_t attempt = 0;

        if (is_delivery) {
            TRY(reader_u32_le(in, &attempt));
            TRY(reader_u64_le(in, &invisible_until_ms));
        }
        TRY(record_next(in, &frame));
        if (frame.type != RECORD_MESSAGE)
            return STATUS_INVALID;
        TRY(record_message_decode(frame.body, arena, &messages[i]));
        messages[i].attempt = attempt;
        messages[i].invisible_until_ms = invisible_until_ms;
    }
    *out = messages;
    *out_count = count;
    return STATUS_OK;
}

static void throttled_encode(struct writer *out, const struct shard_op *op)
{
    quota_refusal_encode(out, &op->refusal);
}

static enum status throttled_decode(struct reader *in, struct arena *arena, struct shard_op *op)
{
    (void)arena;
    return quota_refusal_decode(in->rest, &op->refusal);
}

static const struct layout throttled_layout = {
    .encode = throttled_encode, .decode = throttled_decode, .is_open = true
};

/* ---- send ------------------------------------------------------------------------------------ */

static size_t send_bytes(const struct shard_op *head)
{
    const struct shard_send *op = (const struct shard_send *)head;

    return messages_bytes(op->messages, op->message_count);
}

static void send_encode(struct writer *out, const struct shard_op *head)
{
    const struct shard_send *op = (const struct shard_send *)head;

    count_encode(out, op->message_count);
    for (uint32_t i = 0; i < op->message_count; i++) {
        struct record_message message = op->messages[i];

        message.topic = op->topic;
        record_message_encode(out, &message);
    }
    if (op->source == NULL)
        return;
    writer_u64_le(out, op->source->group.value);
    writer_u64_le(out, op->source->topic.value);
    writer_u32_le(out, op->source->queue);
    writer_u64_le(out, op->source->offset);
    writer_u32_le(out, op->source->attempt);
}

static enum status source_decode(struct reader *in, struct arena *arena, struct shard_send *op)
{
    struct record_receipt *source = (struct record_receipt *)arena_alloc(arena, sizeof(*source));

    if (source == NULL)
        return STATUS_OVERLOAD;
    op->source = source;
    TRY(reader_u64_le(in, &source->group.value));
    TRY(reader_u64_le(in, &source->topic.value));
    TRY(reader_u32_le(in, &source->queue));
    TRY(reader_u64_le(in, &source->offset));
    return reader_u32_le(in, &source->attempt);
}

static enum status send_decode(struct reader *in, struct arena *arena, struct shard_op *head)
{
    struct shard_send *op = (struct shard_send *)head;

    TRY(messages_decode(
        in, arena, SEND_BATCH_MESSAGES_MAX, false, &op->messages, &op->message_count));
    if (op->message_count == 0)
        return STATUS_INVALID;
    if (op->messages[0].classic.serial == 0)
        return op->message_count <= SEND_MESSAGES_MAX ? STATUS_OK : STATUS_INVALID;
    return reader_left(in) > 0 ? source_decode(in, arena, op) : STATUS_OK;
}

static const struct layout send_layout = { .fields = { FIELD(shard_send, topic),
                                               FIELD(shard_send, queue) },
    .bytes = send_bytes,
    .encode = send_encode,
    .decode = send_decode };

static void sent_encode(struct writer *out, const struct shard_op *head)
{
    const struct shard_send *op = (const struct shard_send *)head;

    if (op->message_count > SEND_MESSAGES_MAX) {
        writer_u64_le(out, op->first_offset);
        return;
    }
    for (uint32_t i = 0; i < op->message_count; i++)
        writer_u64_le(out, op->offsets[i]);
}

static enum status sent_decode(struct reader *in, struct arena *arena, struct shard_op *head)
{
    struct shard_send *op = (struct shard_send *)head;

    (void)arena;
    if (op->message_count > SEND_MESSAGES_MAX)
        return reader_u64_le(in, &op->first_offset);
    for (uint32_t i = 0; i < op->message_count; i++)
        TRY(reader_u64_le(in, &op->offsets[i]));
    op->first_offset = op->offsets[0];
    return STATUS_OK;
}

static const struct layout sent_layout = { .fields = { FIELD(shard_send, queue),
                                               FIELD(shard_send, store_time_ms) },
    .encode = sent_encode,
    .decode = sent_decode };

/* ---- receive --------------------------------------------------------------------------------- */

static size_t receive_bytes(const struct shard_op *head)
{
    const struct shard_receive *op = (const struct shard_receive *)head;

    return filter_bytes(&op->filter) + sizeof(op->order) + sizeof(op->attempt_id) +
           op->denials.size_bytes;
}

static void receive_encode(struct writer *out, const struct shard_op *head)
{
    const struct shard_receive *op = (const struct shard_receive *)head;

    retry_encode(out, &op->retry);
    filter_encode(out, &op->filter);
    bool has_order = op->order != 0 || op->denials.size_bytes > 0;
    if (op->receive != 0 || has_order) /* from format 4 on */
        writer_u64_le(out, op->receive);
    if (has_order) { /* from format 10 on */
        writer_u8(out, op->order);
        writer_u64_le(out, op->attempt_id);
        writer_bytes(out, op->denials); /* from format 16 on */
    }
}

static enum status receive_decode(struct reader *in, struct arena *arena, struct shard_op *head)
{
    struct shard_receive *op = (struct shard_receive *)head;

    TRY(retry_decode(in, &op->retry));
    TRY(filter_decode(in, arena, &op->filter));
    if (reader_left(in) > 0)
        TRY(reader_u64_le(in, &op->receive));
    if (reader_left(in) > 0) {
        TRY(reader_u8(in, &op->order));
        TRY(reader_u64_le(in, &op->attempt_id));
        TRY(reader_bytes(in, reader_left(in), &op->denials));
        bool is_plain = op->order == 0 && op->attempt_id == 0 && op->denials.size_bytes > 0;
        if (!is_plain && ((op->order & SHARD_ORDERED) == 0 || op->order > SHARD_ORDER_BITS))
            return STATUS_INVALID;
        if (op->denials.size_bytes > META_USER_RULES_BYTES_MAX ||
            !access_rules_are_valid(op->denials))
            return STATUS_INVALID;
    }
    if (op->message_max == 0 || op->message_max > RECEIVE_MESSAGES_MAX || op->queue_step == 0 ||
        op->queue_count > QUEUES_MAX || op->queue_step > SHARDS_PER_INSTANCE_MAX)
        return STATUS_INVALID;
    return STATUS_OK;
}

static const struct layout receive_layout = {
    .fields = { FIELD(shard_receive, group), FIELD(shard_receive, topic),
        FIELD(shard_receive, queue_count), FIELD(shard_receive, queue_first),
        FIELD(shard_receive, queue_step), FIELD(shard_receive, message_max),
        FIELD(shard_receive, bytes_max), FIELD(shard_receive, invisible_ms),
        FIELD(shard_receive, group_created_ms), FIELD(shard_receive, client),
        FIELD(shard_receive, renew_ms_max) },
    .bytes = receive_bytes,
    .encode = receive_encode,
    .decode = receive_decode
};

static size_t received_bytes(const struct shard_op *head)
{
    const struct shard_receive *op = (const struct shard_receive *)head;

    return messages_bytes(op->messages, op->message_count);
}

static void received_encode(struct writer *out, const struct shard_op *head)
{
    const struct shard_receive *op = (const struct shard_receive *)head;

    ASSERT(op->message_count <= RECEIVE_MESSAGES_MAX);
    writer_u8(out, (uint8_t)op->message_count);
    for (uint32_t i = 0; i < op->message_count; i++) {
        writer_u32_le(out, op->messages[i].attempt);
        writer_u64_le(out, op->messages[i].invisible_until_ms);
        record_message_encode(out, &op->messages[i]);
    }
}

static enum status received_decode(struct reader *in, struct arena *arena, struct shard_op *head)
{
    struct shard_receive *op = (struct shard_receive *)head;

    TRY(messages_decode(in, arena, op->message_max, true, &op->messages, &op->message_count));
    return op->message_count > 0 ? STATUS_OK : STATUS_INVALID;
}

static const struct layout received_layout = { .fields = { FIELD(shard_receive, epoch) },
    .bytes = received_bytes,
    .encode = received_encode,
    .decode = received_decode,
    .has_given = true };

static void missed_encode(struct writer *out, const struct shard_op *head)
{
    const struct shard_receive *op = (const struct shard_receive *)head;

    if (op->has_level_end)
        writer_u16_le(out, op->level_end);
}

static enum status missed_decode(
    struct reader *in, UNUSED struct arena *arena, struct shard_op *head)
{
    struct shard_receive *op = (struct shard_receive *)head;

    op->has_level_end = reader_left(in) > 0;
    return op->has_level_end ? reader_u16_le(in, &op->level_end) : STATUS_OK;
}

/* NOT_FOUND of a receive. Nodes of 0.12 write no payload, and read none. */
static const struct layout missed_layout = {
    .encode = missed_encode, .decode = missed_decode, .is_open = true
};

/* ---- receipts -------------------------------------------------------------------------------- */

/* An acknowledgement and a change of the invisible time share a method. */
static void ack_encode(struct writer *out, const struct shard_op *op)
{
    bool is_invisible = op->kind == SHARD_OP_INVISIBLE;
    const struct shard_invisible *change = (const struct shard_invisible *)op;

    writer_u8(out, !is_invisible ? 0 : change->is_suspend ? 2 : change->is_return ? 3 : 1);
    writer_u64_le(out, is_invisible ? change->invisible_ms : 0);
}

/* It is taken for an acknowledgement up to here: the two begin alike. */
static enum status ack_decode(struct reader *in, struct arena *arena, struct shard_op *op)
{
    uint8_t is_invisible;

    static_assert(
        offsetof(struct shard_ack, attempt) == offsetof(struct shard_invisible, attempt), "");
    (void)arena;
    TRY(reader_u8(in, &is_invisible));
    TRY(reader_u64_le(in, &((union forward_any_op *)op)->invisible.invisible_ms));
    op->kind = is_invisible != 0 ? SHARD_OP_INVISIBLE : SHARD_OP_ACK;
    ((union forward_any_op *)op)->invisible.is_suspend = is_invisible == 2;
    ((union forward_any_op *)op)->invisible.is_return = is_invisible == 3;
    if (is_invisible == 2 && ((struct shard_ack *)op)->queue < LITE_QUEUE_FIRST)
        return STATUS_INVALID;
    return is_invisible <= 3 ? STATUS_OK : STATUS_INVALID;
}

static const struct layout ack_layout = { .fields = { FIELD(shard_ack, group),
                                              FIELD(shard_ack, topic), FIELD(shard_ack, queue),
                                              FIELD(shard_ack, offset), FIELD(shard_ack, attempt) },
    .encode = ack_encode,
    .decode = ack_decode,
    .has_given = true };

static const struct layout changed_layout = {
    .fields = { FIELD(shard_invisible, invisible_until_ms) }, .is_open = true
};

static void dead_encode(struct writer *out, const struct shard_op *op)
{
    retry_encode(out, &((const struct shard_dead *)op)->retry);
}

static enum status dead_decode(struct reader *in, struct arena *arena, struct shard_op *op)
{
    (void)arena;
    return retry_decode(in, &((struct shard_dead *)op)->retry);
}

static const struct layout dead_layout = {
    .fields = { FIELD(shard_dead, group), FIELD(shard_dead, topic), FIELD(shard_dead, queue),
        FIELD(shard_dead, offset), FIELD(shard_dead, attempt) },
    .encode = dead_encode,
    .decode = dead_decode,
    .has_given = true
};

static const struct layout recall_layout = {
    .fields = { FIELD(shard_recall, topic), FIELD(shard_recall, timer), FIELD(shard_recall, due_ms),
        FIELD(shard_recall, key) }
};

/* ---- offsets and pulls ----------------------------------------------------------------------- */

static enum status query_decode(struct reader *in, struct arena *arena, struct shard_op *op)
{
    (void)in;
    (void)arena;
    return ((struct shard_query *)op)->kind <= SHARD_OFFSET_FIRST_TIME ? STATUS_OK : STATUS_INVALID;
}

static const struct layout query_layout = {
    .fields = { FIELD(shard_query, topic), FIELD(shard_query, queue), FIELD(shard_query, kind),
        FIELD(shard_query, time_ms), FIELD(shard_query, group) },
    .decode = query_decode
};

static void queried_encode(struct writer *out, const struct shard_op *head)
{
    const struct shard_query *op = (const struct shard_query *)head;

    if (op->kind == SHARD_OFFSET_START)
        writer_u8(out, op->start);
}

static enum status queried_decode(
    struct reader *in, UNUSED struct arena *arena, struct shard_op *head)
{
    struct shard_query *op = (struct shard_query *)head;

    if (op->kind != SHARD_OFFSET_START)
        return STATUS_OK;
    TRY(reader_u8(in, &op->start));
    return op->start <= SHARD_START_OLDEST ? STATUS_OK : STATUS_INVALID;
}

static const struct layout queried_layout = { .fields = { FIELD(shard_query, offset) },
    .encode = queried_encode,
    .decode = queried_decode,
    .is_open = true };

static void reader_encode(struct writer *out, const struct shard_reader *reader)
{
    if (reader->key == 0)
        return;
    writer_u64_le(out, reader->key);
    writer_u64_le(out, reader->restored_ms);
    writer_u8(out, reader->origin);
}

static enum status reader_decode(struct reader *in, uint32_t queue, struct shard_reader *out)
{
    if (reader_left(in) == 0)
        return STATUS_OK;
    TRY(reader_u64_le(in, &out->key));
    TRY(reader_u64_le(in, &out->restored_ms));
    TRY(reader_u8(in, &out->origin));
    return out->key != 0 && queue < QUEUES_MAX && out->origin <= SHARD_ORIGIN_STALE
               ? STATUS_OK
               : STATUS_INVALID;
}

static void set_encode(struct writer *out, const struct shard_op *head)
{
    const struct shard_offset_set *op = (const struct shard_offset_set *)head;

    if (!op->is_commit)
        return;
    writer_u8(out, op->needs_position ? 2 : 1);
    reader_encode(out, &op->reader);
}

static enum status set_decode(struct reader *in, UNUSED struct arena *arena, struct shard_op *head)
{
    struct shard_offset_set *op = (struct shard_offset_set *)head;
    uint8_t mark = 1;

    op->is_commit = reader_left(in) > 0;
    if (op->is_commit)
        TRY(reader_u8(in, &mark));
    op->needs_position = mark == 2;
    TRY(reader_decode(in, op->queue, &op->reader));
    return op->group.value != 0 && (mark == 1 || mark == 2) ? STATUS_OK : STATUS_INVALID;
}

static const struct layout set_layout = {
    .fields = { FIELD(shard_offset_set, group), FIELD(shard_offset_set, topic),
        FIELD(shard_offset_set, queue), FIELD(shard_offset_set, offset) },
    .encode = set_encode,
    .decode = set_decode
};

#define PULL_HAS_COMMIT   1u
#define PULL_BEGINS_GROUP 2u
#define PULL_READS_YOUNG 4u
#define PULL_STORES_START 8u

/* Whether the pull and its answer have the fields that came with format 14. */
static bool pull_is_extended(const struct shard_pull *op)
{
    return op->mode != SHARD_PULL_PLAIN || op->bytes_max != 0 || op->reader.key != 0;
}

static size_t pull_bytes(const struct shard_op *head)
{
    const struct shard_pull *op = (const struct shard_pull *)head;

    return filter_bytes(&op->filter);
}

static void pull_encode(struct writer *out, const struct shard_op *head)
{
    const struct shard_pull *op = (const struct shard_pull *)head;

    writer_u8(out, op->is_waiting);
    filter_encode(out, &op->filter);
    if (!pull_is_extended(op))
        return;
    writer_u8(out, op->mode);
    writer_u8(out, (op->has_commit ? PULL_HAS_COMMIT : 0) |
                       (op->begins_group ? PULL_BEGINS_GROUP : 0) |
                       (op->reads_young_whole ? PULL_READS_YOUNG : 0) |
                       (op->stores_start ? PULL_STORES_START : 0));
    writer_u32_le(out, op->bytes_max);
    writer_u64_le(out, op->group.value);
    writer_u64_le(out, op->commit_offset);
    reader_encode(out, &op->reader);
}

static enum status pull_extension_decode(struct reader *in, struct shard_pull *op)
{
    uint8_t flags;

    TRY(reader_u8(in, &op->mode));
    TRY(reader_u8(in, &flags));
    TRY(reader_u32_le(in, &op->bytes_max));
    TRY(reader_u64_le(in, &op->group.value));
    TRY(reader_u64_le(in, &op->commit_offset));
    TRY(reader_decode(in, op->queue, &op->reader));
    op->has_commit = (flags & PULL_HAS_COMMIT) != 0;
    op->begins_group = (flags & PULL_BEGINS_GROUP) != 0;
    op->reads_young_whole = (flags & PULL_READS_YOUNG) != 0;
    op->stores_start = (flags & PULL_STORES_START) != 0;
    if (op->mode > SHARD_PULL_LOOKUP ||
        flags > (PULL_HAS_COMMIT | PULL_BEGINS_GROUP | PULL_READS_YOUNG | PULL_STORES_START) ||
        (op->mode == SHARD_PULL_SHARED && op->group.value == 0))
        return STATUS_INVALID;
    return pull_is_extended(op) ? STATUS_OK : STATUS_INVALID;
}

static enum status pull_decode(struct reader *in, struct arena *arena, struct shard_op *head)
{
    struct shard_pull *op = (struct shard_pull *)head;
    uint8_t is_waiting;

    TRY(reader_u8(in, &is_waiting));
    if (op->message_max == 0 || op->message_max > PULL_MESSAGES_MAX || is_waiting > 1)
        return STATUS_INVALID;
    op->is_waiting = is_waiting == 1;
    TRY(filter_decode(in, arena, &op->filter));
    return reader_left(in) > 0 ? pull_extension_decode(in, op) : STATUS_OK;
}

static const struct layout pull_layout = { .fields = { FIELD(shard_pull, topic),
                                               FIELD(shard_pull, queue), FIELD(shard_pull, offset),
                                               FIELD(shard_pull, message_max) },
    .bytes = pull_bytes,
    .encode = pull_encode,
    .decode = pull_decode };

static size_t pulled_bytes(const struct shard_op *head)
{
    const struct shard_pull *op = (const struct shard_pull *)head;

    return messages_bytes(op->messages, op->message_count);
}

static void pulled_encode(struct writer *out, const struct shard_op *head)
{
    const struct shard_pull *op = (const struct shard_pull *)head;

    count_encode(out, op->message_count);
    for (uint32_t i = 0; i < op->message_count; i++)
        record_message_encode(out, &op->messages[i]);
    if (pull_is_extended(op)) {
        writer_u64_le(out, op->min_offset);
        writer_u64_le(out, op->max_offset);
    }
}

static enum status pulled_decode(struct reader *in, struct arena *arena, struct shard_op *head)
{
    struct shard_pull *op = (struct shard_pull *)head;

    TRY(messages_decode(in, arena, op->message_max, false, &op->messages, &op->message_count));
    if (!pull_is_extended(op))
        return STATUS_OK;
    TRY(reader_u64_le(in, &op->min_offset));
    return reader_u64_le(in, &op->max_offset);
}

static const struct layout pulled_layout = { .fields = { FIELD(shard_pull, next_offset) },
    .bytes = pulled_bytes,
    .encode = pulled_encode,
    .decode = pulled_decode };

/* ---- questions and orders -------------------------------------------------------------------- */

static size_t question_bytes(const struct shard_op *op)
{
    return ((const struct shard_ask *)op)->request.size_bytes;
}

static void question_encode(struct writer *out, const struct shard_op *op)
{
    writer_bytes(out, ((const struct shard_ask *)op)->request);
}

static enum status question_decode(
    struct reader *in, UNUSED struct arena *arena, struct shard_op *op)
{
    struct shard_ask *ask = (struct shard_ask *)op;

    return reader_bytes(
        in, u64_min(reader_left(in), ask_request_bytes_max(ask->verb)), &ask->request);
}

static const struct layout question_layout = { .fields = { FIELD(shard_ask, verb),
                                                   FIELD(shard_ask, shard_number) },
    .bytes = question_bytes,
    .encode = question_encode,
    .decode = question_decode };

static size_t reply_bytes(const struct shard_op *op)
{
    return ((const struct shard_ask *)op)->answer.size_bytes;
}

static void reply_encode(struct writer *out, const struct shard_op *op)
{
    writer_bytes(out, ((const struct shard_ask *)op)->answer);
}

static enum status reply_decode(struct reader *in, UNUSED struct arena *arena, struct shard_op *op)
{
    struct shard_ask *ask = (struct shard_ask *)op;

    /* An empty answer may have a null base, and C forbids arithmetic on a null pointer. */
    ask->answer = BYTES_NONE;
    if (reader_left(in) == 0)
        return STATUS_OK;
    return reader_bytes(in, u64_min(reader_left(in), ASK_ANSWER_BYTES_MAX), &ask->answer);
}

static const struct layout reply_layout = {
    .bytes = reply_bytes, .encode = reply_encode, .decode = reply_decode
};

/* ---- operations of all kinds ----------------------------------------------------------------- */

static const struct {
    enum forward_method method;
    const struct layout *request;
    const struct layout *answer; /* of OK; NULL: there is no payload */
    bool is_throttled;           /* it can end so */
    bool pads_failures;          /* they carry `answer` on the wire, also where nobody reads it */
} kinds[] = {
    [SHARD_OP_SEND] = { FORWARD_SEND, &send_layout, &sent_layout, true, false },
    [SHARD_OP_RECEIVE] = { FORWARD_RECEIVE, &receive_layout, &received_layout, true, false },
    [SHARD_OP_ACK] = { FORWARD_ACK, &ack_layout, NULL, false, false },
    [SHARD_OP_INVISIBLE] = { FORWARD_ACK, &ack_layout, &changed_layout, false, true },
    [SHARD_OP_DEAD] = { FORWARD_DEAD, &dead_layout, NULL, false, false },
    [SHARD_OP_RECALL] = { FORWARD_RECALL, &recall_layout, NULL, false, false },
    [SHARD_OP_QUERY] = { FORWARD_QUERY, &query_layout, &queried_layout, false, true },
    [SHARD_OP_OFFSET_SET] = { FORWARD_SET, &set_layout, NULL, false, false },
    [SHARD_OP_PULL] = { FORWARD_PULL, &pull_layout, &pulled_layout, true, true },
    [SHARD_OP_ASK] = { FORWARD_ASK, &question_layout, &reply_layout, false, false },
};

static size_t layout_bytes(const struct layout *layout, const struct shard_op *op)
{
    return FORWARD_HEAD_BYTES + (layout != NULL && layout->bytes != NULL ? layout->bytes(op) : 0);
}

static void layout_encode(
    const struct layout *layout, struct writer *out, const struct shard_op *op)
{
    for (unsigned i = 0; layout->fields[i].size_bytes != 0; i++)
        writer_copy(out, (const char *)op + layout->fields[i].at, layout->fields[i].size_bytes);
    if (layout->encode != NULL)
        layout->encode(out, op);
    if (layout->has_given && op->given != 0)
        writer_u64_le(out, op->given);
}

static enum status layout_decode(
    const struct layout *layout, struct reader in, struct arena *arena, struct shard_op *op)
{
    for (unsigned i = 0; layout->fields[i].size_bytes != 0; i++)
        TRY(reader_copy(&in, (char *)op + layout->fields[i].at, layout->fields[i].size_bytes));
    if (layout->decode != NULL)
        TRY(layout->decode(&in, arena, op));
    if (layout->has_given && reader_left(&in) > 0) {
        TRY(reader_u64_le(&in, &op->given));
        if (op->given == 0)
            return STATUS_INVALID;
    }
    return layout->is_open ? STATUS_OK : at_end(&in);
}

enum forward_method forward_codec_method(const struct shard_op *op)
{
    ASSERT(op->kind >= SHARD_OP_SEND);
    ASSERT(op->kind < ARRAY_COUNT(kinds));
    return kinds[op->kind].method;
}

size_t forward_codec_request_bytes(const struct shard_op *op)
{
    return layout_bytes(kinds[op->kind].request, op);
}

void forward_codec_request_encode(
    struct writer *out, struct shard_id shard, const struct shard_op *op)
{
    writer_u64_le(out, shard.value);
    layout_encode(kinds[op->kind].request, out, op);
}

enum status forward_codec_request_decode(uint16_t method, struct bytes payload, struct arena *arena,
    struct shard_id *shard, union forward_any_op *op)
{
    struct reader in = { payload };
    unsigned kind = SHARD_OP_SEND;

    while (kind < ARRAY_COUNT(kinds) && kinds[kind].method != method)
        kind++;
    if (kind == ARRAY_COUNT(kinds))
        return STATUS_UNSUPPORTED;
    op->head.kind = (enum shard_op_kind)kind;
    TRY(reader_u64_le(&in, &shard->value));
    return layout_decode(kinds[kind].request, in, arena, &op->head);
}

/* NULL: this status has no payload. */
static const struct layout *answer_layout(const struct shard_op *op, bool with_padding)
{
    bool is_read = op->status == STATUS_OK || op->kind == SHARD_OP_ASK ||
                   (op->kind == SHARD_OP_PULL &&
                       (op->status == STATUS_NOT_FOUND || op->status == STATUS_INVALID));

    if (op->status == STATUS_THROTTLED && kinds[op->kind].is_throttled)
        return &throttled_layout;
    if (op->status == STATUS_NOT_FOUND && op->kind == SHARD_OP_RECEIVE)
        return &missed_layout;
    return is_read || (with_padding && kinds[op->kind].pads_failures) ? kinds[op->kind].answer
                                                                      : NULL;
}

size_t forward_codec_answer_bytes(const struct shard_op *op)
{
    return layout_bytes(answer_layout(op, true), op);
}

void forward_codec_answer_encode(struct writer *out, const struct shard_op *op)
{
    const struct layout *layout = answer_layout(op, true);

    if (layout != NULL)
        layout_encode(layout, out, op);
}

enum status forward_codec_answer_decode(
    struct bytes payload, struct arena *arena, struct shard_op *op)
{
    const struct layout *layout = answer_layout(op, false);

    return layout == NULL ? STATUS_OK
                          : layout_decode(layout, (struct reader){ payload }, arena, op);
}

void forward_buffer_init(struct forward_buffer *buffer, struct mem *mem, size_t size_bytes)
{
    buffer->out = writer_make(
        size_bytes <= sizeof(buffer->small) ? buffer->small : mem_realloc(mem, NULL, size_bytes),
        size_bytes);
}

void forward_buffer_deinit(struct forward_buffer *buffer, struct mem *mem)
{
    ASSERT(!buffer->out.failed);
    if (buffer->out.base != buffer->small)
        mem_free(mem, buffer->out.base);
}

/* ---- interest -------------------------------------------------------------------------------- */

size_t forward_codec_interest_bytes(const struct shard_interest *interest)
{
    return FORWARD_HEAD_BYTES + filter_bytes(&interest->filter);
}

void forward_codec_interest_encode(
    struct writer *out, struct shard_id shard, const struct shard_interest *interest)
{
    writer_u64_le(out, shard.value);
    writer_u64_le(out, interest->group.value);
    writer_u64_le(out, interest->topic.value);
    filter_encode(out, &interest->filter);
}

enum status forward_codec_interest_decode(struct bytes payload, struct arena *arena,
    struct shard_id *shard, struct shard_interest *interest)
{
    struct reader in = { payload };

    TRY(reader_u64_le(&in, &shard->value));
    TRY(reader_u64_le(&in, &interest->group.value));
    TRY(reader_u64_le(&in, &interest->topic.value));
    TRY(filter_decode(&in, arena, &interest->filter));
    return at_end(&in);
}

/* ---- clients --------------------------------------------------------------------------------- */

enum clients_kind { CLIENTS_LIVE, CLIENTS_GONE, CLIENTS_AND_RECEIVES };

#define CLIENTS_AND_INSTANCES 0x80u /* in the kind */
#define INSTANCE_BYTES        (8u + 2u)

size_t forward_codec_clients_bytes(const struct forward_clients *clients)
{
    return FORWARD_HEAD_BYTES + clients->instance_count * INSTANCE_BYTES +
           (clients->told.count + clients->told.lost_count) * sizeof(clients->told.ids[0]);
}

static void write_numbers(struct writer *out, const uint64_t *numbers, uint32_t count)
{
    writer_u16_le(out, (uint16_t)count);
    for (uint32_t i = 0; i < count; i++)
        writer_u64_le(out, numbers[i]);
}

void forward_codec_clients_encode(struct writer *out, const struct forward_clients *clients)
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

enum status forward_codec_clients_decode(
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
