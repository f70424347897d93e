/* A gRPC server with a small service on a listener of a fixture, a client, and raw HTTP/2 for
 * requests that no gRPC library would send. */
#pragma once

#include "net/grpc/grpc_private.h"
#include "net/grpc/grpc_client.h"
#include "net/tests/net_fixture.h"

/* How calls of the service ended, by what the handler heard. */
struct service_ends {
    unsigned ok, cancelled, disconnected, timeout, invalid, other;
};

struct grpc_fixture {
    struct fixture *fixture;
    struct listener *listener;
    struct env_address address;
    struct grpc_server *server;
    struct net_pki pki;
    struct tls_context *server_tls, *client_tls; /* NULL: clear */
    struct grpc_client *client;
    bool is_client_open, is_client_closed;
    enum status client_reason;
    unsigned closed_count; /* sessions that reported their end */
    bool is_server_closed, is_listener_closed;
    struct service_ends ends;
    unsigned begun_count;
    unsigned arrived_count, lost_count; /* answers that the peer has, or may not have */
    size_t held_bytes_max;              /* of a session's budget, as seen by the service */
    size_t backlog_bytes_max;
};

struct grpc_fixture_options {
    bool is_tls;
    size_t message_bytes_max, connection_bytes_max, bytes_max;
    uint64_t idle_ms;
};

/* The server is up and the client connected. */
void grpc_fixture_open(
    struct grpc_fixture *g, struct fixture *fixture, const struct grpc_fixture_options *options);
void grpc_fixture_close(struct grpc_fixture *g);

/* One call as its client sees it. */
struct asked {
    struct grpc_fixture *g;
    struct grpc_client_call *call;
    unsigned message_count;
    size_t message_bytes;
    uint64_t sum; /* of all bytes */
    char first[64];
    bool is_done;
    int code;
    char text[256];
};

/* `path` without "/t.T/". */
void grpc_fixture_ask(struct grpc_fixture *g, struct asked *asked, const char *path,
    struct bytes message, bool keep_open, uint64_t timeout_ms);
/* Asks and waits for the end. */
void grpc_fixture_call(struct grpc_fixture *g, struct asked *asked, const char *path,
    struct bytes message, uint64_t timeout_ms);

/* A raw HTTP/2 client on a connection of its own. */
struct raw {
    struct grpc_fixture *g;
    struct conn *conn;
    struct h2 *h2;
    bool is_closed, is_done;
    enum status reason;
    char status[8], code[8], text[400], encoding[32];
    size_t body_bytes;
    bool is_lazy; /* does not consume */
};

void raw_open(struct raw *raw, struct grpc_fixture *g);
void raw_close(struct raw *raw);
void raw_flush(struct raw *raw);
/* Headers are POST, /t.T/Echo, application/grpc, te; each may be replaced by name in `more` (an
 * empty value takes it away), others are added. Then body; `is_end` ends the request. */
struct h2_stream *raw_ask(struct raw *raw, const struct h2_header *more, unsigned more_count,
    struct bytes body, bool is_end);
/* Asks, waits for the stream's end. */
void raw_call(struct raw *raw, const struct h2_header *more, unsigned more_count, struct bytes body,
    bool is_end);
