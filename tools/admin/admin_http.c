/* The adapter of libcurl in tidectl; see admin_http.h. */
#define CURL_DISABLE_DEPRECATION /* The successor of CURLOPT_PROTOCOLS needs version 7.85. */

#include "tools/admin/admin_http.h"

#include <curl/curl.h>
#include <dlfcn.h>
#include <unistd.h>

#include "base/env_uv/env_uv_http.h"
#include "base/text.h"

#define LIBCURL_NAME      "libcurl.so.4" /* tools/deploy/containers names it too */
#define HEADERS_BYTES_MAX KIB(64)
/* Newer versions of libcurl have limits of their own, such as 5,000 headers. Older header files
 * lack the name CURLE_TOO_LARGE, but the library that is loaded can still return it. */
#define CODE_TOO_LARGE 100
#define LOOP_TURN_NS   1000000u

static struct {
    bool is_loaded;
    typeof(curl_global_init) *global_init;
    typeof(curl_easy_init) *init;
    typeof(curl_easy_setopt) *set;
    typeof(curl_easy_getinfo) *get;
    typeof(curl_easy_perform) *perform;
    typeof(curl_easy_strerror) *describe;
    typeof(curl_easy_cleanup) *cleanup;
} curl;

struct transfer {
    const struct admin_http_request *request; /* borrowed */
    CURL *handle;
    int ca_descriptor; /* -1 if none is open */
    size_t header_bytes;
    long http_status; /* 0 until the headers of the final response are complete */
    bool is_too_large;
};

#define LOAD(library, member, name)                                                                \
    ((curl.member = (typeof(curl.member))dlsym(library, name)) != NULL)

static bool library_load(char *error)
{
    if (curl.is_loaded)
        return true;
    void *library = dlopen(LIBCURL_NAME, RTLD_NOW);
    curl.is_loaded =
        library != NULL && LOAD(library, global_init, "curl_global_init") &&
        LOAD(library, init, "curl_easy_init") && LOAD(library, set, "curl_easy_setopt") &&
        LOAD(library, get, "curl_easy_getinfo") && LOAD(library, perform, "curl_easy_perform") &&
        LOAD(library, describe, "curl_easy_strerror") &&
        LOAD(library, cleanup, "curl_easy_cleanup") &&
        curl.global_init(CURL_GLOBAL_DEFAULT) == CURLE_OK;
    if (!curl.is_loaded) {
        const char *reason = dlerror();

        (void)text_format(error, ADMIN_HTTP_ERROR_BYTES,
            "libcurl is needed and cannot be loaded: %s",
            reason != NULL ? reason : "its initialization failed");
    }
    return curl.is_loaded;
}

/* This callback and on_body() end the transfer by returning 0. */
static size_t on_header(const char *line, size_t size, size_t count, void *context)
{
    struct transfer *transfer = (struct transfer *)context;
    long status = 0;

    transfer->header_bytes += size * count;
    transfer->is_too_large = transfer->header_bytes > HEADERS_BYTES_MAX;
    if (transfer->is_too_large)
        return 0;
    /* An empty line ends the headers. After a status of 1xx, another response follows. */
    bool is_empty = count > 0 && (line[0] == '\r' || line[0] == '\n');
    if (!is_empty || curl.get(transfer->handle, CURLINFO_RESPONSE_CODE, &status) != CURLE_OK ||
        status < 200)
        return size * count;
    transfer->http_status = status;
    return transfer->request->on_body != NULL ? size * count : 0;
}

static size_t on_body(const char *part, size_t size, size_t count, void *context)
{
    struct transfer *transfer = (struct transfer *)context;
    const struct admin_http_request *request = transfer->request;

    if (transfer->http_status == 0 || count == 0)
        return 0;
    transfer->is_too_large = !request->on_body(bytes_make(part, size * count), request->context);
    return transfer->is_too_large ? 0 : size * count;
}

static int on_progress(void *context, UNUSED curl_off_t download_total,
    UNUSED curl_off_t downloaded, UNUSED curl_off_t upload_total, UNUSED curl_off_t uploaded)
{
    struct admin *admin = ((struct transfer *)context)->request->admin;

    if (admin != NULL)
        (void)admin_wait(admin, env_now_ns(admin->env) + LOOP_TURN_NS);
    return 0;
}

/* Replaces the system's CA file. Returns false on failure. */
static bool transfer_trust(struct transfer *transfer, const char *ca_pem)
{
#if CURL_AT_LEAST_VERSION(7, 77, 0)
    struct curl_blob ca = { (void *)ca_pem, strlen(ca_pem), CURL_BLOB_COPY };

    return curl.set(transfer->handle, CURLOPT_CAINFO_BLOB, &ca) == CURLE_OK;
#else /* These versions read authorities only from a file. */
    char path[32];

    transfer->ca_descriptor = env_uv_http_ca_open(ca_pem);
    return transfer->ca_descriptor >= 0 &&
           text_format(path, sizeof(path), "/proc/self/fd/%d", transfer->ca_descriptor) &&
           curl.set(transfer->handle, CURLOPT_CAINFO, path) == CURLE_OK;
#endif
}

