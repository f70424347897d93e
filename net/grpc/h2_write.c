/* Frames that go. Headers and frames that control are written into the output when they are asked
 * for. A body waits with its stream until h2_take() and the windows let it go, and the trailers
 * behind it. A stream ends only in h2_take(): one whose peer does not read keeps its place. */
#include "base/assert.h"
#include "base/list.h"
#include "net/grpc/h2_private.h"

#define TAKE_BYTES  (64 * 1024) /* at a time: one write carries many frames */
#define CHUNK_BYTES 224         /* at least: the answer to a send, or to an acknowledgement */

/* ---- frames ---------------------------------------------------------------------------------- */

uint8_t *h2_write_frame(struct h2 *h2, struct h2_frame frame)
{
    uint8_t *at = h2_buffer_add(h2->mem, &h2->out, H2_FRAME_HEAD_BYTES + (size_t)frame.size_bytes);

    h2_frame_write(at, frame);
    return at + H2_FRAME_HEAD_BYTES;
}

void h2_write_greeting(struct h2 *h2)
{
    const uint32_t settings[][2] = {
        { H2_INITIAL_WINDOW_SIZE, h2->options.window_bytes },
        { H2_MAX_HEADER_LIST_SIZE, H2_HEADER_LIST_BYTES_MAX },
        { H2_MAX_CONCURRENT_STREAMS, h2->options.stream_limit },
        { H2_ENABLE_PUSH, 0 },
    };
    uint32_t count = h2->options.is_client ? 4 : 3;
    uint32_t window_bytes = h2->options.window_bytes * H2_CONNECTION_WINDOWS;

    if (h2->options.is_client)
        memcpy(h2_buffer_add(h2->mem, &h2->out, H2_PREFACE_BYTES), H2_PREFACE, H2_PREFACE_BYTES);
    uint8_t *at = h2_write_frame(h2, (struct h2_frame){ 6 * count, 0, H2_SETTINGS, 0 });
    for (uint32_t i = 0; i < count; i++, at += 6) {
        at[0] = 0;
        at[1] = (uint8_t)settings[i][0];
        h2_put_u32(at + 2, settings[i][1]);
    }
    if (window_bytes > H2_WINDOW_BYTES)
        h2_write_window(h2, 0, window_bytes - H2_WINDOW_BYTES);
}

void h2_write_goaway(struct h2 *h2, uint32_t last_id, enum h2_error error, const char *text)
{
    struct bytes reason = bytes_from_text(text);
    uint8_t *at =
        h2_write_frame(h2, (struct h2_frame){ 8 + (uint32_t)reason.size_bytes, 0, H2_GOAWAY, 0 });

    h2_put_u32(at, last_id);
    h2_put_u32(at + 4, error);
    memcpy(at + 8, reason.base, reason.size_bytes);
}

void h2_write_reset(struct h2 *h2, uint32_t id, enum h2_error error)
{
    h2->reset_id = u32_max(h2->reset_id, id);
    h2_put_u32(h2_write_frame(h2, (struct h2_frame){ 4, id, H2_RST_STREAM, 0 }), error);
}

void h2_write_window(struct h2 *h2, uint32_t id, uint32_t size_bytes)
{
    h2_put_u32(h2_write_frame(h2, (struct h2_frame){ 4, id, H2_WINDOW_UPDATE, 0 }), size_bytes);
}

