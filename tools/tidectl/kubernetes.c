/* See kubernetes.h. */
#include "tools/tidectl/kubernetes.h"

#include "base/text.h"
#include "net/json.h"
#include "net/tls_context.h"

#define NAME_BYTES_LONGEST 253
#define HEAD_BYTES         512 /* of a request, beside its names and its token */
#define STATUS_PREFIX      "HTTP/1.1 "
#define STATUS_DIGITS      3

enum account_file { ACCOUNT_TOKEN, ACCOUNT_CA, ACCOUNT_NAMESPACE, ACCOUNT_FILES };

struct exchange {
    struct tool *tool;
    struct bytes request; /* borrowed */
    struct env_req connect;
    struct conn *conn; /* NULL: closed */
    enum status status;
    uint8_t answer[sizeof(STATUS_PREFIX) - 1 + STATUS_DIGITS];
    size_t answer_bytes;
};

bool kubernetes_name_is_good(struct bytes name)
{
    for (size_t i = 0; i < name.size_bytes; i++) {
        uint8_t c = name.base[i];

        if (!(c >= 'a' && c <= 'z') && !(c >= '0' && c <= '9') &&
            (i == 0 || (c != '-' && c != '.')))
            return false;
    }
    return name.size_bytes > 0 && name.size_bytes <= NAME_BYTES_LONGEST;
}

/* ---- one request ----------------------------------------------------------------------------- */

static void on_connect(struct env_req *req)
{
    tool_wake(CONTAINER_OF(req, struct exchange, connect)->tool);
}

static void on_secured(struct conn *conn, void *context)
{
    conn_write(conn, ((struct exchange *)context)->request);
}

static void on_data(struct conn *conn, struct bytes data, void *context)
{
    struct exchange *exchange = (struct exchange *)context;
    size_t taken = u64_min(data.size_bytes, sizeof(exchange->answer) - exchange->answer_bytes);

    memcpy(exchange->answer + exchange->answer_bytes, data.base, taken);
    exchange->answer_bytes += taken;
    if (taken > 0 && exchange->answer_bytes == sizeof(exchange->answer))
        conn_close(conn, 0);
}

static void on_close(struct conn *conn, enum status reason, void *context)
{
    struct exchange *exchange = (struct exchange *)context;

    (void)conn;
    exchange->conn = NULL;
    exchange->status = reason;
    tool_wake(exchange->tool);
}

static const struct conn_handlers handlers = {
    .on_secured = on_secured, .on_data = on_data, .on_close = on_close
};

/* OK: an answer came, with the status of HTTP in `out`. */
static enum status exchange_run(struct tool *tool, const struct env_address *address,
    struct tls_context *tls, struct bytes request, uint64_t *out)
{
    const size_t prefix_bytes = sizeof(STATUS_PREFIX) - 1;
    struct exchange exchange = { .tool = tool, .request = request };
    struct env_stream *stream = NULL;

    env_connect(tool->env, &exchange.connect, address, &stream, on_connect);
    (void)tool_wait(tool, 0); /* it gives each address up by itself */
    TRY(exchange.connect.status);
    exchange.conn = conn_create(&(struct conn_options){ .env = tool->env,
        .stream = stream,
        .tls = tls,
        .is_client = true,
        .server_name = address->host,
        .handlers = &handlers,
        .context = &exchange });
    bool is_late = !tool_wait(tool, tool_deadline_ns(tool));
    if (exchange.conn != NULL) {
        conn_close(exchange.conn, 0);
        (void)tool_wait(tool, 0);
    }
    if (exchange.answer_bytes < sizeof(exchange.answer))
        return is_late ? STATUS_TIMEOUT : exchange.status;
    if (memcmp(exchange.answer, STATUS_PREFIX, prefix_bytes) != 0)
        return STATUS_INVALID;
    return text_parse_u64(bytes_make(exchange.answer + prefix_bytes, STATUS_DIGITS), out);
}

/* ---- a Secret -------------------------------------------------------------------------------- */

