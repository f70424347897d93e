/* QueryRoute and QueryAssignment. In a route a broker is a shard: "<instance>-s<k>",
 * id 0; queue i of a topic is queue i / S of shard (base + i) % S. Its endpoint is the owner's
 * advertised address, or this node's where there is no live owner, or, with route = access-point,
 * what the client asked with.
 *
 * Push consumers of Node.js and C++ tell queues apart by the broker's name and never look at its
 * address again. So a broker in an assignment is an address: "<instance>-<hash>-s<k>", both from
 * the address alone. Equal names are equal addresses, whoever owns what.
 *
 * C++ clients keep the first address that they were given for a queue until they end. They get all
 * addresses that serve, those first with which they asked: their connection finds one that lives.
 * Over TLS they get one, since they would connect to none of several: a name of all nodes helps.
 * One assignment under a constant name is enough for them, since a poll at any node covers all
 * queues. Every ten seconds versions from 5.1 on drop the connections that no route of theirs
 * names, and what is to be done when an answer comes there: the route of a consumer names what its
 * assignment does. It compares routes by queues, names and their order, not by addresses: as long
 * as those stay it keeps the first, as it keeps the first assignment.
 *
 * Answers are functions of the view and of who is there, and keep their order while nothing moves:
 * clients key their connections by what stands here, and Go looks at the first element only. */
#include <stdlib.h>

#include <apache/rocketmq/v2/service.pb-c.h>

#include "base/assert.h"
#include "base/checksum.h"
#include "base/text.h"
#include "compute/broker/request_topic.h"
#include "compute/broker/validate.h"
#include "compute/broker/consume/receive.h"
#include "compute/gateway/grpc/grpc_check.h"
#include "compute/gateway/grpc/grpc_private.h"
#include "compute/gateway/grpc/grpc_route_go.h"
#include "compute/gateway/grpc/grpc_settings.h"
#include "compute/membership.h"
#include "compute/reach.h"
#include "compute/router/forward.h"

#define BROKER_NAME_BYTES (NAME_BYTES_MAX + 32)
/* Not a round number, so that a program's own pause between two calls does not race the close. */
#define ACCESS_POINT_IDLE_MS 137u

struct route_endpoint {
    char text[ENV_HOST_BYTES_MAX + 8];
    PB(Endpoints) endpoints;
    PB(Endpoints) * told; /* `endpoints`, or a list that stands for them */
    PB(Address) address;
    PB(Address) * list[1];
    char host[ENV_HOST_BYTES_MAX];
    uint32_t rank; /* queues it was given so far */
};

struct route_broker {
    PB(Broker) broker;
    char name[BROKER_NAME_BYTES];
    struct route_endpoint *endpoint;
};

struct route_queue {
    PB(MessageQueue) queue;
    struct route_endpoint *endpoint;
    uint32_t rank;
};

/* The topic as a client sees it. */
struct route {
    struct layout layout;
    struct layout_shards used;
    uint32_t shard_count, endpoint_count;
    struct route_broker *brokers;     /* by shard number; name "" where the topic has no queue */
    struct route_endpoint *endpoints; /* distinct, sorted by text */
    PB(Endpoints) * common;           /* told in place of each; NULL: they differ */
};

/* ---- endpoints ------------------------------------------------------------------------------- */

const char *grpc_route_live(struct grpc_op *op, struct uuid uuid, uint64_t incarnation)
{
    const struct view_node *row = cluster_view_node(op->base.broker->view, uuid);

    if (row == NULL || row->advertise[0] == 0 ||
        (incarnation != 0 && row->incarnation != incarnation))
        return NULL;
    bool is_there_all_the_same =
        row->state == META_NODE_LOST && incarnation != 0 &&
        forward_is_up(op->base.broker->forwarder, uuid) && /* see router.c */
        !BUG(op->base.broker->env, lost_owner_avoided);
    if (row->state != META_NODE_ACTIVE && !is_there_all_the_same)
        return NULL;
    if (!uuid_equal(uuid, op->base.broker->self->uuid) &&
        forward_is_down(op->base.broker->forwarder, uuid))
        return NULL;
    return reach_is_refusing(op->gateway->options.reach, uuid) ? NULL : row->advertise;
}

struct route_turn {
    struct grpc_op *op;
    uint32_t wanted, count;
    const char *address;
};

