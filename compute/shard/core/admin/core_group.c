/* See core_group.h. */
#include "compute/shard/core/admin/core_group.h"

#include "compute/shard/core/ops/core_ask.h"
#include "compute/shard/core/ops/core_custody.h"
#include "compute/shard/core/ops/core_interest.h"
#include "compute/shard/core/ops/core_use.h"
#include "compute/shard/core/ops/loads/core_find.h"
#include "compute/shard/core/state/timers/timer_page.h"
#include "net/proto/mirror_retries.h"

#define NO_OFFSET     UINT64_MAX
#define TOPIC_IDS_END (UINT64_C(1) << 59) /* the bits from here on mark internal queues */

enum age_kind { AGE_LAG, AGE_INFLIGHT, AGE_READY, AGE_KINDS };

/* ---- one queue ------------------------------------------------------------------------------- */

static uint64_t age_ms(const struct shard_core *core, uint64_t time_ms)
{
    return core->now_ms - u64_min(core->now_ms, time_ms);
}

/* A lane does not know how many of its messages a trim took. Together they have no more than the
 * queue has left. */
static uint64_t waiting_of(const struct consumption *group)
{
    uint64_t open_count = group->next - consumption_committed(group);

    return u64_min(consumption_waiting(group), open_count - group->unacked_count);
}

/* What classic consumers have pulled and not committed yet is in flight. */
static void count_pulled(
    const struct shard_core *core, const struct consumption *group, struct group_queue *row)
{
    const struct core_use *use = core_use_find(core, group->group, row->topic, group->queue->queue);
    uint64_t end = use == NULL ? 0 : u64_min(use->read_offset, row->max_offset);

    if (end <= row->next)
        return;
    row->inflight += end - row->next;
    row->next = end;
}

struct group_queue core_group_counts(
    const struct shard_core *core, const struct shard_queue *queue, const struct consumption *group)
{
    const struct queue_index_entry *first = queue_index_first(&queue->index);
    struct group_queue row = { .topic = queue->topic,
        .queue = queue->queue,
        .has_position = group != NULL,
        .min_offset = queue->min_offset,
        .committed = queue->min_offset,
        .next = queue->min_offset,
        .max_offset = queue->next_offset,
        .first_time_ms = first == NULL ? 0 : first->time_ms,
        .last_time_ms = first == NULL ? 0 : queue->last_time_ms };

    if (group != NULL) {
        uint64_t visible_ms;
        uint32_t visible_count = consumption_visible(group, &visible_ms);

        row.committed = u64_max(consumption_committed(group), row.min_offset);
        row.next = u64_max(group->next, row.min_offset);
        row.ready = BUG(core, lag_forgets_visible) ? 0 : visible_count;
        row.ready += u64_min(waiting_of(group), row.next - row.committed);
        row.inflight = group->unacked_count - visible_count;
        row.ready_ms = age_ms(core, visible_ms);
        count_pulled(core, group, &row);
    }
    row.ready += row.max_offset - row.next;
    return row;
}

/* Of the message at `offset`, walking on from *position. AGAIN: that block is in no memory, and
 * *time_ms is the latest that it can be. */
static enum status store_time(struct shard_core *core, const struct shard_queue *queue,
    uint64_t offset, uint64_t *position, uint64_t *time_ms)
{
    const struct queue_index_entry *entry = queue_index_find(&queue->index, offset);
    struct record_message message;

    *time_ms = queue->last_time_ms;
    if (queue->index.count == 0 || offset + 1 >= queue->next_offset)
        return STATUS_OK;
    if (entry == NULL || entry->offset == offset) {
        *time_ms = (entry == NULL ? queue_index_first(&queue->index) : entry)->time_ms;
        return STATUS_OK;
    }
    if (entry != queue_index_last(&queue->index))
        *time_ms = entry[1].time_ms;
    if (*time_ms == entry->time_ms)
        return STATUS_OK;
    const struct message_spot spot = core_find_spot(core, queue, offset);
    if (spot.offset == offset) {
        *time_ms = u64_min(*time_ms, spot.time_ms);
        return STATUS_OK;
    }
    struct message_cursor cursor = { .position = u64_max(entry->position, *position) };
    enum status status = core_find(core, queue, offset, &cursor);
    *position = cursor.position;
    if (status == STATUS_OK && record_message_peek(core_find_body(&cursor), &message) == STATUS_OK)
        *time_ms = u64_min(*time_ms, message.store_time_ms);
    return status == STATUS_AGAIN ? STATUS_AGAIN : STATUS_OK;
}

