/* tidectl dev console-api: serves one request of the console's API. The metadata node starts it,
 * and has checked the login. The request comes on the standard input (api_request.h). The standard
 * output gets a line of JSON, and then the HTTP body:
 *
 *   {"status": 200, "type": "application/json", "filename": "only for a download"} */
#pragma once

#include "tools/admin/admin.h"
#include "tools/admin/admin_command.h"

extern const struct admin_flag api_serve_flags[];
int api_serve(struct admin *admin, const struct admin_args *args);