/* The block is written in one piece; where it is longer than a frame, heads are put in between. */
static void write_headers(struct h2 *h2, struct h2_stream *stream, const struct h2_header *headers,
    unsigned count, bool is_end)
{
    struct h2_frame frame = { 0, stream->id, H2_HEADERS, is_end ? H2_FLAG_END_STREAM : 0 };
    size_t at = h2->out.used_bytes;

    (void)h2_buffer_add(h2->mem, &h2->out, H2_FRAME_HEAD_BYTES);
    size_t left_bytes = h2_fields_write(h2, headers, count);
    while (left_bytes > H2_FRAME_BYTES) {
        (void)h2_buffer_add(h2->mem, &h2->out, H2_FRAME_HEAD_BYTES);
        frame.size_bytes = H2_FRAME_BYTES;
        h2_frame_write(h2->out.base + at, frame);
        at += H2_FRAME_HEAD_BYTES + H2_FRAME_BYTES;
        left_bytes -= H2_FRAME_BYTES;
        memmove(h2->out.base + at + H2_FRAME_HEAD_BYTES, h2->out.base + at, left_bytes);
        frame = (struct h2_frame){ 0, stream->id, H2_CONTINUATION, 0 };
    }
    frame.size_bytes = (uint32_t)left_bytes;
    frame.flags |= H2_FLAG_END_HEADERS;
    h2_frame_write(h2->out.base + at, frame);
    h2_guard_earn(&h2->guard);
    stream->is_last_written = is_end;
}

/* ---- a stream's queue ------------------------------------------------------------------------ */

static struct h2_chunk *chunk_new(struct h2 *h2, size_t size_bytes)
{
    size_bytes = u64_max(size_bytes, CHUNK_BYTES);
    if (size_bytes > SIZE_MAX / 2)
        return NULL;
    struct h2_chunk *chunk = (struct h2_chunk *)mem_try_alloc(h2->mem, sizeof(*chunk) + size_bytes);
    if (chunk != NULL)
        *chunk = (struct h2_chunk){ .capacity = size_bytes };
    return chunk;
}

static void chunk_commit(struct h2 *h2, struct h2_stream *stream, size_t used_bytes)
{
    struct h2_chunk *chunk = stream->reserved;

    ASSERT(chunk != NULL);
    ASSERT(used_bytes <= chunk->capacity - chunk->used_bytes);
    stream->reserved = NULL;
    chunk->used_bytes += used_bytes;
    stream->queued_bytes += used_bytes;
    if (chunk == stream->tail)
        return;
    if (used_bytes == 0) {
        mem_free(h2->mem, chunk);
        return;
    }
    if (stream->tail == NULL)
        stream->head = chunk;
    else
        stream->tail->next = chunk;
    stream->tail = chunk;
}

/* Moves the first `size_bytes` of the queued body to `out`. */
static void chunks_take(struct h2 *h2, struct h2_stream *stream, uint8_t *out, size_t size_bytes)
{
    ASSERT(size_bytes <= stream->queued_bytes);
    ASSERT(stream->reserved == NULL);
    stream->queued_bytes -= size_bytes;
    while (size_bytes > 0) {
        struct h2_chunk *chunk = stream->head;
        size_t take = u64_min(size_bytes, chunk->used_bytes - chunk->taken_bytes);

        memcpy(out, chunk->base + chunk->taken_bytes, take);
        chunk->taken_bytes += take;
        out += take;
        size_bytes -= take;
        if (chunk->taken_bytes < chunk->used_bytes)
            break;
        stream->head = chunk->next;
        if (stream->head == NULL)
            stream->tail = NULL;
        mem_free(h2->mem, chunk);
    }
    ASSERT(size_bytes == 0);
}

static void stream_unlist(struct h2 *h2, struct h2_stream *stream)
{
    if (stream->prev == NULL)
        return;
    DL_DELETE(h2->ready, stream);
    stream->prev = NULL;
}

void h2_stream_forget_output(struct h2 *h2, struct h2_stream *stream)
{
    stream_unlist(h2, stream);
    if (stream->reserved != NULL && stream->reserved != stream->tail)
        mem_free(h2->mem, stream->reserved);
    for (struct h2_chunk *chunk = stream->head, *next; chunk != NULL; chunk = next) {
        next = chunk->next;
        mem_free(h2->mem, chunk);
    }
    stream->head = stream->tail = stream->reserved = NULL;
    h2->backlog_bytes -= stream->queued_bytes;
    stream->queued_bytes = 0;
    mem_free(h2->mem, stream->trailers);
    stream->trailers = NULL;
}

