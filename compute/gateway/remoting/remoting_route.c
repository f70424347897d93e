/* The name server's requests (remoting_route.h). */
#include "compute/gateway/remoting/remoting_route.h"

#include "base/text.h"
#include "compute/broker/request_topic.h"
#include "compute/broker/validate.h"
#include "compute/gateway/remoting/remoting_mapped.h"
#include "compute/membership.h"
#include "compute/reach.h"
#include "compute/router/forward.h"
#include "net/address.h"
#include "net/json.h"

#define PERM_INHERIT 1u
#define PERM_WRITE   2u
#define PERM_READ    4u

/* A producer that finds no route for its topic uses this one's, and sends anyway. */
#define PATTERN_TOPIC   "TBW102"
#define REPLY_TOPIC     REMOTING_CLUSTER "_REPLY_TOPIC"
#define TRACE_TOPIC     "RMQ_SYS_TRACE_TOPIC"
#define STRANGER_BROKER "tidemq"
#define SPARE_SUFFIX    "-spare"

/* ---- choosing the nodes ---------------------------------------------------------------------- */

struct choice {
    const struct remoting_op *op;
    struct instance_id instance;
    bool is_dedicated; /* the nodes so far are dedicated to the instance */
    const struct view_node *nodes[2];
    uint64_t weights[2];
};

/* An isolated node stays active for the metadata service, but it refuses clients. */
static bool takes_clients(const struct remoting *remoting, const struct view_node *node)
{
    const struct broker *broker = remoting->broker;

    if (node->state != META_NODE_ACTIVE || node->advertise[0] == 0)
        return false;
    if (uuid_equal(node->uuid, broker->self->uuid))
        return !membership_is_leaving(broker->membership);
    return !forward_is_down(broker->forwarder, node->uuid) &&
           !reach_is_refusing(remoting->reach, node->uuid);
}

/* A node's weight depends on its address, so a restart gives its clients back to it. */
static void consider(const struct view_node *node, void *context)
{
    struct choice *choice = (struct choice *)context;
    const struct remoting_op *op = choice->op;
    bool is_dedicated = node->dedicated_to.value == choice->instance.value;

    if (!takes_clients(op->remoting, node) ||
        (!is_dedicated && (node->dedicated_to.value != 0 || choice->is_dedicated)))
        return;
    if (is_dedicated && !choice->is_dedicated)
        *choice = (struct choice){ .op = op, .instance = choice->instance, .is_dedicated = true };
    uint64_t weight = checksum_xxh3_seeded(bytes_from_text(node->advertise), op->origin->host_hash);
    if (choice->nodes[0] == NULL || weight > choice->weights[0]) {
        choice->nodes[1] = choice->nodes[0];
        choice->weights[1] = choice->weights[0];
        choice->nodes[0] = node;
        choice->weights[0] = weight;
    } else if (choice->nodes[1] == NULL || weight > choice->weights[1]) {
        choice->nodes[1] = node;
        choice->weights[1] = weight;
    }
}

/* Until the upgrade is finalized, the routes must equal those of the earlier version's nodes. */
static bool has_spare(const struct remoting_op *op, struct instance_id id, bool has_second_node)
{
    const struct view_instance *instance = cluster_view_instance(op->base.broker->view, id);

    if (instance == NULL || instance->spare_broker == META_SPARE_UNSET ||
        BUG(op->remoting->env, spare_follows_nodes))
        return has_second_node && broker_has_format(op->base.broker, FORMAT_CLASSIC);
    return instance->spare_broker == META_SPARE_ON;
}

/* Returns the address that stands for all nodes, or "" if the client has none. */
static const char *shared_address(const struct remoting_op *op)
{
    const char *mapped = remoting_mapped_address(op->origin);

    return mapped != NULL ? mapped : op->base.broker->config->remoting_advertise;
}

