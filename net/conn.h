/* One buffered byte connection, clear or TLS: the sessions above it see plain bytes only. Writes
 * are copied into its buffer and leave at the end of the loop turn (one TLS record run, one system
 * call); reads stop while the reader says so. Closing is asynchronous and reported exactly once.
 *
 * States: OPEN (clear) or HANDSHAKING -> OPEN (TLS) -> DRAINING (flush, then close) -> CLOSING ->
 * CLOSED. */
#pragma once

#include "base/env.h"

struct conn;
struct tls_context;

/* Who is on the other end, proven by its certificate; all zero when clear or without one. */
enum tls_role {
    TLS_ROLE_NONE,
    TLS_ROLE_META,
    TLS_ROLE_STORAGE,
    TLS_ROLE_COMPUTE,
    TLS_ROLE_OPERATOR,
    TLS_ROLE_NEWCOMER,    /* it showed no certificate, at a port that admits such */
    TLS_ROLE_CLIENT_PORT, /* the public port's certificate: says nothing about a peer */
};

struct tls_peer {
    enum tls_role role;
    uint8_t cluster_uuid[16];
    uint8_t node_uuid[16];
};

struct conn_handlers {
    /* TLS is up. Not called for a clear connection. */
    void (*on_secured)(struct conn *conn, void *context);
    /* Plain bytes, borrowed until return; all of them are taken. The session may close the conn in
     * here; it may not free anything that holds it before on_close. */
    void (*on_data)(struct conn *conn, struct bytes data, void *context);
    /* Buffered output fell below half of write_limit_bytes after being above it. May be NULL. */
    void (*on_drain)(struct conn *conn, void *context);
    /* Last touch: END (peer closed in order), DISCONNECTED, TIMEOUT (handshake), INVALID (TLS said
     * no), CANCELLED (we closed). Its TLS session is gone by then, so the context may be destroyed
     * in here; conn_peer() still answers. conn is freed after it returns. */
    void (*on_close)(struct conn *conn, enum status reason, void *context);
};

struct conn_options {
    struct env *env;
    struct env_stream *stream;            /* becomes the conn's */
    struct tls_context *tls;              /* borrowed; NULL: clear */
    bool is_client;                       /* TLS role */
    bool admits_newcomers;                /* server: a peer may come without a certificate */
    bool closes_last;                     /* see conn_close() */
    const char *server_name;              /* client: SNI; NULL for none */
    const struct conn_handlers *handlers; /* borrowed, static */
    void *context;
    size_t write_limit_bytes; /* above it conn_is_writable() is false; 0: 4 MiB */
    uint64_t handshake_ms;    /* 0: 5,000 */
};

/* Allocated from env->mem; freed by itself after on_close. Reading starts at once. */
struct conn *conn_create(const struct conn_options *options);
/* Begin TLS as a server on a clear connection; `received` are bytes that on_data was given already
 * and that belong to the handshake. */
void conn_secure(struct conn *conn, struct tls_context *tls, struct bytes received);
/* Another session takes over (the port's sniffer hands on). */
void conn_set_handlers(struct conn *conn, const struct conn_handlers *handlers, void *context);
/* A failed write normally ends the connection, and drops the peer's last bytes with it. After this
 * call the connection ends only when they have been read, which may pause as usual. Writes are
 * dropped from the failure on. `on_reset` reports the failure once, and should limit the time that
 * is left. */
void conn_read_past_reset(struct conn *conn, void (*on_reset)(struct conn *conn, void *context));
/* Copies. Bytes written while closing are dropped. Never fails: a caller that ignores
 * conn_is_writable() is cut off (the connection closes) at 4 x write_limit_bytes. */
void conn_write(struct conn *conn, struct bytes data);
bool conn_is_writable(const struct conn *conn);
size_t conn_pending_bytes(const struct conn *conn);
/* Send what is buffered now instead of at the end of the turn. */
void conn_flush(struct conn *conn);
void conn_read_pause(struct conn *conn);
void conn_read_resume(struct conn *conn);
void conn_read_group(struct conn *conn, uint64_t group); /* see env_stream_group() */
/* For a timer that ends a new connection whose peer is too slow. True: this process is the slow
 * one, so `timer` was started again. The peer's bytes wait here, or its hello was answered only a
 * moment ago. Only in the connection's first 30 s. */
bool conn_puts_off(struct conn *conn, struct env_timer *timer);
/* Flush (at most `linger_ms`), then close. 0: close at once, dropping what is buffered. A closed
 * socket answers whatever still comes with a reset, and that drops our bytes on their way. With
 * `closes_last` it only ends its own half after the flush, and lingers until the peer closes. */
void conn_close(struct conn *conn, uint64_t linger_ms);
/* Closes at once with a TCP reset. What has not left the machine yet is dropped. */
void conn_reset(struct conn *conn);
/* Returns true if the peer's bytes wait in the kernel. */
bool conn_has_unread(struct conn *conn);
bool conn_is_open(const struct conn *conn); /* neither closing nor handshaking */
const struct tls_peer *conn_peer(const struct conn *conn);
/* "h2" after ALPN chose it, else "". */
const char *conn_alpn(const struct conn *conn);
bool conn_is_secure(const struct conn *conn);
void conn_peer_address(struct conn *conn, struct env_address *out);
/* For a connection through a proxy that has named its client. */
void conn_set_peer_address(struct conn *conn, const struct env_address *address);
