/* QueryRoute and QueryAssignment over the wire. Goal: shapes that every SDK takes, stable bytes,
 * never a node that is not there, never OK with an empty list. */
#include <criterion/criterion.h>
#include <stdio.h>

#include "compute/tests/compute_fixture.h"
#include "net/grpc/grpc.h"

static struct compute_fixture r;
static struct asked asked;

static void open_fixture(void)
{
    compute_fixture_config(&r);
    compute_fixture_open(&r, 1);
}

static V2(Endpoints) * make_endpoints(V2(AddressScheme) scheme, const char *host, int port)
{
    V2(Endpoints) *endpoints = (V2(Endpoints) *)arena_alloc(&r.arena, sizeof(*endpoints));
    V2(Address) *address = (V2(Address) *)arena_alloc(&r.arena, sizeof(*address));
    V2(Address) **list = (V2(Address) **)arena_alloc(&r.arena, sizeof(*list));

    *endpoints = (V2(Endpoints))V2_INIT(ENDPOINTS);
    *address = (V2(Address))V2_INIT(ADDRESS);
    address->host = (char *)(uintptr_t)host;
    address->port = port;
    list[0] = address;
    endpoints->scheme = scheme;
    endpoints->n_addresses = 1;
    endpoints->addresses = list;
    return endpoints;
}

static V2(QueryRouteResponse) * route(const char *topic, bool has_endpoints)
{
    V2(QueryRouteRequest) request = V2_INIT(QUERY_ROUTE_REQUEST);

    request.topic = make_resource(&r, topic);
    request.endpoints =
        has_endpoints ? make_endpoints(V2_ENUM(ADDRESS_SCHEME__DOMAIN_NAME), "lb.example", 443)
                      : NULL;
    ask(&r, &asked, "QueryRoute", &request.base);
    return (V2(QueryRouteResponse) *)asked_unpack(
        &asked, 0, &apache__rocketmq__v2__query_route_response__descriptor);
}

static V2(QueryAssignmentResponse) * assignment(const char *topic, const char *group)
{
    V2(QueryAssignmentRequest) request = V2_INIT(QUERY_ASSIGNMENT_REQUEST);

    request.topic = make_resource(&r, topic);
    request.group = make_resource(&r, group);
    request.endpoints = make_endpoints(V2_ENUM(ADDRESS_SCHEME__DOMAIN_NAME), "lb.example", 443);
    ask(&r, &asked, "QueryAssignment", &request.base);
    return (V2(QueryAssignmentResponse) *)asked_unpack(
        &asked, 0, &apache__rocketmq__v2__query_assignment_response__descriptor);
}

/* As a client of another language, by an address. */
static V2(QueryAssignmentResponse) * assignment_of(const char *language, const char *host)
{
    const struct caller caller = { .language = language };
    V2(QueryAssignmentRequest) request = V2_INIT(QUERY_ASSIGNMENT_REQUEST);

    request.topic = make_resource(&r, "orders");
    request.group = make_resource(&r, "g");
    request.endpoints = make_endpoints(V2_ENUM(ADDRESS_SCHEME__IPv4), host, 8081);
    ask_start(&r, &asked, "QueryAssignment", &request.base, &caller, 3000);
    ask_wait(&asked);
    return (V2(QueryAssignmentResponse) *)asked_unpack(
        &asked, 0, &apache__rocketmq__v2__query_assignment_response__descriptor);
}

static void put_shard(uint32_t number, uint8_t owner, uint64_t incarnation)
{
    struct meta_row row = { .table = META_TABLE_SHARD,
        .shard = { .id = { 11 + number }, .instance = { 1 }, .number = number, .epoch = 4 } };

    net_uuid(7, row.shard.desired.bytes);
    net_uuid(owner, row.shard.owner.node.bytes);
    row.shard.owner.incarnation = incarnation;
    fake_meta_put(&row);
}

static void put_node_at(
    uint8_t uuid, const char *rpc, const char *advertise, uint8_t state, uint64_t incarnation)
{
    struct meta_row row = { .table = META_TABLE_NODE,
        .node = { .id = uuid,
            .role = META_ROLE_COMPUTE,
            .state = state,
            .incarnation = incarnation,
            .name = bytes_from_text(advertise),
            .rpc = bytes_from_text(rpc),
            .advertise = bytes_from_text(advertise) } };

    net_uuid(uuid, row.node.uuid.bytes);
    fake_meta_put(&row);
}

