/* Frames that come, and what they do to streams (RFC 9113, sections 4 to 6). DATA is handed on
 * where it lies, in whatever pieces it comes. Any other frame is acted on when it is whole. */
#include "base/assert.h"
#include "net/grpc/h2_private.h"

/* Clients send the headers of many calls before their bodies, and a byte of them may stand for a
 * long field. So many fit the buffer that a session keeps, and the CPU's first cache. */
#define FIELDS_WAITING_BYTES (H2_HEADER_LIST_BYTES_MAX / 2)

#define ACKS_QUEUED_MAX 1000
#define SETTING_BYTES   6
#define SETTINGS_MAX    32 /* in one frame */
#define PRIORITY_BYTES  5

static bool is_idle(const struct h2 *h2, uint32_t id)
{
    return id % 2 == 0 || id > h2->last_id; /* nobody pushes */
}

/* A stream error. `stream` may be NULL. */
static void stream_fail(struct h2 *h2, uint32_t id, struct h2_stream *stream, enum h2_error error)
{
    if (stream == NULL || !stream->is_reset)
        h2_write_reset(h2, id, error);
    if (stream != NULL)
        h2_stream_close(h2, stream, error);
    h2_charge(h2, H2_GUARD_RESET);
}

/* On a closed stream: what was sent before our RST_STREAM arrived is no error. */
static bool may_be_late(const struct h2 *h2, uint32_t id)
{
    return h2->options.is_client || id <= h2->reset_id;
}

static bool stream_is_heard(const struct h2_stream *stream)
{
    return stream != NULL && !stream->is_reset && !stream->is_ignored;
}

/* False: it was shorter than it said, and has failed. */
static bool stream_may_end(struct h2 *h2, struct h2_stream *stream)
{
    if (stream->length_bytes != H2_NO_LENGTH && stream->length_bytes != 0) {
        stream_fail(h2, stream->id, stream, H2_PROTOCOL_ERROR);
        return false;
    }
    stream->is_remote_ended = true;
    return true;
}

static void stream_close_if_ended(struct h2 *h2, struct h2_stream *stream)
{
    if (stream->is_remote_ended && stream->is_end_sent)
        h2_stream_close(h2, stream, H2_NO_ERROR);
}

/* ---- DATA ------------------------------------------------------------------------------------ */

static void data_begin(struct h2 *h2)
{
    struct h2_reader *reader = &h2->reader;
    struct h2_frame frame = reader->frame;
    struct h2_stream *stream = h2_stream_find_for_body(h2, frame.id);
    uint32_t window_bytes = h2->options.window_bytes;

    reader->left_bytes = frame.size_bytes;
    reader->pad_bytes = 0;
    reader->is_pad_due = (frame.flags & H2_FLAG_PADDED) != 0;
    if (is_idle(h2, frame.id) || (reader->is_pad_due && frame.size_bytes == 0)) {
        h2_fail(h2, H2_PROTOCOL_ERROR, "DATA without a stream, or without its padding");
        return;
    }
    /* The connection's window is given back at once: only streams hold their sender back. */
    reader->received_bytes += frame.size_bytes;
    if (reader->received_bytes >= window_bytes * H2_CONNECTION_WINDOWS / 2) {
        h2_write_window(h2, 0, reader->received_bytes);
        reader->received_bytes = 0;
    }
    if (stream != NULL && stream->is_widened)
        window_bytes *= 2; /* if the others are wide again */
    if (!reader->is_acknowledged)
        window_bytes = u32_max(window_bytes, H2_WINDOW_BYTES);
    if (stream == NULL ? !may_be_late(h2, frame.id) : stream->is_remote_ended)
        stream_fail(h2, frame.id, stream, H2_STREAM_CLOSED);
    else if (!stream_is_heard(stream))
        return;
    else if (!stream->is_headed)
        stream_fail(h2, frame.id, stream, H2_PROTOCOL_ERROR);
    else if (frame.size_bytes > 0 && stream->received_bytes + frame.size_bytes > window_bytes)
        stream_fail(h2, frame.id, stream, H2_FLOW_CONTROL_ERROR);
    else
        stream->received_bytes += frame.size_bytes;
}

