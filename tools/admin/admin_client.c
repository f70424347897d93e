/* Client of the public port; see admin_client.h. */
#include "tools/admin/admin_client.h"

#include <apache/rocketmq/v2/service.pb-c.h>
#include <string.h>
#include <unistd.h>

#include "base/text.h"
#include "net/grpc/grpc.h"
#include "net/hmac.h"
#include "net/json.h"
#include "net/tls_context.h"
#include "tools/admin/admin_context.h"
#include "tools/admin/admin_file.h"
#include "tools/admin/admin_limit.h"

#define SERVICE                "/apache.rocketmq.v2.MessagingService/"
#define ID_EPOCH_MS            1609459200000u /* 2021-01-01 */
#define CLIENT_ARENA_BYTES     (64u << 20)
#define GRPC_DEADLINE_EXCEEDED 4
#define GRPC_UNAVAILABLE       14

struct admin_client {
    struct admin *admin;
    struct admin_client_config config;
    struct grpc_client *grpc;
    struct tls_context *tls;
    struct arena arena;
    bool is_open, is_closed;
    enum status close_reason;
    char client_id[96];
    uint8_t machine[6];
    uint32_t sequence;
};

/* ---- configuration --------------------------------------------------------------------------- */

static int config_read(struct admin *admin, const char *path, struct admin_client_config *out)
{
    const char *ca = json_get_text(out->file, "ca", "");
    const char *slash = strrchr(path, '/');

    out->endpoint = json_get_text(out->file, "endpoint", "");
    out->access_key = json_get_text(out->file, "accessKey", "");
    out->secret_key = json_get_text(out->file, "secretKey", "");
    out->topic = json_get_text(out->file, "topic", "demo");
    out->group = json_get_text(out->file, "group", "demo-group");
    if (out->endpoint[0] == 0)
        return admin_fail(admin, ADMIN_FAILED, path, NULL, "the field \"endpoint\" is missing");
    if (!json_get_bool(out->file, "tls", true))
        return ADMIN_DONE;
    if (ca[0] == 0)
        return admin_fail(
            admin, ADMIN_FAILED, path, NULL, "TLS is enabled, but the field \"ca\" is missing");
    if (ca[0] == '/' || slash == NULL)
        (void)text_copy(out->ca, sizeof(out->ca), bytes_from_text(ca));
    else
        (void)text_format(out->ca, sizeof(out->ca), "%.*s%s", (int)(slash + 1 - path), path, ca);
    return ADMIN_DONE;
}

int admin_client_load(struct admin *admin, const char *path, struct admin_client_config *out)
{
    const char *hint = "`tidectl dev up` writes this file; for another cluster, write it with "
                       "endpoint, accessKey, secretKey and ca";
    struct admin_context context;
    char error[JSON_ERROR_BYTES] = "";

    memset(out, 0, sizeof(*out));
    if (path == NULL) {
        int code = admin_context_client(admin, &context);

        if (code != ADMIN_DONE)
            return code;
        path = context.client;
        if (admin_context_can_save(&context))
            hint = admin_context_client_remedy(&context);
    }
    if (path[0] == 0)
        return admin_fail(admin, ADMIN_USAGE, "message",
            "start a local cluster with `tidectl dev up --detach`, or use --client FILE",
            "no cluster is selected: %s/client.json does not exist", admin_dir(admin));
    enum status status = admin_file_json(admin, path, &out->file, error);
    if (error[0] != 0)
        return admin_fail(admin, ADMIN_FAILED, path, NULL, "%s", error);
    if (status != STATUS_OK)
        return admin_fail(admin, admin_code_of(status), path, hint, "%s", status_text(status));
    return config_read(admin, path, out);
}

/* ---- connection ------------------------------------------------------------------------------ */

static void on_open(struct grpc_client *grpc, void *context)
{
    struct admin_client *client = (struct admin_client *)context;

    (void)grpc;
    client->is_open = true;
    admin_wake(client->admin);
}

