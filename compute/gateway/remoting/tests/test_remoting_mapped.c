/* Goal: with `dev-container`, each host gets the address that it can reach, and first use creates
 * topics. Without the setting, neither happens.
 * Method: a simulated node whose clients' addresses the test chooses. TIDE_SEED and TIDE_BUG choose
 * the random history and a planted bug. */
#include <stdlib.h>

#include "base/prng.h"
#include "compute/gateway/remoting/remoting_mapped.h"
#include "compute/gateway/remoting/tests/classic_fixture.h"

#define DISCOVERY  "GET /rocketmq/nsaddr HTTP/1.1\r\n"
#define HOST_COUNT (REMOTING_MAPPED_HOSTS_MAX + 16)
#define STEP_COUNT 400u /* random steps; afterwards every host is checked */

static struct env_ops hooked;
static uint32_t host_index; /* of the next connection */

static void peer_address(UNUSED struct env_stream *stream, struct env_address *out)
{
    out->port = 50000;
    (void)text_format(out->host, sizeof(out->host), "10.1.0.%u", host_index + 1);
}

static void begin(void)
{
    compute_fixture_config(&classic.r);
    classic.r.config.dev_container = classic.r.config.insecure = true;
    (void)text_copy(classic.r.config.remoting_advertise,
        sizeof(classic.r.config.remoting_advertise), BYTES_LITERAL("10.0.0.2:8081"));
    classic_open();
    compute_fixture_run_ms(&classic.r, 50);
    hooked = *classic.r.fixture.env->ops;
    hooked.stream_peer = peer_address;
    classic.r.fixture.env->ops = &hooked;
    classic.r.fixture.env->bug = getenv("TIDE_BUG");
}

TestSuite(mapped, .init = begin, .fini = classic_end);

/* Sends an HTTP request in two parts, and returns the response's status. */
static long http(const char *request, size_t first_bytes)
{
    struct classic_link link;
    char line[16] = "";

    classic_connect(&link, 8081, NULL);
    net_end_write(&link.end, request, first_bytes);
    compute_fixture_run_ms(&classic.r, 5);
    net_end_write(&link.end, request + first_bytes, strlen(request) - first_bytes);
    fixture_run(&classic.r.fixture, &link.end.is_closed);
    cr_assert_gt(link.end.got_bytes, sizeof(line));
    memcpy(line, link.end.got, sizeof(line) - 1);
    classic_disconnect(&link);
    return strtol(line + strlen("HTTP/1.1 "), NULL, 10);
}

/* Checks the route and the store host of a new connection. Port 0 stands for the node's own. */
static void expect_port(uint32_t port)
{
    const struct classic_request send = {
        .code = 310, .fields = { "b", "orders", "e", "0" }, .body = "x"
    };
    char route[32] = "\"10.0.0.2:8081\"", id[32] = "0A00000200001F91";

    if (port != 0) {
        (void)text_format(route, sizeof(route), "\"127.0.0.1:%u\"", port);
        (void)text_format(id, sizeof(id), "7F000001%08X", port);
    }
    classic_disconnect(&classic.first);
    classic_connect(&classic.first, 8081, NULL);
    cr_assert_eq(classic_call(classic_about(105, NULL, "orders")), 0, "%s", classic.heard.remark);
    cr_assert(classic_has(&classic.heard, route), "a route that its client cannot reach");
    cr_assert_eq(classic_call(send), 0, "%s", classic.heard.remark);
    cr_assert_eq(strncmp(classic_field(&classic.heard, "msgId", classic.field), id, 16), 0);
}

