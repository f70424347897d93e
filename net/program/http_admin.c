/* Admin pages by libmicrohttpd in its external mode: it owns its sockets and one epoll descriptor;
 * the loop watches that descriptor, and a timer keeps the library's own time-outs. */
#include "net/program/http_admin.h"

#include <arpa/inet.h>
#include <errno.h>
#include <microhttpd.h>
#include <netinet/in.h>

#include "base/assert.h"
#include "base/list.h"
#include "base/text.h"
#include "net/program/http_gzip.h"

#define ADMIN_CONNECTION_LIMIT        32
#define ADMIN_SECURE_CONNECTION_LIMIT 96 /* browsers keep theirs open */
#define ADMIN_SECURE_PER_IP_LIMIT     24
#define ADMIN_PRIORITIES              "NORMAL:-VERS-ALL:+VERS-TLS1.3:+VERS-TLS1.2:-RSA"
#define ADMIN_CONNECTION_SECONDS      10
#define ADMIN_CONNECTION_MEMORY_BYTES 16384
#define ADMIN_IN_VAIN_MAX             8 /* in a row */
#define ADMIN_PAUSE_MS                100
#define ADMIN_SCRAPE_PAUSE_MS         1 /* between two steps: the loop serves others meanwhile */
/* Bodies arrive before the login is checked, so those of one port share a budget. Small ones are
 * exempt: uploads that never finish must not keep an operator from changing a topic. */
#define ADMIN_BODIES_BYTES_MAX (32u << 20)
#define ADMIN_BODY_SMALL_BYTES (16u << 10)
/* A refused body is read and dropped up to this size, so that its sender reads the answer. */
#define ADMIN_BODY_DROPPED_BYTES_MAX (64u << 20)
/* Large answers that wait for slow readers share a budget too. */
#define ADMIN_ANSWERS_BYTES_MAX  (32u << 20)
#define ADMIN_ANSWER_SMALL_BYTES (256u << 10)

/* A request. It lives from its first line until the library says that it is completed. */
struct admin_page {
    struct http_admin_request request;
    struct http_admin *admin;
    struct MHD_Connection *connection;
    struct MHD_Response *response; /* NULL also when it could not be made */
    unsigned code;                 /* 0: not answered yet */
    bool is_waiting;               /* in `waiting`, its connection is suspended */
    bool is_scrape, accepts_gzip;
    char *text; /* of a scrape; the response borrows it */
    bool has_head;
    uint8_t *body;
    size_t body_bytes, capacity_bytes; /* received, also if they were dropped; allocated */
    size_t answer_bytes;               /* that the response has copied */
    unsigned body_refusal;             /* 0, or the code with which the body is refused */
    struct admin_page *prev, *next;
    char encoded_path[];
};

struct http_admin {
    struct admin_page *waiting;
    bool is_secure;
    struct http_admin_options options;
    struct env *env;           /* borrowed */
    struct MHD_Daemon *daemon; /* NULL: off */
    void *poll;                /* NULL: it pauses, until `timer` */
    uint32_t in_vain_count;
    size_t bodies_bytes, answers_bytes; /* allocated */
    struct env_timer timer;
    /* Scrapes are rendered and compressed one after the other, each in steps. */
    struct admin_page *scraped; /* NULL: none is being rendered */
    struct metrics_page *rendered; /* NULL while it is compressed */
    struct http_gzip *gzip;
    struct env_timer scrape_timer;
};

static const char HELP[] = "TideMQ admin pages: /metrics /healthz /readyz\n";

static void admin_step(struct http_admin *admin);
static void admin_on_timer(struct env_timer *timer);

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

/* ---- metrics --------------------------------------------------------------------------------- */

static void scrape_on_timer(struct env_timer *timer);

/* The text stays with the request until that is completed: a large one is not copied. */
static struct bytes scrape_end(struct http_admin *admin)
{
    struct admin_page *page = admin->scraped;
    size_t size_bytes;

    if (admin->gzip != NULL) {
        mem_free(admin->env->mem, page->text);
        http_gzip_end(admin->gzip, &page->text, &size_bytes);
    } else {
        metrics_page_end(admin->rendered, &page->text, &size_bytes);
    }
    admin->scraped = NULL;
    admin->rendered = NULL;
    admin->gzip = NULL;
    return bytes_make(page->text, size_bytes);
}

