/* Ids as one-field structs, so that two kinds cannot be mixed. Every id is issued by meta and never
 * reused; logs, receipts and indexes carry ids, never names. */
#pragma once

#include <string.h>

#include "base/base.h"

struct instance_id {
    uint64_t value;
};
struct shard_id {
    uint64_t value;
};
struct topic_id {
    uint64_t value;
};
struct group_id {
    uint64_t value;
};
struct user_id {
    uint64_t value;
};

/* 16 random bytes: cluster, node, disk, volume. */
struct uuid {
    uint8_t bytes[16];
};

/* One life of one node: who owns a shard under an epoch. */
struct owner_id {
    struct uuid node;
    uint64_t incarnation;
};

/* A piece of a shard log with one writer for ever. */
struct segment_id {
    struct shard_id shard;
    uint64_t epoch;
    uint32_t seq;
};

/* A group's dead letters are a topic of its own, with one queue in each shard. Its id
 * is made of the group's, so it needs no row and is there as long as the group is; meta gives no id
 * with this bit. */
#define TOPIC_DEAD_BIT (UINT64_C(1) << 63)

static inline struct topic_id topic_dead(struct group_id group)
{
    return (struct topic_id){ group.value | TOPIC_DEAD_BIT };
}

static inline bool topic_is_dead(struct topic_id topic)
{
    return (topic.value & TOPIC_DEAD_BIT) != 0;
}

/* A topic's messages that wait for their time lie in internal queues: its id with this bit. */
#define TOPIC_TIMER_BIT (UINT64_C(1) << 62)

static inline struct topic_id topic_timers(struct topic_id topic)
{
    return (struct topic_id){ topic.value | TOPIC_TIMER_BIT };
}

static inline bool topic_is_timers(struct topic_id topic)
{
    return topic.value >> 62 == 1;
}

/* The topic whose timers these are; any other id stays as it is. */
static inline struct topic_id topic_of_timers(struct topic_id topic)
{
    return (struct topic_id){ topic.value & ~TOPIC_TIMER_BIT };
}

/* The half messages of a topic's transactions lie in queues of their own, beside the topic's. */
#define TOPIC_HALF_BIT (UINT64_C(1) << 61)

static inline struct topic_id topic_half(struct topic_id topic)
{
    return (struct topic_id){ topic.value | TOPIC_HALF_BIT };
}

static inline bool topic_is_half(struct topic_id topic)
{
    return topic.value / TOPIC_HALF_BIT == 1;
}

static inline struct topic_id topic_of_half(struct topic_id half)
{
    return (struct topic_id){ half.value & ~TOPIC_HALF_BIT };
}

/* A classic consumer group's retries are a topic of their own, built like its dead letters. */
#define TOPIC_RETRY_BIT (UINT64_C(1) << 60)

static inline struct topic_id topic_retry(struct group_id group)
{
    return (struct topic_id){ group.value | TOPIC_RETRY_BIT };
}

static inline bool topic_is_retry(struct topic_id topic)
{
    return topic.value / TOPIC_RETRY_BIT == 1;
}

/* Returns the group whose retries or dead letters the topic holds, or group 0. */
static inline struct group_id topic_owner_group(struct topic_id topic)
{
    bool is_owned = topic_is_retry(topic) || topic_is_dead(topic);

    return (struct group_id){ is_owned ? topic.value & (TOPIC_RETRY_BIT - 1) : 0 };
}

/* A dead letter that is resent goes into a queue of its topic that only its group reads. No route
 * names such a queue. Its number is made of the group's id, and lies in this range. */
#define QUEUE_RESENT_FIRST 4096u
#define QUEUE_RESENT_END   (1u << 30)

static inline uint32_t queue_resent(struct group_id group)
{
    return QUEUE_RESENT_FIRST + (uint32_t)group.value;
}

static inline bool queue_is_resent(uint32_t queue)
{
    return queue >= QUEUE_RESENT_FIRST && queue < QUEUE_RESENT_END;
}

static inline bool queue_is_for(uint32_t queue, struct group_id group)
{
    return !queue_is_resent(queue) || queue - QUEUE_RESENT_FIRST == group.value;
}

static inline bool uuid_equal(struct uuid a, struct uuid b)
{
    return memcmp(a.bytes, b.bytes, sizeof(a.bytes)) == 0;
}

static inline bool uuid_is_zero(struct uuid a)
{
    static const struct uuid zero = { { 0 } };

    return uuid_equal(a, zero);
}

static inline bool owner_equal(struct owner_id a, struct owner_id b)
{
    return a.incarnation == b.incarnation && uuid_equal(a.node, b.node);
}

static inline bool segment_equal(struct segment_id a, struct segment_id b)
{
    return a.shard.value == b.shard.value && a.epoch == b.epoch && a.seq == b.seq;
}
