/* Start: parts -> port bound -> first snapshot -> registered (membership.h) -> serving; shards are
 * acquired as soon as meta desires them here.
 *
 * Stop: it leaves (membership.h) -> shards that are left are sealed and released -> GOAWAY, calls
 * end -> port, http, internal rpc -> the last report of quotas -> clients -> on_stopped. */
#include "compute/compute_node.h"

#include "base/assert.h"
#include "base/text.h"
#include "compute/quota/admission.h"
#include "compute/broker/consume/consume.h"
#include "compute/forget.h"
#include "compute/monitoring/losses.h"
#include "compute/monitoring/mirror_lag.h"
#include "compute/monitoring/topic_metrics.h"
#include "compute/broker/transaction/transactions.h"
#include "compute/gateway/grpc/grpc_gateway.h"
#include "compute/gateway/port.h"
#include "compute/broker/consume/group_filters.h"
#include "compute/broker/old_secrets.h"
#include "compute/monitoring/group_metrics.h"
#include "compute/broker/consume/group_start.h"
#include "compute/membership.h"
#include "compute/admin/traffic.h"
#include "compute/quota/metering.h"
#include "net/proto/networks.h"
#include "compute/ownership.h"
#include "compute/reach.h"
#include "compute/shard/log/log_sets.h"
#include "compute/broker/consume/renewal.h"
#include "compute/broker/clients/classic_groups.h"
#include "compute/gateway/client_lists.h"
#include "compute/gateway/remoting/admin/remoting_broadcast.h"
#include "compute/gateway/remoting/remoting_forward.h"
#include "compute/router/forward_service.h"
#include "compute/router/router.h"
#include "compute/shard/log/storage_link.h"
#include "compute/monitoring/sleep_gauges.h"
#include "compute/sleeping.h"
#include "net/program/start_refusal.h"
#include "net/program/http_admin.h"
#include "net/rpc/meta_client.h"
#include "net/rpc/probe_service.h"
#include "net/rpc/rpc_peers.h"
#include "net/tls_context.h"

#define COMPUTE_SWEEP_MS  5000
#define COMPUTE_LINGER_MS 1000

/* ---- stop ------------------------------------------------------------------------------------ */

static void compute_on_storage_closed(void *context)
{
    struct compute_node *node = (struct compute_node *)context;

    node->storage = NULL;
    node->on_stopped(node, node->stop_reason, node->stop_text);
}

static void compute_on_meta_closed(void *context)
{
    struct compute_node *node = (struct compute_node *)context;

    node->meta = NULL;
    rpc_peers_close(node->storage, compute_on_storage_closed, node);
}

static void compute_on_admission_closed(void *context)
{
    struct compute_node *node = (struct compute_node *)context;

    witness_link_stop(&node->witness);
    meta_client_close(node->meta, compute_on_meta_closed, node);
}

static void compute_on_forward_stopped(void *context)
{
    struct compute_node *node = (struct compute_node *)context;

    admission_close(node->admission, compute_on_admission_closed, node);
}

static void compute_on_reach_closed(void *context)
{
    struct compute_node *node = (struct compute_node *)context;

    forward_stop(node->forwarder, compute_on_forward_stopped, node);
}

static void compute_on_service_closed(void *context)
{
    struct compute_node *node = (struct compute_node *)context;

    node->service = NULL;
    reach_close(node->reach, compute_on_reach_closed, node);
}

static void compute_close_clients(void *context)
{
    struct compute_node *node = (struct compute_node *)context;

    node->port = NULL;
    if (node->http != NULL)
        http_admin_close(node->http);
    node->http = NULL;
    if (node->service != NULL)
        forward_service_close(node->service, compute_on_service_closed, node);
    else
        compute_on_service_closed(node);
}

static void compute_on_broker_stopped(void *context)
{
    struct compute_node *node = (struct compute_node *)context;

    if (node->port != NULL)
        port_close(node->port, compute_close_clients, node);
    else
        compute_close_clients(node);
}

static void compute_on_gateway_stopped(void *context)
{
    broker_stop(&((struct compute_node *)context)->broker, compute_on_broker_stopped, context);
}

static void compute_on_released(void *context)
{
    struct compute_node *node = (struct compute_node *)context;

    grpc_gateway_stop(node->gateway, COMPUTE_LINGER_MS, compute_on_gateway_stopped, node);
}

static void compute_node_stop_for(struct compute_node *node, enum status reason, const char *text)
{
    if (node->self.is_stopping)
        return;
    node->self.is_stopping = true;
    node->stop_reason = reason;
    if (text != node->stop_text) /* a start that failed has put it there */
        (void)text_format(node->stop_text, sizeof(node->stop_text), "%s", text);
    membership_stop(node->membership);
    reach_stop(node->reach);
    env_timer_stop(node->env, &node->sweep_timer);
    admission_stop(node->admission);
    renewal_stop(node->renewal);
    forget_stop(node->forget);
    transactions_stop(node->transactions);
    losses_stop(node->losses);
    group_filters_stop(node->filters);
    old_secrets_stop(node->old_secrets);
    metering_stop(node->metering);
    sleeping_stop(node->sleeping);
    router_wake(node->router, STATUS_CANCELLED);
    ownership_stop(node->ownership, compute_on_released, node);
}