static void scrape_begin(struct http_admin *admin, struct admin_page *page)
{
    if (admin->options.on_scrape != NULL)
        admin->options.on_scrape(admin->options.context);
    admin->scraped = page;
    admin->rendered = metrics_page_begin(admin->env->metrics, admin->env->mem);
}

static void scrape_answer(struct admin_page *page, struct bytes text, bool is_gzip)
{
    const char *const headers[] = { MHD_HTTP_HEADER_VARY, MHD_HTTP_HEADER_ACCEPT_ENCODING,
        is_gzip ? MHD_HTTP_HEADER_CONTENT_ENCODING : NULL, "gzip", NULL };

    http_admin_answer(
        &page->request, MHD_HTTP_OK, "text/plain; version=0.0.4; charset=utf-8", text, headers);
}

static void scrape_step(struct http_admin *admin)
{
    struct admin_page *page = admin->scraped;

    if (admin->gzip == NULL && metrics_page_step(admin->rendered)) {
        struct bytes text = scrape_end(admin);

        admin->gzip = page->accepts_gzip ? http_gzip_begin(admin->env->mem, text) : NULL;
        if (admin->gzip != NULL)
            admin->scraped = page;
        else
            scrape_answer(page, text, false);
    }
    if (admin->gzip != NULL && http_gzip_step(admin->gzip))
        scrape_answer(page, scrape_end(admin), true);
    env_timer_after_ms(admin->env, &admin->scrape_timer, ADMIN_SCRAPE_PAUSE_MS, scrape_on_timer);
}

/* NULL: no scrape waits. */
static struct admin_page *scrape_first_waiting(const struct http_admin *admin)
{
    struct admin_page *page = admin->waiting;

    while (page != NULL && !page->is_scrape)
        page = page->next;
    return page;
}

static void scrape_on_timer(struct env_timer *timer)
{
    struct http_admin *admin = CONTAINER_OF(timer, struct http_admin, scrape_timer);
    struct admin_page *page = scrape_first_waiting(admin);

    if (page == NULL)
        return;
    if (admin->scraped == NULL)
        scrape_begin(admin, page);
    scrape_step(admin);
}

static void scrape_on_cancel(struct http_admin_request *request)
{
    struct admin_page *page = CONTAINER_OF(request, struct admin_page, request);

    if (page->admin->scraped == page)
        (void)scrape_end(page->admin);
}

/* A small page is complete after its first step, and is answered without a wait. */
static void scrape_ask(struct admin_page *page)
{
    const char *encodings = MHD_lookup_connection_value(
        page->connection, MHD_HEADER_KIND, MHD_HTTP_HEADER_ACCEPT_ENCODING);

    page->is_scrape = true;
    page->accepts_gzip = encodings != NULL && http_gzip_is_accepted(bytes_from_text(encodings));
    page->request.on_cancel = scrape_on_cancel;
    if (scrape_first_waiting(page->admin) != NULL)
        return;
    scrape_begin(page->admin, page);
    scrape_step(page->admin);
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
static void *page_on_begun(void *context, const char *uri, struct MHD_Connection *connection)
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

static void page_ask(struct admin_page *page, const char *method, const char *path)
{
    static const char *const of_proxies[] = { "Forwarded", "Via", "X-Forwarded-For", "X-Real-IP" };
    struct http_admin_request *request = &page->request;
    struct http_admin *admin = page->admin;
    char *user = NULL, *password = NULL;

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
        .is_secure = admin->is_secure };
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
        scrape_ask(page);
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

static void page_resume(struct admin_page *page)
{
    DL_DELETE(page->admin->waiting, page);
    page->is_waiting = false;
    MHD_resume_connection(page->connection);
}

static void page_on_completed(void *context, UNUSED struct MHD_Connection *connection, void **state,
    UNUSED enum MHD_RequestTerminationCode why)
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
    if (page->response != NULL &&
        !admin->is_secure) /* idle browsers leave connections for probes */
        (void)MHD_add_response_header(page->response, MHD_HTTP_HEADER_CONNECTION, "close");
    if (!page->is_waiting)
        return;
    page_resume(page);
    env_timer_after_ms(admin->env, &admin->timer, 0, admin_on_timer);
}

