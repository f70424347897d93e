/* The owner's side of one shard's log: closed blocks in, the durable position out. Blocks are
 * packed (by a worker above a size), chained and sent in order to each replica of the open segment,
 * several in flight. Each is kept until all replicas have it, and is sent again after a failure
 * from where the replica says it is. What a replica acknowledges goes through log_tail.
 *
 * Idle: 10 ms after the durable position moved, an empty APPEND tells the replicas that nothing
 * else has told. They journal it, which proves the tail to a later owner. If other shards append in
 * the second half of that time, the empty APPEND goes with theirs, and needs no commit of its own.
 *
 * Full: a replica that is nearly full says so with its answers, and takes what comes all the same.
 * The owner accepts no more messages then, and what is left is for blocks on their way, deliveries
 * and acknowledgements. One that answers FULL wrote nothing of the part: the same blocks are tried
 * again until there is space. While the log is idle, the replicas are asked whether there is. */
#pragma once

#include "base/env.h"
#include "compute/shard/log/log_dictionary.h"
#include "compute/shard/log/log_rest.h"
#include "compute/shard/log/core/log_tail.h"
#include "compute/shard/core/raw_block.h"
#include "compute/shard/log/storage_link.h"

#define SHARD_LOG_INFLIGHT_MAX 16u /* parts per replica */

struct shard_log;
struct log_block;

struct shard_log_options {
    struct env *env;
    struct storage_link *link;
    struct owner_id owner;
    uint8_t ack_quorum;
    uint32_t compress_inline_bytes;
    uint64_t segment_bytes;  /* as in struct log_dictionary */
    uint64_t ring_bytes_max; /* of blocks that only slow replicas lack, sealed segments' too */
    /* Everything below log position `durable` is on the ack quorum; `raw_bytes` are new. */
    void (*on_durable)(struct shard_log *log, uint64_t durable, uint64_t raw_bytes);
    /* The ack quorum has no space for messages any more, or has it again. */
    void (*on_full)(struct shard_log *log, bool is_full);
    /* A replica does not follow any more: its trouble_ns is set. */
    void (*on_trouble)(struct shard_log *log);
    /* It is over: DEPOSED (a later epoch), or a replica set that cannot answer any more. Once. */
    void (*on_over)(struct shard_log *log, enum status reason);
    /* Closing, and nothing is in flight any more. May come again; the log is still in use until the
     * caller's stack is gone: shard_log_deinit() later. */
    void (*on_idle)(struct shard_log *log);
};

struct log_replica {
    struct uuid node;
    uint64_t next;     /* index of the next block to send */
    uint64_t lac_told; /* highest LAC that a part in flight or answered carried */
    uint64_t retry_at_ns;
    uint32_t inflight_count;
    uint32_t failure_count;
    uint64_t trouble_ns; /* since then it does not follow; 0: it does */
    uint64_t away_ns;    /* since then its node is not there, as its owner saw; 0: it is */
    uint64_t full_ns;    /* since then it is nearly full and wants no more messages; 0: it does */
    enum status lost;    /* with is_lost: why */
    bool is_broken; /* something failed: wait for what is in flight, then from durable_count on */
    bool is_lost;   /* it cannot follow any more; only a roll helps */
    bool is_unverified; /* its node may have restarted: it is asked until it answers */
};

struct shard_log {
    struct shard_log_options options;
    struct meta_segment segment;
    struct log_tail tail;
    struct log_replica replicas[REPLICAS_MAX];
    uint64_t checkpoint;    /* for headers: 1 + position of the newest complete one */
    uint64_t next_position; /* of the block that is pushed next */
    uint64_t durable;       /* log position */
    uint64_t segment_bytes; /* sent in this segment */
    uint64_t block_count, raw_bytes, payload_bytes; /* figures, all segments */
    bool is_held;                                   /* rolling: nothing new is sent */
    bool is_full;
    bool is_over;
    bool is_closing;

    struct append_member member; /* of the node's append rounds; on_ready is the shard's */

    /* private */
    uint32_t chain;          /* of the last block that got its header */
    uint32_t inflight_count; /* parts and pack jobs */
    uint64_t ring_bytes;
    struct log_block *blocks; /* oldest first; those without a header are last */
    struct log_block *unsent; /* the first without a header */
    struct log_block *group;  /* the first of a group whose last block has not been pushed yet */
    struct log_rests rests;   /* of segments before this one */
    struct log_dictionary dictionary;
    struct env_timer timer;
    uint64_t timer_at_ns;    /* 0: off */
    uint64_t announce_at_ns; /* 0: not */
    struct storage_link_follower follower;
};

void shard_log_init(struct shard_log *log, const struct shard_log_options *options);
/* Not before it is idle. */
void shard_log_deinit(struct shard_log *log);
/* The segment is open and empty; what was pushed and not sent yet goes there. */
void shard_log_open(struct shard_log *log, const struct meta_segment *segment);
/* A sealed raw block, the log's reference from now on; positions are consecutive. A block that
 * was cut waits for the rest of its group, so that a group is one job and one append. */
void shard_log_push(struct shard_log *log, struct raw_block *raw);
/* All that got a header is durable, or shard_log_cut() said that the rest does not count: with
 * `is_held` the segment can be sealed at tail.lac_count. */
bool shard_log_is_settled(const struct shard_log *log);
/* Answers that come late count no more. What is not durable by now is sent again in the next
 * segment; nobody was told of it. */
void shard_log_cut(struct shard_log *log);
/* Asks every replica how it is, although there may be nothing to send. One whose directory was
 * restored is given up by its answer. */
void shard_log_verify(struct shard_log *log);
/* Stops counting, cancels nothing: on_idle comes when nothing is in flight. */
void shard_log_close(struct shard_log *log);
void shard_log_hold(struct shard_log *log, bool is_held);
