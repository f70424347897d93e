/* One request to the admin port, from its first line to its answer: its body, the built-in pages,
 * and the pages of the role. */
#include <arpa/inet.h>
#include <netinet/in.h>
#include <strings.h>

#include "base/assert.h"
#include "base/list.h"
#include "base/text.h"
#include "net/program/http_admin_private.h"

#ifndef MHD_HTTP_CONTENT_TOO_LARGE /* Older versions of libmicrohttpd have another name for it. */
#define MHD_HTTP_CONTENT_TOO_LARGE MHD_HTTP_PAYLOAD_TOO_LARGE
#endif

/* Bodies arrive before the login is checked, so those of one port share a budget. Small ones are
 * exempt: uploads that never finish must not keep an operator from changing a topic. */
#define ADMIN_BODIES_BYTES_MAX (32u << 20)
#define ADMIN_BODY_SMALL_BYTES (16u << 10)
/* A refused body is read and dropped up to this size, so that its sender reads the answer. */
#define ADMIN_BODY_DROPPED_BYTES_MAX (64u << 20)
/* Large answers that wait for slow readers share a budget too. */
#define ADMIN_ANSWERS_BYTES_MAX  (32u << 20)
#define ADMIN_ANSWER_SMALL_BYTES (256u << 10)
/* With more connections than this, each one is closed after its answer. */
#define ADMIN_KEPT_CONNECTIONS_MAX 48u

static const char HELP[] = "TideMQ admin pages: /metrics /healthz /readyz\n";

/* ---- pages ----------------------------------------------------------------------------------- */

static struct MHD_Response *admin_response(
    const char *type, struct bytes body, enum MHD_ResponseMemoryMode mode)
{
    /* The library wants a pointer it could write to, and does not. */
    struct MHD_Response *response =
        MHD_create_response_from_buffer(body.size_bytes, (void *)(uintptr_t)body.base, mode);

    if (response == NULL)
        return NULL;
    (void)MHD_add_response_header(response, MHD_HTTP_HEADER_CONTENT_TYPE, type);
    (void)MHD_add_response_header(response, MHD_HTTP_HEADER_CACHE_CONTROL, "no-store");
    return response;
}

static enum MHD_Result admin_send(
    struct MHD_Connection *connection, unsigned code, const char *type, struct bytes body)
{
    struct MHD_Response *response = admin_response(type, body, MHD_RESPMEM_MUST_COPY);

    if (response == NULL)
        return MHD_NO;
    if (code == MHD_HTTP_METHOD_NOT_ALLOWED)
        (void)MHD_add_response_header(response, MHD_HTTP_HEADER_ALLOW, "GET, HEAD");
    enum MHD_Result result = MHD_queue_response(connection, code, response);
    MHD_destroy_response(response);
    return result;
}

static enum MHD_Result admin_send_text(
    struct MHD_Connection *connection, unsigned code, const char *text)
{
    return admin_send(connection, code, "text/plain; charset=utf-8", bytes_from_text(text));
}

static enum MHD_Result admin_send_ready(struct http_admin *admin, struct MHD_Connection *connection)
{
    const char *reason =
        admin->options.not_ready != NULL ? admin->options.not_ready(admin->options.context) : NULL;

    if (reason == NULL)
        return admin_send_text(connection, MHD_HTTP_OK, "ready\n");
    char line[256];
    (void)text_format(line, sizeof(line), "%.254s\n", reason);
    return admin_send_text(connection, MHD_HTTP_SERVICE_UNAVAILABLE, line);
}

static bool is_scrape(const struct http_admin *admin, const char *path)
{
    return !admin->is_secure && strcmp(path, "/metrics") == 0;
}

/* ---- bodies ---------------------------------------------------------------------------------- */

static void body_free(struct admin_page *page)
{
    page->admin->bodies_bytes -= page->capacity_bytes;
    mem_free(page->admin->env->mem, page->body);
    page->body = NULL;
    page->capacity_bytes = 0;
}

