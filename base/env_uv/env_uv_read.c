/* Reading TCP streams, in the order of read_order.h.
 *
 * libuv polls level-triggered, so it would list a stream that waits again in each turn. To take the
 * stream out and put it back costs two system calls, as many as its read and its answer. So a
 * stream that had to wait moves to an edge-triggered epoll set of our own, and stays while it often
 * waits. The others are libuv's: our set costs a turn one more system call. */
#include <errno.h>
#include <sys/epoll.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#include "base/env_uv/env_uv_tcp.h"

#define EDGE_ROUNDS_MAX 192 /* of a turn: as many streams as libuv looks at */

static int descriptor_of(struct env_stream *stream)
{
    uv_os_fd_t descriptor = -1;

    (void)uv_fileno((uv_handle_t *)&stream->tcp, &descriptor);
    return descriptor;
}

static void watch_end(struct env_stream *stream)
{
    if (stream->watcher == WATCHER_LIBUV)
        uv_read_stop((uv_stream_t *)&stream->tcp);
    if (stream->watcher == WATCHER_EDGES)
        (void)epoll_ctl(stream->uv->edge_descriptor, EPOLL_CTL_DEL, descriptor_of(stream), NULL);
    stream->watcher = WATCHER_NONE;
}

/* If the kernel refuses, nobody watches the stream until it was read. */
static void edges_watch(struct env_stream *stream)
{
    struct epoll_event wish = { EPOLLIN | EPOLLPRI | EPOLLRDHUP | EPOLLET, { .ptr = stream } };

    watch_end(stream);
    if (epoll_ctl(stream->uv->edge_descriptor, EPOLL_CTL_ADD, descriptor_of(stream), &wish) == 0)
        stream->watcher = WATCHER_EDGES;
}

void env_uv_read_stop(struct env_stream *stream)
{
    watch_end(stream);
    read_order_leave(&stream->uv->order, &stream->order);
    stream->is_reading = false;
}

static bool read_waits(struct env_stream *stream)
{
    struct env_uv *uv = stream->uv;

    uv->env.turn_ns = env_uv_now_ns(&uv->env);
    if (!read_order_waits(&uv->order, &stream->order, uv->env.turn_ns))
        return false;
    stream->prompt_count = 0;
    return true;
}

/* Other nodes' streams have no group, and are never refused or slowed. */
static uint64_t behind_ns_of(const struct env_stream *stream)
{
    return stream->order.group == 0
               ? 0
               : read_order_behind_ns(&stream->uv->order, &stream->order, stream->uv->env.turn_ns);
}

/* `code` is a count of bytes in the read buffer, or libuv's for an end. */
static void read_tell(struct env_stream *stream, ssize_t code)
{
    if (code > 0) {
        struct bytes data = bytes_make(stream->uv->read_buffer, (size_t)code);
        stream->on_read(stream, STATUS_OK, data, stream->context);
    }
    stream->uv->env.read_delay = (struct env_read_delay){ 0, 0 };
    if (code > 0)
        return;
    stream->is_ended = true;
    env_uv_read_stop(stream);
    enum status status = code == UV_EOF ? STATUS_END : STATUS_DISCONNECTED;
    stream->on_read(stream, status, BYTES_NONE, stream->context);
}

/* ---- streams that libuv reads ---------------------------------------------------------------- */

static void libuv_on_alloc(uv_handle_t *handle, UNUSED size_t suggested_bytes, uv_buf_t *buffer)
{
    struct env_stream *stream = CONTAINER_OF(handle, struct env_stream, tcp);

    *buffer = read_waits(stream)
                  ? uv_buf_init(NULL, 0)
                  : uv_buf_init((char *)stream->uv->read_buffer, ENV_UV_READ_BUFFER_BYTES);
}

static void libuv_on_data(uv_stream_t *handle, ssize_t code, const uv_buf_t *buffer)
{
    struct env_stream *stream = CONTAINER_OF(handle, struct env_stream, tcp);

    if (code == UV_ENOBUFS && buffer->base == NULL) {
        edges_watch(stream);
    } else if (code != 0 && code != UV_ENOBUFS) { /* 0: nothing there after all */
        stream->uv->env.read_delay.behind_ns = behind_ns_of(stream);
        read_tell(stream, code);
    }
}

static void libuv_watch(struct env_stream *stream)
{
    watch_end(stream);
    int code = uv_read_start((uv_stream_t *)&stream->tcp, libuv_on_alloc, libuv_on_data);
    ASSERT(code == 0); /* it is connected and not closing */
    stream->watcher = WATCHER_LIBUV;
}

/* ---- streams that we read -------------------------------------------------------------------- */

/* Reads, and gives the time for which the kernel has had the last of the bytes; 0 if it does not
 * tell. The wait in our queue says little about a socket that holds many reads. */
static ssize_t read_with_age(struct env_stream *stream, uint64_t *age_ns)
{
    union {
        struct cmsghdr head;
        uint8_t bytes[CMSG_SPACE(sizeof(struct timespec))];
    } control;
    struct iovec slice = { stream->uv->read_buffer, ENV_UV_READ_BUFFER_BYTES };
    struct msghdr message = { .msg_iov = &slice,
        .msg_iovlen = 1,
        .msg_control = &control,
        .msg_controllen = sizeof(control) };
    struct timespec came, now;

    if (!stream->has_timestamps)
        env_uv_socket_option(descriptor_of(stream), SOL_SOCKET, SO_TIMESTAMPNS, 1);
    stream->has_timestamps = true;
    ssize_t got = recvmsg(descriptor_of(stream), &message, 0);
    if (got <= 0 || message.msg_controllen < CMSG_LEN(sizeof(came)) ||
        control.head.cmsg_type != SCM_TIMESTAMPNS || clock_gettime(CLOCK_REALTIME, &now) != 0)
        return got;
    memcpy(&came, control.bytes + CMSG_LEN(0), sizeof(came));
    int64_t apart_ns =
        (now.tv_sec - came.tv_sec) * INT64_C(1000000000) + now.tv_nsec - came.tv_nsec;
    *age_ns = apart_ns > 0 ? (uint64_t)apart_ns : 0;
    return got;
}

