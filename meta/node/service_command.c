/* Steps 1, 8 and 9 of meta/propose.c: decodes a command that arrives by RPC, waits until the
 * compute nodes have seen its result, and responds. */
#include "base/assert.h"
#include "base/list.h"
#include "base/text.h"
#include "meta/node/metadata_node_private.h"
#include "meta/state/fsm_tenant.h"
#include "meta/state/fsm_text.h"

#define REQUESTS_MAX 2048
/* The other half is kept for failovers and operators. */
#define TENANT_REQUESTS_MAX (REQUESTS_MAX / 2)

/* A command that came by rpc. */
struct service_command {
    struct service_command *prev, *next; /* in `waiting` */
    struct metadata_node *node;
    struct rpc_request *rpc;
    uint64_t begun_ns;
    struct instance_id tenant; /* 0: no tenant has sent it */
    bool is_cancelled, is_capping;
    uint8_t *answer; /* a copy while it waits for the nodes; else NULL */
    uint64_t until_ns;
    struct propose_command op;
};

static void request_on_done(struct propose_command *op);
static void request_on_cancel(struct rpc_request *rpc);
static void answer(struct service_command *request);
static void answer_text(struct rpc_request *rpc, enum status status, const char *text);
static void log_change(struct env *env, const struct tls_peer *peer,
    const struct meta_command *command, enum status status, uint64_t index);

/* ---- 1. decode ------------------------------------------------------------------------------- */

static bool sets_operator_cap(const struct meta_command *command)
{
    return (command->row.table == META_TABLE_TOPIC || command->row.table == META_TABLE_GROUP) &&
           !fsm_tenant_is_sender(command) && access_tenant_cap_of(&command->row).tps != 0;
}

/* Until FORMAT_TENANTS, a tenant's command is checked against the applied rows (meta/propose.c). So
 * it must not enter the log behind a cap that is not applied yet. */
static bool would_miss_cap(const struct metadata_node *node, const struct meta_command *command)
{
    return node->commands.capping_count > 0 && store_format(node->store) < FORMAT_TENANTS &&
           fsm_tenant_is_sender(command);
}

static struct instance_id tenant_of(const struct meta_command *command)
{
    if (command->row.table == META_TABLE_INSTANCE && command->type == META_INSTANCE_TUNE)
        return command->row.instance.id;
    return fsm_tenant_is_sender(command) || meta_actor_is_tenant(command->actor)
               ? meta_row_instance(&command->row)
               : (struct instance_id){ 0 };
}

static bool is_within_share(struct metadata_node *node, struct instance_id tenant)
{
    struct service_commands *commands = &node->commands;

    if (tenant.value == 0 ||
        fair_share_admits(
            fair_ledger_use(&commands->tenants, tenant.value, TENANT_REQUESTS_MAX), 1))
        return true;
    uint64_t count = ++commands->over_share_count;
    if ((count & (count - 1)) == 0) /* a line for each doubling */
        LOG_EVENT(node->env, LOG_INFO, "instance.slowed",
            "budget=commands instance=%llu count=%llu", (unsigned long long)tenant.value,
            (unsigned long long)count);
    return false;
}

/* Not OK: refused, and *why is the sentence. */
static MUST_USE enum status decode(
    struct metadata_node *node, struct rpc_request *rpc, struct meta_command *out, const char **why)
{
    struct reader in = { rpc->payload };

    *why = "the node is stopping";
    if (node->sm.now == NODE_CLOSING)
        return STATUS_UNAVAILABLE;
    *why = "too many commands at once";
    if (node->commands.request_count == REQUESTS_MAX)
        return STATUS_OVERLOAD;
    enum status status = meta_command_decode(&in, out);
    *why = status == STATUS_VERSION
               ? "the command is of a later version than the metadata service: upgrade that first"
               : "the command cannot be read";
    TRY(status);
    if (reader_left(&in) != 0)
        return STATUS_INVALID;
    *why = "this instance has too many changes in progress";
    if (!is_within_share(node, tenant_of(out)))
        return STATUS_OVERLOAD;
    *why = witnesses_refusal(&node->witnesses, out);
    if (*why != NULL && leader_lookup_leads(node))
        return STATUS_UNAVAILABLE;
    *why = "an operator is setting a cap: try again";
    if (would_miss_cap(node, out))
        return STATUS_UNAVAILABLE;
    bool is_full = node->free_bytes < NODE_DISK_STOP_BYTES ||
                   (node->free_bytes < NODE_DISK_LOW_BYTES && command_grows(out->type));
    if (!is_full || !leader_lookup_leads(node)) /* a follower says who leads */
        return STATUS_OK;
    log_change(node->env, &rpc->peer, out, STATUS_FULL, 0);
    *why = "the metadata node's disk is full: free some space; no restart is needed";
    return STATUS_FULL;
}

