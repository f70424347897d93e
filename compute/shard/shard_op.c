/* See shard_op.h. */
#include "compute/shard/shard_op.h"

#include "base/assert.h"
#include "base/list.h"
#include "base/prefetch.h"
#include "compute/shard/core/classic/core_read.h"
#include "compute/shard/core/core_dispatch.h"
#include "compute/shard/core/ops/core_interest.h"
#include "compute/shard/core/receive/core_receive.h"
#include "compute/shard/shard_private.h"

#define PULLS_MAX 65536u /* that are parked, per shard */

/* ---- waiting --------------------------------------------------------------------------------- */

void shard_op_wait(struct shard_op *op, enum shard_waiter_state state, enum status status)
{
    ASSERT(op->wait.state == WAITER_NOWHERE);
    ASSERT_IF(state == WAITER_PARKED, op->wait.kind == SHARD_OP_PULL);
    ASSERT_IF(state == WAITER_APPENDED, op->wait.position <= op->shard->core.next_position);
    op->wait.state = (uint8_t)state;
    op->wait.status = status;
    DL_APPEND(op->shard->ops.waiters[state], &op->wait);
    if (state == WAITER_APPENDED) {
        shard_linger_awaited(&op->shard->linger, &op->wait);
        shard_pace_appended(op);
    }
    if (state == WAITER_PARKED) {
        op->shard->ops.pull_count++;
        core_read_pull_park(&op->shard->core, ((struct shard_pull *)op)->work, true);
    }
    /* The pull of a group may have written a commit, or begun a use whose end needs a timer. */
    if (state != WAITER_PARKED || ((struct shard_pull *)op)->mode == SHARD_PULL_SHARED)
        shard_turn_later(op->shard);
}

struct shard_op *shard_op_leave(struct shard_waiter *waiter)
{
    struct shard_op *op = shard_op_of(waiter);

    ASSERT(waiter->state != WAITER_NOWHERE);
    ASSERT_IF(waiter->state == WAITER_PARKED, op->shard->ops.pull_count > 0);
    if (waiter->state == WAITER_PACED)
        shard_pace_leave(op->shard->options.pace, waiter);
    else /* NOLINTNEXTLINE(clang-analyzer-core.NullDereference): its state names its list */
        DL_DELETE(op->shard->ops.waiters[waiter->state], waiter);
    if (waiter->state == WAITER_PARKED) {
        op->shard->ops.pull_count--;
        core_read_pull_park(&op->shard->core, ((struct shard_pull *)op)->work, false);
    }
    waiter->state = WAITER_NOWHERE;
    return op;
}

static struct shard_waiter *first_resting(const struct shard *shard)
{
    struct shard_waiter *waiter = shard->ops.waiters[WAITER_LOADING];

    while (waiter != NULL && !waiter->is_resting)
        waiter = waiter->next;
    return waiter;
}

/* Deferred work runs for many rounds before the loop serves its sockets again, while a timer fires
 * once in a turn. So operations whose filters have used up their budget rest until a timer fires,
 * and take turns: one of them in each. */
static void on_rested(struct env_timer *timer)
{
    struct shard *shard = CONTAINER_OF(timer, struct shard, ops.rest);
    struct shard_waiter *waiter = first_resting(shard);

    if (waiter == NULL)
        return;
    waiter->is_resting = false;
    shard_op_step(shard_op_leave(waiter));
    if (first_resting(shard) != NULL)
        env_timer_after_ms(shard->env, timer, 0, on_rested);
}

/* ---- deciding -------------------------------------------------------------------------------- */

/* A receive has given up waiting for its delivery to become durable, and that still is not. Further
 * deliveries would reach no consumer either, but each would use up an attempt of its messages. */
static bool is_delivering_in_vain(struct shard *shard)
{
    return shard->log.durable < shard->ops.given_back_end &&
           env_now_ns(shard->env) - shard->ops.given_back_ns >=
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
    enum status status = core_dispatch_receive(&shard->core, op->work);
    if (status == STATUS_OK && op->head.wait.load_position != SHARD_NO_POSITION)
        shard_fetch_ahead(shard, &op->head.wait);
    return status;
}

