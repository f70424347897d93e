/* A gRPC client connection: `tidectl message`, the load generator, simulated clients. One
 * connection, no reconnect: on_close tells and every call ends. */
#pragma once

#include "net/conn.h"
#include "net/grpc/h2.h"

struct grpc_client;
struct grpc_client_call;

struct grpc_client_options {
    struct env *env;
    struct env_address address;
    struct tls_context *tls; /* NULL: clear */
    const char *authority;   /* NULL: host:port. TLS asks for its host and verifies that */
    void (*on_open)(struct grpc_client *client, void *context);
    void (*on_close)(struct grpc_client *client, enum status reason, void *context);
    void *context;
};

struct grpc_client_request {
    const char *path;
    const struct h2_header *metadata; /* copied */
    unsigned metadata_count;
    struct bytes message; /* copied; first message */
    bool keep_open;       /* bidi: more messages follow */
    uint64_t timeout_ms;  /* grpc-timeout, and ends the call here; 0: none */
    void (*on_message)(struct grpc_client_call *call, struct bytes message, void *context);
    /* grpc_code as in the trailers (14 when the connection went), text borrowed. Last touch. */
    void (*on_end)(struct grpc_client_call *call, int grpc_code, struct bytes text, void *context);
    void *context;
};

struct grpc_client *grpc_client_open(const struct grpc_client_options *options);
/* NULL: no stream can be opened now. */
struct grpc_client_call *grpc_client_start(
    struct grpc_client *client, const struct grpc_client_request *request);
void grpc_client_send(struct grpc_client_call *call, struct bytes message);
void grpc_client_half_close(struct grpc_client_call *call);
void grpc_client_cancel(struct grpc_client_call *call);
void grpc_client_close(struct grpc_client *client);
