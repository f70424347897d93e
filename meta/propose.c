/* How the cluster's state changes: a metadata command, from its request to its answer.
 *
 * The state is rows (net/proto/meta_rpc.h) in each voter's state.db. Only commands change them
 * (net/proto/meta_command.def), and every voter applies the same commands in the same order. The
 * steps stand below in the order in which they happen:
 *
 *                                                     on        goes on in
 *   1  decode the request; is there space for it?     leader    net/proto/meta.c
 *   2  who may: the caller's certificate              leader    state/command.c
 *   3  prepare: defaults, secrets, format, time       leader    state/command.c, cluster_time.c
 *      seal the secrets                               leader    seal_keeper.c
 *   4  propose it as an entry of the log              leader    raft/raft_node.c
 *   5  Raft commits: a majority has it on disk        voters    raft/raft_node.c, raft/raft_log.c
 *   6  apply it to the rows                           voters    state/fsm.c, state/fsm_*.c
 *   7  publish the rows that changed to watchers      voters    watch.c, reconcile.c
 *   8  if it WAITS: until compute nodes have seen it  leader    lease.c
 *   9  answer                                         leader
 *
 * Whatever could differ between voters (time, random keys, settings) is put into the command in
 * step 3, so step 6 is deterministic. Whatever depends on the rows (does the name exist?) is
 * decided in step 6, so a refusal may be an entry of the log, too. A voter that does not lead
 * learns that in step 4, and answers who does. If the leader loses its place after step 4, the
 * outcome is unknown: the caller repeats the command with the same request id, and step 6 gives
 * the first answer again.
 *
 * The leader's own commands (reconcile.c, elastic/, billing/, space.c) enter at propose_submit()
 * and leave after step 7. */
#include "meta/propose.h"

#include "base/assert.h"
#include "base/list.h"
#include "base/text.h"
#include "meta/events_service.h"
#include "meta/metadata_node_private.h"

#define REQUESTS_MAX 2048

/* A command that came by rpc. */
struct propose_request {
    struct propose_request *prev, *next; /* in `waiting` */
    struct metadata_node *node;
    struct rpc_request *rpc;
    uint64_t begun_ns;
    bool is_cancelled;
    uint8_t *answer; /* a copy while it waits for the nodes; else NULL */
    uint64_t until_ns;
    struct propose_command op;
};

static void on_refused(struct env_req *req);
static void on_decided(struct raft_proposal *proposal);
static void request_on_done(struct propose_command *op);
static void request_on_cancel(struct rpc_request *rpc);
static void answer(struct propose_request *request);
static void answer_text(struct rpc_request *rpc, enum status status, const char *text);
static void log_change(struct env *env, const struct tls_peer *peer,
    const struct meta_command *command, enum status status, uint64_t index);

/* ---- 1. decode ------------------------------------------------------------------------------- */

/* Not OK: refused, and *why is the sentence. */
static MUST_USE enum status decode(
    struct metadata_node *node, struct rpc_request *rpc, struct meta_command *out, const char **why)
{
    struct reader in = { rpc->payload };

    *why = "the node is stopping";
    if (node->sm.now == NODE_CLOSING)
        return STATUS_UNAVAILABLE;
    *why = "too many commands at once";
    if (node->propose.request_count == REQUESTS_MAX)
        return STATUS_OVERLOAD;
    enum status status = meta_command_decode(&in, out);
    *why = status == STATUS_VERSION
               ? "the command is of a later version than the metadata service: upgrade that first"
               : "the command cannot be read";
    TRY(status);
    if (reader_left(&in) != 0)
        return STATUS_INVALID;
    *why = witnesses_refusal(node, out->type);
    if (*why != NULL && leader_lookup_leads(node))
        return STATUS_UNAVAILABLE;
    bool is_full = node->free_bytes < NODE_DISK_STOP_BYTES ||
                   (node->free_bytes < NODE_DISK_LOW_BYTES && command_grows(out->type));
    if (!is_full || !leader_lookup_leads(node)) /* a follower says who leads */
        return STATUS_OK;
    log_change(node->env, &rpc->peer, out, STATUS_FULL, 0);
    *why = "the metadata node's disk is full: free some space, nothing has to be restarted";
    return STATUS_FULL;
}

