/* One compute node: registers at meta, follows Watch, owns the shards it is asked to own, serves
 * clients. Parts are created in the order below and closed in the reverse one. The gateway reaches
 * everything through this struct. */
#pragma once

#include "base/env.h"
#include "net/rpc/revoked.h"
#include "net/rpc/witness_link.h"
#include "compute/broker/access.h"
#include "compute/cluster_view.h"
#include "compute/broker/core/levels.h"
#include "compute/broker/receipt.h"
#include "compute/broker/arrivals.h"
#include "compute/broker/session.h"
#include "compute/shard/shard.h"
#include "compute/shard/shard_pace.h"

/* An instance's producers take turns at the loop among themselves, and so do its other clients:
 * neither waits behind the other, and storage's answers behind nobody. For conn_read_group(). */
static inline uint64_t compute_read_group(struct instance_id instance, bool is_producer)
{
    return 2 * instance.value + is_producer;
}

#define COMPUTE_POLL_TURNS 64u
/* Counts that only have to keep tenants apart are kept by instance id modulo this. */
#define COMPUTE_TENANT_SLOTS 1024u

#define CONFIG_NAME compute_config
#define CONFIG_DEF  "compute/config.def"
#include "base/config_table.h"

struct compute_metrics {
#define METRIC_COUNTER_TYPE             uint64_t
#define METRIC_GAUGE_TYPE               uint64_t
#define METRIC_HISTOGRAM_TYPE           struct metric_histogram
#define METRIC(kind, field, name, help) METRIC_##kind##_TYPE field;
#include "compute/metrics.def"
#undef METRIC
};

struct compute_node {
    struct env *env;
    const struct compute_config *config;
    struct uuid cluster, uuid;
    uint64_t incarnation;             /* given by meta at registration */
    struct tls_context *tls_internal; /* node certificate */
    struct tls_context *tls_public;   /* public port's certificate */
    struct meta_client *meta;
    struct witness_link witness;
    struct rpc_peers *storage;
    struct cluster_view *view;
    struct storage_link *link;
    struct shard_pace pace;
    struct membership *membership;
    struct ownership *ownership;     /* shards owned here */
    struct reach *reach;             /* which other nodes answer */
    struct forwarder *forwarder;     /* to other compute nodes */
    struct revoked revoked;
    struct forward_service *service; /* from them; NULL: not open */
    struct admission *admission;
    struct renewal *renewal;
    struct forget *forget;
    struct transactions *transactions;
    struct group_filters *filters;
    struct metering *metering;
    struct sleeping *sleeping;
    struct arrivals arrivals; /* of push consumers, through this node */
    struct group_start *starts;
    struct group_metrics *group_metrics;
    struct topic_metrics *topic_metrics;
    struct access *access;
    struct session_table *sessions;
    struct grpc_gateway *gateway;
    struct port *port;
    struct http_admin *http;
    struct compute_metrics metrics;
    char advertise[ENV_HOST_BYTES_MAX + 8]; /* "host:port" in routes */
    /* When a client last sent, received or acknowledged, or another node did here: a node that
     * leaves lingers by it. Heartbeats and questions for routes keep nobody, for a node that is
     * named in a client's configuration is asked for ever. */
    uint64_t used_ns;

    /* private to receive.c and throttled.c */
    uint32_t poll_turns[COMPUTE_POLL_TURNS]; /* by group and topic */
    struct levels_absent absent;
    struct receive_op *parked;
    uint32_t backoff_counts[COMPUTE_TENANT_SLOTS];

    /* private to ask_service.c and router/ask_all.c */
    uint32_t operator_ask_count;
    uint64_t noted_order; /* hash of the last record that it wrote into the audit */

    /* private to message_search.c */
    struct message_search_run *searches;

    /* private to router.c */
    struct router_wait *waits;
    struct env_req wake;
    bool is_waking;

    /* private to compute_node.c */
    struct cluster_view_handlers handlers;
    void (*on_serving)(struct compute_node *node);
    void (*on_stopped)(struct compute_node *node, enum status reason, const char *text);
    struct env_timer sweep_timer;
    struct env_req deferred;
    bool is_registered, is_announced, is_stopping;
    enum status stop_reason;
    char stop_text[256];
    char rpc[ENV_HOST_BYTES_MAX + 8], http_address[ENV_HOST_BYTES_MAX + 8];
};

struct compute_node_options {
    struct env *env;
    const struct compute_config *config;
    struct uuid cluster, uuid;
    struct tls_context *tls_internal, *tls_public; /* become the node's; NULL: clear, tests only */
    void (*on_serving)(struct compute_node *node);
    void (*on_stopped)(struct compute_node *node, enum status reason, const char *text);
    /* May be NULL. The metadata nodes are others now: what --meta should say at the next start. */
    void (*on_meta)(void *meta_context, const char *addresses);
    void *meta_context;
};

/* Registers, watches, listens, acquires. A failure to start comes as on_stopped with one sentence.
 */
struct compute_node *compute_node_create(const struct compute_node_options *options);
/* Orderly: out of routes, shards handed over, a forwarder for a while, then clients get GOAWAY;
 * on_stopped(OK) last. Called again it does not linger. */
void compute_node_stop(struct compute_node *node);
/* At once, for a reason; private to the parts of the node. */
void compute_node_stop_for(struct compute_node *node, enum status reason, const char *text);
void compute_node_registered(struct compute_node *node); /* membership.c: shards may come */
/* After on_stopped returned. */
void compute_node_destroy(struct compute_node *node);

/* A shard began to serve: parked polls and held requests look again. */
void compute_node_shard_serving(struct compute_node *node);
/* Why it should get no clients now, as /readyz says; NULL: it is ready. The context is the node. */
const char *compute_node_not_ready(void *context);
/* Refreshes the gauges; the context is the node. */
void compute_node_on_scrape(void *context);