void compute_node_stop(struct compute_node *node)
{
    if (node->self.is_stopping)
        return;
    renewal_tell(node->renewal);
    membership_leave(node->membership);
}

void compute_node_destroy(struct compute_node *node)
{
    struct env *env = node->env;

    ASSERT(node->meta == NULL);
    ASSERT(node->storage == NULL);
    grpc_gateway_destroy(node->gateway);
    broker_deinit(&node->broker);
    admission_destroy(node->admission);
    ASSERT(node->output.bytes.total == 0);
    ceilings_deinit(&node->ceilings);
    renewal_destroy(node->renewal);
    forget_destroy(node->forget);
    transactions_destroy(node->transactions);
    group_filters_destroy(node->filters);
    old_secrets_destroy(node->old_secrets);
    traffic_destroy(node->traffic);
    metering_destroy(node->metering);
    sleeping_destroy(node->sleeping);
    group_metrics_destroy(node->group_metrics);
    topic_metrics_destroy(node->topic_metrics);
    losses_destroy(node->losses);
    group_start_destroy(node->starts);
    router_destroy(node->router);
    forward_destroy(node->forwarder);
    reach_destroy(node->reach);
    ownership_destroy(node->ownership);
    log_sets_destroy(node->link->sets);
    storage_link_destroy(node->link);
    access_destroy(node->access);
    session_table_destroy(node->sessions);
    cluster_view_destroy(node->view);
    revoked_deinit(&node->revoked);
    tls_context_destroy(node->tls_internal);
    tls_context_destroy(node->tls_public);
    membership_destroy(node->membership);
    mem_free(env->mem, node);
}

/* ---- what the view tells --------------------------------------------------------------------- */

void compute_node_shard_serving(struct compute_node *node)
{
    if (node->self.is_registered && !node->is_announced && node->on_serving != NULL) {
        node->is_announced = true;
        node->on_serving(node);
    }
    router_wake(node->router, STATUS_OK);
    forget_soon(node->forget);
    consume_wake(&node->broker, (struct topic_id){ 0 });
}

static void compute_on_shard(const struct view_shard *shard, void *context)
{
    struct compute_node *node = (struct compute_node *)context;

    if (node->self.is_registered && membership_has_time(node->membership))
        ownership_on_shard(node->ownership, shard);
    forward_on_shard(node->forwarder, shard);
    router_wake_soon(node->router);
}

static void compute_on_node(const struct view_node *row, void *context)
{
    struct compute_node *node = (struct compute_node *)context;
    struct env_address address;

    forward_on_node(node->forwarder, row);
    reach_on_node(node->reach, row);
    if (row->role == META_ROLE_COMPUTE)
        router_wake_soon(node->router);
    if (row->role != META_ROLE_STORAGE || node->storage == NULL)
        return;
    if (text_parse_address(bytes_from_text(row->rpc), address.host, sizeof(address.host),
            &address.port) == STATUS_OK)
        rpc_peers_node(node->storage, row->uuid, &address);
    if (row->state == META_NODE_REMOVED)
        rpc_peers_remove(node->storage, row->uuid);
    if (node->ownership != NULL)
        ownership_on_storage(node->ownership);
}

static void compute_on_instance(const struct view_instance *instance, void *context)
{
    struct compute_node *node = (struct compute_node *)context;

    if (node->ownership != NULL)
        ownership_on_instance(node->ownership, instance);
    admission_on_instance(node->admission, instance);
    if (instance->deleted_topic_max != 0 || instance->deleted_group_max != 0)
        forget_soon(node->forget); /* each deletion brings the row again */
}

/* It is given up as one that nobody should own. */
static void compute_on_shard_gone(const struct view_shard *shard, void *context)
{
    struct compute_node *node = (struct compute_node *)context;
    const struct view_shard unwanted = { .row = { .id = shard->row.id } };

    ownership_on_shard(node->ownership, &unwanted);
    router_wake_soon(node->router);
}

static void compute_on_instance_gone(const struct view_instance *instance, void *context)
{
    grpc_gateway_instance_gone(((struct compute_node *)context)->gateway, instance);
}

static void compute_on_user(struct user_id user, void *context)
{
    struct compute_node *node = (struct compute_node *)context;

    if (node->access == NULL)
        return;
    access_forget_user(node->access, user);
    old_secrets_on_user(node->old_secrets, user);
    grpc_gateway_user_changed(node->gateway, user);
}

static void compute_on_policy(const struct view_group *group, void *context)
{
    struct compute_node *node = (struct compute_node *)context;

    if (node->gateway != NULL)
        grpc_gateway_group_changed(node->gateway, group);
}

