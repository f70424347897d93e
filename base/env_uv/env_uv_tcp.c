/* TCP: streams and listeners.
 *
 * A write is tried at once; what the kernel does not take waits in the stream's queue, of which
 * only the head is libuv's: after an error libuv would leave the writes behind a failed one
 * unanswered until the handle is closed. All writes end through the deferred queue, so they
 * complete in order and never inside submit.
 *
 * Closing: uv_close() cancels the head, that cancels the rest; the close completes when the handle
 * is closed and no write is left. */
#include "base/env_uv/env_uv_private.h"

#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <netdb.h>
#include <netinet/tcp.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include "base/text.h"

#define WRITE_INLINE_COUNT   16
#define KEEPALIVE_IDLE_S     60 /* a peer that vanished is noticed after a minute and a half */
#define KEEPALIVE_INTERVAL_S 10
#define KEEPALIVE_COUNT      3
#define CONNECT_SYN_RETRIES  2    /* unanswered for 7 s: UNAVAILABLE; nobody waits minutes */
#define CONNECT_STAGGER_NS   300000000u /* RFC 8305: until the next address is tried, too */
#define REFUSAL_LOG_NS       1000000000u

union socket_address {
    struct sockaddr any;
    struct sockaddr_in v4;
    struct sockaddr_in6 v6;
};

struct env_stream {
    uv_tcp_t tcp;
    struct env_uv *uv;
    env_read_cb on_read;
    void *context;
    union socket_address peer;
    struct env_req *queue; /* writes not yet taken by the kernel; the head is libuv's */
    struct env_req *close_req;
    uint32_t write_count;     /* not yet completed */
    enum status write_status; /* of the first write that failed: later ones fail alike */
    struct read_order_stream order;
    bool is_reading; /* its owner wants it */
    bool is_polled;  /* libuv reads it: not while it waits for its turn */
    bool is_ended; /* a read callback said so: no other may follow */
    bool is_closing;
    bool is_closed;
    struct env_stream *prev, *next;
};

struct write_op {
    struct env_uv_op op;
    uv_write_t write;
    struct env_stream *stream;
    uv_buf_t *buffers; /* what is left: `own`, or an allocation when there are many */
    uint32_t first, count;
    uv_buf_t own[WRITE_INLINE_COUNT];
};
static_assert(sizeof(struct write_op) <= ENV_REQ_IMPL_BYTES, "a write lives in impl");

struct connect_op {
    struct env_uv_op op;
    uv_getaddrinfo_t lookup;
    struct env_uv *uv;
    struct env_stream **out;
    struct connect_try *tries;   /* under way */
    struct env_timer timer;      /* begins the next one beside them */
    struct addrinfo *found;      /* owned: the answer of the resolver, or NULL */
    const struct addrinfo *left; /* borrowed from it: not tried yet */
    uint16_t port;
    int code;
};

struct connect_try { /* of one address */
    uv_connect_t connect;
    struct connect_op *op; /* NULL: another has won */
    struct env_stream *stream;
    struct connect_try *prev, *next;
};
static_assert(sizeof(struct connect_op) <= ENV_REQ_IMPL_BYTES, "a connect lives in impl");

/* ---- addresses ------------------------------------------------------------------------------- */

/* A literal; INVALID for anything else. */
static enum status address_parse(const struct env_address *address, union socket_address *out)
{
    if (uv_ip4_addr(address->host, address->port, &out->v4) == 0)
        return STATUS_OK;
    if (uv_ip6_addr(address->host, address->port, &out->v6) == 0)
        return STATUS_OK;
    return STATUS_INVALID;
}

/* An IPv4 client of a socket for both families reads as what it is. */
static void address_text(const union socket_address *address, struct env_address *out)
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

