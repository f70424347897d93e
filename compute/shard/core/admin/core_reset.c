/* Core. The reset of a group, as the verbs ASK_GROUP_PLAN and ASK_GROUP_RESET (net/proto/group.h).
 * It goes through these phases, each in as many turns as it needs:
 *
 *   list   the queues of the topics in this shard, with their lite topics and resent copies
 *   aim    find each queue's new position
 *   plan   find the resent copies that stay (resent_reset.h)
 *   move   write the records, and the answer
 *
 * Only the last phase writes. A reset of up to about CORE_ASK_TURN_COST queues writes all of its
 * records in one turn. A larger one can fail halfway, and its outcome is uncertain then. */
#include <stdlib.h>

#include "compute/shard/core/admin/core_group.h"
#include "compute/shard/core/admin/resent_reset.h"
#include "compute/shard/core/lite/core_lite.h"
#include "compute/shard/core/ops/core_custody.h"
#include "compute/shard/core/ops/core_interest.h"
#include "compute/shard/core/ops/core_loss.h"
#include "compute/shard/core/ops/core_use.h"
#include "compute/shard/core/state/resent_queue.h"
#include "net/proto/layout.h"

#define MOVES_FIRST 64u
/* See core_ask_spend(). */
#define TIME_SEARCH_COST  8u
#define MESSAGES_PER_COST 8u /* that a search by time reads, or that a RESET takes back */

struct move {
    struct topic_id topic;
    uint32_t queue;
    bool holds_copies;
    bool is_counted; /* its copies are in the answer */
    uint64_t to;
    struct resent_reset *copies; /* in the work's arena; NULL: the queue has none to look at */
};

struct resetting {
    bool is_begun;
    bool is_order; /* not a plan */
    struct group_reset reset;

    /* list */
    struct reader topics; /* those behind `topic` */
    struct topic_id topic;
    struct layout layout; /* borrows from the request */
    bool has_topic;
    uint32_t next_queue; /* of `topic` */
    uint32_t routed_count;
    struct move *moves; /* by topic and queue; in the work's arena */
    uint32_t count, capacity;

    /* The later phases: how many moves each has finished. */
    uint32_t aimed_count, planned_count, moved_count;
    struct message_walk search;
    bool is_moving;
    struct group_move sum; /* of the queues of one topic that no route names */
};

static const struct shard_queue *queue_of(const struct shard_core *core, const struct move *move)
{
    return shard_state_queue(&core->state, move->topic, move->queue);
}

static const struct consumption *group_of(
    const struct shard_core *core, const struct resetting *resetting, const struct move *move)
{
    return shard_state_consumption(&core->state, resetting->reset.group, move->topic, move->queue);
}

/* ---- list ------------------------------------------------------------------------------------ */

static enum status move_add(
    struct ask_work *work, struct resetting *resetting, uint32_t queue, bool holds_copies)
{
    if (resetting->count == resetting->capacity) {
        uint32_t capacity = u32_max(MOVES_FIRST, 2 * resetting->capacity);
        struct move *moves = (struct move *)arena_space(&work->arena, capacity * sizeof(*moves));

        if (moves == NULL)
            return STATUS_TOO_LARGE;
        if (resetting->count > 0)
            memcpy(moves, resetting->moves, resetting->count * sizeof(*moves));
        resetting->moves = moves;
        resetting->capacity = capacity;
    }
    resetting->moves[resetting->count++] =
        (struct move){ .topic = resetting->topic, .queue = queue, .holds_copies = holds_copies };
    return STATUS_OK;
}

