/* Certificates of a cluster on one machine: DIR/ca.pem, DIR/ca.key, DIR/operator, DIR/NODE/tls.
 * Made once, and again at two thirds of their life, when they are not valid at this time, do not
 * fit together, or when the advertised name changes. Nodes take new ones up while they run. */
#pragma once

#include "tools/dev/dev_cluster.h"

/* Makes what is missing or old. `anew`: everything, a new CA too. Directories of the nodes are made
 * here. */
int dev_certificate_make(struct admin *admin, const struct dev_cluster *cluster, bool anew);
/* Makes the certificate of a node from dev_node_add(), and the order that has the supervisor start
 * it. The node is who its certificate says: that may be of an add that was interrupted. */
int dev_certificate_join(struct admin *admin, struct dev_cluster *cluster, struct dev_node *node,
    char order[DEV_ORDER_BYTES]);
/* dev_certificate_make() for a cluster that runs: how many certificates were issued. */
unsigned dev_certificate_renew(struct admin *admin, const struct dev_cluster *cluster);