static void op_stream_peer(struct env_stream *stream, struct env_address *out)
{
    address_text(&stream->peer, out);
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

/* Takes the connected descriptor over; NULL if libuv refuses it (it is closed then). */
static struct env_stream *stream_adopt(
    struct env_uv *uv, int descriptor, const union socket_address *peer)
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
    stream->is_reading = false;
    read_order_leave(&stream->uv->order, &stream->order);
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

/* ---- reading --------------------------------------------------------------------------------- */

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

/* ---- connecting ------------------------------------------------------------------------------ */

static void connect_next(struct connect_op *op);

/* As well as it goes. */
static void socket_option(int descriptor, int level, int name, int value)
{
    (void)setsockopt(descriptor, level, name, &value, sizeof(value));
}

static void socket_keep_alive(int descriptor)
{
    socket_option(descriptor, SOL_SOCKET, SO_KEEPALIVE, 1);
    socket_option(descriptor, IPPROTO_TCP, TCP_KEEPIDLE, KEEPALIVE_IDLE_S);
    socket_option(descriptor, IPPROTO_TCP, TCP_KEEPINTVL, KEEPALIVE_INTERVAL_S);
    socket_option(descriptor, IPPROTO_TCP, TCP_KEEPCNT, KEEPALIVE_COUNT);
}

static void connect_end(struct connect_op *op)
{
    struct connect_try *loser;

    env_uv_timer_stop(&op->uv->env, &op->timer);
    if (op->found != NULL)
        uv_freeaddrinfo(op->found);
    DL_FOREACH(op->tries, loser)
    {
        loser->op = NULL; /* libuv still tells it that it was cancelled */
        uv_close((uv_handle_t *)&loser->stream->tcp, stream_free_on_closed);
    }
}

static void connect_on_done(uv_connect_t *connect, int code)
{
    struct connect_try *attempt = CONTAINER_OF(connect, struct connect_try, connect);
    struct connect_op *op = attempt->op;
    struct env_stream *stream = attempt->stream;

    if (op != NULL)
        DL_DELETE(op->tries, attempt);
    mem_free(&stream->uv->mem, attempt);
    if (op == NULL)
        return;
    if (code != 0) {
        op->code = code;
        uv_close((uv_handle_t *)&stream->tcp, stream_free_on_closed);
        connect_next(op);
        return;
    }
    int peer_bytes = (int)sizeof(stream->peer);
    (void)uv_tcp_getpeername(&stream->tcp, &stream->peer.any, &peer_bytes);
    (void)uv_tcp_nodelay(&stream->tcp, 1);
    connect_end(op);
    stream_add(stream);
    *op->out = stream;
    env_uv_req_of(op)->status = STATUS_OK;
    env_uv_complete(env_uv_req_of(op));
}

/* False: it failed at once, with op->code. */
static bool connect_begin(struct connect_op *op, const struct sockaddr *address)
{
    struct env_stream *stream = stream_create(op->uv);
    uv_os_fd_t descriptor;

    op->code = uv_tcp_init_ex(&op->uv->loop, &stream->tcp, address->sa_family);
    if (op->code != 0) {
        mem_free(&op->uv->mem, stream);
        return false;
    }
    if (uv_fileno((uv_handle_t *)&stream->tcp, &descriptor) == 0) {
        socket_option(descriptor, IPPROTO_TCP, TCP_SYNCNT, CONNECT_SYN_RETRIES);
        socket_keep_alive(descriptor);
    }
    struct connect_try *attempt = (struct connect_try *)mem_alloc(&op->uv->mem, sizeof(*attempt));
    attempt->op = op;
    attempt->stream = stream;
    op->code = uv_tcp_connect(&attempt->connect, &stream->tcp, address, connect_on_done);
    if (op->code != 0) {
        mem_free(&op->uv->mem, attempt);
        uv_close((uv_handle_t *)&stream->tcp, stream_free_on_closed);
        return false;
    }
    DL_APPEND(op->tries, attempt);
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

static void connect_on_timer(struct env_timer *timer)
{
    connect_next(CONTAINER_OF(timer, struct connect_op, timer));
}

/* The next address of the name, when the one before has failed or is slow. The first connection
 * wins; else the last failure counts. */
static void connect_next(struct connect_op *op)
{
    while (op->left != NULL) {
        union socket_address address;
        const struct addrinfo *next = op->left;
        op->left = next->ai_next;
        if (next->ai_family != AF_INET && next->ai_family != AF_INET6)
            continue;
        memcpy(&address, next->ai_addr, u64_min(sizeof(address), next->ai_addrlen));
        if (next->ai_family == AF_INET)
            address.v4.sin_port = htons(op->port);
        else
            address.v6.sin6_port = htons(op->port);
        if (!connect_begin(op, &address.any))
            continue;
        op->timer.cb = connect_on_timer;
        env_uv_timer_start(
            &op->uv->env, &op->timer, env_uv_now_ns(&op->uv->env) + CONNECT_STAGGER_NS);
        return;
    }
    if (op->tries != NULL)
        return;
    connect_end(op);
    env_uv_end_later(op->uv, env_uv_req_of(op), connect_status(op->code));
}

static void lookup_on_done(uv_getaddrinfo_t *lookup, int code, struct addrinfo *found)
{
    struct connect_op *op = CONTAINER_OF(lookup, struct connect_op, lookup);

    op->code = code != 0 ? code : UV_EAI_NONAME;
    op->found = found;
    op->left = code == 0 ? found : NULL;
    connect_next(op);
}

static void op_connect(struct env *env, struct env_req *req, const struct env_address *address,
    struct env_stream **out)
{
    struct env_uv *uv = env_uv_of(env);
    struct connect_op *op = (struct connect_op *)env_uv_begin(uv, req);
    const struct addrinfo hints = { .ai_family = AF_UNSPEC, .ai_socktype = SOCK_STREAM };
    union socket_address literal;

    *op = (struct connect_op){ .op = op->op, .uv = uv, .out = out, .port = address->port };
    if (address_parse(address, &literal) == STATUS_OK) {
        if (!connect_begin(op, &literal.any))
            connect_next(op);
        return;
    }
    op->code = uv_getaddrinfo(&uv->loop, &op->lookup, lookup_on_done, address->host, NULL, &hints);
    if (op->code != 0)
        connect_next(op);
}

/* ---- listeners ------------------------------------------------------------------------------- */

/* We accept ourselves, on readiness: a bounded number of connections a turn, and when
 * descriptors have run out one is lent by the reserve, so that the client is refused at once
 * instead of hanging in the backlog while the loop spins.
 *
 * "::" listens for both address families; "" too, or for IPv4 alone where the machine has none. */
struct env_listener {
    uv_poll_t handle;
    struct env_uv *uv;
    int descriptor;
    bool is_closing;
    env_accept_cb on_accept;
    void *context;
    int names[2]; /* see env_uv_port_name_take() */
    struct env_timer pause;
    struct env_req *close_req;
    struct env_listener *prev, *next;
};

static void listener_on_ready(uv_poll_t *handle, int code, int events);

static void listener_on_pause_over(struct env_timer *timer)
{
    struct env_listener *listener = CONTAINER_OF(timer, struct env_listener, pause);

    uv_poll_start(&listener->handle, UV_READABLE, listener_on_ready);
}

static void listener_log_refusal(struct env_listener *listener)
{
    struct env_uv *uv = listener->uv;
    uint64_t now_ns = env_uv_now_ns(&uv->env);

    uv->refused_count++;
    if (uv->refusal_logged_ns != 0 && now_ns - uv->refusal_logged_ns < REFUSAL_LOG_NS)
        return;
    uv->refusal_logged_ns = now_ns;
    LOG_EVENT(&uv->env, LOG_WARN, "connection.refused", "reason=descriptors limit=%llu total=%llu",
        (unsigned long long)env_uv_descriptor_limit(), (unsigned long long)uv->refused_count);
}

/* Gives the reserve up, takes one connection with it and closes that. False: nobody was there, or
 * even that did not help; then the listener rests, or the loop would spin on it. */
static bool listener_refuse_one(struct env_listener *listener)
{
    struct env_uv *uv = listener->uv;
    bool is_nobody = false;
    int refused = -1;

    if (uv->reserve_descriptor >= 0) {
        close(uv->reserve_descriptor);
        refused = accept4(listener->descriptor, NULL, NULL, SOCK_CLOEXEC);
        is_nobody = refused < 0 && (errno == EAGAIN);
    }
    if (refused >= 0) {
        close(refused);
        listener_log_refusal(listener);
    }
    uv->reserve_descriptor = open("/dev/null", O_RDONLY | O_CLOEXEC);
    if (uv->reserve_descriptor >= 0 && (is_nobody || refused >= 0))
        return refused >= 0;
    uv_poll_stop(&listener->handle);
    listener->pause.cb = listener_on_pause_over;
    env_uv_timer_start(
        &uv->env, &listener->pause, env_uv_now_ns(&uv->env) + ENV_UV_ACCEPT_PAUSE_MS * 1000000u);
    return false;
}

/* False: nothing more to accept in this turn. */
static bool listener_accept_one(struct env_listener *listener)
{
    struct env_uv *uv = listener->uv;
    union socket_address peer;
    socklen_t peer_bytes = sizeof(peer);

    memset(&peer, 0, sizeof(peer));
    int descriptor =
        accept4(listener->descriptor, &peer.any, &peer_bytes, SOCK_NONBLOCK | SOCK_CLOEXEC);
    if (descriptor < 0) {
        int error = errno;
        if (error == EMFILE || error == ENFILE || error == ENOBUFS || error == ENOMEM)
            return listener_refuse_one(listener);
        /* The others tell of one connection that is gone already. */
        return error == EINTR || error == ECONNABORTED || error == EPROTO;
    }
    struct env_stream *stream = stream_adopt(uv, descriptor, &peer);
    if (stream != NULL) {
        uv->accepted_count++;
        listener->on_accept(listener, stream, listener->context);
    }
    return true;
}

static void listener_on_ready(uv_poll_t *handle, UNUSED int code, UNUSED int events)
{
    struct env_listener *listener = CONTAINER_OF(handle, struct env_listener, handle);

    for (unsigned i = 0; i < ENV_UV_ACCEPTS_A_TURN_MAX && !listener->is_closing; i++)
        if (!listener_accept_one(listener))
            return;
}

static enum status listen_address(const struct env_address *address, union socket_address *out)
{
    struct env_address literal = *address;
    const char *host = address->host;

    if (host[0] == '\0')
        host = "::";
    else if (strcmp(host, "localhost") == 0)
        host = "127.0.0.1";
    memmove(literal.host, host, strlen(host) + 1);
    return address_parse(&literal, out);
}

/* What Linux hands down to accepted sockets is set once, here. */
static void listen_options_set(int descriptor, int family)
{
    socket_option(descriptor, SOL_SOCKET, SO_REUSEADDR, 1);
    if (family == AF_INET6)
        socket_option(descriptor, IPPROTO_IPV6, IPV6_V6ONLY, 0);
    socket_option(descriptor, IPPROTO_TCP, TCP_NODELAY, 1);
    socket_keep_alive(descriptor);
}

static enum status listen_status(int error)
{
    switch (error) {
    case EADDRNOTAVAIL:
    case EAFNOSUPPORT:
    case EINVAL:
    case EOPNOTSUPP:
    case ENOTSOCK:
    case EBADF:
        return STATUS_INVALID;
    default:
        return env_uv_status(error);
    }
}

static enum status listen_bind(const struct env_listen_options *options, int *out)
{
    union socket_address address;

    TRY(listen_address(&options->address, &address));
    int descriptor = socket(address.any.sa_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (descriptor < 0 && options->address.host[0] == '\0') {
        memset(&address, 0, sizeof(address));
        address.v4.sin_family = AF_INET;
        address.v4.sin_port = htons(options->address.port);
        descriptor = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    }
    if (descriptor < 0)
        return listen_status(errno);
    listen_options_set(descriptor, address.any.sa_family);
    socklen_t size_bytes =
        address.any.sa_family == AF_INET ? sizeof(address.v4) : sizeof(address.v6);
    if (bind(descriptor, &address.any, size_bytes) != 0) {
        enum status status = listen_status(errno);
        close(descriptor);
        return status;
    }
    *out = descriptor;
    return STATUS_OK;
}

static struct env_address descriptor_address(int descriptor)
{
    union socket_address address;
    struct env_address text;
    socklen_t size_bytes = sizeof(address);

    memset(&address, 0, sizeof(address));
    int failed = getsockname(descriptor, &address.any, &size_bytes);
    ASSERT(failed == 0);
    address_text(&address, &text);
    return text;
}

static uint32_t holder_of(const union socket_address *wanted)
{
    struct env_address text;

    address_text(wanted, &text);
    return env_uv_port_holder(&wanted->any, &text);
}

static enum status op_listen(struct env *env, const struct env_listen_options *options,
    struct env_listener **out, uint32_t *holder_pid)
{
    struct env_uv *uv = env_uv_of(env);
    union socket_address wanted;
    int descriptor = -1;

    ASSERT(options->on_accept != NULL);
    *holder_pid = 0;
    enum status status = listen_bind(options, &descriptor);
    if (status == STATUS_OK && listen(descriptor, (int)u64_min(options->backlog, INT32_MAX)) != 0)
        status = listen_status(errno);
    if (status != STATUS_OK) {
        if (status == STATUS_IN_USE && listen_address(&options->address, &wanted) == STATUS_OK)
            *holder_pid = holder_of(&wanted);
        if (descriptor >= 0)
            close(descriptor);
        return status;
    }
    struct env_listener *listener = (struct env_listener *)mem_alloc(&uv->mem, sizeof(*listener));
    listener->uv = uv;
    listener->descriptor = descriptor;
    struct env_address bound = descriptor_address(descriptor);
    listener->names[0] = env_uv_port_name_take(bound.port, bound.host);
    listener->names[1] = env_uv_port_name_take(bound.port, "");
    listener->on_accept = options->on_accept;
    listener->context = options->context;
    int code = uv_poll_init(&uv->loop, &listener->handle, descriptor); /* sets O_NONBLOCK */
    ASSERT(code == 0);
    code = uv_poll_start(&listener->handle, UV_READABLE, listener_on_ready);
    ASSERT(code == 0);
    DL_APPEND(uv->listeners, listener);
    *out = listener;
    return STATUS_OK;
}

static void op_listener_address(struct env_listener *listener, struct env_address *out)
{
    *out = descriptor_address(listener->descriptor);
}

static void listener_on_closed(uv_handle_t *handle)
{
    struct env_listener *listener = CONTAINER_OF(handle, struct env_listener, handle);
    struct env_uv *uv = listener->uv;
    struct env_req *req = listener->close_req;

    mem_free(&uv->mem, listener);
    if (req != NULL)
        env_uv_complete(req);
}

static void listener_shut(struct env_listener *listener)
{
    struct env_uv *uv = listener->uv;

    ASSERT(!listener->is_closing);
    listener->is_closing = true;
    DL_DELETE(uv->listeners, listener);
    env_uv_timer_stop(&uv->env, &listener->pause);
    uv_close((uv_handle_t *)&listener->handle, listener_on_closed);
    close(listener->descriptor); /* at once: the port is free when the caller goes on */
    for (size_t i = 0; i < ARRAY_COUNT(listener->names); i++)
        if (listener->names[i] >= 0)
            close(listener->names[i]);
}

static void op_listener_close(struct env *env, struct env_req *req, struct env_listener *listener)
{
    env_uv_begin(env_uv_of(env), req);
    listener->close_req = req;
    listener_shut(listener);
}

void env_uv_tcp_close_left(struct env_uv *uv)
{
    while (uv->streams != NULL)
        stream_shut(uv->streams);
    while (uv->listeners != NULL)
        listener_shut(uv->listeners);
}

void env_uv_tcp_ops(struct env_ops *ops)
{
    ops->listen = op_listen;
    ops->listener_address = op_listener_address;
    ops->listener_close = op_listener_close;
    ops->connect = op_connect;
    ops->stream_peer = op_stream_peer;
    ops->stream_read_start = op_stream_read_start;
    ops->stream_read_stop = op_stream_read_stop;
    ops->stream_group = op_stream_group;
    ops->stream_has_unread = op_stream_has_unread;
    ops->stream_write = op_stream_write;
    ops->stream_shutdown = op_stream_shutdown;
    ops->stream_close = op_stream_close;
}
