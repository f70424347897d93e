/* RocketMQ 5's gRPC protocol. The gateway translates between its messages and the broker. */
#pragma once

#include "compute/admin/group_admin.h"
#include "compute/admin/message_search.h"
#include "compute/broker/broker.h"
#include "net/conn.h"

struct grpc_gateway;

/* All pointers are borrowed. */
struct grpc_gateway_options {
    struct broker *broker;
    const struct reach *reach;
    struct group_admin *group_admin;
    struct message_searcher *searcher;
    /* For health checks. Returns NULL if the node is ready, or else the reason. */
    const char *(*not_ready)(void *context);
    void *context;
};

struct grpc_gateway *grpc_gateway_create(const struct grpc_gateway_options *options);
/* Takes over an open conn whose bytes are HTTP/2. */
void grpc_gateway_accept(struct grpc_gateway *gateway, struct conn *conn, struct bytes received,
    void (*closed)(void *context), void *context);
/* Closes the connection that has been idle for longest, of that host and tenant (NULL: any). */
bool grpc_gateway_drop_idle(
    struct grpc_gateway *gateway, const char *host, const struct tenant *tenant);
/* Closes a connection of the tenant whose clients hold no delivery. */
bool grpc_gateway_evict(struct grpc_gateway *gateway, const struct tenant *tenant);
/* Closes the oldest connection of that host (NULL: any) that was refused and has no tenant. */
bool grpc_gateway_drop_refused(struct grpc_gateway *gateway, const char *host);
/* Returns a tenant with a connection from that host, or NULL. */
const struct tenant *grpc_gateway_tenant_at(struct grpc_gateway *gateway, const char *host);
/* grpc_server_drop_all(). */
void grpc_gateway_drop_all(struct grpc_gateway *gateway);
/* Parked polls are answered empty, GOAWAY, calls get `linger_ms`; `done` when no session is left.
 */
void grpc_gateway_stop(
    struct grpc_gateway *gateway, uint64_t linger_ms, void (*done)(void *context), void *context);
/* Streams (polls, pulls, Telemetry) of a user who is gone or has another secret end: nobody waits
 * on with what was taken away. */
void grpc_gateway_user_changed(struct grpc_gateway *gateway, struct user_id user);
/* Sends the group's push consumers their new settings. They would ask only after minutes. */
void grpc_gateway_group_changed(struct grpc_gateway *gateway, const struct view_group *group);
/* Every request of a deleted instance is refused with that reason, and its clients are forgotten.
 */
void grpc_gateway_instance_gone(struct grpc_gateway *gateway, const struct view_instance *instance);
/* Requests refused and readers cut off to keep within request-bytes. */
uint64_t grpc_gateway_shed_count(const struct grpc_gateway *gateway);
void grpc_gateway_destroy(struct grpc_gateway *gateway);
