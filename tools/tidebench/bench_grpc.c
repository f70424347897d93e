/* SendMessage calls; the headers vary as an SDK's do (date, signature, request id). */
#include <apache/rocketmq/v2/service.pb-c.h>

#include "base/arena.h"
#include "base/text.h"
#include "net/grpc_client.h"
#include "net/hmac.h"
#include "net/grpc.h"
#include "tools/tidebench/bench_private.h"

#define SEND_PATH     "/apache.rocketmq.v2.MessagingService/SendMessage"
#define CALL_LIMIT_MS 20000

int bench_grpc_sent_code(struct bench_load *load, struct bytes message, struct bytes *text)
{
    ProtobufCMessage *decoded = NULL;

    arena_reset(load->arena);
    if (grpc_unpack(&apache__rocketmq__v2__send_message_response__descriptor, load->arena, message,
            &decoded) != STATUS_OK)
        return 0;
    const Apache__Rocketmq__V2__SendMessageResponse *answer =
        (const Apache__Rocketmq__V2__SendMessageResponse *)decoded;
    if (answer->status == NULL)
        return 0;
    *text = bytes_from_text(answer->status->message);
    return (int)answer->status->code;
}

static void on_message(struct grpc_client_call *grpc, struct bytes message, void *context)
{
    struct bench_call *call = (struct bench_call *)context;
    struct bytes text = BYTES_NONE;
    int code = bench_grpc_sent_code(call->connection->load, message, &text);

    (void)grpc;
    call->is_good = code == BENCH_CODE_OK;
    if (!call->is_good)
        bench_load_fail(call->connection->load, text, code);
}

static void on_end(struct grpc_client_call *grpc, int code, struct bytes text, void *context)
{
    struct bench_call *call = (struct bench_call *)context;

    (void)grpc;
    if (code != 0) {
        call->is_good = false;
        bench_load_fail(call->connection->load, text, code);
    }
    bench_load_on_answer(call, code == 0);
}

/* The date has whole seconds, so that a second's calls carry one signature. */
static void sign(struct bench_load *load)
{
    uint64_t now_ms = env_wall_ms(load->options.env);
    uint8_t mac[HMAC_SHA1];
    char hex[2 * HMAC_SHA1 + 1];

    if (load->signed_s == now_ms / 1000)
        return;
    load->signed_s = now_ms / 1000;
    text_time(load->signed_s * 1000, load->date);
    hmac_sign(load->key, bytes_from_text(load->date), mac);
    text_hex(mac, sizeof(mac), true, hex);
    (void)text_format(load->authorization, sizeof(load->authorization),
        "MQv2-HMAC-SHA1 Credential=%s, SignedHeaders=x-mq-date-time, Signature=%s",
        load->options.access_key, hex);
}

bool bench_grpc_call(struct grpc_client *grpc, struct bench_call *call, const char *path,
    struct bytes message, uint64_t timeout_ms,
    void (*message_cb)(struct grpc_client_call *grpc, struct bytes message, void *context),
    void (*end_cb)(struct grpc_client_call *grpc, int code, struct bytes text, void *context))
{
    struct bench_load *load = call->connection->load;
    uint8_t random[16];
    char request_id[2 * sizeof(random) + 1];

    sign(load);
    for (size_t i = 0; i < sizeof(random); i += 8) {
        uint64_t drawn = env_random(load->options.env);

        memcpy(random + i, &drawn, sizeof(drawn));
    }
    text_hex(random, sizeof(random), false, request_id);
    const struct h2_header metadata[] = {
        { BYTES_LITERAL("x-mq-language"), BYTES_LITERAL("C") },
        { BYTES_LITERAL("x-mq-protocol"), BYTES_LITERAL("v2") },
        { BYTES_LITERAL("x-mq-client-version"), BYTES_LITERAL("5.0.0") },
        { BYTES_LITERAL("x-mq-client-id"), BYTES_LITERAL("bench@1@0@load") },
        { BYTES_LITERAL("x-mq-request-id"), bytes_from_text(request_id) },
        { BYTES_LITERAL("x-mq-date-time"), bytes_from_text(load->date) },
        { BYTES_LITERAL("authorization"), bytes_from_text(load->authorization) },
    };
    const struct grpc_client_request request = { .path = path,
        .metadata = metadata,
        .metadata_count = ARRAY_COUNT(metadata),
        .message = message,
        .timeout_ms = timeout_ms,
        .on_message = message_cb,
        .on_end = end_cb,
        .context = call };

    return grpc_client_start(grpc, &request) != NULL;
}

bool bench_grpc_send(struct grpc_client *grpc, struct bench_call *call, uint32_t body,
    uint64_t sequence, uint64_t timeout_ms,
    void (*message_cb)(struct grpc_client_call *grpc, struct bytes message, void *context),
    void (*end_cb)(struct grpc_client_call *grpc, int code, struct bytes text, void *context))
{
    struct bench_corpus *corpus = &call->connection->load->corpus;

    bench_corpus_stamp(corpus, body, sequence);
    return bench_grpc_call(grpc, call, SEND_PATH,
        bytes_make(corpus->requests[body], corpus->request_bytes[body]), timeout_ms, message_cb,
        end_cb);
}

static bool grpc_start(struct bench_call *call, uint32_t body)
{
    struct bench_load *load = call->connection->load;

    call->message_count = load->options.batch;
    return bench_grpc_send((struct grpc_client *)call->connection->link, call, body, load->sequence,
        CALL_LIMIT_MS, on_message, on_end);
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
