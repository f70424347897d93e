/* Core. Answers every question about which shard has a queue. All roles and tools must agree on
 * the answers, and stored data depends on them, so no other file computes with shard counts
 * (tools/lint/layers checks that).
 *
 * A topic's queues go round the shards, starting at its base. Shards are named by their number
 * within the instance. The *rank* of a queue is its position among the topic's queues in the same
 * shard, which gRPC clients see as the queue's id. */
#pragma once

#include "base/assert.h"
#include "net/proto/meta_rpc.h"

struct layout {
    uint32_t span; /* the number of shards that the queues go round; at least 1 */
    uint32_t base; /* the shard of queue 0 */
    uint32_t queue_count;
};

static inline struct layout layout_make(uint32_t span, uint32_t base, uint32_t queue_count)
{
    ASSERT(span > 0);
    return (struct layout){ span, base < span ? base : base % span, queue_count };
}

static inline struct layout layout_of_topic(const struct meta_topic *topic, uint32_t shard_count)
{
    return layout_make(shard_count, topic->shard_base, topic->queue_count);
}

/* This also answers for a number beyond the topic's queues, such as the home of a lite topic. */
static inline uint32_t layout_shard(struct layout layout, uint32_t queue)
{
    return (layout.base + queue) % layout.span;
}

uint32_t layout_rank(struct layout layout, uint32_t queue);
/* Returns the shard's queue of that rank. If it has none, the result is at least `queue_count`. */
uint32_t layout_queue(struct layout layout, uint32_t shard, uint32_t rank);
/* Returns the next queue in the same shard. After the last, it is at least `queue_count`. */
uint32_t layout_next_queue(struct layout layout, uint32_t queue);
/* Counts the shard's queues whose numbers are below `end`. */
uint32_t layout_count_queues(struct layout layout, uint32_t shard, uint32_t end);

/* The shards that have a queue are listed by an index, in the order of their first queues. */
uint32_t layout_used_count(struct layout layout);
uint32_t layout_used_shard(struct layout layout, uint32_t index);

/* Returns the home of a lite topic, which is the queue in whose shard it lives. The parent topic
 * need not have that many queues. The home never moves, and is the lowest byte of the lite topic's
 * own number, so no two shards give the same number. */
uint32_t layout_lite_home(struct bytes name, uint32_t span);
/* Returns the shard that keeps a classic group's members. */
uint32_t layout_member_shard(struct group_id group, uint32_t shard_count);
/* Returns a shard for something that any shard can have, such as a mirror's lane. */
uint32_t layout_spread(uint64_t key, uint32_t shard_count);
