/* See core_mirror.h. */
#include "compute/shard/core/mirror/core_mirror.h"

struct lane *core_mirror_lane(const struct shard_core *core, const struct mirror_lane *name)
{
    const struct shard_queue *queue = shard_state_queue(&core->state, name->topic, name->queue);

    return queue == NULL ? NULL : lane_set_find(queue->lanes, name->key);
}

/* The log's time can be set back. What happened "later than now" then counts from now on. */
static uint64_t age_ms(const struct shard_core *core, uint64_t *time_ms)
{
    *time_ms = u64_min(*time_ms, core->now_ms);
    return core->now_ms - *time_ms;
}

/* ---- leases ---------------------------------------------------------------------------------- */

bool core_mirror_is_leased(
    const struct shard_core *core, struct lane *lane, const struct mirror_runner *runner)
{
    return lane->runner.id != 0 && lane->runner.id != runner->id &&
           age_ms(core, &lane->leased_ms) < MIRROR_LEASE_MS;
}

void core_mirror_lease(
    const struct shard_core *core, struct lane *lane, const struct mirror_runner *runner)
{
    if (runner->id == 0)
        return;
    lane->runner = *runner;
    lane->runner.name[sizeof(lane->runner.name) - 1] = 0;
    lane->leased_ms = core->now_ms;
}

/* ---- cursors --------------------------------------------------------------------------------- */

static struct mirror_cursor cursor_of(
    struct shard_core *core, const struct shard_queue *queue, struct lane *lane, uint32_t shard)
{
    const struct record_cursor *cursor = &lane->cursor;
    uint64_t silent_ms =
        age_ms(core, lane->reported_ms != 0 ? &lane->reported_ms : &core->since_ms);

    return (struct mirror_cursor){ .lane = { queue->topic, cursor->key, queue->queue, shard },
        .next = cursor->next,
        .run_first = cursor->run_first,
        .run_end = cursor->run_end,
        .run_target = cursor->run_target,
        .copied_count = cursor->copied_count,
        .skipped_count = cursor->skipped_count,
        .last_time_ms = cursor->last_time_ms,
        .last_digest = cursor->last_digest,
        .min_offset = queue->min_offset,
        .max_offset = queue->next_offset,
        .source_end = lane->source_end,
        .silent_ms = silent_ms,
        .lag_ms = u64_min(lane->lag_ms, UINT64_MAX - silent_ms) + silent_ms,
        .runner = lane->runner };
}

static void answer_put(struct ask_work *work, const struct mirror_cursor *cursor)
{
    writer_copy(core_ask_answer(work, sizeof(*cursor)), cursor, sizeof(*cursor));
}

void core_mirror_answer(
    struct shard_core *core, struct ask_work *work, const struct mirror_lane *name)
{
    const struct shard_queue *queue = shard_state_queue(&core->state, name->topic, name->queue);
    struct lane *lane = queue == NULL ? NULL : lane_set_find(queue->lanes, name->key);
    struct mirror_cursor cursor = { .lane = *name, .next = MIRROR_NO_OFFSET };

    if (lane != NULL) {
        cursor = cursor_of(core, queue, lane, work->shard_number);
    } else if (queue != NULL) {
        cursor.min_offset = queue->min_offset;
        cursor.max_offset = queue->next_offset;
    }
    answer_put(work, &cursor);
}

void core_mirror_each(struct shard_core *core,
    void (*visit)(const struct mirror_cursor *cursor, void *context), void *context)
{
    const struct shard_state *state = &core->state;

    for (uint32_t i = 0; i < state->queue_count; i++) {
        const struct shard_queue *queue = state->queues[i];

        /* A topic can have thousands of lite topics behind its queues, and none has a lane. */
        if (queue->queue >= QUEUES_MAX && queue->queue < UINT32_MAX)
            i = shard_state_queue_index(state, queue->topic, UINT32_MAX) - 1;
        if (mirror_queue_is_hidden(queue->topic, queue->queue))
            continue;
        for (uint32_t k = 0; queue->lanes != NULL && k < queue->lanes->count; k++) {
            const struct mirror_cursor cursor = cursor_of(core, queue, &queue->lanes->at[k], 0);

            visit(&cursor, context);
        }
    }
}

/* Answers for the topic's queues, or for all queues if `topic` is 0. */
static void answer_topic(struct shard_core *core, struct ask_work *work, struct topic_id topic)
{
    const struct shard_state *state = &core->state;

    for (uint32_t i = shard_state_queue_index(state, topic, 0);
        i < state->queue_count && !work->answer.failed; i++) {
        const struct shard_queue *queue = state->queues[i];

        if (topic.value != 0 && queue->topic.value != topic.value)
            break;
        if (topic.value == 0 && mirror_queue_is_hidden(queue->topic, queue->queue))
            continue;
        for (uint32_t k = 0; queue->lanes != NULL && k < queue->lanes->count; k++) {
            const struct mirror_cursor cursor =
                cursor_of(core, queue, &queue->lanes->at[k], work->shard_number);

            answer_put(work, &cursor);
        }
    }
}

enum status core_ask_mirror_cursors(struct shard_core *core, struct ask_work *work)
{
    struct reader in = { work->request };
    struct topic_id topic = { 0 };

    if (shard_core_format(core) < FORMAT_MIRROR)
        return STATUS_VERSION;
    if (reader_left(&in) % sizeof(topic.value) != 0)
        return STATUS_INVALID;
    if (reader_left(&in) == 0)
        answer_topic(core, work, topic);
    while (reader_left(&in) > 0) {
        TRY(reader_u64_le(&in, &topic.value));
        if (topic.value != 0)
            answer_topic(core, work, topic);
    }
    return STATUS_OK;
}

/* ---- reports --------------------------------------------------------------------------------- */

enum status core_ask_mirror_report(struct shard_core *core, struct ask_work *work)
{
    struct reader in = { work->request };
    struct mirror_runner runner;
    struct mirror_report report;

    if (shard_core_format(core) < FORMAT_MIRROR)
        return STATUS_VERSION;
    TRY(reader_copy(&in, &runner, sizeof(runner)));
    if (reader_left(&in) % sizeof(report) != 0)
        return STATUS_INVALID;
    while (reader_left(&in) > 0) {
        TRY(reader_copy(&in, &report, sizeof(report)));
        struct lane *lane =
            report.lane.shard == work->shard_number ? core_mirror_lane(core, &report.lane) : NULL;

        if (lane == NULL)
            continue;
        if (core_mirror_is_leased(core, lane, &runner)) {
            core_mirror_answer(core, work, &report.lane);
            continue;
        }
        core_mirror_lease(core, lane, &runner);
        if (runner.name[0] == 0) /* the runner is ending, and the next one need not wait */
            lane->runner = (struct mirror_runner){ 0 };
        lane->reported_ms = core->now_ms;
        lane->source_end = report.source_end;
        lane->lag_ms = report.lag_ms;
    }
    work->needs_no_proof = true; /* nothing of a report is in the log */
    return STATUS_OK;
}
