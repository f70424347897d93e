/* See service.h. */
#include "meta/service.h"

#include "base/assert.h"
#include "base/list.h"
#include "base/text.h"
#include "meta/space.h"

#define ROLE(role)   (1u << (role))
#define OF_NODES     (ROLE(TLS_ROLE_META) | ROLE(TLS_ROLE_STORAGE) | ROLE(TLS_ROLE_COMPUTE))
#define OF_ALL       (OF_NODES | ROLE(TLS_ROLE_OPERATOR))
#define COMMANDS_MAX 2048
#define BARRIERS_MAX 4096

struct service_command {
    struct service_command *prev, *next; /* in `waiting` */
    struct service *service;
    struct rpc_request *request;
    bool is_waiting;
    bool is_cancelled;
    uint64_t until_ns;
    uint64_t begun_ns;
    uint8_t *answer; /* while it waits */
    size_t answer_bytes;
    struct propose_command op;
};

struct service_barrier {
    struct service_barrier *prev, *next;
    struct rpc_request *request;
};

struct service {
    struct service_options options;
    struct space *space;
    struct env *env;
    uint64_t free_bytes;
    uint32_t command_count;
    struct service_command *waiting; /* applied; nodes have not seen them */
    struct env_timer wait_timer;
    struct service_barrier *barriers; /* behind the entry that is in flight */
    struct service_barrier *gathered; /* behind the next one */
    uint32_t barrier_count;
    bool barrier_inflight;
    struct raft_proposal barrier;
    struct env_req barrier_req;
    bool barrier_has_turn;
    bool is_stopped;
    /* metrics */
    uint64_t refused_count;
    uint64_t denied_count; /* of these: what the caller's certificate does not allow */
    uint64_t renew_count;
    uint64_t barrier_entry_count;
    struct metric_histogram command_time;
};

static void answer_text(
    struct rpc_request *request, enum status status, uint64_t index, const char *text)
{
    uint8_t bytes[META_TEXT_BYTES_MAX + 32];
    struct writer out = writer_make(bytes, sizeof(bytes));

    meta_answer_encode_begin(&out, index, bytes_from_text(text), 0);
    ASSERT(!out.failed);
    rpc_request_answer(request, status, writer_slice(&out));
}

/* Somebody else leads: who, if that is known. */
static void answer_not_leader(struct service *service, struct rpc_request *request)
{
    char rpc[NAME_BYTES_MAX + 1];
    bool is_known = service->options.leader_rpc(service->options.context, rpc, sizeof(rpc));

    rpc_request_answer(request, STATUS_NOT_LEADER, is_known ? bytes_from_text(rpc) : BYTES_NONE);
}

/* Of a call that is answered already if it went well. */
static void answer_failure(struct service *service, struct rpc_request *request, enum status status)
{
    if (status == STATUS_NOT_LEADER)
        answer_not_leader(service, request);
    else if (status != STATUS_OK)
        rpc_request_answer(request, status, BYTES_NONE);
}

/* A node of ours that speaks for another one, or does what its role may not. A line for each
 * doubling. */
static void note_denied(struct service *service, const struct tls_peer *peer, const char *why)
{
    service->denied_count++;
    if ((service->denied_count & (service->denied_count - 1)) == 0)
        LOG_EVENT(service->env, LOG_WARN, "service.caller_refused",
            "role=%d node=%02x%02x%02x%02x reason=\"%s\" count=%llu", (int)peer->role,
            peer->node_uuid[0], peer->node_uuid[1], peer->node_uuid[2], peer->node_uuid[3], why,
            (unsigned long long)service->denied_count);
}

static bool is_leader(struct service *service)
{
    struct raft_node_status raft;

    raft_node_status(service->options.propose->raft, &raft);
    return raft.is_leader;
}

/* ---- commands -------------------------------------------------------------------------------- */

static void command_free(struct service_command *command)
{
    struct service *service = command->service;

    ASSERT(service->command_count > 0);
    service->command_count--;
    mem_free(service->env->mem, command->answer);
    mem_free(service->env->mem, command);
}