static void on_close(struct grpc_client *grpc, enum status reason, void *context)
{
    struct admin_client *client = (struct admin_client *)context;

    (void)grpc;
    client->is_closed = true;
    client->close_reason = reason;
    admin_wake(client->admin);
}

static int load_ca(struct admin_client *client, bool is_quiet)
{
    struct admin *admin = client->admin;
    struct tls_context_options options = { .wants_h2 = true };
    char error[256] = "";
    char *text = NULL;
    size_t text_bytes = 0;
    enum status status = admin_file_load(admin, client->config.ca, &text, &text_bytes);

    if (status == STATUS_OK) {
        options.ca_pem = bytes_make(text, text_bytes);
        status = tls_context_create(admin->env, &options, &client->tls, error);
    }
    mem_free(admin->mem, text);
    if (status == STATUS_OK)
        return ADMIN_DONE;
    return is_quiet ? ADMIN_FAILED
                    : admin_fail(client->admin, ADMIN_FAILED, client->config.ca, NULL, "%s",
                          error[0] != 0 ? error : status_text(status));
}

static void client_free(struct admin_client *client)
{
    if (client->tls != NULL)
        tls_context_destroy(client->tls);
    arena_deinit(&client->arena);
    mem_free(client->admin->mem, client);
}

int admin_client_open(struct admin *admin, const struct admin_client_config *config,
    uint64_t deadline_ns, bool is_quiet, struct admin_client **out)
{
    struct admin_client *client = (struct admin_client *)mem_alloc(admin->mem, sizeof(*client));
    struct grpc_client_options options = {
        .env = admin->env, .on_open = on_open, .on_close = on_close, .context = client
    };
    int code = ADMIN_DONE;

    client->admin = admin;
    client->config = *config;
    arena_init(&client->arena, admin->mem, CLIENT_ARENA_BYTES);
    env_secret(admin->env, client->machine, sizeof(client->machine));
    (void)text_format(client->client_id, sizeof(client->client_id), "tidectl@%d@0@%llx",
        (int)getpid(), (unsigned long long)env_random(admin->env));
    if (text_parse_address(bytes_from_text(config->endpoint), options.address.host,
            sizeof(options.address.host), &options.address.port) != STATUS_OK)
        code = admin_fail(admin, ADMIN_FAILED, "client.json", NULL, "%s is not a valid endpoint",
            config->endpoint);
    if (code == ADMIN_DONE && config->ca[0] != 0)
        code = load_ca(client, is_quiet);
    if (code != ADMIN_DONE) {
        client_free(client);
        return code;
    }
    options.tls = client->tls;
    client->grpc = grpc_client_open(&options);
    while (!client->is_open && !client->is_closed && admin_wait(admin, deadline_ns))
        ;
    if (client->is_open && !client->is_closed) {
        *out = client;
        return ADMIN_DONE;
    }
    enum status reason = client->is_closed ? client->close_reason : STATUS_TIMEOUT;
    char why[256];
    const char *refusal = client->tls == NULL ? "" : tls_context_refusal(client->tls);
    (void)text_copy(
        why, sizeof(why), bytes_from_text(refusal[0] != 0 ? refusal : status_text(reason)));
    admin_client_close(client);
    if (is_quiet)
        return ADMIN_UNREACHABLE;
    return admin_fail(admin, ADMIN_UNREACHABLE, config->endpoint,
        "check that the cluster is running; for a local one, use `tidectl dev status`",
        "the endpoint cannot be reached: %s", why);
}

void admin_client_close(struct admin_client *client)
{
    if (!client->is_closed)
        grpc_client_close(client->grpc);
    while (!client->is_closed)
        (void)admin_wait(client->admin, 0);
    client_free(client);
}

/* ---- ids and signatures ---------------------------------------------------------------------- */

