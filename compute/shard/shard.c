/* The way of an operation through its shard, from submit to done:
 *
 *   submit -> op_step -> the core decides: its records are in the open block when submit returns
 *                |-> APPENDED  for that block to be durable -> shard_on_durable -> op_tell
 *                |     '-> PACED  a receive or pull of old messages, for its turn  -> op_tell
 *                |-> FINISHED  for the next turn: refused, or nothing to write  -> op_tell
 *                |-> LOADING   for a block that is in no memory, or for a turn  -> op_step
 *                '-> PARKED    a pull, for messages                             -> op_step
 *
 * A turn (on_turn) tells what is finished, wakes parked polls and gives blocks to the log. */
#include "compute/shard/shard_private.h"

#include "base/assert.h"
#include "base/list.h"
#include "base/prefetch.h"
#include "compute/shard/core/admin/core_ask.h"
#include "compute/shard/core/classic/core_park.h"
#include "compute/shard/core/classic/core_use.h"
#include "compute/shard/core/ops/core_filter.h"
#include "compute/shard/core/admin/core_group.h"
#include "compute/shard/core/custody/core_stale.h"
#include "compute/shard/core/ops/core_lite.h"
#include "compute/shard/core/ops/core_read.h"
#include "compute/shard/core/ops/core_renew.h"
#include "compute/shard/core/ops/core_send.h"
#include "compute/shard/core/ops/core_timer.h"
#include "compute/shard/core/retry/core_blocked.h"
#include "compute/shard/core/state/timer_fold.h"
#include "compute/shard/core/transaction/core_transaction.h"

#define HINT_ROUNDS_MAX 6u    /* a poll that was told asks other shards first, perhaps */
#define PULLS_MAX               65536u     /* that are parked, per shard */
#define MEASURE_LOOKS 2048u /* at queues and positions, in one turn of the loop */
#define CARRY_PENDING_BYTES_MAX (8u << 20) /* above it half messages wait: sends go first */

struct shard_id shard_id_of(const struct shard *shard)
{
    return shard->options.id;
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
    raw_cache_limit(&shard->core.cache, bytes_max);
    shard->log.options.ring_bytes_max = shard_life_ring_bytes(shard);
}

static void on_measure(struct env_timer *timer)
{
    (void)shard_state_bytes(CONTAINER_OF(timer, struct shard, measure));
}

/* A large state is measured in steps, because other instances' requests wait meanwhile. */
uint64_t shard_state_bytes(struct shard *shard)
{
    struct shard_state *state = &shard->core.state;

    if (!shard_state_measure(state, MEASURE_LOOKS) && !shard->is_closing)
        env_timer_after_ms(shard->env, &shard->measure, 0, on_measure);
    return state->memory_bytes;
}

void shard_restrict(struct shard *shard, enum shard_restriction restriction)
{
    bool is_eased = restriction < shard->core.restriction;

    shard->core.restriction = restriction;
    if (!is_eased || !shard_is_serving(shard))
        return;
    core_interest_look_again(&shard->core);
    shard_turn_later(shard);
}

