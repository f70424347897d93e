/* The metadata service's rpc handlers: commands, watch, renewals, barriers, status, quotas. A
 * command is answered after apply; one that creates or changes something waits until the serving
 * nodes have seen it, a second at most.
 * Barriers of one moment share one entry of the log. */
#pragma once

#include "meta/billing/biller.h"
#include "meta/elastic/scaler.h"
#include "meta/elastic/sleep.h"
#include "meta/propose.h"
#include "meta/reconcile.h"
#include "meta/watch.h"

#define SERVICE_FULL_BYTES (64u << 20) /* free on the disk below it: no new things */
#define SERVICE_STOP_BYTES (16u << 20) /* below it: no command at all */

struct service;

struct service_options {
    struct env *env;
    struct propose *propose; /* borrowed, as all below */
    struct reconcile *reconcile;
    struct scaler *scaler;
    struct biller *biller;
    struct sleep *sleep;
    struct watch *watch;
    struct store *store;
    struct uuid cluster;
    struct uuid node_uuid; /* of this node */
    /* "host:port" of the leader; false: nobody is known to lead. */
    bool (*leader_rpc)(void *context, char *out, size_t out_bytes);
    bool (*leads)(void *context);
    void *context;
    uint32_t create_wait_ms;
};

struct service *service_create(const struct service_options *options);
void service_destroy(struct service *service); /* nothing in flight */
void service_register(struct service *service, struct rpc_server *server);
/* Renewals may have let something go on. */
void service_on_watched(struct service *service);
void service_set_free_bytes(struct service *service, uint64_t free_bytes);
uint64_t service_free_bytes(const struct service *service);
/* Answers what only waits; what is in the log is answered by it. */
void service_stop(struct service *service);
void service_metrics(struct service *service, struct metrics *metrics);
