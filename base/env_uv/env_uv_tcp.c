/* TCP streams: their life, and writing.
 *
 * A write is tried at once; what the kernel does not take waits in the stream's queue, of which
 * only the head is libuv's: after an error libuv would leave the writes behind a failed one
 * unanswered until the handle is closed. All writes end through the deferred queue, so they
 * complete in order and never inside submit.
 *
 * Closing: uv_close() cancels the head, that cancels the rest; the close completes when the handle
 * is closed and no write is left. */
#include "base/env_uv/env_uv_tcp.h"

#include <arpa/inet.h>
#include <netinet/tcp.h>
#include <unistd.h>

#define WRITE_INLINE_COUNT   16
#define KEEPALIVE_IDLE_S     60 /* a peer that vanished is noticed after a minute and a half */
#define KEEPALIVE_INTERVAL_S 10
#define KEEPALIVE_COUNT      3

struct write_op {
    struct env_uv_op op;
    uv_write_t write;
    struct env_stream *stream;
    uv_buf_t *buffers; /* what is left: `own`, or an allocation when there are many */
    uint32_t first, count;
    uv_buf_t own[WRITE_INLINE_COUNT];
};
static_assert(sizeof(struct write_op) <= ENV_REQ_IMPL_BYTES, "a write lives in impl");

/* ---- addresses, options ---------------------------------------------------------------------- */

enum status env_uv_address_parse(const struct env_address *address, union socket_address *out)
{
    if (uv_ip4_addr(address->host, address->port, &out->v4) == 0)
        return STATUS_OK;
    if (uv_ip6_addr(address->host, address->port, &out->v6) == 0)
        return STATUS_OK;
    return STATUS_INVALID;
}

void env_uv_address_text(const union socket_address *address, struct env_address *out)
{
    memset(out, 0, sizeof(*out));
    if (address->any.sa_family == AF_INET6) {
        const struct in6_addr *in6 = &address->v6.sin6_addr;
        if (IN6_IS_ADDR_V4MAPPED(in6))
            inet_ntop(AF_INET, &in6->s6_addr[12], out->host, sizeof(out->host));
        else
            inet_ntop(AF_INET6, in6, out->host, sizeof(out->host));
        out->port = ntohs(address->v6.sin6_port);
    } else if (address->any.sa_family == AF_INET) {
        inet_ntop(AF_INET, &address->v4.sin_addr, out->host, sizeof(out->host));
        out->port = ntohs(address->v4.sin_port);
    }
}

void env_uv_socket_option(int descriptor, int level, int name, int value)
{
    (void)setsockopt(descriptor, level, name, &value, sizeof(value));
}

void env_uv_socket_keep_alive(int descriptor)
{
    env_uv_socket_option(descriptor, SOL_SOCKET, SO_KEEPALIVE, 1);
    env_uv_socket_option(descriptor, IPPROTO_TCP, TCP_KEEPIDLE, KEEPALIVE_IDLE_S);
    env_uv_socket_option(descriptor, IPPROTO_TCP, TCP_KEEPINTVL, KEEPALIVE_INTERVAL_S);
    env_uv_socket_option(descriptor, IPPROTO_TCP, TCP_KEEPCNT, KEEPALIVE_COUNT);
}

static void op_stream_peer(struct env_stream *stream, struct env_address *out)
{
    env_uv_address_text(&stream->peer, out);
}

/* ---- life ------------------------------------------------------------------------------------ */

struct env_stream *env_uv_stream_create(struct env_uv *uv)
{
    struct env_stream *stream = (struct env_stream *)mem_alloc(&uv->mem, sizeof(*stream));

    stream->uv = uv;
    return stream;
}

void env_uv_stream_add(struct env_stream *stream)
{
    DL_APPEND(stream->uv->streams, stream);
    stream->uv->stream_count++;
}

void env_uv_stream_free_on_closed(uv_handle_t *handle)
{
    struct env_stream *stream = CONTAINER_OF(handle, struct env_stream, tcp);

    mem_free(&stream->uv->mem, stream);
}

