/* The bytes of records, whose layouts are in record.h: a codec for each type, and then what all
 * have in common, by the table in record.def. A message is in record_message.c. */
#include "net/proto/record.h"

#include "base/assert.h"
#include "net/proto/lite.h"
#include "net/proto/member.h"
#include "net/proto/record_private.h"

#define VERSIONS_MAX      4
#define FIELDS_MAX        9

static_assert(RECORD_SMALL_BYTES_MAX < 4096, "small records fit a buffer on the stack");
static_assert(RECEIVE_MESSAGES_MAX <= RECORD_ENTRIES_MAX, "a receive of one queue is one record");

enum status record_rules_decode(struct reader *in, struct record_rules *out)
{
    TRY(read_u32(in, &out->unit_bytes));
    TRY(read_u32(in, &out->advanced_weight));
    return out->unit_bytes == 0 || out->advanced_weight == 0 ? STATUS_INVALID : STATUS_OK;
}

/* ---- codecs ---------------------------------------------------------------------------------- */

/* A member of struct record that is a varint in a body: a uint64_t or a uint32_t. */
struct field {
    uint16_t at;
    uint8_t size_bytes; /* 0: the list has ended */
};
#define FIELD(member)                                                                              \
    {                                                                                              \
        offsetof(struct record, member), sizeof(((struct record *)NULL)->member)                   \
    }

/* A body is its fields, then what the two functions add, then its message. Each may be missing. */
struct codec {
    struct field fields[FIELDS_MAX + 1];
    uint8_t (*write)(struct writer *out, const struct record *record); /* returns the version */
    enum status (*read)(struct reader *in, uint8_t version, struct record *out);
    bool (*is_valid)(const struct record *record); /* of what was read */
};

static void fields_write(struct writer *out, const struct field *field, const struct record *record)
{
    for (; field->size_bytes != 0; field++) {
        const void *member = (const uint8_t *)record + field->at;

        writer_varint(out, field->size_bytes == sizeof(uint64_t) ? *(const uint64_t *)member
                                                                 : *(const uint32_t *)member);
    }
}

static enum status fields_read(struct reader *in, const struct field *field, struct record *out)
{
    for (; field->size_bytes != 0; field++) {
        void *member = (uint8_t *)out + field->at;

        TRY(field->size_bytes == sizeof(uint64_t) ? reader_varint(in, (uint64_t *)member)
                                                  : read_u32(in, (uint32_t *)member));
    }
    return STATUS_OK;
}

static uint8_t message_version_write(UNUSED struct writer *out, const struct record *record)
{
    return record_message_version(&record->message);
}

static const struct codec message_codec = { .write = message_version_write };
static const struct codec barrier_codec = { .fields = { FIELD(time_ms) } };
static const struct codec trim_codec = { .fields = { FIELD(time_ms), FIELD(trim_position) } };
static const struct codec time_codec = { .fields = { FIELD(time_ms), FIELD(back_ms) } };

static bool age_is_valid(const struct record *record)
{
    return record->kept_ms <= record->time_ms;
}

static const struct codec age_codec = { .fields = { FIELD(time_ms), FIELD(kept_ms) },
    .is_valid = age_is_valid };

static uint8_t forget_write(UNUSED struct writer *out, const struct record *record)
{
    const struct record_forget *forget = &record->forget;

    if (forget->topic.value == 0 || forget->group.value == 0)
        return RECORD_VERSION;
    return forget->topic.value == topic_retry(forget->group).value ? 2 : 3;
}

static enum status forget_read(UNUSED struct reader *in, uint8_t version, struct record *out)
{
    const struct record_forget *forget = &out->forget;
    bool is_valid = version == RECORD_VERSION
                        ? (forget->topic.value == 0) != (forget->group.value == 0)
                        : forget->group.value != 0 && forget->group.value < TOPIC_RETRY_BIT &&
                              forget->topic.value != 0 && forget_write(NULL, out) == version;

    return is_valid ? STATUS_OK : STATUS_INVALID;
}

static const struct codec forget_codec = { .fields = { FIELD(time_ms), FIELD(forget.topic),
                                               FIELD(forget.group) },
    .write = forget_write,
    .read = forget_read };

static uint8_t lite_write(struct writer *out, const struct record *record)
{
    writer_blob(out, record->lite.name);
    return record->lite.kind == RECORD_LITE_START ? 2 : RECORD_VERSION;
}

static enum status lite_read(struct reader *in, UNUSED uint8_t version, struct record *out)
{
    return reader_blob(in, LITE_NAME_BYTES_MAX, &out->lite.name);
}