static struct remoting_homes homes_in(const struct remoting_op *op, struct instance_id instance)
{
    const struct broker *broker = op->base.broker;
    struct remoting_homes homes = { .home = shared_address(op) };
    struct choice choice = { .op = op, .instance = instance };

    if (homes.home[0] != 0)
        return homes;
    cluster_view_each_compute(broker->view, consider, &choice);
    homes.home = choice.nodes[0] != NULL ? choice.nodes[0]->advertise : broker->self->advertise;
    bool has_second =
        choice.nodes[1] != NULL && strcmp(choice.nodes[1]->advertise, homes.home) != 0;
    if (has_spare(op, instance, has_second)) {
        homes.spare = has_second ? choice.nodes[1]->advertise : homes.home;
        homes.is_spare = has_second && uuid_equal(choice.nodes[1]->uuid, broker->self->uuid);
    }
    return homes;
}

struct remoting_homes remoting_route_homes(const struct remoting_op *op)
{
    return homes_in(op, op->base.grant.instance);
}

struct remoting_host remoting_route_store_host(const struct remoting_op *op)
{
    struct remoting_host home;

    return remoting_host_parse(bytes_from_text(remoting_route_homes(op).home), &home)
               ? home
               : remoting_store_host(op->origin);
}

/* Such a client finds its routes, and then times out without a hint. The log gets a line only when
 * the count doubles. */
static void warn_if_unreachable(const struct remoting_op *op, const char *home)
{
    struct env_address address;

    if (op->base.broker->config->dev_container) /* A mapped port is on the client's loopback. */
        return;
    if (op->origin->is_loopback || address_parse(bytes_from_text(home), 1, &address) != STATUS_OK ||
        !address_is_loopback(address.host))
        return;
    uint64_t count = ++op->remoting->unreachable_count;
    if ((count & (count - 1)) == 0)
        LOG_EVENT(op->remoting->env, LOG_WARN, "route.unreachable",
            "client=%s address=%s count=%llu", op->origin->address, home,
            (unsigned long long)count);
}

/* ---- answers --------------------------------------------------------------------------------- */

uint32_t remoting_route_permission(uint8_t permission)
{
    return ((permission & META_PERM_READ) != 0 ? PERM_READ : 0) |
           ((permission & META_PERM_WRITE) != 0 ? PERM_WRITE : 0);
}

struct spare_name {
    char text[NAME_BYTES_MAX + sizeof(SPARE_SUFFIX)];
};

static struct spare_name spare_name_of(const char *broker_name)
{
    struct spare_name name;

    (void)text_format(name.text, sizeof(name.text), "%s" SPARE_SUFFIX, broker_name);
    return name;
}

static struct json_value *broker_json(const char *name, const char *address)
{
    struct json_value *broker = json_make_object(), *addresses = json_make_object();

    json_put_text(addresses, "0", address); /* 0 is the master */
    json_put(broker, "brokerAddrs", addresses);
    json_put_text(broker, "brokerName", name);
    json_put_text(broker, "cluster", REMOTING_CLUSTER);
    return broker;
}

struct route_queues {
    uint32_t permission, read_count, write_count;
};

static struct route_queues all_queues(uint32_t permission, uint32_t count)
{
    return (struct route_queues){ permission, count, count };
}

static struct route_queues queues_of(const struct view_topic *topic)
{
    return (struct route_queues){ remoting_route_permission(topic->permission), topic->queue_count,
        view_topic_classic_queues(topic) };
}

/* The read count is set even for a write-only broker: Java takes the write count of a new topic
 * from it. */
static struct json_value *queues_json(const char *name, uint32_t permission, struct route_queues of)
{
    struct json_value *queues = json_make_object();

    json_put_text(queues, "brokerName", name);
    json_put_u64(queues, "perm", permission);
    json_put_u64(queues, "readQueueNums", of.read_count);
    json_put_u64(queues, "topicSysFlag", 0);
    json_put_u64(queues, "writeQueueNums", of.write_count);
    return queues;
}