struct env_stream *env_uv_stream_adopt(
    struct env_uv *uv, int descriptor, const union socket_address *peer)
{
    struct env_stream *stream = env_uv_stream_create(uv);

    uv_tcp_init(&uv->loop, &stream->tcp);
    if (uv_tcp_open(&stream->tcp, descriptor) != 0) {
        close(descriptor);
        uv_close((uv_handle_t *)&stream->tcp, env_uv_stream_free_on_closed);
        return NULL;
    }
    stream->peer = *peer;
    env_uv_stream_add(stream);
    return stream;
}

static void stream_try_finish(struct env_stream *stream)
{
    if (!stream->is_closed || stream->write_count > 0)
        return;
    struct env_uv *uv = stream->uv;
    struct env_req *req = stream->close_req;
    mem_free(&uv->mem, stream);
    if (req != NULL)
        env_uv_complete(req);
}

static void stream_on_closed(uv_handle_t *handle)
{
    struct env_stream *stream = CONTAINER_OF(handle, struct env_stream, tcp);

    stream->is_closed = true;
    stream_try_finish(stream);
}

static void stream_shut(struct env_stream *stream)
{
    ASSERT(!stream->is_closing);
    stream->is_closing = true;
    env_uv_read_stop(stream);
    DL_DELETE(stream->uv->streams, stream);
    stream->uv->stream_count--;
    uv_close((uv_handle_t *)&stream->tcp, stream_on_closed);
}

static void op_stream_close(struct env_stream *stream, struct env_req *req)
{
    env_uv_begin(stream->uv, req);
    stream->close_req = req;
    stream_shut(stream);
}

/* ---- writing --------------------------------------------------------------------------------- */

static struct write_op *write_op_of(struct env_req *req)
{
    return (struct write_op *)(void *)req->impl;
}

static void write_settle(struct env_req *req)
{
    struct write_op *op = write_op_of(req);
    struct env_stream *stream = op->stream;

    if (op->buffers != op->own)
        mem_free(&stream->uv->mem, op->buffers);
    ASSERT(stream->write_count > 0);
    stream->write_count--;
    env_uv_complete(req);
    stream_try_finish(stream);
}

static void write_end(struct env_stream *stream, struct env_req *req, enum status status)
{
    req->status = status;
    if (status != STATUS_OK)
        req->result = 0;
    env_uv_defer(stream->uv, req);
}

static void write_fail_all(struct env_stream *stream, enum status status)
{
    stream->write_status = status;
    while (stream->queue != NULL) {
        struct env_req *req = stream->queue;
        DL_DELETE(stream->queue, req);
        write_end(stream, req, status);
    }
}

/* Drops what went out from the op's buffers; whether nothing is left. */
static bool write_advance(struct write_op *op, size_t sent_bytes)
{
    while (op->first < op->count) {
        uv_buf_t *buffer = &op->buffers[op->first];
        if (sent_bytes < buffer->len) {
            buffer->base += sent_bytes;
            buffer->len -= sent_bytes;
            return false;
        }
        sent_bytes -= buffer->len;
        op->first++;
    }
    return true;
}

/* One attempt: AGAIN if the kernel did not take all. */
static enum status write_try(struct env_stream *stream, struct write_op *op)
{
    if (op->first == op->count)
        return STATUS_OK;
    int sent =
        uv_try_write((uv_stream_t *)&stream->tcp, op->buffers + op->first, op->count - op->first);
    if (sent == UV_EAGAIN || sent == UV_ENOBUFS)
        return STATUS_AGAIN;
    if (sent < 0)
        return STATUS_DISCONNECTED;
    return write_advance(op, (size_t)sent) ? STATUS_OK : STATUS_AGAIN;
}

static void write_pump(struct env_stream *stream);

static void write_on_done(uv_write_t *write, int code)
{
    struct write_op *op = CONTAINER_OF(write, struct write_op, write);
    struct env_stream *stream = op->stream;
    struct env_req *req = env_uv_req_of(op);

    ASSERT(stream->queue == req);
    if (code != 0) {
        write_fail_all(stream, code == UV_ECANCELED ? STATUS_CANCELLED : STATUS_DISCONNECTED);
        return;
    }
    DL_DELETE(stream->queue, req);
    write_end(stream, req, STATUS_OK);
    write_pump(stream);
}

