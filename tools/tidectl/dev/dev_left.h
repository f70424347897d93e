/* Processes of a cluster whose supervisor was killed: they end by themselves, but perhaps not yet.
 */
#pragma once

#include "tools/tidectl/dev/dev_cluster.h"

/* Only whoever holds the directory's lock. Asks what is left to stop, waits, kills after 10 s. A
 * process counts as left when its pid stands in cluster.json and its command line names the node's
 * directory. An enum tool_exit. */
int dev_left_end(struct tool *tool, struct dev_cluster *cluster);
