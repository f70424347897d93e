/* The real backend of base/env_http.h. The first request starts a thread and loads libcurl. */
#pragma once

#include "base/env_http.h"

/* Sets env->http. */
void env_uv_http_start(struct env *env);
/* Ends the thread. Call it before env_uv_destroy(). Precondition: no request is in flight. */
void env_uv_http_stop(struct env *env);

/* Returns the file with the authorities that this host trusts, or NULL. libcurl's own default is
 * a path of the build machine, which the hosts that run the portable archive may not have. */
const char *env_uv_http_system_ca(void);
/* Puts authorities into a file in memory. Returns a descriptor that the caller closes, or -1. */
int env_uv_http_ca_open(const char *ca_pem);
