/* The interface of a session: see h2_private.h for how it works. */
#include "net/h2.h"

#include <nghttp2/nghttp2.h>

#include "base/assert.h"
#include "base/list.h"
#include "net/h2_private.h"

#define STREAMS_LIMIT       1024
#define WINDOW_BYTES_SERVER (1024 * 1024)
#define WINDOW_BYTES_CLIENT (4 * 1024 * 1024)
#define CONNECTION_WINDOWS  4           /* windows of a stream that the connection's holds */
#define FEED_BYTES_MAX      (16 * 1024) /* at a time: bounds what the events of a slice hold */
#define OUT_BYTES_KEPT      (16 * 1024) /* while idle */
#define GOAWAY_NOTICE_NS    250000000u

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
    h2->now_ns = env_now_ns(options->env);
    h2_queue_shelf_init(&h2->shelf, h2->mem);
    h2_guard_init(&h2->guard, options->is_client, h2->now_ns);
    if (h2_callbacks_session_new(h2) == 0)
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
            h2_stream_report(h2, EVENT_END, stream)->reason = STATUS_DISCONNECTED;
        stream->is_closed = true;
    }
    h2->is_dead = true;
    h2_stream_deliver(h2);
    ASSERT(h2->streams == NULL);
    ASSERT(h2->backlog_bytes == 0);
    nghttp2_session_del(h2->session);
    while (h2->spare != NULL) {
        stream = h2->spare;
        h2->spare = stream->next;
        mem_free(h2->mem, stream);
    }
    h2_queue_shelf_trim(&h2->shelf, 0);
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
    h2->now_ns = env_now_ns(h2->options.env);
    while (data.size_bytes > 0 && !h2->is_dead) {
        size_t size_bytes = u64_min(data.size_bytes, FEED_BYTES_MAX);

        if (h2_guard_step(&h2->guard, bytes_make(data.base, size_bytes), h2->now_ns) != STATUS_OK) {
            h2_callbacks_die(h2, h2->guard.reason);
            break;
        }
        if (nghttp2_session_mem_recv(h2->session, data.base, size_bytes) < 0) {
            h2->is_dead = true; /* no preface, a flood of its own kind, no memory */
            h2->is_broken = true;
        }
        if (h2->consumed_bytes > 0 && !h2->is_broken)
            (void)nghttp2_session_consume_connection(h2->session, h2->consumed_bytes);
        h2->consumed_bytes = 0;
        h2_stream_deliver(h2);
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
    h2->now_ns = env_now_ns(h2->options.env);
    h2->out_used_bytes = 0;
    do {
        while (!h2->is_broken && h2->out_used_bytes < H2_TAKE_BYTES) {
            const uint8_t *data;
            ssize_t size_bytes = nghttp2_session_mem_send(h2->session, &data);

            if (size_bytes == 0)
                break;
            if (size_bytes < 0)
                h2->is_dead = h2->is_broken = true;
            else
                h2_callbacks_append(h2, data, (size_t)size_bytes);
        }
        if (h2->event_count == 0)
            break;
        h2_stream_deliver(h2); /* may have given more to send */
    } while (!h2->is_broken);
    h2->is_drained = h2->out_used_bytes == 0;
    if (h2->is_drained && h2->out_space_bytes > OUT_BYTES_KEPT) {
        mem_free(h2->mem, h2->out);
        h2->out = NULL;
        h2->out_space_bytes = 0;
    }
    if (h2->stream_count == 0)
        h2_queue_shelf_trim(&h2->shelf, 1);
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
    h2->goaway_at_ns = env_now_ns(h2->options.env) + GOAWAY_NOTICE_NS;
}

uint64_t h2_wake_at_ns(const struct h2 *h2)
{
    uint64_t at_ns = h2->is_dead ? H2_NEVER : h2_guard_wake_at_ns(&h2->guard);

    return h2->goaway_at_ns != 0 ? u64_min(at_ns, h2->goaway_at_ns) : at_ns;
}

