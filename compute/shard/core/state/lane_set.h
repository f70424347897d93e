/* Core. The lanes of a mirror that end in one queue (net/proto/mirror.h), as CURSOR records tell
 * them. They belong to the queue: a checkpoint has them with it, and they are forgotten with it.
 *
 * Encoded: count, then each lane's cursor as record_cursor_encode() writes it. */
#pragma once

#include "base/mem.h"
#include "net/proto/mirror_retries.h"

#define LANE_SET_LANES_MAX  1024u /* a group's retries or dead letters can have many in one queue */
#define LANE_SET_LANE_BYTES 100u  /* encoded, at most */
#define LANE_SET_BYTES_MAX  (16 + LANE_SET_LANES_MAX * LANE_SET_LANE_BYTES)

struct lane {
    struct record_cursor cursor;

    /* Not of the log. The times are the log's, and 0 until this owner has heard a runner. */
    struct mirror_runner runner;
    uint64_t leased_ms, reported_ms;
    uint64_t source_end, lag_ms;
};

struct lane_set {
    uint32_t count;
    struct lane at[]; /* oldest first */
};

/* Whether this is a queue of a topic, or of a group's retries or dead letters. */
static inline bool lane_set_may_end_in(struct topic_id topic, uint32_t queue)
{
    const struct group_id owner = topic_owner_group(topic);

    if (owner.value == 0)
        return topic.value != 0 && topic.value < TOPIC_RETRY_BIT && queue < QUEUES_MAX;
    return (queue < SHARDS_PER_INSTANCE_MAX || mirror_queue_is_holding(topic, queue)) &&
           (topic.value == topic_dead(owner).value || topic.value == topic_retry(owner).value);
}

/* `set` may be NULL. The lane stays where it is until the next one is added. */
struct lane *lane_set_find(struct lane_set *set, uint64_t key);
/* Replaces the lane's cursor, or adds the lane. *set may be NULL, and is freed with mem_free().
 * CORRUPT: there are too many. */
MUST_USE enum status lane_set_put(
    struct lane_set **set, struct mem *mem, const struct record_cursor *cursor);

/* The offset here behind the run's last message. */
static inline uint64_t lane_run_target_end(const struct record_cursor *cursor)
{
    return cursor->run_target + (cursor->run_end - cursor->run_first);
}

size_t lane_set_bytes(const struct lane_set *set); /* upper bound; `set` may be NULL */
void lane_set_encode(struct writer *out, const struct lane_set *set);
/* Adds the lanes of a queue that ends at `next_offset`. The caller frees *set, also on failure. */
MUST_USE enum status lane_set_decode(struct reader *in, struct mem *mem, struct topic_id topic,
    uint32_t queue, uint64_t next_offset, struct lane_set **set);
