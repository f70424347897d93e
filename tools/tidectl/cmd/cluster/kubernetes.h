/* Calls a Kubernetes API server as a pod's service account. Each call is one request of HTTP/1.1
 * over TLS, about objects in the account's namespace. */
#pragma once

#include "tools/tidectl/tool.h"

struct kubernetes_server {
    const char *address; /* host:port */
    const char *account; /* directory with token, ca.crt and namespace; read for each request */
};

struct kubernetes_request {
    const char *method;            /* the body of a PATCH is a merge patch */
    const char *api;               /* "api/v1" or "apis/apps/v1" */
    const char *path;              /* the part after the namespace, with its query */
    const struct json_value *body; /* NULL: none */
};

/* Letters in lower case, digits, '-' and '.': what may stand in a path unescaped. */
bool kubernetes_name_is_good(struct bytes name);
/* An enum admin_code; a failure has been reported. ADMIN_DONE means that the server answered, with
 * any HTTP status. `answer` becomes the caller's, and is NULL if the body of a refusal is no JSON.
 * If `answer` itself is NULL, the body is not read. */
int kubernetes_call(struct admin *admin, const struct kubernetes_server *server,
    const struct kubernetes_request *request, uint64_t *http_status, struct json_value **answer);
/* Sets the members of `texts`, which it releases, in a Secret that exists. An enum admin_code; what
 * is wrong was said. */
int kubernetes_secret_patch(struct admin *admin, const struct kubernetes_server *server,
    const char *name, struct json_value *texts);
