/* See shard_life.h. */
#include "compute/shard/shard_life.h"

#include "base/assert.h"
#include "compute/shard/core/core_dispatch.h"
#include "compute/shard/core/ops/core_interest.h"
#include "compute/shard/shard_loss.h"
#include "compute/shard/shard_private.h"
#include "compute/shard/standby_private.h"

#define RELEASE_MS_MAX 3000u
#define LOAD_BYTES_MAX (256u << 10) /* packed */
#define LOAD_SHARE     16 /* more than the cache keeps of what was loaded is loaded in vain */
#define RING_BYTES_MIN (1u << 20) /* of blocks that a slow replica lacks */
#define RING_BYTES_MAX (16u << 20)

static const struct sm_state shard_states[] = {
    [SHARD_ACQUIRING] = { "acquiring", SM_TO(SHARD_FENCING) | SM_TO(SHARD_REPLAYING) |
                                           SM_TO(SHARD_RELEASING) | SM_TO(SHARD_OVER) },
    [SHARD_FENCING] = { "fencing",
        SM_TO(SHARD_REPLAYING) | SM_TO(SHARD_RELEASING) | SM_TO(SHARD_OVER) },
    [SHARD_REPLAYING] = { "replaying",
        SM_TO(SHARD_OPENING) | SM_TO(SHARD_RELEASING) | SM_TO(SHARD_OVER) },
    [SHARD_OPENING] = { "opening",
        SM_TO(SHARD_SERVING) | SM_TO(SHARD_RELEASING) | SM_TO(SHARD_OVER) },
    [SHARD_SERVING] = { "serving",
        SM_TO(SHARD_ROLLING) | SM_TO(SHARD_SEALING) | SM_TO(SHARD_OVER) },
    [SHARD_ROLLING] = { "rolling",
        SM_TO(SHARD_SERVING) | SM_TO(SHARD_SEALING) | SM_TO(SHARD_OVER) },
    [SHARD_SEALING] = { "sealing", SM_TO(SHARD_RELEASING) | SM_TO(SHARD_OVER) },
    [SHARD_RELEASING] = { "releasing", SM_TO(SHARD_OVER) },
    [SHARD_OVER] = { "over", 0 },
};

static unsigned long long id_of(const struct shard *shard)
{
    return (unsigned long long)shard->options.id.value;
}

void shard_life_over(struct shard *shard, enum status reason)
{
    if (shard->sm.now == SHARD_OVER)
        return;
    if (shard->life.opened_ns != 0 || shard_is_told(shard->options.alike_count))
        LOG_EVENT(shard->env, LOG_INFO, "shard.over", "shard=%llu epoch=%llu state=%s reason=%s",
            id_of(shard), (unsigned long long)shard->epoch, sm_name(&shard->sm),
            status_name(reason));
    sm_move(&shard->sm, SHARD_OVER);
    shard_op_fail_all(shard);
    shard_turn_later(shard);
    if (!shard->is_closing && shard->options.on_deposed != NULL)
        shard->options.on_deposed(shard, reason, shard->options.context);
}

void shard_command(struct shard *shard, struct log_command *op, const struct meta_command *command,
    log_command_cb done)
{
    op->command = *command;
    op->command.owner = shard->options.owner;
    op->command.shard = shard->options.id;
    op->command.epoch = shard->epoch;
    op->done = done;
    log_command_submit(op);
}

/* A refusal by meta or storage that names a later epoch, or whatever else it was. */
static enum status reason_of(enum status status)
{
    bool is_deposed = status == STATUS_FENCED || status == STATUS_COLLISION ||
                      status == STATUS_NOT_OWNER || status == STATUS_CONFLICT;

    return is_deposed ? STATUS_DEPOSED : status;
}

/* ---- the log's callbacks ------------------------------------------------------------- */

static void on_log_full(struct shard_log *log, bool is_full)
{
    (void)is_full; /* it is not the only reason */
    shard_retention_count(CONTAINER_OF(log, struct shard, log));
}

static void on_log_trouble(struct shard_log *log)
{
    if (BUG(log->options.env, degraded_to_one_copy))
        log->tail.ack_quorum = 1;
    shard_turn_later(CONTAINER_OF(log, struct shard, log));
}

