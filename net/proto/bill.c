/* See bill.h. */
#include "net/proto/bill.h"

#include "base/assert.h"

#define FIELDS_MAX       16u
#define VARINT_BYTES_MAX 10u

void bill_buffer_free(struct bill_buffer *buffer)
{
    mem_free(buffer->mem, buffer->base);
    *buffer = (struct bill_buffer){ .mem = buffer->mem };
}

struct bytes bill_buffer_bytes(const struct bill_buffer *buffer)
{
    return bytes_make(buffer->base, buffer->used_bytes);
}

static struct writer space_for(struct bill_buffer *buffer, size_t size_bytes)
{
    if (buffer->used_bytes + size_bytes > buffer->space_bytes) {
        buffer->space_bytes = 2 * (buffer->used_bytes + size_bytes);
        buffer->base = (uint8_t *)mem_realloc(buffer->mem, buffer->base, buffer->space_bytes);
    }
    ASSERT(buffer->base != NULL);
    return writer_make(buffer->base + buffer->used_bytes, size_bytes);
}

void bill_put(struct bill_buffer *out, enum bill_tag tag, const void *fields, size_t size_bytes)
{
    uint64_t values[FIELDS_MAX];
    size_t count = size_bytes / sizeof(values[0]);

    ASSERT(size_bytes <= sizeof(values));
    memcpy(values, fields, size_bytes);
    while (count > 0 && values[count - 1] == 0)
        count--;
    struct writer group = space_for(out, 2 + count * VARINT_BYTES_MAX);
    writer_u8(&group, (uint8_t)tag);
    writer_u8(&group, (uint8_t)count);
    for (size_t i = 0; i < count; i++)
        writer_varint(&group, values[i]);
    ASSERT(!group.failed);
    out->used_bytes += group.used_bytes;
}

void bill_put_text(struct bill_buffer *out, struct bytes text)
{
    struct writer group = space_for(out, 1 + VARINT_BYTES_MAX + text.size_bytes);

    writer_u8(&group, BILL_TEXT);
    writer_blob(&group, text);
    ASSERT(!group.failed);
    out->used_bytes += group.used_bytes;
}

enum status bill_take(struct reader *in, enum bill_tag tag, void *out, size_t size_bytes)
{
    uint64_t values[FIELDS_MAX] = { 0 };
    struct reader rest = *in;
    uint8_t found, count;

    ASSERT(size_bytes <= sizeof(values));
    if (reader_u8(&rest, &found) != STATUS_OK || found != tag)
        return STATUS_END;
    TRY(reader_u8(&rest, &count));
    if (count > size_bytes / sizeof(values[0]))
        return STATUS_VERSION;
    for (uint8_t i = 0; i < count; i++)
        TRY(reader_varint(&rest, &values[i]));
    memcpy(out, values, size_bytes);
    *in = rest;
    return STATUS_OK;
}

enum status bill_take_text(struct reader *in, size_t limit_bytes, struct bytes *out)
{
    struct reader rest = *in;
    uint8_t found;

    if (reader_u8(&rest, &found) != STATUS_OK || found != BILL_TEXT)
        return STATUS_END;
    TRY(reader_blob(&rest, limit_bytes, out));
    *in = rest;
    return STATUS_OK;
}

enum status bill_take_all(struct reader *in, enum bill_tag tag, void *out, size_t size_bytes,
    uint32_t count_max, uint32_t *count)
{
    uint64_t values[FIELDS_MAX];
    uint32_t taken = 0;
    enum status status;

    while ((status = bill_take(in, tag, values, size_bytes)) == STATUS_OK) {
        if (taken == count_max)
            return STATUS_INVALID;
        memcpy((uint8_t *)out + taken++ * size_bytes, values, size_bytes);
    }
    if (status != STATUS_END)
        return status;
    *count = taken;
    return STATUS_OK;
}
