/* What nghttp2 calls: see h2_private.h. */
#include <nghttp2/nghttp2.h>

#include "base/assert.h"
#include "base/list.h"
#include "net/h2_private.h"

#define ACKS_QUEUED_MAX   1000
#define HEADER_COST_BYTES 32 /* RFC 9113, 6.5.2 */
#define FRAME_HEAD_BYTES  9

/* ---- memory --------------------------------------------------------------------------------- */

static void *library_malloc(size_t size_bytes, void *mem)
{
    return mem_try_alloc((struct mem *)mem, size_bytes);
}

static void library_free(void *pointer, void *mem)
{
    mem_free((struct mem *)mem, pointer);
}

static void *library_calloc(size_t count, size_t size_bytes, void *mem)
{
    if (size_bytes != 0 && count > SIZE_MAX / size_bytes)
        return NULL;
    void *pointer = mem_try_alloc((struct mem *)mem, count * size_bytes);
    if (pointer != NULL)
        memset(pointer, 0, count * size_bytes);
    return pointer;
}

static void *library_realloc(void *pointer, size_t size_bytes, void *mem)
{
    return mem_realloc((struct mem *)mem, pointer, size_bytes);
}

static struct h2_stream *stream_of(struct h2 *h2, int32_t id)
{
    return (struct h2_stream *)nghttp2_session_get_stream_user_data(h2->session, id);
}

/* ---- the library's callbacks: received ------------------------------------------------------ */

void h2_callbacks_die(struct h2 *h2, const char *reason)
{
    if (h2->is_dead)
        return;
    h2->is_dead = true;
    h2->is_drained = false;
    h2->reason = reason;
    (void)nghttp2_submit_goaway(h2->session, NGHTTP2_FLAG_NONE,
        nghttp2_session_get_last_proc_stream_id(h2->session), NGHTTP2_ENHANCE_YOUR_CALM,
        (const uint8_t *)reason, strlen(reason));
}

static void guard_charge_reset(struct h2 *h2)
{
    if (h2_guard_charge(&h2->guard, H2_GUARD_RESET, h2->now_ns) != STATUS_OK)
        h2_callbacks_die(h2, h2->guard.reason);
}

static int on_begin_headers(nghttp2_session *session, const nghttp2_frame *frame, void *context)
{
    struct h2 *h2 = (struct h2 *)context;
    struct h2_stream *stream;

    if (frame->hd.type != NGHTTP2_HEADERS)
        return 0;
    if (frame->headers.cat == NGHTTP2_HCAT_REQUEST) {
        stream = h2_stream_new(h2, frame->hd.stream_id);
        (void)nghttp2_session_set_stream_user_data(session, frame->hd.stream_id, stream);
    } else {
        stream = stream_of(h2, frame->hd.stream_id);
    }
    h2->open = stream;
    if (stream != NULL) {
        stream->header_index = h2->header_count;
        stream->header_list_bytes = 0;
    }
    return 0;
}

static int on_header(UNUSED nghttp2_session *session, const nghttp2_frame *frame,
    const uint8_t *name, size_t name_bytes, const uint8_t *value, size_t value_bytes,
    UNUSED uint8_t flags, void *context)
{
    struct h2 *h2 = (struct h2 *)context;
    struct h2_stream *stream = h2->open; /* on_begin_headers() looked it up */
    size_t size_bytes = name_bytes + value_bytes;

    if (stream == NULL || stream->is_too_large)
        return 0;
    if (size_bytes + HEADER_COST_BYTES > H2_HEADER_LIST_BYTES_MAX - stream->header_list_bytes) {
        stream->is_too_large = true; /* decoded to its end all the same: the table is shared */
        return 0;
    }
    stream->header_list_bytes += (uint32_t)size_bytes + HEADER_COST_BYTES;
    if (!h2->options.is_client && frame->headers.cat != NGHTTP2_HCAT_REQUEST)
        return 0; /* request trailers: counted, not kept */
    h2->headers = (struct h2_header_place *)h2_grown(h2->mem, h2->headers, &h2->header_capacity,
        (size_t)h2->header_count + 1, sizeof(*h2->headers));
    h2->header_bytes = (uint8_t *)h2_grown(
        h2->mem, h2->header_bytes, &h2->header_space_bytes, h2->header_used_bytes + size_bytes, 1);
    struct h2_header_place *place = &h2->headers[h2->header_count++];
    *place = (struct h2_header_place){ h2->header_used_bytes, (uint32_t)name_bytes,
        (uint32_t)value_bytes };
    memcpy(h2->header_bytes + h2->header_used_bytes, name, name_bytes);
    memcpy(h2->header_bytes + h2->header_used_bytes + name_bytes, value, value_bytes);
    h2->header_used_bytes += (uint32_t)size_bytes;
    return 0;
}