static void on_round_ready(struct append_member *member)
{
    shard_turn_later(CONTAINER_OF(member, struct shard, log.member));
}

static void on_log_over(struct shard_log *log, enum status reason)
{
    shard_life_over(CONTAINER_OF(log, struct shard, log), reason);
}

static void on_log_idle(struct shard_log *log)
{
    struct shard *shard = CONTAINER_OF(log, struct shard, log);

    shard->life.is_log_idle = true;
    shard_turn_later(shard);
}

/* ---- serving ------------------------------------------------------------------------- */

static void serve(struct shard *shard)
{
    shard->life.opened_ns = env_now_ns(shard->env);
    sm_move(&shard->sm, SHARD_SERVING);
    core_dispatch_start(&shard->core, shard->life.end);
    shard_core_own(&shard->core, shard->epoch, shard->options.owner_name);
    shard->log.checkpoint = shard->life.replay.checkpoint;
    shard_core_time(&shard->core, shard_time_ms(shard));
    shard_core_keep(&shard->core, env_now_ns(shard->env));
    /* As in a release, a wake without messages writes nothing: it would ask for the next one. */
    if (FORMAT_IS_MADE_UP && shard_core_format(&shard->core) == FORMAT_LAST &&
        (shard->core.slept_to_ms == 0 || shard_state_has_messages(&shard->core.state, UINT64_MAX)))
        (void)shard_core_barrier(&shard->core); /* in every log a record of the made-up version */
    shard_roll_opened(shard);
    shard_retention_serve(shard);
    do /* what expired while it slept is gone before a send renews it, or a receive gets it */
        shard_lite_sweep(shard);
    while (shard->is_lite_due);
    LOG_EVENT(shard->env, LOG_INFO, "shard.serving",
        "shard=%llu epoch=%llu position=%llu acquire_us=%llu fence_us=%llu replay_us=%llu "
        "open_us=%llu blocks=%llu raw_bytes=%llu queues=%u standby_position=%llu",
        id_of(shard), (unsigned long long)shard->epoch, (unsigned long long)shard->life.end,
        (unsigned long long)(shard->life.acquired_ns - shard->life.started_ns) / 1000,
        (unsigned long long)(shard->life.fenced_ns - shard->life.acquired_ns) / 1000,
        (unsigned long long)(shard->life.replayed_ns - shard->life.fenced_ns) / 1000,
        (unsigned long long)(shard->life.opened_ns - shard->life.replayed_ns) / 1000,
        (unsigned long long)shard->life.replay.block_count,
        (unsigned long long)shard->life.replay.raw_bytes, shard->core.state.queue_count,
        (unsigned long long)shard->life.replay.resumed_at);
    shard_turn_later(shard);
    if (shard->options.on_serving != NULL)
        shard->options.on_serving(shard, shard->options.context);
}

/* ---- opening ------------------------------------------------------------------------- */

enum status shard_life_rows(struct shard *shard, const struct meta_answer *answer)
{
    struct reader rows = answer->rows;

    shard->life.has_open_row = false;
    for (uint32_t i = 0; i < answer->row_count; i++) {
        struct meta_row row;

        TRY(meta_row_decode(&rows, &row));
        if (row.table == META_TABLE_SHARD && row.shard.id.value == shard->options.id.value) {
            if (shard->epoch == 0)
                shard->epoch = row.shard.epoch;
            if (row.shard.epoch != shard->epoch)
                return STATUS_FENCED; /* an older request's answer: acquired again since */
            if (row.shard.trim != shard->retention.row_trim)
                shard->retention.meta_trim = shard->retention.row_trim = row.shard.trim;
            shard->core.slept_to_ms = row.shard.sleep.kept_ms;
        }
        if (row.table != META_TABLE_SEGMENT ||
            row.segment.id.shard.value != shard->options.id.value)
            continue;
        TRY(segment_map_put(&shard->segments, &row.segment));
        if (row.segment.state != META_SEGMENT_OPEN)
            continue;
        shard->life.has_open_row = true;
        shard->open_row = row.segment;
    }
    return STATUS_OK;
}

