/* The adapter of nghttp2: one HTTP/2 session.
 *
 * nghttp2's callbacks only record: streams are marked, events kept in order in one array, header
 * bytes in one buffer. h2_feed() and h2_take() deliver them after the library's call returned, so a
 * handler may do anything but destroy the session. Body bytes point into the bytes being fed.
 *
 * Invariants: a stream is `introduced` once on_headers (or h2_request) gave it away, and exactly
 * then on_stream_end follows, as the last event of it. A stream that the library has closed takes
 * no more bytes; what the handler still does with it is ignored. */
#include "net/h2.h"

#include <nghttp2/nghttp2.h>

#include "base/assert.h"
#include "base/list.h"
#include "net/h2_guard.h"

#define STREAMS_LIMIT       1024
#define WINDOW_BYTES_SERVER (1024 * 1024)
#define WINDOW_BYTES_CLIENT (4 * 1024 * 1024)
#define CONNECTION_WINDOWS  4           /* windows of a stream that the connection's holds */
#define FEED_BYTES_MAX      (16 * 1024) /* at a time: bounds what the events of a slice hold */
#define OUT_BYTES_KEPT      (16 * 1024) /* while idle */
#define GOAWAY_NOTICE_NS    250000000u
#define ACKS_QUEUED_MAX     1000
#define HEADER_COST_BYTES   32 /* RFC 9113, 6.5.2 */
#define FRAME_HEAD_BYTES    9
#define SPARE_STREAMS_MAX   64
#define EVENTS_KEPT         256
#define HEADERS_SUBMIT_MAX  64
#define FEW_TRAILERS        2
#define FEW_TEXT_BYTES      64
#define TAKE_BYTES          (64 * 1024) /* at a time: one write carries many frames */
#define CHUNK_BYTES         2048
#define SPARE_CHUNKS_MAX    32

enum h2_event_kind { EVENT_HEADERS, EVENT_BODY, EVENT_TRAILERS, EVENT_END, EVENT_DRAIN };

struct h2_event {
    enum h2_event_kind kind;
    bool is_end;
    struct h2_stream *stream;
    struct bytes data;     /* BODY: in the bytes being fed */
    uint32_t header_index; /* HEADERS, TRAILERS: of h2->headers */
    uint32_t header_count;
    enum status reason; /* END */
};

struct h2_header_place { /* in h2->header_bytes: value behind name */
    uint32_t position;
    uint32_t name_bytes;
    uint32_t value_bytes;
};

/* A piece of a stream's output. */
struct h2_chunk {
    struct h2_chunk *next;
    size_t capacity;
    size_t used_bytes;
    size_t taken_bytes;
    uint8_t base[];
};

struct h2_stream {
    struct h2_stream *prev, *next;
    void *context; /* borrowed */
    int32_t id;
    bool is_introduced;
    bool is_answered;  /* headers of ours are on their way */
    bool is_headed;    /* client: the response's first headers came */
    bool is_too_large; /* header list */
    bool is_remote_ended;
    bool is_local_ended; /* nothing more will be queued */
    bool is_end_sent;
    bool is_deferred;      /* the library waits for h2_commit() */
    bool is_reset;         /* by us */
    bool is_closed;        /* in the library */
    bool is_above;         /* H2_STREAM_QUEUE_BYTES */
    uint32_t peer_error;   /* of its RST_STREAM, plus one */
    uint32_t header_index; /* of the block being received */
    uint32_t header_list_bytes;
    struct h2_chunk *head, *tail; /* the body that is queued */
    struct h2_chunk *reserved;    /* between h2_reserve() and h2_commit() */
    size_t queued_bytes;
    struct h2_header *trailers; /* owned, with its texts, one block; or the few below */
    unsigned trailer_count;
    struct h2_header few_trailers[FEW_TRAILERS];
    uint8_t few_texts[FEW_TEXT_BYTES];
};