static bool lite_is_valid(const struct record *record)
{
    const struct record_lite *lite = &record->lite;

    return lite->kind >= RECORD_LITE_SUBSCRIBE && lite->kind <= RECORD_LITE_START &&
           (lite->group.value == 0) ==
               (lite->kind == RECORD_LITE_CLEAR || lite->kind == RECORD_LITE_DROP) &&
           (lite->name.size_bytes > 0) == (lite->kind == RECORD_LITE_SUBSCRIBE);
}

static const struct codec lite_codec = { .fields = { FIELD(time_ms), FIELD(lite.kind),
                                             FIELD(lite.topic), FIELD(lite.queue),
                                             FIELD(lite.group), FIELD(lite.number) },
    .write = lite_write,
    .read = lite_read,
    .is_valid = lite_is_valid };

static bool move_is_valid(const struct record *record)
{
    return record->move.attempt != 0;
}

static const struct codec move_codec = { .fields = { FIELD(move.group), FIELD(move.topic),
                                             FIELD(move.queue), FIELD(move.offset),
                                             FIELD(move.attempt) },
    .write = message_version_write,
    .is_valid = move_is_valid };

static const struct codec commit_codec = { .fields = { FIELD(half.number), FIELD(half.by) } };
static const struct codec half_codec = { .fields = { FIELD(half.number) } };
static const struct codec rollback_codec = { .fields = { FIELD(time_ms), FIELD(half.topic),
                                                 FIELD(half.queue), FIELD(half.number),
                                                 FIELD(half.by) } };

static uint8_t check_write(UNUSED struct writer *out, const struct record *record)
{
    return record->half.parks ? 2 : RECORD_VERSION;
}

static enum status check_read(UNUSED struct reader *in, uint8_t version, struct record *out)
{
    out->half.parks = version == 2;
    return STATUS_OK;
}

static const struct codec check_codec = { .fields = { FIELD(time_ms), FIELD(half.topic),
                                              FIELD(half.queue), FIELD(half.number),
                                              FIELD(half.check_at_ms), FIELD(half.check_count) },
    .write = check_write,
    .read = check_read };

static bool meter_is_valid(const struct record *record)
{
    return record->meter.rules.unit_bytes != 0 && record->meter.rules.advanced_weight != 0;
}

static const struct codec meter_codec = { .fields = { FIELD(time_ms), FIELD(meter.rules.unit_bytes),
                                              FIELD(meter.rules.advanced_weight), FIELD(meter.sent),
                                              FIELD(meter.delivered), FIELD(meter.pulled.plain),
                                              FIELD(meter.pulled.weighted) },
    .is_valid = meter_is_valid };

static bool timer_is_valid(const struct record *record)
{
    return record->timer.index < RECORD_TIMER_INDEXES;
}

static const struct codec timer_codec = { .fields = { FIELD(timer.queue), FIELD(timer.index),
                                              FIELD(timer.link) },
    .is_valid = timer_is_valid };

static const struct codec due_codec = { .fields = {
                                            FIELD(timer_end.page), FIELD(timer_end.number) } };

static const struct codec recall_codec = { .fields = { FIELD(time_ms), FIELD(timer_end.topic),
                                               FIELD(timer_end.page), FIELD(timer_end.number),
                                               FIELD(timer_end.due_ms), FIELD(timer_end.key) } };

static bool dormant_is_valid(const struct record *record)
{
    const struct record_dormant *dormant = &record->dormant;

    return dormant->kind >= RECORD_DORMANT_ADD && dormant->kind <= RECORD_DORMANT_CLEAR &&
           dormant->topic.value < TOPIC_HALF_BIT && dormant->number <= RECORD_TIMER_NUMBER_MAX &&
           (dormant->kind > RECORD_DORMANT_LIVE || dormant->origin != 0) &&
           (dormant->kind != RECORD_DORMANT_CURSOR || dormant->page < SHARDS_PER_INSTANCE_MAX);
}

static const struct codec dormant_codec = {
    .fields = { FIELD(time_ms), FIELD(dormant.kind), FIELD(dormant.topic), FIELD(dormant.page),
        FIELD(dormant.number), FIELD(dormant.origin), FIELD(dormant.key) },
    .is_valid = dormant_is_valid
};

static bool step_is_valid(const struct record *record)
{
    return record->step.kind >= RECORD_STEP_SPOT && record->step.kind <= RECORD_STEP_RETRY;
}

static const struct codec step_codec = { .fields = { FIELD(time_ms), FIELD(step.topic),
                                             FIELD(step.page), FIELD(step.kind),
                                             FIELD(step.position), FIELD(step.next_ms) },
    .is_valid = step_is_valid };