static void body_add(struct h2 *h2, struct h2_stream *stream, struct bytes data, bool is_end)
{
    struct h2_event *event = h2->event_count > 0 ? &h2->events[h2->event_count - 1] : NULL;

    /* An end that comes alone goes with the bytes before it: the handler need not copy those. */
    if (data.size_bytes > 0 || event == NULL || event->kind != EVENT_BODY ||
        event->stream != stream) {
        event = h2_event_add(h2, EVENT_BODY, stream);
        event->data = data;
    }
    event->is_end = is_end;
}

static void data_deliver(struct h2 *h2, struct h2_stream *stream, struct bytes body, bool is_end)
{
    if (stream->length_bytes != H2_NO_LENGTH) {
        if (body.size_bytes > stream->length_bytes) {
            stream_fail(h2, stream->id, stream, H2_PROTOCOL_ERROR);
            return;
        }
        stream->length_bytes -= body.size_bytes;
    }
    if (is_end && !stream_may_end(h2, stream))
        return;
    if (is_end || body.size_bytes > 0)
        body_add(h2, stream, body, is_end);
    stream_close_if_ended(h2, stream);
}

/* The result is what it has read. */
static size_t data_read(struct h2 *h2, struct bytes data)
{
    struct h2_reader *reader = &h2->reader;
    size_t size_bytes = u64_min(data.size_bytes, reader->left_bytes), at = 0;

    if (reader->is_pad_due && size_bytes > 0) {
        reader->is_pad_due = false;
        reader->pad_bytes = data.base[at++];
        if (reader->pad_bytes >= reader->left_bytes) {
            h2_fail(h2, H2_PROTOCOL_ERROR, "padding that is longer than its frame");
            return size_bytes;
        }
    }
    size_t body_end = reader->left_bytes - u64_min(reader->left_bytes, reader->pad_bytes);
    struct bytes body = bytes_make(data.base + at, u64_min(size_bytes, body_end) - at);
    struct h2_stream *stream = h2_stream_find(h2, reader->frame.id);

    reader->left_bytes -= (uint32_t)size_bytes;
    if (reader->left_bytes == 0)
        reader->head_bytes = 0;
    if (!stream_is_heard(stream))
        return size_bytes;
    h2_consume(h2, stream, size_bytes - body.size_bytes); /* the padding */
    data_deliver(h2, stream, body,
        reader->left_bytes == 0 && (reader->frame.flags & H2_FLAG_END_STREAM) != 0);
    return size_bytes;
}

/* ---- HEADERS --------------------------------------------------------------------------------- */

/* The stream that a server opens for a new id, or NULL: it is refused. */
static struct h2_stream *stream_accept(struct h2 *h2, uint32_t id)
{
    h2->last_id = id;
    if (h2->is_last) {
        h2->reset_id = id;
        return NULL;
    }
    if (h2->slot_count >= h2->options.stream_limit) {
        stream_fail(h2, id, NULL, H2_REFUSED_STREAM);
        return NULL;
    }
    h2->accepted_id = id;
    return h2_stream_open(h2, id);
}

/* The peer gets a sentence that it can read: 431 on this stream alone. */
static void headers_refuse(struct h2 *h2, struct h2_stream *stream, bool is_end)
{
    const struct h2_header status = { BYTES_LITERAL(":status"), BYTES_LITERAL("431") };

    if (h2->options.is_client || stream->is_headed) {
        stream_fail(h2, stream->id, stream, H2_ENHANCE_YOUR_CALM);
        return;
    }
    stream->is_ignored = true;
    stream->is_remote_ended = is_end;
    h2_respond(h2, stream, &status, 1, true);
    h2_charge(h2, H2_GUARD_RESET);
}

/* True: an event has its fields. */
static bool headers_take(
    struct h2 *h2, struct h2_stream *stream, const struct h2_block *block, bool is_end)
{
    bool is_trailers = stream->is_headed, is_kept = !is_trailers || h2->options.is_client;

