/* Little endian, in the order of the structs; counts stand before what they count. A reader leaves
 * what it does not know at the end. */
#include "net/proto/shard_report.h"

#include "base/assert.h"
#include "net/proto/fields.h"

static const struct fields_entry report_fields[] = {
    FIXED_FIELD(shard_report, shard, 8),
    FIXED_FIELD(shard_report, epoch, 8),
    FIXED_FIELD(shard_report, state, 1),
    NONZERO_FIELD(shard_report, has_more),
    FIXED_FIELD(shard_report, loss_count, 1),
};

static const struct fields_entry loss_fields[] = {
    FIXED_FIELD(shard_report_loss, segment.shard, 8),
    FIXED_FIELD(shard_report_loss, segment.epoch, 8),
    FIXED_FIELD(shard_report_loss, segment.seq, 4),
    FIXED_FIELD(shard_report_loss, base, 8),
    NONZERO_FIELD(shard_report_loss, is_open),
    FIXED_FIELD(shard_report_loss, first, 8),
    FIXED_FIELD(shard_report_loss, end, 8),
    FIXED_FIELD(shard_report_loss, replica_count, 1),
};

static void replica_encode(struct writer *out, const struct shard_report_replica *replica)
{
    writer_copy(out, replica->node.bytes, sizeof(replica->node.bytes));
    writer_u8(out, (uint8_t)(replica->is_there | (unsigned)replica->is_removed << 1));
    writer_u8(out, replica->health);
    writer_u64_le(out, replica->length);
}

static MUST_USE enum status replica_decode(struct reader *in, struct shard_report_replica *out)
{
    uint8_t flags;

    TRY(reader_copy(in, out->node.bytes, sizeof(out->node.bytes)));
    TRY(reader_u8(in, &flags));
    TRY(reader_u8(in, &out->health));
    out->is_there = (flags & 1u) != 0;
    out->is_removed = (flags & 2u) != 0;
    return reader_u64_le(in, &out->length);
}

static void loss_encode(struct writer *out, const struct shard_report_loss *loss)
{
    ASSERT(loss->replica_count <= REPLICAS_MAX);
    fields_encode(out, FIELDS(loss_fields), loss);
    for (uint8_t i = 0; i < loss->replica_count; i++)
        replica_encode(out, &loss->replicas[i]);
}

static MUST_USE enum status loss_decode(struct reader *in, struct shard_report_loss *out)
{
    TRY(fields_decode(in, FIELDS(loss_fields), out));
    if (out->replica_count > REPLICAS_MAX || out->end < out->first)
        return STATUS_INVALID;
    for (uint8_t i = 0; i < out->replica_count; i++)
        TRY(replica_decode(in, &out->replicas[i]));
    return STATUS_OK;
}

void shard_report_encode(struct writer *out, const struct shard_report *report)
{
    ASSERT(report->loss_count <= SHARD_REPORT_LOSSES_MAX);
    fields_encode(out, FIELDS(report_fields), report);
    for (uint8_t i = 0; i < report->loss_count; i++)
        loss_encode(out, &report->losses[i]);
    if (report->is_stalled)
        writer_u8(out, 1);
}

enum status shard_report_decode(struct bytes in, struct shard_report *out)
{
    struct reader rest = { in };
    struct shard_report report = { 0 };

    TRY(fields_decode(&rest, FIELDS(report_fields), &report));
    if (report.loss_count > SHARD_REPORT_LOSSES_MAX || report.state < SHARD_REPORT_SERVES)
        return STATUS_INVALID;
    if (report.state > SHARD_REPORT_DIFFERS)
        return STATUS_VERSION;
    for (uint8_t i = 0; i < report.loss_count; i++)
        TRY(loss_decode(&rest, &report.losses[i]));
    report.is_stalled = reader_left(&rest) > 0 && rest.rest.base[0] == 1;
    *out = report;
    return STATUS_OK;
}