/* Returns 0, or the code with which the body is refused. */
static unsigned body_reserve(struct admin_page *page, size_t size_bytes)
{
    struct http_admin *admin = page->admin;

    if (size_bytes <= page->capacity_bytes)
        return 0;
    if (size_bytes > HTTP_ADMIN_BODY_BYTES_MAX)
        return MHD_HTTP_CONTENT_TOO_LARGE;
    size_t capacity_bytes = u64_min(2 * size_bytes, HTTP_ADMIN_BODY_BYTES_MAX);
    size_t total_bytes = admin->bodies_bytes - page->capacity_bytes + capacity_bytes;
    if (size_bytes > ADMIN_BODY_SMALL_BYTES && total_bytes > ADMIN_BODIES_BYTES_MAX)
        return MHD_HTTP_SERVICE_UNAVAILABLE;
    page->body = (uint8_t *)mem_realloc(admin->env->mem, page->body, capacity_bytes);
    page->capacity_bytes = capacity_bytes;
    admin->bodies_bytes = total_bytes;
    return 0;
}

static enum MHD_Result body_take(struct admin_page *page, const char *part, size_t *part_bytes)
{
    if (page->body_refusal == 0)
        page->body_refusal = body_reserve(page, page->body_bytes + *part_bytes);
    if (page->body_refusal == 0)
        memcpy(page->body + page->body_bytes, part, *part_bytes);
    else
        body_free(page);
    page->body_bytes += *part_bytes;
    *part_bytes = 0;
    return page->body_bytes > ADMIN_BODY_DROPPED_BYTES_MAX ? MHD_NO : MHD_YES;
}

static enum MHD_Result body_refuse(const struct admin_page *page)
{
    return admin_send(page->connection, page->body_refusal, "application/json",
        bytes_from_text(page->body_refusal == MHD_HTTP_CONTENT_TOO_LARGE
                            ? "{\"error\":\"the request's body is larger than 6 MiB\"}"
                            : "{\"error\":\"too many large requests at once: try again\"}"));
}

/* ---- pages of the role ----------------------------------------------------------------------- */

static bool is_reading(const char *method)
{
    return strcmp(method, MHD_HTTP_METHOD_GET) == 0 || strcmp(method, MHD_HTTP_METHOD_HEAD) == 0;
}

/* Returns true for a request that is no GET, and that the role has asked for. */
static bool is_change(const struct http_admin *admin, const char *method, const char *path)
{
    static const char methods[][8] = { "POST", "PUT", "PATCH", "DELETE" };
    bool is_known = false;

    for (size_t i = 0; i < ARRAY_COUNT(methods); i++)
        is_known |= strcmp(method, methods[i]) == 0;
    return is_known && admin->options.takes_changes && strcmp(path, "/metrics") != 0 &&
           strcmp(path, "/healthz") != 0 && strcmp(path, "/readyz") != 0;
}

/* Only here does the library show the path before it is decoded. */
void *http_admin_page_on_begun(void *context, const char *uri, struct MHD_Connection *connection)
{
    struct http_admin *admin = (struct http_admin *)context;
    struct bytes path = uri == NULL ? BYTES_LITERAL("") : bytes_make(uri, strcspn(uri, "?"));
    struct admin_page *page =
        (struct admin_page *)mem_alloc(admin->env->mem, sizeof(*page) + path.size_bytes + 1);

    page->admin = admin;
    page->connection = connection;
    (void)text_copy(page->encoded_path, path.size_bytes + 1, path);
    return page;
}

static const char *page_header(const struct admin_page *page, const char *name)
{
    return MHD_lookup_connection_value(page->connection, MHD_HEADER_KIND, name);
}

static void page_peer(struct admin_page *page)
{
    const union MHD_ConnectionInfo *info =
        MHD_get_connection_info(page->connection, MHD_CONNECTION_INFO_CLIENT_ADDRESS);
    const void *any = info == NULL ? NULL : info->client_addr;

    if (any == NULL)
        return;
    bool is_v6 = info->client_addr->sa_family == AF_INET6;
    (void)inet_ntop(is_v6 ? AF_INET6 : AF_INET,
        is_v6 ? (const void *)&((const struct sockaddr_in6 *)any)->sin6_addr
              : (const void *)&((const struct sockaddr_in *)any)->sin_addr,
        page->request.peer, sizeof(page->request.peer));
}