/* The peer gets a sentence it can read: 431 on this stream alone. */
static void headers_refuse(struct h2 *h2, struct h2_stream *stream)
{
    static const char status[] = "431";
    const nghttp2_nv answer = { (uint8_t *)(uintptr_t) ":status", (uint8_t *)(uintptr_t)status, 7,
        3, NGHTTP2_NV_FLAG_NONE };

    guard_charge_reset(h2);
    if (h2->options.is_client || stream->is_headed) {
        (void)nghttp2_submit_rst_stream(
            h2->session, NGHTTP2_FLAG_NONE, stream->id, NGHTTP2_ENHANCE_YOUR_CALM);
        return;
    }
    stream->is_answered = true;
    stream->is_local_ended = true;
    (void)nghttp2_submit_response(h2->session, stream->id, &answer, 1, NULL);
}

static void headers_received(struct h2 *h2, struct h2_stream *stream, const nghttp2_frame *frame)
{
    bool is_end = (frame->hd.flags & NGHTTP2_FLAG_END_STREAM) != 0;

    if (is_end)
        stream->is_remote_ended = true;
    if (stream->is_too_large) {
        headers_refuse(h2, stream);
        return;
    }
    enum h2_event_kind kind = EVENT_HEADERS;
    if (frame->headers.cat != NGHTTP2_HCAT_REQUEST && stream->is_headed)
        kind = EVENT_TRAILERS;
    if (!h2->options.is_client && frame->headers.cat != NGHTTP2_HCAT_REQUEST) {
        if (is_end)
            h2_stream_report_body(h2, stream, BYTES_NONE, true);
        return;
    }
    stream->is_headed = true;
    struct h2_event *event = h2_stream_report(h2, kind, stream);
    event->is_end = is_end;
    event->header_index = stream->header_index;
    event->header_count = h2->header_count - stream->header_index;
}

static int on_frame_recv(UNUSED nghttp2_session *session, const nghttp2_frame *frame, void *context)
{
    struct h2 *h2 = (struct h2 *)context;
    struct h2_stream *stream;

    if (frame->hd.type == NGHTTP2_PING && (frame->hd.flags & NGHTTP2_FLAG_ACK) != 0) {
        uint64_t number; /* ours, as the peer says */

        memcpy(&number, frame->ping.opaque_data, sizeof(number));
        if (number <= h2->sent_ping)
            h2->answered_ping = u64_max(h2->answered_ping, number);
        return 0;
    }
    if (frame->hd.type != NGHTTP2_HEADERS && frame->hd.type != NGHTTP2_DATA &&
        frame->hd.type != NGHTTP2_RST_STREAM)
        return 0;
    stream = stream_of(h2, frame->hd.stream_id);
    /* Some clients close each stream that ended well with NO_ERROR. */
    if (stream == NULL && frame->hd.type == NGHTTP2_RST_STREAM &&
        frame->rst_stream.error_code != NGHTTP2_NO_ERROR &&
        h2->options.handlers->on_late_reset != NULL)
        h2->options.handlers->on_late_reset(h2, frame->hd.stream_id, h2->options.context);
    if (stream == NULL)
        return 0;
    if (frame->hd.type == NGHTTP2_HEADERS) {
        h2->open = NULL;
        headers_received(h2, stream, frame);
    } else if (frame->hd.type == NGHTTP2_RST_STREAM) {
        stream->peer_error = frame->rst_stream.error_code + 1;
    } else if ((frame->hd.flags & NGHTTP2_FLAG_END_STREAM) != 0) {
        stream->is_remote_ended = true;
        h2_stream_report_body(h2, stream, BYTES_NONE, true);
    }
    return 0;
}

static int on_data_chunk(nghttp2_session *session, UNUSED uint8_t flags, int32_t id,
    const uint8_t *data, size_t size_bytes, void *context)
{
    struct h2 *h2 = (struct h2 *)context;
    struct h2_stream *stream = stream_of(h2, id);

    h2->consumed_bytes += size_bytes;
    if (stream != NULL && !stream->is_reset && !stream->is_too_large)
        h2_stream_report_body(h2, stream, bytes_make(data, size_bytes), false);
    else
        (void)nghttp2_session_consume_stream(session, id, size_bytes);
    return 0;
}

static enum status close_reason(const struct h2 *h2, const struct h2_stream *stream, uint32_t error)
{
    bool is_over = h2->options.is_client ? stream->is_remote_ended : stream->is_end_sent;

    if (is_over)
        return STATUS_OK;
    if (stream->is_reset)
        return STATUS_CANCELLED;
    if (h2->options.is_client && error == NGHTTP2_REFUSED_STREAM)
        return STATUS_UNAVAILABLE; /* nothing happened there */
    return stream->peer_error != 0 ? STATUS_CANCELLED : STATUS_INVALID;
}