static void route_turn_visit(const struct view_node *node, void *context)
{
    struct route_turn *turn = (struct route_turn *)context;
    const char *address = grpc_route_live(turn->op, node->uuid, 0);

    if (address != NULL && turn->count++ == turn->wanted)
        turn->address = address;
}

/* Any node wakes a sleeping shard. They take turns, for some clients keep their first route. */
static const char *route_asleep(struct grpc_op *op, uint32_t number)
{
    struct route_turn all = { op, UINT32_MAX, 0, NULL };

    cluster_view_each_compute(op->base.broker->view, route_turn_visit, &all);
    struct route_turn turn = { op, number % u32_max(all.count, 1), 0, NULL };
    cluster_view_each_compute(op->base.broker->view, route_turn_visit, &turn);
    return turn.address;
}

/* The owner's address while it is alive; else that of who is about to own it; else ours: a route
 * never names who is not there. A node that leaves does not name itself. */
static const char *route_address(struct grpc_op *op, const struct view_shard *shard)
{
    const char *address = NULL;

    if (shard != NULL)
        address = grpc_route_live(op, shard->row.owner.node, shard->row.owner.incarnation);
    if (address == NULL && shard != NULL)
        address = grpc_route_live(op, shard->row.desired, 0);
    if (address == NULL && shard != NULL && shard->row.is_asleep)
        address = route_asleep(op, shard->row.number);
    if (address == NULL && (membership_is_leaving(op->base.broker->membership) ||
                               membership_is_surplus(op->base.broker->membership))) {
        const struct view_node *other =
            cluster_view_live_compute(op->base.broker->view, op->base.broker->self->uuid);

        address = other == NULL ? NULL : grpc_route_live(op, other->uuid, 0);
    }
    return address == NULL ? op->base.broker->self->advertise : address;
}

static bool route_endpoint_fill(const struct grpc_op *op, struct route_endpoint *to)
{
    uint16_t port;

    if (text_parse_address(bytes_from_text(to->text), to->host, sizeof(to->host), &port) !=
        STATUS_OK)
        return false;
    if (strchr(to->host, ':') != NULL && sdk_has(&op->base.sdk, SDK_NEEDS_IPV6_BRACKETS))
        (void)text_format(
            to->host, sizeof(to->host), "%.*s", (int)strcspn(to->text, "]") + 1, to->text);
    to->address = (PB(Address))PB_INIT(ADDRESS);
    to->address.host = to->host;
    to->address.port = port;
    to->list[0] = &to->address;
    to->endpoints = (PB(Endpoints))PB_INIT(ENDPOINTS);
    to->endpoints.scheme = (Apache__Rocketmq__V2__AddressScheme)grpc_settings_scheme(to->host);
    to->endpoints.n_addresses = 1;
    to->endpoints.addresses = to->list;
    to->told = &to->endpoints;
    return true;
}

static int route_compare_text(const void *a, const void *b)
{
    return strcmp(
        ((const struct route_endpoint *)a)->text, ((const struct route_endpoint *)b)->text);
}

/* The distinct addresses of the topic's shards, sorted, so that equal views give equal answers. */
static bool route_find_endpoints(struct grpc_op *op, struct route *route)
{
    uint32_t used_shards = route->used.count;

    route->endpoints =
        (struct route_endpoint *)request_alloc(&op->base, used_shards * sizeof(*route->endpoints));
    if (route->endpoints == NULL)
        return false;
    for (uint32_t i = 0; i < used_shards; i++) {
        const char *address =
            route_address(op, cluster_view_shard_by_number(op->base.broker->view,
                                  op->base.grant.instance, route->used.numbers[i]));
        uint32_t k = 0;

        while (k < route->endpoint_count && strcmp(route->endpoints[k].text, address) != 0)
            k++;
        if (k < route->endpoint_count)
            continue;
        (void)text_copy(
            route->endpoints[k].text, sizeof(route->endpoints[k].text), bytes_from_text(address));
        route->endpoint_count++;
    }
    qsort(route->endpoints, route->endpoint_count, sizeof(*route->endpoints), route_compare_text);
    for (uint32_t k = 0; k < route->endpoint_count; k++) {
        if (!route_endpoint_fill(op, &route->endpoints[k])) {
            request_refuse_with(&op->base, CODE_INTERNAL_SERVER_ERROR,
                "a node's advertised address is not host:port: %s", route->endpoints[k].text);
            return false;
        }
    }
    return true;
}

