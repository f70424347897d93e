/* Goal: an instance gets half of each limit of a node and another one is served beside it; one that
 * is alone in its cluster gets all. Method: small limits, `default` fills them, `other` asks. */
#include <criterion/criterion.h>

#include "base/text.h"
#include "compute/gateway/grpc/grpc_private.h"
#include "compute/tests/compute_fixture.h"

#define EXHAUSTED 8

static struct compute_fixture r;
static struct asked asked;
static const struct caller other = { .access_key = "AK2", .secret_key = "SK2" };

static void delete_other(void)
{
    const struct meta_row row = { .table = META_TABLE_INSTANCE,
        .deleted = true,
        .instance = { .id = { 2 }, .name = BYTES_LITERAL("other") } };

    fake_meta_put(&row);
    compute_fixture_run_ms(&r, 50);
}

/* The answer's code, or gRPC's where that is not OK. */
static int heartbeat(const struct caller *caller)
{
    V2(HeartbeatRequest) request = V2_INIT(HEARTBEAT_REQUEST);

    request.client_type = V2_ENUM(CLIENT_TYPE__PRODUCER);
    ask_start(&r, &asked, "Heartbeat", &request.base, caller, 3000);
    ask_wait(&asked);
    return asked.grpc_code != 0 ? asked.grpc_code : asked_code(&asked, 0);
}

static int heartbeat_of(const char *client_id)
{
    return heartbeat(&(struct caller){ .client_id = client_id });
}

static void park(struct asked *poll, const char *padding)
{
    V2(ReceiveMessageRequest) *receive = make_receive(&r, "one", "g", 1);

    receive->long_polling_timeout = make_duration(&r, 15000);
    receive->group->resource_namespace = (char *)(uintptr_t)padding;
    ask_start(&r, poll, "ReceiveMessage", &receive->base, NULL, 20000);
    compute_fixture_run_ms(&r, 500);
    cr_assert(!poll->is_done, "%d %s", poll->grpc_code, poll->text);
}

Test(grpc_tenant, clients)
{
    compute_fixture_config(&r);
    r.config.client_limit = 4;
    compute_fixture_open(&r, 1);
    cr_assert_eq(heartbeat_of("a"), 20000);
    cr_assert_eq(heartbeat_of("b"), 20000);
    cr_assert_eq(heartbeat_of("c"), 42900);
    cr_assert_str_eq(asked_message(&asked, 0),
        "too many clients: instance \"default\" has half of this node's client-limit of 4; "
        "the rest is kept for other instances");
    ask_start(&r, &asked, "ReceiveMessage", &make_receive(&r, "one", "g", 1)->base,
        &(struct caller){ .client_id = "c" }, 3000);
    ask_wait(&asked);
    cr_assert_eq(asked_code(&asked, 0), 42900);
    cr_assert_eq(heartbeat_of("a"), 20000, "who is there stays");
    cr_assert_eq(heartbeat(&other), 20000);
    compute_fixture_run_ms(&r, 130000); /* all were silent */
    cr_assert_eq(heartbeat_of("c"), 20000);
    delete_other();
    cr_assert_eq(heartbeat_of("d"), 20000);
    cr_assert_eq(heartbeat_of("e"), 20000);
    cr_assert_eq(heartbeat_of("f"), 20000);
    cr_assert_eq(heartbeat_of("g"), 42900);
    cr_assert_not_null(strstr(asked_message(&asked, 0), "too many clients on this node"));
    compute_fixture_close(&r);
}

static uint64_t grouped_count, last_group;

static void on_group(struct env_stream *stream, uint64_t group)
{
    cr_assert_not_null(stream);
    grouped_count++;
    last_group = group;
}

static void watch_groups(void)
{
    static struct env_ops ops;

    ops = *r.node->env->ops;
    ops.stream_group = on_group;
    r.node->env->ops = &ops;
}

Test(grpc_tenant, a_connection_is_read_in_the_time_of_its_instance)
{
    compute_fixture_config(&r);
    compute_fixture_open(&r, 1);
    compute_fixture_run_ms(&r, 100);
    compute_fixture_disconnect(&r);
    watch_groups();
    compute_fixture_connect(&r, NULL);
    compute_fixture_run_ms(&r, 100);
    cr_assert(grouped_count == 1 && last_group == 0, "nobody's, and not that of other nodes");
    cr_assert_eq(heartbeat(&other), 20000);
    cr_assert_eq(heartbeat(&other), 20000);
    cr_assert(
        grouped_count == 2 && last_group == compute_read_group((struct instance_id){ 2 }, false));
    compute_fixture_close(&r);
}

Test(grpc_tenant, an_instance_that_is_alone_is_not_read_with_storage)
{
    compute_fixture_config(&r);
    compute_fixture_open(&r, 1);
    delete_other();
    watch_groups();
    cr_assert_eq(heartbeat(NULL), 20000);
    cr_assert_eq(grouped_count, 1);
    compute_fixture_close(&r);
}