    if (block->is_too_large) {
        headers_refuse(h2, stream, is_end);
        return false;
    }
    if (block->is_malformed || (is_trailers && !is_end) || (block->is_interim && is_end)) {
        stream_fail(h2, stream->id, stream, H2_PROTOCOL_ERROR);
        return false;
    }
    if (!is_trailers && !h2->options.is_client)
        stream->length_bytes = block->length_bytes;
    if (block->is_interim || (is_end && !stream_may_end(h2, stream)))
        return false;
    stream->is_headed = true;
    if (is_kept) {
        struct h2_event *event =
            h2_event_add(h2, is_trailers ? EVENT_TRAILERS : EVENT_HEADERS, stream);

        event->is_end = is_end;
        event->header_index = block->index;
        event->header_count = h2->header_count - block->index;
    } else {
        body_add(h2, stream, BYTES_NONE, true);
    }
    stream_close_if_ended(h2, stream);
    return is_kept;
}

static void block_read(struct h2 *h2, struct h2_frame frame, struct bytes data)
{
    bool is_new = frame.id > h2->last_id;
    struct h2_stream *stream = is_new ? stream_accept(h2, frame.id) : h2_stream_find(h2, frame.id);
    enum h2_block_kind kind = h2->options.is_client ? BLOCK_RESPONSE : BLOCK_REQUEST;
    struct h2_block block;

    if (!stream_is_heard(stream))
        kind = BLOCK_UNHEARD;
    else if (stream->is_headed)
        kind = BLOCK_TRAILERS;
    if (!h2_fields_read(h2, data, kind, &block))
        h2_fail(h2, H2_COMPRESSION_ERROR, "a header block that is no HPACK");
    else if (stream == NULL && !may_be_late(h2, frame.id))
        h2_fail(h2, H2_STREAM_CLOSED, "HEADERS on a closed stream");
    else if (stream != NULL && stream->is_remote_ended)
        stream_fail(h2, frame.id, stream, H2_STREAM_CLOSED);
    else if (stream_is_heard(stream) &&
             headers_take(h2, stream, &block, (frame.flags & H2_FLAG_END_STREAM) != 0))
        return;
    h2_fields_drop(h2, &block);
}

/* The guard has bounded their size and number. */
static void on_continuation(struct h2 *h2, struct h2_frame frame, struct bytes payload)
{
    struct h2_reader *reader = &h2->reader;

    memcpy(h2_buffer_add(h2->mem, &reader->block, payload.size_bytes), payload.base,
        payload.size_bytes);
    if ((frame.flags & H2_FLAG_END_HEADERS) == 0)
        return;
    block_read(h2, reader->block_frame, bytes_make(reader->block.base, reader->block.used_bytes));
    reader->block_frame.id = 0;
    h2_buffer_free(h2->mem, &reader->block);
}

static void on_headers(struct h2 *h2, struct h2_frame frame, struct bytes payload)
{
    size_t at = (frame.flags & H2_FLAG_PADDED) != 0 ? 1 : 0;
    size_t pad_bytes = at > 0 && payload.size_bytes > 0 ? payload.base[0] : 0;
    size_t priority_bytes = (frame.flags & H2_FLAG_PRIORITY) != 0 ? PRIORITY_BYTES : 0;

    if (frame.id % 2 == 0 || (h2->options.is_client && frame.id > h2->last_id)) {
        h2_fail(h2, H2_PROTOCOL_ERROR, "HEADERS with an id that is not the sender's");
        return;
    }
    if (at + priority_bytes + pad_bytes > payload.size_bytes ||
        (priority_bytes > 0 && (h2_get_u32(payload.base + at) & H2_NUMBER_MAX) == frame.id)) {
        h2_fail(h2, H2_PROTOCOL_ERROR, "HEADERS with a wrong padding or priority");
        return;
    }
    at += priority_bytes;
    payload = bytes_make(payload.base + at, payload.size_bytes - at - pad_bytes);
    if ((frame.flags & H2_FLAG_END_HEADERS) != 0) {
        block_read(h2, frame, payload);
        return;
    }
    h2->reader.block_frame = frame;
    on_continuation(h2, frame, payload);
}

/* ---- frames that control --------------------------------------------------------------------- */