void propose_on_request(struct rpc_request *rpc, void *context)
{
    struct metadata_node *node = (struct metadata_node *)context;
    struct meta_command command;
    const char *why;
    enum status status = decode(node, rpc, &command, &why);

    if (status != STATUS_OK) {
        answer_text(rpc, status, why);
        return;
    }
    struct propose_request *request =
        (struct propose_request *)mem_alloc(node->env->mem, sizeof(*request));
    request->node = node;
    request->rpc = rpc;
    request->begun_ns = env_now_ns(node->env);
    request->op.command = command;
    request->op.done = request_on_done;
    rpc->context = request;
    rpc->on_cancel = request_on_cancel;
    node->propose.request_count++;
    /* An instance's deletion is submitted a little later, when its last hour is billed. */
    if (!biller_deletions_hold(node->biller, &rpc->peer, &request->op))
        propose_submit(&node->propose, &rpc->peer, &request->op);
}

/* ---- 2. who may, 3. prepare ------------------------------------------------------------------ */

/* For the audit, as soon as the log may hold it. A command that the leader makes for an operator
 * keeps the caller that it was given; so does one of a clear connection (tests). */
static void name_caller(
    const struct propose *propose, const struct tls_peer *peer, struct meta_command *command)
{
    if (peer != NULL && peer->role == TLS_ROLE_OPERATOR)
        memcpy(command->caller.bytes, peer->node_uuid, sizeof(command->caller.bytes));
    else if (peer != NULL && peer->role != TLS_ROLE_NONE)
        command->caller = (struct uuid){ 0 };
    if (store_format(propose->store) < EVENTS_FORMAT && command->type != META_CLUSTER_FINALIZE)
        command->caller = (struct uuid){ 0 };
}

/* Makes the log entry of a command. Not OK: it is refused, with op->why. */
static MUST_USE enum status prepare(struct propose *propose, const struct tls_peer *peer,
    struct propose_command *op, struct writer *entry)
{
    struct meta_command *command = &op->command;

    name_caller(propose, peer, command);
    TRY(command_prepare(
        propose->env, peer, peer == NULL, &propose->defaults, command, &op->scratch, &op->why));
    if (propose->keeper != NULL)
        TRY(seal_keeper_prepare(propose->keeper, command, &op->sealed, &op->why));
    enum status status = command_fit(store_format(propose->store), command, &op->scratch, &op->why);
    if (status == STATUS_VERSION && !propose->clock.is_leading) /* our format may be an old one */
        return STATUS_NOT_LEADER;
    TRY(status);
    if (command->type == META_CLUSTER_TIME)
        TRY(cluster_clock_set_begin(&propose->clock, &op->why));
    if (command->type == META_CLUSTER_FINALIZE)
        TRY(upgrade_prepare(&propose->upgrade, command, &op->scratch, &op->why));
    op->why = NULL;
    command->time_ms = cluster_clock_ms(&propose->clock);
    if (command->time_ms == 0 && command->type == META_CLUSTER_INIT)
        command->time_ms = env_wall_ms(propose->env); /* counts if there is no time yet */
    struct meta_command logged = *command;
    if (BUG(propose->env, audit_after_answer))
        logged.caller = (struct uuid){ 0 };
    meta_command_encode(entry, &logged);
    return writer_done(entry);
}

/* ---- 4. propose ------------------------------------------------------------------------------ */

void *propose_create(
    struct propose *propose, size_t size_bytes, uint32_t *count, propose_cb done, void *context)
{
    struct propose_command *op = (struct propose_command *)mem_alloc(propose->env->mem, size_bytes);

    ASSERT(size_bytes >= sizeof(*op));
    op->done = done;
    op->context = context;
    op->count = count;
    ++*count;
    return op;
}

void propose_submit(
    struct propose *propose, const struct tls_peer *peer, struct propose_command *op)
{
    struct writer entry = writer_make(op->entry, sizeof(op->entry));

    op->propose = propose;
    op->index = 0;
    op->answer = NULL;
    op->answer_bytes = 0;
    op->status = prepare(propose, peer, op, &entry);
    if (op->status != STATUS_OK) {
        /* Only a leader at its duties writes the audit, so only it refuses an operator. */
        if (!uuid_is_zero(op->command.caller) &&
            !(raft_node_status(propose->raft).is_leader && propose->clock.is_leading))
            op->status = STATUS_NOT_LEADER;
        env_defer(propose->env, &op->deferred, on_refused);
        return;
    }
    propose->count++;
    op->proposal = (struct raft_proposal){ .command = writer_slice(&entry), .done = on_decided };
    raft_node_propose(propose->raft, &op->proposal);
}

/* ---- 5. Raft commits, 6. apply, 7. publish --------------------------------------------------- */

/* Raft hands over what is committed, some entries at a time. They share one transaction. */
enum status propose_apply_begin(void *context)
{
    return store_begin(((struct metadata_node *)context)->store);
}