void admin_client_sign(struct mem *mem, const char *access_key, const char *secret_key,
    const char *date, char *out, size_t out_bytes)
{
    struct hmac_key *key = hmac_key_create(mem, HMAC_SHA1, bytes_from_text(secret_key));
    uint8_t mac[HMAC_SHA1];
    char hex[2 * HMAC_SHA1 + 1];

    hmac_sign(key, bytes_from_text(date), mac);
    hmac_key_destroy(key);
    text_hex(mac, sizeof(mac), true, hex);
    (void)text_format(out, out_bytes,
        "MQv2-HMAC-SHA1 Credential=%s, SignedHeaders=x-mq-date-time, Signature=%s", access_key,
        hex);
}

void admin_client_id_format(
    const uint8_t machine[6], uint16_t process, uint32_t seconds, uint32_t sequence, char *out)
{
    char hex[13];

    text_hex(machine, 6, true, hex);
    (void)text_format(
        out, ADMIN_MESSAGE_ID_BYTES, "01%s%04X%08X%08X", hex, process, seconds, sequence);
}

void admin_client_message_id(struct admin_client *client, char *out)
{
    uint64_t seconds = (env_wall_ms(client->admin->env) - ID_EPOCH_MS) / 1000u;

    admin_client_id_format(
        client->machine, (uint16_t)getpid(), (uint32_t)seconds, client->sequence++, out);
}

/* ---- calls ----------------------------------------------------------------------------------- */

static void call_on_message(struct grpc_client_call *grpc, struct bytes message, void *context)
{
    struct admin_client_call *call = (struct admin_client_call *)context;
    struct ProtobufCMessage *decoded;

    (void)grpc;
    arena_reset(&call->client->arena);
    if (grpc_unpack(call->answer, &call->client->arena, message, &decoded) == STATUS_OK)
        call->on_message(call->context, decoded);
}

static enum status status_of_grpc(int code)
{
    if (code == 0)
        return STATUS_OK;
    if (code == GRPC_DEADLINE_EXCEEDED)
        return STATUS_TIMEOUT;
    if (code == GRPC_UNAVAILABLE)
        return STATUS_DISCONNECTED; /* it was sent: nobody knows */
    return STATUS_UNSUPPORTED;
}

static void call_on_end(struct grpc_client_call *grpc, int code, struct bytes text, void *context)
{
    struct admin_client_call *call = (struct admin_client_call *)context;
    struct admin_client *client = call->client;

    (void)grpc;
    call->status = status_of_grpc(code);
    (void)text_copy(call->text, sizeof(call->text), text);
    call->is_over = true;
    if (call->on_end != NULL)
        call->on_end(call);
    else
        admin_wake(client->admin);
}

bool admin_client_start(struct admin_client *client, struct admin_client_call *call)
{
    struct admin *admin = client->admin;
    char date[TEXT_TIME_BYTES], authorization[512], path[128], request_id[40];
    size_t size_bytes = grpc_packed_bytes(call->request);
    void *message = mem_alloc(admin->mem, size_bytes + 1);

    text_time(env_wall_ms(admin->env), date);
    admin_client_sign(admin->mem, client->config.access_key, client->config.secret_key, date,
        authorization, sizeof(authorization));
    (void)text_format(path, sizeof(path), SERVICE "%s", call->method);
    (void)text_format(request_id, sizeof(request_id), "%016llx%016llx",
        (unsigned long long)env_random(admin->env), (unsigned long long)env_random(admin->env));
    const struct h2_header metadata[] = {
        { BYTES_LITERAL("x-mq-language"), BYTES_LITERAL("C") },
        { BYTES_LITERAL("x-mq-protocol"), BYTES_LITERAL("v2") },
        { BYTES_LITERAL("x-mq-client-version"), BYTES_LITERAL("5.0.5") },
        { BYTES_LITERAL("x-mq-client-id"), bytes_from_text(client->client_id) },
        { BYTES_LITERAL("x-mq-request-id"), bytes_from_text(request_id) },
        { BYTES_LITERAL("x-mq-date-time"), bytes_from_text(date) },
        { BYTES_LITERAL("authorization"), bytes_from_text(authorization) },
    };

    grpc_pack(call->request, message);
    struct grpc_client_request request = { .path = path,
        .metadata = metadata,
        .metadata_count = ARRAY_COUNT(metadata),
        .message = bytes_make(message, size_bytes),
        .timeout_ms = admin_limit_call_ms(admin, call->timeout_ms),
        .on_message = call_on_message,
        .on_end = call_on_end,
        .context = call };
    call->client = client;
    call->is_over = false;
    call->status = STATUS_UNAVAILABLE;
    call->text[0] = 0;
    bool is_started = !client->is_closed && grpc_client_start(client->grpc, &request) != NULL;
    mem_free(admin->mem, message);
    return is_started;
}

