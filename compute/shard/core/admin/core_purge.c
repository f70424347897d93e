/* See core_purge.h. Each step writes what it has found, because deliveries change between steps. */
#include "compute/shard/core/admin/core_purge.h"

#include "base/assert.h"
#include "compute/shard/core/ops/core_ask.h"
#include "compute/shard/core/ops/core_interest.h"
#include "compute/shard/core/ops/core_loss.h"
#include "compute/shard/core/ops/core_use.h"
#include "compute/shard/core/state/lane_set.h"
#include "compute/shard/core/state/resent_queue.h"
#include "compute/shard/core/state/timers/timer_page.h"
#include "net/proto/space.h"

#define STEP_COST           CORE_ASK_TURN_COST /* a queue costs at least 1 */
#define WALK_COST           16u
#define DELIVERIES_PER_COST 64u
#define QUEUES_BYTES_MAX    (STEP_COST * 25u)

static_assert(sizeof(struct purge_request) == 24, "it travels as it is");
static_assert(sizeof(struct purge_counts) == 48, "it travels as it is");

/* The content of one REMOVE record, and the work that went into it. */
struct step {
    struct removal_mark mark;
    uint64_t free_below, free_share;
    struct writer queues;
    uint64_t cost;
};

static void step_write(struct shard_core *core, const struct step *step)
{
    uint8_t content[REMOVAL_HEAD_BYTES_MAX + QUEUES_BYTES_MAX];
    struct writer out = writer_make(content, sizeof(content));

    removal_head_encode(&out, &step->mark, step->free_below, step->free_share);
    if (step->queues.used_bytes > 0)
        writer_bytes(&out, writer_slice(&step->queues));
    ASSERT(!step->queues.failed);
    ASSERT(!out.failed);
    (void)shard_core_write(
        core, &(struct record){ .type = RECORD_REMOVE, .pages = writer_slice(&out) });
    core->open->has_removal = true;
}

/* ---- one queue ------------------------------------------------------------------------------- */

static uint64_t oldest_ms_of(const struct shard_queue *queue)
{
    if (queue->min_offset == queue->next_offset || resent_queue_holds_copies(queue))
        return UINT64_MAX;
    const struct queue_index_entry *entry = queue_index_find(&queue->index, queue->min_offset);
    return u64_min(
        u64_max(entry == NULL ? 0 : entry->time_ms, queue->oldest_ms), queue->last_time_ms);
}

/* Returns the offset of the first mirrored message that a group has yet to get, or UINT64_MAX. */
static uint64_t first_awaited_copy(const struct shard_queue *queue)
{
    uint64_t first = UINT64_MAX;

    for (uint32_t i = 0; queue->lanes != NULL && i < queue->group_count; i++) {
        uint64_t next = u64_max(queue->groups[i]->next, queue->min_offset);

        if (next < lane_run_target_end(&queue->lanes->at[0].cursor))
            first = u64_min(first, next);
    }
    return first;
}

uint64_t core_purge_oldest_ms(const struct shard_queue *queue)
{
    return first_awaited_copy(queue) == queue->min_offset ? UINT64_MAX : oldest_ms_of(queue);
}

/* Notes the time of the message where the walk has stopped, so that later passes load no block
 * until that message expires. */
static void note_oldest(
    struct shard_core *core, const struct purge_pass *pass, struct shard_queue *queue)
{
    struct message_cursor cursor = { .position = pass->walk.position };
    struct record_message message;

    queue->oldest_ms = pass->request.before_ms;
    if (core_find(core, queue, pass->walk.offset, &cursor) == STATUS_OK &&
        record_message_peek(core_find_body(&cursor), &message) == STATUS_OK &&
        message.store_time_ms <= queue->last_time_ms) /* else time was set back since */
        queue->oldest_ms = u64_max(queue->oldest_ms, message.store_time_ms);
}

/* Moves pass->walk to the first message that is too new to be removed. */
static enum status find_newer(struct shard_core *core, struct purge_pass *pass,
    struct shard_queue *queue, struct step *step, struct shard_waiter *wait)
{
    uint64_t before_ms = pass->request.before_ms;

