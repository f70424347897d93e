/* Runs HTTP requests through libcurl's multi interface, which keeps connections for reuse. Only the
 * HTTP thread calls libcurl, and it uses nothing newer than version 7.61.
 *
 * A request moves through three lists: waiting -> active -> finished. The loop wakes the thread
 * through an eventfd, and the thread wakes the loop through a uv_async_t. */
#define CURL_DISABLE_DEPRECATION /* The successor of CURLOPT_PROTOCOLS needs version 7.85. */

#include "base/env_uv/env_uv_http.h"

#include <curl/curl.h>
#include <dlfcn.h>
#include <poll.h>
#include <strings.h>
#include <sys/eventfd.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/env_uv/env_uv_private.h"
#include "base/text.h"

#define HEADERS_BYTES_MAX      KIB(64)
#define RECEIVE_BUFFER_BYTES   KIB(120) /* below the size at which malloc maps new pages */
#define STALL_BYTES_PER_SECOND 1024L
#define CA_CACHE_SECONDS       3L
#define WAIT_MS_MAX            1000

/* clang-format off */
#define LIBCURL_FUNCTIONS(X) \
    X(global_init) X(getdate) X(slist_append) X(slist_free_all) \
    X(easy_init) X(easy_setopt) X(easy_getinfo) X(easy_strerror) X(easy_cleanup) \
    X(multi_init) X(multi_setopt) X(multi_add_handle) X(multi_remove_handle) X(multi_perform) \
    X(multi_wait) X(multi_info_read) X(multi_cleanup)
/* clang-format on */

struct libcurl {
#define X(name) typeof(curl_##name) *(name);
    LIBCURL_FUNCTIONS(X)
#undef X
};

struct backend {
    struct env_http http;
    struct env_uv *uv; /* borrowed */
    pthread_t thread;
    int wake_descriptor; /* -1 until the thread runs */
    uv_async_t finished_async;

    pthread_mutex_t lock; /* guards this group */
    struct env_req *waiting, *finished;
    bool is_stopping;

    /* Only the thread uses the rest. */
    struct libcurl curl;
    CURLM *multi; /* NULL until libcurl is loaded */
    struct env_req *active;
    uint32_t active_count;
};

struct transfer {
    struct env_uv_op op;
    struct backend *backend;          /* borrowed */
    struct env_http_request *request; /* borrowed */
    CURL *handle;
    struct curl_slist *headers;
    uint64_t header_bytes, skipped_bytes;
    bool is_framed; /* a lost connection cannot be mistaken for the body's end */
    bool is_full;
    bool is_cancelled; /* atomic */
};
static_assert(sizeof(struct transfer) <= ENV_REQ_IMPL_BYTES, "a transfer lives in impl");

static struct transfer *transfer_of(struct env_req *req)
{
    return (struct transfer *)(void *)req->impl;
}

static bool is_cancelled(struct env_req *req)
{
    return __atomic_load_n(&transfer_of(req)->is_cancelled, __ATOMIC_ACQUIRE);
}