static void answer_at(
    struct remoting_op *op, const char *name, struct remoting_homes homes, struct route_queues of)
{
    struct json_value *route = json_make_object();
    struct json_value *brokers = json_make_array(), *queues = json_make_array();

    warn_if_unreachable(op, homes.home);
    json_append(brokers, broker_json(name, homes.home));
    json_append(queues, queues_json(name, of.permission, of));
    if (homes.spare != NULL && (of.permission & PERM_WRITE) != 0) {
        const struct spare_name spare = spare_name_of(name);

        json_append(brokers, broker_json(spare.text, homes.spare));
        json_append(queues, queues_json(spare.text, PERM_WRITE, of));
    }
    json_put(route, "brokerDatas", brokers);
    json_put(route, "filterServerTable", json_make_object());
    json_put(route, "queueDatas", queues);
    remoting_op_answer_json(op, route);
}

static void answer_route(struct remoting_op *op, struct route_queues of)
{
    const struct view_instance *instance = remoting_op_instance(op);

    if (instance != NULL)
        answer_at(op, instance->broker_name, remoting_route_homes(op), of);
}

/* A refused route reaches the user only as "No route info of this topic". With the pattern's route
 * the send arrives, and its refusal says what is wrong. */
static void answer_stranger(struct remoting_op *op, struct bytes name)
{
    const struct broker *broker = op->base.broker;
    const char *shared = shared_address(op);
    const struct remoting_homes homes = { .home =
                                              shared[0] != 0 ? shared : broker->self->advertise };

    if (bytes_equal_text(name, PATTERN_TOPIC))
        answer_at(op, STRANGER_BROKER, homes, all_queues(PERM_WRITE, 1));
    else
        remoting_op_refuse(op, REMOTING_NO_PERMISSION, "%s", (const char *)op->context);
}

/* ---- routes without credentials -------------------------------------------------------------- */

struct open_search {
    struct cluster_view *view;
    struct bytes name;
    const struct view_instance *last_open, *last_match;
    uint32_t open_count, match_count;
};

static void consider_open(const struct view_instance *instance, void *context)
{
    struct open_search *search = (struct open_search *)context;

    search->last_open = instance;
    search->open_count++;
    if (cluster_view_topic(search->view, instance->id, search->name) == NULL)
        return;
    search->last_match = instance;
    search->match_count++;
}

/* The request names no user, so only the topic's name can choose the instance. */
bool remoting_route_answer_open(struct remoting_op *op)
{
    struct open_search search = { op->base.broker->view, remoting_op_field(op, "topic"), NULL, NULL,
        0, 0 };
    struct refusal refusal;

    if (!validate_topic(search.name, &refusal))
        return false;
    cluster_view_each_open_instance(search.view, consider_open, &search);
    if (search.match_count > 1) {
        remoting_op_refuse(op, REMOTING_NO_PERMISSION,
            "the route query is not signed, and several instances with open routes have this "
            "topic: map the client's network to a user with `tidectl user update --from`");
    } else if (search.match_count == 1) {
        answer_at(op, search.last_match->broker_name, homes_in(op, search.last_match->id),
            remoting_retry_group(search.name).size_bytes > 0
                ? all_queues(PERM_READ | PERM_WRITE, search.last_match->shard_count)
                : queues_of(cluster_view_topic(search.view, search.last_match->id, search.name)));
    } else if (search.open_count == 1 && remoting_retry_group(search.name).size_bytes > 0) {
        answer_at(op, search.last_open->broker_name, homes_in(op, search.last_open->id),
            all_queues(PERM_READ | PERM_WRITE, search.last_open->shard_count));
    } else {
        return false;
    }
    return true;
}

/* ---- 105: the route of a topic --------------------------------------------------------------- */

