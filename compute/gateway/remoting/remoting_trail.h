/* What a connection shows about the origin of its offsets. A shard needs it to tell a stale offset
 * from a deliberate one, after a topic was recreated or restored
 * (compute/shard/core/classic/core_reader.h).
 *
 *   - An offset is stale if the connection has read an earlier topic with that name for the group.
 *   - It is current if the connection has got it from this topic, by a pull or by a query. Java's
 *     seek() asks for both bounds of the queue, so any offset is current after these two queries.
 *   - Otherwise its origin is unknown, and the shard decides by its log.
 *
 * The same table shows operators which queues the connection's consumers read. */
#pragma once

#include "compute/broker/consume/queue.h"
#include "compute/gateway/remoting/core/remoting_cache.h"
#include "compute/gateway/remoting/remoting_op.h"

enum remoting_puller {
    REMOTING_PULLER_PUSH,
    REMOTING_PULLER_LITE,   /* the client library pulls, and the application may seek */
    REMOTING_PULLER_MANUAL, /* the application makes each pull, and sees its errors */
};

/* These two set the `reader` of the op's queue_op, unless its offset cannot be stale. */
void remoting_trail_before_pull(
    struct remoting_op *op, const struct view_topic *topic, enum remoting_puller puller);
/* Returns true, as a queue_op's `prepare`. */
bool remoting_trail_before_commit(struct request *request, const struct view_topic *topic);

/* The client is told to pull at this offset next. */
void remoting_trail_after_pull(
    struct remoting_op *op, const struct view_topic *topic, uint64_t next_offset);
/* The client is told the offset that this query has found. */
void remoting_trail_after_query(struct remoting_op *op, const struct shard_query *query);
/* The client has asked for its group's offset in the op's queue, and the group has none. */
void remoting_trail_after_no_position(struct remoting_op *op);
uint32_t remoting_trail_count(const struct remoting_peer *peer);
void remoting_trail_on_close(struct remoting_peer *peer);

/* A group's use of one queue through one connection. A time of 0 means never. */
struct remoting_queue_use {
    struct group_id group;
    struct topic_id topic;
    uint32_t queue;
    uint64_t pulled_ns, committed_ns; /* when the last such request began */
    struct remoting_cache cache;      /* of a push consumer that shares its queues */
};

/* Returns NULL if the group has not used the queue through this connection, which may be NULL. */
struct remoting_queue_use *remoting_trail_use(const struct remoting_peer *peer,
    const struct view_group *group, const struct view_topic *topic, uint32_t queue);
/* The same for the queue of the op's pull or commit. */
struct remoting_queue_use *remoting_trail_use_of(const struct remoting_op *op);
/* Visits each queue that the group has used. Returns false if a limit may have hidden some. */
bool remoting_trail_each_use(const struct remoting_peer *peer, struct group_id group,
    void (*visit)(const struct remoting_queue_use *use, void *context), void *context);