static void on_reset(struct h2 *h2, uint32_t id, uint32_t error)
{
    struct h2_stream *stream = h2_stream_find(h2, id);

    if (stream == NULL)
        h2_charge(h2, H2_GUARD_LATE_RESET);
    else if (env_turn_ns(h2->options.env) < stream->opened_ns + H2_GUARD_YOUNG_NS)
        h2_charge(h2, H2_GUARD_RESET);
    /* gRPC's C core resets a call that is cancelled before its HEADERS have left. */
    if (!h2->options.is_client && h2->last_id != 0 && id > h2->last_id && id % 2 == 1)
        return;
    if (is_idle(h2, id)) {
        h2_fail(h2, H2_PROTOCOL_ERROR, "RST_STREAM without a stream");
    } else if (stream != NULL) {
        stream->is_peer_reset = true;
        stream->peer_error = error;
        h2_stream_close(h2, stream, error);
    } else if (error != H2_NO_ERROR && h2->options.handlers->on_late_reset != NULL) {
        /* Some clients close each stream that ended well with NO_ERROR. */
        h2->options.handlers->on_late_reset(h2, (int32_t)id, h2->options.context);
    }
}

static void acknowledge(struct h2 *h2, uint8_t type, struct bytes payload)
{
    if (++h2->ack_count > ACKS_QUEUED_MAX) {
        h2_fail(h2, H2_ENHANCE_YOUR_CALM, "too many acknowledgements are not read");
        return;
    }
    memcpy(
        h2_write_frame(h2, (struct h2_frame){ (uint32_t)payload.size_bytes, 0, type, H2_FLAG_ACK }),
        payload.base, payload.size_bytes);
}

static void windows_set(struct h2 *h2, uint32_t size_bytes)
{
    int64_t change = (int64_t)size_bytes - h2->peer_window_bytes;
    bool is_too_wide = size_bytes > H2_NUMBER_MAX;

    h2->peer_window_bytes = size_bytes;
    for (uint32_t i = 0; i < h2->slot_count && change != 0; i++) {
        struct h2_stream *stream = h2->slots[i].stream;

        stream->window_bytes += change;
        is_too_wide |= stream->window_bytes > H2_NUMBER_MAX;
        h2_stream_wake(h2, stream);
    }
    if (is_too_wide)
        h2_fail(h2, H2_FLOW_CONTROL_ERROR, "a window above 2^31 - 1");
}

static void setting_take(struct h2 *h2, unsigned setting, uint32_t value)
{
    if (setting == H2_HEADER_TABLE_SIZE)
        h2_fields_limit(h2, value);
    else if (setting == H2_MAX_CONCURRENT_STREAMS)
        h2->peer_stream_limit = value;
    else if (setting == H2_INITIAL_WINDOW_SIZE)
        windows_set(h2, value);
    else if (setting == H2_MAX_FRAME_SIZE && value >= H2_FRAME_BYTES && value <= H2_FRAME_BYTES_MAX)
        h2->peer_frame_bytes = value;
    else if (setting == H2_MAX_FRAME_SIZE || (setting == H2_ENABLE_PUSH && value > 1))
        h2_fail(h2, H2_PROTOCOL_ERROR, "a setting outside its range");
}

/* By default neither HAProxy nor nginx adds a header that reveals it, but no gRPC library greets as
 * they do. HAProxy forbids pushes, offers streams for them all the same, and sets no limit on
 * headers. nginx allows no header table and opens the widest window. */
static bool is_greeting_of_proxy(struct bytes payload)
{
    int64_t values[H2_MAX_HEADER_LIST_SIZE + 1] = { -1, -1, -1, -1, -1, -1, -1 };

    for (size_t at = 0; at < payload.size_bytes; at += SETTING_BYTES) {
        uint32_t setting = h2_get_u32(payload.base + at) >> 16;

        if (setting < ARRAY_COUNT(values))
            values[setting] = h2_get_u32(payload.base + at + 2);
    }
    return values[H2_ENABLE_PUSH] == 0 &&
           ((values[H2_MAX_CONCURRENT_STREAMS] > 0 && values[H2_MAX_HEADER_LIST_SIZE] < 0) ||
               (values[H2_HEADER_TABLE_SIZE] == 0 &&
                   values[H2_INITIAL_WINDOW_SIZE] == H2_NUMBER_MAX));
}

