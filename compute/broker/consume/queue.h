/* Requests that name one queue: offsets and pulls. A pull reads from an offset and makes no
 * delivery, so the client keeps its own position. The shard's owner answers, wherever it is. */
#pragma once

#include "compute/broker/request.h"
#include "compute/router/router.h"

/* A queue as a route names it. The texts must stay valid as long as the request. */
struct queue_name {
    struct bytes topic;
    const char *broker;
    uint32_t shard;  /* the number in the broker's name; UINT32_MAX: it has none */
    int32_t id;      /* among the topic's queues in that shard */
    bool is_classic; /* `id` is among all of the topic's queues, and the broker does not count */
};

struct queue_op {
    /* Inputs. */
    enum shard_offset_kind offset_kind; /* of a query */
    uint64_t time_ms;                   /* of a query by time */
    int64_t offset;                     /* of an update or a pull */
    uint32_t message_max;               /* of a pull, like the next two */
    struct filter filter;
    uint64_t poll_until_ns;
    uint8_t uses; /* of an application's pull: bits of enum meta_use */

    /* Inputs of classic consumers, as in shard_pull. With `has_commit`, an update is a commit. */
    struct group_id group;
    enum shard_pull_mode mode;
    uint32_t bytes_max;
    bool has_commit, begins_group, reads_young_whole, stores_start, needs_position;
    uint64_t commit_offset;

    /* Optional. `prepare` runs when the topic is found, and may set `reader`. If it returns false,
     * it has refused the request, or starts the operation again later. */
    bool (*prepare)(struct request *request, const struct view_topic *topic);
    struct shard_reader reader;

    /* Outputs. */
    enum status status; /* of a pull: OK, NOT_FOUND (no message) or INVALID (outside the queue) */
    union {
        struct shard_query query;
        struct shard_offset_set set;
        struct shard_pull pull;
    };

    /* private */
    struct request *request;
    struct queue_name name;
    request_next done;
    struct router_request route;
    struct topic_id topic;
    uint32_t queue;
    uint64_t first_offset; /* of a pull, whose `offset` moves behind filtered messages */
    bool is_pull, is_at_shard, is_over;
    struct backoff backoff;
    struct env_timer timer;
};

/* Precondition: the topic has a `reused_ms`. */
static inline struct shard_reader queue_reader(
    const struct view_topic *topic, uint64_t key, enum shard_origin origin)
{
    return (struct shard_reader){ .key = key,
        .restored_ms = topic->reused_ms == topic->created_ms ? 0 : topic->reused_ms,
        .origin = (uint8_t)origin };
}

/* Creates an operation as the request's state. `done` runs unless the request is refused or
 * abandoned. The caller sets the inputs, and then calls one of the next four functions. */
MUST_USE struct queue_op *queue_create(
    struct request *request, const struct queue_name *name, request_next done);
/* The same in zeroed memory of the caller. Precondition: the topic's name is valid. */
void queue_init(
    struct queue_op *op, struct request *request, const struct queue_name *name, request_next done);
/* The result is in `query.offset`. */
void queue_query_offset(struct queue_op *op);
/* Queries the group's offset. The result is in `query.offset`. */
void queue_get_offset(struct queue_op *op, struct bytes group_name);
void queue_update_offset(struct queue_op *op, struct bytes group_name);
/* The results are in `status` and `pull`. `pull.next_offset` is set with each status.
 * Precondition: `message_max` is 1 to PULL_MESSAGES_MAX. */
void queue_pull(struct queue_op *op);

/* Ends the wait of a pull, so that it is answered now. */
void queue_stop_pull(struct request *request);
/* Precondition: the request is abandoned. */
void queue_cancel(struct request *request);
