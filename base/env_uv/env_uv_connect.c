/* Connecting: a name is resolved, and its addresses are tried side by side. */
#include <netdb.h>
#include <netinet/tcp.h>

#include "base/env_uv/env_uv_tcp.h"

#define CONNECT_SYN_RETRIES 2          /* unanswered for 7 s: UNAVAILABLE; nobody waits minutes */
#define CONNECT_STAGGER_NS  300000000u /* RFC 8305: until the next address is tried, too */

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

static void connect_next(struct connect_op *op);

static void connect_end(struct connect_op *op)
{
    struct connect_try *loser;

    env_uv_timer_stop(&op->uv->env, &op->timer);
    if (op->found != NULL)
        uv_freeaddrinfo(op->found);
    DL_FOREACH(op->tries, loser)
    {
        loser->op = NULL; /* libuv still tells it that it was cancelled */
        uv_close((uv_handle_t *)&loser->stream->tcp, env_uv_stream_free_on_closed);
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
        uv_close((uv_handle_t *)&stream->tcp, env_uv_stream_free_on_closed);
        connect_next(op);
        return;
    }
    int peer_bytes = (int)sizeof(stream->peer);
    (void)uv_tcp_getpeername(&stream->tcp, &stream->peer.any, &peer_bytes);
    (void)uv_tcp_nodelay(&stream->tcp, 1);
    connect_end(op);
    env_uv_stream_add(stream);
    *op->out = stream;
    env_uv_req_of(op)->status = STATUS_OK;
    env_uv_complete(env_uv_req_of(op));
}

/* False: it failed at once, with op->code. */
static bool connect_begin(struct connect_op *op, const struct sockaddr *address)
{
    struct env_stream *stream = env_uv_stream_create(op->uv);
    uv_os_fd_t descriptor;

    op->code = uv_tcp_init_ex(&op->uv->loop, &stream->tcp, address->sa_family);
    if (op->code != 0) {
        mem_free(&op->uv->mem, stream);
        return false;
    }
    if (uv_fileno((uv_handle_t *)&stream->tcp, &descriptor) == 0) {
        env_uv_socket_option(descriptor, IPPROTO_TCP, TCP_SYNCNT, CONNECT_SYN_RETRIES);
        env_uv_socket_keep_alive(descriptor);
    }
    struct connect_try *attempt = (struct connect_try *)mem_alloc(&op->uv->mem, sizeof(*attempt));
    attempt->op = op;
    attempt->stream = stream;
    op->code = uv_tcp_connect(&attempt->connect, &stream->tcp, address, connect_on_done);
    if (op->code != 0) {
        mem_free(&op->uv->mem, attempt);
        uv_close((uv_handle_t *)&stream->tcp, env_uv_stream_free_on_closed);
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
    if (env_uv_address_parse(address, &literal) == STATUS_OK) {
        if (!connect_begin(op, &literal.any))
            connect_next(op);
        return;
    }
    op->code = uv_getaddrinfo(&uv->loop, &op->lookup, lookup_on_done, address->host, NULL, &hints);
    if (op->code != 0)
        connect_next(op);
}

struct resolve_op {
    struct env_uv_op op;
    uv_getaddrinfo_t lookup;
    struct env_ipv4_list *out;
};
static_assert(sizeof(struct resolve_op) <= ENV_REQ_IMPL_BYTES, "a lookup lives in impl");

static void resolve_on_done(uv_getaddrinfo_t *lookup, int code, struct addrinfo *found)
{
    struct resolve_op *op = CONTAINER_OF(lookup, struct resolve_op, lookup);
    struct env_ipv4_list *out = op->out;

    out->count = 0;
    for (const struct addrinfo *at = found; at != NULL && out->count < ENV_IPV4_LIST_MAX;
        at = at->ai_next) {
        struct sockaddr_in address;

        memcpy(&address, at->ai_addr, sizeof(address));
        out->addresses[out->count++] = ntohl(address.sin_addr.s_addr);
    }
    uv_freeaddrinfo(found);
    env_uv_req_of(op)->status =
        code == 0 || connect_status(code) == STATUS_NOT_FOUND ? STATUS_OK : STATUS_UNAVAILABLE;
    env_uv_complete(env_uv_req_of(op));
}

static void op_resolve(
    struct env *env, struct env_req *req, const char *host, struct env_ipv4_list *out)
{
    struct env_uv *uv = env_uv_of(env);
    struct resolve_op *op = (struct resolve_op *)env_uv_begin(uv, req);
    const struct addrinfo hints = { .ai_family = AF_INET, .ai_socktype = SOCK_STREAM };

    op->out = out;
    if (uv_getaddrinfo(&uv->loop, &op->lookup, resolve_on_done, host, NULL, &hints) != 0)
        env_uv_end_later(uv, req, STATUS_UNAVAILABLE);
}

void env_uv_connect_ops(struct env_ops *ops)
{
    ops->connect = op_connect;
    ops->resolve = op_resolve;
}