static void on_settings(struct h2 *h2, struct h2_frame frame, struct bytes payload)
{
    if ((frame.flags & H2_FLAG_ACK) != 0) {
        h2->reader.is_acknowledged = true;
        return;
    }
    if (payload.size_bytes / SETTING_BYTES > SETTINGS_MAX) {
        h2_fail(h2, H2_ENHANCE_YOUR_CALM, "too many settings in one frame");
        return;
    }
    if (!h2->reader.is_settled) {
        h2->peer_stream_limit = UINT32_MAX;
        h2->is_proxy = !h2->options.is_client && is_greeting_of_proxy(payload);
    }
    h2->reader.is_settled = true;
    for (size_t at = 0; at < payload.size_bytes && !h2->is_dead; at += SETTING_BYTES)
        setting_take(h2, h2_get_u32(payload.base + at) >> 16, h2_get_u32(payload.base + at + 2));
    if (!h2->is_dead)
        acknowledge(h2, H2_SETTINGS, bytes_make(payload.base, 0));
}

static void on_ping(struct h2 *h2, struct h2_frame frame, struct bytes payload)
{
    uint64_t number; /* ours, as the peer says */

    memcpy(&number, payload.base, sizeof(number));
    if ((frame.flags & H2_FLAG_ACK) == 0)
        acknowledge(h2, H2_PING, payload);
    else if (number <= h2->sent_ping)
        h2->answered_ping = u64_max(h2->answered_ping, number);
}

/* A client's forbids it nothing: Java says it first, and then opens the streams that wait. */
static void on_goaway(struct h2 *h2, uint32_t last_id)
{
    if (!h2->options.is_client)
        return;
    h2->is_last = true;
    while (h2->slot_count > 0 && h2->slots[h2->slot_count - 1].id > last_id)
        h2_stream_close(h2, h2->slots[h2->slot_count - 1].stream, H2_REFUSED_STREAM);
}

static void on_window(struct h2 *h2, uint32_t id, uint32_t size_bytes)
{
    struct h2_stream *stream = h2_stream_find(h2, id);
    int64_t *window_bytes = stream != NULL ? &stream->window_bytes : &h2->window_bytes;
    enum h2_error error = size_bytes == 0 ? H2_PROTOCOL_ERROR : H2_FLOW_CONTROL_ERROR;

    if (id != 0 && stream == NULL) {
        if (is_idle(h2, id))
            h2_fail(h2, H2_PROTOCOL_ERROR, "WINDOW_UPDATE without a stream");
    } else if (size_bytes > 0 && *window_bytes + size_bytes <= H2_NUMBER_MAX) {
        *window_bytes += size_bytes;
        if (stream != NULL)
            h2_stream_wake(h2, stream);
    } else if (stream != NULL) {
        stream_fail(h2, id, stream, error);
    } else {
        h2_fail(h2, error, "a window that grows by 0, or above 2^31 - 1");
    }
}

/* ---- any frame ------------------------------------------------------------------------------- */

static bool has_right_size(struct h2_frame frame)
{
    switch (frame.type) {
    case H2_PRIORITY:
        return frame.size_bytes == PRIORITY_BYTES;
    case H2_RST_STREAM:
    case H2_WINDOW_UPDATE:
        return frame.size_bytes == 4;
    case H2_PING:
        return frame.size_bytes == 8;
    case H2_SETTINGS:
        return (frame.flags & H2_FLAG_ACK) != 0 ? frame.size_bytes == 0
                                                : frame.size_bytes % SETTING_BYTES == 0;
    case H2_GOAWAY:
        return frame.size_bytes >= 8;
    default:
        return true;
    }
}

static bool has_right_place(const struct h2_reader *reader, struct h2_frame frame)
{
    if (!reader->is_settled)
        return frame.type == H2_SETTINGS && (frame.flags & H2_FLAG_ACK) == 0 && frame.id == 0;
    if (reader->block_frame.id != 0)
        return frame.type == H2_CONTINUATION && frame.id == reader->block_frame.id;
    if (frame.type == H2_SETTINGS || frame.type == H2_PING || frame.type == H2_GOAWAY)
        return frame.id == 0;
    return frame.type != H2_CONTINUATION && frame.type != H2_PUSH_PROMISE;
}

static void frame_begin(struct h2 *h2, const uint8_t *head)
{
    struct h2_frame frame = h2_frame_read(head);

    h2->reader.frame = frame;
    h2->reader.head_bytes = H2_FRAME_HEAD_BYTES;
    if (frame.size_bytes > H2_FRAME_BYTES || !has_right_size(frame))
        h2_fail(h2, H2_FRAME_SIZE_ERROR, "a frame of a wrong size");
    else if (!has_right_place(&h2->reader, frame))
        h2_fail(h2, H2_PROTOCOL_ERROR, "a frame that does not belong here");
    else if (frame.type == H2_DATA)
        data_begin(h2);
}