static const char *page_bearer(struct admin_page *page)
{
    static const char scheme[] = "Bearer ";
    const char *value = page_header(page, MHD_HTTP_HEADER_AUTHORIZATION);

    if (value == NULL || strncasecmp(value, scheme, strlen(scheme)) != 0)
        return NULL;
    value += strlen(scheme);
    return value + strspn(value, " ");
}

static void page_ask(struct admin_page *page, const char *method, const char *path)
{
    /* The sidecars of service meshes add only the last four. */
    static const char *const of_proxies[] = { "Forwarded", "Via", "X-Forwarded-For", "X-Real-IP",
        "X-Forwarded-Proto", "X-Forwarded-Client-Cert", "l5d-client-id", "l5d-dst-canonical" };
    struct http_admin_request *request = &page->request;
    struct http_admin *admin = page->admin;
    char *user = NULL, *password = NULL;
    bool is_repeated = request->is_repeated;

    if (admin->is_secure)
        user = MHD_basic_auth_get_username_password(page->connection, &password);
    *request = (struct http_admin_request){ .method = is_reading(method) ? "GET" : method,
        .path = path,
        .encoded_path = page->encoded_path,
        .body = bytes_make(page->body, page->body_bytes),
        .host = page_header(page, MHD_HTTP_HEADER_HOST),
        .origin = page_header(page, "Origin"),
        .fetch_site = page_header(page, "Sec-Fetch-Site"),
        .mark = page_header(page, "X-TideMQ-Request"),
        .user = user,
        .password = password,
        .bearer = admin->is_secure ? page_bearer(page) : NULL,
        .is_secure = admin->is_secure,
        .is_repeated = is_repeated };
    for (size_t i = 0; i < ARRAY_COUNT(of_proxies); i++)
        request->is_forwarded |= page_header(page, of_proxies[i]) != NULL;
    page_peer(page);
    admin->options.on_request(request, admin->options.context);
    if (password != NULL)
        explicit_bzero(password, strlen(password));
    MHD_free(user);
    MHD_free(password);
}

/* The library calls with the head, with each part of the body, again when the request is whole, and
 * once more after a wait. An answer to the first call would cost the connection. */
static enum MHD_Result page_step(struct admin_page *page, const char *method, const char *path)
{
    struct http_admin *admin = page->admin;
    struct MHD_Connection *connection = page->connection;

    if (!page->has_head) {
        page->has_head = true;
        return MHD_YES;
    }
    if (page->body_refusal != 0)
        return body_refuse(page);
    if (page->code == 0 && is_scrape(admin, path))
        http_admin_scrape_ask(page);
    else if (page->code == 0)
        page_ask(page, method, path);
    if (page->code != 0)
        return page->response == NULL ? MHD_NO
                                      : MHD_queue_response(connection, page->code, page->response);
    ASSERT(page->request.on_cancel != NULL);
    page->is_waiting = true;
    DL_APPEND(admin->waiting, page);
    MHD_suspend_connection(connection);
    return MHD_YES;
}

void http_admin_page_resume(struct admin_page *page)
{
    DL_DELETE(page->admin->waiting, page);
    page->is_waiting = false;
    MHD_resume_connection(page->connection);
}

void http_admin_page_on_completed(void *context, UNUSED struct MHD_Connection *connection,
    void **state, UNUSED enum MHD_RequestTerminationCode why)
{
    struct admin_page *page = (struct admin_page *)*state;

    if (page == NULL)
        return;
    ASSERT(!page->is_waiting);
    if (page->response != NULL)
        MHD_destroy_response(page->response);
    ((struct http_admin *)context)->answers_bytes -= page->answer_bytes;
    body_free(page);
    mem_free(((struct http_admin *)context)->env->mem, page->text);
    mem_free(((struct http_admin *)context)->env->mem, page);
    *state = NULL;
}

const char *http_admin_argument(const struct http_admin_request *request, const char *name)
{
    const struct admin_page *page = (const struct admin_page *)request; /* its first member */

    return MHD_lookup_connection_value(page->connection, MHD_GET_ARGUMENT_KIND, name);
}

struct admin_visitor {
    http_admin_visit visit;
    void *context;
};

