/* The metadata node's rpc methods: who may call each, and who answers it. Renewals and the status
 * are answered here. */
#include "base/assert.h"
#include "meta/node/metadata_node_private.h"
#include "meta/state/token.h"
#include "net/rpc/probe_service.h"
#include "net/proto/backup.h"
#include "net/proto/topic_rates.h"
#include "net/proto/mirror_state.h"

#define STORAGE  (1u << TLS_ROLE_STORAGE)
#define COMPUTE  (1u << TLS_ROLE_COMPUTE)
#define META     (1u << TLS_ROLE_META)
#define OPERATOR (1u << TLS_ROLE_OPERATOR)
#define READERS  (OPERATOR | META) /* the console runs tidectl with its voter's certificate */
#define NODES    (META | STORAGE | COMPUTE)

void service_refuse(struct metadata_node *node, struct rpc_request *request, enum status status)
{
    char rpc[NAME_BYTES_MAX + 1];
    bool names_leader =
        status == STATUS_NOT_LEADER && leader_lookup_address(node, rpc, sizeof(rpc));

    if (status != STATUS_OK)
        rpc_request_answer(request, status, names_leader ? bytes_from_text(rpc) : BYTES_NONE);
}

/* A line for each doubling. */
void service_note_denied(struct metadata_node *node, const struct tls_peer *peer, const char *why)
{
    node->denied_count++;
    if ((node->denied_count & (node->denied_count - 1)) == 0)
        LOG_EVENT(node->env, LOG_WARN, "service.caller_refused",
            "role=%d node=%02x%02x%02x%02x reason=\"%s\" count=%llu", (int)peer->role,
            peer->node_uuid[0], peer->node_uuid[1], peer->node_uuid[2], peer->node_uuid[3], why,
            (unsigned long long)node->denied_count);
}

/* A follower's lease has only the rows that changed since its start. */
static void hear(struct metadata_node *node, const struct meta_renew *renew)
{
    struct lease *lease = &node->reconcile.lease;
    struct meta_row row;

    if (lease_find(lease, renew->node.node) == NULL &&
        store_node(node->store, store_scratch(node->store), renew->node.node, &row) == STATUS_OK)
        lease_set(lease, &row.node, env_now_ns(node->env));
    lease_hear(lease, renew, env_now_ns(node->env));
}

static void on_renew(struct rpc_request *request, void *context)
{
    struct metadata_node *node = (struct metadata_node *)context;
    struct reader in = { request->payload };
    struct meta_renew renew;
    struct meta_renew_result result = { 0 };
    uint8_t bytes[32];
    struct writer out = writer_make(bytes, sizeof(bytes));

    if (meta_renew_decode(&in, &renew) != STATUS_OK) {
        rpc_request_answer(request, STATUS_INVALID, BYTES_NONE);
        return;
    }
    if (!command_speaks_for(&request->peer, renew.node.node)) {
        node->commands.refused_count++;
        service_note_denied(node, &request->peer, "it renews in another node's name");
        rpc_request_answer(request, STATUS_DENIED, BYTES_NONE);
        return;
    }
    hear(node, &renew);
    if (!raft_node_status(node->raft).is_leader) {
        if (renew.is_copy) /* its sender does not read who leads, and looking that up is costly */
            rpc_request_answer(request, STATUS_NOT_LEADER, BYTES_NONE);
        else
            service_refuse(node, request, STATUS_NOT_LEADER);
        return;
    }
    if (uuid_equal(renew.node.node, node->id.identity.node))
        renew.wall_ms = 0; /* sent before we led: our clock counts once */
    node->renew_count++;
    result.is_known = reconcile_renew(&node->reconcile, &renew);
    result.is_excluded =
        result.is_known &&
        lease_find(&node->reconcile.lease, renew.node.node)->fitness == LEASE_EXCLUDED;
    if (cluster_clock_is_known(&node->propose.clock))
        result.time_ms = cluster_clock_ms(&node->propose.clock);
    result.index = watch_index(node->watch); /* one that a watch reaches */
    meta_renew_result_encode(&out, &result);
    ASSERT(!out.failed);
    rpc_request_answer(request, STATUS_OK, writer_slice(&out));
    if (node->commands.waiting != NULL)
        service_command_on_watched(node);
}

