/* Secrets that the Helm chart creates empty and the cluster fills. A template cannot hold their
 * contents, because `helm template` would give new ones at each run. Both functions return an enum
 * admin_code, and have reported a failure. */
#pragma once

#include "tools/tidectl/cmd/cluster/kubernetes.h"

/* Gives the Secret a random key `password`, unless it has one. Of several callers, one wins. */
int kubernetes_secrets_keep_password(
    struct admin *admin, const struct kubernetes_server *server, const char *name);
/* Copies node.pem, node.key and ca.pem from `directory`, so that the mounted Secret is a --tls
 * directory. */
int kubernetes_secrets_share_operator(struct admin *admin, const struct kubernetes_server *server,
    const char *name, const char *directory);