static struct route_endpoint *route_endpoint_of(struct route *route, const char *address)
{
    for (uint32_t k = 0; k < route->endpoint_count; k++) {
        if (strcmp(route->endpoints[k].text, address) == 0)
            return &route->endpoints[k];
    }
    ASSERT(false && "the address was found a moment ago");
    return NULL;
}

static bool route_has_address(const PB(Endpoints) * endpoints, const PB(Address) * address)
{
    for (size_t i = 0; i < endpoints->n_addresses; i++) {
        if (endpoints->addresses[i]->port == address->port &&
            strcmp(endpoints->addresses[i]->host, address->host) == 0)
            return true;
    }
    return false;
}

/* A C++ client takes one name only. Over TLS it looks for all addresses as one name in the server's
 * certificate, and connects to none of them. */
static bool route_is_single(const struct grpc_op *op, const PB(Endpoints) * asked)
{
    return asked->scheme == PB_ENUM(ADDRESS_SCHEME__DOMAIN_NAME) || grpc_call_is_secure(op->call);
}

/* What a C++ client is told: the endpoints that it asked with, then the addresses of the instance's
 * other nodes. NULL: refused. */
static PB(Endpoints) *
    route_endpoints_cpp(struct grpc_op *op, PB(Endpoints) * asked, uint32_t shard_count)
{
    PB(Endpoints) *all = (PB(Endpoints) *)request_alloc(&op->base, sizeof(*all));
    PB(Address) **list = (PB(Address) **)request_alloc(
        &op->base, (asked->n_addresses + shard_count) * sizeof(*list));
    struct route_endpoint *others =
        (struct route_endpoint *)request_alloc(&op->base, shard_count * sizeof(*others));

    if (all == NULL || list == NULL || others == NULL)
        return NULL;
    if (route_is_single(op, asked))
        return asked;
    for (uint32_t i = 0; i < shard_count; i++)
        (void)text_copy(others[i].text, sizeof(others[i].text),
            bytes_from_text(route_address(op,
                cluster_view_shard_by_number(op->base.broker->view, op->base.grant.instance, i))));
    qsort(others, shard_count, sizeof(*others), route_compare_text);
    *all = *asked;
    all->addresses = list;
    memcpy(list, asked->addresses, asked->n_addresses * sizeof(*list));
    for (uint32_t i = 0; i < shard_count; i++) {
        if (route_endpoint_fill(op, &others[i]) && others[i].endpoints.scheme == asked->scheme &&
            !route_has_address(all, &others[i].address))
            list[all->n_addresses++] = &others[i].address;
    }
    return all;
}

/* What a C++ client said that it is, before it asked for anything. */
static enum session_kind route_kind(const struct grpc_op *op)
{
    const struct session *session = request_find_session(&op->base);

    return session == NULL ? SESSION_UNKNOWN : session->kind;
}

static bool route_is_consumer(const struct grpc_op *op)
{
    return route_kind(op) == SESSION_PUSH || route_kind(op) == SESSION_SIMPLE;
}

/* Producers of Node.js and C++, and all clients of Rust, keep their first route for ever. Where
 * nodes end by themselves, or their address stands for all, it must name no node. What a client is,
 * is not known yet. */
bool grpc_route_must_last(const struct grpc_op *op)
{
    return (cluster_view_is_elastic(op->base.broker->view) ||
               op->base.broker->config->one_endpoint) &&
           sdk_has(&op->base.sdk, SDK_KEEPS_FIRST_ROUTE);
}

bool grpc_route_is_followed(const struct grpc_op *op)
{
    const struct view_instance *instance = request_instance(&op->base);

    return instance != NULL && instance->route == META_ROUTE_DIRECT &&
           sdk_has(&op->base.sdk, SDK_USES_ROUTES) && !grpc_route_must_last(op);
}

void grpc_route_release_access_point(struct grpc_op *op)
{
    if (op->call != NULL && sdk_has(&op->base.sdk, SDK_KEEPS_ACCESS_POINT))
        grpc_call_shorten_idle(op->call, ACCESS_POINT_IDLE_MS);
}

