/* Operations, turns and answers of one shard. An operation is decided at once (its records are in
 * the open block when submit returns), answered when its block is durable, told from the loop. */
#include "compute/shard/shard_private.h"

#include "base/assert.h"
#include "base/list.h"
#include "compute/shard/core/core_send.h"

#define HINT_ROUNDS_MAX 6u /* a poll that was told asks other shards first, perhaps */

struct shard *shard_create(const struct shard_options *options)
{
    return shard_life_create(options);
}

void shard_close(struct shard *shard, bool release, void (*closed)(void *context), void *context)
{
    shard_life_close(shard, release, closed, context);
}

bool shard_is_serving(const struct shard *shard)
{
    return !shard->is_closing && (shard->sm.now == SHARD_SERVING || shard->sm.now == SHARD_ROLLING);
}

void shard_retain(struct shard *shard, uint64_t retention_ms)
{
    shard->options.retention_ms = shard->core.retention_ms = retention_ms;
}

void shard_cache(struct shard *shard, uint64_t bytes_max)
{
    shard->core.limits.cache_bytes_max = bytes_max;
    block_cache_limit(&shard->core.cache, bytes_max);
    shard->log.options.ring_bytes_max = shard_life_ring_bytes(shard);
}

uint64_t shard_state_bytes(struct shard *shard)
{
    return shard_state_memory(&shard->core.state);
}

void shard_restrict(struct shard *shard, enum shard_restriction restriction)
{
    bool is_eased = restriction < shard->core.restriction;

    shard->core.restriction = restriction;
    if (!is_eased || !shard_can_decide(shard))
        return;
    core_interest_look_again(&shard->core);
    shard_turn_later(shard);
}

bool shard_can_decide(const struct shard *shard)
{
    return shard_is_serving(shard);
}

uint64_t shard_time_ms(struct shard *shard)
{
    return shard->options.time(shard->options.time_context);
}

/* A log that is ahead of cluster time by more than clocks drift has the time of clocks that were
 * wrong together, and of which a person has said so since. */
static void set_back(struct shard *shard)
{
    uint64_t before_ms = shard->core.now_ms;

    if (shard->sm.now != SHARD_SERVING || shard->is_closing || !shard_core_set_back(&shard->core))
        return;
    for (uint32_t i = 0; i < shard->segments.count; i++)
        shard->segments.segments[i].last_time_ms =
            u64_min(shard->segments.segments[i].last_time_ms, shard->core.now_ms);
    shard->segment_ms = u64_min(shard->segment_ms, shard->core.now_ms);
    shard->expiry_at_ms = 0;
    shard_turn_later(shard);
    LOG_EVENT(shard->env, LOG_WARN, "shard.time_set_back", "shard=%llu by_ms=%llu",
        (unsigned long long)shard->options.id.value,
        (unsigned long long)(before_ms - shard->core.now_ms));
}

static void look_at_time(struct shard *shard)
{
    shard_core_time(&shard->core, shard_time_ms(shard));
    set_back(shard);
    shard_core_keep(&shard->core, env_turn_ns(shard->env));
}

/* ---- waiters ------------------------------------------------------------------------- */

void shard_waiter_init(struct shard_waiter *waiter, enum shard_waiter_kind kind)
{
    *waiter = (struct shard_waiter){ .kind = (uint8_t)kind, .state = WAITER_NOWHERE };
}

static void waiter_finish(struct shard *shard, struct shard_waiter *waiter, enum status status)
{
    ASSERT(waiter->state == WAITER_NOWHERE);
    waiter->status = status;
    waiter->state = WAITER_FINISHED;
    DL_APPEND(shard->finished, waiter);
    shard_turn_later(shard);
}

static void waiter_append(struct shard *shard, struct shard_waiter *waiter)
{
    ASSERT(waiter->state == WAITER_NOWHERE);
    waiter->state = WAITER_APPENDED;
    DL_APPEND(shard->appended, waiter);
    shard_turn_later(shard);
}

