/* SendMessage calls; the headers vary as an SDK's do (date, signature, request id). */
#include <apache/rocketmq/v2/service.pb-c.h>

#include "base/assert.h"
#include "base/text.h"
#include "net/grpc/grpc_client.h"
#include "net/hmac.h"
#include "net/grpc/grpc.h"
#include "tools/tidebench/bench_load.h"

#define CALL_LIMIT_MS 20000

/* The date has whole seconds, so that a second's calls carry one signature. */
static void sign(struct bench_signer *signer)
{
    uint64_t now_ms = env_wall_ms(signer->env);
    uint8_t mac[HMAC_SHA1];
    char hex[2 * HMAC_SHA1 + 1];

    if (signer->signed_s == now_ms / 1000)
        return;
    signer->signed_s = now_ms / 1000;
    text_time(signer->signed_s * 1000, signer->date);
    hmac_sign(signer->key, bytes_from_text(signer->date), mac);
    text_hex(mac, sizeof(mac), true, hex);
    (void)text_format(signer->authorization, sizeof(signer->authorization),
        "MQv2-HMAC-SHA1 Credential=%s, SignedHeaders=x-mq-date-time, Signature=%s",
        signer->access_key, hex);
}

struct grpc_client_call *bench_grpc_start(struct bench_signer *signer, struct grpc_client *grpc,
    const char *client_id, struct grpc_client_request request)
{
    uint8_t random[16];
    char request_id[2 * sizeof(random) + 1];

    sign(signer);
    for (size_t i = 0; i < sizeof(random); i += 8) {
        uint64_t drawn = env_random(signer->env);

        memcpy(random + i, &drawn, sizeof(drawn));
    }
    text_hex(random, sizeof(random), false, request_id);
    const struct h2_header metadata[] = {
        { BYTES_LITERAL("x-mq-language"), bytes_from_text(signer->language) },
        { BYTES_LITERAL("x-mq-protocol"), BYTES_LITERAL("v2") },
        { BYTES_LITERAL("x-mq-client-version"), BYTES_LITERAL("5.0.0") },
        { BYTES_LITERAL("x-mq-client-id"), bytes_from_text(client_id) },
        { BYTES_LITERAL("x-mq-request-id"), bytes_from_text(request_id) },
        { BYTES_LITERAL("x-mq-date-time"), bytes_from_text(signer->date) },
        { BYTES_LITERAL("authorization"), bytes_from_text(signer->authorization) },
    };
    request.metadata = metadata;
    request.metadata_count = ARRAY_COUNT(metadata);
    return grpc_client_start(grpc, &request);
}

static void on_message(struct grpc_client_call *grpc, struct bytes message, void *context)
{
    struct bench_call *call = (struct bench_call *)context;
    struct arena *arena = &call->connection->load->arena;
    ProtobufCMessage *decoded = NULL;

    (void)grpc;
    arena_reset(arena);
    enum status status = grpc_unpack(call->method->answer, arena, message, &decoded);
    call->method->on_message(call, status == STATUS_OK ? decoded : NULL);
}

static void on_end(struct grpc_client_call *grpc, int code, struct bytes text, void *context)
{
    struct bench_call *call = (struct bench_call *)context;

    (void)grpc;
    call->method->on_end(call, code, text);
}

static bool call_start(struct grpc_client *grpc, struct bench_call *call,
    const struct bench_method *method, struct bytes message)
{
    struct bench_load *load = call->connection->load;
    char client_id[32] = "bench@1@0@load";

    /* Each has a group of its own then. As one client they would share its limit of polls. */
    if (load->config->topics != 0 && load->options.kind == BENCH_RECEIVE)
        (void)text_format(
            client_id, sizeof(client_id), "bench@1@%u@load", (unsigned)call->connection->number);
    const struct grpc_client_request request = { .path = method->path,
        .message = message,
        .timeout_ms = method->timeout_ms,
        .on_message = on_message,
        .on_end = on_end,
        .context = call };

    call->method = method;
    return bench_grpc_start(&load->signer, grpc, client_id, request) != NULL;
}

