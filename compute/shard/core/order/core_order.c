/* See core_order.h. First how messages join their lanes, then how a lane finds its messages again,
 * then the three ways to take them, and last how a group becomes ordered or concurrent. */
#include "compute/shard/core/order/core_order.h"

#include "base/assert.h"
#include "compute/shard/core/ops/core_custody.h"
#include "compute/shard/core/ops/core_gate.h"
#include "compute/shard/core/ops/core_judge.h"
#include "compute/shard/core/ops/core_plan.h"

#define LINE_MESSAGES_MAX 256u /* that join lanes by one record */
#define SCAN_MIN          64u  /* messages that a queue may look at, whatever others did */
#define FREE_LANES_MIN    4u   /* with fewer, a long lane would have the group to itself */
#define MISSES_MAX        8u   /* lanes whose first message is in no memory, in one call */

/* One queue's part of one call. */
struct visit {
    struct shard_core *core;
    struct receive_work *work;
    struct consumption *group;
    struct shard_queue *queue;
    uint32_t scan_left;
    uint32_t miss_count;
};

static struct visit visit_make(
    struct shard_core *core, struct receive_work *work, struct consumption *group)
{
    return (struct visit){ .core = core,
        .work = work,
        .group = group,
        .queue = group->queue,
        .scan_left = u32_max(SCAN_MIN, work->scan_left / 2) };
}

/* Never the group's cold queue: a long walk for one lane would keep the next receive from all
 * others. Lanes know by themselves how far they came. */
static void visit_miss(struct visit *visit, uint64_t offset, uint64_t position)
{
    visit->miss_count++;
    core_plan_miss(visit->core, visit->work, visit->queue, NULL, offset, position);
}

/* False: the rest in another turn. */
static bool visit_may_scan(struct visit *visit)
{
    if (visit->scan_left == 0) {
        visit->work->has_more = true;
        return false;
    }
    visit->scan_left--;
    visit->work->scan_left -= visit->work->scan_left > 0;
    return true;
}

static bool wants_more(const struct receive_work *work)
{
    return core_plan_may_take(work) &&
           (work->taken_count == 0 || (work->op->order & SHARD_ORDER_ONE_LANE) == 0);
}

/* The receive is a concurrent one, and empties the lanes of a group that was ordered. */
static bool is_released(const struct visit *visit)
{
    return !core_order_applies(visit->core, visit->work->op, visit->group);
}

/* The lane's first message waits for another member's filter. */
static void lane_leave(struct visit *visit, struct order_lane *lane)
{
    order_set_aside(lane);
    core_plan_leave(visit->work, visit->group, lane->aside);
}

/* ---- messages join their lanes --------------------------------------------------------------- */

/* A LINE record that is being made, and the hints that follow from it. */
struct line {
    struct record record;
    bool was_hinted[RECORD_RUNS_MAX]; /* the run's lane, before the record */
    struct order_hint hints[LINE_MESSAGES_MAX];
    uint32_t hint_count;
    uint32_t new_count; /* of lanes, at most */
    uint64_t read_bytes, read_block;
};

static bool line_has(const struct record_line *line, uint64_t key)
{
    for (uint32_t i = 0; i < line->count; i++) {
        if (line->runs[i].key == key)
            return true;
    }
    return false;
}

/* False: there is no space for it. A message that no live filter wants is done at once, unless its
 * lane has something waiting: between `from` and `last` all messages of a key count. One that is
 * expensive to judge joins its lane, and is judged when its turn comes. */
static bool line_add(struct visit *visit, struct line *line, const struct message_cursor *cursor,
    const struct record_message *message)
{
    struct record_line *to = &line->record.line;
    struct record_run *run = to->count == 0 ? NULL : &to->runs[to->count - 1];
    uint64_t key = order_key(message);

    if (run == NULL || run->key != key || run->offset + run->count != message->offset) {
        const struct order_lane *lane = order_find(visit->group->order, key);

        if ((lane == NULL || lane->waiting_count == 0) && !line_has(to, key) &&
            !core_judge_may_be_wanted(visit->work, message))
            return true;
        if (to->count == RECORD_RUNS_MAX ||
            (lane == NULL && core_gate_lanes(visit->core, visit->group) + line->new_count >=
                                 shard_core_unacked_max(visit->core)))
            return false;
        line->new_count += lane == NULL;
        line->was_hinted[to->count] =
            lane == NULL || order_is_hinted(lane) || BUG(visit->core, hint_behind_hole);
        run = &to->runs[to->count++];
        *run = (struct record_run){ key, message->offset, 0 };
    }
    run->count++;
    if (cursor->position > line->read_block) /* those in between are taken to be as large */
        line->read_bytes += u64_min(cursor->position - line->read_block, UINT16_MAX) *
                            (uint64_t)cursor->block->raw_bytes;
    line->read_block = cursor->position;
    line->hints[line->hint_count++] = (struct order_hint){ message->offset, cursor->position,
        cursor->message, (uint32_t)(line->read_bytes >> 10) };
    return true;
}