    if (queue->last_time_ms < before_ms ||
        (pass->kind == PURGE_ORDER && BUG(core, purge_takes_newer))) {
        pass->walk = (struct message_walk){ queue->next_offset, 0 };
        return STATUS_OK;
    }
    if (oldest_ms_of(queue) >= before_ms) {
        pass->walk = (struct message_walk){ queue->min_offset, 0 };
        return STATUS_OK;
    }
    step->cost += WALK_COST;
    enum status status = core_find_walk_to_time(core, queue, before_ms, &pass->walk, wait);
    if (status == STATUS_AGAIN || pass->kind != PURGE_EXPIRY)
        return status == STATUS_INVALID ? STATUS_CORRUPT : status;
    wait->load_position = SHARD_NO_POSITION;
    note_oldest(core, pass, queue);
    return STATUS_OK;
}

/* Moves pass->walk to the first message that stays. */
static enum status find_cut(struct shard_core *core, struct purge_pass *pass,
    struct shard_queue *queue, struct step *step, struct shard_waiter *wait)
{
    uint64_t limit = pass->request.spares_copies != 0 ? first_awaited_copy(queue) : UINT64_MAX;

    if (limit > queue->min_offset)
        TRY(find_newer(core, pass, queue, step, wait));
    if (limit == queue->min_offset || limit < pass->walk.offset) {
        pass->walk = (struct message_walk){ limit, 0 };
        queue->oldest_ms = 0;
    }
    return STATUS_OK;
}

/* Returns true if the index has an entry that no offset from `needed` on uses. */
static bool has_unused_entry(const struct shard_queue *queue, uint64_t needed)
{
    const struct queue_index_entry *entry = queue_index_find(&queue->index, needed);

    return entry != NULL &&
           (needed == queue->next_offset || entry != queue_index_first(&queue->index));
}

static void cut_queue(struct shard_core *core, struct purge_pass *pass,
    const struct shard_queue *queue, struct step *step)
{
    uint64_t offset = pass->walk.offset, needed = offset;
    uint32_t spared_count = 0, newly_spared_count = 0; /* in the group that has the most */

    for (uint32_t i = 0; i < queue->group_count; i++) {
        const struct consumption *group = queue->groups[i];
        uint32_t count = consumption_count_below(group, offset);
        struct unacked *oldest;

        if (consumption_oldest(group, &oldest, 1) > 0)
            needed = u64_min(needed, oldest->offset);
        pass->counts.delivery_count += count;
        spared_count = u32_max(spared_count, count);
        newly_spared_count =
            u32_max(newly_spared_count, count - consumption_count_below(group, queue->min_offset));
        step->cost += 1 + count / DELIVERIES_PER_COST;
        if (pass->kind != PURGE_PLAN)
            core_loss_remove(
                core, group, pass->kind == PURGE_ORDER ? LOSS_PURGE : LOSS_RETENTION, offset);
        if (pass->kind == PURGE_ORDER && offset > queue->min_offset)
            core_use_on_purge(core, group, offset);
    }
    pass->counts.removed_count += offset - queue->min_offset;
    pass->counts.newer_count += queue->next_offset - offset;
    pass->ended_count += offset - queue->min_offset - newly_spared_count;
    pass->spared_count += spared_count;
    if (offset < queue->next_offset)
        pass->free_below = u64_min(pass->free_below,
            u64_max(pass->walk.position, core_find_spot(core, queue, offset).position));
    if (offset == queue->min_offset && !has_unused_entry(queue, needed))
        return;
    writer_varint(&step->queues, queue->queue);
    writer_varint(&step->queues, offset);
    writer_varint(&step->queues, needed);
}

/* ---- one topic ------------------------------------------------------------------------------- */

static enum status cut_queues(
    struct shard_core *core, struct purge_pass *pass, struct step *step, struct shard_waiter *wait)
{
    const struct topic_id topic = pass->request.topic;
    struct shard_queue *queue;

    for (uint32_t i = shard_state_queue_index(&core->state, topic, pass->queue);
        (queue = shard_state_queue_at(&core->state, topic, i)) != NULL; i++) {
        if (queue->queue != pass->queue)
            pass->walk = (struct message_walk){ 0 };
        pass->queue = queue->queue;
        if (step->cost++ >= STEP_COST)
            return STATUS_AGAIN;
        if (resent_queue_holds_copies(queue))
            continue;
        TRY(find_cut(core, pass, queue, step, wait));
        cut_queue(core, pass, queue, step);
    }
    return STATUS_OK;
}

