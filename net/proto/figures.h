/* The figures of all topics and groups of an instance, as far as one compute node knows them: the
 * shards that it serves, the snapshots of sleeping shards, and the traffic of its own clients.
 *
 * The node answers from memory, as it does for its metrics. So the call writes no record, wakes no
 * shard and keeps none awake. A node of an earlier version answers UNSUPPORTED.
 *
 *   FIGURES_QUERY  a struct figures_request. Answer: a struct figures_head, then its rows in any
 *                  order. They travel as they are in memory. UNAVAILABLE: a shard left the node
 *                  while it was counted. TOO_LARGE: there are more than FIGURES_ROWS_MAX rows */
#pragma once

#include "net/proto/ids.h"
#include "net/proto/limits.h"

#define FIGURES_QUERY    0x0359
#define FIGURES_ROWS_MAX 131072u

/* A set of shard numbers. */
struct figures_shards {
    uint64_t bits[SHARDS_PER_INSTANCE_MAX / 64];
};

struct figures_request {
    struct instance_id instance;
    struct topic_id topic;       /* 0: all topics, and no rows of queues */
    struct figures_shards known; /* other nodes have answered for these */
};

struct figures_head {
    struct figures_shards served;
    struct figures_shards asleep; /* their snapshots give only the lag */
};

enum figures_kind { FIGURES_TOPIC, FIGURES_GROUP, FIGURES_QUEUE, FIGURES_HANDLED };

/* No two rows of an answer have the same key. */
struct figures_key {
    struct topic_id topic; /* also the dead letters or the retries of a group */
    uint64_t kind;         /* enum figures_kind */
    uint64_t number;       /* the group's id, the queue's number, or 0 */
};

/* `counted` concerns the queues that every group reads, so neither lite topics nor resent copies.
 * The messages that the topic counts and a group does not are in queues where that group has no
 * position yet. */
struct figures_row {
    struct figures_key key;
    union {
        struct {
            uint64_t counted, oldest_age_ms; /* of the same queues */
            uint64_t message_count, stored_bytes;
            uint64_t sent_per_1000_s, received_per_1000_s; /* by all groups */
        } topic;
        struct {
            uint64_t counted, lag_ms;
            uint64_t lag, position_count;
            uint64_t received_per_1000_s;
        } group;
        struct {
            uint64_t min_offset, max_offset;
            uint64_t last_time_ms; /* 0: it is empty */
        } queue;
        uint64_t handled_count; /* of dead letters; from format 17 on */
    };
};

static_assert(sizeof(struct figures_request) == 48, "a part of the format");
static_assert(sizeof(struct figures_head) == 64, "a part of the format");
static_assert(sizeof(struct figures_row) == 72, "a part of the format");

/* Returns the row with this key, all zero at first. It is valid until the next call. */
typedef struct figures_row *(*figures_row_at)(struct figures_key key, void *context);

static inline bool figures_shards_has(const struct figures_shards *set, uint32_t number)
{
    return (set->bits[number / 64] >> number % 64 & 1) != 0;
}

static inline void figures_shards_add(struct figures_shards *set, uint32_t number)
{
    set->bits[number / 64] |= UINT64_C(1) << number % 64;
}
