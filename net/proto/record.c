/* Framing of records, and all bodies but MESSAGE's. */
#include "net/proto/record.h"

#include "base/assert.h"

static_assert(RECORD_SMALL_BYTES_MAX < 4096, "small records fit a buffer on the stack");
static_assert(RECEIVE_MESSAGES_MAX <= RECORD_ENTRIES_MAX, "a receive of one queue is one record");

static uint8_t version_last(uint8_t type)
{
    if (type == RECORD_DELIVERY)
        return 4;
    if (type == RECORD_CHECKPOINT)
        return 3;
    return type == RECORD_OFFSET ? 2 : RECORD_VERSION;
}

static bool type_is_known(uint8_t type)
{
#ifdef TIDE_BUGS
    if (type == RECORD_MARK)
        return true;
#endif
    return type >= RECORD_MESSAGE && type <= RECORD_TYPE_LAST;
}

uint32_t record_format(const struct record_frame *frame)
{
    if (frame->type == RECORD_TIME)
        return 3;
    if (frame->type == RECORD_DELIVERY && frame->version == 3)
        return 4;
    if (frame->type == RECORD_AGE)
        return 5;
    if (frame->type == RECORD_FORGET)
        return 6;
    if (frame->type == RECORD_METER || (frame->type == RECORD_DELIVERY && frame->version == 4) ||
        (frame->type == RECORD_CHECKPOINT && frame->version == 3))
        return 7;
    return frame->type > RECORD_TYPE_LAST ? FORMAT_LAST : FORMAT_FIRST;
}

enum status record_next(struct reader *in, struct record_frame *out)
{
    struct reader probe = *in;
    uint32_t size_bytes;
    uint16_t reserved;
    struct record_frame frame = { 0 };

    if (reader_left(in) == 0)
        return STATUS_END;
    TRY(reader_u32_le(&probe, &size_bytes));
    TRY(reader_u8(&probe, &frame.type));
    TRY(reader_u8(&probe, &frame.version));
    TRY(reader_u16_le(&probe, &reserved));
    if (size_bytes > RECORD_BODY_BYTES_MAX)
        return STATUS_INVALID;
    if (!type_is_known(frame.type) || reserved != 0)
        return STATUS_VERSION;
    if (frame.version < RECORD_VERSION || frame.version > version_last(frame.type))
        return STATUS_VERSION;
    TRY(reader_bytes(&probe, size_bytes, &frame.body));
    frame.size_bytes = RECORD_HEADER_BYTES + frame.body.size_bytes;
    *in = probe;
    *out = frame;
    return STATUS_OK;
}

/* Where the record's header stands; its size is filled in by record_end(). */
static size_t record_begin_as(struct writer *out, enum record_type type, uint8_t version)
{
    size_t at = out->used_bytes;

    writer_u32_le(out, 0);
    writer_u8(out, (uint8_t)type);
    writer_u8(out, version);
    writer_u16_le(out, 0);
    return at;
}

static size_t record_begin(struct writer *out, enum record_type type)
{
    return record_begin_as(out, type, RECORD_VERSION);
}

static void record_end(struct writer *out, size_t at)
{
    if (out->failed)
        return;
    uint32_t size_bytes = (uint32_t)(out->used_bytes - at - RECORD_HEADER_BYTES);
    struct writer patch = writer_make(out->base + at, sizeof(size_bytes));
    writer_u32_le(&patch, size_bytes);
}

static enum status read_u32(struct reader *in, uint32_t *out)
{
    uint64_t value;

    TRY(reader_varint(in, &value));
    if (value > UINT32_MAX)
        return STATUS_INVALID;
    *out = (uint32_t)value;
    return STATUS_OK;
}

static enum status read_bool(struct reader *in, bool *out)
{
    uint8_t value;

    TRY(reader_u8(in, &value));
    if (value > 1)
        return STATUS_INVALID;
    *out = value == 1;
    return STATUS_OK;
}

static enum status read_end(const struct reader *in)
{
    return reader_left(in) == 0 ? STATUS_OK : STATUS_INVALID;
}

static void write_where(
    struct writer *out, struct group_id group, struct topic_id topic, uint32_t queue)
{
    writer_varint(out, group.value);
    writer_varint(out, topic.value);
    writer_varint(out, queue);
}

static enum status read_where(
    struct reader *in, struct group_id *group, struct topic_id *topic, uint32_t *queue)
{
    TRY(reader_varint(in, &group->value));
    TRY(reader_varint(in, &topic->value));
    return read_u32(in, queue);
}

