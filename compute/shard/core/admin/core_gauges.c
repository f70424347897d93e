/* See core_gauges.h. */
#include "compute/shard/core/admin/core_gauges.h"

#include "base/array.h"
#include "compute/shard/core/admin/core_handled.h"
#include "compute/shard/core/ops/core_interest.h"
#include "compute/shard/core/retention/core_unread.h"
#include "compute/shard/core/state/timers/timer_page.h"
#include "compute/shard/core/state/usage/footprint.h"
#include "net/proto/sleep.h"

#define PAIRS_MAX (META_GAUGES_BYTES_MAX / 4u) /* no pair is encoded in fewer bytes */

static bool counts_unhandled(const struct shard_core *core, const struct shard_queue *queue)
{
    return topic_is_dead(queue->topic) && queue->queue < QUEUES_MAX &&
           shard_core_format(core) >= HANDLED_FORMAT;
}

static uint64_t unhandled_count(const struct shard_queue *letters)
{
    return letters->next_offset - letters->min_offset - core_handled_count(letters);
}

/* ---- while the shard is served --------------------------------------------------------------- */

static bool step_queue(struct shard_core *core, const struct shard_queue *queue,
    struct state_key *at, uint32_t *left, core_group_visit visit, void *context)
{
    for (uint32_t i = 0; i < queue->group_count; i++) {
        struct consumption *group = queue->groups[i];
        struct state_key key = shard_state_key(queue->topic, queue->queue, group->group);

        if (shard_state_key_compare(key, *at) < 0)
            continue;
        if (*left == 0) {
            *at = key;
            return false;
        }
        (*left)--;
        const struct group_queue row = core_group_guess(core, group);
        visit(group->group, &row, group->buried_count, context);
        group->buried_count = 0;
    }
    return true;
}

bool core_gauges_step(struct shard_core *core, struct state_key *at, uint32_t *left,
    core_group_visit visit, void *context)
{
    const struct shard_state *state = &core->state;

    core_interest_on_time(core);
    for (uint32_t i = shard_state_queue_index(state, (struct topic_id){ at->topic }, at->queue);
        i < state->queue_count; i++) {
        const struct shard_queue *queue = state->queues[i];

        if (!step_queue(core, queue, at, left, visit, context))
            return false;
        if (*left == 0) {
            *at = (struct state_key){ queue->topic.value, queue->queue, UINT64_MAX };
            return false;
        }
        (*left)--;
        if (counts_unhandled(core, queue))
            visit((struct group_id){ 0 },
                &(struct group_queue){ .topic = queue->topic, .ready = unhandled_count(queue) }, 0,
                context);
    }
    return true;
}

/* ---- the snapshot ---------------------------------------------------------------------------- */

struct snapshot {
    struct shard_core *core;
    struct sleep_gauges head;
    struct sleep_group pairs[PAIRS_MAX];
    uint32_t pair_count;
    struct sleep_topic topics[PAIRS_MAX];
    uint32_t topic_count;
};

static bool has_lag(const struct sleep_group *pair)
{
    return pair->ready + pair->inflight > 0;
}

/* Pairs stay sorted. NULL: there is no space. */
static struct sleep_group *pair_at(struct snapshot *snapshot, uint64_t topic, uint64_t group)
{
    struct sleep_group *pairs = snapshot->pairs;
    uint32_t at = 0;

    for (uint32_t end = snapshot->pair_count; at < end;) {
        uint32_t middle = (at + end) / 2;

        if (pairs[middle].topic < topic ||
            (pairs[middle].topic == topic && pairs[middle].group < group))
            at = middle + 1;
        else
            end = middle;
    }
    if (at < snapshot->pair_count && pairs[at].topic == topic && pairs[at].group == group)
        return &pairs[at];
    if (snapshot->pair_count == PAIRS_MAX)
        return NULL;
    ARRAY_OPEN(pairs, snapshot->pair_count, at);
    pairs[at] = (struct sleep_group){ .topic = topic, .group = group };
    return &pairs[at];
}

static void add_deliveries(
    struct shard_core *core, struct sleep_group *pair, const struct consumption *group)
{
    const struct unacked *entry;

    for (uint32_t at = 0; (entry = consumption_next(group, &at)) != NULL;) {
        if (entry->is_ready)
            continue;
        uint64_t in_ms = u64_max(entry->by_time.key, core->now_ms + 1) - core->now_ms;
        pair->first_visible_ms =
            pair->first_visible_ms == 0 ? in_ms : u64_min(pair->first_visible_ms, in_ms);
        pair->last_visible_ms = u64_max(pair->last_visible_ms, in_ms);
    }
}