static uint8_t offset_write(UNUSED struct writer *out, const struct record *record)
{
    return record->offset.is_reset ? 2 : 1;
}

static enum status offset_read(UNUSED struct reader *in, uint8_t version, struct record *out)
{
    out->offset.is_reset = version == 2;
    return STATUS_OK;
}

static const struct codec offset_codec = { .fields = { FIELD(time_ms), FIELD(offset.group),
                                               FIELD(offset.topic), FIELD(offset.queue),
                                               FIELD(offset.offset) },
    .write = offset_write,
    .read = offset_read };

static enum status reset_read(UNUSED struct reader *in, UNUSED uint8_t version, struct record *out)
{
    out->offset.is_reset = true;
    return STATUS_OK;
}

static const struct codec reset_codec = { .fields = { FIELD(time_ms), FIELD(offset.group),
                                              FIELD(offset.topic), FIELD(offset.queue),
                                              FIELD(offset.offset) },
    .read = reset_read };

static bool marks_is_valid(const struct record *record)
{
    return record->marks.marks <= RECORD_MARKS_ALL;
}

static const struct codec marks_codec = { .fields = { FIELD(time_ms), FIELD(marks.group),
                                              FIELD(marks.topic), FIELD(marks.queue),
                                              FIELD(marks.marks) },
    .is_valid = marks_is_valid };

static bool reader_is_valid(const struct record *record)
{
    const struct record_reader *reader = &record->reader;

    return reader->queue < QUEUES_MAX && reader->entry.key != 0 && reader->entry.is_admitted <= 1;
}

static const struct codec reader_codec = {
    .fields = { FIELD(time_ms), FIELD(reader.topic), FIELD(reader.queue), FIELD(reader.entry.key),
        FIELD(reader.entry.is_admitted), FIELD(reader.entry.stale_pull),
        FIELD(reader.entry.stale_commit) },
    .is_valid = reader_is_valid
};

static enum status start_read(UNUSED struct reader *in, UNUSED uint8_t version, struct record *out)
{
    out->offset.group.value = 0;
    out->offset.is_reset = false;
    return out->offset.offset <= RECORD_START_OFFSET_MAX ? STATUS_OK : STATUS_INVALID;
}

static const struct codec start_codec = { .fields = { FIELD(time_ms), FIELD(offset.topic),
                                              FIELD(offset.queue), FIELD(offset.offset) },
    .read = start_read };

void record_cursor_encode(struct writer *out, const struct record_cursor *cursor)
{
    const uint64_t numbers[] = { cursor->key, cursor->is_founder, cursor->next, cursor->run_first,
        cursor->run_end, cursor->run_target, cursor->copied_count, cursor->skipped_count,
        cursor->last_time_ms, cursor->last_digest };

    for (size_t i = 0; i < ARRAY_COUNT(numbers); i++)
        writer_varint(out, numbers[i]);
}

enum status record_cursor_decode(struct reader *in, struct record_cursor *out)
{
    uint64_t *const numbers[] = { &out->next, &out->run_first, &out->run_end, &out->run_target,
        &out->copied_count, &out->skipped_count, &out->last_time_ms, &out->last_digest };

    TRY(reader_varint(in, &out->key));
    TRY(read_u32(in, &out->is_founder));
    for (size_t i = 0; i < ARRAY_COUNT(numbers); i++)
        TRY(reader_varint(in, numbers[i]));
    bool is_valid = out->is_founder <= 1 && out->run_first <= out->run_end &&
                    out->run_end <= out->next && out->next <= RECORD_START_OFFSET_MAX &&
                    out->run_target <= 2 * RECORD_START_OFFSET_MAX;
    return is_valid ? STATUS_OK : STATUS_INVALID;
}

static uint8_t cursor_write(struct writer *out, const struct record *record)
{
    record_cursor_encode(out, &record->cursor);
    return RECORD_VERSION;
}

static enum status cursor_read(struct reader *in, UNUSED uint8_t version, struct record *out)
{
    return record_cursor_decode(in, &out->cursor);
}

static const struct codec cursor_codec = { .fields = { FIELD(time_ms), FIELD(cursor.topic),
                                               FIELD(cursor.queue) },
    .write = cursor_write,
    .read = cursor_read };

static void entries_write(struct writer *out, const struct record_consume *consume)
{
    for (uint32_t i = 0; i < consume->count; i++) {
        writer_varint(out, consume->entries[i].offset);
        writer_varint(out, consume->entries[i].attempt);
    }
}

