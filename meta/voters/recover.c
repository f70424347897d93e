/* See recover.h. */
#include "meta/voters/recover.h"

#include "base/assert.h"
#include "meta/state/salvage/salvage.h"

static void refuse(struct rpc_request *request, enum status status, const char *sentence)
{
    uint8_t bytes[META_TEXT_BYTES_MAX + 32];
    struct writer out = writer_make(bytes, sizeof(bytes));

    meta_answer_encode_begin(&out, 0, bytes_from_text(sentence), 0);
    ASSERT(!out.failed);
    rpc_request_answer(request, status, writer_slice(&out));
}

static void answer(
    struct recover *recover, struct rpc_request *request, const struct salvage *salvage)
{
    size_t size_bytes = 32 + salvage->outcome.items.size_bytes;
    uint8_t *bytes = (uint8_t *)mem_alloc(recover->env->mem, size_bytes);
    struct writer out = writer_make(bytes, size_bytes);

    witness_outcome_encode(&out, &salvage->outcome);
    ASSERT(!out.failed);
    rpc_request_answer(request, STATUS_OK, writer_slice(&out));
    mem_free(recover->env->mem, bytes);
}

static MUST_USE enum status state_recover(
    struct recover *recover, struct salvage *salvage, uint64_t index, bool is_alone)
{
    TRY(salvage_run(salvage, index));
    return is_alone ? survivor_shut_out(recover->survivor, salvage) : STATUS_OK;
}

/* Any failure leaves the state in an unknown condition, so the caller stops the node. */
static MUST_USE enum status begin_era(
    struct recover *recover, struct salvage *salvage, bool is_alone)
{
    struct witness_mark start = raft_node_next_era(recover->raft, salvage->latest);

    reconcile_stop(recover->reconcile);
    TRY(store_begin(recover->store));
    TRY(state_recover(recover, salvage, start.index, is_alone));
    store_changes_reset(recover->store);
    TRY(store_commit(recover->store, start.index, start.term));
    TRY(store_checkpoint(recover->store));
    raft_node_begin_era(recover->raft, start, is_alone);
    LOG_EVENT(recover->env, LOG_WARN, "meta.recovered", "index=%llu term=%llu missing=%llu",
        (unsigned long long)start.index, (unsigned long long)start.term,
        (unsigned long long)salvage->outcome.missing_count);
    witnesses_on_era(recover->witnesses);
    return recover->on_other_state(recover->context);
}

/* Returns the index of the last entry that the recovery keeps. The end of the log may be committed
 * without this voter knowing it. But after a leader of a later term, a survivor's unapplied entries
 * may have been replaced, and the other commands may have given out the same ids. */
static uint64_t kept_index(struct recover *recover, const struct salvage *salvage, bool is_alone)
{
    const struct raft_node_status raft = raft_node_status(recover->raft);
    bool is_uncertain = is_alone && salvage->latest.term > salvage->last.term;

    return is_uncertain ? raft.applied_index : raft.last_index;
}

/* Not OK: the request is refused with salvage->why. */
static MUST_USE enum status run(struct recover *recover, const struct witness_order *order,
    struct salvage *salvage, bool is_alone)
{
    const struct witness_standing *own = &recover->witnesses->standing;

    TRY(state_recover(recover, salvage, 0, is_alone));
    uint64_t kept = kept_index(recover, salvage, is_alone);
    if (order->is_dry_run && own->applied.index < kept)
        salvage_say(salvage, WITNESS_NOTE, "log",
            "This voter has %llu entries in its log that it has not applied yet. The recovery keeps"
            " them, so less may be gone than this list shows.",
            (unsigned long long)(kept - own->applied.index));
    if (order->is_dry_run)
        return STATUS_OK;
    if (salvage->absent_count > 0 && !order->is_forced)
        return STATUS_CONFLICT;
    salvage->last = raft_node_mark(recover->raft, kept);
    enum status status = raft_node_apply_up_to(recover->raft, kept);
    if (status == STATUS_AGAIN)
        return STATUS_OVERLOAD;
    if (status == STATUS_OK)
        status = begin_era(recover, salvage, is_alone);
    if (status != STATUS_OK)
        lifecycle_fail(recover->life, status,
            "%s/state.db could not be written (%s): repair the disk, start the node, and run"
            " `tidectl meta %s` again",
            recover->directory, status_text(status), is_alone ? "recover-quorum" : "recover");
    return status;
}

void recover_on_request(struct rpc_request *request, void *context)
{
    struct recover *recover = (struct recover *)context;
    const struct witness_standing *own = &recover->witnesses->standing;
    bool is_alone = request->method == WITNESS_SURVIVE;
    char why[META_TEXT_BYTES_MAX];
    struct witness_order order;

    if (witness_order_decode(request->payload, &order) != STATUS_OK) {
        refuse(request, STATUS_INVALID, "the request cannot be read");
        return;
    }
    enum status status =
        is_alone ? survivor_check(recover->survivor, order.is_forced, why) : STATUS_OK;
    if (status != STATUS_OK) {
        refuse(request, status, why);
        return;
    }
    if (!is_alone && (!lifecycle_is(recover->life, NODE_SERVING) ||
                         !witnesses_is_troubled(recover->witnesses))) {
        refuse(
            request, STATUS_CONFLICT, "this voter lacks no command: there is nothing to recover");
        return;
    }
    struct salvage salvage = { .mem = recover->env->mem,
        .bug = recover->env->bug,
        .store = recover->store,
        .holdings = order.holdings,
        .reporters = recover->witnesses->storages,
        .reporter_count = recover->witnesses->storage_count,
        .last = own->last,
        .latest = { u64_max(own->floor.index, recover->witnesses->fork.index),
            u64_max(order.term, own->floor.term), 0 } };
    if (is_alone) /* no other voter's term matters, so `latest` stays the term of a commit */
        salvage.latest.term = own->floor.term;
    status = run(recover, &order, &salvage, is_alone);
    if (status == STATUS_OK && !order.is_dry_run) {
        recover->needs_audit = true;
        recover->caller = request->peer;
    }
    if (status == STATUS_OK)
        answer(recover, request, &salvage);
    else
        refuse(request, status, status == STATUS_CONFLICT ? salvage.why : status_text(status));
    salvage_deinit(&salvage);
}

void recover_look(struct recover *recover)
{
    /* Until the nodes have told the time, a record would get the time of the old copy. */
    if (!recover->needs_audit || !recover->reconcile->is_leading ||
        !cluster_clock_is_known(recover->clock))
        return;
    recover->needs_audit = false;
    events_service_operated(
        recover->events, &recover->caller, EVENTS_META_RECOVER, recover->identity->node, STATUS_OK);
}
