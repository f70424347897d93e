/* The server's half of a client's settings: what the client reported, echoed, with
 * the values that the server decides. */
#pragma once

#include "base/arena.h"
#include "compute/view/cluster_view.h"
#include "compute/gateway/grpc/grpc_private.h"
#include "compute/broker/clients/session.h"

PB(Settings);

#define SETTINGS_POLL_MS 20000

/* Changes `settings` in place (memory by `arena`); `group` is NULL for producers, and for consumers
 * of a group that is not known: they get the values of a new one. `has_quota`: the client's
 * instance has. False: no memory. */
MUST_USE bool grpc_settings_merge(PB(Settings) * settings, const struct sdk *sdk,
    const struct view_group *group, bool has_quota, struct arena *arena);
/* Returns true if `address` is a host:port to which a client can connect. */
bool grpc_settings_is_collector(const char *address);
/* Tells the client to send its own metrics to the collector at `address`. If that is empty or
 * invalid, the metrics stay off. Returns false if there is no memory.
 * Precondition: grpc_settings_merge() has succeeded on `settings`. */
MUST_USE bool grpc_settings_name_collector(
    PB(Settings) * settings, const char *address, struct arena *arena);
/* Returns the protocol's AddressScheme of a host name or an IP address. */
unsigned grpc_settings_scheme(const char *host);
/* What kind of client these settings are of. */
enum session_kind grpc_settings_kind(const PB(Settings) * settings);
bool grpc_settings_is_lite(unsigned type); /* of the protocol's ClientType */
