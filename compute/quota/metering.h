/* Counts what clients do at this node. For metrics: messages and bytes by topic and group, under
 * RocketMQ's names; a request costs one look-up, and names are found when somebody scrapes. For the
 * bill: who the clients are, how much went to those outside `internal-networks`, where hours
 * end in the logs of this node's shards, and how much of those logs belongs to deleted topics.
 * For growth: the topics' recent rates (net/proto/topic_rates.h). */
#pragma once

#include "compute/broker/clients/session.h"
#include "compute/ownership.h"

/* Topics, and pairs of topic and group. Instances share them, and idle ones make space. */
#define TRAFFIC_ROWS_MAX 16384u

struct grpc_call;
struct metering;
struct rpc_server;

/* All pointers are borrowed. */
struct metering_options {
    struct env *env;
    const struct compute_config *config;
    const struct compute_self *self;
    struct meta_client *meta;
    struct cluster_view *view;
    struct ownership *ownership;
    struct session_table *sessions;
};

struct metering *metering_create(const struct metering_options *options);
/* Of the setting `internal-networks`: the node does not start with a bad one. */
MUST_USE enum status metering_networks_status(const struct metering *metering);
void metering_serve(struct metering *metering, struct rpc_server *server);
void metering_sent(struct metering *metering, struct topic_id topic,
    const struct record_message *messages, uint32_t count);
/* The same for a producer that has chosen the queue itself. */
void metering_sent_classic(struct metering *metering, struct topic_id topic,
    const struct record_message *messages, uint32_t count);
/* A pull has no group: 0. */
void metering_received(struct metering *metering, struct topic_id topic, struct group_id group,
    const struct record_message *messages, uint32_t count);
/* What this node's clients have sent to a topic, or one group has received from it, so far. */
struct metering_counter {
    struct topic_id topic;
    struct group_id group; /* 0: sends, or pulls without a group */
    bool is_sent;
    uint64_t message_count, body_bytes;
};
void metering_each_counter(struct metering *metering,
    void (*visit)(const struct metering_counter *counter, void *context), void *context);
/* Returns the number of messages that no counter has, because the table was full. */
uint64_t metering_uncounted(const struct metering *metering);
/* Messages so far, of the instance's topics and groups that are there. */
struct metering_totals {
    uint64_t sent_count, received_count;
};
struct metering_totals metering_totals(struct metering *metering, struct instance_id instance);
/* Returns true if traffic to this "host:port" is not billed. */
bool metering_is_internal(const struct metering *metering, const char *address);
/* Bills bytes that were sent to a client outside the internal networks. */
void metering_outbound(struct metering *metering, struct instance_id instance, uint64_t size_bytes);
/* So much was answered to a call of the instance's. */
void metering_answered(struct metering *metering, struct instance_id instance,
    const struct grpc_call *call, uint64_t size_bytes);
void metering_stop(struct metering *metering);
void metering_destroy(struct metering *metering); /* after the client was closed */