static void line_write(struct visit *visit, struct line *line)
{
    const struct record_line *written = &line->record.line;
    const struct order_hint *hint = line->hints;

    (void)shard_core_write(visit->core, &line->record);
    struct order *order = visit->group->order;
    ASSERT(order != NULL); /* the fold made it */
    order->read_bytes = line->read_bytes;
    order->read_block = line->read_block;
    for (uint32_t i = 0; i < written->count; hint += written->runs[i++].count) {
        struct order_lane *lane = order_find(order, written->runs[i].key);

        /* A lane that is refused one hint is refused all later ones of this record. */
        for (uint32_t k = 0; k < written->runs[i].count && line->was_hinted[i]; k++)
            (void)order_hint_add(lane, &hint[k]);
    }
}

/* The lane that is next has its first message in memory, and could get a fuller batch. */
static bool is_worth_reading(const struct visit *visit)
{
    const struct shard_receive *op = visit->work->op;
    const struct order *order = visit->group->order;

    if (order == NULL || order->free == NULL)
        return true;
    const struct order_lane *lane = order->free;
    if ((op->order & SHARD_ORDER_ONE_LANE) == 0 && order->free_count >= op->message_max)
        return false; /* other lanes fill the answer */
    return lane->waiting_count < op->message_max && lane->hint_count > 0 &&
           core_gate_lanes(visit->core, visit->group) < shard_core_unacked_max(visit->core) / 2 &&
           shard_core_block(visit->core, order_hint_at(lane, 0)->position) != NULL;
}

/* One more load leaves in the cache what is next in each queue of the topic: they share blocks. */
static bool has_cache_left(const struct visit *visit)
{
    const struct shard_state *state = &visit->core->state;
    struct topic_id topic = visit->queue->topic;

    SHARD_EACH_QUEUE (i, state, topic) {
        const struct consumption *group =
            shard_state_consumption(state, visit->group->group, topic, state->queues[i]->queue);
        const struct order *order = group == NULL ? NULL : group->order;

        if (order == NULL || order->free == NULL || order->free->hint_count == 0)
            continue;
        uint32_t read_kib = (uint32_t)(order->read_bytes >> 10);
        if (read_kib - order_hint_at(order->free, 0)->read_kib >=
            visit->core->limits.cache_bytes_max / 2 >> 10)
            return false;
    }
    return true;
}

/* `next` has come to a block that is in no memory. Where lanes are free, it is loaded only to make
 * their batches fuller. */
static void line_miss(struct visit *visit, uint64_t offset, uint64_t position)
{
    const struct order *order = visit->group->order;

    if (order != NULL && order->free_count >= FREE_LANES_MIN &&
        (visit->work->op->order & SHARD_ORDER_ONE_LANE) != 0) {
        if (!has_cache_left(visit))
            return;
        raw_cache_favour_cold(&visit->core->cache);
    }
    visit_miss(visit, offset, position);
}

/* False: the rest in another turn. */
static bool line_may_go_on(struct visit *visit)
{
    visit->work->has_more |= visit->work->judge.quick_budget <= 0;
    return visit->work->judge.quick_budget > 0 && visit_may_scan(visit);
}

/* One record's worth from the group's `next` on. OK: there may be more. END: not now. */
static enum status line_up(struct visit *visit)
{
    struct consumption *group = visit->group;
    struct message_cursor cursor = core_plan_fresh(visit->queue, group);
    struct line line; /* not zeroed: it is large */
    struct record_line *to = &line.record.line;
    enum status status = STATUS_OK;