/* First come the queues that routes name, whether or not they have had a message. */
static enum status list_next(
    const struct shard_state *state, struct ask_work *work, struct resetting *resetting)
{
    uint32_t number = resetting->next_queue;

    if (number < resetting->layout.queue_count) {
        if (++resetting->routed_count > GROUP_RESET_QUEUES_MAX)
            return STATUS_TOO_LARGE;
        resetting->next_queue = layout_next_queue(resetting->layout, number);
        if (resetting->next_queue >= resetting->layout.queue_count)
            resetting->next_queue = QUEUES_MAX;
        return move_add(work, resetting, number, false);
    }
    uint32_t i = shard_state_queue_index(state, resetting->topic, u32_max(number, QUEUES_MAX));
    const struct shard_queue *queue = i < state->queue_count ? state->queues[i] : NULL;
    if (queue == NULL || queue->topic.value != resetting->topic.value) {
        resetting->has_topic = false;
        return STATUS_OK;
    }
    resetting->next_queue = queue->queue + 1;
    resetting->has_topic = queue->queue < UINT32_MAX;
    bool holds_copies = resent_queue_holds_copies(queue);
    if (holds_copies && shard_state_group(queue, resetting->reset.group) == NULL)
        return STATUS_OK; /* they are another group's */
    return move_add(work, resetting, queue->queue, holds_copies);
}

static enum status list(struct shard_core *core, struct ask_work *work, struct resetting *resetting)
{
    while (resetting->has_topic || reader_left(&resetting->topics) > 0) {
        if (!core_ask_spend(work, 1))
            return STATUS_AGAIN;
        if (!resetting->has_topic) {
            TRY(group_topic_decode(&resetting->topics, resetting->reset.shard_count,
                &resetting->topic, &resetting->layout));
            resetting->has_topic = true;
            resetting->next_queue = layout_queue(resetting->layout, work->shard_number, 0);
        }
        TRY(list_next(&core->state, work, resetting));
    }
    return STATUS_OK;
}

/* ---- aim ------------------------------------------------------------------------------------- */

/* The new position within the messages that the queue has now. */
static uint64_t target_of(const struct shard_queue *queue, const struct move *move)
{
    return queue == NULL ? 0 : u64_min(u64_max(move->to, queue->min_offset), queue->next_offset);
}

/* A group that has no position in a lite topic begins at its oldest message. So it needs a position
 * there only if the reset skips something. */
static bool needs_position(const struct shard_queue *queue, const struct move *move)
{
    return move->queue < QUEUES_MAX ||
           (queue != NULL && !move->holds_copies && target_of(queue, move) > queue->min_offset);
}

static enum status aim_by_time(struct shard_core *core, struct ask_work *work,
    struct resetting *resetting, const struct shard_queue *queue, uint64_t *out)
{
    uint32_t left = SHARD_SCAN_MAX;
    enum status status =
        core_find_time(core, queue, resetting->reset.time_ms, &resetting->search, &left);

    (void)core_ask_spend(work, TIME_SEARCH_COST + (SHARD_SCAN_MAX - left) / MESSAGES_PER_COST);
    if (status == STATUS_AGAIN)
        return core_ask_load(core, work, resetting->search.position);
    if (status != STATUS_OK)
        return STATUS_CORRUPT;
    *out = resetting->search.offset;
    resetting->search = (struct message_walk){ 0 };
    return STATUS_OK;
}

static enum status aim(struct shard_core *core, struct ask_work *work, struct resetting *resetting)
{
    for (; resetting->aimed_count < resetting->count; resetting->aimed_count++) {
        struct move *move = &resetting->moves[resetting->aimed_count];
        const struct shard_queue *queue = queue_of(core, move);

        if (!core_ask_spend(work, 1))
            return STATUS_AGAIN;
        move->to = resetting->reset.to == GROUP_TO_LATEST ? UINT64_MAX : 0;
        if (resetting->reset.to == GROUP_TO_TIME && queue != NULL)
            TRY(aim_by_time(core, work, resetting, queue, &move->to));
        if (resetting->is_order && core->restriction == SHARD_NO_GROWTH &&
            group_of(core, resetting, move) == NULL && needs_position(queue, move))
            return STATUS_OVERLOAD;
    }
    return STATUS_OK;
}