/* Watchers are sent the rows in a later turn, when the transaction has ended. */
static MUST_USE enum status publish(struct metadata_node *node, uint64_t index)
{
    const struct store_changes *changes = store_changes(node->store);
    struct reader rows = { bytes_make(changes->bytes, changes->used_bytes) };
    struct meta_row row;

    while (reader_left(&rows) > 0) {
        TRY(meta_row_decode(&rows, &row));
        reconcile_on_row(&node->reconcile, &row); /* the leader may have to act on it */
        replicator_on_row(node->replicator, &row);
        service_revoke(node, &row);
    }
    watch_publish(node->watch, index, changes);
    return STATUS_OK;
}

/* `proposal`: of the voter that proposed the entry, as long as it waits for it; else NULL. */
enum status propose_apply(void *context, uint64_t index, uint64_t term, struct bytes entry,
    struct raft_proposal *proposal)
{
    struct metadata_node *node = (struct metadata_node *)context;
    struct fsm_answer result;

    (void)term;
    TRY(fsm_apply(node->fsm, index, entry, &result));
    if (BUG(node->env, time_of_who_applies))
        store_set_time_ms(node->store, u64_max(store_time_ms(node->store), env_wall_ms(node->env)));
    voters_rule_history_add(&node->voters.history, index, store_hash(node->store));
    if (proposal != NULL) {
        struct propose_command *op = CONTAINER_OF(proposal, struct propose_command, proposal);

        ASSERT(op->answer == NULL);
        op->status = result.status;
        op->index = index;
        op->answer_bytes = result.payload.size_bytes;
        op->answer = (uint8_t *)mem_alloc(node->env->mem, op->answer_bytes);
        memcpy(op->answer, result.payload.base, op->answer_bytes);
    }
    return publish(node, index);
}

enum status propose_apply_end(void *context, uint64_t index, uint64_t term)
{
    return store_commit(((struct metadata_node *)context)->store, index, term);
}

/* Whoever submitted the command hears how it went. */
static void finish(struct propose_command *op)
{
    struct mem *mem = op->propose->env->mem;
    uint8_t *bytes = op->answer;
    uint32_t *count = op->count;

    if (count != NULL) {
        ASSERT(*count > 0);
        --*count;
    }
    if (op->done != NULL)
        op->done(op); /* an op that is the caller's may be gone after this */
    mem_free(mem, bytes);
    if (count != NULL)
        mem_free(mem, op);
}

static void on_refused(struct env_req *req)
{
    finish(CONTAINER_OF(req, struct propose_command, deferred));
}

/* The transaction is committed; or Raft did not take the entry, or does not know its fate. */
static void on_decided(struct raft_proposal *proposal)
{
    struct propose_command *op = CONTAINER_OF(proposal, struct propose_command, proposal);

    if (proposal->status != STATUS_OK) { /* also: applied, but its transaction failed */
        mem_free(op->propose->env->mem, op->answer);
        op->answer = NULL;
        op->answer_bytes = 0;
        op->index = 0;
        op->status = proposal->status;
    }
    if (op->command.type == META_CLUSTER_TIME)
        cluster_clock_set_end(&op->propose->clock, op->status);
    upgrade_on_decided(&op->propose->upgrade, &op->command, op->status);
    finish(op);
}

/* ---- 8. wait for the nodes ------------------------------------------------------------------- */

/* Who is told that a topic exists may send to it at once, by any compute node. Renewals say how far
 * each has watched; one that is slow holds the answer up for `create-wait` at most. */
static void request_on_done(struct propose_command *op)
{
    struct propose_request *request = CONTAINER_OF(op, struct propose_request, op);
    struct metadata_node *node = request->node;

    log_change(node->env, &request->rpc->peer, &op->command, op->status, op->index);
    if (op->index == 0 || BUG(node->env, audit_after_answer))
        events_service_refused(node, &op->command, op->status);
    bool is_first_use = /* of a group: the node that asks waits for its own view */
        request->rpc->peer.role == TLS_ROLE_COMPUTE && op->command.type == META_GROUP_CREATE;
    if (op->status != STATUS_OK || op->index == 0 || request->is_cancelled || is_first_use ||
        !command_waits_for_nodes(op->command.type)) {
        answer(request);
        return;
    }
    request->answer = (uint8_t *)mem_alloc(node->env->mem, op->answer_bytes);
    memcpy(request->answer, op->answer, op->answer_bytes);
    op->answer = request->answer;
    request->until_ns = env_now_ns(node->env) + node->config->create_wait_ms * 1000000u;
    DL_APPEND(node->propose.waiting, request);
    propose_on_watched(node);
}

static void wait_end(struct propose_request *request)
{
    DL_DELETE(request->node->propose.waiting, request);
    answer(request);
}

