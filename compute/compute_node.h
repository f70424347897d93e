/* One compute node: registers at meta, follows Watch, owns the shards it is asked to own, serves
 * clients. The node creates its parts and connects them. A part gets what it uses in its options,
 * and calls back for anything above it, so no part includes this header. */
#pragma once

#include "base/env.h"
#include "net/rpc/revoked.h"
#include "net/rpc/witness_link.h"
#include "compute/admin/ask_service.h"
#include "compute/admin/figures_service.h"
#include "compute/admin/committed.h"
#include "compute/admin/group_admin.h"
#include "compute/admin/message_search.h"
#include "compute/admin/send_service.h"
#include "compute/broker/access.h"
#include "compute/view/cluster_view.h"
#include "compute/compute_config.h"
#include "compute/compute_metrics.h"
#include "compute/compute_self.h"
#include "compute/compute_tenants.h"
#include "compute/broker/broker.h"
#include "compute/broker/consume/arrivals.h"
#include "compute/broker/clients/session.h"
#include "compute/monitoring/ceiling_report.h"
#include "compute/shard/shard.h"
#include "compute/shard/shard_pace.h"

struct compute_node {
    struct env *env;
    const struct compute_config *config;
    struct compute_self self;
    struct tls_context *tls_internal; /* node certificate */
    struct tls_context *tls_public;   /* public port's certificate */
    struct meta_client *meta;
    struct witness_link witness;
    struct rpc_peers *storage;
    struct cluster_view *view;
    struct storage_link *link;
    struct shard_pace pace;
    struct membership *membership;
    struct ownership *ownership; /* shards owned here */
    struct reach *reach;         /* which other nodes answer */
    struct forwarder *forwarder; /* to other compute nodes */
    struct revoked revoked;
    struct forward_service *service; /* from them; NULL: not open */
    struct ceilings ceilings;
    struct output output;
    struct admission *admission;
    struct router *router;
    struct asker asker;
    struct ask_service ask_service;
    struct figures_service figures_service;
    struct send_service send_service;
    struct committed_service committed;
    struct group_admin group_admin;
    struct message_searcher searcher;
    struct renewal *renewal;
    struct forget *forget;
    struct transactions *transactions;
    struct losses *losses;
    struct group_filters *filters;
    struct old_secrets *old_secrets;
    struct metering *metering;
    struct traffic *traffic;
    struct sleeping *sleeping;
    struct arrivals arrivals; /* of push consumers, through this node */
    struct group_start *starts;
    struct monitoring_sources monitoring;
    struct ceiling_report ceiling_report;
    struct group_metrics *group_metrics;
    struct topic_metrics *topic_metrics;
    struct access *access;
    struct session_table *sessions;
    struct broker broker;
    struct grpc_gateway *gateway;
    struct port *port;
    struct http_admin *http;
    struct compute_metrics metrics;

    /* private to compute_node.c */
    struct cluster_view_handlers handlers;
    void (*on_serving)(struct compute_node *node);
    void (*on_stopped)(struct compute_node *node, enum status reason, const char *text);
    struct env_timer sweep_timer;
    struct env_req deferred;
    bool is_announced;
    enum status stop_reason;
    char stop_text[256];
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
/* After on_stopped returned. */
void compute_node_destroy(struct compute_node *node);

/* A shard began to serve: parked polls and held requests look again. */
void compute_node_shard_serving(struct compute_node *node);
/* Why it should get no clients now, as /readyz says; NULL: it is ready. The context is the node. */
const char *compute_node_not_ready(void *context);
/* Refreshes the gauges; the context is the node. */
void compute_node_on_scrape(void *context);
