/* Makes one blocking HTTP/1.1 request with libcurl. A request uses no proxy, follows no redirect,
 * and speaks only HTTP or HTTPS.
 *
 * libcurl is loaded at the first request. It depends on about twenty more libraries, and loading
 * them at every start would double the time of the many commands that make no request. */
#pragma once

#include "tools/admin/admin.h"

#define ADMIN_HTTP_ERROR_BYTES 256

struct admin_http_request {
    const char *method;
    const char *url;
    const char *ca_pem;       /* the only CAs that HTTPS trusts; NULL: only HTTP is allowed */
    const char *bearer_token; /* or NULL */
    const char *content_type, *body; /* or NULL */
    uint64_t timeout_ms;             /* of the whole request */
    /* If set, its event loop runs about once a second during the request, to handle signals. */
    struct admin *admin;
    /* Receives each part of the response's body. Returns false if the body is too large. If it is
     * NULL, the request ends after the response's headers. */
    bool (*on_body)(struct bytes part, void *context);
    void *context;
};

/* Returns OK if the server responded, with any HTTP status. Otherwise `error`
 * (ADMIN_HTTP_ERROR_BYTES) has the reason, and the result is:
 *
 *   UNSUPPORTED  libcurl cannot be loaded or set up
 *   INVALID      `ca_pem` has no certificate
 *   TOO_LARGE    the headers or the body are too large
 *   UNAVAILABLE  there was no valid and complete response in time */
MUST_USE enum status admin_http_call(
    const struct admin_http_request *request, uint64_t *http_status, char *error);