/* One that nobody here has tried to reach. */
static void put_node(uint8_t uuid, const char *advertise, uint8_t state, uint64_t incarnation)
{
    put_node_at(uuid, "", advertise, state, incarnation);
}

Test(grpc_route, one_node, .init = open_fixture)
{
    V2(QueryRouteResponse) *answer = route("orders", true);

    cr_assert_eq((int)answer->status->code, 20000);
    cr_assert_eq(answer->n_message_queues, 8);
    for (unsigned i = 0; i < 8; i++) {
        const V2(MessageQueue) *queue = answer->message_queues[i];
        char name[32];

        snprintf(name, sizeof(name), "default-s%u", (i + 1) % CR_SHARDS);
        cr_assert_str_eq(queue->broker->name, name);
        cr_assert_eq(queue->broker->id, 0);
        cr_assert_eq(queue->id, (int)(i / CR_SHARDS));
        cr_assert_eq((int)queue->permission, 4);
        cr_assert_str_eq(queue->topic->name, "orders");
        cr_assert_eq(queue->n_accept_message_types, 1);
        cr_assert_eq((int)queue->accept_message_types[0], 1);
        cr_assert_eq(queue->broker->endpoints->n_addresses, 1);
        cr_assert_eq((int)queue->broker->endpoints->scheme, 3);
        cr_assert_str_eq(queue->broker->endpoints->addresses[0]->host, "n1");
        cr_assert_eq(queue->broker->endpoints->addresses[0]->port, 8081);
    }
    struct bytes first = asked.frames[0];
    (void)route("orders", true);
    cr_assert(bytes_equal(first, asked.frames[0]), "the answer moved");
    cr_assert_eq(route("one", false)->n_message_queues, 1);
    cr_assert_eq((int)route("reads", true)->message_queues[0]->permission, 2);
    cr_assert_eq((int)route("writes", true)->message_queues[0]->permission, 3);
    cr_assert_eq((int)route("delay", true)->message_queues[0]->accept_message_types[0], 3);
    compute_fixture_close(&r);
}

Test(grpc_route, refusals, .init = open_fixture)
{
    cr_assert_eq((int)route("nowhere", true)->status->code, 40402);
    cr_assert_eq((int)route("no topic", true)->status->code, 40002);
    cr_assert_eq((int)assignment("nowhere", "g")->status->code, 40402);
    cr_assert_eq((int)assignment("orders", "no group")->status->code, 40003);
    cr_assert_eq((int)assignment("no topic", "g")->status->code, 40002);
    cr_assert_eq((int)assignment("orders", "gfifo")->status->code, 50500);
    cr_assert_eq((int)assignment("writes", "g")->status->code, 40300);
    compute_fixture_close(&r);
}

/* Meta says that it lives, and nobody listens there: not named. */
Test(grpc_route, not_there, .init = open_fixture)
{
    put_node_at(20, "n2:9721", "10.0.0.2:8081", META_NODE_ACTIVE, 5);
    put_shard(0, 20, 5);
    compute_fixture_run_ms(&r, 300);
    V2(QueryRouteResponse) *answer = route("orders", true);
    for (unsigned i = 0; i < 8; i++)
        cr_assert_str_eq(answer->message_queues[i]->broker->endpoints->addresses[0]->host, "n1");
    compute_fixture_close(&r);
}

/* Owners elsewhere: their addresses, taking turns; who is lost, leaving or of an earlier life is
 * not named. */