static int on_stream_close(nghttp2_session *session, int32_t id, uint32_t error, void *context)
{
    struct h2 *h2 = (struct h2 *)context;
    struct h2_stream *stream =
        (struct h2_stream *)nghttp2_session_get_stream_user_data(session, id);

    if (stream == NULL || stream->is_closed)
        return 0;
    stream->is_closed = true;
    h2_stream_forget_output(h2, stream);
    h2_stream_report(h2, EVENT_END, stream)->reason = close_reason(h2, stream, error);
    return 0;
}

/* ---- the library's callbacks: sent ---------------------------------------------------------- */

void h2_callbacks_append(struct h2 *h2, const void *base, size_t size_bytes)
{
    size_t needed = h2->out_used_bytes + size_bytes;

    if (needed > h2->out_space_bytes) {
        size_t space = h2->out_space_bytes == 0 ? 1024 : h2->out_space_bytes;
        while (space < needed)
            space *= 2;
        h2->out = (uint8_t *)mem_realloc(h2->mem, h2->out, space);
        h2->out_space_bytes = space;
    }
    if (base != NULL)
        memcpy(h2->out + h2->out_used_bytes, base, size_bytes);
    h2->out_used_bytes = needed;
}

static int on_frame_send(nghttp2_session *session, const nghttp2_frame *frame, void *context)
{
    struct h2 *h2 = (struct h2 *)context;

    if (frame->hd.type == NGHTTP2_RST_STREAM && frame->rst_stream.error_code != NGHTTP2_CANCEL &&
        frame->rst_stream.error_code != NGHTTP2_NO_ERROR)
        guard_charge_reset(h2);
    if (frame->hd.type != NGHTTP2_DATA && frame->hd.type != NGHTTP2_HEADERS)
        return 0;
    h2_guard_earn(&h2->guard);
    if ((frame->hd.flags & NGHTTP2_FLAG_END_STREAM) == 0)
        return 0;
    struct h2_stream *stream = stream_of(h2, frame->hd.stream_id);
    if (stream == NULL)
        return 0;
    stream->is_end_sent = true;
    h2_guard_earn_reset(&h2->guard);
    if (!h2->options.is_client && !stream->is_remote_ended) /* the answer is whole: say no more */
        (void)nghttp2_submit_rst_stream(
            session, NGHTTP2_FLAG_NONE, frame->hd.stream_id, NGHTTP2_NO_ERROR);
    return 0;
}

static int on_frame_not_send(
    UNUSED nghttp2_session *session, const nghttp2_frame *frame, UNUSED int error, void *context)
{
    struct h2 *h2 = (struct h2 *)context;
    struct h2_stream *stream;

    if (frame->hd.type != NGHTTP2_HEADERS || frame->headers.cat != NGHTTP2_HCAT_REQUEST ||
        !h2->options.is_client)
        return 0;
    DL_SEARCH_SCALAR(h2->streams, stream, id, frame->hd.stream_id);
    if (stream != NULL && !stream->is_closed) { /* a request that could not be opened any more */
        stream->is_closed = true;
        h2_stream_forget_output(h2, stream);
        h2_stream_report(h2, EVENT_END, stream)->reason = STATUS_UNAVAILABLE;
    }
    return 0;
}

void h2_callbacks_headers(const struct h2_header *headers, unsigned count, void *out)
{
    nghttp2_nv *list = (nghttp2_nv *)out;

    ASSERT(count <= H2_HEADERS_SUBMIT_MAX);
    for (unsigned i = 0; i < count; i++)
        list[i] = (nghttp2_nv){ (uint8_t *)(uintptr_t)headers[i].name.base,
            (uint8_t *)(uintptr_t)headers[i].value.base, headers[i].name.size_bytes,
            headers[i].value.size_bytes, NGHTTP2_NV_FLAG_NONE };
}

static ssize_t on_read(nghttp2_session *session, int32_t id, UNUSED uint8_t *buffer, size_t length,
    uint32_t *flags, nghttp2_data_source *source, UNUSED void *context)
{
    struct h2_stream *stream = (struct h2_stream *)source->ptr;
    size_t take = u64_min(length, stream->queue.size_bytes);

    if (take == 0 && !stream->is_local_ended) {
        stream->is_deferred = true;
        return NGHTTP2_ERR_DEFERRED;
    }
    *flags |= NGHTTP2_DATA_FLAG_NO_COPY;
    if (!stream->is_local_ended || take < stream->queue.size_bytes)
        return (ssize_t)take;
    *flags |= NGHTTP2_DATA_FLAG_EOF;
    if (stream->trailer_count > 0) {
        nghttp2_nv trailers[H2_HEADERS_SUBMIT_MAX];

        h2_callbacks_headers(stream->trailers, stream->trailer_count, trailers);
        *flags |= NGHTTP2_DATA_FLAG_NO_END_STREAM;
        (void)nghttp2_submit_trailer(session, id, trailers, stream->trailer_count);
    }
    return (ssize_t)take;
}