struct node_ids {
    struct uuid self;
    const char *leader_rpc;
    uint32_t self_id, leader_id;
};

static bool visit_ids(void *context, const struct meta_row *row)
{
    struct node_ids *ids = (struct node_ids *)context;

    if (uuid_equal(row->node.uuid, ids->self))
        ids->self_id = row->node.id;
    if (row->node.role == META_ROLE_META && bytes_equal_text(row->node.rpc, ids->leader_rpc))
        ids->leader_id = row->node.id;
    return true;
}

static void on_status(struct rpc_request *request, void *context)
{
    struct metadata_node *node = (struct metadata_node *)context;
    struct raft_node_status raft = raft_node_status(node->raft);
    uint8_t bytes[NAME_BYTES_MAX + 128];
    struct writer out = writer_make(bytes, sizeof(bytes));
    char rpc[NAME_BYTES_MAX + 1] = "";
    struct node_ids ids = { .self = node->id.identity.node, .leader_rpc = rpc };

    if (!leader_lookup_address(node, rpc, sizeof(rpc)))
        rpc[0] = 0;
    enum status status = store_all(node->store, META_TABLE_NODE, visit_ids, &ids);
    if (status != STATUS_OK) {
        rpc_request_answer(request, status, BYTES_NONE);
        return;
    }
    struct meta_status_result result = { .cluster = node->id.identity.cluster,
        .node_id = ids.self_id,
        .leader_id = ids.leader_id,
        .term = raft.term,
        .commit_index = raft.commit_index,
        .applied_index = store_applied_index(node->store),
        .state_hash = store_hash(node->store),
        .leader_rpc = bytes_from_text(rpc) };
    if (cluster_clock_is_known(&node->propose.clock)) {
        result.time_ms = cluster_clock_ms(&node->propose.clock);
        result.apart_ms = node->propose.clock.time.apart_ms;
    }
    meta_status_encode(&out, &result);
    ASSERT(!out.failed);
    rpc_request_answer(request, STATUS_OK, writer_slice(&out));
}

/* The leader also tells what it knows of nodes that the operator's host may not reach. */
static void put_nodes(struct writer *out, void *context)
{
    struct metadata_node *node = (struct metadata_node *)context;
    const struct lease *lease = &node->reconcile.lease;

    witnesses_put_cuts(&node->witnesses, out);
    survivor_put_returns(&node->survivor, out);
    if (node->sm.now == NODE_SERVING) {
        struct shortages shortages;

        scaler_shortages(node->scaler, &shortages);
        shortage_put_all(&shortages, out);
        forecast_put_alarms(space_forecast(node->space), out);
        growth_alarms_put(grower_alarms(node->grower), out);
    }
    if (node->sm.now == NODE_SERVING && node->reconcile.is_leading)
        successors_put(&node->authority.successors, node->store, env_now_ms(node->env), out);
    for (uint32_t i = 0; node->reconcile.is_leading && i < lease->count; i++) {
        const struct lease_node *other = &lease->nodes[i];

        if (other->state == META_NODE_LOST || other->state == META_NODE_REMOVED)
            continue;
        if (other->is_apart && other->has_clock)
            probe_node_encode(out, PROBE_WALL_MS, other->uuid,
                (uint64_t)(other->clock_base_ms + (int64_t)env_now_ms(node->env)));
        if (other->links.is_stalled)
            probe_node_encode(out, PROBE_STALLED, other->uuid, 1);
    }
}

static void on_gauges(struct rpc_request *request, void *context)
{
    struct metadata_node *node = (struct metadata_node *)context;

    metadata_node_on_scrape(node);
    probe_service_answer(node->env, request, put_nodes, node);
}

