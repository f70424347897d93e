/* Outgoing HTTP requests, under the rules of base/env.h. A request goes only to its URL or to its
 * proxy, and follows no redirect. It fails if connecting takes too long or the transfer stalls. A
 * caller that has a deadline cancels the request. */
#pragma once

#include "base/env.h"

#define ENV_HTTP_ACTIVE_MAX 64u /* further requests wait in order */
#define ENV_HTTP_CONNECT_MS 5000
#define ENV_HTTP_STALL_MS   15000

struct env_http_response {
    uint32_t code;
    uint8_t *body; /* from env->mem, or NULL; the caller frees it after any status */
    size_t body_bytes;
    bool is_whole; /* the body's end has arrived, as shown by its length or its last chunk */
    bool has_etag;
    uint64_t date_ms;       /* the Date header, or 0 */
    uint64_t modified_ms;   /* the Last-Modified header, or 0 */
    uint64_t expiry_ms;     /* the date in the x-amz-expiration header, or 0 */
    char content_range[80]; /* that header's value, or empty */
    const char *error;      /* a constant text, unless the status is OK or CANCELLED */
};

/* All inputs are borrowed until the callback. */
struct env_http_request {
    /* out: OK for a response with any code. UNAUTHENTICATED: the server's certificate cannot be
     * verified. UNSUPPORTED: libcurl is missing. After UNAVAILABLE or CANCELLED,
     * the server may have carried out the request. */
    struct env_req req;
    const char *method;  /* in: GET, PUT, POST or DELETE */
    const char *url;     /* in */
    const char *headers; /* in: a line "name:value\n" for each */
    const char *ca_file; /* in: replaces the system's authorities, unless it is empty */
    const char *proxy;   /* in: a URL, or empty */
    struct bytes body;   /* in, PUT and POST */
    /* in: this much is discarded from the body of a response with the code 200 and without a
     * Content-Range, which is what a server sends if it ignores a Range header. */
    uint64_t skip_bytes;
    size_t body_bytes_max;             /* in: the transfer ends here, with the status OK */
    struct env_http_response response; /* out */
};

struct env_http {
    void (*submit)(struct env_http *http, struct env_http_request *request);
    void (*cancel)(struct env_http *http, struct env_http_request *request);
};

static inline void env_http_submit(struct env *env, struct env_http_request *request, env_cb cb)
{
    env_req_begin_(&request->req, cb);
    request->response = (struct env_http_response){ 0 };
    env->http->submit(env->http, request);
}

/* Makes the callback run soon, with CANCELLED unless the request has just ended. It may be called
 * repeatedly. Precondition: the callback has not run yet. */
static inline void env_http_cancel(struct env *env, struct env_http_request *request)
{
    env->http->cancel(env->http, request);
}