static void on_topic(struct request *request, const struct view_topic *topic)
{
    answer_route(remoting_op_of(request), queues_of(topic));
}

/* Clients write their traces only to a topic that has a route of its own. */
static void on_trace_topic(struct request *request, const struct view_topic *topic)
{
    const struct view_instance *instance = request_instance(request);
    struct bytes name = BYTES_LITERAL(TRACE_TOPIC);

    if (topic != NULL)
        on_topic(request, topic);
    else if (instance == NULL || !instance->auto_create_topics ||
             !request_is_allowed(request, ACCESS_PUB, ACCESS_TOPIC, name))
        request_refuse_missing(request, CODE_TOPIC_NOT_FOUND, "topic");
    else if (remoting_op_may_change(remoting_op_of(request)))
        request_create_topic(request, name, 1, on_topic);
}

/* Tools ask for the route of the cluster's or the broker's name to find the broker. */
static bool names_broker(
    struct cluster_view *view, const struct view_instance *instance, struct bytes name)
{
    return (bytes_equal_text(name, REMOTING_CLUSTER) || bytes_equal_text(name, REPLY_TOPIC) ||
               bytes_equal_text(name, instance->broker_name)) &&
           cluster_view_topic(view, instance->id, name) == NULL;
}

void remoting_route_topic(struct remoting_op *op)
{
    struct bytes name = remoting_op_field(op, "topic");
    struct request *request = &op->base;
    struct refusal refusal;

    if (op->is_stranger) {
        answer_stranger(op, name);
        return;
    }
    const struct view_instance *instance = remoting_op_instance(op);
    if (instance == NULL)
        return;
    if (bytes_equal_text(name, PATTERN_TOPIC))
        answer_route(
            op, all_queues(PERM_READ | PERM_WRITE | PERM_INHERIT, REMOTING_NEW_QUEUES_MAX));
    else if (names_broker(request->broker->view, instance, name))
        answer_route(op, all_queues(PERM_READ | PERM_WRITE, 1));
    else if (!validate_topic(name, &refusal))
        remoting_op_refuse(op, REMOTING_TOPIC_NOT_EXIST, "%s", refusal.text);
    else if (!request_may(request, ACCESS_PUB | ACCESS_SUB | ACCESS_GET, ACCESS_TOPIC, name))
        return;
    /* A consumer sends heartbeats only to brokers that it knows from a route, and its first
     * heartbeat creates its group. So the retries have a route before the group exists. */
    else if (remoting_retry_group(name).size_bytes > 0)
        answer_route(op, all_queues(PERM_READ | PERM_WRITE, instance->shard_count));
    else if (bytes_equal_text(name, TRACE_TOPIC))
        request_find_optional_topic(request, name, on_trace_topic);
    else
        request_use_topic(request, name, on_topic);
}

/* ---- 106: the cluster ------------------------------------------------------------------------ */

/* Tools look up the brokers of a route in the table of addresses, so the spare is in that table.
 * It is not among the cluster's members, to each of which tools would send every change. */
void remoting_route_cluster(struct remoting_op *op)
{
    const struct view_instance *instance = remoting_op_instance(op);

    if (instance == NULL)
        return;
    struct json_value *info = json_make_object(), *brokers = json_make_object();
    struct json_value *clusters = json_make_object(), *names = json_make_array();
    const struct remoting_homes homes = remoting_route_homes(op);
    const struct spare_name spare = spare_name_of(instance->broker_name);
    json_put(brokers, instance->broker_name, broker_json(instance->broker_name, homes.home));
    if (homes.spare != NULL)
        json_put(brokers, spare.text, broker_json(spare.text, homes.spare));
    json_append_bytes(names, bytes_from_text(instance->broker_name));
    json_put(clusters, REMOTING_CLUSTER, names);
    json_put(info, "brokerAddrTable", brokers);
    json_put(info, "clusterAddrTable", clusters);
    remoting_op_answer_json(op, info);
}
