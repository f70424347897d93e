/* Core. See hint.h. */
#include "compute/shard/core/state/runs/hint.h"

#include "base/assert.h"
#include "base/checksum.h"

struct writer hint_begin(struct mem *mem, size_t size_bytes)
{
    size_bytes += HINT_HEAD_BYTES;
    struct writer out = writer_make(mem_realloc(mem, NULL, size_bytes), size_bytes);

    writer_u32_le(&out, 0);
    return out;
}

struct writer hint_end(struct writer out)
{
    ASSERT(!out.failed);
    struct writer head = writer_make(out.base, HINT_HEAD_BYTES);
    struct bytes content = writer_slice(&out);

    writer_u32_le(&head, (uint32_t)checksum_xxh3(bytes_after(content, HINT_HEAD_BYTES)));
    return out;
}

enum status hint_open(struct bytes content, struct reader *out)
{
    struct reader in = { content };
    uint32_t sum;

    if (reader_u32_le(&in, &sum) != STATUS_OK || sum != (uint32_t)checksum_xxh3(in.rest))
        return STATUS_INVALID;
    *out = in;
    return STATUS_OK;
}

struct bytes hint_find(struct bytes raw, enum record_type type)
{
    struct reader in = { raw };
    struct record_frame frame;
    struct record record;

    while (record_next(&in, &frame) == STATUS_OK) {
        if (frame.type == type && record_decode(&frame, &record) == STATUS_OK)
            return record.pages;
    }
    return BYTES_NONE;
}