/* Nothing was ready before the oldest message was stored, whose age comes first. */
static void age_set(struct group_queue *row, enum age_kind kind, uint64_t ms)
{
    if (kind == AGE_LAG)
        row->lag_ms = ms;
    else if (kind == AGE_INFLIGHT)
        row->inflight_ms = ms;
    else
        row->ready_ms = u64_max(row->ready_ms, ms);
    row->ready_ms = u64_min(row->ready_ms, row->lag_ms);
}

/* The offsets whose store times give the ages, but for what is in flight. */
static void ages_wanted(
    const struct group_queue *row, const struct consumption *group, uint64_t offsets[AGE_KINDS])
{
    offsets[AGE_LAG] = group_queue_lag(row) > 0 ? row->committed : NO_OFFSET;
    offsets[AGE_INFLIGHT] = NO_OFFSET;
    offsets[AGE_READY] = row->next < row->max_offset ? row->next : NO_OFFSET;
    if (group != NULL && consumption_waiting(group) > 0)
        offsets[AGE_READY] = consumption_first_waiting(group);
}

/* The retries that classic consumers have sent back are in flight until they are due. They are in
 * no queue yet, so they add to no age. */
static void count_waiting_retries(const struct shard_state *state, struct group_queue *row)
{
    const struct topic_id timers = topic_timers(row->topic);

    if (!topic_is_retry(row->topic) || row->queue >= MIRROR_SURPLUS_FIRST)
        return;
    SHARD_EACH_QUEUE (i, state, timers)
        row->inflight +=
            state->queues[i]->timers == NULL ? 0 : state->queues[i]->timers->waiting_count;
}

/* With the ages that memory gives. */
static struct group_queue queue_guess(struct shard_core *core, const struct consumption *group)
{
    struct group_queue row = core_group_counts(core, group->queue, group);
    uint64_t offsets[AGE_KINDS];

    ages_wanted(&row, group, offsets);
    for (unsigned kind = 0; kind < AGE_KINDS; kind++) {
        uint64_t position = 0, time_ms;

        if (offsets[kind] == NO_OFFSET)
            continue;
        (void)store_time(core, group->queue, offsets[kind], &position, &time_ms);
        age_set(&row, (enum age_kind)kind, age_ms(core, time_ms));
    }
    count_waiting_retries(&core->state, &row);
    return row;
}

struct group_queue core_group_guess(struct shard_core *core, const struct consumption *group)
{
    return queue_guess(core, group);
}

void core_group_each(struct shard_core *core, core_group_visit visit, void *context)
{
    core_interest_on_time(core);
    for (uint32_t i = 0; i < core->state.queue_count; i++) {
        const struct shard_queue *queue = core->state.queues[i];

        for (uint32_t k = 0; k < queue->group_count; k++) {
            struct consumption *group = queue->groups[k];
            const struct group_queue row = queue_guess(core, group);

            visit(group->group, &row, group->buried_count, context);
            group->buried_count = 0;
        }
    }
}

/* ---- lag ------------------------------------------------------------------------------------- */

/* A row's counts are of one moment. Its ages may wait for blocks, and are of the same messages. */
struct lag_walk {
    struct topic_id topic; /* of the row that is open, or the next one is not before this */
    uint32_t queue;
    bool is_open;
    struct group_queue row;
    uint64_t offsets[AGE_KINDS];
    uint64_t position;
    struct group_queue lite;
};

/* Also where the group has no position. */
static bool is_listed(const struct shard_queue *queue, struct group_id group)
{
    return queue->min_offset < queue->next_offset && queue->queue < QUEUES_MAX &&
           (queue->topic.value < TOPIC_IDS_END || queue->topic.value == topic_dead(group).value);
}

static void row_put(struct ask_work *work, const struct group_queue *row)
{
    writer_copy(core_ask_answer(work, sizeof(*row)), row, sizeof(*row));
}

