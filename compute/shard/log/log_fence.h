/* Operation: fences the open segment on all of its replicas under the new epoch; the answers are
 * the recovery read. Asks again who did not answer, copies a tail that stands on too few nodes, and
 * ends when log_recover says where the segment ends or that nobody may decide. */
#pragma once

#include "base/env.h"
#include "compute/shard/log/core/log_recover.h"
#include "compute/shard/log/storage_link.h"

struct log_fence_call {
    struct rpc_call call;
    uint8_t replica;
    bool is_inflight;
};

struct log_fence_copy {
    uint8_t source, target; /* replicas */
    uint64_t at;            /* the target's next index */
    uint32_t chain;         /* before it */
    uint32_t sent_count, sent_chain;
    uint64_t copied_bytes;
    struct rpc_call call;
};

struct log_fence {
    struct env *env;                    /* in, once: borrowed */
    struct storage_link *link;          /* in, once: borrowed */
    struct owner_id owner;              /* in */
    uint64_t epoch;                     /* in */
    uint8_t ack_quorum;                 /* in */
    struct meta_segment segment;        /* in: the open one */
    bool is_quiet;                      /* in: what it finds was found, and told, before */
    void (*done)(struct log_fence *op); /* in: never inside submit */
    /* out: OK with `length`; FENCED, COLLISION: deposed; CORRUPT: the shard stays closed */
    enum status status;
    uint64_t length;

    /* private */
    bool is_done, is_copying;
    bool is_said; /* that it waits for a person */
    uint64_t started_ns;
    struct log_fence_copy copy; /* with is_copying: its call is in flight */
    uint64_t quorum_at_ns;      /* when enough had answered; 0: not yet */
    struct log_recover recover;
    struct log_fence_call calls[REPLICAS_MAX];
    struct env_timer timer;
    uint32_t attempt_count, copy_failures, full_count;
    uint64_t full_until_ns; /* a replica had no space for a copy */
};

void log_fence_submit(struct log_fence *op);
/* No done comes; nothing is in flight afterwards. */
void log_fence_cancel(struct log_fence *op);
