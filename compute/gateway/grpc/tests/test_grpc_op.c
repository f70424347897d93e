/* Who asks, and what is not a request. Goal: every SDK's way to sign is taken, nothing else is;
 * what cannot be read is refused in gRPC's words. */
#include <criterion/criterion.h>
#include <stdio.h>

#include "base/text.h"
#include "compute/ownership.h"
#include "compute/tests/compute_fixture.h"

static struct compute_fixture r;
static struct asked asked;

static void open_fixture(void)
{
    compute_fixture_config(&r);
    compute_fixture_open(&r, 1);
}

static int route_code(const struct caller *caller)
{
    V2(QueryRouteRequest) request = V2_INIT(QUERY_ROUTE_REQUEST);

    request.topic = make_resource(&r, "orders");
    ask_start(&r, &asked, "QueryRoute", &request.base, caller, 3000);
    ask_wait(&asked);
    cr_assert_eq(asked.grpc_code, 0);
    return asked_code(&asked, 0);
}

Test(grpc_op, credentials, .init = open_fixture)
{
    static const struct {
        struct caller caller;
        int code;
    } cases[] = {
        { { .client_id = "java" }, 20000 },
        { { .client_id = "go", .scope = "//Rocketmq", .is_lower = true }, 20000 },
        { { .client_id = "cpp", .scope = "/cn-hangzhou/RocketMQ" }, 20000 },
        { { .client_id = "rust",
              .is_lower = true,
              .date_time = "2026-11-25T03:26:18.123456+08:00" },
            20000 },
        { { .access_key = "AK2", .secret_key = "SK2" }, 40402 }, /* another instance's user */
        { { .secret_key = "wrong" }, 40100 },
        { { .access_key = "nobody" }, 40100 },
        { { .access_key = "OFF" }, 40100 },
        { { .is_unsigned = true }, 40100 },
        { { .has_no_date = true }, 40100 },
        { { .authorization = "MQv2-HMAC-SHA1 Credential=AK" }, 40100 },
        { { .authorization = "garbage" }, 40100 },
        { { .authorization = "MQv2-HMAC-SHA1 Credential=, SignedHeaders=x, Signature=" }, 40100 },
        { { .has_no_id = true }, 40017 },
        { { .client_id = "" }, 40017 },
    };

    for (unsigned i = 0; i < ARRAY_COUNT(cases); i++)
        cr_assert_eq(route_code(&cases[i].caller), cases[i].code, "case %u: %s", i,
            asked_message(&asked, 0));
    static char long_id[300];
    memset(long_id, 'i', 256);
    cr_assert_eq(route_code(&(struct caller){ .client_id = long_id }), 40017);
    compute_fixture_close(&r);
}

/* An unknown key is confirmed at the leader once; a known one with a wrong secret is not. */
Test(grpc_op, unknown_keys_are_confirmed, .init = open_fixture)
{
    unsigned before = fake_meta.barrier_count;

    cr_assert_eq(route_code(&(struct caller){ .secret_key = "wrong" }), 40100);
    cr_assert_eq(fake_meta.barrier_count, before);
    cr_assert_eq(route_code(&(struct caller){ .access_key = "nobody" }), 40100);
    cr_assert_eq(fake_meta.barrier_count, before + 1);
    fake_meta.is_silent = true;
    compute_fixture_run_ms(&r, 200);
    cr_assert_eq(route_code(&(struct caller){ .access_key = "nobody" }), 50001);
    compute_fixture_close(&r);
}

Test(grpc_op, insecure_and_clear_text)
{
    compute_fixture_config(&r); /* its client is on the same machine */
    r.config.insecure = true;
    (void)text_copy(r.config.listen, sizeof(r.config.listen), BYTES_LITERAL("127.0.0.1:8081"));
    compute_fixture_make(&r, 1);
    compute_fixture_run_ms(&r, 50);
    struct env *elsewhere = r.fixture.client;
    r.fixture.client = r.fixture.env;
    (void)text_copy(r.address.host, sizeof(r.address.host), BYTES_LITERAL("127.0.0.1"));
    compute_fixture_connect(&r, NULL);
    cr_assert_eq(route_code(&(struct caller){ .is_unsigned = true }), 20000);
    cr_assert_eq(route_code(NULL), 20000);
    /* The topic is `default`'s, and this is another instance's user. */
    cr_assert_eq(route_code(&(struct caller){ .access_key = "AK2", .secret_key = "SK2" }), 40402);
    compute_fixture_disconnect(&r);
    r.fixture.client = elsewhere;
    compute_fixture_close(&r);

    compute_fixture_config(&r);
    r.config.allow_clear = false; /* and the client is not on loopback */
    compute_fixture_open(&r, 1);
    cr_assert_eq(route_code(NULL), 40100);
    cr_assert_not_null(strstr(asked_message(&asked, 0), "allow-clear"));
    compute_fixture_disconnect(&r);
    compute_fixture_connect(&r, r.client_tls);
    cr_assert_eq(route_code(NULL), 20000);
    compute_fixture_close(&r);
}