static uint8_t consume_write(struct writer *out, const struct record *record)
{
    const struct record_consume *consume = &record->consume;
    bool is_delivery = record->type == RECORD_DELIVERY;
    bool has_client = is_delivery && consume->client != 0;
    bool has_units = is_delivery && consume->units.plain != 0;
    bool has_receive = has_client && (consume->receive != 0 || has_units);

    ASSERT(consume->count <= RECORD_ENTRIES_MAX);
    if (is_delivery)
        writer_varint(out, consume->next);
    if (record->type != RECORD_ACK)
        writer_varint(out, consume->visible_at_ms);
    if (record->type == RECORD_CUSTODY)
        writer_u8(out, consume->custody);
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
    entries_write(out, consume);
    return has_units ? 4 : has_receive ? 3 : has_client ? 2 : 1;
}

/* What a DELIVERY has more from version 2 on. Each version is written only where it is needed. */
static enum status delivery_read(struct reader *in, uint8_t version, struct record_consume *out)
{
    if (version == 4) {
        TRY(reader_varint(in, &out->units.plain));
        TRY(reader_varint(in, &out->units.weighted));
    }
    TRY(reader_u64_le(in, &out->client));
    if (out->client != 0)
        TRY(reader_varint(in, &out->renew_until_ms));
    if (out->client != 0 && version >= 3)
        TRY(reader_u64_le(in, &out->receive));
    uint64_t brought = version == 4 ? out->units.plain : version == 3 ? out->receive : out->client;
    return brought != 0 ? STATUS_OK : STATUS_INVALID;
}

static enum status consume_read(struct reader *in, uint8_t version, struct record *record)
{
    struct record_consume *out = &record->consume;

    out->next = out->visible_at_ms = out->client = out->renew_until_ms = out->receive = 0;
    out->units = (struct record_units){ 0 };
    out->custody = CUSTODY_PLAIN;
    if (record->type == RECORD_DELIVERY)
        TRY(reader_varint(in, &out->next));
    if (record->type != RECORD_ACK)
        TRY(reader_varint(in, &out->visible_at_ms));
    if (record->type == RECORD_CUSTODY) {
        TRY(reader_u8(in, &out->custody));
        if (out->custody == CUSTODY_PLAIN || out->custody > CUSTODY_FINISHED)
            return STATUS_INVALID;
    }
    if (version > 1)
        TRY(delivery_read(in, version, out));
    TRY(read_count(in, RECORD_ENTRIES_MAX, &out->count));
    for (uint32_t i = 0; i < out->count; i++) {
        TRY(reader_varint(in, &out->entries[i].offset));
        TRY(read_u32(in, &out->entries[i].attempt));
        if (out->entries[i].attempt == 0)
            return STATUS_INVALID;
    }
    return STATUS_OK;
}

static const struct codec consume_codec = { .fields = { FIELD(time_ms), FIELD(consume.group),
                                                FIELD(consume.topic), FIELD(consume.queue) },
    .write = consume_write,
    .read = consume_read };

static_assert(7 * VARINT_BYTES_MAX + RECORD_RUNS_MAX * (8 + VARINT_BYTES_MAX + 2) <=
                  RECORD_SMALL_BYTES_MAX - RECORD_HEADER_BYTES,
    "a LINE is a small record");

static uint8_t line_write(struct writer *out, const struct record *record)
{
    const struct record_line *line = &record->line;
    uint64_t at = line->from;

    ASSERT(line->count <= RECORD_RUNS_MAX);
    writer_varint(out, line->count);
    for (uint32_t i = 0; i < line->count; i++) {
        writer_u64_le(out, line->runs[i].key);
        writer_varint(out, line->runs[i].offset - at);
        writer_varint(out, line->runs[i].count);
        at = line->runs[i].offset + line->runs[i].count;
    }
    return RECORD_VERSION;
}

static enum status line_read(struct reader *in, UNUSED uint8_t version, struct record *record)
{
    struct record_line *out = &record->line;
    uint64_t at = out->from, step;

    TRY(read_count(in, RECORD_RUNS_MAX, &out->count));
    if (out->next < at)
        return STATUS_INVALID;
    for (uint32_t i = 0; i < out->count; i++) {
        struct record_run *run = &out->runs[i];

        TRY(reader_u64_le(in, &run->key));
        TRY(reader_varint(in, &step));
        TRY(read_u32(in, &run->count));
        if (run->count == 0 || run->count > RECORD_RUN_COUNT_MAX || step > out->next - at ||
            run->count > out->next - at - step)
            return STATUS_INVALID;
        run->offset = at + step;
        at = run->offset + run->count;
    }
    return STATUS_OK;
}