void record_consume_encode(
    struct writer *out, enum record_type type, const struct record_consume *consume)
{
    bool has_client = type == RECORD_DELIVERY && consume->client != 0;
    bool has_units = type == RECORD_DELIVERY && consume->units.plain != 0;
    bool has_receive = has_client && (consume->receive != 0 || has_units);
    size_t at = record_begin_as(out, type,
        has_units     ? 4
        : has_receive ? 3
        : has_client  ? 2
                      : RECORD_VERSION);

    ASSERT(type == RECORD_DELIVERY || type == RECORD_ACK || type == RECORD_INVISIBLE ||
           type == RECORD_RENEW);
    ASSERT(consume->count <= RECORD_ENTRIES_MAX);
    writer_varint(out, consume->time_ms);
    write_where(out, consume->group, consume->topic, consume->queue);
    if (type == RECORD_DELIVERY)
        writer_varint(out, consume->next);
    if (type != RECORD_ACK)
        writer_varint(out, consume->visible_at_ms);
    if (has_units) {
        writer_varint(out, consume->units.plain);
        writer_varint(out, consume->units.weighted);
    }
    if (has_client || has_units)
        writer_u64_le(out, consume->client);
    if (has_client)
        writer_varint(out, consume->renew_until_ms);
    if (has_receive)
        writer_u64_le(out, consume->receive);
    writer_varint(out, consume->count);
    for (uint32_t i = 0; i < consume->count; i++) {
        writer_varint(out, consume->entries[i].offset);
        writer_varint(out, consume->entries[i].attempt);
    }
    record_end(out, at);
}

/* What a DELIVERY of version 4 has in place of the fields of versions 2 and 3. */
static enum status metered_decode(struct reader *in, struct record_consume *out)
{
    TRY(reader_varint(in, &out->units.plain));
    TRY(reader_varint(in, &out->units.weighted));
    TRY(reader_u64_le(in, &out->client));
    if (out->units.plain == 0)
        return STATUS_INVALID;
    if (out->client == 0)
        return STATUS_OK;
    TRY(reader_varint(in, &out->renew_until_ms));
    return reader_u64_le(in, &out->receive);
}

enum status record_consume_decode(const struct record_frame *frame, struct record_consume *out)
{
    struct reader in = { frame->body };
    enum record_type type = (enum record_type)frame->type;

    out->next = 0;
    out->visible_at_ms = 0;
    out->client = 0;
    out->renew_until_ms = 0;
    out->receive = 0;
    out->units = (struct record_units){ 0 };
    TRY(reader_varint(&in, &out->time_ms));
    TRY(read_where(&in, &out->group, &out->topic, &out->queue));
    if (type == RECORD_DELIVERY)
        TRY(reader_varint(&in, &out->next));
    if (type != RECORD_ACK)
        TRY(reader_varint(&in, &out->visible_at_ms));
    if (type == RECORD_DELIVERY && frame->version == 4)
        TRY(metered_decode(&in, out));
    if (type == RECORD_DELIVERY && (frame->version == 2 || frame->version == 3)) {
        TRY(reader_u64_le(&in, &out->client));
        TRY(reader_varint(&in, &out->renew_until_ms));
        if (out->client == 0)
            return STATUS_INVALID;
    }
    if (type == RECORD_DELIVERY && frame->version == 3) {
        TRY(reader_u64_le(&in, &out->receive));
        if (out->receive == 0)
            return STATUS_INVALID;
    }
    TRY(read_u32(&in, &out->count));
    if (out->count > RECORD_ENTRIES_MAX)
        return STATUS_INVALID;
    for (uint32_t i = 0; i < out->count; i++) {
        TRY(reader_varint(&in, &out->entries[i].offset));
        TRY(read_u32(&in, &out->entries[i].attempt));
        if (out->entries[i].attempt == 0)
            return STATUS_INVALID;
    }
    return read_end(&in);
}

void record_offset_encode(struct writer *out, const struct record_offset *offset)
{
    size_t at = record_begin_as(out, RECORD_OFFSET, offset->is_reset ? 2 : RECORD_VERSION);

    writer_varint(out, offset->time_ms);
    write_where(out, offset->group, offset->topic, offset->queue);
    writer_varint(out, offset->offset);
    record_end(out, at);
}