static enum MHD_Result admin_on_argument(void *context, UNUSED enum MHD_ValueKind kind,
    const char *name, size_t name_bytes, const char *value, size_t value_bytes)
{
    const struct admin_visitor *visitor = (const struct admin_visitor *)context;

    visitor->visit(bytes_make(name, name_bytes),
        value == NULL ? BYTES_LITERAL("") : bytes_make(value, value_bytes), visitor->context);
    return MHD_YES;
}

void http_admin_arguments(
    const struct http_admin_request *request, http_admin_visit visit, void *context)
{
    const struct admin_page *page = (const struct admin_page *)request; /* its first member */
    struct admin_visitor visitor = { visit, context };

    (void)MHD_get_connection_values_n(
        page->connection, MHD_GET_ARGUMENT_KIND, admin_on_argument, &visitor);
}

/* Idle browsers must leave connections for probes, and at the port with TLS for other tenants. */
static bool keeps_connections(const struct http_admin *admin)
{
    if (!admin->is_secure)
        return false;
    const union MHD_DaemonInfo *info =
        MHD_get_daemon_info(admin->daemon, MHD_DAEMON_INFO_CURRENT_CONNECTIONS);
    return info != NULL && info->num_connections <= ADMIN_KEPT_CONNECTIONS_MAX;
}

void http_admin_answer(struct http_admin_request *request, unsigned code, const char *type,
    struct bytes body, const char *const *headers)
{
    struct admin_page *page = CONTAINER_OF(request, struct admin_page, request);
    struct http_admin *admin = page->admin;

    ASSERT(page->code == 0);
    if (!page->is_scrape && body.size_bytes > ADMIN_ANSWER_SMALL_BYTES &&
        admin->answers_bytes > ADMIN_ANSWERS_BYTES_MAX) {
        static const char *const no_headers[] = { NULL };

        code = MHD_HTTP_SERVICE_UNAVAILABLE;
        type = "application/json";
        body = BYTES_LITERAL("{\"error\":\"too many large answers are unread: try again\"}");
        headers = no_headers;
    }
    page->answer_bytes = page->is_scrape ? 0 : body.size_bytes;
    admin->answers_bytes += page->answer_bytes;
    page->code = code;
    page->response = admin_response(
        type, body, page->is_scrape ? MHD_RESPMEM_PERSISTENT : MHD_RESPMEM_MUST_COPY);
    for (; page->response != NULL && *headers != NULL; headers += 2)
        (void)MHD_add_response_header(page->response, headers[0], headers[1]);
    if (page->response != NULL && !keeps_connections(admin))
        (void)MHD_add_response_header(page->response, MHD_HTTP_HEADER_CONNECTION, "close");
    if (!page->is_waiting)
        return;
    http_admin_page_resume(page);
    http_admin_wake(admin);
}

void http_admin_repeat(struct http_admin_request *request)
{
    struct admin_page *page = CONTAINER_OF(request, struct admin_page, request);

    ASSERT(page->is_waiting);
    request->is_repeated = true;
    http_admin_page_resume(page);
    http_admin_wake(page->admin);
}

enum MHD_Result http_admin_page_on_request(void *context, struct MHD_Connection *connection,
    const char *url, const char *method, UNUSED const char *version, const char *upload,
    size_t *upload_bytes, void **state)
{
    struct http_admin *admin = (struct http_admin *)context;
    struct admin_page *page = (struct admin_page *)*state;

    if (*upload_bytes > 0)
        return is_change(admin, method, url) ? body_take(page, upload, upload_bytes) : MHD_NO;
    if (!is_reading(method) && !is_change(admin, method, url))
        return admin_send_text(connection, MHD_HTTP_METHOD_NOT_ALLOWED, HELP);
    if (strcmp(url, "/healthz") == 0)
        return admin_send_text(connection, MHD_HTTP_OK, "alive\n");
    if (strcmp(url, "/readyz") == 0 && !admin->is_secure)
        return admin_send_ready(admin, connection);
    if (admin->options.on_request != NULL || is_scrape(admin, url))
        return page_step(page, method, url);
    return admin_send_text(connection, MHD_HTTP_NOT_FOUND, HELP);
}