static const struct codec line_codec = { .fields = { FIELD(time_ms), FIELD(line.group),
                                             FIELD(line.topic), FIELD(line.queue), FIELD(line.from),
                                             FIELD(line.next) },
    .write = line_write,
    .read = line_read };

static uint8_t batch_write(struct writer *out, const struct record *record)
{
    const struct record_batch *batch = &record->batch;

    ASSERT(batch->count <= RECEIVE_MESSAGES_MAX);
    writer_u64_le(out, batch->key);
    writer_u64_le(out, batch->attempt_id);
    writer_varint(out, batch->count);
    for (uint32_t i = 0; i < batch->count && record->type == RECORD_BATCH; i++)
        writer_varint(out, batch->offsets[i] - (i == 0 ? 0 : batch->offsets[i - 1] + 1));
    return RECORD_VERSION;
}

static enum status batch_read(struct reader *in, UNUSED uint8_t version, struct record *record)
{
    struct record_batch *out = &record->batch;
    uint64_t at = 0, step;

    TRY(reader_u64_le(in, &out->key));
    TRY(reader_u64_le(in, &out->attempt_id));
    TRY(read_u32(in, &out->count));
    if (out->count > RECEIVE_MESSAGES_MAX || (record->type == RECORD_AGAIN && out->count == 0))
        return STATUS_INVALID;
    for (uint32_t i = 0; i < out->count && record->type == RECORD_BATCH; i++) {
        TRY(reader_varint(in, &step));
        if (step >= out->from - at)
            return STATUS_INVALID;
        out->offsets[i] = at + step;
        at += step + 1;
    }
    return STATUS_OK;
}

static const struct codec batch_codec = { .fields = { FIELD(time_ms), FIELD(batch.group),
                                              FIELD(batch.topic), FIELD(batch.queue),
                                              FIELD(batch.from), FIELD(batch.waiting_count) },
    .write = batch_write,
    .read = batch_read };

static const struct codec again_codec = { .fields = { FIELD(time_ms), FIELD(batch.group),
                                              FIELD(batch.topic), FIELD(batch.queue) },
    .write = batch_write,
    .read = batch_read };

static const struct codec release_codec = { .fields = { FIELD(time_ms), FIELD(batch.group),
                                                FIELD(batch.topic), FIELD(batch.queue) } };

static uint8_t filter_write(struct writer *out, const struct record *record)
{
    writer_blob(out, record->filter.encoded);
    return RECORD_VERSION;
}

static enum status filter_read(struct reader *in, UNUSED uint8_t version, struct record *out)
{
    return reader_blob(in, RECORD_LIVE_FILTER_BYTES_MAX, &out->filter.encoded);
}

static const struct codec filter_codec = { .fields = { FIELD(time_ms), FIELD(filter.group),
                                               FIELD(filter.topic), FIELD(filter.id),
                                               FIELD(filter.until_ms) },
    .write = filter_write,
    .read = filter_read };

static uint8_t member_write(struct writer *out, const struct record *record)
{
    writer_blob(out, record->claim.client);
    writer_blob(out, record->claim.description);
    return RECORD_VERSION;
}

static enum status member_read(struct reader *in, UNUSED uint8_t version, struct record *out)
{
    out->claim = (struct record_claim){ .group = out->claim.group };
    TRY(reader_blob(in, MEMBER_CLIENT_BYTES_MAX, &out->claim.client));
    TRY(reader_blob(in, MEMBER_DESCRIPTION_BYTES_MAX, &out->claim.description));
    return out->claim.client.size_bytes > 0 ? STATUS_OK : STATUS_INVALID;
}

static const struct codec member_codec = {
    .fields = { FIELD(time_ms), FIELD(claim.group) }, .write = member_write, .read = member_read
};

static uint8_t lock_write(struct writer *out, const struct record *record)
{
    writer_blob(out, record->claim.client);
    return RECORD_VERSION;
}

static enum status lock_read(struct reader *in, UNUSED uint8_t version, struct record *out)
{
    out->claim.description = BYTES_NONE;
    TRY(reader_blob(in, MEMBER_CLIENT_BYTES_MAX, &out->claim.client));
    return out->claim.topic.value != 0 ? STATUS_OK : STATUS_INVALID;
}

static const struct codec lock_codec = { .fields = { FIELD(time_ms), FIELD(claim.group),
                                             FIELD(claim.topic), FIELD(claim.queue) },
    .write = lock_write,
    .read = lock_read };

static bool wait_is_valid(const struct record *record)
{
    const struct record_wait *wait = &record->wait;

    return wait->kind >= RECORD_WAIT_BEGIN && wait->kind <= RECORD_WAIT_SKIP && wait->bits != 0 &&
           wait->word < UINT64_MAX / 64;
}

