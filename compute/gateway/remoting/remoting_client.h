/* What classic clients say about themselves in their heartbeats: their id, their producer groups,
 * and the groups in which they consume. */
#pragma once

#include "compute/gateway/remoting/remoting_op.h"

/* ---- for remoting.c and remoting_peer.c ------------------------------------------------------ */

struct remoting_clients *remoting_clients_create(struct remoting *remoting);
/* Stops timers and waits. Work that is still in flight counts as tasks of the gateway. */
void remoting_clients_stop(struct remoting_clients *clients);
/* Precondition: no connection and no task is left. */
void remoting_clients_destroy(struct remoting_clients *clients);
uint64_t remoting_clients_count(const struct remoting_clients *clients);
/* The connection has closed. Frees `peer->client`, which may be NULL. If this node has closed it,
 * the client is expected to come back, and stays a member of its groups. */
void remoting_client_on_close(struct remoting_peer *peer, bool is_by_client);

/* ---- consumers ------------------------------------------------------------------------------- */

enum remoting_start { REMOTING_START_LAST, REMOTING_START_FIRST, REMOTING_START_TIMESTAMP };

/* How a group consumes one topic. */
struct remoting_consumer {
    bool is_broadcast;
    bool is_push;
    enum remoting_start start;
    bool has_subscription; /* false: there is none, or the members disagree */
    bool is_sql;
    struct bytes expression;
    int64_t version; /* the client's subVersion; 0: not known */
};

/* Fills `out` from the last heartbeat on this connection. Returns false if that names no such
 * group. The expression is valid only in this turn. The call marks the consumer as active here,
 * so it is only for requests about a queue: clients send the others to any broker. */
MUST_USE bool remoting_client_consumer(const struct remoting_peer *peer, struct group_id group,
    struct bytes topic_name, struct remoting_consumer *out);
/* The same from the group's members, for a connection without heartbeats. `next` gets NULL if the
 * group has no member. The op is refused if the group's shard does not answer. It does not use the
 * request's state or the op's context. `topic_name` must stay valid. */
void remoting_client_ask_group(struct remoting_op *op, struct group_id group,
    struct bytes topic_name,
    void (*next)(struct remoting_op *op, const struct remoting_consumer *consumer));

/* ---- clients of this node -------------------------------------------------------------------- */

/* Returns true if the connection's last heartbeat has named a consumer group. */
bool remoting_client_has_consumer(const struct remoting_peer *peer);
/* Returns an empty slice if the connection has had no heartbeat. */
struct bytes remoting_client_id(const struct remoting_peer *peer);
/* Returns the connection with the newest heartbeat of that client, or NULL. */
struct remoting_peer *remoting_client_find(
    struct remoting *remoting, struct instance_id instance, struct bytes client_id);
/* Returns the name of the connection's producer group with this index, or an empty slice behind the
 * last one. */
struct bytes remoting_client_producer_group(const struct remoting_peer *peer, uint32_t index);
