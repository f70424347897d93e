/* gRPC on an HTTP/2 session: method table, framing (5-byte prefix; gzip accepted), deadlines,
 * metadata, trailers. Business results travel in messages with grpc-status 0; this layer's own
 * refusals are gRPC codes: UNIMPLEMENTED (12), RESOURCE_EXHAUSTED (8), INTERNAL (13),
 * INVALID_ARGUMENT (3), DEADLINE_EXCEEDED (4), UNAVAILABLE (14).
 *
 * A call lives from its request headers until on_end returned. After grpc_call_finish() the handler
 * touches it no more, except that on_end still comes. */
#pragma once

#include "net/conn.h"
#include "net/grpc/grpc.h"

struct grpc_server;
struct grpc_call;

enum grpc_kind { GRPC_UNARY, GRPC_SERVER_STREAM, GRPC_BIDI };

enum grpc_code {
    GRPC_OK = 0,
    GRPC_CANCELLED = 1,
    GRPC_INVALID_ARGUMENT = 3,
    GRPC_DEADLINE_EXCEEDED = 4,
    GRPC_NOT_FOUND = 5,
    GRPC_PERMISSION_DENIED = 7,
    GRPC_RESOURCE_EXHAUSTED = 8,
    GRPC_UNIMPLEMENTED = 12,
    GRPC_INTERNAL = 13,
    GRPC_UNAVAILABLE = 14,
    GRPC_UNAUTHENTICATED = 16,
};

struct grpc_method {
    const char *path; /* "/apache.rocketmq.v2.MessagingService/SendMessage" */
    enum grpc_kind kind;
    /* A whole message, borrowed until return; grpc_call_keep() has that of UNARY and SERVER_STREAM
     * for longer. BIDI: called for each message; the first time call->context is NULL. */
    void (*on_message)(struct grpc_call *call, struct bytes message, void *context);
    /* BIDI: headers came, before any message. The server sends response HEADERS itself. */
    void (*on_open)(struct grpc_call *call, void *context);
    /* BIDI: the client half-closed. NULL: the server finishes with OK. */
    void (*on_half_close)(struct grpc_call *call, void *context);
    const void *data; /* the handler's own */
    bool is_urgent;   /* it is served even if its connection has too many unread answers */
};

struct grpc_call {
    const struct grpc_method *method;
    struct arena *arena;  /* the call's memory: decoded messages, answers */
    uint64_t deadline_ns; /* absolute, env_now_ns(); 0: none. UNARY: 30 s if the client says
                           * nothing; UNARY and SERVER_STREAM: 5 min at most */
    void *context;        /* the handler's own */
    /* The handler may set it: the call is over (finished, cancelled, deadline, connection gone).
     * Exactly once; last touch. `reason` OK only if finished by grpc_call_finish() and flushed. */
    void (*on_end)(struct grpc_call *call, enum status reason);
    /* A streaming handler may set it: grpc_call_is_writable() had said no and now says yes. */
    void (*on_drain)(struct grpc_call *call);

    /* private */
    struct grpc_session *session;
};

/* The value of the request header with that index in the server's `metadata`; base NULL: none. */
struct bytes grpc_call_metadata(const struct grpc_call *call, unsigned index);
/* It is answered soon: see base/prefetch.h. */
void grpc_call_prefetch(const struct grpc_call *call);
/* Text form of the peer's address, "127.0.0.1:51234". */
const char *grpc_call_peer(const struct grpc_call *call);
bool grpc_call_is_secure(const struct grpc_call *call); /* TLS */
bool grpc_call_is_loopback(const struct grpc_call *call);
bool grpc_call_is_proxied(const struct grpc_call *call); /* see h2_peer_is_proxy() */
/* A stable number of the connection, for "one live stream per client". */
uint64_t grpc_call_connection(const struct grpc_call *call);
/* What grpc_server_accept() was given as `context` with the call's connection. */
void *grpc_call_connection_context(const struct grpc_call *call);
/* Its connection is read by turns with those of the same group: see env_stream_group(). */
void grpc_call_read_group(struct grpc_call *call, uint64_t group);
/* Marks the call's connection for grpc_server_drop_refused(), or removes the mark. */
void grpc_call_mark_refused(struct grpc_call *call, bool is_refused);
/* What the call counts for in `bytes_max` while its handler has it. */
size_t grpc_call_held_bytes(const struct grpc_call *call);
/* Its connection takes no new calls, and closes when those that it has are over. */
void grpc_call_goaway(struct grpc_call *call);
/* Its connection is closed gracefully if no other call begins within `idle_ms` of its end. */
void grpc_call_shorten_idle(struct grpc_call *call, uint64_t idle_ms);
/* One message, copied (prefix added). Streams may send many. */
void grpc_call_send(struct grpc_call *call, struct bytes message);
/* Protobuf messages, packed in place: all of an answer in one go, or none. *out_bytes: their size
 * without prefixes. False: the call is over, or there is no memory. */
