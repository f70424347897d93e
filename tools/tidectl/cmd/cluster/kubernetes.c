/* See kubernetes.h. */
#include "tools/tidectl/cmd/cluster/kubernetes.h"

#include "base/text.h"
#include "net/json.h"
#include "tools/admin/admin_http.h"
#include "tools/admin/admin_limit.h"

#define NAME_BYTES_LONGEST 253
#define URL_BYTES          64 /* of a URL, beside its variable parts */
#define ANSWER_BYTES_MAX   MIB(32)

enum account_file { ACCOUNT_TOKEN, ACCOUNT_CA, ACCOUNT_NAMESPACE, ACCOUNT_FILES };

struct response {
    struct mem *mem;
    uint8_t *body;
    size_t body_bytes;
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

static bool on_body(struct bytes part, void *context)
{
    struct response *response = (struct response *)context;

    if (part.size_bytes >= ANSWER_BYTES_MAX - response->body_bytes)
        return false;
    response->body = (uint8_t *)mem_realloc(
        response->mem, response->body, response->body_bytes + part.size_bytes);
    memcpy(response->body + response->body_bytes, part.base, part.size_bytes);
    response->body_bytes += part.size_bytes;
    return true;
}

/* `files` are the caller's to free, also after a failure. */
static int account_load(struct admin *admin, const char *account, char *files[ACCOUNT_FILES])
{
    static const char *const names[ACCOUNT_FILES] = { "token", "ca.crt", "namespace" };

    for (unsigned i = 0; i < ACCOUNT_FILES; i++) {
        char path[ADMIN_PATH_BYTES];
        size_t size_bytes = 0;

        (void)text_format(path, sizeof(path), "%s/%s", account, names[i]);
        enum status status = admin_file_load(admin, path, &files[i], &size_bytes);
        if (status != STATUS_OK)
            return tool_fail(admin_code_of(status), path, NULL, "%s", status_text(status));
        if (i != ACCOUNT_CA)
            files[i][strcspn(files[i], "\r\n")] = 0;
        if (files[i][0] == 0 ||
            (i == ACCOUNT_NAMESPACE && !kubernetes_name_is_good(bytes_from_text(files[i]))))
            return tool_fail(
                ADMIN_FAILED, path, NULL, "this file of the service account is empty or invalid");
    }
    return ADMIN_DONE;
}

/* If `response` is NULL, the body is not read. */
static int call(struct admin *admin, const char *server, char *const files[ACCOUNT_FILES],
    const struct kubernetes_request *request, struct response *response, uint64_t *out)
{
    struct env_address to;
    char error[ADMIN_HTTP_ERROR_BYTES];

    if (text_parse_address(bytes_from_text(server), to.host, sizeof(to.host), &to.port) !=
        STATUS_OK)
        return tool_fail(ADMIN_USAGE, server, NULL, "the address must be HOST:PORT");
    size_t url_bytes = URL_BYTES + strlen(server) + strlen(request->api) +
                       strlen(files[ACCOUNT_NAMESPACE]) + strlen(request->path);
    char *url = (char *)mem_alloc(admin->mem, url_bytes);
    (void)text_format(url, url_bytes, "https://%s/%s/namespaces/%s/%s", server, request->api,
        files[ACCOUNT_NAMESPACE], request->path);
    char *body =
        request->body != NULL ? json_print(admin->mem, request->body, JSON_STYLE_WIRE) : NULL;
    bool is_patch = strcmp(request->method, "PATCH") == 0;
    const struct admin_http_request http = { .method = request->method,
        .url = url,
        .ca_pem = files[ACCOUNT_CA],
        .bearer_token = files[ACCOUNT_TOKEN],
        .content_type = is_patch ? "application/merge-patch+json" : "application/json",
        .body = body,
        .timeout_ms = admin_limit_call_ms(admin, admin->timeout_ms),
        .admin = admin,
        .on_body = response != NULL ? on_body : NULL,
        .context = response };
    enum status status = admin_http_call(&http, out, error);

    mem_free(admin->mem, body);
    mem_free(admin->mem, url);
    if (status == STATUS_OK)
        return ADMIN_DONE;
    if (status == STATUS_INVALID || status == STATUS_UNSUPPORTED)
        return tool_fail(
            ADMIN_FAILED, status == STATUS_INVALID ? "ca.crt" : server, NULL, "%s", error);
    return tool_fail(ADMIN_UNREACHABLE, server, NULL, "no answer: %s", error);
}

static int answer_parse(const struct response *response, const char *server, uint64_t http_status,
    struct json_value **out)
{
    char error[JSON_ERROR_BYTES] = "it is empty";

    if (response->body != NULL &&
        json_parse(bytes_make(response->body, response->body_bytes), out, error) == STATUS_OK)
        return ADMIN_DONE;
    *out = NULL;
    return http_status >= 300
               ? ADMIN_DONE
               : tool_fail(ADMIN_FAILED, server, NULL, "the response cannot be read: %s", error);
}

int kubernetes_call(struct admin *admin, const struct kubernetes_server *server,
    const struct kubernetes_request *request, uint64_t *http_status, struct json_value **answer)
{
    struct response response = { .mem = admin->mem };
    char *files[ACCOUNT_FILES] = { NULL };
    int code = account_load(admin, server->account, files);

    if (code == ADMIN_DONE)
        code = call(
            admin, server->address, files, request, answer != NULL ? &response : NULL, http_status);
    if (code == ADMIN_DONE && answer != NULL)
        code = answer_parse(&response, server->address, *http_status, answer);
    for (unsigned i = 0; i < ACCOUNT_FILES; i++)
        mem_free(admin->mem, files[i]);
    mem_free(admin->mem, response.body);
    return code;
}

/* ---- a Secret -------------------------------------------------------------------------------- */

static int answer_report(const char *name, uint64_t code)
{
    if (code == 200)
        return ADMIN_DONE;
    if (code == 401 || code == 403)
        return tool_fail(ADMIN_DENIED, name,
            "the service account needs the verb patch on this Secret",
            "Kubernetes refuses to change this Secret (%u)", (unsigned)code);
    if (code == 404)
        return tool_fail(
            ADMIN_NOT_FOUND, name, "create it as an empty Secret", "Kubernetes has no such Secret");
    return tool_fail(
        ADMIN_FAILED, name, NULL, "Kubernetes responded with HTTP status %u", (unsigned)code);
}

int kubernetes_secret_patch(struct admin *admin, const struct kubernetes_server *server,
    const char *name, struct json_value *texts)
{
    struct json_value *change = json_make_object();
    char path[2 * NAME_BYTES_LONGEST];
    const struct kubernetes_request request = { "PATCH", "api/v1", path, change };
    uint64_t http_status = 0;

    json_put(change, "stringData", texts);
    (void)text_format(path, sizeof(path), "secrets/%s?fieldManager=tidectl", name);
    int code = kubernetes_call(admin, server, &request, &http_status, NULL);
    json_release(change);
    return code == ADMIN_DONE ? answer_report(name, http_status) : code;
}