static void receive_tell(struct shard_receive *op, enum status status)
{
    struct receive_work *work = op->work;
    struct shard *shard = op->head.shard;

    op->messages = NULL;
    op->message_count = 0;
    op->epoch = shard->epoch;
    if (status == STATUS_OK &&
        shard_core_time_at(&shard->core, shard_time_ms(shard)) >= work->visible_at_ms)
        status = STATUS_NOT_FOUND; /* it took too long: they are visible again */
    if (status == STATUS_OK)
        status = core_receive_answer(work);
    if (status != STATUS_OK) {
        op->messages = NULL;
        op->message_count = 0;
    }
    op->head.status = status;
    op->work = NULL;
    op->head.done(&op->head);
    if (work != NULL) {
        core_receive_deinit(work);
        mem_free(shard->env->mem, work);
    }
}

/* The last touch of the operation. */
static void waiter_tell(struct shard_waiter *waiter, enum status status)
{
    struct shard_op *op = CONTAINER_OF(waiter, struct shard_op, wait);

    waiter->state = WAITER_NOWHERE;
    switch ((enum shard_waiter_kind)waiter->kind) {
    case WAITER_PLAIN:
        op->status = status;
        op->done(op);
        return;
    case WAITER_RECEIVE:
        receive_tell((struct shard_receive *)op, status);
        return;
    case WAITER_READ:
        waiter->tell(waiter, status);
        return;
    }
}

void shard_answer_durable(struct shard *shard, uint64_t durable)
{
    struct shard_waiter *waiter;

    while ((waiter = shard->appended) != NULL && waiter->position < durable) {
        DL_DELETE(shard->appended, waiter);
        waiter_tell(waiter, waiter->status);
    }
}

/* Only those that are finished now: what their callers submit comes in the next round. */
static void tell_finished(struct shard *shard)
{
    struct shard_waiter *last = shard->finished == NULL ? NULL : shard->finished->prev;
    struct shard_waiter *waiter;
    bool is_last = last == NULL;

    while (!is_last && (waiter = shard->finished) != NULL) {
        is_last = waiter == last;
        DL_DELETE(shard->finished, waiter);
        waiter_tell(waiter, waiter->status);
    }
}

void shard_fail_waiting(struct shard *shard)
{
    struct shard_waiter *waiter;
    struct receive_work *work;

    while ((waiter = shard->appended) != NULL) {
        DL_DELETE(shard->appended, waiter);
        waiter->state = WAITER_NOWHERE;
        waiter_finish(shard, waiter,
            BUG(shard->env, uncertain_called_failure) ? STATUS_NOT_OWNER : STATUS_DEPOSED);
    }
    while ((work = shard->loading) != NULL) {
        DL_DELETE(shard->loading, work);
        work->op->head.wait.state = WAITER_NOWHERE;
        waiter_finish(shard, &work->op->head.wait, STATUS_NOT_OWNER);
    }
    while ((work = shard->again) != NULL) {
        DL_DELETE(shard->again, work);
        work->op->head.wait.state = WAITER_NOWHERE;
        waiter_finish(shard, &work->op->head.wait, STATUS_NOT_OWNER);
    }
    shard_read_fail(shard);
}

/* ---- submit -------------------------------------------------------------------------- */

void shard_decided(struct shard *shard, struct shard_waiter *waiter, enum status status)
{
    bool is_early = BUG(shard->env, delivered_before_durable) && waiter->kind == WAITER_RECEIVE;

    if (status == STATUS_OK && !is_early)
        waiter_append(shard, waiter);
    else
        waiter_finish(shard, waiter, status);
}

void shard_decided_receipt(struct shard *shard, struct shard_waiter *waiter, enum status status)
{
    if ((status != STATUS_EXPIRED && status != STATUS_NOT_FOUND) ||
        BUG(shard->env, refused_unproven)) {
        shard_decided(shard, waiter, status);
        return;
    }
    waiter->position = shard_core_barrier(&shard->core);
    waiter->status = status;
    waiter_append(shard, waiter);
}

enum status shard_decide_unasked(struct shard *shard)
{
    if (!shard_can_decide(shard))
        return STATUS_NOT_OWNER;
    look_at_time(shard);
    return STATUS_OK;
}

enum status shard_decide_begin(struct shard *shard)
{
    shard->is_used = true;
    return shard_decide_unasked(shard);
}

