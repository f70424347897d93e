/* The bytes of storage_rpc.h. A status is its number as u32; one that we do not know is refused. */
#include "net/proto/storage_rpc.h"

#include "base/assert.h"

void storage_replicas_encode(struct writer *out, uint8_t count, const struct uuid *replicas)
{
    ASSERT(count <= REPLICAS_MAX);
    writer_u8(out, count);
    for (unsigned i = 0; i < count; i++)
        writer_uuid(out, replicas[i]);
}

enum status storage_replicas_decode(
    struct reader *in, uint8_t *count, struct uuid replicas[REPLICAS_MAX])
{
    uint8_t given;

    TRY(reader_u8(in, &given));
    if (given > REPLICAS_MAX)
        return STATUS_INVALID;
    for (unsigned i = 0; i < given; i++)
        TRY(reader_uuid(in, &replicas[i]));
    *count = given;
    return STATUS_OK;
}

static MUST_USE enum status status_decode(struct reader *in, enum status *out)
{
    uint32_t value;

    TRY(reader_u32_le(in, &value));
    if (value >= STATUS_COUNT)
        return STATUS_INVALID;
    *out = status_from_u32(value);
    return STATUS_OK;
}

enum status storage_health_decode(struct reader *in, uint8_t *out)
{
    uint8_t value;

    TRY(reader_u8(in, &value));
    if (value > STORAGE_CORRUPT)
        return STATUS_INVALID;
    *out = value;
    return STATUS_OK;
}

void storage_parts_encode_begin(struct writer *out, uint16_t part_count)
{
    writer_u16_le(out, part_count);
}

enum status storage_parts_decode_begin(struct reader *in, uint16_t *part_count)
{
    uint16_t count;

    TRY(reader_u16_le(in, &count));
    if (count == 0 || count > STORAGE_PARTS_MAX)
        return STATUS_INVALID;
    *part_count = count;
    return STATUS_OK;
}

void storage_append_encode_part(struct writer *out, const struct storage_append_part *part)
{
    writer_segment(out, part->segment);
    writer_owner(out, part->owner);
    writer_u64_le(out, part->epoch);
    writer_u64_le(out, part->first);
    writer_u32_le(out, part->count);
    writer_u64_le(out, part->lac);
    writer_u64_le(out, part->base);
    writer_u32_le(out, part->chain_prev);
    storage_replicas_encode(out, part->replica_count, part->replicas);
    writer_u32_le(out, (uint32_t)part->blocks.size_bytes);
    writer_bytes(out, part->blocks);
}

enum status storage_append_decode_part(struct reader *in, struct storage_append_part *out)
{
    struct storage_append_part part = { 0 };
    uint32_t blocks_bytes;

    TRY(reader_segment(in, &part.segment));
    TRY(reader_owner(in, &part.owner));
    TRY(reader_u64_le(in, &part.epoch));
    TRY(reader_u64_le(in, &part.first));
    TRY(reader_u32_le(in, &part.count));
    TRY(reader_u64_le(in, &part.lac));
    TRY(reader_u64_le(in, &part.base));
    TRY(reader_u32_le(in, &part.chain_prev));
    TRY(storage_replicas_decode(in, &part.replica_count, part.replicas));
    TRY(reader_u32_le(in, &blocks_bytes));
    if (blocks_bytes > APPEND_BYTES_MAX)
        return STATUS_TOO_LARGE;
    TRY(reader_bytes(in, blocks_bytes, &part.blocks));
    /* Fewer bytes than headers, or none that are counted: a lie. */
    if (part.count > blocks_bytes / BLOCK_HEADER_BYTES || (part.count == 0 && blocks_bytes > 0))
        return STATUS_INVALID;
    if (part.first > UINT64_MAX - part.count)
        return STATUS_INVALID;
    *out = part;
    return STATUS_OK;
}

void storage_append_result_encode(struct writer *out, const struct storage_append_result *result)
{
    writer_u32_le(out, (uint32_t)result->status);
    writer_segment(out, result->segment);
    writer_u64_le(out, result->durable_length);
    writer_u64_le(out, result->epoch);
    writer_u8(out, result->health);
    writer_u8(out, result->is_nearly_full);
}

enum status storage_append_result_decode(struct reader *in, struct storage_append_result *out)
{
    struct storage_append_result result;

    TRY(status_decode(in, &result.status));
    TRY(reader_segment(in, &result.segment));
    TRY(reader_u64_le(in, &result.durable_length));
    TRY(reader_u64_le(in, &result.epoch));
    TRY(storage_health_decode(in, &result.health));
    TRY(reader_flag(in, &result.is_nearly_full));
    *out = result;
    return STATUS_OK;
}

