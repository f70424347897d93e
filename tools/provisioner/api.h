/* JSON over HTTP to a container engine or a Kubernetes API server, by libcurl. A call blocks: a
 * provisioner does one thing at a time. */
#pragma once

#include "net/json.h"
#include "tools/admin/admin.h"

#define API_WHY_BYTES     400
#define API_VERSION_BYTES 16

struct api {
    struct admin *admin;
    char url[ADMIN_PATH_BYTES];                          /* unix:PATH, or https://HOST:PORT */
    const char *ca_file, *token_file, *certificate_file; /* borrowed; empty: none */
    uint64_t timeout_ms;
    char why[API_WHY_BYTES]; /* out: for a person, of the last call that did not end with 2xx */
    char version[API_VERSION_BYTES]; /* out: the header Api-Version of the last answer, or empty */
};

/* NULL: `url` can be used; else why not. Clear text is for a socket of this host alone: whoever
 * reads it gets tokens. */
const char *api_check(const char *url);
/* The status of the answer; 0: none came. `body` may be NULL; that of a PATCH is a merge patch.
 * `answer` may be NULL; else it is the caller's, and NULL if it is no JSON. */
long api_call(struct api *api, const char *method, const char *path, const char *body,
    struct json_value **answer);
static inline bool api_is_done(long status)
{
    return status >= 200 && status < 300;
}