/* Each request tries again after a failure, so installing libcurl needs no restart. */
static bool library_load(struct backend *backend)
{
    struct libcurl *curl = &backend->curl;
    bool is_complete = true;

    if (backend->multi != NULL)
        return true;
    void *library = dlopen("libcurl.so.4", RTLD_NOW);
    if (library == NULL)
        return false;
#define X(name)                                                                                    \
    curl->name = (typeof(curl->name))dlsym(library, "curl_" #name);                                \
    is_complete &= curl->name != NULL;
    LIBCURL_FUNCTIONS(X)
#undef X
    if (!is_complete || curl->global_init(CURL_GLOBAL_DEFAULT) != CURLE_OK)
        return false;
    backend->multi = curl->multi_init();
    if (backend->multi != NULL)
        (void)curl->multi_setopt(backend->multi, CURLMOPT_MAXCONNECTS, (long)ENV_HTTP_ACTIVE_MAX);
    return backend->multi != NULL;
}

static bool header_matches(struct bytes line, const char *name, char *value, size_t value_bytes)
{
    size_t name_bytes = strlen(name);

    if (line.size_bytes < name_bytes || strncasecmp((const char *)line.base, name, name_bytes) != 0)
        return false;
    (void)text_copy(value, value_bytes, text_trim(bytes_after(line, name_bytes)));
    value[strcspn(value, "\r\n")] = 0;
    return true;
}

#define EXPIRY_DATE "expiry-date=\""

/* The date ends at a quotation mark, if there is one. Returns 0 if it is invalid. */
static uint64_t date_ms(const struct libcurl *curl, char *text)
{
    text[strcspn(text, "\"")] = 0;
    time_t seconds = curl->getdate(text, NULL);

    return seconds > 0 && seconds <= UINT32_MAX ? (uint64_t)seconds * 1000 : 0;
}

/* This callback and on_body() end the transfer by returning 0. */
static size_t on_header(const char *text, size_t size, size_t count, void *context)
{
    struct transfer *transfer = (struct transfer *)context;
    struct env_http_response *response = &transfer->request->response;
    const struct libcurl *curl = &transfer->backend->curl;
    struct bytes line = bytes_make(text, size * count);
    char value[64];
    long code = 0;

    (void)curl->easy_getinfo(transfer->handle, CURLINFO_RESPONSE_CODE, &code);
    response->code = (uint32_t)code;
    if (header_matches(line, "date:", value, sizeof(value)))
        response->date_ms = date_ms(curl, value);
    if (header_matches(line, "last-modified:", value, sizeof(value)))
        response->modified_ms = date_ms(curl, value);
    if (header_matches(line, "x-amz-expiration:", value, sizeof(value)) &&
        strncmp(value, EXPIRY_DATE, strlen(EXPIRY_DATE)) == 0)
        response->expiry_ms = date_ms(curl, value + strlen(EXPIRY_DATE));
    response->has_etag |= header_matches(line, "etag:", value, sizeof(value));
    transfer->is_framed |= header_matches(line, "content-length:", value, sizeof(value));
    if (header_matches(line, "transfer-encoding:", value, sizeof(value)))
        transfer->is_framed |= strcasecmp(value, "chunked") == 0;
    (void)header_matches(
        line, "content-range:", response->content_range, sizeof(response->content_range));
    transfer->header_bytes += line.size_bytes;
    return transfer->header_bytes > HEADERS_BYTES_MAX ? 0 : line.size_bytes;
}

static size_t on_body(const char *part, size_t size, size_t count, void *context)
{
    struct transfer *transfer = (struct transfer *)context;
    struct env_http_request *request = transfer->request;
    struct env_http_response *response = &request->response;
    size_t part_bytes = size * count, skip_bytes = 0;

    if (response->code == 200 && response->content_range[0] == 0)
        skip_bytes = u64_min(part_bytes, request->skip_bytes - transfer->skipped_bytes);
    transfer->skipped_bytes += skip_bytes;
    size_t kept_bytes =
        u64_min(part_bytes - skip_bytes, request->body_bytes_max - response->body_bytes);
    if (response->body == NULL) /* It is not zeroed, so its unused pages stay untouched. */
        response->body =
            (uint8_t *)mem_realloc(&transfer->backend->uv->mem, NULL, request->body_bytes_max);
    memcpy(response->body + response->body_bytes, part + skip_bytes, kept_bytes);
    response->body_bytes += kept_bytes;
    transfer->is_full = skip_bytes + kept_bytes < part_bytes;
    return transfer->is_full ? 0 : part_bytes;
}

static void transfer_list_headers(struct transfer *transfer)
{
    struct backend *backend = transfer->backend;
    char *lines = mem_copy_text(&backend->uv->mem, transfer->request->headers), *rest = NULL;

    for (char *line = strtok_r(lines, "\n", &rest); line != NULL;
        line = strtok_r(NULL, "\n", &rest)) {
        transfer->headers = backend->curl.slist_append(transfer->headers, line);
        ASSERT(transfer->headers != NULL); /* As in mem_alloc(), a lack of memory is fatal. */
    }
    mem_free(&backend->uv->mem, lines);
}

const char *env_uv_http_system_ca(void)
{
    static const char *const paths[] = {
        "/etc/ssl/certs/ca-certificates.crt",                /* Debian and Ubuntu */
        "/etc/pki/tls/certs/ca-bundle.crt",                  /* RHEL */
        "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem", /* Fedora */
        "/etc/ssl/ca-bundle.pem",                            /* SUSE */
        "/etc/ssl/cert.pem",
    };

    for (size_t i = 0; i < ARRAY_COUNT(paths); i++) {
        if (access(paths[i], F_OK) == 0)
            return paths[i];
    }
    return NULL;
}

int env_uv_http_ca_open(const char *ca_pem)
{
    int file = memfd_create("ca", MFD_CLOEXEC);

    if (file >= 0 && write(file, ca_pem, strlen(ca_pem)) != (ssize_t)strlen(ca_pem)) {
        (void)close(file);
        return -1;
    }
    return file;
}

/* Returns false if libcurl refuses an option. */
static bool transfer_configure(struct transfer *transfer)
{
    const struct env_http_request *request = transfer->request;
    const struct libcurl *curl = &transfer->backend->curl;
    bool is_set = true;

    transfer_list_headers(transfer);
#define SET(option, value)                                                                         \
    (is_set &= curl->easy_setopt(transfer->handle, option, value) == CURLE_OK)
    SET(CURLOPT_URL, request->url);
    SET(CURLOPT_PATH_AS_IS, 1L);
    SET(CURLOPT_PROXY, request->proxy);
    SET(CURLOPT_NOPROXY, ""); /* The environment decides nothing. */
    SET(CURLOPT_SUPPRESS_CONNECT_HEADERS, 1L);
    SET(CURLOPT_FOLLOWLOCATION, 0L);
    SET(CURLOPT_PROTOCOLS, (long)(CURLPROTO_HTTP | CURLPROTO_HTTPS));
    SET(CURLOPT_NETRC, (long)CURL_NETRC_IGNORED);
    SET(CURLOPT_SSLVERSION, (long)CURL_SSLVERSION_TLSv1_2);
    SET(CURLOPT_HTTP_VERSION, (long)CURL_HTTP_VERSION_1_1);
    SET(CURLOPT_CUSTOMREQUEST, request->method);
    SET(CURLOPT_HTTPHEADER, transfer->headers);
    SET(CURLOPT_USERAGENT, "TideMQ/" TIDE_VERSION);
    SET(CURLOPT_NOSIGNAL, 1L);
    SET(CURLOPT_TCP_KEEPALIVE, 1L);
    SET(CURLOPT_CONNECTTIMEOUT_MS, (long)ENV_HTTP_CONNECT_MS);
    SET(CURLOPT_LOW_SPEED_LIMIT, STALL_BYTES_PER_SECOND);
    SET(CURLOPT_LOW_SPEED_TIME, (long)ENV_HTTP_STALL_MS / 1000);
    SET(CURLOPT_BUFFERSIZE, (long)RECEIVE_BUFFER_BYTES);
    SET(CURLOPT_HEADERFUNCTION, on_header);
    SET(CURLOPT_HEADERDATA, transfer);
    SET(CURLOPT_WRITEFUNCTION, on_body);
    SET(CURLOPT_WRITEDATA, transfer);
    SET(CURLOPT_PRIVATE, transfer);
    if (request->ca_file[0] != 0) {
        SET(CURLOPT_CAINFO, request->ca_file);
        SET(CURLOPT_CAPATH, NULL);
    } else {
        const char *system_ca = env_uv_http_system_ca();

        if (system_ca != NULL)
            SET(CURLOPT_CAINFO, system_ca);
    }
#if CURL_AT_LEAST_VERSION(7, 87, 0)
    /* libcurl would ignore a changed CA file for a day. A build without that cache refuses this. */
    (void)curl->easy_setopt(transfer->handle, CURLOPT_CA_CACHE_TIMEOUT, CA_CACHE_SECONDS);
#endif
    if (strcmp(request->method, "PUT") == 0 || strcmp(request->method, "POST") == 0) {
        /* libcurl borrows the body. With a NULL body, it would read the standard input. */
        SET(CURLOPT_POSTFIELDSIZE_LARGE, (curl_off_t)request->body.size_bytes);
        SET(CURLOPT_POSTFIELDS, request->body.base != NULL ? (const char *)request->body.base : "");
    }
#undef SET
    return is_set;
}

/* Hands an active request back to the loop, which may free it at once. */
static void transfer_finish(struct transfer *transfer, enum status status, const char *error)
{
    struct backend *backend = transfer->backend;
    struct env_req *req = &transfer->request->req;

    if (transfer->handle != NULL) {
        (void)backend->curl.multi_remove_handle(backend->multi, transfer->handle);
        backend->curl.easy_cleanup(transfer->handle);
        backend->curl.slist_free_all(transfer->headers);
    }
    req->status = status;
    transfer->request->response.error = error;
    DL_DELETE(backend->active, req);
    backend->active_count--;
    pthread_mutex_lock(&backend->lock);
    DL_APPEND(backend->finished, req);
    pthread_mutex_unlock(&backend->lock);
    uv_async_send(&backend->finished_async);
}

static void transfer_start(struct transfer *transfer)
{
    struct backend *backend = transfer->backend;

    if (!library_load(backend)) {
        transfer_finish(transfer, STATUS_UNSUPPORTED, "libcurl.so.4 cannot be loaded");
        return;
    }
    transfer->handle = backend->curl.easy_init();
    if (transfer->handle == NULL || !transfer_configure(transfer) ||
        backend->curl.multi_add_handle(backend->multi, transfer->handle) != CURLM_OK)
        transfer_finish(transfer, STATUS_UNSUPPORTED, "libcurl lacks a required option");
}

static void transfer_on_result(struct transfer *transfer, CURLcode code)
{
    /* Before version 7.62, the code 51 reported a certificate for another name. */
    bool is_untrusted =
        code == CURLE_SSL_CACERT || (int)code == 51 || code == CURLE_SSL_CACERT_BADFILE;
    long tunnel_code = 0;

    (void)transfer->backend->curl.easy_getinfo(
        transfer->handle, CURLINFO_HTTP_CONNECTCODE, &tunnel_code);
    transfer->request->response.is_whole = code == CURLE_OK && transfer->is_framed;
    if (code == CURLE_OK || transfer->is_full)
        transfer_finish(transfer, STATUS_OK, NULL);
    else if (tunnel_code >= 300)
        transfer_finish(transfer, STATUS_UNAVAILABLE,
            tunnel_code == 407  ? "the proxy wants a password, which is not supported"
            : tunnel_code < 500 ? "the proxy refuses this address"
                                : "the proxy cannot reach the server");
    else if (transfer->request->proxy[0] != 0 && code == CURLE_COULDNT_CONNECT)
        transfer_finish(transfer, STATUS_UNAVAILABLE, "the proxy accepts no connection");
    else /* libcurl's detailed message is not used, because it can quote the server. */
        transfer_finish(transfer, is_untrusted ? STATUS_UNAUTHENTICATED : STATUS_UNAVAILABLE,
            transfer->backend->curl.easy_strerror(code));
}

/* Activates the waiting requests that fit or are cancelled. Returns false at shutdown. */
static bool thread_admit(struct backend *backend)
{
    struct env_req *req, *next;

    pthread_mutex_lock(&backend->lock);
    DL_FOREACH_SAFE(backend->waiting, req, next)
    {
        if (backend->active_count >= ENV_HTTP_ACTIVE_MAX && !is_cancelled(req))
            continue;
        DL_DELETE(backend->waiting, req);
        DL_APPEND(backend->active, req);
        backend->active_count++;
    }
    bool is_stopping = backend->is_stopping;
    pthread_mutex_unlock(&backend->lock);
    return !is_stopping;
}

static void thread_transfer(struct backend *backend)
{
    struct env_req *req, *next;
    const CURLMsg *message;
    int count;

    DL_FOREACH_SAFE(backend->active, req, next)
    {
        if (is_cancelled(req))
            transfer_finish(transfer_of(req), STATUS_CANCELLED, NULL);
        else if (transfer_of(req)->handle == NULL)
            transfer_start(transfer_of(req));
    }
    if (backend->active == NULL)
        return;
    (void)backend->curl.multi_perform(backend->multi, &count);
    while ((message = backend->curl.multi_info_read(backend->multi, &count)) != NULL) {
        char *transfer = NULL;

        (void)backend->curl.easy_getinfo(message->easy_handle, CURLINFO_PRIVATE, &transfer);
        transfer_on_result((struct transfer *)(void *)transfer, message->data.result);
    }
}

static void thread_wait(struct backend *backend)
{
    struct curl_waitfd busy = { backend->wake_descriptor, CURL_WAIT_POLLIN, 0 };
    struct pollfd idle = { backend->wake_descriptor, POLLIN, 0 };
    eventfd_t count;

    if (backend->active != NULL)
        (void)backend->curl.multi_wait(backend->multi, &busy, 1, WAIT_MS_MAX, NULL);
    else
        (void)poll(&idle, 1, -1);
    if (busy.revents != 0 || idle.revents != 0)
        (void)eventfd_read(backend->wake_descriptor, &count);
}

static void *thread_run(void *argument)
{
    struct backend *backend = (struct backend *)argument;

    while (thread_admit(backend)) {
        uint32_t admitted_count = backend->active_count;

        thread_transfer(backend);
        if (backend->active_count == admitted_count) /* Otherwise a waiting request may fit now. */
            thread_wait(backend);
    }
    if (backend->multi != NULL)
        (void)backend->curl.multi_cleanup(backend->multi);
    return NULL;
}

/* The remaining functions run on the loop. */

static void on_finished(uv_async_t *async)
{
    struct backend *backend = CONTAINER_OF(async, struct backend, finished_async);

    pthread_mutex_lock(&backend->lock);
    struct env_req *batch = backend->finished;
    backend->finished = NULL;
    pthread_mutex_unlock(&backend->lock);
    while (batch != NULL) {
        struct env_req *req = batch;

        DL_DELETE(batch, req);
        env_uv_complete(req);
    }
}

static bool thread_start(struct backend *backend)
{
    backend->wake_descriptor = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    if (backend->wake_descriptor < 0)
        return false;
    if (pthread_create(&backend->thread, NULL, thread_run, backend) != 0) {
        close(backend->wake_descriptor);
        backend->wake_descriptor = -1;
        return false;
    }
    pthread_setname_np(backend->thread, "http");
    return true;
}

static void op_submit(struct env_http *http, struct env_http_request *request)
{
    struct backend *backend = CONTAINER_OF(http, struct backend, http);
    struct env_req *req = &request->req;
    struct transfer *transfer = (struct transfer *)env_uv_begin(backend->uv, req);

    *transfer = (struct transfer){ .op = transfer->op, .backend = backend, .request = request };
    if (backend->wake_descriptor < 0 && !thread_start(backend)) {
        request->response.error = "this process is out of threads or file descriptors";
        env_uv_end_later(backend->uv, req, STATUS_UNAVAILABLE);
        return;
    }
    pthread_mutex_lock(&backend->lock);
    DL_APPEND(backend->waiting, req);
    pthread_mutex_unlock(&backend->lock);
    (void)eventfd_write(backend->wake_descriptor, 1);
}

static void op_cancel(struct env_http *http, struct env_http_request *request)
{
    __atomic_store_n(&transfer_of(&request->req)->is_cancelled, true, __ATOMIC_RELEASE);
    (void)eventfd_write(CONTAINER_OF(http, struct backend, http)->wake_descriptor, 1);
}

void env_uv_http_start(struct env *env)
{
    struct backend *backend = (struct backend *)mem_alloc(env->mem, sizeof(*backend));

    backend->http = (struct env_http){ op_submit, op_cancel };
    backend->uv = env_uv_of(env);
    backend->wake_descriptor = -1;
    pthread_mutex_init(&backend->lock, NULL);
    int code = uv_async_init(&backend->uv->loop, &backend->finished_async, on_finished);
    ASSERT(code == 0);
    env->http = &backend->http;
}

static void on_closed(uv_handle_t *handle)
{
    struct backend *backend = CONTAINER_OF(handle, struct backend, finished_async);

    pthread_mutex_destroy(&backend->lock);
    mem_free(&backend->uv->mem, backend);
}

void env_uv_http_stop(struct env *env)
{
    struct backend *backend = CONTAINER_OF(env->http, struct backend, http);

    if (backend->wake_descriptor >= 0) {
        pthread_mutex_lock(&backend->lock);
        backend->is_stopping = true;
        pthread_mutex_unlock(&backend->lock);
        (void)eventfd_write(backend->wake_descriptor, 1);
        pthread_join(backend->thread, NULL);
        close(backend->wake_descriptor);
    }
    ASSERT(backend->active == NULL);
    uv_close((uv_handle_t *)&backend->finished_async, on_closed);
    env->http = NULL;
}
