/* The directory of a new cluster's first metadata node, and an operator's context on this host:
 * what `cluster init` and `cluster prepare` both begin with. net/program/node_files.h lists the
 * files.
 *
 * node.conf is written last, and no node starts without it. So a run that was cut off has made
 * nothing that counts, and the next one begins again. When `tidemq-meta --data DIR` first leads, it
 * makes the instance and names the region, puts the CA into its state in place of any other, and
 * removes DIR/tls/ca.key. */
#pragma once

#include "tools/admin/admin_operator.h"

/* Texts are borrowed; NULL is "not said". */
struct first_node {
    const char *data, *advertise;
    const char *context, *zone, *listen, *raft, *http;
    uint64_t life_ms;
    const char *node_name; /* NULL: meta-1 */
    const char *region;    /* NULL: none is named */

    struct uuid cluster;       /* out */
    struct admin_context made; /* out: the context, with the address of the node */
};

bool first_node_has_file(const char *directory, const char *name);
/* An enum admin_code; what is wrong was said. 5: the directory is in use. With --dry-run it only
 * checks. */
int first_node_make(struct admin *admin, struct first_node *first);
