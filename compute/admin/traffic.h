/* The recent traffic of an instance, a topic or a group, summed over all compute nodes.
 *
 * Each node counts its clients' messages (compute/quota/metering.h). This module keeps earlier
 * values of those counters in memory, so a message pays nothing for it. A node that stops takes its
 * part of the history with it.
 *
 *   TRAFFIC_QUERY  a struct traffic_filter. Answer: a struct traffic_figures. Both travel as they
 *                  are in memory. It needs format 14 */
#pragma once

#include "compute/quota/metering.h"
#include "compute/router/forward.h"
#include "net/rpc/rpc_server.h"

#define TRAFFIC_QUERY 0x0358

/* A window ends now, and begins at a sample. So it is longer than its name says: the first two by
 * up to 10 seconds, the next two by up to 10 minutes, and the day by up to an hour. */
enum traffic_window {
    TRAFFIC_TEN_SECONDS,
    TRAFFIC_MINUTE,
    TRAFFIC_TEN_MINUTES,
    TRAFFIC_HOUR,
    TRAFFIC_DAY,
    TRAFFIC_TODAY, /* since midnight, UTC */
    TRAFFIC_SINCE_YESTERDAY,
    TRAFFIC_SINCE_START,
    TRAFFIC_WINDOW_COUNT,
};

struct traffic_amount {
    uint64_t total;
    uint64_t per_1000_s;
};

struct traffic_flow {
    struct traffic_amount messages[TRAFFIC_WINDOW_COUNT], bytes[TRAFFIC_WINDOW_COUNT];
};

struct traffic_figures {
    struct traffic_flow sent, received;
};

struct traffic_filter {
    struct instance_id instance;
    struct topic_id topic; /* 0: all */
    struct group_id group; /* 0: all. It limits only what was received */
};

/* All pointers are borrowed. */
struct traffic_options {
    struct env *env;
    const struct compute_self *self;
    struct cluster_view *view;
    struct forwarder *forwarder;
    struct metering *metering;
};

struct traffic;

struct traffic *traffic_create(const struct traffic_options *options);
void traffic_destroy(struct traffic *traffic);
void traffic_serve(struct traffic *traffic, struct rpc_server *server);
/* Takes the samples that are due. The node calls it every few seconds. */
void traffic_sample(struct traffic *traffic);
/* Returns for how long this node has been counting. */
uint64_t traffic_age_ms(const struct traffic *traffic);
/* Visits the instance's counters on this node that rose during the window TRAFFIC_TEN_SECONDS. */
void traffic_each_rate(struct traffic *traffic, struct instance_id instance,
    void (*visit)(const struct metering_counter *counter, uint64_t per_1000_s, void *context),
    void *context);

struct traffic_query {
    struct traffic_filter filter; /* in */
    /* in: runs once, never inside submit, and within a second. The caller keeps the node from being
     * destroyed until then. */
    void (*done)(struct traffic_query *op);
    struct traffic_figures figures; /* out: without the nodes that did not answer */

    /* private */
    struct traffic *traffic;
    struct env_req req;
    uint32_t open_count;
};

void traffic_query_submit(struct traffic *traffic, struct traffic_query *op);
