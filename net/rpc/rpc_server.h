/* The answering end of internal calls: listens with mTLS, checks role and cluster, dispatches by
 * method, limits what is in flight (OVERLOAD above). A request lives until it is answered; if its
 * connection breaks meanwhile, answers are dropped and on_cancel tells once. */
#pragma once

#include "net/conn.h"

struct rpc_server;

/* Every server answers this method to compute nodes, with the request's own bytes. */
#define RPC_SERVER_ECHO 0x00f0

struct rpc_request {
    uint16_t method;
    struct bytes payload; /* borrowed until the request is answered */
    uint64_t deadline_ns; /* absolute; 0: none */
    struct tls_peer peer;
    void *context; /* the handler's own, free to use */
    /* Set by the handler if it wants to know: the caller gave up or its connection broke. It must
     * still answer (the answer is dropped). */
    void (*on_cancel)(struct rpc_request *request);

    /* private below: see rpc_server.c */
    struct rpc_session *session;
    uint64_t call_id;
    bool is_one_way;
    bool is_cancelled;
    bool is_answered;
    struct rpc_request *prev, *next, *slot_next;
};

typedef void (*rpc_handler)(struct rpc_request *request, void *context);

struct rpc_server_options {
    struct env *env;
    struct env_address address;
    struct tls_context *tls; /* borrowed; NULL: clear, tests only */
    uint8_t cluster_uuid[16];
    uint32_t inflight_limit;   /* 0: 4,096 */
    uint32_t connection_limit; /* 0: 1,024 */
    /* Peers without a certificate may call the methods of TLS_ROLE_NEWCOMER: a few of them at a
     * time, for a few seconds and bytes each. */
    bool admits_newcomers;
    /* A connection that had shown a certificate is gone. May be NULL. */
    void (*on_peer_gone)(const struct tls_peer *peer, void *context);
    void *context;
};

/* IN_USE with the holder's pid, DENIED, INVALID. */
MUST_USE enum status rpc_server_open(
    const struct rpc_server_options *options, struct rpc_server **out, uint32_t *holder_pid);
void rpc_server_address(struct rpc_server *server, struct env_address *out);
/* Before the first call of `method`. `roles`: bit (1 << enum tls_role) of each role that may call
 * it; others get DENIED. A clear connection (tests) counts as every role. */
void rpc_server_handle(
    struct rpc_server *server, uint16_t method, uint32_t roles, rpc_handler handler, void *context);
/* Answers only `method` from now on, and all other calls with UNAVAILABLE. 0 ends that. */
void rpc_server_restrict(struct rpc_server *server, uint16_t method);
enum rpc_server_verdict {
    RPC_SERVER_ADMITTED,
    RPC_SERVER_REFUSED, /* each call ends UNAUTHENTICATED, those that wait and streams too */
    /* The word of it may be on its way. A new connection is not read, is judged again and again,
     * and is closed after 1.5 s. One that was read before is closed. */
    RPC_SERVER_UNKNOWN,
};
typedef enum rpc_server_verdict (*rpc_server_judge)(
    const struct tls_peer *peer, const void *context);
/* From now on peers are judged; `answer` (borrowed) goes with a refusal. Asked once for a
 * connection: call this again when fewer are admitted. */
void rpc_server_screen(
    struct rpc_server *server, rpc_server_judge judge, const void *context, struct bytes answer);
/* Ends the request: it is gone after this. `payload` is copied. */
void rpc_request_answer(struct rpc_request *request, enum status status, struct bytes payload);
/* The same for a payload in two parts, such as a small header and many blocks. */
void rpc_request_answer_parts(
    struct rpc_request *request, enum status status, struct bytes first, struct bytes second);
/* One item of a streamed answer; false: the connection is congested, wait and try the same later.
 * Dropped when the caller has gone. */
bool rpc_request_item(struct rpc_request *request, struct bytes payload);
/* Refuses new calls, closes connections (requests are cancelled and still must be answered);
 * `closed` fires when all is gone. */
void rpc_server_close(struct rpc_server *server, void (*closed)(void *context), void *context);