void h2_callbacks_provider(struct h2_stream *stream, void *out)
{
    nghttp2_data_provider *provider = (nghttp2_data_provider *)out;

    provider->source.ptr = stream;
    provider->read_callback = on_read;
}

/* One whole DATA frame goes into the output: the library has put what came before there already. */
static int on_send_data(UNUSED nghttp2_session *session, UNUSED nghttp2_frame *frame,
    const uint8_t *frame_head, size_t length, nghttp2_data_source *source, void *context)
{
    struct h2 *h2 = (struct h2 *)context;
    struct h2_stream *stream = (struct h2_stream *)source->ptr;

    if (h2->out_used_bytes >= H2_TAKE_BYTES)
        return NGHTTP2_ERR_WOULDBLOCK; /* asked again by the next h2_take() */
    ASSERT(length <= stream->queue.size_bytes);
    h2_callbacks_append(h2, frame_head, FRAME_HEAD_BYTES);
    h2_callbacks_append(h2, NULL, length);
    h2_queue_take(&stream->queue, &h2->shelf, h2->out + h2->out_used_bytes - length, length);
    h2->backlog_bytes -= length;
    if (stream->is_above && stream->queue.size_bytes < H2_STREAM_QUEUE_BYTES / 2) {
        stream->is_above = false;
        h2_stream_report(h2, EVENT_DRAIN, stream);
    }
    return 0;
}

/* As much in one frame as both windows and the peer's frame size allow, which may be 16 MiB; but
 * one h2_take() is not to give much more than the others. */
static ssize_t on_read_length(UNUSED nghttp2_session *session, UNUSED uint8_t type,
    UNUSED int32_t id, int32_t session_window, int32_t stream_window, uint32_t frame_bytes_max,
    UNUSED void *context)
{
    int32_t window = session_window < stream_window ? session_window : stream_window;

    return (ssize_t)u64_min(
        (uint64_t)(window > 0 ? window : 0), u64_min(frame_bytes_max, H2_TAKE_BYTES));
}

/* ---- session -------------------------------------------------------------------------------- */

int h2_callbacks_session_new(struct h2 *h2)
{
    nghttp2_session_callbacks *callbacks;
    nghttp2_option *option;
    int code = nghttp2_session_callbacks_new(&callbacks);

    if (code != 0)
        return code;
    code = nghttp2_option_new(&option);
    if (code != 0) {
        nghttp2_session_callbacks_del(callbacks);
        return code;
    }
    nghttp2_session_callbacks_set_on_begin_headers_callback(callbacks, on_begin_headers);
    nghttp2_session_callbacks_set_on_header_callback(callbacks, on_header);
    nghttp2_session_callbacks_set_on_frame_recv_callback(callbacks, on_frame_recv);
    nghttp2_session_callbacks_set_on_data_chunk_recv_callback(callbacks, on_data_chunk);
    nghttp2_session_callbacks_set_on_stream_close_callback(callbacks, on_stream_close);
    nghttp2_session_callbacks_set_on_frame_send_callback(callbacks, on_frame_send);
    nghttp2_session_callbacks_set_on_frame_not_send_callback(callbacks, on_frame_not_send);
    nghttp2_session_callbacks_set_send_data_callback(callbacks, on_send_data);
    nghttp2_session_callbacks_set_data_source_read_length_callback(callbacks, on_read_length);
    nghttp2_option_set_no_auto_window_update(option, 1);
    nghttp2_option_set_no_closed_streams(option, 1);
    nghttp2_option_set_max_outbound_ack(option, ACKS_QUEUED_MAX);
    nghttp2_option_set_stream_reset_rate_limit(/* the guard's is the one that counts */
        option, 4 * H2_GUARD_RESETS_MAX, H2_GUARD_RESETS_MAX);
    nghttp2_option_set_max_continuations(option, H2_GUARD_CONTINUATIONS_MAX);
    nghttp2_mem mem = { h2->mem, library_malloc, library_free, library_calloc, library_realloc };
    if (h2->options.is_client)
        code = nghttp2_session_client_new3(&h2->session, callbacks, h2, option, &mem);
    else
        code = nghttp2_session_server_new3(&h2->session, callbacks, h2, option, &mem);
    nghttp2_option_del(option);
    nghttp2_session_callbacks_del(callbacks);
    return code;
}
