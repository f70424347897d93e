/* What nodes need of this machine, checked before they start. Each function says what is missing
 * and returns an enum admin_code. */
#pragma once

#include "tools/dev/dev_cluster.h"

int dev_check_programs(struct admin *admin, const char *program_dir);
int dev_check_space(struct admin *admin, const char *dir);
/* Of all nodes but the elastic ones. */
int dev_check_ports(struct admin *admin, const struct dev_cluster *cluster);
/* Of a node that does not run. Who has one of its ports would be asked whether the node is ready.
 */
int dev_check_node_ports(struct admin *admin, const struct dev_node *node, const char *hint);