    line.record.type = RECORD_LINE;
    to->group = group->group;
    to->topic = visit->queue->topic;
    to->queue = visit->queue->queue;
    to->from = to->next = group->next;
    to->count = line.hint_count = line.new_count = 0;
    line.read_bytes = group->order == NULL ? 0 : group->order->read_bytes;
    line.read_block = group->order == NULL ? UINT64_MAX : group->order->read_block;
    while (to->next < visit->queue->next_offset && line.hint_count < LINE_MESSAGES_MAX &&
           line_may_go_on(visit)) {
        struct record_message message;

        status = core_find(visit->core, visit->queue, to->next, &cursor);
        if (status == STATUS_AGAIN)
            line_miss(visit, to->next, cursor.position);
        if (status == STATUS_NOT_FOUND) /* the last ones were lost, and given up */
            to->next = visit->queue->next_offset;
        if (status == STATUS_OK)
            status = record_message_peek(core_find_body(&cursor), &message);
        if (status != STATUS_OK || !line_add(visit, &line, &cursor, &message))
            break;
        to->next = message.offset + 1;
    }
    group->read_offset = to->next;
    group->read_position = cursor.position;
    if (to->next > to->from)
        line_write(visit, &line);
    if (status == STATUS_INVALID)
        return STATUS_CORRUPT;
    return status == STATUS_OK && to->next > to->from ? STATUS_OK : STATUS_END;
}

static enum status line_up_enough(struct visit *visit)
{
    const struct order *order = visit->group->order;
    enum status status = STATUS_OK;

    if (is_released(visit)) { /* its lanes should end: more join only if all wait for filters */
        while (status == STATUS_OK && visit->group->order->free == NULL)
            status = line_up(visit);
        return status == STATUS_END ? STATUS_OK : status;
    }
    if (order != NULL && order->free_count < FREE_LANES_MIN)
        status = line_up(visit);
    while (status == STATUS_OK && is_worth_reading(visit))
        status = line_up(visit);
    return status == STATUS_END ? STATUS_OK : status;
}

/* ---- a lane finds its messages again --------------------------------------------------------- */

/* All that it has waiting below where the sweep is has a hint. */
static bool is_in_sweep(const struct order *order, const struct order_lane *lane)
{
    return lane->hinted_to >= order->sweep_from && lane->missed_sweep != order->sweep;
}

static void sweep_pass(struct order *order, const struct message_cursor *cursor, uint64_t key)
{
    struct order_lane *lane = order_find(order, key);
    const struct order_hint hint = { core_find_offset(cursor), cursor->position, cursor->message,
        (uint32_t)(order->read_bytes >> 10) - UINT32_MAX / 2 };

    order->sweep_at = hint.offset + 1;
    if (lane != NULL && !order_is_hinted(lane) && hint.offset >= lane->hinted_to &&
        is_in_sweep(order, lane) && !order_hint_add(lane, &hint))
        lane->missed_sweep = order->sweep;
}

/* Reads on, as far as blocks are in memory, until the lane has hints for a batch. All other lanes
 * get theirs on the way: after a change of owner the queue is not read once for each. */
static enum status sweep(struct visit *visit, struct order_lane *lane)
{
    struct order *order = visit->group->order;
    enum status status = STATUS_OK;

    if (!is_in_sweep(order, lane) || lane->hinted_to > order->sweep_at) {
        order->sweep++;
        order->sweep_from = order->sweep_at = lane->hinted_to;
        order->sweep_position = lane->hinted_position;
    }
    struct message_cursor cursor = core_find_from(visit->queue, order->sweep_at);
    cursor.position = u64_max(cursor.position, order->sweep_position);
    while (order->sweep_at <= lane->last && lane->hint_count < visit->work->op->message_max &&
           visit_may_scan(visit)) {
        struct record_message message;

        status = core_find(visit->core, visit->queue, order->sweep_at, &cursor);
        order->sweep_position = cursor.position;
        if (status == STATUS_AGAIN)
            visit_miss(visit, order->sweep_at, cursor.position);
        if (status == STATUS_NOT_FOUND ||
            (status == STATUS_OK && core_find_offset(&cursor) >= visit->group->next))
            order->sweep_at = visit->group->next; /* the last ones were lost, and given up */
        if (status != STATUS_OK || order->sweep_at == visit->group->next)
            break;
        TRY(record_message_peek(core_find_body(&cursor), &message));
        sweep_pass(order, &cursor, order_key(&message));
    }
    lane->hinted_to = order->sweep_at;
    lane->hinted_position = order->sweep_position;
    return STATUS_OK;
}

