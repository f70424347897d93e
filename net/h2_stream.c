/* Streams of a session, and the events that the library's callbacks recorded for their handlers. */
#include "base/assert.h"
#include "base/list.h"
#include "net/h2_private.h"

#define SPARE_STREAMS_MAX 64
#define EVENTS_KEPT       256

/* ---- streams -------------------------------------------------------------------------------- */

struct h2_stream *h2_stream_new(struct h2 *h2, int32_t id)
{
    struct h2_stream *stream = h2->spare;

    if (stream != NULL) {
        h2->spare = stream->next;
        h2->spare_count--;
        *stream = (struct h2_stream){ 0 };
    } else {
        stream = (struct h2_stream *)mem_alloc(h2->mem, sizeof(*stream));
    }
    stream->h2 = h2;
    stream->id = id;
    DL_APPEND(h2->streams, stream);
    h2->stream_count++;
    return stream;
}

void h2_stream_forget_output(struct h2 *h2, struct h2_stream *stream)
{
    h2->backlog_bytes -= stream->queue.size_bytes;
    h2_queue_clear(&stream->queue, &h2->shelf);
    if (stream->trailers != stream->few_trailers)
        mem_free(h2->mem, stream->trailers);
    stream->trailers = NULL;
}

void h2_stream_free(struct h2 *h2, struct h2_stream *stream)
{
    h2_stream_forget_output(h2, stream);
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

struct h2_event *h2_stream_report(struct h2 *h2, enum h2_event_kind kind, struct h2_stream *stream)
{
    h2->events = (struct h2_event *)h2_grown(
        h2->mem, h2->events, &h2->event_capacity, (size_t)h2->event_count + 1, sizeof(*h2->events));
    struct h2_event *event = &h2->events[h2->event_count++];
    *event = (struct h2_event){ .kind = kind, .stream = stream };
    return event;
}

void h2_stream_report_body(struct h2 *h2, struct h2_stream *stream, struct bytes data, bool is_end)
{
    struct h2_event *last = h2->event_count > 0 ? &h2->events[h2->event_count - 1] : NULL;

    if (data.size_bytes == 0 && last != NULL && last->kind == EVENT_BODY &&
        last->stream == stream) {
        last->is_end = is_end;
        return;
    }
    struct h2_event *event = h2_stream_report(h2, EVENT_BODY, stream);
    event->data = data;
    event->is_end = is_end;
}

static const struct h2_header *event_headers(struct h2 *h2, const struct h2_event *event)
{
    h2->scratch = (struct h2_header *)h2_grown(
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
        h2_stream_free(h2, stream);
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

void h2_stream_deliver(struct h2 *h2)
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
    if (h2->header_used_bytes == 0 && h2->header_space_bytes > H2_HEADER_LIST_BYTES_MAX) {
        mem_free(h2->mem, h2->header_bytes);
        mem_free(h2->mem, h2->headers);
        h2->header_bytes = NULL;
        h2->headers = NULL;
        h2->header_space_bytes = 0;
        h2->header_capacity = 0;
    }
}

void h2_stream_set_context(struct h2_stream *stream, void *context)
{
    stream->context = context;
}

void *h2_stream_context(const struct h2_stream *stream)
{
    return stream->context;
}