/* Polls wait at the shards where their topic had queues. */
static void compute_on_queues(struct topic_id topic, void *context)
{
    consume_wake(&((struct compute_node *)context)->broker, topic);
}

/* Makes the internal port refuse revoked certificates. */
static void compute_screen(struct compute_node *node)
{
    if (node->service != NULL && !BUG(node->env, compute_lets_removed_in))
        revoked_screen(&node->revoked, forward_service_server(node->service));
}

static void compute_on_row(const struct meta_row *row, void *context)
{
    struct compute_node *node = (struct compute_node *)context;

    if (revoked_on_row(&node->revoked, row))
        compute_screen(node);
    membership_on_row(node->membership, row);
    if (row->table == META_TABLE_CLUSTER)
        node->link->has_bucket = row->cluster.bucket.size_bytes > 0;
    if (row->table == META_TABLE_CLUSTER && node->ownership != NULL)
        ownership_on_bucket(node->ownership);
}

static void compute_on_index(void *context)
{
    membership_on_index(((struct compute_node *)context)->membership);
}

static void compute_on_snapshot(bool is_end, void *context)
{
    struct compute_node *node = (struct compute_node *)context;

    if (!is_end)
        revoked_snapshot_begin(&node->revoked);
    else if (revoked_snapshot_end(&node->revoked))
        compute_screen(node);
}

static void compute_on_revoked(struct bytes why, void *context)
{
    char text[256];

    (void)text_format(text, sizeof(text), "meta refused this node: %.*s", (int)why.size_bytes,
        (const char *)why.base);
    compute_node_stop_for((struct compute_node *)context, STATUS_UNAUTHENTICATED, text);
}

static void compute_on_ready(void *context)
{
    membership_start(((struct compute_node *)context)->membership);
}

/* ---- callbacks of the parts ------------------------------------------------------------------ */

static void compute_on_serving(void *context)
{
    compute_node_shard_serving((struct compute_node *)context);
}

static void compute_on_shard_closing(struct shard *shard, void *context)
{
    struct compute_node *node = (struct compute_node *)context;

    forward_interest_shard_gone(node->forwarder, shard);
    if (node->service != NULL)
        forward_service_shard_gone(node->service, shard);
    group_metrics_shard_gone(node->group_metrics, shard);
    topic_metrics_shard_gone(node->topic_metrics, shard);
}

static bool compute_has_deleted(struct shard *shard, void *context)
{
    return forget_is_due(((struct compute_node *)context)->view, shard);
}

static bool compute_is_cut(struct uuid other, void *context)
{
    return reach_is_cut(((struct compute_node *)context)->reach, other);
}

static struct router_target compute_find(struct shard_id id, void *context)
{
    return router_find(((struct compute_node *)context)->router, id);
}

static void compute_on_peer(void *context)
{
    router_wake_soon(((struct compute_node *)context)->router);
}

static void compute_on_asleep(const struct meta_shard *shard, void *context)
{
    sleeping_wake(((struct compute_node *)context)->sleeping, shard);
}

static bool compute_awaits_leader(void *context)
{
    return sleeping_awaits_leader(((struct compute_node *)context)->sleeping);
}

static void compute_on_refusing(void *context)
{
    struct compute_node *node = (struct compute_node *)context;

    if (node->port != NULL)
        port_drop_clients(node->port);
}

static void compute_each_shard(const struct view_shard *shard, void *context)
{
    ownership_on_shard(((struct compute_node *)context)->ownership, shard);
}

static void compute_on_registered(void *context)
{
    struct compute_node *node = (struct compute_node *)context;

    node->self.is_registered = true;
    cluster_view_shards(node->view, compute_each_shard, node);
}

static void compute_on_refused(enum status reason, const char *text, void *context)
{
    compute_node_stop_for((struct compute_node *)context, reason, text);
}

static void compute_on_drained(void *context)
{
    compute_node_stop((struct compute_node *)context);
}

static void compute_on_lingering(uint64_t since_ns, void *context)
{
    struct compute_node *node = (struct compute_node *)context;

    if (node->port != NULL)
        port_release_clients(node->port, since_ns);
}

static void compute_on_left(void *context)
{
    compute_node_stop_for((struct compute_node *)context, STATUS_OK, "");
}

/* ---- start ----------------------------------------------------------------------------------- */

static void compute_sweep(struct env_timer *timer)
{
    struct compute_node *node = CONTAINER_OF(timer, struct compute_node, sweep_timer);

    broker_sweep(&node->broker);
    traffic_sample(node->traffic);
    ceiling_report_sweep(&node->ceiling_report);
    env_timer_after_ms(node->env, &node->sweep_timer, COMPUTE_SWEEP_MS, compute_sweep);
}