Test(grpc_route, owners, .init = open_fixture)
{
    put_node(20, "10.0.0.2:8081", META_NODE_ACTIVE, 5);
    put_node(21, "[fd00::3]:9000", META_NODE_ACTIVE, 5);
    put_shard(0, 20, 5);
    put_shard(1, 20, 5);
    put_shard(2, 21, 5);
    put_shard(3, 21, 4); /* its life before the last: this node's address instead */
    compute_fixture_run_ms(&r, 50);
    V2(QueryRouteResponse) *answer = route("orders", true);
    unsigned by_scheme[4] = { 0 };
    for (unsigned i = 0; i < 8; i++) {
        const V2(Broker) *broker = answer->message_queues[i]->broker;

        by_scheme[broker->endpoints->scheme]++;
        if (i < 3) /* while every endpoint still has queues */
            cr_assert_neq((int)broker->endpoints->scheme,
                (int)answer->message_queues[i + 1]->broker->endpoints->scheme);
        if (broker->endpoints->scheme == V2_ENUM(ADDRESS_SCHEME__IPv6))
            cr_assert_str_eq(broker->endpoints->addresses[0]->host, "fd00::3");
    }
    cr_assert_eq(by_scheme[1], 4);
    cr_assert_eq(by_scheme[2], 2);
    cr_assert_eq(by_scheme[3], 2);

    V2(QueryAssignmentResponse) *assigned = assignment("orders", "g");
    cr_assert_eq((int)assigned->status->code, 20000);
    cr_assert_eq(assigned->n_assignments, 3);
    for (unsigned i = 0; i < 3; i++) {
        cr_assert_eq(assigned->assignments[i]->message_queue->id, -1);
        cr_assert_eq((int)assigned->assignments[i]->message_queue->permission, 4);
    }
    put_node(20, "10.0.0.2:8081", META_NODE_LOST, 5);
    put_node(21, "[fd00::3]:9000", META_NODE_DRAINING, 5);
    compute_fixture_run_ms(&r, 50);
    answer = route("orders", true);
    for (unsigned i = 0; i < 8; i++)
        cr_assert_str_eq(answer->message_queues[i]->broker->endpoints->addresses[0]->host, "n1");
    cr_assert_eq(assignment("orders", "g")->n_assignments, 1);
    compute_fixture_close(&r);
}

/* Go adds brackets to an IPv6 address, and Java needs none. The others take it as it is. */
Test(grpc_route, ipv6_as_each_client_needs_it, .init = open_fixture)
{
    static const char *const cases[][2] = { { "JAVA", "fd00::3" }, { "GO", "fd00::3" },
        { "PYTHON", "[fd00::3]" }, { "HTTP", "[fd00::3]" }, { "RUST", "[fd00::3]" },
        { "DOTNET", "[fd00::3]" }, { "CPP", "[fd00::3]" } };
    V2(QueryRouteRequest) request = V2_INIT(QUERY_ROUTE_REQUEST);

    put_node(21, "[fd00::3]:9000", META_NODE_ACTIVE, 5);
    for (uint32_t i = 0; i < CR_SHARDS; i++)
        put_shard(i, 21, 5);
    compute_fixture_run_ms(&r, 50);
    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        const struct caller caller = { .language = cases[i][0] };

        request.topic = make_resource(&r, "orders");
        request.endpoints =
            make_endpoints(V2_ENUM(ADDRESS_SCHEME__DOMAIN_NAME), "lb.example", 8081);
        ask_start(&r, &asked, "QueryRoute", &request.base, &caller, 3000);
        ask_wait(&asked);
        const V2(QueryRouteResponse) *answer = (V2(QueryRouteResponse) *)asked_unpack(
            &asked, 0, &apache__rocketmq__v2__query_route_response__descriptor);
        const V2(Endpoints) *told = answer->message_queues[0]->broker->endpoints;
        cr_expect_eq(told->scheme, V2_ENUM(ADDRESS_SCHEME__IPv6), "%s", cases[i][0]);
        cr_expect_str_eq(told->addresses[0]->host, cases[i][1], "%s", cases[i][0]);
        cr_expect_eq(told->addresses[0]->port, 9000);
    }
    compute_fixture_close(&r);
}

/* Node.js and C++ keep what they know of a queue as long as its broker's name is there: a name that
 * moved to another address would leave them at a node that went away. Method: all ways in which
 * three nodes can own four shards, and what the names stood for before. */
