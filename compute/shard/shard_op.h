/* The way of an operation through its shard, from submit to done:
 *
 *   submit -> op_step -> the core decides: its records are in the open block when submit returns
 *                |-> APPENDED  for that block to be durable -> on_durable -> op_tell
 *                |     '-> PACED  a receive or pull of old messages, for its turn  -> op_tell
 *                |-> FINISHED  for the next turn: refused, or nothing to write  -> op_tell
 *                |-> LOADING   for a block that is in no memory, or for a turn  -> op_step
 *                '-> PARKED    a pull, for messages                             -> op_step */
#pragma once

#include "base/env.h"
#include "compute/shard/core/operation.h"

struct shard;

enum shard_waiter_state {
    WAITER_APPENDED,
    WAITER_FINISHED,
    WAITER_LOADING,
    WAITER_PARKED,
    WAITER_PACED,
    WAITER_NOWHERE,
};

/* Zeroed. */
struct shard_ops {
    struct shard_waiter *waiters[WAITER_PACED]; /* by state, oldest first */
    uint32_t pull_count;                        /* that are parked */

    /* private */
    struct env_timer rest;
    uint64_t given_back_end; /* log position behind the delivery of a receive that was cancelled */
    uint64_t given_back_ns;  /* when it was */
};

/* Whether it takes messages for a group: a receive, or the pull of a classic consumer. */
static inline bool shard_waiter_is_consumer(struct shard_waiter *waiter)
{
    return waiter->kind == SHARD_OP_RECEIVE ||
           (waiter->kind == SHARD_OP_PULL &&
               shard_pull_has_group((const struct shard_pull *)shard_op_of(waiter)));
}

void shard_op_step(struct shard_op *op); /* the core decides, and it waits for what follows */
void shard_op_wait(struct shard_op *op, enum shard_waiter_state state, enum status status);
struct shard_op *shard_op_leave(struct shard_waiter *waiter); /* wherever it waits */
void shard_op_tell(struct shard_op *op);                      /* the last touch of it */
/* All blocks before `durable` are: who waits for them is answered. */
void shard_op_on_durable(struct shard *shard, uint64_t durable);
/* Only those that are finished now: what their callers submit comes in the next round. */
void shard_op_tell_finished(struct shard *shard);
/* Steps the operations that wait only for a turn, and the pulls that have got a message. */
void shard_op_step_waiting(struct shard *shard);
/* Everything that waits ends: UNCERTAIN where a record was written, NOT_OWNER otherwise. */
void shard_op_fail_all(struct shard *shard);
