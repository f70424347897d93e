/* The broker holds the messaging rules that all client protocols share. A gateway decodes a
 * request, calls the broker, and encodes the result. The broker knows no wire format.
 *
 *   request.h      one client request: identity, memory, deadline, lookups, errors
 *   tenant.h       the share of this node that one instance may use
 *   validate.h     the rules for names, messages and filters
 *   clients/       sessions, group members, and the workarounds for client SDKs
 *   produce/       sending and recalling messages
 *   consume/       receiving, acknowledging, pulling and offsets
 *   transaction/   ending transactions, and checking open ones at their producers
 *
 * All functions run on the node's event loop. */
#pragma once

#include "compute/broker/backoff.h"
#include "compute/broker/core/levels.h"
#include "compute/broker/consume/receipt.h"
#include "compute/quota/ceilings.h"
#include "compute/quota/output.h"
#include "compute/view/cluster_view.h"
#include "compute/compute_config.h"
#include "compute/compute_metrics.h"
#include "compute/compute_self.h"

#define BROKER_REQUESTS_MAX  65536u /* concurrent requests on all connections */
#define BROKER_CREATIONS_MAX 64u    /* groups that are being created at the same time */
#define BROKER_POLL_TURNS    64u
#define BROKER_PAUSE_NS      UINT64_C(15000000000) /* without a sweep: the node was paused */

/* The use of the node's client port by one instance, or by all of them. */
struct broker_use {
    uint64_t connection_count, request_count, request_bytes;
    uint64_t finishing_count; /* of requests that end other work; they are not in `request_count` */
};

struct tenant;

struct broker {
    struct env *env;
    struct compute_self *self;

    /* The node's parts. The node sets them after broker_init(), and they outlive the broker. */
    const struct compute_config *config;
    struct compute_metrics *metrics;
    struct cluster_view *view;
    struct meta_client *meta;
    struct router *router;
    struct admission *admission;
    struct ceilings *ceilings;
    struct output *output;
    struct asker *asker;
    struct forwarder *forwarder;
    struct ownership *ownership;
    struct membership *membership;
    struct sleeping *sleeping;
    struct metering *metering;
    struct traffic *traffic;
    struct group_admin *group_admin;
    struct message_searcher *searcher;
    struct access *access;
    struct session_table *sessions;
    struct renewal *renewal;
    struct arrivals *arrivals;
    struct group_start *starts;
    struct group_filters *filters;
    struct classic_groups *classic_groups; /* the classic gateway's; NULL when that has closed */

    struct backoff_table backoffs;
    struct receipt_signer signer;
    struct recent_sends *sends;
    uint32_t request_limit; /* BROKER_REQUESTS_MAX; tests lower it */

    /* The port sets these. The function closes a connection of that tenant, and returns false if
     * it finds none. It chooses an idle one, or with `is_forced` one whose client holds nothing. */
    bool (*close_connection)(void *port, const struct tenant *tenant, bool is_forced);
    void *port;

    /* private to request_group.c */
    struct request *creators; /* requests that wait for their turn to create a group */
    uint32_t creating_count;
    struct request *topic_creators; /* the same for topics */
    uint32_t topic_creating_count;

    /* private to tenant.c */
    struct tenant *tenants;
    struct broker_use used;
    uint64_t tenant_refused_count;

    /* private to consume/consume.c */
    uint32_t poll_turns[BROKER_POLL_TURNS]; /* indexed by a hash of group and topic */
    struct levels_absent absent;
    struct consume_op *parked;

    struct trial_run *trials;    /* private to consume/trial.c */
    struct topic_uses *uses;     /* private to consume/topic_uses.c; NULL until it is needed */
    struct narrowing *narrowing; /* the same for produce/narrowing.c */

    /* private to transaction/ */
    struct transaction_checks *checks;
    struct transaction_audience *audiences;

    /* private to the classic gateway; NULL: it is not open */
    struct remoting_forward *forward;

    /* private to broker.c */
    uint64_t swept_ns, stale_until_ns;
    uint32_t task_count;
    void (*on_stopped)(void *context);
    void *stop_context;
    struct env_req stopped;
};

/* Precondition: `broker` is zeroed. */
void broker_init(struct broker *broker, struct env *env, struct compute_self *self);
/* Ends expired sessions and lite topics. The node calls it every few seconds. */
void broker_sweep(struct broker *broker);
/* Calls `done` when all tasks have ended, which can be inside this call.
 * Precondition: the node is stopping, and the gateways have no requests left. */
void broker_stop(struct broker *broker, void (*done)(void *context), void *context);
/* Precondition: broker_stop() has finished. */
void broker_deinit(struct broker *broker);

/* A task is work that belongs to no request and delays the stop, such as a call to a shard. */
void broker_task_begin(struct broker *broker);
void broker_task_end(struct broker *broker);

/* Returns true if this node has just resumed from a long pause. The requests that it reads now have
 * waited in its sockets, so their clients may have retried them at another node long ago. */
static inline bool broker_reads_stale_requests(const struct broker *broker, uint64_t now_ns)
{
    return now_ns > broker->swept_ns + BROKER_PAUSE_NS || now_ns < broker->stale_until_ns;
}

/* Returns true if the cluster has finalized this data format, so that every node understands it. */
static inline bool broker_has_format(const struct broker *broker, uint32_t format)
{
    return *cluster_view_format(broker->view) >= format;
}

/* Records that a client has sent, received or acknowledged. A leaving node waits for such
 * clients. */
static inline uint64_t broker_mark_used(struct broker *broker)
{
    return broker->self->used_ns = env_turn_ns(broker->env);
}