/* NOT_FOUND: it is gone. AGAIN: its block is in no memory. */
static enum status find_hinted(
    const struct visit *visit, const struct order_hint *hint, struct message_cursor *cursor)
{
    if (hint->position < visit->core->state.trim)
        return STATUS_NOT_FOUND;
    *cursor = (struct message_cursor){ shard_core_block(visit->core, hint->position), hint->message,
        hint->position };
    if (cursor->block == NULL)
        return STATUS_AGAIN;
    /* A block that was lost and given up is an empty one. */
    return hint->message < cursor->block->message_count ? STATUS_OK : STATUS_NOT_FOUND;
}

enum status core_order_find(struct shard_core *core, struct order_lane *lane, uint64_t offset,
    struct message_cursor *cursor)
{
    const struct shard_queue *queue = lane->order->group->queue;

    *cursor = core_find_from(queue, offset);
    if (offset >= lane->seek_offset)
        cursor->position = u64_max(cursor->position, lane->seek_position);
    enum status status = core_find(core, queue, offset, cursor);
    if (status == STATUS_AGAIN) {
        lane->seek_offset = offset;
        lane->seek_position = cursor->position;
    }
    return status == STATUS_OK && core_find_offset(cursor) != offset ? STATUS_NOT_FOUND : status;
}

/* ---- one lane's part of an answer ------------------------------------------------------------ */

struct batch {
    struct record record; /* BATCH or AGAIN */
    struct receive_plan plan;
};

static void batch_init(struct batch *batch, const struct visit *visit,
    const struct order_lane *lane, enum record_type type, uint32_t attempt)
{
    struct record_batch *to = &batch->record.batch;

    batch->record.type = type;
    to->group = visit->group->group;
    to->topic = visit->queue->topic;
    to->queue = visit->queue->queue;
    to->key = lane->key;
    to->attempt_id = visit->work->op->attempt_id;
    core_plan_init(&batch->plan, visit->work, visit->queue, visit->group);
    batch->plan.delivery.consume.visible_at_ms =
        core_plan_visible_ms(visit->core, visit->work->op, attempt);
}

/* Both records are in one block. A push consumer waits out the retries of each message by itself,
 * and keeps the batch meanwhile: that time does not count against the group's limit of renewal. */
static void batch_write(struct visit *visit, struct batch *batch, enum consumption_kind kind)
{
    struct record_consume *delivery = &batch->plan.delivery.consume;
    const struct shard_retry *retry = &visit->work->op->retry;

    batch->record.batch.count = delivery->count;
    for (uint32_t i = 0; i < delivery->count; i++)
        batch->record.batch.offsets[i] = delivery->entries[i].offset;
    if (retry->attempt_max > 0)
        delivery->renew_until_ms += retry->fixed_ms * (retry->attempt_max - 1) * delivery->count;
    shard_core_batch(visit->core, 2 * (uint64_t)RECORD_SMALL_BYTES_MAX);
    (void)shard_core_write(visit->core, &batch->record);
    core_plan_write(visit->core, visit->work, &batch->plan, visit->group, kind);
}

/* An ACK or an INVISIBLE for `count` of a lane's deliveries. The lane may be gone afterwards. */
static void write_entries(
    struct visit *visit, enum record_type type, struct unacked *const *entries, uint32_t count)
{
    struct record record = { .type = type,
        .consume = { .group = visit->group->group,
            .topic = visit->queue->topic,
            .queue = visit->queue->queue,
            .visible_at_ms = visit->core->now_ms,
            .count = count } };

    for (uint32_t i = 0; i < count; i++)
        record.consume.entries[i] =
            (struct record_entry){ entries[i]->offset, entries[i]->attempt };
    (void)shard_core_write(visit->core, &record);
}

/* ---- a new batch ----------------------------------------------------------------------------- */

/* Stuck lanes must not use up the deliveries of all: the second half goes one to a lane. Where
 * the first attempt is the last, those behind a message that fails would die untried. */
static uint32_t batch_space(const struct visit *visit)
{
    uint32_t max = shard_core_unacked_max(visit->core);
    uint32_t count = max - core_gate_space(visit->core, visit->group);

    if (count >= max)
        return 0;
    if (is_released(visit))
        return max - count;
    return count >= max / 2 || visit->work->op->retry.attempt_max == 1 ? 1 : max / 2 - count;
}

