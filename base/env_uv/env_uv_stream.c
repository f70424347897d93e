/* TCP streams. A write is tried at once; what the kernel does not take waits in the stream's queue,
 * of which only the head is libuv's: after an error libuv would leave the writes behind a failed
 * one unanswered until the handle is closed. All writes end through the deferred queue, so they
 * complete in order and never inside submit.
 *
 * Closing: uv_close() cancels the head, that cancels the rest; the close completes when the handle
 * is closed and no write is left. */
#include "base/env_uv/env_uv_private.h"

#include <arpa/inet.h>
#include <netdb.h>
#include <netinet/tcp.h>
#include <unistd.h>

#include "base/text.h"

#define WRITE_INLINE_COUNT   16
#define KEEPALIVE_IDLE_S     60    /* a peer that vanished is noticed after a minute and a half */
#define KEEPALIVE_INTERVAL_S 10
#define KEEPALIVE_COUNT      3
#define CONNECT_SYN_RETRIES                                                                        \
    2 /* unanswered for 7 s: UNAVAILABLE; a request must not wait minutes                          \
       */

struct env_stream {
    uv_tcp_t tcp;
    struct env_uv *uv;
    env_read_cb on_read;
    void *context;
    union env_uv_address peer;
    struct env_req *queue; /* writes not yet taken by the kernel; the head is libuv's */
    struct env_req *close_req;
    uint32_t write_count;     /* not yet completed */
    enum status write_status; /* of the first write that failed: later ones fail alike */
    struct read_order_stream order;
    bool is_reading;
    bool is_ended; /* a read callback said so: no other may follow */
    bool is_closing;
    bool is_closed;
    struct env_stream *prev, *next;
};

struct write_op {
    struct env_uv_op op;
    uv_write_t write;
    struct env_stream *stream;
    uint64_t size_bytes;
    uv_buf_t *buffers; /* what is left: `own`, or an allocation when there are many */
    uint32_t first, count;
    uv_buf_t own[WRITE_INLINE_COUNT];
};
static_assert(sizeof(struct write_op) <= ENV_REQ_IMPL_BYTES, "a write lives in impl");

struct connect_op {
    struct env_uv_op op;
    union {
        uv_connect_t connect;
        uv_getaddrinfo_t lookup;
    };
    struct env_stream *stream;
    struct env_stream **out;
    struct addrinfo *found;      /* owned: the answer of the resolver, or NULL */
    const struct addrinfo *left; /* borrowed from it: not tried yet */
    uint16_t port;
    int code;
};
static_assert(sizeof(struct connect_op) <= ENV_REQ_IMPL_BYTES, "a connect lives in impl");

/* ---- addresses ------------------------------------------------------------------------------- */

enum status env_uv_stream_address_parse(
    const struct env_address *address, union env_uv_address *out)
{
    if (uv_ip4_addr(address->host, address->port, &out->v4) == 0)
        return STATUS_OK;
    if (uv_ip6_addr(address->host, address->port, &out->v6) == 0)
        return STATUS_OK;
    return STATUS_INVALID;
}

/* An IPv4 client of a socket for both families reads as what it is. */
void env_uv_stream_address_text(const union env_uv_address *address, struct env_address *out)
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

void env_uv_stream_peer(struct env_stream *stream, struct env_address *out)
{
    env_uv_stream_address_text(&stream->peer, out);
}

/* ---- life ------------------------------------------------------------------------------------ */

static struct env_stream *stream_create(struct env_uv *uv)
{
    struct env_stream *stream = (struct env_stream *)mem_alloc(&uv->mem, sizeof(*stream));

    stream->uv = uv;
    return stream;
}

static void stream_add(struct env_stream *stream)
{
    DL_APPEND(stream->uv->streams, stream);
    stream->uv->stream_count++;
}

static void stream_free_on_closed(uv_handle_t *handle)
{
    struct env_stream *stream = CONTAINER_OF(handle, struct env_stream, tcp);

    mem_free(&stream->uv->mem, stream);
}

struct env_stream *env_uv_stream_adopt(
    struct env_uv *uv, int descriptor, const union env_uv_address *peer)
{
    struct env_stream *stream = stream_create(uv);

    uv_tcp_init(&uv->loop, &stream->tcp);
    if (uv_tcp_open(&stream->tcp, descriptor) != 0) {
        close(descriptor);
        uv_close((uv_handle_t *)&stream->tcp, stream_free_on_closed);
        return NULL;
    }
    stream->peer = *peer;
    stream_add(stream);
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
    DL_DELETE(stream->uv->streams, stream);
    stream->uv->stream_count--;
    uv_close((uv_handle_t *)&stream->tcp, stream_on_closed);
}

