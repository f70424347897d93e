/* What rpc_server.c (connections, dispatch) and rpc_request.c (answers) share. */
#pragma once

#include "net/frame.h"
#include "net/listener.h"
#include "net/rpc_server.h"

struct rpc_method {
    uint16_t method;
    uint32_t roles;
    rpc_handler handler;
    void *context;
};

struct rpc_server {
    struct rpc_server_options options;
    struct env *env;           /* borrowed */
    struct listener *listener; /* NULL: closing or closed */
    bool is_listening;         /* the listener is not gone yet */
    bool is_closing;
    struct rpc_method *methods; /* sorted by number */
    uint32_t method_count;
    struct rpc_session *sessions;
    uint32_t inflight_count;
    struct env_req closed_req;
    bool closed_wanted;
    void (*closed)(void *context);
    void *closed_context;
};

struct rpc_session {
    struct rpc_server *server; /* borrowed */
    struct conn *conn;         /* NULL once closed */
    struct env_address peer_address;
    struct frame_reader reader;
    struct rpc_request *waiting, *cancelled;
    struct rpc_request **slots; /* of rpc_waiting.c */
    uint32_t slot_count, waiting_count;
    uint64_t payload_bytes;
    bool is_paused;
    struct env_timer timer; /* while it is */
    uint32_t refused_count; /* calls that this peer may not make */
    struct rpc_session *prev, *next;
};

/* What the handler sees, and where its payload lies: behind it, or in the frame reader's buffer. */
struct rpc_request_box {
    struct rpc_request request;
    uint8_t *owned;
    uint8_t data[];
};

void rpc_server_session_write(
    struct rpc_session *session, struct frame_header *header, struct bytes payload);
/* Reads exactly while there is space for what reading brings. */
void rpc_server_session_pace(struct rpc_session *session);
/* Nothing may touch the session after it. */
void rpc_server_session_end(struct rpc_session *session);

/* Requests in session->waiting; see rpc_waiting.c. */
void rpc_waiting_add(struct rpc_session *session, struct rpc_request *request);
void rpc_waiting_remove(struct rpc_session *session, struct rpc_request *request);
struct rpc_request *rpc_waiting_find(const struct rpc_session *session, uint64_t call_id);