void shard_set_reserve_used(struct shard *shard, bool is_used)
{
    shard->core.is_reserve_used = is_used;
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

void shard_look_at_time(struct shard *shard)
{
    look_at_time(shard);
}

/* True: records can be written, and the core knows what time it is. */
static bool may_decide(struct shard *shard)
{
    if (!shard_is_serving(shard))
        return false;
    look_at_time(shard);
    return true;
}

/* ---- waiting --------------------------------------------------------------------------------- */

void shard_op_wait(struct shard_op *op, enum shard_waiter_state state, enum status status)
{
    ASSERT(op->wait.state == WAITER_NOWHERE);
    op->wait.state = (uint8_t)state;
    op->wait.status = status;
    DL_APPEND(op->shard->waiters[state], &op->wait);
    if (state == WAITER_APPENDED) {
        op->shard->awaited_end = u64_max(op->shard->awaited_end, op->wait.position + 1);
        shard_pace_appended(op);
    }
    if (state == WAITER_PARKED) {
        op->shard->pull_count++;
        core_park_add(&op->shard->core, ((struct shard_pull *)op)->work);
    }
    /* The pull of a group may have written a commit, or begun a use whose end needs a timer. */
    if (state != WAITER_PARKED || ((struct shard_pull *)op)->mode == SHARD_PULL_SHARED)
        shard_turn_later(op->shard);
}

struct shard_op *shard_op_leave(struct shard_waiter *waiter)
{
    struct shard_op *op = shard_op_of(waiter);

    if (waiter->state == WAITER_PACED)
        shard_pace_leave(op->shard->options.pace, waiter);
    else
        DL_DELETE(op->shard->waiters[waiter->state], waiter);
    if (waiter->state == WAITER_PARKED) {
        op->shard->pull_count--;
        core_park_remove(&op->shard->core, ((struct shard_pull *)op)->work);
    }
    waiter->state = WAITER_NOWHERE;
    return op;
}

/* ---- deciding -------------------------------------------------------------------------------- */

/* A receive has given up waiting for its delivery to become durable, and that still is not. Further
 * deliveries would reach no consumer either, but each would use up an attempt of its messages. */
static bool is_delivering_in_vain(struct shard *shard)
{
    return shard->log.durable < shard->given_back_end &&
           env_now_ns(shard->env) - shard->given_back_ns >=
               SHARD_CANCEL_MS / 2 * UINT64_C(1000000) &&
           !shard_core_is_overloaded(&shard->core, RECORD_SMALL_BYTES_MAX, false);
}

static enum status receive_decide(struct shard *shard, struct shard_receive *op)
{
    if (op->work == NULL) {
        op->work = (struct receive_work *)mem_realloc(shard->env->mem, NULL, sizeof(*op->work));
        core_receive_init(op->work, op, shard->env->mem);
    }
    if (is_delivering_in_vain(shard))
        return STATUS_NOT_FOUND; /* told when the log moves again: refusal_waits() */
    enum status status = core_receive(&shard->core, op->work);
    if (status == STATUS_OK && op->head.wait.load_position != SHARD_NO_POSITION)
        shard_fetch_ahead(shard, &op->head.wait);
    return status;
}

static enum status pull_decide(struct shard *shard, struct shard_pull *op)
{
    if (op->is_cancelled)
        return STATUS_NOT_FOUND;
    enum status status = core_read_pull(&shard->core, op->work);
    if (status == STATUS_OK && op->head.wait.load_position != SHARD_NO_POSITION &&
        shard_pull_has_group(op))
        shard_fetch_ahead(shard, &op->head.wait);
    return status;
}

/* A receipt that is refused may be known to a later owner alone, and clients drop what is refused.
 * So the refusal is told when this one has shown that it still owns the shard. */
static enum shard_waiter_state receipt_refused(struct shard_op *op, enum status status)
{
    if ((status != STATUS_EXPIRED && status != STATUS_NOT_FOUND) ||
        BUG(op->shard->env, refused_unproven))
        return WAITER_FINISHED;
    op->wait.position = shard_core_barrier(&op->shard->core);
    return WAITER_APPENDED;
}

static enum status decide(struct shard *shard, struct shard_op *op)
{
    struct shard_core *core = &shard->core;

    if (op->given < core->state.reset_mark && core_group_is_ended(core, op))
        return core_stale_on_receipt(core, op);
    switch ((enum shard_op_kind)op->wait.kind) {
    case SHARD_OP_SEND:
        if (((struct shard_send *)op)->messages[0].message_type == META_TOPIC_TRANSACTION)
            return core_transaction_send(core, (struct shard_send *)op);
        return core_send(core, (struct shard_send *)op);
    case SHARD_OP_RECEIVE:
        return receive_decide(shard, (struct shard_receive *)op);
    case SHARD_OP_ACK:
        return core_ack(core, (struct shard_ack *)op);
    case SHARD_OP_INVISIBLE:
        return core_ack_invisible(core, (struct shard_invisible *)op);
    case SHARD_OP_DEAD:
        return core_dead(core, (struct shard_dead *)op);
    case SHARD_OP_QUERY:
        return core_read_query(core, (struct shard_query *)op);
    case SHARD_OP_OFFSET_SET:
        return core_read_set(core, (struct shard_offset_set *)op);
    case SHARD_OP_ASK:
        return core_ask(core, ((struct shard_ask *)op)->work);
    case SHARD_OP_RECALL:
        return core_timer_recall(core, (struct shard_recall *)op);
    case SHARD_OP_PULL:
        break;
    }
    return pull_decide(shard, (struct shard_pull *)op);
}

/* One that has passed over messages does not wait: a node that has forwarded it would never learn
 * how far it came. It is told when they are durable; until then others may get their offsets. */
static enum shard_waiter_state pull_found_nothing(struct shard_pull *pull)
{
    if (pull->work->at == pull->offset)
        return pull->is_waiting && !pull->is_cancelled ? WAITER_PARKED : WAITER_FINISHED;
    pull->head.wait.position = shard_core_barrier(&pull->head.shard->core);
    return WAITER_APPENDED;
}

/* What an outcome other than OK and AGAIN waits for. "The group has no offset" and "outside the
 * queue" are answers like others: this owner's, once its barrier is durable. */
static enum shard_waiter_state refusal_waits(struct shard_op *op, enum status status)
{
    enum shard_op_kind kind = (enum shard_op_kind)op->wait.kind;

    if (kind == SHARD_OP_ACK || kind == SHARD_OP_INVISIBLE || kind == SHARD_OP_DEAD ||
        kind == SHARD_OP_RECALL)
        return receipt_refused(op, status);
    if (kind == SHARD_OP_RECEIVE && status == STATUS_NOT_FOUND &&
        is_delivering_in_vain(op->shard)) {
        op->wait.position = shard_core_barrier(&op->shard->core);
        return WAITER_APPENDED;
    }
    if (kind == SHARD_OP_ASK && core_ask_is_proven((struct shard_ask *)op, status))
        return WAITER_APPENDED;
    if ((kind == SHARD_OP_QUERY && status == STATUS_NOT_FOUND) ||
        (kind == SHARD_OP_PULL && status == STATUS_INVALID))
        return WAITER_APPENDED;
    if (kind == SHARD_OP_PULL && status == STATUS_NOT_FOUND)
        return pull_found_nothing((struct shard_pull *)op);
    return WAITER_FINISHED;
}

static bool is_use(const struct shard_ask *op, enum status status)
{
    return !op->work->is_no_use && (ask_manner(op->verb) != ASK_POLL ||
                                       (status != STATUS_NOT_FOUND && status != STATUS_NOT_OWNER));
}

void shard_op_step(struct shard_op *op)
{
    struct shard *shard = op->shard;
    bool is_early = BUG(shard->env, delivered_before_durable) && op->wait.kind == SHARD_OP_RECEIVE;

    shard->core.stall.is_skipping = shard->core.stall.end != 0 && shard_fetch_is_skipping(op);
    enum status status = may_decide(shard) ? decide(shard, op) : STATUS_NOT_OWNER;
    shard->core.stall.is_skipping = false;
    shard->is_used |= op->wait.kind != SHARD_OP_ASK || is_use((struct shard_ask *)op, status);
    if (BUG(shard->env, head_released_on_info_ack) && op->wait.kind == SHARD_OP_ACK)
        is_early = true;
    if ((op->wait.kind == SHARD_OP_OFFSET_SET || op->wait.kind == SHARD_OP_ASK) &&
        op->wait.position == SHARD_NO_POSITION)
        is_early = true; /* a commit or an order that changes nothing */
    if (op->wait.kind == SHARD_OP_OFFSET_SET && op->wait.position < shard->log.durable)
        is_early = true; /* a commit that repeats a durable one */
    if (status == STATUS_OK) {
        shard_op_wait(op, is_early ? WAITER_FINISHED : WAITER_APPENDED, status);
    } else if (status == STATUS_AGAIN) {
        shard_op_wait(op, WAITER_LOADING, status);
        if (op->wait.load_position != SHARD_NO_POSITION)
            shard_fetch_next(shard);
        else if (op->wait.is_resting)
            shard_filter_rest(shard);
    } else {
        enum shard_waiter_state state = refusal_waits(op, status);

        if (state == WAITER_PARKED && shard->pull_count >= PULLS_MAX)
            shard_op_wait(op, WAITER_FINISHED, STATUS_OVERLOAD);
        else
            shard_op_wait(op, state, status);
    }
}

static void op_submit(struct shard *shard, struct shard_op *op, enum shard_op_kind kind)
{
    op->shard = shard;
    op->wait = (struct shard_waiter){ .kind = (uint8_t)kind, .state = WAITER_NOWHERE };
    shard_op_step(op);
}

void shard_send_submit(struct shard *shard, struct shard_send *op)
{
    shard_pace_sent(shard, op->message_count);
    op_submit(shard, &op->head, SHARD_OP_SEND);
}

void shard_receive_submit(struct shard *shard, struct shard_receive *op)
{
    op->work = NULL;
    shard->hint_rounds = 0; /* who was told has come */
    op_submit(shard, &op->head, SHARD_OP_RECEIVE);
}

void shard_ack_submit(struct shard *shard, struct shard_ack *op)
{
    op_submit(shard, &op->head, SHARD_OP_ACK);
}

void shard_invisible_submit(struct shard *shard, struct shard_invisible *op)
{
    op_submit(shard, &op->head, SHARD_OP_INVISIBLE);
}

void shard_dead_submit(struct shard *shard, struct shard_dead *op)
{
    op_submit(shard, &op->head, SHARD_OP_DEAD);
}

void shard_recall_submit(struct shard *shard, struct shard_recall *op)
{
    op_submit(shard, &op->head, SHARD_OP_RECALL);
}

void shard_query_submit(struct shard *shard, struct shard_query *op)
{
    op->walk_offset = op->walk_position = 0;
    op_submit(shard, &op->head, SHARD_OP_QUERY);
}

void shard_offset_set_submit(struct shard *shard, struct shard_offset_set *op)
{
    op_submit(shard, &op->head, SHARD_OP_OFFSET_SET);
}

void shard_pull_submit(struct shard *shard, struct shard_pull *op)
{
    op->is_cancelled = false;
    op->min_offset = op->max_offset = 0;
    op->work = (struct pull_work *)mem_alloc(shard->env->mem, sizeof(*op->work));
    core_read_pull_init(op->work, op, shard->env->mem);
    op_submit(shard, &op->head, SHARD_OP_PULL);
}

void shard_ask_submit(struct shard *shard, struct shard_ask *op)
{
    op->work = (struct ask_work *)mem_alloc(shard->env->mem, sizeof(*op->work));
    core_ask_init(op->work, op, shard->env->mem);
    op_submit(shard, &op->head, SHARD_OP_ASK);
}

void shard_receive_cancel(struct shard_receive *op)
{
    struct shard *shard = op->head.shard;

    if (op->work == NULL || op->work->is_cancelled)
        return;
    op->work->is_cancelled = true;
    if (op->head.wait.state == WAITER_LOADING) {
        shard_op_wait(shard_op_leave(&op->head.wait), WAITER_FINISHED, STATUS_CANCELLED);
        core_interest_offer(&shard->core, op->topic, op->group);
    } else if ((op->head.wait.state == WAITER_APPENDED || op->head.wait.state == WAITER_PACED) &&
               may_decide(shard)) {
        if (shard->log.durable >= shard->given_back_end) {
            shard->given_back_end = op->head.wait.position + 1;
            shard->given_back_ns = env_now_ns(shard->env);
        }
        core_receive_give_back(&shard->core, op->work);
        shard_turn_later(shard);
    }
}

void shard_pull_cancel(struct shard_pull *op)
{
    if (op->work == NULL)
        return;
    op->is_cancelled = true;
    if (op->head.wait.state == WAITER_PARKED) /* else its answer is on the way */
        shard_op_wait(shard_op_leave(&op->head.wait), WAITER_FINISHED, STATUS_NOT_FOUND);
}

/* ---- answering ------------------------------------------------------------------------------- */

static void receive_tell(struct shard_receive *op)
{
    struct receive_work *work = op->work;
    struct shard *shard = op->head.shard;

    op->messages = NULL;
    op->message_count = 0;
    op->epoch = shard->epoch;
    op->head.given = shard_core_format(&shard->core) >= ASK_FORMAT ? op->head.wait.position + 1 : 0;
    if (op->head.status == STATUS_OK &&
        shard_core_time_at(&shard->core, shard_time_ms(shard)) >= work->visible_at_ms)
        op->head.status = STATUS_NOT_FOUND; /* it took too long: they are visible again */
    if (op->head.status == STATUS_OK)
        op->head.status = core_receive_answer(work);
    op->work = NULL;
    op->head.done(&op->head);
    if (work != NULL)
        core_receive_deinit(work);
    mem_free(shard->env->mem, work);
}

static void pull_tell(struct shard_pull *op)
{
    struct pull_work *work = op->work;
    struct mem *mem = op->head.shard->env->mem;
    bool is_proven = op->head.status == STATUS_OK || op->head.status == STATUS_NOT_FOUND ||
                     op->head.status == STATUS_INVALID;

    op->messages = NULL;
    op->message_count = 0;
    op->next_offset = is_proven ? work->at : op->offset;
    if (op->head.status == STATUS_OK)
        op->head.status = core_read_pull_answer(work);
    op->work = NULL;
    op->head.done(&op->head);
    core_read_pull_deinit(work);
    mem_free(mem, work);
}

static void ask_tell(struct shard_ask *op)
{
    struct ask_work *work = op->work;
    struct mem *mem = op->head.shard->env->mem;

    if (work->has_written && op->head.status != STATUS_OK)
        op->head.status = STATUS_DEPOSED; /* any uncertain status: a part of it may be done */
    if (!core_ask_is_proven(op, op->head.status))
        op->answer = BYTES_NONE;
    op->work = NULL;
    op->head.done(&op->head);
    core_ask_deinit(work);
    mem_free(mem, work);
}

void shard_op_tell(struct shard_op *op)
{
    op->status = op->wait.status;
    if (op->wait.kind == SHARD_OP_RECEIVE)
        receive_tell((struct shard_receive *)op);
    else if (op->wait.kind == SHARD_OP_PULL)
        pull_tell((struct shard_pull *)op);
    else if (op->wait.kind == SHARD_OP_ASK)
        ask_tell((struct shard_ask *)op);
    else
        op->done(op);
}

/* Two steps ahead: the next one was fetched while the one before this was told. */
static void prefetch_behind(const struct shard_waiter *waiter)
{
    if (waiter->next == NULL)
        return;
    struct shard_op *next = shard_op_of(waiter->next);
    if (next->wait.next != NULL)
        prefetch(shard_op_of(next->wait.next), sizeof(*next));
    if (next->soon != NULL)
        next->soon(next);
}

void shard_on_durable(struct shard_log *log, uint64_t durable, uint64_t raw_bytes)
{
    struct shard *shard = CONTAINER_OF(log, struct shard, log);
    struct shard_waiter *waiter;

    shard_core_durable(&shard->core, raw_bytes);
    shard_checkpoint_on_durable(shard);
    while ((waiter = shard->waiters[WAITER_APPENDED]) != NULL && waiter->position < durable) {
        prefetch_behind(waiter);
        struct shard_op *op = shard_op_leave(waiter);
        if ((op->wait.kind != SHARD_OP_RECEIVE && op->wait.kind != SHARD_OP_PULL) ||
            !shard_pace_holds(op))
            shard_op_tell(op);
    }
    if (shard->is_lite_due)
        shard_lite_sweep(shard);
    shard_turn_later(shard);
}

/* Only those that are finished now: what their callers submit comes in the next round. */
static void tell_finished(struct shard *shard)
{
    struct shard_waiter *waiter = shard->waiters[WAITER_FINISHED];
    const struct shard_waiter *last = waiter == NULL ? NULL : waiter->prev;
    bool is_last = last == NULL;

    while (!is_last && (waiter = shard->waiters[WAITER_FINISHED]) != NULL) {
        is_last = waiter == last;
        shard_op_tell(shard_op_leave(waiter));
    }
}

static void fail_all(struct shard *shard, enum shard_waiter_state state, enum status status)
{
    struct shard_waiter *waiter;

    while ((waiter = shard->waiters[state]) != NULL) {
        /* A pull or a receive that has taken nothing may go to the next owner. */
        bool is_empty = (waiter->kind == SHARD_OP_PULL || waiter->kind == SHARD_OP_RECEIVE) &&
                        waiter->status == STATUS_NOT_FOUND;

        shard_op_wait(
            shard_op_leave(waiter), WAITER_FINISHED, is_empty ? STATUS_NOT_OWNER : status);
    }
}

void shard_fail_waiting(struct shard *shard)
{
    shard_pace_release(shard);
    fail_all(shard, WAITER_APPENDED,
        BUG(shard->env, uncertain_called_failure) ? STATUS_NOT_OWNER : STATUS_DEPOSED);
    fail_all(shard, WAITER_LOADING, STATUS_NOT_OWNER);
    fail_all(shard, WAITER_PARKED, STATUS_NOT_OWNER);
}

/* ---- what is told to a shard, and not answered ----------------------------------------------- */

void shard_interest_add(struct shard *shard, struct shard_interest *interest)
{
    interest->shard = shard;
    shard->is_used = true;
    look_at_time(shard);
    if (shard_is_serving(shard))
        (void)core_filter_polled(&shard->core, interest->topic, interest->group, &interest->filter,
            filter_id(&interest->filter));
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

void shard_clients_seen(struct shard *shard, const struct shard_clients *clients)
{
    if (!may_decide(shard))
        return;
    core_renew_seen(&shard->core, clients);
    shard_turn_later(shard);
}

void shard_client_gone(struct shard *shard, const struct shard_clients *clients)
{
    if (!may_decide(shard))
        return;
    core_renew_gone(&shard->core, clients);
    core_lite_on_goodbye(&shard->core, clients->ids[0]);
    shard_turn_later(shard);
}

void shard_transactions(struct shard *shard, struct shard_transactions *sum)
{
    if (core_transaction_is_used(&shard->core.state) && may_decide(shard))
        core_transaction_tally(&shard->core, sum);
}

void shard_each_blocked(struct shard *shard, blocked_visit visit, void *context)
{
    if (!shard_is_serving(shard))
        return;
    shard_core_time(&shard->core, shard_time_ms(shard));
    core_blocked_each(&shard->core, visit, context);
}

void shard_each_known(struct shard *shard,
    void (*visit)(struct topic_id topic, struct group_id group, void *context), void *context)
{
    const struct shard_state *state = &shard->core.state;

    for (uint32_t i = 0; i < state->queue_count; i++) {
        const struct shard_queue *queue = state->queues[i];

        if (i == 0 || queue->topic.value != state->queues[i - 1]->topic.value)
            visit(topic_of_timers(queue->topic), (struct group_id){ 0 }, context);
        for (uint32_t k = 0; k < queue->group_count; k++)
            visit((struct topic_id){ 0 }, queue->groups[k]->group, context);
    }
    for (uint32_t i = 0; i < state->accounts.count; i++) {
        visit(state->accounts.at[i].topic, (struct group_id){ 0 }, context);
        visit((struct topic_id){ 0 }, state->accounts.at[i].group, context);
    }
    footprint_each(&state->footprints, visit, context);
}

void shard_forget(struct shard *shard, struct topic_id topic, struct group_id group)
{
    if (!may_decide(shard))
        return;
    shard_core_forget(&shard->core, topic, group);
    shard_turn_later(shard);
}

void shard_lite_sweep(struct shard *shard)
{
    shard->is_lite_due = false;
    if (shard->core.state.lite.names.count == 0 || !may_decide(shard))
        return;
    shard->is_lite_due =
        core_lite_sweep(&shard->core, shard->options.lite_ttl_ms, shard->options.context);
    shard_turn_later(shard);
}

/* ---- turns ----------------------------------------------------------------------------------- */

static void step_waiting(struct shard *shard)
{
    if (!shard_is_serving(shard)) {
        fail_all(shard, WAITER_LOADING, STATUS_NOT_OWNER);
        fail_all(shard, WAITER_PARKED, STATUS_NOT_OWNER);
    }
    shard_fetch_turn(shard);
    while (shard->core.due_pulls != NULL)
        shard_op_step(shard_op_leave(&shard->core.due_pulls->op->head.wait));
}

/* A turn follows each step: when its block is loaded, or its records are durable. After a failure,
 * retention's next look brings one. */
static void carry_halves(struct shard *shard)
{
    struct shard_core *core = &shard->core;
    uint64_t position;

    if (core->pending_bytes > CARRY_PENDING_BYTES_MAX)
        return;
    enum status status = core_transaction_carry(core, core->carry_below, &position);
    if (status != STATUS_AGAIN) {
        shard_load_release(&shard->half_load);
    } else if (position != SHARD_NO_POSITION) {
        status = shard_load_want(shard, &shard->half_load, position, false);
        if (status != STATUS_AGAIN)
            core_receive_unreadable(core, position, status);
    }
}

static void fire_hints(struct shard *shard)
{
    while (shard->core.firing != NULL) {
        struct shard_interest *interest = core_interest_take(&shard->core);

        shard->hint_rounds = HINT_ROUNDS_MAX;
        interest->ready(interest); /* gone after it */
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

    shard->log.member.is_patient = shard_pace_is_patient(shard);
    if (append_rounds_has_place(&shard->log.member) && !shard_linger(shard) &&
        (open == NULL || storage_link_may_close(shard->options.link, &shard->log.member,
                             core_cut_record_count(&shard->core)))) {
        if (shard_is_serving(shard)) {
            shard_checkpoint_write(shard);
            shard_core_index(&shard->core);
        }
        shard_core_close(&shard->core);
        shard_pace_closed(shard);
        if (shard_is_serving(shard))
            shard_summary_turn(shard);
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
    if (shard_is_serving(shard))
        core_use_on_time(&shard->core);
    shard_turn_later(shard);
}

static void arm_expiry(struct shard *shard)
{
    uint64_t at_ms = shard_is_serving(shard) ? shard_core_wake_at_ms(&shard->core) : UINT64_MAX;

    if (at_ms == UINT64_MAX || (at_ms == shard->expiry_at_ms && at_ms != 0))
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
    if ((shard->core.state.timers.page_count > 0 || shard->core.carry_below != 0) &&
        may_decide(shard))
        shard_timer_turn(shard);
    if (shard->core.carry_below != 0 && !shard->core.is_tight && may_decide(shard))
        carry_halves(shard);
    step_waiting(shard);
    shard_loss_turn(shard);
    fire_hints(shard);
    if (shard->hint_rounds > 0 && shard_is_serving(shard)) {
        shard->hint_rounds--;
        shard_turn_later(shard);
        return;
    }
    flush(shard);
    arm_expiry(shard);
    shard_retention_turn(shard);
    shard_roll_turn(shard);
    if (shard->waiters[WAITER_FINISHED] != NULL || shard->core.firing != NULL ||
        shard->core.due_pulls != NULL)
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
        .timer_count = timer_fold_waiting(&shard->core.state),
        .timer_late_ms = core_timer_late_ms(&shard->core),
        .held_ms = shard_retention_held_ms(shard),
        .block_count = shard->log.block_count,
        .raw_bytes = shard->log.raw_bytes,
        .payload_bytes = shard->log.payload_bytes,
        .replay_ns = shard->replayed_ns - shard->fenced_ns,
        .acquire_ns = shard->fenced_ns - shard->started_ns,
        .is_full = shard->is_log_on && shard->log.is_full,
        .segment = shard->is_log_on ? &shard->log.segment : NULL,
        .state = sm_name(&shard->sm) };
}