static const struct codec wait_codec = { .fields = { FIELD(time_ms), FIELD(wait.group),
                                             FIELD(wait.topic), FIELD(wait.queue), FIELD(wait.kind),
                                             FIELD(wait.word), FIELD(wait.bits) },
    .is_valid = wait_is_valid };

static bool skip_is_valid(const struct record *record)
{
    const struct record_skip *skip = &record->skip;

    return skip->group.value != 0 && skip->topic.value != 0 && skip->kind <= RECORD_SKIP_FILTERED &&
           skip->flags <= RECORD_SKIP_FLAGS_ALL && skip->from <= skip->end &&
           skip->count <= (skip->kind <= RECORD_SKIP_RESET ? skip->end - skip->from : 0);
}

static const struct codec skip_codec = {
    .fields = { FIELD(time_ms), FIELD(skip.group), FIELD(skip.topic), FIELD(skip.queue),
        FIELD(skip.kind), FIELD(skip.flags), FIELD(skip.from), FIELD(skip.end), FIELD(skip.count) },
    .is_valid = skip_is_valid
};

static bool handled_is_valid(const struct record *record)
{
    return topic_is_dead(record->handled.topic) && record->handled.bits != 0;
}

static const struct codec handled_codec = { .fields = { FIELD(time_ms), FIELD(handled.topic),
                                                FIELD(handled.queue), FIELD(handled.word),
                                                FIELD(handled.bits) },
    .is_valid = handled_is_valid };

static const struct field checkpoint_fields[][FIELDS_MAX + 1] = {
    [RECORD_CHECKPOINT_BEGIN] = { FIELD(checkpoint.time_ms), FIELD(checkpoint.raw_bytes),
        FIELD(checkpoint.trim), FIELD(checkpoint.message_count), FIELD(checkpoint.delivery_count) },
    [RECORD_CHECKPOINT_PART] = { FIELD(checkpoint.topic), FIELD(checkpoint.queue),
        FIELD(checkpoint.group) },
    [RECORD_CHECKPOINT_END] = { FIELD(checkpoint.part_count) },
};

static uint8_t checkpoint_write(struct writer *out, const struct record *record)
{
    const struct record_checkpoint *checkpoint = &record->checkpoint;
    bool is_begin = checkpoint->kind == RECORD_CHECKPOINT_BEGIN;
    bool has_meter = is_begin && checkpoint->meter.size_bytes > 0;
    bool has_ids = has_meter || (is_begin && checkpoint->ids.size_bytes > 0);

    ASSERT(checkpoint->kind >= RECORD_CHECKPOINT_BEGIN);
    ASSERT(checkpoint->kind <= RECORD_CHECKPOINT_END);
    writer_u8(out, checkpoint->kind);
    writer_varint(out, checkpoint->id);
    fields_write(out, checkpoint_fields[checkpoint->kind], record);
    if (has_ids)
        writer_blob(out, checkpoint->ids);
    if (has_meter)
        writer_blob(out, checkpoint->meter);
    if (checkpoint->kind == RECORD_CHECKPOINT_PART) {
        writer_u8(out, checkpoint->is_last ? 1 : 0);
        writer_blob(out, checkpoint->content);
    }
    return has_meter ? 3 : has_ids ? 2 : 1;
}

static enum status checkpoint_read(struct reader *in, uint8_t version, struct record *record)
{
    struct record_checkpoint *out = &record->checkpoint;
    uint8_t is_last;

    *out = (struct record_checkpoint){ 0 };
    TRY(reader_u8(in, &out->kind));
    TRY(reader_varint(in, &out->id));
    if (out->kind < RECORD_CHECKPOINT_BEGIN || out->kind > RECORD_CHECKPOINT_END)
        return STATUS_VERSION;
    TRY(fields_read(in, checkpoint_fields[out->kind], record));
    if (out->kind == RECORD_CHECKPOINT_BEGIN && version >= 2)
        TRY(reader_blob(in, RECORD_PART_BYTES_MAX, &out->ids));
    if (out->kind == RECORD_CHECKPOINT_BEGIN && version >= 3)
        TRY(reader_blob(in, RECORD_PART_BYTES_MAX, &out->meter));
    if (out->kind != RECORD_CHECKPOINT_PART)
        return STATUS_OK;
    TRY(reader_u8(in, &is_last));
    out->is_last = is_last == 1;
    return is_last > 1 ? STATUS_INVALID : reader_blob(in, RECORD_PART_BYTES_MAX, &out->content);
}

