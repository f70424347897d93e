/* See core_judge.h. A message goes through steps: 0 is the receive's own filter, and 1 + i is the
 * i-th live filter of its group. */
#include "compute/shard/core/ops/core_judge.h"

#define MESSAGE_COST 100   /* of finding and decoding a message */
#define ENTRY_COST   8     /* more for each of its keys and properties */
#define DECODE_COST  16    /* of compiling a filter, for each of its bytes */
#define QUICK_BUDGET 50000 /* for one message */

static int64_t cost_of(const struct record_message *message)
{
    return MESSAGE_COST + ((int64_t)message->key_count + message->property_count) * ENTRY_COST;
}

static uint32_t step_count(const struct receive_work *work)
{
    return 1 + (work->filters == NULL ? 0 : work->filters->count);
}

static uint64_t version_of(const struct receive_work *work)
{
    return work->filters == NULL ? 0 : work->filters->version;
}

/* NULL: it is the receive's own filter once more. */
static const struct filter *filter_at(
    const struct receive_work *work, uint32_t step, int64_t *budget)
{
    if (step == 0)
        return &work->op->filter;
    struct live_filter *live = work->filters->filters[step - 1];
    if (live == work->own)
        return NULL;
    if (!live->is_decoded)
        *budget -= (int64_t)live->encoded.size_bytes * DECODE_COST;
    return filter_set_decoded(live);
}

/* Goes on from `at`. LOOK_STOP: `at` and the memo say how far it came. */
static enum look judge_from(
    struct receive_work *work, const struct record_message *message, struct judgement *at)
{
    int64_t *budget = &work->judge.budget;

    for (uint32_t first = at->step; at->step < step_count(work); at->step++, at->has_memo = false) {
        if (*budget <= 0 && at->step > first)
            return LOOK_STOP;
        const struct filter *filter = filter_at(work, at->step, budget);
        if (filter == NULL)
            continue;
        if (!at->has_memo)
            filter_memo_clear(&work->memo, filter);
        at->has_memo = true;
        enum filter_verdict verdict = filter_test(filter, message, budget, &work->memo);
        if (verdict == FILTER_PAUSED)
            return LOOK_STOP;
        if (verdict == FILTER_MATCH)
            return at->step == 0 ? LOOK_TAKE : LOOK_LEAVE;
    }
    return LOOK_SKIP;
}

static enum look pause_call(struct receive_work *work)
{
    work->is_paused = true;
    work->scan_left = 0;
    return LOOK_STOP;
}

bool core_judge_begin(struct receive_work *work)
{
    struct receive_judge *judge = &work->judge;
    struct record_message message;

    judge->budget = judge->quick_budget = CORE_JUDGE_BUDGET;
    work->is_paused = false;
    if (judge->block == NULL)
        return true;
    if (judge->open.step > 0 && judge->open.version != version_of(work)) {
        judge->open.step = 1;
        judge->open.has_memo = false;
    }
    judge->open.version = version_of(work);
    if (record_message_peek(raw_block_body(judge->block, judge->open.message), &message) ==
        STATUS_OK) {
        judge->open.look = judge_from(work, &message, &judge->open);
        if (judge->open.look == LOOK_STOP)
            return false;
        judge->done = judge->open;
        judge->has_done = true;
    }
    core_judge_deinit(work);
    return true;
}

static enum look judge_message(struct receive_work *work, const struct message_cursor *cursor,
    const struct record_message *message)
{
    struct receive_judge *judge = &work->judge;
    const struct judgement *done = &judge->done;
    struct judgement at = {
        .position = cursor->position, .message = cursor->message, .version = version_of(work)
    };

    if (judge->has_done && done->position == at.position && done->message == at.message &&
        (done->look == LOOK_TAKE || done->version == at.version))
        return done->look;
    if (judge->budget <= 0 || work->is_paused)
        return pause_call(work);
    judge->budget -= cost_of(message);
    if (message->store_time_ms < work->expired_ms)
        return LOOK_SKIP;
    enum look look = judge_from(work, message, &at);
    if (look != LOOK_STOP)
        return look;
    judge->block = raw_block_ref(cursor->block);
    judge->open = at;
    return pause_call(work);
}

enum look core_judge(struct receive_work *work, const struct message_cursor *cursor,
    const struct record_message *message)
{
    enum look look = judge_message(work, cursor, message);

    work->judge.has_verdict |= look == LOOK_SKIP || look == LOOK_LEAVE;
    return look;
}

bool core_judge_is_over(struct receive_work *work, uint64_t now_ms)
{
    struct receive_judge *judge = &work->judge;

    if (!work->is_paused && judge->block == NULL)
        return false;
    if (judge->paused_ms == 0)
        judge->paused_ms = now_ms;
    return judge->has_verdict && now_ms >= judge->paused_ms + CORE_JUDGE_RECEIVE_MS;
}

static bool may_match(
    struct receive_work *work, const struct record_message *message, uint32_t step_end)
{
    int64_t budget = QUICK_BUDGET - cost_of(message);
    bool may = false;

    if (message->store_time_ms < work->expired_ms)
        step_end = 0;
    else if (work->filter_id == 0)
        return true;
    for (uint32_t step = 0; step < step_end && !may; step++) {
        const struct filter *filter = filter_at(work, step, &budget);

        may = filter != NULL && filter_test(filter, message, &budget, NULL) != FILTER_MISS;
    }
    work->judge.quick_budget -= QUICK_BUDGET - budget;
    return may;
}

bool core_judge_may_be_wanted(struct receive_work *work, const struct record_message *message)
{
    return may_match(work, message, step_count(work));
}

bool core_judge_may_take(struct receive_work *work, const struct record_message *message)
{
    return may_match(work, message, 1);
}

void core_judge_deinit(struct receive_work *work)
{
    if (work->judge.block != NULL)
        raw_block_unref(work->judge.block);
    work->judge.block = NULL;
}