uint64_t shard_life_ring_bytes(const struct shard *shard)
{
    uint64_t bytes = shard->core.limits.cache_bytes_max / 2;

    return u64_max(RING_BYTES_MIN, u64_min(bytes, RING_BYTES_MAX));
}

static void on_opened(struct log_command *op)
{
    struct shard *shard = CONTAINER_OF(op, struct shard, command);
    enum status status = op->status;

    shard_turn_later(shard);
    if (shard->is_closing || shard->sm.now == SHARD_OVER)
        return;
    if (status == STATUS_OK)
        status = shard_life_rows(shard, op->answer);
    if (status == STATUS_OK &&
        (!shard->life.has_open_row || shard->open_row.id.epoch != shard->epoch))
        status = STATUS_CORRUPT; /* nothing of ours was opened */
    if (status == STATUS_OK && shard->open_row.base != shard->life.end)
        status = STATUS_CORRUPT; /* not behind what was replayed */
    if (status != STATUS_OK) {
        shard_life_over(shard, reason_of(status));
        return;
    }
    shard->is_log_on = true;
    struct shard_log_options options = { .env = shard->env,
        .link = shard->options.link,
        .owner = shard->options.owner,
        .ack_quorum = shard->options.ack_quorum,
        .compress_inline_bytes = shard->core.limits.compress_inline_bytes,
        .segment_bytes = shard->core.limits.segment_bytes_max,
        .ring_bytes_max = shard_life_ring_bytes(shard),
        .on_durable = shard_on_durable,
        .on_full = on_log_full,
        .on_trouble = on_log_trouble,
        .on_over = on_log_over,
        .on_idle = on_log_idle };
    shard_log_init(&shard->log, &options);
    shard->log.member.on_ready = on_round_ready;
    shard_log_open(&shard->log, &shard->open_row);
    serve(shard);
}

/* The last segment holds nothing, and is of an earlier epoch: a roll that names its set takes its
 * place, so that owners that come and go add none. */
static void take_place(const struct shard *shard, struct meta_roll *roll)
{
    const struct log_segment *last = segment_map_last(&shard->segments);

    if (shard_core_format(&shard->core) < 2 || last == NULL || last->row.base != shard->life.end ||
        last->row.id.epoch >= shard->epoch)
        return;
    roll->replica_count = last->row.replica_count;
    memcpy(roll->replicas, last->row.replicas, sizeof(roll->replicas));
}

/* Seals the segment that was open, where the replay ended, and opens the next. */
static void open_next(struct shard *shard)
{
    struct meta_roll roll = {
        .segment = { .shard = shard->options.id }, .epoch = shard->epoch, .open_next = true
    };

    sm_move(&shard->sm, SHARD_OPENING);
    shard_retention_start(shard);
    if (shard->life.has_open_segment) {
        roll.segment = shard->open_row.id;
        roll.length = shard->life.end - shard->open_row.base;
    }
    take_place(shard, &roll);
    shard_command(shard, &shard->command,
        &(struct meta_command){ .type = META_SEGMENT_ROLL, .roll = roll }, on_opened);
}

/* ---- replaying ------------------------------------------------------------------------ */

/* It goes on without blocks that were given up. */
static void pass_gaps(struct shard *shard)
{
    shard->core.state.has_gap = false; /* what is written from here on fits */
    shard->checkpoint.is_wanted = true;    /* so that the next owner begins behind the gap */
    LOG_EVENT(shard->env, LOG_ERROR, "data.given_up", "shard=%llu epoch=%llu blocks=%llu",
        (unsigned long long)shard->options.id.value, (unsigned long long)shard->epoch,
        (unsigned long long)shard->life.replay.gap_count);
}

static void on_replayed(struct log_replay *replay)
{
    struct shard *shard = CONTAINER_OF(replay, struct shard, life.replay);

    shard->life.is_replaying = false;
    shard_turn_later(shard);
    if (shard->is_closing || shard->sm.now == SHARD_OVER)
        return;
    if (replay->loss_count > 0)
        shard_loss_of_replay(&shard->options, replay, &shard->life.report);
    if (replay->status != STATUS_OK) {
        if (!replay->is_quiet)
            LOG_EVENT(shard->env, LOG_ERROR, "shard.replay_failed",
                "shard=%llu position=%llu status=%s%s", id_of(shard),
                (unsigned long long)replay->position, status_name(replay->status),
                replay->status == STATUS_VERSION
                    ? " look=\"a later version wrote it: start that version here\""
                    : "");
        shard_life_over(shard, replay->status);
        return;
    }
    if (BUG(shard->env, sent_ids_not_rebuilt))
        sent_ids_deinit(&shard->core.state.ids, shard->env->mem);
    shard->life.replayed_ns = env_now_ns(shard->env);
    if (replay->gap_count > 0)
        pass_gaps(shard);
    open_next(shard);
}

