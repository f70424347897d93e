/* See kubernetes.h. */
#include "tools/tidectl/cmd/cluster/kubernetes.h"

#include "base/text.h"
#include "net/json.h"
#include "net/tls_context.h"
#include "tools/tidectl/core/http_response.h"

#define NAME_BYTES_LONGEST 253
#define HEAD_BYTES         512 /* of a request, beside its names and its token */
#define ANSWER_BYTES_MAX   MIB(32)

enum account_file { ACCOUNT_TOKEN, ACCOUNT_CA, ACCOUNT_NAMESPACE, ACCOUNT_FILES };

struct exchange {
    struct tool *tool;
    struct bytes request; /* borrowed */
    struct env_req connect;
    struct conn *conn; /* NULL: closed */
    enum status status;
    uint8_t *answer;
    size_t answer_bytes, answer_bytes_max; /* the connection is closed at the limit */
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
    size_t taken = u64_min(data.size_bytes, exchange->answer_bytes_max - exchange->answer_bytes);

    if (taken == 0)
        return;
    exchange->answer = (uint8_t *)mem_realloc(
        exchange->tool->mem, exchange->answer, exchange->answer_bytes + taken);
    memcpy(exchange->answer + exchange->answer_bytes, data.base, taken);
    exchange->answer_bytes += taken;
    if (exchange->answer_bytes == exchange->answer_bytes_max)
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
static enum status exchange_run(struct exchange *exchange, const struct env_address *address,
    struct tls_context *tls, uint64_t *out)
{
    struct tool *tool = exchange->tool;
    struct env_stream *stream = NULL;

    env_connect(tool->env, &exchange->connect, address, &stream, on_connect);
    (void)tool_wait(tool, 0); /* it gives each address up by itself */
    TRY(exchange->connect.status);
    exchange->conn = conn_create(&(struct conn_options){ .env = tool->env,
        .stream = stream,
        .tls = tls,
        .is_client = true,
        .server_name = address->host,
        .handlers = &handlers,
        .context = exchange });
    bool is_late = !tool_wait(tool, tool_deadline_ns(tool));
    if (exchange->conn != NULL) {
        conn_close(exchange->conn, 0);
        (void)tool_wait(tool, 0);
    }
    if (is_late)
        return STATUS_TIMEOUT;
    if (exchange->answer_bytes < HTTP_RESPONSE_STATUS_BYTES)
        return exchange->status;
    if (exchange->answer_bytes == ANSWER_BYTES_MAX)
        return STATUS_TOO_LARGE;
    return http_response_status(bytes_make(exchange->answer, exchange->answer_bytes), out);
}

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

/* The text of a request, from tool->mem. */
static char *request_format(struct tool *tool, const char *server, char *const files[ACCOUNT_FILES],
    const struct kubernetes_request *request)
{
    char *json =
        request->body != NULL ? json_print(tool->mem, request->body, JSON_STYLE_WIRE) : NULL;
    const char *body = json != NULL ? json : "";
    size_t size_bytes = HEAD_BYTES + strlen(files[ACCOUNT_NAMESPACE]) + strlen(request->path) +
                        strlen(server) + strlen(files[ACCOUNT_TOKEN]) + strlen(body);
    char *text = (char *)mem_alloc(tool->mem, size_bytes);

    (void)text_format(text, size_bytes,
        "%s /%s/namespaces/%s/%s HTTP/1.1\r\nHost: %s\r\nAuthorization: Bearer %s\r\n"
        "Content-Type: application/%s\r\nContent-Length: %zu\r\nConnection: close\r\n\r\n%s",
        request->method, request->api, files[ACCOUNT_NAMESPACE], request->path, server,
        files[ACCOUNT_TOKEN], strcmp(request->method, "PATCH") == 0 ? "merge-patch+json" : "json",
        strlen(body), body);
    mem_free(tool->mem, json);
    return text;
}

static int call(struct exchange *exchange, const char *server, const char *ca, uint64_t *out)
{
    const struct tls_context_options options = { .ca_pem = bytes_from_text(ca) };
    struct env_address to;
    struct tls_context *tls = NULL;
    char error[256];

    if (text_parse_address(bytes_from_text(server), to.host, sizeof(to.host), &to.port) !=
        STATUS_OK)
        return tool_fail(TOOL_USAGE, server, NULL, "it is not HOST:PORT");
    if (tls_context_create(exchange->tool->env, &options, &tls, error) != STATUS_OK)
        return tool_fail(TOOL_FAILED, "ca.crt", NULL, "%s", error);
    enum status status = exchange_run(exchange, &to, tls, out);
    const char *refusal = tls_context_refusal(tls);
    int code = status == STATUS_OK ? TOOL_DONE
                                   : tool_fail(TOOL_UNREACHABLE, server, NULL, "no answer: %s",
                                         refusal[0] != 0 ? refusal : status_text(status));
    tls_context_destroy(tls);
    return code;
}

static int answer_parse(
    struct exchange *exchange, const char *server, uint64_t http_status, struct json_value **out)
{
    char error[JSON_ERROR_BYTES] = "it is cut off or malformed";
    struct bytes body;

    if (http_response_body(exchange->answer, exchange->answer_bytes, &body) == STATUS_OK &&
        json_parse(body, out, error) == STATUS_OK)
        return TOOL_DONE;
    *out = NULL;
    return http_status >= 300
               ? TOOL_DONE
               : tool_fail(TOOL_FAILED, server, NULL, "the answer cannot be read: %s", error);
}

int kubernetes_call(struct tool *tool, const struct kubernetes_server *server,
    const struct kubernetes_request *request, uint64_t *http_status, struct json_value **answer)
{
    struct exchange exchange = { .tool = tool,
        .answer_bytes_max = answer != NULL ? ANSWER_BYTES_MAX : HTTP_RESPONSE_STATUS_BYTES };
    char *files[ACCOUNT_FILES] = { NULL }, *text = NULL;
    int code = account_load(tool, server->account, files);

    if (code == TOOL_DONE) {
        text = request_format(tool, server->address, files, request);
        exchange.request = bytes_from_text(text);
        code = call(&exchange, server->address, files[ACCOUNT_CA], http_status);
    }
    if (code == TOOL_DONE && answer != NULL)
        code = answer_parse(&exchange, server->address, *http_status, answer);
    for (unsigned i = 0; i < ACCOUNT_FILES; i++)
        mem_free(tool->mem, files[i]);
    mem_free(tool->mem, text);
    mem_free(tool->mem, exchange.answer);
    return code;
}

/* ---- a Secret -------------------------------------------------------------------------------- */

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

int kubernetes_secret_patch(struct tool *tool, const struct kubernetes_server *server,
    const char *name, struct json_value *texts)
{
    struct json_value *change = json_make_object();
    char path[2 * NAME_BYTES_LONGEST];
    const struct kubernetes_request request = { "PATCH", "api/v1", path, change };
    uint64_t http_status = 0;

    json_put(change, "stringData", texts);
    (void)text_format(path, sizeof(path), "secrets/%s?fieldManager=tidectl", name);
    int code = kubernetes_call(tool, server, &request, &http_status, NULL);
    json_release(change);
    return code == TOOL_DONE ? answer_report(name, http_status) : code;
}