Test(mapped, hosts_get_their_own_address_in_a_random_history)
{
    const char *seed = getenv("TIDE_SEED");
    uint32_t ports[HOST_COUNT] = { 0 }, steps[HOST_COUNT] = { 0 }, forgotten_count = 0;
    struct prng prng;
    char request[128];

    prng_init(&prng, seed == NULL ? 1 : strtoull(seed, NULL, 10));
    for (uint32_t step = 1; step <= STEP_COUNT + HOST_COUNT; step++) {
        uint32_t later_count = 0;

        host_index =
            step > STEP_COUNT ? step % HOST_COUNT : (uint32_t)prng_below(&prng, HOST_COUNT);
        if (step <= STEP_COUNT && prng_chance(&prng, 600)) {
            ports[host_index] = (uint32_t)prng_between(&prng, 1, UINT16_MAX);
            steps[host_index] = step;
            (void)text_format(request, sizeof(request), DISCOVERY "host: localhost:%u\r\n\r\n",
                ports[host_index]);
            cr_assert_eq(http(request, prng_between(&prng, 1, strlen(request) - 1)), 200);
            continue;
        }
        for (uint32_t i = 0; i < HOST_COUNT; i++)
            later_count += steps[i] > steps[host_index];
        forgotten_count += later_count >= REMOTING_MAPPED_HOSTS_MAX;
        expect_port(later_count >= REMOTING_MAPPED_HOSTS_MAX ? 0 : ports[host_index]);
    }
    cr_assert_gt(forgotten_count, 0);
}

Test(mapped, refused_requests_change_nothing)
{
    static const char *const requests[] = { DISCOVERY "\r\n", DISCOVERY "Host:\r\n\r\n",
        DISCOVERY "Host: example.com:1\r\n\r\n", DISCOVERY "Host: localhost:0\r\n\r\n",
        DISCOVERY "Host: localhost:70000\r\n\r\n", DISCOVERY "Host: \xff:1\r\n\r\n",
        DISCOVERY "\r\nHost: localhost:1\r\n\r\n", "GET / HTTP/1.1\r\nHost: localhost:1\r\n\r\n" };
    char endless[REMOTING_MAPPED_HEAD_BYTES_MAX + 1] = DISCOVERY "Host: localhost:1\r\n";

    for (size_t i = 0; i < ARRAY_COUNT(requests); i++)
        cr_expect_eq(http(requests[i], 1), 400, "%s", requests[i]);
    memset(endless + strlen(endless), 'x', sizeof(endless) - 1 - strlen(endless));
    cr_expect_eq(http(endless, 1), 400);
    classic.r.node->self.is_registered = false;
    cr_expect_eq(http(DISCOVERY "Host: localhost:1\r\n\r\n", 1), 503);
    classic.r.node->self.is_registered = true;
    classic.r.config.dev_container = false;
    cr_expect_eq(http(DISCOVERY "Host: localhost:1\r\n\r\n", 1), 400);
    expect_port(0);
}

static void expect_routes(bool has_setting, bool is_allowed, int classic_code, int grpc_code)
{
    V2(QueryRouteRequest) request = V2_INIT(QUERY_ROUTE_REQUEST);
    struct asked asked;

    classic.r.config.dev_container = has_setting;
    fake_meta_put(&(struct meta_row){ .table = META_TABLE_INSTANCE,
        .instance = { .id = { 1 },
            .name = BYTES_LITERAL("default"),
            .shard_count = CR_SHARDS,
            .route = META_ROUTE_DIRECT,
            .auto_create_topics = is_allowed } });
    compute_fixture_run_ms(&classic.r, 50);
    cr_expect_eq(classic_call(classic_about(105, NULL, "by-classic")), classic_code);
    request.topic = make_resource(&classic.r, "by-grpc");
    ask(&classic.r, &asked, "QueryRoute", &request.base);
    cr_expect_eq(asked_code(&asked, 0), grpc_code, "%s", asked_message(&asked, 0));
    ask(&classic.r, &asked, "SendMessage",
        &make_send(&classic.r, make_message(&classic.r, "by-send", "x"))->base);
    cr_expect_eq(asked_code(&asked, 0), grpc_code, "%s", asked_message(&asked, 0));
}

Test(mapped, first_use_creates_topics_only_if_node_and_instance_agree)
{
    expect_routes(false, true, 17, 40402);
    expect_routes(true, false, 17, 40402);
    expect_routes(true, true, 0, 20000);
    expect_routes(true, true, 0, 20000);
    cr_expect_eq(fake_meta.ensure_count, 3);
}