void h2_tick(struct h2 *h2)
{
    uint64_t now_ns = env_now_ns(h2->options.env);

    if (h2->goaway_at_ns != 0 && now_ns >= h2->goaway_at_ns) {
        h2->goaway_at_ns = 0;
        if (!h2->is_dead)
            (void)nghttp2_submit_goaway(h2->session, NGHTTP2_FLAG_NONE,
                nghttp2_session_get_last_proc_stream_id(h2->session), NGHTTP2_NO_ERROR, NULL, 0);
    }
    if (!h2->is_dead && h2_guard_expire(&h2->guard, now_ns) != STATUS_OK)
        h2_callbacks_die(h2, h2->guard.reason);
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
    nghttp2_nv list[H2_HEADERS_SUBMIT_MAX];
    nghttp2_data_provider provider;

    ASSERT(!h2->options.is_client);
    ASSERT(!stream->is_answered);
    stream->is_answered = true;
    if (stream_is_over(stream))
        return;
    h2_callbacks_headers(headers, header_count, list);
    h2_callbacks_provider(stream, &provider);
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
    ASSERT(stream->is_answered);
    if (stream_is_over(stream) || stream->is_local_ended)
        return NULL;
    return h2_queue_reserve(&stream->queue, &h2->shelf, size_bytes);
}

void h2_commit(struct h2 *h2, struct h2_stream *stream, size_t used_bytes)
{
    if (stream_is_over(stream))
        return;
    h2_queue_commit(&stream->queue, &h2->shelf, used_bytes);
    h2->backlog_bytes += used_bytes;
    if (stream->queue.size_bytes > H2_STREAM_QUEUE_BYTES)
        stream->is_above = true;
    stream_resume(h2, stream);
}

void h2_send(struct h2 *h2, struct h2_stream *stream, struct bytes data)
{
    void *space = h2_reserve(h2, stream, data.size_bytes);

    if (space == NULL) {
        if (!stream->is_local_ended)
            h2_reset(h2, stream); /* half a body helps nobody */
        return;
    }
    if (data.size_bytes > 0)
        memcpy(space, data.base, data.size_bytes);
    h2_commit(h2, stream, data.size_bytes);
}

static void trailers_keep(
    struct h2 *h2, struct h2_stream *stream, const struct h2_header *trailers, unsigned count)
{
    size_t text_bytes = 0;
    uint8_t *text = stream->few_texts;

    for (unsigned i = 0; i < count; i++)
        text_bytes += trailers[i].name.size_bytes + trailers[i].value.size_bytes;
    stream->trailers = stream->few_trailers;
    if (count > H2_FEW_TRAILERS || text_bytes > H2_FEW_TEXT_BYTES) {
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
    ASSERT(trailer_count <= H2_HEADERS_SUBMIT_MAX);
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
        h2_guard_charge(&h2->guard, H2_GUARD_REFUSED, env_now_ns(h2->options.env)) != STATUS_OK)
        h2_callbacks_die(h2, h2->guard.reason);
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
    return stream->queue.size_bytes;
}

void h2_consume(struct h2 *h2, struct h2_stream *stream, size_t size_bytes)
{
    if (!stream->is_closed && size_bytes > 0)
        (void)nghttp2_session_consume_stream(h2->session, stream->id, size_bytes);
}

struct h2_stream *h2_request(
    struct h2 *h2, const struct h2_header *headers, unsigned header_count, bool is_end)
{
    nghttp2_nv list[H2_HEADERS_SUBMIT_MAX];
    nghttp2_data_provider provider;

    ASSERT(h2->options.is_client);
    if (h2->is_dead || h2->is_going || nghttp2_session_check_request_allowed(h2->session) == 0 ||
        h2->stream_count >= nghttp2_session_get_remote_settings(
                                h2->session, NGHTTP2_SETTINGS_MAX_CONCURRENT_STREAMS))
        return NULL;
    struct h2_stream *stream = h2_stream_new(h2, 0);
    h2_callbacks_headers(headers, header_count, list);
    h2_callbacks_provider(stream, &provider);
    stream->id = nghttp2_submit_request(
        h2->session, NULL, list, header_count, is_end ? NULL : &provider, stream);
    if (stream->id < 0) {
        h2_stream_free(h2, stream);
        return NULL;
    }
    stream->is_introduced = true;
    stream->is_answered = true;
    stream->is_local_ended = is_end;
    return stream;
}