/* It ends before the first message that is in no memory. The lane may be gone afterwards. */
static enum status take_batch(struct visit *visit, struct order_lane *lane)
{
    struct receive_work *work = visit->work;
    uint32_t space = batch_space(visit), used = 0;
    enum status failure = STATUS_OK;
    enum look look = LOOK_SKIP;
    struct batch batch;

    if (lane->hint_count < work->op->message_max && !order_is_hinted(lane) && visit->scan_left > 0)
        TRY(sweep(visit, lane));
    work->has_more |= lane->hint_count == 0 && visit->scan_left == 0;
    batch_init(&batch, visit, lane, RECORD_BATCH, 1);
    for (; used < lane->hint_count && space > 0 && core_plan_may_take(work); used++) {
        const struct order_hint *hint = order_hint_at(lane, used);
        struct message_cursor cursor;
        enum status status = find_hinted(visit, hint, &cursor);

        look = LOOK_SKIP;
        if (status == STATUS_AGAIN && batch.plan.delivery.consume.count == 0) {
            raw_cache_favour_cold(&visit->core->cache); /* each lane reads at a place of its own */
            visit_miss(visit, hint->offset, hint->position);
        }
        if (status == STATUS_OK)
            failure = core_plan_look(work, &cursor, &look);
        if (status == STATUS_AGAIN || failure != STATUS_OK || look == LOOK_STOP ||
            look == LOOK_LEAVE)
            break;
        if (look == LOOK_TAKE) {
            core_plan_take(work, &batch.plan, &cursor, 1);
            space--;
        }
    }
    uint64_t from = used < lane->hint_count ? order_hint_at(lane, used)->offset : lane->hinted_to;
    if (used == 0 && look == LOOK_LEAVE)
        lane_leave(visit, lane);
    if (used == 0 && from <= lane->last)
        return failure;
    batch.record.batch.from = from;
    batch.record.batch.waiting_count = lane->waiting_count - u64_min(lane->waiting_count, used);
    work->has_more |= batch.plan.delivery.consume.count == 0; /* behind those that are over */
    batch_write(visit, &batch, CONSUMPTION_FRESH);
    return failure;
}

static enum status take_free(struct visit *visit)
{
    if (batch_space(visit) == 0)
        return STATUS_OK;
    TRY(line_up_enough(visit));
    struct order *order = visit->group->order;
    if (order == NULL)
        return STATUS_OK;
    uint32_t left = (uint32_t)u64_min(order->free_count, SHARD_SCAN_MAX);
    visit->scan_left = u32_max(visit->scan_left, SCAN_MIN);
    for (struct order_lane *lane = order->free, *next;
        left > 0 && wants_more(visit->work) && batch_space(visit) > 0 &&
        visit->miss_count < MISSES_MAX;
        lane = next, left--) {
        uint64_t key = lane->key;
        enum status before = visit->work->failure;

        next = lane->next;
        visit->work->failure = STATUS_OK;
        TRY(take_batch(visit, lane));
        if (visit->work->failure == STATUS_OK)
            visit->work->failure = before;
        else if ((lane = order_find(order, key)) != NULL && lane->prev != NULL)
            order_yield(lane); /* its block cannot be read */
    }
    return STATUS_OK;
}

/* ---- what is out, once more ------------------------------------------------------------------ */

/* The first message is the one that failed. Those behind it come with it one more time, and then
 * wait for it: they do not become dead letters for what another has done. */
static bool comes_along(const struct shard_receive *op, const struct unacked *entry)
{
    return entry->is_suspended ||
           (entry->attempt == 1 && (op->retry.attempt_max == 0 || op->retry.attempt_max > 2));
}

/* The lane's first is under the cursor, and was looked at. */
static enum status take_again(
    struct visit *visit, struct order_lane *lane, struct message_cursor *cursor)
{
    struct receive_work *work = visit->work;
    enum status failure = STATUS_OK;
    enum look look = LOOK_TAKE;
    struct batch batch;