/* ---- plan ------------------------------------------------------------------------------------ */

static int move_compare(const void *left, const void *right)
{
    const struct move *a = (const struct move *)left, *b = (const struct move *)right;

    if (a->topic.value != b->topic.value)
        return a->topic.value < b->topic.value ? -1 : 1;
    return (a->queue > b->queue) - (a->queue < b->queue);
}

static bool replays(struct search_place original, const void *context)
{
    const struct resetting *resetting = (const struct resetting *)context;
    const struct move key = { .topic = original.topic, .queue = original.queue };
    const struct move *move = (const struct move *)bsearch(
        &key, resetting->moves, resetting->count, sizeof(key), move_compare);

    return move != NULL && original.offset >= move->to;
}

static enum status plan(struct shard_core *core, struct ask_work *work, struct resetting *resetting)
{
    for (; resetting->planned_count < resetting->count; resetting->planned_count++) {
        struct move *move = &resetting->moves[resetting->planned_count];
        const struct consumption *group =
            move->holds_copies ? group_of(core, resetting, move) : NULL;

        if (group == NULL)
            continue;
        if (!core_ask_spend(work, 1))
            return STATUS_AGAIN;
        if (move->copies == NULL)
            move->copies = resent_reset_create(work, group, move->to);
        if (move->copies == NULL)
            return STATUS_TOO_LARGE;
        TRY(resent_reset_plan(core, work, move->copies, replays, resetting));
        if (resetting->is_order && resent_reset_needs_space(move->copies) &&
            (core->is_full || core->restriction == SHARD_NO_GROWTH))
            return STATUS_FULL;
    }
    return STATUS_OK;
}

/* ---- move ------------------------------------------------------------------------------------ */

static void row_put(struct ask_work *work, const struct group_move *row)
{
    writer_copy(core_ask_answer(work, sizeof(*row)), row, sizeof(*row));
}

static void sum_flush(struct ask_work *work, struct resetting *resetting)
{
    if (resetting->sum.had_position != 0)
        row_put(work, &resetting->sum);
    resetting->sum = (struct group_move){ 0 };
}

static void sum_add(struct ask_work *work, struct resetting *resetting, const struct move *move,
    uint64_t lag_before, uint64_t lag_after)
{
    resetting->sum.topic = move->topic;
    resetting->sum.queue = GROUP_LITE_QUEUE + work->shard_number;
    resetting->sum.had_position = 1;
    resetting->sum.lag += lag_before;
    resetting->sum.max_offset += lag_after;
}

static void position_write(struct shard_core *core, struct ask_work *work,
    const struct resetting *resetting, const struct move *move, uint64_t offset)
{
    const struct consumption *group = group_of(core, resetting, move);
    uint64_t open_count = group == NULL ? 0 : group->unacked_count;

    if (group != NULL && group->order != NULL)
        open_count += group->order->lanes.count;
    (void)core_ask_spend(work, open_count / MESSAGES_PER_COST);
    work->has_written = true;
    core_lite_cancel_start(core, group);
    if (!move->holds_copies)
        core_loss_reset(core, group, offset);
    struct record record =
        core_custody_reset(core, resetting->reset.group, move->topic, move->queue, offset);
    (void)shard_core_write(core, &record);
    core_use_on_moved(core, &record.offset, true);
}

static enum status move_copies(struct shard_core *core, struct ask_work *work,
    struct resetting *resetting, const struct move *move)
{
    const struct consumption *group = group_of(core, resetting, move);
    uint64_t position = 0;

    if (group == NULL || move->copies == NULL || !resetting->is_order)
        return STATUS_OK;
    if (BUG(core, reset_replays_copies)) {
        position_write(core, work, resetting, move, target_of(group->queue, move));
        return STATUS_OK;
    }
    if (consumption_committed(group) == group->queue->next_offset)
        return STATUS_OK;
    work->has_written = true;
    enum status status = resent_reset_apply(core, work, move->copies, &position);
    if (status != STATUS_AGAIN) /* never back: the copies before this position have ended */
        position_write(
            core, work, resetting, move, u64_max(position, consumption_committed(group)));
    return status;
}