static void wait_on_timer(struct env_timer *timer)
{
    propose_on_watched(CONTAINER_OF(timer, struct metadata_node, propose.wait_timer));
}

void propose_on_watched(struct metadata_node *node)
{
    struct propose_request *request, *next;
    uint64_t seen = lease_watched_index(&node->reconcile.lease);
    uint64_t now_ns = env_now_ns(node->env), wake_ns = UINT64_MAX;

    DL_FOREACH_SAFE(node->propose.waiting, request, next)
    {
        if (seen >= request->op.index || now_ns >= request->until_ns ||
            node->sm.now == NODE_CLOSING)
            wait_end(request);
        else
            wake_ns = u64_min(wake_ns, request->until_ns);
    }
    if (wake_ns != UINT64_MAX)
        env_timer_start(node->env, &node->propose.wait_timer, wake_ns, wait_on_timer);
    else
        env_timer_stop(node->env, &node->propose.wait_timer);
}

/* What was proposed goes on without its caller. */
static void request_on_cancel(struct rpc_request *rpc)
{
    struct propose_request *request = (struct propose_request *)rpc->context;

    request->is_cancelled = true;
    if (request->answer != NULL)
        wait_end(request);
}

/* ---- 9. answer ------------------------------------------------------------------------------- */

static void answer(struct propose_request *request)
{
    struct metadata_node *node = request->node;
    const struct propose_command *op = &request->op;

    node->propose.refused_count += op->status != STATUS_OK;
    if (op->status == STATUS_DENIED && op->answer == NULL)
        service_note_denied(node, &request->rpc->peer, op->why);
    metrics_histogram_add(&node->propose.request_time, env_now_ns(node->env) - request->begun_ns);
    if (op->answer != NULL)
        seal_keeper_answer(
            node, request->rpc, op->status, bytes_make(op->answer, op->answer_bytes));
    else if (op->status == STATUS_NOT_LEADER)
        service_refuse(node, request->rpc, op->status);
    else
        answer_text(request->rpc, op->status, op->why == NULL ? status_text(op->status) : op->why);
    ASSERT(node->propose.request_count > 0);
    node->propose.request_count--;
    mem_free(node->env->mem, request->answer);
    mem_free(node->env->mem, request);
}

/* Of a command that was not applied. */
static void answer_text(struct rpc_request *rpc, enum status status, const char *text)
{
    uint8_t bytes[META_TEXT_BYTES_MAX + 32];
    struct writer out = writer_make(bytes, sizeof(bytes));

    meta_answer_encode_begin(&out, 0, bytes_from_text(text), 0);
    ASSERT(!out.failed);
    rpc_request_answer(rpc, status, writer_slice(&out));
}

/* What a person calls the thing; empty where the command has none. */
static struct bytes row_name(const struct meta_row *row)
{
    switch (row->table) {
    case META_TABLE_NODE:
        return row->node.name;
    case META_TABLE_INSTANCE:
        return row->instance.name;
    case META_TABLE_TOPIC:
        return row->topic.name;
    case META_TABLE_GROUP:
        return row->group.name;
    case META_TABLE_USER:
        return row->user.access_key;
    case META_TABLE_CLUSTER:
        return row->cluster.region;
    case META_TABLE_SHARD:
    case META_TABLE_SEGMENT:
        break;
    }
    return BYTES_NONE;
}

/* Who changed what: one line for each command of an operator, refused ones too. Names alone: rows
 * hold secrets. */
static void log_change(struct env *env, const struct tls_peer *peer,
    const struct meta_command *command, enum status status, uint64_t index)
{
    const struct meta_row *row = &command->row;
    struct bytes name = row_name(row);
    uint64_t instance = meta_row_instance(row).value;
    char caller[TEXT_UUID_BYTES], shard[24];

    if ((peer->role != TLS_ROLE_OPERATOR && peer->role != TLS_ROLE_NONE) ||
        status == STATUS_NOT_LEADER) /* the leader logs it */
        return;
    if (row->table == META_TABLE_SEGMENT) { /* a loss is accepted: whose */
        (void)text_format(
            shard, sizeof(shard), "%llu", (unsigned long long)row->segment.id.shard.value);
        name = bytes_from_text(shard);
    }
    text_hex(peer->node_uuid, sizeof(peer->node_uuid), false, caller);
    LOG_EVENT(env, LOG_INFO, "operator.command",
        "caller=%s command=%s instance=%llu name=\"%.*s\" outcome=%s index=%llu", caller,
        meta_command_name(command->type), (unsigned long long)instance, (int)name.size_bytes,
        (const char *)name.base, status_name(status), (unsigned long long)index);
}
