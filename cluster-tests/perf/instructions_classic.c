/* A workload for `instructions`: a client of the classic protocol sends messages to one queue of a
 * simulated cluster, and then pulls them. Its requests are signed and have JSON headers, like those
 * of the Java client.
 *
 * A send is counted from its frame to its record in the open block, plus its answer. A pull is
 * counted from its decoded request to its answer. Compression and storage are not counted. */
#include <stdio.h>

#include "base/assert.h"
#include "base/text.h"
#include "cluster-tests/perf/instructions_cluster.h"
#include "cluster-tests/sim/harness/sim_client.h"
#include "compute/compute_node.h"
#include "net/conn.h"
#include "net/hmac.h"
#include "net/remoting/core/remoting_frame.h"

#define MESSAGE_COUNT 1024u /* `instructions` divides by it */
#define BODY_BYTES    1024u
#define OPEN_COUNT    32u /* sends in flight */
#define INPUT_BYTES   (128u << 10)
#define CODE_SEND     310
#define CODE_PULL     11
#define SHARD_COUNT   1u
#define QUEUE_COUNT   1u
#define GROUP_COUNT   1u
#define SETTLE_MS     2000u

struct bench {
    struct sim_world world;
    struct sim_operator admin;
    struct env *env;
    struct env_req connect;
    struct env_stream *stream;
    struct conn *conn;
    struct hmac_key *key;
    char topic[16];
    uint32_t started_count, sent_count, pulled_count;
    size_t input_bytes;
    uint8_t body[BODY_BYTES], input[INPUT_BYTES];
};

static void put_text(struct remoting_out *request, const char *key, const char *value)
{
    remoting_out_put(request, key, bytes_from_text(value));
}

/* Precondition: the fields are in the order of their keys, in which they are signed. */
static void sign_and_write(struct bench *bench, struct remoting_out *request)
{
    uint8_t space[2048], digest[HMAC_SHA1];
    struct writer out = writer_make(space, sizeof(space));
    char signature[32] = "";

    for (uint32_t i = 0; i < request->field_count; i++)
        writer_bytes(&out, request->fields[i].value);
    hmac_sign_pair(bench->key, writer_slice(&out), request->body, digest);
    ASSERT(text_base64_url(bytes_make(digest, sizeof(digest)), signature, sizeof(signature)) ==
           STATUS_OK);
    for (char *at = signature; *at != 0; at++)
        *at = (char)(*at == '-' ? '+' : *at == '_' ? '/' : *at);
    signature[strlen(signature)] = '=';
    put_text(request, "Signature", signature);
    out = writer_make(space, sizeof(space));
    remoting_frame_encode_head(&out, request, (int32_t)bench->started_count, 0, false);
    ASSERT(!out.failed);
    conn_write(bench->conn, writer_slice(&out));
    conn_write(bench->conn, request->body);
}

static void send_next(struct bench *bench)
{
    struct remoting_out request;
    char properties[256];

    (void)text_format(properties, sizeof(properties),
        "KEYS\001order-4711 customer-815\002UNIQ_KEY\0017F00000100002A9F%016X\002WAIT\001true\002"
        "TAGS\001created\002region\001eu-central\002source\001checkout-service\002",
        bench->started_count++);
    remoting_out_init(&request, CODE_SEND);
    put_text(&request, "AccessKey", SIM_ACCESS_KEY);
    put_text(&request, "a", "checkout");
    put_text(&request, "b", bench->topic);
    put_text(&request, "c", "TBW102");
    put_text(&request, "d", "4");
    put_text(&request, "e", "0");
    put_text(&request, "f", "0");
    put_text(&request, "g", "1790000000000");
    put_text(&request, "h", "0");
    put_text(&request, "i", properties);
    put_text(&request, "j", "0");
    put_text(&request, "k", "false");
    put_text(&request, "m", "false");
    request.body = bytes_make(bench->body, BODY_BYTES);
    sign_and_write(bench, &request);
}