struct h2 {
    struct h2_options options;
    struct mem *mem; /* borrowed */
    nghttp2_session *session;
    struct h2_guard guard;
    struct h2_chunk *spare_chunks; /* of CHUNK_BYTES */
    uint32_t spare_chunk_count;
    struct h2_stream *streams, *spare;
    struct h2_stream *open; /* whose header block is being received, or NULL */
    uint32_t stream_count, spare_count;
    size_t backlog_bytes;
    uint64_t now_ns;       /* of the call that is running */
    uint64_t goaway_at_ns; /* the second one; 0: none is due */
    size_t consumed_bytes; /* of the connection's window, not yet said */
    uint64_t sent_ping, answered_ping;
    const char *reason;
    bool is_dead;    /* takes nothing more; what is queued may still go out */
    bool is_drained; /* the last h2_take() had nothing */
    bool is_broken;  /* the library failed: nothing goes out either */
    bool is_going;   /* h2_goaway() */
    bool is_delivering;

    struct h2_event *events;
    uint32_t event_count, event_capacity;
    struct h2_header_place *headers;
    uint32_t header_count, header_capacity;
    uint8_t *header_bytes;
    uint32_t header_used_bytes, header_bytes_capacity;
    struct h2_header *scratch;
    uint32_t scratch_capacity;
    uint8_t *out;
    size_t out_used_bytes;
    uint32_t out_capacity;
};

/* Doubles an array until `count` fit. */
static void *grown(struct mem *mem, void *base, uint32_t *capacity, size_t count, size_t item_bytes)
{
    uint32_t wanted = *capacity == 0 ? 16 : *capacity;

    if (count <= *capacity)
        return base;
    while (wanted < count)
        wanted *= 2;
    *capacity = wanted;
    return mem_realloc(mem, base, wanted * item_bytes);
}

/* ---- chunks ---------------------------------------------------------------------------------- */

static void chunks_trim(struct h2 *h2, unsigned keep_count)
{
    while (h2->spare_chunk_count > keep_count) {
        struct h2_chunk *chunk = h2->spare_chunks;

        h2->spare_chunks = chunk->next;
        h2->spare_chunk_count--;
        mem_free(h2->mem, chunk);
    }
}

static struct h2_chunk *chunk_new(struct h2 *h2, size_t size_bytes)
{
    struct h2_chunk *chunk = h2->spare_chunks;

    if (size_bytes <= CHUNK_BYTES && chunk != NULL) {
        h2->spare_chunks = chunk->next;
        h2->spare_chunk_count--;
    } else {
        if (size_bytes < CHUNK_BYTES)
            size_bytes = CHUNK_BYTES;
        if (size_bytes > SIZE_MAX / 2)
            return NULL;
        chunk = (struct h2_chunk *)mem_try_alloc(h2->mem, sizeof(*chunk) + size_bytes);
        if (chunk == NULL)
            return NULL;
        chunk->capacity = size_bytes;
    }
    chunk->next = NULL;
    chunk->used_bytes = 0;
    chunk->taken_bytes = 0;
    return chunk;
}

static void chunk_free(struct h2 *h2, struct h2_chunk *chunk)
{
    if (chunk->capacity != CHUNK_BYTES || h2->spare_chunk_count >= SPARE_CHUNKS_MAX) {
        mem_free(h2->mem, chunk);
        return;
    }
    chunk->next = h2->spare_chunks;
    h2->spare_chunks = chunk;
    h2->spare_chunk_count++;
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
        chunk_free(h2, chunk);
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
        chunk_free(h2, chunk);
    }
    ASSERT(size_bytes == 0);
}

/* ---- streams -------------------------------------------------------------------------------- */

static struct h2_stream *stream_new(struct h2 *h2, int32_t id)
{
    struct h2_stream *stream = h2->spare;

    if (stream != NULL) {
        h2->spare = stream->next;
        h2->spare_count--;
        *stream = (struct h2_stream){ 0 };
    } else {
        stream = (struct h2_stream *)mem_alloc(h2->mem, sizeof(*stream));
    }
    stream->id = id;
    DL_APPEND(h2->streams, stream);
    h2->stream_count++;
    return stream;
}

