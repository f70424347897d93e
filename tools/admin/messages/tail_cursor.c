/* See tail_cursor.h. */
#include "tools/admin/messages/tail_cursor.h"

#include "base/assert.h"
#include "base/reader.h"
#include "base/text.h"
#include "base/writer.h"

#define VERSION          'T' /* it also keeps the text from beginning with a dash, like a flag */
#define VERSION_BACKWARD 'B'

void tail_cursor_format(const struct tail_cursor *cursor, char *out)
{
    uint8_t raw[TAIL_CURSOR_RAW_BYTES];
    struct writer to = writer_make(raw, sizeof(raw));

    writer_u8(&to, cursor->is_backward ? VERSION_BACKWARD : VERSION);
    writer_varint(&to, cursor->topic.value);
    writer_varint(&to, cursor->shard_count);
    for (uint32_t i = 0; i < cursor->shard_count; i++) {
        writer_varint(&to, cursor->positions[i]);
        writer_varint(&to, cursor->numbers[i]);
    }
    ASSERT(!to.failed);
    ASSERT(text_base64_url(writer_slice(&to), out, TAIL_CURSOR_TEXT_BYTES) == STATUS_OK);
}

enum status tail_cursor_parse(struct bytes text, struct tail_cursor *out)
{
    uint8_t raw[TAIL_CURSOR_RAW_BYTES], version;
    size_t raw_bytes = sizeof(raw);
    struct tail_cursor cursor = { 0 };
    uint64_t count, number;

    TRY(text_parse_base64_url(text, raw, &raw_bytes));
    struct reader in = { bytes_make(raw, raw_bytes) };
    TRY(reader_u8(&in, &version));
    TRY(reader_varint(&in, &cursor.topic.value));
    TRY(reader_varint(&in, &count));
    cursor.is_backward = version == VERSION_BACKWARD;
    if ((version != VERSION && !cursor.is_backward) || count > SHARDS_PER_INSTANCE_MAX)
        return STATUS_INVALID;
    cursor.shard_count = (uint32_t)count;
    for (uint32_t i = 0; i < cursor.shard_count; i++) {
        TRY(reader_varint(&in, &cursor.positions[i]));
        TRY(reader_varint(&in, &number));
        if (number > UINT32_MAX)
            return STATUS_INVALID;
        cursor.numbers[i] = (uint32_t)number;
    }
    if (reader_left(&in) > 0)
        return STATUS_INVALID;
    *out = cursor;
    return STATUS_OK;
}