static bool needs_window(const struct h2_stream *stream)
{
    return stream->queued_bytes > 0 && !stream->is_last_written;
}

void h2_stream_wake(struct h2 *h2, struct h2_stream *stream)
{
    if (stream->prev != NULL)
        return;
    if (needs_window(stream))
        DL_APPEND(h2->ready, stream);
    else if (stream->is_reset || (stream->is_local_ended && !stream->is_end_sent))
        DL_PREPEND(h2->ready, stream);
}

/* ---- from the queues into the output --------------------------------------------------------- */

/* As much in one frame as both windows and the peer's frame size allow, which may be 16 MiB; but
 * one h2_take() is not to give much more than the others. */
static void write_data(struct h2 *h2, struct h2_stream *stream)
{
    size_t size_bytes = u64_min(stream->queued_bytes, u64_min(h2->peer_frame_bytes, TAKE_BYTES));

    if (size_bytes > 0)
        size_bytes = u64_min(
            size_bytes, u64_min((uint64_t)h2->window_bytes, (uint64_t)stream->window_bytes));
    stream->is_last_written =
        stream->is_local_ended && size_bytes == stream->queued_bytes && stream->trailers == NULL;
    struct h2_frame frame = { (uint32_t)size_bytes, stream->id, H2_DATA,
        stream->is_last_written ? H2_FLAG_END_STREAM : 0 };
    chunks_take(h2, stream, h2_write_frame(h2, frame), size_bytes);
    h2->window_bytes -= (int64_t)size_bytes;
    stream->window_bytes -= (int64_t)size_bytes;
    h2->backlog_bytes -= size_bytes;
    h2_guard_earn(&h2->guard);
    if (stream->is_above && stream->queued_bytes < H2_STREAM_QUEUE_BYTES / 2) {
        stream->is_above = false;
        (void)h2_event_add(h2, EVENT_DRAIN, stream);
    }
}

/* Its last frame leaves with this h2_take(). */
static void stream_sent(struct h2 *h2, struct h2_stream *stream)
{
    if (stream->is_reset) {
        h2_stream_close(h2, stream, H2_CANCEL);
        return;
    }
    stream->is_end_sent = true;
    h2_guard_earn_reset(&h2->guard);
    if (h2->options.is_client && !stream->is_remote_ended)
        return;
    if (!stream->is_remote_ended) /* the answer is whole: say no more */
        h2_write_reset(h2, stream->id, H2_NO_ERROR);
    h2_stream_close(h2, stream, H2_NO_ERROR);
}

/* Streams take turns, a frame each. */
void h2_write_streams(struct h2 *h2)
{
    while (h2->ready != NULL && !h2->is_broken) {
        struct h2_stream *stream = h2->ready;

        if (needs_window(stream) && (h2->window_bytes <= 0 || h2->out.used_bytes >= TAKE_BYTES))
            return;
        stream_unlist(h2, stream);
        if (needs_window(stream) && stream->window_bytes <= 0)
            continue; /* until it grows */
        if (needs_window(stream) || (!stream->is_last_written && stream->trailers == NULL))
            write_data(h2, stream);
        if (!stream->is_last_written && stream->queued_bytes == 0 && stream->trailers != NULL)
            write_headers(h2, stream, stream->trailers, stream->trailer_count, true);
        if (stream->is_last_written)
            stream_sent(h2, stream);
        else
            h2_stream_wake(h2, stream);
    }
}

/* ---- what a handler asks --------------------------------------------------------------------- */

static bool stream_is_over(const struct h2_stream *stream)
{
    return stream->is_closed || stream->is_reset;
}