void service_command_on_request(struct rpc_request *rpc, void *context)
{
    struct metadata_node *node = (struct metadata_node *)context;
    struct meta_command command;
    const char *why;
    enum status status = decode(node, rpc, &command, &why);

    if (status != STATUS_OK) {
        answer_text(rpc, status, why);
        return;
    }
    struct service_command *request =
        (struct service_command *)mem_alloc(node->env->mem, sizeof(*request));
    request->node = node;
    request->rpc = rpc;
    request->begun_ns = env_now_ns(node->env);
    request->op.command = command;
    request->op.done = request_on_done;
    rpc->context = request;
    rpc->on_cancel = request_on_cancel;
    node->commands.request_count++;
    request->tenant = tenant_of(&command);
    fair_ledger_add(
        &node->commands.tenants, node->env->mem, request->tenant.value, request->tenant.value != 0);
    request->is_capping = sets_operator_cap(&command);
    node->commands.capping_count += request->is_capping;
    /* An instance's deletion is submitted a little later, when its last hour is billed. */
    if (!biller_deletions_hold(node->biller, &rpc->peer, &request->op))
        propose_submit(&node->propose, &rpc->peer, &request->op);
}

/* ---- a dry run: steps 1 to 3 and 6, in a transaction that is rolled back --------------------- */

static void try_prepared(struct metadata_node *node, struct rpc_request *rpc, struct bytes entry)
{
    char text[META_TEXT_BYTES_MAX], shown[META_TEXT_BYTES_MAX + 1];
    struct fsm_answer result;
    struct meta_answer head;
    enum status status = fsm_try(node->fsm, entry, &result);

    if (status == STATUS_OK)
        status = meta_answer_decode(result.payload, &head);
    if (status != STATUS_OK) {
        answer_text(rpc, STATUS_UNAVAILABLE, "the node is stopping");
        metadata_node_fail(node, status, "%s: state.db failed in a dry run (%s)",
            node->config->data, status_text(status));
        return;
    }
    (void)text_copy(shown, sizeof(shown),
        result.status == STATUS_OK ? head.text : fsm_text_reword(head.text, text));
    answer_text(rpc, result.status, shown);
}

static void try_now(struct rpc_request *rpc, void *context)
{
    struct metadata_node *node = (struct metadata_node *)context;
    struct propose_command *op = (struct propose_command *)mem_alloc(node->env->mem, sizeof(*op));
    struct bytes entry = BYTES_NONE;
    enum status status = decode(node, rpc, &op->command, &op->why);

    if (status == STATUS_OK && !node->reconcile.is_leading)
        status = STATUS_NOT_LEADER;
    if (status == STATUS_OK && op->command.type == META_CLUSTER_TIME)
        status = STATUS_UNSUPPORTED;
    if (status == STATUS_OK)
        status = propose_prepare(&node->propose, &rpc->peer, op, &entry);
    if (status == STATUS_OK)
        try_prepared(node, rpc, entry);
    else if (status == STATUS_NOT_LEADER)
        service_refuse(node, rpc, status);
    else
        answer_text(rpc, status, op->why == NULL ? status_text(status) : op->why);
    explicit_bzero(op, sizeof(*op));
    mem_free(node->env->mem, op);
}

void service_command_on_try(struct rpc_request *rpc, void *context)
{
    service_barrier_before((struct metadata_node *)context, rpc, try_now);
}

/* ---- 8. wait for the nodes ------------------------------------------------------------------- */

/* Who is told that a topic exists may send to it at once, by any compute node. Renewals say how far
 * each has watched; one that is slow holds the answer up for `create-wait` at most. */
static void request_on_done(struct propose_command *op)
{
    struct service_command *request = CONTAINER_OF(op, struct service_command, op);
    struct metadata_node *node = request->node;

    node->commands.capping_count -= request->is_capping;
    log_change(node->env, &request->rpc->peer, &op->command, op->status, op->index);
    if (op->index == 0 || BUG(node->env, audit_after_answer))
        events_service_refused(&node->events, &op->command, op->status);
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
    DL_APPEND(node->commands.waiting, request);
    service_command_on_watched(node);
}

static void wait_end(struct service_command *request)
{
    DL_DELETE(request->node->commands.waiting, request);
    answer(request);
}

static void wait_on_timer(struct env_timer *timer)
{
    service_command_on_watched(CONTAINER_OF(timer, struct metadata_node, commands.wait_timer));
}

