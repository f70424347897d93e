/* How the cluster's state changes: a metadata command, from its request to its answer.
 *
 * The state is rows (net/proto/meta_rpc.h) in each voter's state.db. Only commands change them
 * (net/proto/meta_command.def), and every voter applies the same commands in the same order. This
 * file has steps 2 to 4. Steps 1, 8 and 9 are in node/service_command.c, and steps 6 and 7 are in
 * node/metadata_node_apply.c.
 *
 *                                                     on        continues in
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
#include "meta/state/fsm_tenant.h"
#include "meta/state/store/store_instance.h"
#include "net/proto/events.h"

#define LOAD_STEPS 10u /* of node-tps; smaller differences in load are noise */

/* ---- 2. who may, 3. prepare ------------------------------------------------------------------ */

/* For the audit, as soon as the log may hold it. A command that the leader makes for an operator
 * keeps the caller that it was given; so does one of a clear connection (tests). */
static void name_caller(
    const struct propose *propose, const struct tls_peer *peer, struct meta_command *command)
{
    bool is_console = peer != NULL && peer->role == TLS_ROLE_META && command->actor.size_bytes > 0;

    if (is_console || (peer != NULL && peer->role == TLS_ROLE_OPERATOR))
        memcpy(command->caller.bytes, peer->node_uuid, sizeof(command->caller.bytes));
    else if (peer != NULL && peer->role != TLS_ROLE_NONE)
        command->caller = (struct uuid){ 0 };
    if (store_format(propose->store) < EVENTS_FORMAT && command->type != META_CLUSTER_FINALIZE)
        command->caller = (struct uuid){ 0 };
}

/* Puts the loads of its instance's shards into a command that may add queues. */
static void add_loads(const struct propose *propose, struct propose_command *op)
{
    const struct meta_topic *topic = &op->command.row.topic;
    struct store *store = propose->store;
    struct meta_row row;

    op->command.shards = BYTES_NONE;
    if (propose->loads == NULL || topic->queue_count == 0 || store_format(store) < FORMAT_GROWTH ||
        store_get(store, store_scratch(store), META_TABLE_INSTANCE, topic->instance.value, 0,
            &row) != STATUS_OK)
        return;
    memset(op->scratch.loads, 0, sizeof(op->scratch.loads));
    for (uint32_t i = 0, count = row.instance.shard_count; i < count; i++) {
        if (store_instance_shard(store, store_scratch(store), topic->instance, i, &row) !=
            STATUS_OK)
            return;
        uint64_t load = (uint64_t)loads_of(propose->loads, row.shard.id) * LOAD_STEPS /
                        u32_max(propose->defaults.node_tps, 1);
        op->scratch.loads[i] = (uint8_t)u64_min(load, UINT8_MAX);
        if (load > 0)
            op->command.shards = bytes_make(op->scratch.loads, (i / 8 + 1) * 8);
    }
}

/* Until FORMAT_TENANTS, the state machine does not check what a tenant may change. */
static MUST_USE enum status check_tenant(const struct propose *propose, struct propose_command *op)
{
    struct store *store = propose->store;

    if (store_format(store) >= FORMAT_TENANTS || !fsm_tenant_is_sender(&op->command))
        return STATUS_OK;
    op->why = NULL;
    if (!propose->clock.is_leading) /* Our rows may be stale. */
        return STATUS_NOT_LEADER;
    enum status status =
        fsm_tenant_check(store, store_scratch(store), &op->command, op->scratch.why);
    if (status == STATUS_DENIED)
        op->why = op->scratch.why;
    return status;
}

/* Makes the log entry of a command. Not OK: it is refused, with op->why. */
static MUST_USE enum status prepare(struct propose *propose, const struct tls_peer *peer,
    struct propose_command *op, struct writer *entry)
{
    struct meta_command *command = &op->command;

    name_caller(propose, peer, command);
    enum status status = command_prepare(
        propose->env, peer, peer == NULL, &propose->defaults, command, &op->scratch, &op->why);
    /* The audit's record of a refusal must not name a user whom the caller had no right to name. */
    if (peer != NULL && peer->role != TLS_ROLE_META && peer->role != TLS_ROLE_NONE)
        command->actor = BYTES_NONE;
    TRY(status);
    if (peer != NULL && command->row.table == META_TABLE_TOPIC)
        add_loads(propose, op);
    if (propose->seal != NULL)
        TRY(propose->seal(propose->seal_context, command, &op->sealed, &op->why));
    status = command_fit(store_format(propose->store), command, &op->scratch, &op->why);
    if (status == STATUS_VERSION && !propose->clock.is_leading) /* our format may be an old one */
        return STATUS_NOT_LEADER;
    TRY(status);
    TRY(check_tenant(propose, op));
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

enum status propose_prepare(struct propose *propose, const struct tls_peer *peer,
    struct propose_command *op, struct bytes *out)
{
    struct writer entry = writer_make(op->entry, sizeof(op->entry));

    ASSERT(op->command.type != META_CLUSTER_TIME); /* its preparation sets the clock */
    TRY(prepare(propose, peer, op, &entry));
    *out = writer_slice(&entry);
    return STATUS_OK;
}

/* ---- 4. propose ------------------------------------------------------------------------------ */

static void on_refused(struct env_req *req);
static void on_decided(struct raft_proposal *proposal);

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

/* ---- the outcome of steps 5 to 7 ------------------------------------------------------------- */

void propose_on_applied(
    struct raft_proposal *proposal, uint64_t index, const struct fsm_answer *result)
{
    struct propose_command *op = CONTAINER_OF(proposal, struct propose_command, proposal);

    ASSERT(op->answer == NULL);
    op->status = result->status;
    op->index = index;
    op->answer_bytes = result->payload.size_bytes;
    op->answer = (uint8_t *)mem_alloc(op->propose->env->mem, op->answer_bytes);
    memcpy(op->answer, result->payload.base, op->answer_bytes);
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