void env_uv_stream_close(struct env_stream *stream, struct env_req *req)
{
    env_uv_begin(stream->uv, req);
    stream->close_req = req;
    stream_shut(stream);
}

void env_uv_stream_close_left(struct env_uv *uv)
{
    while (uv->streams != NULL)
        stream_shut(uv->streams);
}

/* ---- reading --------------------------------------------------------------------------------- */

static void read_on_alloc(uv_handle_t *handle, size_t suggested_bytes, uv_buf_t *buffer)
{
    struct env_stream *stream = CONTAINER_OF(handle, struct env_stream, tcp);

    (void)suggested_bytes;
    stream->uv->env.turn_ns = env_uv_now_ns(&stream->uv->env);
    if (read_order_waits(&stream->uv->order, &stream->order, stream->uv->env.turn_ns)) {
        *buffer = uv_buf_init(NULL, 0); /* libuv leaves it, and epoll tells of it again */
        return;
    }
    *buffer = uv_buf_init((char *)stream->uv->read_buffer, ENV_UV_READ_BUFFER_BYTES);
}

static void read_on_data(uv_stream_t *handle, ssize_t code, const uv_buf_t *buffer)
{
    struct env_stream *stream = CONTAINER_OF(handle, struct env_stream, tcp);

    if (code == 0 || code == UV_ENOBUFS)
        return; /* libuv: nothing there after all; or it waits */
    if (code > 0) {
        struct bytes data = bytes_make(buffer->base, (size_t)code);
        stream->on_read(stream, STATUS_OK, data, stream->context);
        return;
    }
    stream->is_ended = true;
    env_uv_stream_read_stop(stream);
    enum status status = code == UV_EOF ? STATUS_END : STATUS_DISCONNECTED;
    stream->on_read(stream, status, BYTES_NONE, stream->context);
}

void env_uv_stream_read_start(struct env_stream *stream, env_read_cb on_read, void *context)
{
    ASSERT(!stream->is_closing);
    ASSERT(on_read != NULL);
    stream->on_read = on_read;
    stream->context = context;
    if (stream->is_ended || stream->is_reading)
        return;
    int code = uv_read_start((uv_stream_t *)&stream->tcp, read_on_alloc, read_on_data);
    ASSERT(code == 0); /* it is connected and not closing */
    stream->is_reading = true;
}

void env_uv_stream_read_stop(struct env_stream *stream)
{
    if (stream->is_reading)
        uv_read_stop((uv_stream_t *)&stream->tcp);
    stream->is_reading = false;
}

void env_uv_stream_group(struct env_stream *stream, uint64_t group)
{
    stream->order.group = 1 + (uint32_t)(group % (READ_ORDER_GROUPS - 1));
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
    req->result = status == STATUS_OK ? write_op_of(req)->size_bytes : 0;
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
    op->stream = stream;
    op->size_bytes = 0;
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
        op->size_bytes += slices[i].size_bytes;
    }
    ASSERT(op->size_bytes <= INT32_MAX);
}

void env_uv_stream_write(struct env_stream *stream, struct env_req *req, const struct bytes *slices,
    unsigned slice_count)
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

/* ---- connecting ------------------------------------------------------------------------------ */

static void connect_next(struct connect_op *op);

void env_uv_stream_option(int descriptor, int level, int name, int value)
{
    (void)setsockopt(descriptor, level, name, &value, sizeof(value));
}

void env_uv_stream_keep_alive(int descriptor)
{
    env_uv_stream_option(descriptor, SOL_SOCKET, SO_KEEPALIVE, 1);
    env_uv_stream_option(descriptor, IPPROTO_TCP, TCP_KEEPIDLE, KEEPALIVE_IDLE_S);
    env_uv_stream_option(descriptor, IPPROTO_TCP, TCP_KEEPINTVL, KEEPALIVE_INTERVAL_S);
    env_uv_stream_option(descriptor, IPPROTO_TCP, TCP_KEEPCNT, KEEPALIVE_COUNT);
}

static void connect_on_closed(uv_handle_t *handle)
{
    connect_next((struct connect_op *)handle->data);
}

