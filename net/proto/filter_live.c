/* See filter_live.h. */
#include "net/proto/filter_live.h"

#define POLL_HEAD_BYTES (16u + LAYOUT_BYTES_MAX)

size_t filter_live_poll_bytes(const struct filter_live_poll *poll)
{
    return POLL_HEAD_BYTES + filter_bytes(&poll->filter);
}

void filter_live_poll_encode(struct writer *out, const struct filter_live_poll *poll)
{
    writer_u64_le(out, poll->group.value);
    writer_u64_le(out, poll->topic.value);
    layout_encode(out, poll->layout);
    filter_encode(out, &poll->filter);
}

enum status filter_live_poll_decode(
    struct bytes request, struct arena *arena, struct filter_live_poll *out)
{
    struct reader in = { request };
    struct filter_live_poll poll;

    TRY(reader_u64_le(&in, &poll.group.value));
    TRY(reader_u64_le(&in, &poll.topic.value));
    TRY(layout_decode(&in, &poll.layout));
    TRY(filter_decode(&in, arena, &poll.filter));
    if (poll.group.value == 0)
        return STATUS_INVALID;
    *out = poll;
    return STATUS_OK;
}

void filter_live_line_encode(struct writer *out, const struct filter_live_line *line)
{
    writer_u64_le(out, line->topic.value);
    writer_u64_le(out, line->id);
    writer_u64_le(out, line->left_ms);
    writer_u8(out, line->is_sql);
    writer_blob(out, line->text);
}

enum status filter_live_line_next(struct reader *in, struct filter_live_line *out)
{
    struct filter_live_line line;
    uint8_t is_sql;

    if (reader_left(in) == 0)
        return STATUS_END;
    TRY(reader_u64_le(in, &line.topic.value));
    TRY(reader_u64_le(in, &line.id));
    TRY(reader_u64_le(in, &line.left_ms));
    TRY(reader_u8(in, &is_sql));
    TRY(reader_blob(in, FILTER_LIVE_TEXT_BYTES, &line.text));
    line.is_sql = is_sql != 0;
    *out = line;
    return STATUS_OK;
}
