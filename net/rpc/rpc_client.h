/* Calls to one internal peer over one mTLS connection, reconnected with jittered back-off for as
 * long as the client lives. Calls are matched by id; many are in flight at once. A call that was
 * written when the connection broke ends DISCONNECTED (uncertain); one that was never written
 * ends UNAVAILABLE (nothing happened); past its deadline TIMEOUT (uncertain). */
#pragma once

#include "net/conn.h"

struct rpc_client;

struct rpc_client_options {
    struct env *env;
    struct env_address address;
    struct tls_context *tls; /* borrowed; NULL: clear, tests only */
    uint8_t cluster_uuid[16];
    enum tls_role expected_role; /* the peer's certificate must say so; NONE: any */
    uint8_t expected_node[16];   /* and this; all zero: any node. Clear connections: not proven */
    uint32_t inflight_limit;     /* 0: 1,024; above it calls end OVERLOAD */
    uint32_t connect_ms;         /* for name resolution and the TCP connect; 0: 1,500 */
    /* Connection came up or went; `reason` as conn_handlers.on_close, UNAVAILABLE for a refused
     * connect. May be NULL. */
    void (*on_state)(struct rpc_client *client, bool is_up, enum status reason, void *context);
    void *context;
};

struct rpc_call;
typedef void (*rpc_call_cb)(struct rpc_call *call);
typedef void (*rpc_item_cb)(struct rpc_call *call, struct bytes item);

struct rpc_call {
    uint16_t method;      /* in */
    struct bytes payload; /* in, borrowed until rpc_client_call() returns (it is copied out) */
    uint64_t deadline_ns; /* in: absolute, env_now_ns; 0: none (streams only) */
    rpc_item_cb on_item;  /* in: streamed answers; NULL: items are a protocol error */
    rpc_call_cb done;     /* in: last touch, never inside rpc_client_call() */
    void *context;        /* in: caller's */
    enum status status;   /* out */
    struct bytes answer;  /* out, borrowed until done returns; may be set beside a status != OK */

    /* private */
    uint64_t id;
    struct rpc_client *client;
    struct rpc_call *prev, *next;
    struct env_timer timer;
    uint64_t written_at_ns;
    uint8_t *queued_payload; /* a copy, until it is written */
    uint8_t place;           /* enum rpc_place */
};

struct rpc_client *rpc_client_create(const struct rpc_client_options *options);
void rpc_client_call(struct rpc_client *client, struct rpc_call *call);
/* No callback will come; the peer is told. Only between rpc_client_call() and done. */
void rpc_client_cancel(struct rpc_client *client, struct rpc_call *call);
bool rpc_client_is_up(const struct rpc_client *client);
/* The peer's host has accepted the connection. Its process need not have answered. */
bool rpc_client_is_accepted(const struct rpc_client *client);
const struct env_address *rpc_client_address(const struct rpc_client *client);
/* Ends all calls with CANCELLED (deferred), closes; `closed` fires last and the client is gone. */
void rpc_client_close(struct rpc_client *client, void (*closed)(void *context), void *context);