Test(grpc_route, a_name_stands_for_one_address, .init = open_fixture)
{
    static const char *const addresses[] = { "10.0.0.2", "10.0.0.3", "10.0.0.4" };
    char names[3][300] = { "", "", "" };

    for (uint8_t i = 0; i < 3; i++) {
        char address[32];

        snprintf(address, sizeof(address), "%s:8081", addresses[i]);
        put_node((uint8_t)(20 + i), address, META_NODE_ACTIVE, 5);
    }
    for (unsigned way = 0; way < 81; way++) {
        unsigned owners = 0;

        for (unsigned k = 0, rest = way; k < CR_SHARDS; k++, rest /= 3) {
            put_shard(k, (uint8_t)(20 + rest % 3), 5);
            owners |= 1u << rest % 3;
        }
        compute_fixture_run_ms(&r, 20);
        arena_reset(&r.arena);
        V2(QueryAssignmentResponse) *assigned = assignment_of("HTTP", "10.0.0.2");
        cr_assert_eq(assigned->n_assignments, (unsigned)__builtin_popcount(owners));
        for (unsigned i = 0; i < assigned->n_assignments; i++) {
            const V2(Broker) *broker = assigned->assignments[i]->message_queue->broker;
            unsigned k = 0;

            while (strcmp(addresses[k], broker->endpoints->addresses[0]->host) != 0)
                k++;
            if (names[k][0] == 0)
                snprintf(names[k], sizeof(names[k]), "%s", broker->name);
            cr_assert_str_eq(broker->name, names[k], "way %u: the name of %s", way, addresses[k]);
            cr_assert_not_null(strstr(broker->name, "-s"));
        }
    }
    for (unsigned i = 0; i < 3; i++)
        cr_assert_str_neq(names[i], names[(i + 1) % 3]);
    compute_fixture_close(&r);
}

/* The broker of a route is a shard: "default-s3". */
static int shard_of(const V2(MessageQueue) * queue)
{
    return strrchr(queue->broker->name, 's')[1] - '0';
}

/* A C++ client never looks at an address again: it gets one queue under one name for ever, the
 * address that it asked with, and the others behind it. */
Test(grpc_route, cpp, .init = open_fixture)
{
    const struct caller caller = { .language = "CPP" };
    V2(QueryRouteRequest) request = V2_INIT(QUERY_ROUTE_REQUEST);
    char name[300];

    put_node(20, "10.0.0.2:8081", META_NODE_ACTIVE, 5);
    put_node(21, "10.0.0.3:8081", META_NODE_ACTIVE, 5);
    for (unsigned k = 0; k < CR_SHARDS; k++)
        put_shard(k, (uint8_t)(20 + k % 2), 5);
    compute_fixture_run_ms(&r, 50);
    V2(QueryAssignmentResponse) *assigned = assignment_of("CPP", "10.0.0.3");
    cr_assert_eq(assigned->n_assignments, 1);
    const V2(Broker) *broker = assigned->assignments[0]->message_queue->broker;
    cr_assert_eq(broker->endpoints->n_addresses, 2);
    cr_assert_str_eq(broker->endpoints->addresses[0]->host, "10.0.0.3");
    cr_assert_str_eq(broker->endpoints->addresses[1]->host, "10.0.0.2");
    snprintf(name, sizeof(name), "%s", broker->name);

    request.topic = make_resource(&r, "orders");
    request.endpoints = make_endpoints(V2_ENUM(ADDRESS_SCHEME__IPv4), "10.0.0.9", 443);
    ask_start(&r, &asked, "QueryRoute", &request.base, &caller, 3000);
    ask_wait(&asked);
    V2(QueryRouteResponse) *routes = (V2(QueryRouteResponse) *)asked_unpack(
        &asked, 0, &apache__rocketmq__v2__query_route_response__descriptor);
    cr_assert_eq(routes->n_message_queues, 8);
    for (unsigned i = 0; i < 8; i++) {
        const V2(Endpoints) *told = routes->message_queues[i]->broker->endpoints;

        cr_assert_eq(told->n_addresses, 3);
        cr_assert_str_eq(told->addresses[0]->host, "10.0.0.9"); /* a balancer's, perhaps */
        cr_assert_str_eq(told->addresses[1]->host, "10.0.0.2");
        cr_assert_str_eq(told->addresses[2]->host, "10.0.0.3");
    }
    request.endpoints = make_endpoints(V2_ENUM(ADDRESS_SCHEME__DOMAIN_NAME), "lb.example", 443);
    ask_start(&r, &asked, "QueryRoute", &request.base, &caller, 3000);
    ask_wait(&asked);
    routes = (V2(QueryRouteResponse) *)asked_unpack(
        &asked, 0, &apache__rocketmq__v2__query_route_response__descriptor);
    for (unsigned i = 0; i < 8; i++) {
        const V2(Endpoints) *told = routes->message_queues[i]->broker->endpoints;

        cr_assert_eq(told->n_addresses, 1);
        cr_assert_str_eq(told->addresses[0]->host,
            shard_of(routes->message_queues[i]) % 2 == 0 ? "10.0.0.2" : "10.0.0.3",
            "behind the name there may be one node: a send goes on at the others");
    }

    for (unsigned k = 0; k < CR_SHARDS; k++)
        put_shard(k, 21, 5);
    put_node(20, "10.0.0.2:8081", META_NODE_LOST, 5);
    compute_fixture_run_ms(&r, 50);
    assigned = assignment_of("CPP", "10.0.0.3");
    cr_assert_eq(assigned->n_assignments, 1);
    cr_assert_str_eq(assigned->assignments[0]->message_queue->broker->name, name);
    cr_assert_eq(assigned->assignments[0]->message_queue->broker->endpoints->n_addresses, 1);
    compute_fixture_close(&r);
}