/* Before the next segment opens: what cannot be replayed makes none, however often it is tried. The
 * one that is still open is read up to where the fence's answers end it. */
static void replay(struct shard *shard, uint64_t end)
{
    sm_move(&shard->sm, SHARD_REPLAYING);
    shard->life.fenced_ns = env_now_ns(shard->env);
    shard->life.end = end;
    shard->life.is_replaying = true;
    shard->life.replay.env = shard->env;
    shard->life.replay.link = shard->options.link;
    shard->life.replay.segments = &shard->segments;
    shard->life.replay.core = &shard->core;
    shard->life.replay.inline_bytes = shard->core.limits.compress_inline_bytes;
    shard->life.replay.end = shard->life.end;
    shard->life.replay.is_quiet = !shard_is_told(shard->options.alike_count);
    shard->life.replay.done = on_replayed;
    log_replay_submit(&shard->life.replay);
}

/* ---- fencing -------------------------------------------------------------------------- */

static void on_fenced(struct log_fence *fence)
{
    struct shard *shard = CONTAINER_OF(fence, struct shard, life.fence);

    shard->life.is_fencing = false;
    shard_turn_later(shard);
    if (shard->is_closing || shard->sm.now == SHARD_OVER)
        return;
    if (fence->status == STATUS_CORRUPT)
        shard_loss_of_fence(fence, &shard->life.report);
    if (fence->status != STATUS_OK)
        shard_life_over(shard, reason_of(fence->status));
    else
        replay(shard, shard->open_row.base + fence->length);
}

static void on_acquired(struct log_command *op)
{
    struct shard *shard = CONTAINER_OF(op, struct shard, command);
    enum status status = op->status;

    shard_turn_later(shard);
    if (shard->sm.now == SHARD_OVER)
        return;
    if (status == STATUS_OK)
        status = shard_life_rows(shard, op->answer);
    if (shard->is_closing) /* it has to know the epoch that it gives back */
        return;
    if (status == STATUS_OK && shard->epoch == 0)
        status = STATUS_CORRUPT; /* no row of the shard in the answer */
    if (status != STATUS_OK) {
        shard_life_over(shard, reason_of(status));
        return;
    }
    shard->life.acquired_ns = env_now_ns(shard->env);
    shard->life.has_open_segment = shard->life.has_open_row;
    if (!shard->life.has_open_row) {
        const struct log_segment *last = segment_map_last(&shard->segments);

        replay(
            shard, last == NULL ? shard->retention.meta_trim : last->row.base + last->row.length);
        return;
    }
    sm_move(&shard->sm, SHARD_FENCING);
    shard->life.is_fencing = true;
    shard->life.fence.env = shard->env;
    shard->life.fence.link = shard->options.link;
    shard->life.fence.owner = shard->options.owner;
    shard->life.fence.epoch = shard->epoch;
    shard->life.fence.ack_quorum = shard->options.ack_quorum;
    shard->life.fence.segment = shard->open_row;
    shard->life.fence.is_quiet = !shard_is_told(shard->options.alike_count);
    shard->life.fence.done = on_fenced;
    log_fence_submit(&shard->life.fence);
}

void shard_loss_report(const struct shard *shard, struct shard_report *out)
{
    *out = shard->life.report;
    if (shard_is_serving(shard))
        shard_loss_of_core(&shard->options, &shard->segments, &shard->core, out);
    else if (shard->life.is_fencing)
        shard_loss_of_fence(&shard->life.fence, out);
    else if (shard->life.is_replaying)
        shard_loss_of_read(&shard->life.replay, out);
    if (out->state == 0)
        out->state = SHARD_REPORT_OPENS;
    out->shard = shard->options.id;
    out->epoch = shard->epoch;
}