bool bench_grpc_call(struct grpc_client *grpc, struct bench_call *call,
    const struct bench_method *method, const ProtobufCMessage *request)
{
    struct arena *arena = &call->connection->load->arena;
    size_t size_bytes = grpc_packed_bytes(request);

    arena_reset(arena);
    void *packed = arena_alloc(arena, size_bytes);
    ASSERT(packed != NULL); /* a batch of handles at most */
    grpc_pack(request, packed);
    return call_start(grpc, call, method, bytes_make(packed, size_bytes));
}

static uint64_t due_ms(const struct bench_load *load)
{
    const struct bench_config *config = load->config;
    struct env *env = load->options.env;

    return (config->due_at_ms != 0 ? config->due_at_ms : env_wall_ms(env)) + config->delay_ms +
           (config->spread_ms == 0 ? 0 : env_random(env) % config->spread_ms);
}

bool bench_grpc_send(struct grpc_client *grpc, struct bench_call *call,
    const struct bench_method *method, uint32_t body, uint64_t sequence)
{
    struct bench_corpus *corpus = &call->connection->load->corpus;

    bench_corpus_stamp(corpus, body, sequence);
    for (uint32_t i = 0; corpus->has_births && i < corpus->batch; i++)
        bench_corpus_born(corpus, body, i, bench_born_ms(call));
    for (uint32_t i = 0; corpus->is_delayed && i < corpus->batch; i++)
        bench_corpus_due(corpus, body, i, due_ms(call->connection->load));
    return call_start(
        grpc, call, method, bytes_make(corpus->requests[body], corpus->request_bytes[body]));
}

int bench_grpc_sent_code(const void *message, struct bytes *text)
{
    const Apache__Rocketmq__V2__SendMessageResponse *answer =
        (const Apache__Rocketmq__V2__SendMessageResponse *)message;

    if (answer == NULL || answer->status == NULL)
        return 0;
    *text = bytes_from_text(answer->status->message);
    return (int)answer->status->code;
}

static void on_sent(struct bench_call *call, const void *message)
{
    struct bytes text = BYTES_NONE;
    int code = bench_grpc_sent_code(message, &text);

    call->is_good = code == BENCH_CODE_OK;
    if (!call->is_good)
        bench_load_fail(call->connection->load, text, code);
}

static void on_send_end(struct bench_call *call, int code, struct bytes text)
{
    if (code != 0) {
        call->is_good = false;
        bench_load_fail(call->connection->load, text, code);
    }
    bench_load_on_answer(call, code == 0);
}

static const struct bench_method sending = { BENCH_SERVICE "SendMessage", CALL_LIMIT_MS,
    &apache__rocketmq__v2__send_message_response__descriptor, on_sent, on_send_end };

static bool grpc_start(struct bench_call *call, uint32_t body)
{
    struct bench_load *load = call->connection->load;

    call->message_count = (uint32_t)load->config->batch;
    return bench_grpc_send(
        (struct grpc_client *)call->connection->link, call, &sending, body, load->sequence);
}

static void on_open(struct grpc_client *client, void *context)
{
    (void)client;
    bench_load_on_open((struct bench_connection *)context);
}

static void on_close(struct grpc_client *client, enum status reason, void *context)
{
    (void)client;
    bench_load_on_closed((struct bench_connection *)context, reason);
}

void *bench_grpc_open(struct bench_connection *connection)
{
    const struct bench_load_options *options = &connection->load->options;
    const struct grpc_client_options to = { .env = options->env,
        .address = options->address,
        .tls = options->tls,
        .on_open = on_open,
        .on_close = on_close,
        .context = connection };

    return grpc_client_open(&to);
}

void bench_grpc_close(struct bench_connection *connection)
{
    grpc_client_close((struct grpc_client *)connection->link);
}

const struct bench_protocol bench_grpc = { bench_grpc_open, grpc_start, bench_grpc_close };