/* `files` are the caller's to free, also after a failure. */
static int account_load(struct tool *tool, const char *account, char *files[ACCOUNT_FILES])
{
    static const char *const names[ACCOUNT_FILES] = { "token", "ca.crt", "namespace" };

    for (unsigned i = 0; i < ACCOUNT_FILES; i++) {
        char path[TOOL_PATH_BYTES];
        size_t size_bytes = 0;

        (void)text_format(path, sizeof(path), "%s/%s", account, names[i]);
        enum status status = tool_file_load(tool, path, &files[i], &size_bytes);
        if (status != STATUS_OK)
            return tool_fail(tool_exit_of(status), path, NULL, "%s", status_text(status));
        if (i != ACCOUNT_CA)
            files[i][strcspn(files[i], "\r\n")] = 0;
        if (files[i][0] == 0 ||
            (i == ACCOUNT_NAMESPACE && !kubernetes_name_is_good(bytes_from_text(files[i]))))
            return tool_fail(TOOL_FAILED, path, NULL, "it is not that of a service account");
    }
    return TOOL_DONE;
}

static int answer_report(const char *name, uint64_t code)
{
    if (code == 200)
        return TOOL_DONE;
    if (code == 401 || code == 403)
        return tool_fail(TOOL_DENIED, name, "the service account needs the verb patch on it",
            "Kubernetes does not let this Secret be changed (%u)", (unsigned)code);
    if (code == 404)
        return tool_fail(TOOL_NOT_FOUND, name, "make it, empty", "Kubernetes has no such Secret");
    return tool_fail(TOOL_FAILED, name, NULL, "Kubernetes answers %u", (unsigned)code);
}

static int patch(struct tool *tool, const char *server, char *const files[ACCOUNT_FILES],
    const char *name, const char *body)
{
    const struct tls_context_options options = { .ca_pem = bytes_from_text(files[ACCOUNT_CA]) };
    struct env_address to;
    struct tls_context *tls = NULL;
    char error[256];
    uint64_t http = 0;

    if (text_parse_address(bytes_from_text(server), to.host, sizeof(to.host), &to.port) !=
        STATUS_OK)
        return tool_fail(TOOL_USAGE, server, NULL, "it is not HOST:PORT");
    if (tls_context_create(tool->env, &options, &tls, error) != STATUS_OK)
        return tool_fail(TOOL_FAILED, "ca.crt", NULL, "%s", error);
    size_t size_bytes = HEAD_BYTES + strlen(files[ACCOUNT_NAMESPACE]) + strlen(name) +
                        strlen(server) + strlen(files[ACCOUNT_TOKEN]) + strlen(body);
    char *request = (char *)mem_alloc(tool->mem, size_bytes);
    (void)text_format(request, size_bytes,
        "PATCH /api/v1/namespaces/%s/secrets/%s?fieldManager=tidectl HTTP/1.1\r\nHost: %s\r\n"
        "Authorization: Bearer %s\r\nContent-Type: application/merge-patch+json\r\n"
        "Content-Length: %zu\r\nConnection: close\r\n\r\n%s",
        files[ACCOUNT_NAMESPACE], name, server, files[ACCOUNT_TOKEN], strlen(body), body);
    enum status status = exchange_run(tool, &to, tls, bytes_from_text(request), &http);
    const char *refusal = tls_context_refusal(tls);
    int code = status == STATUS_OK ? answer_report(name, http)
                                   : tool_fail(TOOL_UNREACHABLE, server, NULL, "no answer: %s",
                                         refusal[0] != 0 ? refusal : status_text(status));
    mem_free(tool->mem, request);
    tls_context_destroy(tls);
    return code;
}

int kubernetes_secret_patch(struct tool *tool, const struct kubernetes_server *server,
    const char *name, struct json_value *texts)
{
    struct json_value *change = json_make_object();
    char *files[ACCOUNT_FILES] = { NULL };

    json_put(change, "stringData", texts);
    char *body = json_print(tool->mem, change, JSON_STYLE_WIRE);
    int code = account_load(tool, server->account, files);
    if (code == TOOL_DONE)
        code = patch(tool, server->address, files, name, body);
    for (unsigned i = 0; i < ACCOUNT_FILES; i++)
        mem_free(tool->mem, files[i]);
    mem_free(tool->mem, body);
    json_release(change);
    return code;
}