/* The lite topics that were summed are all of their topic. */
static void lite_flush(struct ask_work *work, struct lag_walk *walk)
{
    if (walk->lite.has_position != 0)
        row_put(work, &walk->lite);
    walk->lite = (struct group_queue){ 0 };
}

static void lite_add(struct shard_core *core, struct ask_work *work, struct lag_walk *walk,
    const struct consumption *group)
{
    const struct group_queue row = queue_guess(core, group);

    walk->lite.topic = row.topic;
    walk->lite.queue = GROUP_LITE_QUEUE + work->shard_number;
    walk->lite.has_position = 1;
    group_queue_add(&walk->lite, &row);
}

/* A block that cannot be read, or may be in a stalled bucket, costs only an exact age. */
static enum status lag_ages(struct shard_core *core, struct ask_work *work, struct lag_walk *walk)
{
    const struct shard_queue *queue = shard_state_queue(&core->state, walk->topic, walk->queue);

    for (unsigned kind = 0; queue != NULL && kind < AGE_KINDS; kind++) {
        uint64_t time_ms;

        if (walk->offsets[kind] == NO_OFFSET)
            continue;
        if (store_time(core, queue, walk->offsets[kind], &walk->position, &time_ms) != STATUS_OK &&
            walk->position >= core->stall.end &&
            core_ask_load(core, work, walk->position) == STATUS_AGAIN)
            return STATUS_AGAIN;
        age_set(&walk->row, (enum age_kind)kind, age_ms(core, time_ms));
        walk->offsets[kind] = NO_OFFSET;
        walk->position = 0;
    }
    return STATUS_OK;
}

enum status core_ask_group_lag(struct shard_core *core, struct ask_work *work)
{
    struct lag_walk *walk = (struct lag_walk *)core_ask_state(work, sizeof(*walk));
    const struct shard_state *state = &core->state;
    struct reader in = { work->request };
    struct group_id id;

    TRY(reader_u64_le(&in, &id.value));
    core_interest_on_time(core);
    if (core->is_announcing && walk->topic.value == 0)
        return STATUS_AGAIN; /* retries that are due would count as in flight */
    for (uint32_t left = SHARD_SCAN_MAX; left > 0; left--) {
        if (walk->is_open) {
            TRY(lag_ages(core, work, walk));
            count_waiting_retries(state, &walk->row);
            row_put(work, &walk->row);
            walk->queue++;
        }
        uint32_t i = shard_state_queue_index(state, walk->topic, walk->queue);
        if (i == state->queue_count || state->queues[i]->topic.value != walk->topic.value)
            lite_flush(work, walk);
        if (i == state->queue_count)
            return STATUS_OK;
        const struct shard_queue *queue = state->queues[i];
        const struct consumption *group =
            shard_state_consumption(state, id, queue->topic, queue->queue);
        bool is_summed =
            queue->queue >= QUEUES_MAX || mirror_queue_is_holding(queue->topic, queue->queue);

        if (group != NULL && is_summed)
            lite_add(core, work, walk, group);
        walk->topic = queue->topic;
        walk->is_open = group != NULL ? !is_summed : is_listed(queue, id);
        walk->queue = queue->queue + !walk->is_open;
        walk->row = core_group_counts(core, queue, group);
        ages_wanted(&walk->row, group, walk->offsets);
        if (group != NULL && walk->row.inflight > 0)
            walk->offsets[AGE_INFLIGHT] = consumption_first_hidden(group);
    }
    return STATUS_AGAIN;
}

/* ---- receipts -------------------------------------------------------------------------------- */

#define RECEIPT_OF(op) (op)->group, (op)->topic, (op)->queue, (op)->head.given

bool core_group_is_ended(const struct shard_core *core, const struct shard_op *op)
{
    if (op->wait.kind == SHARD_OP_ACK)
        return core_custody_was_reset(core, RECEIPT_OF((const struct shard_ack *)op));
    if (op->wait.kind == SHARD_OP_INVISIBLE)
        return core_custody_was_reset(core, RECEIPT_OF((const struct shard_invisible *)op));
    return op->wait.kind == SHARD_OP_DEAD &&
           core_custody_was_reset(core, RECEIPT_OF((const struct shard_dead *)op));
}