/* Nodes that advertise names cannot stand beside the address that it asked with: its sends go to
 * the names, or all of them fail for as long as that one node is away. */
Test(grpc_route, cpp_asks_by_address_among_names, .init = open_fixture)
{
    const struct caller caller = { .language = "CPP" };
    V2(QueryRouteRequest) request = V2_INIT(QUERY_ROUTE_REQUEST);

    put_node(20, "a.example:8081", META_NODE_ACTIVE, 5);
    put_node(21, "b.example:8081", META_NODE_ACTIVE, 5);
    for (unsigned nodes = 2; nodes > 0; nodes--) {
        for (unsigned k = 0; k < CR_SHARDS; k++)
            put_shard(k, (uint8_t)(20 + k % nodes), 5);
        compute_fixture_run_ms(&r, 50);
        request.topic = make_resource(&r, "orders");
        request.endpoints = make_endpoints(V2_ENUM(ADDRESS_SCHEME__IPv4), "10.0.0.3", 8081);
        ask_start(&r, &asked, "QueryRoute", &request.base, &caller, 3000);
        ask_wait(&asked);
        V2(QueryRouteResponse) *routes = (V2(QueryRouteResponse) *)asked_unpack(
            &asked, 0, &apache__rocketmq__v2__query_route_response__descriptor);
        cr_assert_eq(routes->n_message_queues, 8);
        for (unsigned i = 0; i < 8; i++) {
            const V2(Endpoints) *told = routes->message_queues[i]->broker->endpoints;

            cr_assert_eq(told->n_addresses, 1);
            cr_assert_str_eq(told->addresses[0]->host,
                nodes == 1 ? "10.0.0.3" /* where it is, it need not look for another name */
                : shard_of(routes->message_queues[i]) % 2 == 0 ? "a.example"
                                                               : "b.example");
        }
    }
    compute_fixture_close(&r);
}

/* A client says what it is before it asks for anything else. */
static void start_simple_consumer(struct asked *stream, const struct caller *caller)
{
    V2(TelemetryCommand) command = V2_INIT(TELEMETRY_COMMAND);
    V2(Settings) settings;
    V2(Subscription) subscription = V2_INIT(SUBSCRIPTION);

    apache__rocketmq__v2__settings__init(&settings);
    settings.has_client_type_case = V2_ENUM(SETTINGS__HAS_CLIENT_TYPE_CLIENT_TYPE);
    settings.client_type = V2_ENUM(CLIENT_TYPE__SIMPLE_CONSUMER);
    settings.pub_sub_case = V2_ENUM(SETTINGS__PUB_SUB_SUBSCRIPTION);
    settings.subscription = &subscription;
    subscription.group = make_resource(&r, "g");
    command.command_case = V2_ENUM(TELEMETRY_COMMAND__COMMAND_SETTINGS);
    command.settings = &settings;
    size_t size_bytes = grpc_packed_bytes(&command.base);
    void *packed = arena_alloc(&r.arena, size_bytes);
    grpc_pack(&command.base, packed);
    ask_stream(&r, stream, "Telemetry", caller);
    grpc_client_send(stream->call, bytes_make(packed, size_bytes));
    compute_fixture_run_ms(&r, 100);
    cr_assert_eq(asked_code(stream, 0), 20000);
}

static V2(QueryRouteResponse) * route_of(const struct caller *caller, V2(Endpoints) * endpoints)
{
    V2(QueryRouteRequest) request = V2_INIT(QUERY_ROUTE_REQUEST);

    request.topic = make_resource(&r, "orders");
    request.endpoints = endpoints;
    ask_start(&r, &asked, "QueryRoute", &request.base, caller, 3000);
    ask_wait(&asked);
    return (V2(QueryRouteResponse) *)asked_unpack(
        &asked, 0, &apache__rocketmq__v2__query_route_response__descriptor);
}