static enum MHD_Result admin_on_request(void *context, struct MHD_Connection *connection,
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

/* ---- loop ------------------------------------------------------------------------------------ */

/* Without a descriptor for its first connection the library tries again at once, for ever. */
static void admin_on_ready(void *context)
{
    struct http_admin *admin = (struct http_admin *)context;

    admin_step(admin);
    const union MHD_DaemonInfo *info =
        MHD_get_daemon_info(admin->daemon, MHD_DAEMON_INFO_CURRENT_CONNECTIONS);
    bool is_in_vain = info != NULL && info->num_connections == 0;
    admin->in_vain_count = is_in_vain ? admin->in_vain_count + 1 : 0;
    if (admin->in_vain_count < ADMIN_IN_VAIN_MAX)
        return;
    admin->in_vain_count = 0;
    env_poll_stop(admin->env, admin->poll);
    admin->poll = NULL;
    env_timer_after_ms(admin->env, &admin->timer, ADMIN_PAUSE_MS, admin_on_timer);
}

static void admin_poll(struct http_admin *admin)
{
    const union MHD_DaemonInfo *info = MHD_get_daemon_info(admin->daemon, MHD_DAEMON_INFO_EPOLL_FD);

    ASSERT(info != NULL);
    admin->poll = env_poll_start(admin->env, info->epoll_fd, admin_on_ready, admin);
}

static void admin_on_timer(struct env_timer *timer)
{
    struct http_admin *admin = CONTAINER_OF(timer, struct http_admin, timer);

    if (admin->poll == NULL)
        admin_poll(admin);
    admin_step(admin);
}

static void admin_step(struct http_admin *admin)
{
    MHD_UNSIGNED_LONG_LONG wait_ms = 0;

    (void)MHD_run(admin->daemon);
    if (MHD_get_timeout(admin->daemon, &wait_ms) == MHD_YES)
        env_timer_after_ms(admin->env, &admin->timer, wait_ms, admin_on_timer);
    else
        env_timer_stop(admin->env, &admin->timer);
}

/* ---- life ------------------------------------------------------------------------------------ */

union admin_address {
    struct sockaddr any;
    struct sockaddr_in v4;
    struct sockaddr_in6 v6;
};

static bool admin_parse(const struct env_address *address, union admin_address *out)
{
    memset(out, 0, sizeof(*out));
    if (inet_pton(AF_INET, address->host, &out->v4.sin_addr) == 1) {
        out->v4.sin_family = AF_INET;
        out->v4.sin_port = htons(address->port);
        return true;
    }
    if (inet_pton(AF_INET6, address->host, &out->v6.sin6_addr) == 1) {
        out->v6.sin6_family = AF_INET6;
        out->v6.sin6_port = htons(address->port);
        return true;
    }
    return false;
}

/* The library says nothing of why it did not start but errno. */
static enum status admin_start(struct http_admin *admin, const union admin_address *address)
{
    const struct http_admin_options *options = &admin->options;
    unsigned flags = MHD_USE_EPOLL | MHD_ALLOW_SUSPEND_RESUME;
    struct MHD_OptionItem of_clear[] = {
        { MHD_OPTION_CONNECTION_LIMIT, ADMIN_CONNECTION_LIMIT, NULL },
        { MHD_OPTION_END, 0, NULL },
    };
    struct MHD_OptionItem of_secure[] = {
        { MHD_OPTION_CONNECTION_LIMIT, ADMIN_SECURE_CONNECTION_LIMIT, NULL },
        { MHD_OPTION_PER_IP_CONNECTION_LIMIT, ADMIN_SECURE_PER_IP_LIMIT, NULL },
        { MHD_OPTION_HTTPS_MEM_CERT, 0, (void *)(uintptr_t)options->certificate_pem },
        { MHD_OPTION_HTTPS_MEM_KEY, 0, (void *)(uintptr_t)options->key_pem },
        { MHD_OPTION_HTTPS_PRIORITIES, 0, (void *)(uintptr_t)ADMIN_PRIORITIES },
        { MHD_OPTION_END, 0, NULL },
    };

    if (address->any.sa_family == AF_INET6)
        flags |= MHD_USE_DUAL_STACK; /* "::" is for both families, as at the other ports */
    if (admin->is_secure)
        flags |= MHD_USE_TLS;
    errno = 0;
    admin->daemon = MHD_start_daemon(flags, options->address.port, NULL, NULL, admin_on_request,
        admin, MHD_OPTION_SOCK_ADDR, &address->any, MHD_OPTION_CONNECTION_TIMEOUT,
        (unsigned)ADMIN_CONNECTION_SECONDS, MHD_OPTION_CONNECTION_MEMORY_LIMIT,
        (size_t)ADMIN_CONNECTION_MEMORY_BYTES, MHD_OPTION_NOTIFY_COMPLETED, page_on_completed,
        admin, MHD_OPTION_URI_LOG_CALLBACK, page_on_begun, admin, MHD_OPTION_ARRAY,
        admin->is_secure ? of_secure : of_clear, MHD_OPTION_END);
    if (admin->daemon != NULL)
        return STATUS_OK;
    switch (errno) {
    case EADDRINUSE:
        return STATUS_IN_USE;
    case EACCES:
        return STATUS_DENIED;
    case EADDRNOTAVAIL:
        return STATUS_INVALID;
    default:
        return STATUS_IO;
    }
}

struct admin_question {
    struct env *env;
    struct env_req req;
};

static void admin_on_asked(struct env_req *req)
{
    struct admin_question *question = CONTAINER_OF(req, struct admin_question, req);

    mem_free(question->env->mem, question);
}

static void admin_on_accept(
    UNUSED struct env_listener *listener, UNUSED struct env_stream *stream, UNUSED void *context)
{
    ASSERT(false && "it is closed in the turn in which it was opened");
}

/* Tries the address through the env, which names the cause and the holder of the port.
 * libmicrohttpd 1.0.1 overwrites errno after a failed bind. If the address works by now, `assumed`
 * is returned. */
static enum status admin_diagnose(
    struct env *env, const struct env_address *address, enum status assumed, uint32_t *holder_pid)
{
    struct env_listen_options options = {
        .address = *address,
        .backlog = 1,
        .on_accept = admin_on_accept,
    };
    struct env_listener *listener;

    TRY(env_listen(env, &options, &listener, holder_pid));
    struct admin_question *question =
        (struct admin_question *)mem_alloc(env->mem, sizeof(*question));
    question->env = env;
    *holder_pid = 0;
    env_listener_close(env, &question->req, listener, admin_on_asked);
    return assumed;
}

enum status http_admin_open(
    const struct http_admin_options *options, struct http_admin **out, uint32_t *holder_pid)
{
    struct env *env = options->env;
    union admin_address address;

    *holder_pid = 0;
    struct http_admin *admin = (struct http_admin *)mem_alloc(env->mem, sizeof(*admin));
    admin->env = env;
    admin->options = *options;
    admin->is_secure = options->certificate_pem != NULL;
    if (options->address.port == 0) {
        *out = admin;
        return STATUS_OK;
    }
    enum status status = STATUS_INVALID;
    if (admin_parse(&options->address, &address))
        status = admin_start(admin, &address);
    if (status != STATUS_OK) {
        if (status == STATUS_IN_USE || status == STATUS_IO)
            status = admin_diagnose(env, &options->address, status, holder_pid);
        mem_free(env->mem, admin);
        return status;
    }
    admin_poll(admin);
    admin_step(admin);
    *out = admin;
    return STATUS_OK;
}

void http_admin_close(struct http_admin *admin)
{
    if (admin == NULL)
        return;
    while (admin->waiting != NULL) {
        struct admin_page *page = admin->waiting;

        page->request.on_cancel(&page->request);
        page->code = MHD_HTTP_SERVICE_UNAVAILABLE;
        page_resume(page);
    }
    if (admin->daemon != NULL) {
        if (admin->poll != NULL)
            env_poll_stop(admin->env, admin->poll);
        env_timer_stop(admin->env, &admin->timer);
        env_timer_stop(admin->env, &admin->scrape_timer);
        MHD_stop_daemon(admin->daemon);
    }
    mem_free(admin->env->mem, admin);
}
