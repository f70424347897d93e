/* Reading TCP streams, in the order of read_order.h. */
#include <errno.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include "base/env_uv/env_uv_tcp.h"

static void poll_end(struct env_stream *stream)
{
    if (stream->is_polled)
        uv_read_stop((uv_stream_t *)&stream->tcp);
    stream->is_polled = false;
}

static void op_stream_read_stop(struct env_stream *stream)
{
    poll_end(stream);
    read_order_leave(&stream->uv->order, &stream->order);
    stream->is_reading = false;
}

static bool read_waits(struct env_stream *stream)
{
    struct env_uv *uv = stream->uv;

    uv->env.turn_ns = env_uv_now_ns(&uv->env);
    return read_order_waits(&uv->order, &stream->order, uv->env.turn_ns);
}

static void read_on_alloc(uv_handle_t *handle, UNUSED size_t suggested_bytes, uv_buf_t *buffer)
{
    struct env_stream *stream = CONTAINER_OF(handle, struct env_stream, tcp);

    *buffer = read_waits(stream)
                  ? uv_buf_init(NULL, 0)
                  : uv_buf_init((char *)stream->uv->read_buffer, ENV_UV_READ_BUFFER_BYTES);
}

static void read_on_data(uv_stream_t *handle, ssize_t code, const uv_buf_t *buffer)
{
    struct env_stream *stream = CONTAINER_OF(handle, struct env_stream, tcp);

    if (code == UV_ENOBUFS && buffer->base == NULL)
        poll_end(stream); /* it waits: epoll would list it again in each turn */
    if (code == 0 || code == UV_ENOBUFS)
        return; /* 0: nothing there after all */
    if (code > 0) {
        struct bytes data = bytes_make(buffer->base, (size_t)code);
        stream->on_read(stream, STATUS_OK, data, stream->context);
        return;
    }
    stream->is_ended = true;
    op_stream_read_stop(stream);
    enum status status = code == UV_EOF ? STATUS_END : STATUS_DISCONNECTED;
    stream->on_read(stream, status, BYTES_NONE, stream->context);
}

static void poll_begin(struct env_stream *stream)
{
    int code = uv_read_start((uv_stream_t *)&stream->tcp, read_on_alloc, read_on_data);

    ASSERT(code == 0); /* it is connected and not closing */
    stream->is_polled = true;
}

/* One read, told as libuv tells it. True: there may be more. */
static bool read_once(struct env_stream *stream)
{
    uv_buf_t buffer = uv_buf_init((char *)stream->uv->read_buffer, ENV_UV_READ_BUFFER_BYTES);
    uv_os_fd_t descriptor = -1;

    (void)uv_fileno((uv_handle_t *)&stream->tcp, &descriptor);
    ssize_t got = read(descriptor, buffer.base, buffer.len);
    if (got >= 0)
        read_on_data((uv_stream_t *)&stream->tcp, got == 0 ? UV_EOF : got, &buffer);
    else if (errno != EAGAIN && errno != EINTR)
        read_on_data((uv_stream_t *)&stream->tcp, uv_translate_sys_error(errno), &buffer);
    return got == ENV_UV_READ_BUFFER_BYTES;
}

/* A read callback may stop the stream, start it again or close it. Its memory lasts for the turn.
 */
static void read_waited(struct env_stream *stream)
{
    bool has_more;

    do {
        has_more = read_once(stream);
        if (!stream->is_reading || stream->is_polled)
            return;
    } while (has_more && !read_waits(stream));
    if (!has_more)
        poll_begin(stream);
}

void env_uv_tcp_read_waiting(struct env_uv *uv)
{
    while (read_order_has_waiting(&uv->order)) {
        uv->env.turn_ns = env_uv_now_ns(&uv->env);
        struct read_order_stream *next = read_order_next(&uv->order, uv->env.turn_ns);
        if (next == NULL)
            return;
        read_waited(CONTAINER_OF(next, struct env_stream, order));
    }
}

static void op_stream_read_start(struct env_stream *stream, env_read_cb on_read, void *context)
{
    ASSERT(!stream->is_closing);
    ASSERT(on_read != NULL);
    stream->on_read = on_read;
    stream->context = context;
    if (stream->is_ended || stream->is_reading)
        return;
    stream->is_reading = true;
    poll_begin(stream);
}

static bool op_stream_has_unread(struct env_stream *stream)
{
    uv_os_fd_t descriptor = -1;
    int unread_bytes = 0;

    (void)uv_fileno((uv_handle_t *)&stream->tcp, &descriptor);
    return ioctl(descriptor, FIONREAD, &unread_bytes) == 0 && unread_bytes > 0;
}

static void op_stream_group(struct env_stream *stream, uint64_t group)
{
    stream->order.group = 1 + (uint32_t)(group % (READ_ORDER_GROUPS - 1));
}

void env_uv_read_ops(struct env_ops *ops)
{
    ops->stream_read_start = op_stream_read_start;
    ops->stream_read_stop = op_stream_read_stop;
    ops->stream_group = op_stream_group;
    ops->stream_has_unread = op_stream_has_unread;
}
