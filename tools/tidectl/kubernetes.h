/* Changes one object of a Kubernetes API server, as a pod's service account: one request of
 * HTTP/1.1 over TLS. Of the answer only the status is read. */
#pragma once

#include "tools/tidectl/tool.h"

struct kubernetes_server {
    const char *address; /* host:port */
    const char *account; /* directory with token, ca.crt and namespace; read for each request */
};

/* Letters in lower case, digits, '-' and '.': what may stand in a path unescaped. */
bool kubernetes_name_is_good(struct bytes name);
/* Sets the members of `texts`, which it releases, in a Secret that exists. An enum tool_exit; what
 * is wrong was said. */
int kubernetes_secret_patch(struct tool *tool, const struct kubernetes_server *server,
    const char *name, struct json_value *texts);
