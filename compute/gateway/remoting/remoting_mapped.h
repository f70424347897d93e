/* The addresses at which classic clients reach a container whose port is mapped (`dev-container`).
 *
 * A route must name an address. But a container cannot see its port mappings, and no classic
 * request says which address the client has connected to. An HTTP request does, in its Host header.
 * So the client port serves GET /rocketmq/nsaddr, the path at which classic clients discover their
 * name servers. It responds with that header's address, and remembers it for the sender's host.
 * Routes and store hosts then name it to that host only, because another container on the same
 * network could not reach it. */
#pragma once

#include "compute/gateway/remoting/remoting_peer.h"

#define REMOTING_MAPPED_HOSTS_MAX      64u /* one more replaces the host that asked longest ago */
#define REMOTING_MAPPED_HEAD_BYTES_MAX 16384u

/* Writes the response to the HTTP request that begins with `received`. Returns false, and writes
 * nothing, while the request's head is incomplete. */
bool remoting_mapped_serve(struct remoting *remoting, struct conn *conn, struct bytes received);
/* Returns the address that the peer's host has asked with, as host:port, or NULL. */
const char *remoting_mapped_address(const struct remoting_peer *peer);
