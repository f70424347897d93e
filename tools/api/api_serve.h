/* tidectl dev console-api: serves one request of the console's API. The metadata node starts it,
 * and has checked the login. The request comes on the standard input (api_request.h). The standard
 * output gets a line of JSON, and then the HTTP body:
 *
 *   {"status": 200, "type": "application/json", "filename": "only for a download"} */
#pragma once

#include "tools/admin/admin.h"

/* Serves the request in a session of its own, with the loop, the cluster and the limits of
 * `caller`. */
void api_serve(const struct admin *caller);