    batch_init(&batch, visit, lane, RECORD_AGAIN, core_plan_attempt(lane->out[0]));
    for (uint32_t i = 0; failure == STATUS_OK && look == LOOK_TAKE;) {
        core_plan_take(work, &batch.plan, cursor, core_plan_attempt(lane->out[i]));
        if (BUG(visit->core, retry_skips_one) && i + 2 < lane->out_count)
            i++;
        if (++i == lane->out_count || !core_plan_may_take(work) ||
            !comes_along(work->op, lane->out[i]) ||
            core_order_find(visit->core, lane, lane->out[i]->offset, cursor) != STATUS_OK)
            break;
        failure = core_plan_look(work, cursor, &look);
    }
    batch_write(visit, &batch, CONSUMPTION_DUE);
    return failure;
}

/* Ends those at its head that are over, and takes what comes then. */
static enum status take_due_lane(struct visit *visit, uint64_t key)
{
    struct order_lane *lane;
    enum look look = LOOK_SKIP;

    if ((lane = order_find(visit->group->order, key)) != NULL && lane->stale != NULL)
        core_custody_write(visit->core, visit->group, lane->stale, CUSTODY_FINISHED, 0);
    while (look == LOOK_SKIP && (lane = order_find(visit->group->order, key)) != NULL &&
           lane->out_count > 0 && lane->out[0]->by_time.key <= visit->core->now_ms) {
        struct unacked *first = lane->out[0];
        struct message_cursor cursor;
        enum status status = core_order_find(visit->core, lane, first->offset, &cursor);

        if (status == STATUS_AGAIN) {
            visit_miss(visit, first->offset, cursor.position);
            break;
        }
        if (status == STATUS_OK && core_plan_is_dead(visit->core, visit->work->op, first)) {
            TRY(core_plan_bury(
                visit->core, visit->work, visit->group, &cursor, first->attempt, &look));
            continue;
        }
        if (status == STATUS_OK)
            TRY(core_plan_look_due(visit->work, visit->group, first, &cursor, &look));
        if (look == LOOK_TAKE)
            return take_again(visit, lane, &cursor);
        if (look == LOOK_SKIP)
            write_entries(visit, RECORD_ACK, lane->out, 1);
        if (look == LOOK_LEAVE)
            lane_leave(visit, lane);
    }
    return STATUS_OK;
}

static enum status take_due(struct visit *visit)
{
    struct order_lane *due[RECEIVE_MESSAGES_MAX];
    struct receive_work *work = visit->work;
    uint32_t max = (work->op->order & SHARD_ORDER_ONE_LANE) != 0 ? MISSES_MAX : ARRAY_COUNT(due);
    uint64_t now_ms = visit->core->now_ms;

    if (visit->group->order == NULL)
        return STATUS_OK;
    uint32_t count = order_due(visit->group->order, now_ms, due, max);
    if (BUG(visit->core, batch_out_twice) && count == 0) {
        const struct unacked *any = consumption_first_due(visit->group);

        if (any != NULL && any->by_time.key <= now_ms)
            due[count++] = any->lane;
    }
    for (uint32_t i = 0; i < count && wants_more(work) && work->bury_left > 0; i++)
        TRY(take_due_lane(visit, due[i]->key));
    work->has_more |= count == max && visit->miss_count == 0; /* behind those that are over */
    return STATUS_OK;
}

enum status core_order_take(struct shard_core *core, struct receive_work *work,
    struct consumption *group, enum consumption_kind kind)
{
    struct visit visit = visit_make(core, work, group);

    if (!wants_more(work))
        return STATUS_OK;
    if (shard_core_format(core) < FORMAT_TYPES)
        return STATUS_UNAVAILABLE; /* the gateway has heard of it first */
    enum status status = kind == CONSUMPTION_DUE ? take_due(&visit) : take_free(&visit);
    if (is_released(&visit))
        core_order_release(core, work, group);
    return status;
}

enum status core_order_take_lane(struct shard_core *core, struct receive_work *work,
    struct consumption *group, struct order_lane *lane)
{
    struct visit visit = visit_make(core, work, group);

    if (!wants_more(work) || work->bury_left == 0)
        return STATUS_OK;
    if (lane->out_count > 0)
        return take_due_lane(&visit, lane->key);
    if (batch_space(&visit) == 0) { /* it is found as any free lane when there is space again */
        order_put_back(lane);
        return STATUS_OK;
    }
    enum status status = take_batch(&visit, lane);
    if (is_released(&visit))
        core_order_release(core, work, group);
    return status;
}