static void on_current_watch(struct rpc_request *request, void *context)
{
    watch_begin(((struct metadata_node *)context)->watch, request, true);
}

static void on_watch(struct rpc_request *request, void *context)
{
    struct metadata_node *node = (struct metadata_node *)context;

    if (!watch_is_behind(node->watch, request) || !leader_lookup_leads(node))
        watch_begin(node->watch, request, false);
    else if (BUG(node->env, watch_trusts_any_leader))
        on_current_watch(request, node);
    else
        service_barrier_before(node, request, on_current_watch);
}

static void on_point_wanted(struct rpc_request *request, void *context)
{
    struct metadata_node *node = (struct metadata_node *)context;

    if (!node->reconcile.is_leading) {
        service_refuse(node, request, STATUS_NOT_LEADER);
        return;
    }
    points_hurry(node->points);
    rpc_request_answer(request, STATUS_OK, BYTES_NONE);
}

/* Each of the leader's duties answers its calls itself if they go well. */
static void on_duty(struct rpc_request *request, void *context)
{
    struct metadata_node *node = (struct metadata_node *)context;
    enum status status;

    if (request->method == META_SHARES)
        status = scaler_on_report(node->scaler, request);
    else if (request->method == META_USAGE)
        status = scaler_on_usage(node->scaler, request);
    else if (request->method == META_IDLE || request->method == META_WAKE)
        status = sleep_on_call(node->sleep, request);
    else if (request->method == TOPIC_RATES_REPORT)
        status = grower_on_report(node->grower, request);
    else if (request->method == META_COPIES)
        status = replicator_on_call(node->replicator, request);
    else if (request->method == META_STORAGE_WISH)
        status = storage_scaler_on_call(&node->storage_scaler, request);
    else if (request->method == META_SPACE || request->method == META_STORED)
        status = space_on_call(node->space, request);
    else
        status = biller_on_call(node->biller, request);
    if (status == STATUS_DENIED && request->method == META_SHARES) /* after OK it is gone */
        service_note_denied(node, &request->peer, "it reports in another node's name");
    service_refuse(node, request, status);
}

/* Between its enrolment and its first start a node is a member. Only a leader that a majority still
 * follows knows that it is none: another voter may be behind. */
static enum rpc_server_verdict judge_rowless(struct uuid uuid, void *context)
{
    struct metadata_node *node = (struct metadata_node *)context;
    struct enrol_member member;

    if (node->sm.now != NODE_SERVING)
        return RPC_SERVER_UNKNOWN;
    enum status status = token_member(node->store, store_scratch(node->store), uuid, &member);
    if (status == STATUS_OK && uuid_equal(member.node, uuid))
        return RPC_SERVER_ADMITTED;
    if ((status != STATUS_OK && status != STATUS_NOT_FOUND) ||
        authority_leads(&node->authority) != STATUS_OK)
        return RPC_SERVER_UNKNOWN;
    struct voters_rule rule = voters_look(&node->voters, 0);
    return rule.count == 1 || voters_rule_has_quorum(&rule, rule.leader_id, true)
               ? RPC_SERVER_REFUSED
               : RPC_SERVER_UNKNOWN;
}

static void on_voter_refused(struct uuid uuid, void *context)
{
    survivor_on_revoked(&((struct metadata_node *)context)->survivor, uuid);
}

void service_screen(struct metadata_node *node)
{
    revoked_screen(&node->revoked, node->server);
    if (node->sm.now != NODE_CLOSING && node->sm.now >= NODE_STARTING_RAFT)
        revoked_screen(&node->revoked, raft_node_server(node->raft));
}

void service_revoke(struct metadata_node *node, const struct meta_row *row)
{
    if (revoked_on_row(&node->revoked, row))
        service_screen(node);
}

static bool visit_revoked(void *context, const struct meta_row *row)
{
    (void)revoked_on_row((struct revoked *)context, row);
    return true;
}

