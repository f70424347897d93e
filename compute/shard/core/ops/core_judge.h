/* Core. A receive decides on each message: it takes it, leaves it for another live filter of its
 * group, or skips it.
 *
 * Each call of a receive has a budget for filters. When that is used up the call stops, even in the
 * middle of one message. The next call first finishes that message, so a receive makes progress
 * however expensive a single message is. */
#pragma once

#include "compute/shard/core/ops/receive_work.h"

#define CORE_JUDGE_BUDGET 500000 /* of one call, in the units of filter_test() */
/* A call that has used more goes on only after the loop has served its sockets. */
#define CORE_JUDGE_BUSY (CORE_JUDGE_BUDGET / 8)

#define CORE_JUDGE_RECEIVE_MS 200u /* see core_judge_is_over() */

/* Begins a call. False: its budget went into the message at which the last call stopped. */
bool core_judge_begin(struct receive_work *work);
/* LOOK_STOP: the budget is used up, and the call takes nothing more. */
enum look core_judge(struct receive_work *work, const struct message_cursor *cursor,
    const struct record_message *message);
/* A quick test with a budget of its own. False: no live filter wants the message. */
bool core_judge_may_be_wanted(struct receive_work *work, const struct record_message *message);
/* The same for the receive's own filter alone. */
bool core_judge_may_take(struct receive_work *work, const struct record_message *message);
/* After a call that took nothing. True: the receive has worked for long and has made progress, so
 * it ends empty. Its poll can then ask other shards, and end before the client's deadline. */
bool core_judge_is_over(struct receive_work *work, uint64_t now_ms);
void core_judge_deinit(struct receive_work *work);

static inline bool core_judge_was_busy(const struct receive_work *work)
{
    return 2 * CORE_JUDGE_BUDGET - work->judge.budget - work->judge.quick_budget > CORE_JUDGE_BUSY;
}
