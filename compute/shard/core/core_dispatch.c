/* See core_dispatch.h. */
#include "compute/shard/core/core_dispatch.h"

#include "base/assert.h"
#include "compute/shard/core/admin/core_group.h"
#include "compute/shard/core/classic/core_member.h"
#include "compute/shard/core/classic/core_read.h"
#include "compute/shard/core/classic/core_retries.h"
#include "compute/shard/core/custody/core_renew.h"
#include "compute/shard/core/custody/core_stale.h"
#include "compute/shard/core/custody/core_trial.h"
#include "compute/shard/core/lite/core_lite.h"
#include "compute/shard/core/mirror/core_dormant.h"
#include "compute/shard/core/ops/core_blocked.h"
#include "compute/shard/core/ops/core_filter.h"
#include "compute/shard/core/ops/core_interest.h"
#include "compute/shard/core/ops/core_judge.h"
#include "compute/shard/core/ops/core_use.h"
#include "compute/shard/core/ops/loads/core_page.h"
#include "compute/shard/core/order/core_order.h"
#include "compute/shard/core/receive/core_ack.h"
#include "compute/shard/core/receive/core_receive.h"
#include "compute/shard/core/send/core_send.h"
#include "compute/shard/core/timers/core_timer.h"
#include "compute/shard/core/transaction/core_transaction.h"

/* ---- operations ------------------------------------------------------------------------------ */

enum status core_dispatch_send(struct shard_core *core, struct shard_send *op)
{
    if (op->messages[0].message_type == META_TOPIC_TRANSACTION)
        return core_transaction_send(core, op);
    if (core_retries_is_sent_back(op) && shard_core_format(core) >= FORMAT_CLASSIC)
        return core_retries_send(core, op);
    return core_send(core, op);
}

/* AGAIN: nothing is taken yet. */
static enum status receive_topic(struct shard_core *core, struct receive_work *work)
{
    struct shard_receive *op = work->op;

    if (core->state.members.count > 0)
        core_use_note_locks(core, op->group, op->topic);
    /* Retries that were copied before format 17 may have no position to be moved from. */
    if (core->has_classic && core_dormant_wake_retries(core, op->group))
        core_retries_begin(core, op->group, op->retry.dead_queue);
    if (core->has_classic)
        TRY(core_retries_to_receives(core, op));
    return core_receive_topic(core, work);
}

static enum status receive_step(struct shard_core *core, struct receive_work *work)
{
    if (!core_judge_begin(work))
        return STATUS_AGAIN;
    if (work->op->attempt_id != 0) {
        TRY(core_order_repeat(core, work));
        if (work->taken_count > 0)
            return STATUS_OK;
    }
    if (work->is_throttled || (work->op->order & SHARD_ORDER_REPEAT_ONLY) != 0)
        return work->is_throttled ? STATUS_THROTTLED : STATUS_NOT_FOUND;
    enum status trial =
        core->reservations != NULL ? core_trial_receive(core, work) : STATUS_NOT_FOUND;
    if (trial == STATUS_NOT_FOUND && work->op->filter.lite_client != 0)
        core_lite_take(core, work);
    else if (trial == STATUS_NOT_FOUND)
        TRY(receive_topic(core, work));
    if (work->has_suspect)
        trial = core_trial_postpone(core, work);
    if (trial != STATUS_NOT_FOUND) /* the hint was for any member */
        core_interest_offer(core, work->op->topic, work->op->group);
    if (trial == STATUS_CONFLICT || trial == STATUS_IN_USE)
        return trial;
    return core_receive_outcome(core, work);
}

enum status core_dispatch_receive(struct shard_core *core, struct receive_work *work)
{
    TRY(core_receive_begin(core, work));
    return core_receive_end(core, work, receive_step(core, work));
}

static enum status ask_verb(struct shard_core *core, struct ask_work *work)
{
    switch ((enum ask_verb)work->op->verb) {
#define ASK(number, NAME, name, manner)                                                            \
    case ASK_##NAME:                                                                               \
        return core_ask_##name(core, work);
#include "net/proto/ask.def"
#undef ASK
    }
    return STATUS_UNSUPPORTED;
}

enum status core_dispatch_ask(struct shard_core *core, struct ask_work *work)
{
    struct shard_ask *op = work->op;

    op->answer = BYTES_NONE;
    work->turn_cost = 0;
    work->is_no_use = false;
    op->head.wait.load_position = SHARD_NO_POSITION;
    if (shard_core_is_overloaded(core, RECORD_SMALL_BYTES_MAX, false))
        return STATUS_OVERLOAD;
    enum status status =
        shard_core_format(core) >= ASK_FORMAT ? ask_verb(core, work) : STATUS_VERSION;
    if (!core_ask_is_proven(op, status))
        return status;
    op->head.wait.position =
        status == STATUS_OK && work->needs_no_proof ? SHARD_NO_POSITION : shard_core_barrier(core);
    TRY(writer_done(&work->answer));
    op->answer = writer_slice(&work->answer);
    return status;
}

enum status core_dispatch_op(struct shard_core *core, struct shard_op *op)
{
    ASSERT(op->wait.kind != SHARD_OP_RECEIVE && op->wait.kind != SHARD_OP_PULL);
    if (op->given < core->state.reset_mark && core_group_is_ended(core, op))
        return core_stale_on_receipt(core, op);
    switch ((enum shard_op_kind)op->wait.kind) {
    case SHARD_OP_SEND:
        return core_dispatch_send(core, (struct shard_send *)op);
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
        return core_dispatch_ask(core, ((struct shard_ask *)op)->work);
    case SHARD_OP_RECALL:
        return core_timer_recall(core, (struct shard_recall *)op);
    case SHARD_OP_RECEIVE:
    case SHARD_OP_PULL:
        break;
    }
    return STATUS_UNSUPPORTED;
}

/* ---- the whole shard ------------------------------------------------------------------------- */

void core_dispatch_start(struct shard_core *core, uint64_t next_position)
{
    shard_core_start(core, next_position);
    core_use_start(core);
}

bool core_dispatch_set_back(struct shard_core *core)
{
    uint64_t back_ms = core->ahead_ms;

    if (!shard_core_set_back(core))
        return false;
    core_use_set_back(core, back_ms);
    return true;
}

bool core_dispatch_checkpoint_step(struct shard_core *core)
{
    bool is_begin = !core->checkpoint.is_open;

    if ((is_begin && core_page_step(core)) || core_filter_restate(core, is_begin) ||
        core_member_restate(core, is_begin))
        return false;
    return shard_core_checkpoint_step(core);
}

void core_dispatch_deinit(struct shard_core *core)
{
    core_renew_deinit(core);
    core_trial_deinit(core);
    core_blocked_deinit(core);
    core_use_deinit(core);
    shard_core_deinit(core);
}

void core_dispatch_durable(struct shard_core *core, uint64_t raw_bytes)
{
    ASSERT(core->pending_bytes >= raw_bytes);
    core->pending_bytes -= raw_bytes;
    if (!core->is_refusing || shard_core_is_overloaded(core, RECORD_SMALL_BYTES_MAX, false))
        return;
    core->is_refusing = false;
    core_interest_look_again(core); /* their hints were used up */
}

uint64_t core_dispatch_wake_at_ms(const struct shard_core *core)
{
    const struct heap_node *first = heap_first(&core->state.due);
    bool is_wanted = core->interest_count > 0 || core->is_announcing;
    uint64_t at_ms = first != NULL && is_wanted ? first->key : UINT64_MAX;

    return core->uses == NULL ? at_ms : u64_min(at_ms, core_use_wake_at_ms(core));
}
