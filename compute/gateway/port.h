/* The public port: one listener for TLS and clear text, gRPC and (a readable refusal of) classic
 * remoting and plain HTTP, told apart by their first bytes. */
#pragma once

#include "compute/compute_node.h"

struct port;

/* IN_USE with the holder's pid. `address` as host:port was parsed. */
MUST_USE enum status port_open(struct compute_node *node, const struct env_address *address,
    struct port **out, uint32_t *holder_pid);
void port_address(struct port *port, struct env_address *out);
uint32_t port_connection_count(const struct port *port);
/* Stops listening, closes connections that are no session yet; `done` once, then the port is gone.
 */
void port_close(struct port *port, void (*done)(void *context), void *context);