static const struct codec checkpoint_codec = { .write = checkpoint_write, .read = checkpoint_read };

void record_owner_encode(struct writer *out, const struct record_owner *owner)
{
    writer_varint(out, owner->epoch);
    writer_varint(out, owner->position);
    writer_varint(out, owner->time_ms);
    writer_blob(out, bytes_from_text(owner->name));
}

enum status record_owner_decode(struct reader *in, struct record_owner *out)
{
    struct record_owner owner = { 0 };
    struct bytes name;

    TRY(reader_varint(in, &owner.epoch));
    TRY(reader_varint(in, &owner.position));
    TRY(reader_varint(in, &owner.time_ms));
    TRY(reader_blob(in, sizeof(owner.name) - 1, &name));
    memcpy(owner.name, name.base, name.size_bytes);
    if (strlen(owner.name) != name.size_bytes)
        return STATUS_INVALID;
    *out = owner;
    return STATUS_OK;
}

static uint8_t owner_write(struct writer *out, const struct record *record)
{
    record_owner_encode(out, &record->owner);
    return RECORD_VERSION;
}

static enum status owner_read(struct reader *in, UNUSED uint8_t version, struct record *out)
{
    TRY(record_owner_decode(in, &out->owner));
    return out->owner.epoch != 0 ? STATUS_OK : STATUS_INVALID;
}

static const struct codec owner_codec = {
    .fields = { FIELD(time_ms) }, .write = owner_write, .read = owner_read
};

static uint8_t index_write(struct writer *out, const struct record *record)
{
    record_owner_encode(out, &record->index.owner);
    writer_blob(out, record->index.filter);
    return RECORD_VERSION;
}

static enum status index_read(struct reader *in, UNUSED uint8_t version, struct record *out)
{
    TRY(record_owner_decode(in, &out->index.owner));
    TRY(reader_blob(in, RECORD_FILTER_BYTES_MAX, &out->index.filter));
    return out->index.filter.size_bytes % RECORD_FILTER_LINE_BYTES == 0 ? STATUS_OK
                                                                        : STATUS_INVALID;
}

static const struct codec index_codec = {
    .fields = { FIELD(time_ms), FIELD(index.previous) }, .write = index_write, .read = index_read
};

static const struct codec resend_codec = { .fields = { FIELD(move.group), FIELD(move.queue),
                                               FIELD(move.offset) } };

static uint8_t pages_write(struct writer *out, const struct record *record)
{
    writer_blob(out, record->pages);
    return RECORD_VERSION;
}

static enum status pages_read(struct reader *in, UNUSED uint8_t version, struct record *out)
{
    return reader_blob(in, RECORD_PAGES_BYTES_MAX, &out->pages);
}

static const struct codec pages_codec = {
    .fields = { FIELD(time_ms) }, .write = pages_write, .read = pages_read
};

static enum status hint_read(struct reader *in, UNUSED uint8_t version, struct record *out)
{
    return reader_blob(in, RECORD_HINT_BYTES_MAX, &out->pages);
}

static const struct codec hint_codec = {
    .fields = { FIELD(time_ms) }, .write = pages_write, .read = hint_read
};

/* ---- any record ------------------------------------------------------------------------------ */