static V2(Endpoints) * two_addresses(const char *first, const char *second)
{
    V2(Endpoints) *two = make_endpoints(V2_ENUM(ADDRESS_SCHEME__IPv4), first, 8081);
    V2(Address) **list = (V2(Address) **)arena_alloc(&r.arena, 2 * sizeof(*list));

    list[0] = two->addresses[0];
    list[1] = make_endpoints(two->scheme, second, 8081)->addresses[0];
    two->addresses = list;
    two->n_addresses = 2;
    return two;
}

/* Goal: a Go client with several addresses never has to dial a dead owner alone, and opens a new
 * connection when a node of its list has failed. */
Test(grpc_route, go_is_given_a_list_for_each_owner, .init = open_fixture)
{
    const struct caller go = { .language = "GO" }, java = { .language = "JAVA" };
    V2(Endpoints) *one = make_endpoints(V2_ENUM(ADDRESS_SCHEME__IPv4), "10.0.0.3", 8081);
    V2(Endpoints) *two = two_addresses("10.0.0.3", "10.0.0.2");

    put_node(20, "10.0.0.2:8081", META_NODE_ACTIVE, 5);
    put_node(21, "10.0.0.3:8081", META_NODE_ACTIVE, 5);
    for (unsigned k = 0; k < CR_SHARDS; k++)
        put_shard(k, 20, 5);
    compute_fixture_run_ms(&r, 50);
    const V2(Endpoints) *told = route_of(&go, two)->message_queues[0]->broker->endpoints;
    cr_assert_eq(told->n_addresses, 9);
    for (unsigned i = 0; i < 9; i++)
        cr_assert_str_eq(told->addresses[i]->host, i < 8 ? "10.0.0.2" : "10.0.0.3");
    put_node(21, "10.0.0.3:8081", META_NODE_LOST, 5);
    compute_fixture_run_ms(&r, 50);
    told = route_of(&go, two)->message_queues[0]->broker->endpoints;
    cr_assert_eq(told->n_addresses, 10);
    cr_assert_str_eq(
        told->addresses[9]->host, "10.0.0.3", "it may be back before the next refresh");
    cr_assert_eq(route_of(&go, one)->message_queues[0]->broker->endpoints->n_addresses, 1);
    cr_assert_eq(route_of(&java, two)->message_queues[0]->broker->endpoints->n_addresses, 1);
    compute_fixture_close(&r);
}

/* Goal: the next refresh of routes does not depend on this node, which may be silent by then. */
Test(grpc_route, a_connection_that_only_asks_for_routes_is_closed, .init = open_fixture)
{
    const struct caller java = { .language = "JAVA" };

    (void)route_of(&java, make_endpoints(V2_ENUM(ADDRESS_SCHEME__IPv4), "10.0.0.3", 8081));
    compute_fixture_run_ms(&r, 5000);
    cr_assert_not(r.is_closed, "this client knows no other node");
    (void)route_of(&java, two_addresses("10.0.0.2", "10.0.0.3"));
    (void)send_one(&r, "orders", "the connection has another use");
    compute_fixture_run_ms(&r, 5000);
    cr_assert_not(r.is_closed);
    (void)route_of(&java, two_addresses("10.0.0.2", "10.0.0.3"));
    compute_fixture_run_ms(&r, 5000);
    cr_assert(r.is_closed);
    compute_fixture_close(&r);
}

/* Goal: a C++ consumer receives where its route says. Every ten seconds versions from 5.1 on drop
 * the connections that no route names, and the answers to acknowledgements that come there: a
 * simple consumer's ack() never returns, a push consumer reads less and less. */