enum status service_revoke_all(struct metadata_node *node)
{
    if (BUG(node->env, revocation_forgotten))
        return STATUS_OK;
    revoked_snapshot_begin(&node->revoked);
    TRY(store_all(node->store, META_TABLE_CLUSTER, visit_revoked, &node->revoked));
    TRY(store_all(node->store, META_TABLE_NODE, visit_revoked, &node->revoked));
    (void)revoked_snapshot_end(&node->revoked);
    service_screen(node);
    return STATUS_OK;
}

void service_register(struct metadata_node *node, struct rpc_server *server)
{
    authority_register(&node->authority, server);
    node->revoked.judge_rowless = judge_rowless;
    node->revoked.on_voter_refused = on_voter_refused;
    node->revoked.context = node;
    revoked_screen(&node->revoked, server);
    rpc_server_handle(server, META_COMMAND, NODES | OPERATOR, service_command_on_request, node);
    rpc_server_handle(server, META_TRY, READERS, service_command_on_try, node);
    rpc_server_handle(server, META_WATCH, NODES | OPERATOR, on_watch, node);
    rpc_server_handle(server, META_RENEW, NODES, on_renew, node);
    rpc_server_handle(server, META_BARRIER, NODES | OPERATOR, service_barrier_on_request, node);
    rpc_server_handle(server, META_STATUS, NODES | OPERATOR, on_status, node);
    rpc_server_handle(server, META_SHARES, COMPUTE, on_duty, node);
    rpc_server_handle(server, TOPIC_RATES_REPORT, COMPUTE, on_duty, node);
    rpc_server_handle(server, META_USAGE, READERS, on_duty, node);
    rpc_server_handle(server, META_IDLE, COMPUTE, on_duty, node);
    rpc_server_handle(server, META_WAKE, COMPUTE | READERS, on_duty, node);
    rpc_server_handle(server, META_SPACE, STORAGE, on_duty, node);
    rpc_server_handle(server, POINT_WANTED, STORAGE, on_point_wanted, node);
    rpc_server_handle(server, META_STORED, READERS, on_duty, node);
    rpc_server_handle(server, META_STORAGE_WISH, READERS, on_duty, node);
    rpc_server_handle(server, META_COPIES, READERS, on_duty, node);
    rpc_server_handle(server, META_METER, NODES, on_duty, node);
    rpc_server_handle(server, META_SEAL_KEY, META, seal_keeper_on_request, node->keeper);
    rpc_server_handle(server, VOTERS_LIST, READERS, voters_on_list, &node->voters);
    rpc_server_handle(server, VOTERS_JOIN, META, voters_change_on_request, &node->voters);
    rpc_server_handle(server, VOTERS_CHANGE, OPERATOR, voters_change_on_request, &node->voters);
    rpc_server_handle(server, VOTERS_PROBE, META, voters_probe_on_request, &node->voters);
    rpc_server_handle(
        server, WITNESS_REPORT, NODES | OPERATOR, survivor_on_report, &node->survivor);
    rpc_server_handle(server, WITNESS_SURVIVE, OPERATOR, recover_on_request, &node->recover);
    rpc_server_handle(server, WITNESS_RECOVER, OPERATOR, recover_on_request, &node->recover);
    rpc_server_handle(server, BACKUP_META, OPERATOR, service_backup_on_request, node);
    rpc_server_handle(server, META_OPERATORS, OPERATOR, service_operators_on_request, node);
    rpc_server_handle(server, META_API_KEYS, OPERATOR, service_operators_on_request, node);
    rpc_server_handle(server, MIRROR_STATE_READ, READERS, service_mirrors_on_request, node);
    rpc_server_handle(server, META_LEDGER, READERS, on_duty, node);
    rpc_server_handle(server, EVENTS_READ, READERS, events_service_on_read, &node->events);
    rpc_server_handle(server, PROBE_GAUGES, READERS, on_gauges, node);
}