void shard_send_submit(struct shard *shard, struct shard_send *op)
{
    enum status status = shard_decide_begin(shard);

    op->head.shard = shard;
    shard_waiter_init(&op->head.wait, WAITER_PLAIN);
    if (status == STATUS_OK)
        status = core_send(&shard->core, op);
    shard_decided(shard, &op->head.wait, status);
}

void shard_ack_submit(struct shard *shard, struct shard_ack *op)
{
    enum status status = shard_decide_begin(shard);

    op->head.shard = shard;
    shard_waiter_init(&op->head.wait, WAITER_PLAIN);
    if (status == STATUS_OK)
        status = core_ack(&shard->core, op);
    shard_decided_receipt(shard, &op->head.wait, status);
}

void shard_invisible_submit(struct shard *shard, struct shard_invisible *op)
{
    enum status status = shard_decide_begin(shard);

    op->head.shard = shard;
    shard_waiter_init(&op->head.wait, WAITER_PLAIN);
    if (status == STATUS_OK)
        status = core_ack_invisible(&shard->core, op);
    shard_decided_receipt(shard, &op->head.wait, status);
}

void shard_query_submit(struct shard *shard, struct shard_query *op)
{
    shard_read_query(shard, op);
}

void shard_offset_set_submit(struct shard *shard, struct shard_offset_set *op)
{
    shard_read_set(shard, op);
}

void shard_pull_submit(struct shard *shard, struct shard_pull *op)
{
    shard_read_pull(shard, op);
}

void shard_pull_cancel(struct shard_pull *op)
{
    shard_read_pull_cancel(op);
}

void shard_dead_submit(struct shard *shard, struct shard_dead *op)
{
    shard_read_dead(shard, op);
}

void shard_clients_seen(struct shard *shard, const struct shard_clients *clients)
{
    shard_read_clients(shard, clients);
}

void shard_client_gone(struct shard *shard, const struct shard_clients *clients)
{
    shard_read_client_gone(shard, clients);
}

void shard_each_known(struct shard *shard,
    void (*visit)(struct topic_id topic, struct group_id group, void *context), void *context)
{
    shard_read_each_known(shard, visit, context);
}

void shard_forget(struct shard *shard, struct topic_id topic, struct group_id group)
{
    shard_read_forget(shard, topic, group);
}

void shard_load_next(struct shard *shard)
{
    if (shard->has_wanted && shard_core_block(&shard->core, shard->wanted) != NULL)
        shard->has_wanted = false;
    const struct shard_load *load = shard->loads;
    while (load != NULL && load->position == UINT64_MAX)
        load = load->next;
    bool is_wanted = shard->loading != NULL || load != NULL || shard->has_wanted;

    if (!is_wanted || !log_reader_is_idle(&shard->reader) || shard->is_closing)
        return;
    if (shard->loading != NULL) {
        shard->reader.position = shard->loading->load_position;
    } else if (load != NULL) {
        shard->reader.position = load->position;
    } else {
        shard->reader.position = shard->wanted;
        shard->has_wanted = false;
    }
    shard->reader.is_quiet = !shard_is_told(shard->unreadable_count);
    log_reader_read(&shard->reader);
}

static void receive_try(struct shard *shard, struct receive_work *work)
{
    struct shard_waiter *waiter = &work->op->head.wait;
    enum status status = core_receive(&shard->core, work);

    waiter->state = WAITER_NOWHERE;
    if (status == STATUS_OK && work->load_position != RECEIVE_NO_POSITION) {
        shard->wanted = work->load_position;
        shard->has_wanted = true;
        shard_load_next(shard);
    }
    if (status != STATUS_AGAIN) {
        shard_decided(shard, waiter, status);
        return;
    }
    waiter->state = WAITER_LOADING;
    if (work->load_position == RECEIVE_NO_POSITION) {
        DL_APPEND(shard->again, work);
    } else {
        DL_APPEND(shard->loading, work);
        shard_load_next(shard);
    }
    shard_turn_later(shard); /* a start or a skip may have been written */
}

