/* The endpoints that a route or an assignment names for a Go client with several IPv4 addresses.
 *
 * The Go client blocks all its calls while it dials, including the call that refreshes its routes.
 * A busy client that is sent to a dead owner keeps dialing it, and never learns of the next owner.
 * So each owner is named by a list that also holds some of the client's own addresses. The client
 * keeps one connection for each distinct list, and tries the entries in random order. The owner's
 * address is repeated, so that the connection usually leads to it. */
#pragma once

#include "compute/gateway/grpc/grpc_private.h"

PB(Endpoints);

/* `asked`: the endpoints of the request. It may be NULL. */
bool grpc_route_go_wants_lists(const struct grpc_op *op, const PB(Endpoints) * asked);
/* `owner` has one address. The result lives as long as `op`. NULL: the request was refused. */
PB(Endpoints) *
    grpc_route_go_list(struct grpc_op *op, PB(Endpoints) * asked, PB(Endpoints) * owner);