void admin_client_run(struct admin_client *client, struct admin_client_call *call)
{
    if (!admin_client_start(client, call)) {
        (void)text_copy(call->text, sizeof(call->text), BYTES_LITERAL("the connection was lost"));
        return;
    }
    while (!call->is_over)
        (void)admin_wait(client->admin, 0); /* the call has a deadline of its own */
}

enum admin_code admin_client_code(int code)
{
    if (code == CODE_OK)
        return ADMIN_DONE;
    if (code / 100 == 401 || code / 100 == 403 || code / 100 == 402)
        return ADMIN_DENIED;
    if (code / 100 == 404)
        return ADMIN_NOT_FOUND;
    if (code / 100 == 429)
        return ADMIN_REFUSED;
    if (code / 100 == 504 || code == 40800 || code == 50002)
        return ADMIN_UNCERTAIN;
    if (code / 10000 == 4)
        return ADMIN_USAGE;
    return ADMIN_FAILED;
}

/* ---- route ----------------------------------------------------------------------------------- */

struct routing {
    int code;
    admin_client_queue_cb on_queue;
    void *context;
    char *text;
};

static void on_route(void *context, const void *message)
{
    struct routing *routing = (struct routing *)context;
    const Apache__Rocketmq__V2__QueryRouteResponse *answer =
        (const Apache__Rocketmq__V2__QueryRouteResponse *)message;

    if (answer->status == NULL)
        return;
    routing->code = (int)answer->status->code;
    (void)text_copy(routing->text, 256, bytes_from_text(answer->status->message));
    for (size_t i = 0; routing->on_queue != NULL && i < answer->n_message_queues; i++)
        routing->on_queue(routing->context, answer->message_queues[i]);
}

enum admin_code admin_client_route(struct admin_client *client, const char *topic,
    uint64_t timeout_ms, admin_client_queue_cb on_queue, void *context, char *text)
{
    Apache__Rocketmq__V2__QueryRouteRequest request =
        APACHE__ROCKETMQ__V2__QUERY_ROUTE_REQUEST__INIT;
    Apache__Rocketmq__V2__Resource resource = APACHE__ROCKETMQ__V2__RESOURCE__INIT;
    Apache__Rocketmq__V2__Endpoints endpoints = APACHE__ROCKETMQ__V2__ENDPOINTS__INIT;
    Apache__Rocketmq__V2__Address address = APACHE__ROCKETMQ__V2__ADDRESS__INIT;
    Apache__Rocketmq__V2__Address *addresses[] = { &address };
    struct routing routing = { .on_queue = on_queue, .context = context, .text = text };
    struct admin_client_call call = { .method = "QueryRoute",
        .request = &request.base,
        .timeout_ms = timeout_ms,
        .answer = &apache__rocketmq__v2__query_route_response__descriptor,
        .on_message = on_route,
        .context = &routing };
    char host[] = "127.0.0.1";

    resource.name = (char *)(uintptr_t)topic;
    address.host = host;
    address.port = 80;
    endpoints.scheme = APACHE__ROCKETMQ__V2__ADDRESS_SCHEME__IPv4;
    endpoints.n_addresses = 1;
    endpoints.addresses = addresses;
    request.topic = &resource;
    request.endpoints = &endpoints;
    text[0] = 0;
    admin_client_run(client, &call);
    if (call.status != STATUS_OK || routing.code == 0) {
        (void)text_format(
            text, 256, "%s", call.text[0] != 0 ? call.text : "the server did not respond");
        return ADMIN_UNREACHABLE;
    }
    return admin_client_code(routing.code);
}
