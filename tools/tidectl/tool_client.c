/* Client of the public port; see tool_client.h. */
#include "tools/tidectl/tool_client.h"

#include <string.h>
#include <unistd.h>

#include "base/text.h"
#include "net/hmac.h"
#include "net/json.h"
#include "net/grpc/grpc.h"
#include "net/tls_context.h"
#include "tools/tidectl/tool_context.h"
#include "tools/tidectl/tool_limit.h"

#define SERVICE                "/apache.rocketmq.v2.MessagingService/"
#define ID_EPOCH_MS            1609459200000u /* 2021-01-01 */
#define CLIENT_ARENA_BYTES     (64u << 20)
#define GRPC_DEADLINE_EXCEEDED 4
#define GRPC_UNAVAILABLE       14

struct tool_client {
    struct tool *tool;
    struct tool_client_config config;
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

static int config_read(const char *path, struct tool_client_config *out)
{
    const char *ca = json_get_text(out->file, "ca", "");
    const char *slash = strrchr(path, '/');

    out->endpoint = json_get_text(out->file, "endpoint", "");
    out->access_key = json_get_text(out->file, "accessKey", "");
    out->secret_key = json_get_text(out->file, "secretKey", "");
    out->topic = json_get_text(out->file, "topic", "demo");
    out->group = json_get_text(out->file, "group", "demo-group");
    if (out->endpoint[0] == 0)
        return tool_fail(TOOL_FAILED, path, NULL, "the field \"endpoint\" is missing");
    if (!json_get_bool(out->file, "tls", true))
        return TOOL_DONE;
    if (ca[0] == 0)
        return tool_fail(
            TOOL_FAILED, path, NULL, "TLS is enabled, but the field \"ca\" is missing");
    if (ca[0] == '/' || slash == NULL)
        (void)text_copy(out->ca, sizeof(out->ca), bytes_from_text(ca));
    else
        (void)text_format(out->ca, sizeof(out->ca), "%.*s%s", (int)(slash + 1 - path), path, ca);
    return TOOL_DONE;
}

int tool_client_load(struct tool *tool, const char *path, struct tool_client_config *out)
{
    struct tool_context context;
    char error[JSON_ERROR_BYTES] = "";

    memset(out, 0, sizeof(*out));
    if (path == NULL) {
        int code = tool_context_client(tool, &context);

        if (code != TOOL_DONE)
            return code;
        path = context.client;
    }
    if (path[0] == 0)
        return tool_fail(TOOL_USAGE, "message",
            "start a local cluster with `tidectl dev up --detach`, or use --client FILE",
            "no cluster is selected: %s/client.json does not exist", tool_dir(tool));
    enum status status = tool_file_json(tool, path, &out->file, error);
    if (error[0] != 0)
        return tool_fail(TOOL_FAILED, path, NULL, "%s", error);
    if (status != STATUS_OK)
        return tool_fail(tool_exit_of(status), path,
            "`tidectl dev up` writes this file; for another cluster, write it with endpoint, "
            "accessKey, secretKey and ca",
            "%s", status_text(status));
    return config_read(path, out);
}

/* ---- connection ------------------------------------------------------------------------------ */

static void on_open(struct grpc_client *grpc, void *context)
{
    struct tool_client *client = (struct tool_client *)context;

    (void)grpc;
    client->is_open = true;
    tool_wake(client->tool);
}

static void on_close(struct grpc_client *grpc, enum status reason, void *context)
{
    struct tool_client *client = (struct tool_client *)context;

    (void)grpc;
    client->is_closed = true;
    client->close_reason = reason;
    tool_wake(client->tool);
}

static int load_ca(struct tool_client *client, bool is_quiet)
{
    struct tool *tool = client->tool;
    struct tls_context_options options = { .wants_h2 = true };
    char error[256] = "";
    char *text = NULL;
    size_t text_bytes = 0;
    enum status status = tool_file_load(tool, client->config.ca, &text, &text_bytes);

    if (status == STATUS_OK) {
        options.ca_pem = bytes_make(text, text_bytes);
        status = tls_context_create(tool->env, &options, &client->tls, error);
    }
    mem_free(tool->mem, text);
    if (status == STATUS_OK)
        return TOOL_DONE;
    return is_quiet ? TOOL_FAILED
                    : tool_fail(TOOL_FAILED, client->config.ca, NULL, "%s",
                          error[0] != 0 ? error : status_text(status));
}

static void client_free(struct tool_client *client)
{
    if (client->tls != NULL)
        tls_context_destroy(client->tls);
    arena_deinit(&client->arena);
    mem_free(client->tool->mem, client);
}

int tool_client_open(struct tool *tool, const struct tool_client_config *config,
    uint64_t deadline_ns, bool is_quiet, struct tool_client **out)
{
    struct tool_client *client = (struct tool_client *)mem_alloc(tool->mem, sizeof(*client));
    struct grpc_client_options options = {
        .env = tool->env, .on_open = on_open, .on_close = on_close, .context = client
    };
    int code = TOOL_DONE;

    client->tool = tool;
    client->config = *config;
    arena_init(&client->arena, tool->mem, CLIENT_ARENA_BYTES);
    env_secret(tool->env, client->machine, sizeof(client->machine));
    (void)text_format(client->client_id, sizeof(client->client_id), "tidectl@%d@0@%llx",
        (int)getpid(), (unsigned long long)env_random(tool->env));
    if (text_parse_address(bytes_from_text(config->endpoint), options.address.host,
            sizeof(options.address.host), &options.address.port) != STATUS_OK)
        code = tool_fail(
            TOOL_FAILED, "client.json", NULL, "%s is not a valid endpoint", config->endpoint);
    if (code == TOOL_DONE && config->ca[0] != 0)
        code = load_ca(client, is_quiet);
    if (code != TOOL_DONE) {
        client_free(client);
        return code;
    }
    options.tls = client->tls;
    client->grpc = grpc_client_open(&options);
    while (!client->is_open && !client->is_closed && tool_wait(tool, deadline_ns))
        ;
    if (client->is_open && !client->is_closed) {
        *out = client;
        return TOOL_DONE;
    }
    enum status reason = client->is_closed ? client->close_reason : STATUS_TIMEOUT;
    char why[256];
    const char *refusal = client->tls == NULL ? "" : tls_context_refusal(client->tls);
    (void)text_copy(
        why, sizeof(why), bytes_from_text(refusal[0] != 0 ? refusal : status_text(reason)));
    tool_client_close(client);
    if (is_quiet)
        return TOOL_UNREACHABLE;
    return tool_fail(TOOL_UNREACHABLE, config->endpoint,
        "check that the cluster is running; for a local one, use `tidectl dev status`",
        "the endpoint cannot be reached: %s", why);
}

void tool_client_close(struct tool_client *client)
{
    if (!client->is_closed)
        grpc_client_close(client->grpc);
    while (!client->is_closed)
        (void)tool_wait(client->tool, 0);
    client_free(client);
}

/* ---- ids and signatures ---------------------------------------------------------------------- */

void tool_client_sign(struct mem *mem, const char *access_key, const char *secret_key,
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

void tool_client_id_format(
    const uint8_t machine[6], uint16_t process, uint32_t seconds, uint32_t sequence, char *out)
{
    char hex[13];

    text_hex(machine, 6, true, hex);
    (void)text_format(
        out, TOOL_MESSAGE_ID_BYTES, "01%s%04X%08X%08X", hex, process, seconds, sequence);
}

void tool_client_message_id(struct tool_client *client, char *out)
{
    uint64_t seconds = (env_wall_ms(client->tool->env) - ID_EPOCH_MS) / 1000u;

    tool_client_id_format(
        client->machine, (uint16_t)getpid(), (uint32_t)seconds, client->sequence++, out);
}

/* ---- calls ----------------------------------------------------------------------------------- */

static void call_on_message(struct grpc_client_call *grpc, struct bytes message, void *context)
{
    struct tool_client_call *call = (struct tool_client_call *)context;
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
    struct tool_client_call *call = (struct tool_client_call *)context;
    struct tool_client *client = call->client;

    (void)grpc;
    call->status = status_of_grpc(code);
    (void)text_copy(call->text, sizeof(call->text), text);
    call->is_over = true;
    if (call->on_end != NULL)
        call->on_end(call);
    else
        tool_wake(client->tool);
}

bool tool_client_start(struct tool_client *client, struct tool_client_call *call)
{
    struct tool *tool = client->tool;
    char date[TEXT_TIME_BYTES], authorization[512], path[128], request_id[40];
    size_t size_bytes = grpc_packed_bytes(call->request);
    void *message = mem_alloc(tool->mem, size_bytes + 1);

    text_time(env_wall_ms(tool->env), date);
    tool_client_sign(tool->mem, client->config.access_key, client->config.secret_key, date,
        authorization, sizeof(authorization));
    (void)text_format(path, sizeof(path), SERVICE "%s", call->method);
    (void)text_format(request_id, sizeof(request_id), "%016llx%016llx",
        (unsigned long long)env_random(tool->env), (unsigned long long)env_random(tool->env));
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
        .timeout_ms = tool_limit_call_ms(tool, call->timeout_ms),
        .on_message = call_on_message,
        .on_end = call_on_end,
        .context = call };
    call->client = client;
    call->is_over = false;
    call->status = STATUS_UNAVAILABLE;
    call->text[0] = 0;
    bool is_started = !client->is_closed && grpc_client_start(client->grpc, &request) != NULL;
    mem_free(tool->mem, message);
    return is_started;
}

void tool_client_run(struct tool_client *client, struct tool_client_call *call)
{
    if (!tool_client_start(client, call)) {
        (void)text_copy(call->text, sizeof(call->text), BYTES_LITERAL("the connection was lost"));
        return;
    }
    while (!call->is_over)
        (void)tool_wait(client->tool, 0); /* the call has a deadline of its own */
}
