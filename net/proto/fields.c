/* See fields.h. Numbers are copied as they lie in memory: all that we run on is little endian. */
#include "net/proto/fields.h"

#include "base/assert.h"

static_assert(sizeof(bool) == 1, "a bool is one byte, 0 or 1");

void fields_encode(
    struct writer *out, const struct fields_entry *table, size_t count, const void *value)
{
    for (const struct fields_entry *field = table; field < table + count; field++) {
        const void *member = (const uint8_t *)value + field->offset;

        if (field->kind == FIELDS_BLOB) {
            writer_blob(out, *(const struct bytes *)member);
            continue;
        }
        ASSERT(field->wire_bytes <= field->member_bytes);
        writer_copy(out, member, field->wire_bytes);
    }
}

static MUST_USE enum status decode_one(
    struct reader *in, const struct fields_entry *field, void *member)
{
    uint8_t byte;

    if (field->kind == FIELDS_BLOB)
        return reader_blob(in, field->wire_bytes, (struct bytes *)member);
    ASSERT(field->wire_bytes <= field->member_bytes);
    if (field->kind == FIELDS_FLAG || field->kind == FIELDS_NONZERO) {
        TRY(reader_u8(in, &byte));
        *(bool *)member = byte != 0;
        return byte > 1 && field->kind == FIELDS_FLAG ? STATUS_INVALID : STATUS_OK;
    }
    memset(member, 0, field->member_bytes);
    return reader_copy(in, member, field->wire_bytes);
}

enum status fields_decode(
    struct reader *in, const struct fields_entry *table, size_t count, void *out)
{
    struct reader rest = *in;

    for (const struct fields_entry *field = table; field < table + count; field++) {
        if (field->kind == FIELDS_LATER && reader_left(&rest) == 0)
            break;
        TRY(decode_one(&rest, field, (uint8_t *)out + field->offset));
    }
    *in = rest;
    return STATUS_OK;
}
