/* A workload for `instructions`: from the bytes of a SendMessage request to its record in the open
 * block. A producer speaks gRPC to a simulated cluster, one message a request as the official
 * clients do. Counted is what the compute node does inside grpc_op_on_message(), without
 * access_authenticate(): protobuf, the gateway's checks and conversion, the way to the shard, and
 * its core. HTTP/2 comes before that; compression, storage and the answer come in later turns. */
#include <stdio.h>

#include "base/assert.h"
#include "base/text.h"
#include "cluster-tests/perf/instructions_cluster.h"
#include "cluster-tests/sim/harness/sim_client.h"
#include "compute/compute_node.h"
#include "net/hmac.h"
#include "net/grpc/grpc.h"

#define MESSAGE_COUNT  2048u /* `instructions` divides by it */
#define BODY_BYTES     1024u
#define OPEN_COUNT     32u /* requests on their way */
#define PROPERTY_COUNT 3u
#define DATE           "20260101T000000Z"
#define SHARD_COUNT    4u
#define QUEUE_COUNT    8u
#define GROUP_COUNT    0u
#define SETTLE_MS      3000u
#define TEXT(literal)  ((char *)(uintptr_t)(literal))

struct bench {
    struct sim_world world;
    struct sim_operator admin;
    struct grpc_client *client;
    char authorization[256];
    uint8_t body[BODY_BYTES];
    uint32_t started_count;
};

static size_t request_pack(struct bench *bench, uint32_t number, uint8_t *out)
{
    static const char *const texts[PROPERTY_COUNT][2] = { { "region", "eu-central" },
        { "source", "checkout-service" }, { "schema", "order.v3" } };
    V2(Message__UserPropertiesEntry) entries[PROPERTY_COUNT], *properties[PROPERTY_COUNT];
    V2(Resource) topic = V2_INIT(RESOURCE);
    V2(SystemProperties) system = V2_INIT(SYSTEM_PROPERTIES);
    V2(Message) message = V2_INIT(MESSAGE), *messages[] = { &message };
    V2(SendMessageRequest) request = V2_INIT(SEND_MESSAGE_REQUEST);
    Google__Protobuf__Timestamp born = GOOGLE__PROTOBUF__TIMESTAMP__INIT;
    char id[35], name[16], *keys[] = { TEXT("order-4711"), TEXT("customer-815") };

    for (uint32_t i = 0; i < PROPERTY_COUNT; i++) {
        entries[i] = (V2(Message__UserPropertiesEntry))V2_INIT(MESSAGE__USER_PROPERTIES_ENTRY);
        entries[i].key = TEXT(texts[i][0]);
        entries[i].value = TEXT(texts[i][1]);
        properties[i] = &entries[i];
    }
    (void)text_format(id, sizeof(id), "01A1B2C3D4E5F6%020X", number);
    topic.name = TEXT(sim_operator_topic(0, name));
    born.seconds = 1790000000;
    system.message_id = id;
    system.has_tag_case = V2_ENUM(SYSTEM_PROPERTIES__HAS_TAG_TAG);
    system.tag = TEXT("created");
    system.n_keys = ARRAY_COUNT(keys);
    system.keys = keys;
    system.born_host = TEXT("checkout-7d9f8b6c5-x2k4q");
    system.born_timestamp = &born;
    system.message_type = V2_ENUM(MESSAGE_TYPE__NORMAL);
    system.body_encoding = V2_ENUM(ENCODING__IDENTITY);
    message.topic = &topic;
    message.system_properties = &system;
    message.n_user_properties = PROPERTY_COUNT;
    message.user_properties = properties;
    message.body = (ProtobufCBinaryData){ BODY_BYTES, bench->body };
    request.n_messages = 1;
    request.messages = messages;
    grpc_pack(&request.base, out);
    return grpc_packed_bytes(&request.base);
}

static void send_next(struct bench *bench);

/* The node's own count says at the end whether all were stored. */
static void send_on_message(
    UNUSED struct grpc_client_call *call, UNUSED struct bytes message, UNUSED void *context)
{
}

static void send_on_end(
    UNUSED struct grpc_client_call *call, int code, UNUSED struct bytes text, void *context)
{
    ASSERT(code == 0);
    send_next((struct bench *)context);
}

static void send_next(struct bench *bench)
{
    uint8_t packed[2 * BODY_BYTES];
    const struct h2_header metadata[] = {
        { BYTES_LITERAL("x-mq-client-id"), BYTES_LITERAL("checkout-7d9f8b6c5-x2k4q@1@0@1m2n3b4v") },
        { BYTES_LITERAL("x-mq-date-time"), BYTES_LITERAL(DATE) },
        { BYTES_LITERAL("authorization"), bytes_from_text(bench->authorization) },
    };

    if (bench->started_count == MESSAGE_COUNT)
        return;
    const struct grpc_client_request request = {
        .path = "/apache.rocketmq.v2.MessagingService/SendMessage",
        .metadata = metadata,
        .metadata_count = ARRAY_COUNT(metadata),
        .message = bytes_make(packed, request_pack(bench, bench->started_count++, packed)),
        .timeout_ms = SETTLE_MS,
        .on_message = send_on_message,
        .on_end = send_on_end,
        .context = bench
    };
    struct grpc_client_call *call = grpc_client_start(bench->client, &request);
    ASSERT(call != NULL);
}

static void client_on_open(UNUSED struct grpc_client *client, void *context)
{
    for (uint32_t i = 0; i < OPEN_COUNT; i++)
        send_next((struct bench *)context);
}

static void client_on_close(
    UNUSED struct grpc_client *client, UNUSED enum status reason, UNUSED void *context)
{
}

static void client_open(struct bench *bench)
{
    struct env *env = bench->world.machine_env[0];
    struct hmac_key *key = hmac_key_create(env->mem, HMAC_SHA1, BYTES_LITERAL(SIM_SECRET_KEY));
    uint8_t mac[HMAC_SHA1];
    char hex[2 * HMAC_SHA1 + 1];

    hmac_sign(key, BYTES_LITERAL(DATE), mac);
    hmac_key_destroy(key);
    text_hex(mac, sizeof(mac), true, hex);
    (void)text_format(bench->authorization, sizeof(bench->authorization),
        "MQv2-HMAC-SHA1 Credential=" SIM_ACCESS_KEY ", SignedHeaders=x-mq-date-time, Signature=%s",
        hex);
    bench->client = grpc_client_open(&(struct grpc_client_options){ .env = env,
        .address = { .host = "c1", .port = 8081 },
        .on_open = client_on_open,
        .on_close = client_on_close,
        .context = bench });
}

int main(void)
{
    static struct bench bench;
    struct prng prng;

    prng_init(&prng, 1);
    prng_fill(&prng, bench.body, BODY_BYTES);
    if (!instructions_start(&bench.world, &bench.admin, SHARD_COUNT, QUEUE_COUNT, GROUP_COUNT))
        return 1;
    instructions_run_ms(&bench.world, SETTLE_MS);
    client_open(&bench);
    instructions_run_ms(&bench.world, SETTLE_MS);
    uint64_t sent_count =
        sim_world_node(&bench.world, SIM_COMPUTE, 1)->compute->metrics.send_message_count;
    bool is_whole = sent_count == MESSAGE_COUNT && env_sim_log_errors(bench.world.sim) == 0;

    (void)printf("%llu messages sent\n", (unsigned long long)sent_count);
    grpc_client_close(bench.client);
    instructions_run_ms(&bench.world, SETTLE_MS);
    sim_operator_close(&bench.admin);
    sim_world_destroy(&bench.world);
    return is_whole ? 0 : 1;
}