/* `topic` is that of the timers, or of the half messages. */
static void count_waiting(
    const struct shard_state *state, struct purge_pass *pass, struct topic_id topic)
{
    const struct shard_queue *queue;

    for (uint32_t i = shard_state_queue_index(state, topic, 0);
        (queue = shard_state_queue_at(state, topic, i)) != NULL; i++) {
        if (queue->halves != NULL) {
            pass->counts.transaction_count += half_set_count(queue->halves);
            pass->spared_count += half_set_count(queue->halves);
        }
        if (queue->timers == NULL)
            continue;
        pass->counts.timer_count += queue->timers->waiting_count;
        if (timer_page_lowest(queue->timers) < pass->free_below)
            pass->spared_count += queue->timers->waiting_count;
    }
}

/* Spared messages go on counting for the limit and the bill. Their sizes are not known, so they
 * keep the share of the bytes that their number suggests. */
static void free_bytes(const struct shard_core *core, struct purge_pass *pass, struct step *step)
{
    const struct topic_id topic = pass->request.topic;

    count_waiting(&core->state, pass, topic_timers(topic));
    count_waiting(&core->state, pass, topic_half(topic));
    if (BUG(core, removed_still_billed) ||
        (step->queues.used_bytes == 0 &&
            footprint_first(&core->state.footprints, topic) >= pass->free_below))
        return;
    step->free_below = pass->free_below;
    step->free_share =
        space_part(FOOTPRINT_WHOLE, pass->ended_count, pass->ended_count + pass->spared_count);
}

struct purge_pass core_purge_begin(
    const struct shard_core *core, enum purge_kind kind, struct purge_request request)
{
    ASSERT(purge_applies_to(request.topic));
    return (struct purge_pass){
        .request = request, .kind = kind, .free_below = core->next_position + (core->open != NULL)
    };
}

enum status core_purge_step(
    struct shard_core *core, struct purge_pass *pass, struct shard_waiter *wait)
{
    const struct removal_mark *mark = removal_find(&core->state.removals, pass->request.topic);
    uint8_t queues[QUEUES_BYTES_MAX];
    struct step step = { .mark = { pass->request.topic,
                             u64_max(pass->request.before_ms, mark == NULL ? 0 : mark->before_ms),
                             core->next_position },
        .queues = writer_make(queues, sizeof(queues)) };

    ASSERT_IF(pass->kind != PURGE_PLAN, pass->request.before_ms <= core->now_ms);
    wait->load_position = SHARD_NO_POSITION;
    if (pass->kind != PURGE_PLAN)
        core_loss_place(core);
    enum status status = cut_queues(core, pass, &step, wait);
    if (status == STATUS_OK)
        free_bytes(core, pass, &step);
    if (pass->kind == PURGE_PLAN)
        return status;
    if (step.queues.used_bytes > 0 || step.free_share > 0 ||
        (pass->kind == PURGE_ORDER && status == STATUS_OK))
        step_write(core, &step);
    if (step.queues.used_bytes > 0)
        core_interest_look_again(core); /* groups that had too many lanes or waiting messages */
    return status;
}

/* ---- the verbs ------------------------------------------------------------------------------- */

static enum status answer(struct shard_core *core, struct ask_work *work, enum purge_kind kind)
{
    struct purge_pass *pass = (struct purge_pass *)core_ask_state(work, sizeof(*pass));
    struct shard_waiter *wait = &work->op->head.wait;
    struct reader in = { work->request };
    struct purge_request request;

    if (shard_core_format(core) < FORMAT_GROWTH)
        return STATUS_VERSION;
    TRY(reader_copy(&in, &request, sizeof(request)));
    if (reader_left(&in) > 0 || !purge_applies_to(request.topic))
        return STATUS_INVALID;
    if (kind == PURGE_ORDER && request.before_ms > core->now_ms)
        return STATUS_INVALID;
    if (pass->request.topic.value == 0)
        *pass = core_purge_begin(core, kind, request);
    enum status status = core_purge_step(core, pass, wait);
    work->has_written = kind == PURGE_ORDER && pass->counts.removed_count > 0;
    TRY(status);
    pass->counts.now_ms = core->now_ms;
    writer_copy(core_ask_answer(work, sizeof(pass->counts)), &pass->counts, sizeof(pass->counts));
    return STATUS_OK;
}

enum status core_ask_purge_plan(struct shard_core *core, struct ask_work *work)
{
    return answer(core, work, PURGE_PLAN);
}

enum status core_ask_topic_purge(struct shard_core *core, struct ask_work *work)
{
    return answer(core, work, PURGE_ORDER);
}