static void waiting_end(struct service_command *command)
{
    struct service *service = command->service;
    struct rpc_request *request = command->request;

    DL_DELETE(service->waiting, command);
    metrics_histogram_add(&service->command_time, env_now_ns(service->env) - command->begun_ns);
    rpc_request_answer(request, STATUS_OK, bytes_make(command->answer, command->answer_bytes));
    command_free(command);
}

static void waiting_on_cancel(struct rpc_request *request)
{
    struct service_command *command = (struct service_command *)request->context;

    command->is_cancelled = true;
    if (command->is_waiting)
        waiting_end(command);
}

static void waiting_on_timer(struct env_timer *timer)
{
    service_on_watched(CONTAINER_OF(timer, struct service, wait_timer));
}

void service_on_watched(struct service *service)
{
    struct service_command *command, *next;
    uint64_t now_ns = env_now_ns(service->env);
    uint64_t seen = lease_watched_index(&service->options.reconcile->lease);
    uint64_t wake_ns = UINT64_MAX;

    DL_FOREACH_SAFE(service->waiting, command, next)
    {
        if (seen >= command->op.index || now_ns >= command->until_ns || service->is_stopped)
            waiting_end(command);
        else
            wake_ns = u64_min(wake_ns, command->until_ns);
    }
    if (wake_ns != UINT64_MAX)
        env_timer_start(service->env, &service->wait_timer, wake_ns, waiting_on_timer);
    else
        env_timer_stop(service->env, &service->wait_timer);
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
static void note_change(struct service *service, const struct tls_peer *peer,
    const struct meta_command *command, enum status status, uint64_t index)
{
    const struct meta_row *row = &command->row;
    struct bytes name = row_name(row);
    uint64_t instance = row->table == META_TABLE_USER    ? row->user.instance.value
                        : row->table == META_TABLE_TOPIC ? row->topic.instance.value
                        : row->table == META_TABLE_GROUP ? row->group.instance.value
                                                         : 0;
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
    LOG_EVENT(service->env, LOG_INFO, "operator.command",
        "caller=%s command=%s instance=%llu name=\"%.*s\" outcome=%s index=%llu", caller,
        meta_command_name(command->type), (unsigned long long)instance, (int)name.size_bytes,
        (const char *)name.base, status_name(status), (unsigned long long)index);
}

static void command_on_done(struct propose_command *op)
{
    struct service_command *command = (struct service_command *)op->context;
    struct service *service = command->service;
    struct rpc_request *request = command->request;
    bool waits = op->status == STATUS_OK && op->index > 0 &&
                 request->peer.role != TLS_ROLE_COMPUTE &&
                 command_waits_for_nodes(op->command.type);

    note_change(service, &request->peer, &op->command, op->status, op->index);
    if (waits && !command->is_cancelled) {
        command->answer = (uint8_t *)mem_alloc(service->env->mem, op->answer_bytes);
        memcpy(command->answer, op->answer, op->answer_bytes);
        command->answer_bytes = op->answer_bytes;
        command->is_waiting = true;
        command->until_ns =
            env_now_ns(service->env) + (uint64_t)service->options.create_wait_ms * 1000000u;
        DL_APPEND(service->waiting, command);
        service_on_watched(service);
        return;
    }
    service->refused_count += op->status != STATUS_OK;
    if (op->status == STATUS_DENIED && op->answer == NULL)
        note_denied(service, &request->peer, op->why);
    metrics_histogram_add(&service->command_time, env_now_ns(service->env) - command->begun_ns);
    if (op->answer != NULL)
        rpc_request_answer(request, op->status, bytes_make(op->answer, op->answer_bytes));
    else if (op->status == STATUS_NOT_LEADER)
        answer_not_leader(service, request);
    else
        answer_text(request, op->status, 0, op->why == NULL ? status_text(op->status) : op->why);
    command_free(command);
}

static void on_command(struct rpc_request *request, void *context)
{
    struct service *service = (struct service *)context;
    struct reader in = { request->payload };
    struct meta_command decoded;

    if (service->is_stopped) {
        answer_text(request, STATUS_UNAVAILABLE, 0, "the node is stopping");
        return;
    }
    if (service->command_count == COMMANDS_MAX) {
        answer_text(request, STATUS_OVERLOAD, 0, "too many commands at once");
        return;
    }
    enum status status = meta_command_decode(&in, &decoded);
    if (status == STATUS_OK && reader_left(&in) != 0)
        status = STATUS_INVALID;
    if (status != STATUS_OK) {
        answer_text(request, status, 0,
            status == STATUS_VERSION
                ? "the command is of a later version than the metadata service: upgrade that first"
                : "the command cannot be read");
        return;
    }
    bool is_full = service->free_bytes < SERVICE_STOP_BYTES ||
                   (service->free_bytes < SERVICE_FULL_BYTES && command_grows(decoded.type));
    if (is_full && service->options.leads(service->options.context)) { /* else it says who does */
        note_change(service, &request->peer, &decoded, STATUS_FULL, 0);
        answer_text(request, STATUS_FULL, 0,
            "the metadata node's disk is full: free some space, nothing has to be restarted");
        return;
    }
    struct service_command *command =
        (struct service_command *)mem_alloc(service->env->mem, sizeof(*command));
    command->service = service;
    command->request = request;
    command->begun_ns = env_now_ns(service->env);
    command->op.command = decoded;
    command->op.done = command_on_done;
    command->op.context = command;
    request->context = command;
    request->on_cancel = waiting_on_cancel;
    service->command_count++;
    if (!biller_deletions_hold(service->options.biller, &request->peer, &command->op))
        propose_submit(service->options.propose, &request->peer, &command->op);
}

/* ---- barriers -------------------------------------------------------------------------------- */

static void barrier_submit(struct service *service);

static void barriers_answer(
    struct service *service, struct service_barrier *list, enum status status, uint64_t index)
{
    struct service_barrier *barrier, *next;
    uint8_t bytes[8];
    struct writer out = writer_make(bytes, sizeof(bytes));

    writer_u64_le(&out, index);
    DL_FOREACH_SAFE(list, barrier, next)
    {
        service->barrier_count--;
        if (status == STATUS_NOT_LEADER)
            answer_not_leader(service, barrier->request);
        else
            rpc_request_answer(
                barrier->request, status, status == STATUS_OK ? writer_slice(&out) : BYTES_NONE);
        mem_free(service->env->mem, barrier);
    }
}

static void barrier_on_done(struct raft_proposal *proposal)
{
    struct service *service = CONTAINER_OF(proposal, struct service, barrier);
    struct service_barrier *list = service->barriers;

    service->barriers = NULL;
    service->barrier_inflight = false;
    /* The barrier's own entry is no command: a watch never reaches its index, so the answer is the
     * last command's, which is applied by now. */
    barriers_answer(service, list, proposal->status, watch_index(service->options.watch));
    barrier_submit(service);
}

static void barrier_submit(struct service *service)
{
    if (service->barrier_inflight || service->gathered == NULL)
        return;
    if (service->is_stopped) {
        struct service_barrier *list = service->gathered;

        service->gathered = NULL;
        barriers_answer(service, list, STATUS_UNAVAILABLE, 0);
        return;
    }
    service->barriers = service->gathered;
    service->gathered = NULL;
    service->barrier_inflight = true;
    service->barrier_entry_count++;
    service->barrier = (struct raft_proposal){ .done = barrier_on_done };
    raft_node_propose(service->options.propose->raft, &service->barrier);
}

static void barrier_turn(struct env_req *req)
{
    struct service *service = CONTAINER_OF(req, struct service, barrier_req);

    service->barrier_has_turn = false;
    barrier_submit(service);
}

static void on_barrier(struct rpc_request *request, void *context)
{
    struct service *service = (struct service *)context;

    if (service->is_stopped || service->barrier_count == BARRIERS_MAX) {
        rpc_request_answer(
            request, service->is_stopped ? STATUS_UNAVAILABLE : STATUS_OVERLOAD, BYTES_NONE);
        return;
    }
    struct service_barrier *barrier =
        (struct service_barrier *)mem_alloc(service->env->mem, sizeof(*barrier));
    barrier->request = request;
    service->barrier_count++;
    DL_APPEND(service->gathered, barrier);
    if (service->barrier_has_turn)
        return;
    service->barrier_has_turn = true;
    env_defer(service->env, &service->barrier_req, barrier_turn);
}

/* ---- renewals, status, watch ----------------------------------------------------------------- */

static void on_renew(struct rpc_request *request, void *context)
{
    struct service *service = (struct service *)context;
    struct reader in = { request->payload };
    struct meta_renew renew;
    struct meta_renew_result result = { 0 };
    uint8_t bytes[32];
    struct writer out = writer_make(bytes, sizeof(bytes));

    if (meta_renew_decode(&in, &renew) != STATUS_OK) {
        rpc_request_answer(request, STATUS_INVALID, BYTES_NONE);
        return;
    }
    if (request->peer.role != TLS_ROLE_NONE &&
        memcmp(renew.node.node.bytes, request->peer.node_uuid, sizeof(struct uuid)) != 0) {
        service->refused_count++;
        note_denied(service, &request->peer, "it renews in another node's name");
        rpc_request_answer(request, STATUS_DENIED, BYTES_NONE);
        return;
    }
    if (!is_leader(service)) {
        answer_not_leader(service, request);
        return;
    }
    if (uuid_equal(renew.node.node, service->options.node_uuid))
        renew.wall_ms = 0; /* sent before we led: our clock counts once */
    service->renew_count++;
    result.is_known = reconcile_renew(service->options.reconcile, &renew);
    if (propose_knows_time(service->options.propose))
        result.time_ms = propose_time_ms(service->options.propose);
    result.index = watch_index(service->options.watch); /* one that a watch reaches */
    meta_renew_result_encode(&out, &result);
    ASSERT(!out.failed);
    rpc_request_answer(request, STATUS_OK, writer_slice(&out));
    if (service->waiting != NULL)
        service_on_watched(service);
}

struct node_ids {
    struct uuid self;
    const char *leader_rpc;
    uint32_t self_id, leader_id;
};

static bool visit_ids(void *context, const struct meta_row *row, struct bytes encoded)
{
    struct node_ids *ids = (struct node_ids *)context;

    (void)encoded;
    if (uuid_equal(row->node.uuid, ids->self))
        ids->self_id = row->node.id;
    if (row->node.role == META_ROLE_META && bytes_equal_text(row->node.rpc, ids->leader_rpc))
        ids->leader_id = row->node.id;
    return true;
}

static void on_status(struct rpc_request *request, void *context)
{
    struct service *service = (struct service *)context;
    struct raft_node_status raft;
    uint8_t bytes[NAME_BYTES_MAX + 128];
    struct writer out = writer_make(bytes, sizeof(bytes));
    char rpc[NAME_BYTES_MAX + 1] = "";
    struct node_ids ids = { .self = service->options.node_uuid, .leader_rpc = rpc };
    uint64_t a = 0, b = 0;
    bool is_done;

    raft_node_status(service->options.propose->raft, &raft);
    if (!service->options.leader_rpc(service->options.context, rpc, sizeof(rpc)))
        rpc[0] = 0;
    enum status status =
        store_each(service->options.store, META_TABLE_NODE, &a, &b, visit_ids, &ids, &is_done);
    if (status != STATUS_OK) {
        rpc_request_answer(request, status, BYTES_NONE);
        return;
    }
    struct meta_status_result result = { .cluster = service->options.cluster,
        .node_id = ids.self_id,
        .leader_id = ids.leader_id,
        .term = raft.term,
        .commit_index = raft.commit_index,
        .applied_index = store_applied_index(service->options.store),
        .state_hash = store_hash(service->options.store),
        .leader_rpc = bytes_from_text(rpc) };
    if (propose_knows_time(service->options.propose)) {
        result.time_ms = propose_time_ms(service->options.propose);
        result.apart_ms = service->options.propose->clock.apart_ms;
    }
    meta_status_encode(&out, &result);
    ASSERT(!out.failed);
    rpc_request_answer(request, STATUS_OK, writer_slice(&out));
}

static void on_shares(struct rpc_request *request, void *context)
{
    struct service *service = (struct service *)context;
    enum status status = scaler_on_report(service->options.scaler, request);

    if (status == STATUS_DENIED)
        note_denied(service, &request->peer, "it reports in another node's name");
    if (status == STATUS_NOT_LEADER)
        answer_not_leader(service, request);
    else if (status != STATUS_OK)
        rpc_request_answer(request, status, BYTES_NONE);
}

static void on_usage(struct rpc_request *request, void *context)
{
    struct service *service = (struct service *)context;

    answer_failure(service, request, scaler_on_usage(service->options.scaler, request));
}

static void on_bill(struct rpc_request *request, void *context)
{
    struct service *service = (struct service *)context;

    answer_failure(service, request, biller_on_call(service->options.biller, request));
}

static void on_sleep(struct rpc_request *request, void *context)
{
    struct service *service = (struct service *)context;

    answer_failure(service, request, sleep_on_call(service->options.sleep, request));
}

static void on_space(struct rpc_request *request, void *context)
{
    struct service *service = (struct service *)context;
    enum status status = space_on_call(service->space, request);

    if (status == STATUS_NOT_LEADER)
        answer_not_leader(service, request);
    else if (status != STATUS_OK)
        rpc_request_answer(request, status, BYTES_NONE);
}

static void on_watch(struct rpc_request *request, void *context)
{
    struct service *service = (struct service *)context;

    watch_begin(service->options.watch, request);
}

/* ---- life ------------------------------------------------------------------------------------ */

struct service *service_create(const struct service_options *options)
{
    struct service *service = (struct service *)mem_alloc(options->env->mem, sizeof(*service));

    service->options = *options;
    service->env = options->env;
    service->free_bytes = UINT64_MAX;
    service->space = space_create(options->env, options->propose, options->reconcile);
    return service;
}

void service_destroy(struct service *service)
{
    ASSERT(service->command_count == 0);
    ASSERT(service->barrier_count == 0);
    ASSERT(!service->barrier_inflight);
    ASSERT(!service->barrier_has_turn);
    env_timer_stop(service->env, &service->wait_timer);
    space_destroy(service->space);
    mem_free(service->env->mem, service);
}

void service_register(struct service *service, struct rpc_server *server)
{
    rpc_server_handle(server, META_COMMAND, OF_ALL, on_command, service);
    rpc_server_handle(server, META_WATCH, OF_ALL, on_watch, service);
    rpc_server_handle(server, META_RENEW, OF_NODES, on_renew, service);
    rpc_server_handle(server, META_IDLE, ROLE(TLS_ROLE_COMPUTE), on_sleep, service);
    rpc_server_handle(
        server, META_WAKE, ROLE(TLS_ROLE_COMPUTE) | ROLE(TLS_ROLE_OPERATOR), on_sleep, service);
    rpc_server_handle(server, META_BARRIER, OF_ALL, on_barrier, service);
    rpc_server_handle(server, META_STATUS, OF_ALL, on_status, service);
    rpc_server_handle(server, META_SHARES, ROLE(TLS_ROLE_COMPUTE), on_shares, service);
    rpc_server_handle(
        server, META_USAGE, ROLE(TLS_ROLE_OPERATOR) | ROLE(TLS_ROLE_META), on_usage, service);
    rpc_server_handle(server, META_SPACE, ROLE(TLS_ROLE_STORAGE), on_space, service);
    rpc_server_handle(server, META_STORED, ROLE(TLS_ROLE_OPERATOR), on_space, service);
    rpc_server_handle(server, META_METER, OF_NODES, on_bill, service);
    rpc_server_handle(server, META_LEDGER, ROLE(TLS_ROLE_OPERATOR), on_bill, service);
}

void service_set_free_bytes(struct service *service, uint64_t free_bytes)
{
    bool was_full = service->free_bytes < SERVICE_FULL_BYTES;
    bool is_full = free_bytes < SERVICE_FULL_BYTES;

    service->free_bytes = free_bytes;
    service->options.reconcile->is_disk_full = free_bytes < SERVICE_STOP_BYTES;
    biller_on_disk(service->options.biller, is_full);
    if (was_full != is_full)
        LOG_EVENT(service->env, is_full ? LOG_WARN : LOG_INFO,
            is_full ? "disk.full" : "disk.has_space", "free_bytes=%llu",
            (unsigned long long)free_bytes);
}

uint64_t service_free_bytes(const struct service *service)
{
    return service->free_bytes;
}

void service_stop(struct service *service)
{
    service->is_stopped = true;
    service_on_watched(service);
    barrier_submit(service);
}

void service_metrics(struct service *service, struct metrics *metrics)
{
#define METRICS_OF_SERVICE
#include "meta/metrics.def"
#undef METRICS_OF_SERVICE
}