static void pull_next(struct bench *bench)
{
    struct remoting_out request;
    char group[16];

    remoting_out_init(&request, CODE_PULL);
    put_text(&request, "AccessKey", SIM_ACCESS_KEY);
    remoting_out_put_number(&request, "commitOffset", bench->pulled_count);
    put_text(&request, "consumerGroup", sim_operator_group(0, group));
    put_text(&request, "expressionType", "TAG");
    put_text(&request, "maxMsgNums", "32");
    put_text(&request, "queueId", "0");
    remoting_out_put_number(&request, "queueOffset", bench->pulled_count);
    put_text(&request, "subscription", "*");
    put_text(&request, "sysFlag", "5"); /* It commits, and has its own filter. */
    put_text(&request, "topic", bench->topic);
    sign_and_write(bench, &request);
}

static void on_answer(struct bench *bench, const struct remoting_frame *answer)
{
    if (answer->code != REMOTING_SUCCESS)
        (void)fprintf(stderr, "%.*s\n", (int)answer->remark.size_bytes, answer->remark.base);
    ASSERT(answer->code == REMOTING_SUCCESS);
    if (bench->sent_count < MESSAGE_COUNT)
        bench->sent_count++;
    else
        bench->pulled_count = (uint32_t)remoting_frame_number(answer, "nextBeginOffset", 0);
    if (bench->started_count < MESSAGE_COUNT)
        send_next(bench);
    else if (bench->sent_count == MESSAGE_COUNT && bench->pulled_count < MESSAGE_COUNT)
        pull_next(bench);
}

static void on_data(UNUSED struct conn *conn, struct bytes data, void *context)
{
    struct bench *bench = (struct bench *)context;
    struct remoting_prefix prefix;
    struct remoting_frame answer;
    struct arena arena;

    ASSERT(data.size_bytes <= INPUT_BYTES - bench->input_bytes);
    memcpy(bench->input + bench->input_bytes, data.base, data.size_bytes);
    bench->input_bytes += data.size_bytes;
    arena_init(&arena, bench->env->mem, INPUT_BYTES);
    while (
        remoting_frame_prefix(bytes_make(bench->input, bench->input_bytes), &prefix) == STATUS_OK &&
        prefix.frame_bytes <= bench->input_bytes) {
        ASSERT(
            remoting_frame_decode(bench->input, prefix.frame_bytes, &arena, &answer) == STATUS_OK);
        on_answer(bench, &answer);
        bench->input_bytes -= prefix.frame_bytes;
        memmove(bench->input, bench->input + prefix.frame_bytes, bench->input_bytes);
    }
    arena_deinit(&arena);
}

static void on_close(UNUSED struct conn *conn, UNUSED enum status reason, UNUSED void *context)
{
}

static void on_connected(struct env_req *req)
{
    static const struct conn_handlers handlers = { .on_data = on_data, .on_close = on_close };
    struct bench *bench = CONTAINER_OF(req, struct bench, connect);

    ASSERT(req->status == STATUS_OK);
    bench->conn = conn_create(&(struct conn_options){
        .env = bench->env, .stream = bench->stream, .handlers = &handlers, .context = bench });
    for (uint32_t i = 0; i < OPEN_COUNT; i++)
        send_next(bench);
}

int main(void)
{
    static struct bench bench;
    static const struct env_address address = { .host = "c1", .port = 8081 };
    struct prng prng;

    prng_init(&prng, 1);
    prng_fill(&prng, bench.body, BODY_BYTES);
    if (!instructions_start(&bench.world, &bench.admin, SHARD_COUNT, QUEUE_COUNT, GROUP_COUNT))
        return 1;
    instructions_run_ms(&bench.world, SETTLE_MS);
    (void)sim_operator_topic(0, bench.topic);
    bench.env = bench.world.machine_env[0];
    bench.key = hmac_key_create(bench.env->mem, HMAC_SHA1, BYTES_LITERAL(SIM_SECRET_KEY));
    env_connect(bench.env, &bench.connect, &address, &bench.stream, on_connected);
    instructions_run_ms(&bench.world, SETTLE_MS);
    bool is_whole = bench.pulled_count == MESSAGE_COUNT && env_sim_log_errors(bench.world.sim) == 0;

    (void)printf("%u messages sent, %u pulled\n", bench.sent_count, bench.pulled_count);
    hmac_key_destroy(bench.key);
    conn_close(bench.conn, 0);
    instructions_run_ms(&bench.world, SETTLE_MS);
    sim_operator_close(&bench.admin);
    sim_world_destroy(&bench.world);
    return is_whole ? 0 : 1;
}