const char *compute_node_not_ready(void *context)
{
    struct compute_node *node = (struct compute_node *)context;

    if (node->self.is_stopping)
        return "stopping";
    if (membership_is_leaving(node->membership))
        return "leaving";
    if (!cluster_view_is_ready(node->view))
        return "the metadata service has not answered yet";
    if (!node->self.is_registered)
        return "not registered yet";
    if (node->port != NULL && port_is_resolving(node->port))
        return "the advertised name is not resolved yet";
    if (reach_is_isolated(node->reach))
        return "isolated: it cannot reach the nodes that serve the shards";
    if (ownership_count(node->ownership) > 0 && ownership_serving_count(node->ownership) == 0)
        return "no shard is serving yet";
    return NULL;
}

static void count_timers(struct shard *shard, void *context)
{
    struct compute_metrics *metrics = (struct compute_metrics *)context;
    struct shard_figures figures;

    shard_figures(shard, &figures);
    metrics->timer_count += figures.timer_count;
    metrics->timer_late_ms = u64_max(metrics->timer_late_ms, figures.timer_late_ms);
    metrics->retention_held_s = u64_max(metrics->retention_held_s, figures.held_ms / 1000);
}

static void note_mirror_lag(struct shard *shard, void *context)
{
    struct compute_node *node = (struct compute_node *)context;

    node->metrics.mirror_lag_ms =
        u64_max(node->metrics.mirror_lag_ms, mirror_lag_of(node->view, shard).lag_ms);
}

void compute_node_on_scrape(void *context)
{
    struct compute_node *node = (struct compute_node *)context;

    node->metrics.timer_count = node->metrics.timer_late_ms = node->metrics.retention_held_s = 0;
    ownership_each_serving(node->ownership, count_timers, &node->metrics);
    node->metrics.mirror_lag_ms = 0;
    ownership_each_serving(node->ownership, note_mirror_lag, node);
    transactions_show(node->transactions);
    losses_show(node->losses, &node->metrics);
    ceiling_report_show(&node->ceiling_report, &node->metrics);
    node->metrics.output_bytes = node->output.bytes.total;
    node->metrics.uncounted_count = metering_uncounted(node->metering);
    sleep_gauges_add_totals(&node->monitoring, &node->metrics);
    node->metrics.paced_count = node->pace.paced_count;
    node->metrics.trained_count = node->link->trained_count;
    node->metrics.declined_count = node->link->declined_count;
    node->metrics.shard_count = ownership_count(node->ownership);
    node->metrics.shard_closed_count = ownership_closed_count(node->ownership);
    node->metrics.session_count = session_count(node->sessions);
    node->metrics.requests_shed = grpc_gateway_shed_count(node->gateway);
    node->metrics.connection_count = node->port == NULL ? 0 : port_connection_count(node->port);
}

static void compute_metrics_register(struct compute_node *node)
{
#define METRIC_COUNTER_(field, text, about)                                                        \
    { .name = text, .help = about, .kind = METRIC_COUNTER, .value = &node->metrics.field },
#define METRIC_GAUGE_(field, text, about)                                                          \
    { .name = text, .help = about, .kind = METRIC_GAUGE, .value = &node->metrics.field },
#define METRIC_HISTOGRAM_(field, text, about)                                                      \
    { .name = text, .help = about, .kind = METRIC_HISTOGRAM, .histogram = &node->metrics.field },
#define METRIC(kind, field, text, about) METRIC_##kind##_(field, text, about)
    const struct metric metrics[] = {
#include "compute/metrics.def"
#include "compute/former_metrics.def"
    };
#undef METRIC
    for (unsigned i = 0; i < ARRAY_COUNT(metrics); i++)
        metrics_register(node->env->metrics, &metrics[i]);
}

static void compute_on_start_failed(struct env_req *req)
{
    struct compute_node *node = CONTAINER_OF(req, struct compute_node, deferred);

    node->self.is_stopping = false;
    compute_node_stop_for(node, node->stop_reason, node->stop_text);
}

static void compute_fail(struct compute_node *node, enum status reason, const char *what,
    const char *address, uint32_t holder_pid)
{
    bool is_port = strchr(what, ' ') == NULL && strcmp(what, "--meta") != 0;

    node->stop_reason = reason;
    node->self.is_stopping = true; /* until the deferred stop */
    if (reason == STATUS_IN_USE && holder_pid != 0)
        (void)text_format(node->stop_text, sizeof(node->stop_text),
            "%s %s is in use by process %u. " REFUSAL_PORT_IN_USE, what, address, holder_pid);
    else
        (void)text_format(node->stop_text, sizeof(node->stop_text), "%s %s: %s", what, address,
            is_port ? refusal_of_port(reason) : status_text(reason));
    env_defer(node->env, &node->deferred, compute_on_start_failed);
}

static bool compute_is_wildcard(const char *host)
{
    return strcmp(host, "0.0.0.0") == 0 || strcmp(host, "::") == 0;
}