enum status record_offset_decode(const struct record_frame *frame, struct record_offset *out)
{
    struct reader in = { frame->body };
    struct record_offset offset = { .is_reset = frame->version >= 2 };

    TRY(reader_varint(&in, &offset.time_ms));
    TRY(read_where(&in, &offset.group, &offset.topic, &offset.queue));
    TRY(reader_varint(&in, &offset.offset));
    TRY(read_end(&in));
    *out = offset;
    return STATUS_OK;
}

void record_barrier_encode(struct writer *out, uint32_t format, uint64_t time_ms)
{
    enum record_type type = RECORD_BARRIER;

    (void)format;
#ifdef TIDE_BUGS
    type = format >= FORMAT_LAST ? RECORD_MARK : RECORD_BARRIER;
#endif
    size_t at = record_begin(out, type);

    writer_varint(out, time_ms);
    record_end(out, at);
}

enum status record_barrier_decode(struct bytes body, uint64_t *time_ms)
{
    struct reader in = { body };

    TRY(reader_varint(&in, time_ms));
    return read_end(&in);
}

void record_trim_encode(struct writer *out, const struct record_trim *trim)
{
    size_t at = record_begin(out, RECORD_TRIM);

    writer_varint(out, trim->time_ms);
    writer_varint(out, trim->position);
    record_end(out, at);
}

enum status record_trim_decode(struct bytes body, struct record_trim *out)
{
    struct reader in = { body };
    struct record_trim trim;

    TRY(reader_varint(&in, &trim.time_ms));
    TRY(reader_varint(&in, &trim.position));
    TRY(read_end(&in));
    *out = trim;
    return STATUS_OK;
}

void record_time_encode(struct writer *out, const struct record_time *time)
{
    size_t at = record_begin(out, RECORD_TIME);

    writer_varint(out, time->time_ms);
    writer_varint(out, time->back_ms);
    record_end(out, at);
}

enum status record_time_decode(struct bytes body, struct record_time *out)
{
    struct reader in = { body };
    struct record_time time;

    TRY(reader_varint(&in, &time.time_ms));
    TRY(reader_varint(&in, &time.back_ms));
    TRY(read_end(&in));
    *out = time;
    return STATUS_OK;
}

void record_age_encode(struct writer *out, const struct record_age *age)
{
    size_t at = record_begin(out, RECORD_AGE);

    writer_varint(out, age->time_ms);
    writer_varint(out, age->kept_ms);
    record_end(out, at);
}

enum status record_age_decode(struct bytes body, struct record_age *out)
{
    struct reader in = { body };
    struct record_age age;

    TRY(reader_varint(&in, &age.time_ms));
    TRY(reader_varint(&in, &age.kept_ms));
    TRY(read_end(&in));
    if (age.kept_ms > age.time_ms)
        return STATUS_INVALID;
    *out = age;
    return STATUS_OK;
}

void record_forget_encode(struct writer *out, const struct record_forget *forget)
{
    size_t at = record_begin(out, RECORD_FORGET);

    writer_varint(out, forget->time_ms);
    writer_varint(out, forget->topic.value);
    writer_varint(out, forget->group.value);
    record_end(out, at);
}

enum status record_forget_decode(struct bytes body, struct record_forget *out)
{
    struct reader in = { body };
    struct record_forget forget;

    TRY(reader_varint(&in, &forget.time_ms));
    TRY(reader_varint(&in, &forget.topic.value));
    TRY(reader_varint(&in, &forget.group.value));
    TRY(read_end(&in));
    if ((forget.topic.value == 0) == (forget.group.value == 0))
        return STATUS_INVALID;
    *out = forget;
    return STATUS_OK;
}

uint32_t record_weight(struct record_rules rules, uint8_t type)
{
    return capacity_weight(&(struct capacity){ .advanced_weight = rules.advanced_weight }, type);
}

void record_meter_encode(struct writer *out, const struct record_meter *meter)
{
    size_t at = record_begin(out, RECORD_METER);

    writer_varint(out, meter->time_ms);
    writer_varint(out, meter->rules.unit_bytes);
    writer_varint(out, meter->rules.advanced_weight);
    writer_varint(out, meter->sent);
    writer_varint(out, meter->delivered);
    writer_varint(out, meter->pulled.plain);
    writer_varint(out, meter->pulled.weighted);
    record_end(out, at);
}

