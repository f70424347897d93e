/* The state that remoting_client.c builds from heartbeats. The calls in remoting_group.c use it. */
#pragma once

#include "compute/broker/clients/classic_groups.h"
#include "compute/gateway/remoting/remoting_heartbeat.h"
#include "compute/gateway/remoting/remoting_client.h"

/* The memory limit for all clients of a node. */
#define REMOTING_CLIENT_BYTES_MAX (128u << 20)

/* A client with several threads can send an outdated heartbeat after a newer one. */
#define REMOTING_CLIENT_REORDER_MS 3000u

/* A seat is a connection's membership in one consumer group. */
struct remoting_seat {
    struct classic_seat base;
    struct remoting_client *client;
    struct member_description description;
    struct bytes name, encoded; /* of the group, and the description; they point into `memory` */
    uint64_t heartbeat;         /* the client's `heartbeat` that has last named the group */

    /* private */
    int64_t *memory; /* begins with the subVersion of each subscription */
    size_t memory_bytes;
    struct remoting_seat *prev, *next;
};

struct remoting_client {
    struct remoting_peer *peer;
    struct instance_id instance;
    struct bytes id;
    uint64_t heartbeat;       /* the number of its last one, counted for the whole node */
    uint64_t first_heartbeat; /* those with a lower number may no longer join a group */
    struct remoting_seat *seats;
    uint64_t quiet_until_ms; /* no further refusal of a heartbeat is logged before then */

    /* private */
    struct bytes *producers; /* their texts follow the array */
    uint32_t producer_count;
    size_t producer_bytes;
    struct remoting_client *prev, *next; /* in its bucket, the newest heartbeat first */
    uint8_t id_text[MEMBER_CLIENT_BYTES_MAX];
};

/* Takes the client's id and producer groups from a heartbeat. Returns NULL if a limit is reached,
 * and has refused the op then. Precondition: the op's connection is open. */
struct remoting_client *remoting_client_hear(
    struct remoting_op *op, const struct remoting_heartbeat *heartbeat);
/* Creates or updates a seat, but calls no shard. A seat that a newer heartbeat has named is left
 * as it is. `*has_new_filter` becomes true if an expression has changed. Returns NULL if the memory
 * for clients is used up. */
struct remoting_seat *remoting_client_seat(struct remoting_client *client, uint64_t heartbeat,
    struct group_id group, const struct remoting_heartbeat_consumer *consumer,
    bool *has_new_filter);
/* Gives up the seats that no heartbeat has named within REMOTING_CLIENT_REORDER_MS. */
void remoting_client_leave_unnamed(struct remoting_client *client);
/* Forgets a group of the client, but calls no shard. Heartbeats in progress become stale. */
void remoting_client_drop_consumer(struct remoting_client *client, struct bytes group_name);
void remoting_client_drop_producer(struct remoting_client *client, struct bytes group_name);
/* `peer` may be NULL. */
struct remoting_seat *remoting_client_find_seat(
    const struct remoting_peer *peer, struct group_id group);
