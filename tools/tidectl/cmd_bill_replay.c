/* An hour once more, from the blocks that storage nodes hold. */
#include <inttypes.h>

#include "base/compress.h"
#include "meta/billing/core/recount.h"
#include "net/proto/storage_rpc.h"
#include "tools/tidectl/cmd_bill.h"

#define READ_BYTES (1u << 20)
#define TRIES_MAX  3u /* rounds over all replicas, with a newer view each */

bool cmd_bill_is_retained(const struct cmd_bill *bill)
{
    for (uint32_t i = 0; i < bill->hour.range_count; i++) {
        const struct ledger_range *range = &bill->hour.ranges[i];
        const struct meta_row *row = NULL;

        do
            row = tool_view_next(&bill->meta.view, META_TABLE_SHARD, row);
        while (row != NULL && row->shard.id.value != range->shard);
        if (row == NULL || row->shard.trim > range->from)
            return false;
    }
    return true;
}

static bool segment_at(
    const struct tool_view *view, uint64_t shard, uint64_t position, struct meta_segment *out)
{
    const struct meta_row *row = NULL;

    while ((row = tool_view_next(view, META_TABLE_SEGMENT, row)) != NULL) {
        *out = row->segment;
        if (out->id.shard.value == shard && position >= out->base &&
            (out->state == META_SEGMENT_OPEN || position - out->base < out->length))
            return true;
    }
    return false;
}

static enum status count_block(struct cmd_bill *bill, const struct block_header *header,
    struct bytes block, struct recount_block *out)
{
    struct mem *mem = bill->meta.tool->mem;
    struct bytes payload = bytes_make(block.base + BLOCK_HEADER_BYTES, header->payload_bytes);

    if (header->codec == BLOCK_CODEC_NONE)
        return recount_block(payload, out);
    if (bill->compress == NULL)
        bill->compress = compress_create(mem);
    uint8_t *raw = (uint8_t *)mem_alloc(mem, header->raw_bytes + 1);
    enum status status = compress_decode(bill->compress, payload, raw, header->raw_bytes);
    if (status == STATUS_OK)
        status = recount_block(bytes_make(raw, header->raw_bytes), out);
    mem_free(mem, raw);
    return status;
}

/* One answer of a replica; *position moves over what was counted. */
static enum status read_some(struct cmd_bill *bill, struct recount *recount,
    const struct ledger_range *range, const struct meta_segment *segment, uint8_t replica,
    uint64_t *position)
{
    struct storage_read_request request = { segment->id, *position - segment->base, READ_BYTES };
    uint64_t end = segment->state == META_SEGMENT_OPEN
                       ? range->to
                       : u64_min(range->to, segment->base + segment->length);
    uint8_t payload[64];
    struct writer out = writer_make(payload, sizeof(payload));
    struct storage_read_result result;
    struct reader in;

    storage_read_encode(&out, &request);
    TRY(cmd_bill_call(
        bill, segment->replicas[replica], STORAGE_READ, writer_slice(&out), &in.rest));
    TRY(storage_read_result_decode(&in, &result));
    for (uint32_t i = 0; i < result.count && *position < end; i++) {
        struct block_header header;
        struct recount_block block;
        size_t block_bytes;

        TRY(block_verify(result.blocks, &header, &block_bytes));
        if (!segment_equal(header.segment, segment->id) || header.base + header.index != *position)
            return STATUS_CORRUPT;
        TRY(count_block(bill, &header, result.blocks, &block));
        recount_add(recount, range, (*position)++, &block);
        result.blocks =
            bytes_make(result.blocks.base + block_bytes, result.blocks.size_bytes - block_bytes);
    }
    return result.count > 0 ? STATUS_OK : STATUS_CORRUPT;
}

static int replay_range(
    struct cmd_bill *bill, struct recount *recount, const struct ledger_range *range)
{
    uint64_t position = range->from;
    uint32_t try_count = 0;

    while (position < range->to) {
        enum status status = STATUS_NOT_FOUND;
        struct meta_segment segment;
        bool has_segment = segment_at(&bill->meta.view, range->shard, position, &segment);

        for (uint8_t i = 0; has_segment && i < segment.replica_count && status != STATUS_OK; i++)
            status = read_some(bill, recount, range, &segment, i, &position);
        try_count = status == STATUS_OK ? 0 : try_count + 1;
        if (try_count == TRIES_MAX)
            return tool_fail(TOOL_UNREACHABLE, "bill", "tidectl cluster status shows who is there",
                "no storage node gives block %" PRIu64 " of shard %" PRIu64 ": %s", position,
                range->shard, status_text(status));
        int code = status == STATUS_OK ? TOOL_DONE : tool_meta_look(&bill->meta, "bill");
        if (code != TOOL_DONE)
            return code;
    }
    return TOOL_DONE;
}

int cmd_bill_replay(struct cmd_bill *bill, struct rate_bill *out)
{
    struct recount recount;
    /* A view that is newer than the ranges: an open segment may hold blocks behind its seal. */
    int code = bill->hour.range_count == 0 ? TOOL_DONE : tool_meta_look(&bill->meta, "bill");

    recount_begin(&recount, bill->meta.tool->mem, &bill->hour);
    for (uint32_t i = 0; i < bill->hour.range_count && code == TOOL_DONE; i++)
        code = replay_range(bill, &recount, &bill->hour.ranges[i]);
    recount_end(&recount, out);
    return code;
}
