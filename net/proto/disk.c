/* See disk.h. */
#include "net/proto/disk.h"

void disk_pull_encode(struct writer *out, const struct disk_pull *pull)
{
    storage_read_encode(out, &pull->read);
    writer_u64_le(out, pull->rate);
}

enum status disk_pull_decode(struct bytes in, struct disk_pull *out)
{
    struct reader rest = { in };
    struct disk_pull pull;

    TRY(storage_read_decode(&rest, &pull.read));
    TRY(reader_u64_le(&rest, &pull.rate));
    if (reader_left(&rest) != 0 || pull.rate < DISK_PULL_RATE_MIN ||
        pull.read.bytes_max > DISK_PULL_BYTES_MAX)
        return STATUS_INVALID;
    *out = pull;
    return STATUS_OK;
}

void disk_pull_item_encode(struct writer *out, const struct disk_pull_item *item)
{
    writer_u32_le(out, item->total_bytes);
    writer_u64_le(out, item->sent_ns);
    writer_bytes(out, item->part);
}

enum status disk_pull_item_decode(struct bytes in, struct disk_pull_item *out)
{
    struct reader rest = { in };
    struct disk_pull_item item;

    TRY(reader_u32_le(&rest, &item.total_bytes));
    TRY(reader_u64_le(&rest, &item.sent_ns));
    item.part = rest.rest;
    if (item.total_bytes > BLOCK_BYTES_MAX || item.part.size_bytes == 0 ||
        item.part.size_bytes > item.total_bytes)
        return STATUS_INVALID;
    *out = item;
    return STATUS_OK;
}

void disk_scrub_encode(struct writer *out, const struct disk_scrub *scrub)
{
    writer_u8(out, scrub->action);
    writer_segment(out, scrub->segment);
    writer_u64_le(out, scrub->index);
}

enum status disk_scrub_decode(struct bytes in, struct disk_scrub *out)
{
    struct reader rest = { in };
    struct disk_scrub scrub;

    TRY(reader_u8(&rest, &scrub.action));
    TRY(reader_segment(&rest, &scrub.segment));
    TRY(reader_u64_le(&rest, &scrub.index));
    if (reader_left(&rest) != 0 || scrub.action > DISK_INJECT)
        return STATUS_INVALID;
    *out = scrub;
    return STATUS_OK;
}

void disk_pass_encode(struct writer *out, const struct disk_pass *pass)
{
    writer_u64_le(out, pass->number);
    writer_u64_le(out, pass->started_ms);
    writer_u64_le(out, pass->ended_ms);
    writer_u64_le(out, pass->checked_bytes);
    writer_u64_le(out, pass->total_bytes);
    writer_u64_le(out, pass->bad_blocks);
    writer_u64_le(out, pass->mended_blocks);
    writer_u64_le(out, pass->lost_blocks);
    writer_u64_le(out, pass->is_asked);
}

enum status disk_pass_decode(struct reader *in, struct disk_pass *out)
{
    struct disk_pass pass;

    TRY(reader_u64_le(in, &pass.number));
    TRY(reader_u64_le(in, &pass.started_ms));
    TRY(reader_u64_le(in, &pass.ended_ms));
    TRY(reader_u64_le(in, &pass.checked_bytes));
    TRY(reader_u64_le(in, &pass.total_bytes));
    TRY(reader_u64_le(in, &pass.bad_blocks));
    TRY(reader_u64_le(in, &pass.mended_blocks));
    TRY(reader_u64_le(in, &pass.lost_blocks));
    TRY(reader_u64_le(in, &pass.is_asked));
    *out = pass;
    return STATUS_OK;
}

void disk_state_encode(struct writer *out, const struct disk_state *state)
{
    writer_u64_le(out, state->is_failed);
    writer_u64_le(out, state->bad_segments);
    writer_u64_le(out, state->short_segments);
    writer_u64_le(out, state->incoming_segments);
    disk_pass_encode(out, &state->running);
    disk_pass_encode(out, &state->last);
}

enum status disk_state_decode(struct bytes in, struct disk_state *out)
{
    struct reader rest = { in };
    struct disk_state state;

    TRY(reader_u64_le(&rest, &state.is_failed));
    TRY(reader_u64_le(&rest, &state.bad_segments));
    TRY(reader_u64_le(&rest, &state.short_segments));
    TRY(reader_u64_le(&rest, &state.incoming_segments));
    TRY(disk_pass_decode(&rest, &state.running));
    TRY(disk_pass_decode(&rest, &state.last));
    *out = state;
    return STATUS_OK;
}

void disk_lack_encode(struct writer *out, const struct disk_lack *lack)
{
    writer_segment(out, lack->segment);
    writer_u64_le(out, lack->index);
}

enum status disk_lack_decode(struct reader *in, struct disk_lack *out)
{
    struct disk_lack lack;

    TRY(reader_segment(in, &lack.segment));
    TRY(reader_u64_le(in, &lack.index));
    *out = lack;
    return STATUS_OK;
}