/* From the head on, until the kernel is full. The head is not libuv's when this is called. */
static void write_pump(struct env_stream *stream)
{
    while (stream->queue != NULL) {
        struct env_req *req = stream->queue;
        struct write_op *op = write_op_of(req);
        enum status status = stream->is_closing ? STATUS_CANCELLED : write_try(stream, op);
        if (status == STATUS_AGAIN) {
            int code = uv_write(&op->write, (uv_stream_t *)&stream->tcp, op->buffers + op->first,
                op->count - op->first, write_on_done);
            if (code == 0)
                return;
            status = STATUS_DISCONNECTED;
        }
        if (status != STATUS_OK) {
            write_fail_all(stream, status);
            return;
        }
        DL_DELETE(stream->queue, req);
        write_end(stream, req, STATUS_OK);
    }
}

static void write_take(struct write_op *op, struct env_stream *stream, const struct bytes *slices,
    unsigned slice_count)
{
    struct env_req *req = env_uv_req_of(op);

    op->stream = stream;
    op->first = 0;
    op->count = 0;
    op->buffers = op->own;
    if (slice_count > WRITE_INLINE_COUNT)
        op->buffers = (uv_buf_t *)mem_alloc(&stream->uv->mem, slice_count * sizeof(*op->buffers));
    for (unsigned i = 0; i < slice_count; i++) {
        if (slices[i].size_bytes == 0)
            continue;
        uv_buf_t *buffer = &op->buffers[op->count++];
        buffer->base = (char *)(uintptr_t)slices[i].base; /* libuv only reads it */
        buffer->len = slices[i].size_bytes;
        req->result += slices[i].size_bytes;
    }
    ASSERT(req->result <= INT32_MAX);
}

static void op_stream_write(struct env_stream *stream, struct env_req *req,
    const struct bytes *slices, unsigned slice_count)
{
    struct write_op *op = (struct write_op *)env_uv_begin(stream->uv, req);

    ASSERT(!stream->is_closing);
    ASSERT(slice_count <= ENV_WRITE_SLICES_MAX);
    op->op.settle = write_settle;
    write_take(op, stream, slices, slice_count);
    stream->write_count++;
    if (stream->write_status != STATUS_OK) {
        write_end(stream, req, stream->write_status);
        return;
    }
    bool is_idle = stream->queue == NULL;
    DL_APPEND(stream->queue, req);
    if (is_idle)
        write_pump(stream);
}

/* It fails on a connection that was reset, and the reader hears of that. */
static void op_stream_shutdown(struct env_stream *stream)
{
    uv_os_fd_t descriptor = -1;

    ASSERT(!stream->is_closing);
    ASSERT(stream->write_count == 0);
    (void)uv_fileno((uv_handle_t *)&stream->tcp, &descriptor);
    (void)shutdown(descriptor, SHUT_WR);
}

static void op_stream_abort(struct env_stream *stream)
{
    const struct linger no_wait = { .l_onoff = 1, .l_linger = 0 };
    uv_os_fd_t descriptor = -1;

    ASSERT(!stream->is_closing);
    (void)uv_fileno((uv_handle_t *)&stream->tcp, &descriptor);
    (void)setsockopt(descriptor, SOL_SOCKET, SO_LINGER, &no_wait, sizeof(no_wait));
}

void env_uv_tcp_close_left(struct env_uv *uv)
{
    while (uv->streams != NULL)
        stream_shut(uv->streams);
    env_uv_listen_close_left(uv);
}

void env_uv_tcp_ops(struct env_ops *ops)
{
    env_uv_listen_ops(ops);
    env_uv_connect_ops(ops);
    env_uv_read_ops(ops);
    ops->stream_peer = op_stream_peer;
    ops->stream_write = op_stream_write;
    ops->stream_shutdown = op_stream_shutdown;
    ops->stream_abort = op_stream_abort;
    ops->stream_close = op_stream_close;
}
