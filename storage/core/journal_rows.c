/* Rows of the TABLE and FOOTER entries: layout in journal_format.h. */
#include "storage/core/journal_format.h"

static void row_segment_encode(struct writer *out, struct segment_id id)
{
    writer_u64_le(out, id.shard.value);
    writer_u64_le(out, id.epoch);
    writer_u32_le(out, id.seq);
}

static MUST_USE enum status row_segment_decode(struct reader *in, struct segment_id *out)
{
    TRY(reader_u64_le(in, &out->shard.value));
    TRY(reader_u64_le(in, &out->epoch));
    return reader_u32_le(in, &out->seq);
}

static MUST_USE enum status row_flag_decode(struct reader *in, bool *out)
{
    uint8_t value;

    TRY(reader_u8(in, &value));
    if (value > 1)
        return STATUS_INVALID;
    *out = value == 1;
    return STATUS_OK;
}

void journal_rows_table_encode(struct writer *out, const struct journal_table *table)
{
    writer_u8(out, table->is_unverified);
    writer_u32_le(out, table->volume_count);
    writer_u32_le(out, table->fence_count);
    writer_u32_le(out, table->segment_count);
}

enum status journal_rows_table_decode(struct reader *in, struct journal_table *out)
{
    TRY(row_flag_decode(in, &out->is_unverified));
    TRY(reader_u32_le(in, &out->volume_count));
    TRY(reader_u32_le(in, &out->fence_count));
    TRY(reader_u32_le(in, &out->segment_count));
    uint64_t wanted = (uint64_t)out->volume_count * JOURNAL_VOLUME_ROW_BYTES +
                      (uint64_t)out->fence_count * JOURNAL_FENCE_ROW_BYTES +
                      (uint64_t)out->segment_count * JOURNAL_SEGMENT_ROW_BYTES;
    return wanted == reader_left(in) ? STATUS_OK : STATUS_INVALID;
}

void journal_rows_volume_encode(struct writer *out, const struct journal_volume_row *row)
{
    writer_u32_le(out, row->number);
    writer_u64_le(out, row->generation);
    writer_copy(out, row->volume.bytes, sizeof(row->volume.bytes));
    writer_u64_le(out, row->bytes);
    writer_u64_le(out, row->footer_position);
    writer_u32_le(out, row->footer_bytes);
}

enum status journal_rows_volume_decode(struct reader *in, struct journal_volume_row *out)
{
    TRY(reader_u32_le(in, &out->number));
    TRY(reader_u64_le(in, &out->generation));
    TRY(reader_copy(in, out->volume.bytes, sizeof(out->volume.bytes)));
    TRY(reader_u64_le(in, &out->bytes));
    TRY(reader_u64_le(in, &out->footer_position));
    return reader_u32_le(in, &out->footer_bytes);
}

void journal_rows_fence_encode(struct writer *out, const struct journal_fence_row *row)
{
    writer_u64_le(out, row->shard.value);
    writer_u64_le(out, row->epoch);
    writer_copy(out, row->owner.node.bytes, sizeof(row->owner.node.bytes));
    writer_u64_le(out, row->owner.incarnation);
}

enum status journal_rows_fence_decode(struct reader *in, struct journal_fence_row *out)
{
    TRY(reader_u64_le(in, &out->shard.value));
    TRY(reader_u64_le(in, &out->epoch));
    TRY(reader_copy(in, out->owner.node.bytes, sizeof(out->owner.node.bytes)));
    return reader_u64_le(in, &out->owner.incarnation);
}

void journal_rows_segment_encode(struct writer *out, const struct journal_segment_row *row)
{
    row_segment_encode(out, row->segment);
    writer_u64_le(out, row->base);
    writer_u8(out, row->replica_count);
    for (unsigned i = 0; i < REPLICAS_MAX; i++)
        writer_copy(out, row->replicas[i].bytes, sizeof(row->replicas[i].bytes));
    writer_u64_le(out, row->first);
    writer_u32_le(out, row->first_chain);
    writer_u64_le(out, row->length);
    writer_u32_le(out, row->chain);
    writer_u64_le(out, row->suspect_length);
    writer_u64_le(out, row->lac);
    writer_u64_le(out, row->sealed_length);
    writer_u64_le(out, row->seal_index);
    writer_u8(out, row->health);
    writer_u8(out, row->is_cut);
}

enum status journal_rows_segment_decode(struct reader *in, struct journal_segment_row *out)
{
    TRY(row_segment_decode(in, &out->segment));
    TRY(reader_u64_le(in, &out->base));
    TRY(reader_u8(in, &out->replica_count));
    for (unsigned i = 0; i < REPLICAS_MAX; i++)
        TRY(reader_copy(in, out->replicas[i].bytes, sizeof(out->replicas[i].bytes)));
    TRY(reader_u64_le(in, &out->first));
    TRY(reader_u32_le(in, &out->first_chain));
    TRY(reader_u64_le(in, &out->length));
    TRY(reader_u32_le(in, &out->chain));
    TRY(reader_u64_le(in, &out->suspect_length));
    TRY(reader_u64_le(in, &out->lac));
    TRY(reader_u64_le(in, &out->sealed_length));
    TRY(reader_u64_le(in, &out->seal_index));
    TRY(reader_u8(in, &out->health));
    TRY(row_flag_decode(in, &out->is_cut));
    if (out->replica_count > REPLICAS_MAX || out->health > 2 || out->first > out->length)
        return STATUS_INVALID;
    return STATUS_OK;
}

void journal_rows_footer_encode(struct writer *out, const struct journal_footer *footer)
{
    writer_u32_le(out, footer->next_number);
    writer_u64_le(out, footer->next_generation);
    writer_copy(out, footer->next_volume.bytes, sizeof(footer->next_volume.bytes));
    writer_u32_le(out, footer->run_count);
}

enum status journal_rows_footer_decode(struct reader *in, struct journal_footer *out)
{
    TRY(reader_u32_le(in, &out->next_number));
    TRY(reader_u64_le(in, &out->next_generation));
    TRY(reader_copy(in, out->next_volume.bytes, sizeof(out->next_volume.bytes)));
    TRY(reader_u32_le(in, &out->run_count));
    return out->run_count > reader_left(in) / JOURNAL_RUN_BYTES ? STATUS_INVALID : STATUS_OK;
}

void journal_rows_run_encode(struct writer *out, const struct journal_run *run)
{
    row_segment_encode(out, run->segment);
    writer_u64_le(out, run->first);
    writer_u32_le(out, run->count);
}

enum status journal_rows_run_decode(struct reader *in, struct journal_run *out)
{
    TRY(row_segment_decode(in, &out->segment));
    TRY(reader_u64_le(in, &out->first));
    TRY(reader_u32_le(in, &out->count));
    if (out->count > reader_left(in) / JOURNAL_RUN_ITEM_BYTES)
        return STATUS_INVALID;
    return out->first > UINT64_MAX - out->count ? STATUS_INVALID : STATUS_OK;
}

void journal_rows_run_item_encode(struct writer *out, const struct journal_run_item *item)
{
    writer_u32_le(out, item->position);
    writer_u32_le(out, item->bytes);
    writer_u32_le(out, item->chain);
}

enum status journal_rows_run_item_decode(struct reader *in, struct journal_run_item *out)
{
    TRY(reader_u32_le(in, &out->position));
    TRY(reader_u32_le(in, &out->bytes));
    return reader_u32_le(in, &out->chain);
}