MUST_USE bool grpc_call_send_all(struct grpc_call *call,
    const struct ProtobufCMessage *const *messages, unsigned count, size_t *out_bytes);
/* False while more than 1 MiB waits on the stream or 4 MiB on its connection: a streaming handler
 * then waits for on_drain. */
bool grpc_call_is_writable(const struct grpc_call *call);
/* From inside on_message: the message stays until on_end. False: there is no memory. */
MUST_USE bool grpc_call_keep(struct grpc_call *call, struct bytes *message);
/* Trailers. `text` may be NULL; it is percent-encoded. */
void grpc_call_finish(struct grpc_call *call, enum grpc_code code, const char *text);
/* The caller is not who it says: a connection with many such calls is sent away. */
void grpc_call_blame(struct grpc_call *call);

/* Whether an answer reached the client: on_end's OK only says that it left us. */
struct grpc_arrival {
    /* Once, never inside the call below: the client answered a PING behind it; or not, and it had
     * given the call up, or the connection is gone. */
    void (*done)(struct grpc_arrival *arrival, bool has_arrived);

    /* private */
    uint64_t ping;
    int32_t stream;
    bool is_unwanted;
    struct grpc_arrival *prev, *next;
};
/* Nothing that was sent waits in its stream any more. */
bool grpc_call_is_sent(const struct grpc_call *call);
/* In on_end with reason OK, or of an open stream when grpc_call_is_sent(). */
void grpc_call_await_arrival(struct grpc_call *call, struct grpc_arrival *arrival);

struct grpc_server_options {
    struct env *env;
    const struct grpc_method *methods; /* borrowed, static */
    unsigned method_count;
    const struct bytes *metadata; /* borrowed, static: names of the headers that handlers ask for */
    unsigned metadata_count;
    void *context;               /* given to the methods */
    size_t message_bytes_max;    /* 0: 16 MiB + 64 KiB */
    size_t connection_bytes_max; /* what one connection may hold in requests; 0: 64 MiB */
    /* What all connections may hold: requests that handlers have (above it RESOURCE_EXHAUSTED), a
     * quarter of it in requests that are not whole (the largest read group loses its oldest), and a
     * quarter in calls whose answers are not taken. The handlers limit the bytes of their answers.
     * 0: 128 MiB */
    size_t bytes_max;
    /* A request or a connection went for that memory. It gets the connection's context. May be
     * NULL. */
    void (*on_shed)(void *connection_context, const char *text, bool has_unread_answers);
    uint64_t idle_ms; /* without calls: GOAWAY; 0: 600,000 */
};

struct grpc_server *grpc_server_create(const struct grpc_server_options *options);
/* Takes over an open conn (clear or secured); `received`: plain bytes that came already. `closed`
 * fires after the conn is gone. What a slow reader keeps waiting stays in its streams, where limits
 * hold, but for the conn's write_limit_bytes: 256 KiB is a good one. */
void grpc_server_accept(struct grpc_server *server, struct conn *conn, struct bytes received,
    void (*closed)(void *context), void *context);
/* GOAWAY to all, calls may finish within `linger_ms`; `done` when no session is left. */
void grpc_server_close(
    struct grpc_server *server, uint64_t linger_ms, void (*done)(void *context), void *context);
/* Closes the connection that was without a call for longest, if it was for a while: among those of
 * `host` whose context `is_wanted` chooses. Either may be NULL for any. */
bool grpc_server_drop_idle(struct grpc_server *server, const char *host,
    bool (*is_wanted)(const void *context, const void *wanted), const void *wanted);
/* Closes the newest connection that `is_wanted` chooses and that has no unsent output. Returns its
 * context, or NULL. */
void *grpc_server_drop_newest(struct grpc_server *server,
    bool (*is_wanted)(const void *context, const void *wanted), const void *wanted);
/* Closes the oldest marked connection of that host (NULL: any). Returns false if there is none. */
bool grpc_server_drop_refused(struct grpc_server *server, const char *host);
/* Returns the context of a wanted connection from that host, or NULL. */
void *grpc_server_find(struct grpc_server *server, const char *host,
    bool (*is_wanted)(const void *context, const void *wanted), const void *wanted);
/* Closes every connection at once. The server goes on accepting. */
void grpc_server_drop_all(struct grpc_server *server);
uint32_t grpc_server_session_count(const struct grpc_server *server);
/* Requests shed and readers cut off for the memory of all. */
uint64_t grpc_server_shed_count(const struct grpc_server *server);