void service_command_on_watched(struct metadata_node *node)
{
    struct service_command *request, *next;
    uint64_t seen = lease_watched_index(&node->reconcile.lease);
    uint64_t now_ns = env_now_ns(node->env), wake_ns = UINT64_MAX;

    DL_FOREACH_SAFE(node->commands.waiting, request, next)
    {
        if (seen >= request->op.index || now_ns >= request->until_ns ||
            node->sm.now == NODE_CLOSING)
            wait_end(request);
        else
            wake_ns = u64_min(wake_ns, request->until_ns);
    }
    if (wake_ns != UINT64_MAX)
        env_timer_start(node->env, &node->commands.wait_timer, wake_ns, wait_on_timer);
    else
        env_timer_stop(node->env, &node->commands.wait_timer);
}

/* What was proposed goes on without its caller. */
static void request_on_cancel(struct rpc_request *rpc)
{
    struct service_command *request = (struct service_command *)rpc->context;

    request->is_cancelled = true;
    if (request->answer != NULL)
        wait_end(request);
}

/* ---- 9. answer ------------------------------------------------------------------------------- */

/* Responds with the state machine's answer. The text of a refusal is reworded on the way. */
static void answer_applied(const struct service_command *request)
{
    struct metadata_node *node = request->node;
    const struct propose_command *op = &request->op;
    struct bytes stored = bytes_make(op->answer, op->answer_bytes);
    char text[META_TEXT_BYTES_MAX];
    struct meta_answer head;

    if (op->status == STATUS_OK || meta_answer_decode(stored, &head) != STATUS_OK) {
        seal_keeper_answer(node->keeper, request->rpc, op->status, stored);
        return;
    }
    size_t size_bytes = stored.size_bytes + sizeof(text);
    struct writer out = writer_make(mem_alloc(node->env->mem, size_bytes), size_bytes);
    meta_answer_encode_begin(&out, head.index, fsm_text_reword(head.text, text), head.row_count);
    writer_bytes(&out, head.rows.rest);
    ASSERT(!out.failed);
    seal_keeper_answer(node->keeper, request->rpc, op->status, writer_slice(&out));
    mem_free(node->env->mem, out.base);
}

static void answer(struct service_command *request)
{
    struct metadata_node *node = request->node;
    const struct propose_command *op = &request->op;

    node->commands.refused_count += op->status != STATUS_OK;
    /* The reason for a tenant's refusal is in the scratch. It is no fault of a certificate. */
    if (op->status == STATUS_DENIED && op->answer == NULL && op->why != op->scratch.why)
        service_note_denied(node, &request->rpc->peer, op->why);
    metrics_histogram_add(&node->commands.request_time, env_now_ns(node->env) - request->begun_ns);
    if (op->answer != NULL)
        answer_applied(request);
    else if (op->status == STATUS_NOT_LEADER)
        service_refuse(node, request->rpc, op->status);
    else
        answer_text(request->rpc, op->status, op->why == NULL ? status_text(op->status) : op->why);
    ASSERT(node->commands.request_count > 0);
    node->commands.request_count--;
    fair_ledger_remove(
        &node->commands.tenants, node->env->mem, request->tenant.value, request->tenant.value != 0);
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

/* Who changed what: one line for each command of an operator, refused ones too. Names alone: rows
 * hold secrets. */
static void log_change(struct env *env, const struct tls_peer *peer,
    const struct meta_command *command, enum status status, uint64_t index)
{
    const struct meta_row *row = &command->row;
    struct bytes name = meta_row_name(row);
    uint64_t instance = meta_row_instance(row).value;
    char caller[TEXT_UUID_BYTES], shard[24];
    bool is_console = peer->role == TLS_ROLE_META && command->actor.size_bytes > 0;

    if ((peer->role != TLS_ROLE_OPERATOR && peer->role != TLS_ROLE_NONE && !is_console) ||
        status == STATUS_NOT_LEADER) /* the leader logs it */
        return;
    if (command->type == META_MIRROR_NOTE) /* a mirror sends it every few seconds */
        return;
    if (row->table == META_TABLE_SEGMENT) { /* a loss is accepted: whose */
        (void)text_format(
            shard, sizeof(shard), "%llu", (unsigned long long)row->segment.id.shard.value);
        name = bytes_from_text(shard);
    }
    text_hex(peer->node_uuid, sizeof(peer->node_uuid), false, caller);
    LOG_EVENT(env, LOG_INFO, "operator.command",
        "caller=%s command=%s instance=%llu name=\"%.*s\" outcome=%s index=%llu%s%.*s", caller,
        meta_command_name(command->type), (unsigned long long)instance, (int)name.size_bytes,
        (const char *)name.base, status_name(status), (unsigned long long)index,
        is_console ? " user=" : "", is_console ? (int)command->actor.size_bytes : 0,
        is_console ? (const char *)command->actor.base : "");
}