static bool compute_is_loopback(const char *host)
{
    return strncmp(host, "127.", 4) == 0 || strcmp(host, "::1") == 0 ||
           strcmp(host, "localhost") == 0;
}

/* What others are told: what the operator says, else what was bound. */
static void compute_say_address(
    const char *advertise, const struct env_address *bound, char *out, size_t out_bytes)
{
    if (advertise[0] != 0)
        (void)text_format(out, out_bytes, "%s", advertise);
    else
        (void)text_format(out, out_bytes, strchr(bound->host, ':') != NULL ? "[%s]:%u" : "%s:%u",
            bound->host, bound->port);
}

static bool compute_open_port(struct compute_node *node)
{
    const struct port_options options = { .broker = &node->broker,
        .grpc = node->gateway,
        .tls = node->tls_public,
        .reach = node->reach };
    struct env_address address;
    uint32_t holder_pid = 0;
    enum status status = text_parse_address(
        bytes_from_text(node->config->listen), address.host, sizeof(address.host), &address.port);

    if (status == STATUS_OK && compute_is_wildcard(address.host) &&
        node->config->advertise[0] == 0) {
        compute_fail(node, STATUS_INVALID,
            "--advertise HOST:PORT is required, because clients cannot connect to the wildcard "
            "address",
            node->config->listen, 0);
        return false;
    }
    struct networks proxies;
    if (networks_parse(node->config->proxy_networks, &proxies) != STATUS_OK) {
        compute_fail(node, STATUS_INVALID,
            "--proxy-networks must be a list like 10.0.0.0/8,fc00::/7, not",
            node->config->proxy_networks, 0);
        return false;
    }
    if (status == STATUS_OK && node->config->insecure && !node->config->dev_container &&
        !compute_is_loopback(address.host)) {
        compute_fail(node, STATUS_INVALID,
            "--insecure turns authentication off, so --listen must be a loopback address, not",
            node->config->listen, 0);
        return false;
    }
    if (status == STATUS_OK && node->config->insecure)
        LOG_EVENT(node->env, LOG_WARN, "access.insecure",
            "listen=%s reason=\"--insecure: clients without credentials use the instance "
            "default\"",
            node->config->listen);
    if (status == STATUS_OK)
        status = port_open(&options, &address, &node->port, &holder_pid);
    if (status != STATUS_OK) {
        compute_fail(node, status, "--listen", node->config->listen, holder_pid);
        return false;
    }
    port_address(node->port, &address);
    compute_say_address(
        node->config->advertise, &address, node->self.advertise, sizeof(node->self.advertise));
    return true;
}

static bool compute_open_further_ports(struct compute_node *node)
{
    const struct compute_config *config = node->config;
    struct env_address address;
    uint32_t holder_pid = 0;

    if (config->remoting_advertise[0] != 0 &&
        text_parse_address(bytes_from_text(config->remoting_advertise), address.host,
            sizeof(address.host), &address.port) != STATUS_OK) {
        compute_fail(node, STATUS_INVALID, "--remoting-advertise must be HOST:PORT, not",
            config->remoting_advertise, 0);
        return false;
    }
    enum status status = port_open_further(node->port, config->remoting_ports, &holder_pid);
    if (status != STATUS_OK)
        compute_fail(node, status,
            status == STATUS_INVALID ? "--remoting-ports must be auto, none or up to 4 ports, not"
                                     : "one of --remoting-ports",
            config->remoting_ports, holder_pid);
    return status == STATUS_OK;
}

static void compute_put_gauges(struct writer *out, void *context)
{
    const struct compute_node *node = (const struct compute_node *)context;

    ceiling_report_put(&node->ceiling_report, out);
    witness_link_put_cuts(&node->witness, out);
    reach_put_cuts(node->reach, out);
}

static void compute_on_gauges(struct rpc_request *request, void *context)
{
    struct compute_node *node = (struct compute_node *)context;

    compute_node_on_scrape(node);
    probe_service_answer(node->env, request, compute_put_gauges, node);
}

/* Adds the methods of the other parts to the internal port. */
static void compute_serve(struct compute_node *node, struct rpc_server *server)
{
    rpc_server_handle(server, PROBE_GAUGES, 1u << TLS_ROLE_OPERATOR | 1u << TLS_ROLE_META,
        compute_on_gauges, node);
    renewal_serve(node->renewal, server);
    classic_groups_serve(&node->broker, server);
    ask_service_serve(&node->ask_service, server);
    send_service_serve(&node->send_service, server);
    group_admin_serve(&node->group_admin, server);
    losses_serve(node->losses, server);
    ceiling_report_serve(&node->ceiling_report, server);
    metering_serve(node->metering, server);
    traffic_serve(node->traffic, server);
    node->figures_service =
        (struct figures_service){ .sources = &node->monitoring, .traffic = node->traffic };
    figures_service_serve(&node->figures_service, server);
    committed_serve(&node->committed, server);
    reach_serve(node->reach, server);
    remoting_forward_serve(&node->broker, server);
    remoting_broadcast_serve(&node->broker, server);
    client_lists_serve(&node->broker, server);
    compute_screen(node);
}