/* ---- the last answer once more --------------------------------------------------------------- */

static struct message_cursor *pin_find(const struct visit *visit, uint64_t offset)
{
    for (uint32_t i = 0; i < visit->work->pin_count; i++) {
        struct message_cursor *pin = &visit->work->pins[i];

        if (core_find_offset(pin) == offset &&
            pin->block->messages[pin->message].queue == visit->queue->queue)
            return pin;
    }
    return NULL;
}

/* The batch may lie in more blocks than the cache holds: the work keeps those that it has found. */
static enum status pin_lane(struct visit *visit, struct order_lane *lane)
{
    struct receive_work *work = visit->work;

    if (work->pins == NULL)
        work->pins = (struct message_cursor *)arena_alloc(
            &work->arena, RECEIVE_MESSAGES_MAX * sizeof(work->pins[0]));
    if (work->pins == NULL)
        return STATUS_OVERLOAD;
    for (uint32_t i = 0; i < lane->given_count && work->pin_count < RECEIVE_MESSAGES_MAX; i++) {
        struct message_cursor cursor;
        uint64_t offset = lane->out[i]->offset;

        if (pin_find(visit, offset) != NULL)
            continue;
        enum status status = core_order_find(visit->core, lane, offset, &cursor);
        if (status == STATUS_AGAIN)
            visit_miss(visit, offset, cursor.position);
        if (work->op->head.wait.load_position != SHARD_NO_POSITION)
            return STATUS_AGAIN;
        if (status != STATUS_OK) /* what cannot be read is waited for while it is invisible */
            return lane->by_time.key > visit->core->now_ms ? work->failure : STATUS_OK;
        (void)raw_block_ref(cursor.block);
        work->pins[work->pin_count++] = cursor;
    }
    return STATUS_OK;
}

/* What does not fit this answer is in nobody's hands: it comes when those before it are done. */
static enum status repeat_lane(struct visit *visit, struct order_lane *lane)
{
    uint32_t given_count = lane->given_count, count = 0;
    enum status failure = STATUS_OK;
    struct batch batch;

    batch_init(&batch, visit, lane, RECORD_AGAIN, lane->out[0]->attempt);
    batch.plan.delivery.consume.visible_at_ms = /* its client may have the first answer after all */
        u64_max(batch.plan.delivery.consume.visible_at_ms, lane->by_time.key);
    for (; count < given_count && core_plan_may_take(visit->work); count++) {
        const struct message_cursor *pin = pin_find(visit, lane->out[count]->offset);
        enum look look = LOOK_STOP;

        if (pin != NULL)
            failure = core_plan_look_again(visit->work, pin, &look);
        if (failure != STATUS_OK || look != LOOK_TAKE)
            break;
        core_plan_take(visit->work, &batch.plan, pin,
            lane->out[count]->attempt + (BUG(visit->core, repeat_counts_attempt) ? 1 : 0));
    }
    if (count == 0)
        return failure;
    if (count < given_count)
        write_entries(visit, RECORD_INVISIBLE, lane->out + count, given_count - count);
    batch_write(visit, &batch, CONSUMPTION_DUE);
    return failure;
}

typedef enum status (*lane_step)(struct visit *visit, struct order_lane *lane);

static enum status each_repeated_in(
    struct shard_core *core, struct receive_work *work, struct consumption *group, lane_step step)
{
    struct order_lane *lanes[RECEIVE_MESSAGES_MAX]; /* a step moves them in their table */
    uint64_t attempt_id = work->op->attempt_id;
    uint32_t count = 0;

    if (group == NULL || group->order == NULL)
        return STATUS_OK;
    const struct sorted_table *table = &group->order->attempts;
    const struct sorted_slot *slot;
    for (uint32_t at = sorted_table_seek(table, attempt_id);
        count < ARRAY_COUNT(lanes) && (slot = sorted_table_next(table, &at)) != NULL &&
        slot->key == attempt_id;)
        lanes[count++] = (struct order_lane *)slot->item;
    struct visit visit = visit_make(core, work, group);
    for (uint32_t k = 0; k < count && wants_more(work); k++)
        TRY(step(&visit, lanes[k]));
    return STATUS_OK;
}