void shard_receive_submit(struct shard *shard, struct shard_receive *op)
{
    enum status status = shard_decide_begin(shard);

    op->head.shard = shard;
    op->work = NULL;
    shard_waiter_init(&op->head.wait, WAITER_RECEIVE);
    shard->hint_rounds = 0; /* who was told has come */
    if (status != STATUS_OK) {
        waiter_finish(shard, &op->head.wait, status);
        return;
    }
    op->work = (struct receive_work *)mem_alloc(shard->env->mem, sizeof(struct receive_work));
    core_receive_init(op->work, op, shard->env->mem);
    receive_try(shard, op->work);
}

void shard_receive_cancel(struct shard_receive *op)
{
    struct receive_work *work = op->work;
    struct shard *shard = op->head.shard;

    if (work == NULL || work->is_cancelled)
        return;
    work->is_cancelled = true;
    if (op->head.wait.state == WAITER_LOADING) {
        if (work->load_position == RECEIVE_NO_POSITION)
            DL_DELETE(shard->again, work);
        else
            DL_DELETE(shard->loading, work);
        op->head.wait.state = WAITER_NOWHERE;
        waiter_finish(shard, &op->head.wait, STATUS_CANCELLED);
        core_interest_offer(&shard->core, op->topic, op->group);
    } else if (op->head.wait.state == WAITER_APPENDED && shard_can_decide(shard)) {
        look_at_time(shard);
        core_receive_give_back(&shard->core, work);
        shard_turn_later(shard);
    }
}

void shard_interest_add(struct shard *shard, struct shard_interest *interest)
{
    interest->shard = shard;
    shard->is_used = true;
    look_at_time(shard);
    core_interest_add(&shard->core, interest);
    shard_turn_later(shard);
}

void shard_interest_remove(struct shard_interest *interest)
{
    if (interest->shard == NULL)
        return;
    core_interest_remove(&interest->shard->core, interest);
    if (interest->shard->core.firing != NULL)
        shard_turn_later(interest->shard);
}

/* ---- loads --------------------------------------------------------------------------- */

/* Last to first: what somebody waits for is the newest in the cache, and stays. */
static void cache_loaded(struct shard *shard, struct log_reader *reader)
{
    shard->unreadable_count = 0;
    for (uint32_t i = reader->count; i-- > 0;) {
        struct block_unpacked *unpacked = &reader->blocks[i];
        struct raw_block *block;
        uint8_t *raw = unpacked->raw;

        unpacked->raw = NULL;
        if (raw_block_load(shard->env->mem, reader->position + i, raw, unpacked->header.raw_bytes,
                unpacked->header.record_count, &block) != STATUS_OK) {
            LOG_EVENT(shard->env, LOG_ERROR, "block.corrupt", "shard=%llu position=%llu",
                (unsigned long long)shard->options.id.value,
                (unsigned long long)(reader->position + i));
            core_receive_unreadable(&shard->core, reader->position + i, STATUS_CORRUPT);
            continue;
        }
        block_cache_add(&shard->core.cache, block, true);
        raw_block_unref(block);
    }
}

void shard_on_loaded(struct log_reader *reader)
{
    struct shard *shard = (struct shard *)reader->context;
    struct receive_work *work, *next, *ready = NULL;

    if (reader->status == STATUS_OK)
        cache_loaded(shard, reader);
    else if (reader->status != STATUS_NOT_FOUND || reader->position >= shard->core.state.trim)
        shard_loss_unreadable(shard, reader->position, reader->status);
    DL_FOREACH_SAFE(shard->loading, work, next)
    {
        if (work->load_position < reader->position ||
            work->load_position >= reader->position + u64_max(reader->count, 1))
            continue;
        DL_DELETE(shard->loading, work);
        DL_APPEND(ready, work);
    }
    DL_FOREACH_SAFE(ready, work, next)
    {
        DL_DELETE(ready, work);
        work->op->head.wait.state = WAITER_NOWHERE;
        if (shard_decide_begin(shard) == STATUS_OK)
            receive_try(shard, work);
        else
            waiter_finish(shard, &work->op->head.wait, STATUS_NOT_OWNER);
    }
    shard_read_loaded(shard, reader->position, u64_max(reader->count, 1));
    shard_load_next(shard);
    shard_turn_later(shard);
}

