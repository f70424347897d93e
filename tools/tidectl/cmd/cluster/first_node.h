/* The directory of a new cluster's first metadata node, and an operator's context on this host:
 * what `cluster init` and `cluster restore` both begin with. net/program/node_files.h lists the
 * files.
 *
 * node.conf is written last, and no node starts without it. So a run that was cut off has made
 * nothing that counts, and the next one begins again. When `tidemq-meta --data DIR` first leads, it
 * makes the instance and names the region, puts the CA into its state in place of any other, and
 * removes DIR/tls/ca.key. */
#pragma once

#include "tools/admin/admin_command.h"
#include "tools/admin/admin_operator.h"

/* The flags that first_node_from() reads, for a command's table. */
#define FIRST_NODE_FLAGS                                                                           \
    ADMIN_FLAG(TEXT, "data", "DIR", "data directory of the node; must be empty or not exist"),     \
        ADMIN_FLAG(TEXT, "advertise", "HOST[:PORT]",                                               \
            "address at which other nodes reach this node (default port 9701)"),                   \
        ADMIN_FLAG(TEXT, "name", "NAME", "name of the context on this host (default: default)"),   \
        ADMIN_FLAG(TEXT, "zone", "ZONE", "failure domain of the node (default: its host)"),        \
        ADMIN_FLAG(TEXT, "listen", "IP:PORT", "RPC listen address (default: from --advertise)"),   \
        ADMIN_FLAG(TEXT, "raft", "IP:PORT",                                                        \
            "Raft address for other voters (default: the RPC port minus 1)"),                      \
        ADMIN_FLAG(TEXT, "http", "IP:PORT",                                                        \
            "address of the metrics and the console (default 127.0.0.1:9702)"),                    \
        ADMIN_FLAG(DURATION, "certificate-life", "TIME", "certificate lifetime (default 720h)",    \
            .is_positive = true)

/* Texts are borrowed; NULL is "not said". */
struct first_node {
    const char *data, *advertise;
    const char *context, *zone, *listen, *raft, *http;
    uint64_t life_ms;
    const char *node_name;         /* NULL: meta-1 */
    const char *instance, *region; /* NULL: none is made, none is named */
    struct uuid cluster, node;     /* zero: drawn */
    /* May be NULL: puts more into `data` just before node.conf. An enum admin_code. */
    int (*fill)(struct admin *admin, struct first_node *first);
    const char *const *own_names; /* what `fill` puts there, closed by NULL: no reason to refuse */
    void *fill_context;

    struct admin_context made; /* out: the context, with the address of the node */
};

struct first_node first_node_from(const struct admin_args *args);
/* An enum admin_code; what is wrong was said. 5: the directory is in use. With --dry-run it only
 * checks. */
int first_node_make(struct admin *admin, struct first_node *first);