/* `asked`: the endpoints of the request, what an access-point route gives back. */
static bool route_make(struct grpc_op *op, const struct view_topic *topic, PB(Endpoints) * asked,
    bool is_assignment, struct route *route)
{
    const struct view_instance *instance = request_instance(&op->base);

    memset(route, 0, sizeof(*route));
    if (instance == NULL || instance->shard_count == 0) {
        request_fail(&op->base, STATUS_UNAVAILABLE, ANSWER_RECEIVE);
        return false;
    }
    bool is_received = is_assignment ||
                       (sdk_has(&op->base.sdk, SDK_HAS_ONE_ADDRESS_LIST) && route_is_consumer(op));
    bool has_asked = asked != NULL && asked->n_addresses > 0 &&
                     asked->scheme != PB_ENUM(ADDRESS_SCHEME__ADDRESS_SCHEME_UNSPECIFIED);
    bool is_echo =
        instance->route == META_ROUTE_ACCESS_POINT || (has_asked && grpc_route_must_last(op));
    if (is_echo && !has_asked) {
        request_refuse_with(&op->base, CODE_ILLEGAL_ACCESS_POINT, "the request names no endpoints");
        return false;
    }
    route->layout = view_topic_layout(topic, instance);
    route->shard_count = u32_max(instance->shard_count, layout_shard_end(route->layout));
    layout_used_shards(route->layout, &route->used);
    if (is_echo) {
        route->common = asked;
    } else if (sdk_has(&op->base.sdk, SDK_HAS_ONE_ADDRESS_LIST) && has_asked &&
               (is_received || !route_is_single(op, asked))) {
        /* Behind one address there may be one node: sends go on at the owners' own. */
        route->common = route_endpoints_cpp(op, asked, route->shard_count);
        if (route->common == NULL)
            return false;
    }
    route->brokers = (struct route_broker *)request_alloc(
        &op->base, route->shard_count * sizeof(*route->brokers));
    if (route->brokers == NULL || !route_find_endpoints(op, route))
        return false;
    for (uint32_t k = 0;
         k < route->endpoint_count && !is_echo && grpc_route_go_wants_lists(op, asked); k++) {
        route->endpoints[k].told = grpc_route_go_list(op, asked, &route->endpoints[k].endpoints);
        if (route->endpoints[k].told == NULL)
            return false;
    }
    if (has_asked && !is_echo &&
        (asked->n_addresses > 1 || asked->scheme == PB_ENUM(ADDRESS_SCHEME__DOMAIN_NAME)))
        grpc_route_release_access_point(op);
    if (!is_received && !is_echo && route->common != NULL && route->common->n_addresses == 1 &&
        route->endpoint_count > 1)
        route->common = NULL; /* the others have names: none stands beside an address */
    for (uint32_t i = 0; i < route->used.count; i++) {
        uint32_t number = route->used.numbers[i];
        struct route_broker *to = &route->brokers[number];

        to->endpoint = route_endpoint_of(
            route, route_address(op, cluster_view_shard_by_number(
                                         op->base.broker->view, op->base.grant.instance, number)));
        if (BUG(op->base.broker->env, name_crossed))
            instance = cluster_view_instance(op->base.broker->view, (struct instance_id){ 1 });
        (void)text_format(to->name, sizeof(to->name), "%s-s%u", instance->name, number);
        to->broker = (PB(Broker))PB_INIT(BROKER);
        to->broker.name = to->name;
        to->broker.endpoints = route->common != NULL ? route->common : to->endpoint->told;
    }
    return true;
}

static Apache__Rocketmq__V2__Permission route_permission(uint8_t permission)
{
    switch (permission) {
    case META_PERM_READ:
        return PB_ENUM(PERMISSION__READ);
    case META_PERM_WRITE:
        return PB_ENUM(PERMISSION__WRITE);
    case META_PERM_READ_WRITE:
        return PB_ENUM(PERMISSION__READ_WRITE);
    default:
        return PB_ENUM(PERMISSION__NONE);
    }
}

/* ---- QueryRoute ------------------------------------------------------------------------------ */

/* Endpoints take turns, so that neighbours differ where they can: the k-th queues of all endpoints,
 * then the next of each. Queues of one endpoint stay in the order of the topic. */
static int route_compare_queues(const void *a, const void *b)
{
    const struct route_queue *x = (const struct route_queue *)a;
    const struct route_queue *y = (const struct route_queue *)b;

    if (x->rank != y->rank)
        return x->rank < y->rank ? -1 : 1;
    if (x->endpoint != y->endpoint)
        return x->endpoint < y->endpoint ? -1 : 1; /* of one sorted array */
    return 0;
}

