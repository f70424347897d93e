/* Core. Answers every question about which shard has a queue. All roles and tools must agree on
 * the answers, and stored data depends on them, so no other file computes with shard counts
 * (tools/lint/layers checks that).
 *
 * A topic's first queues go round the shards of its *span*, starting at its base. A table may name
 * the shards of its later queues, which are called *placed*. A full table repeats. Queues are only
 * added, so a stale layout is incomplete, but never wrong.
 *
 * Shards are named by their number within the instance. The *rank* of a queue is its position among
 * the topic's queues in the same shard, which gRPC clients see as the queue's id.
 *
 *   encoded   span u32, base u32, queue_count u32. If the span's highest bit is set, then
 *             placed_first u32 and the table as a blob follow. */
#pragma once

#include "base/assert.h"
#include "net/proto/meta_rpc.h"

#define LAYOUT_BYTES_MAX (20u + META_PLACED_QUEUES_MAX) /* encoded */

static_assert(SHARDS_PER_INSTANCE_MAX == UINT8_MAX + 1, "every byte of a table is a shard number");

struct layout {
    uint32_t span; /* the number of shards that the queues go round; at least 1 */
    uint32_t base; /* the shard of queue 0 */
    uint32_t queue_count;
    uint32_t placed_first; /* the first queue of the table; unused without a table */
    struct bytes placed;   /* borrowed */
};

static inline struct layout layout_make(uint32_t span, uint32_t base, uint32_t queue_count)
{
    ASSERT(span > 0);
    return (struct layout){ span, base < span ? base : base % span, queue_count, 0, BYTES_NONE };
}

/* `initial_shard_count` is meta_instance_initial_shards() of the topic's instance. */
static inline struct layout layout_of_topic(
    const struct meta_topic *topic, uint32_t initial_shard_count)
{
    struct layout layout =
        layout_make(topic->shard_span != 0 ? topic->shard_span : initial_shard_count,
            topic->shard_base, topic->queue_count);

    layout.placed_first = topic->placed_first;
    layout.placed = topic->placed_shards;
    return layout;
}

/* This also answers for a number beyond the topic's queues, such as the home of a lite topic. */
static inline uint32_t layout_shard(struct layout layout, uint32_t queue)
{
    if (layout.placed.size_bytes > 0 && queue >= layout.placed_first)
        return layout.placed.base[(queue - layout.placed_first) % layout.placed.size_bytes];
    return (layout.base + queue) % layout.span;
}

uint32_t layout_rank(struct layout layout, uint32_t queue);
/* Returns the shard's queue of that rank. If it has none, the result is at least `queue_count`. */
uint32_t layout_queue(struct layout layout, uint32_t shard, uint32_t rank);
/* Returns the next queue in the same shard. After the last, it is at least `queue_count`. */
uint32_t layout_next_queue(struct layout layout, uint32_t queue);
/* Counts the shard's queues whose numbers are below `end`. */
uint32_t layout_count_queues(struct layout layout, uint32_t shard, uint32_t end);

/* The shards that have a queue, in the order of their first queues. */
struct layout_shards {
    uint32_t count;
    uint8_t numbers[SHARDS_PER_INSTANCE_MAX];
};
void layout_used_shards(struct layout layout, struct layout_shards *out);
/* Returns the number of shards that an instance needs for this layout. */
uint32_t layout_shard_end(struct layout layout);

/* Where new queues may go. */
struct layout_choice {
    uint32_t shard_count; /* of the instance */
    uint32_t used_max;    /* the topic uses at most this many shards afterwards */
    struct bytes loads;   /* one byte for each shard, by number; a missing one counts as 0 */
};
/* Returns the layout with `queue_count` queues. Each new queue goes to a shard with the fewest of
 * the topic's queues, and among those to the least loaded. The result borrows `table`, unless the
 * new queues simply go on round the span. */
struct layout layout_extend(struct layout layout, uint32_t queue_count,
    const struct layout_choice *choice, uint8_t table[META_PLACED_QUEUES_MAX]);
/* Returns the base from which the layout's queues meet the least load. A tie keeps its base. */
uint32_t layout_lightest_base(struct layout layout, struct bytes loads);

void layout_encode(struct writer *out, struct layout layout);
MUST_USE enum status layout_decode(struct reader *in, struct layout *out);

/* Returns the home of a lite topic, which is the queue in whose shard it lives. The parent topic
 * need not have that many queues. The home never moves, and is the lowest byte of the lite topic's
 * own number, so no two shards give the same number. */
uint32_t layout_lite_home(struct bytes name, uint32_t span);
/* Returns the shard that keeps a classic group's members. */
uint32_t layout_member_shard(struct group_id group, uint32_t initial_shard_count);
/* Returns a shard for something that any shard can have, such as a mirror's lane. */
uint32_t layout_spread(uint64_t key, uint32_t shard_count);