struct shard *shard_create(const struct shard_options *options)
{
    struct shard *shard = (struct shard *)mem_alloc(options->env->mem, sizeof(*shard));
    struct shard_limits limits = shard_core_limits(&options->limits);

    ASSERT(options->replica_count >= options->ack_quorum);
    shard->env = options->env;
    shard->options = *options;
    sm_init(&shard->sm, shard_states, ARRAY_COUNT(shard_states), SHARD_ACQUIRING);
    shard_core_init(&shard->core, options->env->mem, &limits);
    shard->core.bug = options->env->bug;
    shard->core.format = options->format;
    shard->core.drift_ms = options->drift_ms;
    shard->core.retention_ms = options->retention_ms;
    if (options->standby != NULL)
        standby_give(options->standby, &shard->core, &shard->life.replay.prefix);
    shard->options.standby = NULL;
    segment_map_init(&shard->segments, options->env->mem);
    shard->sleep.gauges.mem = options->env->mem;
    shard->command.env = shard->env;
    shard->command.meta = options->meta;
    log_command_init(&shard->command);
    shard->loads.bytes_max = (uint32_t)u64_min(LOAD_BYTES_MAX, limits.cache_bytes_max / LOAD_SHARE);
    shard->life.started_ns = env_now_ns(shard->env);
    shard_command(
        shard, &shard->command, &(struct meta_command){ .type = META_SHARD_ACQUIRE }, on_acquired);
    return shard;
}

/* ---- closing ------------------------------------------------------------------------- */

static void shard_destroy(struct shard *shard)
{
    struct env *env = shard->env;
    void (*closed)(void *context) = shard->life.closed;
    void *context = shard->life.closed_context;

    ASSERT(shard->sm.now == SHARD_OVER);
    for (uint32_t i = 0; i < ARRAY_COUNT(shard->ops.waiters); i++)
        ASSERT(shard->ops.waiters[i] == NULL);
    env_timer_stop(env, &shard->expiry);
    env_timer_stop(env, &shard->ops.rest);
    env_timer_stop(env, &shard->measure);
    env_timer_stop(env, &shard->linger.timer);
    env_timer_stop(env, &shard->life.close_timer);
    core_interest_forget(&shard->core);
    shard_load_deinit_all(shard);
    shard_unread_deinit(shard);
    if (shard->is_log_on)
        shard_log_deinit(&shard->log);
    core_dispatch_deinit(&shard->core);
    segment_map_deinit(&shard->segments);
    bill_buffer_free(&shard->sleep.gauges);
    mem_free(env->mem, shard);
    if (closed != NULL)
        closed(context);
}

static void on_released(struct log_command *op)
{
    struct shard *shard = CONTAINER_OF(op, struct shard, command);

    LOG_EVENT(shard->env, LOG_INFO, "shard.released", "shard=%llu epoch=%llu status=%s",
        id_of(shard), (unsigned long long)shard->epoch, status_name(op->status));
    shard_turn_later(shard); /* it may be over already, and closing waits for this answer */
    shard_life_over(shard, STATUS_CANCELLED);
}

static void release(struct shard *shard)
{
    struct meta_command command = { .type = META_SHARD_RELEASE };

    if (shard_sleep_tell(shard, &command.row.shard)) {
        command.type = META_SHARD_SLEEP;
        command.row.table = META_TABLE_SHARD;
    }
    sm_move(&shard->sm, SHARD_RELEASING);
    shard_command(shard, &shard->command, &command, on_released);
}

static void on_sealed(struct log_command *op)
{
    struct shard *shard = CONTAINER_OF(op, struct shard, command);

    shard_turn_later(shard);
    if (op->status != STATUS_OK || shard->sm.now != SHARD_SEALING) {
        shard_life_over(shard, reason_of(op->status));
        return;
    }
    release(shard);
}