static void stream_forget_output(struct h2 *h2, struct h2_stream *stream)
{
    struct h2_chunk *chunk = stream->head;

    if (stream->reserved != NULL && stream->reserved != stream->tail)
        chunk_free(h2, stream->reserved);
    while (chunk != NULL) {
        struct h2_chunk *next = chunk->next;

        chunk_free(h2, chunk);
        chunk = next;
    }
    stream->head = stream->tail = stream->reserved = NULL;
    h2->backlog_bytes -= stream->queued_bytes;
    stream->queued_bytes = 0;
    if (stream->trailers != stream->few_trailers)
        mem_free(h2->mem, stream->trailers);
    stream->trailers = NULL;
}

static void stream_free(struct h2 *h2, struct h2_stream *stream)
{
    stream_forget_output(h2, stream);
    if (h2->open == stream)
        h2->open = NULL;
    DL_DELETE(h2->streams, stream);
    h2->stream_count--;
    if (h2->spare_count >= SPARE_STREAMS_MAX) {
        mem_free(h2->mem, stream);
        return;
    }
    stream->next = h2->spare;
    h2->spare = stream;
    h2->spare_count++;
}

/* ---- events --------------------------------------------------------------------------------- */

/* Records an event, to be delivered when the library's call is over. */
static struct h2_event *event_add(struct h2 *h2, enum h2_event_kind kind, struct h2_stream *stream)
{
    h2->events = (struct h2_event *)grown(
        h2->mem, h2->events, &h2->event_capacity, (size_t)h2->event_count + 1, sizeof(*h2->events));
    struct h2_event *event = &h2->events[h2->event_count++];
    *event = (struct h2_event){ .kind = kind, .stream = stream };
    return event;
}

static void event_add_body(struct h2 *h2, struct h2_stream *stream, struct bytes data, bool is_end)
{
    struct h2_event *last = h2->event_count > 0 ? &h2->events[h2->event_count - 1] : NULL;

    if (data.size_bytes == 0 && last != NULL && last->kind == EVENT_BODY &&
        last->stream == stream) {
        last->is_end = is_end;
        return;
    }
    struct h2_event *event = event_add(h2, EVENT_BODY, stream);
    event->data = data;
    event->is_end = is_end;
}

/* The library is done with the stream. */
static void stream_closed(struct h2 *h2, struct h2_stream *stream, enum status reason)
{
    stream->is_closed = true;
    stream_forget_output(h2, stream);
    event_add(h2, EVENT_END, stream)->reason = reason;
}

static const struct h2_header *event_headers(struct h2 *h2, const struct h2_event *event)
{
    h2->scratch = (struct h2_header *)grown(
        h2->mem, h2->scratch, &h2->scratch_capacity, event->header_count, sizeof(*h2->scratch));
    for (uint32_t i = 0; i < event->header_count; i++) {
        const struct h2_header_place *place = &h2->headers[event->header_index + i];
        const uint8_t *base = h2->header_bytes + place->position;

        h2->scratch[i].name = bytes_make(base, place->name_bytes);
        h2->scratch[i].value = bytes_make(base + place->name_bytes, place->value_bytes);
    }
    return h2->scratch;
}

static void event_deliver(struct h2 *h2, const struct h2_event *event)
{
    const struct h2_handlers *handlers = h2->options.handlers;
    struct h2_stream *stream = event->stream;
    void *context = h2->options.context;

    switch (event->kind) {
    case EVENT_HEADERS:
        if (stream->is_closed && !stream->is_introduced)
            return; /* reset in the same read: nobody has to know */
        stream->is_introduced = true;
        handlers->on_headers(
            h2, stream, event_headers(h2, event), event->header_count, event->is_end, context);
        return;
    case EVENT_BODY:
        if (stream->is_introduced && !stream->is_reset)
            handlers->on_body(h2, stream, event->data, event->is_end, context);
        return;
    case EVENT_TRAILERS:
        if (handlers->on_trailers != NULL && stream->is_introduced && !stream->is_reset)
            handlers->on_trailers(
                h2, stream, event_headers(h2, event), event->header_count, context);
        return;
    case EVENT_DRAIN:
        if (handlers->on_stream_drain != NULL && stream->is_introduced && !stream->is_closed)
            handlers->on_stream_drain(h2, stream, context);
        return;
    case EVENT_END:
        if (stream->is_introduced)
            handlers->on_stream_end(h2, stream, event->reason, context);
        stream_free(h2, stream);
        return;
    }
}