static void frame_take(struct h2 *h2, struct h2_frame frame, struct bytes payload)
{
    uint32_t first = payload.size_bytes >= 4 ? h2_get_u32(payload.base) : 0;

    h2->reader.head_bytes = 0;
    if (frame.type == H2_HEADERS)
        on_headers(h2, frame, payload);
    else if (frame.type == H2_CONTINUATION)
        on_continuation(h2, frame, payload);
    else if (frame.type == H2_WINDOW_UPDATE)
        on_window(h2, frame.id, first & H2_NUMBER_MAX);
    else if (frame.type == H2_RST_STREAM)
        on_reset(h2, frame.id, first);
    else if (frame.type == H2_PING)
        on_ping(h2, frame, payload);
    else if (frame.type == H2_SETTINGS)
        on_settings(h2, frame, payload);
    else if (frame.type == H2_GOAWAY)
        on_goaway(h2, first & H2_NUMBER_MAX);
    else if (frame.type == H2_PRIORITY && (frame.id == 0 || (first & H2_NUMBER_MAX) == frame.id))
        h2_fail(h2, H2_PROTOCOL_ERROR, "PRIORITY without a stream, or below itself");
}

/* The result is what it has read; so below. */
static size_t payload_read(struct h2 *h2, struct bytes data)
{
    struct h2_buffer *kept = &h2->reader.payload;
    struct h2_frame frame = h2->reader.frame;
    size_t size_bytes = u64_min(data.size_bytes, frame.size_bytes - kept->used_bytes);

    if (size_bytes == frame.size_bytes) {
        frame_take(h2, frame, bytes_make(data.base, size_bytes));
        return size_bytes;
    }
    memcpy(h2_buffer_add(h2->mem, kept, size_bytes), data.base, size_bytes);
    if (kept->used_bytes == frame.size_bytes) {
        frame_take(h2, frame, bytes_make(kept->base, kept->used_bytes));
        h2_buffer_free(h2->mem, kept);
    }
    return size_bytes;
}

static size_t head_read(struct h2 *h2, struct bytes data)
{
    struct h2_reader *reader = &h2->reader;
    size_t size_bytes = u64_min(data.size_bytes, H2_FRAME_HEAD_BYTES - (size_t)reader->head_bytes);

    if (size_bytes == H2_FRAME_HEAD_BYTES) {
        frame_begin(h2, data.base);
        return size_bytes;
    }
    memcpy(reader->head + reader->head_bytes, data.base, size_bytes);
    reader->head_bytes = (uint8_t)(reader->head_bytes + size_bytes);
    if (reader->head_bytes == H2_FRAME_HEAD_BYTES)
        frame_begin(h2, reader->head);
    return size_bytes;
}

static size_t preface_read(struct h2 *h2, struct bytes data)
{
    struct h2_reader *reader = &h2->reader;
    size_t size_bytes = u64_min(data.size_bytes, H2_PREFACE_BYTES - (size_t)reader->preface_bytes);

    if (memcmp(data.base, &H2_PREFACE[reader->preface_bytes], size_bytes) != 0)
        h2->is_dead = h2->is_broken = true; /* it could not read a GOAWAY */
    reader->preface_bytes = (uint8_t)(reader->preface_bytes + size_bytes);
    return size_bytes;
}

size_t h2_read(struct h2 *h2, struct bytes data)
{
    const struct h2_reader *reader = &h2->reader;
    size_t at = reader->preface_bytes < H2_PREFACE_BYTES ? preface_read(h2, data) : 0;

    while (at < data.size_bytes && !h2->is_dead &&
           h2->header_bytes.used_bytes < FIELDS_WAITING_BYTES) {
        if (reader->head_bytes < H2_FRAME_HEAD_BYTES)
            at += head_read(h2, bytes_make(data.base + at, data.size_bytes - at));
        if (reader->head_bytes < H2_FRAME_HEAD_BYTES || h2->is_dead)
            break;
        struct bytes rest = bytes_make(data.base + at, data.size_bytes - at);
        at += reader->frame.type == H2_DATA ? data_read(h2, rest) : payload_read(h2, rest);
    }
    return at;
}