Test(grpc_tenant, requests_at_once)
{
    static struct asked polls[5];

    compute_fixture_config(&r);
    compute_fixture_open(&r, 1);
    r.node->broker.request_limit = 6;
    for (unsigned i = 0; i < 3; i++)
        park(&polls[i], "");
    cr_assert_eq(heartbeat(NULL), EXHAUSTED);
    cr_assert_not_null(strstr(asked.text, "limit on requests at once of 6"), "%s", asked.text);
    cr_assert_eq(heartbeat(&other), 20000);
    ask_wait(&polls[0]);
    cr_assert_eq(heartbeat(NULL), 20000, "what has ended makes space");
    delete_other();
    park(&polls[3], "");
    park(&polls[4], "");
    cr_assert_eq(heartbeat(NULL), 20000);
    compute_fixture_close(&r);
}

Test(grpc_tenant, what_a_client_cannot_do_without_goes_on_beyond_the_half)
{
    static struct asked polls[4], streams[3];
    V2(NotifyClientTerminationRequest) goodbye = V2_INIT(NOTIFY_CLIENT_TERMINATION_REQUEST);

    compute_fixture_config(&r);
    compute_fixture_open(&r, 1);
    r.node->broker.request_limit = 8;
    for (unsigned i = 0; i < 4; i++)
        park(&polls[i], "");
    cr_assert_eq(heartbeat(NULL), EXHAUSTED);
    ask_start(&r, &asked, "ReceiveMessage", &make_receive(&r, "one", "g", 1)->base,
        &(struct caller){ .language = "GO" }, 3000);
    ask_wait(&asked);
    cr_assert_eq(asked_code(&asked, 0), 42900, "after which Go waits");
    ask_start(&r, &asked, "NotifyClientTermination", &goodbye.base,
        &(struct caller){ .client_id = "gone" }, 3000);
    ask_wait(&asked);
    cr_assert_eq(asked_code(&asked, 0), 20000);
    for (unsigned i = 0; i < 3; i++) {
        ask_stream(&r, &streams[i], "Telemetry", NULL);
        compute_fixture_run_ms(&r, 100);
        cr_assert_eq(streams[i].is_done, i == 2, "stream %u", i);
    }
    cr_assert_eq(heartbeat(&other), 20000);
    compute_fixture_close(&r);
}

Test(grpc_tenant, request_bytes)
{
    static struct asked polls[3];
    static char padding[200 << 10];

    memset(padding, 'p', sizeof(padding) - 1);
    compute_fixture_config(&r);
    r.config.request_bytes = MIB(1);
    compute_fixture_open(&r, 1);
    park(&polls[0], padding);
    park(&polls[1], padding);
    cr_assert_eq(heartbeat(NULL), 20000);
    park(&polls[2], padding);
    cr_assert_eq(heartbeat(NULL), EXHAUSTED);
    cr_assert_not_null(strstr(asked.text, "request-bytes of 1048576"), "%s", asked.text);
    cr_assert_eq(heartbeat(&other), 20000);
    delete_other();
    cr_assert_eq(heartbeat(NULL), 20000);
    compute_fixture_close(&r);
}

Test(grpc_tenant, connections)
{
    static struct asked stream;

    compute_fixture_config(&r);
    r.config.connection_limit = 5;
    compute_fixture_open(&r, 1);
    ask_stream(&r, &stream, "Telemetry", NULL); /* the first is never idle */
    compute_fixture_connect(&r, NULL);
    cr_assert_eq(heartbeat(NULL), 20000);
    compute_fixture_connect(&r, NULL);
    cr_assert_eq(heartbeat(NULL), EXHAUSTED);
    cr_assert_not_null(strstr(asked.text, "connection-limit of 5"), "%s", asked.text);
    fixture_run(&r.fixture, &r.is_closed); /* it does not keep its place */
    compute_fixture_connect(&r, NULL);
    cr_assert_eq(heartbeat(&other), 20000);

    compute_fixture_run_ms(&r, 11000);
    compute_fixture_connect(&r, NULL);
    cr_assert_eq(heartbeat(NULL), 20000, "its own idle one makes space");
    compute_fixture_run_ms(&r, 100);
    cr_assert(!stream.is_done);
    cr_assert_eq(grpc_server_session_count(r.node->gateway->server), 3);
    compute_fixture_connect(&r, NULL);
    cr_assert_eq(heartbeat(NULL), EXHAUSTED, "the idle one of another instance stays");
    fixture_run(&r.fixture, &r.is_closed);
    delete_other();
    compute_fixture_connect(&r, NULL);
    cr_assert_eq(heartbeat(NULL), 20000);
    compute_fixture_close(&r);
}
