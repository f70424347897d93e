/* Listeners. We accept ourselves, on readiness: a bounded number of connections a turn, and when
 * descriptors have run out one is lent by the reserve, so that the client is refused at once
 * instead of hanging in the backlog while the loop spins.
 *
 * "::" listens for both address families; "" too, or for IPv4 alone where the machine has none. */
#include <errno.h>
#include <fcntl.h>
#include <netinet/tcp.h>
#include <unistd.h>

#include "base/env_uv/env_uv_tcp.h"

#define REFUSAL_LOG_NS 1000000000u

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
    struct env_stream *stream = env_uv_stream_adopt(uv, descriptor, &peer);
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
    return env_uv_address_parse(&literal, out);
}

/* What Linux hands down to accepted sockets is set once, here. */
static void listen_options_set(int descriptor, int family)
{
    env_uv_socket_option(descriptor, SOL_SOCKET, SO_REUSEADDR, 1);
    if (family == AF_INET6)
        env_uv_socket_option(descriptor, IPPROTO_IPV6, IPV6_V6ONLY, 0);
    env_uv_socket_option(descriptor, IPPROTO_TCP, TCP_NODELAY, 1);
    env_uv_socket_keep_alive(descriptor);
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
    env_uv_address_text(&address, &text);
    return text;
}

static uint32_t holder_of(const union socket_address *wanted)
{
    struct env_address text;

    env_uv_address_text(wanted, &text);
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

void env_uv_listen_close_left(struct env_uv *uv)
{
    while (uv->listeners != NULL)
        listener_shut(uv->listeners);
}

void env_uv_listen_ops(struct env_ops *ops)
{
    ops->listen = op_listen;
    ops->listener_address = op_listener_address;
    ops->listener_close = op_listener_close;
}