Test(grpc_route, cpp_consumer_receives_where_its_route_says, .init = open_fixture)
{
    static const struct {
        V2(AddressScheme) scheme;
        const char *host;
    } cases[] = { { V2_ENUM(ADDRESS_SCHEME__IPv4), "10.0.0.3" },
        { V2_ENUM(ADDRESS_SCHEME__DOMAIN_NAME), "lb.example" } };
    const struct caller caller = { .language = "CPP", .client_id = "cpp-1" };
    static struct asked stream;

    put_node(20, "a.example:8081", META_NODE_ACTIVE, 5);
    put_node(21, "b.example:8081", META_NODE_ACTIVE, 5);
    for (unsigned k = 0; k < CR_SHARDS; k++)
        put_shard(k, (uint8_t)(20 + k % 2), 5);
    compute_fixture_run_ms(&r, 50);
    start_simple_consumer(&stream, &caller);
    for (unsigned k = 0; k < ARRAY_COUNT(cases); k++) {
        V2(QueryAssignmentRequest) request = V2_INIT(QUERY_ASSIGNMENT_REQUEST);

        request.topic = make_resource(&r, "orders");
        request.group = make_resource(&r, "g");
        request.endpoints = make_endpoints(cases[k].scheme, cases[k].host, 8081);
        ask_start(&r, &asked, "QueryAssignment", &request.base, &caller, 3000);
        ask_wait(&asked);
        const V2(QueryAssignmentResponse) *assigned = (V2(QueryAssignmentResponse) *)asked_unpack(
            &asked, 0, &apache__rocketmq__v2__query_assignment_response__descriptor);
        const V2(Endpoints) *told = assigned->assignments[0]->message_queue->broker->endpoints;
        cr_assert_eq(told->n_addresses, 1);
        cr_assert_str_eq(told->addresses[0]->host, cases[k].host);
        const V2(QueryRouteResponse) *routes = route_of(&caller, request.endpoints);
        cr_assert_eq(routes->n_message_queues, 8);
        for (unsigned i = 0; i < 8; i++)
            cr_assert_str_eq(
                routes->message_queues[i]->broker->endpoints->addresses[0]->host, cases[k].host);
    }
    compute_fixture_close(&r);
}

/* Goal: what a C++ consumer was told first stays true for it. It compares routes by queue, name and
 * order, and takes another one with its addresses, but goes on receiving at the old ones. */
Test(grpc_route, cpp_consumer_keeps_its_route, .init = open_fixture)
{
    const struct caller callers[] = { { .language = "CPP", .client_id = "cpp-1" },
        { .language = "CPP", .client_id = "at another node" } };
    static struct asked stream;
    char before[8][64];

    put_node(20, "10.0.0.2:8081", META_NODE_ACTIVE, 5);
    put_node(21, "10.0.0.3:8081", META_NODE_ACTIVE, 5);
    start_simple_consumer(&stream, &callers[0]);
    for (unsigned owners = 0; owners < 4; owners++) {
        for (unsigned k = 0; k < CR_SHARDS; k++)
            put_shard(k, (uint8_t)(20 + (owners >> k % 2 & 1)), 5);
        compute_fixture_run_ms(&r, 50);
        for (unsigned c = 0; c < ARRAY_COUNT(callers); c++) {
            const V2(QueryRouteResponse) *routes = route_of(
                &callers[c], make_endpoints(V2_ENUM(ADDRESS_SCHEME__IPv4), "10.0.0.2", 8081));

            cr_assert_eq(routes->n_message_queues, 8);
            for (unsigned i = 0; i < 8; i++) {
                const V2(MessageQueue) *queue = routes->message_queues[i];
                char now[64];

                snprintf(now, sizeof(now), "%d %s", queue->id, queue->broker->name);
                if (owners == 0 && c == 0)
                    memcpy(before[i], now, sizeof(now));
                cr_assert_str_eq(now, before[i], "owners %u, queue %u", owners, i);
            }
        }
    }
    compute_fixture_close(&r);
}

/* Over TLS the client checks "10.0.0.2:8081,10.0.0.3:8081" as one host name: several addresses are
 * as good as none. */