static void route_on_topic(struct request *base, const struct view_topic *topic)
{
    struct grpc_op *op = grpc_op_of(base);
    const PB(QueryRouteRequest) *request = (const PB(QueryRouteRequest) *)op->request;
    PB(QueryRouteResponse) answer = PB_INIT(QUERY_ROUTE_RESPONSE);
    Apache__Rocketmq__V2__MessageType single = (Apache__Rocketmq__V2__MessageType)topic->type;
    Apache__Rocketmq__V2__MessageType mixed[] = { PB_ENUM(MESSAGE_TYPE__NORMAL),
        PB_ENUM(MESSAGE_TYPE__FIFO), PB_ENUM(MESSAGE_TYPE__DELAY),
        PB_ENUM(MESSAGE_TYPE__TRANSACTION) };
    PB(Status) ok = grpc_op_status(CODE_OK, "OK");
    struct route route;

    if (!route_make(op, topic, request->endpoints, false, &route))
        return;
    struct route_queue *queues =
        (struct route_queue *)request_alloc(&op->base, topic->queue_count * sizeof(*queues));
    PB(MessageQueue) **list =
        (PB(MessageQueue) **)request_alloc(&op->base, topic->queue_count * sizeof(*list));
    if (queues == NULL || list == NULL)
        return;
    for (uint32_t i = 0; i < topic->queue_count; i++) {
        struct route_broker *broker = &route.brokers[layout_shard(route.layout, i)];
        PB(MessageQueue) *queue = &queues[i].queue;

        queues[i].endpoint = broker->endpoint;
        queues[i].rank = broker->endpoint->rank++;
        *queue = (PB(MessageQueue))PB_INIT(MESSAGE_QUEUE);
        queue->topic = request->topic;
        queue->id = (int32_t)layout_rank(route.layout, i);
        queue->permission = route_permission(i < view_topic_write_queues(topic)
                                                 ? topic->permission
                                                 : topic->permission & META_PERM_READ);
        queue->broker = &broker->broker;
        queue->accept_message_types = topic->type == META_TOPIC_MIXED ? mixed : &single;
        queue->n_accept_message_types = topic->type == META_TOPIC_MIXED ? ARRAY_COUNT(mixed) : 1;
    }
    if (!sdk_has(&op->base.sdk, SDK_HAS_ONE_ADDRESS_LIST) || route_kind(op) == SESSION_PRODUCER)
        qsort(queues, topic->queue_count, sizeof(*queues), route_compare_queues);
    for (uint32_t i = 0; i < topic->queue_count; i++)
        list[i] = &queues[i].queue;
    answer.status = &ok;
    answer.n_message_queues = topic->queue_count;
    answer.message_queues = list;
    grpc_op_answer(op, &answer.base);
}

static void route_run(struct grpc_op *op)
{
    const PB(QueryRouteRequest) *request = (const PB(QueryRouteRequest) *)op->request;
    struct refusal refusal;

    if (!validate_topic(GRPC_NAME(request->topic), &refusal)) {
        grpc_op_refuse(op, &refusal);
        return;
    }
    if (request_may(&op->base, ACCESS_USE, ACCESS_TOPIC, GRPC_NAME(request->topic)))
        request_use_topic(&op->base, bytes_from_text(request->topic->name), route_on_topic);
}

const struct grpc_op_rpc grpc_route_rpc = { .request = PB_DESCRIPTOR(query_route_request),
    .run = route_run };

/* ---- QueryAssignment ------------------------------------------------------------------------- */

#define ASSIGNMENT_ORDERED 4u /* entries for each node */

/* The broker that stands for an address: both parts of its name come from the address alone. */
static void assignment_broker(const struct grpc_op *op, const struct route *route,
    struct route_endpoint *endpoint, struct route_broker *to)
{
    const struct view_instance *instance = request_instance(&op->base);
    uint64_t hash = checksum_xxh3(bytes_from_text(endpoint->text));

    to->broker = (PB(Broker))PB_INIT(BROKER);
    to->broker.name = to->name;
    to->broker.endpoints = route->common != NULL ? route->common : endpoint->told;
    if (sdk_has(&op->base.sdk, SDK_HAS_ONE_ADDRESS_LIST))
        (void)text_format(to->name, sizeof(to->name), "%s-all", instance->name);
    else
        (void)text_format(to->name, sizeof(to->name), "%s-%016llx-s%u", instance->name,
            (unsigned long long)hash, layout_spread(hash, instance->initial_shard_count));
}

