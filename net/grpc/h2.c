/* One HTTP/2 session: its streams, their events, and its life.
 *
 * Reading and writing frames only record: streams are marked, events kept in order in one array,
 * header bytes in one buffer. h2_feed() and h2_take() deliver them afterwards, so a handler may do
 * anything but destroy the session. Body bytes point into the bytes being fed.
 *
 * Invariants: a stream is `introduced` once on_headers (or h2_request) gave it away, and exactly
 * then on_stream_end follows, as the last event of it. A closed stream takes no more bytes; what
 * the handler still does with it is ignored. */
#include "base/assert.h"
#include "base/prefetch.h"
#include "net/grpc/h2_private.h"

#define STREAMS_LIMIT       1024
#define STREAMS_LIMIT_FIRST 100 /* of a peer that has not said its own */
#define WINDOW_BYTES_SERVER (1024 * 1024)
#define WINDOW_BYTES_CLIENT (4 * 1024 * 1024)
#define FEED_BYTES_MAX      (16 * 1024) /* at a time: bounds what the events of a slice hold */
#define OUT_BYTES_KEPT      (16 * 1024) /* while idle */
#define GOAWAY_NOTICE_NS    250000000u
#define EXCUSED_MAX         4096u /* enough for all open streams and for those of the notice */
#define EVENTS_KEPT         256
#define STREAMS_AHEAD       8u

void *h2_grow(struct mem *mem, void *base, uint32_t *capacity, size_t count, size_t item_bytes)
{
    uint32_t wanted = *capacity == 0 ? 16 : *capacity;

    if (count <= *capacity)
        return base;
    while (wanted < count)
        wanted *= 2;
    *capacity = wanted;
    return mem_realloc(mem, base, wanted * item_bytes);
}

/* ---- streams --------------------------------------------------------------------------------- */

/* The oldest streams close first and leave their slots free, so the others move there in one go. */
static void slots_reserve_one(struct h2 *h2)
{
    size_t first = h2->slots == NULL ? 0 : (size_t)(h2->slots - h2->slot_memory);

    if (first + h2->slot_count < h2->slot_capacity)
        return;
    h2->slot_memory = (struct h2_slot *)h2_grow(h2->mem, h2->slot_memory, &h2->slot_capacity,
        (size_t)h2->slot_count + h2->slot_count / 2 + 1, sizeof(*h2->slots));
    h2->slots = (struct h2_slot *)memmove(
        h2->slot_memory, h2->slot_memory + first, h2->slot_count * sizeof(*h2->slots));
}

struct h2_stream *h2_stream_open(struct h2 *h2, uint32_t id)
{
    struct h2_stream *stream = (struct h2_stream *)mem_alloc(h2->mem, sizeof(*stream));

    stream->id = id;
    stream->opened_ns = env_turn_ns(h2->options.env);
    stream->window_bytes = h2->peer_window_bytes;
    stream->length_bytes = H2_NO_LENGTH;
    slots_reserve_one(h2);
    h2->slots[h2->slot_count++] = (struct h2_slot){ id, stream };
    h2->stream_count++;
    return stream;
}

/* Of the first with at least that id. The newest is asked for most, then the oldest, then those
 * whose bodies are arriving. */