/* In the topic's queues; of lite topics, in those that the client subscribes to. */
static enum status each_repeated(struct shard_core *core, struct receive_work *work, lane_step step)
{
    const struct shard_receive *op = work->op;
    const struct shard_state *state = &core->state;
    const struct lite_subscriber *lite =
        lite_state_subscriber(state, op->topic, op->group, op->filter.lite_client);

    for (const struct lite_subscription *at = lite == NULL ? NULL : lite->subscriptions; at != NULL;
        at = at->next)
        TRY(each_repeated_in(core, work, lite_state_turn(at), step));
    for (uint32_t i = shard_state_queue_index(state, op->topic, 0);
        i < state->queue_count && state->queues[i]->topic.value == op->topic.value &&
        state->queues[i]->queue < LITE_QUEUE_FIRST;
        i++)
        TRY(each_repeated_in(core, work,
            shard_state_consumption(state, op->group, op->topic, state->queues[i]->queue), step));
    return STATUS_OK;
}

enum status core_order_repeat(struct shard_core *core, struct receive_work *work)
{
    if (work->op->attempt_id == 0 || shard_core_format(core) < FORMAT_TYPES)
        return STATUS_OK;
    TRY(each_repeated(core, work, pin_lane));
    if (work->pin_count == 0)
        return STATUS_OK;
    enum status status = each_repeated(core, work, repeat_lane);
    return status == STATUS_OK || work->taken_count > 0 ? STATUS_OK : STATUS_CORRUPT;
}

/* ---- the group's order has changed ----------------------------------------------------------- */

void core_order_release(
    struct shard_core *core, struct receive_work *work, struct consumption *group)
{
    const struct shard_queue *queue = group->queue;

    if (group->order->out_count + group->order->stale.count == 0 && group->order->lanes.count > 0)
        return;
    (void)shard_core_write(core,
        &(struct record){ .type = RECORD_RELEASE,
            .batch = { .group = group->group, .topic = queue->topic, .queue = queue->queue } });
    work->has_released = true;
}

/* Adds the delivery to an ADOPT record, or ends it if its message is gone. END: not now. */
static enum status adopt_one(struct visit *visit, struct record_line *line, struct unacked *entry,
    struct message_cursor *cursor)
{
    struct record_message message;

    if (!visit_may_scan(visit))
        return STATUS_END;
    enum status status = core_find(visit->core, visit->queue, entry->offset, cursor);
    if (status == STATUS_AGAIN) {
        visit_miss(visit, entry->offset, cursor->position);
        return STATUS_END;
    }
    if (status != STATUS_OK || core_find_offset(cursor) != entry->offset) {
        cursor->block = NULL; /* the message under it may be the next delivery's */
        write_entries(visit, RECORD_ACK, &entry, 1);
        return STATUS_OK;
    }
    TRY(record_message_peek(core_find_body(cursor), &message));
    uint64_t key = BUG(visit->core, adopted_by_one_lane) ? 0 : order_key(&message);
    line->runs[line->count++] = (struct record_run){ key, entry->offset, 1 };
    line->next = entry->offset + 1;
    return STATUS_OK;
}

enum status core_order_adopt(
    struct shard_core *core, struct receive_work *work, struct consumption *group)
{
    struct visit visit = visit_make(core, work, group);
    struct unacked *entries[RECORD_RUNS_MAX];
    enum status status = STATUS_OK;
    uint64_t from = group->order == NULL ? 0 : group->order->laneless_from;
    uint32_t count;

    if (shard_core_format(core) < FORMAT_MESSAGING)
        return STATUS_UNAVAILABLE;
    while (status == STATUS_OK &&
           (count = consumption_laneless(group, from, entries, ARRAY_COUNT(entries))) > 0) {
        struct message_cursor cursor = core_plan_cursor(work, group->queue, entries[0]->offset);
        struct record record = { .type = RECORD_ADOPT,
            .line = { .group = group->group,
                .topic = group->queue->topic,
                .queue = group->queue->queue,
                .from = entries[0]->offset } };

        if (group->order != NULL)
            group->order->laneless_from = entries[0]->offset;
        from = entries[count - 1]->offset + 1;
        for (uint32_t i = 0; i < count && status == STATUS_OK; i++)
            status = adopt_one(&visit, &record.line, entries[i], &cursor);
        if (record.line.count > 0)
            (void)shard_core_write(core, &record);
    }
    return status == STATUS_END ? STATUS_OK : status;
}