/* All that was decided is durable and told: seal there. */
static void seal_step(struct shard *shard)
{
    if (shard->life.is_abandoned && !shard_log_is_settled(&shard->log) &&
        log_command_is_idle(&shard->command)) {
        shard->sleep.is_asleep = false; /* only a sealed log can sleep */
        release(shard);
        return;
    }
    if (shard->core.open != NULL || shard->log.unsent != NULL ||
        !shard_log_is_settled(&shard->log) || !log_command_is_idle(&shard->command))
        return;
    shard_log_hold(&shard->log, true);
    shard_roll_submit(shard, false, on_sealed);
}

static void on_close_timer(struct env_timer *timer)
{
    struct shard *shard = CONTAINER_OF(timer, struct shard, life.close_timer);

    if (shard->sm.now == SHARD_OVER)
        return;
    LOG_EVENT(shard->env, LOG_WARN, "shard.release_given_up", "shard=%llu state=%s", id_of(shard),
        sm_name(&shard->sm));
    log_command_cancel(&shard->command);
    shard_life_over(shard, STATUS_CANCELLED);
}

/* No roll and no trim begins any more; false: one is still in flight. */
static bool stop_upkeep(struct shard *shard)
{
    bool is_idle = shard_load_stop_all(shard, true);

    env_timer_stop(shard->env, &shard->timers.timer);
    shard_summary_stop(shard);
    is_idle &= shard_roll_stop(shard);
    return shard_retention_stop(shard) && is_idle;
}

/* Everything ends; what is in flight comes back first. */
static bool stop_all(struct shard *shard)
{
    bool is_idle = stop_upkeep(shard);

    log_command_cancel(&shard->command);
    env_timer_stop(shard->env, &shard->fetch.tick);
    is_idle &= shard_load_stop_all(shard, false);
    if (shard->life.is_fencing)
        log_fence_cancel(&shard->life.fence);
    shard->life.is_fencing = false;
    if (shard->life.is_replaying)
        log_replay_cancel(&shard->life.replay);
    if (shard->is_log_on && !shard->log.is_closing)
        shard_log_close(&shard->log);
    return is_idle && log_command_is_idle(&shard->command) && !shard->life.is_replaying &&
           (!shard->is_log_on || shard->life.is_log_idle);
}

/* Acquired, or about to be, and not serving yet: the epoch is given back as it is, a segment that
 * is open is the next owner's to recover. True: an answer of meta comes first. */
static bool give_back_step(struct shard *shard)
{
    if (!log_command_is_idle(&shard->command))
        return true; /* close_timer bounds it */
    if (shard->epoch == 0)
        return false;
    release(shard);
    return true;
}

bool shard_life_close_step(struct shard *shard)
{
    if (shard->life.is_release && shard->sm.now < SHARD_SERVING && give_back_step(shard))
        return false;
    bool gives_up_roll = shard->life.is_abandoned && !shard_log_is_settled(&shard->log);
    if (shard->sm.now == SHARD_ROLLING && shard->life.is_release && !gives_up_roll)
        return false; /* its answer first; close_timer bounds it */
    if ((shard->sm.now == SHARD_SERVING || shard->sm.now == SHARD_ROLLING) &&
        shard->life.is_release) {
        sm_move(&shard->sm, SHARD_SEALING);
        (void)stop_upkeep(shard);
    }
    if (shard->sm.now == SHARD_SEALING)
        seal_step(shard);
    if (shard->sm.now == SHARD_SEALING || shard->sm.now == SHARD_RELEASING)
        return false;
    if (shard->sm.now != SHARD_OVER)
        shard_life_over(shard, STATUS_CANCELLED);
    if (!stop_all(shard) || shard->ops.waiters[WAITER_FINISHED] != NULL || shard->is_turning)
        return false;
    shard_destroy(shard);
    return true;
}

void shard_abandon(struct shard *shard)
{
    shard->life.is_abandoned = true;
}

void shard_close(struct shard *shard, bool release, void (*closed)(void *context), void *context)
{
    ASSERT(!shard->is_closing);
    shard->is_closing = true;
    shard->life.is_release = release && shard->sm.now != SHARD_OVER;
    shard->life.closed = closed;
    shard->life.closed_context = context;
    core_interest_forget(&shard->core);
    if (shard->life.is_release)
        env_timer_after_ms(shard->env, &shard->life.close_timer, RELEASE_MS_MAX, on_close_timer);
    shard_turn_later(shard);
}