Test(grpc_route, cpp_over_tls, .init = open_fixture)
{
    const struct caller caller = { .language = "CPP" };
    V2(QueryRouteRequest) request = V2_INIT(QUERY_ROUTE_REQUEST);

    put_node(20, "10.0.0.2:8081", META_NODE_ACTIVE, 5);
    put_node(21, "10.0.0.3:8081", META_NODE_ACTIVE, 5);
    for (unsigned k = 0; k < CR_SHARDS; k++)
        put_shard(k, (uint8_t)(20 + k % 2), 5);
    compute_fixture_disconnect(&r);
    compute_fixture_connect(&r, r.client_tls);
    compute_fixture_run_ms(&r, 500);
    V2(QueryAssignmentResponse) *assigned = assignment_of("CPP", "10.0.0.3");
    cr_assert_eq(assigned->n_assignments, 1);
    const V2(Endpoints) *told = assigned->assignments[0]->message_queue->broker->endpoints;
    cr_assert_eq(told->n_addresses, 1);
    cr_assert_str_eq(told->addresses[0]->host, "10.0.0.3");

    request.topic = make_resource(&r, "orders");
    request.endpoints = make_endpoints(V2_ENUM(ADDRESS_SCHEME__IPv4), "10.0.0.3", 8081);
    ask_start(&r, &asked, "QueryRoute", &request.base, &caller, 3000);
    ask_wait(&asked);
    V2(QueryRouteResponse) *routes = (V2(QueryRouteResponse) *)asked_unpack(
        &asked, 0, &apache__rocketmq__v2__query_route_response__descriptor);
    cr_assert_eq(routes->n_message_queues, 8);
    for (unsigned i = 0; i < 8; i++) {
        told = routes->message_queues[i]->broker->endpoints;
        cr_assert_eq(told->n_addresses, 1);
        cr_assert_str_eq(told->addresses[0]->host,
            shard_of(routes->message_queues[i]) % 2 == 0 ? "10.0.0.2" : "10.0.0.3");
    }
    compute_fixture_close(&r);
}

Test(grpc_route, access_point, .init = open_fixture)
{
    struct meta_row row = { .table = META_TABLE_INSTANCE,
        .instance = { .id = { 1 },
            .name = BYTES_LITERAL("default"),
            .shard_count = CR_SHARDS,
            .route = META_ROUTE_ACCESS_POINT } };

    fake_meta_put(&row);
    compute_fixture_run_ms(&r, 50);
    V2(QueryRouteResponse) *answer = route("orders", true);
    for (unsigned i = 0; i < 8; i++)
        cr_assert_str_eq(
            answer->message_queues[i]->broker->endpoints->addresses[0]->host, "lb.example");
    cr_assert_eq((int)route("orders", false)->status->code, 40001);
    cr_assert_str_eq(assignment("orders", "g")
                         ->assignments[0]
                         ->message_queue->broker->endpoints->addresses[0]
                         ->host,
        "lb.example");
    compute_fixture_close(&r);
}

static void expect_some_to_stay(void)
{
    static const char *const languages[] = { "NODE_JS", "RUST", "CPP", "JAVA", "GOLANG", "PYTHON" };

    for (size_t i = 0; i < ARRAY_COUNT(languages); i++) {
        const V2(Endpoints) *told = assignment_of(languages[i], "192.0.2.9")
                                        ->assignments[0]
                                        ->message_queue->broker->endpoints;

        cr_assert_eq(told->n_addresses, 1);
        cr_assert_eq(strcmp(told->addresses[0]->host, "192.0.2.9") == 0, i < 3, "%s", languages[i]);
    }
    compute_fixture_close(&r);
}

/* Who keeps a route for ever is not sent to nodes that end by themselves. */
Test(grpc_route, some_stay_at_the_access_point_of_an_elastic_cluster, .init = open_fixture)
{
    fake_meta_put(&(struct meta_row){ .table = META_TABLE_CLUSTER,
        .cluster = { .format = FORMAT_LAST, .provisioner = POOL_PROCESS } });
    compute_fixture_run_ms(&r, 50);
    expect_some_to_stay();
}

Test(grpc_route, some_stay_at_an_endpoint_that_stands_for_all, .init = open_fixture)
{
    r.config.one_endpoint = true;
    expect_some_to_stay();
}

Test(grpc_route, a_sleeping_instance_is_at_all_nodes, .init = open_fixture)
{
    compute_fixture_second(&r);
    for (uint32_t number = 0; number < CR_SHARDS; number++)
        fake_meta_put(&(struct meta_row){ .table = META_TABLE_SHARD,
            .shard = {
                .id = { 11 + number }, .instance = { 1 }, .number = number, .is_asleep = true } });
    compute_fixture_run_ms(&r, 50);
    cr_assert_eq(assignment("orders", "g")->n_assignments, 2);
    compute_fixture_close(&r);
}

/* A push consumer's group comes into being with its first question too. */
Test(grpc_route, assignment_makes_the_group, .init = open_fixture)
{
    cr_assert_eq((int)assignment("orders", "fresh")->status->code, 20000);
    cr_assert_eq(fake_meta.group_count, 1);
    compute_fixture_close(&r);
}