static enum status pull_decide(struct shard *shard, struct shard_pull *op)
{
    if (op->is_cancelled)
        return STATUS_NOT_FOUND;
    enum status status = core_read_pull(&shard->core, op->work);
    if (status != STATUS_OK || !shard_pull_has_group(op))
        return status;
    if (op->head.wait.load_position != SHARD_NO_POSITION)
        shard_fetch_ahead(shard, &op->head.wait);
    else
        shard_fetch_stream(shard, op, op->work->walk_position);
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
    if (op->wait.kind == SHARD_OP_RECEIVE)
        return receive_decide(shard, (struct shard_receive *)op);
    if (op->wait.kind == SHARD_OP_PULL)
        return pull_decide(shard, (struct shard_pull *)op);
    return core_dispatch_op(&shard->core, op);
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

/* Returns false if the pull has to wait for its block. A lookup promises an exact answer. */
static bool answer_early(struct shard_pull *pull)
{
    struct shard *shard = pull->head.shard;

    if (pull->mode == SHARD_PULL_LOOKUP || !shard_linger_answers_early(&shard->linger, &shard->core,
                                               shard->log.durable, env_now_ns(shard->env)))
        return false;
    pull->head.wait.status = STATUS_OK;
    if (!shard_pace_holds(&pull->head))
        shard_op_wait(&pull->head, WAITER_FINISHED, STATUS_OK);
    shard_turn_later(shard);
    return true;
}

void shard_op_step(struct shard_op *op)
{
    struct shard *shard = op->shard;
    bool is_early = BUG(shard->env, delivered_before_durable) && op->wait.kind == SHARD_OP_RECEIVE;

    shard->core.stall.is_skipping = shard->core.stall.end != 0 && shard_fetch_is_skipping(op);
    enum status status = shard_may_decide(shard) ? decide(shard, op) : STATUS_NOT_OWNER;
    shard->core.stall.is_skipping = false;
    shard->sleep.is_used |= op->wait.kind != SHARD_OP_ASK || is_use((struct shard_ask *)op, status);
    if (BUG(shard->env, head_released_on_info_ack) && op->wait.kind == SHARD_OP_ACK)
        is_early = true;
    if ((op->wait.kind == SHARD_OP_OFFSET_SET || op->wait.kind == SHARD_OP_ASK) &&
        op->wait.position == SHARD_NO_POSITION)
        is_early = true; /* a commit or an order that changes nothing */
    if (op->wait.kind == SHARD_OP_OFFSET_SET && op->wait.position < shard->log.durable)
        is_early = true; /* a commit that repeats a durable one */
    if (status == STATUS_OK) {
        if (op->wait.kind != SHARD_OP_PULL || !answer_early((struct shard_pull *)op))
            shard_op_wait(op, is_early ? WAITER_FINISHED : WAITER_APPENDED, status);
    } else if (status == STATUS_AGAIN) {
        shard_op_wait(op, WAITER_LOADING, status);
        if (op->wait.load_position != SHARD_NO_POSITION)
            shard_fetch_next(shard);
        else if (op->wait.is_resting)
            env_timer_after_ms(shard->env, &shard->ops.rest, 0, on_rested);
    } else {
        enum shard_waiter_state state = refusal_waits(op, status);

        if (state == WAITER_PARKED && shard->ops.pull_count >= PULLS_MAX)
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
               shard_may_decide(shard)) {
        if (shard->log.durable >= shard->ops.given_back_end) {
            shard->ops.given_back_end = op->head.wait.position + 1;
            shard->ops.given_back_ns = env_now_ns(shard->env);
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
    ASSERT(op->wait.state == WAITER_NOWHERE);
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

void shard_op_on_durable(struct shard *shard, uint64_t durable)
{
    struct shard_waiter *waiter;

    while ((waiter = shard->ops.waiters[WAITER_APPENDED]) != NULL && waiter->position < durable) {
        prefetch_behind(waiter);
        struct shard_op *op = shard_op_leave(waiter);
        if ((op->wait.kind != SHARD_OP_RECEIVE && op->wait.kind != SHARD_OP_PULL) ||
            !shard_pace_holds(op))
            shard_op_tell(op);
    }
}

void shard_op_tell_finished(struct shard *shard)
{
    struct shard_waiter *waiter = shard->ops.waiters[WAITER_FINISHED];
    const struct shard_waiter *last = waiter == NULL ? NULL : waiter->prev;
    bool is_last = last == NULL;

    while (!is_last && (waiter = shard->ops.waiters[WAITER_FINISHED]) != NULL) {
        is_last = waiter == last;
        shard_op_tell(shard_op_leave(waiter));
    }
}

static void fail_all(struct shard *shard, enum shard_waiter_state state, enum status status)
{
    struct shard_waiter *waiter;

    while ((waiter = shard->ops.waiters[state]) != NULL) {
        /* A pull or a receive that has taken nothing may go to the next owner. */
        bool is_empty = (waiter->kind == SHARD_OP_PULL || waiter->kind == SHARD_OP_RECEIVE) &&
                        waiter->status == STATUS_NOT_FOUND;

        shard_op_wait(
            shard_op_leave(waiter), WAITER_FINISHED, is_empty ? STATUS_NOT_OWNER : status);
    }
}

void shard_op_fail_all(struct shard *shard)
{
    shard_pace_release(shard);
    fail_all(shard, WAITER_APPENDED,
        BUG(shard->env, uncertain_called_failure) ? STATUS_NOT_OWNER : STATUS_DEPOSED);
    fail_all(shard, WAITER_LOADING, STATUS_NOT_OWNER);
    fail_all(shard, WAITER_PARKED, STATUS_NOT_OWNER);
}

void shard_op_step_waiting(struct shard *shard)
{
    if (!shard_is_serving(shard)) {
        fail_all(shard, WAITER_LOADING, STATUS_NOT_OWNER);
        fail_all(shard, WAITER_PARKED, STATUS_NOT_OWNER);
    }
    shard_fetch_turn(shard);
    while (shard->core.due_pulls != NULL)
        shard_op_step(shard_op_leave(&shard->core.due_pulls->op->head.wait));
}