void storage_fence_encode_part(struct writer *out, const struct storage_fence_part *part)
{
    writer_u64_le(out, part->shard.value);
    writer_u64_le(out, part->epoch);
    writer_owner(out, part->owner);
    writer_u8(out, part->has_segment);
    writer_segment(out, part->segment);
    writer_u64_le(out, part->base);
    storage_replicas_encode(out, part->replica_count, part->replicas);
}

enum status storage_fence_decode_part(struct reader *in, struct storage_fence_part *out)
{
    struct storage_fence_part part = { 0 };

    TRY(reader_u64_le(in, &part.shard.value));
    TRY(reader_u64_le(in, &part.epoch));
    TRY(reader_owner(in, &part.owner));
    TRY(reader_flag(in, &part.has_segment));
    TRY(reader_segment(in, &part.segment));
    TRY(reader_u64_le(in, &part.base));
    TRY(storage_replicas_decode(in, &part.replica_count, part.replicas));
    if (part.has_segment && part.segment.shard.value != part.shard.value)
        return STATUS_INVALID;
    *out = part;
    return STATUS_OK;
}

void storage_fence_result_encode(struct writer *out, const struct storage_fence_result *result)
{
    writer_u32_le(out, (uint32_t)result->status);
    writer_u64_le(out, result->shard.value);
    writer_u64_le(out, result->epoch);
    writer_u64_le(out, result->durable_length);
    writer_u64_le(out, result->suspect_length);
    writer_u32_le(out, result->chain);
    writer_u64_le(out, result->lac_hint);
    writer_u8(out, result->health);
    writer_u8(out, result->cut_at_boot);
}

enum status storage_fence_result_decode(struct reader *in, struct storage_fence_result *out)
{
    struct storage_fence_result result;

    TRY(status_decode(in, &result.status));
    TRY(reader_u64_le(in, &result.shard.value));
    TRY(reader_u64_le(in, &result.epoch));
    TRY(reader_u64_le(in, &result.durable_length));
    TRY(reader_u64_le(in, &result.suspect_length));
    TRY(reader_u32_le(in, &result.chain));
    TRY(reader_u64_le(in, &result.lac_hint));
    TRY(storage_health_decode(in, &result.health));
    TRY(reader_flag(in, &result.cut_at_boot));
    if (result.suspect_length < result.durable_length)
        return STATUS_INVALID;
    *out = result;
    return STATUS_OK;
}

void storage_read_encode(struct writer *out, const struct storage_read_request *request)
{
    writer_segment(out, request->segment);
    writer_u64_le(out, request->index);
    writer_u32_le(out, request->bytes_max);
}

enum status storage_read_decode(struct reader *in, struct storage_read_request *out)
{
    struct storage_read_request request;

    TRY(reader_segment(in, &request.segment));
    TRY(reader_u64_le(in, &request.index));
    TRY(reader_u32_le(in, &request.bytes_max));
    *out = request;
    return STATUS_OK;
}

void storage_read_many_encode(struct writer *out, const struct storage_read_many_request *request)
{
    ASSERT(request->count <= STORAGE_READ_MANY_MAX);
    writer_segment(out, request->segment);
    writer_u32_le(out, request->bytes_max);
    writer_u8(out, request->count);
    for (uint32_t i = 0; i < request->count; i++)
        writer_u64_le(out, request->indexes[i]);
}

enum status storage_read_many_decode(struct reader *in, struct storage_read_many_request *out)
{
    struct storage_read_many_request request = { .count = 0 };

    TRY(reader_segment(in, &request.segment));
    TRY(reader_u32_le(in, &request.bytes_max));
    TRY(reader_u8(in, &request.count));
    if (request.count == 0 || request.count > STORAGE_READ_MANY_MAX)
        return STATUS_INVALID;
    for (uint32_t i = 0; i < request.count; i++) {
        TRY(reader_u64_le(in, &request.indexes[i]));
        if (i > 0 && request.indexes[i] <= request.indexes[i - 1])
            return STATUS_INVALID;
    }
    *out = request;
    return STATUS_OK;
}

void storage_read_head_encode(struct writer *out, const struct storage_read_result *result)
{
    writer_u32_le(out, result->count);
    writer_u64_le(out, result->durable_length);
    writer_u32_le(out, (uint32_t)result->blocks.size_bytes);
}

void storage_read_result_encode(struct writer *out, const struct storage_read_result *result)
{
    storage_read_head_encode(out, result);
    writer_bytes(out, result->blocks);
}

enum status storage_read_result_decode(struct reader *in, struct storage_read_result *out)
{
    struct storage_read_result result;
    uint32_t blocks_bytes;

    TRY(reader_u32_le(in, &result.count));
    TRY(reader_u64_le(in, &result.durable_length));
    TRY(reader_u32_le(in, &blocks_bytes));
    TRY(reader_bytes(in, blocks_bytes, &result.blocks));
    if (result.count > blocks_bytes / BLOCK_HEADER_BYTES)
        return STATUS_INVALID;
    *out = result;
    return STATUS_OK;
}