/* Nobody waits on with what was taken away; who still has it is not disturbed. */
Test(grpc_op, waiting_calls_end_with_their_user, .init = open_fixture)
{
    static struct asked polls[2], streams[2], pulled;
    static const struct caller callers[] = { { .client_id = "leaver" },
        { .access_key = "AK4", .secret_key = "SK4", .client_id = "stays" } };
    struct meta_row user = { .table = META_TABLE_USER,
        .user = { .id = { 4 },
            .instance = { 1 },
            .access_key = BYTES_LITERAL("AK4"),
            .secret_key = BYTES_LITERAL("SK4"),
            .enabled = true } };
    V2(PullMessageRequest) pull = V2_INIT(PULL_MESSAGE_REQUEST);
    V2(MessageQueue) queue = V2_INIT(MESSAGE_QUEUE);
    V2(Broker) broker = V2_INIT(BROKER);

    fake_meta_put(&user);
    compute_fixture_run_ms(&r, 50);
    broker.name = (char *)(uintptr_t) "default-s1";
    queue.topic = make_resource(&r, "one");
    queue.broker = &broker;
    pull.group = make_resource(&r, "g");
    pull.message_queue = &queue;
    pull.long_polling_timeout = make_duration(&r, 15000);
    V2(ReceiveMessageRequest) *receive = make_receive(&r, "one", "g", 1);
    receive->long_polling_timeout = make_duration(&r, 15000);
    for (unsigned i = 0; i < 2; i++) {
        ask_start(&r, &polls[i], "ReceiveMessage", &receive->base, &callers[i], 20000);
        ask_stream(&r, &streams[i], "Telemetry", &callers[i]);
    }
    ask_start(&r, &pulled, "PullMessage", &pull.base, &callers[0], 20000);
    compute_fixture_run_ms(&r, 1000);
    cr_assert(!polls[0].is_done);
    cr_assert(!pulled.is_done);
    cr_assert(!streams[0].is_done);
    fake_meta_put(&user); /* a change that changes nothing */
    user.user.id.value = 1;
    user.user.access_key = BYTES_LITERAL("AK");
    user.deleted = true;
    fake_meta_put(&user);
    compute_fixture_run_ms(&r, 200);
    struct asked *ended[] = { &polls[0], &pulled, &streams[0] };
    for (unsigned i = 0; i < ARRAY_COUNT(ended); i++) {
        cr_assert(ended[i]->is_done, "call %u goes on", i);
        cr_assert_eq(asked_code(ended[i], 0), 40100, "call %u", i);
        cr_assert_not_null(strstr(asked_message(ended[i], 0), "deleted"));
    }
    cr_assert(!polls[1].is_done);
    cr_assert(!streams[1].is_done);
    /* The message goes to who may have it. */
    V2(Message) *message = make_message(&r, "one", "for those who stay");
    ask_start(&r, &asked, "SendMessage", &make_send(&r, message)->base, &callers[1], 3000);
    ask_wait(&asked);
    cr_assert_eq(asked_code(&asked, 0), 20000);
    ask_wait(&polls[1]);
    cr_assert_eq(asked_code(&polls[1], 0), 20000);
    compute_fixture_close(&r);
}

/* A rotated secret: the old signature stops working as soon as the row is here. */
Test(grpc_op, rotated_secret, .init = open_fixture)
{
    const struct meta_row row = { .table = META_TABLE_USER,
        .user = { .id = { 1 },
            .instance = { 1 },
            .access_key = BYTES_LITERAL("AK"),
            .secret_key = BYTES_LITERAL("SK-new"),
            .enabled = true } };

    cr_assert_eq(route_code(NULL), 20000);
    fake_meta_put(&row);
    compute_fixture_run_ms(&r, 50);
    cr_assert_eq(route_code(NULL), 40100);
    cr_assert_eq(route_code(&(struct caller){ .secret_key = "SK-new" }), 20000);
    compute_fixture_close(&r);
}

Test(grpc_op, what_is_no_request, .init = open_fixture)
{
    static const char *const rpcs[] = { "SendMessage", "ReceiveMessage", "AckMessage",
        "ChangeInvisibleDuration", "QueryRoute", "QueryAssignment", "PullMessage", "UpdateOffset",
        "GetOffset", "QueryOffset", "ForwardMessageToDeadLetterQueue", "EndTransaction",
        "SyncLiteSubscription", "Heartbeat", "NotifyClientTermination" };
    static const char *const unbuilt[] = { "Nonsense" };
    V2(Resource) garbage = V2_INIT(RESOURCE); /* {2: "..."}: no submessage */

    garbage.resource_namespace = (char *)(uintptr_t) "\x0f\x0f\x0f";
    garbage.name = (char *)(uintptr_t) "\x0f\x0f\x0f\x0f";
    for (unsigned i = 0; i < ARRAY_COUNT(rpcs); i++) {
        ask_start(&r, &asked, rpcs[i], &garbage.base, NULL, 3000);
        ask_wait(&asked);
        cr_assert_eq(asked.grpc_code, 3, "%s: %d", rpcs[i], asked.grpc_code);
    }
    V2(Resource) empty = V2_INIT(RESOURCE);
    /* An empty request is one without anything; the last two are then those of a producer. */
    for (unsigned i = 0; i < ARRAY_COUNT(rpcs) - 2; i++) {
        ask_start(&r, &asked, rpcs[i], &empty.base, NULL, 3000);
        ask_wait(&asked);
        cr_assert_eq(asked.grpc_code, 0, "%s: %d", rpcs[i], asked.grpc_code);
        cr_assert(asked_code(&asked, 0) >= 40000 && asked_code(&asked, 0) < 41000, "%s", rpcs[i]);
    }
    for (unsigned i = 0; i < ARRAY_COUNT(unbuilt); i++) {
        ask_start(&r, &asked, unbuilt[i], &empty.base, NULL, 3000);
        ask_wait(&asked);
        cr_assert_eq(asked.grpc_code, 12, "%s: %d", unbuilt[i], asked.grpc_code);
    }
    compute_fixture_close(&r);
}