/* True: there may be more. */
static bool read_once(struct env_stream *stream, uint64_t queued_ns)
{
    struct env *env = &stream->uv->env;
    uint64_t behind_ns = behind_ns_of(stream), age_ns = 0;
    ssize_t got = behind_ns > 0 ? read_with_age(stream, &age_ns)
                                : read(descriptor_of(stream), stream->uv->read_buffer,
                                      ENV_UV_READ_BUFFER_BYTES);

    if (got < 0 && (errno == EAGAIN || errno == EINTR))
        return errno == EINTR;
    env->read_delay =
        (struct env_read_delay){ behind_ns, u64_min(behind_ns, u64_max(age_ns, queued_ns)) };
    read_tell(stream, got > 0 ? got : got == 0 ? UV_EOF : uv_translate_sys_error(errno));
    return got == ENV_UV_READ_BUFFER_BYTES;
}

/* Until it is empty or waits. A read callback may stop the stream, start it again or close it. Its
 * memory lasts for the turn. */
static void read_on(struct env_stream *stream, uint64_t queued_ns)
{
    bool has_more;

    do {
        has_more = read_once(stream, queued_ns);
        if (!stream->is_reading || stream->watcher == WATCHER_LIBUV)
            return;
    } while (has_more && !read_waits(stream));
    if (has_more)
        return;
    /* A read stops short of an end and of urgent data, and no edge follows. */
    if (stream->watcher == WATCHER_NONE || stream->has_more_than_bytes ||
        stream->prompt_count >= ENV_UV_PROMPT_READS_MAX)
        libuv_watch(stream);
}

static void edge_take(const struct epoll_event *edge)
{
    struct env_stream *stream = (struct env_stream *)edge->data.ptr;

    if (stream->watcher != WATCHER_EDGES) /* a callback before has stopped it */
        return;
    stream->has_more_than_bytes |= edge->events != EPOLLIN;
    if (read_order_is_waiting(&stream->order) || read_waits(stream))
        return;
    stream->prompt_count++;
    read_on(stream, 0);
}

/* All in one turn, or a group would wait for another's crowd after all. */
static void edges_on_ready(uv_poll_t *handle, UNUSED int code, UNUSED int events)
{
    struct env_uv *uv = CONTAINER_OF(handle, struct env_uv, edge_poll);
    struct epoll_event edges[ENV_UV_EDGES_AT_ONCE];
    int count = ENV_UV_EDGES_AT_ONCE;

    for (unsigned round = 0; round < EDGE_ROUNDS_MAX && count == ENV_UV_EDGES_AT_ONCE; round++) {
        count = epoll_wait(uv->edge_descriptor, edges, ENV_UV_EDGES_AT_ONCE, 0);
        for (int i = 0; i < count; i++)
            edge_take(&edges[i]);
    }
}

void env_uv_read_waiting(struct env_uv *uv)
{
    while (read_order_has_waiting(&uv->order)) {
        uv->env.turn_ns = env_uv_now_ns(&uv->env);
        struct read_order_stream *next = read_order_next(&uv->order, uv->env.turn_ns);
        if (next == NULL)
            return;
        read_on(CONTAINER_OF(next, struct env_stream, order), uv->env.turn_ns - next->queued_ns);
    }
}

/* ---- the env's operations -------------------------------------------------------------------- */

static void op_stream_read_start(struct env_stream *stream, env_read_cb on_read, void *context)
{
    ASSERT(!stream->is_closing);
    ASSERT(on_read != NULL);
    stream->on_read = on_read;
    stream->context = context;
    if (stream->is_ended || stream->is_reading)
        return;
    stream->is_reading = true;
    libuv_watch(stream);
}

static bool op_stream_has_unread(struct env_stream *stream)
{
    int unread_bytes = 0;

    return ioctl(descriptor_of(stream), FIONREAD, &unread_bytes) == 0 && unread_bytes > 0;
}

static void op_stream_group(struct env_stream *stream, uint64_t group)
{
    stream->order.group = 1 + (uint32_t)(group % (READ_ORDER_GROUPS - 1));
}

void env_uv_read_ops(struct env_ops *ops)
{
    ops->stream_read_start = op_stream_read_start;
    ops->stream_read_stop = env_uv_read_stop;
    ops->stream_group = op_stream_group;
    ops->stream_has_unread = op_stream_has_unread;
}

void env_uv_read_init(struct env_uv *uv)
{
    uv->edge_descriptor = epoll_create1(EPOLL_CLOEXEC);
    if (uv->edge_descriptor < 0) /* then it refuses every stream */
        return;
    int code = uv_poll_init(&uv->loop, &uv->edge_poll, uv->edge_descriptor);
    ASSERT(code == 0);
    code = uv_poll_start(&uv->edge_poll, UV_READABLE, edges_on_ready);
    ASSERT(code == 0);
}

void env_uv_read_deinit(struct env_uv *uv)
{
    if (uv->edge_descriptor < 0)
        return;
    uv_close((uv_handle_t *)&uv->edge_poll, NULL);
    close(uv->edge_descriptor);
}
