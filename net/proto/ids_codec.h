/* Ids and flags as the formats of storage have them, on the wire and on disk. Little endian.
 *
 *   uuid     16 bytes
 *   owner    node uuid, incarnation u64
 *   segment  shard u64, epoch u64, seq u32
 *   flag     u8, 0 or 1 */
#pragma once

#include "base/reader.h"
#include "base/writer.h"
#include "net/proto/ids.h"

static inline void writer_uuid(struct writer *out, struct uuid uuid)
{
    writer_copy(out, uuid.bytes, sizeof(uuid.bytes));
}

static inline MUST_USE enum status reader_uuid(struct reader *in, struct uuid *out)
{
    return reader_copy(in, out->bytes, sizeof(out->bytes));
}

static inline void writer_owner(struct writer *out, struct owner_id owner)
{
    writer_uuid(out, owner.node);
    writer_u64_le(out, owner.incarnation);
}

static inline MUST_USE enum status reader_owner(struct reader *in, struct owner_id *out)
{
    TRY(reader_uuid(in, &out->node));
    return reader_u64_le(in, &out->incarnation);
}

static inline void writer_segment(struct writer *out, struct segment_id id)
{
    writer_u64_le(out, id.shard.value);
    writer_u64_le(out, id.epoch);
    writer_u32_le(out, id.seq);
}

static inline MUST_USE enum status reader_segment(struct reader *in, struct segment_id *out)
{
    TRY(reader_u64_le(in, &out->shard.value));
    TRY(reader_u64_le(in, &out->epoch));
    return reader_u32_le(in, &out->seq);
}

static inline MUST_USE enum status reader_flag(struct reader *in, bool *out)
{
    uint8_t value;

    TRY(reader_u8(in, &value));
    if (value > 1)
        return STATUS_INVALID;
    *out = value == 1;
    return STATUS_OK;
}