enum status record_rules_decode(struct reader *in, struct record_rules *out)
{
    TRY(read_u32(in, &out->unit_bytes));
    TRY(read_u32(in, &out->advanced_weight));
    return out->unit_bytes == 0 || out->advanced_weight == 0 ? STATUS_INVALID : STATUS_OK;
}

enum status record_meter_decode(struct bytes body, struct record_meter *out)
{
    struct reader in = { body };
    struct record_meter meter;

    TRY(reader_varint(&in, &meter.time_ms));
    TRY(record_rules_decode(&in, &meter.rules));
    TRY(reader_varint(&in, &meter.sent));
    TRY(reader_varint(&in, &meter.delivered));
    TRY(reader_varint(&in, &meter.pulled.plain));
    TRY(reader_varint(&in, &meter.pulled.weighted));
    TRY(read_end(&in));
    *out = meter;
    return STATUS_OK;
}

void record_checkpoint_encode(struct writer *out, const struct record_checkpoint *checkpoint)
{
    bool is_begin = checkpoint->kind == RECORD_CHECKPOINT_BEGIN;
    bool has_meter = is_begin && checkpoint->meter.size_bytes > 0;
    bool has_ids = has_meter || (is_begin && checkpoint->ids.size_bytes > 0);
    size_t at = record_begin_as(out, RECORD_CHECKPOINT,
        has_meter ? 3
        : has_ids ? 2
                  : RECORD_VERSION);

    writer_u8(out, checkpoint->kind);
    writer_varint(out, checkpoint->id);
    switch (checkpoint->kind) {
    case RECORD_CHECKPOINT_BEGIN:
        writer_varint(out, checkpoint->time_ms);
        writer_varint(out, checkpoint->raw_bytes);
        writer_varint(out, checkpoint->trim);
        writer_varint(out, checkpoint->message_count);
        writer_varint(out, checkpoint->delivery_count);
        if (has_ids)
            writer_blob(out, checkpoint->ids);
        if (has_meter)
            writer_blob(out, checkpoint->meter);
        break;
    case RECORD_CHECKPOINT_PART:
        writer_varint(out, checkpoint->topic.value);
        writer_varint(out, checkpoint->queue);
        writer_varint(out, checkpoint->group.value);
        writer_u8(out, checkpoint->is_last ? 1 : 0);
        writer_blob(out, checkpoint->content);
        break;
    case RECORD_CHECKPOINT_END:
        writer_varint(out, checkpoint->part_count);
        break;
    default:
        ASSERT(false && "no such kind of checkpoint record");
    }
    record_end(out, at);
}

static enum status checkpoint_begin_decode(
    struct reader *in, uint8_t version, struct record_checkpoint *out)
{
    TRY(reader_varint(in, &out->time_ms));
    TRY(reader_varint(in, &out->raw_bytes));
    TRY(reader_varint(in, &out->trim));
    TRY(reader_varint(in, &out->message_count));
    TRY(reader_varint(in, &out->delivery_count));
    if (version >= 2)
        TRY(reader_blob(in, RECORD_PART_BYTES_MAX, &out->ids));
    return version < 3 ? STATUS_OK : reader_blob(in, RECORD_PART_BYTES_MAX, &out->meter);
}

static enum status checkpoint_part_decode(struct reader *in, struct record_checkpoint *out)
{
    TRY(reader_varint(in, &out->topic.value));
    TRY(read_u32(in, &out->queue));
    TRY(reader_varint(in, &out->group.value));
    TRY(read_bool(in, &out->is_last));
    return reader_blob(in, RECORD_PART_BYTES_MAX, &out->content);
}

enum status record_checkpoint_decode(
    const struct record_frame *frame, struct record_checkpoint *out)
{
    struct reader in = { frame->body };
    struct record_checkpoint checkpoint = { 0 };

    TRY(reader_u8(&in, &checkpoint.kind));
    TRY(reader_varint(&in, &checkpoint.id));
    switch (checkpoint.kind) {
    case RECORD_CHECKPOINT_BEGIN:
        TRY(checkpoint_begin_decode(&in, frame->version, &checkpoint));
        break;
    case RECORD_CHECKPOINT_PART:
        TRY(checkpoint_part_decode(&in, &checkpoint));
        break;
    case RECORD_CHECKPOINT_END:
        TRY(read_u32(&in, &checkpoint.part_count));
        break;
    default:
        return STATUS_VERSION;
    }
    TRY(read_end(&in));
    *out = checkpoint;
    return STATUS_OK;
}
