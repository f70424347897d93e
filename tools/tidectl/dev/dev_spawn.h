/* How a node's process is started. */
#pragma once

#include "tools/tidectl/dev/dev_cluster.h"

/* The pid, or -1. Its output goes to DIR/NODE/log; its pid to DIR/NODE/run/pid; it gets SIGTERM
 * when its parent dies, so that no node is left behind without a supervisor. */
int dev_spawn(struct tool *tool, const struct dev_cluster *cluster, const struct dev_node *node);
/* Where the role's program lies, and whether it is there. */
bool dev_spawn_program(const struct tool *tool, enum meta_role role, char *out, size_t out_bytes);