static void delete_default(void)
{
    struct meta_row row = { .table = META_TABLE_INSTANCE,
        .deleted = true,
        .instance = { .id = { 1 }, .name = BYTES_LITERAL("default") } };

    fake_meta_put(&row);
    row = (struct meta_row){ .table = META_TABLE_USER,
        .deleted = true,
        .user = { .id = { 1 }, .instance = { 1 }, .access_key = BYTES_LITERAL("AK") } };
    fake_meta_put(&row);
    for (uint64_t id = 11; id < 11 + CR_SHARDS; id++) {
        row = (struct meta_row){
            .table = META_TABLE_SHARD, .deleted = true, .shard = { .id = { id }, .instance = { 1 } }
        };
        fake_meta_put(&row);
    }
}

/* A push consumer of Go would ask again 20 ms later, for as long as it runs. */
Test(grpc_op, consumers_of_a_deleted_instance_are_answered_slowly, .init = open_fixture)
{
    static const struct {
        const char *language;
        uint64_t timeout_ms, least_ms, most_ms;
    } cases[] = { { "GO", 20000, 900, 1200 }, { "RUST", 20000, 900, 1200 }, { "GO", 500, 0, 499 },
        { "JAVA", 20000, 0, 200 } };
    char id[200] = ""; /* three times: as large as Go's sixteen headers */

    memset(id, 'x', sizeof(id) - 1);
    id[0] = '/';
    delete_default();
    compute_fixture_run_ms(&r, 500);
    for (unsigned i = 0; i < ARRAY_COUNT(cases); i++) {
        uint64_t began_ms = compute_fixture_now_ms(&r);

        ask_start(&r, &asked, "ReceiveMessage", &make_receive(&r, "one", "g", 1)->base,
            &(struct caller){
                .language = cases[i].language, .client_id = id, .scope = id, .version = id },
            cases[i].timeout_ms);
        ask_wait(&asked);
        uint64_t took_ms = compute_fixture_now_ms(&r) - began_ms;
        cr_expect_eq(asked_code(&asked, 0), 40100, "case %u", i);
        cr_expect(took_ms >= cases[i].least_ms && took_ms <= cases[i].most_ms, "case %u: %lu ms", i,
            took_ms);
    }
    ask_start(&r, &asked, "ReceiveMessage", &make_receive(&r, "one", "g", 1)->base,
        &(struct caller){ .language = "GO" }, 20000);
    compute_fixture_run_ms(&r, 300);
    compute_fixture_close(&r); /* while one is held */
}

/* Who waits and who asks next hear why; the node keeps nothing of it, and all of the other one. */
Test(grpc_op, a_deleted_instance, .init = open_fixture)
{
    static struct asked poll, streams[2];
    static const struct caller other = { .access_key = "AK2", .secret_key = "SK2" };
    V2(ReceiveMessageRequest) *receive = make_receive(&r, "one", "g", 1);

    receive->long_polling_timeout = make_duration(&r, 15000);
    ask_start(&r, &poll, "ReceiveMessage", &receive->base, NULL, 20000);
    ask_stream(&r, &streams[0], "Telemetry", &(struct caller){ .language = "CPP" });
    ask_stream(&r, &streams[1], "Telemetry", &other);
    compute_fixture_run_ms(&r, 500);
    cr_assert_eq(session_count(r.node->sessions), 1);
    delete_default();
    compute_fixture_run_ms(&r, 500);
    cr_assert(poll.is_done);
    cr_assert_eq(asked_code(&poll, 0), 40100);
    cr_assert_str_eq(asked_message(&poll, 0), "instance \"default\" was deleted");
    cr_assert(streams[0].is_done);
    cr_assert(!streams[1].is_done);
    cr_assert_eq(route_code(NULL), 40100);
    cr_assert_not_null(strstr(asked_message(&asked, 0), "instance of this client was deleted"));
    cr_assert_eq(session_count(r.node->sessions), 0);
    cr_assert_eq(ownership_count(r.node->ownership), 1);
    cr_assert_eq(route_code(&other), 40402);
    compute_fixture_close(&r);
}