static const struct {
    const struct codec *codec;
    bool has_message;
    uint8_t formats[1 + VERSIONS_MAX]; /* by version; 0: there is no such version */
} types[] = {
#define RECORD(number, NAME, codec, fold, has_message, ...)                                        \
    [number] = { &codec##_codec, has_message, { 0, __VA_ARGS__ } },
#include "net/proto/record.def"
#undef RECORD
};

uint32_t record_format(const struct record_frame *frame)
{
    bool is_listed = frame->type < ARRAY_COUNT(types) && frame->version <= VERSIONS_MAX;

    return is_listed ? types[frame->type].formats[frame->version] : 0;
}

bool record_has_message(enum record_type type)
{
    return types[type].has_message;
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
    if (record_format(&frame) == 0 || reserved != 0)
        return STATUS_VERSION;
    TRY(reader_bytes(&probe, size_bytes, &frame.body));
    frame.size_bytes = RECORD_HEADER_BYTES + frame.body.size_bytes;
    *in = probe;
    *out = frame;
    return STATUS_OK;
}

size_t record_bytes(const struct record *record)
{
    const struct record_checkpoint *checkpoint = &record->checkpoint;

    if (types[record->type].has_message)
        return record_message_bytes(&record->message) + RECORD_MOVE_BYTES_MAX;
    if (record->type == RECORD_INDEX)
        return RECORD_SMALL_BYTES_MAX + record->index.filter.size_bytes;
    if (record->type == RECORD_FILTER)
        return RECORD_SMALL_BYTES_MAX + record->filter.encoded.size_bytes;
    if (record->type == RECORD_MEMBER)
        return RECORD_SMALL_BYTES_MAX + record->claim.description.size_bytes;
    if (record->type == RECORD_PAGES || record->type == RECORD_FOOTPRINT ||
        (record->type >= RECORD_RUNS && record->type <= RECORD_ACCOUNTS))
        return RECORD_SMALL_BYTES_MAX + record->pages.size_bytes;
    if (record->type == RECORD_CHECKPOINT)
        return RECORD_SMALL_BYTES_MAX + checkpoint->content.size_bytes +
               checkpoint->ids.size_bytes + checkpoint->meter.size_bytes;
    return record->type == RECORD_METER ? RECORD_METER_BYTES_MAX : RECORD_SMALL_BYTES_MAX;
}

/* Of the record that was written from `at` on: size and version are known only behind its body. */
static void header_write(struct writer *out, size_t at, enum record_type type, uint8_t version)
{
    if (out->failed)
        return;
    struct writer header = writer_make(out->base + at, RECORD_HEADER_BYTES);
    writer_u32_le(&header, (uint32_t)(out->used_bytes - at - RECORD_HEADER_BYTES));
    writer_u8(&header, (uint8_t)type);
    writer_u8(&header, version);
    writer_u16_le(&header, 0);
}

void record_encode(struct writer *out, const struct record *record)
{
    const struct codec *codec = types[record->type].codec;
    size_t at = out->used_bytes;

    (void)writer_reserve(out, RECORD_HEADER_BYTES);
    fields_write(out, codec->fields, record);
    uint8_t version = codec->write == NULL ? RECORD_VERSION : codec->write(out, record);
    if (types[record->type].has_message) {
        record_message_write(out, &record->message);
        if (record->message.classic.serial != 0)
            version = CLASSIC_VERSION;
    }
    header_write(out, at, record->type, version);
}

static_assert(RECORD_ENTRIES_MAX < 0x80, "a count of entries is one byte");

bool record_join_ack(struct writer *out, const struct record *ack)
{
    uint8_t fields[4 * VARINT_BYTES_MAX];
    struct writer wanted = writer_make(fields, sizeof(fields));

    ASSERT(ack->type == RECORD_ACK);
    if (out->base[sizeof(uint32_t)] != RECORD_ACK)
        return false;
    fields_write(&wanted, consume_codec.fields, ack);
    size_t count_at = RECORD_HEADER_BYTES + wanted.used_bytes;
    if (count_at >= out->used_bytes ||
        memcmp(out->base + RECORD_HEADER_BYTES, fields, wanted.used_bytes) != 0 ||
        out->base[count_at] + ack->consume.count > RECORD_ENTRIES_MAX)
        return false;
    out->base[count_at] += (uint8_t)ack->consume.count;
    entries_write(out, &ack->consume);
    header_write(out, 0, RECORD_ACK, RECORD_VERSION);
    return true;
}

void record_message_encode(struct writer *out, const struct record_message *message)
{
    size_t at = out->used_bytes;

    (void)writer_reserve(out, RECORD_HEADER_BYTES);
    record_message_write(out, message);
    header_write(out, at, RECORD_MESSAGE, record_message_version(message));
}

/* All that stands before its message; *rest is what follows. */
static enum status head_read(
    const struct record_frame *frame, struct record *out, struct bytes *rest)
{
    const struct codec *codec = types[frame->type].codec;
    struct reader in = { frame->body };

    out->type = (enum record_type)frame->type;
    out->time_ms = 0;
    TRY(fields_read(&in, codec->fields, out));
    if (codec->read != NULL)
        TRY(codec->read(&in, frame->version, out));
    *rest = in.rest;
    return codec->is_valid == NULL || codec->is_valid(out) ? STATUS_OK : STATUS_INVALID;
}

enum status record_decode(const struct record_frame *frame, struct record *out)
{
    struct bytes rest;

    TRY(head_read(frame, out, &rest));
    if (types[frame->type].has_message)
        return record_message_peek(rest, &out->message);
    return rest.size_bytes == 0 ? STATUS_OK : STATUS_INVALID;
}

enum status record_message_body(const struct record_frame *frame, struct bytes *out)
{
    struct record record;

    if (frame->type == RECORD_MESSAGE) { /* nothing stands before it */
        *out = frame->body;
        return STATUS_OK;
    }
    return types[frame->type].has_message ? head_read(frame, &record, out) : STATUS_INVALID;
}