static void connect_on_done(uv_connect_t *connect, int code)
{
    struct connect_op *op = CONTAINER_OF(connect, struct connect_op, connect);
    struct env_stream *stream = op->stream;
    struct env_req *req = env_uv_req_of(op);

    if (code != 0) {
        op->code = code;
        stream->tcp.data = op;
        uv_close((uv_handle_t *)&stream->tcp, connect_on_closed);
        return;
    }
    int peer_bytes = (int)sizeof(stream->peer);
    (void)uv_tcp_getpeername(&stream->tcp, &stream->peer.any, &peer_bytes);
    (void)uv_tcp_nodelay(&stream->tcp, 1);
    if (op->found != NULL)
        uv_freeaddrinfo(op->found);
    stream_add(stream);
    *op->out = stream;
    req->status = STATUS_OK;
    env_uv_complete(req);
}

/* Whether a callback of libuv will bring us back here. */
static bool connect_try(struct connect_op *op, const struct sockaddr *address)
{
    struct env_stream *stream = op->stream;
    uv_os_fd_t descriptor;

    memset(&stream->tcp, 0, sizeof(stream->tcp));
    op->code = uv_tcp_init_ex(&op->stream->uv->loop, &stream->tcp, address->sa_family);
    if (op->code != 0)
        return false;
    if (uv_fileno((uv_handle_t *)&stream->tcp, &descriptor) == 0) {
        env_uv_stream_option(descriptor, IPPROTO_TCP, TCP_SYNCNT, CONNECT_SYN_RETRIES);
        env_uv_stream_keep_alive(descriptor);
    }
    op->code = uv_tcp_connect(&op->connect, &stream->tcp, address, connect_on_done);
    if (op->code != 0) {
        stream->tcp.data = op;
        uv_close((uv_handle_t *)&stream->tcp, connect_on_closed);
    }
    return true;
}

static enum status connect_status(int code)
{
    switch (code) {
    case UV_EAI_NONAME:
    case UV_EAI_NODATA:
    case UV_EAI_ADDRFAMILY:
        return STATUS_NOT_FOUND;
    case UV_EMFILE:
    case UV_ENFILE:
        return STATUS_OVERLOAD;
    default:
        return STATUS_UNAVAILABLE; /* whatever it was, nothing was sent */
    }
}

static void connect_fail(struct connect_op *op)
{
    struct env_uv *uv = op->stream->uv;

    if (op->found != NULL)
        uv_freeaddrinfo(op->found);
    mem_free(&uv->mem, op->stream);
    env_uv_end_later(uv, env_uv_req_of(op), connect_status(op->code));
}

/* One address of the name after the other; the last failure counts. */
static void connect_next(struct connect_op *op)
{
    while (op->left != NULL) {
        union env_uv_address address;
        const struct addrinfo *next = op->left;
        op->left = next->ai_next;
        if (next->ai_family != AF_INET && next->ai_family != AF_INET6)
            continue;
        memcpy(&address, next->ai_addr, u64_min(sizeof(address), next->ai_addrlen));
        if (next->ai_family == AF_INET)
            address.v4.sin_port = htons(op->port);
        else
            address.v6.sin6_port = htons(op->port);
        if (connect_try(op, &address.any))
            return;
    }
    connect_fail(op);
}

static void lookup_on_done(uv_getaddrinfo_t *lookup, int code, struct addrinfo *found)
{
    struct connect_op *op = CONTAINER_OF(lookup, struct connect_op, lookup);

    op->code = code != 0 ? code : UV_EAI_NONAME;
    op->found = found;
    op->left = code == 0 ? found : NULL;
    connect_next(op);
}

void env_uv_stream_connect(struct env *env, struct env_req *req, const struct env_address *address,
    struct env_stream **out)
{
    struct env_uv *uv = env_uv_of(env);
    struct connect_op *op = (struct connect_op *)env_uv_begin(uv, req);
    const struct addrinfo hints = { .ai_family = AF_UNSPEC, .ai_socktype = SOCK_STREAM };
    union env_uv_address literal;

    *op = (struct connect_op){ .op = op->op, .out = out, .port = address->port };
    op->stream = stream_create(uv);
    if (env_uv_stream_address_parse(address, &literal) == STATUS_OK) {
        if (!connect_try(op, &literal.any))
            connect_fail(op);
        return;
    }
    op->code = uv_getaddrinfo(&uv->loop, &op->lookup, lookup_on_done, address->host, NULL, &hints);
    if (op->code != 0)
        connect_fail(op);
}