static bool compute_open_service(struct compute_node *node)
{
    const struct forward_service_options options = { .env = node->env,
        .self = &node->self,
        .metrics = &node->metrics,
        .tls = node->tls_internal,
        .view = node->view,
        .ownership = node->ownership,
        .router = node->router };
    const char *advertise = node->config->rpc_advertise;
    struct env_address address;
    uint32_t holder_pid = 0;
    enum status status = text_parse_address(
        bytes_from_text(node->config->rpc), address.host, sizeof(address.host), &address.port);

    if (status == STATUS_OK && compute_is_wildcard(address.host) && advertise[0] == 0) {
        compute_fail(node, STATUS_INVALID,
            "--rpc-advertise HOST:PORT is required, because nodes cannot connect to the wildcard "
            "address",
            node->config->rpc, 0);
        return false;
    }
    if (status == STATUS_OK)
        status = forward_service_open(&options, &address, &node->service, &holder_pid);
    if (status != STATUS_OK) {
        compute_fail(node, status, "--rpc", node->config->rpc, holder_pid);
        return false;
    }
    compute_serve(node, forward_service_server(node->service));
    rpc_server_address(forward_service_server(node->service), &address);
    compute_say_address(advertise, &address, node->self.rpc, sizeof(node->self.rpc));
    return true;
}

static bool compute_open_http(struct compute_node *node)
{
    struct env_address address;
    uint32_t holder_pid = 0;
    enum status status = text_parse_address(
        bytes_from_text(node->config->http), address.host, sizeof(address.host), &address.port);
    const struct http_admin_options options = { .env = node->env,
        .address = address,
        .not_ready = compute_node_not_ready,
        .on_scrape = compute_node_on_scrape,
        .context = node };

    if (status == STATUS_OK && address.port == 0)
        return true;
    if (status == STATUS_OK)
        status = http_admin_open(&options, &node->http, &holder_pid);
    if (status != STATUS_OK)
        compute_fail(node, status, "--http", node->config->http, holder_pid);
    return status == STATUS_OK;
}

/* Creates the clients of the metadata service and of the storage nodes, and the view. */
static void compute_make_clients(struct compute_node *node, const struct meta_client_options *meta)
{
    const struct rpc_peers_options storage = { .env = node->env,
        .role = TLS_ROLE_STORAGE,
        .tls = node->tls_internal,
        .cluster = node->self.cluster };

    node->meta = meta_client_create(meta);
    node->witness = (struct witness_link){ .env = node->env,
        .meta = node->meta,
        .report = { .node = node->self.uuid, .role = META_ROLE_COMPUTE },
        .period_ms = WITNESS_LINK_COMPUTE_MS };
    witness_link_start(&node->witness);
    node->storage = rpc_peers_create(&storage);
    node->link = storage_link_create(node->env, node->storage);
    node->link->sets = log_sets_create(node->env, node->meta);
    node->revoked.mem = node->env->mem;
    node->handlers = (struct cluster_view_handlers){ .on_ready = compute_on_ready,
        .on_shard = compute_on_shard,
        .on_node = compute_on_node,
        .on_instance = compute_on_instance,
        .on_user = compute_on_user,
        .on_policy = compute_on_policy,
        .on_queues = compute_on_queues,
        .on_row = compute_on_row,
        .on_index = compute_on_index,
        .on_snapshot = compute_on_snapshot,
        .on_revoked = compute_on_revoked,
        .on_shard_gone = compute_on_shard_gone,
        .on_instance_gone = compute_on_instance_gone,
        .segments = log_sets_handlers(node->link->sets),
        .context = node };
    node->view = cluster_view_create(node->env, node->meta, &node->handlers);
    node->link->format = cluster_view_format(node->view);
}

/* Creates the parts that bring an operation to its shard. */
static void compute_make_routing(struct compute_node *node)
{
    const struct ownership_options ownership = { .env = node->env,
        .config = node->config,
        .self = &node->self,
        .metrics = &node->metrics,
        .meta = node->meta,
        .view = node->view,
        .link = node->link,
        .pace = &node->pace,
        .on_serving = compute_on_serving,
        .on_closing = compute_on_shard_closing,
        .has_deleted = compute_has_deleted,
        .is_cut = compute_is_cut,
        .context = node };
    node->ownership = ownership_create(&ownership);

    const struct forward_options forwarder = { .env = node->env,
        .self = &node->self,
        .metrics = &node->metrics,
        .tls = node->tls_internal,
        .view = node->view,
        .find = compute_find,
        .on_peer = compute_on_peer,
        .context = node };
    node->forwarder = forward_create(&forwarder);

    const struct admission_options admission = { .env = node->env,
        .self = &node->self,
        .metrics = &node->metrics,
        .meta = node->meta,
        .view = node->view,
        .ownership = node->ownership,
        .ceilings = &node->ceilings,
        .output = &node->output };
    node->ceilings.env = node->env;
    node->output.view = node->view;
    node->output.limit_bytes = node->config->request_bytes;
    node->admission = admission_create(&admission);

    const struct router_options router = { .env = node->env,
        .self = &node->self,
        .view = node->view,
        .ownership = node->ownership,
        .admission = node->admission,
        .forwarder = node->forwarder,
        .on_asleep = compute_on_asleep,
        .context = node };
    node->router = router_create(&router);
    node->asker = (struct asker){ .env = node->env,
        .self = &node->self,
        .meta = node->meta,
        .view = node->view,
        .router = node->router };
}