void h2_respond(struct h2 *h2, struct h2_stream *stream, const struct h2_header *headers,
    unsigned header_count, bool is_end)
{
    ASSERT(!stream->is_answered);
    stream->is_answered = true;
    if (stream_is_over(stream))
        return;
    stream->is_local_ended = is_end;
    write_headers(h2, stream, headers, header_count, is_end);
    h2_stream_wake(h2, stream);
}

struct h2_stream *h2_request(
    struct h2 *h2, const struct h2_header *headers, unsigned header_count, bool is_end)
{
    uint32_t id = h2->last_id == 0 ? 1 : h2->last_id + 2;

    ASSERT(h2->options.is_client);
    if (h2->is_dead || h2->is_last || id > H2_NUMBER_MAX ||
        h2->stream_count >= h2->peer_stream_limit)
        return NULL;
    h2->last_id = id;
    struct h2_stream *stream = h2_stream_open(h2, id);
    stream->is_introduced = true;
    h2_respond(h2, stream, headers, header_count, is_end);
    return stream;
}

void *h2_reserve(struct h2 *h2, struct h2_stream *stream, size_t size_bytes)
{
    struct h2_chunk *tail = stream->tail;

    ASSERT(stream->is_answered);
    if (stream_is_over(stream) || stream->is_local_ended)
        return NULL;
    ASSERT(stream->reserved == NULL);
    if (tail == NULL || size_bytes > tail->capacity - tail->used_bytes)
        stream->reserved = chunk_new(h2, size_bytes);
    else
        stream->reserved = tail;
    if (stream->reserved == NULL)
        return NULL;
    return stream->reserved->base + stream->reserved->used_bytes;
}

void h2_commit(struct h2 *h2, struct h2_stream *stream, size_t used_bytes)
{
    if (stream_is_over(stream))
        return;
    chunk_commit(h2, stream, used_bytes);
    h2->backlog_bytes += used_bytes;
    if (stream->queued_bytes > H2_STREAM_QUEUE_BYTES)
        stream->is_above = true;
    h2_stream_wake(h2, stream);
}

static struct bytes text_keep(uint8_t **at, struct bytes text)
{
    struct bytes kept = bytes_make(*at, text.size_bytes);

    if (text.size_bytes > 0)
        memcpy(*at, text.base, text.size_bytes);
    *at += text.size_bytes;
    return kept;
}

static void trailers_keep(
    struct h2 *h2, struct h2_stream *stream, const struct h2_header *trailers, unsigned count)
{
    size_t size_bytes = count * sizeof(*trailers);

    for (unsigned i = 0; i < count; i++)
        size_bytes += trailers[i].name.size_bytes + trailers[i].value.size_bytes;
    stream->trailers = (struct h2_header *)mem_alloc(h2->mem, size_bytes);
    stream->trailer_count = count;
    uint8_t *text = (uint8_t *)(stream->trailers + count);
    for (unsigned i = 0; i < count; i++) {
        stream->trailers[i].name = text_keep(&text, trailers[i].name);
        stream->trailers[i].value = text_keep(&text, trailers[i].value);
    }
}

void h2_end(struct h2 *h2, struct h2_stream *stream, const struct h2_header *trailers,
    unsigned trailer_count)
{
    ASSERT(stream->is_answered);
    ASSERT(trailer_count == 0 || !h2->options.is_client);
    if (stream_is_over(stream) || stream->is_local_ended)
        return;
    stream->is_local_ended = true;
    if (trailer_count > 0)
        trailers_keep(h2, stream, trailers, trailer_count);
    h2_stream_wake(h2, stream);
}

void h2_reset(struct h2 *h2, struct h2_stream *stream)
{
    if (stream_is_over(stream))
        return;
    stream->is_reset = stream->is_last_written = true;
    h2_write_reset(h2, stream->id, H2_CANCEL);
    stream_unlist(h2, stream);
    h2_stream_wake(h2, stream);
}

size_t h2_queued_bytes(const struct h2_stream *stream)
{
    return stream->queued_bytes;
}
