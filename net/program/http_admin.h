/* Admin HTTP of every role by libmicrohttpd, its epoll descriptor in the loop: /metrics (Prometheus
 * text of env->metrics, gzip on request), /healthz (alive), /readyz (would serve: 200 or 503 with
 * the reason). GET and HEAD only; everything else gets a clear refusal. A role may serve further
 * pages, and may ask for POST, PUT, PATCH and DELETE on them. A port with TLS has those pages and
 * /healthz alone: it is for people who may not see the metrics. */
#pragma once

#include "base/env.h"

#define HTTP_ADMIN_BODY_BYTES_MAX (6u << 20) /* a message of 4 MiB fits as base64 */

struct http_admin;

/* Texts are NULL where the request has none, and valid while on_request runs. */
struct http_admin_request {
    const char *method;       /* HEAD comes as GET */
    const char *path;         /* decoded */
    const char *encoded_path; /* as it was sent, without the query */
    struct bytes body;        /* valid until the request is answered */
    const char *host;
    const char *origin, *fetch_site, *mark; /* Origin, Sec-Fetch-Site and X-TideMQ-Request */
    const char *user, *password;            /* of Basic authentication; with TLS only */
    const char *bearer;                     /* the token of Bearer authentication; with TLS only */
    char peer[ENV_HOST_BYTES_MAX];
    bool is_secure;
    bool is_forwarded; /* it has a header that proxies add */
    bool is_repeated;  /* by http_admin_repeat() */
    /* The handler's, if it answers later: the port closes, and the request is gone after this. */
    void (*on_cancel)(struct http_admin_request *request);
    void *context;
};

struct http_admin_options {
    struct env *env;
    struct env_address address; /* port 0: off */
    /* NULL when the node would serve, else the reason (static text). */
    const char *(*not_ready)(void *context);
    /* Called before /metrics renders, to refresh gauges. May be NULL. */
    void (*on_scrape)(void *context);
    /* Any other path; it answers once, now or later. May be NULL. */
    void (*on_request)(struct http_admin_request *request, void *context);
    void *context;
    bool takes_changes; /* on_request also gets the methods that change things, with their bodies */
    const char *certificate_pem, *key_pem; /* NULL: clear text; borrowed while it opens */
};

MUST_USE enum status http_admin_open(
    const struct http_admin_options *options, struct http_admin **out, uint32_t *holder_pid);
/* Of the query, while on_request runs. NULL: there is none of that name. */
const char *http_admin_argument(const struct http_admin_request *request, const char *name);
/* Visits the decoded arguments of the query, while on_request runs. */
typedef void (*http_admin_visit)(struct bytes name, struct bytes value, void *context);
void http_admin_arguments(
    const struct http_admin_request *request, http_admin_visit visit, void *context);
/* `headers`: names and values in turn, then NULL. All is copied; the request is gone after it. */
void http_admin_answer(struct http_admin_request *request, unsigned code, const char *type,
    struct bytes body, const char *const *headers);
/* Passes a request that waits to on_request once more, in a later turn. */
void http_admin_repeat(struct http_admin_request *request);
void http_admin_close(struct http_admin *admin); /* at once */
