/* The public port: TLS and clear text, gRPC, classic remoting and (a readable refusal of) plain
 * HTTP, told apart by their first bytes. Further ports are the same, under the same limits. */
#pragma once

#include "compute/broker/broker.h"

#define PORT_FURTHER_MAX 4u

struct port;

/* All pointers are borrowed. */
struct port_options {
    struct broker *broker;
    struct grpc_gateway *grpc;
    struct tls_context *tls; /* NULL: clear text only */
    const struct reach *reach;
};

/* IN_USE with the holder's pid. `address` as host:port was parsed. */
MUST_USE enum status port_open(const struct port_options *options,
    const struct env_address *address, struct port **out, uint32_t *holder_pid);
/* `list` as the setting remoting-ports has it. INVALID, IN_USE, ...: those before it are open. */
MUST_USE enum status port_open_further(struct port *port, const char *list, uint32_t *holder_pid);
void port_address(struct port *port, struct env_address *out);
uint32_t port_connection_count(const struct port *port);
uint64_t port_classic_client_count(const struct port *port);
/* See remoting_is_resolving(). */
bool port_is_resolving(const struct port *port);
/* For a node that began to leave at `since_ns`. Behind a stable address, its routes cannot lead
 * classic clients away, so this closes their connections. The caller repeats the call. */
void port_release_clients(struct port *port, uint64_t since_ns);
/* Closes all connections of clients. New ones are closed for as long as reach_refuses_clients(). */
void port_drop_clients(struct port *port);
/* Stops listening, closes connections that are no session yet; `done` once, then the port is gone.
 */
void port_close(struct port *port, void (*done)(void *context), void *context);