static enum status move_one(struct shard_core *core, struct ask_work *work,
    struct resetting *resetting, const struct move *move)
{
    const struct shard_queue *queue = queue_of(core, move);
    const struct consumption *group = group_of(core, resetting, move);
    uint64_t to = target_of(queue, move);
    struct group_queue row = { 0 };

    if (move->holds_copies)
        return move_copies(core, work, resetting, move);
    if (group == NULL && !needs_position(queue, move))
        return STATUS_OK;
    if (queue != NULL)
        row = core_group_counts(core, queue, group);
    if (move->queue < QUEUES_MAX)
        row_put(work, &(struct group_move){ move->topic, move->queue, row.has_position,
                          row.committed, group_queue_lag(&row), to, row.max_offset });
    else
        sum_add(work, resetting, move, group_queue_lag(&row), row.max_offset - to);
    bool is_last = move != resetting->moves && resetting->moved_count + 1 == resetting->count;
    if (resetting->is_order && !(is_last && BUG(core, reset_spares_last_queue)))
        position_write(core, work, resetting, move, to);
    return STATUS_OK;
}

/* Counted once for a queue of copies, before any of them is appended again. */
static void copies_count(
    struct shard_core *core, struct ask_work *work, struct resetting *resetting, struct move *move)
{
    const struct consumption *group = group_of(core, resetting, move);

    if (group == NULL || move->copies == NULL || move->is_counted)
        return;
    const struct group_queue row = core_group_counts(core, group->queue, group);
    sum_add(work, resetting, move, group_queue_lag(&row), move->copies->kept_count);
    move->is_counted = true;
    if (resetting->is_order)
        core_loss_reset(core, group, target_of(group->queue, move));
}

static enum status move_all(
    struct shard_core *core, struct ask_work *work, struct resetting *resetting)
{
    if (!resetting->is_moving) /* a small reset must not be split by what the other phases spent */
        work->turn_cost = 0;
    resetting->is_moving = true;
    if (resetting->is_order)
        core_loss_place(core);
    if (resetting->is_order)
        shard_core_close(core); /* a RESET begins a block: see core_group.h */
    for (; resetting->moved_count < resetting->count; resetting->moved_count++) {
        struct move *move = &resetting->moves[resetting->moved_count];

        if (!core_ask_spend(work, 1))
            return STATUS_AGAIN;
        if (resetting->sum.topic.value != move->topic.value)
            sum_flush(work, resetting);
        copies_count(core, work, resetting, move);
        TRY(move_one(core, work, resetting, move));
    }
    sum_flush(work, resetting);
    return STATUS_OK;
}

/* ---- the verbs ------------------------------------------------------------------------------- */

static enum status reset_step(struct shard_core *core, struct ask_work *work, bool is_order)
{
    struct resetting *resetting = (struct resetting *)core_ask_state(work, sizeof(*resetting));

    if (!resetting->is_begun) {
        TRY(group_reset_decode(work->request, &resetting->reset));
        resetting->topics = (struct reader){ resetting->reset.topics };
        resetting->is_order = is_order;
        resetting->is_begun = true;
    }
    TRY(list(core, work, resetting));
    TRY(aim(core, work, resetting));
    TRY(plan(core, work, resetting));
    return move_all(core, work, resetting);
}

enum status core_ask_group_plan(struct shard_core *core, struct ask_work *work)
{
    return reset_step(core, work, false);
}

enum status core_ask_group_reset(struct shard_core *core, struct ask_work *work)
{
    enum status status = reset_step(core, work, true);

    if (status != STATUS_AGAIN && work->has_written)
        core_interest_look_again(core);
    return status;
}