/* All but what a block has brought that is not complete. */
static void headers_forget(struct h2 *h2)
{
    struct h2_stream *open = h2->open;
    uint32_t first = open == NULL ? h2->header_count : open->header_index;
    uint32_t position =
        first < h2->header_count ? h2->headers[first].position : h2->header_used_bytes;

    if (open != NULL && first > 0) {
        memmove(
            h2->headers, h2->headers + first, (h2->header_count - first) * sizeof(*h2->headers));
        memmove(h2->header_bytes, h2->header_bytes + position, h2->header_used_bytes - position);
        for (uint32_t i = 0; i < h2->header_count - first; i++)
            h2->headers[i].position -= position;
        open->header_index = 0;
    }
    h2->header_count -= first;
    h2->header_used_bytes -= position;
}

static void events_deliver(struct h2 *h2)
{
    ASSERT(!h2->is_delivering);
    h2->is_delivering = true;
    for (uint32_t i = 0; i < h2->event_count; i++) {
        struct h2_event event = h2->events[i]; /* a handler's call may add: the array moves */

        event_deliver(h2, &event);
    }
    h2->is_delivering = false;
    h2->event_count = 0;
    headers_forget(h2);
    if (h2->event_capacity > EVENTS_KEPT) {
        mem_free(h2->mem, h2->events);
        h2->events = NULL;
        h2->event_capacity = 0;
    }
    if (h2->header_used_bytes == 0 && h2->header_bytes_capacity > H2_HEADER_LIST_BYTES_MAX) {
        mem_free(h2->mem, h2->header_bytes);
        mem_free(h2->mem, h2->headers);
        h2->header_bytes = NULL;
        h2->headers = NULL;
        h2->header_bytes_capacity = 0;
        h2->header_capacity = 0;
    }
}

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

/* GOAWAY with the reason as its text; the session takes nothing more. */
static void session_die(struct h2 *h2, const char *reason)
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
        session_die(h2, h2->guard.reason);
}