/* Each protocol has a client-limit of its own, so the fuller one counts. */
static struct pool_uses compute_measure(void *context)
{
    const struct compute_node *node = (const struct compute_node *)context;
    const struct compute_config *config = node->config;
    uint64_t connection_count = node->broker.used.connection_count; /* with valid credentials */
    uint64_t classic_count = node->port == NULL ? 0 : port_classic_client_count(node->port);
    struct pool_uses uses = { { 0 } };

    pool_uses_set(&uses, POOL_CONNECTIONS, connection_count, config->connection_limit);
    pool_uses_set(&uses, POOL_CLIENTS, u64_max(session_count(node->sessions), classic_count),
        config->client_limit);
    pool_uses_set(&uses, POOL_STATE_BYTES, node->metrics.state_bytes, config->node_state_bytes);
    pool_uses_set(&uses, POOL_REQUEST_BYTES,
        u64_max(node->broker.used.request_bytes, node->output.bytes.total), config->request_bytes);
    return uses;
}

/* Creates the parts that report this node's health to the cluster. */
static void compute_make_membership(struct compute_node *node)
{
    const struct reach_options reach = { .env = node->env,
        .self = &node->self,
        .metrics = &node->metrics,
        .tls = node->tls_internal,
        .view = node->view,
        .link = node->link,
        .ownership = node->ownership,
        .forwarder = node->forwarder,
        .awaits_leader = compute_awaits_leader,
        .on_refusing = compute_on_refusing,
        .context = node };
    node->reach = reach_create(&reach);

    const struct membership_options membership = { .env = node->env,
        .config = node->config,
        .self = &node->self,
        .metrics = &node->metrics,
        .tls = node->tls_internal,
        .meta = node->meta,
        .view = node->view,
        .ownership = node->ownership,
        .reach = node->reach,
        .sessions = node->sessions,
        .on_registered = compute_on_registered,
        .on_refused = compute_on_refused,
        .on_drained = compute_on_drained,
        .on_lingering = compute_on_lingering,
        .on_left = compute_on_left,
        .measure = compute_measure,
        .context = node };
    node->membership = membership_create(&membership);
}

/* Creates the parts that keep the state of clients, groups and transactions. */
static void compute_make_messaging(struct compute_node *node)
{
    node->access =
        access_create(node->env, node->view, node->config->allow_clear, node->config->insecure);
    node->old_secrets = old_secrets_create(&(struct old_secrets_options){
        node->env, node->view, node->access, node->meta, compute_on_user, node });

    const struct renewal_options renewal = { .env = node->env,
        .config = node->config,
        .self = &node->self,
        .view = node->view,
        .ownership = node->ownership,
        .reach = node->reach,
        .forwarder = node->forwarder,
        .sessions = node->sessions,
        .arrivals = &node->arrivals };
    node->renewal = renewal_create(&renewal);

    const struct forget_options forget = {
        .env = node->env, .self = &node->self, .view = node->view, .ownership = node->ownership
    };
    node->forget = forget_create(&forget);

    const struct transactions_options transactions = { .env = node->env,
        .config = node->config,
        .metrics = &node->metrics,
        .meta = node->meta,
        .view = node->view,
        .ownership = node->ownership };
    node->transactions = transactions_create(&transactions);

    const struct group_filters_options filters = { .env = node->env,
        .self = &node->self,
        .meta = node->meta,
        .view = node->view,
        .ownership = node->ownership,
        .asker = &node->asker };
    node->filters = group_filters_create(&filters);

    const struct group_start_options starts = {
        .env = node->env, .self = &node->self, .view = node->view, .router = node->router
    };
    node->starts = group_start_create(&starts);
}