static uint32_t slot_index(const struct h2 *h2, uint32_t id)
{
    uint32_t low = 0, high = h2->slot_count;

    if (high > 0 && h2->slots[high - 1].id == id)
        return high - 1;
    if (high > 0 && h2->slots[0].id == id)
        return 0;
    for (uint32_t i = h2->body_index; i < high && i <= h2->body_index + 1; i++) {
        if (h2->slots[i].id == id)
            return i;
    }
    while (low < high) {
        uint32_t middle = (low + high) / 2;

        if (h2->slots[middle].id < id)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

struct h2_stream *h2_stream_find(const struct h2 *h2, uint32_t id)
{
    uint32_t index = slot_index(h2, id);

    return index < h2->slot_count && h2->slots[index].id == id ? h2->slots[index].stream : NULL;
}

/* A client that has waited sends hundreds of headers, and then their bodies in the same order. The
 * streams have left the cache by then. */
struct h2_stream *h2_stream_find_for_body(struct h2 *h2, uint32_t id)
{
    uint32_t index = slot_index(h2, id);

    if (index >= h2->slot_count || h2->slots[index].id != id)
        return NULL;
    h2->body_index = index;
    if (index + 2 * STREAMS_AHEAD < h2->slot_count)
        h2_stream_prefetch(h2->slots[index + 2 * STREAMS_AHEAD].stream);
    if (index + STREAMS_AHEAD < h2->slot_count)
        prefetch(h2->slots[index + STREAMS_AHEAD].stream->context, h2->options.context_bytes);
    return h2->slots[index].stream;
}

static enum status close_reason(const struct h2 *h2, const struct h2_stream *stream, uint32_t error)
{
    bool is_over = h2->options.is_client ? stream->is_remote_ended : stream->is_end_sent;

    if (is_over)
        return STATUS_OK;
    if (stream->is_reset)
        return STATUS_CANCELLED;
    if (h2->options.is_client && error == H2_REFUSED_STREAM)
        return STATUS_UNAVAILABLE; /* nothing happened there */
    return stream->is_peer_reset ? STATUS_CANCELLED : STATUS_INVALID;
}

static void stream_end(struct h2 *h2, struct h2_stream *stream, enum status reason)
{
    ASSERT(!stream->is_closed);
    stream->is_closed = true;
    h2_stream_forget_output(h2, stream);
    h2_event_add(h2, EVENT_END, stream)->reason = reason;
}

void h2_stream_close(struct h2 *h2, struct h2_stream *stream, uint32_t error)
{
    uint32_t index = slot_index(h2, stream->id);

    stream_end(h2, stream, close_reason(h2, stream, error));
    h2->slot_count--;
    h2->body_index -= index < h2->body_index;
    if (index < h2->slot_count / 2) {
        memmove(h2->slots + 1, h2->slots, index * sizeof(*h2->slots));
        h2->slots++;
    } else {
        memmove(h2->slots + index, h2->slots + index + 1,
            (h2->slot_count - index) * sizeof(*h2->slots));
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

int32_t h2_stream_id(const struct h2_stream *stream)
{
    return (int32_t)stream->id;
}

void h2_stream_prefetch(const struct h2_stream *stream)
{
    prefetch(stream, sizeof(*stream));
}

bool h2_stream_is_reset(const struct h2_stream *stream)
{
    return stream->peer_error != H2_NO_ERROR;
}

/* ---- events ---------------------------------------------------------------------------------- */

struct h2_event *h2_event_add(struct h2 *h2, enum h2_event_kind kind, struct h2_stream *stream)
{
    h2->events = (struct h2_event *)h2_grow(
        h2->mem, h2->events, &h2->event_capacity, (size_t)h2->event_count + 1, sizeof(*h2->events));
    struct h2_event *event = &h2->events[h2->event_count++];
    *event = (struct h2_event){ .kind = kind, .stream = stream };
    return event;
}

/* Only now: their buffer moves while it grows. */
static void headers_place(struct h2 *h2)
{
    const uint8_t *at = h2->header_bytes.base;

    for (uint32_t i = 0; i < h2->header_count; i++) {
        struct h2_header *header = &h2->headers[i];

        header->name.base = at;
        header->value.base = at + header->name.size_bytes;
        at = header->value.base + header->value.size_bytes;
    }
}

static const struct h2_header *event_headers(const struct h2 *h2, const struct h2_event *event)
{
    return event->header_count == 0 ? NULL : h2->headers + event->header_index;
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
        h2->stream_count--;
        mem_free(h2->mem, stream);
        return;
    }
}

static void events_deliver(struct h2 *h2)
{
    ASSERT(!h2->is_delivering);
    h2->is_delivering = true;
    headers_place(h2);
    for (uint32_t i = 0; i < h2->event_count; i++)
        event_deliver(h2, &h2->events[i]); /* a handler's calls add none */
    h2->is_delivering = false;
    h2->event_count = h2->header_count = h2->header_bytes.used_bytes = 0;
    if (h2->event_capacity > EVENTS_KEPT) {
        mem_free(h2->mem, h2->events);
        h2->events = NULL;
        h2->event_capacity = 0;
    }
    if (h2->header_bytes.capacity > H2_HEADER_LIST_BYTES_MAX) {
        h2_buffer_free(h2->mem, &h2->header_bytes);
        mem_free(h2->mem, h2->headers);
        h2->headers = NULL;
        h2->header_capacity = 0;
    }
}

/* ---- session --------------------------------------------------------------------------------- */

void h2_fail(struct h2 *h2, enum h2_error error, const char *text)
{
    if (h2->is_dead)
        return;
    h2->is_dead = true;
    h2->is_drained = false;
    h2->reason = error == H2_ENHANCE_YOUR_CALM ? text : NULL;
    h2_write_goaway(h2, h2->accepted_id, error, text);
}

void h2_charge(struct h2 *h2, enum h2_guard_kind kind)
{
    if (h2->is_dead || h2_guard_charge(&h2->guard, kind, env_turn_ns(h2->options.env)) == STATUS_OK)
        return;
    /* One client of a proxy can cause these charges, so the other clients' calls may finish. */
    if (h2->is_proxy && h2->excused_count++ < EXCUSED_MAX)
        h2_goaway(h2);
    else
        h2_fail(h2, H2_ENHANCE_YOUR_CALM, h2->guard.reason);
}

bool h2_peer_is_proxy(const struct h2 *h2)
{
    return h2->is_proxy;
}

void h2_note_proxy(struct h2 *h2)
{
    h2->is_proxy = true;
}

void h2_blame(struct h2 *h2)
{
    h2_charge(h2, H2_GUARD_REFUSED);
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
    ASSERT(h2->options.window_bytes <= INT32_MAX / H2_CONNECTION_WINDOWS);
    h2_guard_init(&h2->guard, options->is_client, env_turn_ns(options->env));
    h2->reader.preface_bytes = options->is_client ? H2_PREFACE_BYTES : 0;
    h2->peer_stream_limit = STREAMS_LIMIT_FIRST;
    h2->window_bytes = h2->peer_window_bytes = H2_WINDOW_BYTES;
    h2->peer_frame_bytes = H2_FRAME_BYTES;
    h2->fields = h2_fields_create(h2->mem);
    h2->is_dead = h2->is_broken = h2->fields == NULL;
    h2_write_greeting(h2);
    return h2;
}

void h2_end_streams(struct h2 *h2)
{
    ASSERT(h2->event_count == 0);
    h2->is_dead = true;
    for (uint32_t i = 0; i < h2->slot_count; i++)
        stream_end(h2, h2->slots[i].stream, STATUS_DISCONNECTED);
    h2->slot_count = 0;
    events_deliver(h2);
}

void h2_destroy(struct h2 *h2)
{
    h2_end_streams(h2);
    ASSERT(h2->stream_count == 0);
    ASSERT(h2->backlog_bytes == 0);
    h2_fields_destroy(h2->fields);
    mem_free(h2->mem, h2->slot_memory);
    mem_free(h2->mem, h2->events);
    mem_free(h2->mem, h2->headers);
    h2_buffer_free(h2->mem, &h2->header_bytes);
    h2_buffer_free(h2->mem, &h2->reader.payload);
    h2_buffer_free(h2->mem, &h2->reader.block);
    h2_buffer_free(h2->mem, &h2->out);
    mem_free(h2->mem, h2);
}

enum status h2_feed(struct h2 *h2, struct bytes data)
{
    uint64_t now_ns = env_turn_ns(h2->options.env);

    ASSERT(!h2->is_delivering);
    while (data.size_bytes > 0 && !h2->is_dead) {
        struct bytes slice = bytes_make(data.base, u64_min(data.size_bytes, FEED_BYTES_MAX));

        if (h2_guard_step(&h2->guard, slice, now_ns) != STATUS_OK) {
            h2_fail(h2, H2_ENHANCE_YOUR_CALM, h2->guard.reason);
            break;
        }
        for (struct bytes rest = slice; rest.size_bytes > 0 && !h2->is_dead; events_deliver(h2))
            rest = bytes_after(rest, h2_read(h2, rest));
        data = bytes_make(data.base + slice.size_bytes, data.size_bytes - slice.size_bytes);
    }
    return h2->is_dead ? STATUS_INVALID : STATUS_OK;
}

struct bytes h2_take(struct h2 *h2)
{
    ASSERT(!h2->is_delivering);
    for (h2_write_streams(h2); h2->event_count > 0; h2_write_streams(h2))
        events_deliver(h2); /* may have given more to send */
    size_t size_bytes = h2->is_broken ? 0 : h2->out.used_bytes;
    h2->out.used_bytes = h2->ack_count = 0;
    h2->is_drained = size_bytes == 0;
    if (h2->is_drained && h2->out.capacity > OUT_BYTES_KEPT)
        h2_buffer_free(h2->mem, &h2->out);
    return bytes_make(h2->out.base, size_bytes);
}

void h2_ping(struct h2 *h2, uint64_t number)
{
    ASSERT(number > h2->sent_ping);
    h2->sent_ping = number;
    h2_guard_earn(&h2->guard); /* for its answer */
    if (!h2->is_dead)
        memcpy(h2_write_frame(h2, (struct h2_frame){ sizeof(number), 0, H2_PING, 0 }), &number,
            sizeof(number));
}

uint64_t h2_answered_ping(const struct h2 *h2)
{
    return h2->answered_ping;
}

bool h2_is_done(const struct h2 *h2)
{
    if (h2->is_broken)
        return true;
    if (h2->is_dead)
        return h2->is_drained;
    return h2->is_last && h2->slot_count == 0 && h2->out.used_bytes == 0;
}

static void goaway_last(struct h2 *h2)
{
    h2->is_last = true;
    h2_write_goaway(h2, h2->accepted_id, H2_NO_ERROR, "");
}

void h2_goaway(struct h2 *h2)
{
    h2_goaway_within(h2, GOAWAY_NOTICE_NS);
}

void h2_goaway_within(struct h2 *h2, uint64_t notice_ns)
{
    if (h2->is_going || h2->is_dead)
        return;
    h2->is_going = true;
    if (h2->options.is_client) {
        goaway_last(h2);
        return;
    }
    h2_write_goaway(h2, H2_NUMBER_MAX, H2_NO_ERROR, "");
    h2->goaway_at_ns = env_turn_ns(h2->options.env) + notice_ns;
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
            goaway_last(h2);
    }
    if (!h2->is_dead && h2_guard_expire(&h2->guard, now_ns) != STATUS_OK)
        h2_fail(h2, H2_ENHANCE_YOUR_CALM, h2->guard.reason);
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