/* A push consumer has one receive on its way for each entry, and an answer to an ordered one holds
 * one message group: it gets several entries for each node. C++ has one entry in all, and Python
 * few threads for its polls. */
static uint32_t assignment_each(const struct grpc_op *op)
{
    const PB(QueryAssignmentRequest) *request = (const PB(QueryAssignmentRequest) *)op->request;
    const struct view_group *group = cluster_view_group(
        op->base.broker->view, op->base.grant.instance, bytes_from_text(request->group->name));

    return group == NULL || !group->fifo || sdk_has(&op->base.sdk, SDK_HAS_ONE_ADDRESS_LIST) ||
                   sdk_has(&op->base.sdk, SDK_HAS_FEW_POLL_THREADS)
               ? 1
               : ASSIGNMENT_ORDERED;
}

/* One entry for each node that owns a part of the topic, queue -1; several are numbered from 0.
 * There is always one: without an owner it is this node. */
static void assignment_on_topic(struct grpc_op *op, const struct view_topic *topic)
{
    const PB(QueryAssignmentRequest) *request = (const PB(QueryAssignmentRequest) *)op->request;
    PB(QueryAssignmentResponse) answer = PB_INIT(QUERY_ASSIGNMENT_RESPONSE);
    PB(Status) ok = grpc_op_status(CODE_OK, "OK");
    struct route route;

    if (!request_may_read(&op->base, topic) ||
        !route_make(op, topic, request->endpoints, true, &route))
        return;
    uint32_t each = assignment_each(op);
    uint32_t count =
        sdk_has(&op->base.sdk, SDK_HAS_ONE_ADDRESS_LIST) ? 1 : each * route.endpoint_count;
    struct route_broker *brokers =
        (struct route_broker *)request_alloc(&op->base, count * sizeof(*brokers));
    PB(Assignment) *entries = (PB(Assignment) *)request_alloc(&op->base, count * sizeof(*entries));
    PB(MessageQueue) *queues =
        (PB(MessageQueue) *)request_alloc(&op->base, count * sizeof(*queues));
    PB(Assignment) **list = (PB(Assignment) **)request_alloc(&op->base, count * sizeof(*list));
    if (brokers == NULL || entries == NULL || queues == NULL || list == NULL)
        return;
    for (uint32_t i = 0; i < count; i++) {
        assignment_broker(op, &route, &route.endpoints[i / each], &brokers[i]);
        queues[i] = (PB(MessageQueue))PB_INIT(MESSAGE_QUEUE);
        queues[i].topic = request->topic;
        queues[i].id = each == 1 ? -1 : (int32_t)(i % each);
        /* C++ takes a queue whose permission changes for another one, and never ends the old. */
        queues[i].permission = sdk_has(&op->base.sdk, SDK_HAS_ONE_ADDRESS_LIST)
                                   ? PB_ENUM(PERMISSION__READ)
                                   : route_permission(topic->permission);
        queues[i].broker = &brokers[i].broker;
        entries[i] = (PB(Assignment))PB_INIT(ASSIGNMENT);
        entries[i].message_queue = &queues[i];
        list[i] = &entries[i];
    }
    answer.status = &ok;
    answer.n_assignments = count;
    answer.assignments = list;
    grpc_op_answer(op, &answer.base);
}

static void assignment_on_group(struct grpc_op *op, const struct view_group *group)
{
    const PB(QueryAssignmentRequest) *request = (const PB(QueryAssignmentRequest) *)op->request;

    if (receive_check_group(&op->base, group))
        grpc_op_topic(op, bytes_from_text(request->topic->name), assignment_on_topic);
}

static void assignment_run(struct grpc_op *op)
{
    const PB(QueryAssignmentRequest) *request = (const PB(QueryAssignmentRequest) *)op->request;
    struct refusal refusal;

    if (!validate_topic(GRPC_NAME(request->topic), &refusal) ||
        !validate_group(GRPC_NAME(request->group), &refusal)) {
        grpc_op_refuse(op, &refusal);
        return;
    }
    if (request_may_consume(&op->base, GRPC_NAME(request->topic), GRPC_NAME(request->group)))
        grpc_op_group(op, bytes_from_text(request->group->name), assignment_on_group);
}

const struct grpc_op_rpc grpc_route_assignment_rpc = {
    .request = PB_DESCRIPTOR(query_assignment_request), .run = assignment_run
};