/* Creates the parts for billing, scale to zero, monitoring and administration. */
static void compute_make_operations(struct compute_node *node)
{
    compute_metrics_register(node);

    const struct metering_options metering = { .env = node->env,
        .config = node->config,
        .self = &node->self,
        .meta = node->meta,
        .view = node->view,
        .ownership = node->ownership,
        .sessions = node->sessions };
    node->metering = metering_create(&metering);

    const struct sleeping_options sleeping = { .env = node->env,
        .self = &node->self,
        .meta = node->meta,
        .view = node->view,
        .ownership = node->ownership,
        .router = node->router };
    node->sleeping = sleeping_create(&sleeping);

    node->monitoring = (struct monitoring_sources){ .env = node->env,
        .config = node->config,
        .self = &node->self,
        .view = node->view,
        .ownership = node->ownership,
        .sessions = node->sessions };
    node->group_metrics = group_metrics_create(&node->monitoring);
    node->topic_metrics = topic_metrics_create(&node->monitoring);
    node->losses = losses_create(&node->monitoring, node->meta);
    node->ceiling_report = (struct ceiling_report){ &node->monitoring, &node->ceilings };
    ceiling_report_register(&node->ceiling_report);

    node->ask_service = (struct ask_service){ .env = node->env, .asker = &node->asker };
    node->send_service = (struct send_service){ .broker = &node->broker };
    node->committed = (struct committed_service){ .env = node->env, .ownership = node->ownership };
    node->group_admin = (struct group_admin){ .env = node->env,
        .self = &node->self,
        .view = node->view,
        .forwarder = node->forwarder,
        .asker = &node->asker,
        .sessions = node->sessions };
    node->searcher = (struct message_searcher){ .env = node->env,
        .self = &node->self,
        .view = node->view,
        .admission = node->admission,
        .asker = &node->asker,
        .backoffs = &node->broker.backoffs };
    node->traffic = traffic_create(&(struct traffic_options){
        node->env, &node->self, node->view, node->forwarder, node->metering });
}

/* Connects the broker to the other parts, and creates the gateway on top of it. */
static void compute_make_gateway(struct compute_node *node)
{
    struct broker *broker = &node->broker;
    const struct grpc_gateway_options gateway = { .broker = broker,
        .reach = node->reach,
        .group_admin = &node->group_admin,
        .searcher = &node->searcher,
        .not_ready = compute_node_not_ready,
        .context = node };

    broker->config = node->config;
    broker->metrics = &node->metrics;
    broker->asker = &node->asker;
    broker->arrivals = &node->arrivals;
    broker->view = node->view;
    broker->meta = node->meta;
    broker->router = node->router;
    broker->admission = node->admission;
    broker->ceilings = &node->ceilings;
    broker->output = &node->output;
    broker->forwarder = node->forwarder;
    broker->ownership = node->ownership;
    broker->membership = node->membership;
    broker->sleeping = node->sleeping;
    broker->metering = node->metering;
    broker->traffic = node->traffic;
    broker->group_admin = &node->group_admin;
    broker->searcher = &node->searcher;
    broker->access = node->access;
    broker->sessions = node->sessions;
    broker->renewal = node->renewal;
    broker->starts = node->starts;
    broker->filters = node->filters;
    node->gateway = grpc_gateway_create(&gateway);
}

static void compute_make_parts(struct compute_node *node, const struct meta_client_options *meta)
{
    compute_make_clients(node, meta);
    compute_make_routing(node);
    node->sessions = session_table_create(node->env, (uint32_t)node->config->client_limit);
    compute_make_membership(node);
    compute_make_messaging(node);
    compute_make_operations(node);
    compute_make_gateway(node);
    compute_sweep(&node->sweep_timer);
}

struct compute_node *compute_node_create(const struct compute_node_options *options)
{
    struct env *env = options->env;
    struct compute_node *node = (struct compute_node *)mem_alloc(env->mem, sizeof(*node));
    struct meta_client_options meta = { .env = env,
        .tls = options->tls_internal,
        .cluster = options->cluster,
        .on_addresses = options->on_meta,
        .addresses_context = options->meta_context };

    node->env = env;
    node->config = options->config;
    node->pace.rate = options->config->catch_up_rate;
    node->self.cluster = options->cluster;
    node->self.uuid = options->uuid;
    node->tls_internal = options->tls_internal;
    node->tls_public = options->tls_public;
    node->on_serving = options->on_serving;
    node->on_stopped = options->on_stopped;
    broker_init(&node->broker, env, &node->self);
    arrivals_init(&node->arrivals, env);
    (void)text_format(node->self.http_address, sizeof(node->self.http_address), "%.*s",
        ENV_HOST_BYTES_MAX, node->config->http);
    bool is_good = meta_client_parse(node->config->meta, &meta) == STATUS_OK;
    compute_make_parts(node, &meta);
    if (!is_good)
        compute_fail(node, STATUS_INVALID, "--meta", node->config->meta, 0);
    else if (metering_networks_status(node->metering) != STATUS_OK)
        compute_fail(node, STATUS_INVALID,
            "--internal-networks must be a list like 10.0.0.0/8,fc00::/7, not",
            node->config->internal_networks, 0);
    else if (compute_open_port(node) && compute_open_further_ports(node) &&
             compute_open_service(node))
        (void)compute_open_http(node);
    return node;
}
