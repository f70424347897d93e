/* What RocketMQ's admin tools need from shards, beyond group.h. These verbs of ask.def need format
 * 14. Numbers are little endian, and structs travel as they are in memory.
 *
 *   ASK_TOPIC_QUEUES  topic u64. Answer: a struct inspect_queue for each queue that the shard knows
 *   ASK_TOPIC_GROUPS  topic u64, and its name. Answer: the ids u64 of the groups that have a
 *                     position in it or whose classic members subscribe to it, in rising order
 *   ASK_SUMMARY       nothing. Answer: a struct inspect_summary
 *   ASK_GROUP_SEEK    group u64, topic u64, and a struct inspect_seek for each queue. Each shard
 *                     resets the group in its own queues. Answer: nothing */
#pragma once

#include "net/proto/ask.h"

#define INSPECT_SEEK_HEAD_BYTES 16u

struct inspect_queue {
    uint64_t queue;
    uint64_t min_offset, max_offset;
    uint64_t last_time_ms; /* the store time of its last message; 0: it is empty */
};

struct inspect_summary {
    uint64_t oldest_ms;    /* the store time of the oldest message; 0: there is none */
    uint64_t stored_bytes; /* an estimate, before compression and without replicas */
    uint64_t timer_count;  /* delayed messages that wait */
};

struct inspect_seek {
    uint32_t shard, queue; /* their numbers */
    uint64_t offset;       /* the shard clamps it to the queue */
};

static_assert(sizeof(struct inspect_queue) == 32, "a part of the format");
static_assert(sizeof(struct inspect_summary) == 24, "a part of the format");
static_assert(sizeof(struct inspect_seek) == 16, "a part of the format");
static_assert(
    INSPECT_SEEK_HEAD_BYTES + QUEUES_MAX * sizeof(struct inspect_seek) <= ASK_REQUEST_BYTES_MAX,
    "one request can name all queues of a topic");