/* Returns false if libcurl refuses one of the options that restrict where a request goes. */
static bool transfer_restrict(struct transfer *transfer, const char *ca_pem)
{
    CURL *handle = transfer->handle;
    long protocol = ca_pem != NULL ? CURLPROTO_HTTPS : CURLPROTO_HTTP;

    if (curl.set(handle, CURLOPT_PROXY, "") != CURLE_OK ||
        curl.set(handle, CURLOPT_FOLLOWLOCATION, 0L) != CURLE_OK ||
        curl.set(handle, CURLOPT_PROTOCOLS, protocol) != CURLE_OK)
        return false;
    if (ca_pem == NULL)
        return true;
    /* libcurl would still trust the system's CA directory. */
    return transfer_trust(transfer, ca_pem) && curl.set(handle, CURLOPT_CAPATH, NULL) == CURLE_OK &&
           curl.set(handle, CURLOPT_SSLVERSION, (long)CURL_SSLVERSION_TLSv1_2) == CURLE_OK;
}

static CURLcode transfer_run(struct transfer *transfer, char *error)
{
    const struct admin_http_request *request = transfer->request;
    CURL *handle = transfer->handle;
    char content_type[128];
    struct curl_slist headers = { content_type, NULL };

    (void)curl.set(handle, CURLOPT_URL, request->url);
    (void)curl.set(handle, CURLOPT_CUSTOMREQUEST, request->method);
    (void)curl.set(handle, CURLOPT_HTTP_VERSION, (long)CURL_HTTP_VERSION_1_1);
    (void)curl.set(handle, CURLOPT_NOSIGNAL, 1L);
    /* To libcurl, a timeout of 0 means none. */
    (void)curl.set(
        handle, CURLOPT_TIMEOUT_MS, (long)u64_min(u64_max(request->timeout_ms, 1), INT32_MAX));
    (void)curl.set(handle, CURLOPT_ERRORBUFFER, error);
    (void)curl.set(handle, CURLOPT_HEADERFUNCTION, on_header);
    (void)curl.set(handle, CURLOPT_HEADERDATA, transfer);
    (void)curl.set(handle, CURLOPT_WRITEFUNCTION, on_body);
    (void)curl.set(handle, CURLOPT_WRITEDATA, transfer);
    (void)curl.set(handle, CURLOPT_XFERINFOFUNCTION, on_progress);
    (void)curl.set(handle, CURLOPT_XFERINFODATA, transfer);
    (void)curl.set(handle, CURLOPT_NOPROGRESS, 0L);
    if (request->bearer_token != NULL) {
        (void)curl.set(handle, CURLOPT_HTTPAUTH, CURLAUTH_BEARER);
        (void)curl.set(handle, CURLOPT_XOAUTH2_BEARER, request->bearer_token);
    }
    if (request->body != NULL) {
        (void)text_format(
            content_type, sizeof(content_type), "Content-Type: %s", request->content_type);
        (void)curl.set(handle, CURLOPT_HTTPHEADER, &headers);
        (void)curl.set(handle, CURLOPT_POSTFIELDS, request->body);
    }
    return curl.perform(handle);
}

enum status admin_http_call(
    const struct admin_http_request *request, uint64_t *http_status, char *error)
{
    static_assert(ADMIN_HTTP_ERROR_BYTES >= CURL_ERROR_SIZE, "libcurl writes its message there");
    struct transfer transfer = { .request = request, .ca_descriptor = -1 };
    CURLcode code = CURLE_FAILED_INIT;

    if (!library_load(error))
        return STATUS_UNSUPPORTED;
    error[0] = 0;
    transfer.handle = curl.init();
    if (transfer.handle != NULL && transfer_restrict(&transfer, request->ca_pem))
        code = transfer_run(&transfer, error);
    curl.cleanup(transfer.handle);
    if (transfer.ca_descriptor >= 0)
        (void)close(transfer.ca_descriptor);
    if (transfer.is_too_large || (int)code == CODE_TOO_LARGE) {
        (void)text_format(error, ADMIN_HTTP_ERROR_BYTES, "the response is too large");
        return STATUS_TOO_LARGE;
    }
    /* A request that wants no body ends its own transfer, which libcurl reports as an error. */
    if (transfer.http_status != 0 && (code == CURLE_OK || request->on_body == NULL)) {
        *http_status = (uint64_t)transfer.http_status;
        return STATUS_OK;
    }
    if (error[0] == 0)
        (void)text_format(error, ADMIN_HTTP_ERROR_BYTES, "%s",
            code == CURLE_OK ? "the response is incomplete" : curl.describe(code));
    if (code == CURLE_FAILED_INIT)
        return STATUS_UNSUPPORTED;
    return code == CURLE_SSL_CACERT_BADFILE ? STATUS_INVALID : STATUS_UNAVAILABLE;
}
