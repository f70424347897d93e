/* The gateway for RocketMQ's classic protocol, remoting. Each compute node is both the name server
 * and the broker of the caller's instance.
 *
 *   remoting_calls.def   the requests that are served
 *   remoting_peer.h      connections: reading frames, writing answers, and their limits
 *   remoting_op.h        one request: authentication, deadline, errors
 *   remoting_route.h     what an instance looks like to a classic client
 *   remoting_client.h    heartbeats, and the members of groups
 *   buffer/              one-way sends that wait to be stored
 *   core/                the bytes of frames and messages
 *   safety/              protection for clients that handle errors badly
 *   admin/               the requests of mqadmin and other tools */
#pragma once

#include "compute/broker/broker.h"
#include "net/conn.h"

#define REMOTING_REQUESTS_MAX 16384u /* of one connection at once; most of them are parked pulls */
#define REMOTING_BUSY_BYTES   (8u << 20) /* of its other requests; above it, reading pauses */
/* A longer frame is refused, and its body is skipped. */
#define REMOTING_REQUEST_BYTES_MAX (BODY_BYTES_MAX + (512u << 10))
#define REMOTING_UNREAD_BYTES      (16u << 20) /* of answers; above it, pulls get no messages */
#define REMOTING_STRANGER_MAX      100u    /* requests without good credentials on a connection */
#define REMOTING_STRANGER_MS       5000u   /* for a stranger's frame, and between its frames */
#define REMOTING_TRANSFER_MS       30000u  /* to send a frame, or to read a part of an answer */
#define REMOTING_LAST_MS           30000u  /* to read the requests of a client that is gone */
#define REMOTING_IDLE_MS           130000u /* clients close their connections after 120 s */
#define REMOTING_CHANGES_BURST     500u    /* metadata commands of an instance at this node */
#define REMOTING_CHANGES_PER_S     100u

struct reach;
struct remoting;
struct tenant;

struct remoting *remoting_create(struct broker *broker, const struct reach *reach);
/* Returns true until the first lookup of the advertised name has ended (remoting_address.h). */
bool remoting_is_resolving(const struct remoting *remoting);
uint64_t remoting_count_clients(const struct remoting *remoting);
/* Takes over an open connection. `received` are its first bytes, after decryption. `closed` runs
 * when the connection is gone. */
void remoting_accept(struct remoting *remoting, struct conn *conn, struct bytes received,
    void (*closed)(void *context), void *context);
/* Closes the connection of `host` (NULL: any) that has been idle for longest. Returns false if none
 * has been idle for a while. */
bool remoting_drop_idle(struct remoting *remoting, const char *host, const struct tenant *tenant);
/* Closes a connection of the tenant that has no lock, no delivery and no send on its way. */
bool remoting_evict(struct remoting *remoting, const struct tenant *tenant);
/* Closes the oldest connection of that host (NULL: any) that was refused and has no tenant. */
bool remoting_drop_refused(struct remoting *remoting, const char *host);
/* Returns a tenant with a connection from that host, or NULL. */
const struct tenant *remoting_tenant_at(const struct remoting *remoting, const char *host);
/* Closes the Java connections that have been open for `wait_ns` after `since_ns`, so that they
 * connect again. A busy one gets that much time once more. The caller repeats the call. */
void remoting_release(struct remoting *remoting, uint64_t since_ns, uint64_t wait_ns);
/* Ends parked pulls, and closes each connection when its requests are answered. */
void remoting_drop_all(struct remoting *remoting);
/* The same, and then frees the gateway. `done` runs from the event loop. */
void remoting_close(struct remoting *remoting, void (*done)(void *context), void *context);
