/* The members of classic groups that are connected to this node. Each connection of a member is a
 * seat. This part names the seats to the groups' home shards every MEMBER_RENEW_MS, and reports to
 * a seat when its group's members have changed.
 *
 * The node that has caused a change tells the other nodes. That call may be lost, and no node
 * causes an expiry, so the answer to a renewal reports changes too. */
#pragma once

#include "compute/broker/broker.h"
#include "net/proto/member.h"

#define CLASSIC_GROUPS_HEARD_MS 120000u /* a seat without a heartbeat for so long is not named */

struct classic_groups;
struct rpc_server;

/* The gateway's memory. Its slices are borrowed from add until remove. */
struct classic_seat {
    struct instance_id instance;
    struct group_id group;
    struct bytes client, address;
    uint64_t heard_ns; /* its last heartbeat */
    bool is_active;    /* the client has consumed through it since the last renewal */

    /* private */
    struct classic_group *entry;
    struct classic_seat *prev, *next;
};

struct classic_groups_hooks {
    /* The group's queues should be divided again. It must not add or remove a seat. */
    void (*on_change)(struct classic_seat *seat);
    /* The client should show whether it still consumes here. The same rule holds. */
    void (*on_probe)(struct classic_seat *seat);
    /* A call to a shard begins or ends. The last end may destroy the groups. */
    void (*task_begin)(void *context);
    void (*task_end)(void *context);
    void *context;
};

/* Sets `broker->classic_groups` until the destroy. */
struct classic_groups *classic_groups_create(
    struct broker *broker, const struct classic_groups_hooks *hooks);
/* Ends renewals and reports. */
void classic_groups_stop(struct classic_groups *groups);
/* Precondition: it is stopped, and no seat and no task is left. */
void classic_groups_destroy(struct classic_groups *groups);
/* Serves MEMBER_TELL, also while the broker has no classic groups. */
void classic_groups_serve(struct broker *broker, struct rpc_server *server);

/* These two call no shard. */
void classic_groups_add(struct classic_groups *groups, struct classic_seat *seat);
void classic_groups_remove(struct classic_groups *groups, struct classic_seat *seat);

/* Joins and leaves of one seat reach the shard in the order of these calls. `done` may be NULL, and
 * never runs inside the call. With OK the change is durable. The seat need not be added, and may be
 * freed at once. */
typedef void (*classic_groups_done)(enum status status, void *context);
void classic_groups_join(struct classic_groups *groups, const struct classic_seat *seat,
    struct bytes description, classic_groups_done done, void *context);
/* Unless `is_final` is true, the member stays if it has another seat. */
void classic_groups_leave(struct classic_groups *groups, const struct classic_seat *seat,
    bool is_final, classic_groups_done done, void *context);
/* Reports a change to all seats of the group, on every node. */
void classic_groups_announce(struct classic_groups *groups, struct group_id group);