static int on_begin_headers(nghttp2_session *session, const nghttp2_frame *frame, void *context)
{
    struct h2 *h2 = (struct h2 *)context;
    struct h2_stream *stream;

    if (frame->hd.type != NGHTTP2_HEADERS)
        return 0;
    if (frame->headers.cat == NGHTTP2_HCAT_REQUEST) {
        stream = stream_new(h2, frame->hd.stream_id);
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
    h2->headers = (struct h2_header_place *)grown(h2->mem, h2->headers, &h2->header_capacity,
        (size_t)h2->header_count + 1, sizeof(*h2->headers));
    h2->header_bytes = (uint8_t *)grown(h2->mem, h2->header_bytes, &h2->header_bytes_capacity,
        h2->header_used_bytes + size_bytes, 1);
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
            event_add_body(h2, stream, BYTES_NONE, true);
        return;
    }
    stream->is_headed = true;
    struct h2_event *event = event_add(h2, kind, stream);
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
        event_add_body(h2, stream, BYTES_NONE, true);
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
        event_add_body(h2, stream, bytes_make(data, size_bytes), false);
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

static int on_stream_close(
    UNUSED nghttp2_session *session, int32_t id, uint32_t error, void *context)
{
    struct h2 *h2 = (struct h2 *)context;
    struct h2_stream *stream = stream_of(h2, id);

    if (stream != NULL && !stream->is_closed)
        stream_closed(h2, stream, close_reason(h2, stream, error));
    return 0;
}

/* ---- the library's callbacks: sent ---------------------------------------------------------- */

/* A NULL `base` leaves the bytes to be filled. */
static void out_append(struct h2 *h2, const void *base, size_t size_bytes)
{
    size_t needed = h2->out_used_bytes + size_bytes;

    h2->out = (uint8_t *)grown(h2->mem, h2->out, &h2->out_capacity, u64_max(needed, 1024), 1);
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
    if (stream != NULL && !stream->is_closed) /* a request that could not be opened any more */
        stream_closed(h2, stream, STATUS_UNAVAILABLE);
    return 0;
}

/* `list` has HEADERS_SUBMIT_MAX. The texts stay borrowed. */
static void headers_list(const struct h2_header *headers, unsigned count, nghttp2_nv *list)
{
    ASSERT(count <= HEADERS_SUBMIT_MAX);
    for (unsigned i = 0; i < count; i++)
        list[i] = (nghttp2_nv){ (uint8_t *)(uintptr_t)headers[i].name.base,
            (uint8_t *)(uintptr_t)headers[i].value.base, headers[i].name.size_bytes,
            headers[i].value.size_bytes, NGHTTP2_NV_FLAG_NONE };
}

static ssize_t on_read(nghttp2_session *session, int32_t id, UNUSED uint8_t *buffer, size_t length,
    uint32_t *flags, nghttp2_data_source *source, UNUSED void *context)
{
    struct h2_stream *stream = (struct h2_stream *)source->ptr;
    size_t take = u64_min(length, stream->queued_bytes);

    if (take == 0 && !stream->is_local_ended) {
        stream->is_deferred = true;
        return NGHTTP2_ERR_DEFERRED;
    }
    *flags |= NGHTTP2_DATA_FLAG_NO_COPY;
    if (!stream->is_local_ended || take < stream->queued_bytes)
        return (ssize_t)take;
    *flags |= NGHTTP2_DATA_FLAG_EOF;
    if (stream->trailer_count > 0) {
        nghttp2_nv trailers[HEADERS_SUBMIT_MAX];

        headers_list(stream->trailers, stream->trailer_count, trailers);
        *flags |= NGHTTP2_DATA_FLAG_NO_END_STREAM;
        (void)nghttp2_submit_trailer(session, id, trailers, stream->trailer_count);
    }
    return (ssize_t)take;
}

/* One whole DATA frame goes into the output: the library has put what came before there already. */
static int on_send_data(UNUSED nghttp2_session *session, UNUSED nghttp2_frame *frame,
    const uint8_t *frame_head, size_t length, nghttp2_data_source *source, void *context)
{
    struct h2 *h2 = (struct h2 *)context;
    struct h2_stream *stream = (struct h2_stream *)source->ptr;

    if (h2->out_used_bytes >= TAKE_BYTES)
        return NGHTTP2_ERR_WOULDBLOCK; /* asked again by the next h2_take() */
    ASSERT(length <= stream->queued_bytes);
    out_append(h2, frame_head, FRAME_HEAD_BYTES);
    out_append(h2, NULL, length);
    chunks_take(h2, stream, h2->out + h2->out_used_bytes - length, length);
    h2->backlog_bytes -= length;
    if (stream->is_above && stream->queued_bytes < H2_STREAM_QUEUE_BYTES / 2) {
        stream->is_above = false;
        event_add(h2, EVENT_DRAIN, stream);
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
        (uint64_t)(window > 0 ? window : 0), u64_min(frame_bytes_max, TAKE_BYTES));
}

/* ---- session -------------------------------------------------------------------------------- */

/* 0, or a code of the library. */
static int session_new(struct h2 *h2)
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

static void session_settings(struct h2 *h2)
{
    nghttp2_settings_entry entries[] = {
        { NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, h2->options.window_bytes },
        { NGHTTP2_SETTINGS_MAX_HEADER_LIST_SIZE, H2_HEADER_LIST_BYTES_MAX },
        { NGHTTP2_SETTINGS_MAX_CONCURRENT_STREAMS, h2->options.stream_limit },
        { NGHTTP2_SETTINGS_ENABLE_PUSH, 0 },
    };
    size_t count = h2->options.is_client ? 4 : 3;
    int code = nghttp2_submit_settings(h2->session, NGHTTP2_FLAG_NONE, entries, count);

    if (code == 0)
        code = nghttp2_session_set_local_window_size(h2->session, NGHTTP2_FLAG_NONE, 0,
            (int32_t)(h2->options.window_bytes * CONNECTION_WINDOWS));
    if (code != 0)
        h2->is_broken = true;
}

struct h2 *h2_create(const struct h2_options *options)
{
    struct h2 *h2 = (struct h2 *)mem_alloc(options->env->mem, sizeof(*h2));

    ASSERT(options->handlers->on_headers != NULL);
    ASSERT(options->handlers->on_stream_end != NULL);
    h2->options = *options;
    h2->mem = options->env->mem;
    if (h2->options.stream_limit == 0)
        h2->options.stream_limit = STREAMS_LIMIT;
    if (h2->options.window_bytes == 0)
        h2->options.window_bytes = options->is_client ? WINDOW_BYTES_CLIENT : WINDOW_BYTES_SERVER;
    ASSERT(h2->options.window_bytes <= INT32_MAX / CONNECTION_WINDOWS);
    h2->now_ns = env_turn_ns(options->env);
    h2_guard_init(&h2->guard, options->is_client, h2->now_ns);
    if (session_new(h2) == 0)
        session_settings(h2);
    else
        h2->is_broken = true;
    h2->is_dead = h2->is_broken;
    return h2;
}

void h2_destroy(struct h2 *h2)
{
    struct h2_stream *stream;

    ASSERT(!h2->is_delivering);
    ASSERT(h2->event_count == 0);
    for (stream = h2->streams; stream != NULL; stream = stream->next) {
        if (!stream->is_closed)
            event_add(h2, EVENT_END, stream)->reason = STATUS_DISCONNECTED;
        stream->is_closed = true;
    }
    h2->is_dead = true;
    events_deliver(h2);
    ASSERT(h2->streams == NULL);
    ASSERT(h2->backlog_bytes == 0);
    nghttp2_session_del(h2->session);
    while (h2->spare != NULL) {
        stream = h2->spare;
        h2->spare = stream->next;
        mem_free(h2->mem, stream);
    }
    chunks_trim(h2, 0);
    mem_free(h2->mem, h2->events);
    mem_free(h2->mem, h2->headers);
    mem_free(h2->mem, h2->header_bytes);
    mem_free(h2->mem, h2->scratch);
    mem_free(h2->mem, h2->out);
    mem_free(h2->mem, h2);
}

enum status h2_feed(struct h2 *h2, struct bytes data)
{
    ASSERT(!h2->is_delivering);
    h2->now_ns = env_turn_ns(h2->options.env);
    while (data.size_bytes > 0 && !h2->is_dead) {
        size_t size_bytes = u64_min(data.size_bytes, FEED_BYTES_MAX);

        if (h2_guard_step(&h2->guard, bytes_make(data.base, size_bytes), h2->now_ns) != STATUS_OK) {
            session_die(h2, h2->guard.reason);
            break;
        }
        if (nghttp2_session_mem_recv(h2->session, data.base, size_bytes) < 0) {
            h2->is_dead = true; /* no preface, a flood of its own kind, no memory */
            h2->is_broken = true;
        }
        if (h2->consumed_bytes > 0 && !h2->is_broken)
            (void)nghttp2_session_consume_connection(h2->session, h2->consumed_bytes);
        h2->consumed_bytes = 0;
        events_deliver(h2);
        data = bytes_make(data.base + size_bytes, data.size_bytes - size_bytes);
    }
    return h2->is_dead ? STATUS_INVALID : STATUS_OK;
}

void h2_ping(struct h2 *h2, uint64_t number)
{
    uint8_t payload[8];

    static_assert(sizeof(payload) == sizeof(number), "");
    ASSERT(number > h2->sent_ping);
    h2->sent_ping = number;
    memcpy(payload, &number, sizeof(payload));
    h2_guard_earn(&h2->guard); /* for its answer */
    if (!h2->is_dead)
        (void)nghttp2_submit_ping(h2->session, NGHTTP2_FLAG_NONE, payload);
}

uint64_t h2_answered_ping(const struct h2 *h2)
{
    return h2->answered_ping;
}

struct bytes h2_take(struct h2 *h2)
{
    ASSERT(!h2->is_delivering);
    h2->now_ns = env_turn_ns(h2->options.env);
    h2->out_used_bytes = 0;
    do {
        while (!h2->is_broken && h2->out_used_bytes < TAKE_BYTES) {
            const uint8_t *data;
            ssize_t size_bytes = nghttp2_session_mem_send(h2->session, &data);

            if (size_bytes == 0)
                break;
            if (size_bytes < 0)
                h2->is_dead = h2->is_broken = true;
            else
                out_append(h2, data, (size_t)size_bytes);
        }
        if (h2->event_count == 0)
            break;
        events_deliver(h2); /* may have given more to send */
    } while (!h2->is_broken);
    h2->is_drained = h2->out_used_bytes == 0;
    if (h2->is_drained && h2->out_capacity > OUT_BYTES_KEPT) {
        mem_free(h2->mem, h2->out);
        h2->out = NULL;
        h2->out_capacity = 0;
    }
    if (h2->stream_count == 0)
        chunks_trim(h2, 1);
    return bytes_make(h2->out, h2->out_used_bytes);
}

bool h2_is_done(const struct h2 *h2)
{
    if (h2->is_broken)
        return true;
    if (h2->is_dead)
        return h2->is_drained;
    return nghttp2_session_want_read(h2->session) == 0 &&
           nghttp2_session_want_write(h2->session) == 0;
}

void h2_goaway(struct h2 *h2)
{
    if (h2->is_going || h2->is_dead)
        return;
    h2->is_going = true;
    if (h2->options.is_client) {
        (void)nghttp2_submit_goaway(h2->session, NGHTTP2_FLAG_NONE, 0, NGHTTP2_NO_ERROR, NULL, 0);
        return;
    }
    (void)nghttp2_submit_shutdown_notice(h2->session);
    h2->goaway_at_ns = env_turn_ns(h2->options.env) + GOAWAY_NOTICE_NS;
}

uint64_t h2_wake_at_ns(const struct h2 *h2)
{
    uint64_t at_ns = h2->is_dead ? H2_NEVER : h2_guard_wake_at_ns(&h2->guard);

    return h2->goaway_at_ns != 0 ? u64_min(at_ns, h2->goaway_at_ns) : at_ns;
}

void h2_tick(struct h2 *h2)
{
    uint64_t now_ns = env_turn_ns(h2->options.env);

    if (h2->goaway_at_ns != 0 && now_ns >= h2->goaway_at_ns) {
        h2->goaway_at_ns = 0;
        if (!h2->is_dead)
            (void)nghttp2_submit_goaway(h2->session, NGHTTP2_FLAG_NONE,
                nghttp2_session_get_last_proc_stream_id(h2->session), NGHTTP2_NO_ERROR, NULL, 0);
    }
    if (!h2->is_dead && h2_guard_expire(&h2->guard, now_ns) != STATUS_OK)
        session_die(h2, h2->guard.reason);
}

uint32_t h2_stream_count(const struct h2 *h2)
{
    return h2->stream_count;
}

size_t h2_backlog_bytes(const struct h2 *h2)
{
    return h2->backlog_bytes;
}

const char *h2_reason(const struct h2 *h2)
{
    return h2->reason;
}

/* ---- one stream ----------------------------------------------------------------------------- */

static bool stream_is_over(const struct h2_stream *stream)
{
    return stream->is_closed || stream->is_reset;
}

void h2_respond(struct h2 *h2, struct h2_stream *stream, const struct h2_header *headers,
    unsigned header_count, bool is_end)
{
    nghttp2_nv list[HEADERS_SUBMIT_MAX];
    nghttp2_data_provider provider = { .source.ptr = stream, .read_callback = on_read };

    ASSERT(!h2->options.is_client);
    ASSERT(!stream->is_answered);
    stream->is_answered = true;
    if (stream_is_over(stream))
        return;
    headers_list(headers, header_count, list);
    stream->is_local_ended = is_end;
    if (nghttp2_submit_response(
            h2->session, stream->id, list, header_count, is_end ? NULL : &provider) != 0)
        h2_reset(h2, stream);
}

static void stream_resume(struct h2 *h2, struct h2_stream *stream)
{
    if (!stream->is_deferred)
        return;
    stream->is_deferred = false;
    (void)nghttp2_session_resume_data(h2->session, stream->id);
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
    stream_resume(h2, stream);
}

static void trailers_keep(
    struct h2 *h2, struct h2_stream *stream, const struct h2_header *trailers, unsigned count)
{
    size_t text_bytes = 0;
    uint8_t *text = stream->few_texts;

    for (unsigned i = 0; i < count; i++)
        text_bytes += trailers[i].name.size_bytes + trailers[i].value.size_bytes;
    stream->trailers = stream->few_trailers;
    if (count > FEW_TRAILERS || text_bytes > FEW_TEXT_BYTES) {
        stream->trailers =
            (struct h2_header *)mem_alloc(h2->mem, count * sizeof(*trailers) + text_bytes);
        text = (uint8_t *)(stream->trailers + count);
    }
    for (unsigned i = 0; i < count; i++) {
        struct bytes from[2] = { trailers[i].name, trailers[i].value };
        struct bytes to[2];

        for (unsigned j = 0; j < 2; j++) {
            if (from[j].size_bytes > 0)
                memcpy(text, from[j].base, from[j].size_bytes);
            to[j] = bytes_make(text, from[j].size_bytes);
            text += from[j].size_bytes;
        }
        stream->trailers[i] = (struct h2_header){ to[0], to[1] };
    }
    stream->trailer_count = count;
}

void h2_end(struct h2 *h2, struct h2_stream *stream, const struct h2_header *trailers,
    unsigned trailer_count)
{
    ASSERT(stream->is_answered);
    ASSERT(trailer_count == 0 || !h2->options.is_client);
    ASSERT(trailer_count <= HEADERS_SUBMIT_MAX);
    if (stream_is_over(stream) || stream->is_local_ended)
        return;
    stream->is_local_ended = true;
    if (trailer_count > 0)
        trailers_keep(h2, stream, trailers, trailer_count);
    stream_resume(h2, stream);
}

void h2_reset(struct h2 *h2, struct h2_stream *stream)
{
    if (stream_is_over(stream))
        return;
    stream->is_reset = true;
    (void)nghttp2_submit_rst_stream(h2->session, NGHTTP2_FLAG_NONE, stream->id, NGHTTP2_CANCEL);
}

void h2_blame(struct h2 *h2)
{
    if (!h2->is_dead &&
        h2_guard_charge(&h2->guard, H2_GUARD_REFUSED, env_turn_ns(h2->options.env)) != STATUS_OK)
        session_die(h2, h2->guard.reason);
}

void h2_stream_set_context(struct h2_stream *stream, void *context)
{
    stream->context = context;
}

void *h2_stream_context(const struct h2_stream *stream)
{
    return stream->context;
}

int32_t h2_stream_id(const struct h2_stream *stream)
{
    return stream->id;
}

bool h2_stream_is_reset(const struct h2_stream *stream)
{
    return stream->peer_error > 1; /* not with NO_ERROR */
}

size_t h2_queued_bytes(const struct h2_stream *stream)
{
    return stream->queued_bytes;
}

void h2_consume(struct h2 *h2, struct h2_stream *stream, size_t size_bytes)
{
    if (!stream->is_closed && size_bytes > 0)
        (void)nghttp2_session_consume_stream(h2->session, stream->id, size_bytes);
}

struct h2_stream *h2_request(
    struct h2 *h2, const struct h2_header *headers, unsigned header_count, bool is_end)
{
    nghttp2_nv list[HEADERS_SUBMIT_MAX];

    ASSERT(h2->options.is_client);
    if (h2->is_dead || h2->is_going || nghttp2_session_check_request_allowed(h2->session) == 0 ||
        h2->stream_count >= nghttp2_session_get_remote_settings(
                                h2->session, NGHTTP2_SETTINGS_MAX_CONCURRENT_STREAMS))
        return NULL;
    struct h2_stream *stream = stream_new(h2, 0);
    headers_list(headers, header_count, list);
    nghttp2_data_provider provider = { .source.ptr = stream, .read_callback = on_read };
    stream->id = nghttp2_submit_request(
        h2->session, NULL, list, header_count, is_end ? NULL : &provider, stream);
    if (stream->id < 0) {
        stream_free(h2, stream);
        return NULL;
    }
    stream->is_introduced = true;
    stream->is_answered = true;
    stream->is_local_ended = is_end;
    return stream;
}