/* ---- turns --------------------------------------------------------------------------- */

static void fire_hints(struct shard *shard)
{
    struct shard_interest *interest;

    while ((interest = core_interest_take(&shard->core)) != NULL) {
        shard->hint_rounds = HINT_ROUNDS_MAX;
        interest->ready(interest); /* gone after it */
    }
}

static void try_again(struct shard *shard)
{
    struct receive_work *work, *list = shard->again;

    shard->again = NULL;
    while ((work = list) != NULL) {
        DL_DELETE(list, work);
        work->op->head.wait.state = WAITER_NOWHERE;
        if (shard_decide_begin(shard) == STATUS_OK)
            receive_try(shard, work);
        else
            waiter_finish(shard, &work->op->head.wait, STATUS_NOT_OWNER);
    }
}

/* Closed blocks go to the log. The open one closes when no small one is on its way, in step with
 * the node's other shards. */
static void flush(struct shard *shard)
{
    struct raw_block *block;

    if (!shard->is_log_on || shard->log.is_over)
        return;
    const struct raw_block *open = shard->core.open;

    if (append_rounds_has_place(&shard->log.member) &&
        (open == NULL ||
            storage_link_may_close(shard->options.link, &shard->log.member, open->record_count))) {
        if (shard_can_decide(shard))
            shard_keep_before_close(shard);
        shard_core_close(&shard->core);
    }
    while ((block = shard_core_take(&shard->core)) != NULL)
        shard_log_push(&shard->log, block);
}

static void on_expiry(struct env_timer *timer)
{
    struct shard *shard = CONTAINER_OF(timer, struct shard, expiry);

    shard->expiry_at_ms = 0;
    look_at_time(shard);
    core_interest_on_time(&shard->core);
    shard_turn_later(shard);
}

static void arm_expiry(struct shard *shard)
{
    uint64_t at_ms = shard_can_decide(shard) ? shard_core_wake_at_ms(&shard->core) : UINT64_MAX;

    if (at_ms == UINT64_MAX || at_ms == shard->expiry_at_ms)
        return;
    uint64_t now_ms = shard_core_time_at(&shard->core, shard_time_ms(shard));
    shard->expiry_at_ms = at_ms;
    env_timer_after_ms(shard->env, &shard->expiry, at_ms > now_ms ? at_ms - now_ms : 0, on_expiry);
}

static void on_turn(struct env_req *req)
{
    struct shard *shard = CONTAINER_OF(req, struct shard, turn);

    shard->is_turning = false;
    tell_finished(shard);
    try_again(shard);
    shard_read_turn(shard);
    fire_hints(shard);
    if (shard->hint_rounds > 0 && shard_can_decide(shard)) {
        shard->hint_rounds--;
        shard_turn_later(shard);
        return;
    }
    flush(shard);
    arm_expiry(shard);
    shard_keep_step(shard);
    if (shard->finished != NULL || shard->again != NULL || shard->core.firing != NULL)
        shard_turn_later(shard);
    if (shard->is_closing && !shard->is_turning)
        (void)shard_life_close_step(shard); /* the shard may be gone */
}

void shard_turn_later(struct shard *shard)
{
    if (shard->is_turning)
        return;
    shard->is_turning = true;
    env_defer(shard->env, &shard->turn, on_turn);
}

void shard_figures(const struct shard *shard, struct shard_figures *out)
{
    *out = (struct shard_figures){ .epoch = shard->epoch,
        .lac = shard->log.durable,
        .pending_bytes = shard->core.pending_bytes,
        .message_count = shard->core.message_count,
        .delivery_count = shard->core.delivery_count,
        .ack_count = shard->core.ack_count,
        .duplicate_count = shard->core.duplicate_count,
        .dead_count = shard->core.dead_count,
        .renew_count = shard->core.renew_count,
        .block_count = shard->log.block_count,
        .raw_bytes = shard->log.raw_bytes,
        .payload_bytes = shard->log.payload_bytes,
        .replay_ns = shard->replayed_ns - shard->fenced_ns,
        .acquire_ns = shard->fenced_ns - shard->started_ns,
        .state = sm_name(&shard->sm) };
}