/* Adds the positions that have lag, or those that have none. False: some did not fit. */
static bool add_groups(struct snapshot *snapshot, bool with_lag)
{
    const struct shard_state *state = &snapshot->core->state;

    for (uint32_t i = 0; i < state->queue_count; i++) {
        for (uint32_t k = 0; k < state->queues[i]->group_count; k++) {
            struct consumption *group = state->queues[i]->groups[k];
            const struct group_queue row = core_group_guess(snapshot->core, group);

            if ((group_queue_lag(&row) > 0) != with_lag)
                continue;
            struct sleep_group *pair = pair_at(snapshot, row.topic.value, group->group.value);
            if (pair == NULL)
                return false;
            pair->ready += row.ready;
            pair->inflight += row.inflight;
            pair->lag_ms = u64_max(pair->lag_ms, row.lag_ms);
            pair->ready_ms = u64_max(pair->ready_ms, row.ready_ms);
            if (with_lag && shard_core_format(snapshot->core) >= FORMAT_LOSSES)
                pair->unread_ms =
                    u64_max(pair->unread_ms, core_unread_age_ms(snapshot->core, group));
            if (row.inflight > 0 && group->unacked_count > 0)
                add_deliveries(snapshot->core, pair, group);
        }
    }
    return true;
}

/* Returns false if there is no space. */
static bool add_unhandled(struct snapshot *snapshot, const struct shard_queue *queue)
{
    if (!counts_unhandled(snapshot->core, queue) || unhandled_count(queue) == 0)
        return true;
    struct sleep_group *pair = pair_at(snapshot, queue->topic.value, 0);
    if (pair != NULL)
        pair->ready += unhandled_count(queue);
    return pair != NULL;
}

/* The internal queues of one topic stand together. False: there is no space. */
static bool add_waiting(struct snapshot *snapshot, const struct shard_queue *queue)
{
    struct sleep_topic waiting = { .topic = footprint_topic(queue->topic).value,
        .half_count = queue->halves == NULL ? 0 : half_set_count(queue->halves),
        .timer_count = queue->timers == NULL ? 0 : queue->timers->waiting_count };
    uint64_t now_ms = snapshot->core->now_ms;

    if (queue->halves == NULL && queue->timers == NULL)
        return true;
    for (uint32_t i = 0; queue->halves != NULL && i < queue->halves->open.count; i++)
        snapshot->head.oldest_half_ms = u64_max(snapshot->head.oldest_half_ms,
            now_ms - u64_min(now_ms, queue->halves->open.at[i].stored_ms));
    if (queue->halves != NULL) {
        snapshot->head.half_count += queue->halves->open.count;
        snapshot->head.parked_count += queue->halves->parked.count;
    }
    snapshot->head.timer_count += waiting.timer_count;
    uint32_t count = snapshot->topic_count;
    if (count > 0 && snapshot->topics[count - 1].topic == waiting.topic) {
        snapshot->topics[count - 1].half_count += waiting.half_count;
        snapshot->topics[count - 1].timer_count += waiting.timer_count;
    } else if (waiting.half_count + waiting.timer_count > 0) {
        if (count == PAIRS_MAX)
            return false;
        snapshot->topics[snapshot->topic_count++] = waiting;
    }
    return true;
}

static void losses_encode(const struct shard_core *core, struct bill_buffer *out)
{
    for (uint32_t i = 0; i < core->state.accounts.count; i++) {
        const struct loss_row row = account_row(&core->state.accounts.at[i], core->now_ms);

        if (loss_total(&row) > 0)
            BILL_PUT(out, BILL_GAUGES_LOSS, row);
    }
}

static bool snapshot_encode(const struct snapshot *snapshot, struct bill_buffer *out)
{
    BILL_PUT(out, BILL_GAUGES, snapshot->head);
    for (uint32_t i = 0; i < snapshot->topic_count; i++)
        BILL_PUT(out, BILL_GAUGES_TOPIC, snapshot->topics[i]);
    losses_encode(snapshot->core, out);
    for (uint32_t i = 0; i < snapshot->pair_count; i++) {
        if (has_lag(&snapshot->pairs[i]))
            BILL_PUT(out, BILL_GAUGES_GROUP, snapshot->pairs[i]);
    }
    if (out->used_bytes > META_GAUGES_BYTES_MAX)
        return false;
    for (uint32_t i = 0; i < snapshot->pair_count; i++) {
        size_t before_bytes = out->used_bytes;

        if (!has_lag(&snapshot->pairs[i]))
            BILL_PUT(out, BILL_GAUGES_GROUP, snapshot->pairs[i]);
        if (out->used_bytes > META_GAUGES_BYTES_MAX)
            out->used_bytes = before_bytes;
    }
    return true;
}

bool core_gauges_snapshot(struct shard_core *core, uint64_t time_ms, struct bill_buffer *out)
{
    struct snapshot *snapshot = (struct snapshot *)mem_alloc(core->mem, sizeof(*snapshot));

    snapshot->core = core;
    snapshot->head.time_ms = time_ms;
    core_interest_on_time(core);
    bool fits = add_groups(snapshot, true);
    for (uint32_t i = 0; fits && i < core->state.queue_count; i++)
        fits = add_waiting(snapshot, core->state.queues[i]) &&
               add_unhandled(snapshot, core->state.queues[i]);
    if (fits)
        (void)add_groups(snapshot, false);
    fits = fits && snapshot_encode(snapshot, out);
    if (!fits)
        bill_buffer_free(out);
    mem_free(core->mem, snapshot);
    return fits;
}
